//! Carries out one batch, in the seed or in the workload cluster.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::stream::{self, StreamExt};
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::{ObjectReference, Secret};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use kube::{Api, Client, ResourceExt};
use seedbed_clients::kube_ext::call::CallError;
use seedbed_clients::kube_ext::delete::delete;
use seedbed_clients::kube_ext::owner;
use seedbed_clients::workload;
use seedbed_core::bounds::Bound;
use seedbed_core::conditions::EventReason;
use seedbed_core::domain::{CaKeyPlacement, NodePool};
use seedbed_core::tokens::format::{self, Live};
use seedbed_core::tokens::issue::{NoRandom, issue};
use seedbed_core::tokens::plan::{Ensure, renew};
use seedbed_core::tokens::request::Request;
use seedbed_core::tokens::{Approval, PoolTokens, SHARED, Token};

use super::observe::Observed;
use super::plan::{Answer, Publication, TokenChange, is_labelled};
use super::secrets::{PoolSecretMaker, machine_of};
use crate::context::Context;
use crate::error::{Error, Stop};
use crate::kubelet_signer;
use crate::node_pool::workload_view::{WorkloadView, description, purpose, token_labels};
use crate::owned_secrets::OwnedSecrets;

/// Concurrent writes of one batch.
const MAX_CONCURRENT_WRITES: usize = 8;
/// An approved Node that has not registered after this time is forgotten.
const REGISTRATION_TIMEOUT: SignedDuration = SignedDuration::from_hours(24);
/// Deadline of one delete in the seed.
const DELETE_DEADLINE: Duration = Duration::from_secs(20);

/// Carries out the plan of one pool.
pub struct Actor<'a> {
    pub observed: &'a mut Observed,
    pub workload: &'a mut WorkloadView,
    /// Client of the workload cluster.
    pub client: &'a Client,
    pub pool: &'a NodePool,
    pub owner: &'a OwnerReference,
    pub context: &'a Context,
    pub now: Timestamp,
}

