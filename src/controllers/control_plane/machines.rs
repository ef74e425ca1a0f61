//! The machines of a control plane whose configs are published, for the driver of machines.
//!
//! Only what other kinds lack is here: `probe` talks to API servers, `images` has machines pull images, and `next_release` finds
//! what an upgrade would leave behind.

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use kube::Client;
use seedbed_clients::agent::AgentClient;
use seedbed_core::crd::ControlPlane;
use seedbed_core::domain::NodeName;
use seedbed_core::machine::{LackingFile, MachineSpec};
use seedbed_core::resolve::control_plane::Resolved;
use seedbed_core::resolve::fields::user_files;
use seedbed_core::rollout::turn;
use tokio::time::timeout;

use super::live::Live;
use super::memory::Context;
use super::observe::observe;
use super::old_disks::with_older_certificate;
use super::plan::removal;
use super::plan::rollout::{policy, restarts};
use super::plan::rotation;
use super::plan::upgrade::of_running_release;
use super::progress::Next;
use super::publish::ControlPlaneSecrets;
use super::published::Published;
use super::{act, catching_up, departures, etcd, images, missing_nodes, next_release, probe};
use crate::error::{Error, Stop};
use crate::fair_limit::Permit;
use crate::machines::Source;

/// The pause after an agent has ended a change. A hostile one may say so at each reconcile.
const AFTER_CHANGE: Duration = Duration::from_millis(200);

/// An operator that is catching up looks at served certificates within this time.
const HANDSHAKES_PUT_OFF: Duration = Duration::from_secs(600);

/// Probes the machines, except right after the first publication of their configs: none can have booted yet, and the status
/// should report the configs without delay.
pub async fn probe_machines(published: &Published<'_>, permit: &mut Permit) -> Result<Live, Error> {
    let (object, context, found) = (published.object, published.context, published.found);
    let unprobed = Live {
        revisions: found.revisions.clone(),
        ..Live::default()
    };
    // The first status that reports the published configs adds the rows. A cluster that was taken back has a version before that.
    let status = object.status.as_ref();
    if status.is_none_or(|status| status.machines.is_empty() && status.version.is_none()) {
        return Ok(unprobed);
    }
    let control_plane = &published.resolved.control_plane;
    let served = of_running_release(object, control_plane);
    let release = control_plane.version;
    let mut origins = etcd::origins(published.etcd, release, &found.revisions, &found.wanted);
    for (machine, boots) in &found.held_back {
        if let Some(origin) = origins.get_mut(machine) {
            origin.revision.clone_from(&boots.revision);
            origin.boot_revision.clone_from(&boots.boot_revision);
            origin.release = boots.version.unwrap_or(release);
        }
    }
    let probed = async {
        let (driver, listed) = (published.driver(), published.group(&unprobed));
        // The next step depends on all machines, so none of their reports may be old.
        let is_changing = restarts(object)
            || !listed.hosts.trials.is_empty()
            || found.keys.under_way().next().is_some()
            || removal::awaited(published.etcd).is_some();
        let rows = || object.status.iter().flat_map(|status| &status.machines);
        let lacks_kubelet = |name: &NodeName| {
            rows().any(|row| row.name == name.as_str() && row.kubelet_down.is_some())
        };
        let changing = |name: &NodeName| is_changing || lacks_kubelet(name);
        let (probed, answers) = futures::join!(
            probe::probe(object, &served, found, origins, context),
            driver.ask_agents(&listed, &found.wanted, &changing)
        );
        let mut live = Live {
            revisions: found.revisions.clone(),
            answers,
            ..probed?
        };
        let group = published.group(&live);
        let servers = published.servers(puts_off_handshakes(published, &live));
        let served = driver.served_certificates(&group, &servers).await;
        // A copy of the keys may be from the first day, and be taken back while no API server is ready.
        let kept = status.and_then(|status| status.kept.as_ref());
        if live.api_version.is_none() && kept.is_some_and(|kept| kept.taken_back.is_some()) {
            let found = driver.other_api_server_version(&group).await;
            live.api_version = found.filter(|found| found.minor > release.minor);
        }
        live.answers.take_in(served);
        if control_plane.etcd.external().is_some() {
            let name = &control_plane.name;
            live.old_disks = with_older_certificate(name, &found.expiries, &live.answers);
        }
        live.images = images::pull(published, &live).await;
        live.left_behind = match next_release::left_behind(published, &live).await {
            Ok(found) => found,
            Err(why) => {
                // Unlike what it would have found, this passes without anybody's help.
                live.problems.extend(live.any_ready().then(|| why.clone()));
                Some(why)
            }
        };
        Ok::<_, Error>(live)
    };
    permit.while_waiting(Box::pin(probed)).await
}

