//! The control plane with every default applied and every value parsed.
//!
//! [`crate::resolve`] makes it, for the operator and for `seedbed render`. `pki`, `manifests`,
//! `machine_config` and `workload` render from it, so none of them knows a default.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use serde::de::DeserializeOwned;

use super::machine::{Component, HostPort, Kubelet, Machine, UserFile};
use super::{Agent, Cidr, Etcd, KubeVersion, KubeletSource, NodeName, Patch};
use crate::crd::{KeyAlgorithm, MachineConfigFormat};
use crate::machine::binding::{self, Binding};

/// A resolved control plane.
#[derive(Clone, Debug)]
pub struct ControlPlane {
    /// Name of the object in the seed; prefix of every Secret.
    pub name: String,
    /// Namespace of the object in the seed.
    pub namespace: String,
    /// Name of the cluster in kubeconfigs and `--cluster-name`.
    pub cluster_name: String,
    /// Kubernetes release; in the copy that a node pool holds, that of its kubelets.
    pub version: KubeVersion,
    /// `controlPlaneEndpoint`; `None` only with a single machine, whose address is used instead.
    pub endpoint: Option<HostPort>,
    /// Machines that serve, in the order of the inventory. With stacked etcd, after the founding:
    /// those that have an etcd member.
    pub machines: Vec<Machine>,
    /// Machines of the inventory that run nothing yet.
    pub spares: Vec<Machine>,
    /// The first founder, where kubeadm would have run `init`. `None` before the founding: the
    /// first machine.
    pub initial_machine: Option<NodeName>,
    /// `--cluster-cidr`: none, one, or one per IP family.
    pub pod_cidrs: Vec<Cidr>,
    /// At least one.
    pub service_cidrs: Vec<Cidr>,
    /// Domain of Services, such as `cluster.local`.
    pub dns_domain: String,
    /// Where the API servers keep their state.
    pub etcd: Etcd,
    /// Additions to kube-apiserver.
    pub api_server: ApiServer,
    /// Additions to kube-controller-manager.
    pub controller_manager: Component,
    /// Additions to kube-scheduler.
    pub scheduler: Component,
    /// Settings of all kubelets; each machine may add its own.
    pub kubelet: Kubelet,
    /// Where running machines get new kubelets from; `None`: they keep the kubelet that they have.
    pub kubelet_source: Option<KubeletSource>,
    /// Whether kube-proxy is installed, and its configuration.
    pub kube_proxy: KubeProxy,
    /// Whether CoreDNS is installed, and its image.
    pub core_dns: CoreDns,
    /// The agent on each machine; `None`: there is none.
    pub agent: Option<Agent>,
    /// Algorithm of every private key that Seedbed generates.
    pub key_algorithm: KeyAlgorithm,
    /// Validity of leaf certificates, counted from when they are issued.
    pub leaf_validity: Duration,
    /// Validity of CA certificates, counted from when they are issued.
    pub ca_validity: Duration,
    /// Leaf certificates that were issued before this time are renewed, if agents can bring them to the machines.
    pub renewal_requested: Option<Timestamp>,
    /// Agents restart static pods for new versions of files that the pods read only at startup.
    pub restarts_in_place: bool,
    /// Agents restore files that somebody has edited.
    pub overwrites_edits: bool,
    /// Directory of certificates on the node, absolute, without a trailing slash.
    pub certificates_dir: String,
    /// Which CA keys the machines hold.
    pub ca_keys_on_nodes: CaKeyPlacement,
    /// How close the files of a machine are to kubeadm's.
    pub profile: Profile,
    /// kubeadm's own feature gates, as the user has set them.
    pub feature_gates: BTreeMap<String, bool>,
    /// Repository of all images without their own, such as `registry.k8s.io`.
    pub image_repository: String,
    /// Format of the machine config.
    pub user_data_format: MachineConfigFormat,
    /// The machines boot from user data, and their pods may not ask a metadata service for it.
    pub blocks_metadata: bool,
    /// The user's files, written beside the rendered ones.
    pub files: Vec<UserFile>,
    /// Shell commands that run before the kubelet starts, in order.
    pub pre_commands: Vec<String>,
    /// Shell commands that run after the kubelet has started, in order.
    pub post_commands: Vec<String>,
    /// Also write kernel modules, sysctls and containerd's configuration.
    pub os_preparation: bool,
    /// Largest user data that is published, in bytes as stored in the Secret.
    pub size_budget_bytes: usize,
}

