//! What a look at a cluster has found: notes, and obstacles.

use std::fmt::Display;

use super::Result;
use crate::deliver::say;
use crate::domain::untrusted;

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
    pub(super) fn tell(&self) -> Result<()> {
        self.tell_after("nothing was changed")
    }

    /// The same once something was `done`.
    pub(super) fn tell_after(&self, done: &str) -> Result<()> {
        self.notes.iter().for_each(|note| say("note", note));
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
