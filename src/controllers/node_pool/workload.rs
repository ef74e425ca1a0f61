//! Connects to the workload cluster, and reads tokens, Nodes and undecided requests.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures::{StreamExt as _, stream};
use jiff::Timestamp;
use kube::Client;
use seedbed_clients::kube_ext::call::CallError;
use seedbed_clients::workload;
use seedbed_clients::workload::client::CALL_DEADLINE;
use seedbed_core::domain::{ControlPlane, Machine, NodePool, Workers, show};
use seedbed_core::objects::names;
use seedbed_core::pki::state::FoundCa;
use seedbed_core::pki::{Authority, Ca};
use seedbed_core::tokens::PoolTokens;
use seedbed_core::tokens::format::Live;
use seedbed_core::tokens::request::Request;

use super::memory::Context;
use super::observe::{self, Observed};
use super::workers;
use super::workload_view::{WorkloadView, asked_names, live_tokens, token_labels};
use crate::api_servers;
use crate::error::{Error, Stop};
use crate::fair_limit::Permit;

/// Granted requests that are read concurrently.
const CALLS_AT_ONCE: usize = 8;

/// The client that was used last, if its API server is still ready.
async fn known(uid: &str, context: &Context<'_>) -> Option<Client> {
    let now = context.clock.monotonic();
    let (client, ready) = context.workloads.client(uid, now)?;
    if ready {
        return Some(client);
    }
    if workload::readyz(&client).await.is_ready() {
        context.workloads.is_ready(uid, now);
        return Some(client);
    }
    context.workloads.disconnected(uid);
    None
}

/// A client for the first API server that is ready. The inner error is for people.
async fn reach(
    uid: &str,
    observed: &Observed,
    control_plane: &ControlPlane,
    ca: &Authority,
    context: &Context<'_>,
) -> Result<Client, Stop<String>> {
    let endpoints = Vec::from_iter(control_plane.machines.iter().map(Machine::api_endpoint));
    let name = &control_plane.name;
    let client = api_servers::first_ready(&*observed.object, name, uid, ca, &endpoints, context);
    let client = client.await?;
    let now = context.clock.monotonic();
    context
        .workloads
        .connected(uid, &ca.certificate_pem, &client, now);
    Ok(client)
}

/// A client for the workload cluster, where the RBAC objects for joining machines are in place. The inner error is for people.
pub async fn connect(
    observed: &Observed,
    pool: &NodePool,
    permit: &mut Permit,
    context: &Context<'_>,
) -> Result<Client, Stop<String>> {
    let control_plane = observed.control_plane.as_ref();
    let uid = control_plane
        .and_then(kube::ResourceExt::uid)
        .unwrap_or_default();
    let now = context.clock.monotonic();
    if !context.workloads.may_be_asked(&uid, now) {
        let name = show(&pool.cluster.name);
        return Err(Stop::At(format!(
            "the API server of ControlPlane {name}, which has stopped answering"
        )));
    }
    let client = match context.workloads.client(&uid, now) {
        Some((client, true)) => client,
        // Checking readiness may take a while, so no permit is held meanwhile.
        _ => {
            let connected = reconnect(&uid, observed, pool, context);
            permit.while_waiting(connected).await?
        }
    };
    match ensure_rights(&uid, &client, context).await {
        Ok(()) => Ok(client),
        Err(why) => Err(Stop::At(format!(
            "the rights of machines in the workload cluster: {why}"
        ))),
    }
}

/// A client whose API server is ready now. One pool at a time checks that, and the others use its result: after a restart, all
/// of them come at once.
async fn reconnect(
    uid: &str,
    observed: &Observed,
    pool: &NodePool,
    context: &Context<'_>,
) -> Result<Client, Stop<String>> {
    let since = context.clock.monotonic();
    let connecting = context.workloads.connecting(uid);
    let mut failed = connecting.lock().await;
    let now = context.clock.monotonic();
    if let Some((client, true)) = context.workloads.client(uid, now) {
        return Ok(client);
    }
    if let Some((_, why)) = failed.as_ref().filter(|(at, _)| *at >= since) {
        return Err(Stop::At(why.clone()));
    }
    if let Some(client) = known(uid, context).await {
        return Ok(client);
    }
    let name = show(&pool.cluster.name);
    let ca = context.ca(&*observed.object, &pool.cluster.name, Ca::Cluster);
    let FoundCa::Usable(ca) = ca.await? else {
        return Err(Stop::At(format!("the CA of ControlPlane {name}")));
    };
    match reach(uid, observed, &pool.cluster, &ca, context).await {
        Err(Stop::At(why)) => {
            let why = format!("an API server of ControlPlane {name}: {why}");
            *failed = Some((context.clock.monotonic(), why.clone()));
            Err(Stop::At(why))
        }
        reached => {
            *failed = None;
            reached
        }
    }
}

