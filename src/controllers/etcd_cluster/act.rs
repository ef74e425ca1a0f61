//! Writes the ledger ConfigMap, and carries out the recorded membership step.

use std::collections::BTreeMap;
use std::sync::Arc;

use k8s_openapi::api::core::v1::ConfigMap;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::api::{Patch, PatchParams, PostParams};
use kube::{Api, ResourceExt};
use seedbed_clients::etcd::{EtcdApi, EtcdError, MemberEndpoint};
use seedbed_clients::kube_ext::owner::controller_reference;
use seedbed_clients::runtime::metrics::Metrics;
use seedbed_core::crd::EtcdCluster;
use seedbed_core::membership::{Facts, Operation, Outcome, Step};
use seedbed_core::objects::etcd_cluster::{label, owner};
use seedbed_core::objects::{ledger, names};

use super::memory::Context;
use super::observed::{BackupRecord, LedgerBackup, Observed};
use super::plan::{BackupWrite, Members, Plan, Times, plan};
use crate::FIELD_MANAGER;
use crate::error::Error;
use crate::etcd_cluster::probe::endpoint;
use crate::fair_limit::Permit;

/// Plans from a round of answers and the history of earlier ones.
pub fn decide(observed: &Observed, context: &Context<'_>) -> Plan {
    let probes = &context.memory.probes;
    let mut history = probes.rounds();
    let times = Times {
        wall: context.clock.now(),
        steady: context.clock.steady(),
    };
    let plan = plan(observed, &mut history, times);
    probes.keep(history);
    plan
}

/// Writes the ledger ConfigMap if the plan says so. A conflict means that another record was first:
/// the next reconcile reads it.
pub async fn write_backup(
    observed: &Observed,
    plan: &Plan,
    context: &Context<'_>,
) -> Result<(), Error> {
    let cluster = &observed.cluster;
    let api: Api<ConfigMap> = context.api(&**cluster);
    let record = match &plan.backup {
        None => {
            if let (LedgerBackup::Read(record), Members::Awaited | Members::Managed(_)) =
                (&observed.backup, &plan.members)
            {
                context.note_backup(Arc::clone(record));
            }
            return Ok(());
        }
        Some(BackupWrite::Create(record)) => {
            let config_map = config_map(cluster, record)?;
            let created = api.create(&PostParams::default(), &config_map).await;
            created.map_err(Error::api("creating the ledger ConfigMap"))?;
            // Otherwise the ConfigMap was only lost.
            if ledger::founded(Some(cluster)).is_none() {
                let founders = Vec::from_iter(plan.ledger.slots.iter().map(|slot| &slot.machine));
                tracing::info!(
                    namespace = cluster.namespace(),
                    name = cluster.name_any(),
                    ?founders,
                    "recorded the founding of etcd"
                );
            }
            record
        }
        Some(BackupWrite::Update(record)) => {
            let config_map = config_map(cluster, record)?;
            let name = config_map.name_any();
            let params = PatchParams::apply(FIELD_MANAGER).force();
            let written = api.patch(&name, &params, &Patch::Apply(&config_map)).await;
            written.map_err(Error::api("writing the ledger ConfigMap"))?;
            record
        }
    };
    context.note_backup(Arc::new(record.clone()));
    Ok(())
}

/// The ledger ConfigMap. For a stacked cluster, it belongs to the ControlPlane that owns the
/// EtcdCluster, and so outlives the latter.
pub fn config_map(cluster: &EtcdCluster, record: &BackupRecord) -> Result<ConfigMap, Error> {
    let name = cluster.name_any();
    let text = serde_json::to_string(record)
        .map_err(|error| Error::Bug(format!("the ledger cannot be written as JSON: {error}")))?;
    Ok(ConfigMap {
        metadata: ObjectMeta {
            name: Some(names::etcd_ledger(&name)),
            namespace: cluster.namespace(),
            labels: Some(names::labels_under(
                label(cluster),
                &name,
                None,
                "etcd-ledger",
            )),
            owner_references: match owner(cluster) {
                Some(_) => cluster.metadata.owner_references.clone(),
                None => controller_reference(cluster).map(|own| vec![own]),
            },
            ..ObjectMeta::default()
        },
        data: Some(BTreeMap::from([(names::LEDGER_KEY.to_owned(), text)])),
        ..ConfigMap::default()
    })
}

