//! An application as users have them: two replicas with a budget behind a Service, clients that call it by name all the time, and a
//! StatefulSet whose pod appends to a shared file.

use std::fs;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use super::StateDir;
use super::images::content::TOOLS_IMAGE;
use super::machine::{Machine, SHARED, shared_folder};

/// On the machine of a client: the second at which each call has ended, curl's exit code, and how long the lookup took.
pub const LOG: &str = "/var/log/calls/log";
/// In the shared folder: a line for each write of the StatefulSet, with the ID of its process and its machine.
const JOURNAL: &str = "journal";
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
        writer(),
    ]})
}

fn writer() -> Value {
    let labels = json!({"app": "writer"});
    let script = format!(
        "trap exit TERM; read id </proc/sys/kernel/random/uuid; while :; do echo $id $NODE >>{SHARED}/{JOURNAL}; sleep 0.5; done"
    );
    json!({"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": "writer"}, "spec": {
        "replicas": 1, "selector": {"matchLabels": labels},
        "template": {"metadata": {"labels": labels}, "spec": {
            "containers": [{
                "name": "writer", "image": TOOLS_IMAGE, "command": ["sh", "-c", script],
                "env": [{"name": "NODE", "valueFrom": {"fieldRef": {"fieldPath": "spec.nodeName"}}}],
                "volumeMounts": [{"name": "shared", "mountPath": SHARED}],
            }],
            "volumes": [{"name": "shared", "hostPath": {"path": SHARED, "type": "DirectoryOrCreate"}}],
            "tolerations": [{"key": "node-role.kubernetes.io/control-plane", "operator": "Exists"}],
        }},
    }})
}

/// What the StatefulSet has written.
pub struct Journal(String);

impl Journal {
    pub fn read(state: &StateDir) -> Self {
        Self(fs::read_to_string(shared_folder(state).join(JOURNAL)).unwrap_or_default())
    }

    pub fn has_grown_within(state: &StateDir, time: Duration) -> bool {
        let modified =
            fs::metadata(shared_folder(state).join(JOURNAL)).and_then(|file| file.modified());
        modified.is_ok_and(|modified| modified + time > SystemTime::now())
    }

    /// The lines that are complete.
    fn writes(&self) -> impl Iterator<Item = &str> {
        self.0
            .split_inclusive('\n')
            .filter_map(|line| line.strip_suffix('\n'))
    }

    /// The Node of the last write.
    pub fn last_writer(&self) -> Option<&str> {
        Some(self.writes().last()?.split_once(' ')?.1)
    }

    /// Fails if a process has written after its successor had begun.
    pub fn check_one_writer(&self) -> Result<()> {
        let mut writers: Vec<&str> = self.writes().collect();
        writers.dedup();
        for (place, writer) in writers.iter().enumerate() {
            let earlier = &writers[..place];
            ensure!(
                !earlier.contains(writer),
                "two writers at once: {writer}, and {:?}",
                earlier.last()
            );
        }
        Ok(())
    }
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

    pub fn ago(time: Duration) -> Self {
        let Self(now) = Self::now();
        Self(now - time.as_secs())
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_writer_may_follow_another_but_not_overlap_with_it() {
        let check = |text: &str| Journal(text.to_owned()).check_one_writer();
        assert!(check("a cp-1\na cp-1\nb cp-2\na cp").is_ok());
        assert!(check("a cp-1\nb cp-2\na cp-1\n").is_err());
    }
}
