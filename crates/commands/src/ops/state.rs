//! The state directory: a kubeconfig, the chart's values, an encrypted copy of the keys, and who can open that.
//!
//! The keys are there in plain text only until the operator has them.

use std::cell::OnceCell;
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::path::{Path, PathBuf};

use k8s_openapi::api::core::v1::Secret;
use kube::api::{Patch, PatchParams};
use kube::{Api, Client, ResourceExt};
use seedbed_clients::backup;
use seedbed_core::crd::{ControlPlane, ControlPlaneStatus, EtcdCluster};
use seedbed_core::machine::keys;
use seedbed_core::objects::backup_keys;
use seedbed_core::objects::kept::Kept;
use seedbed_core::objects::names::ANNOTATION_KEYS_SAVED;
use seedbed_core::pki::share_a_key;
use seedbed_core::pki::{Ca, rotation, secret_names};
use seedbed_core::yaml::to_yaml;
use seedbed_diagnosis::Flags;
use serde_json::json;

use super::Result;
use super::access::Access;
use super::files::{
    FileError, context, hide_from_git, private_folder, remove_folder, replace_folder, write_file,
};
use super::identity::{self, Recipient};
use super::keys::Keys;
use super::manifest::Manifest;
use super::review::Seen;
use super::wait::{Wait, of_status};
use crate::context::Context;

const PKI: &str = "pki";
/// Exists from the moment at which a machine may have these keys.
pub(crate) const KUBECONFIG: &str = "kubeconfig";
pub(crate) const KEYS: &str = "keys.age";
/// One public key in each line, as `age -R` reads them.
const RECIPIENTS: &str = "recipients.txt";
/// The files of the last `seedbed up`, one in each line, relative to the parent of this directory.
const MANIFESTS: &str = "manifests.txt";
/// The cluster's objects after the last apply from here. Each copy of the directory has its own, so Git ignores it.
const SEEN: &str = "seen.json";
/// Exists until an `up` has ended with the advice for a new directory.
const FIRST_DAY: &str = ".first-day";
/// The Secret with the password of a proxy, which `seedbed init` keeps out of the manifest.
pub(crate) const PROXY: &str = "proxy.yaml";
const NOT_FOR_GIT: [&str; 6] = [
    "/kubeconfig",
    "/pki",
    "/.*pki",
    "/seen.json",
    "/proxy.yaml",
    "/values.yaml",
];

pub(crate) struct State {
    path: PathBuf,
    cluster: String,
    lock: OnceCell<File>,
}

impl State {
    /// The `given` directory, or else that of this cluster. It may not exist.
    pub(crate) fn at(given: Option<PathBuf>, cluster: &str) -> Self {
        Self {
            path: given.unwrap_or_else(|| format!("{cluster}.seedbed").into()),
            cluster: cluster.to_owned(),
            lock: OnceCell::new(),
        }
    }

    /// The one that the user's kubeconfig is in, if any.
    pub(crate) fn of_kubeconfig(context: &Context) -> Option<Self> {
        let file = context
            .kubeconfig
            .clone()
            .or_else(|| Some(std::env::var_os("KUBECONFIG")?.into()))?;
        let folder = file.canonicalize().ok()?.parent()?.to_owned();
        let mut state = Self::at(Some(folder), "");
        state.cluster = state.kubeconfig()?.cluster;
        (file.ends_with(KUBECONFIG) && state.file(KEYS).exists()).then_some(state)
    }

    pub(crate) fn cluster(&self) -> &str {
        &self.cluster
    }

    /// Remembers where the manifests are, so that `status` can advise whole commands. A pipe has no such place.
    pub(crate) fn note_flags(&self, flags: &Flags) -> Result<()> {
        let parent = self.path.canonicalize()?.with_file_name("");
        let line = |file: &PathBuf| {
            Some(format!(
                "{}\n",
                relative(&file.canonicalize().ok()?, &parent).to_str()?
            ))
        };
        if let Some(lines) = flags.files.iter().map(line).collect::<Option<String>>() {
            self.write(MANIFESTS, lines.as_bytes())?;
        }
        Ok(())
    }

