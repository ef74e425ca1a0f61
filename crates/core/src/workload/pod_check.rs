//! The end-to-end check of each Node: its objects, what its pods say, and which Node is to blame. Pure.
//!
//! A DaemonSet has one pod on each Node. That pod calls a few others, the API's Service and the cluster's DNS, and is Ready while
//! all answer. It has no token: an annotation names its peers, and the last line of its log says what fails. Because it never
//! restarts, a short-lived pod proves from time to time that the Node can still start one. That pod also calls a port of the probe
//! which the check's NetworkPolicy closes. `canary` has the new Services with which probes try kube-proxy and CoreDNS.

pub mod canary;

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::crd::{ControlPlaneSpec, NodeFault, PodCheckLeg};
use crate::domain::sha256_hex;
use crate::objects::names::{NODE_LABEL_POOL, ROLE_CONTROL_PLANE};

pub const NAMESPACE: &str = "kube-system";
/// Of the DaemonSet and of its NetworkPolicy.
pub const NAME: &str = "seedbed-pod-check";
/// On all objects of the check. Its value is [`PROBE`], [`START`] or [`canary::ROLE`].
pub const LABEL: &str = "seedbed.dev/pod-check";
pub const PROBE: &str = "probe";
pub const START: &str = "start";
/// On a probe: the addresses that it calls, separated by spaces.
pub const ANNOTATION_PEERS: &str = "seedbed.dev/peers";
/// On a probe: when its Node last started a short-lived pod.
pub const ANNOTATION_STARTED: &str = "seedbed.dev/last-start";
/// On a probe: what the last short-lived pod has found at [`CLOSED_PORT`], a space, and the [`addons_hash`] of that time.
pub const ANNOTATION_POLICY: &str = "seedbed.dev/closed-port";
/// The termination messages of a short-lived pod.
pub const PORT_OPEN: &str = "open";
pub const PORT_CLOSED: &str = "closed";
/// Where a probe finds [`ANNOTATION_PEERS`].
pub const PEERS_FILE: &str = "/peers/addresses";
/// A probe echoes at both ports, and closes the second one while something fails.
pub const ECHO_PORT: u16 = 10272;
pub const READY_PORT: u16 = 10273;
/// A probe echoes here, too, but its NetworkPolicy admits nobody.
pub const CLOSED_PORT: u16 = 10274;
/// How many others a probe calls, and is called by, however large the cluster is.
pub const PEERS: usize = 3;

const PROGRAM: &str = "/usr/local/bin/seedbed";

/// What a probe has failed to reach twice in a row.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Failures {
    pub peers: BTreeSet<IpAddr>,
    pub service: bool,
    pub name: bool,
    /// The same for the [`canary`], but for most of a minute.
    pub new_service: bool,
    pub new_name: bool,
}

impl Failures {
    /// Reads the log of a probe. A hostile Node can blame no more peers than it has.
    pub fn from_log(log: &str) -> Option<Self> {
        let failures: Self = serde_json::from_str(log.lines().last()?).ok()?;
        (failures.peers.len() <= PEERS).then_some(failures)
    }
}

/// Whether an image is in no registry, so that only machines which Seedbed has set up have it.
pub fn is_local(image: &str) -> bool {
    image.starts_with("seedbed.invalid/")
}

/// Another addon may enforce NetworkPolicies, so what was found with other addons says nothing.
pub fn addons_hash(spec: &ControlPlaneSpec) -> String {
    let addons = json!(Vec::from_iter(spec.enabled_addons()));
    let mut hash = sha256_hex(addons.to_string());
    hash.truncate(8);
    hash
}

