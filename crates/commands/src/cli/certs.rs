//! `seedbed certs`: when the certificates of a control plane or an etcd cluster expire. Everything but reading objects is pure.

use std::error::Error;
use std::io::Write;

use clap::Args;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Secret;
use kube::api::ListParams;
use kube::{Api, Client, Resource, ResourceExt};
use seedbed_clients::kube_ext::guarded::Guarded;
use seedbed_clients::kube_ext::owner::is_controlled_by;
use seedbed_clients::kube_ext::read::{get_opt, list};
use seedbed_core::crd::{MachineStatus, NodePool, ServedCertificate};
use seedbed_core::objects::names;
use seedbed_core::pki::secret_names::{CERTIFICATE, VALUE};
use seedbed_core::pki::state::client_certificate;
use seedbed_core::pki::valid_until;
use serde_json::{Value, json};

use super::output::{Answer, Output, Text, Title};
use super::seed::{self, Owner};
use crate::context::Context;

/// List certificates, the first to expire first.
///
/// These are the serving certificates of machines, workers included, those that Seedbed has issued, your own
/// CAs, and your client certificate for an external etcd.
///
/// Uses the current kubeconfig, which has to be allowed to read Secrets. docs/certificates.md says how they are renewed.
#[derive(Args)]
pub(super) struct Certs {
    /// Name of a ControlPlane, or else of an EtcdCluster. Default: the only cluster.
    name: Option<String>,

    /// Namespace. Default: the current context's, or else the only one that fits.
    #[arg(short, long)]
    namespace: Option<String>,

    #[command(flatten)]
    output: Output,
}

/// Prints the certificates, the first to expire first.
pub(super) async fn certs(
    context: &Context,
    args: Certs,
    out: &mut impl Write,
) -> Result<(), Box<dyn Error>> {
    let (client, namespace, name) =
        seed::choose(context, args.name.as_deref(), args.namespace.as_deref()).await?;
    let name = &name;
    let found = seed::required_owner(&client, &namespace, name).await?;
    let answer = match found {
        Owner::ControlPlane(object) => {
            let status = object.status.as_ref();
            let adopted = status.and_then(|status| Some(&status.certificates.as_ref()?.adopted));
            let adopted = adopted.into_iter().flatten();
            let own = adopted.map(|one| one.secret_name.as_str());
            let own = own.chain(object.spec.external_etcd_secret());
            let mut secrets = secrets(&client, names::LABEL_CONTROL_PLANE, &*object).await?;
            secrets.extend(brought(&client, &namespace, own).await?);
            let pools = node_pools(&client, &namespace, name).await?;
            let rows = object.status.iter().flat_map(|status| &status.machines);
            let machines = rows.flat_map(served);
            let machines = machines.chain(pools.iter().flat_map(served_by_workers));
            answer(&Title::of(&*object), machines.collect(), &secrets)
        }
        Owner::EtcdCluster(object) => {
            let adopted = object.status.iter().flat_map(|status| &status.adopted);
            let own = adopted.map(|one| one.secret_name.as_str());
            let mut secrets = secrets(&client, names::LABEL_ETCD_CLUSTER, &*object).await?;
            secrets.extend(brought(&client, &namespace, own).await?);
            let machines = object.status.iter().flat_map(|status| &status.machines);
            let machines = machines.flat_map(served);
            answer(&Title::of(&*object), machines.collect(), &secrets)
        }
    };
    args.output.print(&answer, out).map(drop)
}

/// The Secrets with certificates that Seedbed has created for an object.
async fn secrets<K>(client: &Client, label: &str, object: &K) -> Result<Vec<Secret>, Box<dyn Error>>
where
    K: Resource<DynamicType = ()>,
{
    let namespace = object.namespace().unwrap_or_default();
    let api: Api<Secret> = Api::namespaced(client.clone(), &namespace);
    let (name, content) = (object.name_any(), names::LABEL_CONTENT);
    let labels = format!("{label}={name},{content} in (ca,certificates,kubeconfig)");
    let mut params = ListParams::default().labels(&labels);
    let mut found = Vec::new();
    loop {
        let page = list(&api, &params).await;
        let page = page.map_err(|error| super::reason(&error))?;
        let items = page.items.into_iter();
        // Other people's Secrets may have Seedbed's labels, too.
        found.extend(items.filter(|secret: &Secret| is_controlled_by(&secret.metadata, object)));
        params.continue_token = page.next;
        if params.continue_token.is_none() {
            return Ok(found);
        }
    }
}

