//! New contents for files of a running machine: what the operator sends, and what an agent accepts.

use std::borrow::Borrow;
use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::deviation::{Deviation, DeviationKind, WantedFile, impact_on, is_manifest, is_same};
use super::kubelet::{KUBELET_CLIENT, KUBELET_KUBECONFIG};
use super::readers::{AGENT_MANIFEST, Pods, impact_of, is_credential};
use super::report::{MachineReport, ReportedFile, is_note, lasting_sha256};
use super::{
    BOOTSTRAP_KUBECONFIG, FileContent, Impact, KUBELET_FILES, KubeletChange, MachinePod,
    MachineSpec, json,
};
use crate::bounds::Bound;
use crate::domain::untrusted;

/// A file that differs from what is wanted, and that the machine's agent can replace.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LackingFile {
    /// Absolute path.
    pub path: String,
    /// SHA-256 of its [`lasting`](super::lasting) content, as reported by the agent. `None`: it does not exist.
    pub from: Option<String>,
    /// Set if the change overwrites an edit: how often that has happened before.
    pub overwrites: Option<u32>,
}

impl LackingFile {
    /// The order in which files are sent. Certificates that exist come first, because they expire. The agent's manifest is
    /// next: an agent of an earlier release may not know the other files, and would refuse the whole change.
    fn turn(&self) -> u8 {
        let expires = is_credential(&self.path);
        let is_copy = MachinePod::reading(&self.path).is_some();
        match self.path.as_str() {
            AGENT_MANIFEST => 1,
            _ if expires && self.from.is_some() && !is_copy => 0,
            _ => 2,
        }
    }
}

#[cfg(any(test, feature = "fixtures"))]
impl LackingFile {
    /// A file that the machine has with another content.
    pub fn old(path: &str) -> Self {
        Self {
            path: path.to_owned(),
            from: Some("0".repeat(64)),
            overwrites: None,
        }
    }
}

/// New contents for files of one machine. No `Debug`: they may be keys.
#[derive(Clone, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Change {
    /// Name of the machine that it is for.
    pub machine: String,
    /// The operator's name for a change that restarts something. `None`: nothing restarts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restart: Option<String>,
    /// Set if the kubelet restarts. `None`: only static pods do, if anything.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kubelet: Option<KubeletChange>,
    /// The API server stops for a while, because its etcd member is about to be removed. Such a change has no files.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub pauses_api_server: bool,
    /// Paths of edited files that the change may overwrite.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub overwrites: BTreeSet<String>,
    /// The files by path.
    pub files: BTreeMap<String, NewFile>,
}

/// The new version of a file.
#[derive(Clone, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct NewFile {
    /// SHA-256 of the [`lasting`](super::lasting) content that it replaces, hexadecimal. `None`: the file is new.
    pub from: Option<String>,
    /// Permission bits, for example `0o600`.
    #[serde(with = "json::octal")]
    pub mode: u32,
    /// A file keeps its owner. A new one belongs to root.
    pub content: FileContent,
}

/// Why an agent refuses a change.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// It is for another machine. Holds the name of the agent's own.
    #[error("this is machine {0}")]
    OtherMachine(String),
    /// Seedbed renders no file of this path.
    #[error("{0:?} is no file of a machine config")]
    NotOurs(String),
    /// The file needs something else than this change does.
    #[error("{0} is no file for such a change: {1}")]
    Impact(String, Impact),
    /// Another change is under way. Holds its name.
    #[error("static pods are restarting: {0}")]
    Busy(String),
    /// The file differs from what the machine config or the operator has last written.
    #[error("somebody has edited {0}")]
    Edited(String),
    /// Etcd would start in another folder than that of its data.
    #[error("whoever has edited {0} may have moved etcd's data: take that back by hand")]
    Data(String),
    /// The file is not the version that the change replaces.
    #[error("{0} has changed since the operator has looked at it")]
    Changed(String),
    /// The new certificate has expired, or is not valid yet.
    #[error("the new {0} is not valid by this machine's clock")]
    NotValid(String),
    /// The present certificate was issued later.
    #[error(
        "{0} is newer here: the seed was restored from an older backup; seedbed renew issues new certificates"
    )]
    Older(String),
}

impl MachineReport {
    /// The `wanted` files that differ and need no restart. Returns them in turns: certificates that the machine has, then the
    /// agent's own manifest, then all others.
    ///
    /// Leaves out edited files, and the other half of an edited pair. Also leaves out the copy of a pod's kubeconfig while that
    /// pod has another manifest, which may mount this path: the pod would start with a certificate that it never reloads.
    /// And `kubelet.conf` waits for the file that it names, without which the kubelet would not start.
    pub fn lacking<W: Borrow<WantedFile>>(&self, wanted: &[W]) -> Vec<LackingFile> {
        self.lacking_for(wanted, false)
    }

