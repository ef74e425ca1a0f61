//! The facts for the policy that changes one machine at a time, as etcd's quorum allows.

use std::collections::BTreeMap;

use jiff::Timestamp;
use kube::ResourceExt;

use super::{GroupMachine, MachineGroup, Role};
use crate::bounds::Bound;
use crate::crd::{EtcdCluster, RolloutStatus, RolloutStrategy};
use crate::domain::{Machine, untrusted};
use crate::machine::MachinePod;
use crate::objects::marks::Mark;
use crate::pki::policy::expires_soon;
use crate::rollout::{
    Closed, Facts, InPlace, Kind, MachineAnswers, PlanStep, Running, Serving, announced, approved,
    is_alone_and_silent, marked, open_window, repaired, requested_releases, requested_windows,
    unsettled_etcd, unusable, window_on_record,
};

/// What the seed says about the machines of a ControlPlane or an EtcdCluster.
pub struct Seed<'a, K> {
    pub object: &'a K,
    pub recorded: Option<&'a RolloutStatus>,
    /// Number of machines that should serve.
    pub replicas: i32,
    /// The machines that serve, and the spares.
    pub inventory: [&'a [Machine]; 2],
    /// The EtcdCluster with members on these machines.
    pub etcd: Option<&'a EtcdCluster>,
    pub marks: &'a BTreeMap<String, Mark>,
}

impl<K: ResourceExt> Seed<'_, K> {
    fn inventory(&self) -> impl Iterator<Item = &Machine> {
        self.inventory.into_iter().flatten()
    }

    /// Which annotation of a machine a person has to remove before another one begins.
    fn marked(&self) -> Option<String> {
        let changing = self.recorded.and_then(|record| record.machine.as_deref());
        let name = self.object.name_any();
        marked(&name, self.inventory(), self.marks, changing)
    }

    /// Whether a person has to remove an annotation before another machine begins.
    pub fn has_leftover(&self) -> bool {
        announced(self.object).or_else(|| self.marked()).is_some()
    }

    /// Adds the seed to the `facts` about the machines. `held` is the kind's own reason why no machine may begin.
    pub fn add_to(&self, facts: Facts, held: Option<String>) -> Facts {
        let recorded = self.recorded.cloned().unwrap_or_default();
        let repaired = repaired(&facts.machines, facts.strategy);
        let windows = requested_windows(self.inventory(), self.marks);
        let asks_etcd = self.asks_etcd(&facts);
        let unsettled = announced(self.object)
            .or_else(|| unsettled_etcd(self.etcd, repaired).filter(|_| asks_etcd))
            .or(held)
            .or_else(|| self.marked());
        let [_, spares] = self.inventory;
        let is_free = |spare: &&Machine| unusable(spare, self.marks).is_none();
        Facts {
            approved: approved(self.object),
            generation: self.object.meta().generation,
            replicas: usize::try_from(self.replicas).unwrap_or_default(),
            free_spares: spares.iter().filter(is_free).count(),
            requested: requested_releases(self.inventory(), self.marks),
            // Where no member has to allow a restart, the request opens the window.
            open_window: match asks_etcd {
                true => open_window(self.etcd),
                false => window_on_record(&recorded, &windows),
            },
            unsettled: unsettled.map(|why| untrusted(&why, Bound::UntrustedMessage.limit())),
            windows,
            recorded,
            ..facts
        }
    }

    /// Whether etcd has a say. Its only member has none while it is down and waits for the files that may repair it.
    pub fn asks_etcd(&self, facts: &Facts) -> bool {
        let is_repair = match facts.kind {
            Kind::ControlPlane => facts.is_down,
            Kind::EtcdCluster => repaired(&facts.machines, facts.strategy).is_some(),
        };
        !(facts.is_etcd_elsewhere || (is_repair && is_alone_and_silent(self.etcd)))
    }
}

