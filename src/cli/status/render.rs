//! The text of `seedbed status`. Pure.

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::ResourceExt;

use super::concerns;
use super::overview::{Backups, Overview, advice, span};
use crate::cli::output::Tone;
use crate::controllers::backups::in_words;
use crate::crd::{MachineConfigFormat, MachineStatus, MemberStatus};
use crate::domain::NodeName;
use crate::objects::ledger::is_restored;
use crate::objects::names;
use crate::pki::secret_names;
use crate::report::control_plane::{Report, View, summary};
use crate::report::etcd_cluster::Health;
use crate::report::{Phase, Summary};

/// A line, and the items below it.
struct Item {
    text: String,
    below: Vec<Item>,
}

impl Item {
    fn leaf(text: impl Into<String>) -> Self {
        Self {
            text: text.into(),
            below: Vec::new(),
        }
    }

    fn write(&self, indent: &str, out: &mut String) {
        for (index, item) in self.below.iter().enumerate() {
            let last = index + 1 == self.below.len();
            let (branch, trunk) = if last {
                ("└─ ", "   ")
            } else {
                ("├─ ", "│  ")
            };
            *out += &format!("{indent}{branch}{}\n", item.text);
            item.write(&format!("{indent}{trunk}"), out);
        }
    }
}

/// The state, what happens next and what a person has to do, in one line.
pub fn headline(view: &View) -> String {
    line(view, &summary(view), &concerns::of_control_plane(view))
}

fn line(view: &View, summary: &Summary, concerns: &[String]) -> String {
    let actions: Vec<&str> = advice(summary)
        .into_iter()
        .chain(concerns.iter().map(String::as_str))
        .collect();
    let (name, Summary { is, next, act, .. }) = (view.name(), summary);
    match (summary.phase, &*actions.join("; ")) {
        (Phase::Ready, "") if view.rotation().is_none() => format!("{name} is healthy."),
        (Phase::Ready, "") => format!("{name} is {is} ({next})."),
        (Phase::Ready, act) => {
            format!("{name} is running, but needs attention. Action needed: {act}.")
        }
        (_, "") => format!("{name} is {is}. Next: {next}. Action needed: {act}."),
        (_, act) => format!("{name} is {is}. Next: {next}. Action needed: {act}."),
    }
}

impl Overview<'_> {
    /// As [`headline`], for the whole cluster.
    pub fn headline(&self) -> String {
        match (self.report.summary.phase, self.health) {
            (Phase::Ready, Tone::Progressing) => format!(
                "{} is running, and its workers are changing.",
                self.cluster.view.name()
            ),
            _ => line(&self.cluster.view, &self.report.summary, &self.concerns),
        }
    }

    /// As [`render`], for the whole cluster.
    pub fn render(&self) -> String {
        let pools = self.node_pools.iter().flatten().map(|pool| {
            let text = format!(
                "Workers of {}: {} of {} ready",
                pool.name, pool.ready_workers, pool.workers
            );
            let below = (pool.ready_workers < pool.workers).then(|| Item::leaf(&pool.summary.is));
            Item {
                text,
                below: Vec::from_iter(below),
            }
        });
        let services = self
            .services()
            .into_iter()
            .map(|(_, name, state)| Item::leaf(format!("{name}: {state}")));
        text(
            &self.cluster.view,
            &self.report,
            &self.headline(),
            pools.chain(services).collect(),
        )
    }
}

/// The whole text: the headline, a tree, and commands for what to do now.
pub fn render(view: &View) -> String {
    text(view, &Report::of(view), &headline(view), Vec::new())
}

/// `others` are the parts of the cluster beside its control plane.
fn text(view: &View, report: &Report<'_>, headline: &str, others: Vec<Item>) -> String {
    let root = control_plane(view, report, others);
    let mut out = format!("{headline}\n\n{}\n", root.text);
    root.write("", &mut out);
    boot_commands(view, &report.to_boot, &mut out);
    let is_seed = view
        .control_plane
        .status
        .as_ref()
        .and_then(|status| status.self_hosted);
    if report.is_available && is_seed.is_none() {
        kubeconfig_command(view, &mut out);
    }
    out
}

