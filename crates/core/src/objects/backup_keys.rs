//! Who can open the backups of a cluster whose spec names no recipients. Pure.
//!
//! An identity in the seed opens them, so that a restore needs nothing but kubectl. That identity is lost with the seed, so whoever
//! has a key outside the seed, and is root on the servers anyway, adds its public half in an annotation of the EtcdCluster.

use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::ResourceExt;

use super::owner::{controller_of, controller_reference};
use super::{etcd_cluster, names};
use crate::crd::EtcdCluster;

/// Annotation with the public half of the delivery's SSH key.
pub const OF_DELIVERY: &str = "seedbed.dev/delivery-recipient";
/// Annotation with the recipients of `keys.age` in the state directory, separated by commas.
pub const OF_STATE_DIRECTORY: &str = "seedbed.dev/state-recipients";
/// Key of an identity in its Secret.
pub const IDENTITY: &str = "identity";
/// With more, the header of an encrypted file could be too long to be read.
const MOST_OUTSIDE: usize = 15;

/// The public keys whose private halves are outside the seed.
pub fn outside(cluster: &EtcdCluster) -> Vec<String> {
    let lists = [OF_DELIVERY, OF_STATE_DIRECTORY].map(|key| cluster.annotations().get(key));
    let keys = lists.into_iter().flatten().flat_map(|list| list.split(','));
    keys.map(str::trim)
        .filter(|key| !key.is_empty())
        .take(MOST_OUTSIDE)
        .map(str::to_owned)
        .collect()
}

/// Name of the Secret with the identity. The dot keeps it apart from the Secrets of machines.
pub fn secret_name(cluster: &str) -> String {
    format!("{cluster}.backup-identity")
}

/// That Secret. It belongs to whatever owns the cluster's other keys, and is kept and moved with them.
pub fn secret(cluster: &EtcdCluster, identity: &str) -> Secret {
    let name = cluster.name_any();
    let label = etcd_cluster::label(cluster);
    let owner = controller_of(&cluster.metadata).cloned();
    let owner = owner.or_else(|| controller_reference(cluster));
    Secret {
        metadata: ObjectMeta {
            name: Some(secret_name(&name)),
            namespace: cluster.namespace(),
            labels: Some(names::labels_under(
                label,
                &name,
                None,
                names::CONTENT_BACKUP_IDENTITY,
            )),
            owner_references: owner.map(|owner| vec![owner]),
            ..ObjectMeta::default()
        },
        data: Some([(IDENTITY.to_owned(), ByteString(identity.into()))].into()),
        ..Secret::default()
    }
}
