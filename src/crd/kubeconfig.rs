//! Credentials that the operator keeps valid in the Secrets of other tools.

use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::rules;

/// A credential for this cluster in the Secret of another tool.
#[derive(Clone, Debug, Deserialize, PartialEq, Eq, Serialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct Kubeconfig {
    /// ArgoCD: the keys `name`, `server` and `config` of a cluster Secret.
    pub format: KubeconfigFormat,
    /// The groups of its certificate, such as `kubeadm:cluster-admins`. None may begin with `system:`.
    #[schemars(length(min = 1, max = 8), inner(length(min = 1, max = 64)))]
    pub groups: Vec<String>,
    /// The Secret. It has to exist, with the annotation `seedbed.dev/control-plane: NAMESPACE/NAME` of this ControlPlane, and a
    /// Role has to let the operator get and update it.
    pub secret_ref: KubeconfigSecret,
}

/// How a credential is written.
#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Eq, Serialize, JsonSchema)]
#[schemars(transform = super::schema::values)]
#[non_exhaustive]
pub enum KubeconfigFormat {
    /// A cluster Secret of Argo CD.
    #[serde(rename = "ArgoCD")]
    ArgoCd,
}

/// A Secret in any namespace of the seed.
#[derive(Clone, Debug, Deserialize, PartialEq, Eq, Serialize, KubeSchema)]
pub struct KubeconfigSecret {
    /// Its namespace.
    #[schemars(length(min = 1, max = 63))]
    #[x_kube(validation = rules::dns_name("namespace"))]
    pub namespace: String,
    /// Its name.
    #[schemars(length(min = 1, max = 253))]
    #[x_kube(validation = rules::dns_name("name"))]
    pub name: String,
}

/// The state of an entry of `spec.kubeconfigs`.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq, Serialize, KubeSchema)]
pub struct KubeconfigStatus {
    /// Its Secret, as `namespace/name`.
    #[schemars(length(max = 317))]
    pub secret: String,
    /// When its certificate expires, RFC 3339. It is renewed before that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "super::schema::time")]
    pub expires: Option<String>,
    /// Why the Secret cannot be filled.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 1024))]
    pub message: Option<String>,
}