fn puts_off_handshakes(published: &Published<'_>, live: &Live) -> bool {
    // A machine that lacks files is about to serve other certificates.
    let mut accounts = live.answers.agents.values().flatten();
    catching_up::puts_off(HANDSHAKES_PUT_OFF, published.object, published.context)
        && accounts.all(|account| account.lacking.is_empty())
}

/// Lets machines go that leave, and changes the next one. Also returns what is left of an upgrade. `None`: the marks on machine
/// configs are not known yet.
pub async fn roll_out(
    published: &Published<'_>,
    live: &mut Live,
    to_release: &[NodeName],
    permit: &mut Permit,
) -> Result<Option<Box<Next>>, Error> {
    let (object, etcd, context) = (published.object, published.etcd, published.context);
    let (driver, group) = (published.driver(), published.group(live));
    let source = Probed { published, live };
    let pause = Vec::from_iter(removal::pause(etcd, live));
    driver.take(&group, &pause, &source, permit).await?;
    let Some(marks) = act::marks(object, context).await? else {
        return Ok(None);
    };
    let missing = missing_nodes::due(published, live, &group, &marks);
    driver.take(&group, &missing, &source, permit).await?;
    let times = (context.clock.now(), context.clock.steady());
    let may_roll_out = !rotation::awaits_copy(object, &published.found.keys, live);
    let policy = may_roll_out.then(|| {
        policy(
            object,
            published.resolved,
            etcd,
            live,
            &group,
            &marks,
            times,
        )
    });
    let facts = policy.as_ref().map(|policy| &policy.facts);
    let departures = Box::pin(departures::advance(
        published, live, &marks, to_release, facts,
    ));
    let departures = permit.while_waiting(departures).await?;
    let Some(mut policy) = policy else {
        live.departures = departures;
        return Ok(None);
    };
    let awaited_turn = match &departures {
        Some(departures) => departures.rollout_waits.clone(),
        None => turn::need(&policy.facts)
            .wants_next
            .then(|| "the Nodes cannot be read".to_owned()),
    };
    policy.facts.unprepared = policy.facts.unprepared.or(awaited_turn);
    let rolled = driver.roll_out(&group, &live.answers, &policy, &source, permit);
    let rolled = Box::pin(rolled).await?;
    live.answers.attempts = rolled.attempts;
    live.departures = departures;
    Ok(Some(Box::new(Next {
        decision: rolled.decision,
        standing: rolled.standing,
        upgrade: policy.facts.upgrade,
        closed: policy.facts.closed,
    })))
}

/// The agent that is making the change of a rollout.
pub fn busy_agent(published: &Published<'_>, live: &Live) -> Option<AgentClient> {
    let control_plane = &published.resolved.control_plane;
    let machine = control_plane.machines.iter().find(|machine| {
        let account = live.answers.agents.get(&machine.name);
        let restart = account.and_then(|account| account.as_ref().ok()?.last_restart.as_ref());
        restart.is_some_and(|restart| restart.step.is_some())
    })?;
    restarts(published.object).then(|| published.agent_of(machine))?
}