    /// The same. An agent that `rotates` keys knows all files, so it gets them in one turn unless it is about to be replaced.
    pub(super) fn lacking_for<W: Borrow<WantedFile>>(
        &self,
        wanted: &[W],
        rotates: bool,
    ) -> Vec<LackingFile> {
        let may_be_mounted = |file: &WantedFile| {
            let pod = MachinePod::reading(&file.path).filter(|_| file.impact == Impact::Nothing);
            let manifest = pod.map(MachinePod::manifest);
            manifest.is_some_and(|path| self.outdated(wanted).iter().any(|old| old.path == path))
        };
        let is_awaited = |file: &W| {
            let WantedFile { path, impact, .. } = file.borrow();
            // A file of the user may have such a name, and no agent brings that.
            let is_named = *impact == Impact::Reload && path.ends_with(KUBELET_CLIENT);
            is_named && self.files.iter().all(|now| now.path != *path)
        };
        let is_early =
            |file: &WantedFile| file.path == KUBELET_KUBECONFIG && wanted.iter().any(is_awaited);
        let mut lacking = self.differing(wanted, |file, is_new| {
            let is_reloaded = impact_on(&file.path, file.impact, is_new) <= Impact::Reload;
            is_reloaded && !may_be_mounted(file) && !is_early(file)
        });
        let first = lacking.iter().map(LackingFile::turn).min();
        if !rotates || lacking.iter().any(|file| file.path == AGENT_MANIFEST) {
            lacking.retain(|file| Some(file.turn()) == first);
        }
        lacking
    }

    /// The `wanted` files that differ and need the restart of the one static pod that reads them. Leaves out missing files,
    /// which could not be restored, and files of the user, which may have other readers.
    pub fn restarting<W: Borrow<WantedFile>>(&self, wanted: &[W]) -> Vec<LackingFile> {
        self.differing(wanted, |file, is_new| {
            let is_read = Impact::Nothing < file.impact && file.impact < Impact::Machine;
            !is_new && is_read && MachinePod::reading(&file.path).is_some()
        })
    }

    /// The keys among the `wanted` files that differ, and that all machines share.
    pub(super) fn shared<W: Borrow<WantedFile>>(&self, wanted: &[W]) -> Vec<LackingFile> {
        self.differing(wanted, |file, is_new| {
            !is_new && is_shared(&file.path, file.impact)
        })
    }

    /// The `wanted` files that differ and need a restart of the kubelet.
    pub fn of_kubelet<W: Borrow<WantedFile>>(&self, wanted: &[W]) -> Vec<LackingFile> {
        self.differing(wanted, |file, is_new| {
            !is_new && KUBELET_FILES.contains(&file.path.as_str())
        })
    }

    /// The bootstrap kubeconfig of a worker whose kubelet cannot request a certificate any more. The next one is in no
    /// machine config.
    pub(super) fn locked_out(&self) -> Option<LackingFile> {
        let mut files = self.files.iter().filter(|_| self.kubelet_expired);
        let now = files.find(|file| file.path == BOOTSTRAP_KUBECONFIG)?;
        Some(LackingFile {
            path: now.path.clone(),
            from: Some(untrusted(&now.sha256, Bound::ReportedHash.limit())),
            overwrites: None,
        })
    }

    /// This report for an operator that overwrites edits: files that it may overwrite do not count as edited. These are only
    /// files that are reported as changed. A deleted file stays away, because somebody has probably stopped a pod that way.
    pub(super) fn overwriting(&self, deviations: &[Deviation]) -> Self {
        let mut report = self.clone();
        report.edited.retain(|path| {
            let is_told = |file: &Deviation| {
                (&file.path, file.kind) == (path, DeviationKind::Changed) && file.is_edited
            };
            !(self.overwritable.contains_key(path) && deviations.iter().any(is_told))
        });
        report
    }

    /// The `wanted` files that are missing or differ, edited or not.
    pub(super) fn outdated<'a, W: Borrow<WantedFile>>(
        &self,
        wanted: &'a [W],
    ) -> Vec<&'a WantedFile> {
        let found = self.by_path();
        let is_there = |file: &WantedFile| {
            let now = found.get(file.path.as_str());
            now.is_some_and(|now| is_same(now, file))
        };
        let wanted = wanted.iter().map(Borrow::<WantedFile>::borrow);
        let files = wanted.filter(|file| !is_note(&file.path));
        files.filter(|file| !is_there(file)).collect()
    }

    fn by_path(&self) -> BTreeMap<&str, &ReportedFile> {
        let files = self.files.iter();
        files.map(|file| (file.path.as_str(), file)).collect()
    }

    /// The `wanted` files that are missing or differ, without edited ones. `counts` selects among them; its second argument
    /// says whether the file is missing.
    fn differing<W: Borrow<WantedFile>>(
        &self,
        wanted: &[W],
        counts: impl Fn(&WantedFile, bool) -> bool,
    ) -> Vec<LackingFile> {
        if wanted.is_empty() {
            return Vec::new();
        }
        let edited: BTreeSet<&str> = self.edited.iter().map(|path| pair(path)).collect();
        let found = self.by_path();
        let wanted = wanted.iter().map(Borrow::<WantedFile>::borrow);
        let ours = wanted.filter(|file| !is_note(&file.path) && !edited.contains(pair(&file.path)));
        let differing = ours.filter_map(|file| {
            let now = found.get(file.path.as_str());
            let is_there = now.is_some_and(|now| is_same(now, file));
            (!is_there && counts(file, now.is_none())).then(|| LackingFile {
                path: file.path.clone(),
                from: now.map(|now| untrusted(&now.sha256, Bound::ReportedHash.limit())),
                overwrites: self.overwritable.get(&file.path).map(|before| before.times),
            })
        });
        differing.collect()
    }
}

