//! Three machines become a control plane. The operator leaves it alone once it is complete, and the
//! machines keep running when the ControlPlane is deleted.

use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use seedbed::crd::ControlPlane;
use serde_json::{Value, json};
use testbed::machine::Machine;
use testbed::stage::condition_of;
use testbed::wait::block_until;

use super::{NAME, deletion};
use crate::cluster::{Cluster, soon};
use crate::kstatus::{Verdict, verdict};
use crate::stage::{MACHINES_LIMIT, MachineStage, tell, version};
use crate::watch::Watch;
use crate::{converged, etcd, pods, worker};

/// The cluster is founded before a machine boots, so they may come in any order, and late. This step needs an empty seed.
pub fn late_boot(cluster: &Cluster) -> Result<()> {
    let stage = cluster.stage;
    let watch = Watch::begin::<ControlPlane>(stage)?;
    let operator = stage.operator("seedbed-0")?;
    let machines = stage.apply(NAME)?.machines()?;
    let booted_from = machines
        .iter()
        .map(|machine| stage.user_data(NAME, machine.name()))
        .collect::<Result<Vec<_>>>()?;
    machines[2].boot()?;
    block_until("a member without a quorum", MACHINES_LIMIT, || {
        machines[2].exec(&["pgrep", "--exact", "etcd"])
    })?;
    machines[0].boot()?;
    stage.wait_for_condition(NAME, "Available", MACHINES_LIMIT)?;
    let listed = etcd::listed(&machines[0])?;
    ensure!(listed.len() == 3, "a member was removed: {listed:?}");
    machines[1].boot()?;
    cluster.wait_ready()?;

    // At once, without waiting: Ready means all of this.
    check_what_ready_means(cluster, &machines)?;
    check_never_ready_early(&watch)?;

    soon(|| etcd::check_three_voters(cluster, &machines))?;
    let now = etcd::listed(&machines[0])?;
    ensure!(now == listed, "members were {listed:?} and are {now:?}");
    check_nodes_become_ready(cluster, &machines)?;
    converged::settle(cluster, &operator)?;
    converged::check_secrets_say_existing(cluster, &machines, &booted_from)?;
    let writes = cluster.seed_writes()?;
    ensure!(
        !writes.iter().any(|write| write.verb.starts_with("delete")),
        "{writes:#?}"
    );
    // Releases the Lease. The next step would wait 15 s until it expires.
    operator.process().stop()
}

/// What guides to kubeadm do next: run a pod, join a worker, and remove the taints.
pub fn pods_and_kubeadm(cluster: &Cluster) -> Result<()> {
    let (operator, machines) = (cluster.stage.operator("seedbed-0")?, cluster.serving()?);
    let worker = worker::boot(cluster.stage)?;
    pods::wait_addons(cluster)?;
    pods::check_service_by_name(cluster, &machines)?;
    worker::join(cluster, &worker)?;
    worker.power_off()?;
    cluster.kubectl(&["delete", "node", worker.name()])?;
    let tokens = "--field-selector=type=bootstrap.kubernetes.io/token";
    cluster.kubectl(&["-n", "kube-system", "delete", "secrets", tokens])?;
    check_taints_return(cluster, &machines)?;
    operator.process().stop()
}

pub fn at_rest(cluster: &Cluster) -> Result<()> {
    let (operator, machines) = (cluster.stage.operator("seedbed-0")?, cluster.serving()?);
    wait_system_pods(cluster, &machines[0])?;
    converged::settle(cluster, &operator)?;
    let operator = converged::check_no_writes(cluster, &machines, operator)?;
    check_nothing_was_refused(cluster.stage)?;
    operator.process().stop()
}

pub fn deleted(cluster: &Cluster) -> Result<()> {
    let (operator, machines) = (cluster.stage.operator("seedbed-0")?, cluster.serving()?);
    wait_system_pods(cluster, &machines[0])?;
    converged::settle(cluster, &operator)?;
    let mut others = deletion::objects(cluster.stage)?;
    others.retain(|name| !name.contains(NAME));
    deletion::check(cluster, &machines, &others)?;
    operator.process().stop()
}

