//! The status row of each machine. Pure.

use seedbed_clients::workload::Readiness;
use seedbed_core::bounds::Bound;
use seedbed_core::crd::{EtcdCluster, MachineStatus, MemberSlot, RolloutStatus, RolloutStep};
use seedbed_core::domain::{self, Machine, NodeName, untrusted};
use seedbed_core::objects::ledger;
use seedbed_core::pki::secret_names;
use seedbed_core::workload::NodeView;

use super::live::Live;

/// What to do about a request to release a machine that serves by the order of the inventory.
const HELD: &str = "its release is requested, but spec says that it serves; remove \
                    seedbed.dev/release-requested from its Secret, or take it out of spec.machines";
/// The state of a machine whose Secret is empty until it can boot again.
const RELEASED: &str = "it is released, and has yet to be reimaged";
/// What a machine without a Node lacks. A kubelet registers only once after each start.
const UNREGISTERED: &str =
    "the kubelet has not registered its Node yet (restart it if somebody has deleted the Node)";

/// The row of a machine that serves or is about to, without the fields that `machines::status` sets.
pub fn row(
    machine: &Machine,
    control_plane: &domain::ControlPlane,
    live: &Live,
    etcd: Option<&EtcdCluster>,
) -> MachineStatus {
    let node = live.node(&machine.name);
    let api_server_ready = live.is_ready(&machine.name);
    let is_kubelet_down = match live.answers.account(&machine.name) {
        Some(account) => account.is_kubelet_down(),
        // It would report to the API server beside it.
        None => api_server_ready && node.is_some_and(NodeView::is_silent),
    };
    MachineStatus {
        name: machine.name.to_string(),
        secret_name: Some(secret_names::machine_config(
            &control_plane.name,
            &machine.name,
        )),
        api_server_ready: Some(api_server_ready),
        node_ready: Some(node.is_some_and(|node| node.ready)),
        kubelet_down: is_kubelet_down.then_some(true),
        cordoned: node
            .is_some_and(NodeView::is_cordoned_by_others)
            .then_some(true),
        disk_pressure: node
            .is_some_and(NodeView::has_disk_pressure)
            .then_some(true),
        kubelet_version: node.map(|node| node.kubelet_version.clone()),
        message: awaited(machine, live).map(|text| untrusted(&text, Bound::RowMessage.limit())),
        running_revision: live.machine(machine).revision().map(str::to_owned),
        revision: live.revisions.get(machine.name.as_str()).cloned(),
        etcd_member_id: member_id(etcd, machine),
        ..MachineStatus::default()
    }
}

/// The message of a machine whose release is requested although it serves: what its rollout waits for, if it is reimaged.
pub fn why_held(machine: &NodeName, rollout: Option<&RolloutStatus>) -> String {
    let own = rollout.filter(|rollout| {
        let is_reimaged = rollout.step == Some(RolloutStep::Replace);
        is_reimaged && rollout.machine.as_deref() == Some(machine.as_str())
    });
    let message = own.and_then(|rollout| rollout.message.clone());
    message.unwrap_or_else(|| HELD.to_owned())
}

/// What a machine still lacks, for people.
pub fn awaited(machine: &Machine, live: &Live) -> Option<String> {
    let endpoint = machine.api_endpoint();
    // It may be off by now, or serve until somebody turns it off.
    if live.node(&machine.name).is_none() && !live.revisions.contains_key(machine.name.as_str()) {
        return Some(RELEASED.to_owned());
    }
    match live.api_servers.get(&machine.name) {
        Some(Some(Readiness::Ready)) => match live.node(&machine.name) {
            None if live.nodes_unread => Some("its Node cannot be read".to_owned()),
            None => Some(UNREGISTERED.to_owned()),
            Some(node) if !node.ready => Some("the Node is not Ready".to_owned()),
            Some(_) => None,
        },
        Some(Some(Readiness::NotReady(why))) => Some(format!(
            "the API server at {endpoint} {}",
            unready(first_line(why))
        )),
        Some(Some(Readiness::Unreachable(why))) => Some(format!(
            "the API server at {endpoint} does not answer: {}",
            first_line(why)
        )),
        Some(Some(Readiness::OtherCluster)) => Some(format!(
            "the API server at {endpoint} is one of another cluster: another CA has signed its certificate"
        )),
        Some(None) | None => Some(format!("nothing listens at {endpoint}")),
    }
}

/// Whether a machine runs another cluster and has never booted for this one. Booting it now would give up the other cluster.
/// `etcd` is the EtcdCluster with members on these machines, if there is one.
pub fn is_in_use(machine: &Machine, live: &Live, etcd: Option<&EtcdCluster>) -> bool {
    let answer = live.api_servers.get(&machine.name);
    matches!(answer, Some(Some(Readiness::OtherCluster)))
        && live.node(&machine.name).is_none()
        && !slot(etcd, machine).is_some_and(|slot| slot.started)
}

fn first_line(text: &str) -> &str {
    text.lines().next().unwrap_or_default()
}

