//! Each check fails for its own fact, names a fix, and passes otherwise.

use seedbed_core::machine_config::script::{Identity, Needs};

use super::*;
use crate::deliver::{Host, Network, NodeState};

const SERVER: &str = "@hostname cp-1\n@architecture x86_64\n@machine-id one\n@memory 4000000\n@disk 9000000 20000000 /\n@glibc 2.99\n\
                      @systemd yes\n@address 10.0.0.11/24 static\n@own 10.0.0.11\n@program ip\n@program curl\n@program tar\n\
                      @program gzip\n@nameserver 10.0.0.1\n@port 0016";

fn target() -> Target {
    Target {
        host: Host {
            name: "cp-1".to_owned(),
            destination: "ubuntu@one".to_owned(),
            address: "10.0.0.11".parse().ok(),
            hostname: Some("CP-1".to_owned()),
        },
        joined: None,
        offered: None,
        node: NodeState::Fine,
        network: Network {
            uses_vxlan: true,
            ..Network::default()
        }
        .into(),
        script: String::new().into(),
        needs: Needs {
            identity: Identity {
                path: "/ca.crt".to_owned(),
                sha256: "ours".to_owned(),
            },
            ports: vec![6443],
            serves: true,
            installs: true,
            configures_containerd: true,
            version: "v1.37.1".parse().ok(),
            virtual_ip: "10.0.0.10".parse().ok(),
            ..Needs::default()
        },
    }
}

/// The facts of a good server, without the lines that begin with `without`, and with those of `with`.
fn facts(without: &str, with: &str) -> Facts {
    let kept = SERVER
        .lines()
        .filter(|line| without.is_empty() || !line.starts_with(without));
    Facts::parse(kept.chain(with.lines()))
}

fn found(target: &Target, facts: &Facts) -> Vec<(Option<Check>, bool)> {
    let findings = check(&[(target, facts)], None, false);
    assert!(
        findings.iter().all(|one| one.text.contains("; ")),
        "{findings:?}"
    );
    findings
        .iter()
        .map(|one| (one.check, one.is_warning))
        .collect()
}

#[test]
fn each_fact_fails_its_own_check() {
    assert_eq!(found(&target(), &facts("", "")), []);
    for (without, with, check) in [
        ("@systemd", "", Check::Systemd),
        ("@own", "@own 10.0.0.12", Check::Address),
        ("@hostname", "@hostname other", Check::Hostname),
        ("", "@swap /swap.img", Check::Swap),
        ("", "@cgroup-v1 yes", Check::Cgroups),
        ("", "@missing-module br_netfilter", Check::Modules),
        ("@memory", "@memory 900000", Check::Memory),
        ("", "@missing-module vxlan", Check::Modules),
        ("", "@missing-controller memory", Check::Cgroups),
        ("@disk", "@disk 1000 2000 /", Check::Disk),
        ("", "@disk 3000000 20000000 /var/lib/kubelet", Check::Disk),
        ("", "@port 192B", Check::Ports),
        ("", "@containerd-root /data/containerd", Check::Leftovers),
        ("", "@other-kubernetes k3s", Check::Leftovers),
        ("", "@read-only-usr yes", Check::Programs),
        ("@program curl", "", Check::Programs),
        ("", "@containerd 1.6.20~ds1", Check::Containerd),
        ("", "@kubelet v1.35.0", Check::Kubelet),
        ("", "@nameserver 127.0.0.53", Check::ResolvConf),
        ("", "@virtual-ip-answers yes", Check::VirtualIp),
        ("@address", "@address 10.0.0.11/32 static", Check::VirtualIp),
    ] {
        assert_eq!(
            found(&target(), &facts(without, with)),
            [(Some(check), false)],
            "{with}"
        );
    }
    let mut late = facts("", "");
    late.skew = -31;
    assert_eq!(found(&target(), &late), [(Some(Check::Clock), false)]);
    let leased = facts(
        "@address",
        "@address 10.0.0.11/24 dynamic\n@cni /etc/cni/net.d/10-calico.conflist",
    );
    let warnings = [Check::Leftovers, Check::Address].map(|check| (Some(check), true));
    assert_eq!(found(&target(), &leased), warnings);
    for (with, check) in [
        ("@kubelet-certificate yes", Check::Leftovers),
        ("@cilium yes", Check::Leftovers),
        ("@missing-packet-filter yes", Check::Programs),
        ("@confines-curl yes", Check::Programs),
    ] {
        assert_eq!(found(&target(), &facts("", with)), [(Some(check), true)]);
    }
}

