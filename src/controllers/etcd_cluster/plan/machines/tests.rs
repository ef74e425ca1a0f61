use seedbed_core::domain::ProblemReason;
use seedbed_core::machine::BOOT_REVISION;
use seedbed_core::pki::Ca;
use seedbed_core::pki::issue::carry_out;
use seedbed_core::pki::secret_names::PkiSecret;
use seedbed_core::pki::state::merge;
use seedbed_core::resolve::etcd_cluster::resolve;
use seedbed_core::resolve::fields::ReferencedData;
use serde_json::{Value, json};

use super::*;
use crate::machine_secrets::plan::{Blocked, Write};
use crate::machine_secrets::writer::Settings;
use crate::minimal;

/// The object and its Secrets.
struct World {
    object: Value,
    secrets: BTreeMap<String, Secret>,
    now: Timestamp,
}

impl World {
    fn new() -> Self {
        let machine =
            |n: u8| json!({"name": format!("etcd-{n}"), "address": format!("198.18.0.4{n}")});
        Self {
            object: minimal::etcd_cluster(json!({
                "metadata": {"uid": "1"},
                "spec": {"machines": [machine(1), machine(2)]},
            })),
            secrets: BTreeMap::new(),
            now: Timestamp::from_second(1_800_000_000).unwrap(),
        }
    }

    fn plan(&self) -> Plan {
        let object: crd::EtcdCluster = serde_json::from_value(self.object.clone()).unwrap();
        let cluster = resolve(&object, &ReferencedData::default()).unwrap();
        let owner = owner::controller_reference(&object).unwrap();
        plan(&Facts {
            object: &object,
            cluster: &cluster,
            previous: None,
            secrets: &self.secrets,
            pki: &pki_state(&cluster, &self.secrets),
            owner: &owner,
            now: self.now,
        })
    }

    /// Issues all certificates and records the founding, as of members that have started.
    fn issue_and_found(&mut self) {
        for _ in 0..2 {
            let batch = writes(self.plan());
            self.carry_out(batch);
        }
        self.found(true);
    }

    /// Carries out the writes of a plan.
    fn carry_out(&mut self, writes: Vec<Write>) {
        let object: crd::EtcdCluster = serde_json::from_value(self.object.clone()).unwrap();
        let cluster = resolve(&object, &ReferencedData::default()).unwrap();
        let owner = owner::controller_reference(&object).unwrap();
        let settings = Settings {
            maker: maker(&cluster, &owner),
            keys: (&cluster).into(),
            control_plane: None,
        };
        for write in writes {
            let secret = match write {
                Write::Issue(issue) => {
                    let issued = carry_out(&issue.steps, &issue.signers, settings.keys, self.now);
                    let data = settings
                        .data(&issue.secret, &issued.unwrap(), None)
                        .unwrap();
                    let mut all = issue
                        .stored
                        .and_then(|stored| stored.data)
                        .unwrap_or_default();
                    merge(&issue.secret, &mut all, data);
                    settings.maker.pki_secret(&issue.secret, all)
                }
                Write::MachineConfig { desired, .. } => *desired,
                Write::CreateEtcd(_) | Write::UpdateEtcd(_) | Write::RestoreEtcd(_) => {
                    panic!("only a ControlPlane writes an EtcdCluster")
                }
            };
            self.secrets
                .insert(secret.metadata.name.clone().unwrap(), secret);
        }
    }

    fn found(&mut self, started: bool) {
        let founder = json!({"name": "etcd-1", "peerURL": "https://198.18.0.41:2380"});
        self.object["status"] = json!({"ledger": {
            "founding": {"token": "t", "members": [founder]},
            "slots": [{"machine": "etcd-1", "generation": 0, "started": started}],
        }});
    }
}

fn writes(plan: Plan) -> Vec<Write> {
    match plan {
        Plan::Write(writes) | Plan::Publish(writes, _) => writes,
        Plan::Blocked(why) => panic!("{why:?}"),
    }
}

fn problems(plan: Plan) -> Vec<Problem> {
    match plan {
        Plan::Blocked(Blocked::Stalled(problems)) => problems,
        _ => panic!("it goes on"),
    }
}

/// I5: random material is stored first, nothing is published before the founding is on record, and a fixpoint writes nothing.
#[test]
fn one_batch_follows_from_what_is_stored() {
    let mut world = World::new();
    let batch = writes(world.plan());
    assert!(matches!(&batch[..], [Write::Issue(issue)] if issue.secret == PkiSecret::Ca(Ca::Etcd)));
    world.carry_out(batch);
    let batch = writes(world.plan());
    let first = PkiSecret::Machine("etcd-1".parse().unwrap());
    assert!(matches!(&batch[..], [Write::Issue(issue)]
        if issue.secret == first && issue.steps.len() == 3));
    world.carry_out(batch);
    assert!(matches!(
        world.plan(),
        Plan::Blocked(Blocked::Awaiting(Reason::AwaitingFounding, _))
    ));
    world.found(false);
    let batch = writes(world.plan());
    assert!(matches!(batch[..], [Write::MachineConfig { .. }]));
    world.carry_out(batch);
    assert!(matches!(world.plan(), Plan::Publish(writes, _) if writes.is_empty()));
    let stored = &world.secrets["state-etcd-1"];
    let labels = stored.metadata.labels.as_ref().unwrap();
    assert_eq!(labels["seedbed.dev/etcd-cluster"], "state");
}

