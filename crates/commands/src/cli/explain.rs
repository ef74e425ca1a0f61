//! `seedbed explain`: the state of an etcd cluster's members or of a node pool's workers, and what
//! holds back each step. `seedbed_diagnosis` decides what their status means.

mod pool;

use std::error::Error;
use std::fmt::Write as _;
use std::io::Write;
use std::process::ExitCode;
use std::sync::Arc;

use clap::Args;
use kube::ResourceExt;
use seedbed_core::crd::{
    ControlPlane, Decision, EtcdCluster, Keyspace, MemberStatus, NOT_OBSERVED, NodePool,
    PendingOperation, RolloutStatus,
};
use seedbed_diagnosis::probes::Probes;
use seedbed_diagnosis::{Flags, Outcome, Verdict, etcd_cluster, node_pool};
use seedbed_operator::planners::operation_in_words;
use seedbed_operator::planners::plain_reason;
use serde_json::{Value, json};

use super::output::{Answer, Output, Text, Title};
use super::seed;
use crate::context::Context;

/// Explain what holds back changes of etcd's members and of workers.
///
/// For etcd, it shows the members, the change in progress, the rule that holds back each other step, the last decisions with the
/// facts behind them, and what rollouts on its machines and those of API servers wait for. For a NodePool, it shows what each
/// worker runs, what its agent has found there, and what holds back its change.
///
/// Uses the current kubeconfig. docs/membership-rules.md explains the rules.
///
/// Exit code: 0 when the members or workers are as wanted; 1 while a change is in progress or held back; 2 when you
/// have to act, as after a rollout that has failed, or when the object cannot be read.
#[derive(Args)]
pub(super) struct Explain {
    /// Name of an EtcdCluster, of a ControlPlane, or of a NodePool. Default: the only cluster.
    name: Option<String>,

    /// Namespace. Default: the current context's, or else the only one that fits.
    #[arg(short, long)]
    namespace: Option<String>,

    #[command(flatten)]
    output: Output,
}

/// Prints the explanation. The exit code is the highest of all objects shown.
pub(super) async fn explain(
    context: &Context,
    args: Explain,
    out: &mut impl Write,
) -> Result<ExitCode, Box<dyn Error>> {
    let (client, namespace, name) =
        seed::choose(context, args.name.as_deref(), args.namespace.as_deref()).await?;
    let name = &name;
    let control_plane: Option<Arc<ControlPlane>> = seed::find(&client, &namespace, name).await?;
    let control_plane = control_plane.as_deref();
    let mut explained = Vec::new();
    for name in etcd_clusters(name, control_plane) {
        let cluster: Option<Arc<EtcdCluster>> = seed::find(&client, &namespace, name).await?;
        explained.extend(cluster.map(|cluster| {
            let verdict = etcd_cluster::verdict(
                &cluster,
                &Probes::default(),
                &Flags::default(),
                context.clock.now(),
            );
            Explained::etcd_cluster(&cluster, control_plane, &verdict)
        }));
    }
    explained.extend(control_plane.and_then(Explained::unmanaged_etcd));
    let pool: Option<Arc<NodePool>> = seed::find(&client, &namespace, name).await?;
    explained.extend(
        pool.as_deref()
            .map(|pool| Explained::node_pool(pool, &node_pool::verdict(pool, None))),
    );
    let Some(outcome) = explained.iter().map(|one| one.outcome).max() else {
        let why = match control_plane {
            None => seed::nothing(name, &namespace),
            Some(_) => format!("it has no EtcdCluster; see seedbed status {name} -n {namespace}"),
        };
        return Err(why.into());
    };
    let mut text = Text::default();
    for (index, one) in explained.iter().enumerate() {
        text.push(if index == 0 { "" } else { "\n" });
        text.push_headed(one.outcome.tone(), &one.text);
    }
    let items: Value = explained.into_iter().map(|one| one.data).collect();
    let answer = Answer::new(text, json!({"items": items}), outcome.exit_code());
    args.output.print(&answer, out)
}

