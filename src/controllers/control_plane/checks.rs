//! Checks what a ready API server does not prove: the endpoint, the two controllers, that admission lets writes pass, that
//! pods work (`pod_check`), and that what should be closed is closed (`protection`).
//!
//! Only the diagnosis uses the results. The checks run beside the reconciles, so that no rollout or repair waits for them.

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use futures::FutureExt;
use jiff::SignedDuration;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::Client;
use seedbed_clients::agent::AgentClient;
use seedbed_clients::kube_ext::call::CallError;
use seedbed_clients::workload::checks::{dry_run, explain_refusal, renewal};
use seedbed_clients::workload::pod_admission::blocking_webhook;
use seedbed_clients::workload::{Readiness, readyz};
use seedbed_core::conditions::{
    CONTROLLERS_RUNNING, Conditions, ENDPOINT_REACHABLE, FIREWALL_APPLIED, KUBELETS_TRUSTED,
    PODS_WORKING, READY, Reason, State, UP_TO_DATE, WRITES_ACCEPTED, is_true,
};
use seedbed_core::crd::{ControlPlaneSpec, ControlPlaneStatus, FailingWebhook, NodeFault};
use seedbed_core::domain::{HostPort, rfc3339};
use seedbed_core::machine::MachinePod;
use seedbed_core::machine::host::Reach;
use seedbed_core::resolve::control_plane::endpoint::{Endpoints, for_people};
use seedbed_core::workload::refusal::Refusal;
use tokio::time::timeout;
use tokio_util::task::AbortOnDropHandle;

use super::catching_up;
use super::live::Live;
use super::pod_check::{self, Verdict};
use super::protection;
use super::published::Published;

/// The conditions, in the order of [`Round::outcomes`], each with the reason for its failure, and how long that lasts before it counts.
const CHECKS: [(&str, Reason, Duration); 6] = [
    (ENDPOINT_REACHABLE, Reason::EndpointDown, CONFIRMATION),
    (CONTROLLERS_RUNNING, Reason::ControllerDown, CONFIRMATION),
    (WRITES_ACCEPTED, Reason::WebhookDown, CONFIRMATION),
    // A probe has failed twice before it says so.
    (
        PODS_WORKING,
        Reason::PodCheckFailed,
        Duration::from_secs(10),
    ),
    // A new pod may have to pull its image.
    (
        FIREWALL_APPLIED,
        Reason::FirewallFailed,
        Duration::from_secs(90),
    ),
    (KUBELETS_TRUSTED, Reason::KubeletUntrusted, CONFIRMATION),
];
/// Shortest time between two rounds that pass.
const PERIOD: Duration = Duration::from_secs(25);
/// The same while something fails.
const RETRY: Duration = Duration::from_secs(5);
/// A virtual IP or a Lease moves to another machine in less.
const CONFIRMATION: Duration = Duration::from_secs(20);
/// How long a reconcile waits for a round. A later one gets the result of a slower round.
const GLANCE: Duration = Duration::from_millis(300);
/// When that later one comes. An idle control plane waits this long for the round instead, which saves a whole reconcile.
const COLLECT: Duration = Duration::from_secs(2);
/// A leader renews its Lease every two seconds.
const RENEWED: SignedDuration = SignedDuration::from_secs(10);

#[derive(Clone, Debug, PartialEq)]
pub(super) enum Outcome {
    Passed,
    Failed(String),
    Unknown(String),
}

impl Outcome {
    pub(super) fn has_failed(&self) -> bool {
        matches!(self, Self::Failed(_))
    }
}

#[derive(Clone, Debug)]
struct Round {
    outcomes: [Outcome; CHECKS.len()],
    pods: Verdict,
    webhook: Option<FailingWebhook>,
    /// For `status.reachedEndpoint`.
    reached: Option<String>,
}

/// The rounds of one control plane.
#[derive(Default)]
pub struct Checks {
    running: Mutex<Option<AbortOnDropHandle<Round>>>,
    history: Mutex<Option<History>>,
}