fn control_plane(view: &View, report: &Report<'_>, others: Vec<Item>) -> Item {
    let object = &view.control_plane;
    let status = object.status.as_ref();
    let mut text = format!("ControlPlane {}: {}", view.name(), object.spec.version);
    if let Some(endpoint) = status.and_then(|status| status.endpoint.as_deref()) {
        text += &format!(", {endpoint}");
    }
    if let Some(created) = &object.metadata.creation_timestamp {
        text += &format!(", created {} ago", span(view.now, created.0));
    }
    let mut below: Vec<Item> = report.warnings.iter().copied().map(condition).collect();
    below.extend([etcd(view, report.etcd.as_ref()), machines(view, report)]);
    below.extend(others);
    below.push(certificates(view));
    below.extend(secrets(view, report));
    let failing = status.iter().flat_map(|status| &status.failing_pods);
    below.extend(failing.map(|pod| {
        let (name, node) = (&pod.name, &pod.node);
        Item::leaf(format!("Pod {name} on {node} {}", pod.message))
    }));
    below.extend(backups(view));
    below.extend(virtual_ip(view).into_iter().chain(kept(view)));
    Item { text, below }
}

fn backups(view: &View) -> Option<Item> {
    let Backups {
        status: row,
        condition: said,
    } = Backups::of(view)?;
    let Some(said) = said else {
        return Some(Item::leaf("Backups: none, as spec.backup is not set"));
    };
    let newest = row.and_then(|row| {
        let age = span(view.now, row.last_time.as_ref()?.parse().ok()?);
        let size = in_words(row.bytes?.unsigned_abs());
        Some(format!(
            "{}, the newest is {} ({age} old, {size})",
            row.count?,
            row.last.as_ref()?
        ))
    });
    let below = match said.status.as_str() {
        "False" => Some(condition(&said)),
        _ => (!said.message.is_empty()).then(|| Item::leaf(said.message)),
    };
    // The store may have some that cannot be listed.
    let has_failed = row.is_some_and(|row| row.failure.is_some());
    let none = if has_failed { "none known" } else { "none yet" };
    Some(Item {
        text: format!("Backups: {}", newest.as_deref().unwrap_or(none)),
        below: below.into_iter().chain(off_the_machines(view)).collect(),
    })
}

/// Backups on the machines are lost with them.
fn off_the_machines(view: &View) -> Option<Item> {
    let (object, etcd) = (
        &view.control_plane,
        view.etcd.as_ref().ok().and_then(Option::as_ref),
    );
    let (spec, annotations) = match etcd.filter(|_| !object.spec.has_stacked_etcd()) {
        Some(etcd) => (&etcd.spec.backup, etcd.annotations()),
        None => (&object.spec.backup, object.annotations()),
    };
    spec.as_ref()?.machines.as_ref()?;
    let taken = annotations.get(names::ANNOTATION_BACKUP_DOWNLOADED);
    Some(Item::leaf(match taken.and_then(|time| time.parse().ok()) {
        Some(time) => format!(
            "the newest backup off the machines is {} old",
            span(view.now, time)
        ),
        None => "no backup is off the machines; take one with: seedbed backup now --output DIR"
            .to_owned(),
    }))
}

fn virtual_ip(view: &View) -> Option<Item> {
    let object = &view.control_plane;
    object.spec.endpoint.as_ref()?.virtual_ip.as_ref()?;
    let holder = object.status.as_ref()?.virtual_ip.as_ref();
    Some(Item::leaf(match holder {
        Some(holder) => format!("Virtual IP: on {}", holder.machine),
        None => "Virtual IP: no holder is known; see journalctl -u seedbed-virtual-ip on a machine"
            .to_owned(),
    }))
}

