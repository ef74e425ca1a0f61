//! Sets up machines that run already, over the user's own `ssh`. Only commands use this: the operator has no SSH.
//!
//! `facts` asks a machine without changing it, `checks` judges the answers, and `run` has systemd run the script of its machine
//! config. `program` is the binary from which a machine makes Seedbed's image. `trouble` finds out why Kubernetes does
//! not come up. What runs on machines is in the `.sh` files.

mod checks;
pub mod facts;
mod openssh;
mod program;
mod run;
mod ssh;
pub(crate) mod trouble;

use std::net::IpAddr;
use std::path::PathBuf;

use futures::future::join_all;
use zeroize::Zeroizing;

pub(crate) use self::checks::Check;
use self::checks::{Finding, Stage};
use self::facts::Facts;
pub(crate) use self::openssh::OpenSsh;
pub(crate) use self::program::{Program, REPOSITORY};
pub use self::ssh::{Script, SshError, Transport};
pub(crate) use self::ssh::{Session, Ssh};
use crate::domain::show;
use crate::machine_config::script::{Needs, PROGRESS};
use crate::reporter::say;

/// A machine of a spec, and how to reach it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Host {
    pub name: String,
    /// For `ssh`.
    pub destination: String,
    /// `None`: a worker whose kubelet chooses one.
    pub address: Option<IpAddr>,
    /// `hostname` in the spec; `None`: it is the name.
    pub hostname: Option<String>,
}

/// A machine, and the script that sets it up.
pub(crate) struct Target {
    pub host: Host,
    /// Name and namespace of its object as arguments, if the cluster takes it for a machine that has joined.
    pub joined: Option<String>,
    /// The network plugin is known to need that kernel module.
    pub uses_vxlan: bool,
    script: Zeroizing<String>,
    needs: Needs,
}

impl Target {
    /// `None`: the user data is no script.
    pub(crate) fn new(host: Host, user_data: Vec<u8>) -> Option<Self> {
        let script = Zeroizing::new(String::from_utf8(user_data).ok()?);
        let needs = Needs::in_script(&script)?;
        Some(Self {
            host,
            joined: None,
            uses_vxlan: false,
            script,
            needs,
        })
    }

    /// The image that no registry has, if its agent runs from one.
    fn own_image(&self) -> Option<&str> {
        let image = self.needs.agent_image.as_deref();
        image.filter(|image| image.starts_with(REPOSITORY))
    }
}

/// Options of all commands that set machines up.
#[derive(clap::Args)]
pub(crate) struct Options {
    /// Go on although this check fails. Can be given several times.
    #[arg(
        long,
        value_name = "CHECK",
        value_delimiter = ',',
        hide_possible_values = true
    )]
    pub ignore: Vec<Check>,

    /// Repeat all commands on machines whose set-up has failed.
    #[arg(long)]
    pub again: bool,

    /// Seedbed's Linux binary for the machines, from which they make its image. Default: this binary.
    #[arg(long, value_name = "FILE")]
    pub binary: Option<PathBuf>,
}

/// Why machines were not set up.
#[derive(Debug, thiserror::Error)]
pub(crate) enum DeliverError {
    #[error("{0}")]
    Ssh(String, #[source] SshError),
    #[error("no machine was changed:\n{0}")]
    Checks(String),
    #[error("{0}")]
    Program(String),
    #[error("{0}\nThe other machines are set up. Run the same command again once that is solved.")]
    Failed(String),
}

/// Machines that have passed the checks.
pub(crate) struct Delivery<'a> {
    machines: Vec<(&'a Target, Session, Facts)>,
    program: Option<Program>,
    again: bool,
}

impl<'a> Delivery<'a> {
    /// Checks all machines, and changes none.
    pub(crate) async fn check(
        ssh: &Ssh,
        targets: &'a [Target],
        options: &Options,
    ) -> Result<Self, DeliverError> {
        let hosts = targets.iter().map(|target| &target.host);
        let asked = hosts.zip(targets.iter().map(|target| &target.needs));
        let answers = ask(ssh, asked).await?;
        let machines = targets.iter().zip(answers);
        let machines: Vec<_> = machines.map(|(of, (at, facts))| (of, at, facts)).collect();
        let lacking = machines.iter().filter_map(|(target, _, facts)| {
            target
                .own_image()
                .filter(|image| !facts.has("image", image))
        });
        let lacking: Vec<&str> = lacking.collect();
        let program = (!lacking.is_empty()).then(|| Program::read(options.binary.as_deref()));
        let program = program.transpose().map_err(DeliverError::Program)?;
        let seen: Vec<_> = machines.iter().map(|(of, _, facts)| (*of, facts)).collect();
        let findings = checks::check(&seen, program.as_ref(), options.again);
        report(&findings, &options.ignore)?;
        let again = options.again;
        Ok(Self {
            machines,
            program,
            again,
        })
    }

    /// Says what [`Self::run`] would do.
    pub(crate) fn describe(&self) {
        for (target, _, facts) in &self.machines {
            let what = match checks::stage(target, facts) {
                Stage::Done if is_complete(target, facts) => "is set up",
                Stage::Done => "runs, and would get its agent or Seedbed's image",
                _ => "has passed all checks",
            };
            say(&target.host.name, what);
        }
    }

