//! Reads the cluster of a restore, and asks its machines. Nothing here comes from a cache.

use std::collections::BTreeSet;

use futures::future::join_all;
use kube::api::ListParams;
use kube::{Api, ResourceExt};
use seedbed_clients::agent::orders::Agents;
use seedbed_clients::agent::{AgentClient, AgentError};
use seedbed_clients::kube_ext::guarded::OBJECTS_PER_PAGE;
use seedbed_clients::kube_ext::owner::is_controlled_by;
use seedbed_clients::kube_ext::read::{get, get_opt, list};
use seedbed_clients::workload::client::{CALL_DEADLINE, is_of_another_ca};
use seedbed_core::crd::rules::AGENT_PORT;
use seedbed_core::crd::{
    ControlPlane, EtcdCluster, EtcdRestore, RestorePhase, RestorePlan, RestoreRole, RestoredKind,
};
use seedbed_core::domain::{AgentServer, HostPort, peer_url};
use seedbed_core::machine::restore::RestoreReport;
use seedbed_core::objects::etcd_cluster::owner;
use seedbed_core::objects::hold::Hold;
use seedbed_core::objects::{ledger, names};
use seedbed_core::pki::Ca;
use seedbed_core::pki::state::FoundCa;

use super::later_member::with_later_member;
use super::plan::{Seen, founder, new_ids, token};
use super::recovery::may_delete_old_data;
use super::steps::Facts;
use crate::error::{Error, Stop};
use crate::etcd_cluster::memory::Context;
use crate::etcd_cluster::{marks, probe};
use crate::machines::agents::AgentTrust;
use crate::machines::served::KUBELET_PORT;

/// Most restores of a namespace that are compared with this one.
const MOST_RESTORES: usize = 1024;

pub struct Observed<'a> {
    pub restore: &'a EtcdRestore,
    pub cluster: EtcdCluster,
    /// The owner of a stacked cluster.
    pub control_plane: Option<ControlPlane>,
    pub machines: Vec<Seen>,
    pub context: &'a Context<'a>,
    trust: AgentTrust,
    agent_port: u16,
}

pub async fn object(watched: &EtcdRestore, context: &Context<'_>) -> Result<EtcdRestore, Error> {
    let found = get(&context.api(watched), &watched.name_any()).await;
    found.map_err(Error::api("reading the EtcdRestore"))
}

/// # Errors
/// Why the cluster cannot be restored, for people.
pub async fn observe<'a>(
    restore: &'a EtcdRestore,
    context: &'a Context<'a>,
) -> Result<Observed<'a>, Stop<String>> {
    let (cluster, control_plane) = cluster(restore, context).await?;
    let name = cluster.name_any();
    let of_owner = control_plane
        .as_ref()
        .and_then(|of| Hold::of(of, of.spec.paused));
    if let Some(hold) = of_owner.or_else(|| Hold::of(&cluster, cluster.spec.paused)) {
        return Err(Stop::At(format!("{name} is paused: {}", hold.message())));
    }
    let (agent, ca) = match &control_plane {
        Some(control_plane) => (&control_plane.spec.agent, Ca::Agent),
        None => (&cluster.spec.agent, Ca::EtcdAgent),
    };
    let agent = agent.as_ref().filter(|agent| agent.enabled == Some(true));
    let (Some(agent), FoundCa::Usable(ca)) = (agent, context.ca(restore, &name, ca).await?) else {
        return Err(Stop::At(format!(
            "agents do the work, and {name} has none; set spec.agent.enabled, and run seedbed deliver {name}"
        )));
    };
    let port = agent.port.and_then(|port| u16::try_from(port).ok());
    let mut observed = Observed {
        trust: AgentTrust::new(&ca, &context.memory.driver, context).await?,
        agent_port: port.unwrap_or(AGENT_PORT),
        machines: Vec::new(),
        restore,
        cluster,
        control_plane,
        context,
    };
    let asked = to_ask(restore, &observed.cluster).into_iter();
    observed.machines = join_all(asked.map(|(name, address)| observed.ask(name, address))).await;
    Ok(observed)
}

