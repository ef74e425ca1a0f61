//! Prints the answer of a command as text, JSON or YAML: once, or again whenever it changes.

use std::collections::BTreeSet;
use std::error::Error;
use std::fmt::Write as _;
use std::io::{self, IsTerminal, Write};
use std::process::ExitCode;
use std::time::Duration;

use clap::builder::styling::{AnsiColor, Style};
use clap::builder::{PossibleValuesParser, TypedValueParser};
use clap::{Arg, Args, ValueEnum};
use console::measure_text_width;
use seedbed_clients::runtime::clock::Clock;
use seedbed_core::domain::is_invisible;
use seedbed_core::yaml::to_yaml;
pub(super) use seedbed_diagnosis::Title;
pub(super) use seedbed_diagnosis::Tone;
use serde_json::Value;
use terminal_size::{Height, Width, terminal_size_of};

use super::wrap::{for_stdout, plain_for_stdout};
use super::{printable, told};

/// Shortest pause between two reads of a watch.
const PAUSE: Duration = Duration::from_secs(1);
/// A watch pauses this many times as long as its last read took, to spare a seed with a large fleet.
const RESTRAINT: u32 = 4;
/// A screen is written over. Were it erased first, tmux would keep a copy of each in its history.
const TO_THE_TOP: &str = "\x1b[H";
const ERASE_REST_OF_LINE: &str = "\x1b[K";
const ERASE_REST: &str = "\x1b[J";

fn style(tone: Tone) -> Style {
    match tone {
        Tone::Critical => AnsiColor::Red.on_default().bold(),
        Tone::Warning => AnsiColor::Yellow.on_default(),
        Tone::Progressing => AnsiColor::Cyan.on_default(),
        Tone::Healthy => AnsiColor::Green.on_default(),
    }
}

/// Text for a terminal. Colours are kept apart from it, so that no escape sequence comes from an object.
#[derive(Default)]
pub(super) struct Text(Vec<(Option<Tone>, String)>);

impl Text {
    pub(super) fn push(&mut self, text: &str) {
        self.0.push((None, printable(text)));
    }

    pub(super) fn push_toned(&mut self, tone: Tone, text: &str) {
        self.0.push((Some(tone), printable(text)));
    }

    /// Only the first line has the colour.
    pub(super) fn push_headed(&mut self, tone: Tone, text: &str) {
        let (head, rest) = text.split_at(text.find('\n').unwrap_or(text.len()));
        self.push_toned(tone, head);
        self.push(rest);
    }

    pub(super) fn written(&self, in_colour: bool) -> String {
        let mut all = String::new();
        for (tone, text) in &self.0 {
            let style = tone.filter(|_| in_colour).map(style);
            let style = style.unwrap_or_default();
            let _ = write!(all, "{style}{text}{style:#}");
        }
        all
    }
}

/// What a command has found out.
pub(super) struct Answer {
    pub text: Text,
    /// The same for programs.
    pub data: Value,
    pub code: u8,
    /// Lines that a watch adds to the text.
    pub progress: String,
}

impl Answer {
    pub(super) fn new(text: Text, data: Value, code: u8) -> Self {
        Self {
            text,
            data,
            code,
            progress: String::new(),
        }
    }

    fn progress(&self) -> String {
        plain_for_stdout(&self.progress)
    }
}

#[derive(Clone, Copy, ValueEnum)]
enum Format {
    Json,
    Yaml,
    #[value(skip)]
    Markdown,
}

/// Lets `--output` of a command take `markdown`, for which its text is that.
pub(super) fn with_markdown(output: Arg) -> Arg {
    let format = |name: String| Format::from_str(&name, false).unwrap_or(Format::Markdown);
    output.value_parser(PossibleValuesParser::new(["json", "yaml", "markdown"]).map(format))
}

// No doc comment: clap would take it for the help of the command.
#[derive(Args)]
pub(super) struct Output {
    /// Print machine-readable output, with the same exit code.
    #[arg(short, long, value_name = "FORMAT")]
    output: Option<Format>,
}

impl Output {
    pub(super) fn is_text(&self) -> bool {
        self.output.is_none()
    }

    pub(super) fn is_markdown(&self) -> bool {
        matches!(self.output, Some(Format::Markdown))
    }

    fn written(&self, answer: &Answer) -> Result<String, Box<dyn Error>> {
        let has_no_colour = std::env::var_os("NO_COLOR").is_some_and(|value| !value.is_empty());
        Ok(match self.output {
            None => for_stdout(answer.text.written(is_screen() && !has_no_colour)),
            Some(Format::Json) => escaped(&serde_json::to_string_pretty(&answer.data)?) + "\n",
            Some(Format::Yaml) => printable(&to_yaml(&answer.data)?),
            Some(Format::Markdown) => answer.text.written(false),
        })
    }

    pub(super) fn print(
        &self,
        answer: &Answer,
        out: &mut impl Write,
    ) -> Result<ExitCode, Box<dyn Error>> {
        out.write_all(self.written(answer)?.as_bytes())?;
        Ok(ExitCode::from(answer.code))
    }