    /// Sets up all machines at once.
    pub(crate) async fn run(self) -> Result<(), DeliverError> {
        let all = self.machines.iter().map(|(target, session, facts)| async {
            let name = &target.host.name;
            if checks::stage(target, facts) == Stage::Done && is_complete(target, facts) {
                say(name, "is set up");
                return Ok(());
            }
            let lacks = target.own_image().is_some_and(|it| !facts.has("image", it));
            let program = self.program.as_ref().filter(|_| lacks);
            run::run(session, name, &target.script, program, self.again).await
        });
        gathered(join_all(all).await)
    }
}

fn is_complete(target: &Target, facts: &Facts) -> bool {
    let has_agent = target.needs.agent_image.is_none() || facts.is("agent");
    has_agent && target.own_image().is_none_or(|it| facts.has("image", it))
}

/// Gives machines that run the image of `program`, and nothing else.
pub(crate) async fn bring_image(
    ssh: &Ssh,
    hosts: &[Host],
    program: &Program,
) -> Result<(), DeliverError> {
    bring_image_if(ssh, hosts, program, "agent").await
}

/// The same for those that have this fact.
pub(crate) async fn bring_image_if(
    ssh: &Ssh,
    hosts: &[Host],
    program: &Program,
    fact: &str,
) -> Result<(), DeliverError> {
    let needs = Needs::default();
    let answers = ask(ssh, hosts.iter().map(|host| (host, &needs))).await?;
    let lacking = hosts.iter().zip(&answers);
    let lacking = lacking.filter(|(_, (_, it))| it.is(fact) && !it.has("image", &program.image));
    let unfit = lacking.clone().filter_map(|(host, (_, facts))| {
        let why = program.unfit_for(facts, false)?;
        Some(format!("  {}: {why}", host.name))
    });
    let unfit: Vec<String> = unfit.collect();
    if !unfit.is_empty() {
        return Err(DeliverError::Checks(unfit.join("\n")));
    }
    let all = lacking.map(|(host, (at, _))| run::run(at, &host.name, "", Some(program), false));
    gathered(join_all(all).await)
}

/// Connects to one machine after another, so that a person can answer prompts, and then asks all at once.
pub(crate) async fn ask<'a>(
    ssh: &Ssh,
    hosts: impl Iterator<Item = (&'a Host, &'a Needs)>,
) -> Result<Vec<(Session, Facts)>, DeliverError> {
    let mut asked = Vec::new();
    for (host, needs) in hosts {
        let failed = |error| DeliverError::Ssh(host.name.clone(), error);
        let session = ssh.connect(&host.destination).await.map_err(failed)?;
        asked.push(async move {
            let facts = facts::ask(&session, needs).await.map_err(failed)?;
            Ok((session, facts))
        });
    }
    join_all(asked).await.into_iter().collect()
}

/// Connects to a machine, and makes sure that it is the one that the spec means.
pub(crate) async fn identified(ssh: &Ssh, host: &Host) -> Result<Session, DeliverError> {
    let (session, facts) = ask(ssh, [(host, &Needs::default())].into_iter())
        .await?
        .remove(0);
    let hostname = facts.one("hostname").unwrap_or_default();
    let is_it = match host.address {
        Some(address) => facts.owns(address),
        None => hostname.eq_ignore_ascii_case(host.hostname.as_ref().unwrap_or(&host.name)),
    };
    let Host {
        name, destination, ..
    } = host;
    let other = || {
        format!(
            "  {name}: {destination} is another machine, {}; correct ssh.destination",
            show(hostname)
        )
    };
    is_it
        .then_some(session)
        .ok_or_else(|| DeliverError::Checks(other()))
}

/// Removes Kubernetes from a machine. `folders` are those of its certificates and of etcd's data.
pub(crate) async fn erase(session: &Session, folders: [&str; 2]) -> Result<(), SshError> {
    let arguments = [folders[0], folders[1], PROGRESS];
    let erased = session.run(include_str!("erase.sh"), &arguments, &[]);
    erased.await.map(drop)
}

/// Prints warnings. Fails for everything else that is not `ignored`.
fn report(findings: &[Finding], ignored: &[Check]) -> Result<(), DeliverError> {
    let (mut lines, mut may_ignore) = (Vec::new(), false);
    for finding in findings {
        let is_ignored = finding.check.is_some_and(|check| ignored.contains(&check));
        if finding.is_warning || is_ignored {
            say(&finding.machine, &format!("warning: {finding}"));
        } else {
            may_ignore |= finding.check.is_some();
            lines.push(format!("  {}: {finding}", finding.machine));
        }
    }
    lines.extend(may_ignore.then(|| "--ignore CHECK goes on although a check fails.".to_owned()));
    match lines.is_empty() {
        true => Ok(()),
        false => Err(DeliverError::Checks(lines.join("\n"))),
    }
}

fn gathered(outcomes: Vec<Result<(), String>>) -> Result<(), DeliverError> {
    let failures: Vec<String> = outcomes.into_iter().filter_map(Result::err).collect();
    match failures.is_empty() {
        true => Ok(()),
        false => Err(DeliverError::Failed(failures.join("\n"))),
    }
}
