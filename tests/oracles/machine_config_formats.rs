//! What is true of cloud-config is true of the other formats: cloud-init, Ignition and a shell write the files of the same machines,
//! the commands of the first boot run, and all disks are the same. Needs root.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::os::unix::ffi::OsStringExt as _;
use std::os::unix::fs::{MetadataExt as _, symlink};
use std::path::{Path, PathBuf};
use std::process::Command;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use seedbed::machine::{AGENT_FOLDER, AGENT_MANIFEST, BOOT_REVISION, MachineSpec, metadata};
use seedbed::machine_config::script::PROGRESS;
use serde_json::{Value, json};
use tempfile::TempDir;
use testbed::{packages, progress};

use crate::{cloud_init, contents, ignition, minimal};

/// Machines of every kind and profile, by their place in the output of `seedbed render`.
const MACHINES: [&str; 6] = [
    "controlplane-kubeadm/cp-1",
    "controlplane-standard/cp-1",
    "controlplane-hardened/cp-1",
    "controlplane-elsewhere/cp-1",
    "etcdcluster-state/etcd-1",
    "nodepool-workers/w-1",
];

/// Users and groups of the disks. The number of each is its place here.
const USERS: [&str; 3] = ["root", "daemon", "adm"];

/// What belongs to one of the formats: cloud-init's notes, and with Ignition the unit that runs the commands, and the hostname,
/// which cloud-init sets in a module of its own. A script notes how far it has come.
const OF_ONE_FORMAT: [&str; 6] = [
    PROGRESS,
    "/var/lib/cloud",
    "/etc/hostname",
    "/etc/seedbed/first-boot",
    "/etc/systemd/system/seedbed-first-boot.service",
    "/etc/systemd/system-preset/20-ignition.preset",
];

/// The first boot deletes it once the worker has joined.
const BOOTSTRAP_KUBECONFIG: &str = "/etc/kubernetes/bootstrap-kubelet.conf";

/// Notes its calls. With cloud-init, the first one disables the kubelet, which Ignition does itself. A worker's kubelet joins
/// at once, and writes a kubeconfig that names its certificate.
const SYSTEMCTL: &str = r#"#!/bin/sh
[ "$1" != disable ] || exit 0
echo "$*" >>/stand-in/calls
[ "$1 $2" != "restart kubelet" ] || [ -e /etc/kubernetes/kubelet.conf ] ||
    echo "client-certificate: /stand-in/calls" >/etc/kubernetes/kubelet.conf
"#;

/// Runs /script with the folder $1 as root, the programs of this computer, and no network.
const INSIDE: &str = r#"
mount -o bind,ro /usr "$1/usr"
mount --rbind /dev "$1/dev"
mount --rbind /proc "$1/proc"
exec chroot "$1" /usr/bin/env -i PATH=/stand-in:/usr/bin:/usr/sbin /bin/sh /script
"#;

/// Everything on a disk by path: type and mode, owner and group, and the content of a file or the target of a link.
type Tree = BTreeMap<String, (String, Vec<u8>)>;