/// Spends the start of a `pause` waiting for the end of that agent's change. Returns what is left of the pause.
pub async fn await_change(
    agent: Option<AgentClient>,
    pause: Duration,
    context: &Context<'_>,
) -> Duration {
    let Some(agent) = agent else { return pause };
    let began = context.clock.monotonic();
    if timeout(pause, agent.change_ends_soon()).await == Ok(true) {
        return pause.min(AFTER_CHANGE);
    }
    pause.saturating_sub(context.clock.monotonic().saturating_sub(began))
}

/// A control plane, and what its machines have answered.
struct Probed<'a> {
    published: &'a Published<'a>,
    live: &'a Live,
}

impl Source for Probed<'_> {
    fn render<'a>(
        &'a self,
        machine: &'a NodeName,
        _: &'a [LackingFile],
    ) -> BoxFuture<'a, Result<Option<MachineSpec>, Stop<String>>> {
        let of = self.published;
        Box::pin(async { Ok(render(of.object, of.resolved, machine, of.context).await?) })
    }

    fn workload(&self) -> Result<Client, String> {
        self.live.client(self.published)
    }
}

/// Renders a machine from the Secrets in the seed. `None`: certificates are missing.
async fn render(
    object: &Arc<ControlPlane>,
    resolved: &Resolved,
    machine: &NodeName,
    context: &Context<'_>,
) -> Result<Option<MachineSpec>, Error> {
    let mut observed = observe(Arc::clone(object), context).await?;
    let mut resolved = resolved.clone();
    let files = user_files(object.spec.machine_config.as_ref(), &observed.contents);
    resolved.control_plane.files.extend(files);
    let stored = ControlPlaneSecrets::new(&mut resolved, &mut observed)?;
    let render = || stored.machine(machine, context.clock.now());
    let desired = context.load.compute(&**object, render).await;
    // The Secrets are dropped before the machine is waited for.
    context.release_reservation();
    Ok(desired)
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;
    use seedbed_clients::fixture::served;
    use seedbed_clients::runtime::clock::Clock;
    use seedbed_core::resolve::control_plane::{Inputs, resolve};
    use serde_json::{Value, json};

    use super::*;
    use crate::context::tests::over;
    use crate::control_plane::memory::Memory;
    use crate::minimal;

    /// A seed with one Secret of the ControlPlane.
    fn answer(_: &str, address: &str) -> (u16, Value) {
        let owner = json!([{"apiVersion": "seedbed.dev/v1alpha1", "kind": "ControlPlane",
            "name": "prod", "uid": "u", "controller": true, "blockOwnerDeletion": true}]);
        let secret = json!({"metadata": {"name": "prod-other", "ownerReferences": owner}});
        match address.contains("/secrets?") {
            true => (200, json!({"metadata": {}, "items": [secret]})),
            false => (
                404,
                json!({"status": "Failure", "reason": "NotFound", "code": 404}),
            ),
        }
    }

    /// All control planes may get new files at the same time. While they wait for their agents, others need the memory.
    #[tokio::test(flavor = "multi_thread")]
    async fn no_memory_is_reserved_while_a_machine_gets_its_files() {
        let clock = Clock::manual(Timestamp::UNIX_EPOCH);
        let shared = over(served(answer), &clock);
        let memory = Memory::default();
        let context = Context::new(&shared, &memory);
        let object = minimal::control_plane(json!({"metadata": {"uid": "u"}}));
        let object: Arc<ControlPlane> = Arc::new(object);
        let resolved = resolve(&object, &Inputs::default()).unwrap();
        observe(Arc::clone(&object), &context).await.unwrap();
        assert!(context.is_holding());
        let machine = "cp-1".parse().unwrap();
        let rendered = render(&object, &resolved, &machine, &context).await;
        assert!(rendered.unwrap().is_none(), "it has no certificates");
        assert!(!context.is_holding());
    }
}
