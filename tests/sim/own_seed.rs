//! What is special about a cluster that manages itself: its operator needs its API, and its etcd holds the seed. Also the time that
//! passes in any cluster with a [`crate::user`].

use std::sync::Arc;

use bytes::Bytes;
use http::Method;
use jiff::Timestamp;
use seedbed::machine::MachinePod;
use seedbed::machine::virtual_ip::FORWARDER;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use crate::api::Failure;
use crate::etcd::Etcd;
use crate::seed::Seed;
use crate::store::{Id, Store};
use crate::workload::{GRACE, Workload};
use crate::world::World;

pub const VIRTUAL_IP: &str = "198.18.0.10";
/// Stands for a setting of the API servers with which the operator's pod cannot run, and that no agent has caught.
pub const LOCK_OUT: &str = "locks-out-the-operator";

/// The contents of etcd at one time.
pub struct Data {
    pub revision: i64,
    seed: Seed,
    workload: Workload,
}

pub fn of_operator(kind: &'static str) -> Id {
    Id::new(kind, "seedbed-system", "seedbed")
}

/// The place of a snapshot in [`World::snapshots`].
pub fn index_of(snapshot: &[u8]) -> usize {
    usize::from_be_bytes(snapshot[..size_of::<usize>()].try_into().unwrap())
}

impl World {
    pub fn workload(&mut self) -> &mut Workload {
        self.workloads.entry("prod".to_owned()).or_default()
    }

    pub fn etcd(&mut self) -> &mut Etcd {
        self.etcds.values_mut().next().unwrap()
    }

    fn data(&mut self) -> Arc<Data> {
        Arc::new(Data {
            revision: self.etcd().revision,
            seed: self.seed.clone(),
            workload: self.workload().clone(),
        })
    }

    /// A page, and its hash, as etcd sends a database.
    pub fn take_snapshot(&mut self) -> Bytes {
        let mut page = self.snapshots.len().to_be_bytes().to_vec();
        page.resize(4096, 0);
        // bbolt's magic number.
        page[16..20].copy_from_slice(&0xED0C_DAED_u32.to_le_bytes());
        let data = self.data();
        self.snapshots.push(data);
        [&page[..], &Sha256::digest(&page)].concat().into()
    }

    pub fn go_back_to(&mut self, data: &Data) {
        *self.workload() = data.workload.clone();
        if self.is_own_seed {
            self.seed = data.seed.clone();
            self.has_gone_back = true;
        }
    }

    /// Members with a quorum catch up, and the others keep what they had when they stopped.
    pub fn replicate(&mut self) {
        if self.etcds.is_empty() {
            return;
        }
        let has_quorum = self.etcds.values().any(|it| it.has_quorum(&self.machines));
        for name in Vec::from_iter(self.machines.keys().cloned()) {
            let machine = &self.machines[&name];
            let runs = machine
                .data_of
                .as_ref()
                .is_none_or(|it| machine.runs_member(it));
            let old = match machine.old_data.clone() {
                None if !runs => Some(self.data()),
                old => old.filter(|_| !runs || !has_quorum),
            };
            self.machines.get_mut(&name).unwrap().old_data = old;
        }
    }

    fn has_dead_webhook(&self) -> bool {
        let mut all = self
            .workloads
            .values()
            .flat_map(|it| it.store.all("ValidatingWebhookConfiguration"));
        all.any(|configuration| {
            let webhook = &configuration["webhooks"][0];
            webhook["failurePolicy"] == "Fail" && webhook["rules"].is_null()
        })
    }

    /// A webhook with rules is for the pods of the namespace that its selector names.
    fn has_dead_webhook_for(&self, path: &str) -> bool {
        let stores = self.workloads.values().map(|workload| &workload.store);
        let mut all = stores.flat_map(|store| store.all("ValidatingWebhookConfiguration"));
        all.any(|configuration| {
            let webhook = &configuration["webhooks"][0];
            let selected =
                webhook["namespaceSelector"]["matchLabels"]["kubernetes.io/metadata.name"].as_str();
            webhook["failurePolicy"] == "Fail"
                && selected.is_some_and(|namespace| {
                    path.ends_with(&format!("/namespaces/{namespace}/pods"))
                })
        })
    }

    fn is_full(&self) -> bool {
        self.etcds.values().any(|it| it.is_full)
    }

