//! What a worker gets, and why it cannot get what it lacks.

use crate::conditions::Cause;
use crate::crd::RolloutStrategy;
use crate::domain::{KubeVersion, KubeletSource, NodePool};
use crate::machine::{Account, KubeletChange};
use crate::rollout::in_place::Edits;

/// A worker that has joined.
pub struct Joined<'a> {
    /// The kubelet's version in the Node's status.
    pub runs: Option<&'a str>,
    /// It runs another version or machine config than its pool has for it.
    pub is_outdated: bool,
    /// It was imaged for that version and machine config. If it is outdated all the same, it has another kubelet.
    pub is_imaged: bool,
    /// Its agent is silent, but has answered since the worker has joined, and its Node is Ready.
    pub may_answer: bool,
}

impl Joined<'_> {
    /// What the kubelet gets, the edited files that this overwrites, and why the worker cannot get what it lacks, with
    /// advice. `account` is what its agent has reported, or why it has not.
    pub fn lacks(
        &self,
        pool: &NodePool,
        account: Result<&Account, &String>,
    ) -> (Option<KubeletChange>, Option<Edits>, Option<Cause>) {
        // Once its agent answers again, that may bring what is new without a boot.
        if pool.rollout.strategy == RolloutStrategy::Reprovision && !self.may_answer {
            let change = self.is_outdated.then(|| reimaged(pool, self.runs));
            let is_in_vain = self.is_outdated && self.is_imaged;
            return (change, None, is_in_vain.then(|| self.in_vain(pool)));
        }
        match account {
            Ok(account) => {
                let (change, obstacle) = in_place(pool, account, self.runs);
                (change, Edits::of(&account.of_kubelet), obstacle)
            }
            Err(why) => (None, None, self.is_outdated.then(|| why.clone().into())),
        }
    }

    /// Why nothing is gained by reimaging it again.
    fn in_vain(&self, pool: &NodePool) -> Cause {
        let (version, runs) = (pool.cluster.version, self.runs.unwrap_or("unknown"));
        let text = format!(
            "it was imaged for {version}, but its kubelet is {runs}: request its release, and reimage it with the right one"
        );
        text.into()
    }
}

/// What the kubelet of a worker has to restart with, and why the worker cannot get what it lacks.
fn in_place(
    pool: &NodePool,
    account: &Account,
    runs: Option<&str>,
) -> (Option<KubeletChange>, Option<Cause>) {
    let change = kubelet_change(pool, account, runs);
    let is_due = change.is_some() || account.is_restarting() || !account.needs_no_restart();
    let obstacle = match is_due {
        true => obstacle_of_change(account, change.as_ref()),
        false => other_kubelet(pool, runs),
    };
    (change, obstacle)
}

/// What the kubelet of a worker gets when its machine is reimaged.
fn reimaged(pool: &NodePool, runs: Option<&str>) -> KubeletChange {
    let to = pool.cluster.version;
    KubeletChange {
        from: runs.and_then(KubeVersion::reported).unwrap_or(to),
        to,
        is_installed: false,
    }
}

/// `None`: it has everything. The program is replaced only if `spec.kubelet.source` says where to get it.
fn kubelet_change(pool: &NodePool, account: &Account, runs: Option<&str>) -> Option<KubeletChange> {
    let cluster = &pool.cluster;
    let from = runs.and_then(KubeVersion::reported);
    let from = from.unwrap_or(cluster.version);
    account.kubelet_change(cluster.kubelet_source.as_ref(), from, cluster.version)
}

/// Why the agent of a worker cannot begin a change, in which the `kubelet` may restart.
pub(in crate::rollout) fn obstacle_of_change(
    account: &Account,
    kubelet: Option<&KubeletChange>,
) -> Option<Cause> {
    let last = account.last_restart.as_ref();
    let step = last.and_then(|last| last.step.as_ref());
    let unfit = kubelet.and_then(|change| account.unfit_for(change));
    let busy = step.map(|step| format!("its agent is at work: {step}").into());
    // `Some(true)`: a file on the worker tells what only a boot brings.
    let other = || account.obstacle(Some(true), "choose Reprovision");
    unfit.or(busy).or_else(other)
}

/// What to do about a kubelet of another release, which no agent replaces.
fn other_kubelet(pool: &NodePool, runs: Option<&str>) -> Option<Cause> {
    let (runs, wanted) = (runs?, pool.cluster.version);
    (runs != wanted.to_string()).then(|| {
        let next = match pool.cluster.kubelet_source {
            Some(KubeletSource::Manual) => format!("install {wanted}, and it restarts with that"),
            _ => format!("replace it, or say in spec.kubelet.source from where it gets {wanted}"),
        };
        format!("its kubelet is {runs}: {next}").into()
    })
}
