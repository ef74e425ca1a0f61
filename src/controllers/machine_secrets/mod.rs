//! Publishes the Secrets that machines boot from: CAs, certificates and machine configs. ControlPlanes and EtcdClusters
//! on their own machines share this code.
//!
//! `plan` defines batches of writes, `writer` carries them out, and [`publish`] repeats both until nothing is left to write.
//! What the Secrets contain is decided by `pki`, `machine_config` and the plan of each kind.

pub mod plan;
pub mod writer;

use jiff::Timestamp;
use k8s_openapi::api::core::v1::Secret;
use kube::{Resource, ResourceExt};
use seedbed_clients::kube_ext::owner;
use seedbed_clients::kube_ext::read::get_opt;
use seedbed_core::conditions::{EventReason, Reason};
use seedbed_core::domain::{NodeName, Problem, ProblemReason};
use seedbed_core::objects::release;
use seedbed_core::pki::secret_names;
use seedbed_core::rollout::Act;

use self::plan::{Blocked, MachineConfigs, Plan, Write};
use self::writer::{Settings, Writer, Written};
use super::context::{Context, ObjectContext};
use super::error::{Error, Stop};
use super::owned_secrets::{OwnedSecrets, owner_reference};

/// Most batches in one reconcile: CAs, certificates, the EtcdCluster, machine configs, and one to spare.
pub const MAX_BATCHES: usize = 5;

/// An object whose machines boot from Secrets, with those that are stored.
pub trait MachineSecrets: Sync {
    /// Plans the next batch. Pure.
    fn plan(&self, now: Timestamp) -> Plan;
    /// How to make its Secrets.
    fn settings(&self) -> Settings<'_>;
    /// Updates what is stored with the answers of the API server.
    fn take_in(&mut self, written: Vec<Written>);
}

/// Plans and writes until nothing is left to write. Returns the published machine configs.
pub async fn publish<K, M>(
    machines: &mut impl MachineSecrets,
    object: &K,
    context: &ObjectContext<'_, M>,
) -> Result<MachineConfigs, Stop<Blocked>>
where
    K: Resource<DynamicType = ()>,
{
    for _ in 0..MAX_BATCHES {
        let plan = context
            .load
            .compute(object, || machines.plan(context.clock.now()));
        let (writes, published) = match plan.await {
            Plan::Write(writes) => (writes, None),
            Plan::Publish(writes, configs) => (writes, Some(configs)),
            Plan::Blocked(why) => return Err(Stop::At(why)),
        };
        context.hold(object, writes.iter().map(Write::size).sum())?;
        let settings = machines.settings();
        let writer = Writer { settings, context };
        let written = match writer.write_all(writes).await {
            Err(error) => return Err(stopped(error)),
            Ok(written) => written,
        };
        let events: Vec<_> = written.iter().filter_map(Written::event).collect();
        for event in &events {
            context.events.publish(object, event).await;
        }
        machines.take_in(written);
        if let Some(configs) = published {
            return Ok(configs);
        }
    }
    Err(Stop::At(unfinished()))
}

/// Converts the error of a failed write. A name that is taken is something to wait for or to report.
fn stopped(error: Error) -> Stop<Blocked> {
    match occupied(&error) {
        Some(blocked) => Stop::At(blocked),
        None => Stop::Failed(error),
    }
}

/// What to wait for or to report if the name of a Secret is taken; `None` for any other failure.
pub fn occupied(error: &Error) -> Option<Blocked> {
    match error {
        Error::LeftOver { secret, kind } => {
            let text = format!(
                "the garbage collector to delete Secret {secret}, which an earlier {kind} of this name owned"
            );
            Some(Blocked::Awaiting(Reason::AwaitingDeletion, text))
        }
        Error::Occupied { .. } => Some(Blocked::Stalled(vec![Problem {
            path: "metadata.name".to_owned(),
            reason: ProblemReason::InvalidSpec,
            message: error.to_string(),
        }])),
        _ => None,
    }
}

/// There are more batches than one reconcile makes. The next one continues.
pub fn unfinished() -> Blocked {
    Blocked::Awaiting(Reason::IssuingCertificates, "the next reconcile".to_owned())
}

/// Clears the Secrets of a released machine, and notes the time on its machine config.
pub async fn release_machine<K>(
    object: &K,
    machine: &NodeName,
    note: String,
    context: &Context,
) -> Result<(), Error>
where
    K: Resource<DynamicType = ()> + ResourceExt,
{
    let reference = owner_reference(object)?;
    let secrets = OwnedSecrets {
        api: context.api(object),
        owner: &reference,
    };
    let owned = async |name: String| -> Result<Option<Secret>, Error> {
        let found = get_opt(&secrets.api, &name).await;
        let found = found.map_err(Error::api("reading a Secret"))?;
        Ok(found.filter(|secret| owner::is_controlled_by(&secret.metadata, object)))
    };
    let name = object.name_any();
    let config = owned(secret_names::machine_config(&name, machine)).await?;
    // Whoever asks may not have seen our last write yet.
    if config.as_ref().is_some_and(release::is_cleared) {
        return Ok(());
    }
    // The machine config goes last, because it says that the machine is released.
    if let Some(mut found) = owned(secret_names::machine_certificates(&name, machine)).await? {
        found.data = None;
        secrets.replace(&found).await?;
    }
    if let Some(found) = config {
        let released = release::released(found, context.clock.now());
        secrets.replace(&released).await?;
    }
    let event = EventReason::MachineReleased.event(note);
    context.events.publish(object, &event).await;
    Ok(())
}

/// Requests the release of a machine, or a window for it, as a person would. Keeps an existing request. The name of its
/// Secret begins with that of the `cluster`.
pub async fn ask<K>(object: &K, cluster: &str, act: &Act, context: &Context) -> Result<(), Error>
where
    K: Resource<DynamicType = ()> + ResourceExt,
{
    let Ok(machine) = act.machine().parse::<NodeName>() else {
        return Ok(());
    };
    let reference = owner_reference(object)?;
    let secrets = OwnedSecrets {
        api: context.api(object),
        owner: &reference,
    };
    let name = secret_names::machine_config(cluster, &machine);
    let answer = get_opt(&secrets.api, &name).await;
    let found = answer.map_err(Error::api("reading a machine config"))?;
    let own = found.filter(|config| owner::is_controlled_by(&config.metadata, object));
    let Some(asking) = own.and_then(|config| act.asking(config)) else {
        return Ok(());
    };
    secrets.replace(&asking).await?;
    tracing::info!(
        kind = &*K::kind(&()),
        namespace = object.namespace(),
        name = object.name_any(),
        machine = machine.as_str(),
        request = ?act,
        "marked a machine for a rollout"
    );
    Ok(())
}
