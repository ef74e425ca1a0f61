//! The Secrets of the cluster's own machines: its CA, certificates and machine configs. For a stacked
//! cluster, the ControlPlane does all this.

use std::collections::BTreeMap;
use std::sync::Arc;

use jiff::Timestamp;
use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use kube::{Api, ResourceExt};
use seedbed_clients::kube_ext::read::get_opt;
use seedbed_clients::own_image::HasAgent as _;
use seedbed_core::conditions::Reason;
use seedbed_core::crd::{self, AdoptedSecret};
use seedbed_core::domain::{EtcdCluster, Machine, NodeName, Problem, ProblemReason};
use seedbed_core::machine::MachineSpec;
use seedbed_core::objects::adopted::adopted;
use seedbed_core::objects::release::{Released, has_member};
use seedbed_core::objects::{ledger, names};
use seedbed_core::pki::inventory::of_etcd_cluster;
use seedbed_core::pki::secret_names::PkiSecret;
use seedbed_core::pki::state::PkiState;
use seedbed_core::pki::{Ca, secret_names, valid_until};
use seedbed_core::resolve::etcd_cluster::{references, resolve};
use seedbed_core::resolve::fields::{ReferencedData, user_files};

use super::memory::{Context, InOrder};
use super::plan::machines::{Facts, maker, pki_state, plan, spec};
use super::plan::rollout::{Live, Published};
use super::published_spec::{previous, update, uptake};
use crate::error::{Error, Stop};
use crate::machine_secrets::plan::{Blocked, MachineConfigs, Plan};
use crate::machine_secrets::writer::{Settings, Written};
use crate::machine_secrets::{MachineSecrets, publish, release_machine};
use crate::machines::agents::AgentTrust;
use crate::owned_secrets::{self, is_nobody_elses, owner_reference, without_false_leftovers};
use crate::published_spec::{Previous, PublishedSpec, Refused, is_about_the_spec, store};
use crate::references::contents;
use crate::unchanged::{self, Fingerprint, Unchanged};

/// The state of the machines and their Secrets.
#[derive(Debug)]
pub struct Machines {
    /// Why some machine configs are missing or out of date.
    pub blocked: Option<Blocked>,
    /// When each certificate expires.
    pub expiries: BTreeMap<String, Timestamp>,
    /// The user's own CA, if there is one; `None` if this was not checked.
    pub adopted: Option<Vec<AdoptedSecret>>,
    /// The machines themselves; `None` if they were not asked.
    pub live: Option<Live>,
    /// Set if all this is about the last published spec, because the object has a wrong one.
    pub refused: Option<Refused>,
}

/// The result of publishing the Secrets of the machines.
pub struct Outcome {
    pub machines: Machines,
    /// What is published, if nothing is left to write.
    pub found: Option<Arc<Unchanged<InOrder>>>,
}

impl Machines {
    /// Whether the members must be left alone, because the spec is wrong and none was published before, or an earlier
    /// cluster has left Secrets. A missing input only holds back new machine configs. So does a release that members cannot
    /// get: they have to be asked which one they run by now.
    pub fn holds_membership(&self) -> bool {
        let is_of_configs = |problem: &Problem| {
            matches!(
                problem.reason,
                ProblemReason::MissingInput | ProblemReason::UnreachableRelease
            )
        };
        match &self.blocked {
            Some(Blocked::Stalled(problems)) => !problems.iter().all(is_of_configs),
            Some(Blocked::Awaiting(reason, _)) => *reason == Reason::AwaitingDeletion,
            None => false,
        }
    }

    /// Whether the certificates are stored, and only the founding is missing.
    pub fn awaits_founding(&self) -> bool {
        let blocked = self.blocked.as_ref();
        matches!(
            blocked,
            Some(Blocked::Awaiting(Reason::AwaitingFounding, _))
        )
    }

