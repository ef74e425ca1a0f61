//! Random sequences of commands, edits and incidents on `init`'s cluster, while an application writes. Following the advice has to end
//! healthy without going in a circle, "healthy" is never false, and a write is only lost if the plan of a restore has said so.
//!
//! `WALKS="7 8"` runs the sequences with those seeds instead of the usual ones.

use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use seedbed::context::Reporter;
use serde_json::json;

use crate::incident::Incident::{self, *};
use crate::store::Id;
use crate::user::{UP, User, with_cluster};

const ROUNDS: usize = 5;
/// How many strike before the user acts.
const FAULTS: usize = 2;

struct Walk<'a> {
    user: &'a mut User,
    random: StdRng,
    /// The revisions of the acknowledged writes.
    written: Vec<i64>,
    /// How much of the terminal was searched for plans.
    read: usize,
}

#[test]
fn following_the_advice_ends_healthy_and_loses_no_write_unannounced() {
    let seeds = std::env::var("WALKS").unwrap_or_else(|_| "2 3 4".to_owned());
    for seed in seeds.split(' ') {
        walk(seed.parse().unwrap());
    }
}

fn walk(seed: u64) {
    with_cluster(async |user| {
        user.terminal
            .say("walk", &format!("to repeat it, set WALKS={seed}"));
        user.adds_an_argument();
        let mut walk = Walk {
            user,
            random: StdRng::seed_from_u64(seed),
            written: Vec::new(),
            read: 0,
        };
        for _ in 0..ROUNDS {
            walk.plan_a_change().await;
            walk.check_writes();
            for _ in 0..FAULTS {
                walk.pass_time().await;
                let incident = walk.incident();
                walk.user.terminal.say("incident", &format!("{incident:?}"));
                incident.strike(&mut walk.user.world());
            }
            walk.pass_time().await;
            walk.user.follows_advice().await;
            walk.check_writes();
        }
    });
}

fn object(revision: i64) -> Id {
    Id::new("ConfigMap", "default", &format!("write-{revision}"))
}

impl Walk<'_> {
    fn incident(&mut self) -> Incident {
        let (server, any) = (
            self.random.random_range(1..=3),
            self.random.random_range(1..=4),
        );
        let all = [
            LostQuorum(server),
            PowerCut(server),
            PowerCut(any),
            StoppedKubelet(any),
            HungAgent(any),
            DeletedNode(any),
            DamagedDatabase(server),
            FullDisk(server),
            FullOfHistory,
            DeadWebhook,
            DeletedOperator,
        ];
        *all.choose(&mut self.random).unwrap()
    }

    /// An edit or a command on a healthy cluster. One reply may be lost, and the user then runs the command again.
    async fn plan_a_change(&mut self) {
        let line = match self.random.random_range(0..7) {
            0 | 1 => {
                self.user.edit("event-ttl, value: ", "event-ttl, value: 1m");
                UP.to_owned()
            }
            2 => {
                let before = self.user.sets("replicas: 2");
                self.user.runs(UP).await.unwrap_err();
                self.user.save(&before);
                UP.to_owned()
            }
            3 => "backup now".to_owned(),
            4 => format!("reset cp-{} --return", self.random.random_range(1..=3)),
            5 => "rotate -f FILE --state STATE --key AgentCA".to_owned(),
            _ => "restore -f FILE --state STATE --backup latest".to_owned(),
        };
        self.user.world().replies_left = Some(self.random.random_range(0..40));
        if self.user.runs(&line).await.is_err() {
            assert!(
                self.user.world().replies_left.is_none(),
                "{}",
                self.user.said()
            );
            self.user.succeeds(&line).await;
        }
        self.user.world().replies_left = None;
    }

    /// From a second to longer than a lost member is kept.
    async fn pass_time(&mut self) {
        for seconds in &[1, 10, 60, 330][..self.random.random_range(1..=4)] {
            self.user.waits(*seconds).await;
            self.user.looks_critically().await;
            let mut world = self.user.world();
            if world.takes_writes() {
                world.etcd().revision += 1;
                let (revision, now) = (world.etcd().revision, world.clock.now());
                world
                    .workload()
                    .store
                    .put(&object(revision), json!({}), now);
                self.written.push(revision);
            }
        }
    }

    fn check_writes(&mut self) {
        let said = self.user.said();
        let plans = said[self.read..]
            .lines()
            .filter(|line| line.starts_with("  Source: "));
        let sources = plans.map(|line| {
            line.rsplit(' ')
                .next()
                .unwrap()
                .trim_end_matches(')')
                .parse()
                .unwrap()
        });
        let kept = sources.min().unwrap_or(i64::MAX);
        self.read = said.len();
        self.written.retain(|revision| *revision <= kept);
        for revision in &self.written {
            let stored = self.user.world().workload().store.get(&object(*revision));
            assert!(
                stored.is_some(),
                "{said}\nthe write of revision {revision} is lost"
            );
        }
    }
}
