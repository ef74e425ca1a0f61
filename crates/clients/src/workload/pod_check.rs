//! Keeps the objects of the pod check in a workload cluster, and reads its results. `seedbed_core::workload::pod_check` has the design.

pub mod canary;
mod pod;
mod policies;
mod start;

use std::collections::BTreeMap;
use std::net::IpAddr;

use futures::future::{join_all, try_join_all};
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::apps::v1::DaemonSet;
use k8s_openapi::api::core::v1::{Event, Pod};
use k8s_openapi::api::networking::v1::NetworkPolicy;
use kube::api::{ListParams, LogParams, Patch};
use kube::core::{ApiResource, PartialObjectMeta};
use kube::{Api, Client};
use seedbed_core::bounds::Bound;
use seedbed_core::crd::{NodeFault, PodCheckLeg};
use seedbed_core::domain::untrusted;
use seedbed_core::workload::pod_check::{
    ANNOTATION_PEERS, Failures, LABEL, NAME, NAMESPACE, Suspect, peers,
};
use serde_json::{Value, json};

use self::pod::{CheckPod, State};
use super::checks::renewal;
use super::client::{CALL_DEADLINE, patch_params};
use super::own_objects::keep_object;
use super::pages::{has_objects_where, pages};
use crate::kube_ext::call::{CallError, is_outdated, send, within};
use crate::kube_ext::read::Foreign;

impl Foreign for Event {}

/// Most pods that one round writes to, and most that it looks into. Later rounds take the others.
const AT_ONCE: usize = 32;
/// How long a pod may take to start, and how long a Node's network may take once the Node is Ready.
const STARTING: SignedDuration = SignedDuration::from_secs(45);
/// So short that a dead machine's Lease is overdue before the failed calls to it are confirmed.
const LATE_HEARTBEAT: SignedDuration = SignedDuration::from_secs(4);

/// What one round has seen.
#[derive(Default)]
pub struct Seen {
    /// The probes whose word counts.
    pub nodes: BTreeMap<IpAddr, String>,
    /// Each with the addresses of its Node and of its probe.
    pub suspects: Vec<(Suspect, [IpAddr; 2])>,
    /// No probe is Ready.
    pub are_all_unready: bool,
    /// Nodes on which no pod starts.
    pub stuck: Vec<NodeFault>,
    /// Why the check says nothing of a Node, for the first such Node.
    pub unchecked: Option<String>,
    /// A short-lived pod has yet to end, or probes have yet to get their peers.
    pub is_under_way: bool,
    /// Nodes on which a pod has got past the check's NetworkPolicy, if the cluster has others.
    pub unenforcing: Vec<String>,
}

impl Seen {
    /// The probes that a suspect has failed to reach, and their Nodes.
    fn missed_peers(&self) -> BTreeMap<IpAddr, &str> {
        self.suspects
            .iter()
            .flat_map(|(suspect, _)| &suspect.failures.peers)
            .filter_map(|address| Some((*address, self.nodes.get(address)?.as_str())))
            .collect()
    }
}

fn resources() -> [ApiResource; 2] {
    [
        ApiResource::erase::<NetworkPolicy>(&()),
        ApiResource::erase::<DaemonSet>(&()),
    ]
}

/// Makes the `objects` exist as they are given; `None`: deletes them.
pub async fn keep(client: &Client, objects: Option<[Value; 2]>) -> Result<(), CallError> {
    for (index, resource) in resources().iter().enumerate() {
        let wanted = objects.as_ref().map(|objects| objects[index].clone());
        keep_object(client, resource, NAME, wanted).await?;
    }
    Ok(())
}

/// Whether NetworkPolicies other than that of the check exist, in all namespaces or only beside CoreDNS.
pub async fn has_other_policies(client: &Client, is_beside_dns: bool) -> Result<bool, CallError> {
    let [policies, _] = resources();
    let api: Api<PartialObjectMeta> = match is_beside_dns {
        true => Api::namespaced_with(client.clone(), NAMESPACE, &policies),
        false => Api::all_with(client.clone(), &policies),
    };
    has_objects_where(&api, ListParams::default().labels(&format!("!{LABEL}"))).await
}

