//! User data contains every file byte for byte, and is the same every time.

use crate::user_data::Command;
use crate::{contents, manifests_golden as golden, user_data};
use proptest::prelude::*;
use seedbed::domain::{InitialCluster, InitialClusterState, Member, UserFile};
use seedbed::machine::{FileContent, Folder, NodeFile};
use seedbed::machine_config::{
    Additions, Contents, MachineConfigError, PLAIN_LIMIT_BYTES, PathFault, machine_contents,
};
use seedbed::pki::issue::issue_control_plane;
use serde_json::json;

const LARGE: usize = 786_432;

fn of(files: Vec<NodeFile>) -> Contents {
    Contents::new(files, Additions::default()).expect("contents")
}

fn user(path: &str) -> UserFile {
    UserFile {
        path: path.to_owned(),
        mode: 0o644,
        owner: "root:root".to_owned(),
        content: b"mine\n".to_vec().into(),
    }
}

fn assert_round_trip(files: &[NodeFile], user_data: &[u8]) {
    let mut read = user_data::parse(user_data).write_files;
    read.sort_by(|a, b| a.path.cmp(&b.path));
    assert_eq!(read.len(), files.len());
    for (entry, file) in read.iter().zip(files) {
        assert_eq!(entry.path, file.path);
        // cloud-init would ignore a mode of 0.
        let mode = if file.mode == 0 { 0o400 } else { file.mode };
        assert_eq!(entry.mode(), mode, "{}", file.path);
        assert_eq!(entry.owner, file.owner, "{}", file.path);
        assert_eq!(entry.defer, file.owner != "root:root", "{}", file.path);
        assert_eq!(entry.bytes(), *file.content, "{}", file.path);
    }
}

#[test]
fn every_trap_comes_out_unchanged_plain_and_compressed() {
    let contents = of(contents::traps());
    let config = |budget| contents.assemble(budget).expect("fits");
    let plain = config(LARGE).user_data;
    let compressed = config(plain.len() - 1).user_data;
    assert!(compressed.starts_with(b"MIME-Version: 1.0\n"));
    assert!(compressed.len() < plain.len());
    assert_round_trip(&contents.machine.files, &plain);
    assert_round_trip(&contents.machine.files, &compressed);
    assert_eq!(user_data::document(&compressed).as_bytes(), &plain[..]);
}

#[test]
fn a_header_of_mail_near_the_start_is_stored_compressed() {
    // cloud-init would parse such a document as a MIME message, and find no part in it.
    for content in ["# Mime-Version: 1.0\n", "x\n"] {
        let contents = of(vec![contents::file("a", content.as_bytes())]);
        let config = contents.assemble(LARGE).expect("fits");
        let text = String::from_utf8(config.user_data.to_vec()).expect("text");
        assert_eq!(text.starts_with("MIME"), content.contains("Mime"), "{text}");
        assert_round_trip(&contents.machine.files, text.as_bytes());
    }
}

#[test]
fn large_documents_are_stored_compressed_whatever_the_budget() {
    let contents = of(vec![contents::file(
        "large",
        &b"text\n".repeat(PLAIN_LIMIT_BYTES),
    )]);
    let config = contents.assemble(LARGE).expect("fits");
    assert!(config.user_data.len() < PLAIN_LIMIT_BYTES);
    assert_round_trip(&contents.machine.files, &config.user_data);
}

/// Many clouds allow no more user data. An agent takes about 1,400 bytes of it.
#[test]
fn a_machine_with_an_agent_fits_into_16_kib() {
    let object = golden::three_machines(json!({
        "agent": {
            "enabled": true,
            "image": format!("registry.example.net/seedbed@sha256:{}", "0123456789abcdef".repeat(4)),
        },
        "machineConfig": {"sizeBudgetBytes": 16_384},
    }));
    let control_plane = golden::resolved(object);
    let (cluster, machines) =
        issue_control_plane(&control_plane, jiff::Timestamp::UNIX_EPOCH).expect("certificates");
    let founding = InitialCluster {
        token: "prod-0123456789abcdef0123456789abcdef".to_owned(),
        members: control_plane.machines.iter().map(Member::founder).collect(),
        state: InitialClusterState::New,
    };
    for machine in &control_plane.machines {
        let leaves = &machines[&machine.name];
        let contents = machine_contents(&control_plane, machine, &founding, &cluster, leaves);
        let config = contents.expect("contents").assemble(16_384);
        let config = config.unwrap_or_else(|error| panic!("{error}"));
        // If the disk was kept, notes of an earlier agent would make all new files look edited.
        let run = user_data::parse(&config.user_data).runcmd;
        let forget = ["rm", "-rf", "/var/lib/seedbed/agent"].map(str::to_owned);
        assert!(run.contains(&Command::Program(forget.to_vec())), "{run:?}");
    }
}

