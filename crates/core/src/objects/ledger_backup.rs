//! The copy of a ledger in its ConfigMap.

use serde::{Deserialize, Serialize};

use super::ledger::founded;
use crate::crd::{EtcdCluster, Ledger};
use crate::membership::LedgerRecord;

/// What the ledger ConfigMap holds: enough to restore a status that was lost.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct BackupRecord {
    /// Founders, token and cluster ID.
    #[serde(flatten)]
    pub founding: LedgerRecord,
    /// Absent from records of the first release.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ledger: Option<Ledger>,
    /// The store's revision before it went back, until a person accepts the loss.
    #[serde(
        default,
        rename = "lostRevision",
        skip_serializing_if = "Option::is_none"
    )]
    pub lost_revision: Option<i64>,
}

/// What the ledger ConfigMap of a cluster holds according to its status; `None` before the founding.
pub fn ledger_text(cluster: &EtcdCluster) -> Option<String> {
    let (status, ledger) = (cluster.status.as_ref()?, founded(Some(cluster))?);
    let record = BackupRecord {
        founding: LedgerRecord {
            founding: ledger.founding.clone()?,
            cluster_id: status.cluster_id.clone(),
        },
        ledger: Some(ledger.clone()),
        lost_revision: status.lost_revision,
    };
    serde_json::to_string(&record).ok()
}
