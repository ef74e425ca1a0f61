//! What `seedbed render` refuses, the message that says why, and what it leaves alone.

use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use super::{changed, example, manifest, refused, rendered, tree};

#[test]
fn over_budget_publishes_nothing_and_names_files() {
    let folder = tempfile::tempdir().expect("folder");
    let output = folder.path().join("out");
    let manifest = changed(folder.path(), &manifest("ha.yaml"), |text| {
        text.replacen(
            "spec:",
            "spec:\n  machineConfig: {sizeBudgetBytes: 8000}",
            1,
        )
    });
    let error = refused(&manifest, &output, None);
    assert!(
        error.contains("machine cp-1") && error.contains("8000 are allowed"),
        "{error}"
    );
    assert_eq!(error.matches(" bytes)").count(), 5, "{error}");
    assert!(!output.join("cp-1").exists() && !output.join("cp-1.user-data").exists());
}

#[test]
fn foreign_folders_are_left_alone() {
    let folder = tempfile::tempdir().expect("folder");
    std::fs::write(folder.path().join("thesis.txt"), "work of years").expect("file");
    let everybody = std::fs::Permissions::from_mode(0o1777);
    std::fs::set_permissions(folder.path(), everybody.clone()).expect("mode");
    let error = refused(&manifest("single.yaml"), folder.path(), None);
    let mode = std::fs::metadata(folder.path())
        .expect("folder")
        .permissions()
        .mode();
    assert_eq!(
        mode & 0o7777,
        everybody.mode(),
        "a foreign folder keeps its mode"
    );
    assert!(error.contains("was not written by render"), "{error}");
    assert_eq!(tree(folder.path()).len(), 1);
    let output = folder.path().join("out");
    rendered(&manifest("single.yaml"), &output, None);
    let error = refused(&manifest("ha.yaml"), &output, None);
    assert!(
        error.contains("ControlPlane clusters/lab, not ControlPlane clusters/prod"),
        "{error}"
    );
    // A forged record could name any path as a machine to remove.
    let record = output.join(".seedbed-render.json");
    let text = std::fs::read_to_string(&record).expect("record");
    std::fs::write(&record, text.replace("\"lab-1\"", "\"../thesis.txt\"")).expect("record");
    let error = refused(&manifest("single.yaml"), &output, None);
    assert!(
        error.contains("record") && folder.path().join("thesis.txt").exists(),
        "{error}"
    );
}

/// Git runs commands from the configuration of a repository, for example for the prompt of a shell.
#[test]
fn no_manifest_makes_a_git_repository_of_the_output() {
    let folder = tempfile::tempdir().expect("folder");
    let output = folder.path().join("out");
    let with = |path: &str| {
        changed(folder.path(), &manifest("ha.yaml"), |text| {
            let files = format!("[{{path: {path}, content: \"ref: refs/heads/main\"}}]");
            let spec = format!("spec:\n  machineConfig: {{files: {files}}}");
            text.replacen("spec:", &spec, 1)
        })
    };
    for path in ["/.git/HEAD", "/opt/bare/HEAD"] {
        let error = refused(&with(path), &output, None);
        let wanted = format!("machine cp-1: {path} would make a Git repository");
        assert!(error.contains(&wanted), "{error}");
        assert!(!output.join("cp-1").exists());
    }
    // Debian's resolvconf reads it.
    rendered(&with("/etc/resolvconf/resolv.conf.d/head"), &output, None);
}

#[test]
fn mistakes_are_named_with_their_field() {
    let folder = tempfile::tempdir().expect("folder");
    let output = folder.path().join("out");
    let error_of = |name: &str, from: &str, to: &str| {
        let own = manifest(name);
        let source = if own.exists() { own } else { example(name) };
        let manifest = changed(folder.path(), &source, |text| text.replace(from, to));
        refused(&manifest, &output, None)
    };
    for (name, from, to, wanted) in [
        ("ha.yaml", "replicas: 3", "replicas: 4", "spec.replicas: 4"),
        ("ha.yaml", "replicas: 3", "replicas: three", "spec.replicas"),
        (
            "ha.yaml",
            "replicas: 3",
            "",
            "\": spec: missing field `replicas`",
        ),
        (
            "ha.yaml",
            "198.18.0.12",
            "0.0.0.0",
            "spec.machines[cp-2].address",
        ),
        (
            "ha.yaml",
            "failureDomain: rack-b",
            "failuredomain: b",
            "spec.machines[1].failuredomain",
        ),
        (
            "ha.yaml",
            "endpoint:\n    host: api.prod.example.net\n    port: 6443",
            "endpoint: [api.prod.example.net, 6443]",
            "spec.endpoint: is a list, but it has fields",
        ),
        (
            "ha.yaml",
            "seedbed.dev/v1alpha1",
            "example.net/v1",
            "holds no ControlPlane, EtcdCluster or NodePool",
        ),
        ("ha.yaml", "spec:", "spec: [", "is not YAML"),
        (
            "files.yaml",
            "name: edge-kernel, key",
            "name: other, key",
            "contentFrom",
        ),
        (
            "files.yaml",
            "/etc/sysctl.d/60-inotify.conf",
            "/etc/kubernetes/kubelet.conf",
            "is a file that Seedbed writes itself",
        ),
        (
            "files.yaml",
            "/etc/sysctl.d/60-inotify.conf",
            "/var/lib/etcd/member",
            "reserved",
        ),
    ] {
        let error = error_of(name, from, to);
        assert!(error.contains(wanted), "{from} -> {to}: {error}");
        assert!(!output.join("cp-1").exists());
    }
    let secret = error_of("files.yaml", "stringData:", "stringData: 5\nother:");
    assert!(secret.contains("Secret \"edge-registry\"") && secret.contains("stringData"));
    assert!(
        !secret.contains("replace-me"),
        "no secret in an error: {secret}"
    );
    let twice = changed(folder.path(), &manifest("single.yaml"), |text| {
        format!("{text}---\n{text}")
    });
    let error = refused(&twice, &output, None);
    assert!(error.contains("two objects ControlPlane lab"), "{error}");
    let namespaces = changed(folder.path(), &manifest("single.yaml"), |text| {
        let other = text.replace("namespace: clusters", "namespace: lab");
        format!("{text}---\n{}", other.replace("name: lab", "name: other"))
    });
    let error = refused(&namespaces, &output, None);
    assert!(
        error.contains("several namespaces: clusters, lab"),
        "{error}"
    );
    let missing = refused(Path::new("/nowhere.yaml"), &output, None);
    assert!(
        missing.contains("/nowhere.yaml cannot be read"),
        "{missing}"
    );
}

