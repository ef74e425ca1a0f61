//! Ends a static pod before its new manifest comes.
//!
//! A changed manifest is a new pod. While the old one has its name, a kubelet tries the new one only every 10 to 15 s, and the end
//! of the old one does not wake it (kubernetes/kubernetes#139502).

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use tokio::time::{sleep, timeout};

use super::changes::ChangeError;
use super::journal::Journal;
use super::{Settings, disk, gates, restart};
use crate::machine::{MachinePod, RestartStep};

const PODS: &str = "/var/lib/kubelet/pods";
const PAUSE: Duration = Duration::from_millis(100);
/// The kubelet may remove a pod's folder about half a second before it frees the pod's name.
const RELEASE: Duration = Duration::from_secs(1);

/// A pod whose manifest was taken away.
pub(super) struct OldPod {
    /// The kubelet removes it once the pod has ended. The pod's port closes too early to tell.
    folder: PathBuf,
    grace: Duration,
}

/// Takes away the manifests that the next steps will replace. Whatever happens then, these steps put the new ones in place.
pub(super) fn end(settings: &Settings, on_host: bool) -> Result<Vec<OldPod>, ChangeError> {
    let journal = Journal::read(&settings.state, &[]);
    let restart = journal.restarting();
    // The way back stays as plain as it can be. In a minor upgrade, the pods have ended with their kubelet.
    let Some(restart) = restart.filter(|restart| {
        let is_minor = restart
            .kubelet
            .as_ref()
            .is_some_and(|kubelet| kubelet.is_minor());
        restart.is_on_host() == on_host && restart.failed.is_none() && !is_minor
    }) else {
        return Ok(Vec::new());
    };
    let count = if restart.steps.starts_with(&restart::BOTH_CONTROLLERS) {
        2
    } else {
        1
    };
    let mut ended = Vec::new();
    for step in restart.steps.iter().take(count) {
        // Only its guard takes the manifest of etcd away.
        if let RestartStep::Restart(pod) = *step
            && pod != MachinePod::Etcd
            && restart.has_old(&pod.manifest())
            && let Some(folder) = folder_of(pod)
            && restart.take_away(&pod.manifest())?
        {
            let grace = restart::probe(pod, settings).map(|probe| probe.grace);
            ended.push(OldPod {
                folder,
                grace: grace.unwrap_or_default(),
            });
        }
    }
    Ok(ended)
}

/// Gives up in the end, because the step itself says what has not happened.
pub(super) async fn wait(pods: Vec<OldPod>) {
    if pods.is_empty() {
        return;
    }
    for pod in pods {
        let gone = async {
            while pod.folder.exists() {
                sleep(PAUSE).await;
            }
        };
        let _ = timeout(gates::NOTICE + pod.grace, gone).await;
    }
    sleep(RELEASE).await;
}

/// `None`: the pod does not run, or the kubelet has another root.
fn folder_of(pod: MachinePod) -> Option<PathBuf> {
    let folders = fs::read_dir(disk::place(Path::new(PODS))).ok()?.flatten();
    // Other pods may have containers of the same name, but their UIDs have dashes.
    let of_static_pods =
        folders.filter(|folder| !folder.file_name().to_string_lossy().contains('-'));
    let mut paths = of_static_pods.map(|folder| folder.path());
    paths.find(|folder| folder.join("containers").join(pod.name()).exists())
}
