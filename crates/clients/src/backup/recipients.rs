//! Who can open the backups of a cluster: the recipients in its spec, or else the default ones.

use k8s_openapi::api::core::v1::Secret;
use kube::api::PostParams;
use kube::{Api, Client, ResourceExt};
use seedbed_core::crd::EtcdCluster;
use seedbed_core::objects::owner::is_controlled_by_uid;
use seedbed_core::objects::{backup_keys, etcd_cluster};

use super::{Error, Identities, is_classic_recipient, new_identity};
use crate::capsule::Capsule;
use crate::kube_ext::call::reason;
use crate::kube_ext::read::get_opt;

/// The identity in the seed, and the keys outside it. Makes that identity if the cluster has never had one.
pub async fn default_recipients(
    client: &Client,
    cluster: &EtcdCluster,
) -> Result<Vec<String>, Error> {
    let identity = match seed_identity(client, cluster).await? {
        Some(identity) => identity,
        None => create(client, cluster).await?,
    };
    let mut recipients = vec![identity.recipient().to_owned()];
    // A wrong annotation must not end the backups. The status says if no key outside the seed is left.
    let outside = backup_keys::outside(cluster).into_iter();
    recipients.extend(outside.filter(|key| is_classic_recipient(key)));
    Ok(recipients)
}

/// The identity in the seed, if the cluster has ever had backups without recipients.
pub async fn seed_identity(
    client: &Client,
    cluster: &EtcdCluster,
) -> Result<Option<Identities>, Error> {
    let name = backup_keys::secret_name(&cluster.name_any());
    let found = get_opt(&secrets(client, cluster), &name).await;
    let found = found.map_err(|error| {
        Error::Cluster(format!("cannot read Secret {name}: {}", reason(&error)))
    })?;
    match found {
        Some(secret)
            if is_controlled_by_uid(&secret.metadata, &etcd_cluster::controller(cluster)) =>
        {
            identities_in(&secret).map(Some)
        }
        Some(_) => Err(Error::Cluster(format!(
            "Secret {name} is not Seedbed's; delete it, or set spec.backup.recipients"
        ))),
        // If somebody has deleted it, the kept copy has it. Another identity would not open the earlier backups.
        None => {
            let capsule = Box::pin(Capsule::gather(client, cluster)).await;
            let capsule = capsule
                .map_err(|error| Error::Cluster(format!("cannot gather the keys: {error}")))?;
            capsule.secret(&name).map(identities_in).transpose()
        }
    }
}

/// Reads a Secret with the key `identity`.
pub fn identities_in(secret: &Secret) -> Result<Identities, Error> {
    let key = backup_keys::IDENTITY;
    let wrong = |why: String| Error::Setup(format!("Secret {}: {why}", secret.name_any()));
    let value = secret.data.as_ref().and_then(|data| data.get(key));
    let value = value.ok_or_else(|| wrong(format!("it has no key {key}")))?;
    Identities::parse(&String::from_utf8_lossy(&value.0)).map_err(|error| wrong(error.to_string()))
}

async fn create(client: &Client, cluster: &EtcdCluster) -> Result<Identities, Error> {
    let secret = backup_keys::secret(cluster, &new_identity());
    let api = secrets(client, cluster);
    let created = api.create(&PostParams::default(), &secret).await;
    identities_in(&created.map_err(|error| {
        let name = secret.name_any();
        Error::Cluster(format!("cannot create Secret {name}: {}", reason(&error)))
    })?)
}

fn secrets(client: &Client, cluster: &EtcdCluster) -> Api<Secret> {
    Api::namespaced(client.clone(), &cluster.namespace().unwrap_or_default())
}
