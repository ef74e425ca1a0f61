//! Spec and status of waves: a control plane gets a change only after another one has run it.

use std::collections::BTreeMap;

use kube::KubeSchema;
use serde::{Deserialize, Serialize};

use super::rules;

/// The ControlPlane that runs each change first: the leader.
#[derive(Clone, Debug, Deserialize, PartialEq, Eq, Serialize, KubeSchema)]
pub struct RolloutFollows {
    /// Its name, in the same namespace.
    #[schemars(length(min = 1, max = 63))]
    #[x_kube(validation = rules::object_name("name"))]
    pub name: String,
    /// How long it has to stay healthy with a change, a Go duration of 1m to 2160h. Default 1h.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 32))]
    #[x_kube(validation = rules::duration("soak", "1m", "2160h"))]
    pub soak: Option<String>,
}

/// What a control plane has run, and what it waits for.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq, Serialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct WaveStatus {
    /// Since when it and its NodePools have been up to date and healthy, RFC 3339. Followers count their soak from here.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "super::schema::time")]
    pub healthy_since: Option<String>,
    /// Hash of the settings that it has run since then.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 16))]
    pub healthy_with: Option<String>,
    /// With `rollout.follows`: the change that waits for the leader.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub waiting: Option<WaveWait>,
    /// The settings that may reach machines, most of them as hashes.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "super::schema::wave_settings")]
    pub released: BTreeMap<String, String>,
    /// A hash of each of the leader's settings at that time.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "super::schema::wave_settings")]
    pub leader: BTreeMap<String, String>,
    /// Hash of the settings that were released before. A return to them does not wait.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 16))]
    pub previous: Option<String>,
    /// The files of another Seedbed are released, and need no approval of their own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub new_files_released: Option<bool>,
}

/// A change that waits for the leader.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq, Serialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct WaveWait {
    /// The annotation `seedbed.dev/approve` with this value ends the wait.
    #[schemars(length(max = 16))]
    pub hash: String,
    /// The settings that have changed.
    #[schemars(length(max = 32), inner(length(max = 320)))]
    pub changes: Vec<String>,
    /// When the operator first saw the change, RFC 3339.
    #[schemars(schema_with = "super::schema::time")]
    pub since: String,
    /// When the wait ends if the leader stays healthy, RFC 3339. Absent until the leader runs the change.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "super::schema::time")]
    pub until: Option<String>,
    /// The leader does not exist, or follows this ControlPlane in turn.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub blocked: Option<bool>,
    /// What it waits for.
    #[schemars(length(max = 1024))]
    pub message: String,
}
