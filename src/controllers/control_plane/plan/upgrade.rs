//! The next step of an upgrade to a later minor release, and what holds it back. Pure.

use std::borrow::Cow;
use std::collections::BTreeMap;

use kube::ResourceExt;
use seedbed_core::bounds::Bound;
use seedbed_core::conditions::Cause;
use seedbed_core::crd::{self, EtcdCluster, PublishedVersions, RolloutStatus};
use seedbed_core::domain::{ControlPlane, KubeVersion, Machine, Problem, ProblemReason, untrusted};
use seedbed_core::machine::programs::needed_containerd;
use seedbed_core::machine::{Account, KubeletChange, MachinePod};
use seedbed_core::objects::{ledger, names};
use seedbed_core::pki::secret_names::machine_config;
use seedbed_core::resolve::control_plane::endpoint::Endpoints;
use seedbed_core::resolve::control_plane::{Resolved, known_version};
use seedbed_core::rollout::Upgrade;
use seedbed_core::versions::{
    KUBELETS_BEHIND, Oldest, UpgradeStep, etcd_minor, etcd_release, etcd_upgrade_fault, release,
    upgrade_steps,
};

use crate::control_plane::live::Live;
use crate::control_plane::observe::Observed;

/// How many of the Nodes that hold back an upgrade are named.
const NAMED: usize = 8;

/// What is left of an upgrade; `None`: nothing. `oldest` is the version that all machines run, and `busy` says why no machine
/// may change now.
pub fn upgrade(
    resolved: &Resolved,
    etcd: Option<&EtcdCluster>,
    oldest: Option<KubeVersion>,
    live: &Live,
    busy: Option<String>,
) -> Option<Upgrade> {
    let (versions, now) = (&resolved.versions, &resolved.versions.now);
    let oldest = Oldest {
        version: oldest.unwrap_or(now.version),
        etcd: etcd.and_then(oldest_member),
    };
    let in_place = resolved.control_plane.restarts_in_place;
    let left = upgrade_steps(now, oldest, versions.wanted, in_place);
    let first = left.first()?;
    let mut machines = resolved.control_plane.machines.iter();
    let held = match first == now {
        // A step that has begun is not held back, but it may never end.
        true => {
            let is_idle = busy.is_none() && machines.all(|machine| runs_published(machine, live));
            let etcd = etcd.filter(|_| is_idle);
            let older = etcd.and_then(|etcd| older_member(now, etcd));
            older.map(Cause::from)
        }
        false => busy.map(Cause::from).or_else(|| {
            let is_newer = first.version.minor > now.version.minor;
            let why = live.left_behind.clone().map(Cause::from);
            why.or_else(|| unfit(resolved, live)).filter(|_| is_newer)
        }),
    };
    let next = if held.is_none() { first } else { now };
    Some(Upgrade {
        next: next.clone(),
        held,
        left,
    })
}

/// Why the kubelet of a machine would not start in the last release of the upgrade; `None`: no reason is known. Checked early,
/// because by then all API servers have that release.
fn unfit(resolved: &Resolved, live: &Live) -> Option<Cause> {
    let control_plane = &resolved.control_plane;
    let is_due = control_plane.restarts_in_place && control_plane.kubelet_source.is_some();
    let mut machines = control_plane.machines.iter().filter(|_| is_due);
    machines.find_map(|machine| {
        let name = &machine.name;
        let from = KubeVersion::reported(&live.node(name)?.kubelet_version)?;
        let to = resolved.versions.wanted;
        let account = live.answers.account(name)?;
        let change = KubeletChange {
            from,
            to,
            is_installed: false,
        };
        Some(account.unfit_for(&change)?.on(name.as_str()))
    })
}