async fn cluster(
    restore: &EtcdRestore,
    context: &Context<'_>,
) -> Result<(EtcdCluster, Option<ControlPlane>), Stop<String>> {
    let (kind, name) = (
        restore.spec.cluster_ref.kind,
        &restore.spec.cluster_ref.name,
    );
    let cluster: Option<EtcdCluster> = get_opt(&context.api(restore), name)
        .await
        .map_err(Error::api("reading the EtcdCluster"))?;
    let control_plane: Option<ControlPlane> = get_opt(&context.api(restore), name)
        .await
        .map_err(Error::api("reading the ControlPlane"))?;
    let is_owner = |one: &ControlPlane| {
        cluster
            .as_ref()
            .is_some_and(|etcd| is_controlled_by(&etcd.metadata, one))
    };
    let control_plane = control_plane.filter(is_owner);
    let is_stacked = control_plane.is_some();
    let is_named = |etcd: &EtcdCluster| {
        is_stacked || (kind == RestoredKind::EtcdCluster && owner(etcd).is_none())
    };
    let Some(cluster) = cluster.filter(is_named) else {
        return Err(Stop::At(format!(
            "spec.clusterRef names {kind:?} {name:?}, but this namespace has none with etcd members; name a ControlPlane \
             with stacked etcd, or an EtcdCluster. If the seed was lost, run seedbed move first"
        )));
    };
    Ok((cluster, control_plane))
}

/// Names and addresses: of the plan once it is approved, and before that of the ledger and the inventory.
fn to_ask(restore: &EtcdRestore, cluster: &EtcdCluster) -> Vec<(String, String)> {
    let (phase, ledger) = (restore.phase(), ledger::founded(Some(cluster)));
    let plan = restore.status.as_ref().and_then(|said| said.plan.as_ref());
    if let Some(plan) = plan.filter(|_| phase.has_begun()) {
        let has_joined = |name: &str| {
            let slot = ledger.and_then(|ledger| ledger::slot(ledger, name));
            slot.is_some_and(|slot| slot.started)
        };
        let rows = plan.machines.iter().filter(|row| {
            phase.is_under_way()
                || (row.role == RestoreRole::Off && !has_joined(&row.name))
                || may_delete_old_data(restore, &row.name)
        });
        return rows
            .map(|row| (row.name.clone(), row.address.clone()))
            .collect();
    }
    let members = ledger
        .into_iter()
        .flat_map(ledger::members)
        .filter_map(|member| {
            let address = member
                .peer_url
                .strip_prefix("https://")?
                .rsplit_once(':')?
                .0;
            Some((
                member.slot.machine.clone(),
                address.trim_matches(['[', ']']).to_owned(),
            ))
        });
    let mut asked: Vec<(String, String)> = members.collect();
    for machine in &cluster.spec.machines {
        if asked.iter().all(|(name, _)| *name != machine.name) {
            asked.push((machine.name.clone(), machine.address.clone()));
        }
    }
    asked
}

