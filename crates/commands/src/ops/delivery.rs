//! The delivery: sets up, repairs and checks the machines of a namespace over SSH, for as long as it runs.
//!
//! Each round reads the objects. `due` says what their machines need, `schedule` when that is tried, and `job` does it and reports
//! on the object. Everything that must not happen twice is decided on the machine, so the process keeps nothing and may end at
//! any time.

mod due;
mod job;
mod recipient;
mod schedule;

use std::io;
use std::path::Path;
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use kube::Client;
use tokio::time::sleep;

use self::job::Job;
use self::schedule::Schedule;
use super::Result;
use super::compare::stored;
use crate::context::Context;
use crate::deliver::{Program, Ssh};

const ROUND: Duration = Duration::from_secs(3);
/// Each job takes some processes of ssh.
const AT_ONCE: usize = 16;

pub(crate) struct Watcher<'a> {
    pub context: &'a Context,
    pub client: Client,
    pub namespace: String,
    /// The binary of the operator's image.
    pub program: Rc<Program>,
    /// The private key with which it logs in.
    pub ssh_key: &'a Path,
    /// Each job has its own connections, because these remember a login that has failed.
    pub open_ssh: &'a dyn Fn(&Context) -> io::Result<Ssh>,
}

impl Watcher<'_> {
    /// Never returns: a seed that does not answer is asked again.
    pub(crate) async fn run(&self) {
        let (mut schedule, mut running) = (Schedule::default(), FuturesUnordered::new());
        let mut last_error = None;
        self.context
            .say(&self.namespace, "watching the machines of this namespace");
        loop {
            let mut round = pin!(async {
                sleep(ROUND).await;
                let objects = stored::all(&self.client, &self.namespace).await?;
                let offered = recipient::offer(&self.client, &objects.etcd_clusters, self.ssh_key);
                let failure = offered.await.err().map(|error| error.to_string());
                Result::<_>::Ok((objects, failure))
            });
            let mut ended = Vec::new();
            let read = loop {
                tokio::select! {
                    biased;
                    Some(outcome) = running.next() => ended.push(outcome),
                    read = &mut round => break read,
                }
            };
            let now = self.context.clock.monotonic();
            for (work, outcome) in ended {
                schedule.ended(&work, outcome, now);
            }
            let error = match &read {
                Ok((_, failure)) => failure.clone(),
                Err(error) => Some(error.to_string()),
            };
            if let Some(error) = error.as_ref().filter(|_| error != last_error) {
                self.context.say(&self.namespace, error);
            }
            last_error = error;
            let Ok((objects, _)) = read else { continue };
            let due = due::all(&objects, self.context.clock.now());
            for work in schedule.begin(due, AT_ONCE - running.len(), now) {
                running.push(Box::pin(async move {
                    let outcome = Job::run(self, &work).await;
                    (work, outcome)
                }));
            }
        }
    }
}
