//! Problems of machines that keep others from being changed. Pure.

use seedbed_core::crd::RolloutStrategy;
use seedbed_core::domain::{ControlPlane, Machine};
use seedbed_core::rollout::{Serving, repaired};

use crate::control_plane::live::Live;
use crate::control_plane::machine_rows::awaited;
use crate::control_plane::status::lacking;

/// Why no machine may begin; `None`: nothing prevents it. `is_down`: the only machine has been down for some minutes.
pub fn missing(
    control_plane: &ControlPlane,
    live: &Live,
    machines: &[Serving],
    strategy: RolloutStrategy,
    is_down: bool,
) -> Option<String> {
    let repaired = repaired(machines, strategy);
    if is_down && repaired.is_some() {
        // Without its API server, nothing else can be checked.
        return None;
    }
    let others = control_plane.machines.iter();
    let others = others.filter(|machine| Some(machine.name.as_str()) != repaired);
    let lacking = lacking(others, live).into_iter().next();
    let lacking = lacking.or_else(|| live.leaderless.clone());
    let is_in_place = strategy == RolloutStrategy::InPlace;
    lacking.or_else(|| idle_node(control_plane, live, machines).filter(|_| is_in_place))
}

/// A machine that has all new files and a Node that is not Ready: the files might do the same to others. Without a pod network,
/// no Node is Ready, so that does not count.
fn idle_node(control_plane: &ControlPlane, live: &Live, machines: &[Serving]) -> Option<String> {
    if !live.nodes.iter().any(|node| node.ready) {
        return None;
    }
    let is_changed = |machine: &&Machine| {
        let mut due = machines
            .iter()
            .filter(|one| one.is_due(RolloutStrategy::InPlace));
        !due.any(|due| due.name == machine.name.as_str())
    };
    let mut changed = control_plane.machines.iter().filter(is_changed);
    changed.find_map(|machine| Some(format!("{}: {}", machine.name, awaited(machine, live)?)))
}

#[cfg(test)]
mod tests {
    use k8s_openapi::api::core::v1::Node;
    use seedbed_clients::workload::{NodeView, Readiness};
    use seedbed_core::domain::NodeName;
    use seedbed_core::pki::fixture;
    use seedbed_core::rollout::{InPlace, Running};
    use serde_json::json;

    use super::*;

    /// Three machines whose API servers lack a new argument.
    fn world() -> (Live, Vec<Serving>) {
        let names = ["cp-1", "cp-2", "cp-3"];
        let node = |name: &str| {
            let conditions = json!([{"type": "Ready", "status": "True"}]);
            let node = json!({"metadata": {"name": name}, "status": {"conditions": conditions}});
            NodeView::from(serde_json::from_value::<Node>(node).unwrap())
        };
        let live = Live {
            api_servers: names
                .map(|name| (name.parse().unwrap(), Some(Readiness::Ready)))
                .into(),
            nodes: names.map(node).into(),
            objects_in_place: true,
            ..Live::default()
        };
        let serving = |name: &str| Serving {
            name: name.to_owned(),
            wanted: "new".to_owned(),
            lasting: "new".to_owned(),
            running: Running::Revision("old".to_owned()),
            has_booted: true,
            leads: false,
            is_ready: true,
            is_emergency: false,
            in_place: Ok(InPlace {
                steps: vec!["restart kube-apiserver".to_owned()],
                ..InPlace::default()
            }),
        };
        (live, names.map(serving).into())
    }

    fn said(live: &Live, machines: &[Serving], strategy: RolloutStrategy) -> Option<String> {
        missing(&fixture::control_plane(3), live, machines, strategy, false)
    }

    /// Somebody has corrected the setting that keeps it from answering.
    #[test]
    fn the_only_machine_that_does_not_answer_is_put_right_and_holds_all_others() {
        let (mut live, mut machines) = world();
        let [first, second] = ["cp-1", "cp-2"].map(|name| name.parse::<NodeName>().unwrap());
        let refuses = Readiness::NotReady("it refuses writes".to_owned());
        live.api_servers.insert(second, Some(refuses));
        machines[1].is_ready = false;
        let (in_place, anew) = (RolloutStrategy::InPlace, RolloutStrategy::Reprovision);
        assert_eq!(said(&live, &machines, in_place), None);
        assert!(said(&live, &machines, anew).unwrap().starts_with("cp-2: "));
        // It has all new files already.
        let mut done = machines.clone();
        done[1].in_place = Ok(InPlace::default());
        assert!(said(&live, &done, in_place).unwrap().starts_with("cp-2: "));
        let mut two = machines.clone();
        two[0].is_ready = false;
        live.api_servers.remove(&first);
        assert!(said(&live, &two, in_place).unwrap().starts_with("cp-1: "));
    }

    #[test]
    fn no_machine_takes_the_next_leader_away_at_once() {
        let (mut live, machines) = world();
        live.leaderless = Some("no kube-scheduler leads yet".to_owned());
        for strategy in [RolloutStrategy::InPlace, RolloutStrategy::Reprovision] {
            assert_eq!(said(&live, &machines, strategy), live.leaderless);
        }
    }

    #[test]
    fn a_node_that_is_not_ready_with_its_new_files_keeps_them_from_others() {
        let (mut live, mut machines) = world();
        live.nodes[0].ready = false;
        let said =
            |live: &Live, machines: &[Serving]| said(live, machines, RolloutStrategy::InPlace);
        assert_eq!(said(&live, &machines), None, "new files may repair it");
        machines[0].running = Running::Revision("new".to_owned());
        let expected = "cp-1: the Node is not Ready".to_owned();
        assert_eq!(said(&live, &machines), Some(expected));
        for node in &mut live.nodes {
            node.ready = false;
        }
        assert_eq!(said(&live, &machines), None, "there is no pod network");
    }
}
