//! What a command needs from outside: its connections, the time, and whoever runs it. The simulator passes in its own.

mod reporter;
pub mod transport;

use std::error::Error;
use std::io;
use std::path::PathBuf;
use std::pin::pin;
use std::sync::Arc;

use futures::future::BoxFuture;
use kube::{Client, Config};
use seedbed_clients::dialer::Dialer;
use seedbed_clients::runtime::clock::Clock;
use seedbed_core::bounds::Bound;
use seedbed_core::domain::untrusted;
pub use seedbed_operator::{OperatorError, StandIn};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

pub use self::reporter::Reporter;
pub(crate) use self::reporter::{Progress, QUIET};
use self::transport::{SshOptions, Transport};

/// Opens the connections of a command.
pub trait Connector: Send + Sync {
    fn ssh(&self, options: SshOptions<'_>) -> io::Result<Arc<dyn Transport>>;

    /// A client for the cluster of a kubeconfig.
    fn client(&self, config: Config) -> kube::Result<Client>;

    /// The way to ports on machines, and to the local ends of tunnels.
    fn dialer(&self) -> &dyn Dialer;

    /// Runs the operator's controllers in this process.
    fn stand_in(
        &self,
        stand_in: StandIn,
        stop: CancellationToken,
    ) -> BoxFuture<'_, Result<(), OperatorError>> {
        Box::pin(stand_in.run(stop))
    }
}

#[derive(Clone)]
pub struct Context {
    pub connector: Arc<dyn Connector>,
    pub reporter: Arc<dyn Reporter>,
    pub clock: Clock,
    /// `--kubeconfig`.
    pub kubeconfig: Option<PathBuf>,
    /// `--context`.
    pub kube_context: Option<String>,
    /// The user's `~/.config`.
    pub config_directory: Option<PathBuf>,
}

impl Context {
    /// Whether `--kubeconfig` or `--context` was given.
    pub(crate) fn names_a_cluster(&self) -> bool {
        self.kubeconfig.is_some() || self.kube_context.is_some()
    }

    /// Reports something that stays. A machine may have written the text.
    pub(crate) fn say(&self, about: &str, text: &str) {
        let limit = Bound::UntrustedMessage.limit();
        self.reporter.say(about, &untrusted(text, limit));
    }

    /// As [`Self::say`], for Seedbed's own advice, which may hold a command that lists every machine.
    pub(crate) fn advise(&self, about: &str, text: &str) {
        self.reporter.say(about, &untrusted(text, 32 * 1024));
    }

    pub(crate) fn progress<'a>(&'a self, about: &'a str) -> Progress<'a> {
        Progress {
            reporter: &*self.reporter,
            about,
        }
    }

    /// Shows `step` while `work` runs, unless that is quick.
    pub(crate) async fn show_if_slow<T>(
        &self,
        about: &str,
        step: &str,
        work: impl Future<Output = T>,
    ) -> T {
        let mut work = pin!(work);
        if let Ok(done) = timeout(QUIET, &mut work).await {
            return done;
        }
        let progress = self.progress(about);
        progress.show(step);
        work.await
    }

    /// Takes one step of a command, and times it. Each step looks at what is there first, so a command that ends after any of
    /// them can be run again.
    pub(crate) async fn step<T>(
        &self,
        name: &str,
        work: impl Future<Output = Result<T, impl Into<Box<dyn Error>>>>,
    ) -> Result<T, Box<dyn Error>> {
        let began = self.clock.monotonic();
        let done = Box::pin(work).await.map_err(Into::into)?;
        if !self
            .reporter
            .finished(name, self.clock.monotonic().saturating_sub(began))
        {
            return Err(format!("stopped after the step: {name}").into());
        }
        Ok(done)
    }

    /// Asks a question that takes yes or no, unless the user `has_agreed` already.
    pub(crate) fn confirm(&self, question: &str, has_agreed: bool) -> Result<(), String> {
        if has_agreed || matches!(&*self.ask(&format!("{question} [y/N]"))?, "y" | "Y" | "yes") {
            return Ok(());
        }
        Err("nothing was done; answer y, or add --yes".to_owned())
    }

    /// The same for a command that asks only now and then. A script is refused at once: it does not expect the question, and
    /// its standard input may never end.
    pub(crate) fn confirm_in_terminal(
        &self,
        question: &str,
        has_agreed: bool,
    ) -> Result<(), String> {
        if !has_agreed && !self.reporter.is_attended() {
            return Err(format!(
                "nothing was done, because there is no terminal to ask: {question} To agree, add --yes"
            ));
        }
        self.confirm(question, has_agreed)
    }

    /// Has the user type the `name` of what is about to be stopped or erased, unless they have agreed already.
    pub(crate) fn confirm_name(
        &self,
        warning: &str,
        name: &str,
        has_agreed: bool,
    ) -> Result<(), String> {
        if has_agreed || self.ask(format!("{warning} Type {name} to go on:").trim_start())? == name
        {
            return Ok(());
        }
        Err(format!("nothing was done; type {name}, or add --yes"))
    }

    fn ask(&self, question: &str) -> Result<String, String> {
        self.reporter
            .ask(question)
            .map_err(|error| format!("cannot read the answer: {error}"))
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use std::sync::Mutex;
    use std::time::Duration;

    use super::*;

    #[derive(Default)]
    pub struct Lines(pub Mutex<Vec<String>>);

    impl Reporter for Lines {
        fn say(&self, about: &str, text: &str) {
            self.0.lock().unwrap().push(format!("{about}: {text}"));
        }

        fn ask(&self, _: &str) -> io::Result<String> {
            Ok(String::new())
        }

        fn is_attended(&self) -> bool {
            false
        }

        fn finished(&self, _: &str, _: Duration) -> bool {
            true
        }
    }

    /// Its clock stands still.
    pub fn context(lines: Arc<Lines>) -> Context {
        Context {
            connector: Arc::new(crate::deliver::System),
            reporter: lines,
            clock: Clock::manual(jiff::Timestamp::UNIX_EPOCH),
            kubeconfig: None,
            kube_context: None,
            config_directory: None,
        }
    }

    #[test]
    fn a_command_that_lists_hundreds_of_addresses_stays_whole() {
        let lines = Arc::new(Lines::default());
        let sources = "2001:db8:1234:5678:9abc:def0:1234:5678 ".repeat(500);
        let command = format!("for from in {sources}; do ufw allow from $from; done");
        context(lines.clone()).advise("cp-1", &command);
        assert_eq!(*lines.0.lock().unwrap(), [format!("cp-1: {command}")]);
    }

    #[test]
    fn a_machine_cannot_flood_the_terminal() {
        let lines = Arc::new(Lines::default());
        context(lines.clone()).say("cp-1", &"x".repeat(5000));
        let cut = format!("cp-1: {}…", "x".repeat(1023));
        assert_eq!(*lines.0.lock().unwrap(), [cut]);
    }

    #[tokio::test(start_paused = true)]
    async fn only_slow_work_gets_a_line() {
        let lines = Arc::new(Lines::default());
        for (about, time) in [("quick", QUIET / 2), ("slow", QUIET * 2)] {
            context(lines.clone())
                .show_if_slow(about, "waiting", tokio::time::sleep(time))
                .await;
        }
        assert_eq!(*lines.0.lock().unwrap(), ["slow: waiting"]);
    }
}