    /// Adds the way from the working directory to this one and to its manifests.
    pub(crate) fn add_to(&self, flags: &mut Flags) {
        let here = std::env::current_dir().unwrap_or_default();
        let noted =
            fs::read_to_string(self.file(MANIFESTS)).unwrap_or_else(|_| "cluster.yaml".to_owned());
        flags.files = noted
            .lines()
            .map(|file| relative(&self.path.with_file_name("").join(file), &here))
            .collect();
        flags.state = Some(relative(&self.path, &here))
            .filter(|it| *it != Self::at(None, &self.cluster).path);
    }

    /// Makes the directory, and keeps other commands out of it.
    pub(crate) fn lock(&self) -> Result<()> {
        private_folder(&self.path)?;
        let lock = context("open", &self.path, File::open(&self.path))?;
        let busy = |_| format!("another seedbed uses {}; wait for it", self.path.display());
        lock.try_lock().map_err(busy)?;
        self.lock.get_or_init(|| lock);
        Ok(hide_from_git(&self.path, &NOT_FOR_GIT)?)
    }

    /// Whether a command that still runs has locked it.
    pub(crate) fn is_locked(&self) -> bool {
        let probed = File::open(&self.path).map(|folder| folder.try_lock_shared());
        matches!(probed, Ok(Err(fs::TryLockError::WouldBlock)))
    }

    /// `None`: there is no record, or it is damaged.
    pub(crate) fn seen(&self) -> Option<Seen> {
        serde_json::from_slice(&fs::read(self.file(SEEN)).ok()?).ok()
    }

    pub(crate) fn note_seen(&self, seen: &Seen) -> Result<()> {
        hide_from_git(&self.path, &NOT_FOR_GIT)?;
        Ok(self.write(SEEN, &serde_json::to_vec(seen)?)?)
    }

    /// Stores the Secret of a proxy, as YAML.
    pub(crate) fn save_proxy(&self, secret: &str) -> Result<()> {
        self.lock()?;
        Ok(self.write(PROXY, secret.as_bytes())?)
    }

