//! Carries out the writes of a plan.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures::stream::{self, StreamExt, TryStreamExt};
use k8s_openapi::api::core::v1::Secret;
use kube::api::PostParams;
use kube::{Api, ResourceExt};
use seedbed_clients::kube_ext::events::EventSpec;
use seedbed_clients::kube_ext::owner;
use seedbed_core::conditions::EventReason;
use seedbed_core::crd::{EtcdCluster, KeyAlgorithm};
use seedbed_core::domain::ControlPlane;
use seedbed_core::objects::names;
use seedbed_core::objects::secrets::{SecretMaker, kubeconfig_data};
use seedbed_core::pki::issue::{Issued, KeySettings, carry_out};
use seedbed_core::pki::plan::PkiStep;
use seedbed_core::pki::secret_names::PkiSecret;
use seedbed_core::pki::state::{FreshLeaf, SecretData, Signers, merge};
use seedbed_core::pki::{Authority, Ca};

use super::plan::{Issue, Write};
use crate::context::Context;
use crate::error::Error;
use crate::owned_secrets::OwnedSecrets;

/// Concurrent writes of one batch.
const MAX_CONCURRENT_WRITES: usize = 8;

/// What all Secrets of one object's machines have in common.
pub struct Settings<'a> {
    pub maker: SecretMaker<'a>,
    pub keys: KeySettings,
    /// For the administrators' kubeconfig. `None`: an EtcdCluster has none.
    pub control_plane: Option<&'a ControlPlane>,
}

/// Writes the Secrets of one object's machines.
pub struct Writer<'a> {
    pub settings: Settings<'a>,
    pub context: &'a Context,
}

/// The object as stored by a write.
pub enum Written {
    /// A Secret with certificates or keys, and the leaves that were issued for it.
    Pki(Secret, Vec<FreshLeaf>),
    MachineConfig(Secret),
    Etcd(Box<EtcdCluster>),
}

impl Written {
    /// An event that asks for signatures, if this is a Secret with certificate requests.
    pub fn event(&self) -> Option<EventSpec> {
        let Self::Pki(secret, _) = self else {
            return None;
        };
        let content = secret.labels().get(names::LABEL_CONTENT);
        let count = secret.data.as_ref().map_or(0, BTreeMap::len);
        let asks = content.is_some_and(|found| found == names::CONTENT_REQUESTS) && count > 0;
        asks.then(|| {
            let name = secret.name_any();
            let ca = name.trim_end_matches("-csr");
            EventReason::SigningRequested.event(format!(
                "sign the {count} requests in Secret {name}, and store the certificates in Secret {ca}"
            ))
        })
    }

    /// The Secret, if it is one.
    pub fn secret(self) -> Option<Secret> {
        match self {
            Self::Pki(secret, _) | Self::MachineConfig(secret) => Some(secret),
            Self::Etcd(_) => None,
        }
    }
}

