//! Edits of `cluster.yaml` that change the servers or the endpoint, and checks that clients have followed.

use anyhow::Result;
use testbed::wait::block_until;

use crate::site::{Site, UP_AGREED};
use crate::stage::MACHINES_LIMIT;

pub const PUBLISHED: &str =
    "{.status.published.endpoint.host} {.status.published.previousEndpoint.retired}";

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
        r"sed -i '/^  endpoint:/d; s/^  replicas: 3/&\n  endpoint: {endpoint}/' cluster.yaml && time {UP_AGREED}"
    )
}

/// Waits until the endpoint is `host`, and no server holds the README's virtual IP.
pub fn virtual_ip_ends(site: &Site, host: &str) -> Result<()> {
    site.awaits(PUBLISHED, &format!("{host} true"))?;
    block_until("the virtual IP to end", MACHINES_LIMIT, || {
        site.fails("ping -c 1 -W 1 10.0.0.10")
    })
    .map(drop)
}

/// Its Node is Ready, and its kube-proxy or Cilium learns of a new Service.
pub fn worker_reaches_the_api(site: &Site) -> Result<()> {
    let name = format!("new-{:08x}", rand::random::<u32>());
    let address = site.run(&format!(
        "kubectl expose deployment web --name {name} --port 80 -o jsonpath={{.spec.clusterIP}}"
    ))?;
    block_until("the new Service", MACHINES_LIMIT, || {
        // As a unit, because Cilium only serves processes in the machine's cgroup.
        site.server(4).shell_output(&format!(
            "systemd-run -q --wait curl -sm 3 -o /dev/null http://{address}/"
        ))
    })?;
    let line = format!(
        "kubectl wait node server-4 --for condition=Ready --timeout 0 && kubectl delete service {name}"
    );
    site.run(&line).map(drop)
}
