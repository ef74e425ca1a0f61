//! The state of each machine. Nothing else decides whether one is joining, changing or broken.

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use seedbed_core::conditions::{FOUNDED, MEMBERSHIP_SETTLED};
use seedbed_core::crd::{
    self, AgentStatus, EtcdCluster, LeavingStage, MachineStatus, MemberRole, MemberStatus,
    NodeFault, NodePool, RolloutPhase, WorkerStatus,
};
use seedbed_core::machine::member::MemberFault;
use seedbed_core::membership::MAX_ATTEMPTS;
use seedbed_core::objects::delivery::Report;
use seedbed_core::objects::etcd_cluster::owner;
use seedbed_core::objects::ledger::{self, is_restored};

use super::facts::{Facts, STARTING, outdated_since};
use super::finding::Cause;
use super::leaving::Owner;
use super::pods;
use crate::probes::{Node, Port, Service};
use crate::{Phase, Tone, find, node_pool};

const AGENT_RESTART: SignedDuration = SignedDuration::from_mins(2);

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum State {
    Spare,
    /// Too few machines serve, and it waits for its turn.
    Queued,
    /// Somebody has to set it up, or to turn it on.
    Unprovisioned,
    Joining,
    #[default]
    Serving,
    /// Something restarts there on purpose.
    Changing,
    Leaving,
    /// It is no longer needed, but keeps its Node until it answers or is declared gone.
    Unreachable,
    Broken(Cause),
}

impl State {
    pub fn tone(self) -> Tone {
        match self {
            Self::Serving | Self::Spare => Tone::Healthy,
            Self::Broken(Cause::MachineDown) | Self::Unreachable => Tone::Critical,
            Self::Broken(_) => Tone::Warning,
            _ => Tone::Progressing,
        }
    }

    /// They follow the machine's name. `None`: there is nothing to say.
    pub fn words(self) -> Option<&'static str> {
        Some(match self {
            Self::Serving | Self::Spare => return None,
            Self::Queued => "has not joined",
            Self::Unprovisioned => "is not set up",
            Self::Joining => "is joining",
            Self::Changing => "is being updated",
            Self::Leaving => "is leaving",
            Self::Broken(Cause::MachineDown) | Self::Unreachable => "does not answer",
            Self::Broken(_) => "needs attention",
        })
    }
}

/// A server or a worker. `None` stands for what it does not have, or what nobody knows.
#[derive(Default)]
pub struct Machine<'a> {
    pub name: &'a str,
    pub state: State,
    pub pool: Option<&'a NodePool>,
    /// Somebody is at work on it.
    pub is_cordoned: bool,
    /// It is a machine of the control plane.
    pub(super) is_server: bool,
    /// Name of its machine-config Secret.
    pub(super) secret: Option<&'a str>,
    /// For ssh.
    pub(super) destination: &'a str,
    /// What the operator says of it.
    pub(super) message: Option<&'a str>,
    pub(super) drift: &'a [String],
    pub(super) member: Option<&'a MemberStatus>,
    pub(super) agent: Option<&'a AgentStatus>,
    pub(super) node: Option<&'a Node>,
    pub(super) node_fault: Option<&'a NodeFault>,
    pub(super) ports: Vec<(Service, Port)>,
    pub(super) delivery: Option<Report>,
    /// It should have an agent, which has yet to answer for the first time.
    pub(super) awaits_agent: bool,
    is_api_ready: Option<bool>,
    has_node: bool,
    is_node_ready: bool,
    is_kubelet_down: bool,
    has_disk_pressure: bool,
    /// An API server has just failed to reach it.
    is_unreached: bool,
}

pub(super) fn all<'a>(facts: &Facts<'a>) -> Vec<Machine<'a>> {
    let rows = facts.view.status().into_iter().flat_map(|it| &it.machines);
    let servers = rows.map(|row| server(facts, row)).collect();
    let mut all = with_leaving(
        servers,
        &Owner::of_control_plane(&facts.view.control_plane),
        None,
    );
    all.extend(facts.pools.iter().flat_map(|pool| workers(facts, pool)));
    all
}

pub(super) fn workers<'a>(
    facts: &Facts<'a>,
    pool: &'a NodePool,
) -> impl Iterator<Item = Machine<'a>> {
    let rows = pool.status.iter().flat_map(|status| &status.machines);
    let workers = rows.map(|row| worker(facts, pool, row)).collect();
    with_leaving(workers, &Owner::of_pool(pool), Some(pool)).into_iter()
}

