//! The ledger. Anybody who may write ConfigMaps can edit one copy, and the one in the status may come from a restored backup.

use seedbed::controllers::etcd_cluster::BackupRecord;
use seedbed::crd::{EtcdCluster, Ledger};
use seedbed::membership::{FoundingFacts, FoundingStep, LedgerRecord, founding_step};
use seedbed::objects::delivery::Report;
use seedbed::tokens::PoolTokens;

pub fn run(data: &[u8]) {
    // Whoever may edit an object can write the delivery's reports, from which the ledger's attempts follow.
    let read = |text: &str| Report::read(text, jiff::Timestamp::MIN);
    if let Some(report) = str::from_utf8(data).ok().and_then(read) {
        let again = read(&report.text()).expect("what is written can be read");
        assert_eq!((report.state, report.until), (again.state, again.until));
    }
    if let Ok(record) = serde_json::from_slice::<BackupRecord>(data) {
        let text = serde_json::to_vec(&record).expect("it can be written");
        let again: BackupRecord = serde_json::from_slice(&text).expect("and read");
        assert_eq!(record, again);
        decide(&record.founding);
    }
    if let Ok(ledger) = serde_json::from_slice::<Ledger>(data) {
        let text = serde_json::to_vec(&ledger).expect("it can be written");
        assert_eq!(
            serde_json::from_slice::<Ledger>(&text).expect("and read"),
            ledger
        );
    }
    if let Ok(cluster) = serde_json::from_slice::<EtcdCluster>(data) {
        let resolve = || {
            let resolved = seedbed::resolve::etcd_cluster::resolve(&cluster, &Default::default());
            format!("{resolved:?}")
        };
        assert_eq!(resolve(), resolve());
    }
    if let Ok(stored) = PoolTokens::read(data) {
        let text = stored.write().expect("it can be written");
        assert_eq!(PoolTokens::read(&text).expect("and read"), stored);
        let shown = format!("{stored:?}");
        for token in stored.0.values().flat_map(|slot| slot.tokens()) {
            assert!(!shown.contains(&*token.reveal()), "shows a token");
        }
    }
}

/// With both copies, there is nothing to do. With one, the other is restored from it, and no new cluster is founded.
fn decide(record: &LedgerRecord) {
    let facts = |ledger, backup| FoundingFacts {
        ledger,
        backup,
        ..FoundingFacts::default()
    };
    let founding = Some(record.founding.clone());
    let both = founding_step(&facts(founding.clone(), Some(record.clone())));
    assert_eq!(both, FoundingStep::Done);
    for (ledger, backup) in [(founding, None), (None, Some(record.clone()))] {
        assert_ne!(founding_step(&facts(ledger, backup)), FoundingStep::Record);
    }
}
