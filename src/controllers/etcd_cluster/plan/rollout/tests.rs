use jiff::SignedDuration;
use seedbed_core::machine::{
    Account, Accounts, BOOT_REVISION, Deviation, Impact, LackingFile, Wanted,
};
use seedbed_core::membership::MemberView;
use seedbed_core::resolve::etcd_cluster::resolve;
use seedbed_core::resolve::fields::ReferencedData;
use seedbed_core::rollout::{Act, Running, next};
use serde_json::{Value, json};

use super::*;
use crate::minimal;

const OLD: &str = "00000000000000aa";
const NEW: &str = "00000000000000bb";
const MANIFEST: &str = "/etc/kubernetes/manifests/etcd.yaml";

/// Three machines with agents. They run [`OLD`], but [`NEW`] is published.
struct World {
    object: Value,
    /// What machines have joined with.
    joined: Revisions,
    answers: MachineAnswers,
    views: MemberViews,
    marks: BTreeMap<String, Mark>,
}

fn name(number: usize) -> NodeName {
    format!("etcd-{number}").parse().unwrap()
}

/// The account of a machine whose member has an older manifest.
fn outdated() -> Account {
    Account {
        deviations: vec![Deviation::changed(MANIFEST, Impact::Etcd, false)],
        restarting: vec![LackingFile::old(MANIFEST)],
        ..Account::default()
    }
}

impl World {
    fn new() -> Self {
        let numbers = [1, 2, 3];
        let condition = |kind: &str| {
            json!({"type": kind, "status": "True", "reason": "AsDesired", "message": "",
                "lastTransitionTime": "2027-01-01T00:00:00Z"})
        };
        let member = |number| {
            json!({"name": name(number).as_str(), "machine": name(number).as_str(), "healthy": true, "version": "3.7.0",
                "leader": number == 2})
        };
        let slot =
            |number| json!({"machine": name(number).as_str(), "generation": 0, "started": true});
        let agent = json!({"version": "0.1.0"});
        let row =
            |number| json!({"name": name(number).as_str(), "runningRevision": OLD, "agent": agent});
        let machine = |number| json!({"name": name(number).as_str(), "address": format!("198.18.0.4{number}")});
        Self {
            object: minimal::etcd_cluster(json!({
                "metadata": {"generation": 2},
                "spec": {
                    "size": 3,
                    "machines": numbers.map(machine),
                    "agent": {"enabled": true, "image": "registry.example.net/seedbed:0.1.0"},
                    "rollout": {"strategy": "InPlace"},
                },
                "status": {
                    "conditions": [condition("EtcdHealthy"), condition("MembershipSettled")],
                    "members": numbers.map(member),
                    "machines": numbers.map(row),
                    "ledger": {"founding": {"token": "t", "members": []}, "slots": numbers.map(slot)},
                },
            })),
            joined: Revisions::new(),
            answers: MachineAnswers {
                agents: numbers.map(|number| (name(number), Ok(outdated()))).into(),
                ..MachineAnswers::default()
            },
            views: MemberViews::default(),
            marks: BTreeMap::new(),
        }
    }

    fn object(&self) -> crd::EtcdCluster {
        serde_json::from_value(self.object.clone()).unwrap()
    }

    fn published(&self) -> Published {
        let cluster = resolve(&self.object(), &ReferencedData::default()).unwrap();
        let machines = cluster.machines.iter();
        let revisions = machines.map(|one| (one.name.to_string(), NEW.to_owned()));
        Published {
            revisions: revisions.collect(),
            joined: self.joined.clone(),
            expiries: BTreeMap::new(),
            wanted: Arc::default(),
            cluster,
        }
    }

    fn facts(&self) -> Facts {
        self.facts_of(&self.published())
    }

    fn facts_of(&self, published: &Published) -> Facts {
        let (object, answers, now) = (self.object(), &self.answers, Timestamp::UNIX_EPOCH);
        let group = group(&object, published, answers, &self.views);
        policy(&object, published, answers, &group, &self.marks, (now, now)).facts
    }

    /// What keeps the first machine from being changed in place.
    fn obstacle(&self) -> String {
        let found = self.facts().machines.remove(0).in_place;
        found.unwrap().obstacle.unwrap_or_default()
    }
}

#[test]
fn machines_are_seen_as_their_members_and_agents_are() {
    let facts = World::new().facts();
    assert_eq!(facts.unsettled, None);
    assert_eq!(
        facts.versions,
        (Some("3.7.0".to_owned()), "3.7.0".to_owned())
    );
    for (machine, leads) in facts.machines.iter().zip([false, true, false]) {
        assert_eq!(machine.running, Running::Revision(OLD.to_owned()));
        assert!(machine.has_booted && machine.is_ready);
        assert_eq!(machine.leads, leads, "{}", machine.name);
        let in_place = machine.in_place.as_ref().unwrap();
        assert_eq!(in_place.steps, ["restart etcd"]);
        assert_eq!(in_place.obstacle, None);
    }
}

