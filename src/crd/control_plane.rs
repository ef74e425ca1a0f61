//! `ControlPlane`: a highly available Kubernetes control plane on machines.

use k8s_openapi::api::core::v1::{EnvVar, Taint};
use kube::{CustomResource, KubeSchema};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{
    Addon, Agent, Arg, Certificates, Component, ControlPlaneStatus, FreeForm, HostPathMount,
    Machine, MachineConfig, NodeKubelet, Patch, Rollout, VirtualIp, rules,
};

/// The control plane of one cluster.
#[derive(Clone, Debug, CustomResource, Deserialize, PartialEq, Serialize, KubeSchema)]
#[kube(
    group = "seedbed.dev",
    version = "v1alpha1",
    kind = "ControlPlane",
    namespaced,
    status = "ControlPlaneStatus",
    shortname = "cp",
    category = "seedbed",
    derive = "PartialEq",
    doc = "A highly available Kubernetes control plane on machines.",
    scale(
        spec_replicas_path = ".spec.replicas",
        status_replicas_path = ".status.replicas",
        label_selector_path = ".status.selector"
    ),
    printcolumn(
        name = "Ready",
        type_ = "string",
        json_path = ".status.conditions[?(@.type==\"Ready\")].status"
    ),
    printcolumn(name = "Version", type_ = "string", json_path = ".status.version"),
    printcolumn(name = "Replicas", type_ = "string", json_path = ".status.readyMachines"),
    printcolumn(name = "Etcd", type_ = "string", json_path = ".status.etcdMembers"),
    printcolumn(
        name = "Certs",
        type_ = "string",
        json_path = ".status.certificates.earliestExpiry",
        description = "When the first certificate expires."
    ),
    printcolumn(name = "Health", type_ = "string", json_path = ".status.health"),
    printcolumn(name = "Reason", type_ = "string", json_path = ".status.findings[0].reason"),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp"),
    printcolumn(
        name = "Endpoint",
        type_ = "string",
        json_path = ".status.endpoint",
        priority = 1
    ),
    printcolumn(
        name = "Paused",
        type_ = "boolean",
        json_path = ".spec.paused",
        priority = 1
    ),
    printcolumn(
        name = "Machine",
        type_ = "string",
        json_path = ".status.findings[0].machine",
        priority = 1
    ),
    printcolumn(
        name = "Message",
        type_ = "string",
        json_path = ".status.conditions[?(@.type==\"Ready\")].message",
        priority = 1
    ),
    validation = rules::name_fits_labels(),
    validation = rules::one_way_cluster_name(),
    validation = rules::kubernetes_version_step()
)]
#[x_kube(
    validation = rules::replicas_within_inventory(),
    validation = rules::endpoint_required(),
    validation = rules::machines_outside_ranges(),
    validation = rules::endpoint_outside_ranges(),
    validation = rules::machines_of_service_family(),
    validation = rules::preset_range_fits(),
    validation = rules::one_way_preset(),
    validation = rules::one_way_pod_ranges(),
    validation = rules::one_way("network.serviceCIDRs", "['10.96.0.0/12']"),
    validation = rules::one_way("network.dnsDomain", "'cluster.local'"),
    validation = rules::one_way("etcd.dataDir", "'/var/lib/etcd'"),
    validation = rules::one_way("etcd.clusterRef.name", "''"),
    validation = rules::one_way_presence("etcd.external"),
    validation = rules::one_way("certificates.keyAlgorithm", "'ECDSA-P256'"),
    validation = rules::one_way("certificates.directory", "'/etc/kubernetes/pki'"),
    validation = rules::hardened_from_the_start(),
    validation = rules::encryption_stays(),
    validation = rules::one_way_etcd_prefix(),
    validation = rules::backup_of_stacked_etcd(),
    validation = rules::preset_agent_keeps_port(),
    validation = rules::agent_or_preset_for_in_place()
)]
// The derived functions are only called by those in `preset.rs`.
#[serde(rename_all = "camelCase", remote = "Self")]
#[schemars(!remote)]
pub struct ControlPlaneSpec {
    /// Defaults for a complete cluster on plain servers, which its NodePools follow. Fields that you set win, and `seedbed render`
    /// shows the result. Chosen at creation; it can only be raised. Default none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub preset: Option<super::Preset>,
    /// Which fields come from the preset.
    #[serde(skip)]
    #[doc(hidden)]
    pub supplied: super::Supplied,
    /// Exact Kubernetes version, such as `v1.37.1`. Any later one is an upgrade, which goes through the minor versions in
    /// between. It can go back to any patch version of its minor.
    #[schemars(length(min = 1, max = 32))]
    #[x_kube(validation = rules::kubernetes_version())]
    pub version: String,
    /// Name of the cluster in kubeconfigs and `--cluster-name`. Default: the object's name. Immutable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 63))]
    #[x_kube(validation = rules::label_value("clusterName"))]
    pub cluster_name: Option<String>,
    /// Address at which clients reach the API: a load balancer, virtual IP or DNS name (kubeadm
    /// `controlPlaneEndpoint`). Optional if the inventory has only one machine.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub endpoint: Option<Endpoint>,
    /// Number of machines that serve: 1, 3, 5 or 7. Required without a preset, whose default is 3.
    #[serde(default = "unset", skip_serializing_if = "is_unset")]
    #[schemars(range(min = 1, max = 7))]
    #[x_kube(validation = rules::odd_count("replicas"))]
    pub replicas: i32,
    /// The inventory. Machines beyond `replicas` are spares.
    #[schemars(length(min = 1, max = 64))]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["name".into()]))]
    #[x_kube(validation = rules::unique_addresses())]
    #[x_kube(validation = rules::machines_keep_bind_port())]
    pub machines: Vec<Machine>,
    /// Address ranges and DNS domain.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub network: Option<Network>,
    /// The etcd cluster to use. Default: stacked etcd on the same machines.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub etcd: Option<EtcdSource>,
    /// kube-apiserver.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub api_server: Option<ApiServer>,
    /// kube-controller-manager.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub controller_manager: Option<Component>,
    /// kube-scheduler.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scheduler: Option<Component>,
    /// Kubelets of the control-plane machines.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kubelet: Option<NodeKubelet>,
    /// kube-proxy.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kube_proxy: Option<KubeProxy>,
    /// CoreDNS.
    #[serde(default, rename = "coreDNS", skip_serializing_if = "Option::is_none")]
    pub core_dns: Option<CoreDns>,
    /// Manifests for the workload cluster, such as its network plugin, applied in order. Their objects are never deleted.
    /// A preset adds `network`, `policies` and `metrics`, unless an entry has that name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 32))]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["name".into()]))]
    pub addons: Option<Vec<Addon>>,
    /// The agent that reports and updates the files of control-plane machines.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub agent: Option<Agent>,
    /// Taints of control-plane Nodes. Absent: `node-role.kubernetes.io/control-plane:NoSchedule`;
    /// `[]`: none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "super::schema::taints")]
    pub taints: Option<Vec<Taint>>,
    /// Whether control-plane Nodes get the label `node.kubernetes.io/exclude-from-external-load-balancers`, with which MetalLB
    /// and clouds send them no traffic. Default true.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub exclude_from_load_balancers: Option<bool>,
    /// Patches, applied in order, before those of each machine.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    pub patches: Option<Vec<Patch>>,
    /// Certificates and keys. To use your own CAs, create the Secrets `<name>-ca`, `<name>-etcd`, `<name>-proxy` and
    /// `<name>-sa`, and list them in `provided`. Further CAs after the first certificate of a `tls.crt` are trusted, too.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub certificates: Option<Certificates>,
    /// Encryption at rest.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub encryption: Option<super::Encryption>,
    /// Kubeadm: every file as kubeadm writes it. Standard: least-privilege files, no profiling, certificates that are
    /// renewed without a restart, and API servers that end without a failed request. Hardened: what the CIS benchmark asks
    /// for, and encrypted Secrets in etcd; cannot be turned on or off later. Default Standard.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub profile: Option<Profile>,
    /// Repository of the images. Default `registry.k8s.io`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 255))]
    #[x_kube(validation = rules::image_repository("imageRepository"))]
    pub image_repository: Option<String>,
    /// kubeadm's own feature gates.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 32))]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["name".into()]))]
    pub feature_gates: Option<Vec<FeatureGate>>,
    /// Files and commands for the machines, and the format of the user data.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub machine_config: Option<MachineConfig>,
    /// How changes reach machines that run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rollout: Option<Rollout>,
    /// Backups of stacked etcd, with the keys that make them usable. Default with agents: hourly, on the machines.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup: Option<super::Backup>,
    /// The end-to-end check of each Node. It runs if the control plane has agents.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pod_check: Option<super::PodCheck>,
    /// Exceptions from what Seedbed closes by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub firewall: Option<super::Firewall>,
    /// Takes the pods of a dead server or worker out of their Services within seconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fast_failover: Option<super::FastFailover>,
    /// Credentials for this cluster that the operator keeps valid in the Secrets of other tools, such as Argo CD.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 8))]
    pub kubeconfigs: Option<Vec<super::Kubeconfig>>,
    /// Checks of arguments, settings and patches that only warn. A refusal names its check, unless that guards quorum,
    /// identity or other tenants. Default none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 32))]
    pub ignore_checks: Option<Vec<super::Check>>,
    /// Pause reconciliation of this object. Everything that exists stays. Default false.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub paused: Option<bool>,
}

