//! Kubeconfigs as client-go writes them (kubeadm `util/kubeconfig`).

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::Serialize;

use super::ManifestError;
use crate::domain::{ControlPlane, HostPort};
use crate::pki::{CertSpec, KeyPair};
use crate::tokens::Token;
use crate::yaml::to_yaml;

/// The parts of a kubeconfig with a client certificate.
#[derive(Clone, Copy)]
pub struct Kubeconfig<'a> {
    /// Name of the cluster entry; the context is `<user>@<cluster>`.
    pub cluster: &'a str,
    /// URL of the API server, `https://host:port`.
    pub server: &'a str,
    /// The CA that verifies the server's certificate.
    pub ca: KubeconfigCa<'a>,
    /// Name of the user entry; kubeadm uses the certificate's common name.
    pub user: &'a str,
    /// The user's certificate and key.
    pub client: KubeconfigClient<'a>,
}

/// The CA's certificate or bundle in a kubeconfig.
#[derive(Clone, Copy)]
pub enum KubeconfigCa<'a> {
    /// Embedded: the PEM text.
    Embedded(&'a str),
    /// Path of a file. Clients of Kubernetes 1.36 and later reload it when it changes.
    File(&'a str),
}

/// A client's certificate and key in a kubeconfig.
#[derive(Clone, Copy)]
pub enum KubeconfigClient<'a> {
    /// Embedded. Clients read them only at startup.
    Embedded(&'a KeyPair),
    /// Paths of the certificate and of the key, which may be one file. Clients reload them when they change.
    Files(&'a str, &'a str),
}

/// The kubeconfig with which `user` reaches the control plane's API at `server`.
pub fn client_kubeconfig(
    control_plane: &ControlPlane,
    server: &HostPort,
    ca: KubeconfigCa<'_>,
    user: &CertSpec,
    client: KubeconfigClient<'_>,
) -> Result<String, ManifestError> {
    kubeconfig(&Kubeconfig {
        cluster: &control_plane.cluster_name,
        server: &format!("https://{server}"),
        ca,
        user: &user.subject.common_name,
        client,
    })
}

/// A kubeconfig with a client certificate.
pub fn kubeconfig(parts: &Kubeconfig<'_>) -> Result<String, ManifestError> {
    kubeconfig_with(parts, &[])
}

/// The same with a further context for each of the `others`: a name, and the URL of an API server.
#[doc(hidden)]
pub fn kubeconfig_with(
    parts: &Kubeconfig<'_>,
    others: &[(String, String)],
) -> Result<String, ManifestError> {
    let others = others
        .iter()
        .map(|(name, url)| (name.as_str(), url.as_str()));
    let servers = [(parts.cluster, parts.server)].into_iter().chain(others);
    let cluster = servers
        .map(|(name, url)| ClusterEntry::new(name, url, parts.ca))
        .collect();
    match parts.client {
        KubeconfigClient::Embedded(pair) => {
            let key = STANDARD.encode(pair.key_pem.as_bytes());
            let certificate = STANDARD.encode(&pair.certificate_pem);
            let user = User::Certificate {
                client_certificate_data: &certificate,
                client_key_data: &key,
            };
            with_user(cluster, parts.user, user)
        }
        KubeconfigClient::Files(certificate, key) => {
            let user = User::Files {
                client_certificate: certificate,
                client_key: key,
            };
            with_user(cluster, parts.user, user)
        }
    }
}

/// The kubeconfig of a kubelet that has no certificate yet: `bootstrap-kubelet.conf` as
/// `kubeadm join` writes it.
pub fn bootstrap_kubeconfig(
    server: &str,
    ca_pem: &str,
    token: &Token,
) -> Result<String, ManifestError> {
    // kubeadm's `DefaultClusterName`, whatever the cluster is called.
    let cluster = ClusterEntry::new("kubernetes", server, KubeconfigCa::Embedded(ca_pem));
    let token = token.reveal();
    let user = User::Token { token: &token };
    with_user(vec![cluster], "tls-bootstrap-token-user", user)
}

/// The first cluster is the current one.
fn with_user(
    clusters: Vec<ClusterEntry<'_>>,
    name: &str,
    user: User<'_>,
) -> Result<String, ManifestError> {
    let context = format!("{name}@{}", clusters[0].name);
    let contexts = clusters
        .iter()
        .enumerate()
        .map(|(index, cluster)| ContextEntry {
            context: Context {
                cluster: cluster.name,
                user: name,
            },
            name: if index == 0 { &context } else { cluster.name },
        });
    let document = Document {
        api_version: "v1",
        contexts: Some(contexts.collect()),
        clusters,
        current_context: &context,
        kind: "Config",
        users: Some([UserEntry { name, user }]),
    };
    Ok(to_yaml(&document)?)
}

/// The kubeconfig in ConfigMap `cluster-info`: one nameless cluster, no user.
pub fn cluster_info(server: &str, ca_pem: &str) -> Result<String, ManifestError> {
    let document = Document {
        api_version: "v1",
        clusters: vec![ClusterEntry::new(
            "",
            server,
            KubeconfigCa::Embedded(ca_pem),
        )],
        contexts: None,
        current_context: "",
        kind: "Config",
        users: None,
    };
    Ok(to_yaml(&document)?)
}

// Fields are in alphabetical order, as client-go writes them.
#[derive(Serialize)]
struct Document<'a> {
    #[serde(rename = "apiVersion")]
    api_version: &'static str,
    clusters: Vec<ClusterEntry<'a>>,
    contexts: Option<Vec<ContextEntry<'a>>>,
    #[serde(rename = "current-context")]
    current_context: &'a str,
    kind: &'static str,
    users: Option<[UserEntry<'a>; 1]>,
}

#[derive(Serialize)]
struct ClusterEntry<'a> {
    cluster: Cluster<'a>,
    name: &'a str,
}

#[derive(Serialize)]
struct Cluster<'a> {
    #[serde(
        rename = "certificate-authority",
        skip_serializing_if = "Option::is_none"
    )]
    certificate_authority: Option<&'a str>,
    #[serde(
        rename = "certificate-authority-data",
        skip_serializing_if = "Option::is_none"
    )]
    certificate_authority_data: Option<String>,
    server: &'a str,
}

impl<'a> ClusterEntry<'a> {
    fn new(name: &'a str, server: &'a str, ca: KubeconfigCa<'a>) -> Self {
        let (certificate_authority, certificate_authority_data) = match ca {
            KubeconfigCa::Embedded(pem) => (None, Some(STANDARD.encode(pem))),
            KubeconfigCa::File(path) => (Some(path), None),
        };
        Self {
            cluster: Cluster {
                certificate_authority,
                certificate_authority_data,
                server,
            },
            name,
        }
    }
}

#[derive(Serialize)]
struct ContextEntry<'a> {
    context: Context<'a>,
    name: &'a str,
}

#[derive(Serialize)]
struct Context<'a> {
    cluster: &'a str,
    user: &'a str,
}

#[derive(Serialize)]
struct UserEntry<'a> {
    name: &'a str,
    user: User<'a>,
}

#[derive(Serialize)]
#[serde(untagged)]
enum User<'a> {
    Certificate {
        #[serde(rename = "client-certificate-data")]
        client_certificate_data: &'a str,
        #[serde(rename = "client-key-data")]
        client_key_data: &'a str,
    },
    Files {
        #[serde(rename = "client-certificate")]
        client_certificate: &'a str,
        #[serde(rename = "client-key")]
        client_key: &'a str,
    },
    Token {
        token: &'a str,
    },
}
