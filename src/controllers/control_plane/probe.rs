//! Probes the machines, and applies the objects of kubeadm's post-init phases to the workload cluster.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use futures::future::join_all;
use kube::Client;
use seedbed_clients::kube_ext::call::CallError;
use seedbed_clients::kube_ext::events::EventSpec;
use seedbed_clients::workload;
use seedbed_clients::workload::{Applied, NodeMarks, NodeView, Origin, Readiness, Resume};
use seedbed_core::conditions::{EventReason, READY, is_true};
use seedbed_core::crd::ControlPlane as ControlPlaneObject;
use seedbed_core::domain::{CaKeyPlacement, ControlPlane, KubeVersion, Machine, NodeName};
use seedbed_core::machine::virtual_ip;
use seedbed_core::manifests::signing_argument;
use seedbed_core::objects::names;
use sha2::{Digest, Sha256};

use super::live::{Live, ready};
use super::memory::{Context, InOrder, RenderedObjects, Trust};
use super::published::Published;
use super::uncordon::uncordon;
use super::{catching_up, leaders, leftovers, system_pods};
use crate::error::{Error, Stop};
use crate::{kubelet_signer, self_hosted};

/// How long to wait before checking objects in the workload cluster again once they were in place. With the pause until the
/// next reconcile, that makes five minutes.
const OBJECTS_PERIOD: Duration = Duration::from_secs(270);
/// How long to keep the continue tokens of lists: API servers expire them after some minutes.
const LIST_PERIOD: Duration = Duration::from_secs(300);

impl Live {
    /// A client for the first API server that is ready.
    ///
    /// # Errors
    /// Why there is none, for people.
    pub fn client(&self, published: &Published<'_>) -> Result<Client, String> {
        let control_plane = &published.resolved.control_plane;
        let trust = &published.found.trust;
        let mut machines = control_plane.machines.iter();
        let through = machines.find(|machine| self.is_ready(&machine.name));
        let endpoint = through.ok_or("no API server is ready")?.api_endpoint();
        let server = trust.server(&endpoint, &control_plane.namespace);
        let context = published.context;
        let client = context.dialer().client(&server, context.leadership.fence());
        client.map_err(|error| error.to_string())
    }
}

/// Probes every serving machine at its own address, and updates the workload cluster through the first API server that is
/// ready. Does not use the endpoint, whose load balancer may not exist yet. `origins` has
/// what each machine joins with.
pub async fn probe(
    object: &ControlPlaneObject,
    control_plane: &ControlPlane,
    found: &InOrder,
    mut origins: BTreeMap<String, Origin>,
    context: &Context<'_>,
) -> Result<Live, Error> {
    let status = object.status.as_ref();
    let rollout = status.and_then(|status| status.rollout.as_ref());
    let is_rolling = rollout.is_some_and(|rollout| rollout.plan.is_some());
    let was_ready = !is_rolling && status.is_some_and(|status| is_true(&status.conditions, READY));
    let (namespace, trust) = (&control_plane.namespace, &found.trust);
    let machines = control_plane.machines.iter();
    let asked = machines.map(|machine| ask(machine, was_ready, namespace, trust, context));
    let mut answers = join_all(asked).await;
    if is_rolling {
        compare_writes(&mut answers).await;
    }
    let mut live = Live::new(object);
    let versions = answers.iter().map(|(_, _, version)| *version);
    live.api_version = versions.min().flatten();
    let mut through = None;
    for (machine, (readiness, client, version)) in control_plane.machines.iter().zip(answers) {
        if ready(readiness.as_ref()) && through.is_none() {
            through = client;
        }
        live.api_servers.insert(machine.name.clone(), readiness);
        if let Some(origin) = origins.get_mut(machine.name.as_str()) {
            origin.runs = version;
        }
    }
    if let Some(client) = through {
        if let Err(error) = self_hosted::hold_inner(object, &client).await {
            let problem = format!("holding the cluster's own ControlPlane: {error}");
            live.problems.push(problem);
        }
        let mut files = control_plane.files.iter();
        if files.any(|file| file.path == virtual_ip::SETTINGS) {
            live.virtual_ip = workload::virtual_ip(&client).await;
        }
        if is_rolling {
            live.leaderless = leaders::leaderless(&client, context).await;
        }
        bring_in_place(
            object,
            control_plane,
            found,
            &origins,
            &client,
            context,
            &mut live,
        )
        .await;
        if control_plane.ca_keys_on_nodes == CaKeyPlacement::None {
            match sign_for_kubelets(object, control_plane, &client, context).await {
                Ok(()) => {}
                Err(Stop::At(error)) => {
                    let problem = format!("signing certificates of kubelets: {error}");
                    live.problems.push(problem);
                }
                Err(Stop::Failed(error)) => return Err(error),
            }
        }
        let left = leftovers::take_back(object, &client, context).await?;
        live.problems.extend(left.problems);
        live.strays = left.strays;
        live.resting = left.resting;
    }
    Ok(live)
}

/// Readiness of an API server, a client for it, and its version. Without readiness, nothing listens: the machine has probably
/// not booted.
type Answer = (Option<Readiness>, Option<Client>, Option<KubeVersion>);

