//! Patches of manifests, objects and configurations.
//!
//! A patch may be an attempt to exhaust the operator's memory, and it is applied for every machine. So everything is
//! bounded, and operations that add more to a document than they contain are refused.

use json_patch::{AddOperation, PatchOperation};
use serde_json::Value;

use crate::bounds::Bound;
use crate::crd::{PatchTarget, PatchType};
use crate::yaml;

use super::{depth, json_len, untrusted};

/// One document of a patch, parsed.
#[derive(Clone, Debug, PartialEq)]
pub struct Patch {
    /// Its path in the spec, such as `spec.patches[0]`, followed by the checks that the spec ignores.
    pub path: String,
    /// What it changes.
    pub target: PatchTarget,
    /// The change itself.
    pub change: PatchChange,
}

/// What a patch changes.
#[derive(Clone, Debug, PartialEq)]
pub enum PatchChange {
    /// A strategic merge patch, which has directives and merges lists by key.
    Strategic(Value),
    /// A JSON merge patch (RFC 7386).
    Merge(Value),
    /// The operations of a JSON patch (RFC 6902).
    Json(Vec<PatchOperation>),
}

/// Why a text is not a valid patch.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PatchFault {
    /// The text is neither YAML nor JSON; holds the parser's message.
    #[error("is neither YAML nor JSON: {0}; correct it")]
    Text(String),
    /// Every document of the text is null.
    #[error("has no document; write a patch or remove the entry")]
    Empty,
    /// A merge patch is not a mapping; holds the type of the patch.
    #[error(
        "is not a mapping, but a patch of type {0} names the fields to change; write them as \
         `field: value`, or set type to JSON for a list of operations"
    )]
    NotAMapping(&'static str),
    /// A JSON patch is not a list of operations; holds the parser's message.
    #[error(
        "is not a list of operations (RFC 6902): {0}; write entries of op, path and value, or set \
         type to Strategic for a mapping of fields"
    )]
    NotOperations(String),
    /// The patch exceeds [`Bound::PatchBytes`].
    #[error(
        "has {bytes} bytes written out, its YAML aliases followed; a patch may have {limit}: write only \
         the fields that change"
    )]
    TooLarge {
        /// Length as JSON, with aliases expanded.
        bytes: usize,
        /// Maximum, in bytes.
        limit: usize,
    },
    /// The patch exceeds [`Bound::PatchOperations`].
    #[error("has {count} operations; a patch may have {limit}: split it, or set type to Strategic")]
    TooManyOperations {
        /// Operations in one document.
        count: usize,
        /// Maximum number of operations.
        limit: usize,
    },
    /// The patch exceeds [`Bound::PatchDepth`].
    #[error(
        "is nested deeper than {limit} levels, which no field is; write only the fields that change"
    )]
    TooDeep {
        /// Maximum number of levels.
        limit: usize,
    },
    /// A `copy` or `move`, which could make the patched document grow without bound.
    #[error(
        "uses the operation {operation:?} at {pointer:?}; only add, replace, remove and test are taken: \
         write the value out with add or replace"
    )]
    Operation {
        /// `copy` or `move`.
        operation: &'static str,
        /// JSON pointer of the operation's `path`.
        pointer: String,
    },
}

impl PatchChange {
    /// Parses every document of `text`, and skips empty ones, as kubeadm does.
    pub fn parse(kind: PatchType, text: &str) -> Result<Vec<Self>, PatchFault> {
        let documents = yaml::documents(text, yaml::bounded())
            .map_err(|error| PatchFault::Text(untrusted(&error.to_string(), 512)))?;
        within_limits(&documents)?;
        let documents = documents.into_iter().filter(|value| !value.is_null());
        let changes: Vec<Self> = documents
            .map(|document| Self::of(kind, document))
            .collect::<Result<_, _>>()?;
        if changes.is_empty() {
            return Err(PatchFault::Empty);
        }
        Ok(changes)
    }

    /// Whether it changes `field`, which is a JSON pointer.
    pub fn sets(&self, field: &str) -> bool {
        match self {
            Self::Strategic(change) | Self::Merge(change) => change.pointer(field).is_some(),
            Self::Json(operations) => operations.iter().any(|operation| {
                let is_test = matches!(operation, PatchOperation::Test(_));
                !is_test && field.starts_with(operation.path().as_str())
            }),
        }
    }

    fn of(kind: PatchType, document: Value) -> Result<Self, PatchFault> {
        match kind {
            PatchType::Json => {
                let operations: Vec<PatchOperation> =
                    serde_json::from_value(document).map_err(|error| {
                        PatchFault::NotOperations(untrusted(&error.to_string(), 512))
                    })?;
                operations_are_allowed(&operations)?;
                Ok(Self::Json(operations.into_iter().map(as_kubeadm).collect()))
            }
            PatchType::Merge if document.is_object() => Ok(Self::Merge(document)),
            PatchType::Strategic if document.is_object() => Ok(Self::Strategic(document)),
            PatchType::Merge => Err(PatchFault::NotAMapping("Merge")),
            PatchType::Strategic => Err(PatchFault::NotAMapping("Strategic")),
        }
    }
}

