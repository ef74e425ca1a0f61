//! `crates/core/tests/membership_search` makes the facts itself, which is a thousand times faster. This test compares them with the real
//! ones.

use seedbed_core::crd::{RolloutStatus, RolloutStrategy};
use seedbed_core::machine::{Account, Deviation, Impact, RestartProgress};
use seedbed_core::rollout::MachineAnswers;

use super::*;

#[path = "../../../../../../tests/support/rollout_facts.rs"]
mod double;

use double::{Agent, Change, Progress, Seen, Sight, change_name, name, revision};

const MANIFEST: &str = "/etc/kubernetes/manifests/kube-apiserver.yaml";

/// A rollout that restarts the static pods of a machine.
fn recorded() -> RolloutStatus {
    let recorded = json!({
        "phase": "Rolling", "machine": "m0", "step": "Restart", "since": "2027-01-01T00:00:00Z",
        "plan": {"hash": "0123456789abcdef", "machines": []},
    });
    serde_json::from_value(recorded).unwrap()
}

fn account(seen: &Seen, agent: &Agent, wanted: u8) -> Account {
    let is_old = seen.pods != wanted;
    let deviation = |path: &str, is_edited| Deviation::changed(path, Impact::StaticPod, is_edited);
    let old = is_old.then(|| deviation(MANIFEST, false));
    let edited = agent
        .has_drift
        .then(|| deviation("/etc/kubernetes/manifests/etcd.yaml", true));
    let last_restart = agent.last.map(|(change, progress)| RestartProgress {
        name: change_name(change, &recorded()),
        step: (progress == Progress::AtWork).then(|| "restart etcd".to_owned()),
        failed: (progress == Progress::Failed).then(|| "etcd has not answered".to_owned()),
    });
    Account {
        deviations: old.into_iter().chain(edited).collect(),
        restarting: Vec::from_iter(is_old.then(|| LackingFile::old(MANIFEST))),
        last_restart,
        boot_revision: Some("boot".to_owned()),
        ..Account::default()
    }
}

fn node(machine: u8, seen: &Seen, sight: &Sight) -> NodeView {
    let labels = json!({
        names::LABEL_NODE_REVISION: revision(seen.pods),
        names::LABEL_NODE_BOOT_REVISION: "boot",
    });
    let kubelet = match seen.kubelet == sight.wanted {
        true => minimal::VERSION,
        false if sight.is_minor => "v1.36.8",
        false => "v1.37.0",
    };
    let node = json!({
        "metadata": {"name": name(machine), "labels": labels},
        "status": {"nodeInfo": {"kubeletVersion": kubelet}},
    });
    NodeView::from(serde_json::from_value::<Node>(node).unwrap())
}

/// The facts that a reconcile derives from the objects in the seed and the answers of machines.
fn real(sight: &Sight) -> Facts {
    let all = || (0..sight.count).zip(&sight.machines);
    let serving = || all().filter(|(_, seen)| seen.member.is_some());
    let machine = |(machine, _): (u8, &Seen)| {
        let address = format!("198.18.0.{}", 11 + machine);
        json!({"name": name(machine), "address": address})
    };
    let object: crd::ControlPlane = minimal::three_machines(json!({
        "metadata": {"generation": 2},
        "spec": {
            "machines": all().map(machine).collect::<Vec<_>>(),
            "agent": {"enabled": true, "image": "registry.example.net/seedbed:0.1.0"},
            "kubelet": {"source": {"url": {}}},
            "rollout": {"strategy": "InPlace"},
        },
        "status": {
            "version": minimal::VERSION,
            "published": {"version": minimal::VERSION},
            "rollout": recorded(),
        },
    }));
    let condition = |kind: &str, is_true: bool| {
        let (status, reason) = match is_true {
            true => ("True", "AsDesired"),
            false => ("False", "Degraded"),
        };
        json!({"type": kind, "status": status, "reason": reason, "message": "",
            "lastTransitionTime": "2027-01-01T00:00:00Z"})
    };
    let is_healthy = serving().all(|(_, seen)| seen.is_ready);
    let slot = |(machine, seen): (u8, &Seen)| {
        let (machine, started) = (name(machine), seen.member);
        json!({"machine": machine, "generation": 0, "started": started})
    };
    let member = |(machine, seen): (u8, &Seen)| {
        let (machine, leads, is_ready) = (name(machine), seen.leads, seen.is_ready);
        json!({"name": machine, "machine": machine, "leader": leads, "healthy": is_ready})
    };
    let window = sight.open_window.map(|(machine, change)| {
        json!({"kind": "Window", "machine": name(machine), "reason": change_name(change, &recorded()),
            "startedAt": "2027-01-01T00:00:00Z"})
    });
    let etcd: EtcdCluster = minimal::etcd_cluster(json!({"status": {
        "conditions": [
            condition("EtcdHealthy", is_healthy),
            condition("MembershipSettled", sight.is_settled),
        ],
        "members": serving().map(member).collect::<Vec<_>>(),
        "ledger": {
            "founding": {"token": "t", "members": []},
            "slots": serving().map(slot).collect::<Vec<_>>(),
        },
        "pendingOperation": window,
    }}));
    let node_name = |machine: u8| -> NodeName { name(machine).parse().unwrap() };
    let agents = serving().map(|(machine, seen)| {
        let account = seen.agent.map(|agent| account(seen, &agent, sight.wanted));
        let account = account.ok_or("nothing listens".to_owned());
        (node_name(machine), account)
    });
    let revisions = all().map(|(machine, _)| (name(machine), revision(sight.wanted)));
    let live = Live {
        revisions: revisions.collect(),
        api_servers: serving()
            .map(|(machine, seen)| {
                (
                    node_name(machine),
                    seen.is_ready.then_some(Readiness::Ready),
                )
            })
            .collect(),
        nodes: all()
            .filter(|(_, seen)| seen.has_node)
            .map(|(machine, seen)| node(machine, seen, sight))
            .collect(),
        answers: MachineAnswers {
            agents: agents.collect(),
            ..MachineAnswers::default()
        },
        objects_in_place: true,
        ..Live::default()
    };
    let marks = all().map(|(machine, seen)| {
        let mark = Mark {
            release_requested: seen.release_requested.then(|| "it is old".to_owned()),
            window_requested: seen.window.map(|change| change_name(change, &recorded())),
            ..Mark::default()
        };
        (name(machine), mark)
    });
    let mut resolved = resolve(&object, &Inputs::default()).unwrap();
    resolved.follow(&object, Some(&etcd));
    let now = Timestamp::UNIX_EPOCH;
    let (etcd, configs) = (Some(&etcd), (&BTreeMap::new(), &BTreeMap::new()));
    let (group, marks) = (
        group(&object, &resolved, etcd, &live, configs),
        marks.collect(),
    );
    policy(&object, &resolved, etcd, &live, &group, &marks, (now, now)).facts
}

