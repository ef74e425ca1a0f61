//! Restarts static pods or the kubelet with new files. If one does not answer, all old files come back.
//!
//! Each function takes milliseconds, and runs under the lock on the files. `gates` waits in between.

use std::path::Path;
use std::time::Duration;

use jiff::Timestamp;

use super::Settings;
use super::changes::{self, ChangeError};
use super::journal::{Journal, Replaced, Restart};
use super::on_host::OnHost;
use super::{disk, host, host_files, pause, program, restore};
use crate::domain::is_below;
use crate::machine::host::HostChange;
use crate::machine::notes::Confirmation;
use crate::machine::{
    Change, KUBELET_CONFIG, KUBELET_FLAGS, KubeletChange, MachinePod, PodProbe, Refusal,
    ReportedFile, RestartStep, kubelet_probe, means_the_same, needed_steps, new_in_manifest,
    pod_probe, seen_folders,
};

/// How long an API server may take to start after a boot. Its agent starts at the same time.
const START: Duration = Duration::from_secs(300);

/// The steps that are made together.
pub(super) const BOTH_CONTROLLERS: [RestartStep; 2] = [
    RestartStep::Restart(MachinePod::ControllerManager),
    RestartStep::Restart(MachinePod::Scheduler),
];

/// Notes a change by its `name`. Does nothing if the last one had the same name.
pub(super) fn begin(
    settings: &Settings,
    change: &Change,
    name: &str,
    now: Timestamp,
) -> Result<(), ChangeError> {
    let Some(journal) = unless_known(settings, name)? else {
        return Ok(());
    };
    let found = changes::check(settings, change, &journal, now)?;
    let files = stage(change, &found)?;
    let has_api_server = pods(&found).contains(&MachinePod::ApiServer);
    let steps = match &change.kubelet {
        None if change.pauses_api_server && files.is_empty() => pause::steps(),
        None => {
            let paths = files.iter().map(|file| file.old.path.as_str());
            needed_steps(paths, |path| is_reworded(change, path), has_api_server)
        }
        // The kubelet has everything.
        Some(kubelet) if files.is_empty() && kubelet.from == kubelet.to => Vec::new(),
        Some(kubelet) => kubelet.steps(has_api_server),
    };
    let restart = Restart::new(change, files, steps, now);
    record(settings, journal, name, restart, &found)
}

/// The same for a change on the host.
pub(super) fn begin_on_host(
    settings: &Settings,
    all: &HostChange,
    now: Timestamp,
) -> Result<(), ChangeError> {
    let (change, work) = (&all.change, &all.work);
    let name = change.restart.as_deref();
    let name = name.ok_or_else(|| ChangeError::Unreadable("it has no name".to_owned()))?;
    let Some(mut journal) = unless_known(settings, name)? else {
        return Ok(());
    };
    host_files::check(settings, all, &journal.notes)?;
    // The operator has decided what becomes of edits of these files.
    let (found, _) = changes::known(settings)?;
    let is_ours = |file: &&ReportedFile| work.paths().any(|path| *path == file.path);
    let decided = Confirmation {
        right: found.iter().filter(is_ours).cloned().collect(),
        unwanted: work.paths().cloned().collect(),
        ..Confirmation::default()
    };
    journal.confirm(decided, &found);
    for half in all.halves() {
        changes::check(settings, &half, &journal, now)?;
    }
    let files = stage(change, &found)?;
    let paths: Vec<&str> = files.iter().map(|file| file.old.path.as_str()).collect();
    let is_same = |path: &str| is_reworded(change, path);
    let steps = work.steps(&paths, is_same, change.kubelet.as_ref(), &pods(&found));
    let etcd = MachinePod::Etcd.manifest();
    let folders = seen_folders(&settings.certificates_dir);
    let is_seen = |path: &&String| folders.iter().any(|folder| is_below(path, folder));
    let host = OnHost {
        written: host_files::receive(&settings.state, all)?,
        seen: work.paths().filter(is_seen).cloned().collect(),
        ends_etcd: (!paths.contains(&etcd.as_str()) || is_same(&etcd))
            && !change.kubelet.as_ref().is_some_and(KubeletChange::is_minor),
        steps: steps.clone(),
        work: work.clone(),
    };
    let restart = Restart {
        host: Some(host),
        ..Restart::new(change, files, steps, now)
    };
    record(settings, journal, name, restart, &found)
}

