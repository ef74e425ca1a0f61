//! What a script needs of its machine. The script's second line has it, so that `seedbed deliver` can check a machine before it
//! sends any key, whatever kind of object and whichever patches the files come from.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::net::{IpAddr, Ipv4Addr};

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::Contents;
use crate::domain::is_below;
use crate::domain::{KubeVersion, KubeletSource, sha256_hex};
use crate::machine::programs::TRUST_STORES;
use crate::machine::{
    AGENT_MANIFEST, CONTAINERD_CONFIG, KUBELET_CONFIG, KUBELET_FLAGS, KUBELET_SOURCE, MachinePod,
    NodeFile, main_image, pod_probe, proxy, virtual_ip,
};
use crate::yaml;

const PREFIX: &str = "# needs ";

/// Fields of later releases are ignored.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Needs {
    pub identity: Identity,
    /// TCP ports that have to be free.
    pub ports: Vec<u16>,
    /// It runs an API server.
    pub serves: bool,
    /// The cluster runs already.
    pub joins: bool,
    /// The script installs missing programs.
    pub installs: bool,
    /// The script writes settings for containerd 2.
    pub configures_containerd: bool,
    /// The script has commands of the user, which may prepare anything.
    pub has_commands: bool,
    /// Release of the control plane; `None` on other machines.
    pub version: Option<KubeVersion>,
    pub allows_swap: bool,
    pub allows_cgroup_v1: bool,
    /// The kubelet has other thresholds of eviction than its defaults.
    pub sets_eviction: bool,
    /// The agent gets new kubelets from a web server.
    pub downloads_kubelets: bool,
    /// `resolvConf` of the kubelet; `None`: its default.
    pub resolv_conf: Option<String>,
    pub agent_image: Option<String>,
    pub virtual_ip: Option<IpAddr>,
    /// What the script installs if it is missing.
    pub downloads: Vec<Download>,
    /// Those of its static pods and of the sandbox.
    pub images: Vec<String>,
    /// The first mirror of each registry that the script names one for.
    pub mirrors: BTreeMap<String, String>,
    /// Variables for downloads and pulls, as `NAME=value`.
    pub proxy: Vec<String>,
    /// The script has the machine trust further CAs before it downloads anything.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub adds_cas: bool,
}

/// A program on a web server.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
pub struct Download {
    /// `containerd`, `runc`, `cni_plugins` or `kubelet`.
    pub program: String,
    /// With the placeholder `{architecture}`.
    pub url: String,
    /// By architecture. Empty: the server has it, in the file that `programs::checksums_url` names.
    pub sha256: BTreeMap<String, String>,
}

impl Download {
    /// Reads a call at the end of the installation's script.
    fn of_call(line: &str) -> Option<Self> {
        let mut words = line
            .strip_prefix("with_")?
            .split(' ')
            .map(|word| word.trim_matches('\''));
        let program = words.next()?.to_owned();
        words.next().filter(|field| field.starts_with("spec."))?;
        let url = words.next()?.to_owned();
        let sums = words.filter_map(|word| word.split_once('='));
        let sha256 = sums
            .map(|(architecture, sum)| (architecture.to_owned(), sum.to_owned()))
            .collect();
        Some(Self {
            program,
            url,
            sha256,
        })
    }
}

impl Identity {
    /// That of the certificates in `pem`, which machines have at `path`.
    pub fn new(path: String, pem: &[u8]) -> Self {
        Self {
            path,
            sha256: sha256_hex(first_certificate(pem)),
        }
    }
}

/// The registry of a `hosts.toml` of containerd, and the first host that it names.
fn mirror(file: &NodeFile) -> Option<(String, String)> {
    let registry = file
        .path
        .strip_prefix("/etc/containerd/certs.d/")?
        .strip_suffix("/hosts.toml")?;
    let (_, host) = str::from_utf8(&file.content).ok()?.split_once("[host.")?;
    Some((
        registry.to_owned(),
        host.split(['"', '\'']).nth(1)?.to_owned(),
    ))
}

/// Tells the machines of one cluster from those of another.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
pub struct Identity {
    /// Path of the certificate of the cluster's CA; that of etcd's CA on a machine that runs only etcd.
    pub path: String,
    /// SHA-256 of the lines of the first certificate in that file. Further CAs may be trusted later.
    pub sha256: String,
}

