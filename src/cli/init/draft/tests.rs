//! What `init` prints resolves, and has what the servers have said.

use seedbed_core::workload::addon;

use super::*;
use crate::cli::{manifest, objects};
use crate::crd::ControlPlaneSpec;

/// The spec for servers with these facts, all reached as `ubuntu@host`. The last one is a worker.
fn spec(virtual_ip: &str, facts: &[String]) -> ControlPlaneSpec {
    let facts: Vec<Facts> = facts
        .iter()
        .map(|text| Facts::parse(text.lines()))
        .collect();
    let destination = "ubuntu@host";
    let servers: Vec<_> = facts
        .iter()
        .map(|facts| Server { destination, facts })
        .collect();
    let (control_plane, workers) = servers.split_at(servers.len() - 1);
    let text = manifest(&Cluster {
        name: "123",
        namespace: "no",
        version: "v1.37.1".parse().unwrap(),
        virtual_ip: virtual_ip.parse().ok(),
        endpoint: None,
        recipients: &[format!("age1{}", "q".repeat(58))],
        control_plane,
        workers,
    });
    let mut written = manifest::parse([Ok((String::new(), text.unwrap().into()))]).unwrap();
    let network = &written.config_maps["123-network"].data.as_ref().unwrap()["flannel.yaml"];
    assert_eq!(addon::objects(network.as_bytes()).unwrap().len(), 4);
    written.default_agent_images();
    assert_eq!(objects::resolve(&written).unwrap().node_pools.len(), 1);
    written.control_planes.remove(0).spec
}

#[test]
fn machines_get_what_kubeadm_would_detect() {
    let server = |number| {
        format!(
            "@hostname Node-{number}\n@address 192.0.2.{number}/24 dynamic\n@source 192.0.2.{number}\n\
             @address 10.96.0.{number}/24 static\n@resolved yes\n@ca-directory /etc/pki/ca-trust\n@swap /swap.img\n\
             @socket /var/run/crio/crio.sock"
        )
    };
    let spec = spec("10.96.0.10", &[1, 2, 3, 4, 5].map(server));
    let first = json!({
        "name": "node-1", "address": "10.96.0.1", "ssh": {"destination": "ubuntu@host"},
        "criSocket": "unix:///var/run/crio/crio.sock", "resolvConf": "/run/systemd/resolve/resolv.conf",
        "caDirectories": ["/etc/pki/ca-trust"],
    });
    assert_eq!(json!(spec.machines[0]), first);
    assert_eq!((spec.replicas, spec.machines.len()), (3, 4));
    assert_eq!(json!(spec.kubelet)["config"], json!({"failSwapOn": false}));
    assert_eq!(
        json!(spec.network)["serviceCIDRs"],
        json!(["172.29.0.0/16"])
    );
}

#[test]
fn hostnames_that_cannot_be_names_are_replaced() {
    let hostnames = ["ubuntu", "ubuntu", "etcd", "a: [b", "yes", "worker"];
    let server = |(number, name)| format!("@hostname {name}\n@address fd00::{number}/64 static");
    let spec = spec(
        "fd00::99",
        &(1..).zip(hostnames).map(server).collect::<Vec<_>>(),
    );
    let names: Vec<&str> = spec.machines.iter().map(|one| &*one.name).collect();
    assert_eq!(
        names,
        ["123-cp-1", "123-cp-2", "123-cp-3", "123-cp-4", "yes"]
    );
}
