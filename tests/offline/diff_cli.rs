//! `seedbed diff` as a program: it shows what a change does to machines and to the new cluster, and nothing secret.

use std::path::{Path, PathBuf};
use std::process::{Command, Output};

/// One machine, without a preset or an agent.
const SINGLE: &str = "../tests/support/manifests/single.yaml";
/// The same with three machines.
const THREE: &str = "../tests/testbed/assets/demo.yaml";

fn example(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("examples")
        .join(name)
}

fn seedbed(old: &[&Path], new: &[&Path]) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_seedbed"));
    command.arg("diff");
    for file in old {
        command.arg("--old").arg(file);
    }
    for file in new {
        command.arg("-f").arg(file);
    }
    command.output().expect("seedbed runs")
}

/// Exit code and output of a diff that succeeds.
fn compared(old: &[&Path], new: &[&Path]) -> (i32, String) {
    let done = seedbed(old, new);
    let errors = String::from_utf8_lossy(&done.stderr);
    assert!(errors.is_empty(), "{errors}");
    let code = done.status.code().expect("an exit code");
    (code, String::from_utf8(done.stdout).expect("text"))
}

/// The diff after replacing a text in an example. Fails if there is none.
fn change(name: &str, from: &str, to: &str) -> String {
    let folder = tempfile::tempdir().expect("folder");
    let old = example(name);
    let text = std::fs::read_to_string(&old).expect("example");
    assert!(text.contains(from), "{name} does not have {from:?}");
    let new = folder.path().join("new.yaml");
    std::fs::write(&new, text.replace(from, to)).expect("manifest");
    let (code, said) = compared(&[&old], &[&new]);
    assert_eq!(code, 1, "{said}");
    assert!(!said.contains("PRIVATE KEY"), "{said}");
    said
}

/// A text in [`THREE`], and the same with another argument for the API servers.
const ARGUMENT: [&str; 2] = [
    "  kubelet:\n    config:",
    "  apiServer:\n    extraArgs: [{name: v, value: \"4\"}]\n  kubelet:\n    config:",
];

/// docs/configuration.md shows what the program prints.
#[test]
fn the_documents_show_what_is_printed() {
    let argument = "  apiServer:\n    extraArgs: [{name: audit-log-maxage, value: \"30\"}]\n";
    let printed = change("ha.yaml", "spec:\n", &format!("spec:\n{argument}"));
    let page = Path::new(env!("CARGO_MANIFEST_DIR")).join("docs/configuration.md");
    let page = std::fs::read_to_string(page).expect("docs/configuration.md");
    let (_, shown) = page
        .split_once("$ seedbed diff -f examples/ha.yaml\n")
        .expect("the command");
    let (shown, _) = shown.split_once("```").expect("the end of the block");
    let (start, end) = shown.split_once("...\n").expect("a gap");
    assert!(
        printed.starts_with(start) && printed.ends_with(end),
        "docs/configuration.md lacks\n{printed}"
    );
}

/// `seedbed plan -f` reads the seed in the same way, but has no option `--old`.
#[test]
fn who_has_no_seed_is_advised_what_the_command_can_do() {
    let commands: [&[&str]; 2] = [&["diff"], &["plan", "demo"]];
    for arguments in commands {
        let mut command = Command::new(env!("CARGO_BIN_EXE_seedbed"));
        command
            .args(arguments)
            .arg("-f")
            .arg(example("ha.yaml"))
            .env("KUBECONFIG", "/nonexistent")
            .env_remove("KUBERNETES_SERVICE_HOST");
        let done = command.output().expect("seedbed runs");
        let said = String::from_utf8_lossy(&done.stderr);
        assert_eq!(done.status.code(), Some(2), "{said}");
        assert!(
            said.contains("; set KUBECONFIG, or give --kubeconfig (`seedbed diff --old` "),
            "{said}"
        );
    }
}

#[test]
fn nothing_differs_where_only_keys_would_be_new() {
    for name in ["ha.yaml", "files.yaml", "external-etcd.yaml"] {
        let same = example(name);
        assert_eq!(compared(&[&same], &[&same]), (0, String::new()), "{name}");
    }
}

