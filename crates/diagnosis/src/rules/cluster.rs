//! What stops the whole cluster, its operator, or a change.

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use seedbed_core::conditions::{
    AVAILABLE, CONTROLLERS_RUNNING, ENDPOINT_REACHABLE, ETCD_HEALTHY, RECONCILING, Reason, STALLED,
    WRITES_ACCEPTED, serves_unseen, true_reason,
};
use seedbed_core::crd::{FailingWebhook, MemberStatus};
use serde_json::json;

use super::facts::Facts;
use super::finding::{Cause, Finding};
use super::machine::{Machine, State};
use super::object::unless_serving;
use super::shell::Shell;
use crate::probes::{Operator, Port, Probes, Refusal};
use crate::view::{has_address, stand_ins};
use crate::{Phase, find, joined, message, span};

/// Within this time, the operator probes every member of etcd.
const PROBED: SignedDuration = SignedDuration::from_secs(30);
const POLICIES: &str = "validatingwebhookconfigurations,validatingadmissionpolicybindings";
const KEEP_OR_GIVE_UP: &str = "to keep that cluster, delete this ControlPlane, and restore the \
    earlier one with its Secrets and ledger. To give it up, boot its machines from the new Secrets";

/// Why etcd or admission refuses writes. An operator in the cluster stops with them.
pub(super) fn of_writes(facts: &Facts<'_>) -> Option<Finding> {
    let view = facts.view;
    if let Some((refusal, evidence)) = &facts.probes.refusal {
        return Some(of_refusal(refusal, evidence, &facts.shell, Shell::kubectl));
    } else if facts.probes.operator.is_stopped() || facts.object().is_left_alone() {
        return None;
    }
    let health = find(view.etcd_conditions(), ETCD_HEALTHY)?;
    let has_api = serves_unseen(view.conditions());
    let is_just_back = find(view.conditions(), AVAILABLE)
        .is_some_and(|available| facts.is_within(PROBED, available.last_transition_time.0));
    if has_api && is_just_back {
        return Some(Finding::new(
            Cause::Working,
            "the API is back, and etcd has yet to be probed again",
        ));
    }
    of_etcd(health, view.members(), has_api, &facts.shell)
}

/// What the condition `EtcdHealthy` says of etcd as a whole. `has_api`: an API server is ready through it, which proves a quorum.
pub(super) fn of_etcd(
    health: &Condition,
    members: &[MemberStatus],
    has_api: bool,
    shell: &Shell<'_>,
) -> Option<Finding> {
    let silent = members.iter().filter(|member| member.id.is_none());
    let silent =
        joined(silent.map(MemberStatus::display_name)).unwrap_or_else(|| "the members".to_owned());
    let unreachable = |proof: &str| {
        Finding::new(Cause::UnreachableFromSeed, format!("etcd on {silent} is unreachable from the seed"))
            .because([format!("{proof}, so etcd has its quorum")])
            .advise("repair the route or the firewall between the seed and these machines. A restore would split the cluster", None)
    };
    // A cluster that manages itself has no operator then.
    let how = if shell.up().is_some() {
        ""
    } else {
        ". For that, approve the plan of an EtcdRestore, or run"
    };
    let finding = match Reason::of(health)? {
        Reason::DatabaseFull => of_refusal(&Refusal::Full, "", shell, Shell::kubectl),
        Reason::DataCorrupt => of_refusal(&Refusal::Corrupt, "", shell, Shell::kubectl),
        Reason::UnreachableFromSeed => unreachable("a voter that the seed reaches serves reads"),
        Reason::QuorumLost | Reason::StateUnknown if has_api => unreachable("an API server is ready"),
        Reason::QuorumLost => Finding::new(Cause::LostQuorum, "etcd has lost its quorum")
            .advise(format!("bring back {silent} with the same disks, or go on without them{how}"), shell.restore()),
        Reason::StateUnknown => Finding::new(Cause::StateUnknown, "no machine of etcd answers the seed, so its state is unknown").advise(
            "check that the machines are on, and the network between the seed and them. Restore a backup only if they are lost",
            None,
        ),
        _ => return None,
    };
    Some(finding.because([&health.message]))
}

/// What the operator's checks of the workload cluster have found, but for the endpoint.
pub(super) fn of_checks(facts: &Facts<'_>) -> impl Iterator<Item = Finding> {
    let shell = &facts.shell;
    let webhook = facts
        .view
        .status()
        .and_then(|status| status.failing_webhook.clone());
    let webhook = webhook
        .zip(facts.failed(WRITES_ACCEPTED))
        .map(|(webhook, evidence)| {
            of_refusal(
                &Refusal::Webhook(webhook),
                evidence,
                shell,
                Shell::kubectl_in_workload,
            )
        });
    let controllers = facts
        .failed(CONTROLLERS_RUNNING)
        .filter(|_| !facts.expects_restarts());
    let controllers = controllers.map(|evidence| {
        let logs = [
            "-n",
            "kube-system",
            "logs",
            "--prefix",
            "-l",
            "component in (kube-controller-manager,kube-scheduler)",
        ];
        Finding::new(
            Cause::ControllerDown,
            "the controller manager or the scheduler has no leader",
        )
        .because([evidence])
        .advise(
            "correct what keeps it from running. To read the logs",
            shell.kubectl_in_workload(&logs),
        )
    });
    webhook.into_iter().chain(controllers)
}

