//! What tables of fields are made of, and how a value is checked against one.
//!
//! A fault is the end of a sentence that begins with the path of the value: ` is 0; give …` or `.port is 0; give …`.

use std::collections::BTreeSet;

use serde_json::Value;

use self::Rule::{Any, Between, Fixed, Needed, Object, OneOf, OrEmpty, Other, Refused, Text};
pub(super) use crate::domain::elements;
use crate::domain::{show, untrusted};

/// Returns the fault of a value.
type Check = fn(&Value) -> Option<String>;

/// Rules by the name of their field. Fields with the same rule share a row, with spaces between their names.
pub(super) type Fields = &'static [(&'static str, Rule)];

/// What a field may be. The rule of a list is that of each element.
pub(super) enum Rule {
    /// Every value of the field's type passes, or `pod_spec` checks it.
    Any,
    /// It stays as Seedbed renders it, which the caller checks.
    Fixed,
    /// It must not be set, for this reason.
    Refused(&'static str),
    /// One of these words, which have spaces between them.
    OneOf(&'static str),
    /// Both bounds are inclusive.
    Between(i64, i64),
    /// A text that the function accepts, and the fix for others.
    Text(fn(&str) -> bool, &'static str),
    /// A value without fields of its own, such as a mapping of labels.
    Other(Check),
    /// An empty text stands for the default, and passes.
    OrEmpty(&'static Rule),
    /// The field must be there, and a list must have an element.
    Needed(&'static Rule),
    /// All fields that an object may have, and checks of several together. These run only if each field passes.
    Object(Fields, &'static [Check]),
}

pub(super) const GATED: Rule =
    Refused("Seedbed takes only the fields that Kubernetes 1.37 has on by default");
pub(super) const NEEDLESS: Rule = Refused("Seedbed does not support it in these pods");
pub(super) const NOT_NEGATIVE: Rule = Between(0, 2_147_483_647);
pub(super) const POSITIVE: Rule = Between(1, 2_147_483_647);

impl Rule {
    /// The first fault in `value`.
    pub(super) fn fault(&self, value: &Value) -> Option<String> {
        match (self, value) {
            (Any | Fixed, _) => None,
            (Refused(why), _) => is_set(value).then(|| format!(" is set, but {why}; remove it")),
            (_, Value::Array(list)) => list.iter().enumerate().find_map(|(index, element)| {
                let fault = self.fault(element)?;
                // A merge moves elements, so that the index may not be that in the patch.
                let name = text(&element["name"]).map(|name| untrusted(name, 80));
                let place = name.unwrap_or_else(|| index.to_string());
                Some(format!("[{place}]{fault}"))
            }),
            (OneOf(words), _) => {
                let given = value.as_str().filter(|given| !has(words, given))?;
                let choices = words.replace(' ', ", ");
                Some(format!(" is {}; write one of {choices}", show(given)))
            }
            (Between(least, most), _) => {
                let range = *least..=*most;
                let given = value.as_i64().filter(|given| !range.contains(given))?;
                Some(format!(" is {given}; give a value of {least} to {most}"))
            }
            (Text(accepts, fix), _) => {
                let given = value.as_str().filter(|given| !accepts(given))?;
                Some(format!(" is {}; {fix}", show(given)))
            }
            (Other(check), _) => check(value),
            (OrEmpty(_), Value::String(given)) if given.is_empty() => None,
            (OrEmpty(rule) | Needed(rule), _) => rule.fault(value),
            (Object(fields, checks), _) => {
                field_fault(fields, value).or_else(|| checks.iter().find_map(|check| check(value)))
            }
        }
    }
}

fn field_fault(fields: Fields, object: &Value) -> Option<String> {
    for (name, value) in object.as_object()? {
        let Some(rule) = rule_of(fields, name) else {
            return Some(format!(".{name} is not known to Seedbed; remove it"));
        };
        if let Some(fault) = rule.fault(value) {
            return Some(format!(".{name}{fault}"));
        }
    }
    let needed = fields.iter().filter(|(_, rule)| matches!(rule, Needed(_)));
    let mut names = needed.flat_map(|(names, _)| names.split(' '));
    let missing = names.find(|name| !is_set(&object[*name]))?;
    Some(format!(".{missing} is missing; add it"))
}

pub(super) fn rule_of(fields: Fields, name: &str) -> Option<&'static Rule> {
    let row = fields.iter().find(|(names, _)| has(names, name))?;
    Some(&row.1)
}

fn has(words: &str, word: &str) -> bool {
    words.split(' ').any(|known| known == word)
}

/// To Go, an empty list is the same as none.
pub(super) fn is_set(value: &Value) -> bool {
    !value.is_null() && !value.as_array().is_some_and(Vec::is_empty)
}

/// A text that is not empty.
pub(super) fn text(value: &Value) -> Option<&str> {
    value.as_str().filter(|text| !text.is_empty())
}

pub(super) fn entries(mapping: &Value) -> impl Iterator<Item = (&String, &Value)> {
    mapping.as_object().into_iter().flatten()
}

/// The containers of a pod's spec, with its init containers.
pub(super) fn all_containers(spec: &Value) -> impl Iterator<Item = &Value> {
    elements(&spec["containers"]).chain(elements(&spec["initContainers"]))
}

/// The first of these faults that applies.
pub(super) fn first(faults: &[(bool, &str)]) -> Option<String> {
    let (_, fault) = faults.iter().find(|(applies, _)| *applies)?;
    Some((*fault).to_owned())
}

/// The fault of an object that has none or several of these fields.
pub(super) fn exactly_one(object: &Value, names: &str) -> Option<String> {
    let count = names
        .split(' ')
        .filter(|name| is_set(&object[*name]))
        .count();
    (count != 1).then(|| {
        let choices = names.replace(' ', ", ");
        format!(" has {count} of {choices}; give it one, and set the others to null")
    })
}

/// The fault of an object in which one of these names is there twice.
pub(super) fn twice<T: AsRef<str> + Ord>(
    what: &str,
    mut names: impl Iterator<Item = T>,
) -> Option<String> {
    let mut seen = BTreeSet::new();
    let name = names.find_map(|name| seen.replace(name))?;
    Some(format!(
        " has {what} {} twice; change one",
        show(name.as_ref())
    ))
}
