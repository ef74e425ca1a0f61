//! The real cloud-init accepts every machine config, writes the same bytes and runs the commands
//! as promised. Needs the Debian package cloud-init; without it these tests fail and say so.

use std::path::Path;
use std::process::Command;

use crate::first_boot::{Boot, STARTED};
use crate::{cloud_init, contents, first_boot, minimal};
use proptest::strategy::{Strategy, ValueTree};
use proptest::test_runner::TestRunner;
use seedbed::domain::{InitialCluster, InitialClusterState, Member};
use seedbed::machine::NodeFile;
use seedbed::machine_config::{MachineConfig, etcd_machine_contents};
use seedbed::pki::{Ca, KeyPair, Leaf};
use seedbed::resolve::etcd_cluster;
use seedbed::resolve::fields::ReferencedData;
use serde_json::json;

const LARGE: usize = 786_432;

fn config(files: Vec<NodeFile>, budget: usize, pre: &[&str], post: &[&str]) -> MachineConfig {
    let contents = contents::with_commands(files, pre, post);
    contents.assemble(budget).expect("fits")
}

/// Checks that cloud-init reads and writes exactly these files.
fn assert_understood(files: &[NodeFile], user_data: &[u8]) {
    let folder = tempfile::tempdir().expect("folder");
    let mut read = cloud_init::read(user_data, folder.path());
    cloud_init::assert_schema(&read.document);
    let mut wanted = files.to_vec();
    wanted.sort_by(|a, b| a.path.cmp(&b.path));
    read.files.sort_by(|a, b| a.path.cmp(&b.path));
    assert_eq!(read.files.len(), wanted.len());
    for (entry, file) in read.files.iter().zip(&wanted) {
        assert_eq!(entry.path, file.path);
        assert_eq!(entry.owner, file.owner, "{}", file.path);
        assert_eq!(entry.permissions, format!("{:04o}", file.mode));
        let (mode, bytes) = cloud_init::written(folder.path(), &file.path);
        assert_eq!(mode, file.mode, "{}", file.path);
        assert_eq!(bytes, *file.content, "{}", file.path);
    }
}

#[test]
fn cloud_init_takes_the_user_data_of_every_example() {
    let files = |folder: &Path| {
        folder
            .read_dir()
            .unwrap()
            .map(|entry| entry.unwrap().path())
    };
    let mut checked = 0;
    for example in files(&testbed::checkout().join("examples")) {
        let text = std::fs::read_to_string(&example).unwrap_or_default();
        if !text.contains("kind: ControlPlane") || example.extension().unwrap() != "yaml" {
            continue;
        }
        let folder = tempfile::tempdir().unwrap();
        let (example, output) = (
            folder.path().join("example.yaml"),
            folder.path().join("rendered"),
        );
        let mut objects: Vec<serde_json::Value> = serde_saphyr::from_multiple(&text).unwrap();
        for object in objects
            .iter_mut()
            .filter(|object| object.get("spec").is_some())
        {
            object["spec"]["machineConfig"]["format"] = "CloudConfig".into();
        }
        let objects = objects.iter().map(|object| format!("---\n{object}\n"));
        std::fs::write(&example, String::from_iter(objects)).unwrap();
        let mut render = Command::new(env!("CARGO_BIN_EXE_seedbed"));
        render
            .args(["render", "-f"])
            .arg(&example)
            .arg("-o")
            .arg(&output);
        testbed::progress::output(&mut render).unwrap();
        for file in
            files(&output).filter(|file| file.extension().is_some_and(|it| it == "user-data"))
        {
            let scratch = tempfile::tempdir().unwrap();
            let read = cloud_init::read(&std::fs::read(file).unwrap(), scratch.path());
            cloud_init::assert_schema(&read.document);
            checked += 1;
        }
    }
    assert!(checked >= 3, "{checked}");
}

#[test]
fn traps_arrive_unchanged_plain_and_compressed() {
    // Only the trap that begins like a MIME message has to be compressed.
    let mut files = contents::traps();
    let pre = ["echo 'it''s' \"é\" \\ $HOME", "true # 中文"];
    let all = config(files.clone(), LARGE, &pre, &pre);
    assert_understood(&files, &all.user_data);
    files.retain(|file| !file.content.starts_with(b"MIME"));
    let plain = config(files.clone(), LARGE, &pre, &pre).user_data;
    assert!(plain.starts_with(b"#cloud-config\n"));
    assert_understood(&files, &plain);
    let compressed = config(files.clone(), plain.len() - 1, &pre, &pre).user_data;
    assert!(compressed.starts_with(b"MIME-Version"));
    assert_understood(&files, &compressed);
}

