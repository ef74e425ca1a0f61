//! The operator against a real seed, with machines that do not answer: what it writes, and what it
//! leaves alone.

mod bundles;
mod etcd_cluster;
mod external;
mod external_cas;
mod fixpoint;
mod founding;
mod hostile;
mod lifetime;
mod memory;
mod metrics;
mod moves;
mod publication;
mod repair;
mod restore;
mod taken_back;
mod user_cas;
