//! Compares the model of `membership_search` with real etcd. Random walks of faults, repairs and changes of membership, wise or
//! not, have to get the same answers from both.
//!
//! `SEEDBED_MODEL_SEED=7` repeats one walk and prints each step, `SEEDBED_MODEL_WALKS=1000` sets the number of walks.

#[path = "../support/etcd_rules.rs"]
mod etcd_rules;
#[path = "../../crates/core/tests/membership_search/fast.rs"]
mod fast;
#[path = "../../crates/core/tests/membership_search/operator.rs"]
#[allow(dead_code, reason = "shared with the search")]
mod operator;
#[path = "../../crates/core/tests/membership_search/state.rs"]
#[allow(dead_code, reason = "shared with the search")]
mod state;
#[path = "../../crates/core/tests/membership_search/world.rs"]
#[allow(dead_code, reason = "shared with the search")]
mod world;

mod alarm;
mod cluster;
mod compare;
mod gone;
mod walk;

use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use compare::Counts;
use testbed::StateDir;
use testbed::progress::say;

/// Number of walks, unless `SEEDBED_MODEL_WALKS` is set.
const WALKS: u64 = 200;
/// How many walks run at the same time. They mostly wait.
const PARALLEL: u8 = 12;

fn number(variable: &str) -> Option<u64> {
    std::env::var(variable).ok()?.parse().ok()
}

/// Whatever happens, etcd gives the model's answers, lists the model's members, and has a leader exactly when the model has
/// one.
#[test]
fn etcd_answers_as_the_model_says() {
    let state = StateDir::for_test("etcd-model").expect("a state folder");
    let one = number("SEEDBED_MODEL_SEED");
    let first = testbed::random::seed("SEEDBED_MODEL_SEED");
    let walks = match one {
        Some(_) => 1,
        None => number("SEEDBED_MODEL_WALKS").unwrap_or(WALKS),
    };
    say(&format!("etcd_model: {walks} walks from seed {first}"));
    let began = Instant::now();
    let next = AtomicU64::new(first);
    let (counts, failed) = (Mutex::new(Counts::default()), Mutex::new(Vec::new()));
    std::thread::scope(|scope| {
        for place in 0..PARALLEL {
            let (state, next, counts, failed) = (&state, &next, &counts, &failed);
            scope.spawn(move || {
                loop {
                    let seed = next.fetch_add(1, Ordering::Relaxed);
                    if seed >= first + walks {
                        break;
                    }
                    let walked = walk::walk(state, place, seed);
                    if one.is_some() || walked.difference.is_some() {
                        say(&walked.told());
                    }
                    counts.lock().expect("counts").add(&walked.counts);
                    if let Some(difference) = walked.difference {
                        let mut failed = failed.lock().expect("failures");
                        failed.push(format!("seed {seed}: {difference}"));
                    }
                }
            });
        }
    });
    let (counts, failed) = (counts.into_inner(), failed.into_inner());
    let (counts, failed) = (counts.expect("counts"), failed.expect("failures"));
    say(&format!(
        "etcd_model: {walks} walks, {counts}, {} differences, {} s",
        failed.len(),
        began.elapsed().as_secs()
    ));
    assert!(failed.is_empty(), "{failed:#?}");
    assert!(
        one.is_some() || counts.is_telling(),
        "too little was compared: {counts}"
    );
}

/// During an alarm about corrupt data, reads and changes of membership still work. So the member that it names can be found and
/// replaced.
#[test]
fn a_corrupt_alarm_names_its_member_and_stops_neither_reads_nor_changes() {
    let state = StateDir::for_test("etcd-alarm").expect("a state folder");
    alarm::corrupt(&state);
}

/// A member that joined later and now leads sees all others, and notices when the previous leader is gone.
#[test]
fn a_joined_leader_misses_the_one_that_led_when_it_joined() {
    let state = StateDir::for_test("etcd-gone").expect("a state folder");
    gone::missed(&state);
}
