//! One machine of a group: what it should run, and what its agent, its Node and its etcd member say.

use std::net::IpAddr;

use jiff::Timestamp;

use crate::crd::{EtcdCluster, ServedCertificate};
use crate::domain::{KubeVersion, Machine, NodeName};
use crate::machine::{Account, KnownRevisions, Wanted, account_of};
use crate::objects::ledger;

/// What a machine is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// It has an API server and a Node, and with stacked etcd a member.
    ControlPlane,
    /// It has an etcd member, and nothing else.
    Etcd,
    /// It has a Node.
    Worker,
}

/// A machine that serves, or is about to.
#[derive(Clone, Copy)]
pub struct GroupMachine<'a> {
    pub name: &'a NodeName,
    pub role: Role,
    /// `None`: a worker whose Node has none.
    pub address: Option<IpAddr>,
    /// Its taints repel pods that do not tolerate them.
    pub repels_pods: bool,
    pub revisions: KnownRevisions<'a>,
    /// It has registered with the published revision, but from its old disk.
    pub has_old_disk: bool,
    /// The files that it should have; `None` without agents.
    pub desired: Option<&'a Wanted>,
    /// What its agent has reported, or why it has not. `None`: it was not asked.
    pub report: Option<&'a Result<Account, String>>,
    /// It is known to have booted with an agent.
    pub has_agent: bool,
    pub node: Option<NodeState<'a>>,
    pub api_server: Option<ApiServerState>,
    pub member: Option<MemberState<'a>>,
    pub release_requested: bool,
    /// Earliest expiry of the stored certificates that it should serve.
    pub newest_certificate: Option<Timestamp>,
    /// The certificates that it serves, according to the status.
    pub recorded_certificates: &'a [ServedCertificate],
}

/// What a machine's Node says.
#[derive(Clone, Copy, Default)]
pub struct NodeState<'a> {
    pub uid: Option<&'a str>,
    pub kubelet: Option<&'a str>,
    /// Hash of what only a boot brings, where a label has that and not a file.
    pub boot_revision: Option<&'a String>,
    pub is_ready: bool,
    /// Seedbed has cordoned it.
    pub is_cordoned: bool,
    /// It has joined for the published version and machine config.
    pub is_imaged: bool,
    pub registered: Option<Timestamp>,
}

/// How a machine's API server has answered.
#[derive(Clone, Copy, Default)]
pub struct ApiServerState {
    pub port: u16,
    pub is_ready: bool,
    /// It is worth asking for its certificate.
    pub serves_certificate: bool,
}

/// A machine's etcd member.
#[derive(Clone, Copy)]
pub struct MemberState<'a> {
    pub id: Option<&'a str>,
    pub has_started: bool,
    pub is_healthy: bool,
    pub leads: bool,
    /// It has yet to start, on a machine whose last member was removed while it was away.
    pub awaits_old_disk: bool,
}

impl<'a> MemberState<'a> {
    /// The member on a machine, according to the status of its cluster.
    pub fn of(etcd: Option<&'a EtcdCluster>, machine: &NodeName) -> Self {
        let slot = ledger::founded(etcd).and_then(|ledger| ledger::slot(ledger, machine.as_str()));
        let mut joins = ledger::founded(etcd).into_iter().flat_map(|of| &of.joins);
        let rejoins = joins.any(|of| of.machine == machine.as_str() && of.rejoins == Some(true));
        Self {
            awaits_old_disk: rejoins && slot.is_some_and(|slot| !slot.started),
            id: slot.and_then(|slot| slot.member_id.as_deref()),
            has_started: ledger::has_booted(etcd, machine),
            is_healthy: ledger::is_healthy(etcd, machine),
            leads: ledger::leads(etcd, machine),
        }
    }
}

impl<'a> GroupMachine<'a> {
    /// A machine of which nothing is known yet.
    pub fn new(name: &'a NodeName, role: Role) -> Self {
        Self {
            name,
            role,
            address: None,
            repels_pods: false,
            revisions: KnownRevisions {
                published: None,
                joined: None,
                before: None,
            },
            has_old_disk: false,
            desired: None,
            report: None,
            has_agent: false,
            node: None,
            api_server: None,
            member: None,
            release_requested: false,
            newest_certificate: None,
            recorded_certificates: &[],
        }
    }

    /// A machine of which only the inventory is known.
    pub fn listed(machine: &'a Machine, role: Role) -> Self {
        let mut taints = machine.taints.iter();
        Self {
            address: Some(machine.address),
            repels_pods: taints.any(|taint| taint.effect != "PreferNoSchedule"),
            ..Self::new(&machine.name, role)
        }
    }

    /// The report of its agent, if that has answered.
    pub fn account(&self) -> Option<&'a Account> {
        self.report?.as_ref().ok()
    }

    /// The report of its agent, or why there is none.
    pub(super) fn reported(&self) -> Result<&'a Account, String> {
        account_of(self.report)
    }

    /// Whether it has an agent that does not answer. It may have newer files than the operator knows.
    pub(super) fn is_silent(&self) -> bool {
        self.has_agent && matches!(self.report, Some(Err(_)))
    }

    /// Whether it has joined its cluster.
    pub fn has_joined(&self) -> bool {
        match self.role {
            Role::ControlPlane | Role::Worker => self.node.is_some(),
            Role::Etcd => self.member.is_some_and(|member| member.has_started),
        }
    }

    /// Whether its API server is ready and its etcd member is healthy, as far as it has them.
    pub(super) fn is_ready(&self) -> bool {
        self.api_server.is_none_or(|server| server.is_ready)
            && self.member.is_none_or(|member| member.is_healthy)
    }

    /// Whether its agent has reported, and it has what only a boot brings. Then all of its files are known.
    pub fn has_booted_so(&self) -> bool {
        let label = self.node.and_then(|node| node.boot_revision);
        let account = self.account();
        account.is_some_and(|account| account.has_booted_so(label))
    }

    /// The revision that it runs. `None`: that is unknown.
    pub fn revision(&self) -> Option<&'a str> {
        if self.has_old_disk || (self.role != Role::Etcd && self.node.is_none()) {
            return None;
        }
        self.revisions.running(self.report, self.has_booted_so())
    }

    /// Whether it is known to run its published machine config.
    pub fn is_current(&self) -> bool {
        let published = self.revisions.published;
        published.is_some() && self.revision() == published
    }

    /// Whether it is known to run an older machine config, even if not which one.
    pub fn is_outdated(&self) -> bool {
        let is_older = match self.revision() {
            Some(_) => !self.is_current(),
            None => self.has_old_disk || self.account().is_some_and(Account::is_outdated),
        };
        is_older && self.revisions.published.is_some()
    }

    /// Whether it lacks its published machine config, or a kubelet of this version.
    pub fn lacks(&self, version: KubeVersion) -> bool {
        let kubelet = self.node.and_then(|node| node.kubelet);
        self.revision() != self.revisions.published || kubelet != Some(&version.to_string())
    }
}
