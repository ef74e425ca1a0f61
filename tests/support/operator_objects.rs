//! Objects for tests of the operator, and ways to check what the operator has made of them.
#![allow(
    dead_code,
    reason = "every test that includes this module uses a part of it"
)]

// Targets include this file with `#[path]`, so Rust would look for its modules in the wrong folder.
#[path = "operator_objects/history.rs"]
mod history;
#[path = "operator_objects/raw.rs"]
mod raw;

use std::collections::BTreeMap;

use anyhow::{Context, Result, ensure};
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use k8s_openapi::api::events::v1::Event;
use kube::api::{DynamicObject, ListParams};
use kube::{Api, ResourceExt};
use seedbed::crd::{ControlPlane, EtcdCluster, Founding};
use serde_json::{Value, json};
use testbed::wait::until;

use self::history::Recorder;
use super::seed_stage::{Space, lacking};
use crate::minimal;

/// Condition types of a ControlPlane.
pub const CONDITIONS: [&str; 15] = [
    "Available",
    "CertificatesValid",
    "ControllersRunning",
    "EndpointReachable",
    "EtcdHealthy",
    "FirewallApplied",
    "KubeletsTrusted",
    "MachineConfigsPublished",
    "Paused",
    "PodsWorking",
    "Ready",
    "Reconciling",
    "Stalled",
    "UpToDate",
    "WritesAccepted",
];

/// A ControlPlane of the machines `m-1` to `m-3`, at addresses that refuse connections.
pub fn control_plane(name: &str) -> Value {
    at(name, "198.18.0")
}

/// The same at addresses that do not answer.
pub fn silent_control_plane(name: &str) -> Value {
    at(name, "198.19.0")
}

fn at(name: &str, subnet: &str) -> Value {
    let machine =
        |n: u8| json!({"name": format!("m-{n}"), "address": format!("{subnet}.{}", 10 + n)});
    minimal::three_machines(json!({
        "metadata": {"name": name},
        "spec": {"machines": [machine(1), machine(2), machine(3)]},
    }))
}

/// Names of every Secret of such a ControlPlane, sorted.
pub fn secret_names(name: &str) -> Vec<String> {
    let suffixes = [
        "ca",
        "etcd",
        "kubeconfig",
        "m-1",
        "m-1-certs",
        "m-2",
        "m-2-certs",
        "m-3",
        "m-3-certs",
        "proxy",
        "sa",
    ];
    let mut names = suffixes.map(|suffix| format!("{name}-{suffix}")).to_vec();
    names.push(format!("{name}.controlplane-spec"));
    names
}

/// Status, reason and message of a condition.
pub fn condition(status: &Value, kind: &str) -> Option<(String, String, String)> {
    let text = |condition: &Value, field: &str| condition[field].as_str().map(str::to_owned);
    let conditions = status["conditions"].as_array()?;
    let found = conditions.iter().find(|c| c["type"] == kind)?;
    Some((
        text(found, "status")?,
        text(found, "reason")?,
        text(found, "message").unwrap_or_default(),
    ))
}

/// The status of an object by kstatus's generic rules for custom resources.
pub fn kstatus(object: &Value) -> &'static str {
    let status = &object["status"];
    if object["metadata"]["deletionTimestamp"].is_string() {
        return "Terminating";
    }
    let observed = &status["observedGeneration"];
    if observed.is_i64() && *observed != object["metadata"]["generation"] {
        return "InProgress";
    }
    let is =
        |kind: &str, wanted: &str| condition(status, kind).is_some_and(|(s, _, _)| s == wanted);
    match () {
        () if is("Reconciling", "True") => "InProgress",
        () if is("Stalled", "True") => "Failed",
        () if is("Ready", "False") || is("Ready", "Unknown") => "InProgress",
        () => "Current",
    }
}