/// Carries out the operation that `stored` has on record. Probes all members again, and makes the call only if their answers
/// still allow it (I7). Then probes them once more to see whether it took effect (I13). Returns that last round with its plan.
pub async fn make(
    operation: &Operation,
    stored: EtcdCluster,
    observed: Observed,
    permit: &mut Permit,
    context: &Context<'_>,
) -> Result<(Observed, Plan), Error> {
    let observed = observed.again(stored.clone(), permit, context).await?;
    let mut before = decide(&observed, context);
    let facts = before.members.membership().map(|known| &known.facts);
    let Some(facts) = facts.filter(|facts| operation.outcome(facts) == Outcome::Retry) else {
        return Ok((observed, before));
    };
    let Some(etcd) = context.etcd() else {
        return Ok((observed, before));
    };
    let Some(through) = operation.through(facts) else {
        before.tried(operation, "no healthy member to make the call through");
        return Ok((observed, before));
    };
    let through = endpoint(&through.peer_url);
    let began = context.clock.steady();
    context.memory.probes.note_call(began);
    let step = &operation.step;
    let called = permit
        .while_waiting(call(&etcd, &through, step, &context.metrics))
        .await;
    if called
        .as_ref()
        .is_err_and(|error| !error.may_have_happened())
    {
        context.memory.probes.note_refusal();
    }
    tracing::info!(
        namespace = stored.namespace(),
        name = stored.name_any(),
        %step,
        error = called.as_ref().err().map(ToString::to_string),
        "changed the membership"
    );

    let observed = observed.again(stored.clone(), permit, context).await?;
    let mut after = decide(&observed, context);
    if let Err(error) = called {
        after.tried(operation, &error.to_string());
    }
    Ok((observed, after))
}

/// Makes the call of a step once, and counts it if etcd reports success.
async fn call(
    etcd: &Arc<dyn EtcdApi>,
    through: &MemberEndpoint,
    step: &Step,
    metrics: &Metrics,
) -> Result<(), EtcdError> {
    let done = match step {
        Step::AddLearner { peer_url, .. } => etcd.add_learner(through, peer_url).await,
        Step::Promote { id, .. } => etcd.promote(through, *id).await,
        Step::MoveLeader { to, .. } => etcd.move_leader(through, *to).await,
        Step::Remove { id, .. } => etcd.remove(through, *id).await,
        // A window is only a record: etcd is not asked for anything.
        Step::Window { .. } => return Ok(()),
    };
    if done.is_ok() {
        metrics.membership_step(step.kind());
    }
    done
}

