//! `seedbed operator` without a cluster.

use std::process::Command;

use serde_json::Value;

/// It logs a few lines, and then finds no cluster.
fn operator() -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_seedbed"));
    command
        .args([
            "operator",
            "--log-format=json",
            "--health-address=127.0.0.1:0",
        ])
        .env("KUBECONFIG", "/nonexistent")
        .env_remove("KUBERNETES_SERVICE_HOST")
        .env_remove("RUST_LOG");
    command
}

/// The agent logs in the same way. A panic on its signal would hold up a reboot until systemd kills it.
#[test]
fn a_log_that_nobody_reads_any_more_causes_no_panic() {
    let (reader, writer) = std::io::pipe().unwrap();
    drop(reader);
    let status = operator().stderr(writer).status().unwrap();
    assert_eq!(status.code(), operator().output().unwrap().status.code());
}

/// Log collectors that expect JSON cannot read other lines, and the last line says why the operator has stopped.
#[test]
fn every_line_of_a_json_log_is_json() {
    let output = operator().output().unwrap();
    assert!(!output.status.success());
    let log = String::from_utf8(output.stderr).unwrap();
    let parse = |line: &str| -> Value {
        serde_json::from_str(line).unwrap_or_else(|error| panic!("{error} in {line}\n{log}"))
    };
    let lines: Vec<Value> = log.lines().map(parse).collect();
    let last = lines.last().expect("a line");
    assert_eq!(last["level"], "ERROR", "{log}");
    let error = last["error"].as_str().unwrap_or_default();
    assert!(error.contains("cannot tell how to reach"), "{log}");
}
