//! Writes the values of a field. Scripts put a review into logs, so whatever may be a secret is hidden. Pure.

use std::time::Duration;

use seedbed_core::domain::{elements, untrusted};
use serde_json::Value;
use similar::{ChangeTag, TextDiff};

use super::fields::Field;
use crate::ops::credentials::{self, names_a_secret};

const HIDDEN: &str = "(hidden)";
/// A text with one of these has secrets on lines that do not say so.
const SECRET_TEXTS: [&str; 3] = ["PRIVATE KEY", "Secret\n", "\"Secret\""];
/// Most bytes of a value or a line, and most changed lines of a text.
const LONGEST: usize = 1000;
const LINES: usize = 12;
const PATIENCE: Duration = Duration::from_secs(2);

/// Files and commands are where people put a machine's credentials.
fn is_hidden(title: &str, field: &Field) -> bool {
    let path = &field.path;
    let texts = [&field.old, &field.new]
        .into_iter()
        .filter_map(Value::as_str);
    let is_named = || {
        let name = path.strip_suffix("].value").or(path.strip_prefix("data."));
        // Without a name of its own, an entry may be anything.
        let is_unnamed = name.is_some_and(|it| {
            it.rsplit('[')
                .next()
                .is_some_and(|it| it.parse::<u32>().is_ok())
        });
        (is_unnamed || name.is_some_and(names_a_secret))
            && !texts.clone().all(|text| text.starts_with('/'))
    };
    (title.starts_with("Secret ") && path.starts_with("data"))
        || path.starts_with("binaryData")
        || path.ends_with("Commands")
        || (path.starts_with("spec.machineConfig.files") && path.ends_with(".content"))
        || is_named()
        || texts
            .clone()
            .any(|text| SECRET_TEXTS.iter().any(|it| text.contains(it)))
}

/// The old and the new value. `None`: it is not set.
pub(super) fn of(title: &str, field: &Field) -> [Option<String>; 2] {
    let is_hidden = is_hidden(title, field);
    [&field.old, &field.new].map(|value| match value {
        Value::Null => None,
        _ if is_hidden => Some(HIDDEN.to_owned()),
        Value::String(text) if text.contains('\n') => Some(match text.lines().count() {
            1 => "(1 line)".to_owned(),
            count => format!("({count} lines)"),
        }),
        _ => Some(untrusted(
            &credentials::replaced(&flow(value), HIDDEN),
            LONGEST,
        )),
    })
}

fn flow(value: &Value) -> String {
    match value {
        Value::String(text) if !text.trim().is_empty() => text.clone(),
        Value::Array(_) => format!("[{}]", Vec::from_iter(elements(value).map(flow)).join(", ")),
        other => other.to_string(),
    }
}

/// Where two texts of several lines differ.
pub(super) fn changed_lines(title: &str, field: &Field) -> Vec<String> {
    let texts = field.old.as_str().zip(field.new.as_str());
    let texts = texts.filter(|(old, new)| old.contains('\n') || new.contains('\n'));
    let Some((old, new)) = texts.filter(|_| !is_hidden(title, field)) else {
        return Vec::new();
    };
    let diff = TextDiff::configure().timeout(PATIENCE).diff_lines(old, new);
    let changes = diff
        .iter_all_changes()
        .filter(|it| it.tag() != ChangeTag::Equal);
    let mut lines = Vec::from_iter(changes.map(|change| {
        let line = change.value().trim();
        let line = match line.split_once([':', '=']) {
            // A variable has its name on another line.
            Some((key, _)) if names_a_secret(line) || key == "value" => format!("{key}: {HIDDEN}"),
            _ => credentials::replaced(line, HIDDEN).into_owned(),
        };
        format!("{} {}", change.tag(), untrusted(&line, LONGEST))
    }));
    if lines.len() > LINES {
        let more = lines.split_off(LINES).len();
        lines.push(format!("and {more} more lines"));
    }
    lines
}
