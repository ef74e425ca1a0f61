//! Kills the operator: at moments that a test chooses, or again and again while a test runs.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use seedbed::crd::EtcdCluster;
use serde_json::Value;
use testbed::release::{self, Replica};

use crate::stage::{MachineStage, soak, tell};
use crate::watch::Watch;

/// Maximum number of kills while a test runs.
const KILLS: u32 = 10;
/// The operator dies within this time after it has recorded a change of membership. Changes stay on record for about a second.
const INTO_A_CHANGE: Duration = Duration::from_millis(1500);
/// Longest life of an operator that records no change. A new operator watches a silent member for less than that before it
/// trusts the time that the last one has recorded.
const LIFE: Duration = Duration::from_secs(45);
const POLL: Duration = Duration::from_millis(10);

/// Runs a test with a random seed, and prints that. `SEEDBED_E2E_SEED` repeats a run.
pub fn seeded(name: &str, test: impl FnOnce(u64) -> Result<()>) -> Result<()> {
    let seed = testbed::random::seed("SEEDBED_E2E_SEED");
    tell(name, &format!("SEEDBED_E2E_SEED={seed}"));
    test(seed).with_context(|| format!("again with SEEDBED_E2E_SEED={seed}"))
}

/// Starts the operator, and kills it after `live`.
pub fn live_and_die(stage: &MachineStage, live: impl FnOnce() -> Result<()>) -> Result<()> {
    let operator = stage.operator("seedbed-0")?;
    live()?;
    operator.process().kill()?;
    take_lease_away(stage)
}

/// Deletes the dead leader's Lease, because its expiry would take 15 s each time. `operator_killed` also tests a takeover
/// without this.
fn take_lease_away(stage: &MachineStage) -> Result<()> {
    let delete = [
        "-n",
        release::NAMESPACE,
        "delete",
        "lease",
        "seedbed",
        "--ignore-not-found",
    ];
    stage.kubectl(&delete).map(drop)
}

/// Runs a test with an operator. In `make soak`, the operator is killed up to ten times meanwhile, preferably while it changes
/// the members of the EtcdCluster `etcd`.
pub fn with_an_operator(
    stage: &MachineStage,
    etcd: &str,
    story: impl FnOnce(&MachineStage) -> Result<()>,
) -> Result<()> {
    if soak() {
        return seeded(etcd, |seed| dying(stage, etcd, seed, || story(stage)));
    }
    stage.with_operator(story)
}

fn dying(
    stage: &MachineStage,
    etcd: &str,
    seed: u64,
    story: impl FnOnce() -> Result<()>,
) -> Result<()> {
    let told = AtomicBool::new(false);
    let last = std::thread::scope(|scope| {
        let killer = scope.spawn(|| kill_again_and_again(stage, etcd, seed, &told));
        let ended = story();
        told.store(true, Ordering::Relaxed);
        let last = killer.join().map_err(|_| anyhow!("the killer panicked"))?;
        ended?;
        last
    })?;
    last.process().stop()
}

/// Kills the operator until the test has ended, at most [`KILLS`] times. Returns the last one, which lives.
fn kill_again_and_again(
    stage: &MachineStage,
    etcd: &str,
    seed: u64,
    told: &AtomicBool,
) -> Result<Replica> {
    let mut random = StdRng::seed_from_u64(seed);
    let etcds = Watch::begin::<EtcdCluster>(stage)?;
    let pending = || pending(&etcds, etcd);
    let mut kills = 0;
    while kills < KILLS && !told.load(Ordering::Relaxed) {
        let begun = Instant::now();
        live_and_die(stage, || {
            let before = pending();
            let new = |now: &Value| !now.is_null() && *now != before;
            let on = || begun.elapsed() < LIFE && !told.load(Ordering::Relaxed);
            while on() && !new(&pending()) {
                std::thread::sleep(POLL);
            }
            std::thread::sleep(INTO_A_CHANGE.mul_f64(random.random()));
            Ok(())
        })?;
        kills += 1;
        let (life, found) = (begun.elapsed(), pending());
        tell(
            etcd,
            &format!("kill {kills} after {life:.1?}, on record: {found}"),
        );
    }
    stage.operator("seedbed-0")
}

/// The recorded operation, without the number of attempts. `null` if there is none, or no EtcdCluster yet.
fn pending(etcds: &Watch, etcd: &str) -> Value {
    let newest = etcds.newest(etcd).unwrap_or_default();
    let mut found = newest["status"]["pendingOperation"].clone();
    for tried in ["attempts", "message"] {
        if let Some(found) = found.as_object_mut() {
            found.remove(tried);
        }
    }
    found
}