/// Only if the copy of the keys has a problem, or was used. That is also how `seedbed up` hands a cluster over.
fn kept(view: &View) -> Option<Item> {
    let status = view.control_plane.status.as_ref()?;
    let kept = status.kept.as_ref()?;
    if let Some(problem) = &kept.message {
        return Some(Item::leaf(format!("Copy of the keys: {problem}")));
    }
    let time = kept
        .taken_back
        .as_ref()
        .filter(|_| status.self_hosted.is_none())?;
    let age = span(view.now, time.parse().ok()?);
    Some(Item::leaf(format!(
        "Taken back from Secret {} {age} ago",
        kept.secret_name.as_ref()?
    )))
}

/// Its type and reason are for programs, unless there is nothing else to show.
fn condition(condition: &Condition) -> Item {
    Item::leaf(match condition.message.as_str() {
        "" => format!("{}: {}", condition.type_, condition.reason),
        message => message.to_owned(),
    })
}

fn etcd(view: &View, health: Option<&Health<'_>>) -> Item {
    let spec = &view.control_plane.spec;
    let own = view.control_plane.name_any();
    let Some(name) = spec.etcd_cluster(&own) else {
        let external = spec.etcd.as_ref().and_then(|etcd| etcd.external.as_ref());
        let endpoints = external.map(|external| external.endpoints.join(", "));
        let endpoints = endpoints.unwrap_or_default();
        return Item::leaf(format!("etcd that Seedbed does not manage: {endpoints}"));
    };
    let Some(health) = health else {
        let text = match &view.etcd {
            Ok(Some(_)) => "not bootstrapped yet".to_owned(),
            Ok(None) => "not there yet".to_owned(),
            Err(why) => format!("cannot be read: {why}"),
        };
        return Item::leaf(format!("EtcdCluster {name}: {text}"));
    };
    let (healthy, voters) = (health.healthy_voters, health.voters);
    let mut text = format!("EtcdCluster {name}: {healthy} of {voters} voters healthy");
    if health.learners > 0 {
        text += &format!(", {} joining", health.learners);
    }
    if let Some(leader) = view.members().iter().find(|it| it.leader == Some(true)) {
        text += &format!(", {} leads", leader.display_name());
    }
    let mut below: Vec<Item> = health.problem.into_iter().map(condition).collect();
    below.extend(health.unhealthy.iter().copied().map(member));
    Item { text, below }
}

fn member(member: &MemberStatus) -> Item {
    let mut text = format!(
        "{}: {}",
        member.display_name(),
        member.message.as_deref().unwrap_or("healthy")
    );
    if !member.alarms.is_empty() {
        text += &format!("; alarms: {}", member.alarms.join(", "));
    }
    Item::leaf(text)
}

fn machines(view: &View, report: &Report<'_>) -> Item {
    let replicas = view.control_plane.spec.replicas;
    let mut text = format!("Machines: {} of {replicas} ready", report.ready_machines);
    let unready = report.unready_machines.iter().copied();
    let mut below: Vec<Item> = unready.map(machine).collect();
    if let Some(waiting) = view.unjoined() {
        below.extend(waiting.map(|one| Item::leaf(format!("{}: has not joined", one.name))));
    } else if report.spares > 0 {
        text += &format!(", {} spare", report.spares);
    }
    Item { text, below }
}

fn machine(machine: &MachineStatus) -> Item {
    let message = machine
        .message
        .as_deref()
        .unwrap_or("nothing is known of it yet");
    Item::leaf(format!("{}: {message}", machine.name))
}

