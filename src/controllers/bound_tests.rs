//! Tries the bounds that controllers enforce. `seedbed-clients` has the table of all bounds.

use seedbed_clients::fixture::is_waited_for;
use seedbed_core::bounds::Bound;

#[test]
fn every_bound_holds_at_its_edge_and_above() {
    Bound::ReconcileMilliseconds
        .assert_holds(|size| is_waited_for(size, crate::run::tests::endless()));
    Bound::AnnouncementBytes.assert_holds(crate::etcd_cluster::plan_tests::announcement_is_read);
    Bound::LedgerBytes.assert_holds(crate::etcd_cluster::ledger_is_read);
    Bound::LabelledSecrets.assert_holds(|size| {
        let next = Some("more".to_owned());
        crate::owned_secrets::next_page(next, size - 1, "a=b").is_ok()
    });
    Bound::IndexedBytes.assert_holds(crate::secret_index::tests::are_indexed);
    Bound::PoolUserDataBytes.assert_holds(|size| {
        let halves = [size / 2, size - size / 2];
        let mut left = Some(Bound::PoolUserDataBytes.limit());
        for half in halves {
            left = left.and_then(|left| crate::node_pool::room_after(left, half));
        }
        left.is_some()
    });
    Bound::HandshakeMilliseconds.assert_holds(|size| {
        is_waited_for(size, crate::machines::served::tests::of_a_silent_port())
    });
    Bound::WorkerMessage.assert_holds(|size| {
        let why = "x".repeat(size);
        crate::machines::shortened(Err(why.clone())).unwrap_err() == why
    });
    Bound::NodeAddresses.assert_holds(|size| crate::node_pool::addresses_counted(size) == size);
    Bound::AdmittedNodes.assert_holds(|size| {
        let approval = |n: usize| seedbed_core::tokens::Approval {
            request: "r".to_owned(),
            uid: "u".to_owned(),
            at: jiff::Timestamp::from_second(i64::try_from(n).unwrap()).unwrap(),
        };
        let mut admitted = (0..size).map(|n| (format!("n-{n}"), approval(n))).collect();
        crate::node_pool::forget_oldest(&mut admitted);
        admitted.len() == size && admitted.contains_key(&format!("n-{}", size - 1))
    });
    Bound::NodesByName.assert_holds(|size| crate::node_pool::asked_by_name(size) == size);
    Bound::WorkersTextBytes.assert_holds(crate::node_pool::is_drift_named);
    Bound::Keyspaces.assert_holds(|size| crate::etcd_cluster::recorded_of(size) == size);
}
