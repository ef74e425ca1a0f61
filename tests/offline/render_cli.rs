//! `seedbed render` as a program: it writes the same bytes every time, with the right modes and within the promised size, and
//! refuses wrong manifests.

mod futile;
mod later_runs;
mod refusals;
mod secrets;
mod several;
mod sizes;
mod spellings;
mod warnings;

use crate::user_data;
use std::collections::BTreeMap;
use std::io::Write;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};

fn example(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("examples")
        .join(name)
}

/// A manifest of these tests. `ha.yaml` has three plain machines and a spare.
fn manifest(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("tests/support/manifests")
        .join(name)
}

fn seedbed(args: &[&str]) -> Output {
    let output = Command::new(env!("CARGO_BIN_EXE_seedbed"))
        .args(args)
        .output();
    output.expect("seedbed runs")
}

fn render(files: &[&Path], output: &Path, pki: Option<&Path>) -> Output {
    let text = |path: &Path| path.to_str().expect("utf-8").to_owned();
    let mut args = vec!["render".into(), "-o".into(), text(output)];
    for file in files {
        args.extend(["-f".into(), text(file)]);
    }
    if let Some(pki) = pki {
        args.extend(["--pki".into(), text(pki)]);
    }
    seedbed(&args.iter().map(String::as_str).collect::<Vec<_>>())
}

fn rendered(file: &Path, output: &Path, pki: Option<&Path>) -> String {
    all_rendered(&[file], output, pki)
}

fn all_rendered(files: &[&Path], output: &Path, pki: Option<&Path>) -> String {
    let done = render(files, output, pki);
    let errors = String::from_utf8_lossy(&done.stderr);
    assert!(done.status.success(), "{files:?}: {errors}");
    assert!(errors.is_empty(), "{errors}");
    String::from_utf8(done.stdout).expect("text")
}

fn refused(file: &Path, output: &Path, pki: Option<&Path>) -> String {
    let done = render(&[file], output, pki);
    assert_eq!(done.status.code(), Some(1), "{}", file.display());
    assert!(done.stdout.is_empty());
    String::from_utf8(done.stderr).expect("text")
}

#[test]
fn what_may_be_a_mistake_gets_a_warning() {
    let said = |name: &str, config: serde_json::Value| {
        let file = format!("/etc/kubernetes/pki/{name}");
        let object = serde_json::json!({
            "apiVersion": "seedbed.dev/v1alpha1",
            "kind": "ControlPlane",
            "metadata": {"name": "prod"},
            "spec": {
                "version": "v1.37.1",
                "replicas": 1,
                "machines": [{"name": "cp-1", "address": "198.18.0.11"}],
                "apiServer": {"extraArgs": [{"name": "tls-cert-file", "value": file}]},
                "machineConfig": config,
            },
        });
        let folder = tempfile::tempdir().expect("a folder");
        let manifest = folder.path().join("manifest.yaml");
        std::fs::write(&manifest, object.to_string()).expect("written");
        rendered(&manifest, &folder.path().join("out"), None)
    };
    let found = said("nope.crt", serde_json::json!({}));
    let words = "tls-cert-file needs \"/etc/kubernetes/pki/nope.crt\"";
    assert!(found.contains(words), "{found}");
    for (name, config) in [
        ("apiserver.crt", serde_json::json!({})),
        (
            "own.crt",
            serde_json::json!({"preCommands": ["fetch own.crt"]}),
        ),
    ] {
        let found = said(name, config);
        assert!(!found.contains("tls-cert-file"), "{found}");
    }
}

/// Mode and, for files, content of everything below `root`, by path.
fn tree(root: &Path) -> BTreeMap<String, (u32, Option<Vec<u8>>)> {
    let mut found = BTreeMap::new();
    let mut folders = vec![root.to_owned()];
    while let Some(folder) = folders.pop() {
        for entry in std::fs::read_dir(&folder).expect("folder") {
            let path = entry.expect("entry").path();
            let mode = std::fs::metadata(&path)
                .expect("metadata")
                .permissions()
                .mode()
                & 0o7777;
            let bytes = path.is_file().then(|| std::fs::read(&path).expect("file"));
            let name = path
                .strip_prefix(root)
                .expect("below")
                .to_str()
                .expect("utf-8")
                .to_owned();
            if path.is_dir() {
                folders.push(path);
            }
            found.insert(name, (mode, bytes));
        }
    }
    found
}

