//! Services, programs and Nodes of a server or a worker fail.

use anyhow::{Result, ensure};

use super::cluster::{Cluster, eventually};
use crate::site::UP;

/// Prints the ID of the agent's process.
const AGENT: &str = r"ss -Hltnp sport = :10270 | grep -oP 'pid=\K[0-9]+'";

pub fn stopped_services(cluster: &Cluster) -> Result<()> {
    cluster.may_lose(&[2, 4]);
    cluster.on(2, "systemctl stop containerd")?;
    cluster.on(4, "systemctl disable --now kubelet")?;
    let said = cluster.run(&format!("{UP} --check"))?;
    ensure!(said.matches("would be repaired").count() == 2, "{said}");
    cluster.on(4, "! systemctl is-active kubelet")?;
    cluster.repairs("KubeletDown", Some(4))?;
    cluster.on(2, "ctr version")?;
    cluster
        .on(
            4,
            "systemctl is-active kubelet && systemctl is-enabled kubelet",
        )
        .map(drop)
}

pub fn hung_services(cluster: &Cluster) -> Result<()> {
    cluster.may_lose(&[2, 4]);
    let kubelet = freeze(cluster, 2, "pidof kubelet")?;
    let containerd = freeze(cluster, 4, "pidof containerd")?;
    cluster.repairs("KubeletDown", Some(2))?;
    has_ended(cluster, 2, &kubelet)?;
    has_ended(cluster, 4, &containerd)
}

pub fn hung_agent(cluster: &Cluster) -> Result<()> {
    let agent = freeze(cluster, 4, AGENT)?;
    cluster.repairs("AgentDown", Some(4))?;
    ensure!(cluster.on(4, AGENT)? != agent, "it still hangs");
    Ok(())
}

pub fn missing_programs(cluster: &Cluster) -> Result<()> {
    cluster.may_lose(&[4]);
    let programs = "/usr/bin/kubelet /usr/local/sbin/runc /usr/local/bin/containerd-shim-runc-v2 /opt/cni/bin/bridge";
    cluster.on(
        4,
        &format!("sha256sum {programs} >sums && rm {programs} && systemctl restart kubelet"),
    )?;
    cluster.repairs("KubeletDown", Some(4))?;
    cluster.on(4, "sha256sum -c sums")?;
    has_heartbeat(cluster, 4)
}

pub fn missing_image(cluster: &Cluster) -> Result<()> {
    cluster.on(2, &format!("ctr -n k8s.io images rm $(ctr -n k8s.io images ls -q | grep ^seedbed.invalid) && kill -KILL $({AGENT})"))?;
    cluster.until(
        "the pull to fail",
        "kubectl -n kube-system get pod seedbed-agent-server-2 | grep -E 'ErrImage|ImagePull'",
    )?;
    cluster.repairs("AgentDown", Some(2))?;
    cluster.on(2, AGENT).map(drop)
}

/// First on a machine that was set up by this release, and then as on one from 0.2.0.
pub fn changed_hostname(cluster: &Cluster) -> Result<()> {
    cluster.may_lose(&[4]);
    cluster.on(4, "hostname renamed && systemctl restart kubelet")?;
    has_heartbeat(cluster, 4)?;
    cluster.on(4, "rm /etc/systemd/system/kubelet.service.d/10-seedbed-*.conf && systemctl daemon-reload && systemctl restart kubelet")?;
    cluster.repairs("NodeNotReady", Some(4))?;
    has_heartbeat(cluster, 4)?;
    cluster.on(4, "hostname server-4").map(drop)
}

pub fn deleted_server_node(cluster: &Cluster) -> Result<()> {
    cluster.may_lose(&[2]);
    returns_on_another_range(cluster, 2, || {
        let advice = cluster.finds_first("NodeMissing", Some(2))?;
        cluster.until("its agent to register it", "kubectl get node server-2")?;
        cluster.follow(&advice).map(drop)
    })
}

pub fn deleted_worker_node(cluster: &Cluster) -> Result<()> {
    cluster.may_lose(&[4]);
    returns_on_another_range(cluster, 4, || cluster.repairs("NodeMissing", Some(4)))
}

