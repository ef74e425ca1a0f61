//! What `init` prints resolves, and has what the servers have said.

use seedbed_core::crd::ControlPlaneSpec;
use seedbed_core::machine::proxy;
use seedbed_core::workload::addon;

use super::*;
use crate::cli::{manifest, objects};
use crate::deliver::facts::Facts;
use crate::ops::manifest::Manifest;

/// The manifest and the notes for servers with these facts, all reached as `ubuntu@host`. The last one is a worker.
fn drafted(
    facts: &[String],
    change: impl FnOnce(Cluster<'_>, &mut dyn FnMut(Cluster<'_>)),
) -> Result<(Manifest, String), String> {
    let facts: Vec<Facts> = facts
        .iter()
        .map(|text| Facts::parse(text.lines()))
        .collect();
    let servers: Vec<_> = facts
        .iter()
        .map(|facts| Server {
            destination: "ubuntu@host",
            facts,
        })
        .collect();
    let (control_plane, workers) = servers.split_at(servers.len() - 1);
    let usual = Cluster {
        name: "123",
        namespace: "no",
        version: "v1.37.1".parse().unwrap(),
        virtual_ip: None,
        endpoint: Some("api.example.net"),
        recipients: &[format!("age1{}", "q".repeat(58))],
        control_plane,
        workers,
        network: None,
        plugin: &Plugin::Flannel,
        without: &[],
        proxy: None,
        mirrors: &[],
    };
    let (mut notes, mut text) = (String::new(), Err(String::new()));
    change(usual, &mut |cluster| {
        text = manifest(&cluster, |_, text| notes += text).map_err(|error| error.to_string())
    });
    let draft = text?;
    let texts = [draft.manifest].into_iter().chain(draft.proxy_secret);
    let mut written = manifest::parse(texts.map(|text| Ok((String::new(), text.into())))).unwrap();
    written.default_agent_images();
    assert_eq!(objects::resolve(&written).unwrap().node_pools.len(), 1);
    Ok((written, notes))
}

fn spec(virtual_ip: &str, facts: &[String]) -> ControlPlaneSpec {
    let (mut written, _) = drafted(facts, |usual, draft| {
        draft(Cluster {
            virtual_ip: virtual_ip.parse().ok(),
            endpoint: None,
            ..usual
        })
    })
    .unwrap();
    let (_, network) = written.addons().next().unwrap();
    assert_eq!(addon::objects(&network).unwrap().len(), 4);
    written.control_planes.remove(0).spec
}

/// As Vagrant makes them: behind a NAT, with Docker, and with two further networks.
fn behind_nat() -> [String; 4] {
    [1, 2, 3, 4].map(|number| {
        format!(
            "@hostname node-{number}\n@address 10.0.2.15/24 dynamic\n@source 10.0.2.15\n@address 172.17.0.1/16 static\n\
             @address 172.20.{number}.7/24 static\n@address 192.168.56.{number}/24 static\n@route 10.0.0.0/8\n@route 0.0.0.0/1"
        )
    })
}

#[test]
fn every_node_gets_an_address_that_the_others_can_reach() {
    let second = |network: &str| {
        let (written, notes) = drafted(&behind_nat(), |usual, draft| {
            draft(Cluster {
                network: network.parse().ok(),
                ..usual
            })
        })?;
        let spec = json!(written.control_planes[0].spec);
        assert_eq!(
            spec["network"]["podCIDRs"][0], "172.28.0.0/16",
            "there is a route to 10.0.0.0/8"
        );
        Ok::<_, String>((spec["machines"][1]["address"].clone(), notes))
    };
    let (address, notes) = second("").unwrap();
    assert!(
        address == "192.168.56.2"
            && notes.contains("for 172.20.2.7 instead, add --network 172.20.0.0/16"),
        "{address} {notes}"
    );
    assert_eq!(
        second("172.20.0.0/16"),
        Ok((json!("172.20.2.7"), String::new()))
    );
    assert!(
        second("10.0.2.0/24")
            .unwrap_err()
            .contains("it has: 10.0.2.15/24, ")
    );
}

