//! Gives a new object the keys and the ledger of an earlier one, if a machine serves a certificate of that cluster.
//!
//! Machines that are off look like new ones that wait for their user data. So without such an answer, the object begins a new
//! cluster, but goes on asking until that one runs. If the earlier one answers first, its keys replace the unused ones.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::api::{DeleteParams, Patch, PatchParams, PostParams};
use kube::core::PartialObjectMeta;
use kube::{Api, ResourceExt};
use seedbed_clients::kube_ext::events::EventSpec;
use seedbed_clients::kube_ext::owner::{controller_of, is_controlled_by, is_of_predecessor};
use seedbed_clients::kube_ext::read::get_opt;
use seedbed_core::conditions::{Conditions, EventReason, READY, RECONCILING, Reason, STALLED};
use seedbed_core::crd::{EtcdCluster, EtcdClusterStatus, KeptStatus, Machine};
use seedbed_core::domain::{HostPort, Problem, ProblemReason, rfc3339};
use seedbed_core::membership::LedgerRecord;
use seedbed_core::objects::kept::{self, Kept, Keyed, Summary};
use seedbed_core::objects::{ledger, names};
use seedbed_core::pki::is_issued_by;

use super::{Memory, Stored};
use crate::FIELD_MANAGER;
use crate::context::{Context, ObjectContext};
use crate::error::{Error, Stop};
use crate::fair_limit::Permit;
use crate::machine_secrets::plan::Blocked;
use crate::machines::served::{ETCD_PORTS, served_by};
use crate::owned_secrets::{self, OwnedSecrets, metadata, owner_reference};
use crate::verdict;
use crate::write_status::{Fence, write_status};

/// Copies are listed again after this time, because people delete them.
const PERIOD: Duration = Duration::from_secs(10);
/// Requeue time while the watch or the garbage collector is behind.
const SOON: Duration = Duration::from_millis(500);
/// Most copies of one name that are read, the newest first.
const MOST_COPIES: usize = 32;
/// Most Secrets that a message names.
const NAMED: usize = 3;

/// The copies that have the name of an object, except the one that it has begun.
#[derive(Default)]
pub(super) struct Earlier {
    /// Those of clusters that have run come first, then the newest.
    copies: Vec<Candidate>,
    /// Names of Secrets that only look like copies.
    foreign: Vec<String>,
}

struct Candidate {
    name: String,
    /// Whether the object has decided for this one.
    is_held: bool,
    summary: Summary,
}

impl Earlier {
    /// What people should know while `object` begins a new cluster.
    pub(super) fn notes(&self, object: &impl Keyed) -> Vec<String> {
        let is_open = |copy: &&Candidate| {
            let had = |machine| copy.summary.had(machine);
            copy.summary.has_run && !copy.is_held && object.machines().iter().any(had)
        };
        let open = self.copies.iter().find(is_open).map(|copy| {
            format!(
                "this is a new cluster, because no machine answers with the earlier one in Secret {}; to take that one \
                 back, switch its machines on, and boot none from the new Secrets",
                copy.name
            )
        });
        let foreign = (!self.foreign.is_empty()).then(|| {
            format!(
                "Secret {} has the label of a copy, but is damaged or not made by Seedbed in this seed, and is not used",
                self.foreign.join(", ")
            )
        });
        open.into_iter().chain(foreign).collect()
    }
}

