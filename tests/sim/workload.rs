//! A workload cluster: its API, and what its kubelets and its controller manager do there.
//!
//! Pods end as soon as they are evicted, if their kubelet runs. Kubelets request no serving certificates
//! (`tests/seed/join_security`), and only those of `own_seed` renew Leases.

use std::collections::BTreeMap;
use std::sync::Arc;

use http::Method;
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::ByteString;
use rcgen::{CertificateParams, DistinguishedName, DnType, KeyPair};
use seedbed::objects::names;
use seedbed::tokens::NODE_POOL_GROUP;
use seedbed::tokens::request::{CLIENT_SIGNER, NODES};
use seedbed_core::out_of_service::turn;
use seedbed_core::workload::{firewall, pod_check};
use serde_json::{Value, json};

use crate::api::{Failure, Request, Response, respond};
use crate::store::{Change, Id, Object, Store, items};
use crate::transcript::{Entry, Log};

const REQUEST: &str = "CertificateSigningRequest";
const TOKEN_PREFIX: &str = "bootstrap-token-";

pub const UNREACHABLE: &str = "node.kubernetes.io/unreachable";
/// How long a Node stays Ready without a heartbeat.
pub const GRACE: SignedDuration = SignedDuration::from_secs(50);

/// On a pod that a PodDisruptionBudget protects: what the API server says instead of evicting it.
const BUDGET: &str = "sim/budget";

/// On a pod: what it has printed.
pub const LOG: &str = "sim/log";

/// On a pod that pulls an image: the program in it.
const PULLS: &str = "seedbed.dev/pulls-image-of";

#[derive(Clone, Default)]
pub struct Workload {
    pub store: Store,
    /// How many certificates were requested.
    requests: usize,
    /// Since when the kubelet of each of these Nodes has not run.
    dead: BTreeMap<String, Timestamp>,
}

fn node_id(name: &str) -> Id {
    Id::new("Node", "", name)
}

/// The ID of a pod, from `namespace/name`.
fn pod_id(pod: &str) -> Id {
    let (namespace, name) = pod.split_once('/').unwrap();
    Id::new("Pod", namespace, name)
}

impl Workload {
    /// Answers a request of the operator.
    pub fn serve(
        &mut self,
        mut request: Request,
        now: Timestamp,
        log: &mut Log,
    ) -> Result<Response, Failure> {
        if request.subresource.as_deref() == Some("log") {
            let pod = self.store.get(&request.id).unwrap();
            return Ok(respond(
                200,
                pod.annotation(LOG).unwrap_or_default().to_owned(),
            ));
        } else if !request.writes() {
            return request.read(&mut self.store);
        }
        if let Some(answer) = request.delete_collection(&mut self.store) {
            return Ok(answer);
        }
        match request.subresource.as_deref() {
            Some("eviction") => return self.evict(&request.id, now, log),
            Some("approval") => {
                request.body["status"]["conditions"][0]["lastUpdateTime"] = json!(now)
            }
            None if request.id.kind == "Service"
                && request.id.name.starts_with(pod_check::NAME)
                && request.is_apply() =>
            {
                let last = request.id.name.bytes().fold(0, u8::wrapping_add);
                request.body["spec"]["clusterIP"] = format!("10.96.1.{last}").into();
            }
            _ => {}
        }
        let is_graceful =
            request.method == Method::DELETE && request.body["gracePeriodSeconds"] != 0;
        if is_graceful && request.id.kind == "Pod" && self.leave_to_kubelet(&request.id, now) {
            return Ok(respond(
                200,
                self.store.get(&request.id).unwrap().bytes(false),
            ));
        }
        let change = request.write(&mut self.store, now)?;
        tell(&request, &change, log);
        Ok(request.written(&change))
    }

    /// Marks a pod as being deleted, if no kubelet is there to end it. Returns whether that is so.
    fn leave_to_kubelet(&mut self, id: &Id, now: Timestamp) -> bool {
        let is_stranded = |pod: &Arc<Object>| {
            pod.text("/spec/nodeName")
                .is_some_and(|node| self.dead.contains_key(node))
        };
        let Some(pod) = self.store.get(id).filter(is_stranded) else {
            return false;
        };
        let mut ending = pod.json();
        if ending["metadata"]["deletionTimestamp"].is_null() {
            ending["metadata"]["deletionTimestamp"] = json!(now + SignedDuration::from_secs(30));
        }
        self.store.put(id, ending, now);
        true
    }