/// The user's own Secrets with these names. The certificates that a CA without its key has signed are left
/// out, because Seedbed's own Secrets have them, too.
async fn brought<'a>(
    client: &Client,
    namespace: &str,
    names: impl Iterator<Item = &'a str>,
) -> Result<Vec<Secret>, Box<dyn Error>> {
    let api: Api<Secret> = Api::namespaced(client.clone(), namespace);
    let mut all = Vec::new();
    for name in names {
        let found = get_opt(&api, name).await;
        let Some(mut found) = found.map_err(|error| super::reason(&error))? else {
            continue;
        };
        let data = found.data.get_or_insert_default();
        data.retain(|key, _| key == CERTIFICATE);
        all.push(found);
    }
    Ok(all)
}

/// The NodePools of a ControlPlane, without those that cannot be read.
async fn node_pools(
    client: &Client,
    namespace: &str,
    control_plane: &str,
) -> Result<Vec<NodePool>, Box<dyn Error>> {
    let api: Api<Guarded<NodePool>> = Api::namespaced(client.clone(), namespace);
    let found = api.list(&ListParams::default()).await;
    let found = found.map_err(|error| super::reason(&error))?;
    let items = found.items.into_iter();
    let pools = items.filter_map(|found| found.into_object().ok());
    let pools = pools.filter(|pool| pool.spec.control_plane_ref.name == control_plane);
    Ok(pools.collect())
}

/// When a certificate expires, if that is known, and its name: `<machine>/<server>`.
type Served = (Option<Timestamp>, String);

/// The certificates that a machine serves; none for a spare.
fn served(machine: &MachineStatus) -> Vec<Served> {
    match machine.spare {
        Some(true) => Vec::new(),
        _ => by_name(&machine.name, &machine.served_certificates),
    }
}

/// The certificates that the joined workers of a pool serve.
fn served_by_workers(pool: &NodePool) -> Vec<Served> {
    let workers = pool.status.iter().flat_map(|status| &status.machines);
    let workers = workers.filter(|worker| worker.joined == Some(true));
    let served = workers.flat_map(|worker| by_name(&worker.name, &worker.served_certificates));
    served.collect()
}

fn by_name(machine: &str, served: &[ServedCertificate]) -> Vec<Served> {
    if served.is_empty() {
        return vec![(None, machine.to_owned())];
    }
    let served = served.iter();
    let served = served.map(|certificate| {
        let name = format!("{machine}/{}", certificate.name);
        (certificate.expires.parse().ok(), name)
    });
    served.collect()
}

fn answer(title: &Title, mut served: Vec<Served>, secrets: &[Secret]) -> Answer {
    // Unknown times come last.
    served.sort_by_key(|(expires, _)| expires.unwrap_or(Timestamp::MAX));
    let mut stored: Vec<(Timestamp, String)> = secrets.iter().flat_map(expiries).collect();
    stored.sort();
    let stored = stored.into_iter();
    let stored: Vec<Served> = stored
        .map(|(expires, name)| (Some(expires), name))
        .collect();
    let mut text = Text::default();
    text.push(&format!(
        "{title}\nCertificates that machines serve expire:\n{}Certificates in Secrets expire:\n{}",
        table(&served),
        table(&stored)
    ));
    let row = |(expires, name): &Served| json!({"name": name, "expires": expires});
    let rows = |rows: &[Served]| rows.iter().map(row).collect::<Value>();
    let data = json!({"served": rows(&served), "stored": rows(&stored)});
    Answer::new(text, title.with(data), 0)
}

/// When each certificate in a Secret expires, by `<Secret>/<key>`.
fn expiries(secret: &Secret) -> Vec<(Timestamp, String)> {
    let data = secret.data.iter().flatten();
    let expiries = data.filter_map(|(key, content)| {
        let expires = match key.as_str() {
            VALUE => valid_until(&client_certificate(&content.0)?)?,
            _ => valid_until(&content.0)?,
        };
        Some((expires, format!("{}/{key}", secret.name_any())))
    });
    expiries.collect()
}

