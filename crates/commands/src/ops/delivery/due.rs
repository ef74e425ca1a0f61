//! What the machines of a namespace need, by the same diagnosis that their objects show. Pure.

use std::rc::Rc;

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::ResourceExt;
use seedbed_core::crd::{self, ControlPlane, EtcdCluster};
use seedbed_core::domain::peer_url;
use seedbed_core::membership::MAX_ATTEMPTS;
use seedbed_core::objects::etcd_cluster::{orphaned, owner};
use seedbed_core::objects::ledger;
use seedbed_core::objects::names::ANNOTATION_RESTORING;
use seedbed_diagnosis::control_plane::Report;
use seedbed_diagnosis::probes::Probes;
use seedbed_diagnosis::view::View;
use seedbed_diagnosis::{
    Facts, Flags, Machine, Phase, State, etcd_cluster, is_script, node_pool, of_members,
};

use crate::ops::inventory::Inventory;
use crate::ops::manifest::Manifest;

/// The most urgent comes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Task {
    SetUp,
    /// etcd lacks a member, and has given up on this machine. If it passes its checks now, it gets another.
    Admit,
    Repair,
    /// A machine that serves may lack the operator's image or its agent.
    Visit,
    CheckSpare,
}

/// The machines of one object.
pub(super) struct Group {
    pub inventory: Inventory,
    pub metadata: ObjectMeta,
    /// The object, and those that it is rendered with.
    pub objects: Rc<Manifest>,
}

pub(super) struct Work {
    pub group: Rc<Group>,
    pub task: Task,
    /// Several only if they found a cluster together.
    pub machines: Vec<String>,
}

pub(super) fn all(objects: &Manifest, now: Timestamp) -> Vec<Work> {
    let control_planes = objects.control_planes.iter();
    let dedicated = objects
        .etcd_clusters
        .iter()
        .filter(|it| owner(it).is_none() && orphaned(it).is_none());
    control_planes
        .flat_map(|object| of_control_plane(object, objects, now))
        .chain(dedicated.flat_map(|object| of_etcd_cluster(object, now)))
        .collect()
}

fn of_control_plane(object: &ControlPlane, all: &Manifest, now: Timestamp) -> Vec<Work> {
    let (name, spec) = (object.name_any(), &object.spec);
    let etcd = all
        .etcd_clusters
        .iter()
        .find(|etcd| Some(&*etcd.name_any()) == spec.etcd_cluster(&name));
    let pools = all
        .node_pools
        .iter()
        .filter(|pool| pool.spec.control_plane_ref.name == name);
    let objects = Rc::new(Manifest {
        control_planes: vec![object.clone()],
        etcd_clusters: Vec::from_iter(etcd.cloned()),
        node_pools: pools.map(|pool| pool.following(spec)).collect(),
        ..Manifest::default()
    });
    let (view, probes, flags) = (
        View::new(object.clone(), Ok(etcd.cloned()), now),
        Probes::default(),
        Flags::default(),
    );
    let facts = Facts::new(&view, &objects.node_pools, &probes, &flags);
    if is_held(facts.phase, etcd) {
        return Vec::new();
    }
    let machines = Report::of(&facts).machines;
    let group = |inventory, metadata: &ObjectMeta| {
        let (metadata, objects) = (metadata.clone(), Rc::clone(&objects));
        Rc::new(Group {
            inventory,
            metadata,
            objects,
        })
    };
    let mut due = Vec::new();
    if is_script(spec.machine_config.as_ref()) {
        let servers = machines.iter().filter(|machine| machine.pool.is_none());
        let stacked = etcd.filter(|_| spec.has_stacked_etcd());
        let group = group(Inventory::of_control_plane(object), &object.metadata);
        due.extend(of_servers(&group, servers, &spec.machines, stacked));
    }
    for pool in &objects.node_pools {
        if is_script(pool.spec.machine_config.as_ref()) && !is_held(node_pool::progress(pool), None)
        {
            let group = group(Inventory::of_pool(pool, Some(object)), &pool.metadata);
            let workers = machines
                .iter()
                .filter(|machine| machine.pool.is_some_and(|own| std::ptr::eq(own, pool)));
            // Each by itself, or one dead worker would hold up all.
            let tasks = workers.filter_map(|worker| Some((task(worker)?, worker.name)));
            due.extend(
                tasks
                    .filter(|(task, _)| *task != Task::CheckSpare)
                    .map(|(task, name)| alone(&group, task, name)),
            );
        }
    }
    due
}