/// Bounds the size of a patch, with aliases expanded, and its depth.
fn within_limits(documents: &[Value]) -> Result<(), PatchFault> {
    let limit = Bound::PatchDepth.limit();
    if documents.iter().any(|document| depth(document) > limit) {
        return Err(PatchFault::TooDeep { limit });
    }
    let bytes = documents.iter().map(json_len).sum();
    let limit = Bound::PatchBytes.limit();
    if bytes > limit {
        return Err(PatchFault::TooLarge { bytes, limit });
    }
    Ok(())
}

/// Refuses `copy`, with which a document can double at every step, and `move`, which can be written as `remove` and `add`.
fn operations_are_allowed(operations: &[PatchOperation]) -> Result<(), PatchFault> {
    let (count, limit) = (operations.len(), Bound::PatchOperations.limit());
    if count > limit {
        return Err(PatchFault::TooManyOperations { count, limit });
    }
    // Each operation could continue where the previous one ended, and nest the document ever deeper.
    let limit = Bound::PatchDepth.limit();
    let is_deep = |operation: &PatchOperation| operation.path().count() > limit;
    if operations.iter().any(is_deep) {
        return Err(PatchFault::TooDeep { limit });
    }
    let refused = operations.iter().find_map(|operation| match operation {
        PatchOperation::Copy(copy) => Some(("copy", copy.path.to_string())),
        PatchOperation::Move(moved) => Some(("move", moved.path.to_string())),
        _ => None,
    });
    match refused {
        None => Ok(()),
        Some((operation, pointer)) => Err(PatchFault::Operation {
            operation,
            pointer: untrusted(&pointer, 128),
        }),
    }
}

/// kubeadm's `replace` (evanphx/json-patch v4) also sets a field that does not exist, as `add` does.
fn as_kubeadm(operation: PatchOperation) -> PatchOperation {
    let is_field = |path: &str| {
        let last = path.rsplit_once('/').map(|(_, last)| last);
        last.is_some_and(|last| last != "-" && last.parse::<usize>().is_err())
    };
    match operation {
        PatchOperation::Replace(given) if is_field(given.path.as_str()) => {
            PatchOperation::Add(AddOperation {
                path: given.path,
                value: given.value,
            })
        }
        other => other,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// With an object of one kilobyte, each of these exhausted the operator's memory or stack.
    #[test]
    fn what_grows_while_it_is_read_or_applied_is_refused_in_words() {
        let copies: Vec<String> = (0..24)
            .map(|n| format!(r#"{{"op":"copy","from":"","path":"/a{n}"}}"#))
            .collect();
        let laughs = "a: &a [x,x,x,x,x,x,x,x]\nb: &b [*a,*a,*a,*a,*a,*a,*a,*a]\n\
                      c: &c [*b,*b,*b,*b,*b,*b,*b,*b]\nd: [*c,*c,*c,*c,*c,*c,*c,*c]\n";
        let long = "x".repeat(20_000);
        let wide = format!("a: &a {long}\nb: [{}]", vec!["*a"; 60].join(","));
        for (kind, text, wanted) in [
            (
                PatchType::Json,
                format!("[{}]", copies.join(",")),
                "only add, replace, remove and test",
            ),
            (
                PatchType::Json,
                r#"[{"op":"move","from":"/a","path":"/b"}]"#.to_owned(),
                "\"move\" at \"/b\"",
            ),
            (
                PatchType::Merge,
                laughs.to_owned(),
                "is neither YAML nor JSON",
            ),
            (PatchType::Merge, wide, "written out"),
            (
                PatchType::Merge,
                format!("a: {}", "[".repeat(9_000)),
                "is neither YAML nor JSON",
            ),
            (
                PatchType::Strategic,
                format!("a: {}{}", "{a: ".repeat(30), "}".repeat(30)),
                "deeper than",
            ),
            (
                PatchType::Json,
                format!("[{{op: add, path: {}, value: 1}}]", "/a".repeat(30)),
                "deeper than",
            ),
        ] {
            let error = PatchChange::parse(kind, &text).unwrap_err().to_string();
            assert!(error.contains(wanted), "{error} lacks {wanted}");
            assert!(error.len() < 1_024, "{} bytes", error.len());
        }
        let fine = r#"[{"op":"test","path":"/a","value":1},{"op":"remove","path":"/a"}]"#;
        assert!(PatchChange::parse(PatchType::Json, fine).is_ok());
    }
}
