//! `seedbed reboot`: asks the operator to reboot the machines of an object, one after another.

use std::error::Error;
use std::fmt::Debug;
use std::io::Write;

use clap::Args;
use k8s_openapi::NamespaceResourceScope;
use kube::api::{Patch, PatchParams};
use kube::{Api, Client, Resource};
use seedbed_clients::kube_ext::guarded::Guarded;
use seedbed_core::crd::{ControlPlane, EtcdCluster, NodePool, RolloutStrategy};
use seedbed_core::domain::rfc3339;
use serde::de::DeserializeOwned;
use serde_json::json;

use super::seed::{self, Owner};
use crate::context::Context;

/// Reboot machines one after another, for example for a new kernel.
///
/// Sets spec.rollout.reboot.after to the present time. Drains, approvals, maintenance windows and etcd's rules apply as in
/// any rollout. Uses the current kubeconfig.
#[derive(Args)]
pub(super) struct Reboot {
    /// Name of a ControlPlane, or else of an EtcdCluster or a NodePool. Default: the only cluster.
    name: Option<String>,

    /// Namespace. Default: the current context's, or else the only one that fits.
    #[arg(short, long)]
    namespace: Option<String>,

    /// Do not ask. It only asks if NAME is left out.
    #[arg(short, long)]
    yes: bool,

    /// Only print the lines for a manifest in Git.
    #[arg(long)]
    print: bool,
}

/// Requests the reboots, and prints how to follow them.
pub(super) async fn reboot(
    context: &Context,
    args: Reboot,
    out: &mut impl Write,
) -> Result<(), Box<dyn Error>> {
    let after = rfc3339(context.clock.now());
    if args.print {
        writeln!(
            out,
            "spec:\n  rollout:\n    reboot:\n      after: \"{after}\""
        )?;
        return Ok(());
    }
    let (client, namespace, name) =
        seed::choose(context, args.name.as_deref(), args.namespace.as_deref()).await?;
    let name = &name;
    let question = format!("Reboot the machines of {namespace}/{name}, one after another?");
    context.confirm(&question, args.yes || args.name.is_some())?;
    let target = (&client, namespace.as_str(), name.as_str());
    let kind = match seed::owner_of_machines(&client, &namespace, name).await? {
        Some(Owner::ControlPlane(object)) => {
            let strategy = object.spec.rollout.as_ref().and_then(|of| of.strategy);
            request::<ControlPlane>(target, strategy, &after).await?
        }
        Some(Owner::EtcdCluster(object)) => {
            let strategy = object.spec.rollout.as_ref().and_then(|of| of.strategy);
            request::<EtcdCluster>(target, strategy, &after).await?
        }
        None => {
            let pool = seed::find_pool(&client, &namespace, name).await?;
            let pool = pool.ok_or_else(|| seed::nothing(name, &namespace))?;
            let strategy = pool.spec.rollout.as_ref().and_then(|of| of.strategy);
            request::<NodePool>(target, strategy, &after).await?
        }
    };
    writeln!(
        out,
        "{kind} {namespace}/{name}: machines that booted before {after} reboot, one after another.\n\
         Follow them with: seedbed plan {name} -n {namespace}"
    )?;
    Ok(())
}

/// Sets the time in the spec of an object with this `strategy`. Returns its kind.
async fn request<K>(
    (client, namespace, name): (&Client, &str, &str),
    strategy: Option<RolloutStrategy>,
    after: &str,
) -> Result<String, String>
where
    K: Resource<Scope = NamespaceResourceScope, DynamicType = ()>,
    K: Clone + Debug + DeserializeOwned,
{
    let kind = K::kind(&());
    if strategy != Some(RolloutStrategy::InPlace) {
        return Err(format!(
            "spec.rollout.strategy of {kind} {namespace}/{name} is {:?}, and only InPlace reboots machines; set that, or \
             reboot them by hand as docs/maintenance.md says",
            strategy.unwrap_or_default()
        ));
    }
    let patch = Patch::Merge(json!({"spec": {"rollout": {"reboot": {"after": after}}}}));
    let api: Api<Guarded<K>> = Api::namespaced(client.clone(), namespace);
    let patched = api.patch(name, &PatchParams::default(), &patch).await;
    patched.map_err(|error| super::reason(&error))?;
    Ok(kind.into_owned())
}
