//! Machines whose Node or agent does not answer: what is known about them, and how long a rollout waits.

use std::time::Duration;

use jiff::SignedDuration;
use seedbed_core::crd::RolloutPhase;
use seedbed_core::machine::{Account, Deviation, Impact};
use seedbed_core::rollout::{MachineAnswers, next};

use super::*;

fn first(world: &World) -> Serving {
    world.facts().machines.remove(0)
}

/// With external etcd, no label says whether a machine was imaged with an agent.
#[test]
fn where_etcd_is_elsewhere_a_silent_agent_may_have_brought_newer_files_too() {
    let mut world = World::new();
    world.object["spec"]["etcd"] = json!({"clusterRef": {"name": "state"}});
    let silent = Err("nothing listens".to_owned());
    let agents = &mut world.live.answers.agents;
    agents.insert("cp-1".parse().unwrap(), silent);
    for (told, running) in [
        (OLD, Running::Unknown),
        (NEW, Running::Revision(NEW.to_owned())),
    ] {
        world.live.ran.insert("cp-1".to_owned(), told.to_owned());
        assert_eq!(first(&world).running, running, "{told}");
    }
}

/// The status loses the revisions of machines while no API server shows their Nodes.
#[test]
fn what_an_agent_has_told_file_by_file_is_known_whatever_it_was_called() {
    let mut world = World::new();
    world.object["spec"]["etcd"] = json!({"clusterRef": {"name": "state"}});
    for node in &mut world.live.nodes {
        node.labels.clear();
    }
    let manifest = "/etc/kubernetes/manifests/kube-apiserver.yaml";
    for (boot_revision, running) in [
        (None, Running::Revision(String::new())),
        // It is unknown what else it has booted with.
        (Some("boot".to_owned()), Running::Unknown),
    ] {
        let account = Account {
            deviations: vec![Deviation::changed(manifest, Impact::StaticPod, false)],
            boot_revision,
            ..Account::default()
        };
        let agents = &mut world.live.answers.agents;
        agents.insert("cp-1".parse().unwrap(), Ok(account));
        assert_eq!(first(&world).running, running);
    }
}

/// A control plane with a single machine, whose API server has not answered for this many minutes. The static pod `pod` has a
/// new manifest.
fn alone(minutes: i64, pod: &str) -> World {
    let mut world = World::new();
    let since = Timestamp::UNIX_EPOCH - SignedDuration::from_mins(minutes);
    let away = json!({"type": "Available", "status": "False", "reason": "NoApiServer", "message": "",
        "lastTransitionTime": since.to_string()});
    world.object["spec"]["replicas"] = json!(1);
    world.object["spec"]["agent"] =
        json!({"enabled": true, "image": "registry.example.net/seedbed:0.1.0"});
    world.object["spec"]["rollout"] = json!({"strategy": "InPlace"});
    world.object["status"] = json!({"conditions": [away]});
    let manifest = format!("/etc/kubernetes/manifests/{pod}.yaml");
    let account = Account {
        deviations: vec![Deviation::changed(&manifest, Impact::StaticPod, false)],
        restarting: vec![LackingFile::old(&manifest)],
        api_server_down: true,
        ..Account::default()
    };
    let name: NodeName = "cp-1".parse().unwrap();
    world.live.api_servers = [(name.clone(), None)].into();
    world.live.nodes.clear();
    world.live.objects_in_place = false;
    world.live.images = Some("no API server is ready".to_owned());
    world.live.answers = MachineAnswers {
        watched: Duration::from_secs(300),
        ..MachineAnswers::of_agent(&name, Ok(account))
    };
    world
}

