//! The machines of one object, whatever its kind, and the facts about them that both policies decide by.
//!
//! The operator fills a [`MachineGroup`] from what it has observed, and `seedbed plan` from what it predicts. Everything that
//! follows from a machine's state is derived here, once.

mod host;
mod machine;
mod quorum;

use std::time::Duration;

use jiff::Timestamp;

pub use self::host::{Hosts, Visit};
pub use self::machine::{ApiServerState, GroupMachine, MemberState, NodeState, Role};
pub use self::quorum::Seed;
use super::questions::short_hash;
use super::workers::{self, Joined, Worker, WorkerNode};
use super::{Closed, Edits, InPlace, Kind, Known, MachineAnswers, Reloadable};
use crate::bounds::Bound;
use crate::conditions::{Cause, Reason};
use crate::crd::{RolloutStrategy, WorkerRolloutStatus};
use crate::domain::{
    Agent, ControlPlane, EtcdCluster, KubeVersion, KubeletSource, NodePool, Rollout,
};
use crate::machine::{Account, KubeletChange};
use crate::versions::kubelet_version;
use crate::workload::drain_rules::{DRAIN_TIMEOUT, DrainLimit};

/// The machines of one object, and what its spec says about changing them.
pub struct MachineGroup<'a> {
    pub role: Role,
    /// Namespace and name of the object.
    pub namespace: &'a str,
    pub name: &'a str,
    /// What the names of the machines' Secrets begin with.
    pub cluster: &'a str,
    pub rollout: &'a Rollout,
    pub agent: Option<&'a Agent>,
    pub drain_limit: DrainLimit,
    /// The machines that serve, in the order of the inventory.
    pub machines: Vec<GroupMachine<'a>>,
    /// Why no machine may run what is published, if none may.
    pub fault: Option<String>,
    pub hosts: Hosts<'a>,
    /// `None`: kubelets have no Node, and keep their version.
    kubelets: Option<Kubelets<'a>>,
    leaf_validity: Duration,
    /// What to do about files that no agent can replace.
    instead: &'static str,
}

/// Which kubelet machines get, and from where.
#[derive(Clone, Copy)]
struct Kubelets<'a> {
    source: Option<&'a KubeletSource>,
    /// The version that machines get now, and that of the spec.
    now: KubeVersion,
    wanted: KubeVersion,
}

const REPROVISION: &str = "choose Reprovision";

const EARLIER_AGENT: &str =
    "its agent is too old to reboot it; remove spec.agent.image, or set it to the operator's image";

impl<'a> MachineGroup<'a> {
    /// The machines of a ControlPlane, which are on their way to the `wanted` version.
    pub fn control_plane(
        spec: &'a ControlPlane,
        rollout: &'a Rollout,
        wanted: KubeVersion,
        machines: Vec<GroupMachine<'a>>,
    ) -> Self {
        Self {
            role: Role::ControlPlane,
            namespace: &spec.namespace,
            name: &spec.name,
            cluster: &spec.name,
            rollout,
            agent: spec.agent.as_ref(),
            drain_limit: DRAIN_TIMEOUT.into(),
            machines,
            fault: None,
            hosts: Hosts::of_control_plane(spec),
            kubelets: Some(Kubelets {
                source: spec.kubelet_source.as_ref(),
                now: spec.version,
                wanted,
            }),
            leaf_validity: spec.leaf_validity,
            instead: REPROVISION,
        }
    }

    /// The own machines of an EtcdCluster with `size` members.
    pub fn etcd_cluster(spec: &'a EtcdCluster, size: i32, machines: Vec<GroupMachine<'a>>) -> Self {
        Self {
            role: Role::Etcd,
            namespace: &spec.namespace,
            name: &spec.name,
            cluster: &spec.name,
            rollout: &spec.rollout,
            agent: spec.agent.as_ref(),
            drain_limit: DRAIN_TIMEOUT.into(),
            machines,
            fault: None,
            hosts: Hosts::of_etcd(&spec.certificates_dir),
            kubelets: None,
            leaf_validity: spec.leaf_validity,
            instead: match size {
                1 => "have its member replaced, and reimage the machine",
                _ => REPROVISION,
            },
        }
    }

