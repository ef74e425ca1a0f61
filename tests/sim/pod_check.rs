//! The pods of the pod check. A probe fails to reach its peers if either machine forwards no packets.
//! Only the built-in addon enforces NetworkPolicies.

use jiff::{SignedDuration, Timestamp};
use seedbed_core::workload::pod_check::canary::{KEY, Target};
use seedbed_core::workload::pod_check::{
    ANNOTATION_PEERS, LABEL, NAME, NAMESPACE, PORT_CLOSED, PORT_OPEN, START,
};
use serde_json::json;

use crate::store::{Id, Store};
use crate::workload::LOG;
use crate::world::World;

/// On a pod: since when its Node has been gone.
const ORPHANED: &str = "sim/orphaned";
/// Kubernetes looks for such pods every 20 s, and then waits for 40 s.
const QUARANTINE: SignedDuration = SignedDuration::from_secs(60);

/// How long a probe takes to hear of a new Service, and to give up on it.
const LAG: SignedDuration = SignedDuration::from_secs(45);

impl World {
    /// Does what the DaemonSet's controller, the kubelets and the probes do.
    pub fn run_pod_check(&mut self) {
        let (now, store) = (
            self.clock.now(),
            &mut self.workloads.get_mut("prod").unwrap().store,
        );
        let Some(set) = store.get(&Id::new("DaemonSet", NAMESPACE, NAME)) else {
            return;
        };
        collect_slices(store);
        let new_name = misses_canary(store, self.dns_frozen_at, now);
        let address = |node: &str| format!("10.244.{}.2", &node[3..]);
        let cut_off = self
            .machines
            .iter()
            .filter(|(_, machine)| machine.is_forwarding_off || !machine.is_on);
        let cut_off = Vec::from_iter(cut_off.map(|(name, _)| address(name)));
        for (name, machine) in &self.machines {
            let id = Id::new("Pod", NAMESPACE, &format!("{NAME}-{name}"));
            let Some(node) = store.get(&Id::new("Node", "", name)) else {
                collect_orphan(store, &id, now);
                continue;
            };
            let stored = store.get(&id);
            let mut pod = stored
                .as_ref()
                .map_or_else(|| set["spec"]["template"].clone(), |pod| pod.json());
            if machine.is_on && !machine.is_kubelet_stopped {
                let peers = stored
                    .as_ref()
                    .and_then(|pod| pod.annotation(ANNOTATION_PEERS));
                let mut failed = Vec::from_iter(peers.unwrap_or_default().split_whitespace());
                failed.retain(|peer| {
                    machine.is_forwarding_off || cut_off.iter().any(|other| other == peer)
                });
                let new_service = misses_canary(store, machine.proxy_frozen_at, now);
                let passes = failed.is_empty() && !new_service && !new_name;
                let is_ready = if passes { "True" } else { "False" };
                let started = pod["metadata"]["creationTimestamp"]
                    .as_str()
                    .map_or(now.to_string(), str::to_owned);
                pod["metadata"]["annotations"][LOG] =
                    json!({"peers": failed, "newService": new_service, "newName": new_name})
                        .to_string()
                        .into();
                pod["spec"]["nodeName"] = name.as_str().into();
                pod["status"] = json!({
                    "phase": "Running", "hostIP": machine.address, "podIP": address(name),
                    "conditions": [{"type": "Ready", "status": is_ready}, {"type": "ContainersReady", "status": is_ready}],
                    "containerStatuses": [{"name": "check", "image": "", "imageID": "", "ready": passes, "restartCount": 0,
                        "state": {"running": {"startedAt": started}}}],
                });
            } else if stored.is_none() {
                continue;
            } else if node["status"]["conditions"][0]["status"] != "True" {
                pod["status"]["conditions"][0]["status"] = "False".into();
            }
            if let Some(annotations) = pod["metadata"]["annotations"].as_object_mut() {
                annotations.remove(ORPHANED);
            }
            (pod["apiVersion"], pod["kind"]) = ("v1".into(), "Pod".into());
            store.put(&id, pod, now);
        }
        self.end_start_pods();
    }

    /// Each of these pods reports whether a NetworkPolicy has closed its port.
    fn end_start_pods(&mut self) {
        let now = self.clock.now();
        let store = &mut self.workloads.get_mut("prod").unwrap().store;
        for pod in Vec::from_iter(
            store
                .all("Pod")
                .filter(|pod| pod.label(LABEL) == Some(START))
                .cloned(),
        ) {
            let machine = self.machines.get(pod.text("/spec/nodeName").unwrap());
            if machine.is_some_and(|machine| machine.is_on && !machine.is_kubelet_stopped) {
                let mut ended = pod.json();
                let enforcer = store.get(&Id::new("DaemonSet", NAMESPACE, "network-policies"));
                let message = if enforcer.is_some() {
                    PORT_CLOSED
                } else {
                    PORT_OPEN
                };
                ended["status"] = json!({
                    "phase": "Succeeded",
                    "containerStatuses": [{"name": "check", "image": "", "imageID": "", "ready": false, "restartCount": 0,
                        "state": {"terminated": {"exitCode": 0, "message": message}}}],
                });
                store.put(&pod.id, ended, now);
            }
        }
    }
}

/// The pod of a deleted Node keeps its last status until it is collected.
fn collect_orphan(store: &mut Store, id: &Id, now: Timestamp) {
    let Some(pod) = store.get(id) else {
        return;
    };
    let Some(since) = pod.annotation(ORPHANED) else {
        let mut orphan = pod.json();
        orphan["metadata"]["annotations"][ORPHANED] = now.to_string().into();
        store.put(id, orphan, now);
        return;
    };
    if now.duration_since(since.parse().unwrap()) >= QUARANTINE {
        store.delete(id);
    }
}

/// Whether a probe keeps failing to reach the newest Service, through a program that may be frozen.
fn misses_canary(store: &Store, frozen_at: Option<Timestamp>, now: Timestamp) -> bool {
    let Some(map) = store.get(&Id::new("ConfigMap", NAMESPACE, NAME)) else {
        return false;
    };
    let target: Target = serde_json::from_str(map["data"][KEY].as_str().unwrap()).unwrap();
    let exists = |kind| {
        store
            .get(&Id::new(kind, NAMESPACE, &target.service))
            .is_some()
    };
    let is_unknown = frozen_at.is_some_and(|frozen| target.made > frozen && now >= frozen + LAG);
    is_unknown || !exists("Service") || !exists("EndpointSlice")
}

/// As the garbage collector does.
fn collect_slices(store: &mut Store) {
    for slice in Vec::from_iter(store.all("EndpointSlice").cloned()) {
        let owner = slice.text("/metadata/ownerReferences/0/name").unwrap();
        if store.get(&Id::new("Service", NAMESPACE, owner)).is_none() {
            store.delete(&slice.id);
        }
    }
}