/// Takes back the cluster that the machines of `object` run, if there is a copy of it. Returns a requeue time if the reconcile
/// has to end here. Makes no request once machines have answered, or if there are no copies.
pub(crate) async fn take_back<K: Stored>(
    object: &K,
    permit: &mut Permit,
    memory: &Memory,
    context: &Context,
) -> Result<Option<Duration>, Error> {
    let is_back = object.kept().is_some_and(|kept| kept.taken_back.is_some());
    if is_back || object.has_run() {
        memory.earlier.forget();
        return Ok(None);
    }
    let earlier = earlier(object, memory, context).await?;
    let Some(copy) = Box::pin(chosen(object, &earlier, permit, context)).await? else {
        return Ok(None);
    };
    // An older status would not know that the cluster is back, and must not be written again.
    let live = context.still_wanted(object).await?;
    if live.is_none_or(|live| live.resource_version != object.resource_version()) {
        return Ok(Some(SOON));
    }
    // The cluster is back, but somebody has emptied the status since.
    if Some(&copy.summary.uid) == object.meta().uid.as_ref() {
        return Ok(None);
    }
    memory.earlier.forget();
    let blocked = match Box::pin(restore(object, &copy.name, context)).await {
        Ok(pause) => return Ok(pause),
        Err(Stop::At(blocked)) => blocked,
        Err(Stop::Failed(error)) => return Err(error),
    };
    let status = object.stored_status().cloned().unwrap_or_default();
    report(object, status, &blocked, None, context).await?;
    Ok(Some(match blocked {
        Blocked::Awaiting(..) => SOON,
        Blocked::Stalled(_) => PERIOD,
    }))
}

async fn earlier<K: Stored>(
    object: &K,
    memory: &Memory,
    context: &Context,
) -> Result<Arc<Earlier>, Error> {
    let now = context.clock.monotonic();
    // Earlier objects write nothing any more, so no copy comes later.
    let is_empty = |known: &Arc<Earlier>| known.copies.is_empty() && known.foreign.is_empty();
    let none = memory.earlier.get(now, Duration::MAX).filter(is_empty);
    if let Some(known) = none.or_else(|| memory.earlier.get(now, PERIOD)) {
        return Ok(known);
    }
    let earlier = Arc::new(Box::pin(list(object, context)).await?);
    memory.earlier.put(Arc::clone(&earlier), now);
    Ok(earlier)
}

async fn list<K: Stored>(object: &K, context: &Context) -> Result<Earlier, Error> {
    let own = kept::name(object);
    let entry = |found: PartialObjectMeta<Secret>| {
        let (name, created) = (found.name_any(), found.creation_timestamp());
        (name != own).then(|| (Reverse(created), name, kept::is_sealed(&found)))
    };
    let selector = kept::selector::<K>(&object.name_any());
    let mut listed = metadata(object, &selector, entry, context).await?;
    listed.sort();
    let (api, mut earlier) = (context.api::<Secret>(object), Earlier::default());
    for (_, name, is_sealed) in listed {
        if !is_sealed {
            earlier.foreign.push(name);
        } else if earlier.copies.len() < MOST_COPIES {
            let _large = context.load.read(object).await;
            match read(&api, &name).await? {
                Some((copy, kept)) => earlier.copies.push(Candidate {
                    name,
                    is_held: kept::is_held_by(&copy, object),
                    summary: kept.summary,
                }),
                None => earlier.foreign.push(name),
            }
        }
    }
    earlier.copies.sort_by_key(|copy| !copy.summary.has_run);
    earlier.foreign.truncate(NAMED);
    Ok(earlier)
}

/// Reads a copy; `None` if it is gone, foreign or damaged.
async fn read(api: &Api<Secret>, name: &str) -> Result<Option<(Secret, Kept)>, Error> {
    let found = get_opt(api, name).await;
    let found = found.map_err(Error::api("reading the copy of the keys"))?;
    let sealed = found.filter(kept::is_sealed);
    Ok(sealed.and_then(|copy| Kept::read(&copy).map(|kept| (copy, kept))))
}

