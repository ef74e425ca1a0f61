//! Certificates and keys in a folder, laid out like the Secrets of the seed.

use std::collections::BTreeMap;
use std::error::Error;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use jiff::Timestamp;
use k8s_openapi::ByteString;
use seedbed_core::conditions::ca_ends_first;
use seedbed_core::crd;
use seedbed_core::domain::{
    ControlPlane, InitialCluster, InitialClusterState, Machine, Member, NodeName,
};
use seedbed_core::manifests::ManifestError;
use seedbed_core::objects::names;
use seedbed_core::objects::secrets::kubeconfig_data;
use seedbed_core::pki::inventory::{
    Inventory, InventoryError, of_control_plane, of_etcd_cluster, of_node_pool,
};
use seedbed_core::pki::issue::{IssueError, KeySettings, carry_out};
use seedbed_core::pki::plan::plan_for;
use seedbed_core::pki::problem::PkiProblem;
use seedbed_core::pki::secret_names;
use seedbed_core::pki::state::{PkiState, SecretData, Secrets, Signers, merge};
use seedbed_core::pki::{Ca, CertSpec, ClusterPki, Leaf, MachinePki};

use super::files::{FileError, context, private_folder, remove_folder, replace_folder, write_file};
use crate::ops::machines::{Credentials, Holder};
use crate::ops::manifest::Manifest;

/// One for CAs, one for what they sign, one that finds nothing left to do, and one to spare.
const MAX_BATCHES: usize = 4;

#[derive(Debug, thiserror::Error)]
pub(crate) enum PkiError {
    #[error(transparent)]
    File(#[from] FileError),
    #[error(
        "certificates in {folder} cannot be used (each Secret is a folder there):\n{}",
        lines(.problems)
    )]
    Problems {
        folder: PathBuf,
        problems: Vec<PkiProblem>,
    },
    #[error(transparent)]
    Inventory(#[from] InventoryError),
    #[error(transparent)]
    Issue(#[from] IssueError),
    #[error(transparent)]
    Manifest(#[from] ManifestError),
    #[error("{0} is damaged; restore it from a backup")]
    Founding(PathBuf),
    #[error(
        "{0}: certificates are missing although they were just written; is another process changing the folder?"
    )]
    Unsettled(PathBuf),
}

fn lines(problems: &[PkiProblem]) -> String {
    let lines: Vec<_> = problems.iter().map(|p| format!("  {p}")).collect();
    lines.join("\n")
}

/// Everything that machine configs are rendered from, as stored.
pub(crate) struct Pki {
    founding: InitialCluster,
    state: PkiState,
}

impl Pki {
    /// The warning about a CA that expires before the certificates of `holder`.
    pub(crate) fn warning(&self, holder: Holder<'_>) -> Option<String> {
        ca_ends_first(&self.state.expiries(&holder.inventory().ok()?))
    }
}

impl Credentials for Pki {
    fn founding(&self, _: &Machine) -> InitialCluster {
        self.founding.clone()
    }

    fn cluster(&self) -> Option<ClusterPki> {
        self.state.cluster()
    }

    fn etcd_cas(&self) -> Signers {
        self.state.signers()
    }

    fn leaves(&self, machine: &NodeName, wanted: &BTreeMap<Leaf, CertSpec>) -> Option<MachinePki> {
        self.state.machine(machine, wanted.keys())
    }
}

impl Holder<'_> {
    fn name(&self) -> &str {
        match self {
            Self::ControlPlane(control_plane) => &control_plane.name,
            Self::EtcdCluster(cluster) => &cluster.name,
            // The control plane's CA for agents signs for workers, too.
            Self::NodePool(pool) => &pool.cluster.name,
        }
    }

    fn inventory(&self) -> Result<Inventory, InventoryError> {
        match self {
            Self::ControlPlane(control_plane) => of_control_plane(control_plane),
            Self::EtcdCluster(cluster) => Ok(of_etcd_cluster(cluster)),
            Self::NodePool(pool) => Ok(of_node_pool(pool.listed())),
        }
    }

    fn keys(&self) -> KeySettings {
        match *self {
            Self::ControlPlane(control_plane) => control_plane.into(),
            Self::EtcdCluster(cluster) => cluster.into(),
            Self::NodePool(pool) => pool.into(),
        }
    }

    /// The machines that found etcd.
    fn founders(&self) -> &[Machine] {
        match self {
            Self::ControlPlane(of) if of.etcd.stacked().is_some() => &of.machines,
            Self::ControlPlane(_) | Self::NodePool(_) => &[],
            Self::EtcdCluster(cluster) => &cluster.machines,
        }
    }

    /// Name of the file with the founding; `None` if there is no etcd to found. An EtcdCluster and
    /// a ControlPlane may have the same name.
    fn founding_file(&self) -> Option<String> {
        match self {
            Self::ControlPlane(of) => Some(format!("{}-founding.json", of.name)),
            Self::EtcdCluster(of) => Some(format!("{}.json", names::etcd_ledger(&of.name))),
            Self::NodePool(_) => None,
        }
    }
}

