//! Log output: text for people, JSON for machines, on standard error.

use std::io::IsTerminal;

use clap::ValueEnum;
use tracing_subscriber::EnvFilter;

/// Format of log lines.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum LogFormat {
    /// One line of text, for people.
    #[default]
    Text,
    /// One JSON object per line, for log collectors.
    Json,
}

/// Why logging could not be set up.
#[derive(Debug, thiserror::Error)]
pub enum TelemetryError {
    /// `--log-filter` cannot be parsed.
    #[error("{filter:?} is not a log filter; write for example info or info,seedbed=debug")]
    Filter {
        /// The filter as it was given.
        filter: String,
        /// Error from the parser, which names the directive.
        #[source]
        source: tracing_subscriber::filter::ParseError,
    },
    /// The process already has a global logger.
    #[error("logging was set up twice")]
    Twice(#[source] Box<dyn std::error::Error + Send + Sync>),
}

/// Starts logging for the whole process. `filter` is a list of `target=level`, as in `RUST_LOG`.
pub fn init(format: LogFormat, filter: &str) -> Result<(), TelemetryError> {
    let parsed = checked(filter)?;
    let logs = tracing_subscriber::fmt()
        .with_env_filter(parsed)
        .with_writer(std::io::stderr)
        // It would report a failed write with `eprintln!`, which panics. When a machine shuts down, containerd closes the
        // agent's log before the agent gets its signal.
        .log_internal_errors(false)
        // Colours are for terminals, not for log collectors.
        .with_ansi(std::io::stderr().is_terminal());
    match format {
        LogFormat::Text => logs.try_init(),
        LogFormat::Json => logs.json().flatten_event(true).try_init(),
    }
    .map_err(TelemetryError::Twice)
}

/// Parses the filter, and adds a directive that it cannot override: at any level below `error`, kube's client logs the
/// whole body of an answer that it cannot parse. That may be a list of Secrets, or megabytes from a workload cluster.
fn checked(filter: &str) -> Result<EnvFilter, TelemetryError> {
    let fault = |source| TelemetryError::Filter {
        filter: filter.to_owned(),
        source,
    };
    // Filters may name modules as releases did that had them all in one crate.
    let renamed = filter
        .replace("seedbed::controllers", "seedbed_controllers")
        .replace("seedbed::", "seedbed_clients::");
    let parsed = EnvFilter::try_new(renamed).map_err(fault)?;
    Ok(parsed.add_directive("kube_client::client=error".parse().map_err(fault)?))
}

#[cfg(test)]
mod tests {
    use std::io;
    use std::sync::{Arc, Mutex};

    use super::*;

    #[test]
    fn filters_of_earlier_releases_find_their_modules() {
        let filter = checked("seedbed::controllers::node_pool=debug,seedbed::etcd=trace")
            .unwrap()
            .to_string();
        for directive in [
            "seedbed_controllers::node_pool=debug",
            "seedbed_clients::etcd=trace",
        ] {
            assert!(filter.contains(directive), "{filter}");
        }
    }

    #[derive(Clone, Default)]
    struct Lines(Arc<Mutex<Vec<u8>>>);

    impl io::Write for Lines {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            self.0.lock().unwrap().extend_from_slice(bytes);
            Ok(bytes.len())
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    /// kube logs answers that it cannot parse. No filter may show them.
    #[tokio::test]
    async fn no_body_of_an_api_server_reaches_the_log() {
        for filter in [
            "info",
            "trace",
            "warn,kube_client=debug",
            "kube_client::client=warn",
        ] {
            let lines = Lines::default();
            let writer = lines.clone();
            let logs = tracing_subscriber::fmt()
                .with_env_filter(checked(filter).unwrap())
                .with_writer(move || writer.clone())
                .finish();
            let server = tower::service_fn(|_: http::Request<kube::client::Body>| async {
                let body = kube::client::Body::from(b"{\"a\": hunter2}".to_vec());
                Ok::<_, std::convert::Infallible>(http::Response::new(body))
            });
            let client = kube::Client::new(server, "default");
            let guard = tracing::subscriber::set_default(logs);
            tracing::error!(target: "kube_client::client", "still logged");
            let version = client.apiserver_version().await;
            drop(guard);
            assert!(version.is_err());
            let text = String::from_utf8(lines.0.lock().unwrap().clone()).unwrap();
            assert!(text.contains("still logged"), "{filter}: {text}");
            assert!(!text.contains("hunter2"), "{filter}: {text}");
        }
    }

    #[test]
    fn a_wrong_filter_is_named() {
        let error = init(LogFormat::Text, "info,=nonsense=").unwrap_err();
        assert!(error.to_string().contains("info,=nonsense="), "{error}");
    }
}
