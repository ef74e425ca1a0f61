//! Finds machines that have registered again from their old disks, instead of being reimaged. Pure.
//!
//! With stacked etcd, a machine's member tells. Otherwise its Node is as new as that of a reimaged machine. But a release
//! deletes the machine's certificates, so an old disk serves an older one than its machine config has.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use seedbed_core::domain::NodeName;
use seedbed_core::rollout::{MachineAnswers, TlsServer, newest_shown};

/// The machines whose API servers serve an older certificate than the stored one, and that have no agent to say more. `expiries`
/// are those of the certificates of the ControlPlane called `owner`.
pub fn with_older_certificate(
    owner: &str,
    expiries: &BTreeMap<String, Timestamp>,
    answers: &MachineAnswers,
) -> BTreeSet<NodeName> {
    let is_older = |name: &&NodeName| {
        let served = answers.certificates[*name].get(&TlsServer::ApiServer);
        served.is_some_and(|served| Some(*served) < newest_shown(owner, name, expiries))
    };
    let machines = answers.certificates.keys();
    let without_agent = machines.filter(|name| !answers.agents.contains_key(*name));
    without_agent.filter(is_older).cloned().collect()
}

#[cfg(test)]
mod tests {
    use k8s_openapi::api::core::v1::Node;
    use seedbed_core::objects::names;
    use seedbed_core::pki::fixture;
    use serde_json::json;

    use super::super::live::Live;
    use super::super::machine_rows::row;
    use super::*;

    #[test]
    fn a_machine_that_serves_its_old_certificate_has_not_been_reimaged() {
        let (old, new) = ("00000000000000aa", "00000000000000bb");
        let control_plane = fixture::control_plane(1);
        let machine = &control_plane.machines[0];
        let at = |second| Timestamp::from_second(second).unwrap();
        let stored = [("prod-cp-1-certs/apiserver.crt".to_owned(), at(200))].into();
        for (joined, served, runs) in [
            (new, 100, None),
            (new, 200, Some(new)),
            // Its certificates were renewed since it has booted.
            (old, 100, Some(old)),
        ] {
            let labels = json!({names::LABEL_NODE_REVISION: joined});
            let node = json!({"metadata": {"name": "cp-1", "labels": labels}});
            let node: Node = serde_json::from_value(node).unwrap();
            let mut live = Live {
                revisions: [("cp-1".to_owned(), new.to_owned())].into(),
                nodes: vec![node.into()],
                ..Live::default()
            };
            let served = [(TlsServer::ApiServer, at(served))].into();
            let served = [(machine.name.clone(), served)].into();
            live.answers.take_in(served);
            live.old_disks = with_older_certificate("prod", &stored, &live.answers);
            let row = row(machine, &control_plane, &live, None);
            assert_eq!(row.running_revision.as_deref(), runs);
            // An unknown revision would not count as outdated.
            let is_outdated = live.machine(machine).is_outdated();
            assert_eq!(is_outdated, runs != Some(new));
        }
    }
}