fn member_id(etcd: Option<&EtcdCluster>, machine: &Machine) -> Option<String> {
    slot(etcd, machine)?.member_id.clone()
}

fn slot<'a>(etcd: Option<&'a EtcdCluster>, machine: &Machine) -> Option<&'a MemberSlot> {
    let ledger = etcd?.status.as_ref()?.ledger.as_ref()?;
    ledger::slot(ledger, machine.name.as_str())
}

/// What a failed check of `/readyz` means.
fn unready(check: &str) -> String {
    let name = check
        .strip_prefix("[-]")
        .and_then(|it| it.split(' ').next());
    match name {
        Some("shutdown") => "is shutting down".to_owned(),
        Some("etcd" | "etcd-readiness") => "cannot reach etcd".to_owned(),
        Some(name) if name.starts_with("poststarthook/") => "is starting".to_owned(),
        _ => format!("is not ready: {check}"),
    }
}

#[cfg(test)]
mod tests {
    use k8s_openapi::api::core::v1::Node;
    use seedbed_clients::workload::NodeView;
    use seedbed_core::machine::{Account, Deviation, Impact, RestartProgress};
    use seedbed_core::objects::names;
    use seedbed_core::pki::fixture;
    use seedbed_core::rollout::MachineAnswers;
    use serde_json::json;

    use super::*;
    use crate::machine_secrets::plan::Revisions;
    use crate::machines::status::{drift, edited};
    use crate::minimal;

    /// Revisions of machine configs.
    const OLD: &str = "00000000000000aa";
    const NEW: &str = "00000000000000bb";

    /// The state of a machine whose Node has these labels, with the report of its agent.
    fn answering(machine: &Machine, readiness: Readiness) -> Live {
        Live {
            revisions: [(machine.name.to_string(), NEW.to_owned())].into(),
            api_servers: [(machine.name.clone(), Some(readiness))].into(),
            ..Live::default()
        }
    }

    fn live(machine: &Machine, labels: [&str; 2], account: Result<Account, String>) -> Live {
        let node = json!({"metadata": {"name": machine.name.as_str(), "labels": {
            (names::LABEL_NODE_REVISION): labels[0],
            (names::LABEL_NODE_BOOT_REVISION): labels[1],
        }}});
        let node: Node = serde_json::from_value(node).unwrap();
        Live {
            revisions: [(machine.name.to_string(), NEW.to_owned())].into(),
            nodes: vec![NodeView::from(node)],
            answers: MachineAnswers::of_agent(&machine.name, account),
            ..Live::default()
        }
    }

    /// A report with one file that differs, if any, and whether somebody has edited it.
    fn reported(changed: Option<(&str, Impact, bool)>) -> Account {
        let deviation = |(path, impact, is_edited)| Deviation::changed(path, impact, is_edited);
        Account {
            deviations: changed.into_iter().map(deviation).collect(),
            boot_revision: Some("boot".to_owned()),
            ..Account::default()
        }
    }

    #[test]
    fn a_row_says_what_its_machine_runs_and_what_was_edited() {
        let control_plane = fixture::control_plane(1);
        let machine = &control_plane.machines[0];
        let etcd = |by_hand| Some(("/etc/kubernetes/manifests/etcd.yaml", Impact::Etcd, by_hand));
        let certificate = |by_hand| {
            let path = "/etc/kubernetes/pki/apiserver.crt";
            Some((path, Impact::Reload, by_hand))
        };
        for (labels, changed, runs, is_behind) in [
            ([NEW, "boot"], None, NEW, false),
            // It got the new files while it was running.
            ([OLD, "boot"], None, NEW, false),
            ([OLD, "earlier boot"], None, OLD, false),
            // The file is outdated, but not edited.
            ([OLD, "boot"], etcd(false), OLD, false),
            ([OLD, "boot"], certificate(false), NEW, false),
            ([NEW, "boot"], etcd(true), NEW, true),
            ([OLD, "boot"], etcd(true), OLD, true),
            ([NEW, "boot"], certificate(true), NEW, false),
        ] {
            let live = live(machine, labels, Ok(reported(changed)));
            let row = row(machine, &control_plane, &live, None);
            assert_eq!(row.running_revision.as_deref(), Some(runs), "{labels:?}");
            let changed = changed.filter(|(_, _, is_edited)| *is_edited);
            let changed = changed.map(|(path, _, _)| path);
            let agents = &live.answers.agents;
            let drift = drift(&machine.name, agents);
            assert_eq!(drift, Vec::from_iter(changed), "{labels:?}");
            let behind = edited(agents);
            assert_eq!(!behind.is_empty(), is_behind, "{behind:?}");
        }
    }