impl Space<'_> {
    /// Waits until a condition of a ControlPlane has this status and reason; returns its message.
    pub async fn condition(
        &self,
        name: &str,
        kind: &str,
        status: &str,
        reason: &str,
    ) -> Result<String> {
        self.condition_of(
            &self.dynamic("ControlPlane", "controlplanes"),
            name,
            kind,
            status,
            reason,
        )
        .await
    }

    /// The same for an EtcdCluster.
    pub async fn etcd_condition(
        &self,
        name: &str,
        kind: &str,
        status: &str,
        reason: &str,
    ) -> Result<String> {
        self.condition_of(
            &self.dynamic("EtcdCluster", "etcdclusters"),
            name,
            kind,
            status,
            reason,
        )
        .await
    }

    async fn condition_of(
        &self,
        api: &Api<DynamicObject>,
        name: &str,
        kind: &str,
        status: &str,
        reason: &str,
    ) -> Result<String> {
        until(&format!("{name}: {kind}={status}, {reason}"), async || {
            let object = api.get(name).await?;
            let found = condition(&object.data["status"], kind);
            let found = found.filter(|(s, r, _)| s == status && r == reason);
            let found = found.with_context(|| format!("{:#}", object.data["status"]["conditions"]));
            found.map(|(_, _, message)| message)
        })
        .await
    }

    /// Waits until the machine configs of a ControlPlane are published.
    pub async fn published(&self, name: &str) -> Result<()> {
        self.condition(name, "MachineConfigsPublished", "True", "AsDesired")
            .await
            .map(drop)
    }

    /// Every Secret of the space by name, except the copies that outlive objects.
    pub async fn secrets(&self) -> Result<BTreeMap<String, Secret>> {
        let no_copies = ListParams::default().labels("seedbed.dev/content!=kept");
        let list = self.api::<Secret>().list(&no_copies).await?;
        Ok(list
            .into_iter()
            .map(|secret| (secret.name_any(), secret))
            .collect())
    }

    /// Data of every Secret of the space by name.
    pub async fn secret_data(&self) -> Result<BTreeMap<String, BTreeMap<String, Vec<u8>>>> {
        let data = |secret: Secret| -> BTreeMap<String, Vec<u8>> {
            let data = secret.data.unwrap_or_default();
            data.into_iter()
                .map(|(key, value)| (key, value.0))
                .collect()
        };
        let secrets = self.secrets().await?;
        Ok(secrets
            .into_iter()
            .map(|(name, s)| (name, data(s)))
            .collect())
    }

    /// The founding in the status of the EtcdCluster. Fails if the ledger ConfigMap has another one.
    pub async fn founding(&self, name: &str) -> Result<Founding> {
        let cluster = self.api::<EtcdCluster>().get(name).await?;
        let ledger = cluster.status.and_then(|status| status.ledger);
        let founding = ledger.and_then(|ledger| ledger.founding);
        let founding = founding.ok_or_else(|| lacking("the founding in the status"))?;
        let map = self
            .api::<ConfigMap>()
            .get(&format!("{name}-etcd-ledger"))
            .await?;
        let data = map.data.unwrap_or_default();
        let text = data
            .get("ledger.json")
            .ok_or_else(|| lacking("ledger.json"))?;
        let record: Value = serde_json::from_str(text)?;
        let mirrored: Founding = serde_json::from_value(record["founding"].clone())?;
        ensure!(founding == mirrored, "{founding:?} is not {mirrored:?}");
        Ok(founding)
    }

    /// Waits until [`Space::founding`] succeeds.
    pub async fn founded(&self, name: &str) -> Result<Founding> {
        until("the founding", async || self.founding(name).await).await
    }

    /// Every event of the space.
    pub async fn events(&self) -> Result<Vec<Event>> {
        Ok(self
            .api::<Event>()
            .list(&ListParams::default())
            .await?
            .items)
    }

    /// Waits for an event with this reason about the object of this kind and name; returns its
    /// note.
    pub async fn event(&self, kind: &str, name: &str, reason: &str) -> Result<String> {
        until(&format!("event {reason} of {kind} {name}"), async || {
            let events = self.events().await?;
            let about = |event: &&Event| {
                let regarding = event.regarding.as_ref();
                regarding.is_some_and(|object| {
                    object.kind.as_deref() == Some(kind) && object.name.as_deref() == Some(name)
                }) && event.reason.as_deref() == Some(reason)
            };
            let found = events.iter().find(about);
            let found = found.with_context(|| {
                let of = |event: &Event| format!("{:?} of {:?}", event.reason, event.regarding);
                events.iter().map(of).collect::<Vec<_>>().join("\n")
            })?;
            Ok(found.note.clone().unwrap_or_default())
        })
        .await
    }

    /// Deletes the Lease of a dead operator, so that the next one need not wait until it expires.
    pub async fn release_lease(&self) -> Result<()> {
        if self.api::<Lease>().get_opt("seedbed").await?.is_some() {
            self.delete::<Lease>("seedbed").await?;
        }
        Ok(())
    }

    /// Deletes an object.
    pub async fn delete<K>(&self, name: &str) -> Result<()>
    where
        K: kube::Resource<Scope = k8s_openapi::NamespaceResourceScope>
            + Clone
            + std::fmt::Debug
            + serde::de::DeserializeOwned,
        K::DynamicType: Default,
    {
        let api = self.api::<K>();
        api.delete(name, &Default::default())
            .await
            .with_context(|| format!("delete {name}"))?;
        Ok(())
    }
}

