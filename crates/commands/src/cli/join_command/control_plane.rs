//! What `kubeadm join --control-plane` needs besides a token: the files of `kubeadm init phase upload-certs`.

use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;
use std::io::Write;
use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use kube::{Api, Client};
use seedbed_clients::kube_ext::read::get_opt;
use seedbed_clients::workload::{CertificateKey, upload_certs};
use seedbed_core::crd::{CaKeysOnNodes, ControlPlaneSpec};
use seedbed_core::manifests::scheduler_folder;
use seedbed_core::objects::referenced::contents_of;
use seedbed_core::pki::secret_names::{CA_CERTIFICATE, CERTIFICATE, PRIVATE_KEY};
use seedbed_core::pki::state::SecretData;
use seedbed_core::pki::{Ca, secret_names};
use seedbed_core::resolve::fields::{Content, ContentKind, ContentRef};
use seedbed_core::yaml::bounded;
use serde_json::Value;

use super::{JoinError, Seed, StoredSecret};
use crate::cli::printable;

/// How long the files can be downloaded, as in kubeadm (`DefaultCertTokenDuration`).
const TTL: Duration = Duration::from_secs(2 * 3600);

/// Advice that works for every control plane.
const INSTEAD: &str =
    "add the machine to spec.machines instead, and boot it from the Secret that it gets";

/// Files by kubeadm's names for them. kubeadm leaves out empty ones.
pub(super) type Files = BTreeMap<&'static str, Vec<u8>>;

/// Reads the files. Fails if kubeadm would need keys that it must not get.
pub(super) async fn files(
    seed: &Seed,
    name: &str,
    spec: &ControlPlaneSpec,
) -> Result<Files, JoinError> {
    if let Some(why) = refuse(spec) {
        return Err(JoinError::NotForKubeadm(why));
    }
    let mut files = Files::new();
    let cas = [
        (Ca::Cluster, "ca.crt", "ca.key"),
        (Ca::FrontProxy, "front-proxy-ca.crt", "front-proxy-ca.key"),
        (Ca::Etcd, "etcd-ca.crt", "etcd-ca.key"),
    ];
    for (ca, certificate, key) in cas {
        if ca == Ca::Etcd && !spec.has_stacked_etcd() {
            continue;
        }
        let mut secret = seed.secret(&secret_names::ca(name, ca)).await?;
        files.insert(certificate, secret.take(CERTIFICATE)?);
        let found = secret.take(PRIVATE_KEY).map_err(|error| {
            JoinError::NotForKubeadm(format!(
                "it needs the keys of all CAs there, and {error}; {INSTEAD}"
            ))
        });
        files.insert(key, found?);
    }
    let mut secret = seed.secret(&secret_names::service_account(name)).await?;
    files.insert("sa.pub", secret.take(CERTIFICATE)?);
    files.insert("sa.key", secret.take(PRIVATE_KEY)?);
    let external = spec.etcd.as_ref().and_then(|etcd| etcd.external.as_ref());
    if let Some(external) = external {
        let mut secret = match &external.secret_name {
            Some(secret) => Some(for_machines(secret, seed.read(secret).await?)?),
            None => None,
        };
        for (file, key) in [
            ("external-etcd-ca.crt", CA_CERTIFICATE),
            ("external-etcd.crt", CERTIFICATE),
            ("external-etcd.key", PRIVATE_KEY),
        ] {
            let found = match &mut secret {
                Some(secret) => secret.take(key)?,
                None => Vec::new(),
            };
            files.insert(file, found);
        }
    }
    Ok(files)
}

/// What the operator would put onto machines of a Secret that a spec names. Whoever wrote the spec may have no right to
/// read it.
fn for_machines(name: &str, secret: Secret) -> Result<StoredSecret, JoinError> {
    let keys = [CA_CERTIFICATE, CERTIFICATE, PRIVATE_KEY].map(|key| ContentRef {
        kind: ContentKind::Secret,
        name: name.to_owned(),
        key: key.to_owned(),
    });
    let secrets = BTreeMap::from([(name.to_owned(), secret)]);
    let mut data = SecretData::new();
    for (of, content) in contents_of(keys.into(), &secrets, &BTreeMap::new()) {
        match content {
            Content::Found(bytes) => data.insert(of.key, ByteString(bytes.to_vec())),
            Content::Refused(why) => {
                let why = format!(
                    "spec.etcd.external.secretName names it, but its key {} {why}",
                    of.key
                );
                return Err(JoinError::Unusable(name.to_owned(), why));
            }
        };
    }
    Ok(StoredSecret {
        name: name.to_owned(),
        data,
    })
}

/// Why kubeadm cannot join a control-plane machine, if so.
fn refuse(spec: &ControlPlaneSpec) -> Option<String> {
    let given = spec.certificates.as_ref();
    let keys = given.and_then(|given| given.ca_keys_on_nodes);
    let etcd = spec.etcd.as_ref();
    if keys == Some(CaKeysOnNodes::None) {
        Some(format!(
            "it needs the keys of all CAs there, and spec.certificates.caKeysOnNodes is None; {INSTEAD}"
        ))
    } else if etcd.is_some_and(|etcd| etcd.cluster_ref.is_some()) {
        Some(format!(
            "each API server has its own certificate for the etcd of spec.etcd.clusterRef; {INSTEAD}"
        ))
    } else if spec.endpoint.is_none() {
        Some(
            "it wants an address that all API servers share, and this ControlPlane has no spec.endpoint"
                .to_owned(),
        )
    } else {
        None
    }
}

