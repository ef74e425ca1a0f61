//! Compares two texts as a unified diff.

use std::time::Duration;

use seedbed_core::domain::sha256_hex;
use similar::{ChangeTag, TextDiff};

use crate::cli::printable;
use crate::ops::compare::stand_ins::{MASK, embedded};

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
    let line = |line: &str| embedded(line).unwrap_or_else(|| line.to_owned());
    text.split_inclusive('\n').map(line).collect()
}

fn shown(line: &str, masked: &str) -> String {
    let (plain, secret) = match line.split_once(MASK) {
        Some((plain, _)) => (plain, masked),
        None => (line, ""),
    };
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
