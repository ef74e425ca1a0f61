//! The program `seedbed status` against a real API server.

use std::path::Path;
use std::process::{Command, Output};

use anyhow::{Context, Result, ensure};
use testbed::seed::Options;
use testbed::wait::{LIMIT, block_until};
use testbed::{Seed, StateDir};

use super::State;

fn run(seed: &Seed, arguments: &[&str]) -> Result<(Option<i32>, String, String)> {
    seedbed(seed, "status", arguments)
}

fn seedbed(
    seed: &Seed,
    command: &str,
    arguments: &[&str],
) -> Result<(Option<i32>, String, String)> {
    let Output {
        status,
        stdout,
        stderr,
    } = Command::new(env!("CARGO_BIN_EXE_seedbed"))
        .arg(command)
        .args(arguments)
        .env("KUBECONFIG", seed.admin_kubeconfig())
        .output()?;
    Ok((
        status.code(),
        String::from_utf8(stdout)?,
        String::from_utf8(stderr)?,
    ))
}

#[test]
fn the_program_reads_a_real_api_server() -> Result<()> {
    let state = StateDir::for_test("status-cli")?;
    let options = Options {
        controller_manager: false,
        ..Options::default()
    };
    let seed = Seed::start_blocking(&state, &options)?;
    let kubectl = |arguments: &[&str]| testbed::progress::output(seed.kubectl()?.args(arguments));

    let (code, _, error) = run(&seed, &["prod"])?;
    ensure!(code == Some(2), "{error}");
    for command in [
        "status",
        "plan",
        "explain",
        "certs",
        "renew",
        "reboot",
        "join-command",
    ] {
        let (_, _, error) = seedbed(&seed, command, &["prod"])?;
        let install = error.contains("seedbed crds | kubectl apply");
        ensure!(install, "{command}: {error}");
    }
    for command in ["status", "dashboard", "report"] {
        let (code, _, error) = seedbed(&seed, command, &["-A"])?;
        let install = error.contains("seedbed crds | kubectl apply");
        ensure!(code != Some(0) && install, "{command}: {error}");
    }
    let crds = Path::new(env!("CARGO_MANIFEST_DIR")).join("config/crd");
    let crds = crds.to_str().context("UTF-8")?;
    kubectl(&["apply", "-f", crds])?;
    kubectl(&[
        "wait",
        "--for=condition=Established",
        "--timeout=180s",
        "-f",
        crds,
    ])?;
    // A CRD is Established shortly before its objects are served.
    block_until("our kinds to be served", LIMIT, || {
        kubectl(&["get", "seedbed", "-A"])
    })?;
    kubectl(&["create", "namespace", "clusters"])?;

    let (code, _, error) = run(&seed, &["prod", "-n", "clusters"])?;
    ensure!(
        code == Some(2) && error.contains("there is no ControlPlane \"prod\""),
        "{error}"
    );
    let (code, _, error) = run(&seed, &["-A"])?;
    ensure!(
        code == Some(2) && error.contains("no ControlPlanes in any namespace"),
        "{error}"
    );

    let ready = State::ready();
    for object in [Some(&ready.control_plane), ready.etcd.as_ref()] {
        let object = object.context("both are there")?;
        let file = state.join("object.json");
        std::fs::write(&file, object.to_string())?;
        let file = file.to_str().context("UTF-8")?;
        kubectl(&["apply", "-f", file])?;
        kubectl(&["apply", "--server-side", "--subresource=status", "-f", file])?;
    }
    for secret in ready.secrets.iter().flatten() {
        kubectl(&["-n", "clusters", "create", "secret", "generic", secret])?;
    }
    let (code, text, error) = run(&seed, &["prod", "-n", "clusters"])?;
    ensure!(code == Some(0), "{text}{error}");
    ensure!(text.contains("clusters/prod is healthy"), "{text}");
    ensure!(
        !text.contains("Secrets: "),
        "unlabelled ones count, too: {text}"
    );
    let (code, text, _) = run(&seed, &["-A"])?;
    ensure!(code == Some(0) && text.lines().count() == 1, "{text}");

    let config = format!("{}1{}", r#"{"a":"#.repeat(130), "}".repeat(130));
    let deep = format!(r#"{{"spec":{{"kubelet":{{"config":{config}}}}}}}"#);
    kubectl(&[
        "-n",
        "clusters",
        "patch",
        "etcdcluster",
        "prod",
        "--type=merge",
        "-p",
        &deep,
    ])?;
    let (code, text, error) = run(&seed, &["prod", "-n", "clusters"])?;
    let told = text.contains("EtcdCluster prod: cannot be read: a field is nested deeper");
    ensure!(
        code == Some(2) && told && text.contains("Machines: 3 of 3 ready"),
        "an unreadable EtcdCluster hides nothing else: {text}{error}"
    );

    let fresh = r#"{"spec":{"paused":true}}"#;
    kubectl(&[
        "-n",
        "clusters",
        "patch",
        "controlplane",
        "prod",
        "--type=merge",
        "-p",
        fresh,
    ])?;
    let (code, text, _) = run(&seed, &["-n", "clusters"])?;
    ensure!(
        code == Some(1) && text.contains("waiting for the operator to see its new spec"),
        "{text}"
    );

    let nobody = Command::new(env!("CARGO_BIN_EXE_seedbed"))
        .args(["status", "prod"])
        .env("KUBECONFIG", "/nonexistent")
        .env_remove("KUBERNETES_SERVICE_HOST")
        .output()?;
    ensure!(nobody.status.code() == Some(2), "{nobody:?}");
    Ok(())
}