/// Applies the RBAC objects for joining machines, unless they were in place recently.
async fn ensure_rights(uid: &str, client: &Client, context: &Context<'_>) -> Result<(), String> {
    let now = context.clock.monotonic();
    if context.workloads.has_rights(uid, now) {
        return Ok(());
    }
    let applied = workload::apply(client, &workload::node_pool_objects()).await;
    if applied.in_place {
        context.workloads.keep_rights(uid, now);
        return Ok(());
    }
    if context.clock.monotonic().saturating_sub(now) >= CALL_DEADLINE {
        context.workloads.stalls(uid, now);
    }
    let problems = applied.problems.iter();
    let problems = problems.map(|problem| format!("{}: {}", problem.object, problem.message));
    Err(problems.collect::<Vec<_>>().join("; "))
}

/// Undecided requests, and denied ones whose reason may be over. They are at most a second old.
async fn requests(
    uid: &str,
    client: &Client,
    pool: &NodePool,
    context: &Context<'_>,
) -> Result<Arc<Vec<Request>>, CallError> {
    let now = context.clock.monotonic();
    if let Some(requests) = context.workloads.requests(uid, now) {
        return Ok(requests);
    }
    // Each pool resumes its own lists. Two pools that shared them would each see only half.
    let before = context.workloads.resume(uid, &pool.name);
    let mut resume = before.clone();
    let wall = context.clock.now();
    let requests = workload::undecided_requests(client, &mut resume, wall).await;
    context.workloads.keep_resume(uid, &pool.name, &resume);
    let requests = Arc::new(requests?);
    if before.is_at_the_beginning() && resume.is_at_the_beginning() {
        context.workloads.keep_requests(uid, &requests, now);
    }
    Ok(requests)
}

/// Reads what concerns the pool. The requests come first: a token that is stored after that cannot belong to any of them.
pub async fn view(
    uid: &str,
    client: &Client,
    pool: &NodePool,
    stored: &PoolTokens,
    observed: &Observed,
    context: &Context<'_>,
) -> Result<WorkloadView, Stop<CallError>> {
    let answer = requests(uid, client, pool, context).await;
    let all = answer.map_err(Stop::At)?;
    let (refused, requests) = all.iter().cloned().partition(|request| request.decided);
    let mut workload = WorkloadView {
        uid: uid.to_owned(),
        requests,
        refused,
        ..WorkloadView::default()
    };
    let seen = async {
        let nodes = workers::nodes(client, &workload, pool, observed, stored, context);
        let others = workers::addresses(client, &workload, pool);
        let live = live(client, pool, stored, token_labels(observed, uid));
        let waiting = waiting(client, stored, pool.token_ttl, context.clock.now());
        futures::try_join!(live, nodes, others, waiting)
    };
    let (live, nodes, others, waiting) = seen.await.map_err(Stop::At)?;
    workload.live = live;
    workload.waiting = waiting;
    workload.nodes = nodes.by_name;
    workload.unread = nodes.unread;
    workload.has_unread_nodes = !nodes.are_all;
    workload.addresses = others;
    let strangers = |request: &&Request| {
        let ours = request.token_id().and_then(|id| stored.slot_of(id));
        request.is_of_node_pools() && ours.is_none()
    };
    if workload.requests.iter().any(|request| strangers(&request)) {
        let asked = workload.requests.iter().filter(strangers);
        let asked = asked.filter_map(Request::token_id).collect();
        let known = observe::known_token_ids(&observed.object, &asked, context).await?;
        let unknown = workload
            .requests
            .iter()
            .filter(strangers)
            .filter(|request| {
                let id = request.token_id();
                !id.is_some_and(|id| known.contains(id))
            });
        workload.unknown = unknown.map(|request| request.uid.clone()).collect();
    }
    if matches!(pool.workers, Workers::Open { .. }) {
        let asked = asked_names(&workload.requests, stored);
        workload.taken = taken(asked, pool, observed, context).await?;
    }
    Ok(workload)
}

/// UIDs of the requests on record whose kubelets may still wait for their certificates. It only matters for grants that are older
/// than `ttl`, so recent ones are not read.
async fn waiting(
    client: &Client,
    stored: &PoolTokens,
    ttl: Duration,
    now: Timestamp,
) -> Result<BTreeSet<String>, CallError> {
    let granted = stored.0.values().filter_map(|slot| slot.approval.as_ref());
    // Half of it, because the plan is made later than this.
    let granted = granted.filter(|granted| granted.is_older_than(ttl / 2, now));
    let calls: Vec<_> = granted
        .map(|granted| async move {
            let awaits = workload::awaits_certificate(client, granted, now).await?;
            Ok::<_, CallError>(awaits.then(|| granted.uid.clone()))
        })
        .collect();
    let mut answers = stream::iter(calls).buffer_unordered(CALLS_AT_ONCE);
    let mut waiting = BTreeSet::new();
    while let Some(uid) = answers.next().await {
        waiting.extend(uid?);
    }
    Ok(waiting)
}