/// Each has a public address, and `more` with its number in place of `N`.
fn rented(more: &str) -> [String; 4] {
    [1, 2, 3, 4].map(|number: u8| {
        format!("@hostname node-N\n@address 203.0.113.N/32 static\n@source 203.0.113.N\n{more}")
            .replace('N', &number.to_string())
    })
}

#[test]
fn rented_servers_use_their_private_network_and_people_the_public_one() {
    let routed = "@address 10.0.0.N/32 dynamic\n@route 10.0.0.0/16";
    let with_a_decoy = "@address 10.10.0.N/16 static\n@address 10.0.0.N/20 static";
    for private in [routed, with_a_decoy] {
        let spec = json!(spec("", &rented(private)));
        assert_eq!(
            spec["endpoint"],
            json!({"host": "203.0.113.1", "nodeLocal": {}})
        );
        let second = &spec["machines"][1];
        assert_eq!(
            [&second["address"], &second["externalAddress"]],
            ["10.0.0.2", "203.0.113.2"]
        );
    }
}

#[test]
fn the_advised_network_gives_each_server_its_other_address() {
    // A mesh VPN keeps its routes in a table of its own.
    let facts = rented("@address 100.90.N.7/32 static");
    let with = |network: Option<IpNet>| {
        drafted(&facts, |usual, draft| draft(Cluster { network, ..usual })).unwrap()
    };
    let (_, notes) = with(None);
    let advised = notes.split("--network ").nth(1).unwrap();
    let (written, _) = with(advised[..advised.find('/').unwrap() + 3].parse().ok());
    let machines = &written.control_planes[0].spec.machines;
    assert_eq!(machines[2].address, "100.90.3.7");
}

#[test]
fn flannel_needs_no_rules_but_a_private_network() {
    let notes = |more| {
        drafted(&rented(more), |usual, draft| draft(usual))
            .unwrap()
            .1
    };
    let public = notes("");
    assert!(public.contains("allowPublicAddresses") && !public.contains("ufw"));
    assert_eq!(notes("@address 10.0.0.N/24 static"), "");
}

#[test]
fn what_the_internet_can_reach_is_named_with_the_rules() {
    let plugin = &Plugin::None;
    let notes = |more| {
        let written = drafted(&rented(more), |usual, draft| {
            draft(Cluster { plugin, ..usual })
        });
        written.unwrap().1
    };
    let open = notes("@ssh-port 2222");
    for wanted in [
        "not encrypted",
        "reach etcd",
        "ufw allow 2222/tcp; for from in 203.0.113.1 203.0.113.2 203.0.113.3 203.0.113.4 10.244.0.0/16 10.96.0.0/12;",
    ] {
        assert!(open.contains(wanted), "{open}");
    }
    assert_eq!(open.matches("allow 6443").count(), 1, "{open}");
    let closed = notes("@filters yes");
    assert!(closed.contains("not encrypted") && !closed.contains("ufw"));
    let private = notes("@address 10.0.0.N/24 static\n@prefers-firewalld yes");
    assert!(private.contains("firewall-cmd") && !private.contains("etcd"));
    assert!(!notes("@address 10.0.0.N/24 static\n@filters yes").contains("warning"));
    assert_eq!(notes("@agent yes"), closed);
}

