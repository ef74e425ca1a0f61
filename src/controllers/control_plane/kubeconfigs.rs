//! Keeps the credentials of `spec.kubeconfigs` valid in the Secrets of other tools.
//!
//! The chart gives the operator no right there. Whoever owns such a Secret grants it, and names the one ControlPlane that may fill it.

use std::sync::Arc;
use std::time::Duration;

use k8s_openapi::api::core::v1::Secret;
use kube::api::PostParams;
use kube::{Api, ResourceExt};
use seedbed_clients::kube_ext::call::reason;
use seedbed_clients::kube_ext::read::get_opt;
use seedbed_core::crd::{Kubeconfig, KubeconfigStatus};
use seedbed_core::domain::{rfc3339, sha256_hex, untrusted};
use seedbed_core::objects::names::LABEL_CONTROL_PLANE;
use seedbed_core::pki::argo_cd::ArgoCdCluster;
use seedbed_core::pki::{Ca, KeyPair, secret_names, state};
use serde_json::json;

use super::published::Published;

/// No watch reaches those Secrets, so they are read this often, and sooner while one cannot be filled.
const PERIOD: Duration = Duration::from_secs(270);
const RETRY: Duration = Duration::from_secs(20);

/// Returns the row of each entry.
pub async fn fill(published: &Published<'_>) -> Vec<KubeconfigStatus> {
    let (object, context) = (published.object, published.context);
    let wanted = object.spec.kubeconfigs.as_deref().unwrap_or_default();
    let endpoint = published.resolved.control_plane.public_endpoint();
    let Some(endpoint) = endpoint.filter(|_| !wanted.is_empty()) else {
        return Vec::new();
    };
    let server = format!("https://{endpoint}");
    let inputs = sha256_hex(json!([wanted, server, published.found.trust.ca_pem]).to_string());
    let (memory, now) = (&context.memory.kubeconfigs, context.clock.monotonic());
    if let Some(known) = memory.get(now, PERIOD.min(published.found.period))
        && known.0 == inputs
        && (memory.age(now) < RETRY || known.1.iter().all(|row| row.message.is_none()))
    {
        return known.1.clone();
    }
    let (ca, mut rows) = (signer(published).await, Vec::new());
    for entry in wanted {
        let filled = match &ca {
            Ok(ca) => fill_one(published, entry, &server, ca).await,
            Err(why) => Err(why.clone()),
        };
        rows.push(KubeconfigStatus {
            secret: format!("{}/{}", entry.secret_ref.namespace, entry.secret_ref.name),
            message: filled.as_ref().err().map(|why| untrusted(why, 1000)),
            expires: filled.ok(),
        });
    }
    memory.put(Arc::new((inputs, rows.clone())), now);
    rows
}

async fn signer(published: &Published<'_>) -> Result<KeyPair, String> {
    let name = secret_names::ca(&published.object.name_any(), Ca::Cluster);
    let found = get_opt::<Secret>(&published.context.api(&**published.object), &name).await;
    let found = found.map_err(|error| format!("reading Secret {name}: {}", reason(&error)))?;
    let ca = state::ca(
        &name,
        &found.and_then(|secret| secret.data).unwrap_or_default(),
    );
    let ca = ca.map_err(|problem| problem.to_string())?;
    let lacks_key = || {
        format!(
            "Secret {name} has no key to sign with; remove spec.kubeconfigs, and give the tool a token"
        )
    };
    Ok(KeyPair {
        key_pem: ca.key_pem.ok_or_else(lacks_key)?,
        certificate_pem: ca.certificate_pem,
    })
}

/// Returns when the credential expires.
async fn fill_one(
    published: &Published<'_>,
    entry: &Kubeconfig,
    server: &str,
    ca: &KeyPair,
) -> Result<String, String> {
    let (spec, context) = (&published.resolved.control_plane, published.context);
    let api = Api::<Secret>::namespaced(context.client.clone(), &entry.secret_ref.namespace);
    let own = format!("{}/{}", spec.namespace, spec.name);
    let found = match get_opt(&api, &entry.secret_ref.name).await {
        Ok(found) => found,
        Err(kube::Error::Api(status)) if status.is_forbidden() => None,
        Err(error) => return Err(format!("reading it: {}", reason(&error))),
    };
    // One message for all three, or a tenant could find out which Secrets the others have.
    let Some(mut secret) =
        found.filter(|secret| secret.annotations().get(LABEL_CONTROL_PLANE) == Some(&own))
    else {
        return Err(format!(
            "it has to exist with the annotation {LABEL_CONTROL_PLANE}: {own}, and a Role has to let the operator get and update it"
        ));
    };
    let cluster = ArgoCdCluster {
        name: &spec.name,
        server,
        ca,
        groups: &entry.groups,
        algorithm: spec.key_algorithm,
        validity: spec.leaf_validity,
    };
    let (data, now) = (secret.data.get_or_insert_default(), context.clock.now());
    if let Some(expiry) = cluster.expiry(data, now) {
        return Ok(rfc3339(expiry));
    }
    cluster.fill(data, now).map_err(|error| error.to_string())?;
    let expiry = cluster
        .expiry(data, now)
        .ok_or("the cluster CA signs no valid certificate")?;
    // The resource version keeps the annotation from changing meanwhile.
    let written = api
        .replace(&entry.secret_ref.name, &PostParams::default(), &secret)
        .await;
    written.map_err(|error| format!("writing it: {}", reason(&error)))?;
    tracing::info!(
        secret = entry.secret_ref.name,
        "wrote a credential for another tool"
    );
    Ok(rfc3339(expiry))
}
