//! Describes what has happened, in the same words each time, without keys or anything random.

use std::collections::BTreeSet;

use seedbed::objects::names;
use seedbed_clients::backup::Name;
use serde_json::Value;

use crate::store::{Id, Object, Store, items};

/// Fields of a status that other lines already cover.
const TOLD_ELSEWHERE: [&str; 4] = ["conditions", "decisions", "health", "observedGeneration"];

/// Annotations whose changes are shown.
const SHOWN: [&str; 7] = [
    names::ANNOTATION_DRAINED,
    names::ANNOTATION_KEEPS_DATA_OF,
    names::ANNOTATION_RELEASE_REQUESTED,
    names::ANNOTATION_RELEASED,
    names::ANNOTATION_WINDOW_REQUESTED,
    names::ANNOTATION_REIMAGED,
    names::ANNOTATION_GIVEN_UP,
];

/// Something that the operator has done. Consecutive entries of one sort may share a line.
#[derive(Clone)]
pub enum Entry {
    Said(String),
    /// A write to the seed: what was done, and the name of the object.
    Write(String, String),
    Status {
        conditions: Vec<String>,
        fields: Vec<String>,
        steps: Vec<String>,
    },
    Event(String),
    /// A call about etcd's users, roles or keys.
    Access(String),
    /// A token was revoked.
    Revoked(String),
    /// A pod was created to pull an image.
    Pulled(String),
    /// One of kubeadm's objects was applied.
    Applied,
}

/// What is not in the transcript yet.
#[derive(Clone, Default)]
pub struct Log {
    entries: Vec<Entry>,
    /// The ID and the slot of every bootstrap token so far. IDs are random, so scripts know tokens by their number.
    tokens: Vec<(String, String)>,
}

fn numbered(index: usize) -> String {
    format!("tok{:03}", index + 1)
}

impl Log {
    pub fn push(&mut self, entry: Entry) {
        self.entries.push(entry);
    }

    pub fn say(&mut self, text: String) {
        self.push(Entry::Said(text));
    }

    pub fn write(&mut self, verb: &str, id: &Id, detail: String) {
        let detail = if detail.is_empty() {
            detail
        } else {
            format!(" ({detail})")
        };
        self.push(Entry::Write(
            format!("{verb} {}{detail}", id.kind),
            id.name.clone(),
        ));
    }

    /// Notes that an object of the seed was created or replaced.
    pub fn put(&mut self, before: Option<&Object>, after: &Object) {
        let (verb, detail) = match before {
            None => ("creates", String::new()),
            Some(before) if !before["data"].is_null() && after["data"].is_null() => {
                ("empties", String::new())
            }
            Some(before) => ("replaces", difference(before, after)),
        };
        self.write(verb, &after.id, detail);
    }

    /// Notes what is new in the status of an object of the `seed`.
    pub fn status(&mut self, before: &Object, after: &Object, seed: &Store) {
        let (old, new) = (&before["status"], &after["status"]);
        let mut conditions = conditions(items(&old["conditions"]), items(&new["conditions"]));
        if after.id.kind == "ControlPlane" {
            conditions = conditions
                .into_iter()
                .map(|line| shortened(line, seed))
                .collect();
        }
        conditions.extend(Some(verdict(new)).filter(|now| *now != verdict(old)));
        let mut fields = differing(old, new);
        fields.retain(|name| !TOLD_ELSEWHERE.contains(&name.as_str()));
        let rows = items(&new["decisions"]).iter();
        let steps = rows
            .filter(|row| !items(&old["decisions"]).contains(row))
            .map(|row| {
                let (step, because) = (text(row, "step"), text(row, "because"));
                match row["heldBy"].as_str() {
                    Some(rule) => format!("holds: {step} ({rule}: {because})"),
                    None => format!("step: {step} ({because})"),
                }
            });
        let steps = steps.collect();
        self.push(Entry::Status {
            conditions,
            fields,
            steps,
        });
    }

    pub fn note_token(&mut self, id: &str, slot: &str) {
        if self.tokens.iter().all(|(known, _)| known != id) {
            self.tokens.push((id.to_owned(), slot.to_owned()));
        }
    }

