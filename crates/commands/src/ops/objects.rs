//! Resolves the objects of a manifest as the operator does. Also sets what a ControlPlane learns in
//! the seed about an EtcdCluster that it refers to: the members' URLs, and its keyspace.

use std::collections::BTreeMap;
use std::fmt;

use kube::core::object::HasSpec;
use kube::{Resource, ResourceExt};
use seedbed_clients::kube_ext::owner;
use seedbed_core::crd;
use seedbed_core::domain::{
    ControlPlane, Etcd, EtcdCluster, EtcdCredentials, Keyspace, Machine, NodePool, Problem,
    ProblemReason, Workers, neighbours, sha256_hex, show,
};
use seedbed_core::objects::names;
use seedbed_core::resolve::{control_plane, etcd_cluster, node_pool};
use serde::Serialize;

use super::manifest::{Manifest, title};
use super::schema;

/// Everything that machines are rendered from.
#[derive(Clone)]
pub(crate) struct Objects {
    /// Those on machines of their own.
    pub(crate) etcd_clusters: Vec<EtcdCluster>,
    pub(crate) control_planes: Vec<ControlPlane>,
    pub(crate) node_pools: Vec<NodePool>,
}

/// Problems by object.
#[derive(Debug)]
pub(crate) struct Unresolved(pub(crate) Vec<(String, Vec<Problem>)>);

impl std::error::Error for Unresolved {}

impl fmt::Display for Unresolved {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, (object, problems)) in self.0.iter().enumerate() {
            let end = if index == 0 { "" } else { "\n" };
            write!(f, "{end}{object} cannot be rendered:")?;
            for problem in problems {
                write!(f, "\n  {problem}")?;
            }
        }
        Ok(())
    }
}

/// Applies all defaults.
///
/// # Errors
/// Every problem of every object.
pub(crate) fn resolve(manifest: &Manifest) -> Result<Objects, Unresolved> {
    let mut wrong = Vec::new();
    let mut etcd_clusters = Vec::new();
    for object in &manifest.etcd_clusters {
        // An EtcdCluster that a ControlPlane owns only records its members.
        if owner::controller_of(&object.metadata).is_none() {
            let contents = manifest.contents(etcd_cluster::references(&object.spec));
            let resolved = etcd_cluster::resolve(object, &contents).map(|mut cluster| {
                grow(&mut cluster.machines, &mut cluster.spares, object.spec.size);
                cluster
            });
            etcd_clusters.extend(noted(&mut wrong, object, resolved));
        }
    }
    let mut control_planes = Vec::new();
    for object in &manifest.control_planes {
        let resolved = control_plane(object, manifest, &etcd_clusters);
        control_planes.extend(noted(&mut wrong, object, resolved));
    }
    let mut node_pools = Vec::new();
    for object in &manifest.node_pools {
        let name = &object.spec.control_plane_ref.name;
        let mut control_planes = manifest.control_planes.iter();
        let inputs = node_pool::Inputs {
            control_plane: control_planes.find(|found| found.name_any() == *name),
            contents: manifest.contents(node_pool::references(&object.spec)),
        };
        let resolved = match inputs.control_plane {
            Some(_) => node_pool::resolve(object, &inputs),
            None => Err(vec![no_control_plane(name)]),
        };
        node_pools.extend(noted(&mut wrong, object, resolved));
    }
    let names = names_of_workers(&node_pools);
    wrong.extend(names);
    if wrong.is_empty() {
        Ok(Objects {
            etcd_clusters,
            control_planes,
            node_pools,
        })
    } else {
        Err(Unresolved(wrong))
    }
}

fn noted<T, K: Resource<DynamicType = ()> + HasSpec<Spec: Serialize>>(
    wrong: &mut Vec<(String, Vec<Problem>)>,
    object: &K,
    resolved: Result<T, Vec<Problem>>,
) -> Option<T> {
    let (resolved, problems) = match resolved {
        Ok(resolved) => (Some(resolved), against_schema(object)),
        Err(problems) => (None, problems),
    };
    if !problems.is_empty() {
        wrong.push((title(object), problems));
    }
    resolved
}

/// What only the API server would refuse. `resolve` leaves that to it, and has better words for most other mistakes.
pub(crate) fn against_schema<K>(object: &K) -> Vec<Problem>
where
    K: Resource<DynamicType = ()> + HasSpec<Spec: Serialize>,
{
    let spec = serde_json::to_value(object.spec()).unwrap_or_default();
    let found = schema::violations(&K::kind(&()), &spec).into_iter();
    found
        .map(|(path, message)| invalid(&path, message))
        .collect()
}