/// Not 0, which people do write, and which `resolve` has to name as their mistake.
fn unset() -> i32 {
    i32::MIN + 1
}

pub(super) fn is_unset(replicas: &i32) -> bool {
    *replicas == unset()
}

/// Host and port of an API.
#[derive(Clone, Debug, Deserialize, PartialEq, Eq, Serialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct Endpoint {
    /// IP address or DNS name. If it changes, clients follow once every machine reaches the cluster there.
    #[schemars(length(min = 1, max = 253))]
    #[x_kube(validation = rules::endpoint_host())]
    pub host: String,
    /// Port. Default: the `bindPort` that the machines have in common, 6443 if they say nothing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 65535))]
    pub port: Option<i32>,
    /// `{}`: the machines share `host`, so that no load balancer is needed. Needs agents, and one layer-2 network.
    #[serde(default, rename = "virtualIP", skip_serializing_if = "Option::is_none")]
    pub virtual_ip: Option<VirtualIp>,
    /// `{}`: every machine reaches the API through a forwarder of its own, and `host` is only for people. Needs agents on all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node_local: Option<super::NodeLocal>,
}

/// Address ranges and DNS domain. Immutable.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq, Serialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = rules::ranges_apart(), validation = rules::pods_of_service_families())]
pub struct Network {
    /// Ranges of pod addresses: one, or two of different families (dual stack). Default none.
    #[serde(default, rename = "podCIDRs", skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "super::schema::cidrs")]
    #[x_kube(validation = rules::cidrs("podCIDRs"))]
    #[x_kube(validation = rules::cidr_families("podCIDRs"))]
    #[x_kube(validation = rules::pod_cidr_size())]
    pub pod_cidrs: Option<Vec<String>>,
    /// Ranges of service addresses: one, or two of different families, first the machines'. Default `[10.96.0.0/12]`.
    #[serde(
        default,
        rename = "serviceCIDRs",
        skip_serializing_if = "Option::is_none"
    )]
    #[schemars(schema_with = "super::schema::cidrs")]
    #[x_kube(validation = rules::at_least_one("serviceCIDRs"))]
    #[x_kube(validation = rules::cidrs("serviceCIDRs"))]
    #[x_kube(validation = rules::cidr_families("serviceCIDRs"))]
    #[x_kube(validation = rules::service_cidr_size())]
    pub service_cidrs: Option<Vec<String>>,
    /// Domain of services. Default `cluster.local`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    #[x_kube(validation = rules::dns_name("dnsDomain"))]
    pub dns_domain: Option<String>,
}

