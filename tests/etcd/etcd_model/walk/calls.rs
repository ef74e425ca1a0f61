//! Changes of membership: the answers of etcd and of the model.

use std::time::{Duration, Instant};

use anyhow::{Result, anyhow, ensure};
use seedbed::etcd::EtcdError;
use testbed::wait::until_within;

use super::{AGREEMENT, OLD, TICK, Walk};
use crate::etcd_model::compare::refusal;
use crate::etcd_model::etcd_rules::Refusal;
use crate::etcd_model::state::{Op, View};
use crate::etcd_model::world;

/// etcd makes a member's ID from its address and the time in seconds, so two additions within a second get the same ID.
const SECOND: Duration = Duration::from_millis(1100);
/// How long to repeat a call that fails because of an election.
const PATIENCE: Duration = Duration::from_secs(20);
/// Pause between these attempts.
const AGAIN: Duration = Duration::from_millis(300);
/// Up to this age, a connection is young. Between this age and [`OLD`], no answer is compared that depends on it.
const YOUNG: Duration = Duration::from_millis(4700);

/// Minimum and maximum age of a member's connection to each machine; `None` if there is none.
type Ages = Vec<Option<[Duration; 2]>>;

impl Walk {
    /// The ages of the connections of `asked`. A frozen process stays connected, because its kernel answers for it.
    fn ages(&self, asked: u8) -> Ages {
        let age = |machine| {
            let runs = self.cluster.is_running(machine);
            let met = runs && !self.cluster.never_met(machine, asked);
            met.then(|| self.cluster.age(machine))
        };
        (0..self.model.count).map(age).collect()
    }

    /// The model's answers when the connections are older by `later`. There are two, because a connection between [`YOUNG`] and
    /// [`OLD`] may count as either.
    fn answers(&self, op: Op, asked: u8, ages: &Ages, later: Duration) -> [Result<(), Refusal>; 2] {
        [false, true].map(|late| {
            let mut state = self.model;
            for (machine, age) in (0..).zip(ages) {
                state.at(machine).view = match age.map(|age| age.map(|age| age + later)) {
                    None => View::Down,
                    Some([least, most]) if least > OLD || (late && most > YOUNG) => View::Steady,
                    Some(_) => View::Fresh,
                };
            }
            world::answer(&state, op, asked)
        })
    }

    /// The model's answer, and the ages that it is based on. Waits while the two possible answers differ.
    async fn expected(&mut self, op: Op, asked: u8) -> (Result<(), Refusal>, Ages) {
        loop {
            let ages = self.ages(asked);
            let [early, late] = self.answers(op, asked, &ages, Duration::ZERO);
            if early == late {
                return (early, ages);
            }
            tokio::time::sleep(TICK).await;
        }
    }

    pub(super) async fn call(&mut self, op: Op) -> Result<()> {
        let open = |m: &u8| self.model.get(*m).linked() && self.serves[usize::from(*m)];
        let of_none = self
            .listed()
            .find(|m| open(m) && self.model.get(*m).kind.votes());
        let asked = world::asked(&self.model, op).filter(open).or(of_none);
        let Some(asked) = asked else {
            return Ok(());
        };
        if self.is_left_out(op) {
            self.counts.left_out += 1;
            return Ok(());
        }
        let (expected, ages) = self.expected(op, asked).await;
        let aged = Instant::now();
        if expected == Err(Refusal::NoQuorum) {
            if self.slow == 0 {
                return Ok(());
            }
            self.slow -= 1;
        }
        if let Op::Add(machine) = op {
            let added = &mut self.added[usize::from(machine)];
            let pause = added.map_or(Duration::ZERO, |at| SECOND.saturating_sub(at.elapsed()));
            tokio::time::sleep(pause).await;
            *added = Some(Instant::now());
        }
        let refused = self.refused(op, asked, expected).await?;
        let answered = refused.map_or(Ok(()), Err);
        let said = match answered {
            Ok(()) => "accepted".to_owned(),
            Err(refusal) => format!("{refusal:?}"),
        };
        self.tell(format!("m{asked} is asked for {op:?}: {said}"));
        if answered != expected {
            // On a busy machine, a connection can become old before the call reaches etcd.
            let answers = self.answers(op, asked, &ages, aged.elapsed());
            ensure!(
                answers.contains(&answered),
                "{op:?} through m{asked}: {said}, the model says {expected:?}"
            );
            self.counts.grown_old += 1;
        }
        *self.counts.answers.entry(said).or_default() += 1;
        if answered.is_ok() {
            self.applied(op).await?;
        }
        Ok(())
    }

