//! Causes the faults of tests/offline/docs/faults.md on three running machines, one after another. Each is repaired again, and
//! then all machines have to be up to date. If one fails its test, the next one gets new machines.
//!
//! `SEEDBED_FAULTS=F4,F23` runs only these faults. The test prints the path of its report.

mod addons;
mod agents;
mod deaths;
mod kubelets;
mod machines;
mod members;
mod operators;
mod people;
mod pods;
mod seed;
mod table;
mod trial;

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};

use self::table::Outcome;
use self::trial::Trial;
use crate::stage::{self, MachineStage, tell};

/// A fault, with its expected result.
struct Fault {
    /// Number in tests/offline/docs/faults.md.
    number: &'static str,
    done: &'static str,
    expected: &'static str,
    /// Causes the fault while all machines are to get a change, and repairs it. Does not wait until they have the change.
    /// Returns what happened, for the table.
    play: fn(&mut Trial<'_>) -> Result<String>,
}

const FAULTS: &[Fault] = &[
    Fault {
        number: "F1",
        done: "The agent is killed while the scheduler restarts with another argument",
        expected: "The next agent ends the change",
        play: agents::killed,
    },
    Fault {
        number: "F2",
        done: "The agent is killed between the rename of a manifest and its note of that",
        expected: "The next agent does not write it again, and the scheduler restarts once",
        play: agents::killed_before_its_note,
    },
    Fault {
        number: "F4",
        done: "The disk of an agent is full",
        expected: "Nothing begins on its machine before there is room, and the message says why",
        play: agents::disk_is_full,
    },
    Fault {
        number: "F4",
        done: "The disk of an agent is read-only",
        expected: "Nothing begins on its machine before it can be written, and the message says why",
        play: agents::disk_is_read_only,
    },
    Fault {
        number: "F5",
        done: "The schedulers get an argument with which they do not start",
        expected: "The first machine gets its old files back, and no other one is touched",
        play: pods::argument_is_wrong,
    },
    Fault {
        number: "F6",
        done: "A scheduler answers neither with its new manifest nor with its old one",
        expected: "The old files stay, the message has both reasons, and no other machine begins",
        play: pods::pod_never_answers,
    },
    Fault {
        number: "F7",
        done: "The kubelets get a setting with which they do not start",
        expected: "The first one gets its old files back, and no other one restarts",
        play: kubelets::setting_is_wrong,
    },
    Fault {
        number: "F8",
        done: "The Node of the first machine is not Ready with its new files",
        expected: "No other machine gets them before it is Ready",
        play: kubelets::node_is_not_ready,
    },
    Fault {
        number: "F9",
        done: "One machine cannot pull the next image of its scheduler",
        expected: "No machine begins, and the message names the image",
        play: pods::image_is_missing,
    },
    Fault {
        number: "F10",
        done: "The next image of a scheduler is deleted after the pull, and no registry has it",
        expected: "The kubelet tries to pull it, the old files come back, and no other machine is touched",
        play: pods::image_is_deleted,
    },
    Fault {
        number: "F11",
        done: "A machine loses its power while its scheduler restarts, and boots again",
        expected: "Its agent goes on, and its etcd member is the same as before",
        play: machines::power_is_cut,
    },
    Fault {
        number: "F12",
        done: "Nobody reaches the API server of the last machine",
        expected: "That machine is the first one, and no other one begins before it answers",
        play: machines::api_server_is_silent,
    },
    Fault {
        number: "F13",
        done: "Another machine loses its power while one restarts its scheduler",
        expected: "The present one ends, and no other one follows before all of them are back",
        play: machines::another_power_is_cut,
    },
    Fault {
        number: "F14",
        done: "The operator is killed while a machine is being changed",
        expected: "The next one goes on",
        play: operators::killed,
    },
    Fault {
        number: "F15",
        done: "The operator stands still, another one takes over, and the first one comes back",
        expected: "The first one ends, and the other one goes on",
        play: operators::two_at_once,
    },
    Fault {
        number: "F16",
        done: "The Secrets with the certificates of machines are restored from before a renewal",
        expected: "Machines keep the newer ones, and the message says what to do",
        play: seed::certificates_are_restored,
    },
    Fault {
        number: "F21",
        done: "Somebody approves the plan before the present one",
        expected: "No machine begins",
        play: people::older_plan_is_approved,
    },
    Fault {
        number: "F22",
        done: "The spec changes while a machine is being changed",
        expected: "That machine is finished. All others get the later change only",
        play: people::spec_changes,
    },
    Fault {
        number: "F23",
        done: "Somebody has edited the manifest of a scheduler",
        expected: "No machine begins, and the message names the file",
        play: people::manifest_is_edited,
    },
    Fault {
        number: "F23",
        done: "Somebody edits it twice where driftPolicy is Overwrite",
        expected: "The manifest comes back by itself, and the next edit stays for a day",
        play: people::edit_is_overwritten,
    },
    Fault {
        number: "F24",
        done: "A backup copy of a manifest lies beside it",
        expected: "No machine begins before it is gone, and the message names the file",
        play: people::backup_is_left,
    },
    Fault {
        number: "F25",
        done: "Another tool stops halfway through writing the manifest of a scheduler",
        expected: "No machine begins, the file stays, and the message names it",
        play: people::manifest_is_half_written,
    },
    Fault {
        number: "F29",
        done: "Nobody leads among the schedulers once the first machine is changed",
        expected: "No other machine begins before one of them leads",
        play: pods::nobody_leads,
    },
    Fault {
        number: "F31",
        done: "Somebody adds a learner with etcdctl, which never starts",
        expected: "No machine begins, and the message names the member",
        play: members::learner_never_starts,
    },
    Fault {
        number: "F32",
        done: "Nobody reaches the etcd member of a machine",
        expected: "That machine goes first, and the others wait",
        play: machines::member_is_cut_off,
    },
    Fault {
        number: "F35",
        done: "The alarm NOSPACE is raised through the API of etcd",
        expected: "The operator finds room below the quota, and disarms the alarm",
        play: members::database_is_full,
    },
    Fault {
        number: "F37",
        done: "The spec gets an argument that the running release has dropped",
        expected: "Nothing is published, and the message names the field and what to do",
        play: seed::argument_is_dropped,
    },
    Fault {
        number: "F39",
        done: "An admission webhook fails, and refuses every pod",
        expected: "No machine begins before images can be pulled, and the message has the reason",
        play: pods::webhook_refuses,
    },
    Fault {
        number: "F40",
        done: "CoreDNS gets another image, and somebody has put an unknown plugin into the Corefile",
        expected: "The edit stays, new pods fail, and one old pod stays Ready",
        play: addons::corefile_is_edited,
    },
    Fault {
        number: "F41",
        done: "Somebody disables kube-proxy in the spec, and then deletes it",
        expected: "Seedbed neither removes nor creates it",
        play: addons::kube_proxy_is_replaced,
    },
    Fault {
        number: "F49",
        done: "No program may be run from the agent's folder when kubelets are to restart",
        expected: "The kubelet stays as it is, and the message says where to look",
        play: kubelets::nothing_runs_from_var,
    },
    Fault {
        number: "F52",
        done: "A firewall drops what comes to the port of an agent",
        expected: "No machine begins, and the message names the agent",
        play: agents::port_is_blocked,
    },
    Fault {
        number: "F53",
        done: "A machine gets another address in the spec",
        expected: "Nothing is published, and the message names the field and what to do",
        play: seed::address_changes,
    },
    Fault {
        number: "F55",
        done: "systemd stands still when the kubelet of its machine is to restart",
        expected: "The kubelet keeps its old files and runs on",
        play: kubelets::systemd_stands_still,
    },
    Fault {
        number: "F56",
        done: "containerd restarts while a scheduler does",
        expected: "The machine ends its change",
        play: machines::containerd_restarts,
    },
    Fault {
        number: "F58",
        done: "The image of agents changes while a machine is being changed",
        expected: "That machine is finished, and all agents are replaced",
        play: agents::image_changes,
    },
    Fault {
        number: "F60",
        done: "An approval is withdrawn while a machine is being changed",
        expected: "That machine is finished, and no other one begins",
        play: people::approval_is_withdrawn,
    },
    Fault {
        number: "F57",
        done: "The ControlPlane is deleted while a machine is being changed, and made again",
        expected: "The agent ends the change by itself",
        play: people::control_plane_is_deleted,
    },
    // Last, because `spec.version` cannot go back once all machines have its static pods.
    Fault {
        number: "F51",
        done: "A mirror serves a kubelet with another checksum than the spec has",
        expected: "It is deleted, and no kubelet restarts",
        play: kubelets::checksum_is_wrong,
    },
    Fault {
        number: "F51",
        done: "A mirror serves the kubelet of another release",
        expected: "It is deleted, and no kubelet restarts",
        play: kubelets::release_is_wrong,
    },
];

/// Faults that are not caused here, with the reasons.
const LEFT_OUT: &[(&str, &str)] = &[
    (
        "F3",
        "A machine that loses its power here keeps what its host has in memory",
    ),
    ("F17", "All machines have the clock of their host"),
    (
        "F18, F19, F20",
        "Certificates have to expire, for which `tests/e2e/renewal.rs` waits",
    ),
    (
        "F26, F34, F36, F38",
        "They need an upgrade to another minor release, and these machines run the newest",
    ),
    ("F27, F28", "Seedbed does not check the load balancer"),
    (
        "F30",
        "With as little data as here, a member has caught up at once",
    ),
    (
        "F33",
        "Where no member can take over, one of them is down: F32",
    ),
    ("F48", "There is no SELinux; F49 ends in the same way"),
    ("F50", "Seedbed installs no packages"),
    (
        "F54, F59",
        "etcd would have other members, as in `tests/etcd/etcd_live`",
    ),
];

/// The faults that `tests/e2e/rotation/keys.rs` causes.
const IN_A_ROTATION: [&str; 6] = ["F42", "F43", "F44", "F45", "F46", "F47"];

#[test]
fn every_fault_is_made_or_left_out_for_a_reason() {
    let left_out = LEFT_OUT.iter().flat_map(|(numbers, _)| numbers.split(", "));
    let made = FAULTS.iter().map(|fault| fault.number).chain(IN_A_ROTATION);
    let numbers: BTreeSet<String> = made.chain(left_out).map(str::to_owned).collect();
    let catalogue: BTreeSet<String> = (1..=60).map(|number| format!("F{number}")).collect();
    assert_eq!(numbers, catalogue);
}

#[test]
fn machines_that_change_survive_what_goes_wrong() {
    stage::run(one_after_the_other);
}

fn one_after_the_other(stage: &MachineStage) -> Result<()> {
    let chosen = std::env::var("SEEDBED_FAULTS").ok();
    let is_chosen = |fault: &Fault| {
        let chosen = chosen.as_deref();
        chosen.is_none_or(|numbers| numbers.split(',').any(|number| number == fault.number))
    };
    let (mut whole, mut outcomes, mut failed) = (None, Vec::new(), Vec::new());
    for (index, fault) in FAULTS.iter().enumerate() {
        if !is_chosen(fault) {
            outcomes.push(None);
            continue;
        }
        let trial = match whole.take() {
            Some(trial) => Ok(trial),
            None => Trial::found(stage, &format!("faults-{index}")),
        };
        let began = Instant::now();
        let seen = trial.and_then(|mut trial| {
            let seen = play(fault, &mut trial);
            if seen.is_err() {
                // Report now, before the stage is cleared.
                tell(fault.number, &stage.report());
            } else {
                whole = Some(trial);
            }
            seen
        });
        let seen = seen.map_err(|error| format!("{error:#}"));
        tell(fault.number, &format!("{}: {seen:?}", fault.done));
        if let Err(why) = &seen {
            failed.push(format!("{}, {}: {why}", fault.number, fault.done));
        }
        let took = began.elapsed();
        outcomes.push(Some(Outcome { seen, took }));
        let file = table::store(&outcomes)?;
        tell(fault.number, &format!("the table is in {}", file.display()));
    }
    ensure!(failed.is_empty(), "{} failed: {failed:#?}", failed.len());
    Ok(())
}

/// Plays a fault while a client writes. Returns what happened, and the longest time between two writes.
fn play(fault: &Fault, trial: &mut Trial<'_>) -> Result<(String, Duration)> {
    let writer = trial.cluster.writer()?;
    let seen = (fault.play)(trial)?;
    trial.check_whole()?;
    let written = writer.end()?;
    // etcd refuses writes while it has the alarm.
    if fault.number != "F35" {
        written.check_went_on()?;
    }
    Ok((seen, written.longest_gap))
}
