//! Twenty clusters in three waves, from one repository.

use std::collections::BTreeSet;
use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use seedbed::machine::{AGENT_MANIFEST, MachinePod};
use serde_json::{Value, json};

use crate::command::carry_out;
use crate::days::as_typed;
use crate::golden::check_text;
use crate::user::{User, with_empty_seed};

const SOAK: SignedDuration = SignedDuration::from_mins(10);

/// `c0` is the first wave, `c1` to `c4` are the second, and each of those leads some of the third.
fn leader(number: usize) -> Option<usize> {
    (number > 0).then(|| if number < 5 { 0 } else { number % 4 + 1 })
}

struct Fleet<'a> {
    user: &'a mut User,
    size: usize,
}

impl Fleet<'_> {
    async fn found(user: &mut User, size: usize) -> Fleet<'_> {
        let mut fleet = Fleet { user, size };
        for number in 0..size {
            let name = format!("c{number}");
            let machines = [1, 2, 3].map(|n| json!({"name": format!("{name}-{n}"), "address": format!("198.18.{}.1{n}", number + 10)}));
            let follows =
                leader(number).map(|leader| json!({"name": format!("c{leader}"), "soak": "10m"}));
            let spec = json!({
                "version": "v1.37.1", "replicas": 3, "machines": machines, "endpoint": {"host": format!("api.{name}.example.net")},
                "agent": {"enabled": true, "image": "registry.example.net/seedbed:first"}, "rollout": {"strategy": "InPlace", "follows": follows},
            });
            let object = json!({"apiVersion": "seedbed.dev/v1alpha1", "kind": "ControlPlane", "metadata": {"name": name}, "spec": spec});
            carry_out(&mut fleet.user.simulation, "apply", &object.to_string())
                .await
                .unwrap();
            fleet
                .user
                .script(&[
                    "run 1s",
                    &format!("machines {name}-1, {name}-2, {name}-3 boot"),
                ])
                .await;
        }
        fleet.runs(3).await;
        fleet
    }

    async fn runs(&mut self, minutes: u64) {
        self.user.simulation.run(Duration::from_mins(minutes)).await;
    }

    /// Sets a field in the specs of these clusters.
    async fn commits(&mut self, numbers: impl IntoIterator<Item = usize>, field: &str) {
        for number in numbers {
            self.user
                .script(&[&format!("set ControlPlane c{number} spec.{field}")])
                .await;
        }
    }

    /// The clusters in which a machine has this text in its API server's or its agent's manifest.
    fn having(&self, text: &str) -> BTreeSet<usize> {
        let world = self.user.world();
        let has = |number: &usize| {
            let mut disks = (1..=3).map(|n| &world.machines[&format!("c{number}-{n}")].disk);
            disks.any(|disk| {
                [&MachinePod::ApiServer.manifest(), AGENT_MANIFEST]
                    .iter()
                    .any(|path| disk.text(path).unwrap().contains(text))
            })
        };
        (0..self.size).filter(has).collect()
    }

    fn status(&self, number: usize) -> Value {
        self.user
            .world()
            .seed
            .get("ControlPlane", &format!("c{number}"))
            .unwrap()["status"]
            .clone()
    }

    /// Waits until all clusters have the `text`, and checks that each got it at least a soak after its leader.
    async fn spreads(&mut self, text: &str) {
        let mut times: Vec<Option<Timestamp>> = vec![None; self.size];
        for minute in 1..=45 {
            self.runs(1).await;
            if minute % 7 == 0 {
                self.user.simulation.restart();
            }
            let now = self.user.world().clock.now();
            for number in self.having(text) {
                times[number].get_or_insert(now);
            }
            if times.iter().all(Option::is_some) {
                break;
            }
        }
        for (number, time) in times.iter().enumerate() {
            let time = time.unwrap_or_else(|| {
                panic!("c{number} never gets {text}: {:#}", self.status(number))
            });
            assert!(
                leader(number).is_none_or(|leader| times[leader].unwrap() + SOAK <= time),
                "c{number} is early: {times:?}"
            );
        }
    }
}

fn argument(value: &str) -> String {
    format!("apiServer={{extraArgs: [{{name: event-ttl, value: {value}}}]}}")
}

#[test]
fn twenty_clusters_take_a_commit_in_three_waves() {
    with_empty_seed(async |user| {
        let mut fleet = Fleet::found(user, 20).await;
        fleet.commits((0..20).rev(), &argument("2h")).await;
        fleet.spreads("event-ttl=2h").await;
    });
}

#[test]
fn what_fails_in_the_first_wave_stays_there_and_a_revert_does_not_wait() {
    with_empty_seed(async |user| {
        let mut fleet = Fleet::found(user, 2).await;
        fleet
            .commits(0..2, "agent.image=registry.example.net/seedbed:typo")
            .await;
        fleet.runs(30).await;
        assert_eq!(fleet.status(1)["findings"][0]["reason"], "AwaitingLeader");
        assert_eq!(
            fleet.status(1)["wave"]["released"]["agent image"],
            "registry.example.net/seedbed:first"
        );
        fleet
            .commits(0..2, "agent.image=registry.example.net/seedbed:second")
            .await;
        fleet.spreads("seedbed:second").await;

        fleet
            .user
            .script(&["static pods on c0-2 do not start with new files"])
            .await;
        fleet.commits(0..2, &argument("2h")).await;
        fleet.runs(30).await;
        assert!(
            !fleet.having("event-ttl=2h").contains(&1),
            "{:#}",
            fleet.status(1)
        );
        fleet
            .user
            .script(&["static pods on c0-2 start with new files", "approve c0"])
            .await;
        fleet.runs(5).await;
        let status = fleet.user.succeeds("status c1").await;
        let transcript =
            fleet.user.succeeds("status -A").await + status.split("? Unknown").next().unwrap();
        check_text("days/waves", &as_typed(fleet.user, &transcript));
        fleet.runs(12).await;
        assert_eq!(fleet.having("event-ttl=2h"), [0, 1].into());

        fleet
            .user
            .script(&["unset ControlPlane c1 spec.apiServer"])
            .await;
        fleet.runs(3).await;
        assert_eq!(fleet.having("event-ttl=2h"), [0].into());
    });
}

