//! What stops the whole cluster, its operator, or a change.

use kube::ResourceExt;
use seedbed_core::conditions::{ETCD_HEALTHY, PAUSED, RECONCILING, Reason, STALLED, true_reason};
use seedbed_core::crd::MemberStatus;
use seedbed_core::objects::hold::Hold;
use serde_json::json;

use super::facts::Facts;
use super::finding::{Cause, Finding};
use super::machine::{Machine, State};
use crate::probes::{Operator, Port, Refusal};
use crate::view::{has_address, stand_ins};
use crate::{Phase, joined, message, span, stalled};

const POLICIES: &str = "validatingwebhookconfigurations,validatingadmissionpolicybindings";
const KEEP_OR_GIVE_UP: &str = "to keep that cluster, delete this ControlPlane, and restore the \
    earlier one with its Secrets and ledger. To give it up, boot its machines from the new Secrets";
const RESUME: &str = r#"{"spec":{"paused":false}}"#;

/// Why etcd or admission refuses writes. An operator in the cluster stops with them.
pub(super) fn of_writes(facts: &Facts<'_>) -> Option<Finding> {
    let shell = &facts.shell;
    let of_etcd = message(facts.view.etcd_conditions(), ETCD_HEALTHY).unwrap_or_default();
    let (refusal, evidence) = match (&facts.probes.refusal, facts.phase) {
        (Some((refusal, message)), _) => (refusal, &**message),
        _ if facts.probes.operator.is_stopped() => return None,
        (_, Phase::DatabaseFull) => (&Refusal::Full, of_etcd),
        (_, Phase::DataCorrupt) => (&Refusal::Corrupt, of_etcd),
        (_, Phase::QuorumLost) => {
            let silent = facts.view.members().iter().filter(|it| it.id.is_none());
            let silent = joined(silent.map(MemberStatus::display_name))
                .unwrap_or_else(|| "the members".to_owned());
            let advice = format!("bring back {silent} with the same disks, or go on without them");
            return Some(
                Finding::new(Cause::LostQuorum, "etcd has lost its quorum")
                    .because([of_etcd])
                    .advise(advice, shell.restore()),
            );
        }
        _ => return None,
    };
    let finding = match refusal {
        Refusal::Full => Finding::new(Cause::DatabaseFull, "etcd's database is full").advise(
            "Seedbed compacts it within two minutes. If that is not enough, delete objects, or \
             raise quota-backend-bytes in etcd's extraArgs and apply that",
            shell.up(),
        ),
        Refusal::Corrupt => Finding::new(
            Cause::DataCorrupt,
            "etcd has found the data of a member corrupt",
        )
        .advise(
            "once that member is replaced, compare the others with \
             `etcdctl endpoint hashkv --cluster`, and disarm the alarm. To see the members",
            shell.seedbed("explain"),
        ),
        Refusal::Webhook {
            name,
            configuration,
        } => {
            let patch =
                json!({"webhooks": [{"name": name, "failurePolicy": "Ignore"}]}).to_string();
            Finding::new(
                Cause::WebhookDown,
                format!("the webhook {name} does not answer, and blocks writes"),
            )
            .advise(
                "repair its backend, or let requests pass unchecked while it is down",
                configuration
                    .as_ref()
                    .map(|it| shell.kubectl(&["patch", it, "-p", &patch])),
            )
        }
        Refusal::Denied => {
            Finding::new(Cause::WritesDenied, "a policy denies the operator's writes").advise(
                "exempt the operator's namespace from that policy. To find it",
                shell.kubectl(&["get", POLICIES]),
            )
        }
    };
    Some(finding.because([evidence]))
}

pub(super) fn of_endpoint(facts: &Facts<'_>, machines: &[Machine<'_>]) -> Option<Finding> {
    facts
        .probes
        .endpoint
        .filter(|port| *port != Port::Answers)?;
    let spec = &facts.view.control_plane.spec;
    let url = facts.view.status()?.endpoint.as_ref()?;
    let parsed: http::Uri = url.parse().ok()?;
    let host = parsed.host()?.trim_matches(['[', ']']);
    let owner = spec.machines.iter().find(|it| has_address(it, host));
    let is_explained = machines
        .iter()
        .any(|it| owner.is_some_and(|owner| owner.name == it.name) && it.state != State::Serving);
    let has_route = machines.iter().any(|it| !it.ports.is_empty());
    if let Some(other) = stand_ins(&facts.view.control_plane)
        .first()
        .filter(|_| has_route)
    {
        let finding = Finding::new(
            Cause::EndpointHostGone,
            format!("{url} does not answer, and is no server of this cluster"),
        );
        return Some(
            finding
                .because(["Nodes do not depend on it, but kubeconfigs may"])
                .advise(
                    format!("set spec.endpoint.host to {}, and apply that", other.ip()),
                    facts.shell.up(),
                ),
        );
    }
    let served_by = match spec
        .endpoint
        .as_ref()
        .is_some_and(|it| it.virtual_ip.is_some())
    {
        true => "the service seedbed-virtual-ip on the servers should hold that address",
        false => "spec.endpoint has no virtualIP, so Seedbed does not serve that address",
    };
    (has_route && !is_explained).then(|| {
        Finding::new(
            Cause::EndpointDown,
            format!("the endpoint {url} does not answer"),
        )
        .because(["an API server answers at its own address", served_by])
        .advise(
            "repair what serves the endpoint, or correct spec.endpoint and apply that",
            facts.shell.up(),
        )
    })
}

