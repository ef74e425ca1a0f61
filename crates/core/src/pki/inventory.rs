//! Which certificates must exist, and what each one contains.
//!
//! Sources: kubeadm's `cmd/kubeadm/app/phases/certs/certlist.go` (subjects, signers, usages),
//! `util/pkiutil/pki_helpers.go` (alternative names), `phases/kubeconfig` (identities).

mod agent;
mod clients;

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

pub use self::agent::{agent_name, of_node_pool};
pub use self::clients::{OperatorIdentity, cluster_admin, kubelet_client, operator_client};
use super::{Ca, Leaf};
use crate::domain::{
    Cidr, ControlPlane, Etcd, EtcdCluster, EtcdCredentials, EtcdMembers, Keyspace, Machine,
    NodeName, Profile,
};
use crate::versions::{self, UnsupportedVersion};

/// Group that ClusterRoleBinding `kubeadm:cluster-admins` makes cluster administrators.
const CLUSTER_ADMINS: &str = "kubeadm:cluster-admins";
/// Group that passes every authorization check, with or without RBAC objects.
const SYSTEM_MASTERS: &str = "system:masters";

/// Content of a leaf certificate. Two equal specs need only one certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CertSpec {
    /// The CA that has to sign it.
    pub signer: Ca,
    /// Subject: who the holder is.
    pub subject: Subject,
    /// Without duplicates, sorted.
    pub dns_names: Vec<String>,
    /// Without duplicates, in kubeadm's order.
    pub ip_addresses: Vec<IpAddr>,
    /// Extended key usages, in kubeadm's order.
    pub usages: Vec<Usage>,
}

/// Subject of a certificate: the user name and the group for Kubernetes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Subject {
    /// `CN`: the user's name.
    pub common_name: String,
    /// `O`: the user's group, if any.
    pub organization: Option<String>,
}

/// Extended key usage.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Usage {
    /// `serverAuth`: the holder serves TLS.
    ServerAuth,
    /// `clientAuth`: the holder is a TLS client.
    ClientAuth,
}

impl Usage {
    /// The usage as OpenSSL spells it.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::ServerAuth => "serverAuth",
            Self::ClientAuth => "clientAuth",
        }
    }
}

/// Why the content of a certificate cannot be determined.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InventoryError {
    /// The first service range has no address for the `kubernetes` Service, which gets the first one.
    #[error(
        "spec.network.serviceCIDRs: the first range has no address for the API server's Service; \
         give one of at least two addresses, such as 10.96.0.0/12"
    )]
    NoServiceAddress,
    /// This release of Seedbed does not know the Kubernetes version.
    #[error(transparent)]
    Version(#[from] UnsupportedVersion),
}

/// All certificates and keys that one object needs.
#[derive(Clone, Debug, Default)]
pub struct Inventory {
    /// Its own CAs.
    pub cas: Vec<Ca>,
    /// A CA that belongs to another object.
    pub borrowed: Option<Ca>,
    /// Whether the object needs keys for service-account tokens.
    pub service_account: bool,
    /// Whether the API servers encrypt data in etcd.
    pub encryption: bool,
    /// Whether the object needs the administrators' kubeconfig.
    pub cluster_admin: bool,
    /// The leaves of each machine.
    pub machines: Vec<(NodeName, BTreeMap<Leaf, CertSpec>)>,
    /// What is needed in addition if the key of a CA is elsewhere; `None` if all CAs must have their keys.
    pub external: Option<External>,
}

/// Certificates that are requested ahead if the key of a CA is elsewhere, because nobody can sign them at once.
#[derive(Clone, Debug)]
pub struct External {
    /// Client certificates of the operator and the administrators, which stay in the seed.
    pub clients: BTreeMap<Leaf, CertSpec>,
    /// The leaves of each spare.
    pub spares: Vec<(NodeName, BTreeMap<Leaf, CertSpec>)>,
}

