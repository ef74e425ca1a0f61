//! Takes out of a report what may be secret: the free text of specs, its quotations in messages, and whatever has the form of a
//! key or token. Pure.

use std::collections::BTreeSet;

use regex::{Captures, Regex};
use serde_json::Value;

use crate::ops::credentials;

const REDACTED: &str = "REDACTED";

/// Fields of a spec in which people can write anything.
const FREE_TEXT: [&str; 7] = [
    "config",
    "content",
    "patch",
    "postCommands",
    "preCommands",
    "template",
    "value",
];

/// What is compared with the removed text. Shorter words are too common.
const WORD: &str = "[A-Za-z0-9+_-]{6,}";
/// A word of this length may be a secret although it has no digit.
const LONG_WORD: usize = 16;

pub(super) struct Redactor {
    word: Regex,
    /// Words of the removed text that may be secrets.
    removed: BTreeSet<String>,
    /// Words of names and of the other fields, which a report needs.
    kept: BTreeSet<String>,
}

impl Redactor {
    pub(super) fn new() -> Result<Self, regex::Error> {
        Ok(Self {
            word: Regex::new(WORD)?,
            removed: BTreeSet::new(),
            kept: BTreeSet::new(),
        })
    }

    /// The object without free text, and without the annotations of others: kubectl keeps a copy of the spec in one.
    pub(super) fn object(&mut self, mut object: Value) -> Value {
        if let Some(Value::Object(annotations)) = object.pointer_mut("/metadata/annotations") {
            annotations.retain(|key, _| key.starts_with("seedbed.dev/"));
        }
        // etcd's initial cluster token opens nothing, but who looks through a report cannot know that.
        if let Some(token) = object.pointer_mut("/status/ledger/founding/token") {
            *token = REDACTED.into();
        }
        for part in ["/metadata", "/spec"] {
            if let Some(part) = object.pointer_mut(part) {
                self.remove(part, false);
            }
        }
        object
    }

    fn remove(&mut self, value: &mut Value, is_free: bool) {
        match value {
            Value::Object(fields) => {
                for (key, field) in fields {
                    self.remove(field, is_free || FREE_TEXT.contains(&key.as_str()));
                }
            }
            Value::Array(items) => items.iter_mut().for_each(|item| self.remove(item, is_free)),
            Value::String(text) => {
                let words = self.word.find_iter(text).map(|word| word.as_str());
                if !is_free {
                    return self.kept.extend(words.map(str::to_owned));
                }
                // Not every word of a script: "containerd" has to stay readable in logs.
                let words = words.filter(|word| {
                    word == text
                        || word.len() >= LONG_WORD
                        || word.contains(|c: char| c.is_ascii_digit())
                });
                self.removed.extend(words.map(str::to_owned));
                REDACTED.clone_into(text);
            }
            _ => {}
        }
    }

    /// Cleans every string, once all objects have been through [`Self::object`].
    pub(super) fn scrub(&self, value: &mut Value) {
        match value {
            Value::Object(fields) => fields.values_mut().for_each(|field| self.scrub(field)),
            Value::Array(items) => items.iter_mut().for_each(|item| self.scrub(item)),
            Value::String(text) => {
                let plain = credentials::replaced(text, REDACTED);
                let clean = self.word.replace_all(&plain, |found: &Captures<'_>| {
                    let is_cut = plain[found.get_match().end()..].starts_with(['…', '"']);
                    let word = &found[0];
                    if self.is_secret(word, is_cut) {
                        REDACTED
                    } else {
                        word
                    }
                    .to_owned()
                });
                *text = clean.into_owned();
            }
            _ => {}
        }
    }

    /// Messages cut long values short, so a word at the end of a quotation may be the beginning of a secret.
    fn is_secret(&self, word: &str, may_be_cut: bool) -> bool {
        let next = self.removed.range(word.to_owned()..).next();
        let is_removed =
            next.is_some_and(|next| next == word || (may_be_cut && next.starts_with(word)));
        is_removed && !self.kept.contains(word)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn scrubbed(redactor: &Redactor, text: &str) -> Value {
        let mut text = json!(text);
        redactor.scrub(&mut text);
        text
    }

    #[test]
    fn what_looks_like_a_credential_goes() {
        let redactor = Redactor::new().unwrap();
        for (text, expected) in [
            (
                "a -----BEGIN EC PRIVATE KEY-----\nMHc\n-----END EC PRIVATE KEY----- b",
                "a REDACTED b",
            ),
            ("cut: -----BEGIN PRIVATE KEY-----\nMHc", "cut: REDACTED"),
            ("--token abcdef.0123456789abcdef", "--token REDACTED"),
            ("eyJhbGciOiJSUzI1.eyJpc3Mi.c2ln is it", "REDACTED is it"),
            ("AGE-SECRET-KEY-1QQQ", "REDACTED"),
            ("Bearer opaque-token", "Bearer REDACTED"),
            (
                "https://me:pw@s3.example.net/a",
                "https://REDACTED@s3.example.net/a",
            ),
            (
                "https://s3.example.net/a?Signature=x failed",
                "https://s3.example.net/a?REDACTED failed",
            ),
            (
                "https://10.0.0.1:6443 of cp-1",
                "https://10.0.0.1:6443 of cp-1",
            ),
        ] {
            assert_eq!(scrubbed(&redactor, text), expected);
        }
    }

    #[test]
    fn a_message_does_not_quote_what_was_removed() {
        let mut redactor = Redactor::new().unwrap();
        let object = redactor.object(json!({
            "metadata": {"name": "berlin-1"},
            "spec": {
                "extraEnvs": [{"name": "PASSWORD", "value": "swordfish"}],
                "preCommands": ["login berlin-1 s3cr3t-and-long; restart containerd"],
            },
        }));
        assert_eq!(
            object["spec"]["extraEnvs"][0],
            json!({"name": "PASSWORD", "value": REDACTED})
        );
        assert_eq!(
            scrubbed(
                &redactor,
                r#"berlin-1: "swordfish", "login s3cr3t-a…", containerd"#
            ),
            r#"berlin-1: "REDACTED", "login REDACTED…", containerd"#
        );
    }
}
