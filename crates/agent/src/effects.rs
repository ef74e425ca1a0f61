//! Judges a change by what the API server still does after its restart. One that is ready may yet refuse every pod's token, fail to
//! read Secrets, or admit no pod that could run the operator. The operator might then be unable to take the change back.
//!
//! Only what worked before the change is expected after it. The agent asks the API server of its own machine, as the controller
//! manager and with the tokens of the pods beside it. No Secret and no token reaches its notes or its messages.

mod operator_pod;

use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use futures::future::join_all;
use serde::{Deserialize, Serialize};
use tokio::time::sleep;

use self::operator_pod::OperatorPod;
use super::api_server::{ApiServer, Failure, get};
use super::journal::Journal;
use super::{Settings, disk};
use crate::machine::{MachinePod, RestartStep};

/// Name of the [`Baseline`] in the agent's state folder.
const NOTE: &str = "effects.json";
const PODS: &str = "/var/lib/kubelet/pods";
/// What Seedbed encrypts. The selector matches nothing, so the API server has to read all of them, and sends none.
const STORED: [(&str, &str); 2] = [
    ("Secrets", "/api/v1/secrets?labelSelector=a,!a"),
    ("ConfigMaps", "/api/v1/configmaps?labelSelector=a,!a"),
];
const MOST_TOKENS: usize = 64;
/// An API server that has just started may be filling its caches, and a kubelet may have yet to remove a deleted pod's token.
const ATTEMPTS: u32 = 10;
const PAUSE: Duration = Duration::from_secs(2);

/// What the API server did before a change.
#[derive(Default, Deserialize, Serialize)]
#[serde(default)]
struct Baseline {
    change: String,
    /// The files with tokens that it accepted, and with those that it refused.
    accepted: BTreeSet<PathBuf>,
    refused: BTreeSet<PathBuf>,
    /// Of [`STORED`].
    readable: BTreeSet<String>,
    operator: Option<OperatorPod>,
}

/// Notes what works, unless that was done for the change under way or the change leaves the API server alone.
pub(super) async fn note_baseline(settings: &Settings, on_host: bool) {
    let journal = Journal::read(&settings.state, &[]);
    let restart = journal.restarting().filter(|restart| {
        restart.is_on_host() == on_host
            && restart.failed.is_none()
            && restart
                .steps
                .contains(&RestartStep::Restart(MachinePod::ApiServer))
    });
    let Some(restart) = restart.filter(|restart| baseline(settings, &restart.name).is_none())
    else {
        return;
    };
    let mut baseline = match ApiServer::of_machine(settings).await {
        Some(server) => server.baseline(Path::new(PODS)).await,
        None => Baseline::default(),
    };
    if baseline.readable.is_empty() {
        tracing::warn!(
            "the API server does not answer as expected, so the change will not be judged by its effects"
        );
    }
    // A rotation revokes tokens on purpose.
    if restart
        .files
        .iter()
        .any(|file| file.old.path.ends_with("/sa.pub"))
    {
        baseline.accepted.clear();
    }
    baseline.change.clone_from(&restart.name);
    let path = settings.state.join(NOTE);
    let write = || {
        disk::stage(&path, 0o600, &serde_json::to_vec(&baseline)?)?;
        disk::put(&path)
    };
    if let Err::<_, io::Error>(error) = write() {
        tracing::warn!(%error, "the change will not be judged by its effects");
    }
}

fn baseline(settings: &Settings, change: &str) -> Option<Baseline> {
    let noted: Baseline =
        serde_json::from_slice(&fs::read(settings.state.join(NOTE)).ok()?).ok()?;
    (noted.change == change).then_some(noted)
}

/// Waits until the API server does all that it did before this `change`.
///
/// # Errors
/// What it no longer does, for people.
pub(super) async fn check(settings: &Settings, change: &str) -> Result<(), String> {
    let (Some(before), Some(server)) = (
        baseline(settings, change),
        ApiServer::of_machine(settings).await,
    ) else {
        return Ok(());
    };
    let judged = server.judge(&before, &settings.machine).await;
    judged.map_err(|loss| format!("with its new files, kube-apiserver {loss}"))
}