fn certificates(view: &View) -> Item {
    let status = view.control_plane.status.as_ref();
    let certificates = status.and_then(|status| status.certificates.as_ref());
    let earliest = certificates.and_then(|certificates| {
        let expiry: Timestamp = certificates.earliest_expiry.as_ref()?.parse().ok()?;
        let of = certificates
            .earliest_expiry_of
            .as_deref()
            .unwrap_or("a certificate");
        Some((expiry, of))
    });
    Item::leaf(match earliest {
        None => "Certificates: none issued yet".to_owned(),
        Some((expiry, of)) if expiry <= view.now => {
            format!("Certificates: {of} expired {} ago", span(view.now, expiry))
        }
        Some((expiry, of)) => {
            format!(
                "Certificates: {of} expires first, in {}",
                span(expiry, view.now)
            )
        }
    })
}

/// Only if some are missing.
fn secrets(view: &View, report: &Report<'_>) -> Option<Item> {
    if report.summary.phase == Phase::Deleting {
        return Some(Item::leaf(format!(
            "Secrets: {} left",
            view.secrets.as_ref().ok()?.len()
        )));
    }
    let missing = report
        .missing_secrets
        .as_ref()
        .filter(|missing| !missing.is_empty())?;
    Some(Item::leaf(format!(
        "Missing Secrets: {}",
        missing.join(", ")
    )))
}

/// Lists the Secrets of machines that have not booted yet.
pub fn boot_commands(view: &View, unbooted: &[NodeName], out: &mut String) {
    let Some(first) = unbooted.first() else {
        return;
    };
    if is_restored(view.etcd.as_ref().ok().and_then(Option::as_ref)) {
        *out += "\nA machine that has its disk from before the restore only has to be turned on. The rest is for new or erased ones.\n";
    }
    let object = &view.control_plane;
    let format = object
        .spec
        .machine_config
        .as_ref()
        .and_then(|config| config.format);
    if format == Some(MachineConfigFormat::Script) {
        let (name, namespace) = (object.name_any(), object.namespace().unwrap_or_default());
        let machines: Vec<&str> = unbooted.iter().map(NodeName::as_str).collect();
        let machines = machines.join(" ");
        *out += &format!(
            "\nTo set them up over SSH:\n  seedbed deliver {name} {machines} -n {namespace}\n"
        );
        return;
    }
    *out += "\nBoot each machine with the user data in its Secret, key \"value\":\n";
    let inventory = &view.control_plane.spec.machines;
    let address = |machine: &NodeName| {
        let listed = inventory.iter().find(|m| m.name == machine.as_str());
        listed.map_or("", |listed| listed.address.as_str())
    };
    let names = unbooted.iter().map(|machine| machine.as_str().len());
    let names = names.max().unwrap_or(0);
    // As wide as any IPv4 address.
    let addresses = unbooted.iter().map(|machine| address(machine).len());
    let addresses = addresses.max().unwrap_or(0).max(15);
    let secret = |of: &NodeName| secret_names::machine_config(&view.control_plane.name_any(), of);
    for machine in unbooted {
        let (name, address, secret) = (machine.as_str(), address(machine), secret(machine));
        *out += &format!("  {name:<names$}  {address:<addresses$}  Secret {secret}\n");
    }
    *out += "To have one as a file:\n";
    *out += &fetch(view, &secret(first), &format!("{first}.user-data"));
}

fn kubeconfig_command(view: &View, out: &mut String) {
    let name = view.control_plane.name_any();
    *out += "\nTo use the new cluster:\n";
    let namespace = view.control_plane.namespace().unwrap_or_default();
    *out += &format!("  seedbed kubeconfig {name} -n {namespace} > {name}.kubeconfig\n");
    *out += &format!("  kubectl --kubeconfig {name}.kubeconfig get nodes\n");
}

fn fetch(view: &View, secret: &str, file: &str) -> String {
    let namespace = view.control_plane.namespace().unwrap_or_default();
    format!(
        "  kubectl -n {namespace} get secret {secret} -o jsonpath='{{.data.value}}' | base64 -d > {file}\n"
    )
}