#[test]
fn another_format_of_the_user_data_is_a_difference() {
    let ignition = "spec:\n  machineConfig: {format: Ignition}\n";
    assert_eq!(
        change("minimal.yaml", "spec:\n", ignition),
        "ControlPlane minimal: the format of the user data changes from Script to Ignition\n\
         No machine has to boot again.\n"
    );
}

#[test]
fn the_same_change_of_all_machines_is_shown_once() {
    let said = change(THREE, ARGUMENT[0], ARGUMENT[1]);
    let start = "diff ControlPlane demo: cp-1, cp-2, cp-3\n\
                 --- /etc/kubernetes/manifests/kube-apiserver.yaml\n\
                 +++ /etc/kubernetes/manifests/kube-apiserver.yaml\n@@ ";
    assert!(said.starts_with(start), "{said}");
    assert_eq!(said.matches("\n+    - --v=4\n").count(), 1, "{said}");
    // kubeadm's ConfigMap changes, too, so that kubeadm would write the same manifest.
    let object =
        "diff ControlPlane demo: ConfigMap kube-system/kubeadm-config of the new cluster\n";
    assert!(said.contains(object), "{said}");
    assert!(said.contains("\n+      - name: v\n"), "{said}");
    let last = "To boot again from new user data: cp-1, cp-2, cp-3 (ControlPlane demo)";
    assert_eq!(said.lines().last(), Some(last));
}

#[test]
fn certificates_say_what_they_are_for_and_keys_are_masked() {
    let said = change(
        SINGLE,
        "spec:\n",
        "spec:\n  apiServer: {certSANs: [api.example.net]}\n",
    );
    assert!(said.contains("\n+DNS name: api.example.net\n"), "{said}");
    let key = "--- /etc/kubernetes/pki/apiserver.key\n+++ /etc/kubernetes/pki/apiserver.key\n\
               @@ -1 +1 @@\n-<masked>\n+<masked, changed>\n";
    assert!(said.contains(key), "{said}");
    // Certificates are recognized in kubeconfigs, too, which hold them as base64.
    let said = change(
        SINGLE,
        "spec:\n",
        "spec:\n  endpoint: {host: api.example.net}\n",
    );
    let embedded = "certificate-authority-data: certificate of CA kubernetes\n";
    assert!(said.contains(embedded), "{said}");
}

#[test]
fn the_content_of_secrets_is_never_shown() {
    let said = change("files.yaml", "replace-me", "c2VjcmV0");
    let file = "/etc/containerd/certs.d/registry.example.net/hosts.toml";
    let expected = format!(
        "diff ControlPlane edge: edge-1\n--- {file}\n+++ {file}\n@@ -1 +1 @@\n-<masked>\n\
         +<masked, changed>\nChanged by their agents while they run: edge-1 (ControlPlane edge)\n\
         No machine has to boot again.\n"
    );
    assert_eq!(said, expected);
    // Content of a ConfigMap is shown, but characters that could deceive a terminal are replaced.
    let said = change("files.yaml", "= 1024", "= \u{202e}1");
    assert!(
        said.contains("\n+fs.inotify.max_user_instances = \u{fffd}1"),
        "{said}"
    );
    let key = "content: \"-----BEGIN PRIVATE KEY-----\\nMC4CAQ\"";
    let said = change(
        "files.yaml",
        "    preCommands:",
        &format!("    - path: /etc/key\n      {key}\n    preCommands:"),
    );
    assert!(said.contains("--- /dev/null\n+++ /etc/key\n"), "{said}");
    assert!(
        said.contains("\n+<masked>\n") && !said.contains("MC4CAQ"),
        "{said}"
    );
}

/// GitOps repositories have such Secrets beside other manifests.
#[test]
fn what_sops_has_encrypted_is_not_read() {
    let folder = tempfile::tempdir().expect("folder");
    let new = folder.path().join("new.yaml");
    let sops = "sops: {version: 3.11.0}\n";
    let other = format!(
        "---\napiVersion: v1\nkind: Secret\nmetadata: {{name: other}}\n\
         data: {{key: \"ENC[AES256_GCM,data:eA==,type:str]\"}}\n{sops}"
    );
    let old = example(SINGLE);
    let text = std::fs::read_to_string(&old).expect("example");
    std::fs::write(&new, text + &other).expect("manifest");
    assert_eq!(compared(&[&old], &[&new]), (0, String::new()));
    // Its text would end up in a file of the machine.
    let old = example("files.yaml");
    let text = std::fs::read_to_string(&old).expect("example");
    let text = text.replace("stringData:\n", &format!("{sops}stringData:\n"));
    std::fs::write(&new, text).expect("manifest");
    let done = seedbed(&[&old], &[&new]);
    let error = String::from_utf8_lossy(&done.stderr);
    assert_eq!(done.status.code(), Some(2), "{error}");
    assert!(
        error.contains("Secret \"edge-registry\" does not exist"),
        "{error}"
    );
}