/// A pod that stays on the Node has to get an address in the new range, and has to be reached there.
fn returns_on_another_range(
    cluster: &Cluster,
    server: u8,
    repair: impl Fn() -> Result<()>,
) -> Result<()> {
    let range = format!(
        "kubectl get node server-{server} -o jsonpath={{.spec.podCIDR}} | grep -oP '.*\\.'"
    );
    let address = "kubectl get pods -l app=pinned --field-selector status.phase=Running -o jsonpath={.items[0].status.podIP} | grep .";
    let image = testbed::images::content::TOOLS_IMAGE;
    let patch =
        format!(r#"{{"spec": {{"template": {{"spec": {{"nodeName": "server-{server}"}}}}}}}}"#);
    cluster.run(&format!(
        "kubectl create deployment pinned --image {image} --dry-run=client -o yaml -- sh -c 'trap exit TERM; sleep 3600 & wait' | \
         kubectl patch --local -f - -p '{patch}' -o yaml | kubectl apply -f - && kubectl rollout status deployment pinned --timeout 2m"
    ))?;
    let old = cluster.run(&range)?;
    let other = serde_json::json!({
        "apiVersion": "v1", "kind": "Node", "metadata": {"name": "other", "labels": {"incident": "range"}},
        "spec": {"podCIDR": format!("{old}0/24"), "taints": [{"key": "incident", "effect": "NoSchedule"}]},
    });
    cluster.run(&format!(
        "kubectl delete node server-{server} && echo '{other}' | kubectl create -f -"
    ))?;
    repair()?;
    let new = eventually("its Node", || cluster.run(&range))?;
    cluster.run("kubectl delete node other")?;
    ensure!(new != old, "it has the same range, so this proves nothing");
    eventually("its pod network", || {
        let pod = cluster.run(address)?;
        ensure!(pod.starts_with(&new), "{pod} is not in {new}");
        cluster.on(1, &format!("ping -c 1 -w 2 {pod}"))
    })?;
    cluster.run("kubectl delete deployment pinned").map(drop)
}

/// Their liveness probes end both.
pub fn hung_api_server_and_member(cluster: &Cluster) -> Result<()> {
    cluster.may_lose(&[3]);
    let api_server = cluster.on(3, "pidof kube-apiserver")?;
    cluster.clients_leave(3, || freeze(cluster, 3, "pidof kube-apiserver").map(drop))?;
    cluster.repairs("ApiServerDown", Some(3))?;
    let member = freeze(cluster, 3, "pidof etcd")?;
    eventually("their restarts", || {
        has_ended(cluster, 3, &api_server).and(has_ended(cluster, 3, &member))
    })
}

/// The leaders of the scheduler, the controller manager and the operator.
pub fn hung_controllers(cluster: &Cluster) -> Result<()> {
    let leader = |lease: &str| {
        format!("kubectl get lease {lease} -o jsonpath={{.spec.holderIdentity}} | cut -d_ -f1")
    };
    let mut frozen = Vec::new();
    for (node, process) in [
        (
            leader("-n kube-system kube-scheduler"),
            "pidof kube-scheduler".to_owned(),
        ),
        (
            leader("-n kube-system kube-controller-manager"),
            "pidof kube-controller-manager".to_owned(),
        ),
        (
            format!(
                "kubectl -n seedbed-system get pod $({}) -o jsonpath={{.spec.nodeName}}",
                leader("-n seedbed-system seedbed")
            ),
            AGENT.replace("10270", "10271"),
        ),
    ] {
        let server = cluster.run(&node)?.trim_start_matches("server-").parse()?;
        frozen.push((server, freeze(cluster, server, &process)?));
    }
    ensure!(
        cluster.finds_first("OperatorLate", None)?.is_empty(),
        "nobody has to act"
    );
    cluster.up()?;
    cluster.run("kubectl delete $(kubectl get pods -l app=web -o name | head -n 1) && kubectl rollout status deployment web --timeout 1m")?;
    eventually("their restarts", || {
        frozen
            .iter()
            .try_for_each(|(server, process)| has_ended(cluster, *server, process))
    })
}

/// `up` still repairs the worker, and brings the others a new build.
pub fn dead_server(cluster: &Cluster) -> Result<()> {
    cluster.may_lose(&[3]);
    cluster.block(3, &["iifname eth0", "oifname eth0"])?;
    cluster.until(
        "the operator to notice",
        "kubectl -n clusters get controlplanes.seedbed.dev prod --request-timeout 5s -o jsonpath={.status.readyReplicas} | grep -x 2",
    )?;
    let advice = cluster.finds_first("MachineDown", Some(3))?;
    cluster.on(4, "systemctl stop kubelet")?;
    let said = cluster.fails(&format!("echo >>/usr/local/bin/seedbed && {UP}"))?;
    ensure!(said.contains("left out:\n  server-3: "), "{said}");
    cluster.on(4, "systemctl is-active kubelet")?;
    cluster.unblock(3)?;
    cluster.follow(&advice).map(drop)
}

/// Stops the process whose ID a script prints. Returns that ID.
fn freeze(cluster: &Cluster, server: u8, script: &str) -> Result<String> {
    cluster.on(
        server,
        &format!("process=$({script}) && kill -STOP $process && echo $process"),
    )
}

fn has_ended(cluster: &Cluster, server: u8, process: &str) -> Result<()> {
    cluster
        .on(server, &format!("test ! -e /proc/{process}"))
        .map(drop)
}

/// Waits until the kubelet renews the Lease of its Node.
fn has_heartbeat(cluster: &Cluster, server: u8) -> Result<()> {
    let renewed = format!(
        "kubectl -n kube-node-lease get lease server-{server} -o jsonpath={{.spec.renewTime}}"
    );
    let before = cluster.run(&renewed)?;
    cluster.until("its kubelet", &format!("{renewed} | grep -vF {before}"))
}
