//! Progress and questions of a command. `ops` and `deliver` report here, and `cli` decides how that is shown.

use std::io;
use std::time::Duration;

use seedbed_core::domain::untrusted;

/// A wait that is over sooner is not worth a line.
pub(crate) const QUIET: Duration = Duration::from_secs(2);

/// Whoever runs a command.
pub trait Reporter: Send + Sync {
    /// A line about a machine or an object, which stays.
    fn say(&self, about: &str, text: &str);

    /// The step that it is at, in place of the one before. `None`: it is done.
    fn show(&self, about: &str, step: Option<&str>) {
        step.inspect(|step| self.say(about, step));
    }

    /// The answer to a question, which is empty if there is nobody to ask.
    fn ask(&self, question: &str) -> io::Result<String>;

    /// Whether a person is there to answer.
    fn is_attended(&self) -> bool;

    /// A step has ended. Returns whether the command may take the next one.
    fn finished(&self, step: &str, took: Duration) -> bool;
}

/// The live line of a machine or an object. It goes when this is dropped.
pub(crate) struct Progress<'a> {
    pub(super) reporter: &'a dyn Reporter,
    pub(super) about: &'a str,
}

impl Progress<'_> {
    pub(crate) fn show(&self, step: &str) {
        self.reporter.show(self.about, Some(&untrusted(step, 1024)));
    }

    /// Reports something that stays.
    pub(crate) fn say(&self, text: &str) {
        self.reporter.say(self.about, &untrusted(text, 1024));
    }
}

impl Drop for Progress<'_> {
    fn drop(&mut self) {
        self.reporter.show(self.about, None);
    }
}