#[test]
fn all_formats_make_the_same_machine() {
    packages::ensure(&packages::MACHINES).expect("packages");
    let folder = tempfile::tempdir().expect("folder");
    let formats = ["CloudConfig", "Ignition", "Script"];
    let [cloud_config, ignition, script] = formats.map(|format| render(folder.path(), format));
    let mut compressed = BTreeSet::new();
    for machine in MACHINES {
        let read = |output: &Path, end: &str| {
            fs::read(output.join(format!("{machine}{end}"))).expect("rendered")
        };
        let user_data = read(&cloud_config, ".user-data");
        compressed.insert(user_data.starts_with(b"MIME"));
        let by_cloud_init = by_cloud_init(&user_data);
        let by_ignition = by_ignition(&read(&ignition, ".user-data"));
        let mut by_script = by_script(&read(&script, ".user-data"));
        // A script comes over SSH, so no metadata service has a server's keys.
        let guard = by_cloud_init.get(metadata::DROP_IN).cloned();
        assert_eq!(guard.is_some(), machine.starts_with("controlplane"));
        assert!(!by_script.contains_key(metadata::DROP_IN), "{machine}");
        by_script.extend(guard.map(|guard| (metadata::DROP_IN.to_owned(), guard)));
        for (format, made) in [("Ignition", &by_ignition), ("a script", &by_script)] {
            for path in by_cloud_init.keys().chain(made.keys()) {
                let (one, other) = (by_cloud_init.get(path), made.get(path));
                let attributes = [one, other].map(|entry| entry.map(|(attributes, _)| attributes));
                assert!(
                    one == other,
                    "{machine}: {path} differs: {attributes:?} with cloud-init and {format}"
                );
            }
        }
        let wanted = MachineSpec::from_json(&read(&cloud_config, ".json")).expect("a machine");
        let files = wanted.files.iter();
        for file in files.filter(|file| file.path != BOOTSTRAP_KUBECONFIG) {
            let (attributes, content) = &by_ignition[&file.path];
            let expected = format!("{:o} {}", 0o100_000 | file.mode, file.owner);
            assert_eq!(*attributes, expected, "{machine}: {}", file.path);
            assert!(content[..] == file.content[..], "{machine}: {}", file.path);
        }
    }
    assert_eq!(compressed.len(), 2, "some are compressed, and some are not");
}

#[test]
fn a_script_gives_a_running_member_its_agent_and_leaves_other_clusters_alone() {
    let [ours, theirs] = [(); 2].map(|()| tempfile::tempdir().expect("folder"));
    let script = |folder: &TempDir| {
        let path = render(folder.path(), "Script").join("controlplane-standard/cp-1.user-data");
        fs::read_to_string(path).expect("rendered")
    };
    let (disk, ours) = (disk(), script(&ours));
    run(disk.path(), &ours);
    let whole = tree(disk.path());
    let refused = run_script(disk.path(), &script(&theirs)).unwrap_err();
    assert!(
        format!("{refused:#}").contains("is of another cluster"),
        "{refused:#}"
    );
    assert!(tree(disk.path()) == whole);

    // As if it had booted from a cloud-config without an agent.
    run(
        disk.path(),
        &format!("rm -r {PROGRESS} {AGENT_MANIFEST} {AGENT_FOLDER} /seen"),
    );
    symlink("/usr/bin/true", disk.path().join("stand-in/systemd-run")).expect("link");
    run(disk.path(), &ours);
    let now = tree(disk.path());
    let is_other =
        |path: &&String| now.get(*path) != whole.get(*path) && !path.starts_with("/stand-in");
    let other: BTreeSet<&String> = now.keys().chain(whole.keys()).filter(is_other).collect();
    assert!(other.iter().eq(&[BOOT_REVISION, "/seen"]), "{other:?}");
}

/// Renders all machines in a format, with the certificates of the first time, and returns the output folder.
fn render(folder: &Path, format: &str) -> PathBuf {
    let (manifest, output) = (folder.join("manifest.json"), folder.join(format));
    fs::write(&manifest, objects(format).to_string()).expect("manifest");
    let mut render = Command::new(env!("CARGO_BIN_EXE_seedbed"));
    render.arg("render").arg("-f").arg(manifest);
    render.arg("-o").arg(&output);
    render.arg("--pki").arg(folder.join("pki"));
    progress::output(&mut render).expect("seedbed render");
    output
}

