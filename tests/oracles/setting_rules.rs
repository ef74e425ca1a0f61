//! The real kubelet and kube-proxy refuse those cases of `tests/support/setting_cases.txt` that Seedbed refuses, and no
//! others. Each is told to end right after it has checked its settings.

use std::path::Path;
use std::process::Command;

use serde_json::Value;
use testbed::{Component, build};

const CASES: &str = include_str!("../support/setting_cases.txt");

#[test]
fn the_real_programs_refuse_the_same_settings() {
    let folder = tempfile::tempdir().unwrap();
    for line in CASES.lines().filter(|line| !line.starts_with('#')) {
        let cells: Vec<&str> = line.split('|').map(str::trim).collect();
        let config: Value = serde_json::from_str(cells[1]).unwrap();
        let (said, refusal, end) = match cells[0] {
            "kubelet" => (
                kubelet(folder.path(), config, cells[2]),
                "failed to validate kubelet configuration",
                "no lock file specified",
            ),
            "kube-proxy" => (
                kube_proxy(folder.path(), config),
                "failed validate",
                "Wrote configuration",
            ),
            _ => continue,
        };
        let expected = if cells[3].is_empty() { end } else { refusal };
        assert!(said.contains(expected), "{line}: {said}");
    }
}

/// It ends for want of a lock file, before it changes anything on this machine.
fn kubelet(folder: &Path, mut config: Value, args: &str) -> String {
    config["apiVersion"] = "kubelet.config.k8s.io/v1beta1".into();
    config["kind"] = "KubeletConfiguration".into();
    config["failCgroupV1"] = false.into();
    let mut command = configured("kubelet", folder, &config);
    command.arg("--exit-on-lock-contention");
    command.arg("--cert-dir").arg(folder);
    command.args(args.split_whitespace().map(|arg| format!("--{arg}")));
    log(&mut command)
}

fn kube_proxy(folder: &Path, mut config: Value) -> String {
    config["apiVersion"] = "kubeproxy.config.k8s.io/v1alpha1".into();
    config["kind"] = "KubeProxyConfiguration".into();
    let mut command = configured("kube-proxy", folder, &config);
    command.arg("--write-config-to").arg(folder.join("written"));
    log(&mut command)
}

fn configured(program: &str, folder: &Path, config: &Value) -> Command {
    let file = folder.join("config.json");
    std::fs::write(&file, config.to_string()).unwrap();
    let mut command = Command::new(build::program(Component::Kubernetes, program).unwrap());
    command.arg("--config").arg(file);
    command
}

fn log(command: &mut Command) -> String {
    String::from_utf8_lossy(&command.output().unwrap().stderr).into_owned()
}