/// One object, for people and for programs.
pub(super) struct Explained {
    pub text: String,
    pub data: Value,
    pub outcome: Outcome,
}

impl Explained {
    fn new(
        title: &Title,
        (text, outcome): (String, Outcome),
        verdict: Option<&Verdict>,
        mut data: Value,
    ) -> Self {
        data["exitCode"] = json!(outcome.exit_code());
        data["summary"] = json!(verdict.map(|verdict| &verdict.summary));
        if let Some(verdict) = verdict {
            (data["health"], data["findings"]) = (json!(verdict.health), json!(verdict.findings));
        }
        Self {
            text,
            data: title.with(data),
            outcome,
        }
    }

    pub(super) fn etcd_cluster(
        cluster: &EtcdCluster,
        user: Option<&ControlPlane>,
        verdict: &Verdict,
    ) -> Self {
        let status = cluster.status.clone().unwrap_or_default();
        let of_user = user.filter(|user| uses(user, cluster));
        let data = json!({
            "members": status.members,
            "pendingOperation": status.pending_operation,
            "membership": etcd_cluster::membership(cluster, &status),
            "keyspaces": status.ledger.as_ref().map_or(&[][..], |ledger| &ledger.keyspaces),
            "decisions": status.decisions,
            "rollout": status.rollout,
            "controlPlaneRollout": of_user.and_then(|user| user.status.as_ref()?.rollout.as_ref()),
        });
        Self::new(
            &Title::of(cluster),
            of_etcd_cluster(cluster, user),
            Some(verdict),
            data,
        )
    }

    fn unmanaged_etcd(object: &ControlPlane) -> Option<Self> {
        let rollout = object.status.as_ref().map(|status| &status.rollout);
        let (told, data) = (of_unmanaged_etcd(object)?, json!({"rollout": rollout}));
        Some(Self::new(&Title::of(object), told, None, data))
    }

    pub(super) fn node_pool(pool: &NodePool, verdict: &Verdict) -> Self {
        let status = pool.status.clone().unwrap_or_default();
        let data = json!({"workers": status.machines, "rollout": status.rollout});
        let told = (pool::text(pool), node_pool::outcome(pool));
        Self::new(&Title::of(pool), told, Some(verdict), data)
    }
}

fn uses(control_plane: &ControlPlane, cluster: &EtcdCluster) -> bool {
    let own = control_plane.name_any();
    control_plane.spec.etcd_cluster(&own) == Some(&cluster.name_any())
}

/// Names of the EtcdClusters that `name` may mean: the one that the ControlPlane of this name uses, and the one with this
/// name, which may be another.
fn etcd_clusters<'a>(name: &'a str, control_plane: Option<&'a ControlPlane>) -> Vec<&'a str> {
    let used = control_plane.and_then(|found| found.spec.etcd_cluster(name));
    let used = used.filter(|used| *used != name);
    used.into_iter().chain([name]).collect()
}

/// The members, and what rollouts wait for: on their machines, and on those of the ControlPlane if it uses this etcd.
fn of_etcd_cluster(
    cluster: &EtcdCluster,
    control_plane: Option<&ControlPlane>,
) -> (String, Outcome) {
    let user = control_plane.filter(|one| uses(one, cluster));
    let own = cluster.status.as_ref().and_then(|one| one.rollout.as_ref());
    let (of_user, outcome) = rollout_of("Rollout of the ControlPlane", user);
    let text = text(cluster) + &rollout("Rollout", own) + &of_user;
    (text, outcome.max(etcd_cluster::outcome(cluster)))
}

/// What the rollout waits for. `None`: the ControlPlane has an EtcdCluster, which says more.
fn of_unmanaged_etcd(object: &ControlPlane) -> Option<(String, Outcome)> {
    let (namespace, name) = (object.namespace().unwrap_or_default(), object.name_any());
    object.spec.etcd_cluster(&name).is_none().then(|| {
        let text = format!("ControlPlane {namespace}/{name}: Seedbed does not manage its etcd\n");
        let (waits, outcome) = rollout_of("Rollout", Some(object));
        (text + &waits, outcome)
    })
}