/// The version that all API servers run. Each machine counts with the version of the machine config that it runs, so that a
/// false report affects no other machine. A later version counts only if all API servers report it.
pub fn running_version(
    object: &crd::ControlPlane,
    control_plane: &ControlPlane,
    live: &Live,
) -> Option<KubeVersion> {
    // A seed that was restored from an older backup only knows an earlier release. An agent that is restarting something may
    // still go back.
    let mut agents = live.answers.agents.values().flatten();
    let is_later = |runs: &KubeVersion| runs.minor > control_plane.version.minor;
    let later = live.api_version.filter(is_later);
    if later.is_some() && !agents.any(Account::is_restarting) {
        return later;
    }
    let machines = &control_plane.machines;
    let has_all = |machine: &Machine| runs_published(machine, live);
    if !machines.is_empty() && machines.iter().all(has_all) {
        return Some(control_plane.version);
    }
    let have_joined = live.nodes.len() == machines.len();
    // Where etcd is elsewhere, a Node may not say what its machine has joined with. Without agents, only API servers tell then.
    let is_untold = control_plane.etcd.external().is_some() && control_plane.agent.is_none();
    let told = live.api_version.filter(|_| is_untold && have_joined);
    let told = told.map(|runs| runs.min(control_plane.version));
    told.or_else(|| known_version(object)).or_else(|| {
        // No API server is older than its kubelet.
        let kubelets = live.nodes.iter();
        let kubelets = kubelets.filter_map(|node| KubeVersion::reported(&node.kubelet_version));
        let oldest = kubelets.min().filter(|_| have_joined);
        oldest.map(|oldest| oldest.min(control_plane.version))
    })
}

/// The version for the status, which addons and workers follow. An API server that reports an earlier one than all have run may
/// hold back the next release, but leads no worker back.
pub fn status_version(
    object: &crd::ControlPlane,
    control_plane: &ControlPlane,
    live: &Live,
) -> Option<KubeVersion> {
    let running = running_version(object, control_plane, live);
    let is_earlier = running.is_some_and(|running| running < control_plane.version);
    let known = known_version(object).filter(|_| is_earlier);
    known.max(running)
}

/// Whether a machine has everything that is published for it, including the settings of its kubelet.
fn runs_published(machine: &Machine, live: &Live) -> bool {
    live.machine(machine).is_current()
}

/// The version that all API servers have, if its minor release is later than that of `running`. Kubelets follow from then on,
/// and none may be newer than an API server, so it stays on record even if machines stop answering.
pub fn api_server_version(
    object: &crd::ControlPlane,
    control_plane: &ControlPlane,
    running: Option<KubeVersion>,
    live: &Live,
) -> Option<KubeVersion> {
    let (version, machines) = (control_plane.version, &control_plane.machines);
    if running.is_none_or(|running| running.minor >= version.minor) {
        return None;
    }
    let status = object.status.as_ref();
    let reported = status.and_then(|status| status.api_server_version.as_ref());
    let known = reported.and_then(|known| known.parse::<KubeVersion>().ok());
    let manifest = MachinePod::ApiServer.manifest();
    let has_it = |machine: &Machine| {
        let account = live.answers.account(&machine.name);
        // An agent that is restarting something may still go back.
        let has_manifest = account.is_some_and(|account| {
            let mut deviations = account.deviations.iter();
            !account.is_restarting() && deviations.all(|file| file.path != manifest)
        });
        has_manifest || runs_published(machine, live)
    };
    let all_have_it = !machines.is_empty() && machines.iter().all(has_it);
    let known = known.filter(|known| known.minor == version.minor);
    known.or(all_have_it.then_some(version))
}

/// The status entry for a step of an upgrade.
pub fn record(step: &UpgradeStep) -> PublishedVersions {
    PublishedVersions {
        version: step.version.to_string(),
        etcd_image_tag: step.etcd.clone(),
        ..PublishedVersions::default()
    }
}

/// The same with the endpoints and keys that the machines of this control plane have.
pub fn record_of(object: &crd::ControlPlane, step: &UpgradeStep) -> PublishedVersions {
    let mut published = record(step);
    Endpoints::of(object).record_in(&mut published);
    let before = object.status.as_ref().and_then(|it| it.published.as_ref());
    published.keys = before.and_then(|it| it.keys.clone());
    published
}

/// The control plane for kubeadm's objects in the workload cluster, at the release that all API servers run: kube-proxy must
/// not be newer than any of them.
pub fn of_running_release<'a>(
    object: &crd::ControlPlane,
    control_plane: &'a ControlPlane,
) -> Cow<'a, ControlPlane> {
    match known_version(object).filter(|running| running.minor < control_plane.version.minor) {
        Some(version) => Cow::Owned(ControlPlane {
            version,
            ..control_plane.clone()
        }),
        None => Cow::Borrowed(control_plane),
    }
}

/// The object with the versions that its machines got last in `status.published`, if any machine may run.
pub fn with_published<'a>(
    object: &'a crd::ControlPlane,
    observed: &Observed,
) -> Cow<'a, crd::ControlPlane> {
    let published = published(object, observed);
    let status = object.status.as_ref();
    if status.and_then(|status| status.published.as_ref()) == published.as_ref() {
        return Cow::Borrowed(object);
    }
    let mut object = object.clone();
    object.status.get_or_insert_default().published = published;
    Cow::Owned(object)
}

