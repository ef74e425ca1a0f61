//! Clusters from `up` on other networks than the README's.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use testbed::machine::Machine;
use testbed::servers::Servers;
use testbed::wait::block_until;

use crate::endpoints::{PUBLISHED, other_servers, worker_reaches_the_api};
use crate::rescue;
use crate::site::{Site, UP};
use crate::stage::{MACHINES_LIMIT, tell};
use crate::workloads::start_application;

/// The cluster has no shared address. Server N is 10.0.N.10, alone in its subnet.
pub fn found_routed(site: &Site) -> Result<()> {
    route(&site.servers)?;
    let init = "seedbed init ubuntu@10.0.{1,2,3}.10 --worker ubuntu@10.0.4.10 >cluster.yaml";
    site.run(&format!("{init} && fit-to-testbed cluster.yaml && {UP}"))?;
    start_application(site)
}

pub fn found_with_ipv6(site: &Site) -> Result<()> {
    let init = "seedbed init ubuntu@10.0.0.{11,12,13} --virtual-ip fd00:10::10 >cluster.yaml";
    site.run(&format!("{init} && fit-to-testbed cluster.yaml && {UP}"))?;
    start_application(site)
}

/// Without redirects, which would let the servers talk to each other directly.
pub const BECOME_A_ROUTER: &str = "sysctl -qw net.ipv4.ip_forward=1 net.ipv4.conf.all.send_redirects=0 net.ipv4.conf.eth0.send_redirects=0";

/// Gives each server a subnet of its own at every boot, with the jump host as the router.
fn route(site: &Servers) -> Result<()> {
    site.jump.shell_output(BECOME_A_ROUTER)?;
    site.laptop.shell_output("ip route add 10.0.0.0/16 via 10.0.0.3 && printf 'Host 10.0.*\\n  ProxyJump ubuntu@198.18.0.3\\n' >>/root/.ssh/config")?;
    for (number, server) in (1..).zip(&site.servers) {
        site.jump
            .shell_output(&format!("ip address add 10.0.{number}.1/24 dev eth0"))?;
        server.shell_output(&format!(
            "ip address flush dev eth0 && ip address add 10.0.{number}.10/24 dev eth0 && ip route replace default via 10.0.{number}.1"
        ))?;
    }
    Ok(())
}

/// The server in the user's kubeconfig falls silent. The worker's forwarder leaves it, and all other Nodes stay Ready.
pub fn dead_endpoint(site: &Site) -> Result<()> {
    let ready = |nodes: &str, field: &str| {
        site.run(&format!(
            r#"kubectl --context prod-server-2 get nodes {nodes} -o 'jsonpath={{..conditions[?(@.type=="Ready")].{field}}}'"#
        ))
    };
    let changes = || ready("server-{2,3,4}", "lastTransitionTime");
    let (server, before) = (site.server(1), changes()?);
    ensure!(before.split(' ').count() == 3, "{before}");
    let began = Instant::now();
    server.unplug().and_then(|()| server.power_off())?;
    block_until("the forwarder to leave it", Duration::from_secs(60), || {
        site.server(4)
            .shell_output("! ss -Htn state established dst 10.0.1.10:6443 | grep .")
    })?;
    tell(
        "subnets",
        &format!("the worker has left it after {:.1?}", began.elapsed()),
    );
    block_until("its Node to be lost", MACHINES_LIMIT, || {
        let status = ready("server-1", "status")?;
        ensure!(status == "Unknown", "{status}");
        Ok(())
    })?;
    ensure!(changes()? == before, "another Node was not Ready");
    site.finds("MachineDown", Some(server))?;
    server.boot()
}

/// One edit replaces all three servers, and the endpoint with them.
pub fn replaced_servers(site: &Site) -> Result<()> {
    site.change(&other_servers("10.0.N.10"))?;
    // Only a person in a terminal may agree to a manifest that keeps no server.
    tell(
        "subnets",
        &site.run(&format!("time echo y | script -qec '{UP}' /dev/null"))?,
    );
    site.servers.servers[..3]
        .iter()
        .try_for_each(Machine::power_off)?;
    site.awaits(PUBLISHED, "10.0.5.10 true")?;
    worker_reaches_the_api(site)
}

/// The operator stays as it is, and then replaces a member.
pub fn helm_takes_over(site: &Site) -> Result<()> {
    let generation =
        "kubectl -n seedbed-system get deployment seedbed -o jsonpath={.metadata.generation}";
    let before = site.run(generation)?;
    site.run("helm upgrade --install seedbed charts/seedbed -n seedbed-system -f prod.seedbed/values.yaml")?;
    ensure!(
        site.run(generation)? == before,
        "Helm has changed the operator"
    );
    rescue::replace_a_member(site)
}
