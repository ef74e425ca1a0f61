//! What differs between the copies of ControlPlanes and of EtcdClusters on their own machines.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::{Resource, ResourceExt};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::crd::{
    AddonStatus, ControlPlane, ControlPlaneStatus, EtcdCluster, EtcdClusterStatus, KeptStatus,
    Machine, Profile, PublishedVersions,
};
use crate::objects::names;
use crate::pki::Ca;
use crate::resolve::control_plane::endpoint;

/// What the status of a ControlPlane knows of releases and addons. Without it, machines would get `spec.version` in one step,
/// and addons would be applied again.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq, Serialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Versions {
    running: Option<String>,
    api_servers: Option<String>,
    published: Option<PublishedVersions>,
    /// Those that have been applied.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    addons: Vec<AddonStatus>,
}

impl Versions {
    /// These, or the `earlier` ones if the status was lost.
    pub(super) fn or(self, earlier: Self) -> Self {
        if self.running.is_none() && earlier.running.is_some() {
            earlier
        } else {
            self
        }
    }
}

/// A kind that has keys of its own.
pub trait Keyed: Resource<DynamicType = ()> + ResourceExt {
    type Status: Clone + Default;

    /// Key of the label with its name on the Secrets that it owns.
    const LABEL: &'static str;
    /// The same on copies.
    const KEPT_LABEL: &'static str;

    fn machines(&self) -> &[Machine];
    /// The CAs that it has, and that its machines serve under.
    fn serving_cas(&self) -> &'static [Ca];
    /// The values that the rules of its CustomResourceDefinition keep from changing, by their path in the spec.
    fn immutable(&self) -> BTreeMap<String, String>;
    /// Whether machines have answered with its keys.
    fn has_run(&self) -> bool;
    fn versions(&self) -> Versions;
    fn stored_status(&self) -> Option<&Self::Status>;
    fn kept(&self) -> Option<&KeptStatus>;
    /// A status that knows these versions and nothing else.
    fn status_with(versions: Versions) -> Self::Status;
    /// `observedGeneration`, `conditions` and `kept` of a status.
    fn fields(status: &mut Self::Status) -> StatusFields<'_>;
}

pub type StatusFields<'a> = (
    &'a mut Option<i64>,
    &'a mut Vec<Condition>,
    &'a mut Option<KeptStatus>,
);

const KEY_ALGORITHM: (&str, &str) = ("certificates.keyAlgorithm", "ECDSA-P256");
const DIRECTORY: (&str, &str) = ("certificates.directory", "/etc/kubernetes/pki");
const DATA_DIR: &str = "/var/lib/etcd";

impl Keyed for ControlPlane {
    type Status = ControlPlaneStatus;

    const LABEL: &'static str = names::LABEL_CONTROL_PLANE;
    const KEPT_LABEL: &'static str = "seedbed.dev/kept-control-plane";

    fn machines(&self) -> &[Machine] {
        &self.spec.machines
    }