/// One round. Short-lived pods are only made if it `may_start` them. `addons_hash` is that of the present spec.
pub async fn look(
    client: &Client,
    may_start: bool,
    addons_hash: &str,
    now: Timestamp,
) -> Result<Seen, CallError> {
    let api = Api::<Pod>::namespaced(client.clone(), NAMESPACE);
    let (ours, most) = (
        ListParams::default().labels(LABEL),
        2 * Bound::Nodes.limit(),
    );
    let (pods, _) = pages(&api, &ours, most, Bound::KeptBytes, CheckPod::of).await?;
    let (starts, mut probes): (Vec<_>, Vec<_>) = pods.into_iter().partition(|pod| pod.is_start);
    probes.sort_by(|one, other| one.node.cmp(&other.node));
    let running = Vec::from_iter(probes.iter().filter(|pod| pod.running().is_some()));
    let mut seen = Seen {
        are_all_unready: running.iter().all(|pod| !pod.is_ready),
        unchecked: why_unchecked(&probes),
        ..Seen::default()
    };
    for pod in running.iter().filter(|pod| pod.is_ready) {
        seen.nodes
            .extend(pod.running().map(|[_, own]| (own, pod.node.clone())));
    }
    let doubtful = probes
        .iter()
        .chain(&starts)
        .filter(|pod| pod.is_doubtful(now));
    for (pod, found) in join_all(
        doubtful
            .take(AT_ONCE)
            .map(async |pod| (pod, examine(&api, pod, now).await)),
    )
    .await
    {
        match (found, pod.running()) {
            (Ok(Some(Examined::Stuck(fault))), _) => seen.stuck.push(fault),
            (Ok(Some(Examined::Unready(suspect))), Some(addresses)) => {
                seen.nodes.insert(addresses[1], pod.node.clone());
                seen.suspects.push((suspect, addresses));
            }
            (Err(why), _) => {
                seen.unchecked = Some(format!(
                    "the pod check on {} cannot be read: {why}",
                    pod.node
                ));
            }
            _ => {}
        }
    }
    forget_absent_peers(client, &mut seen, now).await?;
    if let Some(node) = first_silent_peer(client, &seen).await {
        // Services still send to its pods, too, so no failure shows which Node is at fault.
        seen.suspects.clear();
        seen.unchecked = Some(format!(
            "pods are not checked while {node} is Ready but its kubelet sends no heartbeats"
        ));
    }
    seen.stuck.sort_by(|one, other| one.node.cmp(&other.node));
    seen.stuck.dedup_by(|one, other| one.node == other.node);
    let has_introduced = introduce(&api, &running).await?;
    let round = start::Round {
        api: &api,
        probes: &running,
        starts: &starts,
        addons_hash,
        now,
    };
    let started = Box::pin(round.run(may_start)).await?;
    seen.is_under_way = has_introduced || started.is_under_way;
    seen.unenforcing = started.unenforcing;
    Ok(seen)
}

fn why_unchecked(probes: &[CheckPod]) -> Option<String> {
    if probes.is_empty() {
        return Some(format!("DaemonSet {NAME} in {NAMESPACE} has no pods yet"));
    }
    probes.iter().find_map(|pod| match &pod.state {
        State::Unfit(why) => Some(format!("the pod check does not run on {}: {why}", pod.node)),
        _ => None,
    })
}

/// The probe of a deleted Node stays Ready for a minute, until Kubernetes collects it. Calls to it count for nothing.
async fn forget_absent_peers(
    client: &Client,
    seen: &mut Seen,
    now: Timestamp,
) -> Result<(), CallError> {
    let absences = seen
        .missed_peers()
        .into_iter()
        .map(async |(address, node)| {
            let is_present = has_settled(client, node, now).await?;
            Ok::<_, CallError>((!is_present).then_some(address))
        });
    for address in try_join_all(absences).await?.into_iter().flatten() {
        seen.nodes.remove(&address);
    }
    Ok(())
}

/// A Node that probes miss, and whose Lease is overdue. A dead machine's Node stays Ready for most of a minute, and after a restore
/// so does that of a machine which died long before.
async fn first_silent_peer(client: &Client, seen: &Seen) -> Option<String> {
    let silences = seen.missed_peers().into_values().map(async |node| {
        let lease = renewal(client, "kube-node-lease", node).await.ok()??;
        // A kubelet renews four times in a term.
        (lease.age > lease.term / 4 + LATE_HEARTBEAT).then(|| node.to_owned())
    });
    join_all(silences).await.into_iter().flatten().next()
}

