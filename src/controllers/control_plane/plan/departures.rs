//! Which machines of a ControlPlane are wanted out of service, and why. Pure.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::api::core::v1::Node;
use kube::ResourceExt;
use seedbed_clients::workload::drain_rules::{DRAIN_TIMEOUT, DrainLimit};
use seedbed_clients::workload::is_control_plane_node;
use seedbed_clients::workload::node_view::is_node_silent;
use seedbed_core::conditions::{ETCD_HEALTHY, is_true};
use seedbed_core::crd::{self, EtcdCluster, LeavingStage as Stage, OutOfService};
use seedbed_core::domain::{self, ControlPlane, NodeName};
use seedbed_core::objects::marks::Mark;
use seedbed_core::objects::{ledger, names};
use seedbed_core::out_of_service::Wish;
use seedbed_core::rollout::{self, Act};

use super::leftovers::{self, Strays};
use crate::control_plane::live::Live;
use crate::node_pool::node_address;
use crate::out_of_service::{Machine, Others, Server};

/// What the seed and the probes say about the machines.
pub struct Inventory<'a> {
    object: &'a crd::ControlPlane,
    spec: &'a ControlPlane,
    /// Its own EtcdCluster.
    etcd: Option<&'a EtcdCluster>,
    live: &'a Live,
    marks: &'a BTreeMap<String, Mark>,
    /// Servers whose Secrets are cleared once they are gone.
    to_release: &'a [NodeName],
    rollout: Option<&'a rollout::Facts>,
    /// The server without an etcd member that the rollout reimages now.
    taken_out: Option<String>,
}

impl<'a> Inventory<'a> {
    pub fn new(
        object: &'a crd::ControlPlane,
        spec: &'a ControlPlane,
        etcd: Option<&'a EtcdCluster>,
        live: &'a Live,
        marks: &'a BTreeMap<String, Mark>,
        to_release: &'a [NodeName],
        rollout: Option<&'a rollout::Facts>,
    ) -> Self {
        let taken_out = match rollout.and_then(|facts| rollout::next(facts).act) {
            Some(Act::TakeOut { machine }) => Some(machine),
            _ => None,
        };
        Self {
            object,
            spec,
            etcd,
            live,
            marks,
            to_release,
            rollout,
            taken_out,
        }
    }

    fn rows(&self) -> impl Iterator<Item = &'a OutOfService> + use<'a> {
        self.object
            .status
            .iter()
            .flat_map(|status| &status.out_of_service)
    }

