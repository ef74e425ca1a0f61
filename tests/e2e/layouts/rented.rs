//! Servers as a cloud rents them out. Server N has 203.0.113.N/32, which the laptop reaches, and perhaps 10.1.0.N/32, which it does
//! not. The jump host is the provider's router.

use anyhow::{Context, Result, ensure};
use serde_json::json;
use testbed::servers::Servers;
use testbed::{netns, progress};

use crate::manifest::{Base, Edit};
use crate::site::{Site, UP};
use crate::stage::tell;
use crate::workloads::{is_healthy, start_application};

const INIT: &str =
    "seedbed init ubuntu@203.0.113.{1,2,3} >cluster.yaml && fit-to-testbed cluster.yaml";

/// The public addresses do not reach each other, so whatever uses them fails.
pub fn private_network(site: &Site) -> Result<()> {
    rent(&site.servers)?;
    add_private_network(&site.servers)?;
    let router = &site.servers.jump;
    router.shell_output("ip rule add from 203.0.113.0/24 to 203.0.113.0/24 blackhole")?;
    site.fails("timeout 2 bash -c ': </dev/tcp/10.1.0.1/22'")?;

    let said = site.run(&format!("{INIT} && time {UP}"))?;
    tell("rented", &said);
    ensure!(!said.contains("203.0.113.1:6443 does not answer"));
    ensure!(!said.contains("[firewall]"));
    let nodes = site
        .run(r#"kubectl get nodes -o 'jsonpath={..addresses[?(@.type=="InternalIP")].address}'"#)?;
    ensure!(nodes == "10.1.0.1 10.1.0.2 10.1.0.3", "{nodes}");
    start_application(site)?;
    is_healthy(site)?;
    for number in 1..=3 {
        site.fails(&format!(
            "timeout 2 bash -c ': </dev/tcp/203.0.113.{number}/10271'"
        ))?;
    }

    let first = site.server(1);
    first.power_off()?;
    site.run("kubectl --context prod-server-2 get --raw /version")?;
    site.finds("MachineDown", Some(first)).map(drop)
}

/// `up` refuses them unasked. Without Seedbed's filter, it prints rules for both firewalls.
pub fn only_public_addresses(site: &Site) -> Result<()> {
    let servers = &site.servers.servers;
    Servers::install_packages(&servers[1], "firewalld")?;
    servers[1].shell_output("systemctl start dbus && systemctl disable -q --now firewalld")?;
    rent(&site.servers)?;
    let of_init = site.run(INIT)?;
    tell("rented", &of_init);
    let refusal = site.fails(&format!("{UP} --check"))?;
    ensure!(of_init.contains("allowPublicAddresses") && refusal.contains("allowPublicAddresses"));
    site.change(&open_pod_network())?;
    let of_up = site.run(&format!("{UP} --check"))?;
    let rules = |said: &str, firewall: &str| {
        let mut lines = said
            .lines()
            .skip_while(|line| !line.contains(&format!("install {firewall},")));
        let (_, commands) = lines
            .nth(1)
            .and_then(|line| line.split_once(": "))
            .context(said.to_owned())?;
        anyhow::Ok(commands.to_owned())
    };
    for (server, firewall) in servers.iter().zip(["ufw", "firewalld", "ufw"]) {
        let commands = rules(&of_up, firewall)?;
        Servers::install_packages(server, firewall)?;
        server.shell_output(&commands)?;
    }

    let said = site.run(UP)?;
    ensure!(rules(&said, "ufw").is_err(), "{said}");
    start_application(site)?;
    for number in 1..=3 {
        let connect = |port| format!("timeout 2 bash -c ': </dev/tcp/203.0.113.{number}/{port}'");
        site.run(&connect(6443))?;
        for port in [2379, 10250, 10270] {
            site.fails(&connect(port))?;
        }
    }
    is_healthy(site)
}

fn rent(site: &Servers) -> Result<()> {
    site.jump.shell_output(super::subnets::BECOME_A_ROUTER)?;
    site.jump.shell_output(
        "ip address add 172.31.1.1/32 dev eth0 && ip route add 203.0.113.0/24 dev eth0",
    )?;
    site.laptop
        .shell_output("ip route add 203.0.113.0/24 via 198.18.0.3")?;
    for (number, server) in (1..).zip(&site.servers) {
        server.shell_output(&format!(
            "ip address flush dev eth0 && ip address add 203.0.113.{number}/32 dev eth0 &&
             ip route add 172.31.1.1 dev eth0 && ip route replace default via 172.31.1.1"
        ))?;
    }
    Ok(())
}

/// Each server gets a second cable to the router, with a smaller MTU.
fn add_private_network(site: &Servers) -> Result<()> {
    for (number, server) in (1..).zip(&site.servers) {
        let cable = format!(
            "link add private{number} mtu 1450 type veth peer name eth1 mtu 1450 netns {}",
            server.namespace()
        );
        progress::output(netns::command(Some(site.jump.namespace()), "ip").args(cable.split(' ')))?;
        site.jump.shell_output(&format!(
            "ip link set private{number} up && ip address add 10.1.0.254 peer 10.1.0.{number} dev private{number}"
        ))?;
        server.shell_output(&format!(
            "ip link set eth1 up && ip address add 10.1.0.{number}/32 dev eth1 &&
             ip route add 10.1.0.254 dev eth1 && ip route add 10.1.0.0/16 via 10.1.0.254"
        ))?;
    }
    Ok(())
}

fn open_pod_network() -> Edit {
    Edit::of(Base::Init)
        .spec(json!({"firewall": {"allowPublicAddresses": true, "allowAnyVXLANSource": true}}))
}

validate![open_pod_network()];