#[test]
fn an_addon_needs_no_boot() {
    let patch = "spec:\n  patches: [{target: corednsdeployment, patch: \"spec: {replicas: 3}\"}]\n";
    let said = change(SINGLE, "spec:\n", patch);
    let start = "diff ControlPlane lab: Deployment kube-system/coredns of the new cluster\n";
    assert!(said.starts_with(start), "{said}");
    assert!(
        said.contains("\n-  replicas: 2\n+  replicas: 3\n"),
        "{said}"
    );
    assert!(said.ends_with("No machine has to boot again.\n"), "{said}");
}

#[test]
fn machines_that_come_and_go_are_named() {
    let said = change("external-etcd.yaml", "size: 3", "size: 1");
    assert!(
        said.contains("EtcdCluster state: gone: etcd-2, etcd-3\n"),
        "{said}"
    );
    // API servers are given the URLs of etcd members.
    assert!(
        said.contains("\n+    - --etcd-servers=https://198.18.0.41:2379\n"),
        "{said}"
    );
    let end =
        "while they run: cp-1, cp-2, cp-3 (ControlPlane apis)\nNo machine has to boot again.\n";
    assert!(said.ends_with(end), "the founding is not compared: {said}");
}

#[test]
fn a_control_plane_reaches_the_workers_of_its_pools() {
    let folder = tempfile::tempdir().expect("folder");
    let (old, pools) = (example("ha.yaml"), example("workers.yaml"));
    let new = folder.path().join("new.yaml");
    let text = std::fs::read_to_string(&old).expect("example");
    let text = text + "  kubelet: {config: {maxPods: 200}}\n";
    std::fs::write(&new, text).expect("manifest");
    let (code, said) = compared(&[&old, &pools], &[&new, &pools]);
    assert_eq!(code, 1);
    assert!(!said.contains("token"), "{said}");
    assert!(
        said.contains("diff NodePool web: w-1, w-2, w-3\n"),
        "{said}"
    );
    let end = "while they run: cp-1, cp-2, cp-3 (ControlPlane prod); w-1, w-2, w-3 (NodePool web)\n\
               To boot again from new user data: burst (NodePool burst)\n";
    assert!(said.ends_with(end), "{said}");
    // Only one side has the pools.
    let (_, said) = compared(&[&old, &pools], &[&old]);
    assert_eq!(
        said,
        "NodePool web is gone\nNodePool burst is gone\nNo machine has to boot again.\n"
    );
    let (_, said) = compared(&[&old], &[&old, &pools]);
    assert!(
        said.contains("NodePool web is new, with machines w-1, w-2, w-3\n"),
        "{said}"
    );
}

#[test]
fn an_error_is_no_difference() {
    let folder = tempfile::tempdir().expect("folder");
    let old = example(SINGLE);
    let wrong = folder.path().join("wrong.yaml");
    let text = std::fs::read_to_string(&old).expect("example");
    std::fs::write(&wrong, text.replace("replicas: 1", "replicas: 2")).expect("manifest");
    for (files, expected) in [
        ([&old, &wrong], "the new objects"),
        ([&wrong, &old], "the old objects"),
    ] {
        let done = seedbed(&[files[0]], &[files[1]]);
        let error = String::from_utf8_lossy(&done.stderr);
        assert_eq!(done.status.code(), Some(2), "{error}");
        assert!(done.stdout.is_empty());
        assert!(
            error.contains(expected) && error.contains("spec.replicas: 2"),
            "{error}"
        );
    }
    assert_eq!(seedbed(&[], &[]).status.code(), Some(2));
}