/// The first machine of a control plane with this spec.
fn first_machine(spec: serde_json::Value) -> Contents {
    let control_plane = golden::resolved(golden::three_machines(spec));
    let (cluster, machines) =
        issue_control_plane(&control_plane, jiff::Timestamp::UNIX_EPOCH).expect("certificates");
    let founding = InitialCluster {
        token: "prod-0123456789abcdef0123456789abcdef".to_owned(),
        members: control_plane.machines.iter().map(Member::founder).collect(),
        state: InitialClusterState::New,
    };
    let machine = &control_plane.machines[0];
    let leaves = &machines[&machine.name];
    machine_contents(&control_plane, machine, &founding, &cluster, leaves).expect("contents")
}

/// The drop-in for the kubelet that the first boot writes.
fn boot_drop_in(user_data: &[u8]) -> Option<String> {
    let mut run = user_data::parse(user_data).runcmd.into_iter();
    run.find_map(|command| match command {
        Command::Program(words) if words.last()?.ends_with("/10-seedbed-first-boot.conf") => {
            Some(words[words.len() - 2].clone())
        }
        _ => None,
    })
}

#[test]
fn a_kubelet_waits_for_the_disk_of_etcd_and_reports_the_address_in_its_certificate() {
    let cloud = json!({"extraArgs": [{"name": "cloud-provider", "value": "external"}]});
    for (spec, has_node_ip) in [
        (json!({"profile": "Standard"}), false),
        (json!({"profile": "Hardened"}), true),
        (json!({"profile": "Hardened", "kubelet": cloud}), false),
    ] {
        let contents = first_machine(spec);
        let text = boot_drop_in(&contents.assemble(LARGE).unwrap().user_data).unwrap();
        let after = "[Unit]\nAfter=var.mount var-lib.mount var-lib-etcd.mount\n";
        assert!(text.starts_with(after), "{text}");
        assert_eq!(text.contains(" --node-ip=198.18.0.11\""), has_node_ip);
        assert!(text.contains(" --hostname-override=cp-1"), "{text}");
        // Otherwise machines that booted without the drop-in would be outdated.
        for file in &contents.machine.files {
            let content = String::from_utf8_lossy(&file.content);
            assert!(!content.contains("node-ip") && !content.contains("etcd.mount"));
        }
    }
}

#[test]
fn a_budget_without_room_for_the_drop_in_is_still_enough() {
    let contents = first_machine(json!({"profile": "Hardened"}));
    let Err(MachineConfigError::TooLarge { size, .. }) = contents.assemble(4096) else {
        panic!("it fits");
    };
    let [tight, roomy] = [size, size + 512].map(|budget| contents.assemble(budget).unwrap());
    assert_eq!(boot_drop_in(&tight.user_data), None);
    assert!(boot_drop_in(&roomy.user_data).is_some());
    assert_eq!(tight.revision, roomy.revision);
}

#[test]
fn what_does_not_fit_is_compressed_more() {
    let words = (0..6000_u32).map(|n| format!("word {}\n", n.wrapping_mul(2_654_435_761) >> 22));
    let contents = of(vec![contents::file(
        "words",
        words.collect::<String>().as_bytes(),
    )]);
    let quickly = contents.assemble(LARGE).expect("fits").user_data;
    let tightly = contents.assemble(quickly.len() - 1).expect("fits");
    assert!(tightly.user_data.len() < quickly.len());
    assert_round_trip(&contents.machine.files, &quickly);
    assert_round_trip(&contents.machine.files, &tightly.user_data);
}

#[test]
fn over_budget_names_the_largest_files_and_gives_nothing() {
    let noise = |seed: u8, length: usize| -> Vec<u8> {
        let step = |state: &mut u32| {
            *state = state.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
            Some((*state >> 24) as u8)
        };
        std::iter::successors(Some(u32::from(seed)), |_| None)
            .flat_map(|mut state| std::iter::from_fn(move || step(&mut state)).take(length))
            .collect()
    };
    let files = (1..=7u8)
        .map(|i| contents::file(&format!("f{i}"), &noise(i, 1000 * usize::from(i))))
        .collect();
    let contents = of(files);
    let Err(error) = contents.assemble(12_288) else {
        panic!("28 kB of noise cannot fit");
    };
    let MachineConfigError::TooLarge {
        size,
        budget,
        largest,
    } = &error
    else {
        panic!("{error}");
    };
    assert!(*size > 28_000 && *budget == 12_288, "{error}");
    let names: Vec<_> = largest.iter().map(|file| file.path.as_str()).collect();
    let expected = ["f7", "f6", "f5", "f4", "f3"].map(|name| format!("/etc/example/{name}"));
    assert_eq!(names, expected);
    assert!(
        largest.iter().all(|file| file.compressed_bytes >= 3000),
        "{error}"
    );
    let text = error.to_string();
    assert!(
        text.contains("/etc/example/f7 (70") && text.contains("sizeBudgetBytes"),
        "{text}"
    );
}