impl Writer<'_> {
    /// Makes one batch. The first failure ends it; the next reconcile finds what was written.
    pub async fn write_all(&self, writes: Vec<Write>) -> Result<Vec<Written>, Error> {
        let writes = stream::iter(writes).map(|write| self.write(write));
        writes
            .buffer_unordered(MAX_CONCURRENT_WRITES)
            .try_collect()
            .await
    }

    async fn write(&self, write: Write) -> Result<Written, Error> {
        match write {
            Write::Issue(issue) => self.issue(issue).await,
            Write::MachineConfig { desired, stored } => {
                let stored = stored.map(|stored| *stored);
                let written = self.secrets().create_or_replace(*desired, stored).await;
                written.map(Written::MachineConfig)
            }
            Write::CreateEtcd(cluster) => {
                let api: Api<EtcdCluster> = self.context.api(&*cluster);
                let created = api.create(&PostParams::default(), &cluster).await;
                let created = created.map_err(Error::api("creating the EtcdCluster"))?;
                Ok(Written::Etcd(Box::new(created)))
            }
            Write::UpdateEtcd(cluster) => self.update_etcd(&cluster).await.map(Written::Etcd),
            Write::RestoreEtcd(cluster) => self.restore_etcd(&cluster).await,
        }
    }

    fn secrets(&self) -> OwnedSecrets<'_> {
        let client = self.context.client.clone();
        OwnedSecrets {
            api: Api::namespaced(client, self.settings.maker.namespace),
            owner: self.settings.maker.owner,
        }
    }

    /// Issues certificates and keys with the stored CAs. CAs and service-account keys are only created: the first one counts,
    /// and a user's is never overwritten. Leaf certificates are added to those that the machine has.
    async fn issue(&self, issue: Issue) -> Result<Written, Error> {
        let Issue {
            secret,
            steps,
            signers,
            stored,
        } = issue;
        let mut fresh = Vec::new();
        let mut batches = steps.chunks(keys_at_once(self.settings.keys.algorithm));
        let mut stored = if let Some(stored) = stored {
            *stored
        } else {
            let first = batches.next().unwrap_or_default();
            let data = self.make(&secret, first, &signers, &mut fresh).await?;
            let desired = self.settings.maker.pki_secret(&secret, data);
            let adoptable =
                |found: &_| secret.is_adoptable() && owner::controller_of(found).is_none();
            let created = self.secrets().create(&desired, adoptable).await?;
            if created.data != desired.data {
                // It existed already. The next plan starts from what it holds.
                return Ok(Written::Pki(created, fresh));
            }
            created
        };
        for batch in batches {
            let data = self.make(&secret, batch, &signers, &mut fresh).await?;
            merge(&secret, stored.data.get_or_insert_default(), data);
            stored = self.secrets().replace(&stored).await?;
        }
        Ok(Written::Pki(stored, fresh))
    }

    /// Carries out `steps`. Returns the resulting data of `secret`, and adds the new leaves to `fresh`.
    async fn make(
        &self,
        secret: &PkiSecret,
        steps: &[PkiStep],
        signers: &Arc<Signers>,
        fresh: &mut Vec<FreshLeaf>,
    ) -> Result<SecretData, Error> {
        let (settings, context) = (&self.settings, self.context);
        let (keys, now) = (settings.keys, context.clock.now());
        let (asked, signed_by) = (steps.to_vec(), Arc::clone(signers));
        let work = move || carry_out(&asked, &signed_by, keys, now);
        let issued = context.load.make_keys(settings.maker.namespace, work);
        let mut issued = issued.await??;
        fresh.append(&mut issued.fresh);
        let made = steps.iter().filter(|step| step.makes_a_key()).count();
        let count = u64::try_from(made).unwrap_or(u64::MAX);
        context
            .metrics
            .keys_generated(keys.algorithm.as_str(), count);
        settings.data(secret, &issued, signers.get(&Ca::Cluster))
    }

    async fn update_etcd(&self, cluster: &EtcdCluster) -> Result<Box<EtcdCluster>, Error> {
        let api: Api<EtcdCluster> = self.context.api(cluster);
        let name = cluster.name_any();
        let updated = api.replace(&name, &PostParams::default(), cluster).await;
        let updated = updated.map_err(Error::api("updating the EtcdCluster"))?;
        Ok(Box::new(updated))
    }

    async fn restore_etcd(&self, cluster: &EtcdCluster) -> Result<Written, Error> {
        let restored = self.update_etcd(cluster).await?;
        let name = cluster.name_any();
        let note = format!("the spec follows ControlPlane {name}; edit that one instead");
        let event = EventReason::FollowsControlPlane.event(note);
        self.context.events.publish(&*restored, &event).await;
        Ok(Written::Etcd(restored))
    }
}

/// How many keys are generated under one permit and stored together. An RSA key may take seconds, so others get a turn after
/// each, and a reconcile that reaches its deadline loses only the current one.
fn keys_at_once(algorithm: KeyAlgorithm) -> usize {
    match algorithm {
        KeyAlgorithm::EcdsaP256 | KeyAlgorithm::EcdsaP384 => usize::MAX,
        KeyAlgorithm::Rsa2048 | KeyAlgorithm::Rsa3072 | KeyAlgorithm::Rsa4096 => 1,
    }
}