impl Actor<'_> {
    pub fn maker(&self) -> PoolSecretMaker<'_> {
        PoolSecretMaker {
            pool: self.pool,
            owner: self.owner,
        }
    }

    fn secrets(&self) -> Api<Secret> {
        self.context.api(&*self.observed.object)
    }

    fn owned_secrets(&self) -> OwnedSecrets<'_> {
        OwnedSecrets {
            api: self.secrets(),
            owner: self.owner,
        }
    }

    /// Generates new tokens, and stores them with the granted requests.
    pub async fn store(
        &mut self,
        stored: &PoolTokens,
        change: TokenChange,
    ) -> Result<PoolTokens, Error> {
        let (pool, workload) = (&self.pool.name, &*self.workload);
        let next = with_change(stored, change, issue, pool, workload, self.now);
        let next = next.map_err(|error| Error::Bug(error.to_string()))?;
        self.write_stored(&next).await?;
        Ok(next)
    }

    /// Creates or replaces the Secret with the tokens.
    pub async fn write_stored(&mut self, stored: &PoolTokens) -> Result<(), Error> {
        let bug = |error: seedbed_core::tokens::stored::StoredError| Error::Bug(error.to_string());
        let desired = self.maker().tokens(stored).map_err(bug)?;
        let name = self.maker().tokens_name();
        let before = self.observed.secrets.get(&name).cloned();
        let written = self
            .write(Publication {
                desired,
                stored: before,
            })
            .await?;
        self.observed.secrets.insert(name, written);
        Ok(())
    }

    /// Creates or extends tokens in the workload cluster. Stops at the first failure.
    pub async fn ensure(&mut self, tokens: Vec<Ensure>) -> Result<(), CallError> {
        let text = description(self.pool);
        let labels = token_labels(self.observed, &self.workload.uid);
        let client = self.client.clone();
        let calls: Vec<_> = tokens
            .into_iter()
            .map(|ensure| {
                let mut secret = format::secret(&ensure.token, ensure.expires, purpose(&text));
                secret.metadata.labels = Some(labels.clone());
                let client = client.clone();
                async move {
                    workload::put_token(&client, &secret, ensure.exists).await?;
                    Ok::<_, CallError>(ensure)
                }
            })
            .collect();
        let mut answers = stream::iter(calls).buffer_unordered(MAX_CONCURRENT_WRITES);
        while let Some(made) = answers.next().await {
            let Ensure {
                slot,
                token,
                expires,
                exists,
            } = made?;
            tracing::info!(
                namespace = self.observed.object.namespace(),
                name = self.observed.object.name_any(),
                slot,
                is_new = !exists,
                %expires,
                "created or extended a bootstrap token"
            );
            let live = Live {
                expires: Some(expires),
                intact: true,
            };
            self.workload.live.insert(token.id().to_owned(), live);
        }
        Ok(())
    }

    /// Writes machine configs, and deletes those that are no longer needed.
    pub async fn publish(
        &mut self,
        publications: Vec<Publication>,
        purge: Vec<Secret>,
    ) -> Result<(), Error> {
        let this = &*self;
        let mut answers = stream::iter(publications)
            .map(|publication| this.write(publication))
            .buffer_unordered(MAX_CONCURRENT_WRITES);
        let mut written = Vec::new();
        while let Some(secret) = answers.next().await {
            written.push(secret);
        }
        drop(answers);
        let mut failed = None;
        for secret in written {
            match secret {
                Ok(secret) => {
                    self.observed.secrets.insert(secret.name_any(), secret);
                }
                Err(error) => failed = failed.or(Some(error)),
            }
        }
        if let Some(error) = failed {
            return Err(error);
        }
        let api = self.secrets();
        for secret in purge {
            if owner::is_controlled_by(&secret.metadata, &*self.observed.object) {
                delete(&api, &secret, DELETE_DEADLINE)
                    .await
                    .map_err(seed_error)?;
            }
            self.observed.secrets.remove(&secret.name_any());
        }
        Ok(())
    }

    async fn write(&self, publication: Publication) -> Result<Secret, Error> {
        let Publication { desired, stored } = publication;
        self.owned_secrets()
            .create_or_replace(desired, stored)
            .await
    }

    /// Replaces machine configs, each at the resource version that was read.
    pub async fn replace(&mut self, configs: Vec<Secret>) -> Result<(), Error> {
        for config in configs {
            let replaced = self.owned_secrets().replace(&config).await?;
            let name = replaced.name_any();
            self.observed.secrets.insert(name, replaced);
        }
        Ok(())
    }

    /// Marks machines as released: they may be taken away.
    pub async fn release(&mut self, configs: Vec<Secret>) -> Result<(), Error> {
        for config in configs {
            let machine = machine_of(&self.pool.cluster.name, &config).unwrap_or_default();
            let note = format!("machine {machine} has no Node any more");
            let event = EventReason::MachineReleased.event(note);
            self.replace(vec![config]).await?;
            let object = &*self.observed.object;
            self.context.events.publish(object, &event).await;
        }
        Ok(())
    }

    /// Approves or denies certificate requests, and publishes an event in the seed for each. If the API server rejects an answer,
    /// the others are given all the same: whoever made the request may have left no room for an answer in etcd.
    pub async fn answer(&mut self, answers: Vec<Answer>) -> Result<(), CallError> {
        for Answer { request, answer } in answers {
            let words = answer.as_deref().map_err(|refusal| *refusal);
            let answered = workload::answer_request(self.client, &request, words).await;
            // Whether this succeeded or not, the cached request is outdated.
            let now = self.context.clock.monotonic();
            self.context.workloads.answered(&self.workload.uid, now);
            self.workload
                .requests
                .retain(|other| other.uid != request.uid);
            match answered {
                Err(error) if error.is_unreachable() => return Err(error),
                Err(error) => {
                    let why = format!("CertificateSigningRequest {}: {error}", request.name);
                    self.workload.unanswered.get_or_insert(why);
                    continue;
                }
                Ok(()) => {}
            }
            let event = match words {
                Ok(text) => EventReason::JoinGranted.event(format!(
                    "CertificateSigningRequest {}: {text}",
                    request.name
                )),
                Err(refusal) => EventReason::JoinRefused.event(format!(
                    "CertificateSigningRequest {}: {}: {}",
                    request.name,
                    refusal.as_str(),
                    refusal.text()
                )),
            };
            let object = &*self.observed.object;
            let events = &self.context.events;
            let about = Some(reference_to(&request));
            events.publish_about(object, about, &event).await;
        }
        Ok(())
    }

    /// Signs requests that were just approved, if no machine has the CA key. The ControlPlane's reconcile would do so later.
    pub async fn sign(&self, approved: Vec<String>) -> Result<(), Stop<CallError>> {
        let cluster = &self.pool.cluster;
        if cluster.ca_keys_on_nodes != CaKeyPlacement::None {
            return Ok(());
        }
        let mut found = Vec::new();
        for name in approved {
            let one = workload::approved_request(self.client, &name).await;
            found.extend(one.map_err(Stop::At)?);
        }
        let object = &*self.observed.object;
        kubelet_signer::sign(object, cluster, self.client, found, self.context).await
    }

    /// Deletes tokens from the workload cluster.
    pub async fn revoke(&mut self, ids: Vec<String>) -> Result<(), CallError> {
        for id in ids {
            workload::revoke_token(self.client, &id).await?;
            tracing::info!(
                namespace = self.observed.object.namespace(),
                name = self.observed.object.name_any(),
                "revoked a bootstrap token"
            );
            self.workload.live.remove(&id);
        }
        Ok(())
    }
}

