//! What people do to kube-proxy and CoreDNS.

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use testbed::stage::condition_of;
use testbed::wait::block_until;

use crate::cluster::Cluster;
use crate::faults::trial::{LIMIT, Trial};
use crate::manifest::{Base, Edit};
use crate::pods::wait_addons;
use crate::reprovision::wait_idle;

const CORE: &str = "/api/v1/namespaces/kube-system";
const DEPLOYMENT: &str = "/apis/apps/v1/namespaces/kube-system/deployments/coredns";
/// Another tag for the image of CoreDNS.
const NEXT: &str = "next";

/// F40. CoreDNS gets another image, and somebody has put an unknown plugin into the Corefile. The edit stays, new pods fail,
/// and one old pod stays Ready.
pub fn corefile_is_edited(trial: &mut Trial<'_>) -> Result<()> {
    let cluster = &trial.cluster;
    wait_addons(cluster)?;
    let deployment = cluster.get(DEPLOYMENT)?;
    let image = image_of(&deployment["spec"]["template"]);
    let (repository, _) = image.rsplit_once(':').context("the image has no tag")?;
    let next = format!("{repository}:{NEXT}");
    for machine in &trial.machines {
        machine.tag_image(image, &next)?;
    }
    let original = config(cluster, "coredns", "Corefile")?;
    let edited = original.replacen("errors", "nonsense", 1);
    ensure!(edited != original, "{original}");
    set_corefile(cluster, &edited)?;

    let before = trial.edit_spec(&next_core_dns())?;
    block_until("a new pod to fail beside an old one", LIMIT, || {
        let list = cluster.get(&format!("{CORE}/pods?labelSelector=k8s-app%3Dkube-dns"))?;
        let pods = list["items"].as_array().context("no pods")?;
        let has_failed = pods.iter().any(|pod| {
            let restarts = pod["status"]["containerStatuses"][0]["restartCount"].as_u64();
            image_of(pod) == next && restarts > Some(0)
        });
        let ready = pods.iter().filter(|pod| {
            let stays = pod["metadata"]["deletionTimestamp"].is_null();
            stays && condition_of(pod, "Ready") == Some("True")
        });
        let ready: Vec<&str> = ready.map(image_of).collect();
        ensure!(
            has_failed && ready == [image],
            "a new one has failed: {has_failed}; Ready: {ready:?}"
        );
        Ok(())
    })?;
    let now = config(cluster, "coredns", "Corefile")?;
    ensure!(now == edited, "{now}");

    set_corefile(cluster, &original)?;
    trial.set_spec(&before)?;
    wait_addons(cluster)
}

/// The image of a pod, or of a template for pods.
fn image_of(pod: &Value) -> &str {
    let image = pod["spec"]["containers"][0]["image"].as_str();
    image.unwrap_or_default()
}

/// A value of a ConfigMap in `kube-system`.
fn config(cluster: &Cluster<'_>, name: &str, key: &str) -> Result<String> {
    let found = cluster.get(&format!("{CORE}/configmaps/{name}"))?;
    let value = found["data"][key].as_str().map(str::to_owned);
    value.with_context(|| format!("{name} has no {key}"))
}

fn set_corefile(cluster: &Cluster<'_>, text: &str) -> Result<()> {
    let patch = json!({"data": {"Corefile": text}}).to_string();
    let object = ["-n", "kube-system", "patch", "configmap", "coredns"];
    let arguments = [&object[..], &["--type=merge", "-p", &patch]].concat();
    cluster.kubectl(&arguments).map(drop)
}

/// F41. Somebody disables kube-proxy in the spec, and then deletes it. Seedbed neither removes nor creates it.
pub fn kube_proxy_is_replaced(trial: &mut Trial<'_>) -> Result<()> {
    let cluster = &trial.cluster;
    let daemon_set = |verb: &[&str]| {
        let object = ["-n", "kube-system", verb[0], "daemonset", "kube-proxy"];
        cluster.kubectl(&[&object[..], &verb[1..]].concat())
    };
    let uid = || daemon_set(&["get", "--ignore-not-found", "-o=jsonpath={.metadata.uid}"]);
    wait_addons(cluster)?;
    let first = uid()?;
    let before = trial.edit_spec(&disabled("kubeProxy"))?;
    wait_disabled(cluster, 1)?;
    ensure!(uid()? == first, "kube-proxy was removed");

    daemon_set(&["delete"])?;
    // Only so that the operator applies all objects now, and not in five minutes.
    trial.edit_spec(&disabled("coreDNS"))?;
    wait_disabled(cluster, 2)?;
    ensure!(uid()?.is_empty(), "kube-proxy has come back");

    trial.set_spec(&before)?;
    wait_addons(cluster)
}

/// Waits until the operator has applied the objects of a spec with this many disabled addons.
fn wait_disabled(cluster: &Cluster<'_>, count: usize) -> Result<()> {
    block_until("the objects of the spec", LIMIT, || {
        let found = config(cluster, "kubeadm-config", "ClusterConfiguration")?;
        ensure!(found.matches("disabled: true").count() == count, "{found}");
        Ok(())
    })?;
    wait_idle(cluster, LIMIT)
}

fn next_core_dns() -> Edit {
    Edit::of(Base::Demo).spec(json!({"coreDNS": {"imageTag": NEXT}}))
}

fn disabled(addon: &str) -> Edit {
    Edit::of(Base::Demo).spec(json!({addon: {"disabled": true}}))
}

validate![next_core_dns(), disabled("kubeProxy"), disabled("coreDNS")];
