//! `seedbed pod-check` without a cluster.

use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};

use rustix::process::{Pid, Signal, kill_process};

/// Here, a process without a handler dies of the signal. In its pod it would go on, and hold up the reboot of its Node.
#[test]
fn the_pod_check_ends_by_itself_on_sigterm() {
    let mut check = Command::new(env!("CARGO_BIN_EXE_seedbed"))
        .arg("pod-check")
        .env_remove("KUBERNETES_SERVICE_HOST")
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let mut first_round = String::new();
    let mut log = BufReader::new(check.stdout.take().unwrap());
    log.read_line(&mut first_round).unwrap();
    kill_process(Pid::from_child(&check), Signal::TERM).unwrap();
    assert_eq!(check.wait().unwrap().code(), Some(0), "{first_round}");
}