/// No Node has a label that would say it.
#[test]
fn what_a_machine_has_joined_with_is_on_record_until_it_has_another_member() {
    let mut world = World::new();
    let published = |world: &mut World, quota: &str| -> (String, Option<String>) {
        let arguments = json!([{"name": "quota-backend-bytes", "value": quota}]);
        world.object["spec"]["extraArgs"] = arguments;
        let batch = writes(world.plan());
        world.carry_out(batch);
        let stored = &world.secrets["state-etcd-1"].metadata;
        let annotations = stored.annotations.as_ref().unwrap();
        let revision = annotations[names::ANNOTATION_REVISION].clone();
        let joined = annotations.get(names::ANNOTATION_JOINED_REVISION);
        (revision, joined.cloned())
    };
    for _ in 0..2 {
        let batch = writes(world.plan());
        world.carry_out(batch);
    }
    world.found(false);
    let (first, joined) = published(&mut world, "4294967296");
    assert_eq!(joined, None, "it has not booted");
    world.found(true);
    for quota in ["5368709120", "6442450944"] {
        let (later, joined) = published(&mut world, quota);
        assert_ne!(later, first);
        assert_eq!(joined.as_ref(), Some(&first));
    }
    // It was reinstalled.
    let slot = &mut world.object["status"]["ledger"]["slots"][0];
    (slot["generation"], slot["name"]) = (json!(1), json!("etcd-1_1"));
    slot["started"] = json!(false);
    let (second, joined) = published(&mut world, "7516192768");
    assert_eq!(joined, None);
    world.object["status"]["ledger"]["slots"][0]["started"] = json!(true);
    let (_, joined) = published(&mut world, "8589934592");
    assert_eq!(joined, Some(second));
}

#[test]
fn after_publication_a_lost_ca_is_never_made_anew() {
    let mut world = World::new();
    world.issue_and_found();
    let batch = writes(world.plan());
    world.carry_out(batch);
    world.secrets.remove("state-etcd");
    let problems = problems(world.plan());
    assert!(problems[0].message.contains("state-etcd"), "{problems:?}");
    assert_eq!(problems[0].reason, ProblemReason::MissingInput);
}

#[test]
fn an_address_is_for_life_and_a_predecessors_secrets_are_not_used() {
    let mut world = World::new();
    let batch = writes(world.plan());
    world.carry_out(batch);
    world.found(true);
    world.object["spec"]["machines"][0]["address"] = json!("198.18.0.99");
    let problems = problems(world.plan());
    assert_eq!(problems[0].path, "spec.machines[etcd-1].address");

    let mut world = World::new();
    let batch = writes(world.plan());
    world.carry_out(batch);
    world.object["metadata"]["uid"] = json!("2");
    assert!(matches!(
        world.plan(),
        Plan::Blocked(Blocked::Awaiting(Reason::AwaitingDeletion, text)) if text.contains("state-etcd")
    ));
}

/// A machine that boots would have it, whatever the strategy.
#[test]
fn no_release_is_published_that_most_members_cannot_get() {
    let mut world = World::new();
    world.issue_and_found();
    for (runs, says) in [
        (["3.6.11", "3.6.14", "3.7.0"], ""),
        (["3.6.10", "3.6.10", "3.6.14"], "choose 3.6.18 first"),
        (["3.8.0", "3.8.0", "3.7.0"], "choose 3.8.x or later"),
        // It may lie, and must not keep itself from being replaced.
        (["3.7.0", "3.7.0", "3.99.0"], ""),
    ] {
        let members = runs.map(|version| json!({"name": "etcd-1", "version": version}));
        world.object["status"]["members"] = json!(members);
        let said = match world.plan() {
            Plan::Blocked(Blocked::Stalled(problems)) => problems[0].to_string(),
            _ => String::new(),
        };
        assert!(said.ends_with(says), "{runs:?}: {said}");
        assert_eq!(said.is_empty(), says.is_empty(), "{runs:?}: {said}");
    }
}

/// The agent finds the files that the machine has booted with. What only a boot brings shows as another boot revision.
#[test]
fn a_machine_has_what_its_agent_looks_for() {
    let mut world = World::new();
    let agent = json!({"enabled": true, "image": "registry.example.net/seedbed:0.1.0"});
    world.object["spec"]["agent"] = agent;
    world.issue_and_found();
    let object: crd::EtcdCluster = serde_json::from_value(world.object.clone()).unwrap();
    let cluster = resolve(&object, &ReferencedData::default()).unwrap();
    let state = pki_state(&cluster, &world.secrets);
    let founding = ledger::founding(&object).unwrap();
    let machine = &cluster.machines[0];
    let booted = spec(&cluster, &state, &founding, machine).unwrap();
    let report = booted.report(&machine.name, &cluster.certificates_dir);
    // The plan returns it, so that no machine is rendered twice.
    let wanted = |world: &World| match world.plan() {
        Plan::Publish(_, configs) => configs.wanted,
        _ => panic!("something is missing"),
    };
    let deviations = |world: &World| -> Vec<String> {
        let account = wanted(world)[&machine.name].compare(&machine.name, &report);
        let deviations = account.unwrap().deviations.into_iter();
        deviations.map(|file| file.path).collect()
    };
    assert_eq!(deviations(&world), [""; 0]);
    world.object["spec"]["machineConfig"] = json!({"preCommands": ["modprobe ipvs"]});
    assert_eq!(deviations(&world), [BOOT_REVISION]);
    world.object["spec"]["agent"] = Value::Null;
    assert!(wanted(&world).is_empty());
}