    /// Notes whether the kubelet of a Node runs. One that does ends the pods that are being deleted.
    pub fn note_kubelet(&mut self, node: &str, runs: bool, now: Timestamp) {
        if !runs {
            self.dead.entry(node.to_owned()).or_insert(now);
        } else if self.dead.remove(node).is_some() {
            let ending = self.store.all("Pod").filter(|pod| {
                pod["spec"]["nodeName"] == node && !pod["metadata"]["deletionTimestamp"].is_null()
            });
            for pod in ending.cloned().collect::<Vec<_>>() {
                self.store.delete(&pod.id);
            }
        }
    }

    /// Marks the Nodes whose kubelets are dead as unreachable, and no others.
    pub fn mark_dead_nodes(&mut self, now: Timestamp) {
        for node in Vec::from_iter(self.store.all("Node").cloned()) {
            let is_dead = self
                .dead
                .get(&node.id.name)
                .is_some_and(|since| now >= *since + GRACE);
            let mut taints = items(&node["spec"]["taints"]).iter();
            if is_dead != taints.any(|taint| taint["key"] == UNREACHABLE) {
                self.set_reachable(&node, !is_dead, now);
            }
        }
    }

    /// Changes the condition and the taints of a Node, as a controller manager does.
    pub fn set_reachable(&mut self, node: &Object, is_reachable: bool, now: Timestamp) {
        let mut changed = node.json();
        let mut taints = items(&changed["spec"]["taints"]).to_vec();
        taints.retain(|taint| taint["key"] != UNREACHABLE);
        changed["status"]["conditions"][0] = if is_reachable {
            json!({"type": "Ready", "status": "True"})
        } else {
            taints.push(json!({"key": UNREACHABLE, "effect": "NoSchedule"}));
            json!({"type": "Ready", "status": "Unknown", "message": "Kubelet stopped posting node status."})
        };
        if taints != items(&changed["spec"]["taints"]) {
            changed["spec"]["taints"] = taints.into();
        }
        self.store.put(&node.id, changed, now);
    }

    /// Gives a Node the taint with which a person says that its machine is off. `None`: there is no such Node.
    pub fn declare_gone(&mut self, name: &str, now: Timestamp) -> Option<()> {
        let mut node = self.store.get(&node_id(name))?.json();
        let mut taints = items(&node["spec"]["taints"]).to_vec();
        taints.insert(
            0,
            json!({"key": names::TAINT_OUT_OF_SERVICE, "effect": "NoExecute"}),
        );
        node["spec"]["taints"] = taints.into();
        self.store.put(&node_id(name), node, now);
        Some(())
    }

    /// Stores a volume as Longhorn has them.
    pub fn put_volume(&mut self, name: &str, robustness: &str, now: Timestamp) {
        let volume = json!({"apiVersion": "longhorn.io/v1beta2", "kind": "Volume", "status": {"robustness": robustness}});
        self.store
            .put(&Id::new("Volume", "longhorn-system", name), volume, now);
    }

    fn evict(&mut self, id: &Id, now: Timestamp, log: &mut Log) -> Result<Response, Failure> {
        let pod = self
            .store
            .get(id)
            .ok_or(Failure(404, "NotFound", "no such pod".to_owned()))?;
        if let Some(why) = pod.annotation(BUDGET) {
            return Err(Failure(429, "TooManyRequests", why.to_owned()));
        }
        if !self.leave_to_kubelet(id, now) {
            self.store.delete(id);
        }
        log.say(format!("evicts pod {}/{}", id.namespace, id.name));
        Ok(respond(
            201,
            json!({"status": "Success", "code": 201}).to_string(),
        ))
    }

    /// Registers a Node, as its kubelet does. One that exists keeps all but its status.
    pub fn register(&mut self, name: &str, version: &str, address: Option<String>, now: Timestamp) {
        let new = json!({"apiVersion": "v1", "kind": "Node", "spec": {}});
        let mut node = self
            .store
            .get(&node_id(name))
            .map_or(new, |node| node.json());
        let addresses = address.map(|address| json!([{"type": "InternalIP", "address": address}]));
        node["status"] = json!({
            "addresses": addresses,
            "conditions": [{"type": "Ready", "status": "True"}],
            "nodeInfo": {"kubeletVersion": version},
        });
        self.store.put(&node_id(name), node, now);
    }

    /// Changes a field of a Node's status, by its JSON pointer. `None`: there is no such Node.
    pub fn report(&mut self, name: &str, pointer: &str, value: &str, now: Timestamp) -> Option<()> {
        let mut node = self.store.get(&node_id(name))?.json();
        *node["status"].pointer_mut(pointer)? = json!(value);
        self.store.put(&node_id(name), node, now);
        Some(())
    }

    pub fn delete_node(&mut self, name: &str) -> Option<Arc<Object>> {
        self.store.delete(&node_id(name))
    }

