//! Shapes that more than one kind uses.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{EnvVar, Taint};
use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{FreeForm, rules};

/// A command-line argument of a component, rendered as `--name=value`.
///
/// An argument replaces every default of the same name; repeats are allowed and keep their order
/// (kubeadm v1beta4 `Arg`).
#[derive(Clone, Debug, Deserialize, PartialEq, Eq, Serialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct Arg {
    /// Name of the flag without leading dashes, for example `audit-log-path`.
    #[schemars(length(min = 1, max = 64))]
    #[x_kube(validation = rules::arg_name())]
    pub name: String,
    /// Value of the flag; may be empty.
    #[schemars(length(max = 8192))]
    pub value: String,
}

/// A path of the node's file system that is mounted into a static pod (kubeadm `HostPathMount`).
#[derive(Clone, Debug, Deserialize, PartialEq, Eq, Serialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct HostPathMount {
    /// Name of the volume inside the pod; the same name as a default volume replaces it.
    #[schemars(length(min = 1, max = 63))]
    #[x_kube(validation = rules::volume_name())]
    pub name: String,
    /// Absolute path on the node.
    #[schemars(length(min = 1, max = 1024))]
    #[x_kube(validation = rules::mounted_path("hostPath"))]
    pub host_path: String,
    /// Absolute path inside the container.
    #[schemars(length(min = 1, max = 1024))]
    #[x_kube(validation = rules::mounted_path("mountPath"))]
    pub mount_path: String,
    /// Mount read-only. Default false.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub read_only: Option<bool>,
    /// Type of the host path (core/v1 `HostPathType`). Default: not checked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub path_type: Option<HostPathType>,
}

/// core/v1 `HostPathType`.
#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Eq, Serialize, JsonSchema)]
#[schemars(transform = super::schema::values)]
pub enum HostPathType {
    /// A directory; the kubelet creates an empty one (mode 0755) if it does not exist.
    DirectoryOrCreate,
    /// A directory that exists.
    Directory,
    /// A file; the kubelet creates an empty one (mode 0644) if it does not exist.
    FileOrCreate,
    /// A file that exists.
    File,
    /// A UNIX socket that exists.
    Socket,
    /// A character device that exists.
    CharDevice,
    /// A block device that exists.
    BlockDevice,
}

impl HostPathType {
    /// The value as core/v1 spells it.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::DirectoryOrCreate => "DirectoryOrCreate",
            Self::Directory => "Directory",
            Self::FileOrCreate => "FileOrCreate",
            Self::File => "File",
            Self::Socket => "Socket",
            Self::CharDevice => "CharDevice",
            Self::BlockDevice => "BlockDevice",
        }
    }
}

/// A change to a rendered manifest or configuration, applied last (kubeadm's patches).
#[derive(Clone, Debug, Deserialize, PartialEq, Eq, Serialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct Patch {
    /// What is patched.
    pub target: PatchTarget,
    /// How the patch is merged. Default Strategic.
    #[serde(default, rename = "type", skip_serializing_if = "Option::is_none")]
    pub patch_type: Option<PatchType>,
    /// The patch as YAML or JSON text.
    #[schemars(length(min = 1, max = 32768))]
    pub patch: String,
}

/// Targets that kubeadm 1.37 knows.
#[derive(
    Clone, Copy, Debug, Deserialize, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema,
)]
#[schemars(transform = super::schema::values)]
pub enum PatchTarget {
    /// The static pod of kube-apiserver.
    #[serde(rename = "kube-apiserver")]
    KubeApiserver,
    /// The static pod of kube-controller-manager.
    #[serde(rename = "kube-controller-manager")]
    KubeControllerManager,
    /// The static pod of kube-scheduler.
    #[serde(rename = "kube-scheduler")]
    KubeScheduler,
    /// The static pod of etcd.
    #[serde(rename = "etcd")]
    Etcd,
    /// `/var/lib/kubelet/config.yaml`.
    #[serde(rename = "kubeletconfiguration")]
    KubeletConfiguration,
    /// DaemonSet `kube-proxy` in the workload cluster.
    #[serde(rename = "kubeproxydaemonset")]
    KubeProxyDaemonSet,
    /// Deployment `coredns` in the workload cluster.
    #[serde(rename = "corednsdeployment")]
    CoreDnsDeployment,
}

impl PatchTarget {
    /// The name as kubeadm spells it.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::KubeApiserver => "kube-apiserver",
            Self::KubeControllerManager => "kube-controller-manager",
            Self::KubeScheduler => "kube-scheduler",
            Self::Etcd => "etcd",
            Self::KubeletConfiguration => "kubeletconfiguration",
            Self::KubeProxyDaemonSet => "kubeproxydaemonset",
            Self::CoreDnsDeployment => "corednsdeployment",
        }
    }
}

