//! Judges the objects that an entry of `rollout.waitFor` names.

use serde_json::Value;

use crate::crd::WaitFor;
use crate::domain::untrusted;

/// Objects that a message names.
const NAMED: usize = 3;
/// Characters of a value that a message shows.
const SHOWN: usize = 64;

/// A parsed [`WaitFor::field`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FieldPath<'a>(Vec<Segment<'a>>);

#[derive(Clone, Debug, PartialEq, Eq)]
enum Segment<'a> {
    Field(&'a str),
    /// The first item of a list whose field `key` has this `value`.
    Item {
        key: &'a str,
        value: &'a str,
    },
}

/// A text that is no [`FieldPath`].
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "is not a field path; write it like status.robustness or status.conditions[type=Ready].status"
)]
pub struct InvalidPath;

impl<'a> FieldPath<'a> {
    /// Accepts the leading dot of kubectl's JSONPath.
    ///
    /// # Errors
    /// The text has another form.
    pub fn parse(text: &'a str) -> Result<Self, InvalidPath> {
        let mut segments = Vec::new();
        let mut rest = text.strip_prefix('.').unwrap_or(text);
        loop {
            let (field, after) = rest.split_at(rest.find(['.', '[']).unwrap_or(rest.len()));
            segments.push(Segment::Field(name(field)?));
            rest = after;
            if let Some(selector) = rest.strip_prefix('[') {
                let (selector, after) = selector.split_once(']').ok_or(InvalidPath)?;
                let (key, value) = selector.split_once('=').ok_or(InvalidPath)?;
                // As in JSONPath, and no item would have such a value.
                if value.contains(['=', '"', '\'']) {
                    return Err(InvalidPath);
                }
                segments.push(Segment::Item {
                    key: name(key)?,
                    value,
                });
                rest = after;
            }
            if rest.is_empty() {
                return Ok(Self(segments));
            }
            rest = rest.strip_prefix('.').ok_or(InvalidPath)?;
        }
    }

    /// The value of the field as text. `None`: the object lacks it, or it is a list or a map.
    pub fn read(&self, object: &Value) -> Option<String> {
        let mut segments = self.0.iter();
        let found = segments.try_fold(object, |parent, segment| match *segment {
            Segment::Field(field) => parent.get(field),
            Segment::Item { key, value } => {
                let mut items = parent.as_array()?.iter();
                items.find(|item| text(&item[key]).as_deref() == Some(value))
            }
        });
        text(found?)
    }
}

fn name(text: &str) -> Result<&str, InvalidPath> {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"_-".contains(&byte);
    if text.is_empty() || !text.bytes().all(is_allowed) {
        return Err(InvalidPath);
    }
    Ok(text)
}

fn text(value: &Value) -> Option<String> {
    match value {
        Value::String(text) => Some(text.clone()),
        Value::Bool(_) | Value::Number(_) => Some(value.to_string()),
        Value::Null | Value::Array(_) | Value::Object(_) => None,
    }
}

/// An object of the resource, and the value of its field.
#[derive(Clone, Debug, serde::Serialize)]
pub struct Observed {
    /// With its namespace, if it has one.
    pub name: String,
    pub value: Option<String>,
}

/// Why the `entry` holds the next Node, for people. `None`: all `objects` have good values.
pub fn objection(entry: &WaitFor, objects: &[Observed]) -> Option<String> {
    let WaitFor {
        resource, field, ..
    } = entry;
    // With `notIn`, a misspelled field would otherwise let every Node go.
    if !objects.is_empty() && objects.iter().all(|object| object.value.is_none()) {
        return Some(format!("none of the {resource} has a value in {field}"));
    }
    let is_bad = |object: &&Observed| {
        let is_in = |values: &Vec<String>| values.iter().any(|v| Some(v) == object.value.as_ref());
        !entry.one_of.as_ref().is_none_or(is_in) || entry.none_of.as_ref().is_some_and(is_in)
    };
    let bad: Vec<&Observed> = objects.iter().filter(is_bad).collect();
    let named = bad.iter().take(NAMED).map(|object| {
        let value = object.value.as_deref().unwrap_or("not set");
        format!("{} in {}", untrusted(value, SHOWN), object.name)
    });
    let mut named: Vec<String> = named.collect();
    if bad.len() > NAMED {
        named.push(format!("and {} more", bad.len() - NAMED));
    }
    (!bad.is_empty()).then(|| format!("{field} of {resource} is {}", named.join(", ")))
}
