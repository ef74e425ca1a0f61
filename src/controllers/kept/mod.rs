//! Keys outlive the deletion of a ControlPlane or an EtcdCluster.
//!
//! `keep` maintains a copy of keys and ledger (`objects::kept`). `take_back` gives them to a later object of the same name,
//! if its machines run that cluster. From there on, the other stages see an object that was restored from a backup. `recover`
//! recreates a deleted key from the object's own copy.

mod keep;
mod recover;
mod take_back;

use std::fmt::Debug;
use std::sync::Arc;
use std::time::Duration;

use k8s_openapi::NamespaceResourceScope;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::{Resource, ResourceExt};
use seedbed_clients::kube_ext::read::Foreign;
use seedbed_core::objects::kept::{Kept, Keyed};
use serde::Serialize;

pub(crate) use self::keep::keep;
pub(crate) use self::recover::recover;
pub(crate) use self::take_back::take_back;
use super::memory::Expiring;
use crate::verdict::Diagnosed;

/// What is remembered of an object's copies between reconciles.
#[derive(Default)]
pub struct Memory {
    /// The copies of earlier objects, until machines have answered.
    earlier: Expiring<take_back::Earlier>,
    /// The last attempt to bring its own copy up to date.
    kept: Expiring<keep::Attempt>,
    /// Names of the CAs and keys in its own copy.
    keys: Expiring<Vec<String>>,
}

impl Memory {
    /// For an object that is held: `seedbed move` brings and deletes copies meanwhile.
    pub(crate) fn forget(&self) {
        self.earlier.forget();
        self.kept.forget();
        self.keys.forget();
    }

    fn note_keys(&self, kept: &Kept) {
        let names = kept.keys().map(ResourceExt::name_any).collect();
        self.keys.put(Arc::new(names), Duration::ZERO);
    }
}

/// A kind with keys that can be read and written in the seed.
pub(crate) trait Stored:
    Keyed<Status: Serialize + PartialEq + AsRef<[Condition]>>
    + Resource<Scope = NamespaceResourceScope>
    + Diagnosed<Judged = <Self as Keyed>::Status>
    + Foreign
    + Debug
{
}

impl<K> Stored for K where
    K: Keyed<Status: Serialize + PartialEq + AsRef<[Condition]>>
        + Resource<Scope = NamespaceResourceScope>
        + Diagnosed<Judged = <K as Keyed>::Status>
        + Foreign
        + Debug
{
}
