//! `seedbed join-command`: prints a `kubeadm join` command, for people who join a machine by hand.

mod control_plane;

use std::error::Error;
use std::io::Write;
use std::time::Duration;

use clap::Args;
use k8s_openapi::api::core::v1::Secret;
use kube::config::{AuthInfo, Kubeconfig};
use kube::{Api, Client};
use seedbed_clients::kube_ext::client;
use seedbed_clients::kube_ext::read::get_opt;
use seedbed_clients::workload;
use seedbed_core::crd::{ControlPlane, NodePool};
use seedbed_core::domain::parse_go_duration;
use seedbed_core::objects::names;
use seedbed_core::pki::state::SecretData;
use seedbed_core::pki::{Ca, certificate_pins, secret_names};
use seedbed_core::tokens::format::{KUBEADM_GROUP, Purpose, secret};
use seedbed_core::tokens::issue::issue;

use super::seed;
use crate::context::Context;

/// Validity of a token if no pool is given, as in kubeadm.
const TTL: Duration = Duration::from_secs(24 * 3600);

/// Print a `kubeadm join` command with a new token, to join a machine by hand.
///
/// Reads the ControlPlane's CA and kubeconfig with the current kubeconfig, and creates the token in the
/// new cluster. The command is a credential: anyone who has it can join machines under any name until the
/// token expires. Machines of a NodePool, and those in spec.machines of a ControlPlane, do not need it.
#[derive(Args)]
pub(super) struct JoinCommand {
    /// Name of a ControlPlane. Default: the only cluster.
    name: Option<String>,

    /// A NodePool of that ControlPlane. The token is then valid for its spec.token.ttl instead of 24h.
    #[arg(long)]
    pool: Option<String>,

    /// For a control-plane machine. Puts the keys of all CAs into the new cluster, encrypted, for two hours. The command
    /// decrypts them: anyone who has it is an administrator permanently.
    #[arg(long, conflicts_with = "pool")]
    control_plane: bool,

    /// Namespace. Default: the current context's, or else the only one that fits.
    #[arg(short, long)]
    namespace: Option<String>,
}

/// Why there is no command to print. Never contains a token.
#[derive(Debug, thiserror::Error)]
enum JoinError {
    #[error("cannot set up a client for the API server: {0}")]
    Client(#[source] kube::Error),
    #[error("cannot read {what}: {why}")]
    Read { what: String, why: String },
    #[error("there is no {what} in namespace {namespace:?}")]
    NotFound { what: String, namespace: String },
    #[error(
        "NodePool {pool:?} belongs to ControlPlane {other:?}; leave --pool out, or name one of {name:?}"
    )]
    OtherPool {
        pool: String,
        other: String,
        name: String,
    },
    #[error("Secret {0} is not usable: {1}")]
    Unusable(String, String),
    #[error("kubeadm cannot join a control-plane machine: {0}")]
    NotForKubeadm(String),
}

/// Creates the token and prints the command. `hints` gets what a person has to do first.
pub(super) async fn join_command(
    context: &Context,
    args: JoinCommand,
    out: &mut impl Write,
    hints: &mut impl Write,
) -> Result<(), Box<dyn Error>> {
    let (client, namespace, cluster) =
        seed::choose(context, args.name.as_deref(), args.namespace.as_deref()).await?;
    let seed = Seed { client, namespace };
    let object = seed.control_plane(&cluster).await?;
    let files = match args.control_plane {
        true => Some(control_plane::files(&seed, &cluster, &object.spec).await?),
        false => None,
    };
    let ttl = seed.ttl(&cluster, args.pool.as_deref()).await?;
    let name = secret_names::ca(&cluster, Ca::Cluster);
    let ca = seed.secret(&name).await?.take(secret_names::CERTIFICATE)?;
    let pins = certificate_pins(&ca).ok_or_else(|| {
        let text = "it holds no PEM certificate".to_owned();
        JoinError::Unusable(name, text)
    })?;
    let name = secret_names::kubeconfig(&cluster);
    let kubeconfig = seed.secret(&name).await?.take(secret_names::VALUE)?;
    let (client, server) = administrator(&name, &kubeconfig)?;

    let token = issue()?;
    let now = context.clock.now();
    let purpose = Purpose {
        description: "seedbed join-command",
        group: KUBEADM_GROUP,
        signing: true,
    };
    let made = secret(&token, now.checked_add(ttl)?, purpose);
    workload::put_token(&client, &made, false).await?;
    let key = match files {
        Some(files) => Some(control_plane::upload(&client, &files, now, hints).await?),
        None => None,
    };
    write!(out, "kubeadm join {server} --token {}", *token.reveal())?;
    for pin in pins {
        write!(out, " --discovery-token-ca-cert-hash {pin}")?;
    }
    if let Some(key) = key {
        write!(out, " --control-plane --certificate-key {}", *key.reveal())?;
    }
    writeln!(out)?;
    Ok(())
}

/// A client for the control plane from its administrators' kubeconfig, and its endpoint.
fn administrator(name: &str, text: &[u8]) -> Result<(Client, String), JoinError> {
    let unusable = |error: String| JoinError::Unusable(name.to_owned(), error);
    let text = std::str::from_utf8(text).map_err(|_| unusable("it is not UTF-8".to_owned()))?;
    // The parser's own message could repeat a line with a key.
    let kubeconfig =
        kubeconfig(text).ok_or_else(|| unusable("it is not a kubeconfig".to_owned()))?;
    let config = seedbed_clients::kube_ext::kubeconfig::config(&kubeconfig)
        .ok_or_else(|| unusable("its current context has no usable server and CA".to_owned()))?;
    let server = address(&config.cluster_url)
        .ok_or_else(|| unusable("its server is not https://host:port".to_owned()))?;
    let client = client::patient(config).map_err(JoinError::Client)?;
    Ok((client, server))
}