/// The last round, on the monotonic clock.
#[derive(Clone, Debug)]
struct History {
    round: Round,
    ended: Duration,
    /// Since when each check has failed in every round.
    failing_since: [Option<Duration>; CHECKS.len()],
}

/// What a reconcile knows of the checks.
#[derive(Debug, Default)]
pub struct Checked {
    /// `None`: the first round has yet to end.
    history: Option<History>,
    /// When to reconcile again at the latest.
    pub requeue: Option<Duration>,
}

impl History {
    fn after(before: Option<&Self>, round: Round, now: Duration) -> Self {
        let failing_since = std::array::from_fn(|index| {
            round.outcomes[index].has_failed().then(|| {
                before
                    .and_then(|before| before.failing_since[index])
                    .unwrap_or(now)
            })
        });
        Self {
            round,
            ended: now,
            failing_since,
        }
    }

    /// How long after this round the next one is due.
    fn pause(&self) -> Duration {
        let has_failure = self.failing_since.iter().any(Option::is_some);
        if has_failure || self.round.pods.is_under_way {
            RETRY
        } else {
            PERIOD
        }
    }
}

impl Checked {
    /// Sets the conditions. While a failure is unconfirmed, its condition stays as it is.
    pub fn report(&self, conditions: &mut Conditions) {
        let Some(history) = &self.history else {
            return;
        };
        for (index, (check, reason, confirmation)) in CHECKS.into_iter().enumerate() {
            match &history.round.outcomes[index] {
                Outcome::Passed => conditions.set(check, true, Reason::AsDesired, ""),
                Outcome::Unknown(why) => {
                    conditions.set(check, State::Unknown, Reason::NotObserved, why)
                }
                // Its first evidence stays, or each new port number in a message would be a write.
                Outcome::Failed(_) if conditions.state(check) == Some(State::False) => {}
                Outcome::Failed(why)
                    if history.failing_since[index]
                        .is_some_and(|since| history.ended >= since + confirmation) =>
                {
                    conditions.set(check, false, reason, why);
                }
                Outcome::Failed(_) => {}
            }
        }
    }

    /// Sets the fields that go with the conditions.
    pub fn report_details(&self, spec: &ControlPlaneSpec, status: &mut ControlPlaneStatus) {
        let mut webhook = status.failing_webhook.take();
        if let Some(History { round, .. }) = &self.history {
            webhook = round.webhook.clone().or(webhook);
            status.reached_endpoint.clone_from(&round.reached);
            let stored = std::mem::take(&mut status.node_faults);
            // The kubelet's message has a new ID at each attempt, which would be a write.
            let with_first_cause = |fault: &NodeFault| {
                let is_same = |old: &&NodeFault| (&old.node, old.leg) == (&fault.node, fault.leg);
                let first = stored
                    .iter()
                    .find(is_same)
                    .filter(|old| old.cause.is_some());
                first.unwrap_or(fault).clone()
            };
            status.node_faults = round.pods.faults.iter().map(with_first_cause).collect();
            if let Some(policies) = &round.pods.policies {
                status.unenforcing_nodes = policies.unenforcing_nodes(spec);
            }
        }
        status.unenforced_network_policies = (!status.unenforcing_nodes.is_empty()).then_some(true);
        let has_failed = |type_: &str| {
            let is_it = |check: &Condition| check.type_ == type_ && check.status == "False";
            status.conditions.iter().any(is_it)
        };
        let (is_blocked, has_faults) = (has_failed(WRITES_ACCEPTED), has_failed(PODS_WORKING));
        status.failing_webhook = webhook.filter(|_| is_blocked);
        status.node_faults.retain(|_| has_faults);
    }
}