/// How a patch is merged.
#[derive(Clone, Copy, Debug, Default, Deserialize, PartialEq, Eq, Serialize, JsonSchema)]
#[schemars(transform = super::schema::values)]
pub enum PatchType {
    /// A strategic merge patch: lists with a merge key are merged by it.
    #[default]
    Strategic,
    /// A JSON merge patch (RFC 7386): lists are replaced whole.
    Merge,
    /// A list of JSON patch operations (RFC 6902).
    #[serde(rename = "JSON")]
    Json,
}

/// A reference to an object by name, in the same namespace.
#[derive(Clone, Debug, Deserialize, PartialEq, Eq, Serialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct LocalObjectReference {
    /// Name of the object.
    #[schemars(length(min = 1, max = 253))]
    #[x_kube(validation = rules::object_name("name"))]
    pub name: String,
}

/// Additions to one control-plane component.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Serialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct Component {
    /// Arguments that replace or extend the defaults.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 256))]
    pub extra_args: Option<Vec<Arg>>,
    /// Environment variables of the container.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "super::schema::env_vars")]
    pub extra_envs: Option<Vec<EnvVar>>,
    /// Host paths mounted into the pod.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["name".into()]))]
    #[x_kube(validation = rules::unique_mount_paths())]
    pub extra_volumes: Option<Vec<HostPathMount>>,
}

/// The kubelets of the machines.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Serialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct Kubelet {
    /// Fields of `KubeletConfiguration` (kubelet.config.k8s.io/v1beta1) that replace the defaults.
    /// Unknown fields are kept.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "super::schema::free_form_object")]
    pub config: Option<FreeForm>,
    /// Arguments of the kubelet.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 256))]
    pub extra_args: Option<Vec<Arg>>,
}

/// A machine of the inventory.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct Machine {
    /// The Node's name: a DNS-1123 subdomain.
    #[schemars(length(min = 1, max = 63))]
    #[x_kube(validation = rules::node_name())]
    #[x_kube(validation = rules::free_secret_name())]
    pub name: String,
    /// IP address at which the other machines and the operator reach this one: IPv4 for all, or IPv6 for all.
    #[schemars(length(min = 1, max = 45))]
    #[x_kube(validation = rules::machine_address())]
    pub address: String,
    /// IP address at which people reach this machine's API server, if they cannot reach `address`. It goes into the API servers'
    /// certificates, and into the machine's context of a kubeconfig. Control planes only.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 45))]
    #[x_kube(validation = rules::machine_address())]
    pub external_address: Option<String>,
    /// Rack, zone or host group; voters are spread over them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 63))]
    #[x_kube(validation = rules::label_value("failureDomain"))]
    pub failure_domain: Option<String>,
    /// The operating system's hostname, if it differs from the name. Sets `--hostname-override`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 64))]
    #[x_kube(validation = rules::hostname())]
    pub hostname: Option<String>,
    /// Socket of the container runtime. Default `unix:///run/containerd/containerd.sock`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 1024))]
    #[x_kube(validation = rules::cri_socket())]
    pub cri_socket: Option<String>,
    /// Labels of the Node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "super::schema::labels")]
    pub labels: Option<BTreeMap<String, String>>,
    /// Taints of the Node. Absent: those of the ControlPlane; `[]`: none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "super::schema::taints")]
    pub taints: Option<Vec<Taint>>,
    /// Directories with CA certificates on this machine to mount into the API server and the controller
    /// manager. kubeadm mounts those that exist, but Seedbed cannot see the machine.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 16), inner(length(min = 1, max = 1024)))]
    #[x_kube(validation = rules::absolute_paths("caDirectories"))]
    pub ca_directories: Option<Vec<String>>,
    /// `resolvConf` of the kubelet, for example `/run/systemd/resolve/resolv.conf`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 1024))]
    #[x_kube(validation = rules::absolute_path("resolvConf"))]
    pub resolv_conf: Option<String>,
    /// Arguments of this machine's kubelet. With dual stack, give `node-ip` the machine's addresses of both
    /// families, separated by a comma.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    pub kubelet_extra_args: Option<Vec<Arg>>,
    /// Patches of this machine's static pods and kubelet, applied after those of all machines.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 32))]
    pub patches: Option<Vec<Patch>>,
    /// Port of the API server on this machine. Default 6443. Control planes only. Immutable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 65535))]
    #[x_kube(validation = rules::bind_port())]
    pub bind_port: Option<i32>,
    /// The Node's `spec.providerID`, by which a cloud provider or an autoscaler knows the machine. A Node keeps its first one.
    #[serde(
        default,
        rename = "providerID",
        skip_serializing_if = "Option::is_none"
    )]
    #[schemars(length(min = 1, max = 512))]
    #[x_kube(validation = rules::provider_id())]
    pub provider_id: Option<String>,
    /// How `seedbed deliver` and `seedbed reset` reach the machine.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ssh: Option<super::Ssh>,
}