#[test]
fn any_files_arrive_unchanged() {
    // One document of many files, because starting cloud-init takes most of a second.
    let mut runner = TestRunner::deterministic();
    let mut draw = |number: usize| {
        let content = contents::any_content()
            .new_tree(&mut runner)
            .expect("content")
            .current();
        let name = contents::any_segment()
            .new_tree(&mut runner)
            .expect("name")
            .current();
        contents::file(&format!("{number}/{name}"), &content)
    };
    let files: Vec<_> = (0..400).map(&mut draw).collect();
    let plain_limit = seedbed::machine_config::PLAIN_LIMIT_BYTES;
    let (few, many) = (files[..60].to_vec(), files);
    let plain = config(few.clone(), LARGE, &[], &[]).user_data;
    assert!(plain.len() < plain_limit && plain.starts_with(b"#cloud-config"));
    assert_understood(&few, &plain);
    let compressed = config(many.clone(), LARGE, &[], &[]).user_data;
    assert!(compressed.starts_with(b"MIME-Version"));
    assert_understood(&many, &compressed);
}

/// A machine of an EtcdCluster that has files, commands and a prepared operating system.
#[test]
fn the_config_of_an_etcd_machine_is_understood() {
    let object = minimal::etcd_cluster(json!({"spec": {"machineConfig": {
        "osPreparation": true,
        "files": [{"path": "/etc/motd", "content": "etcd\n"}],
        "preCommands": ["true"],
        "postCommands": ["true"],
    }}}));
    let cluster = etcd_cluster::resolve(&object, &ReferencedData::default()).expect("resolves");
    let machine = &cluster.machines[0];
    let pair = || KeyPair {
        certificate_pem: "a certificate\n".to_owned(),
        key_pem: "a key\n".to_owned().into(),
    };
    let leaves = Leaf::ALL.map(|leaf| (leaf, pair())).into();
    let cas = [(Ca::Etcd, pair().into())].into();
    let mut founding = InitialCluster {
        token: "state-3f1b2c".to_owned(),
        members: vec![Member::founder(machine)],
        state: InitialClusterState::New,
    };
    let revision = |founding: &InitialCluster| {
        let contents = etcd_machine_contents(&cluster, machine, founding, &cas, &leaves);
        let contents = contents.expect("contents");
        let config = contents.assemble(cluster.size_budget_bytes);
        let config = config.expect("a machine config");
        assert_understood(&contents.machine.files, &config.user_data);
        let text = String::from_utf8(config.user_data.to_vec()).expect("text");
        let kinds = ["new", "existing", "started"];
        let kind = kinds
            .into_iter()
            .find(|kind| text.contains(&format!("kind={kind} peer=")));
        (config.revision, kind)
    };
    let (new, kind) = revision(&founding);
    assert_eq!(kind, Some("new"));
    // Whether a member has started (I9) is no part of the revision.
    founding.members[0].started = true;
    founding.state = InitialClusterState::Existing;
    assert_eq!(revision(&founding), (new.clone(), Some("started")));
    founding.members[0].started = false;
    assert_eq!(revision(&founding), (new, Some("existing")));
}

/// Runs `runcmd` as cloud-init writes it, with a systemctl that only records its calls. `files_written` says whether cloud-init
/// has written the machine's file.
fn boot(pre: &[&str], post: &[&str], files_written: bool, enable_fails: bool) -> Boot {
    let folder = tempfile::tempdir().expect("folder");
    let root = folder.path().join("root/etc/example/file");
    let file = NodeFile::new(root.to_str().expect("utf-8"), 0o644, "x");
    if files_written {
        std::fs::create_dir_all(root.parent().expect("parent")).expect("folder");
        std::fs::write(&root, "x").expect("file");
    }
    let config = config(vec![file], LARGE, pre, post);
    let read = cloud_init::read(&config.user_data, folder.path());
    first_boot::run(folder.path(), &read.runcmd, enable_fails)
}

#[test]
fn commands_run_in_order_each_in_a_shell_of_its_own() {
    let pre = [
        "echo one >> $TRACE; cd /nowhere || exit 0",
        "set -e\necho two >> $TRACE",
    ];
    let boot = boot(
        &pre,
        &["echo three >> $TRACE", "false || true"],
        true,
        false,
    );
    assert!(boot.success && boot.marker, "{}", boot.output);
    let wanted: Vec<_> = ["one", "two"]
        .into_iter()
        .chain(STARTED)
        .chain(["three"])
        .collect();
    assert_eq!(boot.trace, wanted, "{}", boot.output);
}