impl MachineGroup<'_> {
    /// The facts that the spec and the machines give, as if no rollout had begun. For `is_down` see [`Facts::is_down`].
    pub fn quorum_facts(&self, answers: &MachineAnswers, is_down: bool, now: Timestamp) -> Facts {
        let machines = self.machines.iter().map(|machine| {
            let in_place = self.in_place(machine);
            let published = machine.revisions.published.unwrap_or_default();
            let lasting = machine.desired.map(|desired| &*desired.lasting_revision);
            let member = machine.member;
            Serving {
                name: machine.name.to_string(),
                wanted: published.to_owned(),
                lasting: lasting.unwrap_or(published).to_owned(),
                running: running(machine, is_down && restarts_api_server(&in_place)),
                has_booted: member.map_or(machine.node.is_some(), |member| member.has_started),
                leads: member.is_some_and(|member| member.leads),
                is_ready: machine.is_ready(),
                is_emergency: self.is_emergency(machine, answers, now),
                in_place,
            }
        });
        let mut machines: Vec<Serving> = machines.collect();
        self.postpone_boots(&mut machines);
        Facts {
            kind: self.kind(),
            namespace: self.namespace.to_owned(),
            name: self.name.to_owned(),
            strategy: self.rollout.strategy,
            approval: self.rollout.approval,
            machines,
            replicas: self.machines.len(),
            closed: Closed::at(&self.rollout.windows, now),
            is_down,
            now,
            watched: answers.watched,
            ..Facts::default()
        }
    }

    /// Lets machines that lack only their commands count as current while agents have anything left to bring, which they
    /// would hold otherwise.
    fn postpone_boots(&self, machines: &mut [Serving]) {
        let has_steps = |one: &Serving| {
            let found = one.in_place.as_ref();
            found.is_ok_and(|found| !found.steps.is_empty() || !found.kubelet.is_empty())
        };
        if self.rollout.strategy != RolloutStrategy::InPlace || !machines.iter().any(has_steps) {
            return;
        }
        for (serving, machine) in machines.iter_mut().zip(&self.machines) {
            let lacks_only_commands = machine.account().is_some_and(|account| {
                account.lacks_commands() && account.obstacle(Some(true), "").is_none()
            });
            let waits = lacks_only_commands && self.fault.is_none() && !has_steps(serving);
            if let (true, Ok(in_place)) = (waits && serving.is_outdated(), &mut serving.in_place) {
                in_place.obstacle = None;
                serving.running = Running::Revision(serving.wanted.clone());
            }
        }
    }

    /// Whether a machine uses a certificate that is about to expire, and gets the next one only by a restart or by being
    /// reimaged. Agents replace all other certificates, and etcd reloads all of its own.
    fn is_emergency(
        &self,
        machine: &GroupMachine<'_>,
        answers: &MachineAnswers,
        now: Timestamp,
    ) -> bool {
        let served = answers.served.get(machine.name).copied();
        let used = match machine.account() {
            Some(account) => account.expires,
            None => served.filter(|served| Some(*served) < machine.newest_certificate),
        };
        self.role == Role::ControlPlane
            && used.is_some_and(|used| expires_soon(used, self.leaf_validity, now))
    }
}

/// What a machine runs. `is_repaired`: its API server is down, so that nothing shows its Node, and its agent can restart that.
fn running(machine: &GroupMachine<'_>, is_repaired: bool) -> Running {
    // No published revision is empty, so this is older than any.
    let unnamed = || Running::Revision(String::new());
    match machine.revision() {
        _ if !machine.has_joined() && is_repaired => unnamed(),
        _ if !machine.has_joined() => Running::Nothing,
        _ if machine.is_silent() && !machine.is_current() => Running::Unknown,
        Some(revision) => Running::Revision(revision.to_owned()),
        // The status lost the revision while no API server answered, or the machine was booting at the publication.
        None if machine.has_old_disk || machine.has_booted_so() => unnamed(),
        None => Running::Unknown,
    }
}

/// Whether the steps of an agent restart the API server. Those for new etcd files do as well.
fn restarts_api_server(in_place: &Result<InPlace, String>) -> bool {
    let mut steps = PlanStep::read(in_place.iter().flat_map(|in_place| &in_place.steps));
    steps.any(|step| step.pod() == Some(MachinePod::ApiServer))
}
