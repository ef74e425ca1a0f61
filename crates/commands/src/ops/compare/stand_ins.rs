//! Stand-ins for certificates, keys and the content of Secrets in a diff. Equal content has equal stand-ins.

use std::collections::{BTreeMap, BTreeSet};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use seedbed_core::domain::{
    Etcd, EtcdCredentials, InitialCluster, Machine, NodeName, UserFile, sha256_hex,
};
use seedbed_core::pki::state::Signers;
use seedbed_core::pki::{
    Authority, Ca, CertSpec, ClusterPki, EncryptionKeys, KeyPair, Leaf, MachinePki,
    ServiceAccountKeys, Usage,
};
use zeroize::Zeroizing;

use crate::ops::machines::Credentials;
use crate::ops::manifest::Manifest;
use crate::ops::objects::Objects;

/// Starts masked content. The rest of the line only serves to tell whether it has changed.
pub(crate) const MASK: char = '\u{1}';

/// Start of a certificate's stand-in.
const CERTIFICATE: &str = "certificate of ";

/// Describes certificates by what they are for, and masks their keys.
pub(super) struct StandIns;

impl Credentials for StandIns {
    /// The founding members are left out, because only the first boot reads them. A machine's
    /// revision does not contain them either.
    fn founding(&self, machine: &Machine) -> InitialCluster {
        InitialCluster::alone(machine)
    }

    fn cluster(&self) -> Option<ClusterPki> {
        Some(ClusterPki {
            ca: authority(Ca::Cluster),
            etcd_ca: Some(authority(Ca::Etcd)),
            front_proxy_ca: authority(Ca::FrontProxy),
            agent_ca: Some(authority(Ca::Agent)),
            service_account: ServiceAccountKeys {
                public_pem: "public key of service accounts\n".to_owned(),
                private_pem: Zeroizing::new(masked("service accounts")),
            },
            encryption: Some(EncryptionKeys(
                [("key1".to_owned(), Zeroizing::new([0; 32]))].into(),
            )),
        })
    }

    fn etcd_cas(&self) -> Signers {
        [Ca::Etcd, Ca::EtcdAgent]
            .map(|ca| (ca, authority(ca)))
            .into()
    }

    fn leaves(&self, _: &NodeName, wanted: &BTreeMap<Leaf, CertSpec>) -> Option<MachinePki> {
        let leaf = |(leaf, spec): (&Leaf, &CertSpec)| (*leaf, pair(certificate(spec)));
        Some(wanted.iter().map(leaf).collect())
    }
}

/// Always with a key: only the CA's Secret tells that its key is elsewhere, and a diff does not read that.
fn authority(ca: Ca) -> Authority {
    pair(format!("{CERTIFICATE}CA {}\n", ca.common_name())).into()
}

fn certificate(spec: &CertSpec) -> String {
    let mut lines = vec![format!("{CERTIFICATE}{}", spec.subject.common_name)];
    let group = spec.subject.organization.iter();
    lines.extend(group.map(|group| format!("group: {group}")));
    lines.push(format!("signed by: CA {}", spec.signer.common_name()));
    let names = spec.dns_names.iter();
    lines.extend(names.map(|name| format!("DNS name: {name}")));
    let addresses = spec.ip_addresses.iter();
    lines.extend(addresses.map(|address| format!("IP address: {address}")));
    let usages = spec.usages.iter().map(|usage| match usage {
        Usage::ServerAuth => "used as: server",
        Usage::ClientAuth => "used as: client",
    });
    lines.extend(usages.map(str::to_owned));
    lines.join("\n") + "\n"
}

/// The key changes with its certificate, because the operator issues both together.
fn pair(certificate_pem: String) -> KeyPair {
    KeyPair {
        key_pem: Zeroizing::new(masked(&certificate_pem)),
        certificate_pem,
    }
}

fn masked(content: impl AsRef<[u8]>) -> String {
    format!("{MASK}{}\n", sha256_hex(content))
}

/// Decodes the stand-in in a line of a kubeconfig, where it is base64; `None` if there is none.
pub(crate) fn embedded(line: &str) -> Option<String> {
    let (key, value) = line.split_once("-data: ")?;
    let text = String::from_utf8(STANDARD.decode(value.trim_end()).ok()?).ok()?;
    let is_ours = text.starts_with(MASK) || text.starts_with(CERTIFICATE);
    is_ours.then(|| format!("{key}-data: {}\n", text.trim_end().replace('\n', ", ")))
}

/// The content of all Secrets on both sides.
pub(super) struct Secrets(BTreeSet<Vec<u8>>);

impl Secrets {
    pub(super) fn of(manifests: [&Manifest; 2]) -> Self {
        let secrets = manifests.into_iter().flat_map(|one| one.secrets.values());
        let data = secrets.filter_map(|secret| secret.data.as_ref());
        let values = data.flat_map(|data| data.values().map(|value| value.0.clone()));
        Self(values.filter(|value| !value.is_empty()).collect())
    }

    /// Masks files whose content is from a Secret, or contains a private key.
    pub(super) fn mask(&self, objects: &mut Objects) {
        for control_plane in &mut objects.control_planes {
            self.mask_files(&mut control_plane.files);
            if let Etcd::External(external) = &mut control_plane.etcd
                && let EtcdCredentials::Given(files) = &mut external.credentials
            {
                self.mask_files(files);
            }
        }
        for cluster in &mut objects.etcd_clusters {
            self.mask_files(&mut cluster.files);
        }
        for pool in &mut objects.node_pools {
            self.mask_files(&mut pool.cluster.files);
        }
    }

    fn mask_files(&self, files: &mut [UserFile]) {
        let holds = |content: &[u8], what: &str| {
            let mut places = content.windows(what.len());
            places.any(|place| place == what.as_bytes())
        };
        for file in files {
            let content = &*file.content;
            let is_key = holds(content, "PRIVATE KEY-----") || holds(content, "client-key-data:");
            if is_key || self.0.contains(content) {
                file.content = Zeroizing::new(masked(content).into_bytes());
            }
        }
    }
}
