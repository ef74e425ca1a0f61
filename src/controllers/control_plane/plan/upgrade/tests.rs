mod etcd;

use std::sync::Arc;

use k8s_openapi::api::core::v1::{Node, Secret};
use seedbed_clients::workload::NodeView;
use seedbed_core::conditions::Reason;
use seedbed_core::domain::NodeName;
use seedbed_core::machine::{Deviation, Impact, RestartProgress};
use seedbed_core::resolve::control_plane::{Inputs, resolve};
use seedbed_core::rollout::MachineAnswers;
use serde_json::{Value, json};

use super::*;
use crate::minimal;

const OLD: &str = "00000000000000aa";
const NEW: &str = "00000000000000bb";

/// Three machines whose spec asks for the newest release.
fn object(status: Value) -> crd::ControlPlane {
    minimal::three_machines(json!({"status": status}))
}

fn status(runs: &str, published: &str) -> Value {
    json!({"version": runs, "published": {"version": published, "etcdImageTag": "3.6.18-0"}})
}

#[test]
fn a_release_begins_when_everything_is_whole_and_no_kubelet_is_left_behind() {
    let next = |published: &str, busy: Option<&str>, left_behind: Option<&str>| {
        let object = object(status("v1.36.8", published));
        let resolved = resolve(&object, &Inputs::default()).unwrap();
        let live = Live {
            left_behind: left_behind.map(str::to_owned),
            ..Live::default()
        };
        let runs = Some("v1.36.8".parse().unwrap());
        let busy = busy.map(str::to_owned);
        let upgrade = upgrade(&resolved, None, runs, &live, busy).unwrap();
        let held = upgrade.held.map(|why| why.message);
        (upgrade.next.version.to_string(), held)
    };
    let is = |version: &str, held: Option<&str>| (version.to_owned(), held.map(str::to_owned));
    let (busy, old) = (Some("cp-2: nothing listens"), Some("upgrade w-1"));
    assert_eq!(next("v1.36.8", None, None), is("v1.37.1", None));
    assert_eq!(next("v1.36.8", busy, None), is("v1.36.8", busy));
    assert_eq!(next("v1.36.8", None, old), is("v1.36.8", old));
    // It has begun.
    assert_eq!(next("v1.37.1", busy, old), is("v1.37.1", None));
}

#[test]
fn no_release_begins_whose_kubelet_does_not_start_on_a_machine() {
    let held = |kubelet: &str, source: Value, cgroup_v1: bool| {
        let object: crd::ControlPlane = minimal::three_machines(json!({
            "spec": {
                "agent": {"enabled": true, "image": "registry.example.net/seedbed:0.1.0"},
                "kubelet": {"source": source},
                "rollout": {"strategy": "InPlace"},
            },
            "status": status("v1.34.4", "v1.34.4"),
        }));
        let resolved = resolve(&object, &Inputs::default()).unwrap();
        let node = json!({"metadata": {"name": "cp-2"},
            "status": {"nodeInfo": {"kubeletVersion": kubelet}}});
        let account = Account {
            cgroup_v1,
            ..Account::default()
        };
        let live = Live {
            nodes: vec![NodeView::from(
                serde_json::from_value::<Node>(node).unwrap(),
            )],
            answers: MachineAnswers::of_agent(&"cp-2".parse().unwrap(), Ok(account)),
            ..Live::default()
        };
        let runs = Some("v1.34.4".parse().unwrap());
        let upgrade = upgrade(&resolved, None, runs, &live, None);
        upgrade.unwrap().held
    };
    let official = || json!({"url": {}});
    let why = held("v1.34.4", official(), true).unwrap();
    let says = "cp-2: the kubelet of v1.37.1 ";
    assert!(why.message.starts_with(says), "{why:?}");
    assert_eq!(why.reason, Reason::MachineUnfit);
    assert_eq!(held("v1.34.4", official(), false), None);
    // The kubelet accepts cgroup v1 already, or Seedbed does not replace it.
    assert_eq!(held("v1.35.12", official(), true), None);
    assert_eq!(held("v1.34.4", Value::Null, true), None);
}

