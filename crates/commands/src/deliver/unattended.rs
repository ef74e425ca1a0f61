//! A delivery that nobody watches: what keeps each machine from being set up comes back as data.

use std::collections::BTreeMap;

use clap::ValueEnum;
use futures::future::join_all;
use seedbed_clients::kube_ext::call::with_causes;
use seedbed_core::objects::delivery::{State, request_to_repeat};

use super::checks::{Stage, stage};
use super::facts::{self, Facts};
use super::{Check, Delivery, NodeState, Ssh, Target, ask_each, is_complete};
use crate::context::transport::SshError;

const OTHER_CLUSTER: &str =
    "it has files of another cluster, and is left alone; correct its address, or reinstall it";

/// What to report, by the name of the machine.
pub(crate) type Failures = BTreeMap<String, (State, Vec<String>)>;

/// What a person has asked for in annotations. Each is a list, separated by commas.
pub(crate) struct Requests<'a> {
    pub ignored_checks: &'a str,
    pub repeated_scripts: &'a str,
}

impl Requests<'_> {
    fn ignores(&self, check: Option<Check>) -> bool {
        let mut names = self.ignored_checks.split(',');
        names.any(|name| Check::from_str(name.trim(), true).is_ok_and(|named| Some(named) == check))
    }

    fn repeats(&self, machine: &str, facts: &Facts) -> bool {
        let request = request_to_repeat(machine, run_of(facts));
        self.repeated_scripts
            .split(',')
            .any(|given| given.trim() == request)
    }
}

/// ssh's own advice is for a person's files, and the delivery has those in a Secret.
fn login_failure(destination: &str, error: &SshError) -> String {
    let message = with_causes(error);
    if message.contains("Host key verification failed") {
        format!(
            "the host key of {destination} has changed, or is unknown; if that is the right machine, put its key into known_hosts of the delivery's Secret"
        )
    } else if message.contains("Permission denied") {
        let message = message.trim_end_matches('.');
        format!(
            "{message}; authorize the delivery's key for that user, or name another in ssh.destination"
        )
    } else if let SshError::NoRoot(why) = error {
        format!("cannot become root: {why}; allow sudo without a password, or log in as root")
    } else {
        message
    }
}

fn run_of(facts: &Facts) -> u64 {
    facts.progress_time.unwrap_or_default()
}

impl<'a> Delivery<'a> {
    /// Checks all machines, and changes none. They have to have been [offered](Target::offer) the binary.
    pub(crate) async fn check_unattended(
        ssh: &Ssh,
        targets: &'a [Target],
        requests: &Requests<'_>,
    ) -> Result<Self, Failures> {
        let answers = ask_each(
            ssh,
            targets.iter().map(|target| (&target.host, &target.needs)),
        )
        .await;
        let (mut machines, mut failures) = (Vec::new(), Failures::new());
        for (target, answer) in targets.iter().zip(answers) {
            let name = &target.host.name;
            let failure = match answer {
                Err(error) => (
                    State::Failed,
                    vec![login_failure(&target.host.destination, &error)],
                ),
                Ok((session, facts)) => match stage(target, &facts) {
                    Stage::OtherCluster => (State::Failed, vec![OTHER_CLUSTER.to_owned()]),
                    Stage::Failed if !requests.repeats(name, &facts) => {
                        (State::ScriptFailed(run_of(&facts)), Vec::new())
                    }
                    _ => {
                        machines.push((target, session, facts));
                        continue;
                    }
                },
            };
            failures.insert(name.clone(), failure);
        }
        // The checks of the others would try to reach a machine that may be a stranger's.
        if !failures.is_empty() {
            return Err(failures);
        }
        let delivery = Self {
            again: machines
                .iter()
                .any(|(target, _, facts)| stage(target, facts) == Stage::Failed),
            program: targets.first().and_then(|target| target.offered.clone()),
            machines,
        };
        for finding in delivery.findings(ssh).await {
            if finding.is_warning || requests.ignores(finding.check) {
                ssh.context
                    .say(&finding.machine, &format!("warning: {finding}"));
            } else {
                let entry = failures.entry(finding.machine.clone());
                entry
                    .or_insert((State::Failed, Vec::new()))
                    .1
                    .push(finding.to_string());
            }
        }
        match failures.is_empty() {
            true => Ok(delivery),
            false => Err(failures),
        }
    }

    /// Whether any machine lacks something that its script or the binary brings.
    pub(crate) fn has_work(&self) -> bool {
        self.machines.iter().any(|(target, _, facts)| {
            stage(target, facts) != Stage::Done
                || !is_complete(target, facts)
                || target.node == NodeState::Missing
        })
    }

    pub(crate) fn is_blank(&self) -> bool {
        self.machines
            .iter()
            .all(|(target, _, facts)| stage(target, facts) == Stage::Blank)
    }

    /// Whether the cluster has the addon for NetworkPolicies, and a machine's kernel cannot run it.
    pub(crate) fn lacks_policy_module(&self) -> bool {
        self.machines
            .iter()
            .any(|(target, _, facts)| target.network.enforces_policies && facts.lacks_nft_queue)
    }

    /// Sets up the machines side by side.
    pub(crate) async fn run_unattended(self) -> Failures {
        let run = async |(target, session, facts): &(&Target, _, Facts)| {
            let error = self.set_up(target, session, facts).await.err()?;
            error
                .lines()
                .for_each(|line| session.context.say(&target.host.name, line));
            let failure = match facts::ask(session, &target.needs).await {
                // The user's commands may have printed secrets, and more people read a status than this log.
                Ok(after) if stage(target, &after) == Stage::Failed => {
                    (State::ScriptFailed(run_of(&after)), Vec::new())
                }
                Ok(after) if stage(target, &after) == Stage::UnderWay && !after.is_delivering => {
                    let lines =
                        Vec::from_iter(error.lines().map(|line| format!("> {}", line.trim())));
                    (
                        State::Failed,
                        lines[lines.len().saturating_sub(3)..].to_vec(),
                    )
                }
                _ => (
                    State::Failed,
                    Vec::from_iter(error.lines().take(1).map(str::to_owned)),
                ),
            };
            Some((target.host.name.clone(), failure))
        };
        join_all(self.machines.iter().map(run))
            .await
            .into_iter()
            .flatten()
            .collect()
    }
}
