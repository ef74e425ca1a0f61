//! The text of `seedbed status`. Pure.

use jiff::Timestamp;
use kube::ResourceExt;
use seedbed_core::domain::NodeName;
use seedbed_core::domain::size_in_words;
use seedbed_core::objects::names;
use seedbed_core::pki::secret_names;
use seedbed_diagnosis::control_plane::Report;
use seedbed_diagnosis::etcd_cluster::Health;
use seedbed_diagnosis::probes::Probes;
use seedbed_diagnosis::view::{Backups, View};
use seedbed_diagnosis::{Facts, Flags, is_script};
use seedbed_diagnosis::{Phase, Summary, span};

use super::overview::Overview;
use crate::cli::output::{Text, Tone};

/// Most findings that are shown, and most machines of one object. JSON has all findings.
const SHOWN: usize = 8;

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
    line(
        view,
        &Report::of(&Facts::new(view, [], &Probes::default(), &Flags::default())),
    )
}

fn verdict(view: &View, report: &Report<'_>) -> String {
    let state = match (report.summary.phase, report.health) {
        (Phase::Ready, Tone::Healthy) => "healthy",
        (Phase::Ready | Phase::Changing, Tone::Progressing) if view.rotation().is_some() => {
            "renewing its keys"
        }
        (Phase::Ready, Tone::Progressing) => "running, and a change is under way",
        (Phase::Ready, _) => "running, but needs attention",
        _ => &report.summary.is,
    };
    format!("{} is {state}.", view.name())
}

fn line(view: &View, report: &Report<'_>) -> String {
    let (verdict, Summary { phase, next, .. }) = (verdict(view, report), &report.summary);
    let worst = report
        .findings
        .first()
        .filter(|it| it.severity.needs_a_person());
    match (phase, worst.map(|it| it.in_one_line())) {
        (Phase::Ready, None) => verdict,
        (Phase::Ready, Some(act)) => format!("{verdict} Action needed: {act}."),
        (_, act) => format!(
            "{verdict} Next: {next}. Action needed: {}.",
            act.as_deref().unwrap_or("none")
        ),
    }
}

impl Overview<'_> {
    /// As [`headline`], for the whole cluster.
    pub fn headline(&self) -> String {
        line(&self.cluster.view, &self.report)
    }

    /// As [`render`], for the whole cluster.
    pub(super) fn render(&self) -> Text {
        let pools = self.node_pools.iter().flatten().map(|pool| Item {
            text: format!(
                "Workers of {}: {} of {} ready",
                pool.name, pool.ready_workers, pool.workers
            ),
            below: states(&self.report, Some(&pool.name)),
        });
        let services = self
            .services()
            .into_iter()
            .map(|(_, name, state)| Item::leaf(format!("{name}: {state}")));
        text(
            &self.cluster.facts(),
            &self.report,
            pools.chain(services).collect(),
        )
    }
}

/// The whole text: the verdict, the findings, and a tree.
pub fn render(view: &View) -> String {
    let (probes, flags) = Default::default();
    let facts = Facts::new(view, [], &probes, &flags);
    text(&facts, &Report::of(&facts), Vec::new()).written(false)
}

/// `others` are the parts of the cluster beside its control plane.
fn text(facts: &Facts<'_>, report: &Report<'_>, others: Vec<Item>) -> Text {
    let (view, mut text) = (facts.view, Text::default());
    text.push_headed(report.health, &(verdict(view, report) + "\n\n"));
    for finding in report.findings.iter().take(SHOWN) {
        text.push_headed(finding.severity, &format!("{finding}\n"));
    }
    if let Some(more @ 1..) = report.findings.len().checked_sub(SHOWN) {
        text.push(&format!(
            "… and {more} more; -o yaml lists all findings.\n\n"
        ));
    }
    for check in &report.unknown {
        text.push(&format!("? Unknown: {}.\n\n", check.message));
    }
    if facts.probes.operator.is_stopped() || facts.probes.refusal.is_some() {
        text.push("The operator's last report, which may be out of date:\n");
    }
    let root = control_plane(view, report, others);
    let mut out = format!("{}\n", root.text);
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
    text.push(&out);
    text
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
    let mut below = vec![etcd(view, report.etcd.as_ref()), machines(view, report)];
    below.extend(others);
    below.push(certificates(view));
    below.extend(secrets(view, report));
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
        return Some(Item::leaf(
            "Backups: none; they need agents or a bucket, and may be disabled",
        ));
    };
    let newest = row.and_then(|row| {
        let age = span(view.now, row.last_time.as_ref()?.parse().ok()?);
        let size = size_in_words(row.bytes?.unsigned_abs());
        Some(format!(
            "{}, the newest is {} ({age} old, {size})",
            row.count?,
            row.last.as_ref()?
        ))
    });
    // A finding has the reason of a failure.
    let below =
        (said.status != "False" && !said.message.is_empty()).then(|| Item::leaf(said.message));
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
        Some(etcd) => (etcd.spec.backups(), etcd.annotations()),
        None => (object.spec.backups(), object.annotations()),
    };
    spec?.machines?;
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
    let below = health
        .problem
        .filter(|it| it.type_ != seedbed_core::conditions::STALLED && !view.changes_in_place());
    Item {
        text,
        below: Vec::from_iter(below.map(|it| Item::leaf(&it.message))),
    }
}

fn machines(view: &View, report: &Report<'_>) -> Item {
    let replicas = view.control_plane.spec.replicas;
    let mut text = format!("Machines: {} of {replicas} ready", report.ready_machines);
    if report.spares > 0 && !view.is_short() {
        text += &format!(", {} spare", report.spares);
    }
    Item {
        text,
        below: states(report, None),
    }
}

/// The machines of a pool, or of the control plane, that do not simply serve.
fn states(report: &Report<'_>, pool: Option<&String>) -> Vec<Item> {
    let own = report
        .machines
        .iter()
        .filter(|it| it.pool.and_then(|it| it.metadata.name.as_ref()) == pool);
    own.filter_map(|it| Some(Item::leaf(format!("{} {}", it.name, it.state.words()?))))
        .take(SHOWN)
        .collect()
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
    let Some(first) = unbooted
        .first()
        .filter(|_| !is_script(view.control_plane.spec.machine_config.as_ref()))
    else {
        return;
    };
    *out += "\nThe user data is in these Secrets, under the key \"value\":\n";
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
