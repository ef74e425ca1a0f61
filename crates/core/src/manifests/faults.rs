//! What is wrong with a setting, and what to do about it.

use std::fmt;

/// A setting that a program, the kubelet or the API server would refuse on a running machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Fault {
    /// The wrong part, as the end of the setting's path, such as `.value`; empty for the whole setting.
    pub part: String,
    /// What is wrong.
    what: String,
    /// What to do instead.
    fix: String,
}

impl Fault {
    pub(super) fn new(
        part: impl Into<String>,
        what: impl Into<String>,
        fix: impl Into<String>,
    ) -> Self {
        Self {
            part: part.into(),
            what: what.into(),
            fix: fix.into(),
        }
    }

    /// The fault of a flag's value, for the field of a file that takes the same values.
    pub(super) fn of(self, field: &str) -> Self {
        Self::new("", format!("{field}: {}", self.what), self.fix)
    }

    /// The same fault with another fix, for a setting that has to be changed elsewhere.
    pub(crate) fn with_fix(self, fix: &str) -> Self {
        Self {
            fix: fix.to_owned(),
            ..self
        }
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}; {}", self.what, self.fix)
    }
}