    /// Adds the Secret of a proxy to a manifest that refers to it and lacks it.
    pub(crate) fn add_proxy_to(&self, manifest: &mut Manifest) -> Result<()> {
        let path = self.file(PROXY);
        if path.exists() {
            manifest.add_missing_secrets(&super::manifest::documents_in(&path)?)?;
        }
        Ok(())
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    pub(crate) fn file(&self, name: &str) -> PathBuf {
        self.path.join(name)
    }

    pub(crate) fn write(&self, name: &str, content: &[u8]) -> Result<(), FileError> {
        write_file(&self.file(name), 0o600, content)
    }

    /// What the kubeconfig has, even if it has expired.
    pub(crate) fn kubeconfig(&self) -> Option<Access> {
        Access::parse(&fs::read(self.file(KUBECONFIG)).ok()?)
    }

    /// Whether machines may have keys that are still only here. Keys beside the kubeconfig of another cluster are from a run that
    /// was begun without this directory, and no machine has them.
    pub(crate) fn is_founding(&self) -> bool {
        let ca = self
            .file(PKI)
            .join(secret_names::ca(&self.cluster, Ca::Cluster));
        let ca = fs::read_to_string(ca.join(secret_names::CERTIFICATE)).ok();
        ca.zip(self.kubeconfig())
            .is_some_and(|(ca, admin)| share_a_key(&ca, &admin.ca_pem))
    }

    /// The folder of the keys. Founders that no machine has heard of are forgotten, so that the manifest may change until then.
    pub(crate) fn pki(&self) -> Result<PathBuf, FileError> {
        let pki = self.file(PKI);
        let is_unused = |entry: &PathBuf| {
            let is_founding = entry.to_string_lossy().ends_with("-founding.json");
            is_founding && !self.file(KUBECONFIG).exists()
        };
        let entries = fs::read_dir(&pki).into_iter().flatten().flatten();
        for path in entries.map(|entry| entry.path()).filter(is_unused) {
            context("remove", &path, fs::remove_file(&path))?;
        }
        Ok(pki)
    }

    pub(crate) fn note_delivery(&self, admin: &Access) -> Result<()> {
        Ok(self.write(KUBECONFIG, admin.text()?.as_bytes())?)
    }

    fn recipients(&self) -> Result<BTreeSet<String>> {
        let path = self.file(RECIPIENTS);
        let text = match path.exists() {
            true => context("read", &path, fs::read_to_string(&path))?,
            false => String::new(),
        };
        let lines = text.lines().map(str::trim);
        Ok(lines
            .filter(|line| !line.is_empty() && !line.starts_with('#'))
            .map(str::to_owned)
            .collect())
    }

    /// Remembers the `given` recipients, or else the user's own. That is only made if nobody else could open the keys.
    pub(crate) fn add_recipients(
        &self,
        context: &Context,
        given: &[Recipient],
        manifest: &Manifest,
    ) -> Result<()> {
        let known = self.recipients()?;
        let has_none = known.is_empty() && of_backups(&manifest.control_planes[0]).is_empty();
        let added = match given {
            [] if has_none => vec![identity::own(context)?],
            [] => Vec::from_iter(identity::existing(context)?),
            given => given.to_vec(),
        };
        let added = added
            .iter()
            .map(ToString::to_string)
            .filter(|one| !known.contains(one));
        // Appended, so that comments stay.
        self.edit_recipients(|lines| lines.extend(added))
    }

    /// Forgets those that the cluster's backups have as well. They then have one list, and a key that leaves it is gone.
    pub(crate) fn leave_recipients_to(&self, object: &ControlPlane) -> Result<()> {
        let listed = of_backups(object);
        self.edit_recipients(|lines| lines.retain(|line| listed.iter().all(|it| it != line.trim())))
    }

    fn edit_recipients(&self, edit: impl FnOnce(&mut Vec<String>)) -> Result<()> {
        let text = fs::read_to_string(self.file(RECIPIENTS)).unwrap_or_default();
        let mut lines = Vec::from_iter(text.lines().map(str::to_owned));
        edit(&mut lines);
        let text = String::from_iter(lines.iter().flat_map(|line| [line, "\n"]));
        Ok(self.write(RECIPIENTS, text.as_bytes())?)
    }

    /// Says who can open the keys that are saved from now on. Returns whether anybody can whom the cluster does not list.
    pub(crate) fn show_recipients(&self, context: &Context, object: &ControlPlane) -> Result<bool> {
        let listed = recipients(object);
        let own = &self.recipients()? - &listed;
        let file = self.file(RECIPIENTS).display().to_string();
        for (keys, source) in [(&listed, "spec.backup.recipients"), (&own, &file)] {
            for key in keys {
                context.say(
                    &self.cluster,
                    &format!("its keys are encrypted for {key}, from {source}"),
                );
            }
        }
        Ok(!own.is_empty())
    }

    /// Stores the operator's present kubeconfig and its copy of the keys.
    pub(crate) async fn refresh(
        &self,
        context: &Context,
        client: &Client,
        name: &str,
        namespace: &str,
    ) -> Result<(), Wait> {
        let api = Api::<ControlPlane>::namespaced(client.clone(), namespace);
        let object = api.get(name).await?;
        let kept = |status: &ControlPlaneStatus| {
            let kept = status.kept.as_ref().filter(|_| status.version.is_some());
            kept?.secret_name.clone()
        };
        let secrets = Api::<Secret>::namespaced(client.clone(), namespace);
        let copy = secrets.get(&of_status(&object, kept)?).await?;
        let admin = Access::read(&secrets, name).await.map_err(Wait::Because)?;
        let keys = Keys::new(
            String::new(),
            name,
            Kept::read(&copy).unwrap_or_default().secrets,
            None,
        );
        let version = keys::version(&keys.steps());
        if !is_current(&keys, &admin, &secrets, name).await? {
            return Err(Wait::For("the operator's copy of the keys".to_owned()));
        }
        let admin = admin
            .with_servers(&object)
            .in_working_order(context, &object)
            .await;
        self.keep(&copy, &admin, &object)
            .map_err(|error| Wait::Failed(super::told(&*error)))?;
        Box::pin(self.share_recipients(client, &object)).await?;
        if version > 0
            && object.annotations().get(ANNOTATION_KEYS_SAVED) != Some(&version.to_string())
        {
            let saved = Patch::Merge(
                json!({"metadata": {"annotations": {ANNOTATION_KEYS_SAVED: version.to_string()}}}),
            );
            api.patch_metadata(name, &PatchParams::default(), &saved)
                .await?;
        }
        Ok(())
    }

    /// Has backups without recipients encrypted for those of `keys.age`. The seed's own identity goes down with the cluster.
    async fn share_recipients(&self, client: &Client, object: &ControlPlane) -> Result<(), Wait> {
        let backups = object.spec.backups();
        if backups.is_none_or(|backups| !backups.recipients.is_empty()) {
            return Ok(());
        }
        let recipients = self.recipients();
        let recipients = recipients.map_err(|error| Wait::Failed(error.to_string()))?;
        let list = Vec::from_iter(recipients).join(",");
        let namespace = object.namespace().unwrap_or_default();
        let api = Api::<EtcdCluster>::namespaced(client.clone(), &namespace);
        let patch = json!({"metadata": {"annotations": {backup_keys::OF_STATE_DIRECTORY: list}}});
        api.patch_metadata(
            &object.name_any(),
            &PatchParams::default(),
            &Patch::Merge(patch),
        )
        .await?;
        Ok(())
    }

    /// Stores the `copy` encrypted, and deletes the plain keys. Whoever can open backups has these keys anyway.
    fn keep(&self, copy: &Secret, admin: &Access, object: &ControlPlane) -> Result<()> {
        let metadata = json!({"name": copy.name_any(), "labels": copy.labels()});
        let copy =
            json!({"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "data": copy.data});
        self.leave_recipients_to(object)?;
        let mut recipients = self.recipients()?;
        recipients.extend(of_backups(object));
        let sealed = backup::seal(to_yaml(&copy)?.as_bytes(), &Vec::from_iter(recipients));
        let unusable = |error| format!("{}: {error}", self.file(RECIPIENTS).display());
        self.write(KEYS, &sealed.map_err(unusable)?)?;
        self.note_delivery(admin)?;
        // In one step: half a folder would be taken for keys that are lost.
        let (pki, aside) = (self.file(PKI), self.file(".gone-pki"));
        if pki.exists() {
            replace_folder(&pki, &aside)?;
        }
        Ok(remove_folder(&aside)?)
    }

    /// Remembers that a new directory's user has yet to read the first day's advice, even if this run is interrupted.
    pub(crate) fn note_first_day(&self) -> Result<(), FileError> {
        if self.file(KEYS).exists() {
            return Ok(());
        }
        self.write(FIRST_DAY, b"")
    }

    /// What `up` tells the user at the end. The first day's advice is given only once.
    pub(crate) fn take_summary(&self, name: &str) -> String {
        match fs::remove_file(self.file(FIRST_DAY)) {
            Ok(()) => self.first_advice(name),
            Err(_) => format!("{name} is ready.\n"),
        }
    }

    pub(crate) fn first_advice(&self, name: &str) -> String {
        let path = std::path::absolute(&self.path).unwrap_or_else(|_| self.path.clone());
        let [kubeconfig, keys] =
            [KUBECONFIG, KEYS].map(|file| path.join(file).display().to_string());
        format!(
            "{name} is ready, and manages itself.\n\n  export KUBECONFIG={}\n  kubectl get nodes\n  seedbed status\n\n\
             Keep a copy of {keys} elsewhere: it has the cluster's keys, encrypted.\n",
            seedbed_core::domain::shell_word(&kubeconfig)
        )
    }
}

fn relative(path: &Path, base: &Path) -> PathBuf {
    path.strip_prefix(base)
        .ok()
        .filter(|_| path != base)
        .unwrap_or(path)
        .to_owned()
}

/// Whether the copy of the `keys` and the kubeconfig have followed the last step of a rotation.
async fn is_current(
    keys: &Keys,
    admin: &Access,
    api: &Api<Secret>,
    name: &str,
) -> Result<bool, Wait> {
    let mut stored = Vec::new();
    for key in rotation::Key::ALL {
        stored.extend(api.get_opt(&rotation::secret(key).name(name)).await?);
    }
    let stored = Keys::new(String::new(), name, stored, None);
    let ca = stored
        .signer(Ca::Cluster)
        .ok()
        .filter(|_| !stored.steps().is_empty());
    Ok(keys.steps() == stored.steps() && ca.is_none_or(|ca| ca.certificate_pem == admin.ca_pem))
}

/// Those of `spec.backup`, as they are written.
pub(super) fn recipients(object: &ControlPlane) -> BTreeSet<String> {
    let backups = object.spec.backup.iter();
    backups.flat_map(|it| it.recipients.clone()).collect()
}

/// The recipients of its backups. age cannot mix post-quantum keys with others.
fn of_backups(object: &ControlPlane) -> Vec<String> {
    let all = recipients(object).into_iter();
    all.filter(|one| one.parse::<Recipient>().is_ok()).collect()
}