    fn serving_cas(&self) -> &'static [Ca] {
        if self.spec.has_stacked_etcd() {
            &[Ca::Cluster, Ca::Etcd]
        } else {
            &[Ca::Cluster]
        }
    }

    fn immutable(&self) -> BTreeMap<String, String> {
        let spec = serde_json::to_value(self.spec.expanded()).unwrap_or_default();
        let mut values = values(
            &spec,
            &[
                ("clusterName", &self.name_any()),
                ("network.podCIDRs", ""),
                ("network.serviceCIDRs", "10.96.0.0/12"),
                ("network.dnsDomain", "cluster.local"),
                ("etcd.dataDir", DATA_DIR),
                ("etcd.clusterRef.name", ""),
                KEY_ALGORITHM,
                DIRECTORY,
            ],
        );
        let external = match spec["etcd"]["external"] {
            Value::Null => "absent",
            _ => "present",
        };
        let profile = match self.spec.profile {
            Some(Profile::Hardened) => "Hardened",
            _ => "Standard or Kubeadm",
        };
        let arguments = spec["apiServer"]["extraArgs"].as_array();
        let prefixes = arguments.into_iter().flatten().filter_map(|argument| {
            let is_prefix = matches!(argument["name"].as_str()?, "etcd-prefix" | "etcd_prefix");
            argument["value"].as_str().filter(|_| is_prefix)
        });
        let prefixes: Vec<&str> = prefixes.collect();
        // With `clusterRef`, the argument is refused and has no effect.
        let is_shared = !spec["etcd"]["clusterRef"].is_null();
        let prefix = if is_shared || prefixes.iter().all(|prefix| *prefix == "/registry") {
            "/registry".to_owned()
        } else {
            prefixes.join(",")
        };
        values.extend([
            ("etcd.external".to_owned(), external.to_owned()),
            ("profile".to_owned(), profile.to_owned()),
            ("apiServer.extraArgs[etcd-prefix]".to_owned(), prefix),
        ]);
        values
    }

    fn has_run(&self) -> bool {
        let status = self.status.as_ref();
        status.is_some_and(|status| status.version.is_some())
    }

    fn versions(&self) -> Versions {
        let applied = |row: &AddonStatus| {
            let (row, message) = (row.clone(), None);
            row.hash.is_some().then_some(AddonStatus { message, ..row })
        };
        let versions = self.status.as_ref().map(|status| Versions {
            running: status.version.clone(),
            api_servers: status.api_server_version.clone(),
            published: status.published.clone(),
            addons: status.addons.iter().filter_map(applied).collect(),
        });
        versions.unwrap_or_default()
    }

    fn stored_status(&self) -> Option<&Self::Status> {
        self.status.as_ref()
    }

    fn kept(&self) -> Option<&KeptStatus> {
        self.status.as_ref()?.kept.as_ref()
    }

    fn status_with(versions: Versions) -> Self::Status {
        ControlPlaneStatus {
            version: versions.running,
            api_server_version: versions.api_servers,
            published: versions.published.map(endpoint::forgotten),
            addons: versions.addons,
            ..ControlPlaneStatus::default()
        }
    }

    fn fields(status: &mut Self::Status) -> StatusFields<'_> {
        (
            &mut status.observed_generation,
            &mut status.conditions,
            &mut status.kept,
        )
    }
}

impl Keyed for EtcdCluster {
    type Status = EtcdClusterStatus;

    const LABEL: &'static str = names::LABEL_ETCD_CLUSTER;
    const KEPT_LABEL: &'static str = "seedbed.dev/kept-etcd-cluster";

    fn machines(&self) -> &[Machine] {
        &self.spec.machines
    }

    fn serving_cas(&self) -> &'static [Ca] {
        &[Ca::Etcd]
    }

    fn immutable(&self) -> BTreeMap<String, String> {
        let spec = serde_json::to_value(&self.spec).unwrap_or_default();
        values(&spec, &[("dataDir", DATA_DIR), KEY_ALGORITHM, DIRECTORY])
    }

    fn has_run(&self) -> bool {
        let status = self.status.as_ref();
        status.is_some_and(|status| status.cluster_id.is_some())
    }

    /// Its members say which release they run.
    fn versions(&self) -> Versions {
        Versions::default()
    }

    fn stored_status(&self) -> Option<&Self::Status> {
        self.status.as_ref()
    }

    fn kept(&self) -> Option<&KeptStatus> {
        self.status.as_ref()?.kept.as_ref()
    }

    fn status_with(_: Versions) -> Self::Status {
        EtcdClusterStatus::default()
    }

    fn fields(status: &mut Self::Status) -> StatusFields<'_> {
        (
            &mut status.observed_generation,
            &mut status.conditions,
            &mut status.kept,
        )
    }
}

/// The texts and lists of texts at these paths of a spec, or their defaults.
fn values(spec: &Value, defaults: &[(&str, &str)]) -> BTreeMap<String, String> {
    let value = |(path, default): &(&str, &str)| {
        let text = match path.split('.').fold(spec, |value, field| &value[field]) {
            Value::String(text) => text.clone(),
            Value::Array(items) => {
                let items: Vec<&str> = items.iter().filter_map(Value::as_str).collect();
                items.join(",")
            }
            _ => (*default).to_owned(),
        };
        ((*path).to_owned(), text)
    };
    defaults.iter().map(value).collect()
}
