//! Decides which machine changes next, and whether a person has to approve it. Pure.
//!
//! [`next`] decides for a ControlPlane, or for an EtcdCluster on its own machines. It looks at what the machines run, what is
//! published for them, and what the status says. It requests the release of a machine, or a window for its restart;
//! `membership` decides whether the etcd member may be away. Every action is recorded before it is taken, and one machine is
//! finished before the next one begins.
//!
//! An upgrade over several minor releases is a series of rollouts. What machines get next is an input, and so is whether a
//! maintenance window is open (`maintenance`) and whether the change has soaked in another cluster (`wave`).
//!
//! - `group`: the machines of any kind, and the facts that follow from their state
//! - `plan`: the order of the machines
//! - `reimaged`: the steps of a machine that is reimaged; `window`: those of one whose static pods or kubelet restart
//! - `in_place`: what an agent can change on its machine; `drain`: what happens to the Node before that
//! - `step` and `wait`: steps, waits and failures as types, and the text in which a status stores them
//! - `questions`: the reasons to ask a person; `class`: how much a plan interrupts; `seed`: what people and etcd say
//! - `reload`: files that take effect without a restart; `turn`: when a Node has to wait for those of other objects
//! - [`workers`]: the workers of a node pool, which have no etcd members and follow rules of their own

mod act;
mod age;
mod answers;
mod class;
mod drain;
mod facts;
#[doc(hidden)]
pub mod group;
mod in_place;
mod maintenance;
mod plan;
mod questions;
mod reimaged;
mod reload;
mod seed;
mod served;
mod step;
#[cfg(test)]
mod tests;
#[doc(hidden)]
pub mod turn;
mod wait;
#[doc(hidden)]
pub mod wave;
mod window;
pub mod workers;

pub use act::{Act, Decision};
pub use answers::{Known, MachineAnswers};
pub use drain::Drain;
pub use facts::{Facts, InPlace, Kind, Running, Serving, Upgrade, repaired};
pub use in_place::Edits;
pub use maintenance::Closed;
pub use plan::next;
pub use questions::question_in;
pub use questions::questions;
pub use reload::{
    ANSWER_PERIOD, Attempt, Attempts, Reloadable, newest_shown, next_to_reload, with_attempts,
    workers_to_reload,
};
pub use seed::{
    announced, approved, is_alone_and_silent, marked, open_window, requested_releases,
    requested_windows, unsettled_etcd, unusable, window_on_record,
};
pub use served::{ServedCertificates, TlsServer};
#[doc(hidden)]
pub use step::PlanStep;
pub use window::to_install;
#[doc(hidden)]
pub use {reimaged::only_machine, window::obstacle};

#[doc(hidden)]
pub use questions::{ONLY_MACHINE, approval, short_hash};