    /// Whether to skip a promotion. A new leader has never heard from a member that was already silent, so it refuses a
    /// promotion that the previous leader would have accepted. The model does not know this difference.
    fn is_left_out(&self, op: Op) -> bool {
        let Op::Promote(machine, g) = op else {
            return false;
        };
        let row = self.model.get(machine);
        row.generation == g
            && row.kind.started()
            && !row.linked()
            && self.known_in[usize::from(machine)] != self.term
    }

    /// Makes a call. Repeats it, as the operator would, if it fails because of an election or because a member lags behind.
    /// Returns `None` if etcd has accepted it.
    async fn refused(
        &mut self,
        op: Op,
        asked: u8,
        expected: Result<(), Refusal>,
    ) -> Result<Option<Refusal>> {
        let until = Instant::now() + PATIENCE;
        loop {
            let Err(error) = self.ask(op, asked).await else {
                return Ok(None);
            };
            let text = error.to_string();
            let election = ["leader changed", "possibly due to", "not leader"]
                .iter()
                .any(|part| text.contains(part));
            // etcd waits for a majority as long as the client does.
            let cut_off = ["no answer from", "Timeout expired"]
                .iter()
                .any(|part| text.contains(part));
            let said = if cut_off && matches!(op, Op::Move(..)) {
                Ok(Refusal::TransferTimedOut)
            } else if election || cut_off {
                Ok(Refusal::NoQuorum)
            } else {
                refusal(&error)
            };
            let again = match &said {
                Ok(Refusal::NoQuorum) => expected != Err(Refusal::NoQuorum),
                Ok(Refusal::NotInSync) => expected != Err(Refusal::NotInSync),
                _ => false,
            };
            if again && Instant::now() < until {
                self.counts.repeated += 1;
                if self.shows(op, asked).await {
                    return Ok(None);
                }
                tokio::time::sleep(AGAIN).await;
                continue;
            }
            return said
                .map(Some)
                .map_err(|text| anyhow!("{op:?} through m{asked}: {text}"));
        }
    }

    /// Whether the member list shows that the call has succeeded.
    async fn shows(&self, op: Op, asked: u8) -> bool {
        let endpoint = self.cluster.endpoint(asked);
        let Ok(answer) = self.cluster.api().probe(&endpoint).await else {
            return false;
        };
        let list = answer.members.unwrap_or_default();
        match op {
            Op::Add(machine) => {
                let url = self.cluster.peer_url(machine);
                !self.model.get(machine).kind.listed()
                    && list.iter().any(|row| row.peer_urls.contains(&url))
            }
            Op::Promote(machine, g) => {
                let id = self.id(machine, g);
                self.model.get(machine).kind.learns()
                    && list.iter().any(|row| row.id == id && !row.is_learner)
            }
            Op::Remove(machine, g) => {
                let id = self.id(machine, g);
                let row = self.model.get(machine);
                row.kind.listed()
                    && row.generation == g
                    && !list.is_empty()
                    && list.iter().all(|row| row.id != id)
            }
            Op::Move(_, to) => answer.leader == Some(self.id(to, self.model.get(to).generation)),
            Op::Window(_) => true,
        }
    }

    async fn ask(&self, op: Op, asked: u8) -> Result<(), EtcdError> {
        let (api, through) = (self.cluster.api(), self.cluster.endpoint(asked));
        match op {
            Op::Add(machine) => {
                let url = self.cluster.peer_url(machine);
                api.add_learner(&through, &url).await
            }
            Op::Promote(machine, g) => api.promote(&through, self.id(machine, g)).await,
            Op::Remove(machine, g) => api.remove(&through, self.id(machine, g)).await,
            Op::Move(_, to) => {
                let to = self.id(to, self.model.get(to).generation);
                api.move_leader(&through, to).await
            }
            // This is no call to etcd.
            Op::Window(_) => Ok(()),
        }
    }

    async fn applied(&mut self, op: Op) -> Result<()> {
        self.model = world::verified(world::applied(self.model, op), op);
        match op {
            Op::Add(machine) => {
                // Generations alternate between two values, so this one may still have the ID of an earlier member.
                let generation = self.model.get(machine).generation;
                self.ids.remove(&(machine, generation));
            }
            Op::Remove(machine, _) => {
                if self.cluster.is_running(machine) && !self.cluster.is_frozen(machine) {
                    self.ends(machine).await?;
                }
                self.kill(machine).await?;
            }
            Op::Promote(..) | Op::Move(..) | Op::Window(_) => {}
        }
        Ok(())
    }

    /// Waits until a removed member has ended by itself.
    async fn ends(&mut self, machine: u8) -> Result<()> {
        until_within("a removed member to end", AGREEMENT, async || {
            ensure!(!self.cluster.is_running(machine), "m{machine} runs");
            Ok(())
        })
        .await?;
        self.counts.ends += 1;
        Ok(())
    }
}
