//! Publishes the Secrets of the cluster's own machines, like `machines` in the real driver.

use std::sync::Arc;

use jiff::Timestamp;
use kube::ResourceExt;

use crate::controllers::etcd_cluster::machines::{EtcdSecrets, Machines};
use crate::controllers::etcd_cluster::plan::rollout::Published;
use crate::controllers::owned_secrets::{is_nobody_elses, without_false_leftovers};
use crate::controllers::scenarios::world::{Basis, World};
use crate::controllers::scenarios::writer::{contents, owned_secrets, publish, release_machine};
use crate::crd::EtcdCluster;
use crate::objects::names;
use crate::pki::{Ca, secret_names};
use crate::resolve::etcd_cluster::{references, resolve};

/// After this time everything is planned again regardless, as in `unchanged`.
const PERIOD: i64 = 600;

/// The last plan, which holds until its inputs change.
#[derive(Clone)]
pub struct Settled {
    basis: Basis,
    since: Timestamp,
    pub published: Arc<Published>,
}

/// Publishes the Secrets of the cluster's own machines. Returns what is published if nothing is left to write.
pub fn reconcile_machines(
    object: &EtcdCluster,
    world: &mut World,
) -> (Machines, Option<Arc<Published>>) {
    let uid = object.uid().unwrap();
    let (basis, seed) = (Basis::of(Some(object), &world.seed), &mut world.seed);
    if let Some(known) = world.memory.etcd_machines.get(&uid)
        && known.basis == basis
        && seed.now.duration_since(known.since).as_secs() < PERIOD
    {
        let machines = Machines {
            blocked: None,
            expiries: known.published.expiries.clone(),
            adopted: None,
            live: None,
        };
        return (machines, Some(Arc::clone(&known.published)));
    }
    let contents = contents(references(&object.spec), seed);
    let mut secrets = owned_secrets(object, names::LABEL_ETCD_CLUSTER, seed);
    let ca = secret_names::ca(&object.name_any(), Ca::Etcd);
    let brought = seed.secrets.get(&ca);
    let brought = brought.filter(|_| !secrets.contains_key(&ca));
    let brought = brought.filter(|found| is_nobody_elses(&found.metadata, object));
    secrets.extend(brought.map(|found| (ca.clone(), found.clone())));
    let secrets = without_false_leftovers(secrets, object);
    let cluster = match resolve(object, &contents) {
        Ok(cluster) => cluster,
        Err(problems) => return (Machines::stalled(object, problems, &secrets), None),
    };
    let mut stored = EtcdSecrets::new(object, &cluster, secrets).unwrap();
    let published = match publish(&mut stored, seed) {
        Ok(configs) => Arc::new(stored.published(configs)),
        Err(blocked) => return (stored.summary(Some(blocked)), None),
    };
    for machine in stored.released() {
        release_machine(object, &machine, seed);
    }
    let settled = Settled {
        basis: Basis::of(Some(object), seed),
        since: seed.now,
        published: Arc::clone(&published),
    };
    world.memory.etcd_machines.insert(uid, settled);
    (stored.summary(None), Some(published))
}
