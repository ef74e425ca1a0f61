//! Replaces the agent itself, without ever leaving the machine without one.
//!
//! A new manifest first runs as a second static pod, the trial pod, so that the kubelet pulls its image with its own
//! credentials. Only then does it replace the agent's manifest. If no agent listens some minutes later, systemd puts the old
//! manifest back. Neither check needs help from the new agent, which may be of any release.
//!
//! An update is a folder in the agent's state, named after the new manifest. It is deleted, with the trial pod, once the
//! operator has stopped asking for it.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use seedbed_core::yaml;
use serde_json::{Value, json};
use tokio::time::sleep;

use super::changes::{self, ChangeError};
use super::clock::Clock;
use super::report::TRIAL_MANIFEST;
use super::{Agent, Settings, disk, host, report};
use crate::domain::{sha256_hex, shell_word};
use crate::machine::{AGENT_MANIFEST, AGENT_STATE_FOLDER, Change, ReportedFile, main_image};

/// The folder in the agent's state that holds the update.
const UPDATES: &str = "update";
/// The trial pod's own state folder. Every agent writes its journal there once it has started and read its certificates.
const TRIAL_STATE: &str = "state";
/// Copies of the two manifests.
const OLD: &str = "old.yaml";
const NEW: &str = "new.yaml";
/// When the operator last asked for the update.
const ASKED: &str = "asked";
/// The script that puts the old manifest back.
const FALLBACK: &str = "fallback";
/// Exists from the swap of the manifests until the next start of an agent.
const SWAPPED: &str = "swapped";
/// Exists once the script has put the old manifest back.
const FAILED: &str = "failed";

/// Seconds that the new agent has to start listening. Its image is on the machine by then.
const START: u32 = 180;
/// How long an update is kept after the operator last asked for it. Longer than the script takes.
const KEPT: SignedDuration = SignedDuration::from_mins(10);
/// Interval between checks for an update to delete.
const TIDY_PERIOD: Duration = Duration::from_secs(60);

/// Why an agent does not take a `manifest` whose trial pod has not run. The image is last: long messages are truncated.
pub fn untried(manifest: &[u8]) -> String {
    let image = main_image(manifest).unwrap_or_default();
    format!("no trial pod has run yet (if that lasts, correct agent.image): {image}")
}

/// Why an agent does not take a `manifest` again after its own came back.
pub fn rolled_back(manifest: &[u8]) -> String {
    let image = main_image(manifest).unwrap_or_default();
    format!("change agent.image: the old agent is back, as none listened with {image}")
}

/// Makes a change that restarts nothing, or returns why it has to wait.
pub(super) fn make(
    settings: &Settings,
    change: &Change,
    now: Timestamp,
) -> Result<Option<String>, ChangeError> {
    let new = change.files.get(AGENT_MANIFEST).map(|file| &*file.content);
    let manifests = new.zip(changes::on_disk(AGENT_MANIFEST));
    if let Some((new, old)) = manifests.filter(|(new, old)| **new != **old) {
        changes::check(settings, change, &changes::resume(settings)?, now)?;
        let folder = settings.state.join(UPDATES).join(&sha256_hex(new)[..16]);
        if current(settings).as_ref() != Some(&folder) {
            forget(settings)?;
        }
        fs::create_dir_all(folder.join(TRIAL_STATE))?;
        write(&folder.join(ASKED), now.to_string().as_bytes())?;
        if folder.join(FAILED).exists() {
            return Ok(Some(rolled_back(new)));
        }
        if fs::read_dir(folder.join(TRIAL_STATE))?.next().is_none() {
            start_trial(new, &folder)?;
            return Ok(Some(untried(new)));
        }
        end_trial()?;
        prepare_fallback(settings, &folder, &old, new)?;
    }
    changes::make(settings, change, now).map(|()| None)
}

/// The folder of the update. `None`: there is none.
fn current(settings: &Settings) -> Option<PathBuf> {
    let mut folders = fs::read_dir(settings.state.join(UPDATES)).ok()?;
    Some(folders.next()?.ok()?.path())
}

fn forget(settings: &Settings) -> io::Result<()> {
    end_trial()?;
    disk::unless_missing(fs::remove_dir_all(settings.state.join(UPDATES)))
}

fn write(path: &Path, content: &[u8]) -> io::Result<()> {
    disk::stage(path, 0o600, content)?;
    disk::put(path)
}

fn start_trial(manifest: &[u8], folder: &Path) -> Result<(), ChangeError> {
    let pod = trial_pod(manifest, &folder.join(TRIAL_STATE));
    let pod =
        pod.ok_or_else(|| ChangeError::Unreadable(format!("{AGENT_MANIFEST} is no agent")))?;
    let pod = pod.to_string().into_bytes();
    if changes::on_disk(TRIAL_MANIFEST).as_ref() != Some(&pod) {
        tracing::info!(image = main_image(manifest), "trying a new agent");
        write(Path::new(TRIAL_MANIFEST), &pod)?;
    }
    Ok(())
}

fn end_trial() -> io::Result<()> {
    let manifest = disk::place(Path::new(TRIAL_MANIFEST));
    // The trial pod runs this too, and must leave itself to the agent.
    match fs::remove_file(manifest) {
        Err(error) if error.kind() == io::ErrorKind::ReadOnlyFilesystem => Ok(()),
        removed => disk::unless_missing(removed),
    }
}