fn table(rows: &[Served]) -> String {
    let width = rows.iter().map(|(_, name)| name.len()).max();
    let width = width.unwrap_or_default();
    let lines = rows.iter();
    let lines = lines.map(|(expires, name)| match expires {
        Some(expires) => format!("  {name:width$}  {expires}\n"),
        None => format!("  {name:width$}  not known\n"),
    });
    lines.collect()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use seedbed_clients::fixture;
    use seedbed_core::crd::{ControlPlane, KeyAlgorithm};
    use seedbed_core::pki::Ca;
    use seedbed_core::pki::issue::issue_ca;
    use seedbed_core::pki::state::ca_data;

    use super::*;
    use crate::minimal;

    #[test]
    fn what_expires_first_is_the_first_and_no_key_is_shown() {
        let made: Timestamp = "2027-01-01T00:00:00Z".parse().unwrap();
        let secret = |name: &str, days: u64| {
            let validity = Duration::from_secs(days * 24 * 3600);
            let pair = issue_ca(Ca::Cluster, KeyAlgorithm::EcdsaP256, validity, made).unwrap();
            let mut secret = Secret {
                data: Some(ca_data(&pair)),
                ..Secret::default()
            };
            secret.metadata.name = Some(name.to_owned());
            secret
        };
        let object: ControlPlane = minimal::three_machines(json!({
            "metadata": {"namespace": "clusters"},
            "status": {"machines": [
                {"name": "cp-1", "servedCertificates": [
                    {"name": "kube-apiserver", "expires": "2028-01-01T00:00:00Z"},
                    {"name": "kubelet", "expires": "2027-06-01T00:00:00Z"},
                ]},
                {"name": "cp-2"},
                {"name": "cp-10", "spare": true},
            ]},
        }));
        let pool: NodePool = minimal::node_pool(json!({"status": {"machines": [
            {"name": "w-1", "joined": true, "servedCertificates": [
                {"name": "kubelet", "expires": "2027-03-01T00:00:00Z"},
            ]},
            {"name": "w-2", "joined": false},
        ]}}));
        let machines = object.status.iter().flat_map(|status| &status.machines);
        let machines = machines.flat_map(served).chain(served_by_workers(&pool));
        let secrets = [secret("prod-ca", 20), secret("prod-cp-1-certs", 10)];
        let expected = "ControlPlane clusters/prod\n\
                        Certificates that machines serve expire:\n  \
                        w-1/kubelet          2027-03-01T00:00:00Z\n  \
                        cp-1/kubelet         2027-06-01T00:00:00Z\n  \
                        cp-1/kube-apiserver  2028-01-01T00:00:00Z\n  \
                        cp-2                 not known\n\
                        Certificates in Secrets expire:\n  \
                        prod-cp-1-certs/tls.crt  2027-01-11T00:00:00Z\n  \
                        prod-ca/tls.crt          2027-01-21T00:00:00Z\n";
        let answer = answer(&Title::of(&object), machines.collect(), &secrets);
        assert_eq!(answer.text.written(false), expected);
        let unknown = json!({"name": "cp-2", "expires": null});
        assert_eq!(answer.data["served"][3], unknown);
        assert_eq!(answer.data["stored"][0]["expires"], "2027-01-11T00:00:00Z");
    }

    /// It may expire long before the certificates that it has signed.
    #[tokio::test]
    async fn a_ca_that_a_user_has_brought_is_listed_once() {
        let made: Timestamp = "2027-01-01T00:00:00Z".parse().unwrap();
        let day = Duration::from_secs(24 * 3600);
        let pair = issue_ca(Ca::Cluster, KeyAlgorithm::EcdsaP256, day, made).unwrap();
        let mut data = ca_data(&pair);
        data.insert("cp-1.apiserver.crt".to_owned(), data[CERTIFICATE].clone());
        let mut secret = Secret {
            data: Some(data),
            ..Secret::default()
        };
        secret.metadata.name = Some("prod-ca".to_owned());
        let stored = serde_json::to_value(&secret).unwrap();
        let client = fixture::served(move |_, _| (200, stored.clone()));
        let found = brought(&client, "clusters", ["prod-ca"].into_iter()).await;
        let expiries: Vec<_> = found.unwrap().iter().flat_map(expiries).collect();
        let expires: Timestamp = "2027-01-02T00:00:00Z".parse().unwrap();
        assert_eq!(expiries, [(expires, "prod-ca/tls.crt".to_owned())]);
    }
}
