//! What needs care although the control plane serves: certificates, keys, backups, space, DNS and the network.

use std::time::Duration;

use jiff::SignedDuration;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::ResourceExt;
use seedbed_core::conditions::{BACKED_UP, CERTIFICATES_VALID, READY, Reason, warns_of_ca};
use seedbed_core::crd::{ComponentStatus, ControlPlane, MemberStatus, NodePool};
use seedbed_core::domain::parse_go_duration;
use seedbed_core::domain::size_in_words;
use seedbed_core::machine::keys;
use seedbed_core::objects::names::{ANNOTATION_KEYS_SAVED, ANNOTATION_PROTECTED};

use super::addons;
use super::facts::Facts;
use super::finding::{Cause, Finding};
use super::machine::{Machine, State};
use super::shell::Shell;
use crate::view::{Backups, backup_problem};
use crate::{Phase, find};

/// Certificates with a shorter validity are renewed when a third of it is left. That is hardly more than the last month, in which
/// the status reports them.
const SHORT_VALIDITY: Duration = Duration::from_hours(120 * 24);
/// A CA is reported in its last year, so one that was made for less than two would hardly ever be in order.
const SHORT_CA_VALIDITY: Duration = Duration::from_hours(2 * 365 * 24);
const KUBECONFIG_NOTICE: SignedDuration = SignedDuration::from_hours(31 * 24);
/// How long pods may still be starting after a cluster has become ready.
const PODS_STARTING: SignedDuration = SignedDuration::from_mins(1);

/// The Secrets of `spec.kubeconfigs` that the operator cannot fill.
pub(super) fn of_kubeconfigs(facts: &Facts<'_>) -> Vec<Finding> {
    let rows = facts
        .view
        .status()
        .into_iter()
        .flat_map(|status| &status.kubeconfigs);
    rows.filter(|row| row.message.is_some())
        .map(|row| {
            Finding::new(
                Cause::KubeconfigNotFilled,
                format!("Secret {} gets no credential", row.secret),
            )
            .because(&row.message)
            .advise(
                "correct that, or remove its entry from spec.kubeconfigs",
                None,
            )
        })
        .collect()
}

pub(super) fn all(facts: &Facts<'_>) -> Vec<Finding> {
    let (view, shell) = (facts.view, &facts.shell);
    let backed_up = Backups::of(view).and_then(|backups| backups.condition);
    let backups = of_backups(backed_up.as_slice(), shell);
    let endpoint = view
        .status()
        .and_then(|it| it.endpoint_change.as_ref())
        .filter(|_| facts.phase == Phase::Ready);
    let endpoint = endpoint.map(|what| {
        Finding::new(
            Cause::EndpointChanging,
            "the change of the endpoint is not finished",
        )
        .because([what])
    });
    let pools = facts
        .pools
        .iter()
        .map(|pool| unprotected(&view.control_plane, pool, shell));
    [
        of_quota(view.members(), shell),
        backups,
        endpoint,
        of_certificates(facts),
        of_saved_keys(facts),
        of_kubeconfig(facts),
        of_restore(facts),
    ]
    .into_iter()
    .chain(pools)
    .flatten()
    .collect()
}

pub(super) fn of_backups(conditions: &[Condition], shell: &Shell<'_>) -> Option<Finding> {
    let finding = Finding::new(Cause::BackupFailing, "backups are not being taken")
        .because([backup_problem(find(conditions, BACKED_UP)?)?]);
    Some(finding.advise("solve that, and take a backup", shell.seedbed("backup now")))
}

pub(super) fn of_quota(members: &[MemberStatus], shell: &Shell<'_>) -> Option<Finding> {
    let fullest = members.iter().max_by_key(|it| it.quota_used_percent)?;
    let percent = fullest.quota_used_percent?;
    let size = fullest.db_size_bytes.map(|bytes| {
        let (size, name) = (size_in_words(bytes.unsigned_abs()), fullest.display_name());
        format!("it has {size} on {name}, and refuses writes at 100%")
    });
    let finding = Finding::new(
        Cause::DatabaseFilling,
        format!("etcd's database takes {percent}% of its quota"),
    );
    Some(finding.because(size).advise(
        "delete objects, or raise quota-backend-bytes in etcd's extraArgs and apply that",
        shell.up(),
    ))
}

fn of_certificates(facts: &Facts<'_>) -> Option<Finding> {
    let valid = find(facts.view.conditions(), CERTIFICATES_VALID)?;
    let spec = &facts.view.control_plane.spec;
    let given = spec.certificates.clone().unwrap_or_default();
    let is_below = |validity: Option<String>, limit| {
        validity
            .and_then(|it| parse_go_duration(&it).ok())
            .is_some_and(|it| it < limit)
    };
    let is_renewed =
        valid.status == "True" && spec.has_agent() && is_below(given.leaf_validity, SHORT_VALIDITY);
    let finding = if warns_of_ca(&valid.message) && !is_below(given.ca_validity, SHORT_CA_VALIDITY)
    {
        Finding::new(Cause::CaExpiring, "a CA expires soon")
            .advise("extend the CAs", facts.shell.rotate() + " --extend")
    } else if Reason::of(valid) == Some(Reason::CertificatesExpiring) && !is_renewed {
        Finding::new(
            Cause::CertificatesExpiring,
            "certificates need to be renewed",
        )
        .advise(
            "renew them as docs/certificates.md says. To list them",
            facts.shell.seedbed("certs"),
        )
    } else {
        return None;
    };
    Some(finding.because([&valid.message]))
}

