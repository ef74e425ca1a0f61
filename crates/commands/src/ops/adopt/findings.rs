//! What a look at a cluster has found: notes, and obstacles.

use std::fmt::Display;

use seedbed_core::domain::untrusted;

use super::Result;
use crate::context::Context;

/// What people are told. Machines have written parts of it.
#[derive(Default)]
pub(super) struct Findings {
    pub notes: Vec<String>,
    pub obstacles: Vec<String>,
}

impl Findings {
    pub(super) fn note(&mut self, about: &str, text: impl Display) {
        self.notes.push(format!("{about}: {text}"));
    }

    pub(super) fn obstacle(&mut self, about: &str, text: impl Display) {
        self.obstacles.push(format!("{about}: {text}"));
    }

    /// Prints the notes. Fails with the obstacles.
    pub(super) fn tell(&self, context: &Context) -> Result<()> {
        self.tell_after(context, "nothing was changed")
    }

    /// The same once something was `done`.
    pub(super) fn tell_after(&self, context: &Context, done: &str) -> Result<()> {
        // Most machines have the same to say.
        let mut notes: Vec<(Vec<&str>, &str)> = Vec::new();
        for (about, text) in self
            .notes
            .iter()
            .map(|it| it.split_once(": ").unwrap_or(("", it)))
        {
            match notes.iter_mut().find(|(_, known)| *known == text) {
                Some((all, _)) => all.push(about),
                None => notes.push((vec![about], text)),
            }
        }
        for (all, text) in notes {
            context.say("note", &format!("{}: {text}", shortened(&all)));
        }
        self.refuse(done)
    }

    /// Fails with the obstacles, if there are any.
    pub(super) fn refuse(&self, done: &str) -> Result<()> {
        let lines = self.obstacles.iter().flat_map(|text| text.lines());
        let lines: String = lines
            .map(|line| format!("\n  {}", untrusted(line, 1024)))
            .collect();
        match lines.is_empty() {
            true => Ok(()),
            false => Err(format!("{done}, because of:{lines}").into()),
        }
    }
}

/// The first names, and how many more there are.
fn shortened(names: &[&str]) -> String {
    match names.split_at_checked(5) {
        Some((first, more @ [_, ..])) => format!("{} and {} more", first.join(", "), more.len()),
        _ => names.join(", "),
    }
}