/// The journal. `None`: its last change has this name.
fn unless_known(settings: &Settings, name: &str) -> Result<Option<Journal>, ChangeError> {
    let journal = changes::resume(settings)?;
    let is_known = journal.restart.iter().any(|last| last.name == name);
    Ok((!is_known).then_some(journal))
}

/// The static pods of a machine with these files.
fn pods(found: &[ReportedFile]) -> Vec<MachinePod> {
    let has = |pod: &MachinePod| old(found, &pod.manifest()).is_ok();
    MachinePod::ALL.into_iter().filter(has).collect()
}

fn old(found: &[ReportedFile], path: &str) -> Result<ReportedFile, Refusal> {
    let old = found.iter().find(|file| file.path == path);
    old.cloned().ok_or_else(|| Refusal::Edited(path.to_owned()))
}

/// Whether the new version of a file says the same as the present one.
fn is_reworded(change: &Change, path: &str) -> bool {
    let old = disk::read(Path::new(path));
    let new = change.files.get(path).map(|file| &file.content);
    new.is_some_and(|new| old.is_ok_and(|old| means_the_same(Path::new(path), &old, new)))
}

/// Stages the files of a change that differ from those that were `found`.
fn stage(change: &Change, found: &[ReportedFile]) -> Result<Vec<Replaced>, ChangeError> {
    let mut files = Vec::new();
    for (path, file) in &change.files {
        let (old, new) = (old(found, path)?, file.reported(path));
        if old != new {
            disk::stage(Path::new(path), file.mode, &file.content)?;
            files.push(Replaced { old, new });
        }
    }
    Ok(files)
}

/// Keeps the old files, and enters the change in the journal.
fn record(
    settings: &Settings,
    mut journal: Journal,
    name: &str,
    mut restart: Restart,
    found: &[ReportedFile],
) -> Result<(), ChangeError> {
    for file in &restart.files {
        tracing::info!(path = %file.old.path, change = name, "is to be replaced");
    }
    let files = &mut restart.files;
    for step in &restart.steps {
        if let RestartStep::Stop(pod) | RestartStep::Restart(pod) = step {
            let old = old(found, &pod.manifest())?;
            if files.iter().all(|file| file.old.path != old.path) {
                disk::stage_again(Path::new(&old.path))?;
                let new = old.clone();
                files.push(Replaced { old, new });
            }
        }
    }
    let paths = || files.iter().map(|file| Path::new(&file.old.path));
    paths().try_for_each(disk::keep)?;
    disk::settle(paths())?;
    restart.name = name.to_owned();
    journal.restart = Some(restart);
    Ok(journal.write(&settings.state)?)
}

/// Restores the API server's manifest if a change had removed it to restart etcd. Runs when an agent starts. Returns how to
/// wait for the API server. `None`: it was not stopped.
///
/// The machine may have booted, and its kubelet ends no pod until it reaches an API server, usually its own. The old etcd would
/// run on, and be taken for the new one.
pub(super) fn bring_back_api_server(
    settings: &Settings,
) -> Result<Option<(RestartStep, Option<PodProbe>)>, ChangeError> {
    let journal = Journal::read(&settings.state, &[]);
    let pod = MachinePod::ApiServer;
    let restart = journal.restarting().filter(|one| !one.is_on_host());
    let is_stopped = restart.is_some_and(|restart| {
        let etcd = RestartStep::Restart(MachinePod::Etcd);
        restart.steps[0] == RestartStep::Stop(pod) && restart.steps.contains(&etcd)
    });
    if !is_stopped {
        return Ok(None);
    }
    disk::bring_back(Path::new(&pod.manifest()))?;
    Ok(Some((RestartStep::Restart(pod), probe(pod, settings))))
}

