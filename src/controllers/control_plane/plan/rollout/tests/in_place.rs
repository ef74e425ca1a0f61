//! What an agent can change by restarts, and what only a boot brings.

use k8s_openapi::api::core::v1::Node;
use seedbed_clients::workload::NodeView;
use seedbed_core::machine::{Account, Deviation, Impact, KUBELET_CONFIG, LackingFile};
use seedbed_core::resolve::control_plane::{Inputs, resolve};
use seedbed_core::rollout::{Drain, InPlace, MachineAnswers};
use serde_json::{Value, json};

use super::*;
use crate::minimal;

const MANIFEST: &str = "/etc/kubernetes/manifests/kube-apiserver.yaml";

/// A machine whose API server has an older manifest.
fn outdated() -> Account {
    Account {
        deviations: vec![Deviation::changed(MANIFEST, Impact::StaticPod, false)],
        restarting: vec![LackingFile::old(MANIFEST)],
        boot_revision: Some("boot".to_owned()),
        ..Account::default()
    }
}

fn seen(account: Result<Account, String>) -> Result<InPlace, String> {
    seen_with(
        &resolved(minimal::VERSION, &Value::Null),
        "v1.37.1",
        account,
    )
}

/// A control plane whose spec asks for v1.37.1. Its machines get the `published` version now, and kubelets from this `source`.
fn resolved(published: &str, source: &Value) -> Resolved {
    let object: crd::ControlPlane = minimal::control_plane(json!({
        "spec": {
            "agent": {"enabled": true, "image": "registry.example.net/seedbed:0.1.0"},
            "kubelet": {"source": source},
            "rollout": {"strategy": "InPlace"},
        },
        "status": {"version": published, "published": {"version": published}},
    }));
    resolve(&object, &Inputs::default()).unwrap()
}

/// The same on a machine whose kubelet `runs` this version.
fn seen_with(
    resolved: &Resolved,
    runs: &str,
    account: Result<Account, String>,
) -> Result<InPlace, String> {
    let name: NodeName = "cp-1".parse().unwrap();
    let labels = json!({names::LABEL_NODE_BOOT_REVISION: "boot"});
    let node = json!({
        "metadata": {"name": "cp-1", "labels": labels},
        "status": {"nodeInfo": {"kubeletVersion": runs}},
    });
    let node: Node = serde_json::from_value(node).unwrap();
    let live = Live {
        nodes: vec![NodeView::from(node)],
        answers: MachineAnswers::of_agent(&name, account),
        ..Live::default()
    };
    let (object, none) = (
        minimal::control_plane(json!({})),
        (BTreeMap::new(), BTreeMap::new()),
    );
    let group = group(&object, resolved, None, &live, (&none.0, &none.1));
    group.in_place(&group.machines[0])
}

#[test]
fn an_agent_restarts_pods_only_where_nothing_else_differs() {
    let found = seen(Ok(outdated())).unwrap();
    assert_eq!(found.steps, ["restart kube-apiserver"]);
    assert_eq!(found.obstacle, None);
    type Change = fn(&mut Account);
    let cases: [(&str, Change); 6] = [
        (
            "choose Reprovision for /etc/kubernetes/pki/sa.key",
            |account| {
                let path = "/etc/kubernetes/pki/sa.key";
                let file = Deviation::changed(path, Impact::StaticPod, false);
                account.deviations.push(file);
            },
        ),
        ("choose Reprovision for /etc/kubernetes/motd", |account| {
            let file = Deviation::changed("/etc/kubernetes/motd", Impact::Machine, false);
            account.deviations.push(file);
        }),
        (
            "choose Reprovision for what only a boot brings",
            |account| account.boot_revision = Some("another boot".to_owned()),
        ),
        ("was changed; take that back first", |account| {
            account.restarting.clear();
            account.deviations[0].is_edited = true;
        }),
        ("new files or a new agent", |account| {
            let file = account.restarting[0].clone();
            account.lacking.push(file);
        }),
        ("apiserver.crt was changed; take that back", |account| {
            account.kept_edit = Some("apiserver.crt was changed".to_owned());
        }),
    ];
    for (why, change) in cases {
        let mut account = outdated();
        change(&mut account);
        let obstacle = seen(Ok(account)).unwrap().obstacle.unwrap_or_default();
        assert!(obstacle.contains(why), "{obstacle:?} does not say {why:?}");
    }
    assert_eq!(
        seen(Err("it is silent".to_owned())),
        Err("it is silent".to_owned())
    );
}

