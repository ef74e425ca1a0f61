//! States of a control plane for `seedbed status`.
#![allow(dead_code, reason = "each test takes its part")]

use std::collections::BTreeSet;

use crate::minimal;
use jiff::Timestamp;
use seedbed::cli::status::{View, expected_secrets};
use seedbed::conditions::{REASONS, TYPES};
use seedbed::crd::{ControlPlane, EtcdCluster};
use serde_json::{Value, json};

const CREATED: &str = "2026-11-22T08:00:00Z";
pub const NOW: &str = "2026-11-22T08:03:20Z";

/// A condition, whose type and reason have to exist.
pub fn condition(kind: &str, status: &str, reason: &str, message: &str) -> Value {
    assert!(TYPES.iter().any(|(known, _)| *known == kind), "{kind}");
    let known = |(known, _): &(seedbed::conditions::Reason, _)| known.as_str() == reason;
    assert!(REASONS.iter().any(known), "{reason}");
    json!({"type": kind, "status": status, "reason": reason, "message": message,
           "lastTransitionTime": CREATED, "observedGeneration": 1})
}

/// Objects of one control plane, changed step by step.
pub struct State {
    pub control_plane: Value,
    pub etcd: Option<Value>,
    pub secrets: Option<BTreeSet<String>>,
}

impl State {
    /// Applied, but not reconciled yet.
    pub fn fresh() -> Self {
        Self {
            control_plane: minimal::three_machines(json!({
                "metadata": {"namespace": "clusters", "generation": 1,
                             "creationTimestamp": CREATED},
                "spec": {"endpoint": {"host": "198.18.0.10"}},
            })),
            etcd: None,
            secrets: Some(BTreeSet::new()),
        }
    }

    /// Everything is as it should be.
    pub fn ready() -> Self {
        let mut state = Self::fresh();
        let machine = |n: u8| {
            json!({"name": format!("cp-{n}"), "secretName": format!("prod-cp-{n}"),
                   "revision": "4f0c", "apiServerReady": true, "nodeReady": true,
                   "kubeletVersion": "v1.37.1", "etcdMemberID": format!("8e9e05c52164694{n}")})
        };
        state.control_plane["status"] = json!({
            "observedGeneration": 1,
            "endpoint": "https://198.18.0.10:6443",
            "replicas": 3,
            "readyReplicas": 3,
            "version": "v1.37.1",
            "etcdCluster": "prod",
            "certificates": {"earliestExpiry": "2027-11-22T08:00:03Z",
                             "earliestExpiryOf": "prod-cp-1-certs/apiserver.crt"},
            "machines": [machine(1), machine(2), machine(3)],
            "conditions": [],
        });
        for (kind, status, reason) in [
            ("Available", "True", "AsDesired"),
            ("CertificatesValid", "True", "AsDesired"),
            ("EtcdHealthy", "True", "AsDesired"),
            ("MachineConfigsPublished", "True", "AsDesired"),
            ("Paused", "False", "NotPaused"),
            ("Ready", "True", "AsDesired"),
            ("Reconciling", "False", "Idle"),
            ("Stalled", "False", "NotStalled"),
            ("UpToDate", "True", "AsDesired"),
        ] {
            state.set(kind, status, reason, "");
        }
        let member = |n: u8| {
            json!({"name": format!("cp-{n}"), "machine": format!("cp-{n}"), "role": "Voter",
                   "id": format!("8e9e05c52164694{n}"), "leader": n == 2, "healthy": true})
        };
        let founder = |n: u8| {
            let peer_url = format!("https://198.18.0.1{n}:2380");
            json!({"name": format!("cp-{n}"), "peerURL": peer_url})
        };
        let slot = |n: u8| json!({"machine": format!("cp-{n}"), "generation": 0, "started": true});
        state.etcd = Some(minimal::etcd_cluster(json!({
            "metadata": {"name": "prod", "namespace": "clusters"},
            "spec": {"size": 3, "machines": state.control_plane["spec"]["machines"]},
            "status": {
                "clusterID": "5b2c3a1f00d1e2f3",
                "conditions": [condition("EtcdHealthy", "True", "AsDesired", ""),
                               condition("Stalled", "False", "NotStalled", "")],
                "members": [member(1), member(2), member(3)],
                "ledger": {"founding": {"token": "prod", "members": ([1, 2, 3].map(founder))},
                           "slots": [slot(1), slot(2), slot(3)]},
            },
        })));
        state.secrets = Some(
            expected_secrets(&state.view().control_plane)
                .into_iter()
                .collect(),
        );
        state
    }

    /// Published, and no machine has answered.
    pub fn awaiting() -> Self {
        let mut state = Self::ready();
        let mut why = Vec::new();
        for n in 1..=3 {
            let message = format!("nothing listens at 198.18.0.1{n}:6443");
            why.push(format!("cp-{n}: {message}"));
            state.machine_down(n, &message);
            state.member_down(n, "it does not answer: connection refused");
            let slots = &mut state.etcd()["ledger"]["slots"];
            slots[n - 1]["started"] = json!(false);
        }
        let why = why.join("; ");
        let etcd = state.etcd();
        etcd["clusterID"] = Value::Null;
        etcd["conditions"] = json!([condition("EtcdHealthy", "False", "AwaitingMachines", "")]);
        state.set(
            "EtcdHealthy",
            "False",
            "AwaitingMachines",
            "0 of 3 voters are healthy",
        );
        state.set("Available", "False", "AwaitingMachines", &why);
        state.set("Ready", "False", "AwaitingMachines", &why);
        state.set("Reconciling", "True", "AwaitingMachines", &why);
        state.set(
            "UpToDate",
            "Unknown",
            "MachinesStarting",
            "not every Node is registered",
        );
        state
    }

    /// Status of the EtcdCluster.
    pub fn etcd(&mut self) -> &mut Value {
        &mut self.etcd.as_mut().expect("has an EtcdCluster")["status"]
    }

    pub fn set(&mut self, kind: &str, status: &str, reason: &str, message: &str) {
        let conditions = self.control_plane["status"]["conditions"].as_array_mut();
        let conditions = conditions.expect("has a status");
        conditions.retain(|condition| condition["type"] != kind);
        conditions.push(condition(kind, status, reason, message));
        conditions.sort_by_key(|condition| condition["type"].to_string());
    }

    pub fn not_ready(&mut self, reason: &str, message: &str) {
        self.set("Ready", "False", reason, message);
        self.set("Reconciling", "True", reason, message);
    }

    pub fn machine_down(&mut self, number: usize, message: &str) {
        let row = &mut self.control_plane["status"]["machines"][number - 1];
        row["apiServerReady"] = json!(false);
        row["nodeReady"] = json!(false);
        row["message"] = json!(message);
    }

    pub fn member_down(&mut self, number: usize, message: &str) {
        let status = self.etcd();
        let row = &mut status["members"][number - 1];
        *row = json!({"name": row["name"], "machine": row["machine"], "healthy": false,
                      "message": message});
    }

    pub fn view(&self) -> View {
        let control_plane: ControlPlane =
            serde_json::from_value(self.control_plane.clone()).expect("a ControlPlane");
        let etcd = self.etcd.clone();
        let etcd = etcd.map(|etcd| serde_json::from_value::<EtcdCluster>(etcd).expect("its etcd"));
        let refused = "secrets is forbidden: User \"jane\" cannot list resource \"secrets\"";
        View {
            control_plane,
            etcd: Ok(etcd),
            secrets: self.secrets.clone().ok_or_else(|| refused.to_owned()),
            now: NOW.parse::<Timestamp>().expect("a time"),
        }
    }
}