    /// Prints what `read` answers. A watch goes on until it is interrupted, and only an error of its first read ends it: the
    /// API of a cluster that is its own seed may be away during the very rollout that is watched.
    pub(super) async fn show(
        &self,
        watch: bool,
        read: impl AsyncFn() -> Result<Answer, Box<dyn Error>>,
        out: &mut impl Write,
    ) -> Result<ExitCode, Box<dyn Error>> {
        let mut found: Result<Answer, Box<dyn Error>> = Ok(read().await?);
        if !watch {
            return self.print(&found?, out);
        }
        let clock = Clock::system();
        let (mut shown, mut last_text, mut pause) = (None, String::new(), PAUSE);
        loop {
            // Not by the text, whose ages change all the time.
            let state = found.as_ref().map(|answer| answer.data.clone());
            let state = Some(state.map_err(|error| told(&**error)));
            let is_redrawn = self.is_text() && is_screen();
            match &found {
                Ok(answer) if is_redrawn => {
                    let frame = self.written(answer)? + "\n" + &answer.progress();
                    write!(out, "{}", over_the_screen(&frame, screen_size()))?;
                }
                _ if state == shown => {}
                Ok(answer) => write!(out, "{}", self.update(answer, &mut last_text)?)?,
                Err(error) => writeln!(io::stderr(), "seedbed: {} (retrying)", told(&**error))?,
            }
            out.flush()?;
            shown = state;
            tokio::time::sleep(pause).await;
            let began = clock.monotonic();
            found = read().await;
            let took = clock.monotonic().saturating_sub(began);
            pause = if found.is_ok() {
                PAUSE.max(took * RESTRAINT)
            } else {
                PAUSE
            };
        }
    }

    /// One of many answers in a stream.
    fn update(&self, answer: &Answer, last_text: &mut String) -> Result<String, Box<dyn Error>> {
        let written = self.written(answer)?;
        Ok(match self.output {
            None | Some(Format::Markdown) => {
                let before = std::mem::replace(last_text, written + &answer.progress());
                new_lines(last_text, &before)
            }
            Some(Format::Json) => written,
            Some(Format::Yaml) => format!("---\n{written}"),
        })
    }
}

fn new_lines(text: &str, before: &str) -> String {
    let known: BTreeSet<&str> = before.split_inclusive('\n').collect();
    let lines = text.split_inclusive('\n');
    lines.filter(|line| !known.contains(line)).collect()
}

/// Whether standard output is a terminal that knows escape sequences.
fn is_screen() -> bool {
    io::stdout().is_terminal() && std::env::var_os("TERM").is_none_or(|term| term != "dumb")
}

/// Columns and rows.
fn screen_size() -> (usize, usize) {
    let size = terminal_size_of(io::stdout());
    size.map_or((80, 24), |(Width(columns), Height(rows))| {
        (columns.into(), rows.into())
    })
}

/// Replaces what the screen shows with the lines that fit on it. The first ones matter most, and would scroll away.
fn over_the_screen(text: &str, (columns, rows): (usize, usize)) -> String {
    let (mut all, mut left) = (TO_THE_TOP.to_owned(), rows.saturating_sub(2));
    let lines: Vec<&str> = text.trim_end().lines().collect();
    for (index, line) in lines.iter().enumerate() {
        let width = measure_text_width(line);
        let needed = width.div_ceil(columns.max(1)).max(1);
        if needed > left && index > 0 {
            let more = lines.len() - index;
            let _ = writeln!(all, "… {more} more lines{ERASE_REST_OF_LINE}");
            break;
        }
        left = left.saturating_sub(needed);
        // At the end of a full row, the cursor is still on its last character, which xterm would erase.
        let is_full = width == needed * columns;
        let erase = if is_full { "" } else { ERASE_REST_OF_LINE };
        let _ = writeln!(all, "{line}{erase}");
    }
    all + ERASE_REST
}

/// JSON with the same meaning that is safe for a terminal. serde escapes only the control characters of ASCII.
fn escaped(json: &str) -> String {
    let mut safe = String::with_capacity(json.len());
    for character in json.chars() {
        if character == '\n' || !(character.is_control() || is_invisible(character)) {
            safe.push(character);
        } else {
            for unit in character.encode_utf16(&mut [0; 2]) {
                let _ = write!(safe, "\\u{unit:04x}");
            }
        }
    }
    safe
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn json_keeps_its_meaning_and_moves_no_cursor() {
        let data = json!({"message": "a\u{1b}[2J\u{9b}b\u{202e}c\u{e0041}\n"});
        let safe = escaped(&data.to_string());
        assert!(safe.bytes().all(|byte| byte.is_ascii_graphic()), "{safe}");
        assert_eq!(serde_json::from_str::<Value>(&safe).unwrap(), data);
    }

    #[test]
    fn nothing_is_erased_after_a_full_row() {
        assert_eq!(
            over_the_screen("abc\n\n\x1b[31mfull\x1b[0m\n", (4, 5)),
            "\x1b[Habc\x1b[K\n\x1b[K\n\x1b[31mfull\x1b[0m\n\x1b[J"
        );
    }

    #[test]
    fn a_screen_keeps_the_first_lines() {
        let shown =
            |text, size| console::strip_ansi_codes(&over_the_screen(text, size)).into_owned();
        assert_eq!(shown("a\nb\n\n", (80, 24)), "a\nb\n");
        assert_eq!(
            shown("wrapped\nb\nc\nd\n", (4, 5)),
            "wrapped\nb\n… 2 more lines\n"
        );
    }
}