/// What a control plane needs.
pub fn of_control_plane(control_plane: &ControlPlane) -> Result<Inventory, InventoryError> {
    let (etcd, borrowed) = match &control_plane.etcd {
        Etcd::Stacked(_) => (Some(Ca::Etcd), None),
        Etcd::External(external) => match external.credentials {
            EtcdCredentials::Issued { .. } => (None, Some(Ca::Etcd)),
            EtcdCredentials::Given(_) => (None, None),
        },
    };
    let own = |ca: &Ca| match ca {
        Ca::Etcd => etcd.is_some(),
        Ca::Agent => control_plane.agent.is_some(),
        Ca::Cluster | Ca::FrontProxy => true,
        Ca::EtcdAgent => false,
    };
    let leaves = |machines: &[Machine]| -> Result<Vec<_>, InventoryError> {
        let leaves = |machine: &Machine| {
            let leaves = machine_leaves(control_plane, machine)?;
            Ok::<_, InventoryError>((machine.name.clone(), leaves))
        };
        machines.iter().map(leaves).collect()
    };
    Ok(Inventory {
        cas: Ca::ALL.into_iter().filter(own).collect(),
        borrowed,
        service_account: true,
        encryption: crate::manifests::api_server_files::encrypts(control_plane),
        cluster_admin: true,
        machines: leaves(&control_plane.machines)?,
        external: Some(External {
            clients: clients::in_the_seed(control_plane),
            spares: leaves(&control_plane.spares)?,
        }),
    })
}

/// What an EtcdCluster on machines of its own needs.
pub fn of_etcd_cluster(cluster: &EtcdCluster) -> Inventory {
    let leaves = |machine: &Machine| (machine.name.clone(), etcd_machine_leaves(cluster, machine));
    let agents = cluster.agent.is_some().then_some(Ca::EtcdAgent);
    Inventory {
        cas: [Ca::Etcd].into_iter().chain(agents).collect(),
        machines: cluster.machines.iter().map(leaves).collect(),
        ..Inventory::default()
    }
}

/// The leaves of a machine that runs only etcd, as in kubeadm's guide to external etcd, and its agent's.
pub fn etcd_machine_leaves(cluster: &EtcdCluster, machine: &Machine) -> BTreeMap<Leaf, CertSpec> {
    let members = &cluster.members;
    let server = etcd_member(machine, &members.server_cert_sans);
    let peer = etcd_member(machine, &members.peer_cert_sans);
    let mut leaves = BTreeMap::from([
        (Leaf::EtcdServer, server),
        (Leaf::EtcdPeer, peer),
        (Leaf::EtcdHealthcheckClient, healthcheck_client()),
    ]);
    if cluster.agent.is_some() {
        leaves.insert(Leaf::Agent, agent::server(machine, Ca::EtcdAgent));
    }
    leaves
}

/// The leaves that a machine of a control plane must have.
pub fn machine_leaves(
    control_plane: &ControlPlane,
    machine: &Machine,
) -> Result<BTreeMap<Leaf, CertSpec>, InventoryError> {
    let first = control_plane.machines.first().map(|first| &first.name);
    let first = control_plane.initial_machine.as_ref().or(first);
    let is_first = first == Some(&machine.name);
    Leaf::ALL
        .into_iter()
        .filter(|leaf| has_leaf(control_plane, is_first, *leaf))
        .map(|leaf| Ok((leaf, leaf_spec(control_plane, machine, leaf)?)))
        .collect()
}