#[test]
fn habits_from_kubeadm_get_one_message_with_the_fix() {
    let folder = tempfile::tempdir().expect("folder");
    let output = folder.path().join("out");
    let error_of = |from: &str, to: &str| {
        let manifest = changed(folder.path(), &example("minimal.yaml"), |text| {
            text.replacen(from, to, 1)
        });
        refused(&manifest, &output, None)
    };
    let (list, quotes) = ("a list of name and value", "; put it in quotes");
    for (field, fix) in [
        ("apiServer: {extraArgs: {a: b}}", list),
        ("apiServer: {extraArgs: [{name: v, value: 30}]}", quotes),
        ("apiServer: {extraArgs: [{name: v, value: true}]}", quotes),
        (
            "apiServer: {extraArgs: [{name: --v, value: '3'}]}",
            "without leading dashes",
        ),
        ("endpoint: api.example.net:6443", "write host and port"),
        ("patches: [{target: etcd, patch: {a: b}}]", "`patch: |`"),
        (
            "network: {podCIDRs: ['10.244.0.0/16,fd00::/56']}",
            "use two entries",
        ),
    ] {
        let error = error_of("spec:", &format!("spec:\n  {field}"));
        assert!(error.contains(fix), "{field}: {error}");
        assert_eq!(error.matches(" spec.").count(), 1, "{field}: {error}");
    }
    let version = error_of("version: v", "version: 1.37 # ");
    assert!(version.contains(quotes), "{version}");
    let kubeadm = error_of("seedbed.dev/v1alpha1", "kubeadm.k8s.io/v1beta4");
    assert!(kubeadm.contains("`seedbed import -f FILE`"), "{kubeadm}");
}

/// The error of `ha.yaml` after this edit.
fn refusal(edit: impl Fn(&str) -> String) -> String {
    let folder = tempfile::tempdir().expect("folder");
    let manifest = changed(folder.path(), &manifest("ha.yaml"), edit);
    refused(&manifest, &folder.path().join("out"), None)
}

#[test]
fn what_exceeds_a_limit_of_the_crd_is_refused() {
    let commands = vec!["date"; 65].join(", ");
    let config = format!("spec:\n  machineConfig: {{preCommands: [{commands}]}}");
    let error = refusal(|text| text.replacen("spec:", &config, 1));
    let wanted = "spec.machineConfig.preCommands: has 65 entries, and the API takes at most 64";
    assert!(error.contains(wanted), "{error}");
}

#[test]
fn what_breaks_a_rule_of_the_crd_is_refused() {
    for (field, wanted) in [
        (
            "addons: [{name: my cni, content: a}]",
            r#"spec.addons[0].name: is "my cni"; name must be a label value"#,
        ),
        (
            "addons: [{name: metrics-server, disabled: true}]",
            "disable an addon of the preset: network, policies or metrics",
        ),
        (
            "addons: [{name: cni}]",
            "spec.addons[0]: builtin, content or contentFrom must be given",
        ),
    ] {
        let error = refusal(|text| text.replacen("spec:", &format!("spec:\n  {field}"), 1));
        assert!(error.contains(wanted), "{error}");
    }
}

#[test]
fn a_misspelt_object_is_not_skipped() {
    let beside = |head: &str| format!("\n---\n{head}\nmetadata: {{name: other}}\n");
    for (head, nearest) in [
        (
            "apiVersion: seedbed.dev/v1alpha1\nkind: ETCDCluster",
            "EtcdCluster",
        ),
        (
            "apiVersion: seedbed.dev/v1alpha1\nkind: WorkerPool",
            "NodePool",
        ),
        ("apiVersion: seedbed.dev/v1\nkind: NodePool", "NodePool"),
        (
            "apiVersion: sedbed.dev/v1alpha1\nkind: NodePool",
            "NodePool",
        ),
        ("kind: NodePool", "NodePool"),
    ] {
        let error = refusal(|text| text.to_owned() + &beside(head));
        assert!(
            error.contains(&format!("; write kind {nearest} and ")),
            "{error}"
        );
    }
    let error = refusal(|text| text.replacen("spec:", "taints: []\nspec:", 1));
    assert!(error.contains("unknown field taints"), "{error}");
    let folder = tempfile::tempdir().expect("folder");
    let foreign = beside("apiVersion: karpenter.sh/v1\nkind: NodePool");
    let manifest = changed(folder.path(), &manifest("ha.yaml"), |text| {
        text.to_owned() + &foreign
    });
    rendered(&manifest, &folder.path().join("out"), None);
}
