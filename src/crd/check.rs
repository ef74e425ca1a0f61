//! The checks that `ignoreChecks` can turn into warnings.

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A check of arguments, settings or patches. Checks that guard quorum, identity or other tenants have no name.
#[derive(
    Clone, Copy, Debug, Deserialize, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema,
)]
#[schemars(transform = super::schema::values)]
#[non_exhaustive]
pub enum Check {
    /// The release of a program knows each flag.
    FlagNames,
    /// The release of a program takes the value of each flag.
    FlagValues,
    /// The release knows each feature gate, and lets it be set.
    FeatureGates,
    /// Flags fit each other and the rest of the spec.
    FlagCombinations,
    /// No flag takes the place of a field of the spec.
    ReservedFlags,
    /// Pods mount the files that their flags name.
    Mounts,
    /// Components listen where they are asked, and no port is taken twice.
    Ports,
    /// The kubelet and kube-proxy take their settings.
    Settings,
    /// Patched pods are valid.
    PatchedPods,
    /// Patches leave those flags alone that are checked only in `extraArgs`.
    PatchedFlags,
    /// Each patch has something to change.
    UnusedPatches,
}

impl fmt::Display for Check {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}
