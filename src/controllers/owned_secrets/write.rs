//! Writes the Secrets that an object owns. CAs and keys are only created, everything else is replaced under its
//! resourceVersion, and foreign Secrets are never overwritten.

use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, OwnerReference};
use kube::api::PostParams;
use kube::{Api, Resource, ResourceExt};
use seedbed_clients::kube_ext::owner;
use seedbed_clients::kube_ext::read::get;
use seedbed_core::objects::secrets::{relabelled, with_desired};

use crate::error::Error;

/// The owner reference for Secrets of `object`.
///
/// # Errors
/// The object has no UID, because it was never stored.
pub fn owner_reference<K>(object: &K) -> Result<OwnerReference, Error>
where
    K: Resource<DynamicType = ()>,
{
    let reference = owner::controller_reference(object);
    reference.ok_or_else(|| Error::Bug(format!("the {} has no UID", K::kind(&()))))
}

/// The Secrets of `owner`.
pub struct OwnedSecrets<'a> {
    pub api: Api<Secret>,
    pub owner: &'a OwnerReference,
}

impl OwnedSecrets<'_> {
    /// Creates a Secret. If one with its name exists, returns that if it is ours, with its labels restored, or if it is
    /// `adoptable`. Any other one is an error.
    pub async fn create(
        &self,
        secret: &Secret,
        adoptable: impl Fn(&ObjectMeta) -> bool,
    ) -> Result<Secret, Error> {
        match self.try_create(secret).await {
            Err(error) if is_taken(&error) => {}
            created => return created,
        }
        let name = secret.name_any();
        let found = get(&self.api, &name).await;
        let found = found.map_err(Error::api("reading a Secret"))?;
        match taken(&found, secret, self.owner, adoptable)? {
            Some(relabelled) => self.replace(&relabelled).await,
            None => Ok(found),
        }
    }

    /// Writes the `desired` Secret. `stored` is the one that was read, if there was any: a write in between is a conflict.
    pub async fn create_or_replace(
        &self,
        desired: Secret,
        stored: Option<Secret>,
    ) -> Result<Secret, Error> {
        let Some(mut secret) = stored else {
            return match self.try_create(&desired).await {
                Err(error) if is_taken(&error) => {
                    let found = self.create(&desired, |_| false).await;
                    // It is ours, but was not read before: a conflict.
                    found.and(Err(error))
                }
                created => created,
            };
        };
        with_desired(&mut secret, desired);
        self.replace(&secret).await
    }

    /// Replaces a Secret that was read, if it is ours.
    pub async fn replace(&self, secret: &Secret) -> Result<Secret, Error> {
        if !self.is_ours(&secret.metadata) {
            return Err(occupied(secret, self.owner));
        }
        // Under its resourceVersion.
        let name = secret.name_any();
        let params = PostParams::default();
        let replaced = self.api.replace(&name, &params, secret).await;
        let replaced = replaced.map_err(Error::api("replacing a Secret"));
        replaced.inspect(|secret| self.log_write(secret))
    }

    async fn try_create(&self, secret: &Secret) -> Result<Secret, Error> {
        let created = self.api.create(&PostParams::default(), secret).await;
        let created = created.map_err(Error::api("creating a Secret"));
        created.inspect(|secret| self.log_write(secret))
    }

    fn log_write(&self, secret: &Secret) {
        tracing::info!(
            kind = self.owner.kind,
            namespace = secret.namespace(),
            name = self.owner.name,
            secret = secret.name_any(),
            "wrote a Secret"
        );
    }

    fn is_ours(&self, found: &ObjectMeta) -> bool {
        owner::is_controlled_by_uid(found, &self.owner.uid)
    }
}

/// Whether `owner` can use the Secret `found` under the name of the `desired` one. Returns what to write for that: nothing,
/// unless the Secret is the owner's and has lost labels.
pub fn taken(
    found: &Secret,
    desired: &Secret,
    owner: &OwnerReference,
    adoptable: impl Fn(&ObjectMeta) -> bool,
) -> Result<Option<Secret>, Error> {
    if owner::is_controlled_by_uid(&found.metadata, &owner.uid) {
        Ok(relabelled(found, desired))
    } else if adoptable(&found.metadata) {
        Ok(None)
    } else {
        Err(occupied(found, owner))
    }
}

/// The error for a Secret's name that is taken by a foreign one.
fn occupied(found: &Secret, owner: &OwnerReference) -> Error {
    let (secret, kind) = (found.name_any(), owner.kind.clone());
    if owner::is_of_namesake(&found.metadata, owner) {
        Error::LeftOver { secret, kind }
    } else {
        Error::Occupied { secret, kind }
    }
}

/// Whether an object of that name exists.
fn is_taken(error: &Error) -> bool {
    let Error::Api { source, .. } = error else {
        return false;
    };
    matches!(source.as_ref(), kube::Error::Api(status) if status.is_already_exists())
}