#[test]
fn a_version_runs_when_all_machines_have_it() {
    let running = |labels: [&str; 3], known: Value| {
        let object = object(known);
        let resolved = resolve(&object, &Inputs::default()).unwrap();
        let nodes = ["cp-1", "cp-2", "cp-3"].into_iter().zip(labels);
        let nodes = nodes.map(|(name, revision)| {
            let labels = json!({names::LABEL_NODE_REVISION: revision});
            let node = json!({"metadata": {"name": name, "labels": labels},
                "status": {"nodeInfo": {"kubeletVersion": "v1.35.3"}}});
            NodeView::from(serde_json::from_value::<Node>(node).unwrap())
        });
        let revisions = ["cp-1", "cp-2", "cp-3"].map(|name| (name.to_owned(), NEW.to_owned()));
        let live = Live {
            revisions: revisions.into(),
            nodes: nodes.collect(),
            ..Live::default()
        };
        let running = running_version(&object, &resolved.control_plane, &live);
        running.unwrap().to_string()
    };
    let known = || status("v1.36.8", "v1.37.1");
    assert_eq!(running([NEW, NEW, NEW], known()), "v1.37.1");
    assert_eq!(running([NEW, OLD, NEW], known()), "v1.36.8");
    // Kubelets may be older than API servers, but not newer.
    assert_eq!(running([NEW, OLD, NEW], Value::Null), "v1.35.3");
}

/// If its scheduler does not start, the last machine gets the manifests of the earlier release back. So the next release must not
/// begin, and people may choose the earlier one again.
#[test]
fn a_version_does_not_run_before_the_last_pod_answers() {
    let object = object(status("v1.36.8", "v1.37.1"));
    let resolved = resolve(&object, &Inputs::default()).unwrap();
    let control_plane = &resolved.control_plane;
    let names = || control_plane.machines.iter().map(|machine| &machine.name);
    let running = |step: Option<&str>| {
        let node = |name: &NodeName| {
            let node = json!({"metadata": {"name": name.as_str()}});
            NodeView::from(serde_json::from_value::<Node>(node).unwrap())
        };
        // Every agent finds all new files.
        let account = Account {
            last_restart: Some(RestartProgress {
                name: "a change".to_owned(),
                step: step.map(str::to_owned),
                failed: None,
            }),
            ..Account::default()
        };
        let agents = names().map(|name| (name.clone(), Ok(account.clone())));
        let revisions = names().map(|name| (name.to_string(), NEW.to_owned()));
        let live = Live {
            revisions: revisions.collect(),
            nodes: names().map(node).collect(),
            answers: MachineAnswers {
                agents: agents.collect(),
                ..MachineAnswers::default()
            },
            ..Live::default()
        };
        let running = running_version(&object, control_plane, &live);
        running.unwrap().to_string()
    };
    assert_eq!(running(Some("restart kube-scheduler")), "v1.36.8");
    assert_eq!(running(None), "v1.37.1");
}

