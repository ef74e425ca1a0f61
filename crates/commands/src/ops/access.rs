//! Credentials for the API of a cluster.

use std::net::SocketAddr;
use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use k8s_openapi::api::core::v1::Secret;
use kube::Api;
use secrecy::ExposeSecret;
use seedbed_clients::dialer::Server;
use seedbed_clients::workload::readyz;
use seedbed_core::crd::{ControlPlane, Machine};
use seedbed_core::domain::HostPort;
use seedbed_core::manifests::{self, KubeconfigCa, KubeconfigClient};
use seedbed_core::pki::state::{self, SecretData};
use seedbed_core::pki::{KeyPair, secret_names};
use seedbed_core::resolve::control_plane::endpoint::{Endpoints, for_people};
use seedbed_diagnosis::view::{api_address, stand_ins};

use crate::context::Context;

/// What a kubeconfig of Seedbed has. Nothing else is taken from a Secret, whose writer could make kubectl run a program.
#[derive(Clone)]
pub(crate) struct Access {
    pub cluster: String,
    server: String,
    /// Names and URLs of the other servers.
    others: Vec<(String, String)>,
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
            others: Vec::new(),
            ca_pem: ca_pem.to_owned(),
            user: String::new(),
            identity: identity.clone(),
        }
    }

    pub(crate) fn parse(text: &[u8]) -> Option<Self> {
        let mut kubeconfig =
            kube::config::Kubeconfig::from_yaml(std::str::from_utf8(text).ok()?).ok()?;
        // kubectl sorts them when it writes the file. The name of each other one begins with that of the cluster.
        kubeconfig.clusters.sort_by(|a, b| a.name.cmp(&b.name));
        let mut clusters = kubeconfig.clusters.into_iter();
        let (cluster, user) = (clusters.next()?, kubeconfig.auth_infos.pop()?);
        let others = clusters.filter_map(|other| Some((other.name, other.cluster?.server?)));
        let (server, identity) = (cluster.cluster?, user.auth_info?);
        let pem = |text: &str| String::from_utf8(STANDARD.decode(text).ok()?).ok();
        Some(Self {
            cluster: cluster.name,
            server: server.server?,
            others: others.collect(),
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

    /// With a context for each server, which commands try when the endpoint fails.
    pub(crate) fn with_servers(&self, object: &ControlPlane) -> Self {
        let other = |machine: &Machine| {
            let at = api_address(machine)?;
            Some((
                format!("{}-{}", self.cluster, machine.name),
                format!("https://{at}"),
            ))
        };
        Self {
            others: object.spec.machines.iter().filter_map(other).collect(),
            ..self.clone()
        }
    }

    /// The same with a server that stands in for the endpoint, if that does not answer.
    pub(crate) async fn in_working_order(
        mut self,
        context: &Context,
        object: &ControlPlane,
    ) -> Self {
        let others = stand_ins(object);
        let endpoint = (!others.is_empty()).then(|| for_people(&Endpoints::of(object).published));
        for at in endpoint
            .into_iter()
            .chain(others.into_iter().map(host_port))
        {
            if self.is_ready(context, &at).await {
                self.server = format!("https://{at}");
                break;
            }
        }
        self
    }

    async fn is_ready(&self, context: &Context, at: &HostPort) -> bool {
        let server = Server {
            at,
            name: None,
            ca_pem: &self.ca_pem,
            identity: &self.identity,
            namespace: "",
        };
        match context
            .connector
            .dialer()
            .client(&server, Arc::new(|| true))
        {
            Ok(client) => readyz(&client).await.is_ready(),
            Err(_) => false,
        }
    }

    /// The servers that the cluster had when this was saved.
    pub(crate) fn servers(&self) -> impl Iterator<Item = HostPort> {
        self.others
            .iter()
            .filter_map(|(_, url)| Some(host_port(url.strip_prefix("https://")?.parse().ok()?)))
    }

    pub(crate) fn text(&self) -> Result<String, manifests::ManifestError> {
        let parts = manifests::Kubeconfig {
            cluster: &self.cluster,
            server: &self.server,
            ca: KubeconfigCa::Embedded(&self.ca_pem),
            user: &self.user,
            client: KubeconfigClient::Embedded(&self.identity),
        };
        manifests::kubeconfig_with(&parts, &self.others)
    }
}

fn host_port(address: SocketAddr) -> HostPort {
    HostPort {
        host: address.ip().to_string(),
        port: address.port(),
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
