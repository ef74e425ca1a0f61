//! Seedbed's objects in the seed as values: names, labels and annotations, Secrets, and the ledger of an EtcdCluster.
//!
//! Pure. Answers what an object is called, what it contains, and what a stored one says. Never reads or writes an object:
//! that is the controllers' part. A new label or annotation goes into [`names`], a new kind of Secret into `secrets`, and
//! what follows from the ledger into `ledger`.

#[doc(hidden)]
pub mod adopted;
#[doc(hidden)]
pub mod backup_keys;
#[doc(hidden)]
pub mod delivery;
#[doc(hidden)]
pub mod etcd_cluster;
#[doc(hidden)]
pub mod hold;
#[doc(hidden)]
pub mod kept;
#[doc(hidden)]
pub mod ledger;
#[doc(hidden)]
pub mod ledger_backup;
#[doc(hidden)]
pub mod marks;
pub mod names;
pub mod owner;
#[doc(hidden)]
pub mod provided;
#[doc(hidden)]
pub mod reclaim;
#[doc(hidden)]
pub mod referenced;
#[doc(hidden)]
pub mod release;
#[doc(hidden)]
pub mod secrets;