    /// Runs a pod on a Node. `budget` says why it may not be evicted. A name that ends with `-0` is that of a StatefulSet's pod.
    pub fn run_pod(&mut self, pod: &str, node: &str, budget: Option<&str>, now: Timestamp) {
        let owner = json!({"apiVersion": "apps/v1", "kind": "StatefulSet", "name": "db", "uid": "db", "controller": true});
        let owners = Vec::from_iter(pod.ends_with("-0").then_some(owner));
        let object = json!({
            "apiVersion": "v1",
            "kind": "Pod",
            "metadata": {"annotations": {BUDGET: budget}, "ownerReferences": owners},
            "spec": {"nodeName": node, "containers": []},
        });
        self.store.put(&pod_id(pod), object, now);
    }

    /// Adds a pod of kube-proxy that keeps crashing, and has its DaemonSet count it.
    pub fn crash_kube_proxy(&mut self, node: &str, now: Timestamp) {
        let id = Id::new("DaemonSet", "kube-system", "kube-proxy");
        let mut set = self.store.get(&id).unwrap().json();
        set["status"] = json!({
            "currentNumberScheduled": 3, "desiredNumberScheduled": 3, "numberMisscheduled": 0, "numberReady": 2,
            "numberUnavailable": 1,
        });
        let container = json!({
            "name": "kube-proxy", "image": "kube-proxy", "imageID": "", "ready": false, "restartCount": 5,
            "state": {"waiting": {"reason": "CrashLoopBackOff"}},
        });
        let pod = json!({
            "apiVersion": "v1",
            "kind": "Pod",
            "metadata": set["spec"]["template"]["metadata"],
            "spec": {"nodeName": node, "containers": []},
            "status": {"containerStatuses": [container]},
        });
        self.store.put(&id, set, now);
        self.store
            .put(&pod_id(&format!("kube-system/kube-proxy-{node}")), pod, now);
    }

    pub fn run_deployments(&mut self, now: Timestamp) {
        for deployment in self.store.all("Deployment").cloned().collect::<Vec<_>>() {
            let mut running = deployment.json();
            let (generation, count) = (
                &deployment["metadata"]["generation"],
                &deployment["spec"]["replicas"],
            );
            running["status"] = json!({
                "observedGeneration": generation, "replicas": count, "updatedReplicas": count, "availableReplicas": count, "readyReplicas": count,
            });
            self.store.put(&deployment.id, running, now);
        }
        for set in self.store.all("DaemonSet").cloned().collect::<Vec<_>>() {
            let mut running = set.json();
            running["status"] = json!({
                "observedGeneration": set["metadata"]["generation"], "currentNumberScheduled": 0, "desiredNumberScheduled": 0,
                "numberMisscheduled": 0, "numberReady": 0,
            });
            self.store.put(&set.id, running, now);
        }
    }

    pub fn publish_front_proxy(&mut self, bundle: &str, now: Timestamp) {
        let map = json!({"apiVersion": "v1", "kind": "ConfigMap", "data": {"requestheader-client-ca-file": bundle}});
        self.store.put(
            &Id::new(
                "ConfigMap",
                "kube-system",
                "extension-apiserver-authentication",
            ),
            map,
            now,
        );
    }

    pub fn end_pod(&mut self, pod: &str) {
        self.store.delete(&pod_id(pod));
    }

    /// Runs the pods that pull images on a Node to their end.
    pub fn pull_images(&mut self, node: &str, now: Timestamp) {
        let pending = self.store.all("Pod").filter(|pod| {
            pod.label(PULLS).is_some() && pod["spec"]["nodeName"] == node && pod["status"].is_null()
        });
        for pod in pending.cloned().collect::<Vec<_>>() {
            let mut ended = pod.json();
            ended["status"] = json!({"phase": "Succeeded"});
            self.store.put(&pod.id, ended, now);
        }
    }

    /// Whether the API server accepts a bootstrap token, `id.secret`.
    pub fn accepts(&self, token: &str, now: Timestamp) -> bool {
        let (id, secret) = token.split_once('.').unwrap();
        let stored = self.store.get(&Id::new(
            "Secret",
            "kube-system",
            &format!("{TOKEN_PREFIX}{id}"),
        ));
        stored.is_some_and(|stored| {
            stored.data("token-secret").unwrap() == secret.as_bytes() && expiration(&stored) > now
        })
    }