/// Makes the changes of files of the next step. Returns the step, with the probe of its pod or of the kubelet if there is one.
/// `None`: nothing is left for the agent, or for the process on the host (`on_host`).
pub(super) fn next(
    settings: &Settings,
    on_host: bool,
) -> Result<Option<(RestartStep, Option<PodProbe>)>, ChangeError> {
    // Without a list of all files, which fails if somebody adds too many: a pod that was stopped would not come back.
    let mut journal = Journal::read(&settings.state, &[]);
    if on_host {
        journal.take_up(&settings.state)?;
    }
    let restart = journal.restarting();
    let Some(restart) = restart.filter(|restart| restart.is_on_host() == on_host) else {
        if on_host {
            program::discard()?;
            host::dismiss(settings)?;
        }
        return Ok(None);
    };
    let unless_edited = |path: &str, done: bool| match done {
        true => Ok(()),
        false => Err(Refusal::Edited(path.to_owned())),
    };
    let step = restart.steps[0].clone();
    let probe = match &step {
        RestartStep::Write(paths) => {
            for path in paths {
                unless_edited(path, restart.put(path)?)?;
            }
            None
        }
        RestartStep::Stop(pod) => {
            let (path, probe) = (pod.manifest(), probe(*pod, settings));
            unless_edited(&path, restart.take_away(&path)?)?;
            probe
        }
        RestartStep::Restart(pod) => {
            let path = pod.manifest();
            unless_edited(&path, restart.put(&path)?)?;
            probe(*pod, settings)
        }
        RestartStep::Fetch(_) | RestartStep::Installed(_) | RestartStep::Pause => None,
        RestartStep::Kubelet { .. } => {
            for path in restart.of_kubelet() {
                unless_edited(path, restart.put(path)?)?;
            }
            program::put(restart.failed.is_some())?;
            kubelet()
        }
    };
    Ok(Some((step, probe)))
}

/// Makes the step after the next one, too, if it restarts the scheduler after the controller manager. Neither needs the other.
/// Returns it as [`next`] does.
pub(super) fn beside(
    settings: &Settings,
) -> Result<Option<(RestartStep, Option<PodProbe>)>, ChangeError> {
    let journal = Journal::read(&settings.state, &[]);
    let pod = MachinePod::Scheduler;
    let restart = journal.restarting();
    match restart.filter(|restart| restart.steps.starts_with(&BOTH_CONTROLLERS)) {
        Some(restart) if restart.put(&pod.manifest())? => {
            Ok(Some((RestartStep::Restart(pod), probe(pod, settings))))
        }
        _ => Ok(None),
    }
}

/// Puts the files of static pods in place while the kubelet is stopped, which then starts the pods with them. The manifest of
/// the API server follows once etcd answers.
pub(super) fn put_for_pods(settings: &Settings) -> Result<(), ChangeError> {
    let journal = Journal::read(&settings.state, &[]);
    let Some(restart) = journal.restarting() else {
        return Ok(());
    };
    let paths = restart.files.iter().map(|file| &file.old.path);
    let is_due = |path: &&String| {
        !MachinePod::readers(path).is_empty() && **path != MachinePod::ApiServer.manifest()
    };
    for path in paths.filter(is_due) {
        if !restart.put(path)? {
            return Err(Refusal::Edited(path.clone()).into());
        }
    }
    Ok(())
}

