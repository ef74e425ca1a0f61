//! The one way out of service, for servers and workers alike. Pure.
//!
//! A machine that answers is drained, loses its etcd member, is stopped by its agent, and only then loses its Node. One that does
//! not answer keeps its Node until a person declares it gone, because its pods may still run. Each stage is recorded in the status
//! before anything is done for it.
//!
//! - `facts`: what is known of one machine; `stages`: its next stage or action
//! - `turn`: which object, and which of its machines, may take a Node out of service now
//! - `wait_for`: whether the objects that `rollout.waitFor` names have recovered; `words`: what people are told

mod facts;
mod stages;
#[cfg(test)]
mod tests;
pub mod turn;
pub mod wait_for;
mod words;

pub use facts::{Agent, Facts, Member, NodeFacts, Pods, Wish};
pub use stages::{Act, Next, next};
pub use words::{doing, in_words};