/// Kubelets of 1.35 get other arguments than those of 1.34, and one may run 1.35 already when an API server stops answering.
#[test]
fn nobody_goes_back_once_kubelets_may_follow() {
    const API_SERVER: &str = "/etc/kubernetes/manifests/kube-apiserver.yaml";
    const KUBELET: &str = "/var/lib/kubelet/kubeadm-flags.env";
    let known = |wanted: &str, api_server: Option<&str>| -> crd::ControlPlane {
        let mut status = status("v1.34.4", "v1.35.12");
        status["apiServerVersion"] = json!(api_server);
        minimal::three_machines(json!({"spec": {"version": wanted}, "status": status}))
    };
    // `lacks` has a file that each machine has yet to get, as its agent reports; `None`: the agent does not answer.
    let told = |api_server: Option<&str>, lacks: [Option<&str>; 3]| {
        let object = known("v1.35.12", api_server);
        let resolved = resolve(&object, &Inputs::default()).unwrap();
        let machines = resolved.control_plane.machines.iter().zip(lacks);
        let agents = machines.map(|(machine, lacks)| {
            let account = lacks.map(|path| Account {
                deviations: vec![Deviation::changed(path, Impact::Kubelet, false)],
                ..Account::default()
            });
            let silent = || "nothing listens".to_owned();
            (machine.name.clone(), account.ok_or_else(silent))
        });
        let live = Live {
            answers: MachineAnswers {
                agents: agents.collect(),
                ..MachineAnswers::default()
            },
            ..Live::default()
        };
        let control_plane = &resolved.control_plane;
        let running = running_version(&object, control_plane, &live);
        // The next release waits for all kubelets.
        assert_eq!(running.unwrap().to_string(), "v1.34.4");
        let told = api_server_version(&object, control_plane, running, &live);
        told.map(|version| version.to_string())
    };
    let (old, new) = (Some(API_SERVER), Some(KUBELET));
    let all = Some("v1.35.12".to_owned());
    assert_eq!(told(None, [new, old, new]), None);
    assert_eq!(told(None, [new, None, new]), None);
    assert_eq!(told(None, [new, new, new]), all);
    assert_eq!(told(all.as_deref(), [new, None, new]), all);

    let refused = |api_server: Option<&str>| {
        let resolved = resolve(&known("v1.34.4", api_server), &Inputs::default());
        resolved.err().map(|problems| problems[0].to_string())
    };
    assert_eq!(refused(None), None);
    let why = refused(all.as_deref()).unwrap();
    assert!(why.contains("choose v1.35.x or later"), "{why}");
}

/// The seed was restored from a backup older than the upgrade.
#[test]
fn no_machine_goes_back_because_a_seed_has_forgotten_an_upgrade() {
    let mut object: crd::ControlPlane = minimal::three_machines(json!({
        "spec": {"version": "v1.36.8"},
        "status": status("v1.36.8", "v1.36.8"),
    }));
    let resolved = resolve(&object, &Inputs::default()).unwrap();
    let running = |says: Option<&str>| {
        let live = Live {
            api_version: says.map(|says| says.parse().unwrap()),
            ..Live::default()
        };
        let running = running_version(&object, &resolved.control_plane, &live);
        running.unwrap().to_string()
    };
    assert_eq!(running(None), "v1.36.8");
    // An earlier release that API servers report does not count.
    assert_eq!(running(Some("v1.35.12")), "v1.36.8");
    assert_eq!(running(Some("v1.37.1")), "v1.37.1");
    object.status.as_mut().unwrap().version = Some("v1.37.1".to_owned());
    let refused = resolve(&object, &Inputs::default()).err().unwrap();
    let why = refused[0].to_string();
    assert!(why.contains("choose v1.37.x or later"), "{why}");
}

/// The releases that machine configs get next, with this EtcdCluster and these Secrets.
fn published_next(
    object: crd::ControlPlane,
    etcd: Value,
    secrets: BTreeMap<String, Secret>,
) -> String {
    let observed = Observed {
        secrets,
        etcd: Some(minimal::etcd_cluster(etcd)),
        object: Arc::new(object),
        contents: BTreeMap::new(),
        adopted: None,
        expiries: BTreeMap::new(),
    };
    let recorded = with_published(&observed.object, &observed);
    let resolved = resolve(&recorded, &Inputs::default()).unwrap();
    resolved.versions.now.to_string()
}