/// Adds new tokens, each made by `issue`, and the granted requests to the stored ones.
pub fn with_change(
    stored: &PoolTokens,
    change: TokenChange,
    mut issue: impl FnMut() -> Result<Token, NoRandom>,
    pool: &str,
    workload: &WorkloadView,
    now: Timestamp,
) -> Result<PoolTokens, NoRandom> {
    let mut next = stored.clone();
    for (slot, renewal) in change.renew {
        renew(&mut next, &slot, renewal, issue()?, now);
    }
    for (name, node, approval) in change.granted {
        let Some(slot) = next.0.get_mut(&name) else {
            continue;
        };
        if name == SHARED {
            slot.admitted.insert(node, approval);
        } else {
            slot.approval = Some(approval);
        }
    }
    // Forget Nodes that have their label by now, and those that have not registered within a day. One that is too large to be
    // read gets no label, so that only this record keeps its place taken.
    let awaited = |name: &String, approval: &Approval| {
        let labelled = is_labelled(&workload.nodes, name, pool);
        let may_come = approval.age(now) < REGISTRATION_TIMEOUT;
        !labelled && (may_come || workload.unread.contains(name))
    };
    for slot in next.0.values_mut() {
        slot.admitted
            .retain(|name, approval| awaited(name, approval));
        forget_oldest(&mut slot.admitted);
    }
    Ok(next)
}

/// Forgets the oldest admitted Nodes beyond [`Bound::AdmittedNodes`]. Anybody with the token of an open pool can have any
/// number of names admitted, and the Secret that holds them is limited in size.
pub fn forget_oldest(admitted: &mut BTreeMap<String, Approval>) {
    let limit = Bound::AdmittedNodes.limit();
    let Some(surplus) = admitted
        .len()
        .checked_sub(limit)
        .filter(|surplus| *surplus > 0)
    else {
        return;
    };
    let mut by_age: Vec<(Timestamp, String)> = admitted
        .iter()
        .map(|(name, approval)| (approval.at, name.clone()))
        .collect();
    by_age.sort();
    for (_, name) in by_age.into_iter().take(surplus) {
        admitted.remove(&name);
    }
}

fn reference_to(request: &Request) -> ObjectReference {
    ObjectReference {
        api_version: Some("certificates.k8s.io/v1".to_owned()),
        kind: Some("CertificateSigningRequest".to_owned()),
        name: Some(request.name.clone()),
        uid: Some(request.uid.clone()),
        ..ObjectReference::default()
    }
}

fn seed_error(error: CallError) -> Error {
    match error {
        CallError::Api(source) => Error::Api {
            doing: "deleting a machine config",
            source,
        },
        CallError::Deadline(limit) => Error::Deadline(limit),
        // Only lists return this.
        large @ CallError::TooLarge(_) => Error::Bug(large.to_string()),
    }
}

#[cfg(test)]
mod tests;