fn of_saved_keys(facts: &Facts<'_>) -> Option<Finding> {
    let view = facts.view;
    let status = view
        .status()
        .filter(|it| it.self_hosted == Some(true) && view.rotation().is_none())?;
    let saved = view.control_plane.annotations().get(ANNOTATION_KEYS_SAVED);
    let saved = saved.and_then(|text| text.parse().ok()).unwrap_or(0);
    (saved < keys::version(status.published.as_ref()?.keys.as_ref()?)).then(|| {
        Finding::new(
            Cause::KeysNotSaved,
            "keys.age is older than the cluster's keys",
        )
        .advise("save the new keys", facts.shell.refresh())
    })
}

/// A certificate that was issued for hours is not worth a warning from its first minute.
fn of_kubeconfig(facts: &Facts<'_>) -> Option<Finding> {
    let local = &facts.probes.local;
    let [start, end] = local.validity?;
    let notice = KUBECONFIG_NOTICE.min(end.duration_since(start) / 3);
    (end.duration_since(facts.view.now) <= notice).then(|| {
        let finding = Finding::new(
            Cause::KubeconfigExpiring,
            format!("your kubeconfig is valid only until {end}"),
        );
        match local.has_state {
            true => finding.advise("refresh it", facts.shell.refresh()),
            false => finding.advise(
                "have an administrator issue a new one with seedbed kubeconfig",
                None,
            ),
        }
    })
}

fn of_restore(facts: &Facts<'_>) -> Option<Finding> {
    facts.probes.local.has_unused_restore.then(|| {
        Finding::new(
            Cause::RestoreLeftOver,
            "a restore was interrupted before it stopped anything",
        )
        .because(["its lock keeps others from restoring, and its data takes space on a server"])
        .advise("withdraw it", facts.shell.restore() + " --abort")
    })
}

/// Deleting a protected ControlPlane with such a pool would be refused for the one, and drain all workers of the other.
pub fn unprotected(
    control_plane: &ControlPlane,
    pool: &NodePool,
    shell: &Shell<'_>,
) -> Option<Finding> {
    let are_protected = [control_plane.annotations(), pool.annotations()]
        .map(|all| all.get(ANNOTATION_PROTECTED).is_some_and(|it| it == "true"));
    let name = pool.name_any();
    (are_protected == [true, false]).then(|| {
        Finding::new(
            Cause::Unprotected,
            format!("NodePool {name} lacks the annotation {ANNOTATION_PROTECTED}, which its ControlPlane has"),
        )
        .advise(
            format!("protect NodePool {name} from deletion"),
            shell.kubectl_in_namespace(&[
                "annotate",
                "--overwrite",
                "nodepools.seedbed.dev",
                &name,
                &format!("{ANNOTATION_PROTECTED}=true"),
            ]),
        )
    })
}

/// DNS, the network or the operator lacks more pods than the `machines` explain.
pub(super) fn of_component(
    facts: &Facts<'_>,
    component: &ComponentStatus,
    machines: &[Machine<'_>],
) -> Option<Finding> {
    let ComponentStatus {
        namespace,
        name,
        ready,
        desired,
        only_node,
    } = component;
    let away = machines
        .iter()
        .filter(|it| !matches!(it.state, State::Serving | State::Spare))
        .count();
    let away = i32::try_from(away)
        .ok()?
        .max(facts.expects_restarts().into());
    let is_short = ready.saturating_add(away) < *desired || (*ready == 0 && name == "coredns");
    let is_starting = find(facts.view.conditions(), READY).is_some_and(|it| {
        it.status == "True" && facts.is_within(PODS_STARTING, it.last_transition_time.0)
    });
    let kubectl = |arguments: &[&str]| {
        facts
            .shell
            .kubectl_in_workload(&[&["-n", &**namespace], arguments].concat())
    };
    let lack = format!("{name} has {ready} of {desired} pods ready");
    Some(match only_node {
        _ if is_short && is_starting => Finding::new(Cause::Working, lack),
        _ if is_short => {
            let finding = Finding::new(Cause::ComponentUnready, lack)
                .advise("look at the pods", kubectl(&["get", "pods", "-o", "wide"]));
            addons::attribute(facts, namespace, name, finding)
        }
        _ if away > 0 || is_starting => return None,
        Some(node) => Finding::new(Cause::DnsCrowded, format!("DNS depends on {node} alone"))
            .advise(
                "spread its pods",
                kubectl(&["rollout", "restart", &format!("deployment/{name}")]),
            ),
        None if name == "seedbed" && *desired == 1 && facts.view.machines().count() > 1 => {
            Finding::new(Cause::OperatorAlone, "the operator has only one replica")
                .advise("give it a second one", facts.shell.up())
        }
        None => return None,
    })
}