impl ApiServer {
    async fn baseline(&self, pods: &Path) -> Baseline {
        let mut found = Baseline::default();
        // One that is down has nothing to lose, and its repair should not wait.
        if get(&self.client, "/version").await.is_err() {
            return found;
        }
        let paths = BTreeSet::from_iter(tokens(pods));
        let stored = join_all(STORED.map(|(kind, path)| async move {
            get(&self.client, path)
                .await
                .is_ok()
                .then(|| kind.to_owned())
        }));
        let (answers, stored, operator) =
            tokio::join!(self.try_tokens(&paths), stored, OperatorPod::find(self));
        for (answer, path) in answers.into_iter().zip(paths) {
            match answer {
                Some(Ok(())) => drop(found.accepted.insert(path)),
                Some(Err(failure)) if failure.code.is_some() => drop(found.refused.insert(path)),
                _ => {}
            }
        }
        Baseline {
            readable: stored.into_iter().flatten().collect(),
            operator,
            ..found
        }
    }

    async fn judge(&self, before: &Baseline, node: &str) -> Result<(), String> {
        patiently(|| self.accepts_tokens(before)).await?;
        patiently(|| self.reads(before)).await?;
        match &before.operator {
            Some(pod) => pod.starts(self, node).await,
            None => Ok(()),
        }
    }

    async fn accepts_tokens(&self, before: &Baseline) -> Result<(), String> {
        let answers = self
            .try_tokens(&before.accepted)
            .await
            .into_iter()
            .flatten();
        let failures = Vec::from_iter(answers.filter_map(Result::err));
        let Some(first) = failures.first() else {
            return Ok(());
        };
        // If it accepts tokens that it refused, the change takes back an earlier one that had the same effect.
        if self
            .try_tokens(&before.refused)
            .await
            .iter()
            .flatten()
            .any(Result::is_ok)
        {
            return Ok(());
        }
        Err(format!(
            "refuses the tokens of {} running pods ({}); keep the old service-account-issuer and api-audiences beside the new ones",
            failures.len(),
            first.message
        ))
    }

    async fn reads(&self, before: &Baseline) -> Result<(), String> {
        for (kind, path) in STORED {
            if !before.readable.contains(kind) {
                continue;
            }
            match get(&self.client, path).await {
                Err(failure) if !failure.is_unauthenticated() => {
                    return Err(format!(
                        "cannot read the stored {kind} ({})",
                        failure.message
                    ));
                }
                _ => {}
            }
        }
        Ok(())
    }

    async fn try_tokens(&self, paths: &BTreeSet<PathBuf>) -> Vec<Option<Result<(), Failure>>> {
        let mut answers = Vec::new();
        // One at a time, because each has a connection of its own, and the agent has little memory.
        for path in paths {
            let answer = self.try_token(path).await;
            let is_silent = matches!(answer, Some(Err(Failure { code: None, .. })));
            answers.push(answer);
            if is_silent {
                break;
            }
        }
        answers
    }

    /// Asks for what every service account may read. `None`: the pod has gone.
    async fn try_token(&self, path: &Path) -> Option<Result<(), Failure>> {
        let client = self.with_token(fs::read_to_string(path).ok()?)?;
        Some(get(&client, "/api").await.map(drop))
    }
}

/// The tokens that the kubelet keeps for the API, which admission has added to the pods.
fn tokens(pods: &Path) -> impl Iterator<Item = PathBuf> {
    let entries = |folder: &Path| fs::read_dir(folder).into_iter().flatten().flatten();
    let volumes = entries(pods)
        .flat_map(move |pod| entries(&pod.path().join("volumes/kubernetes.io~projected")));
    let ours = volumes.filter(|volume| {
        volume
            .file_name()
            .to_string_lossy()
            .starts_with("kube-api-access-")
    });
    ours.map(|volume| volume.path().join("token"))
        .take(MOST_TOKENS)
}

async fn patiently<T, F: Future<Output = Result<T, String>>>(
    attempt: impl Fn() -> F,
) -> Result<T, String> {
    for _ in 1..ATTEMPTS {
        match attempt().await {
            Err(_) => sleep(PAUSE).await,
            passed => return passed,
        }
    }
    attempt().await
}

#[cfg(test)]
mod tests;
