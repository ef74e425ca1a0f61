//! What all calls to API servers share: a deadline, and an error that says why a call failed.

use std::error::Error;
use std::time::Duration;

use kube::core::{Request, request};
use kube::{Api, Resource};
use seedbed_core::bounds::Bound;
use seedbed_core::domain::untrusted;

use super::bounded::TooMuch;

/// Why a call did not succeed.
#[derive(Debug, thiserror::Error)]
pub enum CallError {
    /// A list exceeds its limit; holds that limit, in bytes.
    #[error("more than {0} bytes of objects")]
    TooLarge(usize),
    /// No answer came in time; holds the deadline of the call.
    #[error("no answer within {} s", .0.as_secs())]
    Deadline(Duration),
    /// The API server rejected the call, or could not be reached.
    #[error("{}", untrusted(&reason(.0), Bound::UntrustedMessage.limit()))]
    Api(Box<kube::Error>),
}

/// Why a call failed, for people: what the API server says, or the error with its causes.
pub fn reason(error: &kube::Error) -> String {
    match error {
        kube::Error::Api(status) if !status.message.is_empty() => status.message.clone(),
        other => with_causes(other),
    }
}

/// What kube and hyper put before the cause of a failed connection. They name layers of the client.
const LAYERS: [&str; 6] = [
    "ServiceError: ",
    "HyperError: ",
    "client error (Connect): ",
    "client error (SendRequest): ",
    "tcp connect error: ",
    "dns error: ",
];

/// The error and its causes in one line. Connection errors of the client do not contain their cause, while others do.
pub fn with_causes(error: &dyn Error) -> String {
    let mut text = error.to_string();
    let mut cause = error.source();
    while let Some(next) = cause {
        let next_text = next.to_string();
        if !text.contains(&next_text) {
            text.push_str(": ");
            text.push_str(&next_text);
        }
        cause = next.source();
    }
    let text = text.replace("deadline has elapsed", "timed out");
    (LAYERS.iter()).fold(text, |text, layer| text.replace(layer, ""))
}

impl CallError {
    /// Whether the API server itself could not be reached, so that further calls are useless.
    pub fn is_unreachable(&self) -> bool {
        match self {
            Self::TooLarge(_) => false,
            Self::Deadline(_) => true,
            Self::Api(error) => {
                let is_answer = matches!(**error, kube::Error::Api(_) | kube::Error::SerdeError(_));
                !is_answer && TooMuch::of(error).is_none()
            }
        }
    }
}

/// Whether a write failed because its object has changed or gone since it was read.
#[doc(hidden)]
pub fn is_outdated(error: &kube::Error) -> bool {
    matches!(error, kube::Error::Api(status) if status.is_conflict() || status.is_not_found())
}

/// Limits the time of a call. By itself, a client waits for minutes, or for ever.
pub async fn within<T>(
    deadline: Duration,
    call: impl Future<Output = Result<T, kube::Error>>,
) -> Result<T, CallError> {
    match tokio::time::timeout(deadline, call).await {
        Ok(answer) => answer.map_err(|error| CallError::Api(Box::new(error))),
        Err(_) => Err(CallError::Deadline(deadline)),
    }
}

/// Makes a call and drops the answer without parsing it, because what others have written into the object may be unreadable.
pub async fn send<K: Resource + Clone>(
    api: &Api<K>,
    call: impl FnOnce(&Request) -> Result<http::Request<Vec<u8>>, request::Error>,
) -> kube::Result<()> {
    let request = call(&Request::new(api.resource_url()));
    let request = request.map_err(kube::Error::BuildRequest)?;
    let client = api.clone().into_client();
    client.request_text(request).await.map(drop)
}

#[cfg(test)]
mod tests {
    use kube::core::Status;

    use super::*;

    /// Conditions and messages of statuses quote it.
    #[test]
    fn people_read_what_the_api_server_says_and_no_rust() {
        let refused = |message: &str| {
            let status = Status::failure(message, "Forbidden").with_code(403);
            CallError::Api(Box::new(kube::Error::Api(status.boxed()))).to_string()
        };
        assert_eq!(refused("pods are forbidden"), "pods are forbidden");
        assert!(refused("").contains("403"));
    }

    #[tokio::test(start_paused = true)]
    async fn a_connection_that_times_out_is_reported_in_two_words() {
        let late = tokio::time::timeout(Duration::ZERO, std::future::pending::<()>()).await;
        let error = kube::Error::Service(Box::new(late.unwrap_err()));
        assert_eq!(reason(&error), "timed out");
        assert_eq!(with_causes(&error), "timed out");
    }

    /// The names of the layers come from kube and hyper, so only their real client shows that we know them.
    #[tokio::test]
    async fn a_refused_connection_is_reported_without_the_layers_of_the_client() {
        #[derive(Debug, thiserror::Error)]
        #[error("cannot read it: {0}")]
        struct Wrapped(#[source] kube::Error);

        let closed = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}", closed.local_addr().unwrap());
        drop(closed);
        let client = kube::Client::try_from(kube::Config::new(url.parse().unwrap())).unwrap();
        let error = client.apiserver_version().await.unwrap_err();
        let said = with_causes(&Wrapped(error));
        assert!(
            said.starts_with("cannot read it: Connection refused"),
            "{said}"
        );
    }
}
