//! Recognizes other network plugins, beside which a preset must not install its Flannel: both would configure every pod, and
//! may share the port of VXLAN. A Flannel that the user has written is the user's decision.

use serde_json::Value;

use super::{entry, is_supplied};
use crate::crd::{BuiltinName, ControlPlaneSpec};
use crate::domain::{elements, untrusted};
use crate::workload::addon::AddonObject;

/// In the names of DaemonSets that install a CNI plugin which works on top of another.
const COMPANIONS: [&str; 8] = [
    "cni-plugins",
    "consul",
    "istio",
    "kuma",
    "linkerd",
    "multus",
    "sriov",
    "whereabouts",
];

/// Whether the preset adds Flannel to this spec.
pub fn adds_flannel(spec: &ControlPlaneSpec) -> bool {
    is_supplied(spec, BuiltinName::Flannel)
}

/// Whether a DaemonSet with this name and these host paths provides the pod network.
pub fn is_plugin<'a>(name: &str, mut host_paths: impl Iterator<Item = &'a str>) -> bool {
    host_paths.any(|path| path.starts_with("/etc/cni"))
        && !COMPANIONS.iter().any(|companion| name.contains(companion))
}

/// The object of an addon that installs a network plugin, for a message.
pub fn among(objects: &[AddonObject]) -> Option<String> {
    let installs = |object: &&AddonObject| {
        let pod = &object.value["spec"]["template"]["spec"];
        let host_paths =
            elements(&pod["volumes"]).filter_map(|volume| volume["hostPath"]["path"].as_str());
        // Calico's operator creates the DaemonSet later.
        let is_calico = |container: &Value| {
            container["image"]
                .as_str()
                .is_some_and(|image| image.contains("tigera/operator"))
        };
        match object.kind.as_str() {
            "DaemonSet" => is_plugin(&object.name, host_paths),
            "Deployment" => elements(&pod["containers"]).any(is_calico),
            _ => false,
        }
    };
    let found = objects.iter().find(installs)?;
    Some(untrusted(&found.to_string(), 128))
}

/// Why the preset's Flannel is not installed beside the `plugin`, and both ways out.
pub fn refusal(plugin: &str) -> String {
    format!(
        "the preset would add Flannel beside {plugin}; name your plugin's addon network, or add {{name: network, disabled: \
         true}}. To get Flannel anyway, add {}",
        entry(BuiltinName::Flannel)
    )
}
