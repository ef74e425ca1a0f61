//! Shows progress and asks questions on standard error.

use std::collections::BTreeMap;
use std::io::{self, BufRead, IsTerminal, Read, Write};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use indicatif::{MultiProgress, ProgressBar, ProgressStyle};
use zeroize::Zeroizing;

use super::wrap::for_stderr;
use crate::context::Reporter;
use crate::ops::printable;

const LINE: &str = "{spinner} {elapsed:>3} {prefix:.bold}:{msg}";
/// As wide as what [`LINE`] has before its prefix.
const MARGIN: &str = "      ";
/// A step that takes this long gets a line with its time.
const SLOW_STEP: Duration = Duration::from_secs(15);

#[derive(Default)]
pub(super) struct Terminal {
    /// Hidden unless standard error is a terminal.
    live: MultiProgress,
    /// By what they are about.
    lines: Mutex<BTreeMap<String, ProgressBar>>,
    /// For a pipe: the last two steps that were written, by what they are about. Waits often alternate between two reasons.
    written: Mutex<BTreeMap<String, [String; 2]>>,
}

impl Terminal {
    /// Whether a pipe gets a line for this step.
    fn is_news(&self, about: &str, step: &str) -> bool {
        let mut written = self.written.lock().unwrap_or_else(PoisonError::into_inner);
        let recent = written.entry(about.to_owned()).or_default();
        let is_new = recent.iter().all(|line| line != step);
        if is_new {
            *recent = [std::mem::take(&mut recent[1]), step.to_owned()];
        }
        is_new
    }
}

/// The answer to a question, which is not shown while it is typed.
pub(super) fn ask_secret(question: &str) -> io::Result<Zeroizing<String>> {
    if io::stdin().is_terminal() {
        write!(io::stderr(), "{question} ")?;
        return console::Term::stderr()
            .read_secure_line()
            .map(Zeroizing::new);
    }
    let mut line = Zeroizing::new(String::new());
    io::stdin().lock().take(1024).read_line(&mut line)?;
    Ok(Zeroizing::new(
        line.trim_end_matches(['\r', '\n']).to_owned(),
    ))
}

impl Reporter for Terminal {
    fn is_attended(&self) -> bool {
        io::stdin().is_terminal()
    }

    fn say(&self, about: &str, text: &str) {
        let text = for_stderr(format!("{about}: {text}"));
        // Nobody may be reading any more, which must not end what is under way.
        let _ = self.live.suspend(|| writeln!(io::stderr(), "{text}"));
    }

    fn show(&self, about: &str, step: Option<&str>) {
        if self.live.is_hidden() {
            if let Some(step) = step.filter(|step| self.is_news(about, step)) {
                self.say(about, step);
            }
            return;
        }
        let mut lines = self.lines.lock().unwrap_or_else(PoisonError::into_inner);
        let Some(step) = step else {
            if let Some(line) = lines.remove(about) {
                line.finish_and_clear();
                self.live.remove(&line);
            }
            return;
        };
        let line = lines.entry(about.to_owned()).or_insert_with(|| {
            let style = ProgressStyle::with_template(LINE)
                .unwrap_or_else(|_| ProgressStyle::default_spinner());
            self.live.add(
                ProgressBar::new_spinner()
                    .with_style(style)
                    .with_prefix(about.to_owned()),
            )
        });
        // A long step takes more rows: its end is often the cause, or a command.
        let head = format!("{MARGIN}{about}:");
        let rows = for_stderr(format!("{head} {step}"));
        let message = rows.strip_prefix(&head).unwrap_or(step);
        line.enable_steady_tick(Duration::from_millis(200));
        line.set_message(message.to_owned());
    }

    fn ask(&self, question: &str) -> io::Result<String> {
        self.live.suspend(|| {
            write!(io::stderr(), "{} ", for_stderr(printable(question)))?;
            let mut answer = String::new();
            io::stdin().lock().take(1024).read_line(&mut answer)?;
            Ok(answer.trim().to_owned())
        })
    }

    fn finished(&self, step: &str, took: Duration) -> bool {
        if took >= SLOW_STEP {
            self.say("done", &format!("{step} ({} s)", took.as_secs()));
        }
        // Tests interrupt the release binary after each step in turn: it stops after the first one that a file does not list yet.
        let Some(file) = std::env::var_os("SEEDBED_TEST_STEPS") else {
            return true;
        };
        let taken = std::fs::read_to_string(&file).unwrap_or_default();
        taken.lines().any(|line| line == step) || std::fs::write(file, taken + step + "\n").is_err()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pipe_gets_no_repeats_until_the_work_has_moved_on() {
        let terminal = Terminal::default();
        let steps = "drain drain wait drain wait restart drain".split(' ');
        let written: Vec<&str> = steps.filter(|it| terminal.is_news("prod", it)).collect();
        assert_eq!(written, ["drain", "wait", "restart", "drain"]);
        assert!(terminal.is_news("server-1", "drain"));
    }
}