/// Somebody has corrected the argument that keeps it from starting, and only a rollout can bring that to the machine.
#[test]
fn the_only_machine_gets_what_may_put_it_right_once_it_serves_nobody() {
    for (minutes, pod, is_begun) in [
        (4, "kube-apiserver", false),
        (5, "kube-apiserver", true),
        (5, "etcd", true),
        (5, "kube-scheduler", false),
    ] {
        let facts = alone(minutes, pod).facts();
        assert_eq!(facts.unsettled.is_none(), is_begun, "{minutes}, {pod}");
        let said = next(&facts).record.unwrap();
        let is_rolling = said.phase == RolloutPhase::Rolling;
        assert_eq!(is_rolling, is_begun, "{minutes}, {pod}: {said:?}");
        let later = Facts {
            recorded: said,
            ..facts
        };
        let restarts = next(&later).record.unwrap().restarts();
        assert_eq!(restarts, is_begun, "it waits for no images");
    }
    let mut lacks = alone(5, "kube-apiserver");
    let accounts = &mut lacks.live.answers.agents;
    let account = accounts.values_mut().next().unwrap().as_mut().unwrap();
    account.lacking = account.restarting.clone();
    assert!(
        lacks.facts().unsettled.is_some(),
        "reloadable files come first"
    );
}

/// Only the operator may be unable to reach it, or the operator has just started.
#[test]
fn the_only_machine_is_left_alone_while_it_may_serve() {
    let stays = |change: fn(&mut MachineAnswers)| {
        let mut world = alone(60, "kube-apiserver");
        change(&mut world.live.answers);
        let facts = world.facts();
        assert!(!facts.is_down && facts.unsettled.is_some());
        assert_ne!(next(&facts).record.unwrap().phase, RolloutPhase::Rolling);
    };
    stays(|answers| answers.watched = Duration::from_secs(299));
    stays(|answers| {
        let account = answers.agents.values_mut().next().unwrap();
        account.as_mut().unwrap().api_server_down = false;
    });
}

/// It cannot open a window for its own machine.
#[test]
fn an_only_member_that_does_not_answer_is_not_waited_for() {
    let mut world = alone(5, "etcd");
    world.object["status"]["rollout"] =
        json!({"phase": "Rolling", "machine": "cp-1", "step": "Restart"});
    let mark = Mark {
        window_requested: Some("a change".to_owned()),
        ..Mark::default()
    };
    world.marks.insert("cp-1".to_owned(), mark);
    world.etcd["status"]["conditions"][0]["status"] = json!("False");
    let open = Some(("cp-1".to_owned(), "a change".to_owned()));
    for (id, is_open) in [(Value::Null, true), (json!("1"), false)] {
        world.etcd["status"]["members"] = json!([{"name": "cp-1", "machine": "cp-1", "id": id}]);
        let facts = world.facts();
        assert_eq!(facts.unsettled.is_none(), is_open, "{:?}", facts.unsettled);
        assert_eq!(facts.open_window, open.clone().filter(|_| is_open));
    }
}

/// Otherwise its window would close during the restart, and the rollout would wait for a person.
#[test]
fn a_machine_that_restarts_has_its_time_when_the_wall_clock_is_set() {
    let mut world = World::new();
    let since = "1970-01-01T00:00:00Z";
    world.object["spec"]["agent"] =
        json!({"enabled": true, "image": "registry.example.net/seedbed:0.1.0"});
    world.object["spec"]["rollout"] = json!({"strategy": "InPlace"});
    world.object["status"] = json!({"rollout": {
        "phase": "Rolling", "machine": "cp-1", "step": "Restart", "since": since,
        "plan": {"hash": "0123456789abcdef", "machines": []},
    }});
    let window = format!("{}0123456789abcdef since {since}", names::ROLLOUT_WINDOW);
    let mark = Mark {
        window_requested: Some(window),
        ..Mark::default()
    };
    world.marks.insert("cp-1".to_owned(), mark);
    let silent = Err("nothing listens".to_owned());
    world.live.answers = MachineAnswers {
        watched: Duration::from_secs(3600),
        ..MachineAnswers::of_agent(&"cp-1".parse().unwrap(), silent)
    };
    for (minutes, phase) in [(1, RolloutPhase::Rolling), (16, RolloutPhase::Failed)] {
        let steady = Timestamp::UNIX_EPOCH + SignedDuration::from_mins(minutes);
        world.times = (steady + SignedDuration::from_hours(3), steady);
        let said = next(&world.facts()).record.unwrap();
        assert_eq!(said.phase, phase, "after {minutes} minutes: {said:?}");
    }
}
