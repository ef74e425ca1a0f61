//! The agents on the machines of a scenario: what they report, and what they do with new files.

use std::collections::BTreeMap;

use super::field::Field;
use super::joining;
use super::seed::Seed;
use super::world::World;
use crate::crd::EtcdCluster;
use crate::domain::{KubeVersion, NodeName};
use crate::machine::{
    Accounts, BOOTSTRAP_KUBECONFIG, Change, KubeletChange, LackingFile, MachinePod, ReportedFile,
    RestartProgress, Wanted,
};
use crate::objects::ledger;
use crate::rollout::{Attempt, MachineAnswers};

/// What the agents of machines report.
pub fn ask(wanted: &BTreeMap<NodeName, Wanted>, world: &mut World) -> Accounts {
    let (field, known) = (&world.field, &mut world.known.accounts);
    let account = |(name, wanted): (&NodeName, &Wanted)| {
        let report = field.report(name.as_str());
        let report = report.ok_or_else(|| "nothing listens at port 10270".to_owned());
        let account = report.and_then(|report| {
            let last = known.entry(name.clone()).or_default();
            last.result_of(wanted, report, |wanted, report| {
                wanted.compare(name, report)
            })
        });
        (name.clone(), account)
    };
    wanted.iter().map(account).collect()
}

/// Combines what `agents` report now with what is remembered of their machines. `uid` is that of
/// the object that these belong to.
pub fn answers(uid: &str, agents: Accounts, world: &mut World) -> MachineAnswers {
    MachineAnswers {
        agents,
        attempts: world.memory.attempts.clone(),
        watched: world.watched(uid),
        ..MachineAnswers::default()
    }
}

/// Gives a machine the reloadable files that it lacks.
pub fn reload(machine: &NodeName, lacking: &[LackingFile], wanted: &Wanted, world: &mut World) {
    give(machine, lacking, wanted, world);
    let text = format!("replaces files on {machine}: {}", paths(lacking).join(", "));
    world.seed.say(text);
    let attempt = Attempt::new(world.monotonic(), None);
    world.memory.attempts.insert(machine.clone(), attempt);
    let mut lacking = lacking.iter();
    if lacking.any(|file| file.path == BOOTSTRAP_KUBECONFIG) {
        joining::lock_out(&mut world.field, machine.as_str(), false);
    }
}

fn paths(files: &[LackingFile]) -> Vec<String> {
    let path = |file: &LackingFile| match file.overwrites {
        None => file.path.clone(),
        Some(_) => format!("{} (over an edit)", file.path),
    };
    files.iter().map(path).collect()
}

/// Gives a machine the files that it lacks.
fn give(machine: &NodeName, lacking: &[LackingFile], wanted: &Wanted, world: &mut World) {
    let machine = world.field.machines.get_mut(machine.as_str()).unwrap();
    let agent = machine.agent.as_mut().unwrap();
    for file in lacking.iter().filter(|file| file.overwrites.is_some()) {
        agent.report.edited.retain(|path| *path != file.path);
        agent.overwrites.note(&file.path, world.seed.now);
    }
    agent.look(world.seed.now);
    let files = &mut agent.report.files;
    let is_lacking = |path: &String| lacking.iter().any(|file| file.path == *path);
    files.retain(|file| !is_lacking(&file.path));
    let wanted = wanted.files.iter().filter(|file| is_lacking(&file.path));
    files.extend(wanted.map(|file| ReportedFile {
        path: file.path.clone(),
        mode: file.mode,
        sha256: file.sha256.clone(),
    }));
}

/// Restarts the static pods of a machine, or its kubelet, with the files that they lack. Returns whether they have started;
/// otherwise they have their old files again.
pub fn restart(
    machine: &NodeName,
    change: &str,
    (files, kubelet): (&[LackingFile], Option<KubeletChange>),
    wanted: &Wanted,
    world: &mut World,
) -> bool {
    let found = world.field.machines.get_mut(machine.as_str()).unwrap();
    let (agent, config) = (found.agent.as_mut().unwrap(), &mut found.config);
    let what = match (&kubelet, &config.control_plane) {
        (Some(_), _) => "the kubelet",
        (None, Some(_)) => "static pods",
        (None, None) => "etcd",
    };
    let other = kubelet.filter(|kubelet| kubelet.from != kubelet.to);
    let version = other
        .iter()
        .map(|kubelet| format!("kubelet {}", kubelet.to));
    let news: Vec<String> = paths(files).into_iter().chain(version).collect();
    let text = format!("restarts {what} on {machine} for {}", news.join(", "));
    world.seed.say(text);
    let program = match &config.control_plane {
        _ if config.is_worker => "kubelet",
        Some(_) => "kube-apiserver",
        None => "etcd",
    };
    let failed = agent.goes_back;
    agent.report.restart = Some(RestartProgress {
        name: change.to_owned(),
        step: None,
        failed: failed.then(|| format!("{program} has not started")),
    });
    if failed {
        return false;
    }
    agent.report.api_server_down = false;
    let manifest = MachinePod::Etcd.manifest();
    if files.iter().any(|file| file.path == manifest) {
        let cluster = founded_with(config.etcd.as_ref(), &world.seed);
        config.etcd_version = cluster.map(|cluster| cluster.spec.version.clone());
        found.is_etcd_stopped = false;
    }
    let cluster = config.control_plane.clone();
    give(machine, files, wanted, world);
    if let Some((cluster, kubelet)) = cluster.zip(other) {
        run_kubelet(&cluster, machine, kubelet.to, &mut world.field);
    }
    true
}

/// Has the agent of a machine stop its API server for a while.
pub fn pause(change: Change, world: &mut World) {
    let machine = world.field.machines.get_mut(&change.machine).unwrap();
    machine.agent.as_mut().unwrap().report.restart = change.restart.map(|name| RestartProgress {
        name,
        step: None,
        failed: None,
    });
    let text = format!("stops the API server on {}", change.machine);
    world.seed.say(text);
}

fn founded_with<'a>(token: Option<&String>, seed: &'a Seed) -> Option<&'a EtcdCluster> {
    let mut clusters = seed.etcd_clusters.values();
    clusters.find(|cluster| {
        let ledger = ledger::founded(Some(cluster));
        let founding = ledger.and_then(|ledger| ledger.founding.as_ref());
        founding.is_some_and(|founding| Some(&founding.token) == token)
    })
}

/// Runs another kubelet on a machine, which reports its version in the Node.
fn run_kubelet(cluster: &str, machine: &NodeName, version: KubeVersion, field: &mut Field) {
    let workload = field.workloads.get_mut(cluster).unwrap();
    let node = workload.nodes.get_mut(machine.as_str()).unwrap();
    let status = node.status.get_or_insert_default();
    status.node_info.get_or_insert_default().kubelet_version = version.to_string();
}
