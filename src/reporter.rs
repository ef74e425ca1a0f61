//! Progress and questions of a command. `ops` and `deliver` report here, and `cli` decides how that is shown.

use std::cell::RefCell;
use std::error::Error;
use std::io;
use std::rc::Rc;

use crate::domain::untrusted;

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