/// Encrypts the files and puts them into the new cluster. Returns the key that decrypts them.
pub(super) async fn upload(
    client: &Client,
    files: &Files,
    now: Timestamp,
    hints: &mut impl Write,
) -> Result<CertificateKey, Box<dyn Error>> {
    let key = CertificateKey::issue()?;
    upload_certs(client, files, &key, now.checked_add(TTL)?).await?;
    let api: Api<ConfigMap> = Api::namespaced(client.clone(), "kube-system");
    let config = get_opt(&api, "kubeadm-config").await?;
    let config = config.and_then(|config| config.data?.remove("ClusterConfiguration"));
    let missing = missing_files(&config.unwrap_or_default());
    if !missing.is_empty() {
        let missing: Vec<String> = missing.into_iter().collect();
        let missing = printable(&missing.join(", "));
        writeln!(
            hints,
            "Before you run the command, copy what kubeadm does not bring from another control-plane machine: {missing}"
        )?;
    }
    if files.contains_key("etcd-ca.key") {
        writeln!(
            hints,
            "Once the machine has joined, Seedbed changes no etcd member until you add the machine to spec.machines."
        )?;
    }
    Ok(key)
}

/// Files and folders that static pods read according to this `ClusterConfiguration`, and that
/// neither kubeadm nor the kubelet creates.
fn missing_files(configuration: &str) -> BTreeSet<String> {
    let configuration: Value =
        serde_saphyr::from_str_with_options(configuration, bounded()).unwrap_or_default();
    // kubeadm's scheduler has everything that it needs in its kubeconfig.
    let folder = configuration["certificatesDir"].as_str();
    let unused = folder.map(scheduler_folder);
    let mut found = BTreeSet::new();
    for component in ["apiServer", "controllerManager", "scheduler"] {
        let list = |name: &str| {
            let list = configuration[component][name].as_array();
            list.cloned().unwrap_or_default()
        };
        for volume in list("extraVolumes") {
            let is_made = volume["pathType"].as_str();
            let is_made = is_made.is_some_and(|made| made.ends_with("OrCreate"));
            if !is_made || volume["readOnly"] == true {
                found.extend(volume["hostPath"].as_str().map(str::to_owned));
            }
        }
        for arg in list("extraArgs") {
            if arg["name"] == "cluster-signing-cert-file" {
                found.extend(arg["value"].as_str().map(str::to_owned));
            }
        }
    }
    found.retain(|path| Some(path) != unused.as_ref());
    found
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn what_kubeadm_does_not_bring_is_named() {
        let configuration = json!({
            "apiServer": {"extraVolumes": [
                {"hostPath": "/etc/kubernetes/kube-apiserver", "readOnly": true, "pathType": "DirectoryOrCreate"},
                {"hostPath": "/var/log/kubernetes", "pathType": "DirectoryOrCreate"},
                {"hostPath": "/srv/webhook.yaml"},
            ]},
            "controllerManager": {"extraArgs": [
                {"name": "v", "value": "2"},
                {"name": "cluster-signing-cert-file", "value": "/etc/kubernetes/pki/ca-signing.crt"},
            ]},
            "scheduler": {"extraVolumes": [
                {"hostPath": "/etc/kubernetes/pki/scheduler", "readOnly": true, "pathType": "DirectoryOrCreate"},
            ]},
            "certificatesDir": "/etc/kubernetes/pki",
        });
        let found = missing_files(&configuration.to_string());
        let found: Vec<&str> = found.iter().map(String::as_str).collect();
        assert_eq!(
            found,
            [
                "/etc/kubernetes/kube-apiserver",
                "/etc/kubernetes/pki/ca-signing.crt",
                "/srv/webhook.yaml",
            ]
        );
        assert!(missing_files("").is_empty() && missing_files("- [").is_empty());
    }

    /// Permission to write a spec must not be enough to have the key of another cluster's CA copied.
    #[test]
    fn no_spec_brings_the_key_of_a_ca_to_a_machine() {
        let data = json!({"ca.crt": "eA==", "tls.crt": "eA==", "tls.key": "eA=="});
        let given = |name: &str| {
            let secret = json!({"metadata": {"name": name}, "data": data});
            for_machines(name, serde_json::from_value(secret).unwrap())
        };
        assert_eq!(given("etcd-client").unwrap().data.len(), 3);
        let why = given("prod-ca").err().unwrap().to_string();
        assert!(
            why.contains("spec.etcd.external.secretName") && why.contains("tls.key"),
            "{why}"
        );
    }

    #[test]
    fn kubeadm_gets_no_keys_that_machines_must_not_have() {
        let whole = json!({"version": "v1.37.1", "endpoint": {"host": "api.example.net"}, "replicas": 3, "machines": []});
        for (field, value, said) in [
            ("certificates", json!({"caKeysOnNodes": "All"}), None),
            ("endpoint", json!(null), Some("spec.endpoint")),
            (
                "certificates",
                json!({"caKeysOnNodes": "None"}),
                Some("caKeysOnNodes"),
            ),
            (
                "etcd",
                json!({"clusterRef": {"name": "state"}}),
                Some("clusterRef"),
            ),
        ] {
            let mut spec = whole.clone();
            spec[field] = value;
            let why = refuse(&serde_json::from_value(spec).unwrap());
            let is_said = match (&why, said) {
                (Some(why), Some(said)) => why.contains(said),
                (why, said) => why.is_none() && said.is_none(),
            };
            assert!(is_said, "{field}: {why:?}");
        }
    }
}
