//! What the plan of an EtcdCluster is based on. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use jiff::Timestamp;
use seedbed_core::crd::{EtcdCluster, Ledger};
use seedbed_core::domain::MemberId;
use seedbed_core::machine::member::MemberFault;
use seedbed_core::membership::{MemberView, MemberViews};
use seedbed_core::objects::ledger as read;
pub use seedbed_core::objects::ledger_backup::BackupRecord;
use seedbed_core::objects::marks::Mark;

use super::plan::keyspaces::KeyspaceFacts;

/// Why members do not start, by their names.
pub type Faults = BTreeMap<String, MemberFault>;

/// Everything that the plan is based on.
#[derive(Debug)]
pub struct Observed {
    /// Read from the API server until the founding is known to be recorded in both places, then the watched copy. That copy may
    /// be old, but nothing is done because of it: the status is written first, under the version that was read.
    pub cluster: Arc<EtcdCluster>,
    /// The ledger ConfigMap.
    pub backup: LedgerBackup,
    /// A machine config of this cluster has been published.
    pub published: bool,
    /// A member answered before the founding, under a CA that the user has provided.
    pub answered: bool,
    /// When the members were asked. By the steady clock, like all times below.
    pub asked_at: Timestamp,
    /// The members' answers; empty before the founding.
    pub views: MemberViews,
    /// Whether machines answer: those of silent members, and those that failed to join.
    pub machines: BTreeMap<String, bool>,
    /// The peers that each answering member is connected to. Only asked for while another member is silent.
    pub sees: BTreeMap<MemberId, BTreeSet<MemberId>>,
    pub faults: Faults,
    /// The quota of each answering member in bytes, by its name.
    pub quotas: BTreeMap<String, i64>,
    /// Who refers to the cluster, and what etcd grants them. `None` for a stacked cluster, and before the founding.
    pub keyspaces: Option<KeyspaceFacts>,
    /// What people and providers say about machines.
    pub marks: BTreeMap<String, Mark>,
    /// When a snapshot of the only voter was last verified by this process.
    pub snapshot_verified_at: Option<Timestamp>,
    /// Why the last one could not be verified.
    pub snapshot_fault: Option<String>,
    /// When this process last made the call of the recorded operation, unless etcd refused it.
    pub called_at: Option<Timestamp>,
    /// When this process last made such a call, refused or not.
    pub tried_at: Option<Timestamp>,
    /// Why the members could not be asked at all.
    pub unasked: Option<String>,
}

impl Observed {
    /// Why a silent member does not start and what follows, for people.
    pub fn fault(&self, view: &MemberView) -> Option<&'static str> {
        let fault = self.faults.get(&view.name)?;
        view.answer.is_err().then(|| fault.message())
    }

    /// A hint for people about the machine of a silent member.
    pub fn hint(&self, machine: &str) -> &'static str {
        match self.machines.get(machine) {
            Some(true) if self.was_announced_before(machine) => {
                ", but its machine answers: see etcd's log in /var/log/pods there, or if it was reimaged once more, take the \
                 annotation seedbed.dev/reimaged away for a minute and set it again"
            }
            Some(true) => ", but its machine answers: see etcd's log in /var/log/pods there",
            Some(false) | None => "",
        }
    }

    /// The store's revision before it went back. It is in the ledger ConfigMap, too, because somebody may delete the object.
    pub fn lost_revision(&self) -> Option<i64> {
        match (read::founded(Some(&self.cluster)), &self.backup) {
            (None, LedgerBackup::Read(record)) => record.lost_revision,
            _ => self.cluster.status.as_ref()?.lost_revision,
        }
    }

    /// Whether the machine is still announced as reimaged for its previous member. The operator does not notice if the
    /// annotation is removed only for a moment.
    fn was_announced_before(&self, machine: &str) -> bool {
        read::founded(Some(&self.cluster)).is_some_and(|ledger| {
            let slot = read::slot(ledger, machine).filter(|slot| slot.started);
            let mut announced = ledger.reimaged_machines.iter();
            let announced = announced.find(|announced| announced.machine == machine);
            slot.zip(announced)
                .is_some_and(|(slot, announced)| slot.generation > announced.generation)
        })
    }
}

/// The ledger ConfigMap.
#[derive(Clone, Debug, PartialEq)]
pub enum LedgerBackup {
    /// This process has recently read or written it, with this content.
    Agrees(Arc<BackupRecord>),
    Missing,
    Read(Arc<BackupRecord>),
    /// It belongs to an earlier cluster of this name and is about to be deleted.
    LeftOver,
    /// It exists, but not as Seedbed writes it.
    Unreadable(String),
}

impl LedgerBackup {
    /// The ledger that it holds.
    pub fn ledger(&self) -> Option<Ledger> {
        match self {
            Self::Read(record) | Self::Agrees(record) => record.ledger.clone(),
            Self::Missing | Self::LeftOver | Self::Unreadable(_) => None,
        }
    }
}

/// The ledger in the status, or else the one in the ConfigMap.
pub fn ledger_of(cluster: &EtcdCluster, backup: &LedgerBackup) -> Option<Ledger> {
    if let Some(ledger) = read::founded(Some(cluster)) {
        return Some(ledger.clone());
    }
    let LedgerBackup::Read(record) = backup else {
        return None;
    };
    let founding = record.founding.founding.clone();
    let mut ledger = record.ledger.clone().unwrap_or_default();
    if record.ledger.is_none() {
        ledger.slots = read::slots(&founding);
    }
    ledger.founding = Some(founding);
    Some(ledger)
}