/// Corrects the state of the `machines` that are out of service, and adds those that the spec does not list.
fn with_leaving<'a>(
    mut machines: Vec<Machine<'a>>,
    owner: &Owner<'a>,
    pool: Option<&'a NodePool>,
) -> Vec<Machine<'a>> {
    for row in owner.rows.iter().filter(|row| !row.stage.is_over()) {
        let machine = match machines.iter().position(|machine| machine.name == row.name) {
            Some(place) => &mut machines[place],
            None => machines.push_mut(Machine {
                name: &row.name,
                state: State::Leaving,
                pool,
                is_server: pool.is_none() && row.pool.is_none(),
                destination: row.address.as_ref().unwrap_or(&row.name),
                ..Machine::default()
            }),
        };
        let is_needed = !matches!(machine.state, State::Spare | State::Queued | State::Leaving);
        machine.state = match row.stage {
            LeavingStage::Unreachable | LeavingStage::Waiting if is_needed => machine.state,
            LeavingStage::Unreachable => State::Unreachable,
            _ => State::Leaving,
        };
    }
    machines
}

/// The machines of an EtcdCluster, as far as it knows them. Its ControlPlane knows more of those that it owns.
pub fn of_members(cluster: &EtcdCluster, progress: Phase, now: Timestamp) -> Vec<Machine<'_>> {
    let Some((status, recorded)) = cluster.status.as_ref().zip(ledger::founded(Some(cluster)))
    else {
        return Vec::new();
    };
    let is_founding = matches!(progress, Phase::AwaitingMachines | Phase::Starting);
    let machines = recorded.slots.iter().map(|slot| {
        let name = &slot.machine;
        let listed = cluster
            .spec
            .machines
            .iter()
            .find(|listed| listed.name == *name);
        let row = status.machines.iter().find(|row| row.name == *name);
        let mut machine = Machine {
            name,
            secret: row.and_then(|row| row.secret_name.as_deref()),
            destination: listed
                .and_then(|listed| destination(listed.ssh.as_ref(), Some(&listed.address)))
                .unwrap_or(name),
            member: status
                .members
                .iter()
                .find(|member| member.machine.as_ref() == Some(name)),
            agent: row.and_then(|row| row.agent.as_ref()),
            delivery: Report::of(cluster, name, now).filter(|_| owner(cluster).is_none()),
            has_node: true,
            is_node_ready: true,
            ..Machine::default()
        };
        let pending = status
            .pending_operation
            .as_ref()
            .filter(|step| step.machine.as_ref() == Some(name));
        machine.state = match machine.fault() {
            _ if !slot.started
                && owner(cluster).is_none()
                && machine.agent_answers() != Some(true) =>
            {
                State::Unprovisioned
            }
            _ if !slot.started => State::Joining,
            _ if listed.is_none() || pending.is_some_and(|step| step.is_delayed()) => {
                State::Leaving
            }
            _ if pending.is_some_and(|step| step.is_window()) => State::Changing,
            Some(_) if is_founding || machine.is_learner() => State::Joining,
            Some(Cause::AgentDown) if machine.may_update_agent(&status.conditions, now) => {
                State::Changing
            }
            fault => fault.map_or(State::Serving, State::Broken),
        };
        machine
    });
    let is_spare = |listed: &&crd::Machine| {
        owner(cluster).is_none() && ledger::slot(recorded, &listed.name).is_none()
    };
    let spares = cluster
        .spec
        .machines
        .iter()
        .filter(is_spare)
        .map(|listed| Machine {
            name: &listed.name,
            state: State::Spare,
            delivery: Report::of(cluster, &listed.name, now),
            ..Machine::default()
        });
    machines.chain(spares).collect()
}

fn destination<'a>(ssh: Option<&'a crd::Ssh>, address: Option<&'a String>) -> Option<&'a String> {
    ssh.and_then(|ssh| ssh.destination.as_ref()).or(address)
}

/// Whether this condition of the EtcdCluster has changed so lately that machines may still be starting.
fn is_recent(facts: &Facts<'_>, condition: &str) -> bool {
    find(facts.view.etcd_conditions(), condition)
        .is_some_and(|it| facts.is_within(STARTING, it.last_transition_time.0))
}

