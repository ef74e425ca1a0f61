//! Carries out the steps of a change: `restart` changes the files, and `gates` waits for what reads them.

use std::future::ready;
use std::sync::Arc;
use std::time::Duration;

use futures::future::{join_all, try_join_all};
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use super::changes::ChangeError;
use super::gates::Proof;
use super::journal::{Journal, Restart};
use super::{
    Agent, RETRY, Settings, alone, crash_loop, effects, gates, host, last_line, old_pods, program,
    reboot, restart, restore, static_pods,
};
use crate::machine::host::{REBOOT_STEP, WRITE_HOST_FILES};
use crate::machine::{KubeletChange, MachinePod, PodProbe, RestartStep};

/// Longest interval at which a kubelet retries an API server that does not answer.
const HEARD: Duration = Duration::from_secs(60);
/// A restore that is only being planned does not disturb a pod that restarts within this time.
const USUAL_RESTART: Duration = Duration::from_secs(45);

impl Agent {
    /// Carries out what is left of a change. In the pod, that restarts static pods; on the host (`on_host`), the kubelet.
    pub(super) async fn restart(self: &Arc<Self>, on_host: bool) {
        let mut may_be_held = !on_host && self.lacks_api_server().await;
        effects::note_baseline(&self.settings, on_host).await;
        let mut unproven = Vec::new();
        loop {
            // A kubelet that is held ends no pod.
            if !may_be_held {
                let end = move |settings: &Settings| old_pods::end(settings, on_host);
                old_pods::wait(Arc::clone(self).work(end).await.unwrap_or_default()).await;
            }
            let next = move |settings: &Settings| restart::next(settings, on_host);
            let seen = match Arc::clone(self).work(next).await {
                Ok(None) => return,
                Ok(Some(step)) => self.watch(step, may_be_held, &mut unproven).await,
                Err(ChangeError::Refused(refusal)) => vec![Err(refusal.to_string())],
                Err(error) => {
                    tracing::warn!(%error, "nothing can restart with new files yet");
                    sleep(RETRY).await;
                    continue;
                }
            };
            for seen in seen {
                if seen.is_err() {
                    may_be_held |= !on_host;
                    unproven.clear();
                }
                self.note(seen).await;
            }
        }
    }

    /// Waits for a step, and for the one that may be made beside it. Returns their results in order, up to the first failure.
    ///
    /// A change goes on at a pod's first answer, and that pod is then `unproven`. Its last step watches all of them together.
    async fn watch(
        self: &Arc<Self>,
        first: (RestartStep, Option<PodProbe>),
        may_be_held: bool,
        unproven: &mut Vec<(MachinePod, PodProbe)>,
    ) -> Vec<Result<(), String>> {
        // After an error, that step has its own turn.
        let second = Arc::clone(self).work(restart::beside).await.ok().flatten();
        let steps = Vec::from_iter([first].into_iter().chain(second));
        let journal = Journal::read(&self.settings.state, &[]);
        let goes_on = journal
            .restarting()
            .is_some_and(|restart| restart.failed.is_none() && restart.steps.len() > steps.len());
        let to_prove = if goes_on {
            Vec::new()
        } else {
            std::mem::take(unproven)
        };
        let waits = steps.into_iter().enumerate().map(|(index, (step, probe))| {
            tracing::info!(%step, "new files for what reads them at its start");
            let proof = match (&step, &probe) {
                (RestartStep::Restart(pod), Some(probe)) if goes_on => {
                    unproven.push((*pod, probe.clone()));
                    Proof::Answers
                }
                _ => Proof::Stays,
            };
            // One restart of the kubelet frees both pods.
            let free = move || Arc::clone(self).free_pod(may_be_held && index == 0);
            wait(&self.settings, step, probe, proof, free)
        });
        let on_host = journal.restarting().is_some_and(Restart::is_on_host);
        let proofs = to_prove
            .into_iter()
            .map(|(pod, probe)| stays(&self.settings, pod, probe, on_host));
        let (mut seen, proven) = tokio::join!(join_all(waits), try_join_all(proofs));
        if let (Some(last), Err(why)) = (seen.last_mut(), proven) {
            // It is the earlier failure, and may be the cause of the later one.
            *last = Err(why);
        }
        let failure = seen.iter().position(Result::is_err);
        seen.truncate(failure.map_or(seen.len(), |index| index + 1));
        seen
    }

    /// Retries only the note. Repeating the step would restart the kubelet and all static pods until the disk has room.
    async fn note(self: &Arc<Self>, seen: Result<(), String>) {
        loop {
            let seen = seen.clone();
            let note = move |settings: &Settings| restart::note(settings, seen);
            let Err(error) = Arc::clone(self).work(note).await else {
                return;
            };
            tracing::warn!(%error, "cannot note how far that is");
            sleep(RETRY).await;
        }
    }

    /// If the machine went down while its API server was stopped, starts that first, so that the kubelet can reach it.
    pub(super) async fn finish_boot(self: &Arc<Self>) {
        let stopped = Arc::clone(self).work(restart::bring_back_api_server);
        if let Ok(Some((step, probe))) = stopped.await {
            // If it does not answer, the change may be what repairs it.
            let _ = wait(&self.settings, step, probe, Proof::Stays, || ready(())).await;
            sleep(HEARD).await;
        }
    }

