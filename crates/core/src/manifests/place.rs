//! Where each leaf certificate of a machine goes.

use super::kubelet::SERVING_CERTIFICATE;
use crate::domain::{ControlPlane, Profile};
use crate::machine::{COMPONENT_KUBECONFIGS, NodeFile, STATIC_PODS};
use crate::pki::{Authority, KeyPair, Leaf};

/// The etcd client certificate for `etcdctl` and kubeadm.
pub(super) const HEALTHCHECK_CLIENT: &str = "etcd/healthcheck-client";

/// kubeadm's feature gate that connects a control plane's kubelets to the API server on their own machine.
pub(crate) const LOCAL_MODE: &str = "ControlPlaneKubeletLocalMode";

const SCHEDULER: &str = "scheduler";

/// Where a leaf certificate goes. Kubeconfigs are named without `.conf`.
pub(super) enum Place {
    /// Certificate and key files with this name, in the certificates directory.
    Pair(&'static str),
    /// In a kubeconfig for the machine's own API server.
    LocalKubeconfig(&'static str),
    /// In a kubeconfig for the control plane's endpoint.
    EndpointKubeconfig(&'static str),
    /// In the [`component_folder`], to which the [`mounted_kubeconfig`] with this name refers. It is for the machine's own API
    /// server.
    Component(&'static str),
    /// In the kubelet's kubeconfig, or in a file to which that refers. It is for the machine's own API server if `is_local`,
    /// otherwise for the control plane's endpoint.
    Kubelet { is_local: bool },
    /// In the agent's own folder, with its other files.
    Agent,
}

pub(super) fn place(leaf: Leaf, control_plane: &ControlPlane) -> Place {
    // Components reload certificates from files, but read embedded ones only at startup.
    let component: fn(&'static str) -> Place = match control_plane.profile {
        Profile::Kubeadm => Place::LocalKubeconfig,
        Profile::Standard | Profile::Hardened => Place::Component,
    };
    match leaf {
        Leaf::ApiServer => Place::Pair("apiserver"),
        Leaf::ApiServerKubeletClient => Place::Pair("apiserver-kubelet-client"),
        Leaf::ApiServerEtcdClient => Place::Pair("apiserver-etcd-client"),
        Leaf::FrontProxyClient => Place::Pair("front-proxy-client"),
        Leaf::EtcdServer => Place::Pair("etcd/server"),
        Leaf::EtcdPeer => Place::Pair("etcd/peer"),
        Leaf::EtcdHealthcheckClient => Place::Pair(HEALTHCHECK_CLIENT),
        Leaf::AdminKubeconfig => Place::EndpointKubeconfig("admin"),
        Leaf::SuperAdminKubeconfig => Place::EndpointKubeconfig("super-admin"),
        Leaf::ControllerManagerKubeconfig => component("controller-manager"),
        Leaf::SchedulerKubeconfig => component(SCHEDULER),
        Leaf::KubeletKubeconfig => Place::Kubelet {
            is_local: !control_plane.is_gate_off(LOCAL_MODE),
        },
        Leaf::KubeletServer => Place::Pair(SERVING_CERTIFICATE),
        Leaf::Agent => Place::Agent,
    }
}

/// Where kubeadm has the kubeconfig with this name.
pub(super) fn kubeadm_kubeconfig(name: &str) -> String {
    format!("/etc/kubernetes/{name}.conf")
}

/// The kubeconfig on the machine that a component's pod mounts, unless the user's volumes or patches replace that.
pub(super) fn mounted_kubeconfig(component: &str, profile: Profile) -> String {
    match profile {
        Profile::Kubeadm => kubeadm_kubeconfig(component),
        Profile::Standard | Profile::Hardened => {
            format!("{COMPONENT_KUBECONFIGS}/{component}.conf")
        }
    }
}

/// Whether the manifest of a component among `files` names this path.
pub(super) fn mounts(files: &[NodeFile], component: &str, path: &str) -> bool {
    let manifest = format!("{STATIC_PODS}/kube-{component}.yaml");
    let manifest = files.iter().find(|file| file.path == manifest);
    manifest.is_some_and(|file| memchr::memmem::find(&file.content, path.as_bytes()).is_some())
}

/// The folder that contains only the certificates and the key of a component's kubeconfig.
pub(super) fn component_folder(certificates_dir: &str, component: &str) -> String {
    format!("{certificates_dir}/{component}")
}

/// The folder with the certificates and the key of the scheduler's kubeconfig. Its pod sees no other certificates.
pub fn scheduler_folder(certificates_dir: &str) -> String {
    component_folder(certificates_dir, SCHEDULER)
}

/// The folder of certificates on the node.
pub(super) struct PkiFolder<'a>(pub &'a str);

impl PkiFolder<'_> {
    /// The certificate of a CA, and `with_key` its key, if that is in the seed.
    pub(super) fn authority(&self, name: &str, ca: &Authority, with_key: bool) -> Vec<NodeFile> {
        let mut files = vec![self.file(&format!("{name}.crt"), 0o644, &ca.certificate_pem)];
        if let Some(key) = ca.key_pem.as_ref().filter(|_| with_key) {
            files.push(self.file(&format!("{name}.key"), 0o600, key));
        }
        files
    }

    /// A leaf certificate and its key.
    pub(super) fn pair(&self, name: &str, pair: &KeyPair) -> [NodeFile; 2] {
        [
            self.file(&format!("{name}.crt"), 0o644, &pair.certificate_pem),
            self.file(&format!("{name}.key"), 0o600, &pair.key_pem),
        ]
    }

    pub(super) fn file(&self, name: &str, mode: u32, content: &str) -> NodeFile {
        NodeFile::new(format!("{}/{name}", self.0), mode, content)
    }
}
