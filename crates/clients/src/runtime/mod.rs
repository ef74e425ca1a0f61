//! What every long-running process needs, whatever it manages.
//!
//! Answers how it starts ([`settings`], [`telemetry`], [`preflight`]), who may write ([`lease`], enforced by
//! [`kube_ext::client`](crate::kube_ext::client)), what time it is ([`clock`], the only place that reads one), when
//! to retry ([`backoff`]), how to monitor it ([`health`], [`metrics`]), what clients of a port may do ([`listen`])
//! and how it stops ([`shutdown`]). Never decides anything about control planes, etcd or Nodes. A new background
//! service gets a file here; a new setting goes to `settings` and the chart's Deployment, a new permission to
//! `permissions` and the chart's Role.

pub mod backoff;
pub mod health;
pub mod lease;
pub mod metrics;
#[doc(hidden)]
pub mod own_cluster;
pub mod permissions;
pub mod preflight;
pub mod settings;
pub mod shutdown;
pub mod telemetry;

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
#[doc(inline)]
pub use seedbed_agent::{clock, listen};

/// Threads that run async tasks. Reconciles mostly wait, and each thread costs memory.
const WORKER_THREADS: usize = 2;

/// How long a blocking thread waits for more work. They take turns, so with tokio's ten seconds, all threads of a burst would
/// stay for as long as reconciles go on, each with its stack and its cache of the allocator.
const IDLE_THREAD: std::time::Duration = std::time::Duration::from_millis(100);

/// The operator's async runtime.
///
/// tokio starts blocking threads as needed. One must always be free to take over the async tasks of a thread that
/// computes (`block_in_place`), or to look up a name. `controllers::load` bounds how many are busy for long.
pub fn executor() -> std::io::Result<tokio::runtime::Runtime> {
    open_more_files();
    tokio::runtime::Builder::new_multi_thread()
        .worker_threads(WORKER_THREADS)
        .thread_keep_alive(IDLE_THREAD)
        .thread_name("seedbed")
        .enable_all()
        .build()
}

/// Raises the soft limit on open files to the hard limit, as Go programs do. In many containers it
/// is 1,024, and a hundred control planes whose machines are off need more connections than that.
fn open_more_files() {
    let limit = getrlimit(Resource::Nofile);
    let raised = Rlimit {
        current: limit.maximum,
        ..limit
    };
    if let Err(error) = setrlimit(Resource::Nofile, raised) {
        tracing::debug!(%error, "the limit of open files stays as it is");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn as_many_files_may_be_open_as_the_machine_allows() {
        let limit = getrlimit(Resource::Nofile);
        let lower = Rlimit {
            current: limit.current.map(|files| files - 1),
            ..limit
        };
        setrlimit(Resource::Nofile, lower).unwrap();
        executor().unwrap();
        let raised = getrlimit(Resource::Nofile);
        assert_eq!(raised.current, raised.maximum);
    }
}