    /// The spec has problems that only a person can solve. Nobody renews the stored certificates meanwhile.
    pub fn stalled(
        object: &crd::EtcdCluster,
        problems: Vec<Problem>,
        secrets: &BTreeMap<String, Secret>,
    ) -> Self {
        // A machine that has lost its member keeps its Secrets, and nobody uses or renews its certificates.
        let is_used = |secret: &Secret| {
            let machine = secret.labels().get(names::LABEL_MACHINE);
            let machine = machine.and_then(|machine| machine.parse::<NodeName>().ok());
            machine.is_none_or(|machine| has_member(object, &machine))
        };
        let used = secrets.iter().filter(|(_, secret)| is_used(secret));
        let expiries = used.flat_map(|(name, secret)| {
            let data = secret.data.iter().flatten();
            let certificates = data.filter(|(key, _)| key.ends_with(".crt"));
            certificates.filter_map(move |(key, content)| {
                Some((format!("{name}/{key}"), valid_until(&content.0)?))
            })
        });
        Self {
            expiries: expiries.collect(),
            blocked: Some(Blocked::Stalled(problems)),
            adopted: None,
            live: None,
            refused: None,
        }
    }

    /// What is wrong with the spec of `object`. `None`: nothing, or the spec is not to blame.
    pub fn refusal(&self, object: &crd::EtcdCluster) -> Option<Refused> {
        let Some(Blocked::Stalled(problems)) = &self.blocked else {
            return None;
        };
        // The CA is looked for only if the spec resolves.
        (self.adopted.is_none() || is_about_the_spec(problems)).then(|| Refused {
            generation: object.metadata.generation,
            problems: problems.clone(),
        })
    }
}

/// Publishes the Secrets of the machines, for an `object` that was read a moment ago. If its spec is wrong, `object` gets the
/// last published one.
pub async fn reconcile_machines(
    object: &mut Arc<crd::EtcdCluster>,
    context: &Context<'_>,
) -> Result<Outcome, Error> {
    let published = publish_current_or_last(object, context).await;
    // Frees Secrets and contents before machines are waited for.
    context.release_reservation();
    published
}

async fn publish_current_or_last(
    object: &mut Arc<crd::EtcdCluster>,
    context: &Context<'_>,
) -> Result<Outcome, Error> {
    let contents = contents(&**object, references(&object.spec), context).await?;
    if let Some(known) = unchanged(object, &contents, context).await? {
        let machines = Machines {
            blocked: None,
            expiries: known.found.published.expiries.clone(),
            adopted: None,
            live: None,
            refused: None,
        };
        let found = Some(known);
        return Ok(Outcome { machines, found });
    }
    let mut secrets = secrets(object, context).await?;
    crate::kept::recover(&**object, &mut secrets, &context.memory.kept, context).await?;
    let current = Box::pin(publish_spec(object, &contents, &mut secrets, context)).await?;
    if let Some(refused) = current.machines.refusal(object)
        && let Some(last) = PublishedSpec::of(&**object, &secrets).last()
    {
        let (restored, contents) = last.restore(&**object);
        let mut last = Box::pin(publish_spec(&restored, &contents, &mut secrets, context)).await?;
        if last.found.is_some() {
            last.machines.refused = Some(refused);
            *object = Arc::new(restored);
            return Ok(last);
        }
    }
    Ok(current)
}

