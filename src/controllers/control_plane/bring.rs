//! Sends new files to one machine at a time: reloadable files, and those for which static pods or the kubelet restart.

use std::sync::Arc;

use super::live::Live;
use super::memory::Context;
use super::observe::observe;
use super::plan;
use super::plan::rollout::{restarting, restarts};
use super::publish::ControlPlaneSecrets;
use super::published::Published;
use crate::controllers::error::Error;
use crate::controllers::fair_limit::Permit;
use crate::crd::ControlPlane as ControlPlaneObject;
use crate::domain::NodeName;
use crate::machine::{Change, LackingFile};
use crate::resolve::control_plane::Resolved;
use crate::rollout::next_to_reload;

/// Sends the next machine the reloadable files that it lacks.
pub async fn reload(
    published: &Published<'_>,
    live: &Live,
    permit: &mut Permit,
) -> Result<(), Error> {
    let Some(agents) = published.agents() else {
        return Ok(());
    };
    let Published {
        object,
        resolved,
        etcd,
        found,
        context,
    } = *published;
    let control_plane = &resolved.control_plane;
    let (now, time) = (context.clock.now(), context.clock.monotonic());
    let (expiries, restarts) = (&found.expiries, restarts(object));
    let machines = plan::reload::machines(restarts, control_plane, etcd, live, expiries, now, time);
    let next = next_to_reload(&machines).map(|next| &next.name);
    let account = next.and_then(|next| live.answers.account(next));
    if let Some((machine, account)) = next.zip(account)
        && let Some(change) = change(object, resolved, machine, &account.lacking, context).await?
    {
        agents.reload(&**object, &change, permit).await;
    }
    Ok(())
}

/// Sends a machine the files for which its static pods or its kubelet restart, under the `name` of the change. Returns why its
/// agent refuses them, for people.
pub async fn restart(
    published: &Published<'_>,
    machine: &str,
    name: String,
    live: &Live,
    permit: &mut Permit,
) -> Result<Option<String>, Error> {
    let (object, resolved) = (published.object, published.resolved);
    let Ok(machine) = machine.parse::<NodeName>() else {
        return Ok(None);
    };
    let agents = published.agents();
    let files = restarting(object, resolved, &machine, live);
    let Some((agents, (files, kubelet))) = agents.zip(files) else {
        return Ok(None);
    };
    let change = change(object, resolved, &machine, files, published.context);
    let Some(change) = change.await? else {
        return Ok(None);
    };
    let change = Change {
        restart: Some(name),
        kubelet,
        ..change
    };
    Ok(agents.restart(&**object, &change, permit).await)
}

/// Has the agent of a machine stop its API server if its etcd member is about to be removed.
pub async fn pause(published: &Published<'_>, live: &Live, permit: &mut Permit) {
    let change = plan::removal::pause(published.etcd, live);
    if let Some((agents, change)) = published.agents().zip(change)
        && let Some(why) = agents.restart(&**published.object, &change, permit).await
    {
        tracing::warn!(
            machine = change.machine,
            why,
            "an API server does not stop before its etcd member is removed"
        );
    }
}

/// The `lacking` files with their current contents, read from the seed because keys are not kept in memory. Has no files if
/// none of them is wanted any more. `None`: certificates are missing.
async fn change(
    object: &Arc<ControlPlaneObject>,
    resolved: &Resolved,
    machine: &NodeName,
    lacking: &[LackingFile],
    context: &Context<'_>,
) -> Result<Option<Change>, Error> {
    let mut observed = observe(Arc::clone(object), context).await?;
    let mut resolved = resolved.clone();
    let stored = ControlPlaneSecrets::new(&mut resolved, &mut observed)?;
    let render = || stored.machine(machine, context.clock.now());
    let wanted = context.load.compute(&**object, render).await;
    // The Secrets are dropped before the machine is waited for.
    context.release_reservation();
    Ok(wanted.map(|wanted| Change::new(machine.as_str(), lacking, &wanted)))
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;
    use serde_json::{Value, json};

    use super::*;
    use crate::controllers::context::tests::over;
    use crate::controllers::control_plane::memory::Memory;
    use crate::kube_ext::fixture::served;
    use crate::minimal;
    use crate::resolve::control_plane::{Inputs, resolve};
    use crate::runtime::clock::Clock;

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
        let object: Arc<ControlPlaneObject> = Arc::new(object);
        let resolved = resolve(&object, &Inputs::default()).unwrap();
        observe(Arc::clone(&object), &context).await.unwrap();
        assert!(context.is_holding());
        let machine = "cp-1".parse().unwrap();
        let changed = change(&object, &resolved, &machine, &[], &context).await;
        assert!(changed.unwrap().is_none(), "it has no certificates");
        assert!(!context.is_holding());
    }
}