impl Needs {
    pub fn of(contents: &Contents) -> Self {
        let file = |path: &str| {
            let mut files = contents.machine.files.iter();
            files
                .find(|file| file.path == path)
                .map(|file| &*file.content)
        };
        let text = |path: &str| String::from_utf8_lossy(file(path).unwrap_or_default());
        let kubelet = serde_saphyr::from_str_with_options(&text(KUBELET_CONFIG), yaml::bounded());
        let kubelet: Value = kubelet.unwrap_or_default();
        let is_off = |field: &str, flag: &str| {
            kubelet[field] == false || text(KUBELET_FLAGS).contains(&format!("--{flag}=false"))
        };
        let has = |pod: MachinePod| file(&pod.manifest()).is_some();
        let port = |pod: &MachinePod| {
            let probe = pod_probe(file(&pod.manifest())?, Ipv4Addr::LOCALHOST.into());
            Some(probe?.at.port)
        };
        let mut ports: Vec<u16> = MachinePod::ALL.iter().filter_map(port).collect();
        ports.extend([2379, 2380].into_iter().filter(|_| has(MachinePod::Etcd)));
        let kubelets = kubelet["port"]
            .as_u64()
            .and_then(|port| port.try_into().ok());
        ports.push(kubelets.unwrap_or(10_250));
        ports.extend(file(virtual_ip::FORWARDER).map(|_| virtual_ip::NODE_LOCAL.port()));
        let identity = ["ca.crt", "etcd/ca.crt"].into_iter().find_map(|name| {
            let path = format!("{}/{name}", contents.certificates_dir);
            file(&path).map(|pem| Identity::new(path.clone(), pem))
        });
        let shared = file(virtual_ip::SETTINGS).and_then(|text| serde_json::from_slice(text).ok());
        let source = file(KUBELET_SOURCE).and_then(|text| serde_json::from_slice(text).ok());
        let manifests = MachinePod::ALL
            .map(MachinePod::manifest)
            .into_iter()
            .chain([AGENT_MANIFEST.to_owned()]);
        let images = manifests.filter_map(|path| main_image(file(&path)?));
        let sandbox = text(CONTAINERD_CONFIG)
            .split_once("sandbox = '")
            .and_then(|(_, rest)| Some(rest.split_once('\'')?.0.to_owned()));
        Self {
            identity: identity.unwrap_or_default(),
            ports,
            serves: has(MachinePod::ApiServer),
            joins: !text(&MachinePod::Etcd.manifest()).contains("--initial-cluster-state=new"),
            installs: contents.installation.is_some(),
            configures_containerd: file(CONTAINERD_CONFIG).is_some(),
            has_commands: !contents.machine.pre_commands.is_empty(),
            version: contents.version,
            allows_swap: is_off("failSwapOn", "fail-swap-on"),
            allows_cgroup_v1: is_off("failCgroupV1", "fail-cgroupv1"),
            sets_eviction: kubelet["evictionHard"].is_object()
                || text(KUBELET_FLAGS).contains("--eviction-hard"),
            downloads_kubelets: matches!(source, Some(KubeletSource::Url { .. })),
            resolv_conf: kubelet["resolvConf"].as_str().map(str::to_owned),
            agent_image: file(AGENT_MANIFEST).and_then(main_image),
            virtual_ip: shared.as_ref().map(virtual_ip::Settings::address),
            downloads: contents
                .installation
                .iter()
                .flat_map(|script| script.lines())
                .filter_map(Download::of_call)
                .collect(),
            images: images.chain(sandbox).collect(),
            mirrors: contents.machine.files.iter().filter_map(mirror).collect(),
            proxy: proxy::variables(&text(proxy::PATH)),
            adds_cas: contents.machine.files.iter().any(|file| {
                TRUST_STORES
                    .iter()
                    .any(|(folder, _)| is_below(&file.path, folder))
            }),
        }
    }

    /// The line for a script, in ASCII.
    pub(super) fn comment(&self) -> String {
        let json = serde_json::to_string(self).expect("all keys are texts");
        json.encode_utf16()
            .fold(PREFIX.to_owned(), |mut line, unit| {
                match u8::try_from(unit) {
                    Ok(byte @ b' '..=b'~') => line.push(char::from(byte)),
                    _ => drop(write!(line, "\\u{unit:04x}")),
                }
                line
            })
    }

    /// Reads it from a script. `None`: this is no script of Seedbed.
    pub fn in_script(script: &str) -> Option<Self> {
        serde_json::from_str(script.lines().nth(1)?.strip_prefix(PREFIX)?).ok()
    }
}

/// As `sed '/^-----END/q'` prints it.
fn first_certificate(pem: &[u8]) -> Vec<u8> {
    let mut first = Vec::new();
    for line in pem.split_inclusive(|byte| *byte == b'\n') {
        first.extend(line);
        if line.starts_with(b"-----END") {
            break;
        }
    }
    first
}