/// Writes a changed copy of a manifest into `folder`.
fn changed(folder: &Path, manifest: &Path, change: impl Fn(&str) -> String) -> PathBuf {
    let text = std::fs::read_to_string(manifest).expect("manifest");
    let new = change(&text);
    assert_ne!(text, new, "the change changes nothing");
    let path = folder.join("manifest.yaml");
    std::fs::write(&path, new).expect("manifest");
    path
}

fn examples() -> Vec<PathBuf> {
    let entries = std::fs::read_dir(example("")).expect("examples");
    let mut paths: Vec<_> = entries.map(|entry| entry.expect("entry").path()).collect();
    let is_control_plane = |path: &PathBuf| {
        let text = || std::fs::read_to_string(path).expect("example");
        path.extension()
            .is_some_and(|extension| extension == "yaml")
            && text().contains("kind: ControlPlane")
    };
    paths.retain(is_control_plane);
    paths.sort();
    assert!(paths.len() >= 3, "{paths:?}");
    paths
}

#[test]
fn every_example_renders_twice_to_the_same_bytes() {
    for example in examples() {
        let folder = tempfile::tempdir().expect("folder");
        let (first, second) = (folder.path().join("first"), folder.path().join("second"));
        let pki = folder.path().join("pki");
        let said = rendered(&example, &first, Some(&pki));
        let stored = tree(&pki);
        assert_eq!(rendered(&example, &second, Some(&pki)), said);
        assert_eq!(rendered(&example, &first, Some(&pki)), said, "over itself");
        assert_eq!(tree(&first), tree(&second), "{}", example.display());
        assert_eq!(tree(&pki), stored, "PKI of {}", example.display());
        let user_data: Vec<_> = tree(&first)
            .into_iter()
            .filter(|(name, _)| name.ends_with(".user-data"))
            .collect();
        assert!(!user_data.is_empty());
        for (name, (mode, bytes)) in user_data {
            let bytes = bytes.expect("a file");
            assert_eq!(mode, 0o600, "{name}");
            let machine = first.join(name.trim_end_matches(".user-data"));
            assert_tree_is_in_user_data(&machine, &bytes);
        }
    }
}

/// The folder of a machine has the files of its user data, and nothing else.
fn assert_tree_is_in_user_data(machine: &Path, user_data: &[u8]) {
    let mut tree = tree(machine);
    tree.retain(|_, (_, bytes)| bytes.is_some());
    let entries = match str::from_utf8(user_data) {
        Ok(script) if script.starts_with("#!") => {
            // A script may write these although they are no part of the machine's desired state.
            let of_boot = ["/etc/hostname", "/etc/seedbed/boot-revision"];
            let mut entries = user_data::of_script(script);
            // The revision can be there twice.
            entries.sort_by_key(|entry| entry.path.clone());
            entries.dedup_by(|later, first| {
                later.path == first.path && later.content == first.content
            });
            entries.retain(|entry| {
                tree.contains_key(&entry.path[1..]) || !of_boot.contains(&&*entry.path)
            });
            entries
        }
        _ => user_data::parse(user_data).write_files,
    };
    for entry in entries {
        let (mode, bytes) = tree
            .remove(entry.path.trim_start_matches('/'))
            .expect("written");
        assert_eq!(mode, entry.mode(), "{}", entry.path);
        assert_eq!(bytes, Some(entry.bytes()), "{}", entry.path);
    }
    assert!(tree.is_empty(), "{:?}", tree.keys());
}

