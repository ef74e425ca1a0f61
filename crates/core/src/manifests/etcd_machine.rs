//! Every file of a machine that runs only etcd. It follows kubeadm's guide "Set up a High Availability etcd Cluster with
//! kubeadm", where the kubelet runs static pods without an API server.

use super::agent::{self, AgentCredentials};
use super::files::manifest;
use super::kubelet::{self, Host};
use super::os_preparation::{self, DROP_IN_PATH, Prepared, STANDALONE_DROP_IN};
use super::place::PkiFolder;
use super::{ArgOwner, ManifestError, etcd};
use crate::crd::Arg;
use crate::domain::{EtcdCluster, InitialCluster, Machine, Profile};
use crate::machine::{KUBELET_CONFIG, KUBELET_FLAGS, NodeFile};
use crate::pki::state::Signers;
use crate::pki::{Ca, KeyPair, Leaf, MachinePki};
use crate::versions::{self, ArgumentOrder};
use crate::yaml::to_yaml;

/// Where each leaf certificate goes in the certificates directory.
const PLACES: [(Leaf, &str); 3] = [
    (Leaf::EtcdServer, "etcd/server"),
    (Leaf::EtcdPeer, "etcd/peer"),
    (Leaf::EtcdHealthcheckClient, "etcd/healthcheck-client"),
];

const PEER_CERT_ALLOWED: &str = "peer-cert-allowed-";

/// Lets only members connect to the peer port, which bypasses etcd's users and permissions. The CA also signs the client
/// certificates of the API servers that share the cluster. Every peer certificate is for `localhost`, no client
/// certificate is.
fn only_peers() -> Arg {
    Arg {
        name: format!("{PEER_CERT_ALLOWED}hostname"),
        value: "localhost".to_owned(),
    }
}

/// These machines have no Kubernetes version.
fn order() -> ArgumentOrder {
    versions::newest().argument_order
}

/// Every file of `machine`, sorted by path, with kubeadm's modes. It gets only the certificates of the `cas`, whose keys
/// never leave the seed.
pub fn etcd_machine_files(
    cluster: &EtcdCluster,
    machine: &Machine,
    founding: &InitialCluster,
    cas: &Signers,
    leaves: &MachinePki,
) -> Result<Vec<NodeFile>, ManifestError> {
    let missing = |leaf| ManifestError::MissingLeaf {
        machine: machine.name.to_string(),
        leaf,
    };
    let pair = |leaf: Leaf| -> Result<&KeyPair, ManifestError> {
        leaves.get(&leaf).ok_or_else(|| missing(leaf))
    };
    let folder = PkiFolder(&cluster.certificates_dir);
    let ca = cas.get(&Ca::Etcd).ok_or(ManifestError::MissingEtcdCa)?;
    let mut files = vec![folder.file("etcd/ca.crt", 0o644, &ca.certificate_pem)];
    for (leaf, place) in PLACES {
        files.extend(folder.pair(place, pair(leaf)?));
    }
    if let Some(agent) = &cluster.agent {
        let ca = cas.get(&Ca::EtcdAgent);
        let ca = ca.ok_or_else(|| missing(Leaf::Agent))?;
        let credentials = AgentCredentials {
            ca_pem: &ca.certificate_pem,
            own: pair(Leaf::Agent)?,
        };
        let (name, address) = (&machine.name, machine.address);
        let folder = &cluster.certificates_dir;
        let agent = agent::files(agent, name, address, folder, credentials, None)?;
        files.extend(agent);
    }
    files.push(etcd_machine_manifest(cluster, machine, founding)?);
    kubelet_files(cluster, machine.into(), &mut files)?;
    files.sort_by(|a, b| a.path.cmp(&b.path));
    Ok(files)
}

/// Checks the patches of a spare as [`etcd_machine_files`] would. A spare has no certificates until it replaces a machine.
pub fn check_etcd_patches(cluster: &EtcdCluster, machine: &Machine) -> Result<(), ManifestError> {
    etcd_machine_manifest(cluster, machine, &InitialCluster::alone(machine))?;
    kubelet_files(cluster, machine.into(), &mut Vec::new())
}

fn etcd_machine_manifest(
    cluster: &EtcdCluster,
    machine: &Machine,
    founding: &InitialCluster,
) -> Result<NodeFile, ManifestError> {
    let mut members = cluster.members.clone();
    if !members
        .extra_args
        .iter()
        .any(|arg| arg.name.starts_with(PEER_CERT_ALLOWED))
    {
        members.extra_args.push(only_peers());
    }
    let folder = &cluster.certificates_dir;
    // An EtcdCluster has no profile: this is the one that ControlPlanes have by default.
    let profile = Profile::Standard;
    let pod = etcd::pod(&members, folder, machine, founding, order(), profile)?;
    manifest(
        &pod,
        ArgOwner::Etcd,
        etcd::minor(&members),
        None,
        machine,
        profile,
    )
}

fn kubelet_files(
    cluster: &EtcdCluster,
    host: Host<'_>,
    files: &mut Vec<NodeFile>,
) -> Result<(), ManifestError> {
    let mut add = |path: &str, text: &str| files.push(NodeFile::new(path, 0o644, text));
    let config = kubelet::standalone_configuration(cluster, host)?;
    add(KUBELET_CONFIG, &to_yaml(&config)?);
    let shared = &cluster.kubelet.extra_args;
    add(
        KUBELET_FLAGS,
        &kubelet::flags_file(shared, Vec::new(), host, order()),
    );
    add(DROP_IN_PATH, STANDALONE_DROP_IN);
    if cluster.os_preparation {
        let prepared = Prepared {
            cri_socket: host.cri_socket,
            pause_image: cluster.pause_image.clone(),
            systemd_cgroups: config["cgroupDriver"] == "systemd",
            forward_ipv6: false,
            kernel_as_kubelet: kubelet::protects_kernel(
                &config["protectKernelDefaults"],
                shared,
                host,
            ),
        };
        for (path, text) in os_preparation::files(&prepared) {
            add(path, &text);
        }
    }
    Ok(())
}