/// The folder, locked against a second render.
pub(crate) struct PkiFolder {
    path: PathBuf,
    _lock: File,
}

impl PkiFolder {
    pub(crate) fn open(path: &Path) -> Result<Self, PkiError> {
        private_folder(path)?;
        let folder = context("open", path, File::open(path))?;
        context("lock", path, folder.lock())?;
        Ok(Self {
            path: path.to_owned(),
            _lock: folder,
        })
    }

    /// Stores the CAs and keys that a manifest has, unless the folder has its own. Fails for those that somebody else is to
    /// bring: new ones in their place would be the cluster's for life.
    pub(crate) fn take_provided(&self, manifest: &Manifest) -> Result<(), Box<dyn Error>> {
        for name in manifest.adoptable_secrets() {
            let given = manifest.secrets.get(&name).and_then(|it| it.data.as_ref());
            if let (Some(data), None) = (given, self.load(&name)?) {
                self.store(&name, data)?;
            }
        }
        let awaited = manifest.awaited_keys(|name| self.path.join(name).exists());
        match awaited.is_empty() {
            true => Ok(()),
            false => Err(awaited.join("\n").into()),
        }
    }

    /// Creates what is missing, then reads everything back, so that nothing is rendered before it is stored.
    pub(crate) fn complete(&self, of: Holder<'_>, now: Timestamp) -> Result<Pki, PkiError> {
        let Some(file) = of.founding_file() else {
            let state = self.issue(of, true, now)?;
            let founding = InitialCluster::of_nobody();
            return Ok(Pki { founding, state });
        };
        let path = self.path.join(file);
        let founding = recorded(&path)?;
        let state = self.issue(of, founding.is_some(), now)?;
        let founding = match founding {
            Some(founding) => founding,
            None => found(of, &path)?,
        };
        Ok(Pki { founding, state })
    }

    /// Lets other machines found etcd. None may have run with the earlier founding.
    pub(crate) fn forget_founding(&self, of: Holder<'_>) -> Result<(), FileError> {
        let path = of.founding_file().map(|file| self.path.join(file));
        path.map_or(Ok(()), |path| {
            context("remove", &path, fs::remove_file(&path))
        })
    }

    /// Plans and stores until nothing is left to issue, as the operator does.
    fn issue(&self, of: Holder<'_>, founded: bool, now: Timestamp) -> Result<PkiState, PkiError> {
        for _ in 0..MAX_BATCHES {
            let state = self.state(of)?;
            let plan = plan_for(of.inventory()?, &state, founded, now);
            let problems = |problems| PkiError::Problems {
                folder: self.path.clone(),
                problems,
            };
            if !plan.problems.is_empty() {
                return Err(problems(plan.problems));
            }
            // This includes certificates that nobody waits for, because the person who has signed them runs this command.
            let unsigned = [&plan.unsigned[..], &plan.unfit[..]].concat();
            let next = plan.next();
            if next.is_empty() {
                if !unsigned.is_empty() {
                    return Err(problems(unsigned));
                }
                if let Holder::ControlPlane(control_plane) = of {
                    self.store_kubeconfig(control_plane, &state)?;
                }
                return Ok(state);
            }
            for (secret, steps) in next {
                let issued = carry_out(&steps, &state.signers(), of.keys(), now)?;
                let data = match (&issued.cluster_admin, state.signers().get(&Ca::Cluster), of) {
                    (Some(client), Some(ca), Holder::ControlPlane(control_plane)) => {
                        kubeconfig_data(control_plane, &ca.certificate_pem, client)?
                    }
                    _ => issued.data(&secret),
                };
                let name = secret.name(of.name());
                let mut stored = self.load(&name)?.unwrap_or_default();
                merge(&secret, &mut stored, data.ok_or_else(|| self.unsettled())?);
                self.store(&name, &stored)?;
            }
        }
        Err(self.unsettled())
    }