/// The NetworkPolicy and the DaemonSet. `name` is what probes resolve; `None`: the cluster may have no DNS.
pub fn objects(image: &str, name: Option<&str>) -> [Value; 2] {
    let labels = json!({LABEL: PROBE});
    let metadata = json!({"name": NAME, "namespace": NAMESPACE, "labels": labels});
    // Policies add up, so this one outweighs any that denies all.
    let policy = json!({
        "apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "metadata": metadata,
        "spec": {
            "podSelector": {"matchLabels": labels},
            "policyTypes": ["Ingress", "Egress"],
            "ingress": [{"ports": [{"port": ECHO_PORT}, {"port": READY_PORT}]}],
            "egress": [{}],
        },
    });
    let mut arguments = vec!["pod-check".to_owned()];
    arguments.extend(name.map(|name| format!("--resolve={name}")));
    let mut pod = pod_spec(image, &arguments);
    let (folder, file) = PEERS_FILE.rsplit_once('/').unwrap_or_default();
    let field = json!({"fieldPath": format!("metadata.annotations['{ANNOTATION_PEERS}']")});
    pod["volumes"] = json!([
        {"name": "peers", "downwardAPI": {"items": [{"path": file, "fieldRef": field}]}},
        {"name": "canary", "configMap": {"name": NAME, "optional": true}},
    ]);
    pod["containers"][0]["volumeMounts"] = json!([
        {"name": "peers", "mountPath": folder},
        {"name": "canary", "mountPath": canary::FOLDER},
    ]);
    pod["containers"][0]["readinessProbe"] =
        json!({"tcpSocket": {"port": READY_PORT}, "periodSeconds": 3, "failureThreshold": 1});
    pod["dnsConfig"] =
        json!({"options": [{"name": "timeout", "value": "1"}, {"name": "attempts", "value": "1"}]});
    pod["nodeSelector"] = json!({"kubernetes.io/os": "linux"});
    if is_local(image) {
        let terms = [ROLE_CONTROL_PLANE, NODE_LABEL_POOL]
            .map(|label| json!({"matchExpressions": [{"key": label, "operator": "Exists"}]}));
        pod["affinity"]["nodeAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"] =
            json!({"nodeSelectorTerms": terms});
    }
    let set = json!({
        "apiVersion": "apps/v1", "kind": "DaemonSet", "metadata": metadata,
        "spec": {
            "selector": {"matchLabels": labels},
            // No application depends on these pods, and a dead Node must not hold up their update.
            "updateStrategy": {"rollingUpdate": {"maxUnavailable": "100%"}},
            "revisionHistoryLimit": 1,
            "template": {"metadata": {"labels": labels}, "spec": pod},
        },
    });
    [policy, set]
}

/// A pod that tries the [`CLOSED_PORT`] at the `address` of the `probe` on its Node, and ends. It belongs to that probe, so
/// `kubectl drain` does not stop at it.
pub fn start_pod(image: &str, node: &str, probe: &str, probe_uid: &str, address: IpAddr) -> Value {
    let mut spec = pod_spec(
        image,
        &["pod-check".to_owned(), format!("--knock={address}")],
    );
    spec["nodeName"] = node.into();
    spec["restartPolicy"] = "OnFailure".into();
    let owner = json!({"apiVersion": "v1", "kind": "Pod", "name": probe, "uid": probe_uid, "controller": true});
    json!({
        "apiVersion": "v1", "kind": "Pod",
        "metadata": {"name": format!("{probe}-start"), "namespace": NAMESPACE, "labels": {LABEL: START}, "ownerReferences": [owner]},
        "spec": spec,
    })
}

/// A pod for a dry run, which never starts.
pub fn trial_pod() -> Value {
    let spec = pod_spec("registry.k8s.io/pause:3.10", &[]);
    json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"generateName": "seedbed-dry-run-"}, "spec": spec})
}

