//! Edits of `cluster.yaml` that change the servers or the endpoint, and checks that clients have followed.

use anyhow::Result;
use serde_json::{Value, json};
use testbed::wait::block_until;

use crate::edits;
use crate::manifest::{Base, Edit, append};
use crate::site::Site;
use crate::stage::MACHINES_LIMIT;

pub const PUBLISHED: &str =
    "{.status.published.endpoint.host} {.status.published.previousEndpoint.retired}";

/// The entry of a server in a manifest from `init`.
pub fn server(number: usize, address: &str) -> Value {
    json!({"name": format!("server-{number}"), "address": address, "ssh": {"destination": format!("ubuntu@{address}")}})
}

/// A cluster of one server gets two more, and an endpoint.
pub fn two_more_servers(numbers: [usize; 2], endpoint: Value) -> Edit {
    let one_server = edits::first_machines(1).spec(json!({"endpoint": null}));
    Edit::of(Base::Init)
        .after(one_server)
        .modify_spec(move |spec| {
            for number in numbers {
                append(
                    &mut spec["machines"],
                    server(number, &format!("10.0.0.1{number}")),
                );
            }
            spec["replicas"] = json!(3);
            spec["endpoint"] = endpoint.clone();
        })
}

/// Lists the servers 5 to 7 in place of the first three. `address` has an `N` for a server's number.
pub fn other_servers(address: &'static str) -> Edit {
    Edit::of(Base::Init).modify_spec(move |spec| {
        for index in 0..3 {
            let number = index + 5;
            let new = server(number, &address.replace('N', &number.to_string()));
            if spec["endpoint"]["host"] == spec["machines"][index]["address"] {
                spec["endpoint"]["host"] = new["address"].clone();
            }
            json_patch::merge(&mut spec["machines"][index], &new);
        }
    })
}

/// Gives up the virtual IP.
pub fn node_local(host: &str) -> Edit {
    Edit::of(Base::Init)
        .spec(json!({"endpoint": {"host": host, "virtualIP": null, "nodeLocal": {}}}))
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

validate![
    two_more_servers([2, 3], json!({"host": "10.0.0.10", "virtualIP": {}})),
    two_more_servers([2, 3], json!({"host": "10.0.0.11", "nodeLocal": {}})),
    other_servers("10.0.0.1N"),
    node_local("10.0.0.11"),
];