    /// What scripts call the token with this ID, and its slot.
    pub fn token(&self, id: &str) -> (String, String) {
        let index = self.tokens.iter().position(|(known, _)| known == id);
        let index = index.expect("a token is stored in the seed before it is used");
        (numbered(index), self.tokens[index].1.clone())
    }

    /// The ID of the token that a script names. Other words stand for themselves.
    pub fn token_id(&self, word: &str) -> String {
        let index = (0..self.tokens.len()).find(|index| numbered(*index) == word);
        index.map_or(word, |index| &self.tokens[index].0).to_owned()
    }

    /// Takes the entries, as lines.
    pub fn take(&mut self) -> Vec<String> {
        let entries = std::mem::take(&mut self.entries);
        let mut lines = Vec::new();
        for group in entries.chunk_by(belong_together) {
            tell(group, &mut lines);
        }
        lines.iter().map(|line| self.masked(line)).collect()
    }

    /// Masks what depends on random keys: IDs of tokens, fingerprints, revisions, hashes of plans and compressed sizes.
    pub fn masked(&self, text: &str) -> String {
        const SIZES: &str = "the machine config has ";
        if let Some((before, _)) = text.split_once(SIZES) {
            return self.masked(before) + SIZES + "...";
        }
        let tokens = self.tokens.iter().enumerate();
        let text = tokens.fold(without_owners_of_backups(text), |text, (index, (id, _))| {
            text.replace(id, &numbered(index))
        });
        // Each with the minimum number of digits, because other words follow `plan`, too.
        let marks = [
            ("sha256:", 0),
            ("approve=", 16),
            ("revision: ", 16),
            (names::ROLLOUT_WINDOW, 16),
        ];
        marks.into_iter().fold(text, |text, (mark, digits)| {
            let mut parts = text.split(mark);
            let mut masked = parts.next().unwrap_or_default().to_owned();
            for part in parts {
                let rest = part.trim_start_matches(|letter: char| letter.is_ascii_hexdigit());
                masked.push_str(mark);
                match part.len() - rest.len() >= digits {
                    true => masked.extend(["...", rest]),
                    false => masked.push_str(part),
                }
            }
            masked
        })
    }
}

/// The name of a backup, such as `20270101-000440-7ab23f8d`, ends with the hash of a key.
fn without_owners_of_backups(text: &str) -> String {
    let masked = |word: &str| match word.get(..24).filter(|name| name.parse::<Name>().is_ok()) {
        Some(_) => format!("{}...{}", &word[..16], &word[24..]),
        None => word.to_owned(),
    };
    text.split_inclusive(' ').map(masked).collect()
}

fn belong_together(one: &Entry, next: &Entry) -> bool {
    match (one, next) {
        (Entry::Write(what, _), Entry::Write(other, _)) => what == other,
        (Entry::Status { .. } | Entry::Event(_), Entry::Event(_))
        | (Entry::Access(_), Entry::Access(_))
        | (Entry::Revoked(_), Entry::Revoked(_))
        | (Entry::Pulled(_), Entry::Pulled(_))
        | (Entry::Applied, Entry::Applied) => true,
        _ => false,
    }
}

/// Adds the lines for entries that belong together.
fn tell(group: &[Entry], lines: &mut Vec<String>) {
    let texts = group.iter().filter_map(|entry| match entry {
        Entry::Said(text)
        | Entry::Write(_, text)
        | Entry::Event(text)
        | Entry::Access(text)
        | Entry::Revoked(text)
        | Entry::Pulled(text) => Some(text.clone()),
        Entry::Status { .. } | Entry::Applied => None,
    });
    let mut texts: Vec<String> = texts.collect();
    match &group[0] {
        Entry::Said(_) | Entry::Event(_) => lines.extend(texts),
        Entry::Write(what, _) => lines.push(format!("{what}: {}", texts.join(", "))),
        Entry::Access(_) => lines.push(format!("calls etcd: {}", texts.join(", "))),
        Entry::Pulled(_) => lines.push(format!("pulls images: {}", texts.join(", "))),
        Entry::Applied => lines.push("applies objects in the workload cluster".to_owned()),
        Entry::Revoked(_) => {
            // The operator goes by their IDs.
            texts.sort();
            lines.extend(texts.iter().map(|token| format!("revokes token {token}")));
        }
        Entry::Status {
            conditions,
            fields,
            steps,
        } => {
            lines.extend(conditions.iter().cloned().chain(texts));
            // Otherwise this write would not show.
            if lines.is_empty() && !fields.is_empty() {
                lines.push(format!("status: {}", fields.join(", ")));
            }
            lines.extend(steps.iter().cloned());
        }
    }
}

