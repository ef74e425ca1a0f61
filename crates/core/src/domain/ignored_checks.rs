//! The checks that only warn.
//!
//! Patches are checked when machines are rendered, so each has these checks at the end of its path: `spec.patches[0]#Ports`.
//! A field for them would break programs that build a [`Patch`] or a control plane. Only this file knows that notation.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::Patch;
use crate::crd::Check;

const MARK: char = '#';

/// `spec.ignoreChecks`, by name.
#[derive(Debug, Default)]
pub(crate) struct IgnoredChecks(BTreeSet<String>);

impl IgnoredChecks {
    /// Those of the spec that these patches are from.
    pub(crate) fn of(patches: &[Arc<Patch>]) -> Self {
        let first = patches.iter().take(1);
        let names = first.flat_map(|patch| patch.path.split(MARK).skip(1));
        Self(names.map(str::to_owned).collect())
    }

    pub(crate) fn add(&mut self, checks: &[Check]) {
        self.0.extend(checks.iter().map(Check::to_string));
    }

    pub(crate) fn has(&self, check: Check) -> bool {
        self.0.contains(&check.to_string())
    }

    /// [`Patch::path`] for the patch in this field.
    pub(crate) fn patch_path(&self, field: &str) -> String {
        // The field has the name of a machine, which may be wrong.
        let path = field.replace(MARK, "_");
        self.0
            .iter()
            .fold(path, |path, name| format!("{path}{MARK}{name}"))
    }

    /// A fault with the name of its check, unless that is ignored. A fault without a check always counts.
    pub(crate) fn judge(
        &self,
        check: impl Into<Option<Check>>,
        fault: Option<String>,
    ) -> Result<(), String> {
        match (fault, check.into()) {
            (Some(fault), None) => Err(fault),
            (Some(fault), Some(check)) if !self.has(check) => {
                Err(format!("{fault} (check {check})"))
            }
            _ => Ok(()),
        }
    }
}

/// The check that a fault names at its end. A `Problem` is a promised type, and has no field for it.
#[doc(hidden)]
pub fn failed_check(fault: &str) -> Option<Check> {
    let (_, name) = fault.strip_suffix(')')?.rsplit_once("(check ")?;
    serde_json::from_value(name.into()).ok()
}

impl Patch {
    /// Its field in the spec, for messages.
    pub(crate) fn field(&self) -> &str {
        self.path.split(MARK).next().unwrap_or_default()
    }
}