impl ControlPlane {
    /// Whether the operator runs in the cluster of this control plane.
    #[doc(hidden)]
    pub fn is_self_hosted(&self) -> bool {
        let status = self.status.as_ref();
        status.is_some_and(|status| status.self_hosted == Some(true))
    }
}

impl ControlPlaneSpec {
    /// `rollout.reboot`.
    pub fn reboot(&self) -> Option<&super::RolloutReboot> {
        self.rollout.as_ref()?.reboot.as_ref()
    }

    /// `rollout.follows`.
    pub fn follows(&self) -> Option<&super::RolloutFollows> {
        self.rollout.as_ref()?.follows.as_ref()
    }

    /// `rollout.waitFor`.
    pub fn wait_for(&self) -> &[super::WaitFor] {
        let rollout = self.rollout.as_ref();
        let entries = rollout.and_then(|rollout| rollout.wait_for.as_deref());
        entries.unwrap_or_default()
    }

    /// `rollout.onDrainTimeout`, or its default.
    pub fn on_drain_timeout(&self) -> super::OnDrainTimeout {
        self.rollout
            .as_ref()
            .and_then(|rollout| rollout.on_drain_timeout)
            .unwrap_or_default()
    }

    /// The entries of `addons` that are not disabled.
    pub fn enabled_addons(&self) -> impl Iterator<Item = &Addon> + Clone {
        let addons = self.addons.iter().flatten();
        addons.filter(|addon| addon.disabled != Some(true))
    }

