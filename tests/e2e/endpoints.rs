//! A cluster without a shared address, clusters that grow from one server, and endpoints that change under an application.

use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use testbed::application::Since;
use testbed::clients::{Changes, Load, SOME};
use testbed::machine::Machine;
use testbed::servers::Servers;
use testbed::wait::block_until;
use testbed::{Component, by_kubeadm, checkout, progress};

use crate::site::{Site, UP, on_servers};
use crate::stage::{MACHINES_LIMIT, tell};
use crate::workloads::{application_works, is_healthy, start_application};

const PUBLISHED: &str =
    "{.status.published.endpoint.host} {.status.published.previousEndpoint.retired}";

/// Server N is 10.0.N.10, alone in its subnet.
#[test]
fn servers_in_different_subnets_die_lose_power_and_are_replaced() -> Result<()> {
    on_servers(7, "", |site| {
        let servers = &site.servers.servers;
        route(&site.servers)?;
        let said = site.run(&format!(
            "seedbed init ubuntu@10.0.{{1,2,3}}.10 --worker ubuntu@10.0.4.10 >cluster.yaml && fit-to-testbed cluster.yaml && {UP}"
        ))?;
        ensure!(said.contains("--context prod-server-2"), "{said}");
        start_application(site)?;
        servers[..3]
            .iter()
            .try_for_each(|server| dies(site, server))?;

        servers[..4].iter().try_for_each(Machine::power_off)?;
        servers[..4].iter().try_for_each(Machine::boot)?;
        is_healthy(site)?;

        let replace = r"s/10\.0\.1\.10/10.0.5.10/; s/10\.0\.2\.10/10.0.6.10/; s/10\.0\.3\.10/10.0.7.10/; s/server-1$/server-5/; s/server-2$/server-6/; s/server-3$/server-7/";
        site.run(&format!("sed '{replace}' cluster.yaml >replaced.yaml"))?;
        tell("endpoints", &site.run("time seedbed up -f replaced.yaml")?);
        servers[..3].iter().try_for_each(Machine::power_off)?;
        site.awaits(PUBLISHED, "10.0.5.10 true")?;
        worker_reaches_the_api(site)?;
        is_healthy(site)
    })
}

/// The build that has made the cluster knows no change of the endpoint.
#[test]
fn one_server_of_an_earlier_build_grows_to_three_and_changes_its_endpoint() -> Result<()> {
    let mut build = Command::new(checkout().join("tests/formats/build.sh"));
    let earlier = progress::output(build.arg("3")).expect("the earlier build");
    on_servers(4, "", |site| {
        let Servers {
            laptop, servers, ..
        } = &site.servers;
        let mut strip = Command::new("strip");
        progress::output(
            strip
                .arg("-o")
                .arg(laptop.file("/root/earlier"))
                .arg(format!("{}/seedbed", earlier.trim())),
        )?;
        site.run("./earlier init ubuntu@10.0.0.11 --worker ubuntu@10.0.0.14 >cluster.yaml && fit-to-testbed cluster.yaml && ./earlier up -f cluster.yaml")?;
        start_application(site)?;

        let (since, began) = (Since::now(), Instant::now());
        grow(site, "{host: 10.0.0.10, virtualIP: {}}")?;
        tell(
            "endpoints",
            &format!("upgraded and grown after {:.0?}", began.elapsed()),
        );
        site.run("grep 10.0.0.10 prod.seedbed/kubeconfig prod.seedbed/values.yaml -c | grep -c :1 | grep -x 2")?;
        since.calls(servers)?.check_none_failed()?;
        the_first_goes_off(site)?;
        servers[0].boot()?;
        site.run("kubectl -n clusters annotate nodepool prod-workers seedbed.dev/protected=true")?;
        is_healthy(site)?;

        let kubeconfig = laptop.file("/root/prod.seedbed/kubeconfig");
        let (load, since) = (
            Load::begin(site.state, &kubeconfig, Some(laptop.namespace()), &SOME)?,
            Since::now(),
        );
        let said = site.fails(&with_endpoint("{host: 10.0.0.99}"))?;
        ensure!(
            said.contains("clients keep 10.0.0.10:6443")
                && said.contains("gets no connection at 10.0.0.99:6443"),
            "{said}"
        );
        site.awaits(PUBLISHED, "10.0.0.10 true")?;
        load.end()?.check_nothing_failed(Changes::rollouts(0))?;

        tell(
            "endpoints",
            &site.run(&with_endpoint("{host: 10.0.0.12, nodeLocal: {}}"))?,
        );
        site.awaits(PUBLISHED, "10.0.0.12 true")?;
        block_until("the virtual IP to end", MACHINES_LIMIT, || {
            site.fails("ping -c 1 -W 1 10.0.0.10")
        })?;
        servers[3]
            .shell_output("grep 'server: https://127.0.0.1:7445' /etc/kubernetes/kubelet.conf")?;
        worker_reaches_the_api(site)?;
        since.calls(servers)?.check_none_failed()
    })
}