impl Settings<'_> {
    /// The data of a Secret, from what was issued for it. `ca` is the cluster CA.
    pub fn data(
        &self,
        secret: &PkiSecret,
        issued: &Issued,
        ca: Option<&Authority>,
    ) -> Result<SecretData, Error> {
        let data = match (&issued.cluster_admin, ca, self.control_plane) {
            (Some(client), Some(ca), Some(control_plane)) => {
                let data = kubeconfig_data(control_plane, &ca.certificate_pem, client);
                data.map_err(|error| Error::Bug(error.to_string()))?
            }
            _ => issued.data(secret),
        };
        data.ok_or_else(|| Error::Bug(format!("nothing was issued for {secret:?}")))
    }
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;
    use std::sync::Mutex;

    use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
    use kube::Client;
    use kube::client::Body;
    use seedbed_clients::runtime::clock::Clock;
    use seedbed_core::pki::fixture;
    use seedbed_core::pki::inventory::machine_leaves;
    use seedbed_core::pki::issue::issue_ca;
    use seedbed_core::pki::policy::Why;

    use super::*;
    use crate::context::tests::over;

    /// A client whose API server answers with the Secret that it gets, and notes how many entries that has.
    fn echo(noted: &Arc<Mutex<Vec<usize>>>) -> Client {
        let noted = Arc::clone(noted);
        let server = tower::service_fn(move |request: http::Request<Body>| {
            let noted = Arc::clone(&noted);
            async move {
                let bytes = request.into_body().collect_bytes().await.unwrap();
                let secret: Secret = serde_json::from_slice(&bytes).unwrap();
                let entries = secret.data.unwrap_or_default().len();
                noted.lock().unwrap().push(entries);
                Ok::<_, Infallible>(http::Response::new(Body::from(bytes)))
            }
        });
        Client::new(server, "default")
    }

    /// A reconcile may end before all keys of a machine are generated. The next one continues with what is stored.
    #[tokio::test]
    async fn each_rsa_key_is_stored_as_soon_as_it_is_made() {
        for (algorithm, writes) in [
            (KeyAlgorithm::Rsa2048, vec![2_usize, 4, 6]),
            (KeyAlgorithm::EcdsaP256, vec![6]),
        ] {
            let noted = Arc::default();
            let clock = Clock::system();
            let context = over(echo(&noted), &clock);

            let control_plane = fixture::control_plane(1);
            let machine = &control_plane.machines[0];
            let mut keys = KeySettings::from(&control_plane);
            let ca = issue_ca(Ca::Cluster, keys.algorithm, keys.ca_validity, clock.now()).unwrap();
            keys.algorithm = algorithm;
            let leaves = machine_leaves(&control_plane, machine).unwrap().into_iter();
            let steps = leaves.filter(|(_, spec)| spec.signer == Ca::Cluster);
            let steps = steps.take(3).map(|(leaf, spec)| PkiStep::IssueLeaf {
                machine: machine.name.clone(),
                leaf,
                spec,
                why: Why::Missing,
            });
            let issue = Issue {
                secret: PkiSecret::Machine(machine.name.clone()),
                steps: steps.collect(),
                signers: Arc::new(Signers::from([(Ca::Cluster, ca.into())])),
                stored: None,
            };
            let owner = OwnerReference {
                controller: Some(true),
                block_owner_deletion: Some(true),
                ..OwnerReference::default()
            };
            let settings = Settings {
                maker: SecretMaker {
                    name: &control_plane.name,
                    namespace: &control_plane.namespace,
                    label: names::LABEL_CONTROL_PLANE,
                    owner: &owner,
                },
                keys,
                control_plane: Some(&control_plane),
            };
            let context = &context;
            let writer = Writer { settings, context };
            writer.issue(issue).await.unwrap();
            assert_eq!(*noted.lock().unwrap(), writes, "{algorithm:?}");
        }
    }
}
