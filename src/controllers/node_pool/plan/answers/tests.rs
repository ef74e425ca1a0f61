use std::time::Duration;

use jiff::Timestamp;
use rustix::time::{ClockId, clock_gettime};
use seedbed_core::tokens::format::Live;
use seedbed_core::tokens::request::fixture::of_kubelet;
use seedbed_core::tokens::{PoolTokens, Token};
use serde_json::json;

use super::*;
use crate::node_pool::observe::Observed;
use crate::node_pool::plan::{Next, plan};
use crate::node_pool::workload_view::WorkloadView;

/// How many of `count` addresses of a Node are used, for the table of bounds.
pub fn addresses_counted(count: usize) -> usize {
    let one = |n: usize| json!({"type": "InternalIP", "address": format!("198.18.1.{n}")});
    let all: Vec<_> = (0..count).map(one).collect();
    let node: Node = serde_json::from_value(json!({"status": {"addresses": all}})).unwrap();
    claimed_addresses(&node).count()
}

/// The most Nodes that are read, each with the most addresses that are used.
fn claims() -> BTreeMap<String, Vec<IpAddr>> {
    let addresses = Bound::NodeAddresses.limit();
    // Not sorted, as on real Nodes.
    let address = |n: usize| {
        let scattered = u32::try_from(n).unwrap().wrapping_mul(2_654_435_761);
        IpAddr::from(scattered.to_be_bytes())
    };
    let of_node = |n: usize| {
        let first = n * addresses;
        let all = (first..first + addresses).map(address);
        (format!("n-{n}"), all.collect())
    };
    (0..Bound::Nodes.limit()).map(of_node).collect()
}

fn request(n: usize) -> Request {
    Request {
        name: format!("r-{n}"),
        uid: n.to_string(),
        resource_version: "1".to_owned(),
        signer: serving::SERVING_SIGNER.to_owned(),
        username: "system:node:n-0".to_owned(),
        groups: BTreeSet::new(),
        usages: BTreeSet::new(),
        request: Vec::new(),
        decided: false,
    }
}

/// When names and addresses of all Nodes were collected anew for each request, a hostile API server could keep a pool busy for
/// many seconds.
#[test]
fn the_most_requests_among_the_most_nodes_are_answered_soon() {
    let spec = json!({"maxNodes": 10, "serverTLSBootstrap": true});
    let (observed, pool) = Observed::of_spec(spec);
    let requests = Bound::UndecidedRequests.limit();
    let workload = WorkloadView {
        requests: (0..requests).map(request).collect(),
        addresses: Some(claims()),
        ..WorkloadView::default()
    };
    let facts = Facts::of_new(&observed, &pool, &workload);
    let node = Node::default();
    let members = Members {
        joined: BTreeMap::from([("n-0", &node)]),
        ..Members::default()
    };
    // Unlike the time of day, this does not depend on what else the computer does.
    let cpu_seconds = || clock_gettime(ClockId::ThreadCPUTime).tv_sec;
    let began = cpu_seconds();
    assert_eq!(decide(&facts, &members).answers.len(), requests);
    assert!(cpu_seconds() - began < 5);
}

/// Otherwise, whoever has the pool's token could have any number of Nodes, by making them large.
#[test]
fn nodes_that_are_too_large_to_be_read_take_places_in_an_open_pool() {
    let (observed, pool) = Observed::of_spec(json!({"maxNodes": 3}));
    let workload = WorkloadView {
        unread: BTreeSet::from(["large".to_owned()]),
        ..WorkloadView::default()
    };
    let facts = Facts::of_new(&observed, &pool, &workload);
    let node = Node::default();
    let members = Members {
        joined: BTreeMap::from([("small", &node)]),
        ..Members::default()
    };
    assert_eq!(free_places(&facts, &members), 1);
}

/// Its Node was deleted, and the machine reimaged, soon after it had joined.
#[test]
fn a_machine_of_an_open_pool_joins_again_after_a_lifetime_of_its_token() {
    let (observed, pool) = Observed::of_spec(json!({"maxNodes": 1}));
    let mut slot = TokenSlot::new(Token::new("abcdef", "0123456789abcdef").unwrap());
    let before = Approval {
        request: "before".to_owned(),
        uid: "before".to_owned(),
        at: Timestamp::UNIX_EPOCH,
    };
    slot.admitted.insert("n-1".to_owned(), before);
    let asked = of_kubelet("n-1");
    let again = asked.uid.clone();
    let live = Live {
        expires: Some(Timestamp::MAX),
        intact: true,
    };
    let workload = WorkloadView {
        live: BTreeMap::from([("abcdef".to_owned(), live)]),
        requests: vec![asked],
        ..WorkloadView::default()
    };
    let members = Members {
        needed: BTreeSet::from([SHARED.to_owned()]),
        ..Members::default()
    };
    let decided = |workload: &WorkloadView, since: Duration| {
        let facts = Facts {
            stored: &PoolTokens(BTreeMap::from([(SHARED.to_owned(), slot.clone())])),
            now: Timestamp::UNIX_EPOCH + since,
            ..Facts::of_new(&observed, &pool, workload)
        };
        decide(&facts, &members)
    };
    let early = decided(&workload, pool.token_ttl - Duration::from_secs(1));
    assert_eq!(early.answers[0].answer, Err(Refusal::SecondUse));
    let late = decided(&workload, pool.token_ttl);
    let granted = late.granted.iter();
    let mut granted = granted.map(|(_, node, approval)| (node.as_str(), &approval.uid));
    assert_eq!(granted.next(), Some(("n-1", &again)));
    // While its Node is there, anybody with the pool's token could take its place.
    let workload = WorkloadView {
        unread: BTreeSet::from(["n-1".to_owned()]),
        ..workload
    };
    let refused = decided(&workload, pool.token_ttl);
    assert_eq!(refused.answers[0].answer, Err(Refusal::NodeExists));
}

