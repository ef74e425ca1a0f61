//! Dual-stack and IPv6-only control planes: API servers, etcd and Nodes have the configured addresses, and pods reach those on
//! other machines and a Service in each family.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use ipnet::IpNet;
use serde_json::{Value, json};
use testbed::images::content::TOOLS_IMAGE;
use testbed::machine::Machine;
use testbed::network::{cni_conflist, ipv6_of};
use testbed::process::Process;
use testbed::stage::condition_of;
use testbed::wait::block_until;
use testbed::{netns, progress};

use super::hardened;
use crate::cluster::{Cluster, soon};
use crate::manifest::{Base, Edit};
use crate::pods;
use crate::stage::{self, ENDPOINT, MACHINES_LIMIT, MachineStage};

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Families {
    /// IPv4 first.
    Both,
    Ipv6,
}

pub fn both_families(stage: &MachineStage) -> Result<()> {
    let cluster = Cluster::new(stage, hardened::NAME);
    check(&cluster, Families::Both)?;
    soon(|| check_node_ranges(&cluster))
}

pub fn only_ipv6(stage: &MachineStage) -> Result<()> {
    let _endpoint = found(
        stage,
        "ipv6",
        Families::Ipv6,
        &with_families(Families::Ipv6),
    )?;
    check(&Cluster::new(stage, "ipv6"), Families::Ipv6)
}

impl Families {
    /// The values for these families.
    fn of<T>(self, ipv4: T, ipv6: T) -> Vec<T> {
        match self {
            Self::Both => vec![ipv4, ipv6],
            Self::Ipv6 => vec![ipv6],
        }
    }

    fn addresses(self, machine: Ipv4Addr) -> Vec<IpAddr> {
        self.of(machine.into(), ipv6_of(machine).into())
    }
}

/// Founds three machines. Returns the load balancer for IPv6.
pub fn found(stage: &MachineStage, name: &str, families: Families, edit: &Edit) -> Result<Process> {
    let cluster = stage.apply_with(name, edit)?;
    let machines = cluster.machines()?;
    let endpoint = stage.add_ipv6()?;
    for machine in &machines {
        if families == Families::Ipv6 {
            refuse_ipv4(machine)?;
        }
        machine.boot()?;
    }
    cluster.wait_ready()?;
    Ok(endpoint)
}

fn check(cluster: &Cluster<'_>, families: Families) -> Result<()> {
    let (etcd, machines) = (cluster.etcd_status()?, cluster.serving()?);
    ensure!(etcd["healthyMembers"] == "3/3", "{etcd:#}");
    for machine in &machines {
        check_machine(cluster, machine, &families.addresses(machine.address()))?;
    }
    pods::wait_addons(cluster)?;
    check_pods(cluster, &machines, families)
}

/// Gives the example addresses of these families.
pub fn with_families(families: Families) -> Edit {
    Edit::of(Base::Demo).modify_spec(move |spec| change(spec, families))
}

fn change(spec: &mut Value, families: Families) {
    let machines = (1..=3).map(stage::machine).map(|(name, address)| {
        let addresses = families.addresses(address);
        let all: Vec<String> = addresses.iter().map(ToString::to_string).collect();
        let node_ip = json!({"name": "node-ip", "value": all.join(",")});
        json!({"name": name, "address": addresses[0], "kubeletExtraArgs": [node_ip]})
    });
    spec["machines"] = machines.collect();
    spec["endpoint"]["host"] = json!(families.addresses(ENDPOINT)[0]);
    let (ipv6_pods, ipv6_services) = match families {
        // As in kubeadm's guide to dual stack, Services lie in the second /64 of the pods' range.
        Families::Both => ("fd00:10:244::/56", "fd00:10:244:1::/112"),
        Families::Ipv6 => ("fd00:10:244::/48", "fd00:10:96::/112"),
    };
    spec["network"] = json!({
        "podCIDRs": families.of("198.18.64.0/18", ipv6_pods),
        "serviceCIDRs": families.of("198.19.0.0/16", ipv6_services),
    });
    // As in the example, each machine replaces 64 with a number of its own.
    let pods = families.of("198.18.64.0/24", "fd00:10:244:64::/64");
    let pods: Vec<IpNet> = pods.iter().flat_map(|pods| pods.parse()).collect();
    let config = &mut spec["machineConfig"];
    config["files"][0]["content"] = json!(cni_conflist(&pods));
    config["preCommands"] = json!(["n=$(hostname) && n=$((64 + ${n##*-})) && sed -i \
        \"s|198.18.64.0/24|198.18.$n.0/24|; s|244:64::|244:$n::|\" /etc/cni/net.d/10-pods.conflist"]);
}

