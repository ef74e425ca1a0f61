//! No machine holds a credential of the seed, so its disk gives access to no cluster but its own.

use std::collections::BTreeSet;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use seedbed::machine::{MachineSpec, NodeFile};
use seedbed::pki::ClusterPki;
use serde_json::Value;

use crate::{machine, manifests_golden as golden};

/// API servers of the cluster in the golden files.
const OWN_SERVERS: [&str; 4] = [
    "api.prod.example.net",
    "198.18.0.11",
    "198.18.0.12",
    "198.18.0.13",
];
/// The bootstrap token of a worker in the golden files.
const OWN_TOKEN: &str = "abcdef.0123456789abcdef";
/// How credentials begin: placeholders of the golden files, PEM, and service-account tokens.
const CREDENTIALS: [&str; 5] = [
    "<certificate ",
    "<key ",
    "<token ",
    "-----BEGIN",
    "eyJhbGciOi",
];

/// Every certificate and key of the cluster in the golden files. The pattern lists all fields of `ClusterPki`, so that a new
/// one has to be considered here.
fn own() -> BTreeSet<String> {
    let (cluster, leaves) = (golden::cluster(), golden::leaves());
    let ClusterPki {
        ca,
        etcd_ca,
        front_proxy_ca,
        agent_ca,
        service_account,
        encryption: _,
    } = &cluster;
    let cas = [
        Some(ca),
        etcd_ca.as_ref(),
        Some(front_proxy_ca),
        agent_ca.as_ref(),
    ];
    let cas = cas.into_iter().flatten().filter_map(|ca| ca.pair());
    let pairs = cas.chain(leaves.into_values());
    let texts = pairs.flat_map(|pair| [pair.certificate_pem, (*pair.key_pem).clone()]);
    let texts = texts.chain([(*service_account.private_pem).clone()]);
    texts.map(|text| text.trim_end().to_owned()).collect()
}

/// Credentials and addresses of other API servers in the files of a machine.
fn foreign(machine: &MachineSpec) -> Vec<String> {
    let own = own();
    let mut found = Vec::new();
    for NodeFile { path, content, .. } in &machine.files {
        let text = String::from_utf8_lossy(content);
        let others = own
            .iter()
            .fold(text.to_string(), |text, own| text.replace(own.as_str(), ""));
        let credentials = CREDENTIALS.iter().filter(|begin| others.contains(**begin));
        found.extend(credentials.map(|begin| format!("{path} has {begin}")));
        if let Ok(config) = serde_saphyr::from_str::<Value>(&text) {
            let entries = of_kubeconfig(&config, machine, &own);
            found.extend(
                entries
                    .into_iter()
                    .map(|entry| format!("{path} has {entry}")),
            );
        }
    }
    found
}

/// The same in a kubeconfig. Returns nothing for other files.
fn of_kubeconfig(config: &Value, machine: &MachineSpec, own: &BTreeSet<String>) -> Vec<String> {
    let entries = |list: &str, entry: &str| -> Vec<Value> {
        let list = config[list].as_array().into_iter().flatten();
        list.map(|one| one[entry].clone()).collect()
    };
    let mut found = Vec::new();
    for cluster in entries("clusters", "cluster") {
        let server = cluster["server"].as_str().unwrap_or_default();
        let host = server.strip_prefix("https://").unwrap_or_default();
        let host = host.rsplit_once(':').map(|(host, _)| host);
        if !host.is_some_and(|host| OWN_SERVERS.contains(&host)) {
            found.push(format!("server {server:?}"));
        }
    }
    for user in entries("users", "user") {
        for (key, value) in user.as_object().into_iter().flatten() {
            let value = value.as_str().unwrap_or_default();
            if !is_own(key, value, machine, own) {
                found.push(format!("a user's {key}"));
            }
        }
    }
    found
}

/// Whether this field of a kubeconfig's user holds a credential of the machine's own cluster.
fn is_own(key: &str, value: &str, machine: &MachineSpec, own: &BTreeSet<String>) -> bool {
    let content = match key {
        "token" => return value == OWN_TOKEN,
        "client-certificate-data" | "client-key-data" => STANDARD.decode(value).ok(),
        "client-certificate" | "client-key" => {
            let file = machine.files.iter().find(|file| file.path == value);
            file.map(|file| file.content.to_vec())
        }
        _ => None,
    };
    let text = content.and_then(|content| String::from_utf8(content).ok());
    text.is_some_and(|text| own.contains(text.trim_end()) || is_own_pair(&text))
}

/// Whether this is a leaf certificate of the cluster followed by its key, as in `kubelet-client.pem`.
fn is_own_pair(text: &str) -> bool {
    let mut pairs = golden::leaves().into_values();
    pairs
        .any(|pair| text.strip_prefix(pair.certificate_pem.as_str()) == Some(pair.key_pem.as_str()))
}

#[test]
fn no_machine_holds_a_credential_of_the_seed() {
    for (name, machine) in machine::machines() {
        let found = foreign(&machine);
        assert!(found.is_empty(), "{name}: {found:#?}");
    }
}

/// Shows that the test above can fail.
#[test]
fn a_credential_of_the_seed_would_be_found() {
    let own = "clusters: [{cluster: {server: 'https://198.18.0.11:6443'}}]\n";
    let of_seed = "clusters: [{cluster: {server: 'https://seed.example.net:6443'}}]\n";
    let with_user = |user: &str| format!("{own}users: [{{user: {{{user}}}}}]\n");
    let certificate = STANDARD.encode("<certificate seed>\n");
    let found = |content: &str| {
        let file = NodeFile::new("/etc/seedbed/agent/seed.conf", 0o600, content);
        foreign(&MachineSpec::new(vec![file], [], "/pki")).len()
    };
    assert_eq!(found(own), 0);
    assert_eq!(found(&with_user(&format!("token: {OWN_TOKEN}"))), 0);
    for content in [
        of_seed.to_owned(),
        with_user("token: 0123456789"),
        with_user("tokenFile: /var/run/secrets/token"),
        with_user(&format!("client-certificate-data: {certificate}")),
        with_user("client-key-data: ''"),
        with_user("client-certificate: /etc/seedbed/agent/seed.crt"),
        "<key seed>\n".to_owned(),
        "eyJhbGciOi".to_owned(),
    ] {
        assert_eq!(found(&content), 1, "{content}");
    }
}