#[test]
fn a_change_that_no_leader_has_waits_for_a_person_and_a_renewal_does_not() {
    with_empty_seed(async |user| {
        let mut fleet = Fleet::found(user, 2).await;
        fleet.commits([1], &argument("2h")).await;
        for (leader, reason, words) in [
            (
                "c0",
                "AwaitingLeader",
                "does not have this change of apiServer",
            ),
            ("nobody", "LeaderMissing", "does not exist"),
            ("c1", "LeaderMissing", "in turn"),
        ] {
            fleet
                .commits([1], &format!("rollout.follows.name={leader}"))
                .await;
            fleet.runs(12).await;
            let findings = &fleet.status(1)["findings"];
            let is_it = |finding: &Value| {
                finding["reason"] == reason && finding["message"].as_str().unwrap().contains(words)
            };
            assert!(
                findings.as_array().unwrap().iter().any(is_it)
                    && fleet.having("event-ttl").is_empty(),
                "{findings:#}"
            );
            assert!(
                findings[1].is_null() && fleet.status(1)["health"] != "Critical",
                "{findings:#}"
            );
        }

        let expiry =
            |fleet: &Fleet<'_>| fleet.status(1)["machines"][0]["certificatesExpire"].clone();
        let before = expiry(&fleet);
        fleet.user.succeeds("renew c1").await;
        fleet.runs(3).await;
        assert!(expiry(&fleet) != before && fleet.having("event-ttl").is_empty());

        let hash = fleet.status(1)["wave"]["waiting"]["hash"]
            .as_str()
            .unwrap()
            .to_owned();
        fleet
            .user
            .script(&[&format!(
                "annotate ControlPlane c1 seedbed.dev/approve={hash}"
            )])
            .await;
        fleet.runs(3).await;
        assert_eq!(fleet.having("event-ttl"), [1].into());
    });
}

#[test]
fn workers_wait_with_their_control_plane() {
    with_empty_seed(async |user| {
        let mut fleet = Fleet::found(user, 2).await;
        for name in ["c0", "c1"] {
            let spec = json!({"controlPlaneRef": {"name": name}, "machines": [{"name": format!("{name}-w")}], "agent": {"enabled": true}, "rollout": {"strategy": "InPlace"}});
            let pool = json!({"apiVersion": "seedbed.dev/v1alpha1", "kind": "NodePool", "metadata": {"name": name}, "spec": spec});
            carry_out(&mut fleet.user.simulation, "apply", &pool.to_string())
                .await
                .unwrap();
            fleet
                .user
                .script(&["run 5s", &format!("machine {name}-w boots"), "run 2m"])
                .await;
        }
        let having = |fleet: &Fleet<'_>| {
            let has = |name: &str| {
                fleet.user.world().machines[name]
                    .disk
                    .text("/var/lib/kubelet/config.yaml")
                    .unwrap()
                    .contains("maxPods: 99")
            };
            ["c0-w", "c1-w"].map(has)
        };
        fleet
            .user
            .script(&[
                "set NodePool c1 spec.kubelet={config: {maxPods: 99}}",
                "set NodePool c0 spec.kubelet={config: {maxPods: 99}}",
            ])
            .await;
        fleet.runs(9).await;
        assert_eq!(having(&fleet), [true, false]);
        fleet.runs(7).await;
        assert_eq!(having(&fleet), [true, true], "{:#}", fleet.status(1));
    });
}

/// The simulated operator is always the same build, so the record says that another one ran before, and a content changes files.
#[test]
fn the_files_of_a_new_seedbed_need_one_approval_for_all_waves() {
    with_empty_seed(async |user| {
        let mut fleet = Fleet::found(user, 2).await;
        fleet
            .user
            .script(&["create ConfigMap texts motd=old"])
            .await;
        fleet.commits(0..2, "machineConfig={files: [{path: /etc/motd, contentFrom: {configMapKeyRef: {name: texts, key: motd}}}]}").await;
        fleet.runs(18).await;
        let having = |fleet: &Fleet<'_>| {
            ["c0-1", "c1-1"]
                .map(|name| fleet.user.world().machines[name].disk.text("/etc/motd") == Some("new"))
        };
        let upgrade = [
            "set ControlPlane c1 status.wave.released.Seedbed=earlier",
            "delete ConfigMap texts",
            "create ConfigMap texts motd=new",
            "operator restarts",
        ];
        fleet.user.script(&upgrade).await;
        fleet.runs(15).await;
        assert_eq!(having(&fleet), [false, false]);
        fleet.user.script(&["approve c0"]).await;
        fleet.runs(9).await;
        assert_eq!(having(&fleet), [true, false]);
        fleet.runs(7).await;
        assert_eq!(having(&fleet), [true, true], "{:#}", fleet.status(1));
    });
}