    /// Whether etcd runs on the control plane's own machines.
    pub fn has_stacked_etcd(&self) -> bool {
        let etcd = self.etcd.as_ref();
        !etcd.is_some_and(|etcd| etcd.cluster_ref.is_some() || etcd.external.is_some())
    }

    /// Whether an agent runs on its machines.
    pub fn has_agent(&self) -> bool {
        self.agent.as_ref().and_then(|agent| agent.enabled) == Some(true)
    }

    /// The backups that are taken of its stacked etcd: `backup`, or the default of a cluster with agents.
    pub fn backups(&self) -> Option<super::Backup> {
        super::Backup::in_force(self.backup.as_ref(), self.has_agent())
            .filter(|_| self.has_stacked_etcd())
    }

    /// Name of the EtcdCluster that holds the state of the ControlPlane `name`: its own, or the one
    /// that it refers to. `None` for an etcd that Seedbed does not manage.
    pub fn etcd_cluster<'a>(&'a self, name: &'a str) -> Option<&'a str> {
        let etcd = self.etcd.as_ref();
        match etcd.and_then(|etcd| etcd.cluster_ref.as_ref()) {
            Some(reference) => Some(&reference.name),
            None if etcd.is_some_and(|etcd| etcd.external.is_some()) => None,
            None => Some(name),
        }
    }

    /// Name of the user's Secret with a client certificate for an etcd that Seedbed does not manage.
    pub fn external_etcd_secret(&self) -> Option<&str> {
        let external = self.etcd.as_ref()?.external.as_ref()?;
        external.secret_name.as_deref()
    }
}

/// kube-apiserver.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Serialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct ApiServer {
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
    /// Additional subject alternative names of the serving certificate: IP addresses, DNS names, wildcards
    /// such as `*.example.net`.
    #[serde(default, rename = "certSANs", skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 512), inner(length(min = 1, max = 253)))]
    #[x_kube(validation = rules::sans("certSANs"))]
    pub cert_sans: Option<Vec<String>>,
}

/// kube-proxy.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Serialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct KubeProxy {
    /// Do not install kube-proxy. Default false.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub disabled: Option<bool>,
    /// Fields of `KubeProxyConfiguration` (kubeproxy.config.k8s.io/v1alpha1) that replace the
    /// defaults. Unknown fields are kept.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "super::schema::free_form_object")]
    pub config: Option<FreeForm>,
}

/// CoreDNS.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq, Serialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct CoreDns {
    /// Do not install CoreDNS. Default false.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub disabled: Option<bool>,
    /// Repository of the image. Default `<spec.imageRepository>/coredns` as kubeadm forms it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 255))]
    #[x_kube(validation = rules::image_repository("imageRepository"))]
    pub image_repository: Option<String>,
    /// Tag of the image. Default: what kubeadm of this version uses.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 200))]
    #[x_kube(validation = rules::image_tag())]
    pub image_tag: Option<String>,
}

/// Which files a machine gets, and how strict they are.
#[derive(Clone, Copy, Debug, Default, Deserialize, PartialEq, Eq, Serialize, JsonSchema)]
#[schemars(transform = super::schema::values)]
pub enum Profile {
    /// Every file as kubeadm writes it.
    Kubeadm,
    /// kubeadm's manifests without profiling, without credentials that no component on the machine uses, and with time
    /// for API servers to end.
    #[default]
    Standard,
    /// `Standard` plus the flags and files that the CIS benchmark asks for.
    Hardened,
}

/// A feature gate of kubeadm.
#[derive(Clone, Debug, Deserialize, PartialEq, Eq, Serialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct FeatureGate {
    /// Name of the gate.
    #[schemars(length(min = 1, max = 63))]
    pub name: String,
    /// On or off.
    pub enabled: bool,
}

// Paths that earlier releases had.
#[doc(hidden)]
pub use super::etcd_source::{EtcdSource, ExternalEtcd};
