//! Services, programs and Nodes of a server or a worker fail.

use anyhow::{Result, ensure};
use testbed::wait::Hopeless;

use crate::site::incidents::eventually;
use crate::site::{Site, UP};

/// Prints the ID of the agent's process.
const AGENT: &str = r"ss -Hltnp sport = :10270 | grep -oP 'pid=\K[0-9]+' | sort -u";

pub fn stopped_services(site: &Site) -> Result<()> {
    site.may_lose(&[2, 4]);
    site.on(2, "systemctl stop containerd")?;
    site.on(4, "systemctl disable --now kubelet")?;
    let output = site.run(&format!("{UP} --check"))?;
    ensure!(output.matches("would be repaired").count() == 2, "{output}");
    site.on(4, "! systemctl is-active kubelet")?;
    site.repairs("KubeletDown", Some(4))?;
    site.on(2, "ctr version")?;
    site.on(
        4,
        "systemctl is-active kubelet && systemctl is-enabled kubelet",
    )
    .map(drop)
}

pub fn hung_services(site: &Site) -> Result<()> {
    site.may_lose(&[2, 4]);
    let kubelet = freeze(site, 2, "pidof kubelet")?;
    let containerd = freeze(site, 4, "pidof containerd")?;
    site.repairs("KubeletDown", Some(2))?;
    has_ended(site, 2, &kubelet)?;
    has_ended(site, 4, &containerd)
}

pub fn hung_agent(site: &Site) -> Result<()> {
    let agent = freeze(site, 4, AGENT)?;
    site.repairs("AgentDown", Some(4))?;
    ensure!(site.on(4, AGENT)? != agent, "it still hangs");
    Ok(())
}

pub fn missing_programs(site: &Site) -> Result<()> {
    site.may_lose(&[4]);
    let programs = "/usr/bin/kubelet /usr/local/sbin/runc /usr/local/bin/containerd-shim-runc-v2 /opt/cni/bin/bridge";
    site.on(
        4,
        &format!("sha256sum {programs} >sums && rm {programs} && systemctl restart kubelet"),
    )?;
    site.repairs("KubeletDown", Some(4))?;
    site.on(4, "sha256sum -c sums")?;
    has_heartbeat(site, 4)
}

pub fn missing_image(site: &Site) -> Result<()> {
    site.on(2, &format!("ctr -n k8s.io images rm $(ctr -n k8s.io images ls -q | grep ^seedbed.invalid) && kill -KILL $({AGENT})"))?;
    site.until(
        "the pull to fail",
        "kubectl -n kube-system get pod seedbed-agent-server-2 | grep -E 'ErrImage|ImagePull'",
    )?;
    site.repairs("AgentDown", Some(2))?;
    site.on(2, AGENT).map(drop)
}

/// First on a machine that was set up by this release, and then as on one from 0.2.0.
pub fn changed_hostname(site: &Site) -> Result<()> {
    site.may_lose(&[4]);
    site.on(4, "hostname renamed && systemctl restart kubelet")?;
    has_heartbeat(site, 4)?;
    site.on(4, "rm /etc/systemd/system/kubelet.service.d/10-seedbed-*.conf && systemctl daemon-reload && systemctl restart kubelet")?;
    site.repairs("NodeNotReady", Some(4))?;
    has_heartbeat(site, 4)?;
    site.on(4, "hostname server-4").map(drop)
}

pub fn deleted_server_node(site: &Site) -> Result<()> {
    site.may_lose(&[2]);
    returns_on_another_range(site, 2, || {
        let advice = site.finds_first("NodeMissing", Some(2))?;
        site.until("its agent to register it", "kubectl get node server-2")?;
        site.follow(&advice).map(drop)
    })
}

pub fn deleted_worker_node(site: &Site) -> Result<()> {
    site.may_lose(&[4]);
    returns_on_another_range(site, 4, || site.repairs("NodeMissing", Some(4)))
}