/// Waits until the operator has spread the pods of CoreDNS, and the status has nothing more to say about system pods.
fn wait_system_pods(cluster: &Cluster<'_>, through: &Machine) -> Result<()> {
    block_until("system pods that stay", MACHINES_LIMIT, || {
        let dns = ["pods", "-n", "kube-system", "-l", "k8s-app=kube-dns"];
        let pods = cluster.list_at(through, &dns)?;
        let are_ready = |pod: &Value| condition_of(pod, "Ready") == Some("True");
        ensure!(pods.len() == 2 && pods.iter().all(are_ready), "DNS starts");
        let node = |index: usize| &pods[index]["spec"]["nodeName"];
        ensure!(node(0) != node(1), "DNS is all on {}", node(0));
        // A deleted Node counts until its pod is collected, and the stored status may be from before that Node joined.
        let proxies = ["pods", "-n", "kube-system", "-l", "k8s-app=kube-proxy"];
        let proxies = cluster.list_at(through, &proxies)?.len();
        ensure!(proxies == 3, "kube-proxy has {proxies} pods");
        let whole = |name, pods| json!({"name": name, "namespace": "kube-system", "desired": pods, "ready": pods});
        let components = &cluster.status()?["components"];
        let expected = json!([whole("kube-proxy", 3), whole("coredns", 2)]);
        ensure!(*components == expected, "{components}");
        Ok(())
    })
}

/// Checks that the chart's Roles allow everything that the operator requests.
fn check_nothing_was_refused(stage: &MachineStage) -> Result<()> {
    let mut refused = stage.audit.requests()?;
    refused.retain(|request| request.user == stage.release.user() && request.code == 403);
    ensure!(refused.is_empty(), "{refused:#?}");
    Ok(())
}

/// Checks that there are three voters, three API servers, the Nodes' labels and taints, and kubeadm's objects.
fn check_what_ready_means(cluster: &Cluster<'_>, machines: &[Arc<Machine>]) -> Result<()> {
    let members = etcd::members(&machines[0])?;
    ensure!(members.len() == 3, "Ready with {members:?}");
    ensure!(members.iter().all(|member| !member.learner), "{members:?}");
    for machine in machines {
        // The API server gives etcd two seconds, which it may exceed on a busy machine.
        let answer = soon(|| cluster.kubectl_at(machine, &["get", "--raw=/readyz"]))?;
        ensure!(answer == "ok", "{}: {answer}", machine.name());
        check_marks(cluster, machine)?;
        // Only the rule is read. `tests/seed/firewall.rs` tries it, against a mock.
        machine.shell_output("ip rule list pref 2 | grep 'to 169.254.0.0/16 .*prohibit'")?;
    }
    let objects = |namespace: &str, names: &[&str]| {
        let all = [&["-n", namespace, "get", "-o", "name"], names].concat();
        cluster.kubectl_at(&machines[0], &all).map(drop)
    };
    objects(
        "kube-system",
        &[
            "configmap/kubeadm-config",
            "configmap/kubelet-config",
            "configmap/kube-proxy",
            "configmap/coredns",
            "daemonset/kube-proxy",
            "deployment/coredns",
            "service/kube-dns",
        ],
    )?;
    objects("kube-public", &["configmap/cluster-info"])?;
    objects(
        "",
        &[
            "clusterrolebinding/kubeadm:cluster-admins",
            "clusterrolebinding/kubeadm:kubelet-bootstrap",
            "clusterrolebinding/kubeadm:node-proxier",
        ],
    )
}

/// Checks the labels and taints of kubeadm's `mark-control-plane`, and the Node's address.
fn check_marks(cluster: &Cluster<'_>, machine: &Machine) -> Result<()> {
    let get = ["get", "node", machine.name(), "-o", "json"];
    let node: Value = serde_json::from_str(&cluster.kubectl_at(machine, &get)?)?;
    let labels = &node["metadata"]["labels"];
    for label in [
        "node-role.kubernetes.io/control-plane",
        "node.kubernetes.io/exclude-from-external-load-balancers",
    ] {
        ensure!(labels[label] == "", "{}: {labels}", machine.name());
    }
    let taints = node["spec"]["taints"].as_array().context("no taints")?;
    let ours = taints.iter().any(|taint| {
        taint["key"] == "node-role.kubernetes.io/control-plane" && taint["effect"] == "NoSchedule"
    });
    ensure!(ours, "{}: {taints:?}", machine.name());
    let address = node["status"]["addresses"]
        .as_array()
        .into_iter()
        .flatten()
        .find(|address| address["type"] == "InternalIP");
    let address = address.context("no InternalIP")?["address"].clone();
    ensure!(address == machine.address().to_string(), "{address}");
    Ok(())
}