    /// Whether the API server of this machine does not answer. The kubelet may have started meanwhile.
    async fn lacks_api_server(self: &Arc<Self>) -> bool {
        let read = |settings: &Settings| {
            Ok::<_, ChangeError>(restart::probe(MachinePod::ApiServer, settings))
        };
        match Arc::clone(self).work(read).await {
            Ok(Some(probe)) => !gates::answers(&probe).await,
            _ => false,
        }
    }

    /// A kubelet that starts while its API server is down replaces no static pod until it reaches an API server
    /// (kubernetes/kubernetes#105543). After another restart, it runs the manifest that is there.
    async fn free_pod(self: Arc<Self>, may_be_held: bool) {
        if may_be_held && let Err(error) = self.work(host::free_pod).await {
            tracing::warn!(%error, "the kubelet does not restart");
        }
    }
}

/// Carries out what is left of a step, and waits until it has taken effect. `free` is as for [`gates::wait`].
async fn wait<K: Future<Output = ()>>(
    settings: &Settings,
    step: RestartStep,
    probe: Option<PodProbe>,
    proof: Proof,
    free: impl Fn() -> K,
) -> Result<(), String> {
    let (own, of_host) = (settings.clone(), step.clone());
    let done = spawn_blocking(move || carry_out(&own, &of_host)).await;
    done.map_err(|error| error.to_string())??;
    let journal = Journal::read(&settings.state, &[]);
    let restart = journal.restarting();
    let on_host = restart.is_some_and(Restart::is_on_host);
    let kubelet = restart.and_then(|restart| restart.kubelet.as_ref());
    let goes_back = restart.is_some_and(|restart| restart.failed.is_some());
    let seen = async {
        match (&step, &probe) {
            _ if on_host && step == REBOOT_STEP => Ok(()),
            // The old pod has ended with the old kubelet.
            (RestartStep::Restart(pod), Some(probe))
                if kubelet.is_some_and(KubeletChange::is_minor) =>
            {
                gates::wait_for_start(*pod, probe, proof).await
            }
            _ => tokio::select! {
                seen = gates::wait(&step, probe.as_ref(), proof, free) => seen,
                why = crash_loop::of_kubelet(&step) => Err(why),
            },
        }
    };
    let seen = tokio::select! {
        seen = seen => seen,
        seen = give_way(settings, goes_back), if matches!(step, RestartStep::Restart(_)) => seen,
    };
    let Err(why) = seen else {
        let judged =
            restart.filter(|_| step == RestartStep::Restart(MachinePod::ApiServer) && !goes_back);
        return match judged {
            Some(restart) => Box::pin(effects::check(settings, &restart.name)).await,
            None => Ok(()),
        };
    };
    let settings = settings.clone();
    let quoted = spawn_blocking(move || match step {
        RestartStep::Kubelet { .. } => last_line::of_service("kubelet", &why),
        RestartStep::Restart(pod) => last_line::of_pod(&settings, pod, on_host, &why),
        _ => why,
    });
    Err(quoted.await.map_err(|error| error.to_string())?)
}

/// Waits until a pod that has answered once keeps doing so.
async fn stays(
    settings: &Settings,
    pod: MachinePod,
    probe: PodProbe,
    on_host: bool,
) -> Result<(), String> {
    let seen = tokio::select! {
        seen = gates::wait_for_start(pod, &probe, Proof::Stays) => seen,
        seen = give_way(settings, false) => seen,
    };
    let Err(why) = seen else {
        return Ok(());
    };
    let settings = settings.clone();
    let quoted = spawn_blocking(move || last_line::of_pod(&settings, pod, on_host, &why));
    Err(quoted.await.map_err(|error| error.to_string())?)
}

/// Without a quorum, neither etcd nor the API server gets ready, with new files or with old ones. The restore that repairs this
/// needs the machine, so the change is taken back without waiting for them.
async fn give_way(settings: &Settings, goes_back: bool) -> Result<(), String> {
    if !goes_back {
        sleep(USUAL_RESTART).await;
    }
    while !restore::is_waiting(settings) {
        sleep(RETRY).await;
    }
    goes_back
        .then_some(())
        .ok_or_else(|| "a restore of etcd needs this machine".to_owned())
}

/// Carries out the part of a step that is no change of files.
fn carry_out(settings: &Settings, step: &RestartStep) -> Result<(), String> {
    let journal = Journal::read(&settings.state, &[]);
    let restart = journal.restarting();
    let goes_back = restart.is_some_and(|restart| restart.failed.is_some());
    let end_pods = || {
        static_pods::end()?;
        alone(settings, restart::put_for_pods).map_err(|error| error.to_string())
    };
    match (step, restart.and_then(|restart| restart.host.as_ref())) {
        (RestartStep::Fetch(version), _) => program::fetch(*version, host::ctr),
        (RestartStep::Installed(version), _) => program::check_installed(*version),
        (RestartStep::Kubelet { ends_pods }, _) => host::restart(*ends_pods, end_pods),
        (_, Some(host)) if *step == WRITE_HOST_FILES => host.write_files(settings, goes_back),
        (_, Some(_)) if *step == REBOOT_STEP => reboot::reboot(settings),
        (RestartStep::Restart(MachinePod::Etcd), Some(host)) if host.ends_etcd => {
            static_pods::end_etcd()
        }
        _ => Ok(()),
    }
}