/// Whether a machine has a leaf. Profile `Standard` omits those that no component on the machine
/// uses: etcd's probes need no client certificate, and administrators have Secret
/// `<name>-kubeconfig`. kubeadm writes `super-admin.conf` only on the machine of `init`, and no
/// certificates for an external etcd. Seedbed issues a client certificate if that is an EtcdCluster.
fn has_leaf(control_plane: &ControlPlane, is_first_machine: bool, leaf: Leaf) -> bool {
    let like_kubeadm = control_plane.profile == Profile::Kubeadm;
    let (stacked, issued) = match &control_plane.etcd {
        Etcd::Stacked(_) => (true, true),
        Etcd::External(external) => {
            let issued = matches!(external.credentials, EtcdCredentials::Issued { .. });
            (false, issued)
        }
    };
    match leaf {
        Leaf::EtcdServer | Leaf::EtcdPeer => stacked,
        Leaf::EtcdHealthcheckClient => stacked && like_kubeadm,
        Leaf::ApiServerEtcdClient => issued,
        Leaf::AdminKubeconfig => like_kubeadm,
        Leaf::SuperAdminKubeconfig => like_kubeadm && is_first_machine,
        Leaf::KubeletServer => control_plane.issues_kubelet_certificates(),
        Leaf::Agent => control_plane.agent.is_some(),
        _ => true,
    }
}

/// Content of one leaf of a machine.
pub fn leaf_spec(
    control_plane: &ControlPlane,
    machine: &Machine,
    leaf: Leaf,
) -> Result<CertSpec, InventoryError> {
    let sans = |of: fn(&EtcdMembers) -> &Vec<String>| {
        let members = control_plane.etcd.stacked();
        members.map_or(&[][..], |members| of(members))
    };
    Ok(match leaf {
        Leaf::ApiServer => api_server(control_plane, machine)?,
        Leaf::ApiServerKubeletClient => client(
            Ca::Cluster,
            "kube-apiserver-kubelet-client",
            versions::release(control_plane.version)?.kubelet_client_group,
        ),
        Leaf::ApiServerEtcdClient => client(Ca::Etcd, &etcd_user(&control_plane.etcd), None),
        Leaf::FrontProxyClient => client(Ca::FrontProxy, "front-proxy-client", None),
        Leaf::EtcdServer => etcd_member(machine, sans(|members| &members.server_cert_sans)),
        Leaf::EtcdPeer => etcd_member(machine, sans(|members| &members.peer_cert_sans)),
        Leaf::EtcdHealthcheckClient => healthcheck_client(),
        Leaf::AdminKubeconfig => cluster_admin(),
        Leaf::SuperAdminKubeconfig => {
            client(Ca::Cluster, "kubernetes-super-admin", Some(SYSTEM_MASTERS))
        }
        Leaf::ControllerManagerKubeconfig => {
            client(Ca::Cluster, "system:kube-controller-manager", None)
        }
        Leaf::SchedulerKubeconfig => client(Ca::Cluster, "system:kube-scheduler", None),
        Leaf::KubeletKubeconfig => kubelet_client(&machine.name),
        Leaf::KubeletServer => kubelet_server(machine),
        Leaf::Agent => agent::server(machine, Ca::Agent),
    })
}

/// The API servers' etcd user. Control planes that share an etcd have one each.
fn etcd_user(etcd: &Etcd) -> String {
    let keyspace = etcd.keyspace().cloned();
    keyspace.unwrap_or_else(Keyspace::without_prefix).user
}

fn healthcheck_client() -> CertSpec {
    client(Ca::Etcd, "kube-etcd-healthcheck-client", None)
}

fn client(signer: Ca, common_name: &str, organization: Option<&str>) -> CertSpec {
    CertSpec {
        signer,
        subject: Subject {
            common_name: common_name.to_owned(),
            organization: organization.map(str::to_owned),
        },
        dns_names: Vec::new(),
        ip_addresses: Vec::new(),
        usages: vec![Usage::ClientAuth],
    }
}

