//! Credentials for the API of a cluster.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use k8s_openapi::api::core::v1::Secret;
use kube::Api;
use secrecy::ExposeSecret;

use crate::manifests::{self, KubeconfigCa, KubeconfigClient};
use crate::pki::state::{self, SecretData};
use crate::pki::{KeyPair, secret_names};

/// What a kubeconfig of Seedbed has. Nothing else is taken from a Secret, whose writer could make kubectl run a program.
#[derive(Clone)]
pub(crate) struct Access {
    cluster: String,
    server: String,
    pub ca_pem: String,
    pub user: String,
    pub identity: KeyPair,
}

impl Access {
    /// For a client that knows where to connect.
    pub(crate) fn of(ca_pem: &str, identity: &KeyPair) -> Self {
        Self {
            cluster: String::new(),
            server: String::new(),
            ca_pem: ca_pem.to_owned(),
            user: String::new(),
            identity: identity.clone(),
        }
    }

    pub(crate) fn parse(text: &[u8]) -> Option<Self> {
        let mut kubeconfig =
            kube::config::Kubeconfig::from_yaml(std::str::from_utf8(text).ok()?).ok()?;
        let (cluster, user) = (kubeconfig.clusters.pop()?, kubeconfig.auth_infos.pop()?);
        let (server, identity) = (cluster.cluster?, user.auth_info?);
        let pem = |text: &str| String::from_utf8(STANDARD.decode(text).ok()?).ok();
        Some(Self {
            cluster: cluster.name,
            server: server.server?,
            ca_pem: pem(&server.certificate_authority_data?)?,
            user: user.name,
            identity: KeyPair {
                certificate_pem: pem(&identity.client_certificate_data?)?,
                key_pem: pem(identity.client_key_data?.expose_secret())?.into(),
            },
        })
    }

    /// That of the administrators of a ControlPlane.
    pub(crate) async fn read(api: &Api<Secret>, name: &str) -> Result<Self, String> {
        let name = secret_names::kubeconfig(name);
        let text = data(api, &name).await?.remove(secret_names::VALUE);
        let access = text.and_then(|text| Self::parse(&text.0));
        access.ok_or_else(|| {
            format!("Secret {name} has no kubeconfig; delete it, and the operator makes a new one")
        })
    }

    pub(crate) fn text(&self) -> Result<String, manifests::ManifestError> {
        manifests::kubeconfig(&manifests::Kubeconfig {
            cluster: &self.cluster,
            server: &self.server,
            ca: KubeconfigCa::Embedded(&self.ca_pem),
            user: &self.user,
            client: KubeconfigClient::Embedded(&self.identity),
        })
    }
}

/// The CA in the Secret of this `name`.
pub(crate) fn signer(name: &str, data: &SecretData) -> Result<KeyPair, String> {
    let ca = state::ca(name, data).map_err(|problem| problem.to_string())?;
    let elsewhere =
        || format!("Secret {name} has no key; have whoever holds it sign the certificate");
    Ok(KeyPair {
        key_pem: ca.key_pem.ok_or_else(elsewhere)?,
        certificate_pem: ca.certificate_pem,
    })
}

pub(crate) async fn data(api: &Api<Secret>, name: &str) -> Result<SecretData, String> {
    match api.get_opt(name).await {
        Ok(Some(secret)) => Ok(secret.data.unwrap_or_default()),
        Ok(None) => Err(format!(
            "there is no Secret {name} yet; seedbed status says why"
        )),
        Err(error) => Err(format!(
            "cannot read Secret {name}: {}",
            super::reason(&error)
        )),
    }
}