impl ControlPlane {
    /// The API's host and port for clients: the endpoint, else the first machine's own.
    pub fn public_endpoint(&self) -> Option<HostPort> {
        self.endpoint
            .clone()
            .or_else(|| self.machines.first().map(Machine::api_endpoint))
    }

    /// Where kubelets, kube-proxy and an operator in this cluster reach the API.
    #[doc(hidden)]
    pub fn node_endpoint(&self) -> Option<HostPort> {
        let binding = self.derived::<Binding>(binding::PATH);
        binding
            .map(|it| it.server())
            .or_else(|| self.public_endpoint())
    }

    /// What a derived file says, if its machines have it.
    pub(crate) fn derived<T: DeserializeOwned>(&self, path: &str) -> Option<T> {
        let file = self.files.iter().find(|file| file.path == path)?;
        serde_json::from_slice(&file.content).ok()
    }

    /// Whether the kubelet of each of its machines talks only to the API server there.
    #[doc(hidden)]
    pub fn has_local_kubelets(&self) -> bool {
        !self.is_gate_off(crate::manifests::LOCAL_MODE)
    }

    /// Whether Seedbed issues the serving certificates of control-plane kubelets. If they requested them, `kubectl logs` would
    /// fail there until an operator runs.
    #[doc(hidden)]
    pub fn issues_kubelet_certificates(&self) -> bool {
        let config = &self.kubelet.config;
        match self.profile {
            Profile::Kubeadm => false,
            Profile::Standard => {
                config.get("serverTLSBootstrap") == Some(&true.into())
                    && !config.contains_key("tlsCertFile")
            }
            Profile::Hardened => true,
        }
    }

    /// Whether one of kubeadm's feature gates is off. All gates that change a file or an object are on by default.
    pub fn is_gate_off(&self, gate: &str) -> bool {
        self.feature_gates.get(gate) == Some(&false)
    }
}

/// kube-apiserver.
#[derive(Clone, Debug, Default)]
pub struct ApiServer {
    /// Arguments, environment variables and volumes.
    pub component: Component,
    /// Additional subject alternative names of the serving certificate.
    pub cert_sans: Vec<String>,
}

/// kube-proxy.
#[derive(Clone, Debug, Default)]
pub struct KubeProxy {
    /// kube-proxy is not installed.
    pub disabled: bool,
    /// Fields that replace defaults of `KubeProxyConfiguration`.
    pub config: BTreeMap<String, serde_json::Value>,
    /// Patches of its DaemonSet.
    pub patches: Vec<Arc<Patch>>,
}

/// CoreDNS.
#[derive(Clone, Debug, Default)]
pub struct CoreDns {
    /// CoreDNS is not installed.
    pub disabled: bool,
    /// Repository given by the user; `None`: derived as kubeadm does.
    pub image_repository: Option<String>,
    /// Tag given by the user; `None`: that of the Kubernetes release.
    pub image_tag: Option<String>,
    /// Patches of its Deployment.
    pub patches: Vec<Arc<Patch>>,
}

/// Which CA keys the machines hold.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CaKeyPlacement {
    /// The cluster CA's only.
    ClusterCa,
    /// Every CA's, as kubeadm.
    All,
    /// None: the operator signs for kubelets.
    None,
}

/// Which files a machine gets, the strictest last.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Profile {
    /// Every file as kubeadm writes it.
    Kubeadm,
    /// Least privilege, and improvements without a drawback.
    Standard,
    /// What the CIS benchmark asks for.
    Hardened,
}