/// Parses a kubeconfig. Of its users it only keeps the certificates that Seedbed writes there. Otherwise
/// anyone who can write the Secret could make this machine run a program, or send one of its files.
fn kubeconfig(text: &str) -> Option<Kubeconfig> {
    let mut kubeconfig = Kubeconfig::from_yaml(text).ok()?;
    for user in &mut kubeconfig.auth_infos {
        let given = user.auth_info.take().unwrap_or_default();
        user.auth_info = Some(AuthInfo {
            client_certificate_data: given.client_certificate_data,
            client_key_data: given.client_key_data,
            ..AuthInfo::default()
        });
    }
    Some(kubeconfig)
}

/// The API server's address, if it is safe to paste into a shell: a URL may have a user or a host such as `$(reboot)`. `None`
/// also without https: kube panics at the first request to a server without a scheme.
fn address(server: &http::Uri) -> Option<String> {
    let server = Some(server).filter(|server| server.scheme_str() == Some("https"));
    let address = server?.authority()?.as_str();
    let is_plain = |c: char| c.is_ascii_alphanumeric() || ".-:[]".contains(c);
    address.chars().all(is_plain).then(|| address.to_owned())
}

/// A Secret, read once, so that its certificate and key belong together.
struct StoredSecret {
    name: String,
    data: SecretData,
}

impl StoredSecret {
    /// Takes out the value of one key.
    fn take(&mut self, key: &str) -> Result<Vec<u8>, JoinError> {
        let value = self.data.remove(key).map(|value| value.0);
        let missing = || JoinError::Unusable(self.name.clone(), format!("it has no key {key}"));
        value.ok_or_else(missing)
    }
}

struct Seed {
    client: Client,
    namespace: String,
}

impl Seed {
    async fn control_plane(&self, name: &str) -> Result<ControlPlane, JoinError> {
        let api: Api<ControlPlane> = Api::namespaced(self.client.clone(), &self.namespace);
        let what = format!("ControlPlane {name:?}");
        let found = get_opt(&api, name).await;
        self.found(what, found)
    }

    async fn ttl(&self, cluster: &str, pool: Option<&str>) -> Result<Duration, Box<dyn Error>> {
        let Some(pool) = pool else {
            return Ok(TTL);
        };
        let api: Api<NodePool> = Api::namespaced(self.client.clone(), &self.namespace);
        let found = get_opt(&api, pool).await;
        let spec = self.found(format!("NodePool {pool:?}"), found)?.spec;
        if spec.control_plane_ref.name != cluster {
            return Err(Box::new(JoinError::OtherPool {
                pool: pool.to_owned(),
                other: spec.control_plane_ref.name,
                name: cluster.to_owned(),
            }));
        }
        let ttl = spec.token.and_then(|token| token.ttl);
        Ok(parse_go_duration(
            ttl.as_deref().unwrap_or(names::TOKEN_TTL),
        )?)
    }

    async fn secret(&self, name: &str) -> Result<StoredSecret, JoinError> {
        Ok(StoredSecret {
            name: name.to_owned(),
            data: self.read(name).await?.data.unwrap_or_default(),
        })
    }

    async fn read(&self, name: &str) -> Result<Secret, JoinError> {
        let api: Api<Secret> = Api::namespaced(self.client.clone(), &self.namespace);
        let what = format!("Secret {name:?}");
        self.found(what, get_opt(&api, name).await)
    }

    fn found<T>(&self, what: String, found: kube::Result<Option<T>>) -> Result<T, JoinError> {
        match found {
            Ok(Some(object)) => Ok(object),
            Ok(None) => Err(JoinError::NotFound {
                what,
                namespace: self.namespace.clone(),
            }),
            Err(error) => Err(JoinError::Read {
                what,
                why: super::reason(&error),
            }),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::{address, kubeconfig};

    /// Other people may write to the Secret's namespace.
    #[test]
    fn a_kubeconfig_runs_no_program_and_sends_no_file() {
        let certificates = json!({"client-certificate-data": "Yw==", "client-key-data": "aw=="});
        let mut user = certificates.clone();
        user["exec"] =
            json!({"apiVersion": "client.authentication.k8s.io/v1", "command": "reboot"});
        user["tokenFile"] = json!("/root/token");
        let text = json!({"users": [{"name": "admin", "user": user}]}).to_string();
        let read = kubeconfig(&text).unwrap();
        let taken = serde_json::to_value(&read.auth_infos[0].auth_info).unwrap();
        assert_eq!(taken, certificates);
    }

    /// Otherwise anyone who can write the Secret could make joining machines run a program.
    #[test]
    fn an_address_is_nothing_to_a_shell() {
        for (server, expected) in [
            ("https://api.example.net:6443", Some("api.example.net:6443")),
            ("https://[fd00::10]:6443/", Some("[fd00::10]:6443")),
            ("https://$(reboot)@198.18.0.10:6443", None),
            ("https://198.18.0.10;reboot", None),
        ] {
            let found = address(&server.parse().unwrap());
            assert_eq!(found.as_deref(), expected, "{server}");
        }
    }

    #[test]
    fn a_server_without_https_is_refused() {
        for server in ["198.18.0.10:6443", "http://198.18.0.10:6443"] {
            assert_eq!(address(&server.parse().unwrap()), None, "{server}");
        }
    }
}