    /// Requests a client certificate for a Node with a bootstrap token. Returns the name of the request.
    pub fn request_certificate(&mut self, node: &str, token_id: &str, now: Timestamp) -> String {
        let mut subject = DistinguishedName::new();
        subject.push(DnType::OrganizationName, NODES);
        subject.push(DnType::CommonName, format!("system:node:{node}"));
        let mut params = CertificateParams::default();
        params.distinguished_name = subject;
        let signed = params.serialize_request(&KeyPair::generate().unwrap());
        let request = json!({
            "apiVersion": "certificates.k8s.io/v1",
            "kind": REQUEST,
            "spec": {
                "signerName": CLIENT_SIGNER,
                "username": format!("system:bootstrap:{token_id}"),
                "groups": ["system:authenticated", "system:bootstrappers", NODE_POOL_GROUP],
                "usages": ["digital signature", "client auth"],
                "request": ByteString(signed.unwrap().pem().unwrap().into_bytes()),
            },
        });
        self.requests += 1;
        let name = format!("csr-{}", self.requests);
        self.store.put(&Id::new(REQUEST, "", &name), request, now);
        name
    }

    /// Whether a request has its certificate. `None`: somebody has deleted it.
    pub fn is_signed(&self, request: &str) -> Option<bool> {
        let request = self.store.get(&Id::new(REQUEST, "", request))?;
        Some(request.text("/status/certificate").is_some())
    }

    /// Gives approved requests a certificate, as a controller manager does. The operator reads only its validity.
    pub fn sign_approved(&mut self, now: Timestamp) {
        let approved = self.store.all(REQUEST).filter(|request| {
            let status = &request["status"];
            status["conditions"][0]["type"] == "Approved" && status["certificate"].is_null()
        });
        for request in approved.cloned().collect::<Vec<_>>() {
            let mut params = CertificateParams::default();
            let backdated = now - SignedDuration::from_mins(5);
            params.not_before =
                rcgen::date_time_ymd(1970, 1, 1) + backdated.as_duration().unsigned_abs();
            let certificate = params.self_signed(&KeyPair::generate().unwrap()).unwrap();
            let mut signed = request.json();
            signed["status"]["certificate"] = json!(ByteString(certificate.pem().into_bytes()));
            self.store.put(&request.id, signed, now);
        }
    }
}

fn expiration(token: &Object) -> Timestamp {
    String::from_utf8(token.data("expiration").unwrap())
        .unwrap()
        .parse()
        .unwrap()
}

/// Adds a write of the operator to the transcript.
fn tell(request: &Request, change: &Change, log: &mut Log) {
    let object = change.after.as_ref().or(change.before.as_ref()).unwrap();
    let (name, is_deleted) = (&object.id.name, change.after.is_none());
    let text = match object.id.kind {
        "Secret" if name.starts_with(TOKEN_PREFIX) => {
            let (id, slot) = log.token(name.trim_start_matches(TOKEN_PREFIX));
            match request.method {
                Method::DELETE => return log.push(Entry::Revoked(id)),
                Method::POST => format!("makes token {id} of {slot} until {}", expiration(object)),
                _ => format!("extends token {id} of {slot} until {}", expiration(object)),
            }
        }
        REQUEST if is_deleted => format!("deletes {name}"),
        REQUEST if request.subresource.as_deref() == Some("status") => format!("signs {name}"),
        REQUEST => {
            let answer = items(&object["status"]["conditions"]).last().unwrap();
            let field = |name: &str| answer[name].as_str().unwrap();
            match field("type") {
                "Approved" => format!("approves {name}: {}", field("message")),
                _ => format!("denies {name}: {}: {}", field("reason"), field("message")),
            }
        }
        "Lease" if name == turn::LEASE && is_deleted => "returns the turn".to_owned(),
        "Lease" if name == turn::LEASE => "takes the turn".to_owned(),
        "Node" if is_deleted => format!("deletes Node {name}"),
        "Node" => {
            let (labels, spec) = (&request.body["metadata"]["labels"], &request.body["spec"]);
            match labels.get(names::NODE_LABEL_CORDONED) {
                _ if request.is_apply() => format!("labels Node {name}"),
                _ if items(&spec["taints"])
                    .last()
                    .is_some_and(|taint| taint["key"] == names::TAINT_OUT_OF_SERVICE) =>
                {
                    format!("taints Node {name} as out of service")
                }
                // Taints come with labels, which have a line.
                _ if spec.get("taints").is_some() => return,
                Some(Value::Null) => format!("lets Node {name} take pods again"),
                Some(_) => format!("cordons Node {name}"),
                None if labels.is_null() => format!("notes on Node {name} when its drain began"),
                None => format!("notes on Node {name}: {labels}"),
            }
        }
        _ if object.label(pod_check::LABEL).is_some() || name == firewall::NAME => return,
        "Pod" => match (object.label(PULLS), object.text("/spec/nodeName")) {
            (Some(_), _) if is_deleted => return,
            (Some(program), Some(node)) => {
                return log.push(Entry::Pulled(format!("{program} on {node}")));
            }
            _ => format!("deletes pod {}/{name}", object.id.namespace),
        },
        _ => return log.push(Entry::Applied),
    };
    log.say(text);
}