/// Drops all IPv4 packets from others to the machine, until it is switched off.
fn refuse_ipv4(machine: &Machine) -> Result<()> {
    let rules = "add table ip refused; \
                 add chain ip refused in { type filter hook input priority 0; policy drop; }; \
                 add rule ip refused in iif lo accept";
    let mut nft = netns::command(Some(machine.namespace()), "nft");
    progress::output(nft.arg(rules)).map(drop)
}

/// Checks that the API server answers at the first address, and that the Node has all of them.
fn check_machine(cluster: &Cluster<'_>, machine: &Machine, addresses: &[IpAddr]) -> Result<()> {
    let server = format!("--server=https://{}", SocketAddr::new(addresses[0], 6443));
    let answer = cluster.kubectl(&[&server, "get", "--raw=/readyz"])?;
    ensure!(answer == "ok", "{}: {answer}", machine.name());
    block_until("a Ready Node", MACHINES_LIMIT, || {
        let node = cluster.kubectl(&["get", "node", machine.name(), "-o", "json"])?;
        let node: Value = serde_json::from_str(&node)?;
        let status = &node["status"];
        ensure!(condition_of(&node, "Ready") == Some("True"), "{status:#}");
        let all = status["addresses"].as_array().context("no addresses")?;
        let own = all.iter().filter(|address| address["type"] == "InternalIP");
        let own: Value = own.map(|address| address["address"].clone()).collect();
        ensure!(own == json!(addresses), "{status:#}");
        Ok(())
    })
}

/// Checks that the controller manager gives each Node an IPv6 range, and none the one with the Services.
fn check_node_ranges(cluster: &Cluster<'_>) -> Result<()> {
    let path = "-o=jsonpath={.items[*].spec.podCIDRs[1]}";
    let found = cluster.kubectl(&["get", "nodes", path])?;
    let ranges: Vec<&str> = found.split_whitespace().collect();
    let is_apart = !ranges.contains(&"fd00:10:244:1::/64");
    ensure!(ranges.len() == 3 && is_apart, "{found}");
    Ok(())
}

/// Checks that a pod reaches one on another machine at each of its addresses, and through a Service, by address and by name.
fn check_pods(cluster: &Cluster<'_>, machines: &[Arc<Machine>], families: Families) -> Result<()> {
    let serve = "echo served > /tmp/index.html && exec httpd -f -p 8080 -h /tmp";
    let service = json!({
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": {"name": "server", "namespace": "default"},
        "spec": {
            "ipFamilyPolicy": "PreferDualStack",
            "selector": {"app": "server"},
            "ports": [{"port": 8080}],
        },
    });
    let objects = json!([
        pod("server", machines[0].name(), serve),
        pod("client", machines[1].name(), "exec sleep 3600"),
        service,
    ]);
    // Pods can only be created once their namespace has its default service account.
    soon(|| cluster.apply(&objects))?;
    let wait = [
        "wait",
        "--for=condition=Ready",
        "--timeout=300s",
        "pod/server",
        "pod/client",
    ];
    cluster.kubectl(&wait)?;

    let listed = |kind: &str, path: &str| -> Result<Vec<IpAddr>> {
        let listed =
            cluster.kubectl(&["get", kind, "server", "-o", &format!("jsonpath={{{path}}}")])?;
        let listed: Result<Vec<IpAddr>, _> = listed.split_whitespace().map(str::parse).collect();
        Ok(listed?)
    };
    let own = listed("pod", ".status.podIPs[*].ip")?;
    let of_service = listed("service", ".spec.clusterIPs[*]")?;
    for addresses in [&own, &of_service] {
        let is_ipv6: Vec<bool> = addresses.iter().map(IpAddr::is_ipv6).collect();
        ensure!(
            is_ipv6 == families.of(false, true),
            "{own:?}, {of_service:?}"
        );
    }
    let mut asked: Vec<String> = own
        .iter()
        .chain(&of_service)
        .map(|address| SocketAddr::new(*address, 8080).to_string())
        .collect();
    let by_name = |family: &str| format!("{family} server.default.svc.cluster.local:8080");
    asked.extend(families.of("--ipv4", "--ipv6").into_iter().map(by_name));
    let curl = "exec client -- curl --silent --show-error --max-time 5";
    for server in asked {
        let words: Vec<&str> = curl.split(' ').chain(server.split(' ')).collect();
        let answer = soon(|| cluster.kubectl(&words))?;
        ensure!(answer == "served\n", "{server} answers {answer}");
    }
    Ok(())
}

fn pod(name: &str, node: &str, script: &str) -> Value {
    json!({
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": name, "namespace": "default", "labels": {"app": name}},
        "spec": {
            "nodeSelector": {"kubernetes.io/hostname": node},
            "tolerations": [{"operator": "Exists"}],
            "terminationGracePeriodSeconds": 1,
            "containers": [{
                "name": name,
                "image": TOOLS_IMAGE,
                "imagePullPolicy": "Never",
                "command": ["sh", "-c", script],
            }],
        },
    })
}

validate![with_families(Families::Both), with_families(Families::Ipv6)];
