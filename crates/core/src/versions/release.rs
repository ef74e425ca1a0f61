//! What can differ between releases of Kubernetes.

use super::fixed_etcd;

/// What kubeadm of one release writes differently from others.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Release {
    /// Tag of the etcd image: an etcd version and the image's own revision, `3.7.0-0`
    /// (kubeadm `DefaultEtcdVersion`).
    pub etcd_tag: &'static str,
    /// Tag of the CoreDNS image (kubeadm `CoreDNSVersion`).
    pub core_dns_tag: &'static str,
    /// Tag of the pause image (kubeadm `PauseVersion`).
    pub pause_tag: &'static str,
    /// Passes the pause image to the kubelet as `--pod-infra-container-image`. Later kubelets do not know the flag and would
    /// not start.
    pub pause_flag: bool,
    /// Where the user's arguments go in a command line.
    pub argument_order: ArgumentOrder,
    /// Folder of FlexVolume drivers that the controller manager mounts, if it does.
    pub flex_volumes: Option<&'static str>,
    /// Group in the API server's client certificate for kubelets (`apiserver-kubelet-client`). `None`: the
    /// ClusterRoleBinding `kubeadm:apiserver-kubelet-client` grants its rights instead.
    pub kubelet_client_group: Option<&'static str>,
    /// `etcd.external.httpEndpoints` is a field of `ClusterConfiguration`.
    pub etcd_http_endpoints: bool,
    /// Default of `KubeProxyConfiguration.mode`.
    pub kube_proxy_mode: &'static str,
}

/// Order of a component's arguments (kubeadm `ArgumentsToCommand`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ArgumentOrder {
    /// All together, sorted by name and value.
    Sorted,
    /// The defaults, sorted by name and value, then the user's in their own order: the first `--service-account-issuer`
    /// signs tokens (kubernetes/kubernetes#135400).
    DefaultsFirst,
}

/// A minor release, with the patch releases that changed something.
pub(super) struct Minor {
    pub minor: u32,
    /// The newest patch release that this table is known to hold for. The tests run a kubeadm of each minor.
    pub newest_patch: u32,
    /// Resources that API servers of the minor release before may serve, and those of this one do not: plural name, version and
    /// group of each.
    pub dropped_resources: &'static [[&'static str; 3]],
    /// Each [`Release`] with the first patch release that it applies to, ascending. The first is 0.
    pub patches: &'static [(u32, Release)],
}

impl Release {
    /// Tag of the etcd image that members get: kubeadm's, or a later patch release if that has known flaws.
    pub fn default_etcd_tag(&self) -> &'static str {
        fixed_etcd(self.etcd_tag).unwrap_or(self.etcd_tag)
    }

    /// The etcd version without the image's revision: `3.7.0`.
    pub fn etcd_version(&self) -> &'static str {
        self.etcd_tag
            .split_once('-')
            .map_or(self.etcd_tag, |(version, _)| version)
    }
}