#[test]
fn a_proxy_and_mirrors_reach_servers_and_workers() {
    let mirrors = ["docker.io=https://harbor.example.net/v2/hub/"
        .parse()
        .unwrap()];
    let proxy = Some("me:a%40b@proxy:3128");
    let (written, _) = drafted(&behind_nat(), |usual, draft| {
        draft(Cluster {
            proxy,
            mirrors: &mirrors,
            ..usual
        })
    })
    .unwrap();
    let files = json!(written.control_planes[0].spec)["machineConfig"]["files"].take();
    assert_eq!(
        files,
        json!(written.node_pools[0].spec)["machineConfig"]["files"]
    );
    assert!(!files.to_string().contains("me:a"), "{files}");
    let drop_in = &written.secrets["123-http-proxy"].data.as_ref().unwrap()[SECRET_KEY];
    let variables = proxy::variables(str::from_utf8(&drop_in.0).unwrap());
    assert_eq!(variables[1], "HTTPS_PROXY=http://me:a%40b@proxy:3128");
    assert!(
        variables[2].ends_with(",172.28.0.0/16,172.29.0.0/16,192.168.56.0/24,api.example.net"),
        "{variables:?}"
    );
    assert!(
        files[1]["content"]
            .as_str()
            .unwrap()
            .ends_with("override_path = true\n")
    );
    for wrong in [
        "https://mirror",
        "docker.io=https://mirror:abc",
        "../x=https://mirror",
        "docker.io=https://a\"b",
        "docker.io=https://me:pw@mirror",
    ] {
        assert!(wrong.parse::<Mirror>().is_err(), "{wrong}");
    }
    let error = drafted(&behind_nat(), |usual, draft| {
        draft(Cluster {
            proxy: Some("http://me:s3 cret@proxy"),
            ..usual
        })
    })
    .err();
    assert!(!error.unwrap().contains("cret"));
}

#[test]
fn the_proxy_settings_of_every_server_are_taken_or_named() {
    let mut facts = behind_nat();
    facts[0] += "\n@proxy http://proxy:3128/\n@no-proxy localhost, .corp.example";
    facts[3] += "\n@no-proxy *.lab.example,10.*";
    let (written, notes) = drafted(&facts, |usual, draft| {
        draft(Cluster {
            proxy: Some("proxy:3128"),
            ..usual
        })
    })
    .unwrap();
    let file = json!(written.node_pools[0].spec)["machineConfig"]["files"][0].to_string();
    assert!(
        file.contains(".cluster.local,*.lab.example,.corp.example,172."),
        "{file}"
    );
    assert!(
        notes.contains("\"10.*\" of its no_proxy") && !notes.contains("--proxy"),
        "{notes}"
    );
    facts[0] = behind_nat()[0].clone();
    facts[2] += "\n@proxy http://me:secret@proxy:3128";
    let (_, notes) = drafted(&facts, |usual, draft| draft(usual)).unwrap();
    assert!(
        notes.contains("give it as --proxy") && !notes.contains("secret"),
        "{notes}"
    );
}

#[test]
fn another_plugin_arrives_whole_whatever_its_size() {
    for (lines, has_secrets) in [(1, false), (1, true), (30_000, false), (30_000, true)] {
        let text = format!(
            "  # Indented.\r\napiVersion: v1\nkind: Namespace\nmetadata: {{name: net}}\n{}\n",
            "#\ta long comment, as in CRDs \n".repeat(lines * 4)
        );
        let plugin = Plugin::File {
            text: text.clone(),
            has_secrets,
        };
        let (written, _) = drafted(&behind_nat(), |usual, draft| {
            draft(Cluster {
                plugin: &plugin,
                ..usual
            })
        })
        .unwrap();
        crate::ops::apply::check(&written).unwrap();
        let (_, content) = written.addons().last().unwrap();
        assert_eq!(addon::objects(&content).unwrap().len(), 1);
        assert_eq!(
            (content == text.as_bytes(), written.secrets.len()),
            (lines == 1, usize::from(has_secrets))
        );
    }
    let (written, _) = drafted(&behind_nat(), |usual, draft| {
        draft(Cluster {
            plugin: &Plugin::None,
            without: &[BuiltinName::MetricsServer],
            ..usual
        })
    })
    .unwrap();
    assert!(written.addons().next().is_none() && written.config_maps.is_empty());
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
        "name": "node-1", "address": "10.96.0.1", "externalAddress": "192.0.2.1", "ssh": {"destination": "ubuntu@host"},
        "criSocket": "unix:///var/run/crio/crio.sock", "resolvConf": preset::RESOLV_CONF,
        "caDirectories": ["/etc/pki/ca-trust"],
    });
    assert_eq!(json!(spec.machines[0]), first);
    assert_eq!((spec.replicas, spec.machines.len()), (3, 4));
    assert_eq!(
        json!(spec.kubelet)["config"],
        json!({"failSwapOn": false, "serverTLSBootstrap": true})
    );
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
