//! Agents die again and again while their machines change.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Result, ensure};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use seedbed::machine::MachinePod;
use serde_json::json;

use crate::faults::agents::kill;
use crate::faults::trial::{LIMIT, Trial};
use crate::kills;
use crate::manifest::{Base, Edit};
use crate::reprovision::wait_idle;
use crate::stage::{self, MachineStage, tell};

const NAME: &str = "deaths";
const DEATHS: usize = 200;
/// Longest time between two deaths. A pod takes up to half a minute to restart, which one agent has to see from the beginning.
const PAUSE: Duration = Duration::from_secs(8);

#[test]
fn machines_change_although_their_agents_die_at_random_moments() {
    stage::run(|stage| kills::seeded(NAME, |seed| changed(stage, seed)));
}

fn changed(stage: &MachineStage, seed: u64) -> Result<()> {
    let mut trial = Trial::found(stage, NAME)?;
    trial.cluster.edit(&no_backoff())?;
    wait_idle(&trial.cluster, LIMIT)?;
    let before = files(&trial)?;
    let (mut random, mut changes) = (StdRng::seed_from_u64(seed), 0);
    for _ in 0..DEATHS {
        if trial.changed()?.len() == trial.machines.len() {
            trial.change()?;
            changes += 1;
        }
        std::thread::sleep(PAUSE.mul_f64(random.random()));
        let victim = random.random_range(0..trial.machines.len());
        kill(&trial.machines[victim])?;
    }
    trial.check_whole()?;
    tell(NAME, &format!("{DEATHS} deaths in {changes} changes"));
    let now = files(&trial)?;
    let other: Vec<&String> = before.symmetric_difference(&now).collect();
    ensure!(other.is_empty(), "these files have changed: {other:#?}");
    Ok(())
}

/// Machine, hash and path of all files where agents may write. Without the schedulers' manifests, which are to change.
fn files(trial: &Trial<'_>) -> Result<BTreeSet<String>> {
    let manifest = MachinePod::Scheduler.manifest();
    let mut files = BTreeSet::new();
    for machine in &trial.machines {
        let found = machine.shell_output("find /etc /usr/bin -type f -exec sha256sum {} +")?;
        let found = found.lines().filter(|file| !file.ends_with(&manifest));
        files.extend(found.map(|file| format!("{} {file}", machine.name())));
    }
    Ok(files)
}

/// Otherwise, the kubelet starts a pod that ends again and again only every five minutes.
fn no_backoff() -> Edit {
    let config = json!({"featureGates": {"KubeletCrashLoopBackOffMax": true}, "crashLoopBackOff": {"maxContainerRestartPeriod": "1s"}});
    Edit::of(Base::Demo).spec(json!({"kubelet": {"config": config}}))
}

validate![no_backoff()];