fn server<'a>(facts: &Facts<'a>, row: &'a MachineStatus) -> Machine<'a> {
    let (view, spec) = (facts.view, &facts.view.control_plane.spec);
    let is_it = |name: &Option<String>| name.as_ref() == Some(&row.name);
    let listed = spec.machines.iter().find(|it| it.name == row.name);
    let etcd = view.etcd_cluster().filter(|_| spec.has_stacked_etcd());
    let mut machine = Machine {
        name: &row.name,
        destination: listed
            .and_then(|it| destination(it.ssh.as_ref(), Some(&it.address)))
            .unwrap_or(&row.name),
        is_server: true,
        awaits_agent: spec.has_agent() && row.agent.is_none(),
        secret: row.secret_name.as_deref(),
        message: row.message.as_deref(),
        drift: &row.drift,
        delivery: Report::of(&view.control_plane, &row.name, view.now),
        member: etcd.and(view.members().iter().find(|it| is_it(&it.machine))),
        agent: row.agent.as_ref(),
        is_api_ready: Some(row.api_server_ready == Some(true)),
        has_node: row.kubelet_version.is_some(),
        is_node_ready: row.node_ready == Some(true),
        is_kubelet_down: row.kubelet_down == Some(true),
        has_disk_pressure: row.disk_pressure == Some(true),
        is_cordoned: row.cordoned == Some(true),
        ..Machine::default()
    }
    .probed(facts);
    let recorded = ledger::founded(etcd);
    let slot = recorded.and_then(|it| ledger::slot(it, &row.name));
    let has_booted = row.api_server_ready == Some(true)
        || if spec.has_stacked_etcd() {
            slot.is_some_and(|it| it.started)
        } else {
            machine.has_node
        };
    // Its agent starts the new member beside the old data.
    let join = recorded.and_then(|it| it.joins.iter().find(|it| it.machine == row.name));
    let rejoins = is_restored(etcd) || join.is_some_and(|it| it.rejoins == Some(true));
    // The operator gives it another member only once it answers.
    let is_given_up =
        join.is_some_and(|it| u8::try_from(it.attempts).is_ok_and(|count| count >= MAX_ATTEMPTS));
    let pending = etcd
        .and_then(|it| it.status.as_ref()?.pending_operation.as_ref())
        .filter(|it| is_it(&it.machine));
    let rollout = view.rollout().filter(|rollout| is_it(&rollout.machine));
    // A new voter's API server starts only after its promotion.
    let is_new_voter =
        slot.is_some_and(|it| it.generation > 0) && is_recent(facts, MEMBERSHIP_SETTLED);
    let is_founding = matches!(facts.phase, Phase::AwaitingMachines | Phase::Starting);
    let is_seen_down = machine.is_down() && !machine.ports.is_empty();
    machine.state = match machine.fault() {
        _ if row.spare == Some(true) && !view.is_short() => State::Spare,
        _ if row.spare == Some(true) && is_seen_down => State::Broken(Cause::MachineDown),
        _ if row.spare == Some(true) && is_given_up => State::Unprovisioned,
        _ if row.spare == Some(true) => State::Queued,
        _ if !has_booted && rejoins && machine.agent_answers() == Some(true) => State::Joining,
        _ if !has_booted && is_seen_down => State::Broken(Cause::MachineDown),
        _ if !has_booted => State::Unprovisioned,
        _ if listed.is_none() || pending.is_some_and(|it| it.is_delayed()) => State::Leaving,
        _ if pending.is_some_and(|it| it.is_window()) || view.reimaged() == Some(&row.name) => {
            State::Changing
        }
        // With stacked etcd, a machine reboots only within a window.
        Some(Cause::MachineDown) if etcd.is_some() && !is_founding => {
            State::Broken(Cause::MachineDown)
        }
        _ if rollout.is_some_and(|own| own.phase == RolloutPhase::Rolling) => State::Changing,
        Some(Cause::ApiServerDown | Cause::NodeMissing | Cause::NodeNotReady) if is_new_voter => {
            State::Joining
        }
        // The pod network starts after the API servers.
        Some(Cause::NodeNotReady) if is_recent(facts, FOUNDED) => State::Joining,
        Some(_) if machine.is_learner() || is_founding => State::Joining,
        fault => machine.at_rest(facts, fault),
    };
    machine
}

