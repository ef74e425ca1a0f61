//! When Flannel is not installed: beside another network plugin, and between public addresses.

use seedbed_clients::kube_ext::call::with_causes;
use seedbed_clients::workload::{AddonClient, Presence, network_plugin};
use seedbed_core::builtin::{self, other_plugins};
use seedbed_core::crd::{Addon, BuiltinName, ControlPlaneSpec};
use seedbed_core::workload::addon::AddonObject;
use seedbed_core::workload::firewall;

use super::{content, objects};
use crate::control_plane::live::Live;
use crate::control_plane::published::Published;

/// Fails for the preset's Flannel and for its policies, if they would join another plugin. A Flannel that runs already is kept up.
pub(super) async fn refuse_second_plugin(
    published: &Published<'_>,
    live: &Live,
    addon: &Addon,
) -> Result<(), String> {
    let spec = &published.object.spec;
    let comes_with_flannel = addon.builtin.as_ref().is_some_and(|builtin| {
        builtin.name != BuiltinName::MetricsServer && builtin::is_supplied(spec, builtin.name)
    });
    if !comes_with_flannel || !other_plugins::adds_flannel(spec) {
        return Ok(());
    }
    let client = live.client(published)?;
    let running = network_plugin::providers(&client).await.map_err(|error| {
        format!(
            "cannot look for another network plugin: {}",
            with_causes(&error)
        )
    })?;
    if running.contains(&format!("{}/{}", builtin::NAMESPACE, BuiltinName::Flannel)) {
        return Ok(());
    }
    if let Some(plugin) = running.first() {
        return Err(other_plugins::refusal(&format!("DaemonSet {plugin}")));
    }
    for own in spec.enabled_addons().filter(|own| own.builtin.is_none()) {
        let read = async { objects(published, &content(published, own).await?).await };
        let found = read.await.map(|objects| other_plugins::among(&objects));
        published.context.release_reservation();
        let name = &own.name;
        match found {
            Ok(None) => {}
            Ok(Some(plugin)) => {
                return Err(other_plugins::refusal(&format!("{plugin} of addon {name}")));
            }
            // Its own row says why.
            Err(_) => {
                return Err(format!(
                    "waits until addon {name} can be read, which may be another network plugin. To get Flannel at once, add {}",
                    builtin::entry(BuiltinName::Flannel)
                ));
            }
        }
    }
    Ok(())
}

/// No delivery has checked the machines that boot from user data. A Flannel that runs already is left to a finding.
pub(super) async fn refuse_public_addresses(
    spec: &ControlPlaneSpec,
    addon: &Addon,
    client: &mut AddonClient,
    objects: &[AddonObject],
) -> Result<(), String> {
    let is_flannel = (addon.builtin.iter()).any(|builtin| builtin.name == BuiltinName::Flannel);
    if is_flannel
        && firewall::refuses_public_addresses(spec)
        && let Some(address) = firewall::first_public_address(spec, [])
        && let Some(pods) = objects.iter().find(|object| object.kind == "DaemonSet")
        && client.presence(pods).await? == Presence::Missing
    {
        return Err(firewall::public_refusal(address));
    }
    Ok(())
}