pub(super) fn of_operator(facts: &Facts<'_>) -> Option<Finding> {
    match &facts.probes.operator {
        Operator::Stopped {
            namespace,
            last_seen,
        } if facts.phase != Phase::Paused => {
            let lease = last_seen.map_or_else(
                || "its Lease is gone".to_owned(),
                |last| {
                    format!(
                        "its Lease was last renewed {} ago",
                        span(facts.view.now, last)
                    )
                },
            );
            let finding = Finding::new(
                Cause::OperatorDown,
                "no operator runs, so nothing is repaired, renewed or backed up",
            )
            .because([lease]);
            let own = facts
                .probes
                .pods
                .iter()
                .filter(|(pod, _)| pod.namespace == *namespace);
            let finding =
                finding.because(own.map(|(pod, _)| format!("pod {} {}", pod.name, pod.message)));
            Some(match facts.shell.up() {
                Some(up) => finding.advise("install it again", up),
                None => finding.advise(
                    "start the operator. To see why it has stopped",
                    facts
                        .shell
                        .kubectl(&["-n", namespace, "get", "deployments,pods"]),
                ),
            })
        }
        Operator::Running { is_late: true } => Some(
            Finding::new(
                Cause::OperatorLate,
                "waiting for an operator to take the lead",
            )
            .because(["the leader has stopped renewing its Lease"]),
        ),
        _ => None,
    }
}

/// Why the operator waits for a person.
pub(super) fn of_phase(facts: &Facts<'_>) -> Option<Finding> {
    let (view, shell) = (facts.view, &facts.shell);
    let object = &view.control_plane;
    let is_moved = matches!(
        true_reason(view.conditions(), PAUSED),
        Some(Reason::Moved | Reason::Moving)
    );
    let moved = Hold::of_move(object).map(|hold| hold.message()).or(facts
        .message(PAUSED)
        .filter(|_| is_moved)
        .map(str::to_owned));
    let name = object.name_any();
    let resume = [
        "patch",
        "controlplanes.seedbed.dev",
        &name,
        "--type=merge",
        "-p",
        RESUME,
    ];
    let rows = view
        .machines()
        .filter_map(|row| Some(format!("{}: {}", row.name, row.message.as_ref()?)));
    let lacks_addon = true_reason(view.conditions(), RECONCILING) == Some(Reason::AddonFailed);
    Some(match facts.phase {
        Phase::Paused if let Some(how) = moved => {
            Finding::new(Cause::Moved, "this seed does not manage the cluster").advise(how, None)
        }
        Phase::Paused => Finding::new(
            Cause::Paused,
            "spec.paused is set, so nothing is repaired or renewed",
        )
        .advise("resume it", shell.kubectl_in_namespace(&resume)),
        Phase::Stalled => of_stall(facts),
        Phase::EtcdStalled => Finding::new(Cause::Stalled, "its EtcdCluster is stalled")
            .because(view.etcd.as_ref().err())
            .because(message(view.etcd_conditions(), STALLED))
            .advise("look at the members", shell.seedbed("explain")),
        Phase::AwaitingEtcd => Finding::new(Cause::Degraded, "its EtcdCluster does not serve yet")
            .because(facts.message(RECONCILING))
            .advise(
                "check that EtcdCluster",
                shell.kubectl_in_namespace(&["get", "etcdclusters.seedbed.dev"]),
            ),
        Phase::MachinesInUse => {
            Finding::new(Cause::MachinesInUse, "the machines run another cluster")
                .because(rows)
                .advise(KEEP_OR_GIVE_UP, None)
        }
        Phase::Completing if lacks_addon => {
            Finding::new(Cause::AddonFailed, "an addon cannot be applied")
                .because(facts.message(RECONCILING))
                .advise("correct the addon, and apply it", shell.up())
        }
        _ => return None,
    })
}

fn of_stall(facts: &Facts<'_>) -> Finding {
    let (conditions, plan) = (facts.view.conditions(), facts.shell.seedbed("plan"));
    let new = |cause, what: &str| Finding::new(cause, what).because(facts.message(STALLED));
    match true_reason(conditions, STALLED) {
        Some(Reason::AwaitingApproval) => {
            new(Cause::AwaitingApproval, "a change needs your approval")
                .advise("read its plan first", plan)
        }
        Some(Reason::RolloutHeld) => new(Cause::Stalled, "the rollout is blocked")
            .advise("remove that obstacle. To see what waits for it", plan),
        Some(Reason::RolloutFailed) => new(Cause::Stalled, "the rollout has failed").advise(
            "correct the spec, or approve the plan to try again. To read it",
            plan,
        ),
        _ => {
            let general = stalled(conditions);
            new(
                Cause::Stalled,
                &format!("the control plane is {}", general.is),
            )
            .advise(
                general.act + ", and apply the manifest again",
                facts.shell.up(),
            )
        }
    }
}
