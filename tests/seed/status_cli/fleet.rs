//! A small fleet in a namespace of the shared seed, and the program that looks at it. No operator runs, so statuses stay as
//! they are written here.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};
use jiff::{SignedDuration, Timestamp};
use kube::Api;
use kube::api::{ApiResource, DynamicObject, Patch, PatchParams};
use kube::core::GroupVersionKind;
use serde_json::{Value, json};
use testbed::Process;
use testbed::process::Spawn;
use testbed::wait::{LIMIT, block_until};

use super::{State, condition};
use crate::minimal;
use crate::seed_stage::{Space, show_on_failure};

pub const PROGRAM: &str = env!("CARGO_BIN_EXE_seedbed");
const DAY: i64 = 24 * 60;

/// This many minutes from now.
fn time(minutes: i64) -> String {
    let time = Timestamp::now() + SignedDuration::from_mins(minutes);
    time.strftime("%Y-%m-%dT%H:%M:%SZ").to_string()
}

/// A ready control plane in three failure domains, with backups. Its first certificate expires in `days`.
pub fn healthy(name: &str, days: i64) -> State {
    let mut state = State::ready();
    let recipient = "age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p";
    let age = 5 + days % 17;
    let more = json!({
        "metadata": {"name": name},
        "spec": {"backup": {"schedule": "0 * * * *", "recipients": [recipient], "volume": {}}},
        "status": {
            "etcdCluster": name,
            "certificates": {"earliestExpiry": time(days * DAY),
                             "earliestExpiryOf": format!("{name}-cp-1-certs/apiserver.crt")},
            "backup": {"last": time(-age).replace(['-', ':'], ""), "lastTime": time(-age),
                       "next": time(60 - age), "bytes": 18_400_000, "count": 31},
        },
    });
    json_patch::merge(&mut state.control_plane, &more);
    state.etcd.as_mut().unwrap()["metadata"]["name"] = json!(name);
    for (index, later) in [0, 9, 41].into_iter().enumerate() {
        let served = |name, days: i64| json!({"name": name, "expires": time((days + later) * DAY)});
        state.control_plane["spec"]["machines"][index]["failureDomain"] =
            json!(format!("rack-{}", index + 1));
        state.control_plane["status"]["machines"][index]["servedCertificates"] =
            json!([served("kube-apiserver", days), served("kubelet", days + 30)]);
        let member = &mut state.etcd()["members"][index];
        json_patch::merge(
            member,
            &json!({"version": "3.7.0", "dbSizeBytes": 196_000_000}),
        );
    }
    state
}

/// One of three machines is done, and the second one is being changed.
pub fn upgrading(name: &str) -> State {
    let mut state = healthy(name, 212);
    let why = "cp-2 is restarting its static pods";
    state.set("UpToDate", "False", "Outdated", why);
    state.not_ready("RollingOut", why);
    let steps = ["restart kube-apiserver", "restart kubelet"];
    let planned = |name| json!({"name": name, "revision": "4f0c", "steps": steps});
    let status = &mut state.control_plane["status"];
    status["version"] = json!("v1.37.0");
    status["rollout"] = json!({
        "phase": "Rolling", "machine": "cp-2", "step": "Restart", "since": time(-1),
        "plan": {"hash": "0123456789abcdef", "strategy": "InPlace", "from": "v1.37.0", "to": minimal::VERSION,
                 "machines": (["cp-2", "cp-3"].map(planned))},
    });
    for index in [1, 2] {
        let old = json!({"runningRevision": "11aa", "kubeletVersion": "v1.37.0"});
        json_patch::merge(&mut status["machines"][index], &old);
    }
    state.etcd()["decisions"] = json!([
        {"time": time(-3 * DAY - 2), "step": "add learner cp-3_1 on machine cp-3", "because": "2 of 3 voters exist"},
        {"time": time(-3 * DAY), "step": "promote learner 3 of machine cp-3", "because": "it has caught up with the leader"},
        {"time": time(-1), "step": "keep a window open for machine cp-2", "because": "3 of 3 voters are healthy"},
    ]);
    state
}

/// The API servers of these machines, and their members, do not answer.
fn without(name: &str, days: i64, machines: &[usize], etcd: &str) -> State {
    let mut state = healthy(name, days);
    for &n in machines {
        state.machine_down(n, &format!("nothing listens at 198.18.0.1{n}:6443"));
        state.member_down(n, "it does not answer: timed out after 2s");
    }
    let why = format!("{} of 3 voters are healthy", 3 - machines.len());
    state.etcd()["conditions"] = json!([condition("EtcdHealthy", "False", etcd, &why)]);
    state.set("EtcdHealthy", "False", etcd, &why);
    state.not_ready("Degraded", &why);
    state
}

pub fn degraded(name: &str) -> State {
    without(name, 140, &[3], "Degraded")
}

pub fn without_quorum(name: &str) -> State {
    let mut state = without(name, 301, &[2, 3], "QuorumLost");
    state.machine_down(
        1,
        "the API server at 198.18.0.11:6443 is not ready: [-]etcd failed",
    );
    state.set(
        "Available",
        "False",
        "NoApiServer",
        "no API server is ready",
    );
    state
}

