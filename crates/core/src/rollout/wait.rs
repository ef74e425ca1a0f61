//! What a machine that changes in place waits for, and why it can fail, under either policy. A status stores both as text.
//! Only this file writes that text, and reads it where the next decision needs it.

use std::fmt;

use super::drain::Drain;
use super::facts::Kind;

/// What a machine of a ControlPlane or an EtcdCluster waits for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Wait {
    /// The drain of its Node.
    Drain(Drain),
    /// The request for a window.
    Request,
    /// The EtcdCluster of this namespace and name to open the window.
    Window(String, String),
    /// Its agent to get the files.
    Files,
    /// Its agent to accept what it has refused for this reason.
    Refused(String),
    /// Its agent or its Node, which is silent for this reason.
    Silent(String),
    /// Its agent to finish this step.
    Step(String),
    /// Its agent to restore the old files after this failure.
    Rollback(String),
    /// What has restarted to answer.
    Ready,
}

impl Wait {
    /// The message of the status.
    pub fn message(&self, machine: &str) -> String {
        match self {
            Self::Drain(how) => format!("{machine} is being {how}ed"),
            Self::Request => format!("{machine} is next"),
            Self::Window(namespace, name) => format!(
                "waiting for a safe moment to restart {machine}; see seedbed explain {name} -n {namespace}"
            ),
            Self::Files => format!("sending {machine} its new files"),
            Self::Refused(text) | Self::Step(text) => format!("{machine}: {text}"),
            Self::Silent(why) => format!("waiting for {machine}: {why}"),
            Self::Rollback(why) => format!("{machine} is rolling back: {why}"),
            Self::Ready => format!("waiting for {machine} to answer after its restart"),
        }
    }

    /// Reads [`Wait::Refused`] from the stored message of a machine whose agent has not begun, and so has no step.
    pub fn refusal<'a>(message: &'a str, machine: &str) -> Option<&'a str> {
        message.strip_prefix(machine)?.strip_prefix(": ")
    }
}

/// Why a machine has not taken its change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Failure {
    /// Its agent has been silent for too long, for this reason.
    Silent(String),
    /// Its agent has refused the change until the end, for this reason.
    Refused(String),
    /// This step of its agent has outlasted the window.
    WindowEnded(String),
    /// The same for a worker, which has no window.
    Unfinished(String),
    /// Its agent has restored the old files after this failure.
    RolledBack(String),
    /// Its agent has not finished restoring them.
    RollbackUnfinished(String),
    /// Its agent is done, but the operator gets no answer from what has restarted.
    Unreachable(Kind),
    /// Its new files were edited at once.
    Edited,
    /// Its Node does not report the new kubelet.
    OtherKubelet,
    /// The Node of a worker is not Ready with the new kubelet.
    NodeNotReady,
}

impl Failure {
    /// Whether a stored plan has this failure.
    pub fn is(&self, stored: Option<&str>) -> bool {
        stored == Some(&self.to_string())
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Silent(why) | Self::Refused(why) => f.write_str(why),
            Self::WindowEnded(step) => write!(f, "{step} has taken longer than its window"),
            Self::Unfinished(step) => write!(f, "{step} has not come to an end"),
            Self::RolledBack(why) => write!(f, "{why}; its old files are back"),
            Self::RollbackUnfinished(why) => write!(f, "{why}; its old files are not all back"),
            Self::Unreachable(Kind::ControlPlane) => {
                f.write_str("its API server or its etcd member does not answer from outside")
            }
            Self::Unreachable(Kind::EtcdCluster) => {
                f.write_str("its etcd member does not answer from outside")
            }
            Self::Edited => f.write_str("somebody has changed its new files"),
            Self::OtherKubelet => f.write_str("its kubelet does not run with what it was given"),
            Self::NodeNotReady => f.write_str("its Node is not Ready with its new kubelet"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Otherwise a machine that only waits would count as failed.
    #[test]
    fn before_an_agent_has_begun_only_a_refusal_reads_as_one() {
        let why = || "a: b".to_owned();
        let message = Wait::Refused(why()).message("cp-1");
        assert_eq!(Wait::refusal(&message, "cp-1"), Some("a: b"));
        assert_eq!(Wait::refusal(&message, "cp"), None);
        for wait in [
            Wait::Drain(Drain::Evict),
            Wait::Request,
            Wait::Window(why(), why()),
            Wait::Files,
            Wait::Silent(why()),
        ] {
            assert_eq!(Wait::refusal(&wait.message("cp-1"), "cp-1"), None);
        }
    }
}