/// The control planes have all that can be added to a machine config. The others are small enough to stay uncompressed.
fn objects(format: &str) -> Value {
    let small = json!({"format": format});
    let (secret, large) = additions(format);
    let control_plane = |profile: &str| -> Value {
        minimal::control_plane(json!({
            "metadata": {"name": profile.to_lowercase()},
            "spec": {
                "profile": profile,
                "agent": {"enabled": true, "image": "images.example.net/seedbed:0.1.0"},
                "machineConfig": large,
            },
        }))
    };
    let elsewhere: Value = minimal::control_plane(json!({
        "metadata": {"name": "elsewhere"},
        "spec": {
            "machines": [{"name": "cp-1", "address": "fd00::11"}],
            "network": {"podCIDRs": ["fd00:2::/56"], "serviceCIDRs": ["fd00:1::/112"]},
            "certificates": {"directory": "/srv/pki"},
            "etcd": {"external": {"endpoints": ["http://[fd00::41]:2379"]}},
            "patches": [{"target": "kube-scheduler", "patch": "metadata: {labels: {team: a}}"}],
            "machineConfig": small,
        },
    }));
    let etcd_cluster: Value = minimal::etcd_cluster(json!({"spec": {"machineConfig": small}}));
    let node_pool: Value = minimal::node_pool(json!({"spec": {
        "controlPlaneRef": {"name": "standard"},
        "machines": [{"name": "w-1"}],
        "machineConfig": small,
    }}));
    json!({"apiVersion": "v1", "kind": "List", "items": [
        secret,
        control_plane("Kubeadm"),
        control_plane("Standard"),
        control_plane("Hardened"),
        elsewhere,
        etcd_cluster,
        node_pool,
    ]})
}

/// A Secret with contents that are hard to write, and a `machineConfig` with these and with modes, owners, names and commands
/// of all kinds.
fn additions(format: &str) -> (Value, Value) {
    let mut data: BTreeMap<String, String> = contents::traps()
        .iter()
        .map(|file| {
            let name = file.path.replace("/etc/example/", "");
            (name, STANDARD.encode(&*file.content))
        })
        .collect();
    let large: Vec<u8> = (0..=u8::MAX).cycle().take(100_000).collect();
    data.insert("large".to_owned(), STANDARD.encode(large));
    let mut files: Vec<Value> = data
        .keys()
        .map(|key| {
            json!({
                "path": format!("/etc/example/{key}"),
                "permissions": "0600",
                "contentFrom": {"secretKeyRef": {"name": "contents", "key": key}},
            })
        })
        .collect();
    let mut add = |path: &str, mode: &str, owner: &str| {
        files.push(json!({"path": path, "permissions": mode, "owner": owner, "content": "x"}));
    };
    for mode in ["0000", "0640", "1755", "2755", "4755", "7777"] {
        for owner in ["root:root", "daemon:adm"] {
            add(&format!("/etc/example/{mode} {owner}"), mode, owner);
        }
    }
    let odd = "/etc/example/it's \"odd\" é \\ 中 \u{1f600} %41 $HOME `id`";
    for path in [odd, "/run/example/file", "/tmp/example/file"] {
        add(path, "4711", "daemon:adm");
    }
    add("/etc/resolv.conf", "0644", "root:root");
    let secret = json!({
        "apiVersion": "v1",
        "kind": "Secret",
        "metadata": {"name": "contents"},
        "data": data,
    });
    let machine_config = json!({
        "format": format,
        "osPreparation": true,
        "files": files,
        "preCommands": [
            // Files are complete before the first command runs.
            "stat -c '%a %U:%G %s %n' /etc/example/* /run/example/* >/seen",
            "set -e\nprintf '%s\\n' \"it's\" 'é \\ $HOME' >>/seen",
        ],
        "postCommands": ["echo done >>/seen; exit 0"],
    });
    (secret, machine_config)
}

fn by_cloud_init(user_data: &[u8]) -> Tree {
    let (disk, scratch) = (disk(), tempfile::tempdir().expect("folder"));
    let read = cloud_init::read(user_data, scratch.path());
    run(disk.path(), &read.bootcmd);
    cloud_init::write(user_data, disk.path());
    run(disk.path(), &read.runcmd);
    tree(disk.path())
}

fn by_ignition(user_data: &[u8]) -> Tree {
    let disk = disk();
    ignition::write(user_data, disk.path());
    // The booted system mounts empty folders there.
    for folder in ["run", "tmp"] {
        let folder = disk.path().join(folder);
        fs::remove_dir_all(&folder).expect("folder");
        fs::create_dir(&folder).expect("folder");
    }
    let script = disk.path().join("etc/seedbed/first-boot/run.sh");
    let script = fs::read_to_string(script).expect("the script of the first boot");
    run(disk.path(), &script);
    tree(disk.path())
}