/// Publishes the spec of `object`. Unless that fails, `secrets` are the stored ones afterwards.
async fn publish_spec(
    object: &crd::EtcdCluster,
    contents: &ReferencedData,
    secrets: &mut BTreeMap<String, Secret>,
    context: &Context<'_>,
) -> Result<Outcome, Error> {
    let blocked = |machines| Outcome {
        machines,
        found: None,
    };
    let resolved = context
        .load
        .compute(object, || resolve(&object.with_own_image(), contents));
    let cluster = match resolved.await {
        Ok(cluster) => cluster,
        Err(problems) => return Ok(blocked(Machines::stalled(object, problems, secrets))),
    };
    let mut stored = EtcdSecrets::new(object, &cluster, std::mem::take(secrets))?;
    let published = match publish(&mut stored, object, context).await {
        Ok(configs) => stored.published(configs),
        Err(Stop::At(why)) => {
            let machines = stored.summary(Some(why));
            *secrets = stored.secrets;
            return Ok(blocked(machines));
        }
        Err(Stop::Failed(error)) => return Err(error),
    };
    let spec = update(object, contents, &stored.secrets);
    store(object, spec, &mut stored.secrets, context).await?;
    let due = stored.released();
    for machine in &due {
        let note = format!("machine {machine} has no etcd member any more");
        release_machine(object, machine, note, context).await?;
    }
    let machines = stored.summary(None);
    let found = stored.in_order(published, context).await?;
    *secrets = stored.secrets;
    let versions = Fingerprint::of(object, Some(object), secrets, contents);
    let found = Arc::new(Unchanged::new(found, versions));
    // While machines are being released, there is something to do each time.
    if due.is_empty() {
        let known = &context.memory.machines;
        known.put(Arc::clone(&found), context.clock.monotonic());
    }
    let found = Some(found);
    Ok(Outcome { machines, found })
}

/// The last result, if its inputs have not changed.
async fn unchanged(
    object: &crd::EtcdCluster,
    contents: &ReferencedData,
    context: &Context<'_>,
) -> Result<Option<Arc<Unchanged<InOrder>>>, Error> {
    let (kept, now) = (&context.memory.machines, context.clock.monotonic());
    let Some(known) = kept.unless_due(now, unchanged::PERIOD, object) else {
        return Ok(None);
    };
    let found = &known.found;
    let trust = found.trust.as_ref();
    let is_valid = trust.is_none_or(|own| context.is_valid(&own.identity.certificate_pem));
    if !is_valid || kept.get(now, found.period).is_none() || found.uptake != uptake(object) {
        return Ok(None);
    }
    let seen = &context.secret_indexes.etcd_clusters;
    let holds = known.holds(object, Some(object), contents, seen, context);
    Ok(holds.await?.then_some(known))
}

/// The desired state of one machine with the stored contents, keys included; `None` while certificates are missing.
pub async fn desired(
    object: &crd::EtcdCluster,
    cluster: &EtcdCluster,
    machine: &Machine,
    context: &Context<'_>,
) -> Result<Option<MachineSpec>, Error> {
    let secrets = secrets(object, context).await?;
    let contents = contents(object, references(&object.spec), context).await?;
    let render = || {
        let cluster = &EtcdCluster {
            files: user_files(object.spec.machine_config.as_ref(), &contents),
            ..cluster.clone()
        };
        let founding = ledger::founding(object)?;
        spec(cluster, &pki_state(cluster, &secrets), &founding, machine)
    };
    let desired = context.load.compute(object, render).await;
    // The Secrets are dropped before the machine is waited for.
    context.release_reservation();
    Ok(desired)
}

/// The cluster's Secrets by name, and the user's own CA.
async fn secrets(
    object: &crd::EtcdCluster,
    context: &Context<'_>,
) -> Result<BTreeMap<String, Secret>, Error> {
    let api: Api<Secret> = context.api(object);
    let name = object.name_any();
    let mut secrets = owned_secrets::all(object, names::LABEL_ETCD_CLUSTER, context).await?;
    let named = |secret: Secret| (secret.name_any(), secret);
    let ca = secret_names::ca(&name, Ca::Etcd);
    if !secrets.contains_key(&ca) {
        let answer = get_opt(&api, &ca).await;
        let found = answer.map_err(Error::api("reading the etcd CA"))?;
        let usable = found.filter(|ca| is_nobody_elses(&ca.metadata, object));
        secrets.extend(usable.map(named));
    }
    Ok(without_false_leftovers(secrets, object))
}

/// An EtcdCluster on its own machines, with its stored Secrets.
pub struct EtcdSecrets<'a> {
    object: &'a crd::EtcdCluster,
    cluster: &'a EtcdCluster,
    owner: OwnerReference,
    pub secrets: BTreeMap<String, Secret>,
    previous: Option<Previous<EtcdCluster>>,
    /// The certificates and keys in these Secrets. Kept, because reading them verifies every signature.
    pki: PkiState,
}

