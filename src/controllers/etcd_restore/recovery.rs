//! What a restore waits for once the new cluster runs, and what is left for people. Pure.

use jiff::{SignedDuration, Timestamp};
use kube::ResourceExt;
use seedbed_core::crd::{
    ControlPlane, EtcdCluster, EtcdRestore, MemberRole, RestorePlan, RestoreRecovery, RestoreRole,
};
use seedbed_core::domain::{rfc3339, untrusted};
use seedbed_core::objects::hold::Hold;
use seedbed_core::objects::ledger;
use seedbed_core::objects::names::ANNOTATION_DELETE_OLD_DATA;

/// How long a restore waits for anything but the first API server. After that, the findings of the cluster name what is missing.
const PATIENCE: SignedDuration = SignedDuration::from_mins(10);
/// Of a list of machines in a message.
const NAMED_CHARACTERS: usize = 2000;

/// The record at the moment when the new cluster first answers. `notes` are those of the restore so far.
pub fn begin(plan: &RestorePlan, mut notes: Vec<String>, now: Timestamp) -> RestoreRecovery {
    let after_backup = [
        "Check volumes, load balancers and credentials that were created, deleted or revoked after the backup.",
        "Create bootstrap tokens of your own again. Seedbed has deleted all, and creates those of NodePools.",
    ];
    if plan.backup().is_some() {
        notes.extend(after_backup.map(str::to_owned));
    }
    let rows = plan.machines.iter();
    let with_data = rows.filter(|row| row.member.is_some() && row.role != RestoreRole::NewFounder);
    RestoreRecovery {
        since: rfc3339(now),
        // A survivor has what the kubelets know.
        pending_kubelets: plan.backup().is_none().then(Vec::new),
        kubelet_failure: None,
        old_data_on: with_data.map(|row| row.name.clone()).collect(),
        notes,
    }
}

/// Whether a person has asked for the old data on this machine to be deleted, and it is still there.
pub fn may_delete_old_data(restore: &EtcdRestore, machine: &str) -> bool {
    let asked = restore.annotations().get(ANNOTATION_DELETE_OLD_DATA);
    let status = restore.status.as_ref();
    let recovery = status.and_then(|status| status.recovery.as_ref());
    asked.is_some_and(|value| value == "true")
        && recovery.is_some_and(|recovery| recovery.old_data_on.iter().any(|name| name == machine))
}

/// A restored cluster, as the objects in the seed show it.
pub struct Restored<'a> {
    pub plan: &'a RestorePlan,
    pub cluster: &'a EtcdCluster,
    /// Those that have their data in it.
    pub control_planes: &'a [ControlPlane],
    pub recovery: &'a RestoreRecovery,
    pub now: Timestamp,
}

impl Restored<'_> {
    /// Why the kubelets do not restart yet. They would find no API, or one without the objects of the spec.
    pub fn awaited_api(&self) -> Option<String> {
        let status = self.cluster.status.as_ref();
        let id = status.and_then(|status| status.cluster_id.as_ref());
        self.active_control_planes().find_map(|object| {
            let name = object.name_any();
            // Its own etcd is of no use without one.
            if ready_servers(object) == 0 && (object.spec.has_stacked_etcd() || !self.is_overdue())
            {
                return Some(format!("an API server of {name}"));
            }
            let status = object.status.as_ref();
            let applied_to = status.and_then(|status| status.etcd_cluster_id.as_ref());
            (applied_to != id && !self.is_overdue())
                .then(|| format!("the spec of {name} to be applied again"))
        })
    }

    /// Why the cluster is not back yet, although its API is. Machines that were off are not awaited.
    pub fn awaited_machines(&self) -> Option<String> {
        if self.is_overdue() {
            return None;
        }
        let rows = self.plan.machines.iter();
        let running = rows.filter(|row| row.role != RestoreRole::Off).count();
        let wanted = running.min(usize::try_from(self.cluster.spec.size).unwrap_or_default());
        let members = self
            .cluster
            .status
            .iter()
            .flat_map(|status| &status.members);
        let voters = members
            .filter(|member| member.role == Some(MemberRole::Voter) && member.healthy == Some(true))
            .count();
        if voters < wanted {
            return Some(format!(
                "the members of etcd; {voters} of {wanted} are back"
            ));
        }
        let mut owners = self.active_control_planes();
        let ready = ready_servers(owners.find(|object| object.spec.has_stacked_etcd())?);
        (ready < wanted).then(|| format!("the API servers; {ready} of {wanted} are back"))
    }

    fn active_control_planes(&self) -> impl Iterator<Item = &ControlPlane> {
        let all = self.control_planes.iter();
        all.filter(|object| Hold::of(*object, object.spec.paused).is_none())
    }

    fn is_overdue(&self) -> bool {
        let since = self.recovery.since.parse::<Timestamp>().unwrap_or_default();
        self.now.duration_since(since) > PATIENCE
    }
}

fn ready_servers(object: &ControlPlane) -> usize {
    let rows = object.status.iter().flat_map(|status| &status.machines);
    rows.filter(|row| row.api_server_ready == Some(true))
        .count()
}

/// The listed machines of the plan that have no member in the new cluster yet.
pub fn not_back<'a>(plan: &'a RestorePlan, cluster: &EtcdCluster) -> Vec<&'a str> {
    let ledger = ledger::founded(Some(cluster));
    let slots = || ledger.into_iter().flat_map(|ledger| &ledger.slots);
    let is_complete = i32::try_from(slots().filter(|slot| slot.started).count())
        .is_ok_and(|started| started >= cluster.spec.size);
    let rows = plan.machines.iter().filter(|row| {
        let is_listed = cluster
            .spec
            .machines
            .iter()
            .any(|listed| listed.name == row.name);
        let has_joined = slots().any(|slot| slot.started && slot.machine == row.name);
        is_listed && !has_joined && (row.role == RestoreRole::Off || !is_complete)
    });
    rows.map(|row| row.name.as_str()).collect()
}

/// `status.toDo`. An entry goes once it is done, where Seedbed can tell.
pub fn to_do(not_back: &[&str], recovery: &RestoreRecovery) -> Vec<String> {
    let mut entries = Vec::new();
    if !not_back.is_empty() {
        entries.push(format!(
            "Reinstall or replace {}, or turn them on again one at a time. Keep this EtcdRestore until then: it stops old \
             members that come back.",
            not_back.join(", ")
        ));
    }
    let kubelets = recovery.pending_kubelets.as_deref().unwrap_or_default();
    if !kubelets.is_empty() {
        entries.push(format!(
            "Bring back the agents on {}. This EtcdRestore then restarts their kubelets. {}",
            untrusted(&kubelets.join(", "), NAMED_CHARACTERS),
            recovery.kubelet_failure.as_deref().unwrap_or_default()
        ));
    }
    entries.extend(recovery.notes.iter().cloned());
    if !recovery.old_data_on.is_empty() {
        entries.push(format!(
            "Once you are sure of the result, have the old data on {} deleted: annotate this EtcdRestore with \
             {ANNOTATION_DELETE_OLD_DATA}=true.",
            recovery.old_data_on.join(", ")
        ));
    }
    entries
}

/// For the machines that no agent can restart.
pub fn note_without_agents(objects: &[String]) -> Option<String> {
    (!objects.is_empty()).then(|| {
        format!(
            "Restart the kubelets of {}, which have no agents. They may run pods that the cluster no longer knows.",
            untrusted(&objects.join(", "), NAMED_CHARACTERS)
        )
    })
}