fn of_etcd_cluster(object: &EtcdCluster, now: Timestamp) -> Vec<Work> {
    let phase = etcd_cluster::progress(object);
    if !is_script(object.spec.machine_config.as_ref()) || is_held(phase, Some(object)) {
        return Vec::new();
    }
    let group = Rc::new(Group {
        inventory: Inventory::of_etcd_cluster(object),
        metadata: object.metadata.clone(),
        objects: Rc::new(Manifest {
            etcd_clusters: vec![object.clone()],
            ..Manifest::default()
        }),
    });
    of_servers(
        &group,
        of_members(object, phase, now).iter(),
        &object.spec.machines,
        Some(object),
    )
}

/// Whether no machine may be touched. While the status is about an earlier spec, so may the machine configs be.
fn is_held(phase: Phase, etcd: Option<&EtcdCluster>) -> bool {
    let is_restoring =
        etcd.is_some_and(|etcd| etcd.annotations().contains_key(ANNOTATION_RESTORING));
    is_restoring
        || matches!(
            phase,
            Phase::Paused
                | Phase::MachinesInUse
                | Phase::Deleting
                | Phase::Unseen
                | Phase::Preparing
        )
}

fn task(machine: &Machine<'_>) -> Option<Task> {
    match machine.state {
        State::Broken(_) | State::Serving if machine.is_cordoned => None,
        State::Unprovisioned => Some(Task::SetUp),
        State::Broken(_) => Some(Task::Repair),
        State::Serving => Some(Task::Visit),
        State::Spare | State::Queued => Some(Task::CheckSpare),
        State::Joining | State::Changing | State::Leaving | State::Unreachable => None,
    }
}

fn alone(group: &Rc<Group>, task: Task, machine: &str) -> Work {
    Work {
        group: Rc::clone(group),
        task,
        machines: vec![machine.to_owned()],
    }
}

/// `etcd` has its members on these machines.
fn of_servers<'a>(
    group: &Rc<Group>,
    servers: impl Iterator<Item = &'a Machine<'a>>,
    listed: &[crd::Machine],
    etcd: Option<&EtcdCluster>,
) -> Vec<Work> {
    let (mut due, mut blank) = (Vec::new(), Vec::new());
    for server in servers {
        let Some(listed) = listed.iter().find(|listed| listed.name == server.name) else {
            continue;
        };
        match task(server) {
            Some(Task::SetUp | Task::CheckSpare)
                if etcd.is_some_and(|etcd| is_given_up(etcd, listed)) =>
            {
                due.push(alone(group, Task::Admit, server.name));
            }
            // The operator may have refused a new address, and the script would be for the old one.
            Some(Task::SetUp) if etcd.is_some_and(|etcd| !has_member(etcd, listed)) => {}
            Some(Task::SetUp) => blank.push(listed.name.clone()),
            task => due.extend(task.map(|task| alone(group, task, server.name))),
        }
    }
    // Together, so that a list with one machine of another cluster changes none.
    due.extend((!blank.is_empty()).then(|| Work {
        group: Rc::clone(group),
        task: Task::SetUp,
        machines: blank,
    }));
    due
}

fn has_member(etcd: &EtcdCluster, machine: &crd::Machine) -> bool {
    let mut members = ledger::founded(Some(etcd))
        .into_iter()
        .flat_map(ledger::members);
    members.any(|member| {
        member.slot.machine == machine.name && member.peer_url == peer_url(&machine.address)
    })
}

fn is_given_up(etcd: &EtcdCluster, machine: &crd::Machine) -> bool {
    ledger::founded(Some(etcd)).is_some_and(|ledger| {
        let is_short =
            i32::try_from(ledger.slots.len()).is_ok_and(|members| members < etcd.spec.size);
        let join = ledger
            .joins
            .iter()
            .find(|join| join.machine == machine.name);
        let has_failed = join.is_some_and(|join| join.attempts >= MAX_ATTEMPTS.into());
        is_short && has_failed && ledger::slot(ledger, &machine.name).is_none()
    })
}