/// Certificates and keys.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq, Serialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct Certificates {
    /// Algorithm of every key. Default ECDSA-P256. Immutable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key_algorithm: Option<KeyAlgorithm>,
    /// Validity of leaf certificates, a Go duration. Default 8760h (one year).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 32))]
    #[x_kube(validation = rules::duration("leafValidity", "30m", "876000h"))]
    pub leaf_validity: Option<String>,
    /// Validity of CA certificates, a Go duration. Default 87600h (ten years).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 32))]
    #[x_kube(validation = rules::duration("caValidity", "30m", "876000h"))]
    pub ca_validity: Option<String>,
    /// Directory of the certificates on the machine. Default `/etc/kubernetes/pki`. Immutable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 255))]
    #[x_kube(validation = rules::folder("directory"))]
    pub directory: Option<String>,
    /// Which CA keys the machines have. ClusterCA: the cluster CA's only, which the controller
    /// manager signs kubelet certificates with. All: every CA's, as kubeadm. None: no CA key at all, and
    /// the operator signs kubelet certificates. Default ClusterCA (profile Kubeadm: All). No machine has a
    /// key that is not in the seed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ca_keys_on_nodes: Option<CaKeysOnNodes>,
    /// CAs and keys that you provide, as with SOPS or another controller. Seedbed waits for their Secrets, and never creates
    /// them. Default none: Seedbed uses those that exist before the object does, and creates the others.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 4))]
    pub provided: Option<Vec<ProvidedKey>>,
    /// ControlPlane only: replace CAs and keys while the cluster runs. Default: never.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rotation: Option<super::Rotation>,
    /// ControlPlane only: give CAs whose certificates are older than this time, RFC 3339, a new life of `caValidity`, with the
    /// same keys. `seedbed rotate --extend` sets it to now.
    #[serde(
        default,
        rename = "extendCAsAfter",
        skip_serializing_if = "Option::is_none"
    )]
    #[schemars(schema_with = "super::schema::time")]
    pub extend_cas_after: Option<String>,
}

/// A CA or a key that the user may provide, in a Secret with `tls.crt` and `tls.key`.
#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Eq, Serialize, JsonSchema)]
#[schemars(transform = super::schema::values)]
pub enum ProvidedKey {
    /// Secret `<name>-ca`.
    #[serde(rename = "ClusterCA")]
    ClusterCa,
    /// Secret `<name>-etcd`.
    #[serde(rename = "EtcdCA")]
    EtcdCa,
    /// Secret `<name>-proxy`.
    #[serde(rename = "FrontProxyCA")]
    FrontProxyCa,
    /// Secret `<name>-sa`.
    ServiceAccount,
}

/// Key algorithms (kubeadm `encryptionAlgorithm`).
#[derive(
    Clone, Copy, Debug, Default, Deserialize, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema,
)]
#[schemars(transform = super::schema::values)]
pub enum KeyAlgorithm {
    /// ECDSA on the curve P-256.
    #[default]
    #[serde(rename = "ECDSA-P256")]
    EcdsaP256,
    /// ECDSA on the curve P-384.
    #[serde(rename = "ECDSA-P384")]
    EcdsaP384,
    /// RSA with a modulus of 2048 bits.
    #[serde(rename = "RSA-2048")]
    Rsa2048,
    /// RSA with a modulus of 3072 bits.
    #[serde(rename = "RSA-3072")]
    Rsa3072,
    /// RSA with a modulus of 4096 bits; generating a key takes seconds.
    #[serde(rename = "RSA-4096")]
    Rsa4096,
}

impl KeyAlgorithm {
    /// The name as the API spells it.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::EcdsaP256 => "ECDSA-P256",
            Self::EcdsaP384 => "ECDSA-P384",
            Self::Rsa2048 => "RSA-2048",
            Self::Rsa3072 => "RSA-3072",
            Self::Rsa4096 => "RSA-4096",
        }
    }
}

/// Which CA keys the machines have.
#[derive(Clone, Copy, Debug, Default, Deserialize, PartialEq, Eq, Serialize, JsonSchema)]
#[schemars(transform = super::schema::values)]
pub enum CaKeysOnNodes {
    /// The cluster CA's only: the controller manager signs kubelet certificates with it.
    #[default]
    #[serde(rename = "ClusterCA")]
    ClusterCa,
    /// Every CA's, as kubeadm leaves them.
    All,
    /// No CA keys at all: the operator signs kubelet certificates.
    None,
}

/// When and how a lost etcd member is removed.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq, Serialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct NodeLoss {
    /// How long a member must be unreachable, or unable to start on its data, before it counts as lost. A Go duration of 1m
    /// to 24h. Default 5m.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 32))]
    #[x_kube(validation = rules::duration("timeout", "1m", "24h"))]
    pub timeout: Option<String>,
    /// What to do with a lost member. RemoveMember: remove it if quorum allows, and let a spare replace it.
    /// ReportOnly: only report it in conditions and events. Default RemoveMember.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub action: Option<NodeLossAction>,
}

/// What happens to a lost member.
#[derive(Clone, Copy, Debug, Default, Deserialize, PartialEq, Eq, Serialize, JsonSchema)]
#[schemars(transform = super::schema::values)]
pub enum NodeLossAction {
    /// Remove the member if quorum allows, and let a spare replace it.
    #[default]
    RemoveMember,
    /// Only report the member in conditions and events.
    ReportOnly,
}
