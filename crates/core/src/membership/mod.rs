//! Decides every change to the members of an etcd cluster: the heart of Seedbed. Pure.
//!
//! Answers whether and how a cluster is founded, who is healthy, and which single step comes next. Never dials anything, never
//! reads a clock, never trusts a cache. No evidence, no change. Data passes through the files in this order:
//!
//! - `round` and `views` hold the observations of one round, `history` those of earlier ones.
//! - `evidence` turns them into [`Facts`]. It has every rule about time.
//! - `proposals` is the decision table: what should be done. It knows no safety rules.
//! - `check` says what may be done. Each invariant is a function.
//! - `plan` takes the first proposal that may be done. `operation` tells what became of it.
//!
//! A new rule is a function in `check`, listed in [`RULES`], with a test that names its invariant and a planted fault in
//! `crates/core/tests/membership_search`.

mod alarm;
mod check;
mod evidence;
mod facts;
mod founding;
mod goal;
mod history;
mod invariant;
mod operation;
mod plan;
mod proposals;
mod round;
mod step;
#[doc(hidden)]
pub mod stored;
mod verdict;
mod views;

pub use alarm::alarm;
pub use check::{Held, RULES, Rule, awaited_drain, check, machine_and_generation, member_name};
pub use evidence::evidence;
pub use facts::{Departed, Facts, Health, Loss, Member, Progress, Role};
pub use founding::{FoundingFacts, FoundingStep, LedgerRecord, founders, founding_step};
pub use goal::{Candidate, Drains, Goal, MAX_ATTEMPTS, Marks};
pub use history::History;
pub use invariant::Invariant;
pub use operation::Outcome;
pub use plan::{Decision, Outlook, lacks_replacement, plan};
pub use proposals::{Proposal, proposals};
pub use round::{ProbeRound, Recorded, RecordedMember};
pub use step::{Operation, Step};
pub use verdict::{Freeze, Identity, MemberHealth, health, identity, lag_entries, quorum};
pub use views::{Alarm, AlarmKind, Answer, ListedMember, MemberView, MemberViews};

// Paths that earlier releases had.
#[doc(hidden)]
pub use self::{
    History as Memory, MemberViews as Snapshot, ProbeRound as Round, Proposal as Wish,
    proposals as wishes,
};