pub fn with_failed_backup(name: &str) -> State {
    let mut state = healthy(name, 96);
    let backup = &mut state.control_plane["status"]["backup"];
    backup["failure"] = json!("no space left on device");
    backup["lastTime"] = json!(time(-9 * 60));
    state
}

/// New agents wait for another five hours.
pub fn following(name: &str, leader: &str) -> State {
    let (mut state, until) = (healthy(name, 329), time(5 * 60));
    let message = format!("a change waits for {leader} to stay healthy until {until}");
    let waiting = json!({"hash": "5f1c0a9e27d4b683", "changes": ["agent image"], "since": time(-60), "until": until, "message": message});
    state.control_plane["spec"]["rollout"]["follows"] = json!({"name": leader, "soak": "6h"});
    state.control_plane["status"]["wave"] = json!({"waiting": waiting});
    state
}

/// An open pool whose workers are all ready.
pub fn pool(control_plane: &str, workers: u32) -> Value {
    let conditions =
        ["NodesReady", "Ready", "UpToDate"].map(|kind| condition(kind, "True", "AsDesired", ""));
    minimal::node_pool(json!({
        "metadata": {"name": format!("{control_plane}-workers")},
        "spec": {"controlPlaneRef": {"name": control_plane}, "maxNodes": 100},
        "status": {"observedGeneration": 1, "conditions": conditions, "joinedReplicas": workers, "readyReplicas": workers},
    }))
}

/// Creates or changes the objects of a control plane.
pub async fn put(space: &Space<'_>, state: &State) -> Result<()> {
    put_object(space, state.etcd.as_ref().context("an EtcdCluster")?).await?;
    put_object(space, &state.control_plane).await
}

/// Creates or changes an object, with its status.
pub async fn put_object(space: &Space<'_>, object: &Value) -> Result<()> {
    let mut object = object.clone();
    let name = object["metadata"]["name"]
        .as_str()
        .context("a name")?
        .to_owned();
    object["metadata"] = json!({"name": name});
    let kind = GroupVersionKind::gvk(
        "seedbed.dev",
        "v1alpha1",
        object["kind"].as_str().context("a kind")?,
    );
    let api: Api<DynamicObject> = Api::namespaced_with(
        space.client.clone(),
        &space.name,
        &ApiResource::from_gvk(&kind),
    );
    // Not applied, because YAML has no place for hostile characters.
    let status = object
        .as_object_mut()
        .context("an object")?
        .remove("status");
    let status = json!([{"op": "add", "path": "/status", "value": status}]);
    let status = Patch::<()>::Json(serde_json::from_value(status)?);
    api.patch(
        &name,
        &PatchParams::apply("test").force(),
        &Patch::Apply(&object),
    )
    .await?;
    api.patch_status(&name, &PatchParams::default(), &status)
        .await?;
    Ok(())
}

/// What a command has left.
#[derive(Debug)]
pub struct Done {
    pub code: Option<i32>,
    pub out: String,
    pub error: String,
}

impl Done {
    pub fn of(command: &mut Command) -> Result<Self> {
        let output = command.output()?;
        Ok(Self {
            code: output.status.code(),
            out: String::from_utf8(output.stdout)?,
            error: String::from_utf8(output.stderr)?,
        })
    }

    pub fn json(&self) -> Result<Value> {
        serde_json::from_str(&self.out).with_context(|| format!("{self:?}"))
    }
}

/// The program with these words, and an administrator's kubeconfig in its environment.
pub fn command(space: &Space<'_>, words: &str) -> Command {
    let mut command = Command::new(PROGRAM);
    command.args(words.split(' '));
    command.env("KUBECONFIG", space.stage.seed.admin_kubeconfig());
    command
}

/// A program that goes on running beside the seed.
pub struct Running {
    pub process: Process,
    log: PathBuf,
}

impl Running {
    pub fn start(space: &Space<'_>, name: &str, command: &Command) -> Result<Self> {
        let (seed, name) = (&space.stage.seed, format!("{}-{name}", space.name));
        let how = Spawn {
            netns: seed.netns().map(str::to_owned),
            ..Spawn::default()
        };
        let log = seed.state().log(&name);
        show_on_failure(&log);
        let process = Process::spawn(seed.state(), &name, command, &how)?;
        Ok(Self { process, log })
    }

    /// Waits until it has printed a whole line with `text`, and returns all that it has printed.
    pub fn prints(&self, text: &str) -> Result<String> {
        block_until(&format!("{text:?} to be printed"), LIMIT, || {
            self.process.check()?;
            let printed = std::fs::read_to_string(&self.log)?;
            let rest = printed.split_once(text).map(|(_, rest)| rest);
            ensure!(rest.is_some_and(|rest| rest.contains('\n')), "{printed}");
            Ok(printed)
        })
    }

    /// Waits for the port that it prints after `text`.
    pub fn port_after(&self, text: &str) -> Result<u16> {
        let printed = self.prints(text)?;
        let (_, rest) = printed.split_once(text).context("was there")?;
        let digits: String = rest.chars().take_while(char::is_ascii_digit).collect();
        Ok(digits.parse()?)
    }
}

/// The path as one word of a command.
pub fn word(path: &Path) -> &str {
    path.to_str().expect("UTF-8")
}
