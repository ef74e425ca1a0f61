//! The manifests of built-in addons. Pure.
//!
//! An addon has one template for all of its versions. It is applied when its [`Rendered::inputs`] change, and not when its text
//! does, so a later Seedbed can improve a template without restarting anybody's network.

use ipnet::IpNet;
use serde_json::json;

use crate::crd::{Addon, Builtin, BuiltinName, ControlPlaneSpec};
use crate::domain::show;
use crate::machine::programs::numbers;
use crate::versions::DEFAULT_REPOSITORY;

pub mod other_plugins;
#[cfg(test)]
mod tests;

/// Each addon has one DaemonSet or Deployment in this namespace, with the addon's name.
pub const NAMESPACE: &str = "kube-system";
/// Without this kernel module, `network-policies` runs and enforces nothing.
pub const POLICY_MODULE: &str = "nft_queue";

struct Known {
    repository: &'static str,
    image: &'static str,
    /// The oldest version that fits the template.
    oldest: &'static str,
    /// Only a tag whose image is published: a release may have none yet.
    newest: &'static str,
    template: &'static str,
}

fn known(name: BuiltinName) -> Known {
    match name {
        BuiltinName::Flannel => Known {
            repository: "ghcr.io/flannel-io",
            image: "flannel",
            oldest: "v0.28.4",
            newest: "v0.29.0",
            template: include_str!("flannel.yaml"),
        },
        BuiltinName::NetworkPolicies => Known {
            repository: "registry.k8s.io/networking",
            image: "kube-network-policies",
            oldest: "v1.1.1",
            newest: "v1.2.0",
            template: include_str!("network-policies.yaml"),
        },
        BuiltinName::MetricsServer => Known {
            repository: "registry.k8s.io/metrics-server",
            image: "metrics-server",
            oldest: "v0.9.0",
            newest: "v0.9.2",
            template: include_str!("metrics-server.yaml"),
        },
    }
}

/// The name of its entry in `spec.addons`, as presets have it.
pub fn entry_name(name: BuiltinName) -> &'static str {
    match name {
        BuiltinName::Flannel => "network",
        BuiltinName::NetworkPolicies => "policies",
        BuiltinName::MetricsServer => "metrics",
    }
}

/// The entry of `spec.addons` for the newest version, as one line of YAML.
pub fn entry(name: BuiltinName) -> String {
    let (addon, version) = (entry_name(name), known(name).newest);
    format!("{{name: {addon}, builtin: {{name: {name}, version: {version}}}}}")
}

/// The built-in addons of a spec.
pub fn all(spec: &ControlPlaneSpec) -> impl Iterator<Item = (&Addon, &Builtin)> {
    let addons = spec.enabled_addons();
    addons.filter_map(|addon| Some((addon, addon.builtin.as_ref()?)))
}

pub fn has(spec: &ControlPlaneSpec, name: BuiltinName) -> bool {
    all(spec).any(|(_, builtin)| builtin.name == name)
}

/// Whether the spec has this addon from its preset, and not from the user.
pub fn is_supplied(spec: &ControlPlaneSpec, name: BuiltinName) -> bool {
    let mut supplied = spec.supplied.fields();
    supplied.any(|(_, entry)| entry["builtin"]["name"] == name.as_str())
}

/// The addons that a cluster can do without. Nothing waits for them.
fn optional(spec: &ControlPlaneSpec) -> impl Iterator<Item = (&Addon, &Builtin)> {
    all(spec).filter(|(_, builtin)| builtin.name != BuiltinName::Flannel)
}

/// Whether the entry of `spec.addons` with this name is one that a cluster can do without.
pub fn is_optional(spec: &ControlPlaneSpec, name: &str) -> bool {
    optional(spec).any(|(addon, _)| addon.name == name)
}

/// The optional addon that a pod, DaemonSet or Deployment belongs to.
pub fn optional_owner(spec: &ControlPlaneSpec, namespace: &str, name: &str) -> Option<BuiltinName> {
    let mut owners = optional(spec).map(|(_, builtin)| builtin.name);
    owners.find(|owner| namespace == NAMESPACE && name.starts_with(owner.as_str()))
}

/// Whether an addon may be a network plugin. Without one, nothing in the spec makes Nodes Ready.
pub fn may_have_network(spec: &ControlPlaneSpec) -> bool {
    spec.enabled_addons().count() > optional(spec).count()
}