impl<'a> EtcdSecrets<'a> {
    pub fn new(
        object: &'a crd::EtcdCluster,
        cluster: &'a EtcdCluster,
        secrets: BTreeMap<String, Secret>,
    ) -> Result<Self, Error> {
        Ok(Self {
            object,
            cluster,
            owner: owner_reference(object)?,
            pki: pki_state(cluster, &secrets),
            previous: previous(object, &secrets),
            secrets,
        })
    }

    /// Machines that are due for release: they have to go, and have no member any more.
    pub fn released(&self) -> Vec<NodeName> {
        let machines = self.cluster.machines.iter().chain(&self.cluster.spares);
        let released = Released {
            name: &self.cluster.name,
            secrets: &self.secrets,
            inventory: machines.map(|machine| &machine.name).collect(),
        };
        released.due(|machine: &NodeName| has_member(self.object, machine))
    }

    /// What is published, with the cluster that it is for.
    pub fn published(&self, configs: MachineConfigs) -> Published {
        let cluster = self.cluster;
        let joined = cluster.machines.iter().filter_map(|machine| {
            let config = secret_names::machine_config(&cluster.name, &machine.name);
            let annotations = self.secrets.get(&config)?.annotations();
            let joined = annotations.get(names::ANNOTATION_JOINED_REVISION)?;
            Some((machine.name.to_string(), joined.clone()))
        });
        Published {
            revisions: configs.revisions,
            joined: joined.collect(),
            expiries: self.pki.expiries(&of_etcd_cluster(cluster)),
            wanted: Arc::new(configs.wanted),
            cluster: EtcdCluster {
                files: Vec::new(),
                ..cluster.clone()
            },
        }
    }

    async fn in_order(
        &self,
        published: Published,
        context: &Context<'_>,
    ) -> Result<InOrder, Error> {
        let mut cas = self.pki.signers();
        let ca = cas.remove(&Ca::Etcd);
        let ca = ca.ok_or_else(|| Error::Bug("the etcd CA is not stored".to_owned()))?;
        let agents = cas.remove(&Ca::EtcdAgent);
        let trust = match agents.filter(|_| self.cluster.agent.is_some()) {
            Some(ca) => Some(AgentTrust::new(&ca, &context.memory.driver, context).await?),
            None => None,
        };
        Ok(InOrder {
            period: unchanged::PERIOD.min(self.cluster.leaf_validity / 10),
            published: Arc::new(published),
            uptake: uptake(self.object),
            etcd_ca_pem: ca.certificate_pem,
            trust,
        })
    }

    /// The summary for the status.
    pub fn summary(&self, blocked: Option<Blocked>) -> Machines {
        let ca = vec![PkiSecret::Ca(Ca::Etcd)];
        Machines {
            blocked,
            expiries: self.pki.expiries(&of_etcd_cluster(self.cluster)),
            adopted: Some(adopted(self.object, &self.secrets, ca)),
            live: None,
            refused: None,
        }
    }
}

impl MachineSecrets for EtcdSecrets<'_> {
    fn plan(&self, now: Timestamp) -> Plan {
        plan(&Facts {
            object: self.object,
            cluster: self.cluster,
            previous: self.previous.as_ref(),
            secrets: &self.secrets,
            pki: &self.pki,
            owner: &self.owner,
            now,
        })
    }

    fn settings(&self) -> Settings<'_> {
        Settings {
            maker: maker(self.cluster, &self.owner),
            keys: self.cluster.into(),
            control_plane: None,
        }
    }

    fn take_in(&mut self, written: Vec<Written>) {
        let has_issued = written.iter().any(|one| matches!(one, Written::Pki(..)));
        let secrets = written.into_iter().filter_map(Written::secret);
        let named = secrets.map(|secret| (secret.name_any(), secret));
        self.secrets.extend(named);
        if has_issued {
            self.pki = pki_state(self.cluster, &self.secrets);
        }
    }
}
