//! What `up` leaves on this computer: a kubeconfig, the chart's values, and an encrypted copy of the keys.
//!
//! The keys are there in plain text only until the operator has them.
#![expect(
    deprecated,
    reason = "the age of Debian and Ubuntu cannot open files for post-quantum keys"
)]

use std::error::Error;
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use age::secrecy::ExposeSecret;
use age::x25519::Identity;
use k8s_openapi::api::core::v1::Secret;
use kube::ResourceExt;
use serde_json::json;

use crate::cli::kubeconfig::Access;
use crate::cli::render::files::{
    FileError, context, private_folder, remove_folder, replace_folder, write_file,
};
use crate::deliver::say;
use crate::yaml::to_yaml;

pub(in crate::cli) type Recipient = age::x25519::Recipient;

const PKI: &str = "pki";
/// Exists from the moment at which a machine may have these keys.
const KUBECONFIG: &str = "kubeconfig";
pub(in crate::cli) const KEYS: &str = "keys.age";

pub(in crate::cli) struct State {
    path: PathBuf,
    _lock: File,
}

impl State {
    pub(in crate::cli) fn open(path: PathBuf) -> Result<Self, Box<dyn Error>> {
        private_folder(&path)?;
        let lock = context("open", &path, File::open(&path))?;
        let busy = |_| format!("another seedbed up uses {}; wait for it", path.display());
        lock.try_lock().map_err(busy)?;
        let state = Self { path, _lock: lock };
        if !state.path.join(".gitignore").exists() {
            state.write(".gitignore", b"/kubeconfig\n/pki\n/.*pki\n")?;
        }
        Ok(state)
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    pub(in crate::cli) fn write(&self, name: &str, content: &[u8]) -> Result<(), FileError> {
        write_file(&self.path.join(name), 0o600, content)
    }

    /// The access to a cluster that manages itself. `None`: it does not yet.
    pub(super) fn access(&self) -> Result<Option<Access>, Box<dyn Error>> {
        let path = self.path.join(KUBECONFIG);
        let is_founded = path.exists() || self.path.join(KEYS).exists();
        if !is_founded || self.path.join(PKI).exists() {
            return Ok(None);
        }
        let access = fs::read(&path).ok().and_then(|text| Access::parse(&text));
        let unusable = || {
            format!(
                "{} is no kubeconfig; put there what seedbed kubeconfig prints",
                path.display()
            )
        };
        Ok(Some(access.ok_or_else(unusable)?))
    }

    /// The folder of the keys. Founders that no machine has heard of are forgotten, so that the manifest may change until then.
    pub(super) fn pki(&self) -> Result<PathBuf, FileError> {
        let pki = self.path.join(PKI);
        let is_unused = |entry: &PathBuf| {
            let is_founding = entry.to_string_lossy().ends_with("-founding.json");
            is_founding && !self.path.join(KUBECONFIG).exists()
        };
        let entries = fs::read_dir(&pki).into_iter().flatten().flatten();
        for path in entries.map(|entry| entry.path()).filter(is_unused) {
            context("remove", &path, fs::remove_file(&path))?;
        }
        Ok(pki)
    }

    pub(super) fn note_delivery(&self, admin: &Access) -> Result<(), Box<dyn Error>> {
        Ok(self.write(KUBECONFIG, admin.text()?.as_bytes())?)
    }

    /// Stores the operator's `copy` of the keys, encrypted, and deletes the plain ones.
    pub(in crate::cli) fn keep(
        &self,
        copy: &Secret,
        admin: &Access,
        recipients: &[Recipient],
    ) -> Result<(), Box<dyn Error>> {
        let metadata = json!({"name": copy.name_any(), "labels": copy.labels()});
        let copy =
            json!({"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "data": copy.data});
        let recipients = recipients.iter().map(|one| one as &dyn age::Recipient);
        let mut writer = age::Encryptor::with_recipients(recipients)?.wrap_output(Vec::new())?;
        writer.write_all(to_yaml(&copy)?.as_bytes())?;
        self.write(KEYS, &writer.finish()?)?;
        self.note_delivery(admin)?;
        // In one step: half a folder would be taken for keys that are lost.
        let (pki, aside) = (self.path.join(PKI), self.path.join(".gone-pki"));
        if pki.exists() {
            replace_folder(&pki, &aside)?;
        }
        Ok(remove_folder(&aside)?)
    }

    /// What to tell the user at the end.
    pub(in crate::cli) fn summary(&self, name: &str, namespace: &str) -> String {
        let path = std::path::absolute(&self.path).unwrap_or_else(|_| self.path.clone());
        let [kubeconfig, keys] =
            [KUBECONFIG, KEYS].map(|file| path.join(file).display().to_string());
        format!(
            "{name} is ready, and manages itself.\n\n  export KUBECONFIG={}\n  kubectl get nodes\n  seedbed status {name} -n {namespace}\n\n\
             Keep a copy of {keys} elsewhere: it has the cluster's keys, encrypted.\n",
            crate::domain::shell_word(&kubeconfig)
        )
    }
}

/// The file with the user's own identity. `None`: there is no home directory.
pub(in crate::cli) fn identity_file() -> Option<PathBuf> {
    let config = std::env::var_os("XDG_CONFIG_HOME").filter(|path| !path.is_empty());
    let config = config
        .map(PathBuf::from)
        .or_else(|| Some(std::env::home_dir()?.join(".config")));
    Some(config?.join("seedbed/identity.txt"))
}

/// The `given` recipients, or else that of the user's own identity.
pub(in crate::cli) fn recipients(given: Vec<Recipient>) -> Result<Vec<Recipient>, Box<dyn Error>> {
    if !given.is_empty() {
        return Ok(given);
    }
    let path = identity_file().ok_or("there is no home directory; give --recipient")?;
    let text = match fs::read_to_string(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            let text = format!("{}\n", Identity::generate().to_string().expose_secret());
            private_folder(&path.with_file_name(""))?;
            write_file(&path, 0o600, text.as_bytes())?;
            say(
                "seedbed",
                &format!(
                    "{} is new and decrypts the copy of the keys; back it up",
                    path.display()
                ),
            );
            text
        }
        read => context("read", &path, read)?,
    };
    let identity = text
        .lines()
        .find_map(|line| line.trim().parse::<Identity>().ok());
    let unusable = || {
        format!(
            "{} has no identity of age; restore it, or give --recipient",
            path.display()
        )
    };
    Ok(vec![identity.ok_or_else(unusable)?.to_public()])
}