enum Examined {
    Stuck(NodeFault),
    Unready(Suspect),
}

/// `None`: its Node is not Ready, or only just, so nothing can be expected of it.
async fn examine(
    api: &Api<Pod>,
    pod: &CheckPod,
    now: Timestamp,
) -> Result<Option<Examined>, String> {
    let client = api.clone().into_client();
    let is_settled = has_settled(&client, &pod.node, now).await;
    if !is_settled.map_err(|error| error.to_string())? {
        return Ok(None);
    }
    if pod.running().is_some() {
        let last_line = LogParams {
            tail_lines: Some(1),
            limit_bytes: Some(1024),
            ..LogParams::default()
        };
        // The error is left out, because it has a new port number each time, which would be a write of the status.
        let log = within(CALL_DEADLINE, api.logs(&pod.name, &last_line)).await;
        let failures = log.ok().and_then(|log| Failures::from_log(&log));
        return Ok(Some(Examined::Unready(Suspect {
            node: pod.node.clone(),
            failures: failures
                .ok_or_else(|| format!("pod {} is not Ready, and has no readable log", pod.name))?,
            forwarding_off: None,
        })));
    }
    let events = Api::<Event>::namespaced(client, NAMESPACE);
    let own = ListParams::default().fields(&format!("involvedObject.uid={}", pod.uid));
    let events = pages(&events, &own, 64, Bound::KeptBytes, Some).await;
    let events = events.map(|(events, _)| events).unwrap_or_default();
    let last = events
        .into_iter()
        .max_by_key(|event| event.last_timestamp.clone());
    // An image may take longer.
    if last
        .as_ref()
        .is_some_and(|event| event.reason.as_deref() == Some("Pulling"))
    {
        return Ok(None);
    }
    let warning = last.filter(|event| event.type_.as_deref() == Some("Warning"));
    Ok(Some(Examined::Stuck(NodeFault {
        node: Some(pod.node.clone()),
        leg: PodCheckLeg::Start,
        cause: warning.and_then(|event| Some(untrusted(&event.message?, 500))),
        ..NodeFault::default()
    })))
}

/// Whether a Node exists, and has been Ready for long enough to have its network.
pub(super) async fn has_settled(
    client: &Client,
    name: &str,
    now: Timestamp,
) -> Result<bool, CallError> {
    let node = super::node(client, name).await?;
    let conditions = node.and_then(|node| node.status?.conditions);
    let mut ready = conditions
        .into_iter()
        .flatten()
        .filter(|one| one.type_ == "Ready" && one.status == "True");
    Ok(ready.any(|one| {
        (one.last_transition_time).is_none_or(|since| now.duration_since(since.0) >= STARTING)
    }))
}

/// Tells each probe its peers. Returns whether any had others.
async fn introduce(api: &Api<Pod>, running: &[&CheckPod]) -> Result<bool, CallError> {
    let outdated = running.iter().enumerate().filter_map(|(index, pod)| {
        let addresses = peers(index, running.len()).filter_map(|peer| running[peer].running());
        let wanted = Vec::from_iter(addresses.map(|[_, own]| own.to_string())).join(" ");
        (pod.peers != wanted).then(|| annotate(api, pod, ANNOTATION_PEERS, wanted))
    });
    let patches = Vec::from_iter(outdated.take(AT_ONCE));
    Ok(!try_join_all(patches).await?.is_empty())
}

async fn annotate(
    api: &Api<Pod>,
    pod: &CheckPod,
    key: &str,
    value: String,
) -> Result<(), CallError> {
    let patch = Patch::Merge(json!({"metadata": {"annotations": {key: value}}}));
    unless_gone(send(api, |to| to.patch(&pod.name, &patch_params(), &patch))).await
}

/// Pods come and go, and the next round sees that.
async fn unless_gone(call: impl Future<Output = kube::Result<()>>) -> Result<(), CallError> {
    match within(CALL_DEADLINE, call).await {
        Err(CallError::Api(error)) if is_outdated(&error) => Ok(()),
        other => other,
    }
}