#[test]
fn users_may_not_write_what_belongs_to_others() {
    let rendered = || vec![contents::file("rendered/file", b"x")];
    let fault = |paths: &[&str]| {
        let files: Vec<_> = paths.iter().map(|path| user(path)).collect();
        let additions = Additions {
            files: &files,
            reserved_directories: vec!["/var/lib/etcd".to_owned()],
            ..Additions::default()
        };
        match Contents::new(rendered(), additions) {
            Ok(_) => None,
            Err(MachineConfigError::Path { fault, .. }) => Some(fault),
            Err(other) => panic!("{other}"),
        }
    };
    assert_eq!(
        fault(&["/etc/example/mine", "/etc/example/rendered2"]),
        None
    );
    assert_eq!(
        fault(&["/etc/example/rendered/file"]),
        Some(PathFault::Rendered)
    );
    assert_eq!(fault(&["/a", "/a"]), Some(PathFault::Repeated));
    let etcd = || Some(PathFault::Reserved("/var/lib/etcd".into()));
    assert_eq!(fault(&["/var/lib/etcd"]), etcd());
    assert_eq!(fault(&["/var/lib/etcd/member/x"]), etcd());
    assert_eq!(fault(&["/var/lib/etcd-backup/x"]), None);
    let marker = "/run/cluster-api/bootstrap-success.complete";
    assert_eq!(fault(&[marker]), Some(PathFault::Reserved(marker.into())));
    for own in [
        "/etc/seedbed/first-boot",
        "/etc/systemd/system/seedbed-first-boot.service",
    ] {
        assert_eq!(fault(&[own]), Some(PathFault::Reserved(own.into())));
    }
    let folder = |below: &str| Some(PathFault::Folder(below.into()));
    assert_eq!(
        fault(&["/etc/example/rendered"]),
        folder("/etc/example/rendered/file")
    );
    assert_eq!(fault(&["/a", "/a-b", "/a/b"]), folder("/a/b"));
    assert_eq!(fault(&["/"]), folder("/etc/example/rendered/file"));
}

/// kube-vip would wait for its kubeconfig forever, and no machine would have the cluster's address.
#[test]
fn a_static_pod_reads_no_kubeconfig_that_its_machine_lacks() {
    let fault = |host_path: &str, has: &str| {
        let pod = format!(
            "spec:\n  containers: [{{volumeMounts: [{{mountPath: /etc/kubernetes/admin.conf}}]}}]\n  \
             volumes:\n  - hostPath: {{path: {host_path}}}\n"
        );
        let files = [UserFile {
            content: pod.into_bytes().into(),
            ..user("/etc/kubernetes/manifests/kube-vip.yaml")
        }];
        let additions = Additions {
            files: &files,
            ..Additions::default()
        };
        let rendered = vec![NodeFile::new(has, 0o600, "")];
        let error = Contents::new(rendered, additions).err()?;
        Some(error.to_string())
    };
    let (admin, own) = (
        "/etc/kubernetes/admin.conf",
        "/etc/kubernetes/kube-vip.conf",
    );
    assert_eq!(fault(admin, admin), None);
    assert_eq!(fault(own, "/etc/a"), None);
    for (path, has) in [
        (admin, "/etc/a"),
        ("/etc/kubernetes/super-admin.conf", admin),
    ] {
        let said = fault(path, has).unwrap();
        let wanted = format!("reads {path}, which not every machine has; give it a kubeconfig");
        assert!(said.contains(&wanted), "{said}");
    }
}

#[test]
fn the_revision_sees_what_the_machine_should_be_and_nothing_else() {
    let base = || vec![contents::file("a", b"1"), contents::file("b", b"2")];
    let revision = |files: Vec<NodeFile>, pre: &[&str], post: &[&str]| {
        contents::with_commands(files, pre, post).machine.revision
    };
    let known = revision(base(), &[], &[]);
    assert_eq!(known.len(), 16);
    let mut reversed = base();
    reversed.reverse();
    assert_eq!(revision(reversed, &[], &[]), known, "order of rendering");
    // If this value changes, every running machine looks outdated: add a changelog entry.
    assert_eq!(known, "b7914620d89c445b");
    let with = |change: fn(&mut NodeFile)| {
        let mut files = base();
        change(&mut files[0]);
        revision(files, &[], &[])
    };
    let mut all = vec![
        known,
        with(|file| file.content = FileContent::new("3")),
        with(|file| file.mode = 0o644),
        with(|file| file.owner = "root:adm".into()),
        with(|file| file.path = "/etc/example/c".into()),
        revision(base(), &["x"], &[]),
        revision(base(), &[], &["x"]),
        revision(base(), &["x", "y"], &[]),
        revision(base(), &["xy"], &[]),
        revision(base(), &["x"], &["y"]),
        revision(base()[..1].to_vec(), &[], &[]),
    ];
    let count = all.len();
    all.sort();
    all.dedup();
    assert_eq!(all.len(), count);
}

