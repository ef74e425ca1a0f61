//! Points a worker's kubelet at the server in its binding. Runs on the host, before the kubelet restarts.

use std::fs;
use std::path::Path;
use std::time::Duration;

use super::{Settings, disk, host, host_files};
use crate::machine::binding::{self, Binding};
use crate::machine::{BOOTSTRAP_KUBECONFIG, MachinePod};

const KUBECONFIG: &str = "/etc/kubernetes/kubelet.conf";

fn read(path: &str) -> Option<String> {
    fs::read_to_string(disk::place(Path::new(path))).ok()
}

pub(super) fn rebind(settings: &Settings) -> Result<(), String> {
    // The kubeconfig of a control plane is rendered.
    if read(&MachinePod::ApiServer.manifest()).is_some() {
        return Ok(());
    }
    let binding = read(binding::PATH).and_then(|text| serde_json::from_str::<Binding>(&text).ok());
    let server = format!("https://{}", binding.ok_or("the binding cannot be read")?.server());
    let (ca, url) = (format!("{}/ca.crt", settings.certificates_dir), format!("{server}/livez"));
    // A kubelet is healthy without an API server, so its restart would prove nothing.
    let curl = ["curl", "-gsS", "-m", "10", "--retry", "5", "--retry-connrefused", "--noproxy", "*", "--cacert", &ca, &url];
    host::run(Duration::from_secs(90), &curl)?;
    for path in [KUBECONFIG, BOOTSTRAP_KUBECONFIG] {
        if let Some(text) = read(path) {
            host_files::swap(&settings.state, Path::new(path), Some(bound(&text, &server, &ca).as_bytes()), 0o600)?;
        }
    }
    Ok(())
}

/// A kubeconfig as the kubelet writes it, with this server, and with the path of a CA in place of a copy.
fn bound(kubeconfig: &str, server: &str, ca: &str) -> String {
    let line = |line: &str| {
        let (key, _) = line.split_once(": ").unwrap_or_default();
        match key.trim_start() {
            "server" => format!("{key}: {server}\n"),
            "certificate-authority" | "certificate-authority-data" => {
                format!("{}: {}\n", key.trim_end_matches("-data"), serde_json::json!(ca))
            }
            _ => format!("{line}\n"),
        }
    };
    kubeconfig.lines().map(line).collect()
}
