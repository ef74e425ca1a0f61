//! The changes that are often a slip, or come from an old copy of the file. Pure.

use std::collections::BTreeSet;

use seedbed_core::domain::elements;
use seedbed_core::machine::programs::numbers;
use serde::Serialize;
use serde_json::Value;

use super::fields::{Field, Seen};

/// The names are in JSON, so they never change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub(crate) enum Mark {
    Removal,
    Downgrade,
    Endpoint,
    Recipients,
    Undo,
}

impl Mark {
    pub(super) fn as_str(self) -> &'static str {
        match self {
            Self::Removal => "a removal",
            Self::Downgrade => "a downgrade",
            Self::Endpoint => "changes the endpoint",
            Self::Recipients => "changes who can open backups and keys.age",
            Self::Undo => "undoes a change that was made elsewhere",
        }
    }
}

/// `has_shrunk`: the object uses fewer machines, which a new `replicas` may say as well as a lower one.
pub(super) fn of(title: &str, field: &Field, seen: &Seen, has_shrunk: bool) -> BTreeSet<Mark> {
    let Field { path, old, new } = field;
    let loses_entry = elements(old).any(|entry| elements(new).all(|it| it != entry));
    let name = path.to_lowercase();
    let is_release = ["version", "tag", "image"]
        .iter()
        .any(|end| name.ends_with(end));
    let release = |value: &Value| numbers(value.as_str()?.rsplit(':').next()?);
    let is_lower = release(new)
        .zip(release(old))
        .is_some_and(|(new, old)| new < old);
    let is_fewer = new
        .as_i64()
        .zip(old.as_i64())
        .map_or(has_shrunk, |(new, old)| new < old);
    let drops_machines = matches!(path.as_str(), "spec.replicas" | "spec.size") && is_fewer;
    let ends_backups = (path == "spec.backup.disabled" && *new == true)
        || (path == "spec.backup" && new["disabled"] == true);
    [
        (
            Mark::Removal,
            new.is_null() || loses_entry || drops_machines || ends_backups,
        ),
        (Mark::Downgrade, is_release && is_lower),
        (Mark::Endpoint, path.starts_with("spec.endpoint")),
        (Mark::Recipients, path == "spec.backup.recipients"),
        (Mark::Undo, seen.has_missed(title, field)),
    ]
    .into_iter()
    .filter_map(|(mark, applies)| applies.then_some(mark))
    .collect()
}