#[test]
fn modes_are_those_of_kubeadm() {
    let folder = tempfile::tempdir().expect("folder");
    let output = folder.path().join("out");
    rendered(&manifest("ha.yaml"), &output, None);
    let tree = tree(&output);
    for (name, mode) in [
        ("cp-1", 0o755),
        ("cp-1/etc/kubernetes", 0o755),
        ("cp-1/etc/kubernetes/manifests", 0o700),
        ("cp-1/etc/kubernetes/manifests/etcd.yaml", 0o600),
        ("cp-1/etc/kubernetes/kubelet.conf", 0o600),
        ("cp-1/etc/kubernetes/pki", 0o755),
        ("cp-1/etc/kubernetes/pki/ca.crt", 0o644),
        ("cp-1/etc/kubernetes/pki/ca.key", 0o600),
        ("cp-1/etc/kubernetes/pki/sa.pub", 0o600),
        ("cp-1/var/lib/etcd", 0o700),
        ("cp-1/var/lib/kubelet", 0o700),
        ("cp-1/var/lib/kubelet/config.yaml", 0o600),
        ("cp-3/etc/kubernetes/pki/etcd/peer.key", 0o600),
        ("pki", 0o700),
        ("pki/prod-ca/tls.key", 0o600),
        ("pki/prod-kubeconfig/value", 0o600),
    ] {
        let found = tree
            .get(name)
            .unwrap_or_else(|| panic!("{name} is missing"));
        assert_eq!(found.0, mode, "{name}");
    }
    assert!(!tree.contains_key("cp-4"), "nothing runs on a spare");
    let top = std::fs::metadata(&output)
        .expect("output")
        .permissions()
        .mode()
        & 0o7777;
    assert_eq!(top, 0o700, "the output holds private keys");
}

/// Files get the modes that they have on the machine, except for bits like setuid, which would give rights on this one. The
/// output folder becomes private, whatever its mode was.
#[test]
fn render_writes_nothing_that_others_can_use() {
    use std::os::unix::fs::PermissionsExt;
    let folder = tempfile::tempdir().expect("folder");
    let output = folder.path().join("out");
    std::fs::create_dir(&output).expect("output");
    let open = std::fs::Permissions::from_mode(0o777);
    std::fs::set_permissions(&output, open).expect("mode");
    let files = "spec:\n  machineConfig:\n    files:\n    \
                 - {path: /usr/local/bin/helper, permissions: \"4755\", content: \"#!/bin/sh\"}\n    \
                 - {path: /etc/shared, permissions: \"0666\", content: shared}";
    let manifest = changed(folder.path(), &manifest("ha.yaml"), |text| {
        text.replacen("spec:", files, 1)
    });
    rendered(&manifest, &output, None);
    let mode = |path: &str| {
        let metadata = std::fs::metadata(output.join(path)).expect(path);
        metadata.permissions().mode() & 0o7777
    };
    assert_eq!(mode(""), 0o700);
    assert_eq!(mode("cp-1/usr/local/bin/helper"), 0o755);
    assert_eq!(mode("cp-1/etc/shared"), 0o666);
    assert_eq!(mode("cp-1.user-data"), 0o600);
    assert_eq!(mode("cp-1.json"), 0o600);
    let special = std::fs::read_to_string(output.join("cp-1.special-modes")).expect("modes");
    assert!(
        special.contains("4755") && special.contains("/usr/local/bin/helper"),
        "{special}"
    );
    let rendered = std::fs::read_to_string(output.join("cp-1.user-data")).expect("user data");
    assert!(
        user_data::document(rendered.as_bytes()).contains("4755"),
        "the machine gets the bit"
    );
}

#[test]
fn standard_input_is_read() {
    let folder = tempfile::tempdir().expect("folder");
    let mut child = Command::new(env!("CARGO_BIN_EXE_seedbed"))
        .args(["render", "-f", "-", "-o"])
        .arg(folder.path().join("out"))
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .spawn()
        .expect("seedbed runs");
    let text = std::fs::read(manifest("single.yaml")).expect("example");
    child
        .stdin
        .take()
        .expect("stdin")
        .write_all(&text)
        .expect("stdin");
    assert!(child.wait().expect("seedbed").success());
    assert!(folder.path().join("out/lab-1.user-data").is_file());
}

#[test]
fn help_and_crds() {
    let help = String::from_utf8(seedbed(&["render", "--help"]).stdout).expect("text");
    for word in ["--file", "--output", "--pki", "NAME-founding.json", "0700"] {
        assert!(help.contains(word), "{word}: {help}");
    }
    assert_eq!(seedbed(&["render"]).status.code(), Some(2));
    let crds = String::from_utf8(seedbed(&["crds"]).stdout).expect("text");
    let documents: Vec<serde_json::Value> = serde_saphyr::from_multiple(&crds).expect("YAML");
    let names: Vec<_> = documents
        .iter()
        .map(|crd| crd["metadata"]["name"].as_str())
        .collect();
    let wanted = ["controlplanes", "etcdclusters", "nodepools", "etcdrestores"];
    assert_eq!(
        names,
        wanted
            .map(|name| Some(format!("{name}.seedbed.dev")))
            .each_ref()
            .map(|name| name.as_deref())
    );
}