/// Removes the taints, as guides to kubeadm suggest for small clusters. The operator restores them, and its event names the
/// field to change.
fn check_taints_return(cluster: &Cluster<'_>, machines: &[Arc<Machine>]) -> Result<()> {
    let control_plane = "node-role.kubernetes.io/control-plane";
    let gone = format!("{control_plane}-");
    let untaint = ["taint", "nodes", "--selector", control_plane, gone.as_str()];
    cluster.kubectl_at(&machines[0], &untaint)?;
    soon(|| {
        machines
            .iter()
            .try_for_each(|machine| check_marks(cluster, machine))
    })?;
    soon(|| {
        let events = cluster.stage.kubectl(&["events", "--all-namespaces"])?;
        let told = |line: &str| line.contains("TaintsRestored") && line.contains("spec.taints");
        ensure!(events.lines().any(told), "no event about taints:\n{events}");
        Ok(())
    })
}

/// Waits until the Nodes are Ready, which they can be because the network plugin is configured. Then they have only the
/// control-plane taint, and the status shows all machines as ready.
fn check_nodes_become_ready(cluster: &Cluster<'_>, machines: &[Arc<Machine>]) -> Result<()> {
    block_until("Ready Nodes", MACHINES_LIMIT, || {
        let nodes = cluster.list_at(&machines[0], &["nodes"])?;
        ensure!(nodes.len() == 3, "{} nodes", nodes.len());
        for node in &nodes {
            let ready = condition_of(node, "Ready") == Some("True");
            ensure!(ready, "{:#}", node["status"]["conditions"]);
            let taints = node["spec"]["taints"].as_array().map_or(0, Vec::len);
            ensure!(taints == 1, "{:#}", node["spec"]);
        }
        Ok(())
    })?;
    block_until("the rows of all machines", MACHINES_LIMIT, || {
        let status = cluster.status()?;
        let row = |row: &Value| row["apiServerReady"] == true && row["nodeReady"] == true;
        let rows = status["machines"].as_array().context("no rows")?;
        ensure!(rows.len() == 3 && rows.iter().all(row), "{status:#}");
        ensure!(status["readyReplicas"] == 3, "{status:#}");
        ensure!(status["version"] == version()?, "{status:#}");
        ensure!(status["etcdMembers"] == "3/3", "{status:#}");
        Ok(())
    })
}

/// Checks all versions of the ControlPlane: kstatus called it `Current` only when all conditions were true and all machines
/// served, and never took that back.
fn check_never_ready_early(watch: &Watch) -> Result<()> {
    let versions = watch.versions_of(NAME);
    let mut verdicts = Vec::new();
    for version in versions
        .iter()
        .filter(|version| !version["status"].is_null())
    {
        let now = verdict(version);
        verdicts.push(now);
        if now != Verdict::Current {
            ensure!(now == Verdict::InProgress, "{:#}", version["status"]);
            ensure!(
                condition_of(version, "Ready") != Some("True"),
                "{:#}",
                version["status"]
            );
            continue;
        }
        for condition in [
            "Ready",
            "Available",
            "EtcdHealthy",
            "MachineConfigsPublished",
        ] {
            let state = condition_of(version, condition);
            ensure!(
                state == Some("True"),
                "{condition}: {:#}",
                version["status"]
            );
        }
        let machines = version["status"]["machines"].as_array();
        let serves = |machine: &Value| machine["apiServerReady"] == true;
        ensure!(machines.is_some_and(|all| all.len() == 3 && all.iter().all(serves)));
    }
    let first = verdicts
        .iter()
        .position(|verdict| *verdict == Verdict::Current);
    let first = first.context("the watch has not seen it become Current")?;
    ensure!(
        first > 3,
        "Current after {first} versions: the watch began too late"
    );
    let stays = verdicts[first..]
        .iter()
        .all(|verdict| *verdict == Verdict::Current);
    ensure!(stays, "{verdicts:?}");
    tell(
        NAME,
        &format!("Current in version {first} of {}", verdicts.len()),
    );
    Ok(())
}