/// It has no priority class, so it never displaces a pod, and it passes Pod Security's `restricted`.
fn pod_spec(image: &str, arguments: &[String]) -> Value {
    json!({
        "automountServiceAccountToken": false,
        "enableServiceLinks": false,
        "terminationGracePeriodSeconds": 1,
        "tolerations": [{"operator": "Exists"}],
        "securityContext": {"runAsNonRoot": true, "runAsUser": 65532, "seccompProfile": {"type": "RuntimeDefault"}},
        "containers": [{
            "name": "check", "image": image, "command": [PROGRAM], "args": arguments,
            "imagePullPolicy": if is_local(image) { "Never" } else { "IfNotPresent" },
            "resources": {"requests": {"cpu": "1m", "memory": "8Mi"}, "limits": {"memory": "64Mi"}},
            "securityContext": {"allowPrivilegeEscalation": false, "readOnlyRootFilesystem": true, "capabilities": {"drop": ["ALL"]}},
        }],
    })
}

/// The places of those that the probe at `index` calls, in a ring of `count`. A Node that comes or goes changes only its neighbours.
pub fn peers(index: usize, count: usize) -> impl Iterator<Item = usize> {
    (1..count.min(PEERS + 1)).map(move |step| (index + step) % count)
}

/// A Node whose probe is not Ready.
pub struct Suspect {
    pub node: String,
    pub failures: Failures,
    /// The kernel setting that keeps the Node from forwarding packets, if its agent has found one.
    pub forwarding_off: Option<String>,
}

/// Blames as few Nodes as explain the failed calls. `nodes` has the address of each probe whose word counts, including those of
/// the `suspects`. `are_all`: every probe is among the suspects, or is not Ready either.
pub fn blame(
    nodes: &BTreeMap<IpAddr, String>,
    suspects: &[Suspect],
    are_all: bool,
) -> Vec<NodeFault> {
    let fault = |node: Option<&str>, leg| NodeFault {
        node: node.map(str::to_owned),
        leg,
        ..NodeFault::default()
    };
    let mut faults = cut_off(nodes, suspects, are_all);
    // The pods of CoreDNS, or an API server, may be on a Node that is cut off.
    if !faults.is_empty() {
        return faults;
    }
    for leg in [
        PodCheckLeg::Service,
        PodCheckLeg::Name,
        PodCheckLeg::NewService,
    ] {
        // The cluster's DNS is behind a Service, too.
        let has_failed = |failures: &Failures| match leg {
            PodCheckLeg::Service => failures.service,
            PodCheckLeg::NewService => failures.new_service && !failures.service,
            // A Node that follows no changes may still send to pods of CoreDNS that are gone.
            _ => failures.name && !failures.service && !failures.new_service,
        };
        let failing = Vec::from_iter(suspects.iter().filter(|one| has_failed(&one.failures)));
        if are_all && failing.len() == suspects.len() && failing.len() > 1 {
            faults.push(fault(None, leg));
        } else {
            faults.extend(failing.iter().map(|one| NodeFault {
                forwarding_off: one.forwarding_off.clone(),
                ..fault(Some(&one.node), leg)
            }));
        }
    }
    // All Nodes share CoreDNS, and only hear of a new name at different times.
    if faults.is_empty() && suspects.iter().any(|one| one.failures.new_name) {
        faults.push(fault(None, PodCheckLeg::NewName));
    }
    faults
}