/// Those of the `asked` names that belong to another machine, according to the seed.
async fn taken(
    asked: BTreeSet<String>,
    pool: &NodePool,
    observed: &Observed,
    context: &Context<'_>,
) -> Result<BTreeSet<String>, Error> {
    if asked.is_empty() {
        return Ok(asked);
    }
    let config = |name: &String| names::worker_config(&pool.cluster.name, name);
    let wanted = asked.iter().map(config).collect();
    let occupied = observe::occupied(&observed.object, wanted, context).await?;
    let listed = observe::listed_machines(&observed.object, context).await?;
    let is_taken = |name: &String| listed.contains(name) || occupied.contains_key(&config(name));
    Ok(asked.into_iter().filter(is_taken).collect())
}

async fn live(
    client: &Client,
    pool: &NodePool,
    stored: &PoolTokens,
    labels: BTreeMap<String, String>,
) -> Result<BTreeMap<String, Live>, CallError> {
    let ids = stored.ids().into_iter().map(str::to_owned);
    let found = workload::tokens(client, ids.collect::<Vec<_>>()).await?;
    Ok(live_tokens(&found, pool, stored, &labels))
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use seedbed_clients::fixture::served;
    use seedbed_clients::runtime::clock::Clock;
    use seedbed_core::tokens::{Approval, Token, TokenSlot};
    use serde_json::{Value, json};

    use super::*;
    use crate::context::tests::over;
    use crate::minimal;
    use crate::node_pool::memory::Memory;

    fn missing() -> Value {
        json!({"status": "Failure", "reason": "NotFound", "code": 404})
    }

    /// Otherwise each reconcile of a pool would cost a request for every machine that is joining.
    #[tokio::test]
    async fn a_granted_request_is_read_only_once_its_token_may_be_spent() {
        let asked = Arc::new(AtomicUsize::new(0));
        let counted = Arc::clone(&asked);
        let client = served(move |_, _| {
            counted.fetch_add(1, Ordering::Relaxed);
            (404, missing())
        });
        let mut slot = TokenSlot::new(Token::new("abcdef", "0123456789abcdef").unwrap());
        slot.approval = Some(Approval {
            request: "node-csr".to_owned(),
            uid: "1".to_owned(),
            at: Timestamp::UNIX_EPOCH,
        });
        let stored = PoolTokens(BTreeMap::from([("w-1".to_owned(), slot)]));
        let ttl = Duration::from_secs(900);
        for (seconds, requests) in [(60, 0), (900, 1)] {
            let now = Timestamp::UNIX_EPOCH + Duration::from_secs(seconds);
            let waiting = waiting(&client, &stored, ttl, now).await.unwrap();
            assert!(waiting.is_empty());
            assert_eq!(asked.load(Ordering::Relaxed), requests);
        }
    }

    /// A seed without Secrets, since no pool uses the machines that it lists.
    fn answer(_: &str, address: &str) -> (u16, Value) {
        let pool = |cluster: &str, machine: &str| -> Value {
            let hostname = format!("{machine}.Example.net");
            let machine = json!({"name": machine, "hostname": hostname});
            let cluster = json!({"name": cluster});
            let spec = json!({"controlPlaneRef": cluster, "replicas": 0, "machines": [machine]});
            minimal::node_pool(json!({"spec": spec}))
        };
        let pools = [pool("prod", "w-1"), pool("test", "t-1")];
        match address.contains("/nodepools") {
            true => (200, json!({"metadata": {}, "items": pools})),
            false => (404, missing()),
        }
    }

    /// Otherwise anybody with the token of an open pool could become that machine once its own pool grows again.
    #[tokio::test]
    async fn a_machine_that_is_listed_and_not_used_keeps_its_name() {
        let clock = Clock::manual(Timestamp::UNIX_EPOCH);
        let (shared, memory) = (over(served(answer), &clock), Memory::default());
        let context = Context::new(&shared, &memory);
        let (observed, pool) = Observed::of_spec(json!({"maxNodes": 1}));
        let asked = ["n-1", "t-1", "t-1.example.net", "w-1", "w-1.example.net"];
        let asked = asked.map(str::to_owned).into();
        let taken = taken(asked, &pool, &observed, &context).await.unwrap();
        assert!(taken.iter().eq(["w-1", "w-1.example.net"]), "{taken:?}");
    }
}
