//! Pods of the workload cluster: addons, pods that reach the API server by name, and one that is protected from eviction.

use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use testbed::images::content::TOOLS_IMAGE;
use testbed::machine::Machine;
use testbed::stage::condition_of;
use testbed::wait::block_until;

use crate::cluster::{Cluster, soon};
use crate::stage::{MACHINES_LIMIT, version};

/// Path of the pods that tests run.
pub const PODS: &str = "/api/v1/namespaces/default/pods";

/// Waits until kube-proxy and CoreDNS are completely rolled out.
pub fn wait_addons(cluster: &Cluster<'_>) -> Result<()> {
    let get = |what: &str| cluster.get(&format!("/apis/apps/v1/namespaces/kube-system/{what}"));
    block_until("the addons", MACHINES_LIMIT, || {
        let proxies = get("daemonsets/kube-proxy")?;
        let ready = proxies["status"]["numberReady"] == 3
            && proxies["status"]["updatedNumberScheduled"] == 3;
        ensure!(ready, "kube-proxy: {:#}", proxies["status"]);
        let dns = get("deployments/coredns")?;
        let ready = dns["status"]["availableReplicas"] == dns["spec"]["replicas"];
        ensure!(ready, "CoreDNS: {:#}", dns["status"]);
        Ok(())
    })
    .with_context(|| about_pods(cluster))
}

/// Script of a pod: resolves the name of the API server, and calls that with the pod's service account and the cluster's CA.
const SCRIPT: &str = "cd /var/run/secrets/kubernetes.io/serviceaccount
until nslookup kubernetes.default.svc.cluster.local; do sleep 1; done
until curl --silent --show-error --fail --cacert ca.crt \
  --header \"Authorization: Bearer $(cat token)\" https://kubernetes.default.svc/version
do sleep 1; done";

/// Checks that a pod on each machine resolves the `kubernetes` Service and reaches it by name.
pub fn check_service_by_name(cluster: &Cluster<'_>, machines: &[Arc<Machine>]) -> Result<()> {
    // Pods can only be created once their namespace has its default service account.
    soon(|| cluster.kubectl(&["get", "serviceaccount", "default"]))?;
    let pods: Vec<Value> = machines.iter().map(|machine| pod(machine.name())).collect();
    cluster.apply(&json!(pods))?;
    for machine in machines {
        let name = format!("probe-{}", machine.name());
        block_until(&format!("{name} to end"), MACHINES_LIMIT, || {
            let phase = cluster.get(&format!("{PODS}/{name}"))?["status"]["phase"].take();
            ensure!(phase == "Succeeded", "{name} is {phase}");
            Ok(())
        })
        .with_context(|| {
            let log = cluster.kubectl(&["logs", &name]);
            let log = log.unwrap_or_else(|error| format!("{error:#}"));
            format!("log of {name}:\n{log}\n{}", about_pods(cluster))
        })?;
        // Logs need the kubelet's serving certificate, which may take some seconds after the join.
        let log = soon(|| cluster.kubectl(&["logs", &name]))?;
        ensure!(
            log.contains("198.19.0.1"),
            "resolves to another address: {log}"
        );
        ensure!(
            log.contains(&format!("\"gitVersion\": \"{}\"", version()?)),
            "{log}"
        );
    }
    Ok(())
}

fn pod(node: &str) -> Value {
    json!({
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": format!("probe-{node}"), "namespace": "default"},
        "spec": {
            // Not `nodeName`, which would bypass the scheduler.
            "nodeSelector": {"kubernetes.io/hostname": node},
            "tolerations": [
                {"key": "node-role.kubernetes.io/control-plane", "operator": "Exists"},
            ],
            "restartPolicy": "Never",
            "containers": [{
                "name": "probe",
                "image": TOOLS_IMAGE,
                "imagePullPolicy": "Never",
                "command": ["sh", "-c", SCRIPT],
            }],
        },
    })
}

/// Runs a pod on this machine that cannot be evicted because of its PodDisruptionBudget.
pub fn run_protected(cluster: &Cluster<'_>, node: &str) -> Result<()> {
    let labels = json!({"app": "protected"});
    let objects = json!([
        {
            "apiVersion": "policy/v1",
            "kind": "PodDisruptionBudget",
            "metadata": {"name": "protected", "namespace": "default"},
            "spec": {"minAvailable": 1, "selector": {"matchLabels": labels}},
        },
        {
            "apiVersion": "v1",
            "kind": "Pod",
            "metadata": {"name": "protected", "namespace": "default", "labels": labels},
            "spec": {
                "nodeSelector": {"kubernetes.io/hostname": node},
                "terminationGracePeriodSeconds": 1,
                "containers": [{
                    "name": "sleep",
                    "image": TOOLS_IMAGE,
                    "imagePullPolicy": "Never",
                    "command": ["sleep", "3600"],
                }],
            },
        },
    ]);
    cluster.apply(&objects)?;
    block_until("the protected pod", MACHINES_LIMIT, || {
        let pod = cluster.get(&format!("{PODS}/protected"))?;
        let ready = condition_of(&pod, "Ready") == Some("True");
        ensure!(ready, "{:#}", pod["status"]);
        Ok(())
    })
    .with_context(|| about_pods(cluster))
}

fn about_pods(cluster: &Cluster<'_>) -> String {
    let ask = |arguments: &[&str]| {
        let answer = cluster.kubectl(arguments);
        answer.unwrap_or_else(|error| format!("{error:#}"))
    };
    format!(
        "{}\n{}",
        ask(&["get", "pods,nodes", "-A", "-o", "wide"]),
        ask(&["get", "events", "-A", "--sort-by=.lastTimestamp"])
    )
}