#[test]
fn a_failed_step_ends_the_boot_without_the_marker() {
    let failed = |boot: Boot, trace: &[&str], says: &str| {
        assert!(!boot.success && !boot.marker, "{}", boot.output);
        assert_eq!(boot.trace, trace, "{}", boot.output);
        assert!(boot.output.contains(says), "{}", boot.output);
        assert!(
            boot.output
                .contains("the first boot failed at the step above")
        );
    };
    let note = "echo note >> $TRACE";
    failed(
        boot(&["true", "exit 3", note], &[], true, false),
        &[],
        "seedbed: preCommands[1]",
    );
    failed(
        boot(&["false && true"], &[], true, false),
        &[],
        "seedbed: preCommands[0]",
    );
    failed(
        boot(&["'unclosed"], &[], true, false),
        &[],
        "seedbed: preCommands[0]",
    );
    failed(
        boot(&[note], &[note], false, false),
        &[],
        "did not write all files",
    );
    failed(
        boot(&[], &["false", note], true, false),
        &STARTED,
        "seedbed: postCommands[0]",
    );
    failed(boot(&[], &[note], true, true), &STARTED[..2], "");
}

/// cloud-init may leave a file to root, or drop special bits of its mode. The script sets both, or ends the boot.
#[test]
fn files_belong_to_their_owners_or_the_boot_ends() {
    let boot = |owner: &str| {
        let folder = tempfile::tempdir().expect("folder");
        let path = folder.path().join("file");
        std::fs::write(&path, "x").expect("file");
        let file = NodeFile {
            owner: owner.to_owned(),
            ..NodeFile::new(path.to_str().expect("utf-8"), 0o4755, "x")
        };
        let config = config(vec![file], LARGE, &["echo pre >> $TRACE"], &[]);
        let read = cloud_init::read(&config.user_data, folder.path());
        let boot = first_boot::run(folder.path(), &read.runcmd, false);
        let stat = Command::new("stat")
            .args(["-c", "%a %U:%G"])
            .arg(&path)
            .output();
        let stat = String::from_utf8(stat.expect("stat").stdout).expect("text");
        (boot, path.display().to_string(), stat.trim().to_owned())
    };
    let (ended, path, _) = boot("asterisk:nobody-here");
    assert!(!ended.success && ended.trace.is_empty(), "{}", ended.output);
    let said = format!("seedbed: {path} cannot belong to asterisk:nobody-here; ");
    assert!(ended.output.contains(&said), "{}", ended.output);

    let id = |what: &str| {
        let output = Command::new("id").arg(what).output().expect("id");
        String::from_utf8(output.stdout)
            .expect("text")
            .trim()
            .to_owned()
    };
    // Only root can change the owner of a file.
    let owner = match id("-u").as_str() {
        "0" => "daemon:daemon".to_owned(),
        _ => format!("{}:{}", id("-un"), id("-gn")),
    };
    let (booted, _, stat) = boot(&owner);
    assert!(booted.success, "{}", booted.output);
    assert_eq!(stat, format!("4755 {owner}"));
}

#[test]
fn the_kubelet_is_held_once_and_never_fails_the_boot() {
    let folder = tempfile::tempdir().expect("folder");
    let config = config(vec![], LARGE, &[], &[]);
    let read = cloud_init::read(&config.user_data, folder.path());
    // The real cloud-init-per keeps its state in /var/lib/cloud. This one only runs the command.
    let per = "#!/bin/sh\ntest \"$1 $2\" = 'instance seedbed-hold-kubelet'\nshift 2\nexec \"$@\"\n";
    let systemctl = "#!/bin/sh\necho \"$*\" >> $TRACE\nexit 1\n";
    for (name, script) in [("cloud-init-per", per), ("systemctl", systemctl)] {
        cloud_init::executable(&folder.path().join(name), script);
    }
    let trace = folder.path().join("trace");
    let status = Command::new("/bin/sh")
        .args(["-c", &read.bootcmd])
        .env("PATH", format!("{}:/usr/bin:/bin", folder.path().display()))
        .env("TRACE", &trace)
        .status();
    assert!(status.expect("sh").success());
    assert_eq!(
        std::fs::read_to_string(trace).expect("trace"),
        "disable --now kubelet\n"
    );
    assert!(
        Path::new("/usr/bin/cloud-init-per").is_file(),
        "part of cloud-init"
    );
}