fn control_plane(
    object: &crd::ControlPlane,
    manifest: &Manifest,
    etcd_clusters: &[EtcdCluster],
) -> Result<ControlPlane, Vec<Problem>> {
    let inputs = control_plane::Inputs {
        contents: manifest.contents(control_plane::references(&object.spec)),
    };
    let mut resolved = control_plane::resolve(object, &inputs)?;
    let name = object.name_any();
    let etcd = object.spec.etcd_cluster(&name).and_then(|name| {
        let mut clusters = manifest.etcd_clusters.iter();
        clusters.find(|found| found.name_any() == name)
    });
    resolved.follow(object, etcd);
    let mut control_plane = resolved.control_plane;
    match &mut control_plane.etcd {
        Etcd::Stacked(_) => {
            if etcd_clusters.iter().any(|cluster| cluster.name == name) {
                return Err(vec![invalid(
                    "metadata.name",
                    format!(
                        "an EtcdCluster {} exists that does not belong to this ControlPlane; give one of them \
                         another name",
                        show(&name)
                    ),
                )]);
            }
            let (machines, spares) = (&mut control_plane.machines, &mut control_plane.spares);
            grow(machines, spares, object.spec.replicas);
        }
        Etcd::External(external) => {
            if let EtcdCredentials::Issued { cluster, keyspace } = &mut external.credentials {
                let members = etcd_clusters.iter().find(|found| found.name == *cluster);
                let members = members.ok_or_else(|| vec![no_etcd_cluster(cluster, etcd)])?;
                external.endpoints = members.machines.iter().map(Machine::client_url).collect();
                let uid = object.uid().unwrap_or_else(|| uid_of_name(object));
                *keyspace = keyspace.take().or_else(|| Keyspace::of(&uid));
            }
        }
    }
    Ok(control_plane)
}

/// The operator's advice is to create it. Here, it is more likely in another file.
fn no_control_plane(name: &str) -> Problem {
    let message = format!(
        "there is no ControlPlane {} beside this NodePool; add its manifest with another -f",
        show(name)
    );
    invalid("spec.controlPlaneRef.name", message)
}

/// `found` is the object if it exists. Then it belongs to a ControlPlane, or is itself invalid.
fn no_etcd_cluster(name: &str, found: Option<&crd::EtcdCluster>) -> Problem {
    let name = show(name);
    let message = match found {
        None => format!(
            "there is no EtcdCluster {name} beside this ControlPlane; add it, or give the members' URLs in \
             spec.etcd.external"
        ),
        Some(found) if owner::controller_of(&found.metadata).is_some() => format!(
            "EtcdCluster {name} belongs to a ControlPlane; refer to one on machines of its own"
        ),
        Some(_) => format!("EtcdCluster {name} cannot be rendered itself"),
    };
    invalid("spec.etcd.clusterRef.name", message)
}

fn invalid(path: &str, message: String) -> Problem {
    Problem {
        path: path.to_owned(),
        reason: ProblemReason::InvalidSpec,
        message,
    }
}

/// Stands for the UID that the object gets in the seed. Its name is unique in the namespace, too.
fn uid_of_name(object: &crd::ControlPlane) -> String {
    let mut uid = sha256_hex(object.name_any());
    uid.truncate(32);
    uid
}

/// Adds spares until there are enough members, as the membership planner picks them: from the emptiest failure domain,
/// then in the order of the inventory. Surplus members stay, because which ones leave is only decided at that time.
fn grow(machines: &mut Vec<Machine>, spares: &mut Vec<Machine>, wanted: i32) {
    while machines.len() < usize::try_from(wanted).unwrap_or_default() {
        let crowd = |index: &usize| {
            let domains = machines
                .iter()
                .map(|machine| machine.failure_domain.as_deref());
            neighbours(spares[*index].failure_domain.as_deref(), domains)
        };
        let best = (0..spares.len()).min_by_key(crowd);
        let Some(best) = best else {
            return;
        };
        machines.push(spares.remove(best));
    }
}

/// Reports machines of two pools that would boot from the same Secret.
fn names_of_workers(pools: &[NodePool]) -> Option<(String, Vec<Problem>)> {
    let mut owners = BTreeMap::new();
    for pool in pools {
        for machine in slots(pool) {
            let secret = names::worker_config(&pool.cluster.name, machine);
            if let Some(other) = owners.insert(secret.clone(), &pool.name) {
                let message = format!(
                    "Secret {secret} belongs to NodePool {}: one machine cannot be in two places; choose another \
                     name, or take it out there",
                    show(other)
                );
                let path = format!("spec.machines[{machine}].name");
                return Some((
                    format!("NodePool {}", pool.name),
                    vec![invalid(&path, message)],
                ));
            }
        }
    }
    None
}

/// The names of a pool's machine configs: its machines, or the pool itself if all machines share one.
pub(crate) fn slots(pool: &NodePool) -> Vec<&str> {
    match &pool.workers {
        Workers::Open { .. } => vec![&pool.name],
        Workers::Listed(workers) => {
            let names = workers.iter().filter_map(|worker| worker.name.as_ref());
            names.map(|name| name.as_str()).collect()
        }
    }
}