#[test]
fn etcd_and_the_download_of_kubelets_need_curl_and_the_installation_takes_wget() {
    let with_wget = facts("@program curl", "@program wget");
    assert_eq!(found(&target(), &with_wget), []);
    let (mut founder, mut worker) = (target(), target());
    founder.needs.ports.push(2380);
    worker.needs.downloads_kubelets = true;
    for target in [founder, worker] {
        assert_eq!(found(&target, &with_wget), [(Some(Check::Programs), false)]);
    }
}

#[test]
fn other_thresholds_and_other_network_plugins_need_less() {
    let mut target = target();
    target.needs.sets_eviction = true;
    target.network = Network::default().into();
    let facts = facts("@disk", "@disk 3000000 20000000 /\n@missing-module vxlan");
    assert_eq!(found(&target, &facts), [(Some(Check::Modules), true)]);
}

#[test]
fn what_commands_may_put_right_only_warns() {
    let mut target = target();
    target.needs.has_commands = true;
    assert_eq!(
        found(&target, &facts("", "@swap /swap.img")),
        [(Some(Check::Swap), true)]
    );
}

#[test]
fn two_destinations_of_one_machine_are_refused() {
    let (target, facts) = (target(), facts("", ""));
    let findings = check(&[(&target, &facts); 2], None, false);
    assert_eq!(
        findings.iter().map(|one| one.check).collect::<Vec<_>>(),
        [Some(Check::MachineId)]
    );
}

#[test]
fn a_machine_in_use_is_left_alone_or_refused_for_good() {
    let (passes, refused) = (&[][..], &[(None, false)][..]);
    for (with, at, findings) in [
        ("@identity ours\n@port 192B\n@swap a", Stage::Done, passes),
        (
            "@identity ours\n@progress preparing",
            Stage::UnderWay,
            passes,
        ),
        (
            "@identity ours\n@progress begun\n@delivering yes",
            Stage::UnderWay,
            passes,
        ),
        ("@identity ours\n@progress begun", Stage::Failed, refused),
        (
            "@identity theirs\n@progress done",
            Stage::OtherCluster,
            refused,
        ),
        (
            "@kubernetes /etc/kubernetes/kubelet.conf",
            Stage::OtherCluster,
            refused,
        ),
    ] {
        assert_eq!(stage(&target(), &facts("", with)), at, "{with}");
        assert_eq!(found(&target(), &facts("", with)), findings, "{with}");
    }
    let mut reinstalled = target();
    reinstalled.joined = Some("prod".to_owned());
    assert_eq!(found(&reinstalled, &facts("", "")), refused);
}

#[test]
fn only_the_binary_of_the_cluster_makes_its_image() {
    let program = Program::read(None).unwrap();
    let mut target = target();
    let own = facts(
        "@architecture",
        &format!("@architecture {}", program.architecture),
    );
    let texts = |target: &Target, facts: &Facts| -> String {
        let findings = check(&[(target, facts)], Some(&program), false);
        findings.iter().map(ToString::to_string).collect()
    };
    target.needs.agent_image = Some(program.image.clone());
    assert_eq!(texts(&target, &own), "");
    assert!(
        texts(&target, &facts("@architecture", "@architecture s390x"))
            .contains("give --binary for that")
    );
    target.needs.agent_image = Some(format!("{}0", program.image));
    assert!(texts(&target, &own).starts_with("needs image"));
}