#[test]
fn what_a_machine_runs_follows_from_its_agent_and_from_what_it_ran() {
    let edited = Account {
        deviations: vec![Deviation::changed(MANIFEST, Impact::Etcd, true)],
        ..Account::default()
    };
    let silent = || Err("nothing listens".to_owned());
    let runs = |revision: &str| Running::Revision(revision.to_owned());
    let cases = [
        (Ok(Account::default()), Some(OLD), runs(NEW)),
        (Ok(outdated()), Some(OLD), runs(OLD)),
        (Ok(edited), Some(NEW), runs(NEW)),
        // The status was lost, or the machine was booting when this revision was published.
        (Ok(outdated()), None, runs("")),
        (Ok(outdated()), Some(NEW), runs("")),
        (silent(), Some(NEW), runs(NEW)),
        (silent(), Some(OLD), Running::Unknown),
        (silent(), None, Running::Unknown),
    ];
    for (account, before, expected) in cases {
        let mut world = World::new();
        world.answers.agents.insert(name(1), account.clone());
        world.object["status"]["machines"][0]["runningRevision"] = json!(before);
        let running = world.facts().machines.remove(0).running;
        assert_eq!(running, expected, "{before:?}, {account:?}");
    }
    let mut world = World::new();
    world.object["status"]["ledger"]["slots"][0]["started"] = json!(false);
    assert_eq!(world.facts().machines[0].running, Running::Nothing);
}

/// The status has no row with an agent, because none has ever answered.
#[test]
fn a_machine_without_an_agent_runs_what_it_has_joined_with() {
    let silent = Err("nothing listens".to_owned());
    for agents in [Accounts::new(), [(name(1), silent)].into()] {
        let mut world = World::new();
        world.answers.agents = agents;
        world.object["status"]["machines"] = json!([]);
        let runs = |world: &World| world.facts().machines.remove(0).running;
        assert_eq!(runs(&world), Running::Unknown);
        for revision in [OLD, NEW] {
            world.joined = [(name(1).to_string(), revision.to_owned())].into();
            assert_eq!(runs(&world), Running::Revision(revision.to_owned()));
        }
    }
}

#[test]
fn members_get_one_minor_release_after_another_and_never_an_earlier_one() {
    for (wanted, runs, says) in [
        ("3.7.1", ["3.7.0", "3.7.0"], ""),
        ("3.7.0", ["3.6.14", "3.6.11"], ""),
        // The upgrade is half done.
        ("3.7.0", ["3.7.0", "3.6.11"], ""),
        ("3.7.0", ["3.7.1", "3.7.1"], ""),
        ("3.7.0", ["3.6.14", "3.6.10"], "choose 3.6.18 first"),
        ("3.8.0", ["3.6.14", "3.6.14"], "choose 3.7.x first"),
        ("3.6.14", ["3.6.14", "3.7.0"], "choose 3.7.x or later"),
    ] {
        let mut world = World::new();
        world.object["spec"]["version"] = json!(wanted);
        let members = &mut world.object["status"]["members"];
        members[0]["version"] = json!(runs[0]);
        members[1]["version"] = json!(runs[1]);
        members[2]["version"] = Value::Null;
        let obstacle = world.obstacle();
        assert!(obstacle.contains(says), "{wanted}: {obstacle:?}");
        assert_eq!(obstacle.is_empty(), says.is_empty(), "{obstacle:?}");
    }
}

#[test]
fn what_only_a_boot_brings_is_left_to_people() {
    let mut world = World::new();
    let account = world.answers.agents.get_mut(&name(1)).unwrap();
    let note = Deviation::changed(BOOT_REVISION, Impact::Machine, false);
    account.as_mut().unwrap().deviations.push(note);
    let obstacle = world.obstacle();
    assert!(
        obstacle.starts_with("choose Reprovision for "),
        "{obstacle}"
    );
    assert!(!obstacle.contains(BOOT_REVISION), "{obstacle}");
}

#[test]
fn who_may_replace_a_machine_and_who_has_to_go_is_seen() {
    let reprovisioned = || {
        let mut world = World::new();
        world.object["spec"]["rollout"] = json!({"strategy": "Reprovision"});
        let spare = json!({"name": "etcd-4", "address": "198.18.0.44"});
        let machines = world.object["spec"]["machines"].as_array_mut();
        machines.unwrap().push(spare);
        world
    };
    let mut world = reprovisioned();
    let seen = |world: &World| {
        let facts = world.facts();
        (facts.free_spares, facts.requested.len(), facts.unsettled)
    };
    assert_eq!(seen(&world), (1, 0, None));
    let asked = Mark {
        release_requested: Some("it is old".to_owned()),
        ..Mark::default()
    };
    world.marks.insert("etcd-4".to_owned(), asked);
    let (free, requested, unsettled) = seen(&world);
    assert_eq!((free, requested), (0, 1));
    assert!(unsettled.unwrap().contains("Secret state-etcd-4"));
    // It would boot with a release that another member does not bear.
    let mut world = reprovisioned();
    world.object["status"]["members"][0]["version"] = json!("3.6.10");
    let (_, _, unsettled) = seen(&world);
    assert!(unsettled.unwrap().contains("choose 3.6.18 first"));
}

