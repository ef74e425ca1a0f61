//! `seedbed kubeconfig`: prints the administrators' kubeconfig, or issues one for a user.

use std::error::Error;
use std::io::Write;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use clap::Args;
use k8s_openapi::api::core::v1::Secret;
use kube::Api;
use secrecy::ExposeSecret;

use super::seed;
use crate::crd::ControlPlane;
use crate::domain::{parse_go_duration, show};
use crate::manifests::{self, KubeconfigCa, KubeconfigClient};
use crate::pki::issue::issue_user;
use crate::pki::state::{self, SecretData};
use crate::pki::{Ca, KeyPair, secret_names};
use crate::runtime::clock::Clock;

/// Bounds of `--ttl`.
const TTL: [Duration; 2] = [Duration::from_secs(60), Duration::from_secs(8760 * 3600)];

/// Print a kubeconfig for the cluster of a ControlPlane.
///
/// Without --user, it is that of the administrators. With it, a new certificate is signed with the cluster's CA, as by `kubeadm
/// kubeconfig user`. Nobody can revoke a certificate, so keep --ttl short. A new user has no permissions until you bind a role.
#[derive(Args)]
pub(super) struct Kubeconfig {
    /// Name of a ControlPlane.
    name: String,

    /// Name of the user.
    #[arg(long, value_parser = subject)]
    user: Option<String>,

    /// A group of the user. Can be given several times.
    #[arg(long = "group", value_name = "GROUP", requires = "user", value_parser = subject)]
    groups: Vec<String>,

    /// How long the user's certificate is valid.
    #[arg(long, default_value = "8h", requires = "user", value_parser = ttl)]
    ttl: Duration,

    /// Namespace. Default: the current context's.
    #[arg(short, long)]
    namespace: Option<String>,
}

fn subject(text: &str) -> Result<String, &'static str> {
    let is_name = (1..=256).contains(&text.len()) && !text.contains(char::is_control);
    is_name
        .then(|| text.to_owned())
        .ok_or("give a name of 1 to 256 bytes on one line")
}

fn ttl(text: &str) -> Result<Duration, &'static str> {
    let given = parse_go_duration(text).ok();
    let given = given.filter(|ttl| (TTL[0]..=TTL[1]).contains(ttl));
    given.ok_or("give a duration from 1m to 8760h, such as 8h")
}

/// What a kubeconfig of Seedbed has. Nothing else is taken from a Secret, whose writer could make kubectl run a program.
pub(super) struct Access {
    cluster: String,
    server: String,
    pub ca_pem: String,
    user: String,
    pub identity: KeyPair,
}

impl Access {
    /// For a client that knows where to connect.
    pub(super) fn of(ca_pem: &str, identity: &KeyPair) -> Self {
        Self {
            cluster: String::new(),
            server: String::new(),
            ca_pem: ca_pem.to_owned(),
            user: String::new(),
            identity: identity.clone(),
        }
    }

    pub(super) fn parse(text: &[u8]) -> Option<Self> {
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
    pub(super) async fn read(api: &Api<Secret>, name: &str) -> Result<Self, String> {
        let name = secret_names::kubeconfig(name);
        let text = data(api, &name).await?.remove(secret_names::VALUE);
        let access = text.and_then(|text| Self::parse(&text.0));
        access.ok_or_else(|| {
            format!("Secret {name} has no kubeconfig; delete it, and the operator makes a new one")
        })
    }

    pub(super) fn text(&self) -> Result<String, manifests::ManifestError> {
        manifests::kubeconfig(&manifests::Kubeconfig {
            cluster: &self.cluster,
            server: &self.server,
            ca: KubeconfigCa::Embedded(&self.ca_pem),
            user: &self.user,
            client: KubeconfigClient::Embedded(&self.identity),
        })
    }
}

pub(super) async fn kubeconfig(
    args: Kubeconfig,
    out: &mut impl Write,
) -> Result<(), Box<dyn Error>> {
    let (client, namespace) = seed::connect(args.namespace).await?;
    let object = seed::find::<ControlPlane>(&client, &namespace, &args.name).await?;
    let object = object.ok_or_else(|| {
        let name = show(&args.name);
        format!("there is no ControlPlane {name} in namespace {namespace:?}; give --namespace to look in another one")
    })?;
    let api = Api::namespaced(client, &namespace);
    let mut access = Access::read(&api, &args.name).await?;
    if let Some(user) = args.user {
        let name = secret_names::ca(&args.name, Ca::Cluster);
        let signer = signer(&name, &data(&api, &name).await?)?;
        let certificates = object.spec.certificates.as_ref();
        let algorithm = certificates
            .and_then(|given| given.key_algorithm)
            .unwrap_or_default();
        let now = Clock::system().now();
        access.identity = issue_user((&user, &args.groups), &signer, algorithm, args.ttl, now)?;
        access.user = user;
    }
    Ok(out.write_all(access.text()?.as_bytes())?)
}

/// The CA in the Secret of this `name`.
pub(super) fn signer(name: &str, data: &SecretData) -> Result<KeyPair, String> {
    let ca = state::ca(name, data).map_err(|problem| problem.to_string())?;
    let elsewhere =
        || format!("Secret {name} has no key; have whoever holds it sign the certificate");
    Ok(KeyPair {
        key_pem: ca.key_pem.ok_or_else(elsewhere)?,
        certificate_pem: ca.certificate_pem,
    })
}

async fn data(api: &Api<Secret>, name: &str) -> Result<SecretData, String> {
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