#[test]
fn a_kubelet_restarts_for_its_files_and_for_a_program_that_it_can_get() {
    let config = LackingFile::old(KUBELET_CONFIG);
    let (official, none) = (json!({"url": {}}), Value::Null);
    let fetched = "fetch kubelet v1.37.1, restart kubelet";
    let restarted =
        "stop kube-apiserver, restart kubelet and all static pods, restart kube-apiserver";
    let later = format!("cordon, fetch kubelet v1.37.1, {restarted}");
    // It would be four releases behind.
    let before = format!("cordon, fetch kubelet v1.36.8, {restarted}");
    for (runs, published, source, files, expected) in [
        ("v1.37.1", "v1.37.1", &official, vec![], ""),
        ("v1.37.0", "v1.37.1", &none, vec![], ""),
        (
            "v1.37.0",
            "v1.37.1",
            &none,
            vec![config.clone()],
            "restart kubelet",
        ),
        ("v1.37.0", "v1.37.1", &official, vec![], fetched),
        (
            "v1.37.0-gke.1",
            "v1.37.1",
            &official,
            vec![config.clone()],
            fetched,
        ),
        ("unknown", "v1.37.1", &official, vec![], ""),
        // Kubelets change their minor release once, after the API servers have the last one.
        ("v1.34.4", "v1.36.8", &official, vec![], ""),
        (
            "v1.34.4",
            "v1.36.8",
            &official,
            vec![config],
            "restart kubelet",
        ),
        ("v1.34.4", "v1.37.1", &official, vec![], later.as_str()),
        ("v1.33.9", "v1.36.8", &official, vec![], before.as_str()),
        ("v1.33.9", "v1.36.8", &none, vec![], ""),
    ] {
        let account = Account {
            of_kubelet: files,
            ..outdated()
        };
        let found = seen_with(&resolved(published, source), runs, Ok(account)).unwrap();
        assert_eq!(found.kubelet.join(", "), expected, "{runs}, {published}");
    }
}

/// Pods on the others tolerate their taints, and mostly belong to DaemonSets.
#[test]
fn machines_that_take_all_pods_are_drained_for_another_minor_release() {
    for (effect, expected) in [
        ("NoSchedule", Drain::Cordon),
        ("PreferNoSchedule", Drain::Evict),
    ] {
        let mut resolved = resolved("v1.37.1", &json!({"url": {}}));
        resolved.control_plane.machines[0].taints[0].effect = effect.to_owned();
        let found = seen_with(&resolved, "v1.36.8", Ok(outdated())).unwrap();
        assert_eq!(found.drain, Some(expected), "{effect}");
    }
}

/// New files do not wait for the installation. The Node is drained in the same cases as for a kubelet that the agent fetches.
#[test]
fn a_kubelet_that_somebody_installs_restarts_once_it_is_there() {
    let resolved = resolved("v1.37.1", &json!({"manual": {}}));
    let restart = "use installed kubelet v1.37.1, restart kubelet";
    let minor = "cordon, use installed kubelet v1.37.1, stop kube-apiserver, restart kubelet and all static pods, \
                 restart kube-apiserver";
    let awaited = Some("v1.37.1");
    for (runs, installed, is_outdated, expected) in [
        ("v1.37.1", None, false, ("", None)),
        ("v1.37.0", None, false, ("", awaited)),
        (
            "v1.37.0",
            Some("v1.37.0"),
            true,
            ("restart kubelet", awaited),
        ),
        ("v1.37.0", Some("v1.37.1"), false, (restart, None)),
        ("v1.37.0", Some("v1.37.1"), true, (restart, None)),
        ("v1.36.8", Some("v1.36.8"), false, ("", awaited)),
        ("v1.36.8", Some("v1.37.1"), false, (minor, None)),
    ] {
        let config = is_outdated.then(|| LackingFile::old(KUBELET_CONFIG));
        let account = Account {
            of_kubelet: config.into_iter().collect(),
            installed_kubelet: installed.map(|version: &str| version.parse().unwrap()),
            ..outdated()
        };
        let found = seen_with(&resolved, runs, Ok(account)).unwrap();
        let awaited = found.awaited_kubelet.map(|version| version.to_string());
        let found = (found.kubelet.join(", "), awaited);
        assert_eq!((found.0.as_str(), found.1.as_deref()), expected, "{runs}");
    }
}