/// Whether static pods read this key at start. The CA of an etcd that is elsewhere is no part of a rotation.
fn is_shared(path: &str, impact: Impact) -> bool {
    let readers = MachinePod::readers(path);
    MachinePod::reading(path).is_none() && readers.first().is_some_and(|pod| pod.impact() == impact)
}

/// The common part of both paths of a pair: without `.crt` or `.key`.
fn pair(path: &str) -> &str {
    let certificate = path.strip_suffix(".crt");
    certificate.or(path.strip_suffix(".key")).unwrap_or(path)
}

impl Change {
    /// The change that brings the `lacking` files of a `wanted` machine.
    pub fn new(machine: &str, lacking: &[LackingFile], wanted: &MachineSpec) -> Self {
        let edited = lacking.iter().filter(|file| file.overwrites.is_some());
        let files = wanted.files.iter().filter_map(|file| {
            let mut lacking = lacking.iter();
            let now = lacking.find(|lacking| lacking.path == file.path)?;
            let new = NewFile {
                from: now.from.clone(),
                mode: file.mode,
                content: file.content.clone(),
            };
            Some((file.path.clone(), new))
        });
        Self {
            machine: machine.to_owned(),
            restart: None,
            kubelet: None,
            pauses_api_server: false,
            overwrites: edited.map(|file| file.path.clone()).collect(),
            files: files.collect(),
        }
    }

    /// The change of this `name` that stops the API server of a machine for a while.
    pub fn pause(machine: &str, name: String) -> Self {
        Self {
            restart: Some(name),
            pauses_api_server: true,
            ..Self::new(machine, &[], &MachineSpec::default())
        }
    }

    /// The change for [`Change::from_json`], private keys included.
    pub fn to_json(&self) -> Vec<u8> {
        serde_json::to_vec(self).expect("all keys are texts")
    }

    /// Reads what [`Change::to_json`] wrote, and checks each content against its hash.
    ///
    /// # Errors
    /// A message without any content.
    pub fn from_json(text: &[u8]) -> Result<Self, String> {
        json::read(text)
    }

    /// Checks whether `machine`, with the files `found`, may make the change. Somebody has changed the files in `edited`.
    ///
    /// # Errors
    /// The first reason to refuse it.
    pub fn check(
        &self,
        machine: &str,
        certificates_dir: &str,
        found: &[ReportedFile],
        edited: &[String],
    ) -> Result<(), Refusal> {
        if self.machine != machine {
            return Err(Refusal::OtherMachine(machine.to_owned()));
        }
        let at = |path: &str| found.iter().find(|file| file.path == path);
        let pods = Pods::of(|path| at(path).is_some());
        for (path, new) in &self.files {
            let (path, now) = (path.clone(), at(path));
            match impact_of(&path, certificates_dir, pods) {
                None => return Err(Refusal::NotOurs(path)),
                Some(impact) if !self.may_bring(&path, impact, new) => {
                    return Err(Refusal::Impact(path, impact));
                }
                // Already made: the operator missed the response.
                Some(_) if now == Some(&new.reported(&path)) => {}
                Some(_) if edited.contains(&path) => return Err(Refusal::Edited(path)),
                Some(_) if now.map(|now| &now.sha256) != new.from.as_ref() => {
                    return Err(Refusal::Changed(path));
                }
                Some(_) => {}
            }
        }
        // Nobody can tell how an edited or a foreign pod behaves during restarts.
        let mut edited = edited.iter().filter(|_| self.restart.is_some());
        match edited.find(|path| is_manifest(path)) {
            Some(path) => Err(Refusal::Edited(path.clone())),
            None => Ok(()),
        }
    }

    /// Whether this kind of change may replace a file with this impact.
    fn may_bring(&self, path: &str, impact: Impact, new: &NewFile) -> bool {
        // Without an old version, there is no way back.
        let may_go_back = new.from.is_some();
        match (&self.restart, &self.kubelet) {
            (None, _) => impact_on(path, impact, !may_go_back) <= Impact::Reload,
            (Some(_), None) => {
                (MachinePod::reading(path).is_some() || is_shared(path, impact)) && may_go_back
            }
            (Some(_), Some(_)) => KUBELET_FILES.contains(&path) && may_go_back,
        }
    }
}

impl NewFile {
    /// The file as an agent reports it once it is at this path.
    pub fn reported(&self, path: &str) -> ReportedFile {
        ReportedFile {
            path: path.to_owned(),
            mode: self.mode,
            sha256: lasting_sha256(path, &self.content),
        }
    }
}

#[cfg(test)]
mod tests;