#[test]
fn an_adopted_server_without_an_endpoint_grows_to_three() -> Result<()> {
    on_servers(4, "", |site| {
        let servers = &site.servers.servers;
        let version = format!("v{}", Component::Kubernetes.version()?);
        let _balancer = by_kubeadm::cluster(site.state, &site.servers, [1, 1], &version)?;
        site.run(
            "seedbed adopt ubuntu@10.0.0.11 >cluster.yaml && seedbed adopt -f cluster.yaml --yes && sed -i 's/approval: Manual/approval: Automatic/' cluster.yaml",
        )?;
        for server in &servers[2..] {
            Servers::install_programs(server)?;
            // This cluster has no network plugin that would do it.
            let network = servers[0].shell_output("cat /etc/cni/net.d/10-pods.conflist")?;
            let own = network.replace(
                "10.244.0.",
                &format!("10.244.{}.", server.name().trim_start_matches("server-")),
            );
            server.shell_output(&format!(
                "mkdir -p /etc/cni/net.d && echo '{own}' >/etc/cni/net.d/10-pods.conflist"
            ))?;
        }
        site.run(&format!(
            "{} && {}",
            add_servers([3, 4]),
            with_endpoint("{host: 10.0.0.11, nodeLocal: {}}")
        ))?;
        site.awaits(
            "{.status.etcdMembers} {.status.published.previousEndpoint.retired}",
            "3/3 true",
        )?;
        servers[0].power_off()?;
        let renewed = "kubectl --context kubernetes-server-3 --request-timeout=5s -n kube-node-lease get lease server-2 -o jsonpath={.spec.renewTime}";
        let before = block_until("another server", MACHINES_LIMIT, || site.run(renewed))?;
        block_until("the worker", Duration::from_secs(60), || {
            ensure!(site.run(renewed)? != before, "it has not renewed its Lease");
            Ok(())
        })
    })
}

/// Gives each server a subnet of its own at every boot, with the jump host as the router.
fn route(site: &Servers) -> Result<()> {
    site.jump.shell_output(
        "sysctl -qw net.ipv4.ip_forward=1 net.ipv4.conf.all.send_redirects=0 net.ipv4.conf.eth0.send_redirects=0",
    )?;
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

/// The worker's forwarder leaves a silent server, and all other Nodes stay Ready.
fn dies(site: &Site, server: &Machine) -> Result<()> {
    let other = if server.name() == "server-2" {
        "server-3"
    } else {
        "server-2"
    };
    let changes = format!(
        r#"kubectl --context prod-{other} get nodes -o 'jsonpath={{range .items[?(@.metadata.name!="{}")]}}{{.status.conditions[?(@.type=="Ready")].lastTransitionTime}} {{end}}'"#,
        server.name()
    );
    let (before, began) = (site.run(&changes)?, Instant::now());
    server.unplug().and_then(|()| server.power_off())?;
    let address = format!("10.0.{}.10", server.name().trim_start_matches("server-"));
    block_until("the forwarder to leave it", Duration::from_secs(60), || {
        site.servers.servers[3].shell_output(&format!(
            "! ss -Htn state established dst {address}:6443 | grep ."
        ))
    })?;
    tell(
        "endpoints",
        &format!(
            "{}: the worker has left it after {:.1?}",
            server.name(),
            began.elapsed()
        ),
    );
    block_until("its Node to be lost", MACHINES_LIMIT, || {
        let ready = r#"{.status.conditions[?(@.type=="Ready")].status}"#;
        let ready = site.run(&format!(
            "kubectl --context prod-{other} get node {} -o 'jsonpath={ready}'",
            server.name()
        ))?;
        ensure!(ready == "Unknown", "{ready}");
        Ok(())
    })?;
    ensure!(site.run(&changes)? == before, "another Node was not Ready");
    let (_, said) = site.attempt("seedbed status")?;
    ensure!(
        said.contains(&format!("{} is down", server.name())),
        "{said}"
    );
    server.boot()?;
    is_healthy(site)
}

fn add_servers(numbers: [u8; 2]) -> String {
    let line = |n| {
        format!(
            r"\n  - {{name: server-{n}, address: 10.0.0.1{n}, ssh: {{destination: ubuntu@10.0.0.1{n}}}}}"
        )
    };
    let lines = numbers.map(line).concat();
    format!(
        r"sed -i '/^kind: ControlPlane/,/^---/s/^  machines:/&{lines}/; s/^  replicas: 1/  replicas: 3/' cluster.yaml"
    )
}

fn with_endpoint(endpoint: &str) -> String {
    format!(
        r"sed -i '/^  endpoint:/d; s/^  replicas: 3/&\n  endpoint: {endpoint}/' cluster.yaml && time {UP}"
    )
}

fn grow(site: &Site, endpoint: &str) -> Result<()> {
    let said = site.run(&format!(
        "{} && {}",
        add_servers([2, 3]),
        with_endpoint(endpoint)
    ))?;
    tell("endpoints", &said);
    Ok(())
}

fn the_first_goes_off(site: &Site) -> Result<()> {
    site.servers.servers[0].power_off()?;
    site.awaits("{.status.readyMachines}", "2/3")?;
    worker_reaches_the_api(site)?;
    // Kubernetes would wait five minutes.
    site.run("kubectl delete pods --field-selector spec.nodeName=server-1 --force")?;
    application_works(site)
}

/// Its Node is Ready, and its kube-proxy learns of a new Service.
fn worker_reaches_the_api(site: &Site) -> Result<()> {
    let name = format!("new-{:08x}", rand::random::<u32>());
    let address = site.run(&format!(
        "kubectl expose deployment web --name {name} --port 80 -o jsonpath={{.spec.clusterIP}}"
    ))?;
    block_until("the new Service", MACHINES_LIMIT, || {
        site.servers.servers[3].shell_output(&format!("curl -sm 3 -o /dev/null http://{address}/"))
    })?;
    let line = format!(
        "kubectl wait node server-4 --for condition=Ready --timeout 0 && kubectl delete service {name}"
    );
    site.run(&line).map(drop)
}
