//! What happens to a Node before its kubelet restarts, on control-plane machines and workers alike.

use std::fmt;
use std::time::Duration;

use jiff::Timestamp;

use crate::crd::RolloutDrain;
use crate::machine::KubeletChange;

/// What happens to a Node before its kubelet restarts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Drain {
    /// It takes no new pods.
    Cordon,
    /// It takes no new pods, and its pods are evicted.
    Evict,
}

impl fmt::Display for Drain {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Cordon => "cordon",
            Self::Evict => "drain",
        })
    }
}

impl Drain {
    /// Applies `spec.rollout.drain`. By default, a control-plane Node that `repels_pods` is only cordoned, because the pods
    /// there tolerate its taints and mostly belong to DaemonSets. `None`: the Node is left alone.
    pub fn before(
        change: &KubeletChange,
        wanted: Option<RolloutDrain>,
        repels_pods: bool,
    ) -> Option<Self> {
        let is_due = match wanted {
            Some(RolloutDrain::Never) => false,
            Some(RolloutDrain::Minor) | None => change.is_minor(),
            Some(RolloutDrain::Always) => true,
        };
        let how = match wanted {
            None if repels_pods => Self::Cordon,
            _ => Self::Evict,
        };
        is_due.then_some(how)
    }

    /// The same before a reboot, which ends the pods like another minor release.
    pub(super) fn before_reboot(wanted: Option<RolloutDrain>, repels_pods: bool) -> Option<Self> {
        match wanted {
            Some(RolloutDrain::Never) => None,
            None if repels_pods => Some(Self::Cordon),
            Some(RolloutDrain::Minor | RolloutDrain::Always) | None => Some(Self::Evict),
        }
    }
}

/// Start of the drain of a machine that went on record at `since`. Time without an operator, or with the object paused, does
/// not count.
pub(super) fn drained_since(since: Option<&str>, now: Timestamp, watched: Duration) -> Timestamp {
    let watched = now.checked_sub(watched).unwrap_or(Timestamp::MIN);
    let since = since.and_then(|since| since.parse::<Timestamp>().ok());
    // A time in the future comes from a wrong clock.
    let since = since.filter(|since| *since <= now);
    since.map_or(watched, |since| since.max(watched))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pods_leave_before_another_minor_release_unless_somebody_wants_it_otherwise() {
        let change = |from: &str| KubeletChange {
            from: from.parse().unwrap(),
            to: "v1.37.1".parse().unwrap(),
            is_installed: false,
        };
        let [minor, patch, files] = ["v1.36.8", "v1.37.0", "v1.37.1"].map(change);
        let (cordon, evict) = (Some(Drain::Cordon), Some(Drain::Evict));
        for (wanted, repels_pods, expected) in [
            (None, false, [evict, None, None]),
            (None, true, [cordon, None, None]),
            (Some(RolloutDrain::Never), false, [None; 3]),
            (Some(RolloutDrain::Minor), true, [evict, None, None]),
            (Some(RolloutDrain::Always), true, [evict; 3]),
        ] {
            let found = [&minor, &patch, &files];
            let found = found.map(|change| Drain::before(change, wanted, repels_pods));
            assert_eq!(found, expected, "{wanted:?}, {repels_pods}");
            let rebooted = Drain::before_reboot(wanted, repels_pods);
            assert_eq!(rebooted, expected[0], "{wanted:?}");
        }
    }
}
