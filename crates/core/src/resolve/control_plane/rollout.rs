//! How changes reach running machines.

use std::time::Duration;

use crate::crd::{self, ControlPlaneSpec, RolloutStrategy};
use crate::domain::Rollout;
use crate::resolve::fields::{self, Checker};

/// Checks `spec.rollout`, and applies its defaults.
pub fn rollout(checker: &mut Checker, spec: &ControlPlaneSpec) -> Rollout {
    if let Some(soak) = spec.follows().and_then(|follows| follows.soak.as_ref()) {
        fields::duration(
            checker,
            "spec.rollout.follows.soak",
            soak,
            Duration::from_mins(1),
            Duration::from_hours(2160),
        );
    }
    fields::rollout(checker, spec.rollout.as_ref(), spec.has_agent())
}

/// Whether static pods restart with new files on running machines.
pub fn is_in_place(spec: &ControlPlaneSpec) -> bool {
    let rollout = spec.rollout.as_ref();
    rollout.and_then(|rollout| rollout.strategy) == Some(RolloutStrategy::InPlace)
}

/// Whether agents overwrite files that somebody has edited.
pub fn overwrites_edits(spec: &ControlPlaneSpec) -> bool {
    let rollout = spec.rollout.as_ref();
    rollout.is_some_and(crd::Rollout::overwrites_edits)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::crd::RolloutApproval;
    use crate::minimal;

    fn resolved(spec: Value) -> (Rollout, Vec<String>) {
        let object: crate::crd::ControlPlane = minimal::three_machines(json!({"spec": spec}));
        let mut checker = Checker::default();
        let rollout = rollout(&mut checker, &object.spec);
        let (problems, _) = checker.finish();
        let problems = problems.iter().map(ToString::to_string);
        (rollout, problems.collect())
    }

    #[test]
    fn every_strategy_is_there_wherever_etcd_is() {
        let (rollout, problems) = resolved(json!({}));
        assert_eq!(rollout.strategy, RolloutStrategy::OnBoot);
        assert_eq!(rollout.approval, RolloutApproval::Automatic);
        assert!(problems.is_empty(), "{problems:?}");
        let given = json!({"strategy": "Reprovision", "approval": "Manual"});
        let (rollout, problems) = resolved(json!({"rollout": given}));
        assert_eq!(rollout.approval, RolloutApproval::Manual);
        assert!(problems.is_empty(), "{problems:?}");
        let etcd = json!({"clusterRef": {"name": "state"}});
        let (_, problems) = resolved(json!({"rollout": given, "etcd": etcd}));
        assert!(problems.is_empty(), "{problems:?}");
        let agent = json!({"enabled": true, "image": "registry.example.net/seedbed:0.1.0"});
        let given = json!({"strategy": "InPlace"});
        let (_, problems) = resolved(json!({"rollout": given, "etcd": etcd, "agent": agent}));
        assert!(problems.is_empty(), "{problems:?}");
    }

    #[test]
    fn edits_are_overwritten_in_place_and_only_if_somebody_says_so() {
        let agent = json!({"enabled": true, "image": "registry.example.net/seedbed:0.1.0"});
        for (strategy, policy, expected) in [
            ("InPlace", Some("Overwrite"), true),
            ("InPlace", Some("Report"), false),
            ("InPlace", None, false),
            ("OnBoot", Some("Overwrite"), false),
        ] {
            let given = json!({"strategy": strategy, "driftPolicy": policy});
            let (rollout, problems) = resolved(json!({"rollout": given, "agent": agent}));
            assert!(problems.is_empty(), "{problems:?}");
            assert_eq!(rollout.overwrites_edits, expected, "{given}");
        }
    }

    #[test]
    fn without_agents_nothing_changes_in_place() {
        let in_place = json!({"strategy": "InPlace"});
        let agent = json!({"enabled": true, "image": "registry.example.net/seedbed:0.1.0"});
        let (_, problems) = resolved(json!({"rollout": in_place, "agent": agent}));
        assert!(problems.is_empty(), "{problems:?}");
        let (_, problems) = resolved(json!({"rollout": in_place}));
        assert!(problems[0].contains("set agent.enabled"), "{problems:?}");
    }
}