/// The facts about machines, without texts that no decision depends on.
fn told(facts: &Facts) -> String {
    let machines = facts.machines.iter().map(|machine| {
        let in_place = machine.in_place.as_ref().ok().map(|in_place| {
            let has_steps = !in_place.steps.is_empty();
            let has_obstacle = in_place.obstacle.is_some();
            let last = in_place.last.as_ref();
            (has_steps, !in_place.kubelet.is_empty(), has_obstacle, last)
        });
        let (name, wanted, running) = (&machine.name, &machine.wanted, &machine.running);
        let seen = (machine.has_booted, machine.leads, machine.is_ready);
        format!("{name}, {wanted}, {running:?}, {seen:?}, {in_place:?}\n")
    });
    let machines: String = machines.collect();
    let spares = (facts.free_spares, &facts.requested);
    let windows = (&facts.windows, &facts.open_window);
    let (is_whole, recorded) = (facts.unsettled.is_none(), &facts.recorded);
    format!("{machines}{spares:?}\n{windows:?}\n{is_whole}\n{recorded:?}")
}

#[test]
fn the_search_decides_by_the_same_facts() {
    let agent = Agent {
        has_drift: false,
        last: None,
    };
    let serving = Seen {
        member: Some(true),
        is_ready: true,
        has_node: true,
        agent: Some(agent),
        ..Seen::default()
    };
    let spare = Seen::default();
    let sight = Sight {
        machines: [serving, serving, serving, spare, spare, spare],
        count: 4,
        wanted: 1,
        is_minor: false,
        is_settled: true,
        open_window: None,
    };
    let last = |change, progress| {
        let last = Some((change, progress));
        Some(Agent { last, ..agent })
    };
    type Case<'a> = &'a dyn Fn(&mut Sight);
    let cases: [Case<'_>; 11] = [
        &|_| (),
        &|sight| {
            sight.machines[1].leads = true;
            sight.machines[2].pods = 1;
            sight.machines[2].agent = last(Change::Earlier, Progress::Done);
        },
        &|sight| {
            sight.open_window = Some((0, Change::Recorded));
            sight.machines[0].window = Some(Change::Recorded);
            sight.machines[0].agent = last(Change::Recorded, Progress::AtWork);
            sight.machines[0].is_ready = false;
            sight.is_settled = false;
        },
        &|sight| {
            sight.machines[0].agent = last(Change::Recorded, Progress::Failed);
            sight.machines[1].window = Some(Change::Earlier);
        },
        // Its agent is silent.
        &|sight| sight.machines[0].agent = None,
        &|sight| (sight.machines[0].agent, sight.machines[0].pods) = (None, 1),
        &|sight| {
            let has_drift = true;
            sight.machines[1].agent = Some(Agent { has_drift, ..agent });
            sight.machines[1].pods = 1;
            sight.machines[1].kubelet = 1;
        },
        // The spare takes the place of the first machine.
        &|sight| {
            sight.machines[0].release_requested = true;
            sight.machines[3].member = Some(false);
        },
        // New files may repair the only machine that does not answer.
        &|sight| (sight.machines[0].is_ready, sight.machines[0].pods) = (false, 0),
        &|sight| (sight.machines[0].is_ready, sight.machines[0].pods) = (false, 1),
        // No API server is ready.
        &|sight| {
            for machine in &mut sight.machines {
                (machine.is_ready, machine.has_node) = (false, false);
            }
        },
    ];
    for (case, change) in cases.into_iter().enumerate() {
        for is_minor in [false, true] {
            let mut sight = Sight { is_minor, ..sight };
            change(&mut sight);
            let small = double::facts(&sight, recorded(), RolloutStrategy::InPlace);
            assert_eq!(told(&small), told(&real(&sight)), "case {case}, {is_minor}");
        }
    }
}