/// Notes that a step is done, or why it failed. After a failure, the old files come back.
pub(super) fn note(settings: &Settings, seen: Result<(), String>) -> Result<(), ChangeError> {
    let mut journal = Journal::read(&settings.state, &[]);
    let Some(restart) = journal.restart.as_mut().filter(|one| !one.steps.is_empty()) else {
        return Ok(());
    };
    match seen {
        Ok(()) => {
            // Before the note: if the machine boots after it without an API server, its kubelet has to find the new etcd. It
            // would not end the old one.
            if let [RestartStep::Stop(_), RestartStep::Restart(pod), ..] = &restart.steps[..] {
                restart.put(&pod.manifest())?;
            }
            restart.steps.remove(0);
        }
        Err(why) => {
            let why = format!("{why}{}", suspects(restart));
            if let Some(host) = restart.host.as_ref().filter(|_| restart.failed.is_some())
                && let Err(error) = host.put(&settings.state, true)
            {
                tracing::warn!(%error, "a host file does not come back");
            }
            tracing::warn!(%why, "the old files come back");
            restart.fail(&why)?;
        }
    }
    if !restart.steps.is_empty() {
        return Ok(journal.write(&settings.state)?);
    }
    let has_given_way =
        restart.failed.is_some() && !restart.rollback_failed && restore::is_waiting(settings);
    journal.close(&settings.state)?;
    if has_given_way {
        // The change was not at fault. The operator sends one again that the agent does not know.
        journal.restart = None;
        journal.write(&settings.state)?;
    }
    Ok(())
}

/// The probe in a pod's manifest. `None`: it has none.
pub(super) fn probe(pod: MachinePod, settings: &Settings) -> Option<PodProbe> {
    let manifest = disk::read(Path::new(&pod.manifest())).ok()?;
    pod_probe(&manifest, settings.listen.ip())
}

/// The probe of this machine's API server. `None`: there is none, or it may still be starting.
pub(super) fn api_server(settings: &Settings, uptime: Duration) -> Option<PodProbe> {
    let probe = || probe(MachinePod::ApiServer, settings);
    (uptime >= START).then(probe).flatten()
}

/// How to ask the kubelet, by its present files.
pub(super) fn kubelet() -> Option<PodProbe> {
    let read = |path: &str| disk::read(Path::new(path)).unwrap_or_default();
    kubelet_probe(&read(KUBELET_CONFIG), &read(KUBELET_FLAGS))
}

/// Tells people where the old files of a change are: back at their own paths. There is no other copy.
fn old_files(restart: &Restart) -> String {
    let files = restart.files.iter().filter(|file| file.old != file.new);
    let files = files.map(|file| file.old.path.as_str());
    let fetched = restart.kubelet.iter();
    let fetched = fetched.filter(|kubelet| kubelet.from != kubelet.to && !kubelet.is_installed);
    let paths: Vec<&str> = files.chain(fetched.map(|_| program::KUBELET)).collect();
    match paths.is_empty() {
        true => String::new(),
        false => format!("; the old files are at {}", paths.join(", ")),
    }
}

/// Tells people what is new in the manifest of the pod that failed, or which files of the kubelet are. Names no values: they
/// may be passwords. If the old files have failed, too, says where these are.
fn suspects(restart: &Restart) -> String {
    let path = match restart.steps.first() {
        _ if restart.failed.is_some() => return old_files(restart),
        Some(RestartStep::Restart(pod)) => pod.manifest(),
        Some(RestartStep::Kubelet { .. }) => {
            let files: Vec<&str> = restart.of_kubelet().collect();
            return match files.is_empty() {
                true => String::new(),
                false => format!("; its new files: {}", files.join(", ")),
            };
        }
        _ => return String::new(),
    };
    if !restart.has_put(&path) {
        return String::new();
    }
    let path = Path::new(&path);
    let texts = disk::kept(path).and_then(|old| Ok((old, disk::read(path)?)));
    let news = texts.map_or_else(|_| Vec::new(), |(old, new)| new_in_manifest(&old, &new));
    match news.is_empty() {
        true => String::new(),
        false => format!("; new in its manifest: {}", news.join(", ")),
    }
}

#[cfg(test)]
mod tests;
