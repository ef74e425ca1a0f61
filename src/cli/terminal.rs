//! Shows progress and asks questions on standard error.

use std::io::{self, BufRead, Read, Write};

use crate::ops::printable;
use crate::reporter::Reporter;

pub(super) struct Terminal;

impl Reporter for Terminal {
    fn say(&self, about: &str, text: &str) {
        // Nobody may be reading any more, which must not end what is under way.
        let _ = writeln!(io::stderr(), "{about}: {text}");
    }

    fn ask(&self, question: &str) -> io::Result<String> {
        write!(io::stderr(), "{} ", printable(question))?;
        let mut answer = String::new();
        io::stdin().lock().take(1024).read_line(&mut answer)?;
        Ok(answer.trim().to_owned())
    }

    /// Tests interrupt a debug build after each step in turn: it stops after the first one that a file does not list yet.
    fn finished(&self, step: &str) -> bool {
        let file = std::env::var_os("SEEDBED_TEST_STEPS").filter(|_| cfg!(debug_assertions));
        let Some(file) = file else {
            return true;
        };
        let taken = std::fs::read_to_string(&file).unwrap_or_default();
        taken.lines().any(|line| line == step) || std::fs::write(file, taken + step + "\n").is_err()
    }
}