/// Starts a round if one is due, and takes its result if that is there.
pub async fn look(published: &Published<'_>, live: &Live) -> Checked {
    let (checks, clock) = (&published.context.memory.checks, &published.context.clock);
    let mut running = checks
        .running
        .lock()
        .unwrap_or_else(PoisonError::into_inner)
        .take();
    let mut history = checks
        .history
        .lock()
        .unwrap_or_else(PoisonError::into_inner)
        .take();
    if !live.any_ready() {
        let round = Round {
            outcomes: CHECKS.map(|_| Outcome::Unknown(String::new())),
            pods: Verdict::default(),
            webhook: None,
            reached: reached_before(published),
        };
        return Checked {
            history: Some(History::after(None, round, clock.monotonic())),
            requeue: None,
        };
    }
    let is_due = history
        .as_ref()
        .is_none_or(|last| clock.monotonic() >= last.ended + last.pause());
    let is_put_off = catching_up::puts_off(2 * PERIOD, published.object, published.context);
    if running.is_none() && is_due && !is_put_off {
        running = start(published, live);
    }
    let is_idle = published.object.status.as_ref().is_some_and(|status| {
        is_true(&status.conditions, READY) && is_true(&status.conditions, UP_TO_DATE)
    });
    if let Some(task) = &mut running
        && let Ok(ended) = timeout(if is_idle { COLLECT } else { GLANCE }, task).await
    {
        running = None;
        history = ended
            .ok()
            .map(|round| History::after(history.as_ref(), round, clock.monotonic()));
    }
    let requeue = match &history {
        // In a busy operator every round is slow, and early reconciles would make it busier.
        _ if running.is_some() => Some(COLLECT.max(published.context.queued)),
        // Without probes, a control plane may rest for longer.
        Some(last) if last.pause() == RETRY || last.round.pods.is_running => Some(
            (last.ended + last.pause())
                .saturating_sub(clock.monotonic())
                .max(COLLECT),
        ),
        _ => None,
    };
    *checks
        .running
        .lock()
        .unwrap_or_else(PoisonError::into_inner) = running;
    checks
        .history
        .lock()
        .unwrap_or_else(PoisonError::into_inner)
        .clone_from(&history);
    Checked { history, requeue }
}

fn start(published: &Published<'_>, live: &Live) -> Option<AbortOnDropHandle<Round>> {
    let (control_plane, context) = (&published.resolved.control_plane, published.context);
    let client = live.client(published).ok()?;
    let endpoint = Endpoints::of(published.object).published;
    let at = for_people(&endpoint);
    let server = published.found.trust.server(&at, &control_plane.namespace);
    let from_seed = context
        .dialer()
        .client(&server, context.leadership.fence())
        .ok()?;
    // Behind node-local forwarders, the endpoint is only for people, and machines need no route to it.
    let witnesses = control_plane
        .machines
        .iter()
        .filter(|machine| endpoint.node_local.is_none() && live.is_ready(&machine.name));
    let agents = witnesses.filter_map(|machine| published.agent_of(machine));
    let endpoint = check_endpoint(at, from_seed, agents.collect(), reached_before(published));
    let components = [
        (
            MachinePod::ControllerManager,
            &control_plane.controller_manager,
        ),
        (MachinePod::Scheduler, &control_plane.scheduler),
    ];
    // With other settings, the usual Lease may be left over from earlier.
    let leases = components.map(|(pod, component)| {
        let is_other = |name: &str, value: &str| {
            name.starts_with("leader-elect") && (name, value) != ("leader-elect", "true")
        };
        let mut arguments = component.extra_args.iter();
        (
            pod.name(),
            !arguments.any(|argument| is_other(&argument.name, &argument.value)),
        )
    });
    let pods = pod_check::round(published, live, client.clone());
    let firewall = protection::firewall(published, live, client.clone());
    let kubelets = protection::kubelets(published, live, client.clone());
    Some(AbortOnDropHandle::new(tokio::spawn(async move {
        let ((endpoint, reached), controllers, (writes, webhook), pods, firewall, kubelets) = futures::join!(
            endpoint.boxed(),
            check_leases(&client, leases).boxed(),
            check_writes(&client).boxed(),
            pods,
            firewall,
            kubelets
        );
        Round {
            outcomes: [
                endpoint,
                controllers,
                writes,
                outcome_of(&pods),
                firewall,
                kubelets,
            ],
            pods,
            webhook,
            reached,
        }
    })))
}

