//! The client of the seed, and thin verbs over the Kubernetes API: one call each, each under a deadline.
//!
//! Makes the call, or says why it failed. Never decides what to do and never retries: the caller tries again in its next
//! reconcile. Only the client of commands repeats a request, after a 429. A new verb goes into the file of its kind, and
//! what all verbs need into `call`. Verbs for objects that others write as well are in `read`.

pub mod answer_budget;
pub mod apply;
pub mod bounded;
pub mod call;
pub mod client;
pub mod delete;
pub mod events;
pub mod guarded;
#[doc(hidden)]
pub mod kubeconfig;
pub mod read;

#[doc(inline)]
pub use seedbed_core::objects::owner;
