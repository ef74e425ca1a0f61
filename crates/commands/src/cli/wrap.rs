//! Breaks long lines to fit a terminal.

use std::io;

use console::measure_text_width;
use terminal_size::{Height, Width, terminal_size_of};

use super::printable;

/// A command is never broken, so that it can be copied.
const PROGRAMS: [&str; 7] = [
    "seedbed",
    "kubectl",
    "etcdctl",
    "journalctl",
    "ssh",
    "sudo",
    "export",
];
/// Text that begins further right than this is a column of a table, and leaves no room for more lines.
const DEEPEST: usize = 24;

/// As [`for_stdout`], for text without colours that others may have written.
pub(super) fn plain_for_stdout(text: &str) -> String {
    for_stdout(printable(text))
}

/// The text for standard output. A pipe gets whole lines.
pub(super) fn for_stdout(text: String) -> String {
    fitting(terminal_size_of(io::stdout()), text)
}

/// The same for standard error.
pub(super) fn for_stderr(text: String) -> String {
    fitting(terminal_size_of(io::stderr()), text)
}

fn fitting(terminal: Option<(Width, Height)>, text: String) -> String {
    match terminal {
        Some((Width(columns), _)) => wrapped(&text, columns.into()),
        None => text,
    }
}

/// Breaks lines between words. Each continues below its own text, so a tree or a list keeps its shape.
fn wrapped(text: &str, columns: usize) -> String {
    let mut out = String::new();
    for line in text.split_inclusive('\n') {
        let (lead, rest) = line.split_at(start_of_text(line));
        let trunk = |it| {
            if matches!(it, '│' | '├') {
                '│'
            } else {
                ' '
            }
        };
        let indent: String = lead.chars().map(trunk).collect();
        let mut row = lead.to_owned();
        for (index, word) in words(rest).iter().enumerate() {
            let width = measure_text_width(&row) + measure_text_width(word.trim_end());
            if index > 0 && width > columns {
                out += row.trim_end();
                out.push('\n');
                row.clone_from(&indent);
            }
            row += word;
        }
        out += &row;
    }
    out
}

/// Skips indentation, the branches of a tree, and a label that two spaces follow.
fn start_of_text(line: &str) -> usize {
    let starts = line.char_indices().take(DEEPEST).map(|(at, _)| at);
    let is_start = |at: &usize| line[..*at].ends_with("  ") || line[..*at].ends_with("─ ");
    starts.filter(is_start).max().unwrap_or(0)
}

/// Each with the spaces after it. A command is one word, up to the end of its clause.
fn words(text: &str) -> Vec<String> {
    let (mut words, mut is_command) = (Vec::<String>::new(), false);
    for word in text.split_inclusive(' ') {
        match words.last_mut() {
            Some(last) if is_command || word == " " => *last += word,
            _ => words.push(word.to_owned()),
        }
        let word = word.trim_end().trim_start_matches(['`', '(']);
        is_command =
            (is_command || PROGRAMS.contains(&word)) && !word.ends_with(['.', ',', ';', '`']);
    }
    words
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_tree_and_a_list_keep_their_shape() {
        let text = "├─ etcd is well\n│  └─ cp-1 does not answer at all\n  writes  pause for a short time\n";
        let expected = "├─ etcd is well\n│  └─ cp-1 does not\n│     answer at all\n  writes  pause for\n          \
                        a short\n          time\n";
        assert_eq!(wrapped(text, 19), expected);
    }

    #[test]
    fn a_command_stays_whole() {
        let text = "To approve, run kubectl -n clusters annotate prod a=b. Then wait.";
        let expected = "To approve, run\nkubectl -n clusters annotate prod a=b.\nThen wait.";
        assert_eq!(wrapped(text, 20), expected);
        let text = "`seedbed status -A` lists all";
        assert_eq!(wrapped(text, 10), "`seedbed status -A`\nlists all");
    }

    #[test]
    fn what_fits_is_unchanged_and_colours_take_no_room() {
        let text = "\x1b[32mprod is healthy.\x1b[0m\n\nNAME  ETCD   A\n";
        assert_eq!(wrapped(text, 16), text);
    }
}
