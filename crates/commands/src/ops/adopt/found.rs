//! What a machine of a kubeadm cluster has, as `look.sh` and `read.sh` print it. Pure. A machine may say anything.

use std::collections::{BTreeMap, BTreeSet};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use seedbed_core::crd::Arg;
use seedbed_core::domain::{ClusterId, HostPort, elements, is_absolute_path, is_below};
use seedbed_core::machine::{KUBELET_CONFIG, KUBELET_FLAGS, MachinePod, NodeFile, STATIC_PODS};
use seedbed_core::manifests::read_by;
use serde_json::Value;

use super::meaning::{self, value_of};
use crate::deliver::Program;
use crate::deliver::output::script_output;

pub(super) const READ: &str = include_str!("read.sh");
pub(super) const LOOK: &str = concat!(include_str!("look.sh"), include_str!("read.sh"));

script_output! {
    /// What the files of a machine do not show.
    pub(super) struct KubeadmHost from LOOK {
        hostname: String = "hostname",
        architecture: String = "architecture",
        glibc: String = "glibc",
        programs: BTreeSet<String> = "program",
        has_systemd: bool = "systemd",
        other_distribution: Option<String> = "distribution",
        kubelet_version: Option<String> = "kubelet",
        file_count: Option<usize> = "files",
        kubelet_certificate_base64: String = "kubelet-certificate",
        kubelet_setting_files: Vec<String> = "setting",
        cluster_id: Option<ClusterId> = "cluster",
        members_json: String = "members",
        etcd_error: Option<String> = "unasked",
    }
}

/// Folders that kubeadm mounts if the machine has them.
pub(super) const CA_FOLDERS: [&str; 5] = [
    "/etc/ca-certificates",
    "/etc/pki/ca-trust",
    "/etc/pki/tls/certs",
    "/usr/local/share/ca-certificates",
    "/usr/share/ca-certificates",
];

/// No `Debug`: it has keys.
#[derive(Clone, Default)]
pub struct Found {
    /// Of its Node.
    pub name: String,
    /// For `ssh`.
    pub(super) destination: String,
    pub(super) facts: KubeadmHost,
    pub(super) files: BTreeMap<String, NodeFile>,
}

impl Found {
    /// Why the machine cannot get the image of this binary.
    pub(super) fn unfit_for(&self, program: &Program) -> Option<String> {
        let host = &self.facts;
        program.unfit_for(
            &host.architecture,
            &host.glibc,
            host.programs.contains("ctr"),
        )
    }

