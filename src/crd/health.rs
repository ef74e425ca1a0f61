//! The verdict on an object, which is the same for all kinds.

use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Most findings in a status.
#[doc(hidden)]
pub const MAX_FINDINGS: usize = 8;

/// How urgently something needs a person.
#[derive(
    Clone, Copy, Debug, Deserialize, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema,
)]
#[schemars(transform = super::schema::values)]
pub enum Health {
    /// The cluster does not serve, or nothing repairs it.
    Critical,
    /// Something is broken, or waits for you.
    Warning,
    /// A change is under way, and ends by itself.
    Progressing,
    /// Nothing was found.
    Healthy,
}

#[doc(hidden)]
impl Health {
    pub fn needs_a_person(self) -> bool {
        self <= Self::Warning
    }

    /// Each has its own sign, for those who cannot tell the colours apart.
    pub fn sign(self) -> &'static str {
        match self {
            Self::Critical => "✕",
            Self::Warning => "!",
            Self::Progressing => "›",
            Self::Healthy => "✓",
        }
    }
}

/// A cause, with its evidence and what to do about it.
#[derive(Clone, Debug, Deserialize, PartialEq, Eq, Serialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct FindingStatus {
    /// The cause in one word, such as `KubeletDown`. Later versions add others.
    #[schemars(length(max = 64))]
    pub reason: String,
    /// How urgent it is.
    pub severity: Health,
    /// Name of the machine, if it is about one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253))]
    pub machine: Option<String>,
    /// The cause in a few words.
    #[schemars(length(max = 1024))]
    pub message: String,
    /// What shows it. Machines may have written some of this.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 6), inner(length(max = 1024)))]
    pub evidence: Vec<String>,
    /// What to do.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 1024))]
    pub advice: Option<String>,
    /// A line for a shell that goes with the advice.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 4096))]
    pub command: Option<String>,
    /// When the operator first found it, RFC 3339.
    #[schemars(schema_with = "super::schema::time")]
    pub since: String,
}

/// An admission webhook of the workload cluster that does not answer.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq, Serialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct FailingWebhook {
    /// Its name.
    #[schemars(length(max = 253))]
    pub name: String,
    /// The object that lists it, as `KIND/NAME`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 320))]
    pub configuration: Option<String>,
    /// Set if it only blocks pods: a namespace in which it does.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 63))]
    pub pods_in: Option<String>,
}
