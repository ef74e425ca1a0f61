//! `seedbed render` with several objects: they find each other, and their files do not collide.

use std::path::Path;

use seedbed::tokens::Token;
use serde_json::Value;

use super::{all_rendered, changed, example, manifest, refused, rendered, tree};

fn read(folder: &Path, path: &str) -> String {
    let path = folder.join(path);
    std::fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

/// Kind and name of every object in a file.
fn objects(text: &str) -> Vec<String> {
    let documents: Vec<Value> = serde_saphyr::from_multiple(text).expect("YAML");
    let name = |object: &Value| {
        let text = |value: &Value| value.as_str().expect("text").to_owned();
        format!(
            "{} {}",
            text(&object["kind"]),
            text(&object["metadata"]["name"])
        )
    };
    documents.iter().map(name).collect()
}

#[test]
fn api_servers_use_the_etcd_cluster_of_the_same_file() {
    let folder = tempfile::tempdir().expect("folder");
    let output = folder.path().join("out");
    rendered(&example("external-etcd.yaml"), &output, None);
    let api_server = "controlplane-apis/cp-1/etc/kubernetes/manifests/kube-apiserver.yaml";
    let text = read(&output, api_server);
    let members = "https://198.18.0.41:2379,https://198.18.0.42:2379,https://198.18.0.43:2379";
    assert!(
        text.contains(&format!("- --etcd-servers={members}\n")),
        "{text}"
    );
    assert!(text.contains("- --etcd-prefix=/"), "{text}");
    let ca = "etc/kubernetes/pki/etcd/ca.crt";
    let [theirs, ours] = ["controlplane-apis/cp-1", "etcdcluster-state/etcd-1"]
        .map(|machine| read(&output, &format!("{machine}/{ca}")));
    assert_eq!(theirs, ours);
    let tree = tree(&output);
    assert!(tree.contains_key("etcdcluster-state/etcd-3.user-data"));
    assert!(!tree.contains_key("etcdcluster-state/etcd-4"), "a spare");
    assert!(!tree.contains_key("controlplane-apis/cp-1/etc/kubernetes/manifests/etcd.yaml"));
    assert!(!tree.contains_key("pki/apis-etcd") && tree.contains_key("pki/state-etcd/tls.key"));
    let alone = changed(folder.path(), &example("external-etcd.yaml"), |text| {
        text.split_once("---\n").expect("two objects").1.to_owned()
    });
    let error = refused(&alone, &folder.path().join("alone"), None);
    assert!(
        error.contains("there is no EtcdCluster \"state\"") && error.contains("spec.etcd.external"),
        "{error}"
    );
}

#[test]
fn workers_get_everything_but_a_token() {
    let folder = tempfile::tempdir().expect("folder");
    let output = folder.path().join("out");
    let files = [example("ha.yaml"), example("workers.yaml")];
    let files = files.each_ref().map(|path| path.as_path());
    let said = all_rendered(&files, &output, None);
    let placeholder = "render.placeholdertoken";
    assert!(
        placeholder.parse::<Token>().is_ok(),
        "it has the form of a token"
    );
    assert!(
        said.contains(&format!("NodePool web: replace {placeholder} by")),
        "{said}"
    );
    let text = read(
        &output,
        "nodepool-web/w-1/etc/kubernetes/bootstrap-kubelet.conf",
    );
    assert!(text.contains(&format!("token: {placeholder}\n")), "{text}");
    assert!(text.contains("server: https://10.0.0.10:6443\n"), "{text}");
    let ca = "etc/kubernetes/pki/ca.crt";
    assert_eq!(
        read(&output, &format!("nodepool-web/w-1/{ca}")),
        read(&output, &format!("controlplane-prod/cp-1/{ca}"))
    );
    // All machines of an open pool boot from the same user data.
    assert!(output.join("nodepool-burst/burst.user-data").is_file());
    let rights = objects(&read(&output, "nodepool-burst/workload-objects.yaml"));
    assert_eq!(rights, ["ClusterRoleBinding seedbed:node-bootstrapper"]);
    let before = tree(&output);
    all_rendered(&files, &output, None);
    assert_eq!(tree(&output), before, "a second run writes the same");
    let error = refused(&example("workers.yaml"), &folder.path().join("alone"), None);
    assert!(
        error.contains("there is no ControlPlane \"prod\"") && error.contains("another -f"),
        "{error}"
    );
}

#[test]
fn the_objects_of_the_new_cluster_are_written() {
    let folder = tempfile::tempdir().expect("folder");
    let output = folder.path().join("out");
    rendered(&manifest("ha.yaml"), &output, None);
    let text = read(&output, "workload-objects.yaml");
    let objects = objects(&text);
    for wanted in [
        "ClusterRoleBinding kubeadm:cluster-admins",
        "ConfigMap kubeadm-config",
        "ConfigMap cluster-info",
        "DaemonSet kube-proxy",
        "Deployment coredns",
    ] {
        assert!(
            objects.iter().any(|name| name == wanted),
            "{wanted}: {objects:?}"
        );
    }
    assert!(
        text.contains("  ClusterConfiguration: |\n")
            && text.contains("\n    kind: ClusterConfiguration\n"),
        "for people to read: {text}"
    );
}

#[test]
fn nothing_has_the_place_of_something_else() {
    let folder = tempfile::tempdir().expect("folder");
    let output = folder.path().join("out");
    let names = changed(folder.path(), &manifest("ha.yaml"), |text| {
        let text = text.replace("name: cp-1", "name: pki");
        let text = text.replace("name: cp-2", "name: pki.json");
        text.replace("name: cp-3", "name: workload-objects.yaml")
    });
    rendered(&names, &output, None);
    for path in [
        "pki/prod-ca/tls.key",
        "pki_/etc/kubernetes/manifests/etcd.yaml",
        "pki_.json",
        "pki.json_/etc/kubernetes/manifests/etcd.yaml",
        "pki.json_.user-data",
        "workload-objects.yaml_.json",
        "workload-objects.yaml",
    ] {
        assert!(output.join(path).is_file(), "{path}");
    }
    // In the seed, too, an EtcdCluster may have the name of a ControlPlane that uses it.
    let one_name = changed(folder.path(), &example("external-etcd.yaml"), |text| {
        text.replace("name: state", "name: apis")
    });
    let output = folder.path().join("one-name");
    rendered(&one_name, &output, None);
    assert!(output.join("etcdcluster-apis/etcd-1.json").is_file());
    assert!(output.join("controlplane-apis/cp-1.json").is_file());
    let stacked = changed(folder.path(), &one_name, |text| {
        text.replace("  etcd:\n    clusterRef: {name: apis}\n", "")
    });
    let error = refused(&stacked, &folder.path().join("stacked"), None);
    assert!(error.contains("an EtcdCluster \"apis\" exists"), "{error}");
}

/// A single object is rendered into the output folder itself, several into a folder each. Certificates stay where they are.
#[test]
fn an_object_that_is_added_or_removed_leaves_nothing_behind() {
    let folder = tempfile::tempdir().expect("folder");
    let output = folder.path().join("out");
    let one = example("ha.yaml");
    rendered(&one, &output, None);
    let alone = tree(&output);
    assert!(alone.contains_key("cp-1.user-data"));
    all_rendered(&[&one, &example("workers.yaml")], &output, None);
    let names: Vec<String> = std::fs::read_dir(&output)
        .expect("output")
        .map(|entry| {
            entry
                .expect("entry")
                .file_name()
                .into_string()
                .expect("UTF-8")
        })
        .filter(|name| !name.starts_with('.'))
        .collect();
    let mut names = names;
    names.sort();
    assert_eq!(
        names,
        ["controlplane-prod", "nodepool-burst", "nodepool-web", "pki"]
    );
    rendered(&one, &output, None);
    let mut after = tree(&output);
    // No key is ever deleted.
    after.retain(|path, _| !path.starts_with("pki/prod-w-"));
    assert_eq!(after, alone);
}

/// Earlier releases rendered one object at a time, and wrote this record.
#[test]
fn an_older_output_is_gone_on_with() {
    let folder = tempfile::tempdir().expect("folder");
    let output = folder.path().join("out");
    rendered(&manifest("ha.yaml"), &output, None);
    let record = output.join(".seedbed-render.json");
    let older = r#"{"controlPlane": "clusters/prod", "machines": ["cp-1", "cp-2", "cp-3"]}"#;
    std::fs::write(&record, older).expect("record");
    let one = changed(folder.path(), &manifest("ha.yaml"), |text| {
        text.replace("replicas: 3", "replicas: 1")
    });
    rendered(&one, &output, None);
    assert!(output.join("cp-1.json").is_file());
    assert!(!output.join("cp-2").exists() && !output.join("cp-2.json").exists());
}
