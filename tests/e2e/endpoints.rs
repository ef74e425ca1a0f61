//! A cluster grows from one server, and its endpoint changes under an application.

use std::process::Command;
use std::time::Instant;

use anyhow::{Result, ensure};
use testbed::application::Since;
use testbed::clients::{Changes, SOME};
use testbed::servers::Servers;
use testbed::wait::block_until;
use testbed::{checkout, progress};

use crate::site::{Site, UP, on_servers};
use crate::stage::{MACHINES_LIMIT, tell};
use crate::workloads::{application_works, is_healthy, start_application};

pub const PUBLISHED: &str =
    "{.status.published.endpoint.host} {.status.published.previousEndpoint.retired}";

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

        let (load, since) = (site.load(&SOME)?, Since::now());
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

pub fn add_servers(numbers: [u8; 2]) -> String {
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

/// Lists the servers 5 to 7 in place of the first three. `address` has an `N` for a server's number.
pub fn replace_servers(address: &str) -> String {
    let edits = [1, 2, 3].map(|old| {
        let new = old + 4;
        let [from, to] = [old, new].map(|number: u8| address.replace('N', &number.to_string()));
        let from = from.replace('.', r"\.");
        format!("s/{from}/{to}/; s/server-{old}$/server-{new}/;")
    });
    format!("sed -i '{}' cluster.yaml", edits.concat())
}

pub fn with_endpoint(endpoint: &str) -> String {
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
pub fn worker_reaches_the_api(site: &Site) -> Result<()> {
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