    fn unsettled(&self) -> PkiError {
        PkiError::Unsettled(self.path.clone())
    }

    fn state(&self, of: Holder<'_>) -> Result<PkiState, PkiError> {
        let secrets = match of {
            Holder::ControlPlane(of) => Secrets::of_control_plane(of, |name| self.load(name)),
            Holder::EtcdCluster(of) => Secrets::of_etcd_cluster(of, |name| self.load(name)),
            Holder::NodePool(of) => Secrets::of_node_pool(of, |name| self.load(name)),
        };
        Ok(PkiState::read(of.name(), &secrets?))
    }

    /// Renders the kubeconfig again each time, because it contains the endpoint.
    fn store_kubeconfig(
        &self,
        control_plane: &ControlPlane,
        state: &PkiState,
    ) -> Result<(), PkiError> {
        let client = state
            .cluster_admin
            .as_ref()
            .and_then(|admin| admin.as_ref().ok());
        let (Some(client), Some(cluster)) = (client, state.cluster()) else {
            return Err(self.unsettled());
        };
        let ca_pem = &cluster.ca.certificate_pem;
        match kubeconfig_data(control_plane, ca_pem, &client.pair)? {
            Some(data) => self.store(&secret_names::kubeconfig(&control_plane.name), &data),
            None => Ok(()),
        }
    }

    /// Reads the data of a Secret: one file per key.
    pub(crate) fn load(&self, secret: &str) -> Result<Option<SecretData>, PkiError> {
        let folder = self.path.join(secret);
        let entries = match fs::read_dir(&folder) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            entries => context("list", &folder, entries)?,
        };
        let mut data = SecretData::new();
        for entry in entries {
            let path = context("list", &folder, entry)?.path();
            let key = path
                .file_name()
                .unwrap_or_default()
                .to_string_lossy()
                .into_owned();
            if !key.starts_with('.') && path.is_file() {
                let bytes = context("read", &path, fs::read(&path))?;
                data.insert(key, ByteString(bytes));
            }
        }
        Ok(Some(data))
    }

    /// Replaces a whole Secret in one step, if it differs. Other files in its folder are removed.
    pub(crate) fn store(&self, secret: &str, data: &SecretData) -> Result<(), PkiError> {
        if self.load(secret)?.as_ref() == Some(data) {
            return Ok(());
        }
        let staged = self.path.join(format!(".new-{secret}"));
        remove_folder(&staged)?;
        private_folder(&staged)?;
        for (key, value) in data {
            write_file(&staged.join(key), 0o600, &value.0)?;
        }
        Ok(replace_folder(&staged, &self.path.join(secret))?)
    }
}

/// The recorded founding. Machines may have booted from what was rendered with it.
fn recorded(path: &Path) -> Result<Option<InitialCluster>, PkiError> {
    let bytes = match fs::read(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        bytes => context("read", path, bytes)?,
    };
    let stored: crd::Founding =
        serde_json::from_slice(&bytes).map_err(|_| PkiError::Founding(path.to_owned()))?;
    let member = |member: crd::FoundingMember| Member {
        machine: member.name.clone(),
        name: member.name,
        peer_url: member.peer_url,
        started: false,
        added: false,
    };
    Ok(Some(InitialCluster {
        token: stored.token,
        members: stored.members.into_iter().map(member).collect(),
        state: InitialClusterState::New,
    }))
}

/// Records a founding with all machines that serve, before anything is rendered with it.
fn found(of: Holder<'_>, path: &Path) -> Result<InitialCluster, PkiError> {
    let founding = InitialCluster {
        token: format!("{}-{:032x}", of.name(), rand::random::<u128>()),
        members: of.founders().iter().map(Member::founder).collect(),
        state: InitialClusterState::New,
    };
    let member = |member: &Member| crd::FoundingMember {
        name: member.name.clone(),
        peer_url: member.peer_url.clone(),
    };
    let stored = crd::Founding {
        token: founding.token.clone(),
        members: founding.members.iter().map(member).collect(),
    };
    let json = serde_json::to_vec_pretty(&stored).map_err(io::Error::from);
    write_file(path, 0o600, &context("write", path, json)?)?;
    Ok(founding)
}
