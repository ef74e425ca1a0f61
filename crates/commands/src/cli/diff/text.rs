//! Compares two texts as a unified diff.

use std::time::Duration;

use seedbed_core::domain::sha256_hex;
use similar::{ChangeTag, TextDiff};

use crate::cli::printable;
use crate::ops::compare::stand_ins::{MASK, embedded};
use crate::ops::credentials;

/// Context lines around a change.
const CONTEXT: usize = 3;

/// How long to search for a shorter diff.
const PATIENCE: Duration = Duration::from_secs(2);

/// What differs between two texts.
#[derive(Default)]
pub(super) struct Hunks {
    /// The hunks with their headers and context lines.
    pub(super) text: String,
    /// Only the lines that were added or removed.
    pub(super) changes: String,
}

/// Compares two contents; `None` if they are equal. The result moves no cursor and shows no secret.
pub(super) fn hunks(old: &[u8], new: &[u8]) -> Option<Hunks> {
    if old == new {
        return None;
    }
    let (old, new) = (readable(old), readable(new));
    let mut hunks = Hunks::default();
    let had_secret = old.contains(MASK);
    let diff = TextDiff::configure()
        .timeout(PATIENCE)
        .diff_lines(&old, &new);
    for hunk in diff.unified_diff().context_radius(CONTEXT).iter_hunks() {
        hunks.text += &format!("{}\n", hunk.header());
        for change in hunk.iter_changes() {
            let tag = change.tag();
            let masked = match tag {
                ChangeTag::Insert if had_secret => "<masked, changed>",
                _ => "<masked>",
            };
            let line = change.value().trim_end_matches('\n');
            let mut line = format!("{tag}{}\n", shown(line, masked));
            if change.missing_newline() {
                line += "\\ No newline at end of file\n";
            }
            hunks.text += &line;
            if tag != ChangeTag::Equal {
                hunks.changes += &line;
            }
        }
    }
    Some(hunks)
}

/// The content as text. Anything else is described by its size and hash.
fn readable(content: &[u8]) -> String {
    let Ok(text) = std::str::from_utf8(content) else {
        let hash = sha256_hex(content);
        return format!("<{} bytes, SHA-256 {hash}>\n", content.len());
    };
    let lines = text.split_inclusive('\n');
    let before = std::iter::once("").chain(lines.clone());
    let line = |(before, line)| embedded(line).unwrap_or_else(|| with_named_masked(before, line));
    before.zip(lines).map(line).collect()
}

fn with_named_masked(before: &str, line: &str) -> String {
    let mut masked = line.to_owned();
    if let Some(start) = credentials::start_of_named(before, line) {
        masked.insert(start, MASK);
    }
    masked
}

fn shown(line: &str, masked: &str) -> String {
    let (plain, secret) = match line.split_once(MASK) {
        Some((plain, _)) => (plain, masked),
        None => (line, ""),
    };
    let plain = credentials::replaced(plain, "<masked>");
    // Tabs stay, because they hide nothing.
    let plain: Vec<String> = plain.split('\t').map(printable).collect();
    plain.join("\t") + secret
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text(old: &str, new: &str) -> String {
        hunks(old.as_bytes(), new.as_bytes()).map_or_else(String::new, |hunks| hunks.text)
    }

    #[test]
    fn it_is_a_unified_diff() {
        assert_eq!(text("a\nb\n", "a\nb\n"), "");
        assert_eq!(
            text("1\n2\n3\n4\n5\n", "1\n2\n3\n4\n6"),
            "@@ -2,4 +2,4 @@\n 2\n 3\n 4\n-5\n+6\n\\ No newline at end of file\n"
        );
        let binary = hunks(&[0xff, 0], &[0xff, 1]).unwrap().changes;
        assert!(binary.starts_with("-<2 bytes, SHA-256 "), "{binary}");
    }

    #[test]
    fn passwords_are_masked_by_their_form_or_their_name() {
        for (lines, shown) in [
            (
                "Environment=HTTPS_PROXY=http://me:pw1@proxy:3128\n",
                "+Environment=HTTPS_PROXY=http://<masked>@proxy:3128\n",
            ),
            ("  password = \"pw1\"\n", "+  password = <masked>\n"),
            (
                "- --oidc-client-secret=pw1\n",
                "+- --oidc-client-secret=<masked>\n",
            ),
            ("- name: API_TOKEN\n  value: pw1\n", "+  value: <masked>\n"),
            ("- --tls-private-key-file=/pki/a.key\n", "=/pki/a.key\n"),
            ("- name: GOGC\n  value: pw\n", "+  value: pw\n"),
        ] {
            let added = text("", lines);
            assert!(added.ends_with(shown), "{added}");
            let changed = text(lines, &lines.replace("pw1", "pw2"));
            assert_eq!(changed.is_empty(), !lines.contains("pw1"), "{changed}");
            assert!(!changed.contains("pw"), "{changed}");
        }
    }

    #[test]
    fn secrets_and_control_characters_are_not_shown() {
        let [one, other] = ["1", "2"].map(|secret| format!("key: {MASK}{secret}\n"));
        assert_eq!(text(&one, &one), "");
        let changed = text(&one, &other);
        assert_eq!(
            changed,
            "@@ -1 +1 @@\n-key: <masked>\n+key: <masked, changed>\n"
        );
        assert!(text("", &one).ends_with("+key: <masked>\n"), "it is new");
        let moved = text("", "a\tb\u{1b}[2J\u{202e}\r\n");
        assert!(
            moved.ends_with("+a\tb\u{fffd}[2J\u{fffd}\u{fffd}\n"),
            "{moved:?}"
        );
    }
}