fn api_server(control_plane: &ControlPlane, machine: &Machine) -> Result<CertSpec, InventoryError> {
    let mut names = AltNames::default();
    names.add_dns(machine.name.as_str());
    names.add_dns("kubernetes");
    names.add_dns("kubernetes.default");
    names.add_dns("kubernetes.default.svc");
    names.add_dns(&format!(
        "kubernetes.default.svc.{}",
        control_plane.dns_domain
    ));
    let service_address = control_plane
        .service_cidrs
        .first()
        .and_then(|cidr: &Cidr| cidr.nth_address(1))
        .ok_or(InventoryError::NoServiceAddress)?;
    names.add_ip(service_address);
    names.add_ip(machine.address);
    if let Some(endpoint) = &control_plane.endpoint {
        names.add(&endpoint.host);
    }
    for name in &control_plane.api_server.cert_sans {
        // kubeadm lower-cases only these names.
        names.add(&name.to_ascii_lowercase());
    }
    Ok(CertSpec {
        signer: Ca::Cluster,
        subject: Subject {
            common_name: "kube-apiserver".to_owned(),
            organization: None,
        },
        dns_names: names.dns.into_iter().collect(),
        ip_addresses: names.ips,
        usages: vec![Usage::ServerAuth],
    })
}

/// A certificate as the signer `kubernetes.io/kubelet-serving` issues it. API servers dial the
/// first address that the Node reports, which `--node-ip` sets.
fn kubelet_server(machine: &Machine) -> CertSpec {
    let node = machine.name.as_str();
    let mut names = AltNames::default();
    names.add_dns(node);
    names.add_dns(machine.hostname.as_deref().unwrap_or(node));
    names.add_ip(machine.address);
    let args = machine.kubelet_extra_args.iter();
    let given = args.filter(|arg| arg.name == "node-ip");
    let given = given.flat_map(|arg| arg.value.split(','));
    for address in given.filter_map(|address| address.trim().parse::<IpAddr>().ok()) {
        if !address.is_unspecified() {
            names.add_ip(address);
        }
    }
    CertSpec {
        signer: Ca::Cluster,
        subject: Subject {
            common_name: format!("system:node:{node}"),
            organization: Some("system:nodes".to_owned()),
        },
        dns_names: names.dns.into_iter().collect(),
        ip_addresses: names.ips,
        usages: vec![Usage::ServerAuth],
    }
}

/// `etcd/server` and `etcd/peer` differ only in the names that users add. Both are client certificates as
/// well: members dial each other, and etcd's gateway dials its own member with the server certificate.
fn etcd_member(machine: &Machine, additions: &[String]) -> CertSpec {
    let mut names = AltNames::default();
    names.add_dns(machine.name.as_str());
    names.add_dns("localhost");
    names.add_ip(machine.address);
    names.add_ip(Ipv4Addr::LOCALHOST.into());
    names.add_ip(Ipv6Addr::LOCALHOST.into());
    for name in additions {
        names.add(name);
    }
    CertSpec {
        signer: Ca::Etcd,
        subject: Subject {
            common_name: machine.name.to_string(),
            organization: None,
        },
        dns_names: names.dns.into_iter().collect(),
        ip_addresses: names.ips,
        usages: vec![Usage::ServerAuth, Usage::ClientAuth],
    }
}

/// Alternative names as kubeadm's `RemoveDuplicateAltNames` leaves them: DNS names sorted, IP
/// addresses in the order in which they were added.
#[derive(Default)]
struct AltNames {
    dns: BTreeSet<String>,
    ips: Vec<IpAddr>,
}

impl AltNames {
    /// Adds an IP address as such, and everything else as a DNS name.
    fn add(&mut self, name: &str) {
        match name.parse() {
            Ok(ip) => self.add_ip(ip),
            Err(_) => self.add_dns(name),
        }
    }

    fn add_dns(&mut self, name: &str) {
        self.dns.insert(name.to_owned());
    }

    fn add_ip(&mut self, ip: IpAddr) {
        // Go does not distinguish an IPv4-mapped IPv6 address from the IPv4 address.
        let ip = ip.to_canonical();
        if !self.ips.contains(&ip) {
            self.ips.push(ip);
        }
    }
}

#[cfg(test)]
mod tests;
