//! Where a ControlPlane keeps its state: stacked etcd, an EtcdCluster, or an etcd that Seedbed does not manage.

use k8s_openapi::api::core::v1::EnvVar;
use kube::KubeSchema;
use serde::{Deserialize, Serialize};

use super::{Arg, LocalObjectReference, NodeLoss, rules};

/// The etcd cluster to use: set `clusterRef`, `external` or fields for stacked etcd. Immutable choice.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Serialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = rules::one_kind_of_etcd())]
pub struct EtcdSource {
    /// Stacked: data directory on the machine. Default `/var/lib/etcd`. Immutable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 255))]
    #[x_kube(validation = rules::folder("dataDir"))]
    pub data_dir: Option<String>,
    /// Stacked: repository of the etcd image. Default `spec.imageRepository`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 255))]
    #[x_kube(validation = rules::image_repository("imageRepository"))]
    pub image_repository: Option<String>,
    /// Stacked: tag of the etcd image. Default: what kubeadm of this version uses.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 200))]
    #[x_kube(validation = rules::image_tag())]
    pub image_tag: Option<String>,
    /// Stacked: arguments of etcd.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 256))]
    pub extra_args: Option<Vec<Arg>>,
    /// Stacked: environment variables of etcd.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "super::schema::env_vars")]
    pub extra_envs: Option<Vec<EnvVar>>,
    /// Stacked: additional subject alternative names of the server certificates.
    #[serde(
        default,
        rename = "serverCertSANs",
        skip_serializing_if = "Option::is_none"
    )]
    #[schemars(length(max = 512), inner(length(min = 1, max = 253)))]
    #[x_kube(validation = rules::sans("serverCertSANs"))]
    pub server_cert_sans: Option<Vec<String>>,
    /// Stacked: additional subject alternative names of the peer certificates.
    #[serde(
        default,
        rename = "peerCertSANs",
        skip_serializing_if = "Option::is_none"
    )]
    #[schemars(length(max = 512), inner(length(min = 1, max = 253)))]
    #[x_kube(validation = rules::sans("peerCertSANs"))]
    pub peer_cert_sans: Option<Vec<String>>,
    /// Stacked: when and how to remove a lost member.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node_loss: Option<NodeLoss>,
    /// An EtcdCluster on its own machines.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster_ref: Option<LocalObjectReference>,
    /// An etcd that Seedbed does not manage.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub external: Option<ExternalEtcd>,
}

/// An etcd that Seedbed does not manage (kubeadm `etcd.external`).
#[derive(Clone, Debug, Deserialize, PartialEq, Eq, Serialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = rules::external_files())]
pub struct ExternalEtcd {
    /// Client URLs.
    #[schemars(length(min = 1, max = 16), inner(length(min = 1, max = 512)))]
    #[x_kube(validation = rules::client_urls("endpoints"))]
    pub endpoints: Vec<String>,
    /// URLs at which etcd serves only HTTP (`--listen-client-http-urls`), for tools that read ConfigMap `kubeadm-config`.
    /// Default `endpoints`. They have no effect before Kubernetes 1.35.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 16), inner(length(min = 1, max = 512)))]
    #[x_kube(validation = rules::client_urls("httpEndpoints"))]
    pub http_endpoints: Option<Vec<String>>,
    /// Secret with `ca.crt`, `tls.crt` and `tls.key` of an etcd client. They are written to `caFile`, `certFile` and
    /// `keyFile`, or to kubeadm's usual paths.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    #[x_kube(validation = rules::object_name("secretName"))]
    pub secret_name: Option<String>,
    /// Path of the CA certificate on the node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 1024))]
    #[x_kube(validation = rules::absolute_path("caFile"))]
    pub ca_file: Option<String>,
    /// Path of the client certificate on the node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 1024))]
    #[x_kube(validation = rules::absolute_path("certFile"))]
    pub cert_file: Option<String>,
    /// Path of the client key on the node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 1024))]
    #[x_kube(validation = rules::absolute_path("keyFile"))]
    pub key_file: Option<String>,
}