/// Otherwise, data that need more than the present quota would keep etcd from getting another one.
#[test]
fn a_larger_quota_reaches_members_whose_database_is_full() {
    let mut world = World::new();
    let condition = &mut world.object["status"]["conditions"][0];
    condition["status"] = json!("False");
    for (reason, is_held) in [("DatabaseFull", false), ("DataCorrupt", true)] {
        world.object["status"]["conditions"][0]["reason"] = json!(reason);
        assert_eq!(world.facts().unsettled.is_some(), is_held, "{reason}");
    }
}

#[test]
fn no_member_restarts_while_another_one_is_changed() {
    let holds = |change: &dyn Fn(&mut World), why: &str| {
        let mut world = World::new();
        change(&mut world);
        let unsettled = world.facts().unsettled.unwrap_or_default();
        assert!(unsettled.contains(why), "{unsettled:?}");
    };
    let learner = |world: &mut World| {
        let condition = &mut world.object["status"]["conditions"][1];
        condition["status"] = json!("False");
        condition["message"] = json!("a learner is on its way");
    };
    holds(&learner, "a learner is on its way");
    let announced = |world: &mut World| {
        world.object["metadata"]["annotations"] = json!({"seedbed.dev/reimaged": "etcd-3"});
    };
    holds(&announced, "seedbed.dev/reimaged");
    let lost = |world: &mut World| {
        let mark = Mark {
            lost: Some("burnt".to_owned()),
            ..Mark::default()
        };
        world.marks.insert("etcd-3".to_owned(), mark);
    };
    holds(&lost, "Secret state-etcd-3 has the annotation");
}

#[test]
fn certificates_that_are_reloaded_are_no_part_of_a_plan() {
    let world = World::new();
    let lasting = |certificate: &str| {
        let mut published = world.published();
        let wanted = Wanted::of_file("/etc/kubernetes/pki/etcd/server.crt", certificate);
        published.wanted = Arc::new([(name(1), wanted)].into());
        world.facts_of(&published).machines.remove(0).lasting
    };
    assert_ne!(lasting("old"), NEW);
    assert_eq!(lasting("renewed"), lasting("old"));
}

/// The operator was away after it had opened the window.
#[test]
fn a_window_is_given_back_when_another_member_has_fallen_silent_since() {
    let (machine, since) = ("etcd-1".to_owned(), "1970-01-01T00:00:00Z");
    let change = format!("plan p since {since}");
    let machines = json!([{"name": machine, "revision": NEW}]);
    let plan = json!({"hash": "p", "strategy": "InPlace", "machines": machines});
    let mut world = World::new();
    let status = &mut world.object["status"];
    status["rollout"] = json!({
        "phase": "Rolling", "plan": plan, "machine": machine, "step": "Restart", "since": since,
    });
    status["pendingOperation"] = json!({
        "kind": "Window", "machine": machine, "reason": change, "startedAt": since,
    });
    let mark = Mark {
        window_requested: Some(change.clone()),
        ..Mark::default()
    };
    world.marks.insert(machine.clone(), mark);
    let restart = Act::Restart {
        machine: machine.clone(),
        change,
    };
    assert_eq!(next(&world.facts()).act, Some(restart));
    world.views.members.push(MemberView {
        name: "etcd-3".to_owned(),
        machine: "etcd-3".to_owned(),
        peer_url: "https://198.18.0.43:2380".to_owned(),
        answer: Err("nothing answers".to_owned()),
    });
    let closed = Act::CloseWindow { machine };
    assert_eq!(next(&world.facts()).act, Some(closed));
}

/// A restart may take half an hour, or never end.
#[test]
fn certificates_wait_for_a_restart_unless_they_are_about_to_expire() {
    let at = |day: i64| Timestamp::UNIX_EPOCH + SignedDuration::from_hours(24 * day);
    let time = Duration::from_secs(1000);
    let mut world = World::new();
    for account in world.answers.agents.values_mut() {
        let account = account.as_mut().unwrap();
        account.lacking.clone_from(&account.restarting);
    }
    world.answers.served.insert(name(3), at(200));
    let behind = |world: &World, today: i64| -> Vec<bool> {
        let (object, published) = (world.object(), world.published());
        let group = group(&object, &published, &world.answers, &world.views);
        let all = group.reloadable(&world.answers, restarts(&object), (at(today), time));
        all.iter().map(|machine| machine.is_behind).collect()
    };
    assert_eq!(behind(&world, 100), [true, true, true]);
    world.object["status"]["rollout"] = json!({"phase": "Rolling", "step": "Restart"});
    assert_eq!(behind(&world, 100), [false, false, false]);
    assert_eq!(behind(&world, 199), [false, false, true]);
}
