//! A capsule: all that a seed knows of one cluster, and that nothing else can bring back. Backups and `seedbed move` store it.
//!
//! It is stored data, so every later release has to read it: add only optional fields. Tokens and user data are left out,
//! because they are made again. `gather` reads one from a seed.

mod gather;

use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use seedbed_core::bounds::Bound;
use seedbed_core::crd::{ControlPlane, EtcdCluster, NodePool};
use seedbed_core::json_text;
use seedbed_core::objects::kept::Summary;
use serde::{Deserialize, Serialize};

use crate::kube_ext::call::reason;

/// Value of the field `format`.
const FORMAT: &str = "seedbed.dev/capsule/v1";

/// Why there is no capsule. Never quotes one.
#[derive(Debug, thiserror::Error)]
pub enum CapsuleError {
    /// The seed did not answer, or refused.
    #[error("cannot read keys and specs from the seed: {0}")]
    Seed(String),
    /// The owner of a stacked EtcdCluster is being deleted.
    #[error("ControlPlane {0} is gone")]
    Gone(String),
    /// Beyond [`Bound::CapsuleBytes`].
    #[error(
        "keys, specs and what these refer to have more than {} bytes; refer to less content",
        Bound::CapsuleBytes.limit()
    )]
    TooLarge,
    /// It has another `format`.
    #[error("this is no capsule of the format {FORMAT}; use the release of Seedbed that wrote it")]
    Format,
    /// It is no JSON, or has the wrong shape.
    #[error("the capsule is damaged in line {0}; use another copy")]
    Damaged(usize),
}

impl From<kube::Error> for CapsuleError {
    fn from(error: kube::Error) -> Self {
        Self::Seed(reason(&error))
    }
}

impl From<serde_json::Error> for CapsuleError {
    fn from(error: serde_json::Error) -> Self {
        Self::Damaged(error.line())
    }
}

/// Keys, ledger and objects of a cluster. Objects have no status and no owner.
#[derive(Clone, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Capsule {
    format: String,
    #[serde(flatten)]
    pub owner: Owner,
    #[serde(default)]
    pub node_pools: Vec<NodePool>,
    /// The namespace of the cluster itself in which it has a ControlPlane for itself, if it has ever managed itself.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hosted_in: Option<String>,
    /// This and the next two are the parts of a [`Kept`](seedbed_core::objects::kept::Kept).
    pub summary: Summary,
    #[serde(default)]
    pub ledger: Option<String>,
    pub secrets: Vec<Secret>,
    /// The Secrets of workers, with nothing but the certificate of their agent.
    #[serde(default)]
    pub worker_secrets: Vec<Secret>,
    /// The CAs that the user has brought, and the keys of other Secrets that a spec refers to.
    #[serde(default)]
    pub user_secrets: Vec<Secret>,
    /// The keys of ConfigMaps that a spec refers to.
    #[serde(default)]
    pub user_config_maps: Vec<ConfigMap>,
}

/// The object that has the keys.
#[derive(Clone, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum Owner {
    ControlPlane(Box<ControlPlane>),
    EtcdCluster(Box<EtcdCluster>),
}

impl Owner {
    pub fn metadata(&self) -> &ObjectMeta {
        match self {
            Self::ControlPlane(object) => &object.metadata,
            Self::EtcdCluster(object) => &object.metadata,
        }
    }
}

impl Capsule {
    /// A capsule with nothing but this object.
    pub fn new(owner: Owner) -> Self {
        Self {
            format: FORMAT.to_owned(),
            owner,
            node_pools: Vec::new(),
            hosted_in: None,
            summary: Summary::default(),
            ledger: None,
            secrets: Vec::new(),
            worker_secrets: Vec::new(),
            user_secrets: Vec::new(),
            user_config_maps: Vec::new(),
        }
    }

    /// One of its Secrets, or of those that the user has brought.
    pub fn secret(&self, name: &str) -> Option<&Secret> {
        let mut all = self.secrets.iter().chain(&self.user_secrets);
        all.find(|secret| secret.metadata.name.as_deref() == Some(name))
    }

    /// Indented JSON, with every key of the cluster in plain text. The same cluster gives the same bytes.
    pub fn to_bytes(&self) -> Vec<u8> {
        serde_json::to_vec_pretty(self).expect("all keys of its maps are strings")
    }

    /// Reads what [`to_bytes`](Self::to_bytes) of this or an earlier release has written.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, CapsuleError> {
        #[derive(Deserialize)]
        struct Head {
            format: Option<String>,
        }
        if bytes.len() > Bound::CapsuleBytes.limit() {
            return Err(CapsuleError::TooLarge);
        }
        if json_text::from_slice::<Head>(bytes)?.format.as_deref() != Some(FORMAT) {
            return Err(CapsuleError::Format);
        }
        Ok(json_text::from_slice(bytes)?)
    }
}
