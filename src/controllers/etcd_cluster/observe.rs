//! Observes the object, its founding record and the members' own answers, and, where that matters, the
//! machines and what people say about them.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures::{TryStreamExt as _, future};
use k8s_openapi::api::core::v1::Secret;
use kube::core::PartialObjectMeta;
use kube::{Api, Resource, ResourceExt};
use seedbed_clients::kube_ext::owner::is_controlled_by_uid;
use seedbed_clients::kube_ext::read::{get, get_each, get_opt};
use seedbed_core::crd::{EtcdCluster, Ledger, Machine};
use seedbed_core::membership::{MemberViews, founders};
use seedbed_core::objects::etcd_cluster::{controller, owner};
use seedbed_core::objects::ledger as read;
use seedbed_core::pki::{Ca, secret_names};

use super::ledger_backup::backup;
use super::memory::Context;
use super::observed::{LedgerBackup, Observed, ledger_of};
use super::{faults, keyspaces, marks, probe};
use crate::error::{Error, Stop};
use crate::fair_limit::Permit;

/// The object, read live unless the `watched` one will do. Machine configs follow from the ledger, so it will not if this
/// controller publishes them.
pub async fn object(
    watched: Arc<EtcdCluster>,
    context: &Context<'_>,
) -> Result<Arc<EtcdCluster>, Error> {
    if context.known_backup().is_none() || owner(&watched).is_none() || !is_founded(&watched) {
        live(&watched, context).await
    } else {
        Ok(watched)
    }
}

/// Observes everything else that the plan is based on.
pub async fn observe(
    cluster: Arc<EtcdCluster>,
    permit: &mut Permit,
    context: &Context<'_>,
) -> Result<Observed, Error> {
    // Somebody may have put another founding into the status. That must halt the cluster, not overwrite the ConfigMap.
    let founding = read::founded(Some(&cluster)).and_then(|ledger| ledger.founding.as_ref());
    let known = context.known_backup();
    let backup = match known.filter(|record| Some(&record.founding.founding) == founding) {
        Some(record) => LedgerBackup::Agrees(record),
        None => backup(&cluster, context).await?,
    };
    let ledger = ledger_of(&cluster, &backup);
    if ledger.is_some() && !is_founded(&cluster) {
        // An earlier cluster may have been taken back in place of a new one.
        context.disconnect();
    }
    let mut observed = Observed {
        published: ledger.is_none() && published(&cluster, context).await?,
        answered: false,
        asked_at: context.clock.steady(),
        views: MemberViews::default(),
        machines: BTreeMap::new(),
        sees: BTreeMap::new(),
        faults: BTreeMap::new(),
        quotas: BTreeMap::new(),
        keyspaces: None,
        marks: BTreeMap::new(),
        snapshot_verified_at: context.memory.probes.snapshot_verified_at(),
        snapshot_fault: context.memory.probes.snapshot_fault(),
        called_at: context.memory.probes.called_at(),
        tried_at: context.memory.probes.tried_at(),
        unasked: None,
        cluster,
        backup,
    };
    match ledger {
        Some(ledger) => {
            observed.marks = marks::seen(&observed.cluster, context).await?;
            let failed = failed(&observed.cluster, &ledger);
            observed.ask(&ledger, failed, permit, context).await?;
            if owner(&observed.cluster).is_none() {
                let seen = keyspaces::seen(&observed, &ledger, permit, context).await?;
                observed.keyspaces = Some(seen);
            }
        }
        None => match answered_before(&observed.cluster, permit, context).await {
            Ok(answered) => observed.answered = answered,
            Err(Stop::At(why)) => observed.unasked = Some(why),
            Err(Stop::Failed(error)) => return Err(error),
        },
    }
    Ok(observed)
}

/// The cluster IDs of those members that have a leader. For other controllers, which have no memory of `cluster`.
pub async fn serving_clusters(
    cluster: &EtcdCluster,
    shared: &crate::context::Context,
) -> Result<Vec<seedbed_core::domain::ClusterId>, Error> {
    let memory = super::memory::Memory::default();
    let etcd = match Context::new(shared, &memory).connect(cluster).await {
        Ok(etcd) => etcd,
        Err(Stop::At(_)) => return Ok(Vec::new()),
        Err(Stop::Failed(error)) => return Err(error),
    };
    let members = read::founded(Some(cluster)).map(probe::members);
    let views = probe::views(&etcd, &members.unwrap_or_default()).await;
    let led = views.answers().filter(|(_, it)| it.leader.is_some());
    Ok(led.map(|(_, answer)| answer.cluster_id).collect())
}

impl Observed {
    /// Observes the same object again, right before and after a step. Leaves out machines without a member.
    pub async fn again(
        self,
        cluster: EtcdCluster,
        permit: &mut Permit,
        context: &Context<'_>,
    ) -> Result<Self, Error> {
        let mut again = Self {
            called_at: context.memory.probes.called_at(),
            tried_at: context.memory.probes.tried_at(),
            cluster: Arc::new(cluster),
            asked_at: context.clock.steady(),
            ..self
        };
        if let Some(ledger) = ledger_of(&again.cluster, &again.backup) {
            again.marks = marks::live(&again.cluster, context).await?;
            again.ask(&ledger, Vec::new(), permit, context).await?;
        }
        Ok(again)
    }