/// Verifies a snapshot of the only voter, before a second one is promoted (I3).
pub async fn verify_snapshot(
    observed: &Observed,
    facts: &Facts,
    permit: &mut Permit,
    context: &Context<'_>,
) -> Result<(), Error> {
    let cluster = &observed.cluster;
    let (Some(etcd), Some(voter)) = (context.etcd(), facts.voters().next()) else {
        return Ok(());
    };
    let endpoint = endpoint(&voter.peer_url);
    match permit
        .while_waiting(etcd.verified_snapshot(&endpoint))
        .await
    {
        Ok(verified) => {
            let now = context.clock.steady();
            context.memory.probes.note_snapshot(Ok(now));
            tracing::info!(
                namespace = cluster.namespace(),
                name = cluster.name_any(),
                size_bytes = verified.size_bytes,
                sha256 = verified.sha256,
                "verified a snapshot"
            );
        }
        // The step stays held by I3. The next reconcile reports why, and tries again.
        Err(error) => {
            tracing::warn!(
                namespace = cluster.namespace(),
                name = cluster.name_any(),
                %error,
                "a snapshot could not be verified"
            );
            context.memory.probes.note_snapshot(Err(error.to_string()));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::future::ready;

    use seedbed_clients::etcd::{Asked, EtcdErrorClass, Verified};
    use seedbed_core::domain::{Access, AccessCall, AccessQuestion, MemberId};
    use seedbed_core::membership::Answer;

    use super::*;

    /// A member that accepts every change, or refuses every one.
    struct Member {
        refuses: bool,
    }

    impl Member {
        fn changed<'a>(&self) -> Asked<'a, ()> {
            Box::pin(ready(if self.refuses { Err(refusal()) } else { Ok(()) }))
        }
    }

    fn refusal() -> EtcdError {
        EtcdError::Call {
            endpoint: "https://198.18.0.11:2379".to_owned(),
            class: EtcdErrorClass::Retry,
            message: "etcdserver: unhealthy cluster".to_owned(),
        }
    }

    impl EtcdApi for Member {
        fn probe<'a>(&'a self, _: &'a MemberEndpoint) -> Asked<'a, Answer> {
            Box::pin(ready(Err(refusal())))
        }

        fn active_peers<'a>(&'a self, _: &'a MemberEndpoint) -> Asked<'a, BTreeSet<MemberId>> {
            Box::pin(ready(Err(refusal())))
        }

        fn add_learner<'a>(&'a self, _: &'a MemberEndpoint, _: &'a str) -> Asked<'a, ()> {
            self.changed()
        }

        fn promote<'a>(&'a self, _: &'a MemberEndpoint, _: MemberId) -> Asked<'a, ()> {
            self.changed()
        }

        fn remove<'a>(&'a self, _: &'a MemberEndpoint, _: MemberId) -> Asked<'a, ()> {
            self.changed()
        }

        fn move_leader<'a>(&'a self, _: &'a MemberEndpoint, _: MemberId) -> Asked<'a, ()> {
            self.changed()
        }

        fn access<'a>(&'a self, _: &'a MemberEndpoint, _: &'a AccessQuestion) -> Asked<'a, Access> {
            Box::pin(ready(Err(refusal())))
        }

        fn change_access<'a>(&'a self, _: &'a MemberEndpoint, _: &'a AccessCall) -> Asked<'a, ()> {
            self.changed()
        }

        fn verified_snapshot<'a>(&'a self, _: &'a MemberEndpoint) -> Asked<'a, Verified> {
            Box::pin(ready(Err(refusal())))
        }
    }

    #[tokio::test]
    async fn changes_that_etcd_made_are_counted_by_their_kind() {
        let (machine, id) = ("cp-4".to_owned(), MemberId(4));
        let steps = [
            Step::AddLearner {
                machine: machine.clone(),
                name: "cp-4_1".to_owned(),
                peer_url: "https://198.18.0.14:2380".to_owned(),
            },
            Step::Promote {
                id,
                machine: machine.clone(),
            },
            Step::MoveLeader {
                from: MemberId(1),
                to: id,
            },
            Step::Remove {
                id,
                machine: Some(machine),
                why: String::new(),
            },
        ];
        let metrics = Metrics::default();
        let through = endpoint("https://198.18.0.11:2380");
        for refuses in [true, false] {
            let etcd: Arc<dyn EtcdApi> = Arc::new(Member { refuses });
            for step in &steps {
                let called = call(&etcd, &through, step, &metrics).await;
                assert_eq!(called.is_err(), refuses, "{step}");
                let line = format!(
                    "seedbed_membership_steps_total{{step=\"{}\"}} 1\n",
                    step.kind()
                );
                assert_eq!(metrics.encode().contains(&line), !refuses, "{step}");
            }
        }
    }
}