/// Controller managers may be down, or a person signs by hand. The kubelet needs the token to fetch the certificate.
#[test]
fn a_machine_keeps_its_token_for_as_long_as_it_waits_for_its_certificate() {
    let (observed, pool) = Observed::of_spec(json!({"machines": [{"name": "w-1"}]}));
    let mut slot = TokenSlot::new(Token::new("abcdef", "0123456789abcdef").unwrap());
    slot.approval = Some(Approval {
        request: "node-csr".to_owned(),
        uid: "1".to_owned(),
        at: Timestamp::UNIX_EPOCH,
    });
    let is_replaced = |waiting: &[&str]| {
        let waiting = waiting.iter().map(|uid| (*uid).to_owned());
        let workload = WorkloadView {
            waiting: waiting.collect(),
            ..WorkloadView::default()
        };
        let facts = Facts {
            stored: &PoolTokens(BTreeMap::from([("w-1".to_owned(), slot.clone())])),
            now: Timestamp::UNIX_EPOCH + 2 * pool.token_ttl,
            ..Facts::of_new(&observed, &pool, &workload)
        };
        matches!(plan(&facts), Next::Store(_))
    };
    assert!(!is_replaced(&["1"]));
    assert!(is_replaced(&[]));
}

/// Otherwise, a machine that had to ask again would be refused until the time on record had come.
#[test]
fn a_request_that_was_granted_while_the_clock_was_ahead_holds_nobody_up() {
    let (observed, pool) = Observed::of_spec(json!({"maxNodes": 1}));
    let workload = WorkloadView::default();
    let facts = Facts::of_new(&observed, &pool, &workload);
    for (seconds, counts) in [(5, true), (365 * 24 * 3600, false)] {
        let granted = Approval {
            request: "node-csr".to_owned(),
            uid: "1".to_owned(),
            at: facts.now + Duration::from_secs(seconds),
        };
        assert_eq!(may_come(&facts, &granted), counts);
        assert_eq!(granted.is_older_than(pool.token_ttl, facts.now), !counts);
    }
}

/// With a certificate for such a name, a machine could answer clients of the API server. Those of open pools choose their names.
#[test]
fn only_a_listed_machine_serves_under_a_name_that_leads_to_others() {
    const COVERED: &str = "a.example.net";
    let open = json!({"maxNodes": 3, "serverTLSBootstrap": true});
    let listed = json!({"machines": [{"name": COVERED}], "serverTLSBootstrap": true});
    for (spec, name, is_reserved) in [
        (&open, COVERED, true),
        (&open, "a.b.example.net", false),
        (&open, "example.net", false),
        (&listed, COVERED, false),
        // Where Amazon EC2 has the control-plane machine.
        (&open, "ip-198-18-0-11.ec2.internal", true),
        (&open, "ip-198-18-0-12.ec2.internal", false),
        (&listed, "ip-198-18-0-11.ec2.internal", false),
    ] {
        let (observed, mut pool) = Observed::of_spec(spec.clone());
        pool.cluster.api_server.cert_sans = vec!["*.example.net".to_owned()];
        let workload = WorkloadView {
            requests: vec![Request {
                username: format!("system:node:{name}"),
                ..request(0)
            }],
            // A kubelet can keep its Node out of this list.
            addresses: Some(BTreeMap::new()),
            ..WorkloadView::default()
        };
        let facts = Facts::of_new(&observed, &pool, &workload);
        let node: Node = serde_json::from_value(json!({"metadata": {"name": name}})).unwrap();
        let members = Members {
            joined: BTreeMap::from([(name, &node)]),
            ..Members::default()
        };
        let decision = decide(&facts, &members);
        let refused = decision.answers[0].answer == Err(Refusal::ReservedName);
        assert_eq!(refused, is_reserved, "{name}");
    }
}

/// Without an `address`, a worker may claim any that no other Node has, such as that of a database.
#[test]
fn a_listed_address_is_the_only_one_of_its_worker_and_nobody_elses() {
    let dual = json!([{"name": "node-ip", "value": "198.18.0.21,fd00::21"}]);
    let machines = json!([
        {"name": "w-1", "address": "198.18.0.21", "kubeletExtraArgs": dual},
        {"name": "w-2"},
    ]);
    let (observed, pool) = Observed::of_spec(json!({"machines": machines}));
    let [own, other, free] =
        ["198.18.0.21", "fd00::21", "198.18.0.99"].map(|text| text.parse().unwrap());
    let workload = WorkloadView::default();
    let facts = Facts::of_new(&observed, &pool, &workload);
    let claimed =
        [own, other, free].map(|one: IpAddr| json!({"type": "InternalIP", "address": one}));
    let node: Node = serde_json::from_value(json!({"status": {"addresses": claimed}})).unwrap();
    assert_eq!(own_addresses(&facts, "w-1", &node), [own, other].into());
    assert_eq!(own_addresses(&facts, "w-2", &node).len(), 3);
    let claims = BTreeMap::from([("w-2".to_owned(), vec![own, free])]);
    let holders = reserved(&facts, &claims).addresses;
    assert_eq!([holders[&own], holders[&free]], [Some("w-1"), Some("w-2")]);
}