fn outcome_of(pods: &Verdict) -> Outcome {
    match &pods.unchecked {
        _ if !pods.faults.is_empty() => Outcome::Failed("see status.nodeFaults".to_owned()),
        Some(why) => Outcome::Unknown(why.clone()),
        None => Outcome::Passed,
    }
}

fn reached_before(published: &Published<'_>) -> Option<String> {
    published.object.status.as_ref()?.reached_endpoint.clone()
}

/// The seed may simply lack a route, so its word alone counts only for an endpoint that it has `reached` before. Returns that anew.
async fn check_endpoint(
    at: HostPort,
    from_seed: Client,
    agents: Vec<AgentClient>,
    reached: Option<String>,
) -> (Outcome, Option<String>) {
    if matches!(
        readyz(&from_seed).await,
        Readiness::Ready | Readiness::NotReady(_)
    ) {
        return (Outcome::Passed, Some(at.to_string()));
    }
    let mut fault = None;
    for agent in agents {
        let report = agent.report_with(false, std::slice::from_ref(&at)).await;
        match report.ok().and_then(|report| report.host?.reach) {
            Some(Reach::Reached) => return (Outcome::Passed, None),
            reach => fault = fault.or(reach.and_then(Reach::fault)),
        }
    }
    let reached = reached.filter(|reached| *reached == at.to_string());
    let outcome = match fault {
        Some(fault) => Outcome::Failed(format!(
            "the seed does not reach {at}, and each server {fault} there"
        )),
        None if reached.is_some() => Outcome::Failed(format!("the seed no longer reaches {at}")),
        None => Outcome::Unknown(format!(
            "the seed does not reach the endpoint {at}, and no agent can try it"
        )),
    };
    (outcome, reached)
}

/// Each component comes with whether it has the usual leader election.
async fn check_leases(client: &Client, components: [(&str, bool); 2]) -> Outcome {
    let mut outcome = Outcome::Passed;
    for (name, is_usual) in components {
        if !is_usual {
            outcome = Outcome::Unknown(format!("{name} has its own settings for leader election"));
            continue;
        }
        match renewal(client, "kube-system", name).await {
            Ok(Some(last)) if last.age > RENEWED => {
                return Outcome::Failed(format!(
                    "no {name} has renewed its Lease since {}",
                    rfc3339(last.at)
                ));
            }
            Ok(Some(_)) => {}
            Ok(None) | Err(_) => {
                outcome = Outcome::Unknown(format!("{name} has no Lease that can be read"))
            }
        }
    }
    outcome
}

async fn check_writes(client: &Client) -> (Outcome, Option<FailingWebhook>) {
    let (outcome, webhook) = check_lease_admission(client).await;
    if outcome == Outcome::Passed
        && let Some((webhook, message)) = blocking_webhook(client).await
    {
        return (Outcome::Failed(message), Some(webhook));
    }
    (outcome, webhook)
}

async fn check_lease_admission(client: &Client) -> (Outcome, Option<FailingWebhook>) {
    let refusal = match dry_run(client).await {
        Ok(()) => return (Outcome::Passed, None),
        Err(CallError::Api(error)) => match *error {
            kube::Error::Api(status) => explain_refusal(client, &status.message).await,
            _ => None,
        },
        Err(_) => None,
    };
    match refusal {
        Some((Refusal::Webhook(webhook), message)) => (Outcome::Failed(message), Some(webhook)),
        // Admission works, and may well have a rule against this object.
        Some((Refusal::Denied, _)) => (Outcome::Passed, None),
        _ => (
            Outcome::Unknown("the dry run of a write gets no clear answer".to_owned()),
            None,
        ),
    }
}