#[test]
fn the_kubelet_is_held_before_files_and_started_after_them() {
    let pre = ["modprobe br_netfilter".to_owned()];
    let post = ["echo 'done'\n# two lines".to_owned()];
    let additions = Additions {
        pre_commands: &pre,
        post_commands: &post,
        folders: ["/etc/kubernetes/manifests", "/var/lib/etcd"]
            .map(Folder::private)
            .to_vec(),
        ..Additions::default()
    };
    let rendered = vec![NodeFile::new("/etc/containerd/config.toml", 0o644, "x")];
    let contents = Contents::new(rendered, additions).expect("contents");
    let config = contents.assemble(LARGE).expect("fits");
    let read = user_data::parse(&config.user_data);
    let Command::Program(hold) = &read.bootcmd[0] else {
        panic!("{:?}", read.bootcmd);
    };
    assert_eq!(
        hold[..3],
        ["cloud-init-per", "instance", "seedbed-hold-kubelet"]
    );
    let position = |wanted: &[&str]| {
        let is = |command: &Command| match command {
            Command::Program(words) => words == wanted,
            Command::Line(line) => [line.as_str()] == wanted,
        };
        let found = read.runcmd.iter().position(is);
        found.unwrap_or_else(|| panic!("{wanted:?} in {:#?}", read.runcmd))
    };
    let order = [
        position(&["set -e"]),
        position(&["/bin/sh", "-c", pre[0].as_str()]),
        position(&[
            "install",
            "-d",
            "-m",
            "0700",
            "/etc/kubernetes/manifests",
            "/var/lib/etcd",
        ]),
        position(&["systemctl", "daemon-reload"]),
        position(&["systemctl", "restart", "containerd"]),
        // RPM packages leave it disabled.
        position(&["systemctl", "enable", "containerd"]),
        position(&["systemctl", "enable", "kubelet"]),
        position(&["systemctl", "restart", "kubelet"]),
        position(&["/bin/sh", "-c", post[0].as_str()]),
        position(&["echo success > /run/cluster-api/bootstrap-success.complete"]),
    ];
    assert!(order.is_sorted(), "{order:?}");
    assert_eq!(order[0], 0);
    assert_eq!(order[9], read.runcmd.len() - 1);
}

#[test]
fn hashes_are_those_of_the_contents() {
    let additions = Additions {
        revision: Some("r".to_owned()),
        ..Additions::default()
    };
    let contents = Contents::new(vec![contents::file("empty", b"")], additions).expect("contents");
    let config = contents.assemble(LARGE).expect("fits");
    let empty = "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855";
    assert_eq!(config.files["/etc/example/empty"], empty);
    assert_eq!(
        (config.revision.as_str(), config.format),
        ("r", "cloud-config")
    );
}

/// Up to eight files with different names.
fn any_files() -> impl Strategy<Value = Vec<NodeFile>> {
    let modes = prop::sample::select(vec![0o600, 0o644, 0o755, 0o400, 0o4755, 0o000]);
    let owners = prop::sample::select(vec!["root:root", "etcd:etcd", "no:yes"]);
    prop::collection::btree_map(
        contents::any_segment(),
        (contents::any_content(), modes, owners),
        0..8,
    )
    .prop_map(|files| {
        let one = |(name, (content, mode, owner)): (String, (Vec<u8>, u32, &str))| NodeFile {
            mode,
            owner: owner.to_owned(),
            ..contents::file(&name, &content)
        };
        files.into_iter().map(one).collect()
    })
}

proptest! {
    #[test]
    fn any_files_round_trip(files in any_files(), tight in any::<bool>()) {
        let contents = of(files);
        let config = contents.assemble(LARGE).expect("fits");
        assert_round_trip(&contents.machine.files, &config.user_data);
        if tight && let Ok(small) = contents.assemble(config.user_data.len() - 1) {
            prop_assert!(small.user_data.len() < config.user_data.len());
            assert_round_trip(&contents.machine.files, &small.user_data);
        }
        let again = contents.assemble(LARGE).expect("fits");
        prop_assert_eq!(&config.user_data, &again.user_data);
    }

    #[test]
    fn any_command_round_trips(command in "[^\\x00]{0,60}") {
        let contents = contents::with_commands(vec![], &[&command], &[]);
        let config = contents.assemble(LARGE).expect("fits");
        let wanted = Command::Program(vec!["/bin/sh".into(), "-c".into(), command]);
        prop_assert!(user_data::parse(&config.user_data).runcmd.contains(&wanted));
    }
}