fn worker<'a>(facts: &Facts<'a>, pool: &'a NodePool, row: &'a WorkerStatus) -> Machine<'a> {
    let listed = pool
        .spec
        .machines
        .iter()
        .flatten()
        .find(|it| it.name == row.name);
    let mut machine = Machine {
        name: &row.name,
        pool: Some(pool),
        delivery: Report::of(pool, &row.name, facts.view.now),
        awaits_agent: pool.spec.has_agent() && row.agent.is_none(),
        secret: row.secret_name.as_deref(),
        destination: listed
            .and_then(|it| destination(it.ssh.as_ref(), it.address.as_ref()))
            .unwrap_or(&row.name),
        message: row.message.as_deref(),
        agent: row.agent.as_ref(),
        has_node: row.joined == Some(true),
        is_node_ready: row.node_ready == Some(true),
        is_kubelet_down: row.kubelet_down == Some(true),
        has_disk_pressure: row.disk_pressure == Some(true),
        is_cordoned: row.cordoned == Some(true),
        ..Machine::default()
    }
    .probed(facts);
    let is_draining = pool
        .status
        .iter()
        .flat_map(|it| &it.draining)
        .any(|it| it.name == row.name);
    let rollout = pool.status.as_ref().and_then(|it| it.rollout.as_ref());
    let is_blank = !machine.has_node
        && row.joined != Some(true)
        && row.node_deleted != Some(true)
        && machine.port(Service::Kubelet) != Some(Port::Answers);
    machine.state = match machine.fault() {
        _ if listed.is_none() || is_draining => State::Leaving,
        _ if rollout
            .iter()
            .flat_map(|it| &it.machines)
            .any(|it| it.name == row.name) =>
        {
            State::Changing
        }
        _ if is_blank && row.token_expiry.is_some() => State::Unprovisioned,
        _ if is_blank => State::Queued,
        Some(Cause::AgentDown)
            if node_pool::progress(pool) != Phase::Stalled
                && machine.may_update_agent(node_pool::conditions(pool), facts.view.now) =>
        {
            State::Changing
        }
        fault => machine.at_rest(facts, fault),
    };
    machine
}

impl<'a> Machine<'a> {
    /// Adds what the command has seen itself, which is newer than the status.
    fn probed(mut self, facts: &Facts<'a>) -> Self {
        let probes = facts.probes;
        let mut faults = pods::faults(facts).iter();
        self.node_fault = faults.find(|fault| fault.node.as_deref() == Some(self.name));
        if probes.operator.is_stopped() {
            (self.message, self.member, self.agent, self.is_api_ready) = (None, None, None, None);
        }
        if let Some(nodes) = &probes.nodes {
            self.node = nodes.get(self.name);
            self.has_node = self.node.is_some();
            self.is_node_ready = self.node.is_some_and(|it| it.unready.is_none());
            self.has_disk_pressure = self.node.is_some_and(|node| node.has_disk_pressure);
        }
        self.is_unreached = probes.unreached.contains(self.name);
        // A port that answers on no machine is probably closed to this computer.
        let is_open = |service| {
            probes
                .ports
                .iter()
                .any(|((_, other), port)| *other == service && *port == Port::Answers)
        };
        let own = probes
            .ports
            .iter()
            .filter(|((name, service), _)| name == self.name && is_open(*service));
        self.ports = own.map(|((_, service), port)| (*service, *port)).collect();
        self.is_kubelet_down = match self.port(Service::Kubelet) {
            None => self.is_kubelet_down && !probes.operator.is_stopped(),
            Some(_) => self.fails(Service::Kubelet),
        };
        self.awaits_agent &= self.port(Service::Agent) != Some(Port::Answers);
        // The operator has missed a busy agent once, or has yet to see that it is back.
        if self.port(Service::Agent) == Some(Port::Answers)
            && self
                .silent_since()
                .is_some_and(|time| facts.is_within(STARTING, time))
        {
            self.agent = None;
        }
        self
    }

    pub(super) fn is_in(&self, pool: &NodePool) -> bool {
        self.pool
            .is_some_and(|own| own.metadata.name == pool.metadata.name)
    }