/// The copy to take back: the one that `object` has decided for, or else the first that a machine answers with.
async fn chosen<'a, K: Stored>(
    object: &K,
    earlier: &'a Earlier,
    permit: &mut Permit,
    context: &Context,
) -> Result<Option<&'a Candidate>, Error> {
    let copies = &earlier.copies;
    if let Some(held) = copies.iter().find(|copy| copy.is_held) {
        return Ok(Some(held));
    }
    let mut questions = Vec::new();
    for machine in object.machines() {
        if copies.iter().any(|copy| copy.summary.had(machine)) {
            let bind_port = machine.bind_port.and_then(|port| u16::try_from(port).ok());
            let ports = [bind_port.unwrap_or(6443), ETCD_PORTS[0].1];
            questions.extend(ports.map(|port| ask(machine, port, context)));
        }
    }
    if questions.is_empty() {
        return Ok(None);
    }
    let answers = permit.while_waiting(join_all(questions)).await;
    let served: Vec<(&Machine, Vec<u8>)> = answers.into_iter().flatten().collect();
    let runs = |copy: &&Candidate| {
        let mut served = served.iter();
        served.any(|(machine, certificate)| copy.summary.runs_on(machine, certificate))
    };
    match copies.iter().find(runs) {
        Some(copy) if !runs_its_own(object, &served, context).await? => Ok(Some(copy)),
        _ => Ok(None),
    }
}

async fn ask<'a>(
    machine: &'a Machine,
    port: u16,
    context: &Context,
) -> Option<(&'a Machine, Vec<u8>)> {
    let host = machine.address.clone();
    let served = served_by(&HostPort { host, port }, context).await?;
    Some((machine, served))
}