    /// The listed workers of a NodePool.
    pub fn node_pool(pool: &'a NodePool, machines: Vec<GroupMachine<'a>>) -> Self {
        Self {
            role: Role::Worker,
            namespace: &pool.namespace,
            name: &pool.name,
            drain_limit: pool.drain_timeout.into(),
            hosts: Hosts::default(),
            ..Self::control_plane(&pool.cluster, &pool.rollout, pool.cluster.version, machines)
        }
    }

    /// The same with what its drains do at their timeout.
    pub fn on_drain_timeout(mut self, then: crate::crd::OnDrainTimeout) -> Self {
        self.drain_limit.then = then;
        self
    }

    /// The machine of this name.
    pub fn machine(&self, name: &str) -> Option<&GroupMachine<'a>> {
        let mut machines = self.machines.iter();
        machines.find(|machine| machine.name.as_str() == name)
    }

    /// The version that a machine's kubelet runs, and the one that it should run.
    fn kubelet_versions(&self, machine: &GroupMachine<'_>) -> Option<[KubeVersion; 2]> {
        let Kubelets { now, wanted, .. } = self.kubelets?;
        let from = KubeVersion::reported(machine.node?.kubelet?).unwrap_or(now);
        Some([from, kubelet_version(from, now, wanted)])
    }

    /// What the kubelet of a machine has to restart with; `None`: nothing new, or that is unknown. It gets another version only
    /// if `spec.kubelet.source` is set.
    pub fn kubelet_change(&self, machine: &GroupMachine<'_>) -> Option<KubeletChange> {
        let account = machine.account()?;
        let Some(kubelets) = self.kubelets else {
            return (!account.of_kubelet.is_empty()).then(KubeletChange::of_files);
        };
        let [from, due] = self.kubelet_versions(machine)?;
        account.kubelet_change(kubelets.source, from, due)
    }

    /// The kubelet that a person has yet to install on a machine.
    pub fn awaited_kubelet(&self, machine: &GroupMachine<'_>) -> Option<KubeVersion> {
        let (account, [from, due]) = (machine.account()?, self.kubelet_versions(machine)?);
        let source = self.kubelets?.source;
        account.awaits_kubelet(source, from, due).then_some(due)
    }

    /// What the agent of a machine can change by restarts.
    ///
    /// # Errors
    /// Why that is unknown, for people.
    pub fn in_place(&self, machine: &GroupMachine<'_>) -> Result<InPlace, String> {
        let account = machine.reported()?;
        let [first, second] = self.visits(machine);
        let has_booted_so = machine.node.map(|_| machine.has_booted_so());
        let (kind, kubelet) = (self.kind(), second.kubelet.as_ref());
        let mut found = InPlace::of(kind, account, kubelet, has_booted_so, self.instead);
        if first.is_on_host() || second.is_on_host() {
            found.only_renews = false;
            found.steps = self.host_steps(&first);
        }
        if second.is_on_host() {
            found.kubelet = self.host_steps(&second);
        }
        let found = found.after(self.drain(machine, &second));
        let is_done = found.steps.is_empty() && found.kubelet.is_empty();
        let of_host = self.obstacle_on_host(account, is_done);
        Ok(InPlace {
            awaited_kubelet: self.awaited_kubelet(machine),
            obstacle: self.fault.clone().or(found.obstacle).or(of_host),
            ..found
        })
    }

    /// Why a machine cannot reboot, or what it still lacks once it `is_done` with everything that its agent can bring.
    fn obstacle_on_host(&self, account: &Account, is_done: bool) -> Option<String> {
        if account.has_earlier_agent() && account.host_work().reboots {
            return Some(EARLIER_AGENT.to_owned());
        }
        let instead = self.instead;
        let why = || format!("{instead} for preCommands and postCommands, which only a boot runs");
        (is_done && account.lacks_commands()).then(why)
    }

    fn kind(&self) -> Kind {
        match self.role {
            Role::ControlPlane => Kind::ControlPlane,
            Role::Etcd | Role::Worker => Kind::EtcdCluster,
        }
    }

    /// The machines, for deciding which one gets reloadable files. See [`MachineAnswers::reloadable`].
    pub fn reloadable(
        &self,
        answers: &MachineAnswers,
        restarts: bool,
        (now, time): (Timestamp, Duration),
    ) -> Vec<Reloadable> {
        let machine = |machine: &GroupMachine<'_>| {
            let (api_server, member) = (machine.api_server, machine.member);
            let known = Known {
                name: machine.name,
                has_booted: member.is_none_or(|member| member.has_started),
                serves: api_server.is_some_and(|server| server.is_ready)
                    || member.is_some_and(|member| member.is_healthy),
                is_whole: machine.is_ready(),
                newest: machine.newest_certificate,
                validity: self.leaf_validity,
            };
            answers.reloadable(&known, restarts, now, time)
        };
        self.machines.iter().map(machine).collect()
    }

    /// The facts for the policy `maxUnavailable`, as if no rollout had begun.
    pub fn worker_facts(&self, pool: &NodePool, now: Timestamp) -> workers::Facts {
        let workers = self
            .machines
            .iter()
            .map(|machine| self.worker(pool, machine));
        workers::Facts {
            namespace: self.namespace.to_owned(),
            name: self.name.to_owned(),
            strategy: self.rollout.strategy,
            approval: self.rollout.approval,
            approved: None,
            source: String::new(),
            most: pool.max_unavailable,
            closed: Closed::at(&self.rollout.windows, now),
            awaited_turn: None,
            drain: self.rollout.drain,
            recorded: WorkerRolloutStatus::default(),
            version: pool.cluster.version.to_string(),
            workers: workers.collect(),
            now,
            watched: Duration::ZERO,
        }
    }

    fn worker(&self, pool: &NodePool, machine: &GroupMachine<'_>) -> Worker {
        let account = machine.reported();
        let joined = machine.node.map(|node| Joined {
            runs: node.kubelet,
            is_outdated: machine.lacks(pool.cluster.version),
            is_imaged: node.is_imaged,
            may_answer: account.is_err() && node.is_ready && machine.has_agent,
        });
        let lacks = joined.map(|joined| joined.lacks(pool, account.as_deref()));
        let (mut change, mut edits, mut obstacle) = lacks.unwrap_or_default();
        let is_in_place =
            self.rollout.strategy == RolloutStrategy::InPlace && machine.node.is_some();
        if let Some(account) = machine.account().filter(|_| is_in_place) {
            let [_, visit] = self.visits(machine);
            if visit.is_on_host() {
                obstacle = workers::obstacle_of_change(account, change.as_ref());
                edits = Some(self.worker_steps(&visit));
                change = change.or_else(|| Some(KubeletChange::of_files()));
            }
            let of_host = self.obstacle_on_host(account, change.is_none());
            obstacle = obstacle.or(of_host.map(Cause::from));
        }
        let mut restricted = machine
            .account()
            .into_iter()
            .flat_map(|account| &account.restricted);
        Worker {
            restricted_file: restricted
                .find(|path| self.hosts.has_default_mode(path))
                .cloned(),
            name: machine.name.to_string(),
            wanted: machine.revisions.published.map(str::to_owned),
            node: machine.node.map(|node| WorkerNode {
                is_ready: node.is_ready,
                is_cordoned: node.is_cordoned,
                registered: node.registered,
            }),
            release_requested: machine.release_requested,
            change,
            edits,
            obstacle: obstacle.map(|why| why.shown(Bound::RowMessage.limit())),
            failure: machine.account().map_or(Reason::Outdated, Account::failure),
            last: account.map(|account| account.last_restart.clone()),
        }
    }

    /// All steps of a worker's visit on the host, one per line. Each request for a reboot makes another plan.
    fn worker_steps(&self, visit: &Visit<'_>) -> Edits {
        let edits = Edits::of(visit.of_kubelet).map(|edits| edits.hashes);
        let reboot = self.hosts.reboot.filter(|_| visit.work.reboots);
        let reboot = reboot.map(|reboot| short_hash(reboot.after.as_deref().unwrap_or_default()));
        Edits {
            step: self.host_steps(visit).join("\n"),
            hashes: edits.into_iter().flatten().chain(reboot).collect(),
        }
    }
}