/// `kubectl` writes a command for the cluster that refuses.
fn of_refusal<'a>(
    refusal: &Refusal,
    evidence: &str,
    shell: &Shell<'a>,
    kubectl: fn(&Shell<'a>, &[&str]) -> String,
) -> Finding {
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
        Refusal::Webhook(FailingWebhook {
            name,
            configuration,
            pods_in,
        }) => {
            let patch =
                json!({"webhooks": [{"name": name, "failurePolicy": "Ignore"}]}).to_string();
            let (cause, blocked) = match pods_in {
                Some(namespace) => (
                    Cause::PodsBlocked,
                    format!("new pods in namespace {namespace}"),
                ),
                None => (Cause::WebhookDown, "writes".to_owned()),
            };
            Finding::new(
                cause,
                format!("the webhook {name} does not answer, and blocks {blocked}"),
            )
            .advise(
                "repair its backend, or let requests pass unchecked while it is down",
                configuration
                    .as_ref()
                    .map(|listing| kubectl(shell, &["patch", listing, "-p", &patch])),
            )
        }
        Refusal::Denied => {
            Finding::new(Cause::WritesDenied, "a policy denies the operator's writes").advise(
                "exempt the operator's namespace from that policy. To find it",
                kubectl(shell, &["get", POLICIES]),
            )
        }
    };
    finding.because([evidence])
}

pub(super) fn of_endpoint(facts: &Facts<'_>, machines: &[Machine<'_>]) -> Option<Finding> {
    let reported = facts.failed(ENDPOINT_REACHABLE);
    // This computer may lack a route to the endpoint, unless it has one to the machines.
    let has_route =
        facts.probes.has_relay || machines.iter().any(|machine| !machine.ports.is_empty());
    if reported.is_none() && !(has_route && facts.probes.endpoint == Some(Port::Silent)) {
        return None;
    }
    let spec = &facts.view.control_plane.spec;
    let url = facts.view.status()?.endpoint.as_ref()?;
    let parsed: http::Uri = url.parse().ok()?;
    let host = parsed.host()?.trim_matches(['[', ']']);
    let owner = spec.machines.iter().find(|it| has_address(it, host));
    let is_explained = machines
        .iter()
        .any(|it| owner.is_some_and(|owner| owner.name == it.name) && it.state != State::Serving);
    if let Some(other) = stand_ins(&facts.view.control_plane).first() {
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
    (!is_explained).then(|| {
        Finding::new(
            Cause::EndpointDown,
            format!("the endpoint {url} does not answer"),
        )
        .because(reported)
        .because(["an API server answers at its own address", served_by])
        .advise(
            "repair what serves the endpoint, or correct spec.endpoint and apply that",
            facts.shell.up(),
        )
    })
}

pub(super) fn of_operator(
    probes: &Probes,
    progress: Phase,
    shell: &Shell<'_>,
    now: Timestamp,
) -> Option<Finding> {
    match &probes.operator {
        Operator::Stopped {
            namespace,
            last_seen,
        } if progress != Phase::Paused => {
            let lease = last_seen.map_or_else(
                || "its Lease is gone".to_owned(),
                |last| format!("its Lease was last renewed {} ago", span(now, last)),
            );
            let finding = Finding::new(
                Cause::OperatorDown,
                "no operator runs, so nothing is repaired, renewed or backed up",
            )
            .because([lease]);
            let own = probes
                .pods
                .iter()
                .filter(|(pod, _)| pod.namespace == *namespace);
            let finding =
                finding.because(own.map(|(pod, _)| format!("pod {} {}", pod.name, pod.message)));
            Some(match shell.up() {
                Some(up) => finding.advise("bring it back. If a change has stopped it, first take that out of the manifest", up),
                None => finding.advise(
                    "start the operator. To see why it has stopped",
                    shell.kubectl(&["-n", namespace, "get", "deployments,pods"]),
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
    let rows = view
        .machines()
        .filter_map(|row| Some(format!("{}: {}", row.name, row.message.as_ref()?)));
    let lacks_addon = true_reason(view.conditions(), RECONCILING) == Some(Reason::AddonFailed);
    Some(match facts.phase {
        Phase::EtcdStalled => {
            let stall = Finding::new(Cause::Stalled, "its EtcdCluster is stalled")
                .because(view.etcd.as_ref().err())
                .because(message(view.etcd_conditions(), STALLED))
                .advise("look at the members", shell.seedbed("explain"));
            unless_serving(stall, view.etcd_conditions())
        }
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
        _ => return facts.object().obstacle(),
    })
}
