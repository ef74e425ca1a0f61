//! The settings of a cluster that reach its running machines, and that clusters of one fleet share.

use std::collections::{BTreeMap, BTreeSet};

use kube::ResourceExt;
use serde_json::{Value, json};

use crate::crd::{ControlPlane, NodePool};
use crate::rollout::short_hash;

/// Fields of a spec. Others either restart nothing, or belong to one cluster, as its machines and its endpoint do.
const FIELDS: [&str; 15] = [
    "agent",
    "apiServer",
    "controllerManager",
    "encryption",
    "etcd.extraArgs",
    "etcd.extraEnvs",
    "etcd.imageRepository",
    "etcd.imageTag",
    "featureGates",
    "imageRepository",
    "kubelet",
    "machineConfig",
    "patches",
    "profile",
    "scheduler",
];
/// These two are kept as text, and not as hashes.
pub(super) const VERSION: &str = "version";
pub(super) const AGENT_IMAGE: &str = "agent image";
/// Stands for the files that the operator renders.
pub(super) const SEEDBED: &str = "Seedbed";
/// Further pools wait only with their ControlPlane.
const MOST_POOLS: usize = 128;

/// Values by name: `kubelet` for a field of the ControlPlane, and `workers/kubelet` for one of its pool `workers`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Settings(pub BTreeMap<String, String>);

impl Settings {
    /// `own_image` is the operator's.
    pub fn of<'a>(
        object: &ControlPlane,
        pools: impl IntoIterator<Item = &'a NodePool>,
        own_image: Option<&str>,
    ) -> Self {
        let mut settings = Self::default();
        settings.add("", &json!(object.spec.expanded()), own_image);
        for pool in pools.into_iter().take(MOST_POOLS) {
            let spec = json!(pool.following(&object.spec).spec.expanded());
            settings.add(&format!("{}/", pool.name_any()), &spec, own_image);
        }
        let build = short_hash(&json!([env!("CARGO_PKG_VERSION"), own_image]).to_string());
        settings.0.insert(SEEDBED.to_owned(), build);
        settings
    }

    fn add(&mut self, prefix: &str, spec: &Value, own_image: Option<&str>) {
        let mut set = |name: &str, value: String| self.0.insert(format!("{prefix}{name}"), value);
        set(
            VERSION,
            spec[VERSION].as_str().unwrap_or_default().to_owned(),
        );
        let image = spec["agent"]["image"].as_str().or(own_image);
        if let Some(image) = image.filter(|_| spec["agent"]["enabled"] == true) {
            set(AGENT_IMAGE, image.to_owned());
        }
        for field in FIELDS {
            if let Some(value) = spec.pointer(&format!("/{}", field.replace('.', "/"))) {
                set(field, short_hash(&value.to_string()));
            }
        }
    }

    pub(super) fn hash(&self) -> String {
        short_hash(&json!(self.0).to_string())
    }

    /// The names of the settings that differ from the `released` ones. A pool that is new or gone changes no running machine.
    pub(super) fn changes<'a>(
        &'a self,
        released: &'a BTreeMap<String, String>,
    ) -> BTreeSet<&'a str> {
        let is_on_both_sides = |name: &str| {
            let version = format!("{}{VERSION}", &name[..name.len() - field(name).len()]);
            released.contains_key(&version) && self.0.contains_key(&version)
        };
        let names = self.0.keys().chain(released.keys()).map(String::as_str);
        names
            .filter(|name| self.0.get(*name) != released.get(*name) && is_on_both_sides(name))
            .collect()
    }

    /// The values that the ControlPlane and its pools have for a field. Pools of different clusters have different names.
    pub(super) fn values(&self, wanted: &str) -> BTreeSet<&str> {
        let all = self.0.iter().filter(|(name, _)| field(name) == wanted);
        all.map(|(_, value)| value.as_str()).collect()
    }

    /// A hash of the [`Self::values`] of each field.
    pub(super) fn by_field(&self) -> BTreeMap<String, String> {
        let fields = BTreeSet::from_iter(self.0.keys().map(|name| field(name)));
        let hashed = |field: &str| {
            (
                field.to_owned(),
                short_hash(&json!(self.values(field)).to_string()),
            )
        };
        fields.into_iter().map(hashed).collect()
    }
}

/// The name of a setting without its pool.
pub(super) fn field(name: &str) -> &str {
    name.rsplit('/').next().unwrap_or(name)
}