/// Treats an API server as not ready if it refuses writes that others accept, so that no other machine gets the same settings.
async fn compare_writes(answers: &mut [Answer]) {
    let asked = answers.iter().map(|(readiness, client, _)| {
        let client = client.as_ref().filter(|_| ready(readiness.as_ref()));
        async move { Some(workload::takes_writes(client?).await) }
    });
    let refusals = refusals(join_all(asked).await);
    for ((readiness, ..), refusal) in answers.iter_mut().zip(refusals) {
        if let Some(why) = refusal {
            let why = format!("it refuses writes that others take: {why}");
            *readiness = Some(Readiness::NotReady(why));
        }
    }
}

/// Why each API server refuses a write that another one accepts. A refusal by all of them has nothing to do with the settings
/// of one.
fn refusals(asked: Vec<Option<Result<(), String>>>) -> Vec<Option<String>> {
    let is_taken = asked.iter().flatten().any(Result::is_ok);
    let refusals = asked.into_iter();
    let refusals = refusals.map(|asked| asked?.err().filter(|_| is_taken));
    refusals.collect()
}

/// Asks the API server of a machine.
async fn ask(
    machine: &Machine,
    was_ready: bool,
    namespace: &str,
    trust: &Trust,
    context: &Context<'_>,
) -> Answer {
    let (endpoint, fence) = (machine.api_endpoint(), context.leadership.fence());
    let server = trust.server(&endpoint, namespace);
    match context.dialer().readiness(&server, was_ready, fence).await {
        Ok(Some((readiness, client))) => {
            let version = match readiness.is_ready() {
                true => workload::served_version(&client).await,
                false => None,
            };
            (Some(readiness), Some(client), version)
        }
        Ok(None) => (None, None, None),
        Err(error) => (Some(Readiness::Unreachable(error.to_string())), None, None),
    }
}

/// Applies kubeadm's objects and the labels and taints of the Nodes. Adds the outcome to `live`.
async fn bring_in_place(
    object: &ControlPlaneObject,
    control_plane: &ControlPlane,
    found: &InOrder,
    origins: &BTreeMap<String, Origin>,
    client: &Client,
    context: &Context<'_>,
    live: &mut Live,
) {
    let machines = control_plane.machines.iter();
    let names: Vec<NodeName> = machines.map(|machine| machine.name.clone()).collect();
    let trust = &found.trust;
    let mut signing = signing_argument(control_plane, &trust.ca_pem, trust.signs);
    if let Some(argument) = &signing
        && !workload::controller_managers_run_with(client, &names, argument).await
    {
        signing = None;
    }
    let (inputs, now) = ((control_plane.version, signing), context.clock.monotonic());
    let rendered = found.rendered.get(now, Duration::MAX);
    let mut objects_in_place = rendered.is_some_and(|rendered| {
        rendered.inputs == inputs && were_just_in_place(object, &rendered.hash, context)
    });
    objects_in_place |= catching_up::puts_off(OBJECTS_PERIOD, object, context);
    if !objects_in_place {
        let signing = inputs.1.clone();
        let desired = || workload::desired_objects_signed_by(control_plane, &trust.ca_pem, signing);
        let objects = match context.load.compute(object, desired).await {
            Ok(objects) => [objects, workload::node_label_policy().into()].concat(),
            Err(error) => {
                live.nodes_unread = true;
                return live.problems.push(error.to_string());
            }
        };
        let hash = fingerprint(&objects);
        objects_in_place = bring_objects(object, &objects, &hash, client, context, live).await;
        let rendered = Arc::new(RenderedObjects { inputs, hash });
        found.rendered.put(rendered, now);
    }
    live.has_kubeadm_objects = objects_in_place;
    match workload::nodes(client, &names).await {
        Ok(nodes) => live.nodes = nodes,
        Err(error) => {
            live.nodes_unread = true;
            return live.problems.push(format!("reading the Nodes: {error}"));
        }
    }
    let mut marks = match object.spec.exclude_from_load_balancers {
        Some(false) => workload::node_marks::open_to_load_balancers(control_plane),
        Some(true) | None => workload::node_marks(control_plane),
    };
    workload::mark_revisions(&mut marks, &live.nodes, origins);
    let applied = workload::mark_nodes(client, &marks, &live.nodes).await;
    let marked = settled(applied, live);
    if marked {
        for event in restored_marks(&marks, &live.nodes) {
            context.events.publish(object, &event).await;
        }
    }
    let problems = uncordon(object, client, &live.nodes).await;
    live.problems.extend(problems);
    // The status shows the new labels at once.
    for marks in marks {
        let mut nodes = live.nodes.iter_mut();
        if let Some(node) = nodes.find(|node| node.name == marks.node.as_str()) {
            node.labels.remove(names::LABEL_NODE_REVISION);
            node.labels.extend(marks.labels);
        }
    }
    live.objects_in_place = marked && objects_in_place;
    live.system = Box::pin(system_pods::look_after(
        object, found, client, live, context,
    ))
    .await;
}