impl Observed<'_> {
    async fn ask(&self, name: String, address: String) -> Seen {
        let listens = async |port| {
            let host = address.clone();
            self.context
                .dialer()
                .listens(&HostPort { host, port })
                .await
        };
        let (clients, peers, kubelet, agent) = futures::join!(
            listens(2379),
            listens(2380),
            listens(KUBELET_PORT),
            listens(self.agent_port)
        );
        let report = match agent {
            true => self.report(&address).await,
            false => Err(AgentError::NotSent(format!(
                "nothing listens at port {}",
                self.agent_port
            ))),
        };
        let mut members = ledger::founded(Some(&self.cluster))
            .into_iter()
            .flat_map(ledger::members);
        let member = members.find(|member| member.slot.machine == name);
        let has_answered = matches!(report, Ok(_) | Err(AgentError::Unreadable(_)));
        let is_reused = peers && !has_answered && self.runs_other_etcd(&address).await;
        let seen = Seen {
            has_started: member.as_ref().is_some_and(|member| member.slot.started),
            member: member.map(|member| member.name),
            runs_etcd: (clients || peers) && !is_reused,
            is_on: (kubelet || agent) && !is_reused,
            report: report.map_err(String::from),
            name,
            address,
        };
        with_later_member(seen, self.restore, &self.cluster)
    }

    async fn report(&self, address: &str) -> Result<RestoreReport, AgentError> {
        self.agent(address).await?.restore_report(&self.uid()).await
    }

    /// Whether the etcd at an address has a certificate of another CA, so that it is no old member. A lost machine may have been
    /// reinstalled as the seed that does this restore.
    async fn runs_other_etcd(&self, address: &str) -> bool {
        let name = self.cluster.name_any();
        let Ok(FoundCa::Usable(ca)) = self.context.ca(self.restore, &name, Ca::Etcd).await else {
            return false;
        };
        let (host, dialer) = (address.to_owned(), self.context.dialer());
        let at = HostPort { host, port: 2380 };
        let handshake = dialer.certificate_expiry(&at, Some(&ca.certificate_pem));
        let done = tokio::time::timeout(CALL_DEADLINE, handshake).await;
        matches!(done, Ok(Err(error)) if is_of_another_ca(&*error))
    }
}

impl Agents for Observed<'_> {
    fn uid(&self) -> String {
        self.restore.uid().unwrap_or_default()
    }

    fn reported(&self, machine: &str) -> Option<(&str, &RestoreReport)> {
        let seen = self.machines.iter().find(|seen| seen.name == machine)?;
        Some((&seen.address, seen.report.as_ref().ok()?))
    }

    async fn agent(&self, address: &str) -> Result<AgentClient, AgentError> {
        let (host, port) = (address.to_owned(), self.agent_port);
        let agent = AgentServer {
            address: HostPort { host, port },
            name: None,
        };
        let namespace = self.restore.namespace().unwrap_or_default();
        self.trust
            .client(&agent, true, &namespace, self.context)
            .await
    }
}

/// Checks what has to hold before there is a plan.
///
/// # Errors
/// What a person has to do first.
pub async fn check_turn(observed: &Observed<'_>) -> Result<(), Stop<String>> {
    let (restore, cluster) = (observed.restore, &observed.cluster);
    let (name, status) = (cluster.name_any(), cluster.status.as_ref());
    let obstacle = if status.is_none_or(|status| status.cluster_id.is_none()) {
        "has never run; if the seed was lost, delete it and run seedbed move --from-backup"
    } else if observed
        .control_plane
        .as_ref()
        .is_some_and(ControlPlane::is_self_hosted)
    {
        "runs this operator, which would stop with it; run seedbed restore -f with its manifest"
    } else {
        ""
    };
    if !obstacle.is_empty() {
        return Err(Stop::At(format!("{name} {obstacle}")));
    }
    let rank = |one: &EtcdRestore| {
        (
            one.phase().is_under_way(),
            one.creation_timestamp(),
            one.name_any(),
        )
    };
    let api: Api<EtcdRestore> = observed.context.api(restore);
    let mut params = ListParams::default().limit(OBJECTS_PER_PAGE);
    for _ in 0..MOST_RESTORES / OBJECTS_PER_PAGE as usize {
        let page = list(&api, &params)
            .await
            .map_err(Error::api("listing the EtcdRestores"))?;
        let is_open = |other: &&EtcdRestore| {
            other.spec.cluster_ref.name == name && !other.phase().has_replaced()
        };
        if let Some(other) = page
            .items
            .iter()
            .filter(is_open)
            .find(|other| rank(other) > rank(restore))
        {
            return Err(Stop::At(format!(
                "EtcdRestore {} is newer or under way; delete one of the two",
                other.name_any()
            )));
        }
        params.continue_token = page.next;
        if params.continue_token.is_none() {
            break;
        }
    }
    Ok(())
}