    /// Nothing else brings the Node back, and an upgrade waits for it.
    #[test]
    fn who_has_deleted_a_node_is_told_what_to_do() {
        let machine = fixture::machine(1);
        let live = answering(&machine, Readiness::Ready);
        let said = awaited(&machine, &live).unwrap();
        assert!(said.contains("restart it"), "{said}");
        // Seedbed has deleted it, and the machine is about to be reimaged.
        let released = Live {
            revisions: Revisions::new(),
            ..live
        };
        assert_eq!(awaited(&machine, &released).as_deref(), Some(RELEASED));
        let off = awaited(&machine, &Live::default());
        assert_eq!(off.as_deref(), Some(RELEASED));
    }

    #[test]
    fn an_api_server_that_waits_for_etcd_is_not_asked_for_certificates() {
        let machine = fixture::machine(1);
        let is_asked = |live: Live| {
            live.machine(&machine)
                .api_server
                .unwrap()
                .serves_certificate
        };
        let answers = |readiness| is_asked(answering(&machine, readiness));
        assert!(answers(Readiness::Ready) && answers(Readiness::Unreachable(String::new())));
        assert!(!answers(Readiness::NotReady(String::new())));
        assert!(!is_asked(Live::default()));
    }

    /// Nobody should restart kubelets because an API server is busy.
    #[test]
    fn a_node_that_could_not_be_read_is_not_called_missing() {
        let machine = fixture::machine(1);
        let live = Live {
            nodes_unread: true,
            ..answering(&machine, Readiness::Ready)
        };
        let said = awaited(&machine, &live).unwrap();
        assert!(!said.contains("restart it"), "{said}");
    }

    /// It must not look outdated just because its agent does not answer.
    #[test]
    fn a_machine_whose_agent_is_silent_runs_what_it_had_before() {
        let machine = fixture::machine(1);
        let silent = Err("nothing listens".to_owned());
        let mut live = live(&machine, [OLD, "boot"], silent);
        let runs = |live: &Live| live.machine(&machine).revision().map(str::to_owned);
        assert_eq!(runs(&live).as_deref(), Some(OLD));
        live.ran.insert(machine.name.to_string(), NEW.to_owned());
        assert_eq!(runs(&live).as_deref(), Some(NEW));
    }

    /// It got another machine config while it was running, or was booting when this one was published.
    #[test]
    fn a_machine_does_not_run_what_its_agent_does_not_find() {
        const OTHER: &str = "00000000000000cc";
        let machine = fixture::machine(1);
        let etcd = ("/etc/kubernetes/manifests/etcd.yaml", Impact::Etcd, false);
        let mut live = live(&machine, [NEW, "boot"], Ok(reported(Some(etcd))));
        let runs = |live: &Live| live.machine(&machine).revision().map(str::to_owned);
        assert_eq!(runs(&live), None);
        live.ran.insert(machine.name.to_string(), OTHER.to_owned());
        assert_eq!(runs(&live).as_deref(), Some(OTHER));
        let silent = Err("nothing listens".to_owned());
        live.answers.agents.insert(machine.name.clone(), silent);
        assert_eq!(runs(&live).as_deref(), Some(OTHER));
    }

    /// All new files are in place, but the last pod is still starting. If it does not start, or the power fails, the machine may
    /// go back to the old ones.
    #[test]
    fn a_machine_does_not_run_new_files_before_its_agent_is_done() {
        let machine = fixture::machine(1);
        let restarting = |step: Option<&str>| Account {
            last_restart: Some(RestartProgress {
                name: "a change".to_owned(),
                step: step.map(str::to_owned),
                failed: None,
            }),
            ..reported(None)
        };
        let at_work = restarting(Some("restart kube-scheduler"));
        let mut live = live(&machine, [OLD, "boot"], Ok(at_work));
        let runs = |live: &Live| live.machine(&machine).revision().map(str::to_owned);
        assert_eq!(runs(&live).as_deref(), Some(OLD));
        // The status has recorded this when the power fails.
        live.ran.insert(machine.name.to_string(), OLD.to_owned());
        let silent = Err("nothing listens".to_owned());
        live.answers.agents.insert(machine.name.clone(), silent);
        assert_eq!(runs(&live).as_deref(), Some(OLD));
        let done = Ok(restarting(None));
        live.answers.agents.insert(machine.name.clone(), done);
        assert_eq!(runs(&live).as_deref(), Some(NEW));
    }

    /// The seed was lost, and its manifests were applied to a new one.
    #[test]
    fn a_machine_that_runs_another_cluster_is_told_as_such() {
        let machine = fixture::machine(1);
        let live = answering(&machine, Readiness::OtherCluster);
        let said = awaited(&machine, &live).unwrap();
        assert!(said.contains("another cluster"), "{said}");
        let etcd = |started: bool| -> EtcdCluster {
            minimal::etcd_cluster(json!({"status": {"ledger": {"slots": [
                {"machine": "cp-1", "generation": 0, "started": started},
            ]}}}))
        };
        assert!(is_in_use(&machine, &live, Some(&etcd(false))));
        // Its member had started here, so somebody has reused it for the other cluster.
        assert!(!is_in_use(&machine, &live, Some(&etcd(true))));
    }
}