/// A pod that stays on the Node has to get an address in the new range, and has to be reached there.
fn returns_on_another_range(
    site: &Site,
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
    site.run(&format!(
        "kubectl create deployment pinned --image {image} --dry-run=client -o yaml -- sh -c 'trap exit TERM; sleep 3600 & wait' | \
         kubectl patch --local -f - -p '{patch}' -o yaml | kubectl apply -f - && kubectl rollout status deployment pinned --timeout 2m"
    ))?;
    let old = site.run(&range)?;
    let other = serde_json::json!({
        "apiVersion": "v1", "kind": "Node", "metadata": {"name": "other", "labels": {"incident": "range"}},
        "spec": {"podCIDR": format!("{old}0/24"), "taints": [{"key": "incident", "effect": "NoSchedule"}]},
    });
    site.run(&format!(
        "kubectl delete node server-{server} && echo '{other}' | kubectl create -f -"
    ))?;
    repair()?;
    let new = eventually("its Node", || site.run(&range))?;
    site.run("kubectl delete node other")?;
    ensure!(new != old, "it has the same range, so this proves nothing");
    eventually("its pod network", || {
        let pod = site.run(address)?;
        ensure!(pod.starts_with(&new), "{pod} is not in {new}");
        site.on(1, &format!("ping -c 1 -w 2 {pod}"))
    })?;
    site.run("kubectl delete deployment pinned").map(drop)
}

/// Their liveness probes end both.
pub fn hung_api_server_and_member(site: &Site) -> Result<()> {
    site.may_lose(&[3]);
    let api_server = site.on(3, "pidof kube-apiserver")?;
    site.clients_leave(3, || freeze(site, 3, "pidof kube-apiserver").map(drop))?;
    site.repairs("ApiServerDown", Some(3))?;
    let member = freeze(site, 3, "pidof etcd")?;
    eventually("their restarts", || {
        has_ended(site, 3, &api_server).and(has_ended(site, 3, &member))
    })
}

/// The leaders of the scheduler, the controller manager and the operator.
pub fn hung_controllers(site: &Site) -> Result<()> {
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
        let server = site.run(&node)?.trim_start_matches("server-").parse()?;
        frozen.push((server, freeze(site, server, &process)?));
    }
    ensure!(
        site.finds_first("OperatorLate", None)?.is_empty(),
        "nobody has to act"
    );
    site.up()?;
    site.run("kubectl delete $(kubectl get pods -l app=web -o name | head -n 1) && kubectl rollout status deployment web --timeout 1m")?;
    eventually("their restarts", || {
        frozen
            .iter()
            .try_for_each(|(server, process)| has_ended(site, *server, process))
    })
}

/// `up` still repairs the worker, and brings the others a new build.
pub fn dead_server(site: &Site) -> Result<()> {
    site.may_lose(&[3]);
    site.block(3, &["iifname eth0", "oifname eth0"])?;
    site.until(
        "the operator to notice",
        "kubectl -n clusters get controlplanes.seedbed.dev prod --request-timeout 5s -o jsonpath={.status.readyReplicas} | grep -x 2",
    )?;
    let advice = site.finds_first("MachineDown", Some(3))?;
    site.on(4, "systemctl stop kubelet")?;
    let output = site.fails(&format!("echo >>/usr/local/bin/seedbed && {UP}"))?;
    ensure!(output.contains("left out:\n  server-3: "), "{output}");
    site.on(4, "systemctl is-active kubelet")?;
    site.unblock(3)?;
    site.follow(&advice)?;
    agents_take_the_new_build(site)
}

/// Meanwhile, the status neither blames an agent that restarts, nor calls the cluster healthy.
fn agents_take_the_new_build(site: &Site) -> Result<()> {
    eventually("the new agents", || {
        let status = site.json("seedbed status prod -o json")?;
        let findings = status["findings"].to_string();
        ensure!(!findings.contains("AgentDown"), Hopeless(findings));
        ensure!(status["health"] == "Healthy", "{findings}");
        Ok(())
    })?;
    let images = site.run(
        "kubectl get pods -A -l '!seedbed.dev/pod-check' -o jsonpath={..spec.containers[*].image} | xargs -n 1 | grep ^seedbed.invalid | sort -u",
    )?;
    ensure!(images.lines().count() == 1, "pods still run {images}");
    Ok(())
}

/// Stops the process whose ID a script prints. Returns that ID.
fn freeze(site: &Site, server: u8, script: &str) -> Result<String> {
    site.on(
        server,
        &format!("process=$({script}) && kill -STOP $process && echo $process"),
    )
}

fn has_ended(site: &Site, server: u8, process: &str) -> Result<()> {
    site.on(server, &format!("test ! -e /proc/{process}"))
        .map(drop)
}

/// Waits until the kubelet renews the Lease of its Node.
fn has_heartbeat(site: &Site, server: u8) -> Result<()> {
    let renewed = format!(
        "kubectl -n kube-node-lease get lease server-{server} -o jsonpath={{.spec.renewTime}}"
    );
    let before = site.run(&renewed)?;
    site.until("its kubelet", &format!("{renewed} | grep -vF {before}"))
}