    /// Reads the output of both scripts.
    pub fn new(destination: &str, lines: &[String]) -> Result<Self, &'static str> {
        let mut found = Self {
            destination: destination.to_owned(),
            facts: KubeadmHost::parse(lines),
            ..Self::default()
        };
        found.add(lines)?;
        let given = value_of(&found.kubelet_flags(), "hostname-override");
        found.name = given.unwrap_or_else(|| found.hostname());
        Ok(found)
    }

    /// Adds the files that `read.sh` has printed.
    pub(super) fn add(&mut self, lines: &[String]) -> Result<(), &'static str> {
        const DAMAGED: &str = "its answer is damaged; see that its login shell prints nothing";
        if lines.last().is_none_or(|line| line != ".") {
            return Err(
                "its files are too large to read; move what Kubernetes does not need out of /etc/kubernetes",
            );
        }
        for lines in lines.chunk_by(|_, next| next.starts_with('=')) {
            let Some(head) = lines[0].strip_prefix('+') else {
                continue;
            };
            let (mode, rest) = head.split_once(' ').ok_or(DAMAGED)?;
            let (owner, path) = rest.split_once(' ').ok_or(DAMAGED)?;
            let mode = u32::from_str_radix(mode, 8).map_err(|_| DAMAGED)? & 0o7777;
            let text: String = lines[1..].iter().map(|line| &line[1..]).collect();
            let mut file = NodeFile::new(path, mode, STANDARD.decode(text).map_err(|_| DAMAGED)?);
            owner.clone_into(&mut file.owner);
            if is_absolute_path(path) {
                self.files.insert(file.path.clone(), file);
            }
        }
        Ok(())
    }

    pub(super) fn hostname(&self) -> String {
        self.facts.hostname.to_ascii_lowercase()
    }

    /// Empty if there is no such file.
    pub(super) fn content(&self, path: &str) -> &[u8] {
        self.files.get(path).map_or(&[], |file| &file.content)
    }

    /// Whether it is a machine of the control plane.
    pub(super) fn serves(&self) -> bool {
        self.has(MachinePod::ApiServer)
    }

    pub(super) fn has(&self, pod: MachinePod) -> bool {
        self.files.contains_key(&pod.manifest())
    }

    pub(super) fn pod(&self, pod: MachinePod) -> meaning::Pod {
        meaning::Pod::new(pod, self.content(&pod.manifest()))
    }

    pub(super) fn kubelet_flags(&self) -> Vec<Arg> {
        meaning::kubelet_flags(self.content(KUBELET_FLAGS))
    }

    pub(super) fn kubelet_config(&self) -> Value {
        meaning::document(self.content(KUBELET_CONFIG))
    }

    /// In PEM, without its key.
    pub(super) fn kubelet_certificate(&self) -> Vec<u8> {
        let encoded = &self.facts.kubelet_certificate_base64;
        STANDARD.decode(encoded).unwrap_or_default()
    }

    /// kubeadm's `certificatesDir`.
    pub(super) fn certificates_dir(&self) -> String {
        let pod = self.pod(MachinePod::ApiServer);
        let mounted = pod.volume("k8s-certs")["hostPath"]["path"].as_str();
        mounted.unwrap_or("/etc/kubernetes/pki").to_owned()
    }

    /// A file among its certificates.
    pub(super) fn pki(&self, name: &str) -> String {
        let path = format!("{}/{name}", self.certificates_dir());
        String::from_utf8_lossy(self.content(&path)).into_owned()
    }

    /// Where its API server listens.
    pub(super) fn api_server(&self) -> HostPort {
        let pod = self.pod(MachinePod::ApiServer);
        let port = pod.flag("secure-port").and_then(|port| port.parse().ok());
        HostPort {
            host: pod.flag("advertise-address").unwrap_or_default(),
            port: port.unwrap_or(6443),
        }
    }

    /// Static pods that are neither kubeadm's nor Seedbed's.
    pub(super) fn other_pods(&self) -> impl Iterator<Item = &NodeFile> {
        self.files.values().filter(|file| {
            let (folder, name) = file.path.rsplit_once('/').unwrap_or_default();
            let is_known = MachinePod::ALL.iter().any(|it| it.manifest() == file.path);
            folder == STATIC_PODS
                && !is_known
                && !name.starts_with('.')
                && !name.starts_with("seedbed-agent")
        })
    }

    /// The files and folders that arguments name, or that somebody has mounted for kubeadm's pods to read.
    pub fn inputs(&self) -> BTreeSet<String> {
        let (mut inputs, certificates) = (BTreeSet::new(), self.certificates_dir());
        for pod in MachinePod::ALL.map(|pod| self.pod(pod)) {
            for mount in elements(&pod.container()["volumeMounts"]) {
                let volume = pod.volume(mount["name"].as_str().unwrap_or_default());
                let (Some(host), Some(inside)) = (
                    volume["hostPath"]["path"].as_str(),
                    mount["mountPath"].as_str(),
                ) else {
                    continue;
                };
                let [host, inside] = [host, inside].map(|path| path.trim_end_matches('/'));
                let named = pod.flags.iter().flat_map(read_by);
                let named = named.filter(|path| is_below(path, inside));
                inputs.extend(named.map(|path| format!("{host}{}", &path[inside.len()..])));
                let is_usual = CA_FOLDERS.contains(&host)
                    || host == "/etc/ssl/certs"
                    || is_below(&certificates, host);
                inputs.extend((mount["readOnly"] == true && !is_usual).then(|| host.to_owned()));
            }
        }
        inputs.retain(|path| is_absolute_path(path));
        inputs
    }
}