    fn listed(&self, name: &str) -> Option<&'a domain::Machine> {
        let mut listed = self.spec.machines.iter().chain(&self.spec.spares);
        listed.find(|machine| machine.name.as_str() == name)
    }

    fn serves(&self, name: &str) -> bool {
        let mut serving = self.spec.machines.iter();
        serving.any(|machine| machine.name.as_str() == name)
    }

    fn member(&self, name: &str) -> Option<String> {
        let mut members = ledger::members(ledger::founded(self.etcd)?);
        Some(members.find(|member| member.slot.machine == name)?.name)
    }

    fn awaited_drain(&self) -> Option<&'a str> {
        let awaited = self.etcd?.status.as_ref()?.awaited_drain.as_ref()?;
        Some(&awaited.machine)
    }

    /// The machines whose Nodes have to be read.
    pub fn names(&self) -> BTreeSet<&str> {
        let silent = self.live.nodes.iter().filter(|node| node.is_silent());
        let mut names: BTreeSet<&str> = silent.map(|node| node.name.as_str()).collect();
        let slots = ledger::founded(self.etcd)
            .into_iter()
            .flat_map(|ledger| &ledger.slots);
        let with_member = slots.map(|slot| slot.machine.as_str());
        let serving = self
            .spec
            .machines
            .iter()
            .map(|machine| machine.name.as_str());
        let leaving = with_member.chain(serving);
        names.extend(leaving.filter(|name| self.wish(name, None) != Wish::Stay));
        names.extend(self.spec.spares.iter().map(|spare| spare.name.as_str()));
        names.extend(self.to_release.iter().map(NodeName::as_str));
        let is_history = |row: &OutOfService| row.stage == Stage::Left && !self.serves(&row.name);
        names.extend(
            self.rows()
                .filter(|row| !is_history(row))
                .map(|row| row.name.as_str()),
        );
        names.extend(self.live.strays.names());
        names
    }

    /// The machines, given the Node of each of the [`Self::names`].
    pub fn machines<'n>(&'n self, nodes: &'n BTreeMap<String, Option<Node>>) -> Vec<Machine<'n>> {
        let machines = nodes.iter().filter_map(|(name, node)| {
            let row = self.rows().find(|row| row.name == *name);
            let pool = row.and_then(|row| row.pool.as_deref());
            let is_server = self.listed(name).is_some() || self.member(name).is_some();
            if !is_server && (pool.is_some() || self.live.strays.has(name)) {
                stray(name, node.as_ref(), row, &self.live.strays, self.spec)
            } else {
                self.server(name, node.as_ref(), row)
            }
        });
        machines.collect()
    }

    fn server<'n>(
        &'n self,
        name: &'n str,
        node: Option<&'n Node>,
        row: Option<&OutOfService>,
    ) -> Option<Machine<'n>> {
        let member = self.member(name);
        let is_released = self.to_release.iter().any(|due| due.as_str() == name);
        let is_in_use = self.serves(name) || member.is_some();
        if node.is_none() && row.is_none() && !is_in_use && !is_released {
            return None;
        }
        // A worker may have its name by now.
        let is_worker = node.is_some_and(|node| !is_control_plane_node(node)) && !is_in_use;
        let node = node.filter(|_| !is_worker);
        let is_missing =
            node.is_some_and(is_node_silent) || row.is_some_and(|row| row.stage.is_over());
        let listed = self.listed(name).map(|machine| machine.address);
        let recorded = row.and_then(|row| row.address.as_ref()?.parse().ok());
        // Nothing would be left to delete the Node of the only server.
        let is_alone = self.serves(name) && self.spec.machines.len() == 1 && self.etcd.is_none();
        let agent = self.spec.agent.as_ref().filter(|_| !is_alone);
        Some(Machine {
            name,
            wish: if is_worker {
                Wish::Stay
            } else {
                self.wish(name, self.marks.get(name).filter(|_| is_missing))
            },
            node,
            address: listed
                .or(recorded)
                .or_else(|| node_address(self.spec, node?)),
            agent_port: agent.map(|agent| agent.port),
            server: Some(Server {
                is_awaited: self.awaited_drain() == Some(name),
                member,
                etcd_data: self.spec.etcd.stacked().map(|etcd| etcd.data_dir.as_str()),
            }),
            drain_limit: DrainLimit {
                timeout: DRAIN_TIMEOUT,
                then: self.object.spec.on_drain_timeout(),
            },
            max_unavailable: 1,
            pool: None,
            hold: self.unready_beside(name),
            rest: None,
        })
    }

    /// `of_missing` is the mark of a machine that does not report. That of any other one does not make it lost.
    fn wish(&self, name: &str, of_missing: Option<&Mark>) -> Wish {
        let mark = self.marks.get(name);
        let is_requested = mark.is_some_and(|mark| mark.release_requested.is_some());
        let rollout = self
            .object
            .status
            .as_ref()
            .and_then(|status| status.rollout.as_ref());
        let is_reimaged = rollout.is_some_and(|rollout| rollout.machine.as_deref() == Some(name));
        // Without a member to replace, only a rollout takes out a machine that serves.
        let can_go = self.etcd.is_some() || !self.serves(name);
        if of_missing.is_some_and(|mark| mark.lost.is_some()) {
            Wish::Lost
        } else if self.listed(name).is_none() || (is_requested && can_go && !is_reimaged) {
            Wish::Remove
        } else if (is_requested && can_go)
            || self.awaited_drain() == Some(name)
            || self.taken_out.as_deref() == Some(name)
            || (!self.serves(name) && self.needs_no_spare())
        {
            Wish::Leave
        } else {
            Wish::Stay
        }
    }

    /// While etcd lacks members, a spare may rejoin with the disk that it has.
    fn needs_no_spare(&self) -> bool {
        self.etcd.is_none_or(|etcd| {
            let conditions = etcd
                .status
                .as_ref()
                .map_or(&[][..], |status| &status.conditions);
            let members =
                ledger::founded(Some(etcd)).map_or(0, |ledger| ledger::voters(ledger).count());
            is_true(conditions, ETCD_HEALTHY)
                && usize::try_from(self.object.spec.replicas).is_ok_and(|wanted| members >= wanted)
                && !etcd.annotations().contains_key(names::ANNOTATION_RESTORING)
        })
    }

    /// Says which other server has to be ready first, because it takes the pods.
    fn unready_beside(&self, name: &str) -> Option<String> {
        let is_ready = |other: &NodeName| {
            self.live.is_ready(other) && self.live.node(other).is_some_and(|node| node.ready)
        };
        let mut others = self.spec.machines.iter().map(|machine| &machine.name);
        let unready = others.find(|other| other.as_str() != name && !is_ready(other))?;
        Some(format!("waiting for {unready} to be ready"))
    }

    /// The servers that stay.
    pub fn others(&self) -> Others {
        let mut need = self.rollout.map(rollout::turn::need).unwrap_or_default();
        let record = self
            .object
            .status
            .as_ref()
            .and_then(|status| status.rollout.as_ref());
        let is_rolling = record.is_some_and(|record| record.plan.is_some());
        let is_away = |machine: &domain::Machine| {
            self.live.node(&machine.name).map_or(is_rolling, |node| {
                node.labels.contains_key(names::NODE_LABEL_CORDONED) || (is_rolling && !node.ready)
            })
        };
        let unavailable = usize::from(need.is_recovering);
        need.is_recovering |= self.spec.machines.iter().any(is_away);
        Others { need, unavailable }
    }

    /// The servers to release, of the machines that are `gone` from the cluster.
    pub fn released(&self, gone: &[String]) -> Vec<NodeName> {
        let is_due = |name: &&String| {
            let mut due = self.to_release.iter();
            due.any(|due| due.as_str() == *name) || self.taken_out.as_ref() == Some(*name)
        };
        let due = gone.iter().filter(is_due);
        due.filter_map(|name| name.parse().ok()).collect()
    }
}

/// A worker of a deleted pool. `None`: it is not known whether its pool is back.
fn stray<'a>(
    name: &'a str,
    node: Option<&'a Node>,
    row: Option<&'a OutOfService>,
    strays: &Strays,
    spec: &ControlPlane,
) -> Option<Machine<'a>> {
    let is_stray = node.is_none() || strays.has(name);
    if !is_stray && !strays.are_known {
        return None;
    }
    let is_final = row.is_some_and(|row| {
        matches!(
            row.stage,
            Stage::Stopping | Stage::Stopped | Stage::Deleting
        )
    });
    let settings = node.map(leftovers::settings).unwrap_or_default();
    // The pool that is back reports on its Nodes itself.
    let node = node.filter(|_| is_stray || is_final);
    Some(Machine {
        name,
        wish: if is_stray { Wish::Remove } else { Wish::Stay },
        node,
        address: node.and_then(|node| node_address(spec, node)),
        agent_port: settings.agent_port,
        server: None,
        drain_limit: settings.drain_limit,
        max_unavailable: settings.max_unavailable,
        pool: settings.pool.or_else(|| row?.pool.as_deref()),
        hold: None,
        rest: strays
            .unseen
            .get(name)
            .map(|until| leftovers::rests(*until)),
    })
}
