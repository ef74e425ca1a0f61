use std::sync::Arc;

use seedbed_core::objects::names;
use serde_json::json;

use super::*;
use crate::node_pool::observe::Observed;
use crate::node_pool::workload_view::WorkloadView;

/// A workload cluster with one Node, which has the label of this pool.
fn with_node(name: &str, pool: &str) -> WorkloadView {
    let labels = json!({names::NODE_LABEL_POOL: pool});
    let node = json!({"metadata": {"name": name, "labels": labels}});
    let node: Node = serde_json::from_value(node).unwrap();
    WorkloadView {
        nodes: BTreeMap::from([(name.to_owned(), node)]),
        ..WorkloadView::default()
    }
}

/// It was removed from the list right after it had joined. Without this Secret, nothing would drain or delete its Node.
#[test]
fn a_machine_config_stays_until_its_node_is_labelled() {
    let (alone, pool) = Observed::of_spec(json!({"machines": [{"name": "w-1"}]}));
    let labels = json!({
        names::LABEL_CONTENT: names::CONTENT_MACHINE_CONFIG, names::LABEL_MACHINE: "w-2",
    });
    let config = json!({"metadata": {"name": "prod-w-2", "labels": labels}});
    let config: Secret = serde_json::from_value(config).unwrap();
    let observed = Observed {
        secrets: BTreeMap::from([("prod-w-2".to_owned(), config)]),
        ..alone
    };
    let unlabelled = json!({"metadata": {"name": "w-2"}});
    let labels = json!({names::NODE_LABEL_POOL: pool.name});
    let labelled = json!({"metadata": {"name": "w-2", "labels": labels}});
    for (node, leaving, purged) in [
        (None, 0, 1),
        (Some(unlabelled), 1, 0),
        (Some(labelled), 1, 1),
    ] {
        let node = node.map(|node| serde_json::from_value::<Node>(node).unwrap());
        let nodes = node.into_iter().map(|node| ("w-2".to_owned(), node));
        let workload = WorkloadView {
            nodes: nodes.collect(),
            ..WorkloadView::default()
        };
        let facts = Facts::of_new(&observed, &pool, &workload);
        let members = Members::of(&facts);
        let found = (members.leaving.len(), facts.surplus(&members).len());
        assert_eq!(found, (leaving, purged));
    }
}

/// Its Secret was restored without its owner, for example, and counts as somebody else's.
#[test]
fn the_node_of_a_machine_that_is_left_to_others_is_not_drained() {
    let (observed, pool) = Observed::of_spec(json!({"machines": [{"name": "w-1"}]}));
    let workload = with_node("w-2", &pool.name);
    let facts = Facts::of_new(&observed, &pool, &workload);
    assert_eq!(Members::of(&facts).leaving.len(), 1, "it was taken out");
    let problem = control_plane_node("w-2");
    let facts = Facts {
        taken: &BTreeMap::from([("w-2".to_owned(), problem)]),
        ..facts
    };
    assert!(Members::of(&facts).leaving.is_empty());
}

/// The status of a seed that was restored from an older backup does not know the newest machines. Nobody has taken them out.
#[test]
fn only_a_machine_that_the_pool_had_is_drained_at_once() {
    let (mut observed, pool) = Observed::of_spec(json!({"machines": [{"name": "w-1"}]}));
    let workload = WorkloadView::default();
    let row = |name: &str| json!({"machines": [{"name": name, "secretName": "a-secret"}]});
    let since = |time: &str| json!({"draining": [{"name": "w-2", "since": time}]});
    for (status, seconds) in [
        (json!(null), 3600),
        (row("w-1"), 3600),
        (row("w-2"), 0),
        (json!({"machines": [{"name": "w-2", "joined": true}]}), 3600),
        (json!({"secretName": "prod-web"}), 0),
        (since("1969-12-31T23:59:00Z"), -60),
        (since("1970-01-01T00:30:00Z"), 1800),
        (since("1971-01-01T00:00:00Z"), 3600),
    ] {
        let told = status.to_string();
        Arc::make_mut(&mut observed.object).status = serde_json::from_value(status).unwrap();
        let facts = Facts::of_new(&observed, &pool, &workload);
        let from = facts.drains_from(&Members::of(&facts), "w-2", facts.now);
        assert_eq!(from.as_second(), seconds, "{told}");
    }
}

/// Format 1 had a row for such a Node, but no `status.draining`.
#[test]
fn a_drain_that_format_1_has_begun_goes_on() {
    let (mut observed, pool) = Observed::of_spec(json!({"machines": [{"name": "w-1"}]}));
    let status = json!({"machines": [{"name": "w-2", "joined": true}]});
    Arc::make_mut(&mut observed.object).status = serde_json::from_value(status).unwrap();
    let mut workload = with_node("w-2", &pool.name);
    let labels = &mut workload.nodes.get_mut("w-2").unwrap().metadata.labels;
    let cordoned = (names::NODE_LABEL_CORDONED.to_owned(), String::new());
    labels.get_or_insert_default().extend([cordoned]);
    let facts = Facts::of_new(&observed, &pool, &workload);
    let from = facts.drains_from(&Members::of(&facts), "w-2", facts.now);
    assert_eq!(from, facts.now);
}

/// It was moved here from another pool, whose drain may take a day.
#[test]
fn a_machine_that_another_pool_has_yet_to_drain_holds_up_no_other() {
    let machines = json!([{"name": "w-1"}, {"name": "w-2"}]);
    let (observed, pool) = Observed::of_spec(json!({ "machines": machines }));
    let workload = with_node("w-1", "another");
    let facts = Facts::of_new(&observed, &pool, &workload);
    let members = Members::of(&facts);
    assert!(members.problems.is_empty() && members.joined.is_empty());
    assert!(members.needed.iter().eq(["w-1", "w-2"]));
    assert_eq!(members.elsewhere, BTreeMap::from([("w-1", "another")]));
}
