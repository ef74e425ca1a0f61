//! What the agent stores about a change that its process on the host makes.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use super::disk;
use crate::machine::host::HostWork;
use crate::machine::{ReportedFile, RestartStep};

/// The folder in the agent's state folder with the new and old files of the change under way.
pub(super) const FOLDER: &str = "host";

/// The part of a change that only the process on the host can make, as the journal has it.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub(super) struct OnHost {
    pub work: HostWork,
    /// The note and the owner of each file in [`HostWork::written`].
    pub written: Vec<(ReportedFile, String)>,
    /// The paths of host files that are in folders which reports cover.
    pub seen: Vec<String>,
    /// All steps, including those that are done.
    pub steps: Vec<RestartStep>,
    /// Etcd reads a host file, and has no new manifest for which the kubelet would restart it.
    pub ends_etcd: bool,
}

/// A file of the change under way.
pub(super) fn own(state: &Path, name: &str) -> PathBuf {
    state.join(FOLDER).join(name)
}

/// Deletes the new contents and the copies of the old files, which may be keys.
pub(super) fn discard(state: &Path) -> io::Result<()> {
    disk::unless_missing(fs::remove_dir_all(state.join(FOLDER)))
}