    pub(super) fn lacks_only_network(&self) -> bool {
        let is_at_rest = matches!(self.state, State::Joining | State::Broken(_));
        is_at_rest && !self.awaits_agent && self.fault() == Some(Cause::NodeNotReady)
    }

    fn is_learner(&self) -> bool {
        self.member.is_some_and(|member| {
            matches!(
                member.role,
                Some(MemberRole::Learner | MemberRole::Unstarted)
            )
        })
    }

    pub(super) fn port(&self, service: Service) -> Option<Port> {
        Some(self.ports.iter().find(|(it, _)| *it == service)?.1)
    }

    fn fails(&self, service: Service) -> bool {
        matches!(self.port(service), Some(Port::Refuses | Port::Hangs))
    }

    fn agent_answers(&self) -> Option<bool> {
        match self.fails(Service::Agent) {
            true => Some(false),
            false => self.agent.map(|it| it.last_seen.is_none()),
        }
    }

    /// Nothing answers there. This computer alone may only lack a route, so the cluster has to agree.
    fn is_down(&self) -> bool {
        let is_unready = self.is_api_ready.map_or(
            !self.is_node_ready || self.agent_answers() == Some(false),
            |is_ready| !is_ready,
        );
        let is_silent = match self.ports.is_empty() {
            true => {
                self.agent_answers()
                    .map_or(self.member.is_some(), |answers| !answers)
                    && (self.pool.is_none() || !self.is_node_ready)
            }
            false => self.ports.iter().all(|(_, port)| *port == Port::Silent),
        };
        let has_no_member = self.member.is_none_or(|it| it.id.is_none());
        is_silent && (self.is_unreached || (is_unready && has_no_member))
    }

    /// The deepest thing that is wrong: each part here depends on those before it.
    fn fault(&self) -> Option<Cause> {
        let sick = self.member.filter(|it| it.healthy == Some(false));
        Some(
            match sick.and_then(|it| MemberFault::from_message(it.message.as_ref()?)) {
                _ if self.is_down() => Cause::MachineDown,
                Some(MemberFault::DiskFull) => Cause::DiskFull,
                Some(MemberFault::DamagedAgain) => Cause::MemberDamagedAgain,
                Some(MemberFault::Damaged) => Cause::MemberDamaged,
                _ if self.has_disk_pressure => Cause::DiskFull,
                _ if self.is_kubelet_down => Cause::KubeletDown,
                // Only the agent can tell why a member is down, and replace it.
                _ if self.fails(Service::Agent)
                    || (sick.is_some() && self.agent_answers() == Some(false)) =>
                {
                    Cause::AgentDown
                }
                _ if sick.is_some_and(|it| it.id.is_none()) || self.fails(Service::Etcd) => {
                    Cause::MemberDown
                }
                _ if sick.is_some() => Cause::MemberUnhealthy,
                _ if self.is_api_ready == Some(false) || self.fails(Service::ApiServer) => {
                    Cause::ApiServerDown
                }
                _ if !self.has_node => Cause::NodeMissing,
                _ if !self.is_node_ready => Cause::NodeNotReady,
                _ if self.agent_answers() == Some(false) => Cause::AgentDown,
                _ => pods::cause(self.node_fault?),
            },
        )
    }

    /// An agent that updates itself falls silent for a moment, after its object has become outdated.
    fn may_update_agent(&self, conditions: &[Condition], now: Timestamp) -> bool {
        self.silent_since()
            .zip(outdated_since(conditions))
            .is_some_and(|(silent, outdated)| {
                outdated < silent && now.duration_since(silent) < AGENT_RESTART
            })
    }

    fn silent_since(&self) -> Option<Timestamp> {
        self.agent?.last_seen.as_ref()?.parse().ok()
    }

    /// The state of a machine that no rollout and no change of members is about.
    fn at_rest(&self, facts: &Facts<'_>, fault: Option<Cause>) -> State {
        let is_new = self
            .node
            .and_then(|it| it.created)
            .is_some_and(|it| facts.is_within(STARTING, it));
        match fault {
            None => State::Serving,
            Some(Cause::NodeNotReady | Cause::AgentDown) if is_new => State::Joining,
            Some(Cause::AgentDown) if facts.is_reloading() => State::Changing,
            Some(cause) => State::Broken(cause),
        }
    }
}
