//! Scenarios: the scripts in `tests/scenarios` run the real watches and reconciles against a simulated seed and simulated
//! machines. Their transcripts show every change of behaviour as a diff that a reviewer can read.
//!
//! A script has commands at the left, and below each of them an indented transcript, which `UPDATE=1` rewrites. [`command`] lists
//! the commands. [`simulation`] decides when the operator reconciles, [`network`] connects it to the [`world`], and the transcript
//! is written from the requests that arrive there. Nothing here uses a socket, and no scenario depends on a real clock.
//!
//! A [`user`] runs commands in the same world, reaches its machines as [`servers`], and has a cluster that is its [`own_seed`].
//! [`interrupted`] ends commands early, [`days`] checks what they say, and [`walks`] mixes them with [`incident`]s at random.
//! [`separate_seed`] has the same days, and reads the objects.
//! [`reviews`], [`restores`] and [`rotations`] check that commands do what was asked, and show it first, and
//! [`default_backups`] that a cluster without a line about backups comes back.
#![allow(
    clippy::large_futures,
    clippy::unwrap_used,
    reason = "a test fails by panicking"
)]

mod addons;
mod agent;
mod api;
mod argo_cd;
mod boots;
mod command;
mod days;
mod default_backups;
mod delivery;
mod effects;
mod etcd;
#[path = "../support/etcd_access.rs"]
mod etcd_access;
mod expectations;
#[path = "../support/golden.rs"]
mod golden;
mod incident;
mod inputs;
mod interrupted;
#[path = "../support/kstatus.rs"]
mod kstatus;
mod logs;
mod machine;
mod network;
mod network_plugin;
mod own_seed;
mod pod_check;
mod protection;
mod proxy;
mod restores;
mod reviews;
mod rotation;
mod rotations;
mod script;
mod seed;
mod separate_seed;
mod servers;
mod simulation;
#[path = "../support/status_rules.rs"]
mod status_rules;
mod store;
mod transcript;
mod user;
#[path = "../support/user_data.rs"]
mod user_data;
mod walks;
mod waves;
mod workload;
mod world;
mod years;

use std::panic::catch_unwind;
use std::sync::Mutex;

use similar::TextDiff;

/// Most scenarios that run at the same time. They share the memory that the operator allows one namespace.
const MOST_THREADS: usize = 4;

/// Every script has to reproduce its transcript. `SCENARIO=lost` only runs those with that word in their names, and
/// `SCENARIO=lost,drift` those with either.
#[test]
fn scenarios_are_as_they_were() {
    let wanted = std::env::var("SCENARIO").unwrap_or_default();
    let files = std::fs::read_dir(script::folder()).unwrap();
    let files = files.map(|entry| entry.unwrap().file_name().into_string().unwrap());
    let names = files.filter_map(|file| file.strip_suffix(".txt").map(str::to_owned));
    let mut names: Vec<String> = names
        .filter(|name| wanted.split(',').any(|word| name.contains(word)))
        .collect();
    assert!(!names.is_empty(), "no scenario has {wanted:?} in its name");
    names.sort();
    let (left, report) = (Mutex::new(names.iter()), Mutex::new(Vec::new()));
    let next = || left.lock().unwrap().next();
    let threads = std::thread::available_parallelism()
        .unwrap()
        .get()
        .min(MOST_THREADS);
    std::thread::scope(|scope| {
        for _ in 0..threads {
            scope.spawn(|| {
                while let Some(name) = next() {
                    let wrong = catch_unwind(|| check(name))
                        .unwrap_or_else(|_| Some(format!("{name} panicked")));
                    report.lock().unwrap().extend(wrong);
                }
            });
        }
    });
    let mut report = report.into_inner().unwrap();
    report.sort();
    assert!(
        report.is_empty(),
        "{} of {} scenarios differ; if that is intended, UPDATE=1 rewrites them\n\n{}",
        report.len(),
        names.len(),
        report.join("\n")
    );
}

/// Plays a scenario. Returns how its transcript differs from the stored one, unless `UPDATE` has it rewritten.
fn check(name: &str) -> Option<String> {
    let (stored, now) = (script::read(name), script::run(name));
    let file = format!("{name}.txt");
    if now == stored {
        return None;
    }
    if std::env::var_os("UPDATE").is_some() {
        std::fs::write(script::folder().join(file), now).unwrap();
        return None;
    }
    let difference = TextDiff::from_lines(&stored, &now);
    Some(difference.unified_diff().header(&file, "now").to_string())
}