fn rollout_of(title: &str, control_plane: Option<&ControlPlane>) -> (String, Outcome) {
    let status = control_plane.and_then(|object| object.status.as_ref()?.rollout.as_ref());
    let outcome = status.map_or(Outcome::Done, |status| Outcome::of_rollout(status.phase));
    (rollout(title, status), outcome)
}

fn text(cluster: &EtcdCluster) -> String {
    let name = format!(
        "{}/{}",
        cluster.namespace().unwrap_or_default(),
        cluster.name_any()
    );
    let status = cluster.status.as_ref();
    let Some(status) = status.filter(|status| status.observed_generation != Some(NOT_OBSERVED))
    else {
        return format!("EtcdCluster {name}: not reconciled yet\n");
    };
    let health = etcd_cluster::state(cluster);
    let mut text = format!("EtcdCluster {name}: {health}\n");
    text += &section("Members", status.members.iter().map(member));
    let pending = status.pending_operation.iter().map(under_way);
    text += &section("Under way", pending);
    text += &section("Membership", etcd_cluster::membership(cluster, status));
    let keyspaces = status.ledger.iter().flat_map(|ledger| &ledger.keyspaces);
    text += &section("Keyspaces", keyspaces.map(keyspace));
    text += &section("Last decisions", status.decisions.iter().map(decision));
    text
}

/// What a rollout does now and what it waits for; empty if it waits for nothing.
fn rollout(title: &str, status: Option<&RolloutStatus>) -> String {
    let waits = status.and_then(|one| Some(format!("{:?}: {}", one.phase, one.message.as_ref()?)));
    section(title, waits)
}

fn section(title: &str, lines: impl IntoIterator<Item = String>) -> String {
    let lines: Vec<String> = lines.into_iter().collect();
    let mut text = String::new();
    if !lines.is_empty() {
        text += &format!("\n{title}:\n");
        for line in lines {
            text += &format!("  {line}\n");
        }
    }
    text
}

fn member(member: &MemberStatus) -> String {
    let mut text = member.name.clone();
    if let Some(id) = &member.id {
        let _ = write!(text, " ({id})");
    }
    if let Some(machine) = member.machine.as_ref().filter(|m| **m != member.name) {
        let _ = write!(text, " on {machine}");
    }
    if let Some(role) = member.role {
        let _ = write!(text, ", {role:?}");
    }
    if member.leader == Some(true) {
        text += ", leader";
    }
    text += match (member.healthy, &member.message) {
        (Some(true), _) => ": healthy",
        (_, Some(_)) => ": ",
        (_, None) => ": not healthy",
    };
    if let Some(message) = &member.message {
        text += message;
    }
    if let Some(since) = &member.silent_since {
        let _ = write!(text, "; it and its machine are silent since {since}");
    }
    text
}

fn keyspace(keyspace: &Keyspace) -> String {
    format!(
        "{} of ControlPlane {}, {:?}{}",
        keyspace.prefix,
        keyspace.control_plane,
        keyspace.phase,
        if keyspace.ready { "" } else { ", not ready" }
    )
}

fn under_way(pending: &PendingOperation) -> String {
    let mut text = format!(
        "{}, recorded {}",
        operation_in_words(pending),
        pending.started_at
    );
    if let Some(reason) = &pending.reason {
        let _ = write!(text, "; because {reason}");
    }
    if let Some(message) = &pending.message {
        let what = match pending.is_delayed() {
            true => "it is given up once its API server is back, unless this ends",
            false => "the last attempt failed",
        };
        let _ = write!(text, "; {what}: {message}");
    }
    text
}

fn decision(decision: &Decision) -> String {
    let held = decision.held_by.as_ref();
    let held = held.map_or(String::new(), |by| format!(", held by {by}"));
    format!(
        "{}  {}{held}: {}",
        decision.time,
        decision.step,
        plain_reason(&decision.because)
    )
}

