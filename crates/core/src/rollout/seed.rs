//! What objects in the seed say about machines and etcd, for the rollouts of a ControlPlane or an EtcdCluster.

use std::collections::{BTreeMap, BTreeSet};

use kube::ResourceExt;

use crate::conditions::{ETCD_HEALTHY, MEMBERSHIP_SETTLED, Reason, is_true};
use crate::crd::{EtcdCluster, RolloutStatus};
use crate::domain::Machine;
use crate::objects::etcd_cluster::owner;
use crate::objects::marks::Mark;
use crate::objects::names;
use crate::pki::secret_names;

/// Hash of the plan that a person has approved.
pub fn approved(object: &impl ResourceExt) -> Option<String> {
    let approved = object.annotations().get(names::ANNOTATION_APPROVE)?;
    Some(approved.trim().to_owned())
}

/// What to do first if new disks are announced. An object has one annotation for all of its machines.
pub fn announced(object: &impl ResourceExt) -> Option<String> {
    let key = names::ANNOTATION_REIMAGED;
    let is_announced = object.annotations().contains_key(key);
    is_announced.then(|| format!("remove the annotation {key} once its machines have joined again"))
}

/// Why etcd is not settled, in the words of its EtcdCluster's conditions. The member on the machine that is to be `repaired` need
/// not be healthy. If etcd has machines of its own, its database may be full: only a restart brings a larger quota.
pub fn unsettled_etcd(etcd: Option<&EtcdCluster>, repaired: Option<&str>) -> Option<String> {
    let status = etcd.and_then(|etcd| etcd.status.as_ref());
    let said = status.map(|status| &status.conditions[..]);
    let said = said.unwrap_or_default();
    let find = |wanted: &str| said.iter().find(|condition| condition.type_ == wanted);
    let is_ill = |cause: Reason| {
        find(ETCD_HEALTHY).is_some_and(|condition| condition.reason == cause.as_str())
    };
    let is_alone = etcd.is_some_and(|etcd| owner(etcd).is_none());
    let may_be_ill = (repaired.is_some() && is_ill(Reason::Degraded))
        || (is_alone && is_ill(Reason::DatabaseFull));
    let wanted = [ETCD_HEALTHY, MEMBERSHIP_SETTLED].into_iter();
    let mut wanted = wanted.filter(|wanted| *wanted != ETCD_HEALTHY || !may_be_ill);
    let missing = wanted.find(|wanted| !is_true(said, wanted))?;
    let why = find(missing);
    let why = why.map_or("nothing is known yet", |condition| {
        condition.message.as_str()
    });
    Some(format!("etcd: {why}"))
}

/// The machine whose window is open, and its request.
pub fn open_window(etcd: Option<&EtcdCluster>) -> Option<(String, String)> {
    let pending = etcd?.status.as_ref()?.pending_operation.as_ref()?;
    let window = Some(pending).filter(|pending| pending.is_window())?;
    Some((window.machine.clone()?, window.reason.clone()?))
}

/// Whether the only etcd member does not answer. Then it cannot open a window, and has no other members to protect.
pub fn is_alone_and_silent(etcd: Option<&EtcdCluster>) -> bool {
    let status = etcd.and_then(|etcd| etcd.status.as_ref());
    let members = status.map(|status| &status.members[..]);
    matches!(members, Some([only]) if only.id.is_none())
}

/// The machine on record and its request for a window, where no etcd member has to open one.
pub fn window_on_record(
    recorded: &RolloutStatus,
    windows: &BTreeMap<String, String>,
) -> Option<(String, String)> {
    let machine = recorded.machine.as_ref()?;
    Some((machine.clone(), windows.get(machine)?.clone()))
}

/// Requests for windows, by the names of the machines.
pub fn requested_windows<'a>(
    inventory: impl Iterator<Item = &'a Machine>,
    marks: &BTreeMap<String, Mark>,
) -> BTreeMap<String, String> {
    let asking = inventory.filter_map(|machine| {
        let mark = marks.get(machine.name.as_str())?;
        Some((machine.name.to_string(), mark.window_requested.clone()?))
    });
    asking.collect()
}

/// Names of the machines whose release is requested, by anybody.
pub fn requested_releases<'a>(
    inventory: impl Iterator<Item = &'a Machine>,
    marks: &BTreeMap<String, Mark>,
) -> BTreeSet<String> {
    let requested = inventory.filter(|machine| {
        let mark = marks.get(machine.name.as_str());
        mark.is_some_and(|mark| mark.release_requested.is_some())
    });
    requested.map(|machine| machine.name.to_string()).collect()
}

/// What to do about a marked machine other than the `recorded` one. `name` is the name of the object that lists the machines.
pub fn marked<'a>(
    name: &str,
    inventory: impl Iterator<Item = &'a Machine>,
    marks: &BTreeMap<String, Mark>,
    recorded: Option<&str>,
) -> Option<String> {
    let mut others = inventory.filter(|machine| Some(machine.name.as_str()) != recorded);
    others.find_map(|machine| {
        let annotation = unusable(machine, marks)?;
        let secret = secret_names::machine_config(name, &machine.name);
        Some(format!(
            "Secret {secret} has the annotation {annotation}: remove it when the machine can join again, or take the \
             machine out of spec.machines"
        ))
    })
}

/// The annotation that keeps a machine from being used.
pub fn unusable(machine: &Machine, marks: &BTreeMap<String, Mark>) -> Option<&'static str> {
    let mark = marks.get(machine.name.as_str())?;
    let lost = mark.lost.as_ref().map(|_| names::ANNOTATION_MACHINE_LOST);
    let requested = mark.release_requested.as_ref();
    lost.or(requested.map(|_| names::ANNOTATION_RELEASE_REQUESTED))
}
