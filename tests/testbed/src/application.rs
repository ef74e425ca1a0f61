//! An application as users have them: two replicas with a budget behind a Service, and clients that call it by name all the time.

use std::fs;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use super::images::content::TOOLS_IMAGE;
use super::machine::Machine;

/// On the machine of a client: the second at which each call has ended, curl's exit code, and how long the lookup took.
pub const LOG: &str = "/var/log/calls/log";
/// Those of curl for a name that has no address, and for a timeout.
const UNRESOLVED: &str = "6";
const TIMED_OUT: &str = "28";

/// Its objects, as a List.
pub fn objects() -> Value {
    let deployment = |name: &str, script: &str, mut own: Value| {
        let labels = json!({"app": name});
        let apart = json!({"labelSelector": {"matchLabels": labels}, "topologyKey": "kubernetes.io/hostname"});
        own["name"] = name.into();
        own["image"] = TOOLS_IMAGE.into();
        own["command"] = json!(["sh", "-c", format!("trap exit TERM; {script}")]);
        own["volumeMounts"] = json!([{"name": "calls", "mountPath": "/var/log/calls"}]);
        json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": name}, "spec": {
            "replicas": 2, "selector": {"matchLabels": labels},
            "template": {"metadata": {"labels": labels}, "spec": {
                "containers": [own],
                "volumes": [{"name": "calls", "hostPath": {"path": "/var/log/calls", "type": "DirectoryOrCreate"}}],
                "affinity": {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [apart]}},
                "tolerations": [{"key": "node-role.kubernetes.io/control-plane", "operator": "Exists"}],
            }},
        }})
    };
    let server = json!({
        "readinessProbe": {"httpGet": {"path": "/passwd", "port": 80}, "periodSeconds": 2},
        // Until kube-proxy has heard that it goes.
        "lifecycle": {"preStop": {"sleep": {"seconds": 5}}},
    });
    // The C library asks twice, for five seconds each, as it does for any application.
    let call = "curl -s -m 14 -o /dev/null -w '%{exitcode} %{time_namelookup}' http://web/passwd";
    let calls = format!(
        "while :; do said=$({call}); echo \"$(busybox date +%s) $said\" >>{LOG}; sleep 0.3; done"
    );
    let selector = json!({"app": "web"});
    json!({"apiVersion": "v1", "kind": "List", "items": [
        {"apiVersion": "v1", "kind": "Service", "metadata": {"name": "web"}, "spec": {"selector": selector, "ports": [{"port": 80}]}},
        {"apiVersion": "policy/v1", "kind": "PodDisruptionBudget", "metadata": {"name": "web"},
            "spec": {"minAvailable": 1, "selector": {"matchLabels": selector}}},
        deployment("web", "httpd -f -h /etc & wait", server),
        deployment("client", &calls, json!({})),
    ]})
}

/// A point in time, after which calls count.
#[derive(Clone, Copy)]
pub struct Since(u64);

/// What the clients have seen.
#[derive(Debug, Default)]
pub struct Calls {
    pub count: usize,
    /// Each with its machine, its time, and curl's exit code.
    pub failed: Vec<String>,
    pub failed_lookups: usize,
    /// Until the last lookup that needed a second try has ended.
    pub slow_for: Duration,
    pub failing_for: Duration,
}

impl Since {
    pub fn now() -> Self {
        Self(
            SystemTime::now()
                .duration_since(UNIX_EPOCH)
                .unwrap_or_default()
                .as_secs(),
        )
    }

    /// The calls of the clients on these machines.
    pub fn calls<'a>(self, machines: impl IntoIterator<Item = &'a Machine>) -> Result<Calls> {
        let log = |machine: &Machine| fs::read_to_string(machine.file(LOG)).unwrap_or_default();
        self.calls_in(machines.into_iter().map(|it| (it.name(), log(it))))
    }

    /// The same from the name of each machine, and the text of its [`LOG`].
    pub fn calls_in<'a>(self, logs: impl Iterator<Item = (&'a str, String)>) -> Result<Calls> {
        let mut calls = Calls::default();
        for (machine, log) in logs {
            for line in log.lines() {
                let [time, code, lookup] = line.split(' ').collect::<Vec<_>>()[..] else {
                    continue;
                };
                let Some(after) = time
                    .parse::<u64>()
                    .with_context(|| line.to_owned())?
                    .checked_sub(self.0 + 1)
                else {
                    continue;
                };
                let (after, lookup) = (Duration::from_secs(after + 1), lookup.parse::<f64>()?);
                let is_unresolved = code == UNRESOLVED || (code == TIMED_OUT && lookup == 0.0);
                calls.count += 1;
                calls.failed_lookups += usize::from(is_unresolved);
                if is_unresolved || lookup > 2.0 {
                    calls.slow_for = calls.slow_for.max(after);
                }
                if code != "0" {
                    calls.failing_for = calls.failing_for.max(after);
                    calls
                        .failed
                        .push(format!("{machine} after {after:?}: {code}"));
                }
            }
        }
        Ok(calls)
    }
}

impl Calls {
    pub fn check_none_failed(&self) -> Result<()> {
        ensure!(self.count > 10 && self.failed.is_empty(), "{self:?}");
        Ok(())
    }
}