/// The machines that are marked as lost, or that the restore calls so.
pub async fn lost_machines(observed: &Observed<'_>) -> Result<BTreeSet<String>, Stop<String>> {
    let named = &observed.restore.spec.lost_machines;
    let known = Vec::from_iter(observed.machines.iter().map(|machine| &*machine.name));
    if let Some(name) = named.iter().find(|name| !known.contains(&name.as_str())) {
        return Err(Stop::At(format!(
            "spec.lostMachines has {name:?}, which is no machine of the cluster; use one of {}",
            known.join(", ")
        )));
    }
    let marks = marks::live(&observed.cluster, observed.context).await?;
    let marked = marks
        .into_iter()
        .filter_map(|(name, mark)| mark.lost.map(|_| name));
    Ok(marked.chain(named.iter().cloned()).collect())
}

/// The ControlPlanes that have their data in the cluster.
pub async fn control_planes(observed: &Observed<'_>) -> Result<Vec<ControlPlane>, Error> {
    if let Some(owner) = &observed.control_plane {
        return Ok(vec![owner.clone()]);
    }
    let api: Api<ControlPlane> = observed.context.api(observed.restore);
    let cluster = observed.cluster.name_any();
    let mut params = ListParams::default().limit(OBJECTS_PER_PAGE);
    let mut users = Vec::new();
    loop {
        let page = list(&api, &params).await;
        let page = page.map_err(Error::api("listing the ControlPlanes"))?;
        users.extend(page.items.into_iter().filter(|object| {
            !object.spec.has_stacked_etcd()
                && object.spec.etcd_cluster(&object.name_any()) == Some(&cluster)
        }));
        params.continue_token = page.next;
        if params.continue_token.is_none() {
            return Ok(users);
        }
    }
}

/// The facts for the next step of an approved plan.
pub async fn facts<'a>(
    observed: &'a Observed<'_>,
    plan: &'a RestorePlan,
) -> Result<Facts<'a>, Stop<String>> {
    let (restore, cluster) = (observed.restore, &observed.cluster);
    let again = |why: &str| Stop::At(format!("{why}; delete this EtcdRestore, and restore again"));
    let founder = founder(plan).ok_or_else(|| again("the plan has no founder"))?;
    let (new, _) = new_ids(&token(&observed.uid()), &founder.address);
    let recorded = cluster
        .status
        .as_ref()
        .and_then(|status| status.cluster_id.as_ref());
    let is_recorded = recorded == Some(&new.to_string());
    if !is_recorded && recorded != Some(&plan.old_cluster_id) {
        return Err(again("the cluster is not the one of the plan any more"));
    }
    let holder = cluster.annotations().get(names::ANNOTATION_RESTORING);
    if let Some(other) = holder.filter(|holder| **holder != restore.name_any()) {
        return Err(Stop::At(format!(
            "EtcdRestore {other} is under way; delete one of the two"
        )));
    }
    let has_started = |seen: &Seen| seen.own().is_some_and(|report| report.is_started);
    let mut serves = false;
    if observed
        .machines
        .iter()
        .any(|seen| has_started(seen) && seen.runs_etcd)
    {
        let etcd = observed.context.connect(cluster).await?;
        let answer = etcd
            .probe(&probe::endpoint(&peer_url(&founder.address)))
            .await;
        serves = answer.is_ok_and(|answer| answer.cluster_id == new && answer.leads());
    }
    Ok(Facts {
        plan,
        founder,
        machines: &observed.machines,
        is_held: holder.is_some(),
        is_backed_up: restore.phase() == RestorePhase::Replacing,
        is_recorded,
        serves,
        cluster: &restore.spec.cluster_ref.name,
        record: "this EtcdRestore",
    })
}