    /// Probes all members, and the machines `besides`. If a member is silent, also probes its machine, and asks the other
    /// members about their connections. Machines that were silent in the last round are probed together with the members,
    /// because each of them takes its whole timeout.
    async fn ask(
        &mut self,
        ledger: &Ledger,
        mut besides: Vec<Machine>,
        permit: &mut Permit,
        context: &Context<'_>,
    ) -> Result<(), Error> {
        let etcd = match context.connect(&self.cluster).await {
            Ok(etcd) => etcd,
            Err(Stop::Failed(error)) => return Err(error),
            Err(Stop::At(why)) => {
                self.unasked = Some(why);
                return Ok(());
            }
        };
        self.asked_at = context.clock.steady();
        let expected = probe::members(ledger);
        besides.extend(self.silent_before(ledger));
        let (alone, dialer) = (owner(&self.cluster).is_none(), &**context.dialer());
        let (views, mut machines, faults) = permit
            .while_waiting(async {
                futures::join!(
                    probe::views(&etcd, &expected),
                    probe::machines(&besides, alone, probe::SILENT_TIMEOUT, dialer),
                    Box::pin(faults::ask(&self.cluster, &*etcd, context))
                )
            })
            .await;
        let quotas = views.answers().filter_map(|(view, _)| {
            let quota = etcd.probed_quota(&probe::endpoint(&view.peer_url))?;
            Some((view.name.clone(), quota.try_into().unwrap_or(i64::MAX)))
        });
        self.quotas = quotas.collect();
        self.views = views;
        self.faults = faults;
        let silent = self.silent(&machines);
        let (sees, others) = permit
            .while_waiting(async {
                futures::join!(
                    probe::active_peers(&etcd, &self.views),
                    probe::machines(&silent, alone, probe::CONNECT_TIMEOUT, dialer)
                )
            })
            .await;
        machines.extend(others);
        self.sees = sees;
        self.machines = machines;
        Ok(())
    }

    /// Machines of members that are silent now and were not asked yet.
    fn silent(&self, asked: &BTreeMap<String, bool>) -> Vec<Machine> {
        let silent = |name: &String| {
            let mut members = self.views.members.iter();
            members.any(|view| view.machine == *name && view.answer.is_err())
        };
        let machines = self.cluster.spec.machines.iter();
        machines
            .filter(|machine| silent(&machine.name) && !asked.contains_key(&machine.name))
            .cloned()
            .collect()
    }

    /// Machines of members that were silent in the last round.
    fn silent_before(&self, ledger: &Ledger) -> Vec<Machine> {
        let status = self.cluster.status.as_ref();
        let rows = status.into_iter().flat_map(|status| &status.members);
        let silent: Vec<String> = rows
            .filter(|row| row.silent_since.is_some())
            .map(|row| row.name.clone())
            .collect();
        let members = read::members(ledger).filter(|member| silent.contains(&member.name));
        let names: Vec<String> = members.map(|member| member.slot.machine.clone()).collect();
        let machines = self.cluster.spec.machines.iter();
        machines
            .filter(|machine| names.contains(&machine.name))
            .cloned()
            .collect()
    }
}

/// Machines of the inventory that failed to join. A sign of life gives them one more attempt.
pub fn failed(cluster: &EtcdCluster, ledger: &Ledger) -> Vec<Machine> {
    let failed = |name: &str| {
        read::slot(ledger, name).is_none() && ledger.joins.iter().any(|j| j.machine == name)
    };
    let machines = cluster.spec.machines.iter();
    machines
        .filter(|machine| failed(&machine.name))
        .cloned()
        .collect()
}

fn is_founded(cluster: &EtcdCluster) -> bool {
    read::founded(Some(cluster)).is_some()
}

async fn live(watched: &EtcdCluster, context: &Context<'_>) -> Result<Arc<EtcdCluster>, Error> {
    let api: Api<EtcdCluster> = context.api(watched);
    get(&api, &watched.name_any())
        .await
        .map(Arc::new)
        .map_err(Error::api("reading the EtcdCluster"))
}

/// Whether a machine may have booted for this cluster. Reads the machine configs of listed machines
/// by name; the watch knows of others.
async fn published(cluster: &EtcdCluster, context: &Context<'_>) -> Result<bool, Error> {
    let known = marks::seen(cluster, context).await?;
    if !known.is_empty() {
        return Ok(true);
    }
    let api: Api<PartialObjectMeta<Secret>> = context.api(cluster);
    let machines = cluster.spec.machines.iter();
    let names = machines
        .filter_map(|machine| machine.name.parse().ok())
        .map(|machine| secret_names::machine_config(&cluster.name_any(), &machine));
    let ours_by = controller(cluster);
    let ours = |secret: PartialObjectMeta<Secret>| is_controlled_by_uid(secret.meta(), &ours_by);
    let found = get_each(api, names.collect()).try_any(|secret| future::ready(ours(secret)));
    let found = found.await;
    found.map_err(Error::api("looking for published machine configs"))
}

/// Whether a member answers before the founding. Only asks under a CA that the user has provided: with a CA that was created
/// for this cluster, no machine has a certificate yet.
///
/// # Errors
/// Why the machines cannot be asked, for people.
async fn answered_before(
    cluster: &EtcdCluster,
    permit: &mut Permit,
    context: &Context<'_>,
) -> Result<bool, Stop<String>> {
    let api: Api<Secret> = context.api(cluster);
    let name = secret_names::ca(&cluster.name_any(), Ca::Etcd);
    let ca = get_opt(&api, &name)
        .await
        .map_err(Error::api("reading the etcd CA"))?;
    let ours_by = controller(cluster);
    let ours = |ca: &Secret| is_controlled_by_uid(&ca.metadata, &ours_by);
    if ca.as_ref().is_none_or(ours) {
        return Ok(false);
    }
    let etcd = context.connect(cluster).await?;
    let founding = founders(cluster);
    let would_be = probe::members(&Ledger {
        slots: read::slots(&founding),
        founding: Some(founding),
        ..Ledger::default()
    });
    let views = permit.while_waiting(probe::views(&etcd, &would_be)).await;
    Ok(views.answers().next().is_some())
}