/// Records every version of Secrets and EtcdClusters, to check that what is created once stays as it is.
pub struct Constancy {
    secrets: Recorder<Secret>,
    etcds: Recorder<EtcdCluster>,
}

impl Constancy {
    pub fn start(space: &Space<'_>) -> Self {
        Self {
            secrets: Recorder::start(space.api()),
            etcds: Recorder::start(space.api()),
        }
    }

    /// Fails if a Secret was ever replaced or changed, or a cluster was founded twice.
    pub fn check(&self) -> Result<()> {
        let mut first: BTreeMap<String, Secret> = BTreeMap::new();
        for secret in self.secrets.versions() {
            let name = secret.name_any();
            let before = first.entry(name.clone()).or_insert_with(|| secret.clone());
            ensure!(
                before.uid() == secret.uid(),
                "{name} was deleted and made again"
            );
            // A copy follows the status.
            let is_copy = secret
                .labels()
                .contains_key("seedbed.dev/kept-control-plane");
            ensure!(is_copy || before.data == secret.data, "{name} has changed");
        }
        let mut foundings: BTreeMap<String, Founding> = BTreeMap::new();
        for etcd in self.etcds.versions() {
            let ledger = etcd
                .status
                .as_ref()
                .and_then(|status| status.ledger.as_ref());
            let Some(founding) = ledger.and_then(|ledger| ledger.founding.clone()) else {
                ensure!(
                    !foundings.contains_key(&etcd.name_any()),
                    "a founding was forgotten"
                );
                continue;
            };
            let before = foundings
                .entry(etcd.name_any())
                .or_insert_with(|| founding.clone());
            ensure!(
                *before == founding,
                "founded twice: {before:?}, {founding:?}"
            );
        }
        ensure!(
            !first.is_empty() && !foundings.is_empty(),
            "nothing was recorded"
        );
        Ok(())
    }
}

/// Creates the ControlPlanes `names` and waits until all are published.
pub async fn publish(space: &Space<'_>, names: &[String]) -> Result<()> {
    for name in names {
        space.control_plane(control_plane(name)).await?;
    }
    for name in names {
        space.published(name).await?;
    }
    Ok(())
}

/// The ControlPlane as our type.
pub async fn stored(space: &Space<'_>, name: &str) -> Result<ControlPlane> {
    Ok(space.api::<ControlPlane>().get(name).await?)
}
