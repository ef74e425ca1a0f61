//! Finds, without a cluster, where the preset's Flannel would join another network plugin. The operator checks the cluster, too.

use seedbed_core::builtin::{self, other_plugins};
use seedbed_core::crd::{Addon, BuiltinName, ControlPlaneSpec};
use seedbed_core::workload::addon;

use super::Manifest;

impl Manifest {
    pub(super) fn check_network_plugin(&self, spec: &ControlPlaneSpec) -> Result<(), String> {
        let plugin = other_plugins::adds_flannel(spec).then(|| self.own_network_plugin(spec));
        match plugin.flatten() {
            Some(plugin) => Err(format!("spec.addons: {}", other_plugins::refusal(&plugin))),
            None => Ok(()),
        }
    }

    /// Why the `new` spec must not follow this manifest's `old` one: it drops the addon of a plugin, whose objects stay.
    pub(crate) fn dropped_network_plugin(
        &self,
        old: &ControlPlaneSpec,
        new: &ControlPlaneSpec,
    ) -> Option<String> {
        if !other_plugins::adds_flannel(new) || builtin::has(old, BuiltinName::Flannel) {
            return None;
        }
        let plugin = self.own_network_plugin(old)?;
        let refusal = other_plugins::refusal(&format!("{plugin}, which stays in the cluster"));
        Some(format!("spec.addons: {refusal}"))
    }

    /// The user's addon that installs a network plugin, for a message. That named `network` counts even without its content.
    fn own_network_plugin(&self, spec: &ControlPlaneSpec) -> Option<String> {
        let plugin = |own: &Addon| {
            if own.name == builtin::entry_name(BuiltinName::Flannel) {
                return Some(format!("the plugin of addon {}", own.name));
            }
            let objects = addon::objects(&self.addon_content(spec, own)?).ok()?;
            Some(format!(
                "{} of addon {}",
                other_plugins::among(&objects)?,
                own.name
            ))
        };
        spec.enabled_addons()
            .filter(|own| own.builtin.is_none())
            .find_map(plugin)
    }
}
