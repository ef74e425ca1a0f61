//! A machine of the inventory, and what a user adds to machines.

use std::collections::BTreeMap;
use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::sync::Arc;

use k8s_openapi::api::core::v1::{EnvVar, Taint};
use zeroize::Zeroizing;

use super::{NodeName, Patch};
use crate::crd::{Arg, HostPathMount};

/// A host (IP address or DNS name) and a port.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HostPort {
    /// IP address without brackets, or DNS name.
    pub host: String,
    /// TCP port.
    pub port: u16,
}

impl fmt::Display for HostPort {
    /// `host:port`, an IPv6 address in brackets.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.host.contains(':') {
            write!(f, "[{}]:{}", self.host, self.port)
        } else {
            write!(f, "{}:{}", self.host, self.port)
        }
    }
}

/// A machine of the inventory.
#[derive(Clone, Debug)]
pub struct Machine {
    /// Name of the machine and of its Node.
    pub name: NodeName,
    /// IP address at which the operator and the other machines reach it.
    pub address: IpAddr,
    /// Rack, zone or host group; `None`: etcd members are not spread by it.
    pub failure_domain: Option<String>,
    /// The operating system's hostname. If it differs from the name, the kubelet gets `--hostname-override`.
    pub hostname: Option<String>,
    /// Socket of the container runtime, `unix:///run/containerd/containerd.sock` by default.
    pub cri_socket: String,
    /// Labels that the user wants on the Node, beside kubeadm's.
    pub labels: BTreeMap<String, String>,
    /// Taints of the Node, inherited or its own.
    pub taints: Vec<Taint>,
    /// Folders of CA certificates on the machine, mounted by the API server and the controller manager.
    pub ca_directories: Vec<String>,
    /// `resolvConf` of this machine's kubelet; `None`: the setting of all kubelets applies.
    pub resolv_conf: Option<String>,
    /// Arguments of this machine's kubelet; they replace shared ones of the same name.
    pub kubelet_extra_args: Vec<Arg>,
    /// Patches of its static pods and its kubelet's configuration: those of all machines, then its own.
    pub patches: Vec<Arc<Patch>>,
    /// Port on which this machine's API server listens.
    pub bind_port: u16,
}

impl Machine {
    /// Where this machine's own API server listens: `address:bindPort`.
    pub fn api_endpoint(&self) -> HostPort {
        HostPort {
            host: self.address.to_string(),
            port: self.bind_port,
        }
    }

    /// The loopback address of the family that the machine's address has.
    pub fn loopback(&self) -> IpAddr {
        match self.address {
            IpAddr::V4(_) => Ipv4Addr::LOCALHOST.into(),
            IpAddr::V6(_) => Ipv6Addr::LOCALHOST.into(),
        }
    }

    /// Peer URL of its etcd member.
    pub fn peer_url(&self) -> String {
        peer_url(&self.address.to_string())
    }

    /// Client URL of its etcd member.
    pub fn client_url(&self) -> String {
        client_url(&self.peer_url())
    }
}

/// Peer URL of the etcd member on the machine with this address: `https://address:2380`.
pub fn peer_url(address: &str) -> String {
    let at = HostPort {
        host: address.to_owned(),
        port: 2380,
    };
    format!("https://{at}")
}

/// Client URL of the member with this peer URL: `https://address:2379`.
pub fn client_url(peer_url: &str) -> String {
    peer_url
        .strip_suffix(":2380")
        .map_or_else(|| peer_url.to_owned(), |host| format!("{host}:2379"))
}

/// Additions to a component.
#[derive(Clone, Debug, Default)]
pub struct Component {
    /// Arguments that replace defaults of the same name or follow them.
    pub extra_args: Vec<Arg>,
    /// Environment variables of the container.
    pub extra_envs: Vec<EnvVar>,
    /// Host paths that the pod mounts; one with the name of a default volume replaces it.
    pub extra_volumes: Vec<HostPathMount>,
}

impl Component {
    /// The additional argument with this name that takes effect: the last one.
    pub fn extra_arg(&self, name: &str) -> Option<&Arg> {
        let mut args = self.extra_args.iter().rev();
        args.find(|arg| arg.name == name)
    }
}

/// Kubelets of the control-plane machines.
#[derive(Clone, Debug, Default)]
pub struct Kubelet {
    /// Fields that replace defaults of `KubeletConfiguration`.
    pub config: BTreeMap<String, serde_json::Value>,
    /// Arguments of every kubelet.
    pub extra_args: Vec<Arg>,
}

/// A user's file with its content. `Debug` does not show the content, which may come from a Secret.
#[derive(Clone)]
pub struct UserFile {
    /// Absolute path on the machine.
    pub path: String,
    /// Permission bits, such as `0o644`.
    pub mode: u32,
    /// `user:group`, by name.
    pub owner: String,
    /// The content itself, not encoded.
    pub content: Zeroizing<Vec<u8>>,
}

impl UserFile {
    /// Path of the script of `machineConfig.installation`. The first boot runs it, and no machine has it as a file.
    pub(crate) const INSTALLATION: &str = "/etc/seedbed/first-boot/install.sh";
    /// Paths of files that follow from other fields of the spec. They travel with the user's files.
    pub(crate) const DERIVED: [&str; 7] = [
        Self::INSTALLATION,
        "/etc/seedbed/virtual-ip.json",
        "/etc/seedbed/forwarder.json",
        "/etc/seedbed/kubelet-binding.json",
        "/etc/seedbed/programs.json",
        "/etc/seedbed/keys.json",
        "/etc/seedbed/fast-failover.json",
    ];

    pub(crate) fn derived(path: &str, content: String) -> Self {
        Self {
            path: path.to_owned(),
            mode: 0o600,
            owner: "root:root".to_owned(),
            content: content.into_bytes().into(),
        }
    }

    pub(crate) fn derived_json(path: &str, content: &impl serde::Serialize) -> Self {
        let text = serde_json::to_string(content).expect("all keys are texts");
        Self::derived(path, text)
    }

    /// Whether it follows from another field than `machineConfig.files`.
    #[doc(hidden)]
    pub fn is_derived(&self) -> bool {
        Self::DERIVED.contains(&self.path.as_str())
    }
}

impl fmt::Debug for UserFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("UserFile")
            .field("path", &self.path)
            .finish_non_exhaustive()
    }
}
