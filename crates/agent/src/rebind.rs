//! Points a kubelet at the server in its binding, and has it replace certificates from an earlier CA. Runs on the host, before the
//! kubelet restarts.

use std::fs;
use std::path::Path;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::json;

use super::clock::Clock;
use super::{Settings, disk, host, host_files};
use crate::machine::binding::{self, Binding};
use crate::machine::{BOOTSTRAP_KUBECONFIG, KUBELET_CERTIFICATE, MachinePod};
use crate::pki::{certificates_in_der, is_issued_by, valid_since};

const KUBECONFIG: &str = "/etc/kubernetes/kubelet.conf";
/// Exists if the kubelet requests its serving certificate.
const SERVING: &str = "/var/lib/kubelet/pki/kubelet-server-current.pem";
/// How many seconds a kubelet may take to get a new certificate.
const RENEWAL: u32 = 180;

fn read(path: &str) -> Option<String> {
    fs::read_to_string(disk::place(Path::new(path))).ok()
}

pub(super) fn rebind(settings: &Settings) -> Result<(), String> {
    let swap = |path: &str, text: Option<&str>| {
        host_files::swap(
            &settings.state,
            Path::new(path),
            text.map(str::as_bytes),
            0o600,
        )
    };
    let ca = format!("{}/ca.crt", settings.certificates_dir);
    // On a control plane, `ca.crt` only changes with the pods that read it.
    let signer =
        read(&format!("{}/ca-signing.crt", settings.certificates_dir)).or_else(|| read(&ca));
    let is_current = |path: &str| {
        read(path)
            .zip(signer.as_ref())
            .is_some_and(|(own, ca)| is_current(&own, ca))
    };
    if read(SERVING).is_some() && !is_current(SERVING) {
        swap(SERVING, None)?;
    }
    let kubeconfig = read(KUBECONFIG).unwrap_or_default();
    // The kubeconfig of a control plane is rendered, and has a certificate to start with.
    if read(&MachinePod::ApiServer.manifest()).is_some() {
        let is_needed = is_current(KUBELET_CERTIFICATE) || kubeconfig.contains(KUBELET_CERTIFICATE);
        return if is_needed {
            Ok(())
        } else {
            swap(KUBELET_CERTIFICATE, None)
        };
    }
    let binding = read(binding::PATH).and_then(|text| serde_json::from_str::<Binding>(&text).ok());
    let server = binding.map(|binding| format!("https://{}", binding.server()));
    if let Some(server) = &server {
        reach_api_server(server, &ca)?;
    }
    let bound = |text: &str| {
        let text = with(text, "certificate-authority", "", &ca);
        server
            .iter()
            .fold(text, |text, server| with(&text, "server", "", server))
    };
    if let Some(text) = read(BOOTSTRAP_KUBECONFIG) {
        swap(BOOTSTRAP_KUBECONFIG, Some(&bound(&text)))?;
    }
    if kubeconfig.is_empty() {
        return Ok(());
    }
    let client = |suffix: &str, value: &str| {
        ["client-certificate", "client-key"]
            .iter()
            .fold(bound(&kubeconfig), |text, key| {
                with(&text, key, suffix, value)
            })
    };
    if !is_current(KUBELET_CERTIFICATE) {
        // A kubelet with an embedded certificate and none in its store works with that, and requests another one at once.
        if let Some(own) = read(KUBELET_CERTIFICATE) {
            swap(KUBECONFIG, Some(&client("-data", &STANDARD.encode(own))))?;
            swap(KUBELET_CERTIFICATE, None)?;
        }
        host::restart(false, || Ok(()))?;
        let mut seconds = (0..RENEWAL).inspect(|_| std::thread::sleep(Duration::from_secs(1)));
        seconds
            .find(|_| is_current(KUBELET_CERTIFICATE))
            .ok_or("the kubelet gets no certificate from the new CA; see kubectl get csr")?;
    }
    swap(KUBECONFIG, Some(&client("", KUBELET_CERTIFICATE)))
}

/// A kubelet is healthy without an API server, so its restart would prove nothing.
fn reach_api_server(server: &str, ca: &str) -> Result<(), String> {
    let url = format!("{server}/livez");
    let patience = ["-m", "10", "--retry", "5", "--retry-connrefused"];
    let target = ["--noproxy", "*", "--cacert", ca, &url];
    let curl = [&["curl", "-gsS"][..], &patience, &target].concat();
    host::run(Duration::from_secs(90), &curl).map(drop)
}

/// Whether the first CA has issued a certificate since it was last extended. None is valid for longer than its CA was then.
fn is_current(own: &str, ca: &str) -> bool {
    let (der, now) = (
        certificates_in_der(own).into_iter().flatten().next(),
        Clock::system().now(),
    );
    der.is_some_and(|der| is_issued_by(&der, ca.as_bytes()))
        && valid_since(own.as_bytes(), now) >= valid_since(ca.as_bytes(), now)
}

/// A kubeconfig as the kubelet writes it, with another value for `key`. With the `suffix` `-data`, that is embedded.
fn with(kubeconfig: &str, key: &str, suffix: &str, value: &str) -> String {
    let line = |line: &str| {
        let name = line
            .split_once(": ")
            .unwrap_or_default()
            .0
            .trim_end_matches("-data");
        match name.trim_start() == key {
            true if key == "server" => format!("{name}: {value}\n"),
            true => format!("{name}{suffix}: {}\n", json!(value)),
            false => format!("{line}\n"),
        }
    };
    kubeconfig.lines().map(line).collect()
}