fn cut_off(
    nodes: &BTreeMap<IpAddr, String>,
    suspects: &[Suspect],
    are_all: bool,
) -> Vec<NodeFault> {
    let mut calls: Vec<[&str; 2]> = Vec::new();
    for suspect in suspects {
        let peers = suspect.failures.peers.iter();
        calls.extend(
            peers.filter_map(|address| Some([&*suspect.node, nodes.get(address)?.as_str()])),
        );
    }
    let forwarding_off = |node: &str| {
        let suspect = suspects.iter().find(|one| one.node == node);
        suspect?.forwarding_off.clone()
    };
    let all_calls = suspects.len() * peers(0, nodes.len()).count();
    let has_cause = suspects.iter().any(|one| one.forwarding_off.is_some());
    if are_all && !calls.is_empty() && calls.len() == all_calls && !has_cause {
        return vec![NodeFault {
            leg: PodCheckLeg::Pods,
            ..NodeFault::default()
        }];
    }
    let mut faults = Vec::new();
    while let Some(node) = calls.iter().flatten().copied().max_by_key(|node| {
        let failed = calls.iter().filter(|call| call.contains(node)).count();
        (forwarding_off(node).is_some(), failed)
    }) {
        let own = Vec::from_iter(calls.extract_if(.., |call| call.contains(&node)));
        let others = |end: usize| {
            let others = own.iter().map(|call| call[end]);
            Vec::from_iter(
                others
                    .filter(|other| *other != node)
                    .take(PEERS)
                    .map(str::to_owned),
            )
        };
        faults.push(NodeFault {
            node: Some(node.to_owned()),
            leg: PodCheckLeg::Pods,
            cannot_reach: others(1),
            not_reached_from: others(0),
            forwarding_off: forwarding_off(node),
            cause: None,
        });
    }
    faults
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The faults among so many Nodes, if `fails` says whether a call from one to another does.
    fn blamed(
        count: usize,
        fails: impl Fn(usize, usize) -> bool,
        without_forwarding: Option<usize>,
    ) -> Vec<Option<String>> {
        let address = |index: usize| IpAddr::from([10, 244, (index / 256) as u8, index as u8]);
        let nodes = (0..count).map(|index| (address(index), format!("n{index}")));
        let suspects = (0..count).map(|from| Suspect {
            node: format!("n{from}"),
            failures: Failures {
                peers: (peers(from, count).filter(|to| fails(from, *to)))
                    .map(address)
                    .collect(),
                ..Failures::default()
            },
            forwarding_off: (without_forwarding == Some(from)).then(String::new),
        });
        let suspects = Vec::from_iter(suspects.filter(|one| !one.failures.peers.is_empty()));
        let faults = blame(&nodes.collect(), &suspects, suspects.len() == count);
        faults.into_iter().map(|fault| fault.node).collect()
    }

    #[test]
    fn the_node_that_is_cut_off_is_blamed_and_not_its_peers() {
        let only = |node: &str| vec![Some(node.to_owned())];
        for count in [3, 4, 5, 500] {
            assert_eq!(blamed(count, |a, b| a == 1 || b == 1, None), only("n1"));
            assert_eq!(blamed(count, |_, to| to == 1, None), only("n1"));
            assert_eq!(blamed(count, |from, _| from == 1, None), only("n1"));
            assert_eq!(blamed(count, |_, _| true, None), [None]);
            assert_eq!(blamed(count, |_, _| false, None), []);
        }
        // Of two, only a fact can tell which.
        assert_eq!(blamed(2, |_, _| true, None), [None]);
        assert_eq!(blamed(2, |_, _| true, Some(0)), only("n0"));
        assert_eq!(blamed(1, |_, _| true, None), []);
    }

    #[test]
    fn each_probe_calls_and_is_called_by_as_many_in_a_pool_of_any_size() {
        for count in [4, 50, 500] {
            let mut called = vec![0; count];
            for index in 0..count {
                assert_eq!(peers(index, count).filter(|to| *to != index).count(), PEERS);
                peers(index, count).for_each(|to| called[to] += 1);
            }
            assert_eq!(called, vec![PEERS; count]);
        }
    }

    #[test]
    fn a_call_to_a_probe_that_has_gone_counts_for_nothing() {
        let suspect = Suspect {
            node: "a".to_owned(),
            failures: Failures::from_log("earlier\n{\"peers\": [\"10.0.0.9\"]}\n").unwrap(),
            forwarding_off: None,
        };
        let nodes = [(IpAddr::from([10, 0, 0, 1]), "a".to_owned())].into();
        assert_eq!(blame(&nodes, &[suspect], true), []);
        let many = r#"{"peers": ["10.0.0.1", "10.0.0.2", "10.0.0.3", "10.0.0.4"]}"#;
        assert_eq!(Failures::from_log(many), None);
    }
}
