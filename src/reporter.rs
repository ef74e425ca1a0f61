//! Progress and questions of a command. `ops` and `deliver` report here, and `cli` decides how that is shown.

use std::cell::RefCell;
use std::error::Error;
use std::io;
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

use tokio::time::timeout;

use crate::domain::untrusted;

/// A wait that is over sooner is not worth a line.
pub(crate) const QUIET: Duration = Duration::from_secs(2);

/// Whoever runs a command.
pub trait Reporter {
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
    fn finished(&self, step: &str) -> bool;
}

thread_local! {
    static REPORTER: RefCell<Option<Rc<dyn Reporter>>> = const { RefCell::new(None) };
}

/// Has the command on this thread report to `reporter`.
pub(crate) fn install(reporter: Rc<dyn Reporter>) {
    REPORTER.set(Some(reporter));
}

fn reporter() -> Option<Rc<dyn Reporter>> {
    REPORTER.with_borrow(Clone::clone)
}

/// Reports something that stays. A machine may have written the text.
pub(crate) fn say(about: &str, text: &str) {
    if let Some(reporter) = reporter() {
        reporter.say(about, &untrusted(text, 1024));
    }
}

/// The live line of a machine or an object. It goes when this is dropped.
pub(crate) struct Progress<'a>(pub &'a str);

impl Progress<'_> {
    pub(crate) fn show(&self, step: &str) {
        reporter().inspect(|reporter| reporter.show(self.0, Some(&untrusted(step, 1024))));
    }
}

impl Drop for Progress<'_> {
    fn drop(&mut self) {
        reporter().inspect(|reporter| reporter.show(self.0, None));
    }
}

/// Shows `step` while `work` runs, unless that is quick.
pub(crate) async fn show_if_slow<T>(about: &str, step: &str, work: impl Future<Output = T>) -> T {
    let mut work = pin!(work);
    if let Ok(done) = timeout(QUIET, &mut work).await {
        return done;
    }
    let progress = Progress(about);
    progress.show(step);
    work.await
}

/// Takes one step of a command. Each looks at what is there first, so a command that ends after any of them can be run again.
pub(crate) async fn step<T>(
    name: &str,
    work: impl Future<Output = Result<T, impl Into<Box<dyn Error>>>>,
) -> Result<T, Box<dyn Error>> {
    let done = Box::pin(work).await.map_err(Into::into)?;
    if reporter().is_some_and(|reporter| !reporter.finished(name)) {
        return Err(format!("stopped after the step: {name}").into());
    }
    Ok(done)
}

/// Asks a question that takes yes or no, unless the user `has_agreed` already.
pub(crate) fn confirm(question: &str, has_agreed: bool) -> Result<(), String> {
    if has_agreed || matches!(&*ask(&format!("{question} [y/N]"))?, "y" | "Y" | "yes") {
        return Ok(());
    }
    Err("nothing was done; answer y, or add --yes".to_owned())
}

/// The same if a person is there. Scripts that have never been asked go on.
pub(crate) fn confirm_if_attended(question: &str, has_agreed: bool) -> Result<(), String> {
    confirm(
        question,
        has_agreed || !reporter().is_some_and(|reporter| reporter.is_attended()),
    )
}

/// Has the user type the `name` of what is about to be stopped or erased, unless they have agreed already.
pub(crate) fn confirm_name(warning: &str, name: &str, has_agreed: bool) -> Result<(), String> {
    if has_agreed || ask(format!("{warning} Type {name} to go on:").trim_start())? == name {
        return Ok(());
    }
    Err(format!("nothing was done; type {name}, or add --yes"))
}

fn ask(question: &str) -> Result<String, String> {
    let answer = reporter().map(|reporter| reporter.ask(question));
    let answer = answer
        .transpose()
        .map_err(|error| format!("cannot read the answer: {error}"));
    Ok(answer?.unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Default)]
    struct Lines(RefCell<Vec<String>>);

    impl Reporter for Lines {
        fn say(&self, about: &str, text: &str) {
            self.0.borrow_mut().push(format!("{about}: {text}"));
        }

        fn ask(&self, _: &str) -> io::Result<String> {
            Ok(String::new())
        }

        fn is_attended(&self) -> bool {
            false
        }

        fn finished(&self, _: &str) -> bool {
            true
        }
    }

    #[tokio::test(start_paused = true)]
    async fn only_slow_work_gets_a_line() {
        let lines = Rc::new(Lines::default());
        install(lines.clone());
        for (about, time) in [("quick", QUIET / 2), ("slow", QUIET * 2)] {
            show_if_slow(about, "waiting", tokio::time::sleep(time)).await;
        }
        assert_eq!(*lines.0.borrow(), ["slow: waiting"]);
    }
}
