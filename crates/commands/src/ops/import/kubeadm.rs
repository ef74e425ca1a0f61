//! kubeadm's configuration (`kubeadm.k8s.io/v1beta4`), as far as a ControlPlane has a counterpart for it.
//!
//! Where Seedbed's API has the same fields under the same names, its types are used. Fields without
//! a counterpart are missing here; `left_out` gives advice about them.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::Taint;
use seedbed_core::crd::{
    ApiServer, Arg, Component, CoreDns, EtcdSource, ExternalEtcd, KeyAlgorithm,
};
use serde::{Deserialize, Serialize};

/// What the machines of a cluster share.
#[derive(Default, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct ClusterConfiguration {
    pub(super) kubernetes_version: Option<String>,
    pub(super) cluster_name: Option<String>,
    pub(super) control_plane_endpoint: Option<String>,
    pub(super) networking: Networking,
    pub(super) etcd: Etcd,
    pub(super) api_server: ApiServer,
    pub(super) controller_manager: Component,
    pub(super) scheduler: Component,
    pub(super) dns: CoreDns,
    pub(super) proxy: Proxy,
    pub(super) image_repository: Option<String>,
    pub(super) certificates_dir: Option<String>,
    pub(super) encryption_algorithm: Option<KeyAlgorithm>,
    pub(super) certificate_validity_period: Option<String>,
    pub(super) ca_certificate_validity_period: Option<String>,
    pub(super) feature_gates: BTreeMap<String, bool>,
}

#[derive(Default, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Networking {
    /// One CIDR, or two separated by a comma.
    pub(super) service_subnet: Option<String>,
    /// The same for pods.
    pub(super) pod_subnet: Option<String>,
    pub(super) dns_domain: Option<String>,
}

#[derive(Default, Deserialize, Serialize)]
#[serde(default)]
pub(super) struct Etcd {
    pub(super) local: Option<EtcdSource>,
    pub(super) external: Option<ExternalEtcd>,
}

#[derive(Default, Deserialize, Serialize)]
#[serde(default)]
pub(super) struct Proxy {
    pub(super) disabled: Option<bool>,
}

/// The machine on which `kubeadm init` runs.
#[derive(Default, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct InitConfiguration {
    pub(super) node_registration: NodeRegistration,
    #[serde(rename = "localAPIEndpoint")]
    pub(super) local_api_endpoint: ApiEndpoint,
}

/// A machine on which `kubeadm join --control-plane` runs.
#[derive(Default, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct JoinConfiguration {
    pub(super) node_registration: NodeRegistration,
    pub(super) control_plane: JoinControlPlane,
}

#[derive(Default, Deserialize, Serialize)]
#[serde(default)]
pub(super) struct JoinControlPlane {
    #[serde(rename = "localAPIEndpoint")]
    pub(super) local_api_endpoint: ApiEndpoint,
}

#[derive(Default, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct NodeRegistration {
    pub(super) name: Option<String>,
    pub(super) cri_socket: Option<String>,
    /// `None` means the usual taint of a control plane, and `[]` no taints.
    pub(super) taints: Option<Vec<Taint>>,
    pub(super) kubelet_extra_args: Option<Vec<Arg>>,
}

#[derive(Default, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct ApiEndpoint {
    pub(super) advertise_address: Option<String>,
    pub(super) bind_port: Option<i32>,
}