/// Whether a machine serves under the CAs that `object` has published: it has booted the new cluster, or a person has restored
/// the earlier one by hand.
async fn runs_its_own<K: Stored>(
    object: &K,
    served: &[(&Machine, Vec<u8>)],
    context: &Context,
) -> Result<bool, Error> {
    let configs = names::machine_configs_under(K::LABEL, &object.name_any());
    let own =
        |found: PartialObjectMeta<Secret>| is_controlled_by(&found.metadata, object).then_some(());
    if metadata(object, &configs, own, context).await?.is_empty() {
        return Ok(false);
    }
    let api: Api<Secret> = context.api(object);
    for name in kept::authority_names(object) {
        let found = get_opt(&api, &name).await;
        let found = found.map_err(Error::api("reading a CA"))?;
        if let Some(ca) = found.as_ref().and_then(kept::certificate)
            && (served.iter()).any(|(_, served)| is_issued_by(served, ca.as_bytes()))
        {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Gives `object` the Secrets, the ledger and the versions in a copy, in place of those that it has. Returns as [`take_back`].
///
/// The copy records the decision first, and the status its end. Until then, each reconcile does all of it again.
async fn restore<K: Stored>(
    object: &K,
    name: &str,
    context: &Context,
) -> Result<Option<Duration>, Stop<Blocked>> {
    let api: Api<Secret> = context.api(object);
    let Some((copy, kept)) = read(&api, name).await? else {
        return Ok(Some(SOON));
    };
    let refused = kept.summary.refused(object, name);
    if !refused.is_empty() {
        return Err(Stop::At(Blocked::Stalled(refused)));
    }
    let places = Places {
        object,
        copy: name,
        context,
    };
    let stacked = places.stacked_etcd(&kept).await?;
    if (stacked.as_ref()).is_some_and(|etcd| !is_controlled_by(&etcd.metadata, object)) {
        // The plan stops at it, and says whose it is.
        return Ok(None);
    }
    let secrets = places.secrets(&kept).await?;
    if kept.ledger.is_some() {
        places.check_ledger().await?;
    }

    if !kept::is_held_by(&copy, object) {
        let held = kept::sealed(copy, object);
        let written = api.replace(name, &PostParams::default(), &held).await;
        written.map_err(Error::api("writing the copy of the keys"))?;
    }
    places.write_secrets(&kept, secrets).await?;
    if let Some(ledger) = &kept.ledger {
        Box::pin(places.write_ledger(ledger, stacked)).await?;
    }
    let mut status = K::status_with(kept.summary.versions.clone());
    *K::fields(&mut status).2 = Some(KeptStatus {
        secret_name: Some(name.to_owned()),
        taken_back: Some(rfc3339(context.clock.now())),
        message: None,
    });
    let awaited = "the operator to reach the machines".to_owned();
    let event = EventReason::TakenBack.event(format!(
        "took over the running cluster with the keys in Secret {name}"
    ));
    let blocked = Blocked::Awaiting(Reason::TakingBack, awaited);
    report(object, status, &blocked, Some(event), context).await?;
    Ok(Some(SOON))
}

/// The objects in the seed that the contents of a copy go into.
struct Places<'a, K> {
    object: &'a K,
    /// Name of the copy.
    copy: &'a str,
    context: &'a Context,
}

impl<K: Stored> Places<'_, K> {
    /// The EtcdCluster with the name of a ControlPlane that had one.
    async fn stacked_etcd(&self, kept: &Kept) -> Result<Option<EtcdCluster>, Stop<Blocked>> {
        if kept.ledger.is_none() || K::LABEL != names::LABEL_CONTROL_PLANE {
            return Ok(None);
        }
        let api: Api<EtcdCluster> = self.context.api(self.object);
        let found = get_opt(&api, &self.object.name_any()).await;
        let found = found.map_err(Error::api("reading the EtcdCluster"))?;
        if let Some(left) = &found
            && is_of_predecessor(&left.metadata, self.object)
        {
            self.check("EtcdCluster", &left.metadata)?;
        }
        Ok(found)
    }

    /// The Secrets to write, each with the one that it replaces.
    async fn secrets(&self, kept: &Kept) -> Result<Vec<(Secret, Option<Secret>)>, Stop<Blocked>> {
        let api: Api<Secret> = self.context.api(self.object);
        let mut writes = Vec::new();
        for secret in &kept.secrets {
            let found = get_opt(&api, &secret.name_any()).await;
            let found = found.map_err(Error::api("reading a Secret"))?;
            if let Some(found) = &found {
                // Somebody has restored it without an owner, and it is used like a CA of the user.
                let is_brought = kept::is_irreplaceable(secret)
                    && controller_of(&found.metadata).is_none()
                    && found.data == secret.data;
                if is_brought {
                    continue;
                }
                self.check("Secret", &found.metadata)?;
            }
            writes.push((secret.clone(), found));
        }
        Ok(writes)
    }

    async fn check_ledger(&self) -> Result<(), Stop<Blocked>> {
        let api: Api<PartialObjectMeta<ConfigMap>> = self.context.api(self.object);
        let found = get_opt(&api, &names::etcd_ledger(&self.object.name_any())).await;
        let found = found.map_err(Error::api("reading the ledger ConfigMap"))?;
        found.map_or(Ok(()), |found| self.check("ConfigMap", &found.metadata))
    }

    /// Stops at an object that has a name which is needed, unless it may be overwritten.
    fn check(&self, its_kind: &str, found: &ObjectMeta) -> Result<(), Stop<Blocked>> {
        if is_controlled_by(found, self.object) {
            return Ok(());
        }
        let (kind, copy) = (K::kind(&()), self.copy);
        let what = format!("{its_kind} {}", found.name.as_deref().unwrap_or_default());
        Err(Stop::At(if is_of_predecessor(found, self.object) {
            let text = format!(
                "the garbage collector to delete {what}, which an earlier {kind} of this name owned; then the cluster is \
                 taken back from Secret {copy}"
            );
            Blocked::Awaiting(Reason::AwaitingDeletion, text)
        } else {
            let message = format!(
                "does not belong to this {kind}, and keeps it from taking the running cluster back from Secret {copy}; \
                 {}",
                seedbed_core::objects::reclaim::ADVICE
            );
            Blocked::Stalled(vec![Problem {
                path: what,
                reason: ProblemReason::InvalidSpec,
                message,
            }])
        }))
    }

    async fn write_secrets(
        &self,
        kept: &Kept,
        writes: Vec<(Secret, Option<Secret>)>,
    ) -> Result<(), Error> {
        let (object, owner) = (self.object, owner_reference(self.object)?);
        let secrets = OwnedSecrets {
            api: self.context.api(object),
            owner: &owner,
        };
        // What the new cluster has made for other machines is signed by other CAs.
        let reading = ObjectContext::new(self.context, &());
        for (name, found) in owned_secrets::all(object, K::LABEL, &reading).await? {
            let is_kept = kept.secrets.iter().any(|kept| kept.name_any() == name);
            if !is_kept && is_controlled_by(&found.metadata, object) {
                let deleted = secrets.api.delete(&name, &DeleteParams::default()).await;
                deleted.map_err(Error::api("deleting a Secret"))?;
            }
        }
        for (mut secret, stored) in writes {
            secret.metadata.owner_references = Some(vec![owner.clone()]);
            secrets.create_or_replace(secret, stored).await?;
        }
        Ok(())
    }

    /// Writes the ledger ConfigMap, from which an EtcdCluster without a status restores its own.
    async fn write_ledger(&self, text: &str, stacked: Option<EtcdCluster>) -> Result<(), Error> {
        let (object, context) = (self.object, self.context);
        let (owner, api) = (object.name_any(), context.api::<ConfigMap>(object));
        let name = names::etcd_ledger(&owner);
        let config_map = ConfigMap {
            metadata: ObjectMeta {
                name: Some(name.clone()),
                labels: Some(names::labels_under(K::LABEL, &owner, None, "etcd-ledger")),
                owner_references: Some(vec![owner_reference(object)?]),
                ..ObjectMeta::default()
            },
            data: Some(BTreeMap::from([(
                names::LEDGER_KEY.to_owned(),
                text.to_owned(),
            )])),
            ..ConfigMap::default()
        };
        let params = PatchParams::apply(FIELD_MANAGER).force();
        let written = api.patch(&name, &params, &Patch::Apply(&config_map)).await;
        written.map_err(Error::api("writing the ledger ConfigMap"))?;

        let kept = serde_json::from_str::<LedgerRecord>(text).ok();
        let recorded = ledger::founded(stacked.as_ref()).and_then(|it| it.founding.as_ref());
        let is_another = recorded != kept.as_ref().map(|kept| &kept.founding);
        if let Some(etcd) = stacked.as_ref().filter(|_| is_another) {
            let empty = (EtcdClusterStatus::default(), Vec::new());
            let stored = etcd.status.as_ref();
            write_status(etcd, stored, &empty, Fence::ResourceVersion, context).await?;
        }
        Ok(())
    }
}

/// Writes `status` with conditions that say only what is `blocked`: nothing else is known of this cluster.
async fn report<K: Stored>(
    object: &K,
    mut status: K::Status,
    blocked: &Blocked,
    event: Option<EventSpec>,
    context: &Context,
) -> Result<(), Error> {
    let mut conditions = Conditions::unknown(&[READY, RECONCILING, STALLED]);
    conditions.set(STALLED, false, Reason::NotStalled, "");
    match blocked {
        Blocked::Awaiting(reason, text) => conditions.set_awaiting(*reason, text),
        Blocked::Stalled(problems) => conditions.set_stalled(problems),
    }
    conditions.set_ready(&[]);
    let stored = object.stored_status();
    let before = stored.map_or(&[][..], AsRef::as_ref);
    let (generation, merged, _) = K::fields(&mut status);
    *generation = object.meta().generation;
    *merged = conditions.merged(before, *generation, context.clock.now());
    let mut said = (status, Vec::from_iter(event));
    verdict::add(object, None, &mut said, context);
    let written = write_status(object, stored, &said, Fence::ResourceVersion, context).await;
    written.map(drop)
}