    /// Why admission or etcd refuses a request. A dry run does not reach etcd.
    pub fn refusal(&self, request: &http::Request<Bytes>) -> Option<Failure> {
        let uri = request.uri().to_string();
        let message = match *request.method() {
            Method::GET | Method::DELETE => return None,
            _ if self.has_dead_webhook_for(request.uri().path())
                || (self.has_dead_webhook()
                    && uri.contains("/namespaces/")
                    && !uri.contains("/kube-")) =>
            {
                r#"Internal error occurred: failed calling webhook "policy.example.net": service "gone" not found"#
            }
            _ if request.uri().path().rsplit('/').next() == self.denied_name => {
                "a policy has denied the request"
            }
            _ if self.is_full() && !uri.contains("dryRun") => {
                "etcdserver: mvcc: database space exceeded"
            }
            _ => return None,
        };
        Some(Failure(500, "InternalError", message.to_owned()))
    }

    pub fn has_endpoint(&self) -> bool {
        self.machines_at(VIRTUAL_IP).next().is_some()
    }

    pub fn takes_writes(&self) -> bool {
        self.has_endpoint() && !self.is_full() && !self.has_dead_webhook()
    }

    /// Lets the kubelets and Kubernetes' controllers work for a moment. Returns whether an operator leads.
    pub fn tick(&mut self) -> bool {
        self.has_heartbeats = true;
        let has_api = self.run_cluster();
        let leads = self
            .operators_store()
            .get(&of_operator("Deployment"))
            .is_some()
            && !self.locks_out_operator()
            && (!self.is_own_seed || (has_api && !self.has_dead_webhook()));
        let leads = leads || (self.has_stand_in && has_api);
        if leads {
            self.renew_operator(15);
        }
        leads
    }

    /// Whether all API servers have [`LOCK_OUT`].
    pub fn locks_out_operator(&self) -> bool {
        let manifests = self
            .machines
            .values()
            .filter_map(|machine| machine.disk.text(&MachinePod::ApiServer.manifest()));
        self.is_own_seed && manifests.filter(|text| text.contains(LOCK_OUT)).count() == 3
    }

    /// The cluster in which the operator runs.
    pub fn operators_store(&mut self) -> &mut Store {
        if self.is_own_seed {
            &mut self.workload().store
        } else {
            &mut self.seed.store
        }
    }

    pub fn renew_operator(&mut self, seconds: u32) {
        let now = self.clock.now();
        self.operators_store()
            .put(&of_operator("Lease"), lease(now, seconds), now);
    }

    /// Returns whether the cluster takes writes.
    fn run_cluster(&mut self) -> bool {
        self.settle();
        // The operator stops with its API.
        if std::mem::take(&mut self.has_gone_back) {
            return false;
        }
        let serving = self.machines.values().find(|it| self.is_ready(it));
        let Some(serving) = serving.filter(|_| !self.is_full()) else {
            return false;
        };
        let front_proxy = serving.disk.text("/etc/kubernetes/pki/front-proxy-ca.crt");
        let (front_proxy, now) = (front_proxy.unwrap().to_owned(), self.clock.now());
        self.workload().publish_front_proxy(&front_proxy, now);
        self.workload().run_deployments(now);
        self.run_nodes();
        self.run_pod_check();
        self.run_firewall();
        self.renew(
            &Id::new("Lease", "kube-system", "kube-controller-manager"),
            15,
        );
        if !self.is_scheduler_down {
            self.renew(&Id::new("Lease", "kube-system", "kube-scheduler"), 15);
        }
        true
    }

    fn run_nodes(&mut self) {
        let now = self.clock.now();
        for node in Vec::from_iter(self.workload().store.all("Node").cloned()) {
            let name = &node.id.name;
            let lease = Id::new("Lease", "kube-node-lease", name);
            let beats = self.machines.get(name).is_some_and(|it| {
                // The kubelet of a server uses its own API server.
                let has_api = if it.is_worker() {
                    self.has_endpoint() || it.disk.file(FORWARDER).is_some()
                } else {
                    self.is_ready(it)
                };
                it.is_on && !it.is_kubelet_stopped && has_api
            });
            if beats {
                self.renew(&lease, 40);
            }
            let renewed = self.workload().store.get(&lease);
            let renewed =
                renewed.and_then(|it| it.text("/spec/renewTime")?.parse::<Timestamp>().ok());
            let is_reachable = renewed.is_some_and(|renewed| now < renewed + GRACE);
            self.workload().set_reachable(&node, is_reachable, now);
        }
    }

    pub fn renew(&mut self, id: &Id, seconds: u32) {
        let now = self.clock.now();
        self.workload().store.put(id, lease(now, seconds), now);
    }
}

fn lease(renewed: Timestamp, seconds: u32) -> Value {
    let spec = json!({"renewTime": format!("{renewed:.6}"), "leaseDurationSeconds": seconds});
    json!({"apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "spec": spec})
}