#[cfg(test)]
mod tests {
    use seedbed_core::crd::RolloutPhase;

    use super::*;
    use crate::minimal;

    fn cluster(settled: &str, message: &str) -> EtcdCluster {
        let condition = |kind: &str, status: &str, message: &str| {
            json!({"type": kind, "status": status, "reason": "Any", "message": message,
                   "lastTransitionTime": "2026-11-26T10:00:00Z"})
        };
        minimal::etcd_cluster(json!({
            "metadata": {"name": "prod", "namespace": "clusters"},
            "spec": {"size": 3},
            "status": {
                "replicas": 3,
                "conditions": [
                    condition("EtcdHealthy", "False", "2 of 3 voters are healthy"),
                    condition("MembershipSettled", settled, message),
                ],
                "members": [
                    {"name": "cp-1", "machine": "cp-1", "id": "a1", "role": "Voter",
                     "leader": true, "healthy": true},
                    {"name": "cp-4_1", "machine": "cp-4", "role": "Unstarted", "healthy": false,
                     "message": "nothing answers", "silentSince": "2026-11-26T10:00:00Z"},
                ],
                "pendingOperation": {"kind": "Remove", "memberID": "b2", "machine": "cp-2",
                    "startedAt": "2026-11-26T10:01:00Z", "attempts": 2, "reason": "it is lost",
                    "message": "etcdserver: unhealthy cluster"},
                "ledger": {"keyspaces": [
                    {"uid": "u", "controlPlane": "one", "prefix": "/u", "phase": "Orphaned",
                     "user": "kube-apiserver-etcd-client:u", "ready": true},
                ]},
                "decisions": [
                    {"time": "2026-11-26T10:00:30Z", "step": "remove member b2 of machine cp-2",
                     "because": "1 of 2 would be healthy", "heldBy": "I1"},
                ],
            },
        }))
    }

    fn exit_code(cluster: &EtcdCluster, control_plane: Option<&ControlPlane>) -> u8 {
        of_etcd_cluster(cluster, control_plane).1.exit_code()
    }

    #[test]
    fn every_held_step_and_its_rule_are_told() {
        let held = "remove member b2 of machine cp-2 is held by I1: why; add learner is held by I4";
        let cluster = cluster("False", held);
        let text = text(&cluster);
        for line in [
            "EtcdCluster clusters/prod: 2 of 3 voters are healthy\n",
            "  cp-1 (a1), Voter, leader: healthy\n",
            "  cp-4_1 on cp-4, Unstarted: nothing answers; it and its machine are silent since \
             2026-11-26T10:00:00Z\n",
            "  remove member b2 of machine cp-2, attempt 2, recorded 2026-11-26T10:01:00Z; because it \
             is lost; the last attempt failed: etcdserver: unhealthy cluster\n",
            "  remove member b2 of machine cp-2 is held by I1: why\n  add learner is held by I4\n",
            "  /u of ControlPlane one, Orphaned\n",
            "  2026-11-26T10:00:30Z  remove member b2 of machine cp-2, held by I1: 1 of 2 would be \
             healthy\n",
        ] {
            assert!(text.contains(line), "no {line:?} in\n{text}");
        }
        assert_eq!(exit_code(&cluster, None), 1);
    }

    #[test]
    fn what_a_rollout_waits_for_is_told_below() {
        let why = "no maintenance window is open";
        let closed = json!({"phase": "AwaitingWindow", "message": why});
        let said = rollout("Rollout", Some(&serde_json::from_value(closed).unwrap()));
        assert_eq!(said, format!("\nRollout:\n  AwaitingWindow: {why}\n"));
        assert_eq!(rollout("Rollout", Some(&RolloutStatus::default())), "");
        assert_eq!(rollout("Rollout", None), "");
    }

