use seedbed_core::machine_config::script::Download;

use super::*;

fn host(number: u8) -> Host {
    Host {
        name: format!("m-{number}"),
        destination: String::new(),
        address: Some([10, 0, 0, number].into()),
        hostname: None,
    }
}

/// A server that runs, a blank one, and a blank worker.
fn with_probe<T>(needs: &Needs, facts: &[&str], work: impl FnOnce(&Probe<'_>) -> T) -> T {
    let (hosts, facts) = ([1, 2, 3].map(host), Facts::parse(facts.iter().copied()));
    let network = Network {
        servers: hosts[..2].to_vec(),
        workers: hosts[2..].to_vec(),
        api_ports: hosts[..2]
            .iter()
            .map(|host| (host.name.clone(), 6443))
            .collect(),
        ranges: vec!["10.244.0.0/16".to_owned()],
        images: vec!["busybox".to_owned()],
        has_etcd: true,
        uses_vxlan: true,
        ..Network::default()
    };
    let peers = hosts.iter().map(|host| Peer {
        host,
        new: (host.name != "m-1").then_some((needs, &facts)),
    });
    work(&Probe {
        network: &network,
        peers: peers.collect(),
    })
}

fn findings(said: [&[&str]; 3]) -> Vec<String> {
    let found = said.map(Reachability::parse);
    let findings = with_probe(&Needs::default(), &[], |probe| probe.judge(&found));
    findings
        .iter()
        .map(|finding| format!("{}: {finding}", finding.machine))
        .collect()
}

#[test]
fn a_refusal_only_counts_where_something_listens() {
    let said = findings([
        &[
            "@refused 10.0.0.2 2379",
            "@refused 10.0.0.2 2380",
            "@sent yes",
        ],
        &[
            "@listens 2380",
            "@listens 8472",
            "@refused 10.0.0.1 2380",
            "@heard m-1",
            "@listened yes",
        ],
        &["@sent yes"],
    ]);
    assert_eq!(said.len(), 1, "{said:?}");
    assert!(
        said[0].starts_with("m-2: [network] m-1, m-3 cannot reach it at port 2380, 8472/udp;"),
        "{said:?}"
    );
}

#[test]
fn a_listener_that_has_ended_or_a_sender_that_was_lost_proves_nothing() {
    let tried = ["@refused 10.0.0.2 2380", "@sent yes"];
    let listens = ["@listens 2380", "@listens 8472"];
    assert_eq!(findings([&tried, &listens, &tried]), [""; 0]);
    assert_eq!(
        findings([&[], &["@listens 8472", "@listened yes"], &[]]),
        [""; 0]
    );
}

#[test]
fn a_firewall_that_only_has_the_ports_open_gets_the_ranges() {
    assert_eq!(
        findings([&["@firewall ufw"], &[], &["@firewall firewalld"]]),
        [""; 0]
    );
    let said = findings([&[], &[], &["@firewall firewalld", "@closed 10.244.0.0/16"]]);
    assert!(
        said[0].contains("for from in 10.0.0.1 10.0.0.2 10.0.0.3 10.244.0.0/16; do firewall-cmd")
            && !said[0].contains("6443"),
        "{said:?}"
    );
}

#[test]
fn only_what_a_machine_lacks_is_tried_and_at_its_mirror() {
    let download = |program: &str| Download {
        program: program.to_owned(),
        url: format!("https://a/{program}.{{architecture}}"),
        sha256: BTreeMap::new(),
    };
    let needs = Needs {
        configures_containerd: true,
        downloads: vec![download("runc"), download("kubelet")],
        images: [
            "registry.k8s.io/pause:3",
            "registry.k8s.io/etcd:4",
            "quay.io/a/b:1",
            "seedbed.invalid/seedbed:1",
        ]
        .map(str::to_owned)
        .into(),
        mirrors: [("registry.k8s.io".to_owned(), "https://m/".to_owned())].into(),
        ..Needs::default()
    };
    let tasks = with_probe(
        &needs,
        &["@program runc", "@image quay.io/a/b:1"],
        |probe| probe.tasks(&probe.peers[2]),
    );
    let expected = "tcp 10.0.0.1 6443\ntcp 10.0.0.2 6443\nudp 10.0.0.2 8472 m-3\nrange 10.244.0.0/16\ndownload https://a/kubelet.amd64\n\
                    registry docker.io https://registry-1.docker.io library/busybox/manifests/latest \n\
                    registry registry.k8s.io https://registry.k8s.io etcd/manifests/4 https://m\n\
                    registry registry.k8s.io https://registry.k8s.io pause/manifests/3 https://m\n";
    assert_eq!(tasks, expected);
    let pinned = manifest_of("localhost:5000/a/b:1@sha256:ff");
    assert_eq!(pinned, ("localhost:5000", "a/b/manifests/sha256:ff".into()));
}

#[test]
fn a_missing_image_is_named_as_the_manifest_names_it() {
    let missing = ["@missing https://ghcr.io/v2/flannel-io/flannel/manifests/v0.99.0"];
    let said = findings([&[], &missing, &[]]);
    let expected =
        "m-2: [images] the image ghcr.io/flannel-io/flannel:v0.99.0 does not exist; correct";
    assert!(said[0].starts_with(expected), "{said:?}");
}

#[test]
fn flannel_gets_no_public_address_unasked_unless_it_runs_on_one_already() {
    let needs = Needs::default();
    let facts = Facts::parse(["@address 203.0.113.2/32 static"]);
    let at = |address: [u8; 4]| Host {
        address: Some(address.into()),
        ..host(address[3])
    };
    let are_warnings = |running: [u8; 4], new: [u8; 4], is_allowed: bool| {
        let hosts = [at(running), at(new)];
        let network = Network {
            pod_network: crate::deliver::firewall::PodNetwork::Filtered,
            refuses_public_addresses: !is_allowed,
            ..Network::default()
        };
        let peers = hosts.iter().zip([None, Some((&needs, &facts))]);
        let probe = Probe {
            network: &network,
            peers: peers.map(|(host, new)| Peer { host, new }).collect(),
        };
        let findings = probe.judge(&[[""; 0]; 2].map(Reachability::parse));
        Vec::from_iter(findings.iter().map(|finding| finding.is_warning))
    };
    let public = [203, 0, 113, 2];
    assert_eq!(are_warnings([10, 0, 0, 1], public, false), [false]);
    assert_eq!(are_warnings([203, 0, 113, 1], public, false), [true]);
    assert!(are_warnings([10, 0, 0, 1], public, true).is_empty());
    assert!(are_warnings([10, 0, 0, 1], [10, 0, 0, 2], false).is_empty());
}