/// Otherwise machines would get `spec.version` at once.
#[test]
fn a_lost_record_is_in_the_machine_configs() {
    let config = |name: &str, version: &str| {
        let annotations = json!({names::ANNOTATION_VERSION: version});
        let config = json!({"metadata": {"name": name, "annotations": annotations}});
        let config: Secret = serde_json::from_value(config).unwrap();
        (name.to_owned(), config)
    };
    let now = |known: Value, started: bool, etcd_runs: &str| {
        let object = object(known);
        let slot = |name: &str| json!({"machine": name, "generation": 0, "started": started});
        let slots = ["cp-1", "cp-2"].map(slot);
        let ledger = json!({"founding": {"token": "t", "members": []}, "slots": slots});
        let member = json!({"name": "cp-1", "version": etcd_runs});
        let status = json!({"ledger": ledger, "members": [member]});
        let etcd = json!({"spec": {"version": "3.6.18"}, "status": status});
        let secrets = [
            config("prod-cp-1", "v1.36.8"),
            config("prod-cp-2", "v1.35.12"),
            config("prod-cp-3", "v1.34.4"), // It was replaced.
        ];
        published_next(object, etcd, secrets.into())
    };
    let same = "3.6.18";
    let lost = now(Value::Null, true, same);
    assert_eq!(lost, "v1.35.12 with etcd 3.6.18-0");
    let known = || status("v1.36.8", "v1.36.8");
    assert_eq!(now(known(), true, same), "v1.36.8 with etcd 3.6.18-0");
    // Members run a later release than an older backup knows.
    let later = now(known(), true, "3.7.6");
    assert_eq!(later, "v1.36.8 with etcd 3.7.6-0");
    // No machine has booted: it may boot with any release.
    let published = json!({"published": {"version": "v1.36.8"}});
    let first = now(published, false, same);
    assert_eq!(first, "v1.37.1 with etcd 3.7.5-0");
}

#[test]
fn objects_of_the_workload_cluster_follow_the_last_machine() {
    let version = |runs: &str, published: &str| {
        let object = object(status(runs, published));
        let resolved = resolve(&object, &Inputs::default()).unwrap();
        let control_plane = of_running_release(&object, &resolved.control_plane);
        control_plane.version.to_string()
    };
    assert_eq!(version("v1.36.8", "v1.37.1"), "v1.36.8");
    assert_eq!(version("v1.37.1", "v1.37.1"), "v1.37.1");
    // Objects do not wait for a patch release.
    assert_eq!(version("v1.37.0", "v1.37.0"), "v1.37.1");
}

#[test]
fn kubelets_that_are_too_old_are_named() {
    let of = |versions: &[(&str, &str)]| {
        let versions = versions.iter();
        let versions = versions.map(|(node, version)| ((*node).to_owned(), (*version).to_owned()));
        left_behind(&versions.collect(), 37)
    };
    assert_eq!(of(&[("cp-1", "v1.36.8"), ("w-1", "v1.34.0")]), None);
    let why = of(&[("w-1", "v1.33.4-eks-1"), ("w-2", "v1.34.0")]).unwrap();
    assert!(
        why.contains("v1.34 or later: upgrade those of w-1 (v1.33.4-eks-1), or reimage"),
        "{why}"
    );
    let names: Vec<String> = (0..20).map(|number| format!("w-{number}")).collect();
    let many: Vec<(&str, &str)> = names.iter().map(|name| (&**name, "v1.31.1")).collect();
    let why = of(&many).unwrap();
    assert!(why.contains(" and 12 more, or reimage"), "{why}");
    // Messages in the status have at most 4,096 characters.
    let long = "x".repeat(1 << 20);
    let why = of(&[(long.as_str(), "v1.31.1")]).unwrap();
    assert!(why.len() < 4_096 && why.ends_with(", or reimage their machines"));
}

#[test]
fn objects_of_an_api_that_is_dropped_are_deleted_first() {
    assert_eq!(undeletable(&[], 36), None);
    let resource = "workloads.v1alpha1.scheduling.k8s.io";
    let why = undeletable(&[resource.to_owned()], 36).unwrap();
    let command = format!("kubectl delete {resource} --all --all-namespaces");
    assert!(
        why.starts_with("v1.36 ") && why.ends_with(&command),
        "{why}"
    );
}