/// The versions that machines got last; `None`: no machine has run yet, so they may get any release. If the status was lost,
/// the machine configs have them.
fn published(object: &crd::ControlPlane, observed: &Observed) -> Option<PublishedVersions> {
    let status = object.status.as_ref();
    let slots = ledger::founded(observed.etcd.as_ref()).map(|ledger| &ledger.slots);
    let mut slots = slots.into_iter().flatten();
    let may_run = !object.spec.has_stacked_etcd()
        || slots.any(|slot| slot.started)
        || status.is_some_and(|status| status.version.is_some());
    if !may_run {
        return None;
    }
    let etcd = observed.etcd.as_ref();
    let etcd = etcd.filter(|_| object.spec.has_stacked_etcd());
    let known = status.and_then(|status| status.published.clone());
    let known = known.or_else(|| {
        let control_plane = object.name_any();
        let ledger = ledger::founded(etcd);
        // A machine that was replaced still has the machine config that it got last.
        let is_in_use = |config: &str| {
            let slots = ledger.map(|ledger| ledger.slots.iter());
            slots.is_none_or(|slots| {
                let mut machines = slots.filter_map(|slot| slot.machine.parse().ok());
                machines.any(|machine| machine_config(&control_plane, &machine) == config)
            })
        };
        let configs = observed.secrets.iter();
        let configs = configs.filter(|(name, _)| is_in_use(name));
        let versions = configs.filter_map(|(_, config)| {
            let version = config.annotations().get(names::ANNOTATION_VERSION)?;
            version.parse::<KubeVersion>().ok()
        });
        Some(PublishedVersions {
            version: versions.min()?.to_string(),
            etcd_image_tag: etcd.map(|etcd| format!("{}-0", etcd.spec.version)),
            ..PublishedVersions::default()
        })
    });
    let known = known?;
    let other = etcd.and_then(|etcd| {
        let later = later_etcd(&known, etcd);
        later.or_else(|| given_up_etcd(object, &known, etcd))
    });
    Some(PublishedVersions {
        etcd_image_tag: other.or(known.etcd_image_tag),
        ..known
    })
}

/// The image tag of the etcd release that all members run, if its minor release is later than the published one: members do not
/// start on their data with an earlier one. The seed may have been restored from an older backup, or a person may have set a
/// later tag for a while.
fn later_etcd(published: &PublishedVersions, cluster: &EtcdCluster) -> Option<String> {
    let version = published.version.parse::<KubeVersion>().ok()?;
    let tag = published.etcd_image_tag.as_deref();
    let tag = tag.unwrap_or(release(version).ok()?.etcd_tag);
    let members = cluster.status.as_ref()?.members.iter();
    let members = members.map(|member| etcd_release(member.version.as_deref()?));
    let (minor, patch) = members.min().flatten()?;
    (Some(minor) > etcd_minor(tag)).then(|| format!("3.{minor}.{patch}-0"))
}

/// The image tag of the etcd release that members run, if a later one was published for an upgrade that was abandoned before
/// any member got it. So no member has to go back.
fn given_up_etcd(
    object: &crd::ControlPlane,
    published: &PublishedVersions,
    cluster: &EtcdCluster,
) -> Option<String> {
    let wanted = object.spec.version.parse::<KubeVersion>().ok()?;
    let rollout = object.status.as_ref()?.rollout.as_ref();
    // An agent may be about to start a member with the later one.
    let is_begun = rollout.is_some_and(RolloutStatus::restarts);
    if is_begun || wanted.minor > known_version(object)?.minor {
        return None;
    }
    let slots = &ledger::founded(Some(cluster))?.slots;
    let members = &cluster.status.as_ref()?.members;
    let said = members.iter();
    let said = said.map(|member| etcd_release(member.version.as_deref()?));
    // A member that does not answer may be booting with it.
    let releases: Vec<(u32, u32)> = said.collect::<Option<_>>()?;
    let newest = releases.into_iter().max();
    let (minor, patch) = newest.filter(|_| members.len() == slots.len())?;
    let tag = published.etcd_image_tag.as_deref()?;
    (Some((minor, patch)) < etcd_release(tag)).then(|| format!("3.{minor}.{patch}-0"))
}

