//! `seedbed renew`: asks the operator for new certificates on the machines of a control plane or an etcd cluster.

use std::error::Error;
use std::io::Write;

use clap::Args;
use kube::Api;
use kube::api::{Patch, PatchParams};
use seedbed_clients::kube_ext::guarded::Guarded;
use seedbed_core::crd::{ControlPlane, EtcdCluster};
use seedbed_core::domain::rfc3339;
use seedbed_core::objects::names;
use serde_json::{Value, json};

use super::seed::{self, Owner};
use crate::context::Context;

/// Renew certificates now, while the cluster serves.
///
/// Agents (spec.agent) bring them to one machine after another. With profile Kubeadm, a rollout then restarts the controller
/// manager and the scheduler. Uses the current kubeconfig. docs/certificates.md says which
/// certificates are renewed, and when without this command.
#[derive(Args)]
pub(super) struct Renew {
    /// Name of a ControlPlane, or else of an EtcdCluster. Default: the only cluster.
    name: Option<String>,

    /// Namespace. Default: the current context's, or else the only one that fits.
    #[arg(short, long)]
    namespace: Option<String>,
}

/// Requests the renewal, and prints how to follow it.
pub(super) async fn renew(
    context: &Context,
    args: Renew,
    out: &mut impl Write,
) -> Result<(), Box<dyn Error>> {
    let (client, namespace, name) =
        seed::choose(context, args.name.as_deref(), args.namespace.as_deref()).await?;
    let name = &name;
    let found = seed::required_owner(&client, &namespace, name).await?;
    let patch = Patch::Merge(request(&rfc3339(context.clock.now())));
    let parameters = PatchParams::default();
    let (kind, patched) = match found {
        Owner::ControlPlane(object) => {
            check(object.spec.has_agent())?;
            let api: Api<Guarded<ControlPlane>> = Api::namespaced(client, &namespace);
            let patched = api.patch(name, &parameters, &patch).await;
            ("ControlPlane", patched.map(drop))
        }
        Owner::EtcdCluster(object) => {
            check(object.spec.has_agent())?;
            let api: Api<Guarded<EtcdCluster>> = Api::namespaced(client, &namespace);
            let patched = api.patch(name, &parameters, &patch).await;
            ("EtcdCluster", patched.map(drop))
        }
    };
    patched.map_err(|error| super::reason(&error))?;
    writeln!(
        out,
        "{kind} {namespace}/{name}: its machines get new certificates, one after another.\n\
         seedbed plan {name} -n {namespace} says whether anything has to restart, or awaits your approval.\n\
         certificatesExpire in status.machines says when each one uses them: \
         kubectl -n {namespace} get {}s.seedbed.dev {name} -o yaml",
        kind.to_lowercase()
    )?;
    Ok(())
}

/// Fails without agents, because nobody else brings new certificates to the machines.
fn check(has_agent: bool) -> Result<(), String> {
    if has_agent {
        return Ok(());
    }
    Err(
        "spec.agent is not enabled, so that machines get new certificates only when they boot from their Secrets again; \
         docs/certificates.md says how"
            .to_owned(),
    )
}

/// A patch that requests renewal of all leaves issued before this time.
fn request(time: &str) -> Value {
    json!({"metadata": {"annotations": {names::ANNOTATION_RENEW: time}}})
}

#[cfg(test)]
mod tests {
    use seedbed_core::resolve::control_plane::{Inputs, resolve};

    use super::*;
    use crate::minimal;

    #[test]
    fn the_operator_is_asked_where_agents_bring_certificates() {
        let object = |spec: Value, metadata: &Value| -> ControlPlane {
            minimal::three_machines(json!({"spec": spec, "metadata": metadata["metadata"]}))
        };
        let time = "2027-01-01T00:00:00Z";
        let without = object(json!({}), &request(time));
        assert!(
            check(without.spec.has_agent())
                .unwrap_err()
                .contains("spec.agent")
        );
        let agent = json!({"agent": {"enabled": true, "image": "seedbed:1"}});
        let with = object(agent, &request(time));
        assert_eq!(check(with.spec.has_agent()), Ok(()));
        let resolved = resolve(&with, &Inputs::default()).unwrap();
        let asked = resolved.control_plane.renewal_requested;
        assert_eq!(asked, Some(time.parse().unwrap()));
    }

    /// A mistyped time must not stop anything else.
    #[test]
    fn what_is_no_time_asks_for_nothing() {
        let patch = request("yesterday");
        let object: ControlPlane = minimal::three_machines(patch);
        let resolved = resolve(&object, &Inputs::default()).unwrap();
        assert_eq!(resolved.control_plane.renewal_requested, None);
    }
}