/// The pod of an agent's `manifest`, made harmless: it writes only to its own `state`, and listens on a free loopback port.
fn trial_pod(manifest: &[u8], state: &Path) -> Option<Value> {
    let documents = yaml::documents(std::str::from_utf8(manifest).ok()?, yaml::bounded());
    let mut pod = documents.ok()?.into_iter().next()?;
    *pod.pointer_mut("/metadata/name")? = json!("seedbed-agent-trial");
    let volumes = pod.pointer_mut("/spec/volumes")?.as_array_mut()?;
    let mut volumes = volumes.iter_mut();
    let own = volumes.find(|volume| volume["hostPath"]["path"] == AGENT_STATE_FOLDER)?;
    own["hostPath"]["path"] = json!(state.to_str()?);
    let own = own["name"].clone();
    let container = pod.pointer_mut("/spec/containers/0")?;
    for mount in container.get_mut("volumeMounts")?.as_array_mut()? {
        let is_read_only = mount["name"] != own;
        let mount = mount.as_object_mut()?;
        mount.insert("readOnly".to_owned(), json!(is_read_only));
    }
    let mut words = container.get_mut("command")?.as_array_mut()?.iter_mut();
    let is_listen = |word: &&mut Value| word.as_str().is_some_and(|it| it.starts_with("--listen="));
    *words.find(is_listen)? = json!("--listen=127.0.0.1:0");
    Some(pod)
}

/// Has systemd start the script that puts the `old` manifest back. It gets a unit of its own, so that it delays no restart of
/// the kubelet.
fn prepare_fallback(settings: &Settings, folder: &Path, old: &[u8], new: &[u8]) -> io::Result<()> {
    let script = folder.join(FALLBACK);
    write(&folder.join(OLD), old)?;
    write(&folder.join(NEW), new)?;
    write(&script, fallback(folder, settings.listen.port()).as_bytes())?;
    write(&folder.join(SWAPPED), b"")?;
    let script = shell_word(&script.to_string_lossy());
    host::order(settings, &format!("systemd-run -q /bin/sh {script}")).map(drop)
}

/// The script. It leaves alone a manifest that is not that of its update.
fn fallback(folder: &Path, port: u16) -> String {
    let manifest = disk::place(Path::new(AGENT_MANIFEST));
    let staged = manifest.with_file_name(".old-agent.yaml");
    let word = |path: &Path| shell_word(&path.to_string_lossy());
    let (folder, manifest, staged) = (word(folder), word(&manifest), word(&staged));
    // In the kernel's tables of sockets, 0A is the state LISTEN.
    format!(
        r#"sleep {START}
cd {folder} || exit 0
for _ in 1 2 3 4 5; do
    grep -qs ':{port:04X} [0:]* 0A ' /proc/net/tcp /proc/net/tcp6 && exit 0
    sleep 3
done
[ "$(cat {NEW})" = "$(cat {manifest})" ] || exit 0
echo "no agent listens on port {port}: its old manifest comes back"
: >{FAILED}
cp -p {OLD} {staged} && sync {staged} && mv {staged} {manifest}
"#
    )
}

/// Reports the old manifest until the next agent has started. Otherwise the operator would take this agent's answers for those
/// of the new one, and go on to other machines.
pub(super) fn with_running_manifest(settings: &Settings, found: &mut [ReportedFile]) {
    let swapped = current(settings).filter(|folder| folder.join(SWAPPED).exists());
    let path = Path::new(AGENT_MANIFEST);
    if let Some(old) = swapped.and_then(|folder| report::file_at(&folder.join(OLD), path).ok())
        && let Some(file) = found.iter_mut().find(|file| file.path == AGENT_MANIFEST)
    {
        *file = old;
    }
}

/// Runs when an agent starts. If the script has put the old manifest back, tells the journal that this is no edit.
pub(super) fn resume(settings: &Settings, now: Timestamp) -> Result<(), ChangeError> {
    let Some(folder) = current(settings) else {
        return Ok(());
    };
    disk::unless_missing(fs::remove_file(folder.join(SWAPPED)))?;
    if !folder.join(FAILED).exists() {
        return Ok(());
    }
    let old = report::file_at(&folder.join(OLD), Path::new(AGENT_MANIFEST))?;
    let mut journal = changes::resume(settings)?;
    if !journal.has(&old) {
        tracing::warn!("the new agent did not listen, so this one is back");
        write(&folder.join(ASKED), now.to_string().as_bytes())?;
        // Nothing is staged, so this only notes the file if it is there.
        journal.begin(&settings.state, vec![old])?;
        journal.finish(&settings.state)?;
    }
    Ok(())
}

/// Deletes an update that the operator no longer asks for, as after a revert of the spec.
fn tidy(settings: &Settings, now: Timestamp) -> io::Result<()> {
    let asked = current(settings).and_then(|folder| fs::read_to_string(folder.join(ASKED)).ok());
    match asked.and_then(|asked| asked.parse().ok()) {
        Some(asked) if now.duration_since(asked).abs() < KEPT => Ok(()),
        _ => forget(settings),
    }
}

impl Agent {
    /// Deletes updates that are over, and never returns.
    pub(super) async fn tidy_updates(self: Arc<Self>) {
        loop {
            sleep(TIDY_PERIOD).await;
            let tidy = |settings: &Settings| tidy(settings, Clock::system().now());
            if let Err(error) = Arc::clone(&self).work(tidy).await {
                tracing::warn!(%error, "cannot delete an update of the agent");
            }
        }
    }
}

#[cfg(test)]
mod tests;