/// Applies kubeadm's objects, unless they were in place a short time ago. Returns whether they are. `hash` is their
/// [`fingerprint`].
async fn bring_objects(
    object: &ControlPlaneObject,
    objects: &[workload::Desired],
    hash: &str,
    client: &Client,
    context: &Context<'_>,
    live: &mut Live,
) -> bool {
    let now = context.clock.monotonic();
    if were_just_in_place(object, hash, context) {
        return true;
    }
    let applied = workload::apply_in_turn(client, objects, context.clock.now()).await;
    live.awaits_kube_proxy = applied.awaits_kube_proxy;
    let last_seen = context.memory.objects.get(now, Duration::MAX);
    let were_ever = last_seen.is_some_and(|seen| seen.as_str() == hash);
    if were_ever && !applied.objects.is_empty() {
        let event = restored_objects(&applied.objects);
        context.events.publish(object, &event).await;
    }
    // Do not repeat every request at once to an API server that was too busy to answer one.
    let are_in_place = (were_ever && applied.is_cut_short()) || settled(applied, live);
    if are_in_place {
        context.memory.objects.put(Arc::new(hash.to_owned()), now);
    }
    are_in_place
}

/// Whether the objects with this hash were in place, and need no check yet.
fn were_just_in_place(object: &ControlPlaneObject, hash: &str, context: &Context<'_>) -> bool {
    let now = context.clock.monotonic();
    let seen = context
        .memory
        .objects
        .unless_due(now, OBJECTS_PERIOD, object);
    seen.is_some_and(|seen| seen.as_str() == hash)
}

/// Signs approved certificate requests of all kubelets: they renew their certificates themselves, and some have joined by hand.
async fn sign_for_kubelets(
    object: &ControlPlaneObject,
    control_plane: &ControlPlane,
    client: &Client,
    context: &Context<'_>,
) -> Result<(), Stop<CallError>> {
    let (known, now) = (&context.memory.requests, context.clock.monotonic());
    let resume = known.get(now, LIST_PERIOD);
    let mut resume = resume.map_or_else(Resume::default, |resume| (*resume).clone());
    let approved = workload::approved_requests(client, &mut resume).await;
    known.put(Arc::new(resume), now);
    let approved = approved.map_err(Stop::At)?;
    kubelet_signer::sign(object, control_plane, client, approved, context).await
}

/// Guides of some network plugins say to delete kube-proxy. Here it comes back, so the event says what to do instead.
fn restored_objects(objects: &[String]) -> EventSpec {
    EventReason::ObjectsRestored.event(format!(
        "restored what somebody had changed or deleted in the cluster (to do without an addon, set \
         spec.kubeProxy.disabled or spec.coreDNS.disabled first): {}",
        objects.join(", ")
    ))
}

/// Guides to kubeadm remove the taint with `kubectl taint`. Here it comes back, like labels, so events say what to do instead.
fn restored_marks(marks: &[NodeMarks], before: &[NodeView]) -> Vec<EventSpec> {
    let nodes = |were_changed: fn(&NodeMarks, &NodeView) -> bool| {
        let changed = marks.iter().filter(|marks| {
            let node = before.iter().find(|node| node.name == marks.node.as_str());
            node.is_some_and(|node| were_changed(marks, node))
        });
        let names: Vec<&str> = changed.map(|marks| marks.node.as_str()).collect();
        (!names.is_empty()).then(|| names.join(", "))
    };
    let taints = nodes(NodeMarks::taints_were_changed).map(|nodes| {
        EventReason::TaintsRestored.event(format!(
            "Nodes {nodes} have the taints of the spec again; to change them, set spec.taints, or spec.machines[].taints \
             for one machine ([]: none)"
        ))
    });
    let labels = nodes(NodeMarks::labels_were_changed).map(|nodes| {
        EventReason::LabelsRestored.event(format!(
            "Nodes {nodes} have the labels of the spec again; to change or remove one, edit spec.machines[].labels"
        ))
    });
    taints.into_iter().chain(labels).collect()
}

/// A hash that changes with any of the objects.
fn fingerprint(objects: &[workload::Desired]) -> String {
    let mut hash = Sha256::new();
    for desired in objects {
        hash.update(desired.object.to_string());
    }
    BASE64.encode(hash.finalize())
}

/// Adds the problems to `live`. Returns whether everything is in place.
fn settled(applied: Applied, live: &mut Live) -> bool {
    let problems = applied.problems.into_iter();
    live.problems
        .extend(problems.map(|problem| format!("{}: {}", problem.object, problem.message)));
    applied.in_place
}

#[cfg(test)]
mod tests {
    mod objects;

    use super::*;

    #[test]
    fn an_api_server_that_alone_refuses_writes_is_not_ready() {
        let why = || "denied by its admission".to_owned();
        let (takes, refuses) = (Some(Ok(())), || Some(Err(why())));
        let asked = vec![refuses(), takes, None];
        assert_eq!(refusals(asked), [Some(why()), None, None]);
        // For example, a webhook is down.
        assert_eq!(refusals(vec![refuses(), refuses()]), [None, None]);
    }
}
