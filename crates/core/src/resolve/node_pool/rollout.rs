//! Agents on workers, and how changes reach running workers.

use crate::crd::{self, ControlPlane, NodePoolSpec, RolloutStrategy};
use crate::domain::{Agent, Rollout, show};
use crate::resolve::fields;
use crate::resolve::fields::Checker;

/// Bounds of `spec.rollout.maxUnavailable`.
const UNAVAILABLE: (i64, i64) = (1, 512);

/// Checks `spec.agent`. `None`: the pool has no agents, or the settings are wrong.
pub fn agent(
    checker: &mut Checker,
    spec: &NodePoolSpec,
    control_plane: Option<&ControlPlane>,
) -> Option<Agent> {
    let agent = fields::agent(checker, spec.agent.as_ref(), &[]);
    if !spec.has_agent() {
        return None;
    }
    if spec.machines.is_none() {
        let message = "needs machines that Seedbed knows; list them in spec.machines, or remove agent from an open pool";
        checker.invalid("spec.agent", message);
    }
    if let Some(control_plane) = control_plane.filter(|found| !found.spec.has_agent()) {
        let name = control_plane.metadata.name.as_deref().unwrap_or_default();
        let message = format!(
            "needs the CA for the agents of ControlPlane {}, which has none; set agent.enabled there, too",
            show(name)
        );
        checker.missing("spec.agent.enabled", message);
    }
    agent
}

/// Checks `spec.rollout`, and applies its defaults. Also returns how many workers may be missing or not Ready at a time.
pub fn rollout(checker: &mut Checker, spec: &NodePoolSpec) -> (Rollout, usize) {
    let given = spec.rollout.clone().unwrap_or_default();
    let most = given.max_unavailable.unwrap_or(1);
    let path = "spec.rollout.maxUnavailable";
    checker.within(path, most.into(), UNAVAILABLE.0, UNAVAILABLE.1);
    let given = crd::Rollout {
        strategy: given.strategy,
        approval: given.approval,
        windows: given.windows,
        drain: given.drain,
        on_drain_timeout: given.on_drain_timeout,
        wait_for: given.wait_for,
        drift_policy: given.drift_policy,
        reboot: given.reboot,
        follows: None,
    };
    let is_open = spec.machines.is_none();
    // Changes in open pools are refused below, so do not ask for agents as well.
    let rollout = fields::rollout(checker, Some(&given), spec.has_agent() || is_open);
    if rollout.strategy != RolloutStrategy::OnBoot && is_open {
        let instead =
            "choose OnBoot, and reimage the machines of an open pool yourself, one after another";
        checker.not_yet("spec.rollout.strategy", instead);
    }
    (rollout, usize::try_from(most).unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use serde_json::{Value, json};

    use super::*;
    use crate::domain::{KubeletSource, NodePool};
    use crate::minimal;
    use crate::resolve::node_pool::{Inputs, resolve};

    const MIRROR: &str = "https://mirror.example.net/{version}/{architecture}";

    fn agent() -> Value {
        json!({"enabled": true, "image": "registry.example.net/seedbed:0.1.0"})
    }

    /// Resolves a pool with `spec`, or returns everything that is wrong with it.
    fn resolved(control_plane: Value, spec: Value) -> Result<NodePool, Vec<String>> {
        let control_plane = minimal::control_plane(json!({"spec": control_plane}));
        let inputs = Inputs {
            control_plane: Some(&control_plane),
            ..Inputs::default()
        };
        let resolved = resolve(&minimal::node_pool(json!({"spec": spec})), &inputs);
        resolved.map_err(|problems| problems.iter().map(ToString::to_string).collect())
    }

    #[test]
    fn kubelets_come_from_where_those_of_the_control_plane_come_from() {
        let source = json!({"source": {"url": {"template": MIRROR}}});
        let control_plane = json!({"agent": agent(), "kubelet": source});
        let source = |spec: Value| {
            let mut pool = json!({"machines": [{"name": "w-1"}]});
            pool.as_object_mut()
                .unwrap()
                .extend(spec.as_object().unwrap().clone());
            let pool = resolved(control_plane.clone(), pool).unwrap();
            pool.cluster.kubelet_source
        };
        assert_eq!(source(json!({})), None, "it has no agents");
        let mirror = KubeletSource::Url {
            template: MIRROR.to_owned(),
            sha256: BTreeMap::new(),
        };
        assert_eq!(source(json!({"agent": agent()})), Some(mirror));
        let own = json!({"source": {"manual": {}}});
        let own = source(json!({"agent": agent(), "kubelet": own}));
        assert_eq!(own, Some(KubeletSource::Manual));
    }

    #[test]
    fn only_listed_machines_change_in_place_and_only_with_agents() {
        let listed = json!([{"name": "w-1"}]);
        let in_place = json!({"strategy": "InPlace"});
        let with_agents = json!({"agent": agent()});
        let pool = json!({"machines": listed, "agent": agent(), "rollout": in_place});
        let found = resolved(with_agents.clone(), pool.clone()).unwrap();
        let found = (found.rollout.strategy, found.max_unavailable);
        assert_eq!(found, (RolloutStrategy::InPlace, 1));

        for (control_plane, pool, says) in [
            (json!({}), pool, "there, too"),
            (
                with_agents.clone(),
                json!({"machines": listed, "rollout": in_place}),
                "set agent.enabled",
            ),
            (
                with_agents.clone(),
                json!({"maxNodes": 3, "agent": agent()}),
                "remove agent from an open pool",
            ),
            (
                with_agents,
                json!({"maxNodes": 3, "rollout": in_place}),
                "choose OnBoot",
            ),
        ] {
            let problems = resolved(control_plane, pool.clone()).unwrap_err();
            let is_said = problems.len() == 1 && problems[0].contains(says);
            assert!(is_said, "{pool}: {problems:?}");
        }
    }
}
