//! Whether machines run what is published for them. Pure.

use seedbed_core::conditions::{Cause, Conditions, Reason, State, UP_TO_DATE};
use seedbed_core::domain::{ControlPlane, Machine};
use seedbed_core::rollout::Upgrade;

use super::live::Live;
use crate::machines::status as machine_status;

/// Sets the condition from what is left of an upgrade, the version and revision that each machine runs, files that somebody has
/// edited there, and files that a machine refuses.
pub fn up_to_date(
    conditions: &mut Conditions,
    control_plane: &ControlPlane,
    live: &Live,
    upgrade: Option<&Upgrade>,
) {
    if live.nodes.len() < control_plane.machines.len() {
        let text = "not every Node is registered";
        return conditions.set(UP_TO_DATE, State::Unknown, Reason::MachinesStarting, text);
    }
    let wanted = control_plane.version.to_string();
    let behind = |machine: &Machine| {
        let (name, node) = (&machine.name, live.node(&machine.name)?);
        if node.kubelet_version != wanted {
            return Some(format!("the kubelet of {name} is {}", node.kubelet_version));
        }
        machine_status::outdated(&live.machine(machine))
    };
    let behind = control_plane.machines.iter().filter_map(behind);
    let behind = behind.chain(kept_kubelets(control_plane, live));
    let behind = behind.map(Cause::from).chain(left(upgrade));
    machine_status::up_to_date(conditions, behind, &live.answers);
}

/// How to replace kubelets of another version, which machines keep although everything else there changes in place.
fn kept_kubelets(control_plane: &ControlPlane, live: &Live) -> Option<String> {
    let is_kept = control_plane.restarts_in_place && control_plane.kubelet_source.is_none();
    let wanted = control_plane.version.to_string();
    let mut machines = control_plane.machines.iter().filter(|_| is_kept);
    let has_other = machines.any(|machine| {
        let node = live.node(&machine.name);
        node.is_some_and(|node| node.kubelet_version != wanted)
    });
    has_other.then(|| "set spec.kubelet.source to have kubelets replaced".to_owned())
}

/// The next step of the upgrade, or why it waits.
fn left(upgrade: Option<&Upgrade>) -> Option<Cause> {
    let Upgrade { next, left, held } = upgrade?;
    let step = left.iter().find(|step| *step != next)?;
    Some(match held {
        Some(why) => Cause {
            reason: why.reason,
            message: format!("the upgrade to {step} waits: {}", why.message),
        },
        None => format!("{step} follows").into(),
    })
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;
    use seedbed_core::domain::KubeletSource;
    use seedbed_core::machine::{Account, Deviation, Impact};
    use seedbed_core::objects::names;
    use seedbed_core::pki::fixture;
    use seedbed_core::rollout::MachineAnswers;
    use seedbed_core::versions::UpgradeStep;
    use serde_json::json;

    use super::*;
    use crate::minimal;

    /// The condition for a machine that joined with this revision, which may be outdated. `lacks` has the files that its agent
    /// finds outdated; `None`: it has no agent.
    fn said(version: &str, revision: &str, lacks: Option<Vec<Deviation>>) -> String {
        let labels = json!({
            names::LABEL_NODE_REVISION: revision,
            names::LABEL_NODE_BOOT_REVISION: "boot",
        });
        let node = json!({"metadata": {"name": "cp-1", "labels": labels},
            "status": {"nodeInfo": {"kubeletVersion": version}}});
        let node: k8s_openapi::api::core::v1::Node = serde_json::from_value(node).unwrap();
        let account = |deviations| Account {
            deviations,
            boot_revision: Some("boot".to_owned()),
            ..Account::default()
        };
        let name = "cp-1".parse().unwrap();
        let answers = lacks.map(|lacks| MachineAnswers::of_agent(&name, Ok(account(lacks))));
        let live = Live {
            revisions: [("cp-1".to_owned(), "00000000000000aa".to_owned())].into(),
            nodes: vec![node.into()],
            answers: answers.unwrap_or_default(),
            ..Live::default()
        };
        let mut conditions = Conditions::unknown(&[UP_TO_DATE]);
        up_to_date(&mut conditions, &fixture::control_plane(1), &live, None);
        let said = conditions
            .merged(&[], None, Timestamp::UNIX_EPOCH)
            .remove(0);
        format!("{} {}: {}", said.status, said.reason, said.message)
    }

    #[test]
    fn a_machine_is_outdated_by_its_version_or_its_machine_config() {
        let (current, older) = ("00000000000000aa", "00000000000000bb");
        let up_to_date = "True AsDesired: ";
        assert_eq!(said(minimal::VERSION, current, None), up_to_date);
        let is_older = "False Outdated: cp-1 runs an older machine config";
        assert_eq!(said(minimal::VERSION, older, None), is_older);
        let text = "False Outdated: the kubelet of cp-1 is v1.37.0";
        assert_eq!(said("v1.37.0", older, None), text);
        assert_eq!(said(minimal::VERSION, "unknown", None), up_to_date);
        // It got the new files while it was running.
        assert_eq!(said(minimal::VERSION, older, Some(Vec::new())), up_to_date);
        // It was booting when this was published.
        let manifest = "/etc/kubernetes/manifests/kube-apiserver.yaml";
        let manifest = Deviation::changed(manifest, Impact::StaticPod, false);
        let lacks = Some(vec![manifest]);
        assert_eq!(said(minimal::VERSION, current, lacks), is_older);
    }

    #[test]
    fn who_keeps_old_kubelets_is_told_how_to_have_them_replaced() {
        let node = json!({"metadata": {"name": "cp-1"}, "status": {"nodeInfo": {"kubeletVersion": "v1.37.0"}}});
        let node: k8s_openapi::api::core::v1::Node = serde_json::from_value(node).unwrap();
        let live = Live {
            nodes: vec![node.into()],
            ..Live::default()
        };
        let mut control_plane = fixture::control_plane(1);
        assert_eq!(
            kept_kubelets(&control_plane, &live),
            None,
            "they are reimaged"
        );
        control_plane.restarts_in_place = true;
        let said = kept_kubelets(&control_plane, &live);
        assert!(said.unwrap().contains("spec.kubelet.source"));
        control_plane.kubelet_source = Some(KubeletSource::Manual);
        assert_eq!(kept_kubelets(&control_plane, &live), None);
    }

    #[test]
    fn a_release_that_is_left_is_named_with_what_it_waits_for() {
        let step = |version: &str| UpgradeStep {
            version: version.parse().unwrap(),
            etcd: None,
        };
        let said = |held: Option<Cause>| {
            let upgrade = Upgrade {
                next: step("v1.36.8"),
                left: ["v1.36.8", "v1.37.1"].map(step).into(),
                held,
            };
            left(Some(&upgrade)).unwrap()
        };
        assert_eq!(said(None).message, "v1.37.1 follows");
        let unfit = |message: &str| Cause {
            reason: Reason::MachineUnfit,
            message: message.to_owned(),
        };
        let expected = unfit("the upgrade to v1.37.1 waits: upgrade w-1");
        assert_eq!(said(Some(unfit("upgrade w-1"))), expected);
    }
}
