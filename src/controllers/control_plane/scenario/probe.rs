//! The answers of machines in a scenario, and the cleanup after deleted pools in their workload cluster.

use kube::ResourceExt;

use crate::controllers::control_plane::drain::left_cordoned;
use crate::controllers::control_plane::live::Live;
use crate::controllers::control_plane::plan::leftovers::{Standing, Step, rests, step};
use crate::controllers::control_plane::plan::upgrade::left_behind;
use crate::controllers::known_pools::ExistingPool;
use crate::controllers::scenarios::world::World;
use crate::crd::ControlPlane;
use crate::domain::NodeName;
use crate::objects::names;
use crate::resolve::control_plane::Resolved;
use crate::workload::NodeView;

/// Probes the machines. kubeadm's objects are in place as soon as one of them serves.
pub fn probe(
    object: &ControlPlane,
    resolved: &Resolved,
    to_release: &[NodeName],
    world: &mut World,
) -> Live {
    let control_plane = &resolved.control_plane;
    let mut live = Live::new(object);
    // As in the real driver: none can have booted yet.
    let rows = object.status.as_ref().map(|status| status.machines.len());
    if rows.unwrap_or_default() == 0 {
        return live;
    }
    for machine in &control_plane.machines {
        let answer = world.field.api_server(machine.name.as_str(), &world.seed);
        live.api_servers.insert(machine.name.clone(), answer);
    }
    if !live.any_ready() {
        return live;
    }
    let workload = world.field.workloads.entry(object.name_any()).or_default();
    for machine in to_release {
        workload.nodes.remove(machine.as_str());
        live.gone.push(machine.clone());
    }
    let machines = control_plane.machines.iter();
    let nodes = machines.filter_map(|machine| workload.nodes.get(machine.name.as_str()));
    live.nodes = nodes.cloned().map(NodeView::from).collect();
    for name in left_cordoned(object, &live.nodes) {
        workload.undo_drain(name);
        world.seed.say(format!("lets Node {name} take pods again"));
    }
    live.objects_in_place = true;
    let next = control_plane.version.minor + 1;
    if resolved.versions.wanted.minor >= next {
        let kubelets = workload.nodes.values().cloned().map(NodeView::from);
        let kubelets = kubelets.map(|node| (node.name, node.kubelet_version));
        live.left_behind = left_behind(&kubelets.collect(), next);
    }
    live.leaving = take_back(object, world);
    live
}

/// Cleans up after deleted pools, like `leftovers`.
fn take_back(object: &ControlPlane, world: &mut World) -> Vec<String> {
    let uid = object.uid().unwrap();
    let mut standing = Standing {
        deleted: world.memory.deleted_pools.clone(),
        ..Standing::default()
    };
    for pool in world.seed.node_pools.values() {
        let pool = ExistingPool {
            uid: pool.uid().unwrap_or_default(),
            name: pool.name_any(),
            joins: Some(pool.spec.control_plane_ref.name.clone()),
        };
        standing.add(pool, &object.name_any());
    }
    let workload = world.field.workloads.entry(object.name_any()).or_default();
    let tokens = workload.tokens.iter().map(|(id, token)| {
        let pool = token.labels().get(names::TOKEN_LABEL_POOL);
        (id.clone(), pool.cloned().unwrap_or_default())
    });
    for id in standing.stray_tokens(tokens.collect()) {
        workload.tokens.remove(&id);
        world
            .seed
            .say(format!("revokes token {id} of a deleted NodePool"));
    }
    let now = world.seed.now;
    let mut leaving = Vec::new();
    let nodes: Vec<String> = workload.nodes.keys().cloned().collect();
    for name in nodes {
        let node = workload.nodes.get_mut(&name).unwrap();
        let text = match step(node, &uid, &standing, now) {
            Step::Leave => continue,
            Step::Note(from) => {
                let label = from.as_second().to_string();
                node.labels_mut()
                    .insert(names::NODE_LABEL_DRAIN_FROM.to_owned(), label);
                rests(from)
            }
            Step::Rest(until) => rests(until),
            Step::Drain { since, timeout } => match workload.drain(&name, timeout, since, now) {
                Some(text) => format!("is being drained: {text}"),
                None => {
                    let text =
                        format!("Node {name}, whose NodePool was deleted, is drained and deleted");
                    world.seed.say(text);
                    continue;
                }
            },
        };
        leaving.push(format!("Node {name} of a deleted NodePool {text}"));
    }
    leaving
}