    #[test]
    fn a_control_plane_is_explained_by_the_etcd_that_it_uses() {
        let mut control_plane: ControlPlane = minimal::control_plane(json!({
            "metadata": {"name": "web"},
            "spec": {"etcd": {"clusterRef": {"name": "prod"}}},
            "status": {"rollout": {"phase": "AwaitingWindow", "message": "no window is open"}},
        }));
        assert_eq!(etcd_clusters("web", Some(&control_plane)), ["prod", "web"]);
        assert_eq!(etcd_clusters("web", None), ["web"]);
        let (used, mut other) = (cluster("True", ""), cluster("True", ""));
        other.metadata.name = Some("web".to_owned());
        let has_rollout = |cluster: &EtcdCluster, control_plane: &ControlPlane| {
            let (text, _) = of_etcd_cluster(cluster, Some(control_plane));
            text.contains("no window is open")
        };
        assert!(has_rollout(&used, &control_plane));
        assert!(!has_rollout(&other, &control_plane));
        // A stacked etcd has the name of its ControlPlane.
        control_plane.spec.etcd = None;
        assert_eq!(etcd_clusters("web", Some(&control_plane)), ["web"]);
        assert!(has_rollout(&other, &control_plane));
    }

    #[test]
    fn a_failed_rollout_needs_a_person() {
        for (phase, code) in [("Idle", 0), ("Held", 1), ("Failed", 2)] {
            let status = json!({"status": {"rollout": {"phase": phase}}});
            let control_plane: ControlPlane = minimal::control_plane(status);
            let mut cluster = cluster("True", "");
            assert_eq!(exit_code(&cluster, Some(&control_plane)), code, "{phase}");
            let own = cluster.status.as_mut().unwrap();
            own.rollout = control_plane.status.unwrap().rollout;
            assert_eq!(exit_code(&cluster, None), code, "{phase}");
        }
    }

    #[test]
    fn a_settled_cluster_says_so_unless_it_is_paused() {
        let mut cluster = cluster("True", "");
        assert!(text(&cluster).contains("as wanted: 3 of 3 voters"));
        assert_eq!(exit_code(&cluster, None), 0);
        let other = &mut cluster.status.as_mut().unwrap().conditions[0];
        (other.type_, other.status) = ("Paused".to_owned(), "True".to_owned());
        assert!(!text(&cluster).contains("as wanted"));
        assert_eq!(exit_code(&cluster, None), 2);
    }

    #[test]
    fn an_etcd_that_takes_no_writes_needs_a_person() {
        for (reason, settled, code) in [
            ("QuorumLost", "False", 2),
            ("DatabaseFull", "True", 2),
            ("DataCorrupt", "True", 2),
            ("Degraded", "False", 1),
        ] {
            let mut cluster = cluster(settled, "");
            let status = cluster.status.as_mut().unwrap();
            status.conditions[0].reason = reason.to_owned();
            assert_eq!(exit_code(&cluster, None), code, "{reason}");
        }
    }

    #[test]
    fn a_rollout_is_explained_without_an_etcd_cluster() {
        let mut object: ControlPlane = minimal::control_plane(json!({
            "spec": {"etcd": {"external": {"endpoints": ["https://198.18.0.21:2379"]}}},
            "status": {"rollout": {"phase": "Held", "message": "cp-2: the Node is not Ready"}},
        }));
        let (text, outcome) = of_unmanaged_etcd(&object).unwrap();
        let waits = "\n\nRollout:\n  Held: cp-2: the Node is not Ready\n";
        assert!(text.ends_with(waits), "{text}");
        assert_eq!(outcome.exit_code(), 1);
        for (phase, expected) in [(RolloutPhase::Failed, 2), (RolloutPhase::Idle, 0)] {
            let status = object.status.as_mut().unwrap();
            status.rollout.as_mut().unwrap().phase = phase;
            assert_eq!(of_unmanaged_etcd(&object).unwrap().1.exit_code(), expected);
        }
        object.spec.etcd = None;
        assert_eq!(of_unmanaged_etcd(&object), None);
    }
}
