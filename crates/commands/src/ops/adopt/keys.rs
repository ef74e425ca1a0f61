//! The keys and certificates of a kubeadm cluster, as the data of the seed's Secrets. They never touch this computer's disk.

use std::collections::BTreeMap;
use std::convert::Infallible;

use jiff::Timestamp;
use k8s_openapi::ByteString;
use seedbed_core::domain::{ControlPlane, InitialCluster, Machine, NodeName};
use seedbed_core::objects::secrets::kubeconfig_data;
use seedbed_core::pki::inventory::{machine_leaves, of_control_plane};
use seedbed_core::pki::issue::carry_out;
use seedbed_core::pki::plan::plan_for;
use seedbed_core::pki::secret_names::{
    CERTIFICATE, PRIVATE_KEY, PkiSecret, leaf_certificate, leaf_key,
};
use seedbed_core::pki::state::{PkiState, SecretData, Secrets, Signers, merge};
use seedbed_core::pki::{Ca, CertSpec, ClusterPki, Leaf, MachinePki};
use serde_json::Value;

use super::Result;
use super::found::Found;
use super::meaning::document;
use crate::ops::machines::Credentials;

/// One for the agents' CA, one for leaves, and one that finds nothing left to do.
const BATCHES: usize = 3;

/// Each CA, and what its files are called.
pub(super) const AUTHORITIES: [(Ca, &str); 3] = [
    (Ca::Cluster, "ca"),
    (Ca::FrontProxy, "front-proxy-ca"),
    (Ca::Etcd, "etcd/ca"),
];

#[derive(Clone, Default)]
pub(super) struct Keys(pub BTreeMap<PkiSecret, SecretData>);

/// The files in which kubeadm has a leaf: its certificate and its key, or twice a kubeconfig.
pub(super) fn places(leaf: Leaf, certificates_dir: &str) -> [String; 2] {
    match leaf {
        Leaf::AdminKubeconfig
        | Leaf::SuperAdminKubeconfig
        | Leaf::ControllerManagerKubeconfig
        | Leaf::SchedulerKubeconfig
        | Leaf::KubeletKubeconfig => {
            [(); 2].map(|()| format!("/etc/kubernetes/{}.conf", leaf.name()))
        }
        _ => {
            let name = leaf.name();
            let name = name
                .strip_prefix("etcd-")
                .map_or_else(|| name.to_owned(), |it| format!("etcd/{it}"));
            ["crt", "key"].map(|end| format!("{certificates_dir}/{name}.{end}"))
        }
    }
}

/// The certificate and the key in a kubeconfig.
pub(super) fn embedded(kubeconfig: &[u8]) -> Option<[ByteString; 2]> {
    let kubeconfig = document(kubeconfig);
    let data =
        |field: &str| serde_json::from_value(kubeconfig["users"][0]["user"][field].clone()).ok();
    Some([data("client-certificate-data")?, data("client-key-data")?])
}

/// The URL in a kubeconfig.
pub(super) fn server(kubeconfig: &[u8]) -> Value {
    document(kubeconfig)["clusters"][0]["cluster"]["server"].clone()
}

/// The certificate and the key of a leaf, if the machine has it.
pub(super) fn pair(found: &Found, leaf: Leaf, certificates_dir: &str) -> Option<[ByteString; 2]> {
    let [certificate, key] = places(leaf, certificates_dir);
    let file = |path| Some(ByteString(found.files.get(path)?.content.to_vec()));
    match certificate == key {
        true => embedded(found.content(&key)),
        false => Some([file(&certificate)?, file(&key)?]),
    }
}

impl Keys {
    /// What the machines have. The first one gives what all share.
    pub(super) fn of(control_plane: &ControlPlane, machines: &[Found]) -> Result<Self> {
        let (mut keys, folder) = (Self::default(), &control_plane.certificates_dir);
        for machine in &control_plane.machines {
            let Some(found) = machines.iter().find(|it| it.name == machine.name.as_str()) else {
                continue;
            };
            let mut shared = |secret, public: &str, private: &str| {
                let file =
                    |name: &str| ByteString(found.content(&format!("{folder}/{name}")).to_vec());
                let data = [(CERTIFICATE, public), (PRIVATE_KEY, private)];
                let data = data.map(|(key, name)| (key.to_owned(), file(name)));
                keys.0.entry(secret).or_insert(data.into());
            };
            shared(PkiSecret::ServiceAccount, "sa.pub", "sa.key");
            for (ca, name) in AUTHORITIES {
                if ca != Ca::Etcd || control_plane.etcd.stacked().is_some() {
                    shared(
                        PkiSecret::Ca(ca),
                        &format!("{name}.crt"),
                        &format!("{name}.key"),
                    );
                }
            }
            let mut data = SecretData::new();
            // A kubelet renews its certificate by itself.
            let leaves = machine_leaves(control_plane, machine)?.into_keys();
            for leaf in leaves.filter(|leaf| *leaf != Leaf::KubeletKubeconfig) {
                let names = [leaf_certificate(leaf), leaf_key(leaf)];
                data.extend(
                    names
                        .into_iter()
                        .zip(pair(found, leaf, folder).into_iter().flatten()),
                );
            }
            keys.0
                .insert(PkiSecret::Machine(machine.name.clone()), data);
        }
        Ok(keys)
    }

    pub(super) fn state(&self, control_plane: &ControlPlane) -> PkiState {
        let name = &control_plane.name;
        let read = |wanted: &str| {
            let found = self
                .0
                .iter()
                .find(|(secret, _)| secret.name(name) == wanted);
            Ok::<_, Infallible>(found.map(|(_, data)| data.clone()))
        };
        let Ok(secrets) = Secrets::of_control_plane(control_plane, read);
        PkiState::read(name, &secrets)
    }

    /// Issues what kubeadm does not have, what has expired, and what the operator would not keep.
    pub(super) fn complete(&mut self, control_plane: &ControlPlane, now: Timestamp) -> Result<()> {
        for _ in 0..BATCHES {
            let state = self.state(control_plane);
            let plan = plan_for(of_control_plane(control_plane)?, &state, true, now);
            if let Some(problem) = plan.problems.first() {
                let place = &control_plane.certificates_dir;
                return Err(format!(
                    "what the machines have in {place} cannot be used as {problem}"
                )
                .into());
            }
            for (secret, steps) in plan.next() {
                let signers = state.signers();
                let issued = carry_out(&steps, &signers, control_plane.into(), now)?;
                let data = match issued.cluster_admin.as_ref().zip(signers.get(&Ca::Cluster)) {
                    Some((client, ca)) => {
                        kubeconfig_data(control_plane, &ca.certificate_pem, client)?
                    }
                    None => issued.data(&secret),
                };
                let stored = self.0.entry(secret.clone()).or_default();
                merge(&secret, stored, data.unwrap_or_default());
            }
        }
        Ok(())
    }
}

/// What machines are rendered from.
#[derive(Clone, Copy)]
pub(super) struct Given<'a>(pub &'a PkiState, pub &'a InitialCluster);

impl Credentials for Given<'_> {
    fn founding(&self, _: &Machine) -> InitialCluster {
        self.1.clone()
    }

    fn cluster(&self) -> Option<ClusterPki> {
        self.0.cluster()
    }

    fn etcd_cas(&self) -> Signers {
        self.0.signers()
    }

    fn leaves(&self, machine: &NodeName, wanted: &BTreeMap<Leaf, CertSpec>) -> Option<MachinePki> {
        self.0.machine(machine, wanted.keys())
    }
}