/// A note for each addon of which Seedbed knows a newer version.
pub fn newer(spec: &ControlPlaneSpec) -> impl Iterator<Item = String> {
    all(spec).filter_map(|(addon, Builtin { name, version, .. })| {
        let (addon, newest) = (&addon.name, known(*name).newest);
        (numbers(version)? < numbers(newest)?).then(|| {
            format!("spec.addons[{addon}].builtin.version is {version}; Seedbed knows {newest}")
        })
    })
}

pub struct Rendered {
    pub text: String,
    /// What the text has from the spec. Its hash is stored, so its form must never change.
    pub inputs: String,
}

/// The manifest of one of the addons of `spec`. An error continues a sentence that begins with the addon.
pub fn render(spec: &ControlPlaneSpec, builtin: &Builtin) -> Result<Rendered, String> {
    let (Builtin { name, version, .. }, known) = (builtin, known(builtin.name));
    if numbers(version) < numbers(known.oldest) {
        let (version, oldest) = (show(version), known.oldest);
        return Err(format!(
            "has builtin.version {version}, but Seedbed's manifest needs {name} {oldest} or later; write {}",
            known.newest
        ));
    } else if all(spec).filter(|(_, other)| other.name == *name).count() > 1 {
        return Err(format!(
            "has builtin.name {name}, as another addon does; remove one of them"
        ));
    }
    let image = image(spec, builtin);
    let (text, settings) = match name {
        BuiltinName::Flannel => {
            let ranges = pod_ranges(spec)?;
            let listed = Vec::from_iter(ranges.iter().map(IpNet::to_string));
            (flannel(known.template, &ranges), listed.join(","))
        }
        BuiltinName::NetworkPolicies => (known.template.to_owned(), String::new()),
        BuiltinName::MetricsServer => {
            // Its pods need a Node each, and only the servers are certain to exist.
            let replicas = spec.replicas.min(2).to_string();
            (known.template.replace("<REPLICAS>", &replicas), replicas)
        }
    };
    Ok(Rendered {
        text: text.replace("<IMAGE>", &json!(image).to_string()),
        inputs: format!("{image} {settings}"),
    })
}

/// The image of one of the addons of `spec`.
pub fn image(spec: &ControlPlaneSpec, builtin: &Builtin) -> String {
    let known = known(builtin.name);
    let mirror = spec.image_repository.as_deref();
    let mirror = mirror.filter(|repository| *repository != DEFAULT_REPOSITORY);
    let repository = builtin.image_repository.as_deref().or(mirror);
    let repository = repository.unwrap_or(known.repository);
    format!("{repository}/{}:{}", known.image, builtin.version)
}

fn pod_ranges(spec: &ControlPlaneSpec) -> Result<Vec<IpNet>, &'static str> {
    let given = spec.network.iter().flat_map(|it| &it.pod_cidrs).flatten();
    let ranges = Vec::from_iter(given.filter_map(|text| Some(text.parse::<IpNet>().ok()?.trunc())));
    match ranges.is_empty() {
        true => Err("needs spec.network.podCIDRs; set that, or choose another network plugin"),
        false => Ok(ranges),
    }
}

fn flannel(template: &str, ranges: &[IpNet]) -> String {
    let mut network = json!({"EnableIPv4": false, "Backend": {"Type": "vxlan"}});
    let mut routes = Vec::new();
    for range in ranges {
        let (switch, field, everywhere) = match range {
            IpNet::V4(_) => ("EnableIPv4", "Network", "0.0.0.0/0"),
            IpNet::V6(_) => ("EnableIPv6", "IPv6Network", "::/0"),
        };
        network[switch] = true.into();
        network[field] = range.to_string().into();
        routes.push(json!({"dst": everywhere}));
    }
    // By itself, Flannel would take the interface of the default route, and perhaps the virtual IP on it.
    let addresses = match ranges {
        [IpNet::V4(_)] => r#"--iface="$ipv4""#,
        [IpNet::V6(_)] => r#"--iface="$ipv6""#,
        _ => r#"--iface="${ipv4:-$ipv6}" --public-ipv6="$ipv6""#,
    };
    template
        .replace("<NETWORK>", &network.to_string())
        .replace("<ROUTES>", &json!(routes).to_string())
        .replace("<ADDRESSES>", addresses)
}
