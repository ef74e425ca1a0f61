//! Why the operator leaves an object alone. Pure.
//!
//! Leases of two seeds do not exclude each other, so a cluster that moves is held in one of them. Annotations say so, because
//! GitOps tools would revert `spec.paused`, and because a pause of the user has to survive a move.

use kube::ResourceExt;

use super::names::{ANNOTATION_ACCEPT_CLUSTER, ANNOTATION_MOVED_TO, ANNOTATION_MOVING};
use crate::bounds::Bound;
use crate::conditions::{Conditions, PAUSED, Reason};
use crate::domain::{ClusterId, untrusted};

const FINISH: &str = "let seedbed restore -f finish, or bring the cluster back from the seed that has restored it with seedbed \
                      move --to-kubeconfig";

/// A reason to write nothing but the status.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Hold {
    /// `spec.paused` is set.
    Paused,
    /// `seedbed move` is bringing the cluster here.
    Moving,
    /// Another seed manages the cluster. Has the words of the annotation.
    Moved(String),
    /// The operator runs in this cluster, whose etcd has got this ID in a restore. Its objects are as old as the backup.
    Restored(ClusterId),
    /// The same, but no recorded member answers, so that the new ID is unknown.
    RestoredElsewhere,
}

impl Hold {
    /// The hold of an object with this `spec.paused`.
    pub fn of(object: &impl ResourceExt, paused: Option<bool>) -> Option<Self> {
        Self::of_move(object).or((paused == Some(true)).then_some(Self::Paused))
    }

    /// The hold that the annotations of an object ask for.
    pub fn of_move(object: &impl ResourceExt) -> Option<Self> {
        let annotations = object.annotations();
        let moved = annotations.get(ANNOTATION_MOVED_TO);
        let moved = moved.map(|seed| Self::Moved(untrusted(seed, Bound::RowMessage.limit())));
        (annotations.get(ANNOTATION_MOVING).map(|_| Self::Moving)).or(moved)
    }

    /// Sets `Paused`, and that the operator does nothing meanwhile.
    pub fn report(&self, conditions: &mut Conditions) {
        conditions.set_paused();
        conditions.set(PAUSED, true, self.reason(), self.message());
    }

    /// The reason of condition `Paused`.
    pub fn reason(&self) -> Reason {
        match self {
            Self::Paused => Reason::Paused,
            Self::Moving => Reason::Moving,
            Self::Moved(_) | Self::Restored(_) | Self::RestoredElsewhere => Reason::Moved,
        }
    }

    /// Its message, with the way out.
    pub fn message(&self) -> String {
        match self {
            Self::Paused => "spec.paused is set".to_owned(),
            Self::Moving => format!(
                "seedbed move or adopt is bringing the cluster here; if it has stopped, run it again. If that has left this object \
                 out, delete it, or remove annotation {ANNOTATION_MOVING}"
            ),
            Self::Moved(seed) => format!(
                "the cluster has moved to {seed}; bring it back from there with seedbed move --to-kubeconfig. Only if that seed \
                 is gone, remove annotation {ANNOTATION_MOVED_TO}"
            ),
            Self::RestoredElsewhere => format!(
                "the etcd that this operator runs on was restored onto other machines; {FINISH}"
            ),
            Self::Restored(id) => format!(
                "the etcd that this operator runs on was restored from outside; {FINISH}. Only if no other seed manages it, annotate its EtcdCluster: \
                 {ANNOTATION_ACCEPT_CLUSTER}={id}"
            ),
        }
    }
}