fn text<'a>(object: &'a Value, field: &str) -> &'a str {
    object[field].as_str().unwrap_or_default()
}

/// The health and the causes in a status.
fn verdict(status: &Value) -> String {
    let causes = items(&status["findings"]).iter().map(|finding| {
        format!("{} {}", text(finding, "reason"), text(finding, "machine"))
            .trim_end()
            .to_owned()
    });
    let line = format!(
        "is {}: {}",
        text(status, "health"),
        Vec::from_iter(causes).join(", ")
    );
    line.trim_end_matches(": ").to_owned()
}

/// Names of the fields in which two objects differ.
fn differing(before: &Value, after: &Value) -> Vec<String> {
    let fields = [before, after]
        .into_iter()
        .filter_map(Value::as_object)
        .flatten();
    let names: BTreeSet<&String> = fields.map(|(name, _)| name).collect();
    names
        .into_iter()
        .filter(|name| before[name] != after[name])
        .cloned()
        .collect()
}

/// What differs between two versions: files of a machine config, keys of another Secret, annotations.
fn difference(before: &Object, after: &Object) -> String {
    let files = |object: &Object| {
        let files = object.annotation(names::ANNOTATION_FILES);
        files
            .and_then(|files| files.parse::<Value>().ok())
            .unwrap_or_default()
    };
    let mut changed = differing(&files(before), &files(after));
    if changed.is_empty() && after.id.kind == "Secret" {
        changed = differing(&before["data"], &after["data"]);
    }
    for key in SHOWN {
        match (before.annotation(key), after.annotation(key)) {
            (was, Some(value)) if was != Some(value) => changed.push(format!("{key}={value}")),
            (Some(_), None) => changed.push(format!("no {key}")),
            _ => {}
        }
    }
    changed.join(", ")
}

/// The conditions that have changed. Those with the same reason and message share a line.
fn conditions(before: &[Value], now: &[Value]) -> Vec<String> {
    let is_new = |one: &&Value| match before.iter().find(|old| old["type"] == one["type"]) {
        Some(old) => ["status", "reason", "message"]
            .iter()
            .any(|field| old[field] != one[field]),
        None => !["NotObserved", "NotPaused", "NotStalled"].contains(&text(one, "reason")),
    };
    let mut groups: Vec<((&str, &str), Vec<String>)> = Vec::new();
    for one in now.iter().filter(is_new) {
        let why = (text(one, "reason"), text(one, "message"));
        let state = format!("{}={}", text(one, "type"), text(one, "status"));
        match groups.iter_mut().find(|(known, _)| *known == why) {
            Some((_, group)) => group.push(state),
            None => groups.push((why, vec![state])),
        }
    }
    let lines = groups.into_iter().map(|((reason, message), group)| {
        let colon = if message.is_empty() { "" } else { ": " };
        format!("{} {reason}{colon}{message}", group.join(" "))
    });
    lines.collect()
}

/// Shortens what a ControlPlane repeats from an EtcdCluster of the `seed`.
fn shortened(line: String, seed: &Store) -> String {
    let said = seed.all("EtcdCluster").flat_map(|cluster| {
        let conditions = items(&cluster["status"]["conditions"]).iter();
        conditions.map(|one| (&cluster.id.name, text(one, "message")))
    });
    let mut said: Vec<_> = said.filter(|(_, message)| message.len() > 60).collect();
    said.sort_by_key(|(_, message)| std::cmp::Reverse(message.len()));
    said.into_iter().fold(line, |line, (name, message)| {
        line.replace(message, &format!("(as EtcdCluster {name} says)"))
    })
}

/// Formats seconds for people.
pub fn time(seconds: i64) -> String {
    let mut left = seconds;
    let mut text = String::new();
    for (size, unit) in [(3600, "h"), (60, "m"), (1, "s")] {
        if left >= size {
            text.push_str(&format!("{}{unit}", left / size));
            left %= size;
        }
    }
    if text.is_empty() {
        "0s".to_owned()
    } else {
        text
    }
}
