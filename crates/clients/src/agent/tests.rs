use std::convert::Infallible;

use kube::client::Body;
use seedbed_core::machine::Refusal;

use super::*;
use crate::fixture::silent;

fn address() -> HostPort {
    HostPort {
        host: "198.18.0.11".to_owned(),
        port: 10270,
    }
}

/// Answers every request as agents do: with a status code and plain text.
fn answering(code: u16, text: &str) -> Client {
    let text = text.to_owned();
    let server = tower::service_fn(move |_: Request<Body>| {
        let body = Body::from(text.clone().into_bytes());
        let response = http::Response::builder().status(code).body(body);
        async { Ok::<_, Infallible>(response.unwrap()) }
    });
    Client::new(server, "default")
}

async fn failure(client: Client) -> AgentError {
    let agent = AgentClient::new(client, address());
    agent.member().await.unwrap_err()
}

/// Asks an agent that never answers, for the table of bounds.
pub async fn of_a_silent_agent() {
    let error = failure(silent()).await;
    assert!(matches!(error, AgentError::TimedOut { .. }), "{error}");
}

#[tokio::test]
async fn refusals_of_this_release_and_of_earlier_ones_have_a_cause() {
    let busy = Refusal::Busy("plan 1".to_owned()).to_string();
    let edited = Refusal::Edited("/etc/a".to_owned()).to_string();
    for (code, text, expected) in [
        (409, busy.as_str(), RefusalCause::Busy),
        (409, "static pods are restarting: x", RefusalCause::Busy),
        (409, edited.as_str(), RefusalCause::Conflict),
        (404, "", RefusalCause::Unsupported),
        (500, busy.as_str(), RefusalCause::Failed),
    ] {
        let error = failure(answering(code, text)).await;
        let is_expected = matches!(error, AgentError::Refused { cause, .. } if cause == expected);
        assert!(is_expected, "{code} {text}: {error:?}");
    }
}

#[tokio::test]
async fn an_answer_that_cannot_be_read_is_not_quoted() {
    let error = failure(answering(200, "\"hunter2\"")).await;
    assert!(matches!(error, AgentError::Unreadable(_)), "{error:?}");
    assert_eq!(error.to_string(), "its agent's answer cannot be read");
}

/// There may be thousands of machines, and their owner writes these messages.
#[tokio::test]
async fn of_a_long_refusal_only_the_beginning_is_kept() {
    let text = "no\n".repeat(Bound::ErrorAnswerBytes.limit() / 3);
    let AgentError::Refused { message, .. } = failure(answering(409, &text)).await else {
        panic!("it is no refusal");
    };
    assert_eq!(message.chars().count(), Bound::RowMessage.limit());
    assert!(!message.contains('\n'), "{message}");
}