/// Names a member that runs an earlier release of etcd than this step brings, and what to do if its machine has all files.
fn older_member(step: &UpgradeStep, cluster: &EtcdCluster) -> Option<String> {
    let tag = step.etcd.as_deref()?;
    let members = cluster.status.as_ref()?.members.iter();
    let mut releases = members.filter_map(|member| {
        let release = etcd_release(member.version.as_deref()?)?;
        Some((member.machine.as_deref()?, release))
    });
    let (machine, (minor, patch)) =
        releases.find(|(_, release)| Some(*release) < etcd_release(tag))?;
    Some(format!(
        "etcd on {machine} is 3.{minor}.{patch}, not {tag}: if a patch sets its image, set spec.etcd.imageTag to that \
         release as well; otherwise reimage the machine"
    ))
}

/// The oldest release that a member reports.
fn oldest_member(cluster: &EtcdCluster) -> Option<(u32, u32)> {
    let members = cluster.status.as_ref()?.members.iter();
    let members = members.filter_map(|member| etcd_release(member.version.as_deref()?));
    members.min()
}

/// Refuses a change of `spec.etcd.imageTag` to a release that members cannot get from the one that they run. Without a tag, they
/// get that of the `resolved` control plane.
pub fn unreachable_etcd(observed: &Observed, resolved: &ControlPlane) -> Option<Problem> {
    let etcd = observed.object.spec.etcd.as_ref();
    let chosen = etcd.and_then(|etcd| etcd.image_tag.as_deref());
    // A tag that was accepted once is not checked again, whatever members report.
    let cluster = observed.etcd.as_ref();
    let cluster = cluster.filter(|cluster| cluster.spec.image_tag.as_deref() != chosen)?;
    let usual = || Some(resolved.etcd.stacked()?.tag());
    let tag = chosen.or_else(usual)?;
    let (minor, _) = etcd_release(tag)?;
    let runs = oldest_member(cluster)?;
    let (oldest, _) = runs;
    let message = match minor < oldest {
        true => format!(
            "{tag} is older than 3.{oldest}, which all members run: they would not start on their data; choose 3.{oldest}.x \
             or later"
        ),
        false => etcd_upgrade_fault(tag, runs)?,
    };
    Some(Problem {
        path: "spec.etcd.imageTag".to_owned(),
        reason: ProblemReason::InvalidSpec,
        message,
    })
}

/// Names the kubelets that are too old for API servers of this minor release; `None`: there are none. `kubelets` has the
/// version of every Node's kubelet, by name.
pub fn left_behind(kubelets: &BTreeMap<String, String>, minor: u32) -> Option<String> {
    let oldest = minor.saturating_sub(KUBELETS_BEHIND);
    let is_older = |version: &str| {
        KubeVersion::reported(version).is_some_and(|version| version.minor < oldest)
    };
    let older = kubelets.iter().filter(|(_, version)| is_older(version));
    let count = older.clone().count();
    let named = older.take(NAMED);
    let named: Vec<String> = named
        .map(|(node, version)| format!("{node} ({version})"))
        .collect();
    let more = match count.saturating_sub(NAMED) {
        0 => String::new(),
        more => format!(" and {more} more"),
    };
    // Node names from an API server may have any length, and this text is kept in memory.
    let named = untrusted(&named.join(", "), Bound::UntrustedMessage.limit());
    (count > 0).then(|| {
        format!(
            "v1.{minor} needs kubelets of v1.{oldest} or later: upgrade those of {named}{more}, or reimage their machines"
        )
    })
}

/// Names the first Node whose containerd is too old for this minor release. `runtimes` has each Node's, by name.
pub fn unsupported_runtime(runtimes: &BTreeMap<String, String>, minor: u32) -> Option<String> {
    runtimes.iter().find_map(|(node, runtime)| {
        let (needed, skip) = (needed_containerd(runtime, minor)?, names::ANNOTATION_SKIP_RUNTIME_CHECK);
        let has = untrusted(&format!("{node} has {runtime}"), Bound::RowMessage.limit());
        Some(format!(
            "v1.{minor} needs containerd {needed} or later, and {has}: raise spec.machineConfig.installation.containerd.version, or \
             upgrade its package; to go on without that, set the annotation {skip}=v1.{minor}"
        ))
    })
}

/// Says to delete the objects whose API this minor release drops. `resources` have some, each written as for kubectl. `None`:
/// there are none.
pub fn undeletable(resources: &[String], minor: u32) -> Option<String> {
    (!resources.is_empty()).then(|| {
        let resources = resources.join(",");
        format!(
            "v1.{minor} drops the API of some objects in this cluster, which nobody could delete any more: save what you need, \
             and run kubectl delete {resources} --all --all-namespaces"
        )
    })
}

#[cfg(test)]
mod tests;