fn by_script(user_data: &[u8]) -> Tree {
    let (disk, script) = (disk(), std::str::from_utf8(user_data).expect("text"));
    assert!(script.is_ascii());
    let blank = tree(disk.path());
    let half = &script[..script.rfind("{ main").expect("the last line")];
    run(disk.path(), half);
    assert!(tree(disk.path()) == blank, "half a script does something");
    run(disk.path(), script);
    let once = tree(disk.path());
    run(disk.path(), script);
    assert!(tree(disk.path()) == once, "a second run changes something");
    once
}

/// A disk with what every image has.
fn disk() -> TempDir {
    let disk = tempfile::tempdir().expect("folder");
    let at = |path: &str| disk.path().join(path);
    for folder in ["dev", "proc", "run", "stand-in", "tmp", "usr", "var/lib"] {
        fs::create_dir_all(at(folder)).expect(folder);
    }
    for folder in ["seedbed", "systemd/system", "systemd/system-preset"] {
        fs::create_dir_all(at("etc").join(folder)).expect(folder);
    }
    for folder in ["bin", "lib", "lib64", "sbin"] {
        symlink(format!("usr/{folder}"), at(folder)).expect(folder);
    }
    // As with systemd-resolved.
    let resolved = "../run/systemd/resolve/stub-resolv.conf";
    symlink(resolved, at("etc/resolv.conf")).expect("link");
    let (mut users, mut groups) = (String::new(), String::new());
    for (id, name) in USERS.iter().enumerate() {
        users.push_str(&format!("{name}:x:{id}:{id}::/:/bin/sh\n"));
        groups.push_str(&format!("{name}:x:{id}:\n"));
    }
    fs::write(at("etc/passwd"), users).expect("users");
    fs::write(at("etc/group"), groups).expect("groups");
    cloud_init::executable(&at("stand-in/systemctl"), SYSTEMCTL);
    // The real one would wait for all disks of this computer.
    symlink("/usr/bin/true", at("stand-in/sync")).expect("sync");
    disk
}

/// Runs a script on the machine that has this disk.
fn run(disk: &Path, script: &str) {
    run_script(disk, script).expect("the first boot");
}

fn run_script(disk: &Path, script: &str) -> anyhow::Result<String> {
    let file = disk.join("script");
    fs::write(&file, script).expect("script");
    let mut command = Command::new("timeout");
    command.args(["60", "unshare", "--mount", "--net", "--uts"]);
    command.args(["sh", "-ec", INSIDE, "sh"]).arg(disk);
    let done = progress::output(&mut command);
    fs::remove_file(file).expect("script");
    done
}

fn tree(disk: &Path) -> Tree {
    let name = |id: u32| match USERS.get(id as usize) {
        Some(name) => (*name).to_owned(),
        None => id.to_string(),
    };
    let mut tree = Tree::new();
    let mut folders = vec![disk.to_owned()];
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(folder).expect("folder") {
            let path = entry.expect("entry").path();
            let metadata = path.symlink_metadata().expect("metadata");
            let content = if metadata.is_dir() {
                folders.push(path.clone());
                Vec::new()
            } else if metadata.is_symlink() {
                let target = path.read_link().expect("link");
                target.into_os_string().into_vec()
            } else {
                fs::read(&path).expect("file")
            };
            let (user, group) = (name(metadata.uid()), name(metadata.gid()));
            let attributes = format!("{:o} {user}:{group}", metadata.mode());
            let below = path.strip_prefix(disk).expect("on the disk");
            tree.insert(format!("/{}", below.display()), (attributes, content));
        }
    }
    tree.retain(|path, _| !OF_ONE_FORMAT.iter().any(|own| path.starts_with(own)));
    tree.remove("/var/lib/seedbed");
    tree
}
