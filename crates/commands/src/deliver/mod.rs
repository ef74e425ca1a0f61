//! Sets up machines that run already, over the user's own `ssh`. Commands and the delivery use this: the operator has no SSH.
//!
//! `facts` asks a machine without changing it, `checks` judges the answers, and `run` has systemd run the script of its machine
//! config. `probe` tries the ways between machines, and to the internet. `program` is the binary from which a machine makes Seedbed's image. `trouble` finds out why Kubernetes does
//! not come up, and `repair` restores what a machine has lost. `unattended` has the outcome for each machine as data. What runs on machines is in the `.sh` files, and
//! `output` reads what they print.

mod checks;
pub mod facts;
pub(crate) mod firewall;
mod openssh;
pub(crate) mod output;
mod probe;
mod program;
pub(crate) mod repair;
mod run;
mod ssh;
pub(crate) mod trouble;
pub(crate) mod unattended;

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::path::PathBuf;
use std::rc::Rc;

use futures::{StreamExt, stream};
use seedbed_clients::kube_ext::call::with_causes;
use seedbed_core::domain::show;
use seedbed_core::machine::node::REGISTER;
use seedbed_core::machine_config::script::{Identity, Needs, PROGRESS};
use zeroize::Zeroizing;

pub(crate) use self::checks::{Check, READ_ONLY_USR};
use self::checks::{Finding, Stage};
use self::facts::Facts;
pub(crate) use self::openssh::System;
pub(crate) use self::program::{Program, REPOSITORY, VERSION};
pub(crate) use self::ssh::{Session, Ssh};
use crate::context::Context;
pub use crate::context::transport::{Script, SshError, Transport};

/// Machines that are asked or set up at the same time. Each takes a process, and the bandwidth of an upload.
const AT_ONCE: usize = 32;

/// Runs its input as a script.
const RUN_INPUT: &str = r#"s=$(cat) && eval "$s""#;

const NOT_READY: &str = "has its files, but its Node is not Ready; see journalctl -u kubelet there. If it has lost its credentials, \
                         delete the Node, and run this again";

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

/// What the machines of a cluster have to reach, beside what their scripts say.
#[derive(Debug, Default)]
pub(crate) struct Network {
    pub servers: Vec<Host>,
    pub workers: Vec<Host>,
    /// By the name of the server.
    pub api_ports: BTreeMap<String, u16>,
    pub agent_port: Option<u16>,
    /// The servers run etcd.
    pub has_etcd: bool,
    /// Those of pods and Services.
    pub ranges: Vec<String>,
    /// Those of the network plugin, if an addon brings it.
    pub images: Vec<String>,
    /// That plugin is known to need VXLAN.
    pub uses_vxlan: bool,
    pub pod_network: firewall::PodNetwork,
    /// The spec has Flannel, and does not accept public addresses for it.
    pub refuses_public_addresses: bool,
    /// The cluster has the addon `network-policies`.
    pub enforces_policies: bool,
    /// The machines that this command has tried already.
    pub probed: RefCell<BTreeSet<String>>,
}

impl Network {
    fn has_plugin(&self) -> bool {
        !self.images.is_empty()
    }
}

/// What the cluster says of a worker's Node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum NodeState {
    #[default]
    Fine,
    Missing,
    NotReady,
}

/// A machine, and the script that sets it up.
#[derive(Clone)]
pub(crate) struct Target {
    pub host: Host,
    /// Name and namespace of its object as arguments, if the cluster takes it for a machine that has joined.
    pub joined: Option<String>,
    pub node: NodeState,
    pub network: Rc<Network>,
    script: Zeroizing<String>,
    needs: Needs,
    /// The binary of the operator's image, which the machine then need not pull.
    offered: Option<Rc<Program>>,
}

impl Target {
    /// `None`: the user data is no script.
    pub(crate) fn new(host: Host, user_data: Vec<u8>, network: &Rc<Network>) -> Option<Self> {
        let script = Zeroizing::new(String::from_utf8(user_data).ok()?);
        let needs = Needs::in_script(&script)?;
        Some(Self {
            script,
            ..Self::for_checks(host, needs, network)
        })
    }

    /// For a machine whose script does not exist yet.
    pub(crate) fn for_checks(host: Host, needs: Needs, network: &Rc<Network>) -> Self {
        Self {
            host,
            joined: None,
            node: NodeState::Fine,
            network: Rc::clone(network),
            script: Zeroizing::default(),
            needs,
            offered: None,
        }
    }

    /// Has the machine make the image of `program`, if its agent runs from that.
    pub(crate) fn offer(&mut self, program: &Rc<Program>) {
        self.needs.images.retain(|image| *image != program.image);
        self.offered = Some(Rc::clone(program));
    }

    /// The image that no registry has, if its agent runs from one.
    pub(crate) fn own_image(&self) -> Option<&str> {
        let image = self.needs.agent_image.as_deref();
        image.filter(|image| image.starts_with(REPOSITORY))
    }

    /// That image or the offered one, if the machine does not have it. One that cannot make the offered image pulls it.
    fn lacking_image(&self, facts: &Facts) -> Option<&str> {
        let offered = self.offered.as_deref().filter(|program| {
            self.needs.agent_image.as_ref() == Some(&program.image)
                && self.unfit_for(program, facts).is_none()
        });
        let image = self.own_image().or(offered.map(|program| &*program.image));
        image.filter(|image| !facts.images.contains(*image))
    }

    /// Why the machine cannot make an image of `program`.
    fn unfit_for(&self, program: &Program, facts: &Facts) -> Option<String> {
        let gets_ctr = self.needs.installs && self.needs.configures_containerd;
        let has_ctr = gets_ctr || facts.programs.contains("ctr");
        program.unfit_for(&facts.architecture, &facts.glibc, has_ctr)
    }
}

/// Options of all commands that set machines up.
#[derive(Clone, clap::Args)]
pub(crate) struct Options {
    /// Ignore this preflight check. Can be given several times.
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
    #[error("no machine was changed:\n{0}")]
    Checks(String),
    #[error("{0}")]
    Program(String),
    #[error("{0}\nAny other machines are set up. Run the same command again once that is solved.")]
    Failed(String),
}

/// Machines that have passed the checks.
pub(crate) struct Delivery<'a> {
    machines: Vec<(&'a Target, Session, Facts)>,
    program: Option<Rc<Program>>,
    again: bool,
}

/// What machines have just said in another check, by name.
pub(crate) type Answers = BTreeMap<String, (Session, Facts)>;

impl<'a> Delivery<'a> {
    /// Checks all machines, and changes none.
    pub(crate) async fn check(
        ssh: &Ssh,
        targets: &'a [Target],
        options: &Options,
    ) -> Result<Self, DeliverError> {
        Self::check_with(Answers::new(), ssh, targets, options).await
    }

    /// The same, but asks only the machines whose answers are not `known`.
    pub(crate) async fn check_with(
        mut known: Answers,
        ssh: &Ssh,
        targets: &'a [Target],
        options: &Options,
    ) -> Result<Self, DeliverError> {
        let unknown = targets
            .iter()
            .filter(|target| !known.contains_key(&target.host.name));
        let asked = ask(ssh, unknown.map(|target| (&target.host, &target.needs)));
        let mut answers = asked.await?.into_iter();
        let machines = Vec::from_iter(targets.iter().filter_map(|target| {
            let (session, facts) = known.remove(&target.host.name).or_else(|| answers.next())?;
            Some((target, session, facts))
        }));
        let lacks_image = (machines.iter()).any(|(of, _, facts)| of.lacking_image(facts).is_some());
        let program = lacks_image.then(|| Program::read(options.binary.as_deref()).map(Rc::new));
        let delivery = Self {
            machines,
            program: program.transpose().map_err(DeliverError::Program)?,
            again: options.again,
        };
        report(&ssh.context, &delivery.findings(ssh).await, &options.ignore)?;
        Ok(delivery)
    }

    /// Gives up these `hosts` for another check.
    pub(crate) fn take_answers(&mut self, hosts: &[Host]) -> Answers {
        let taken = (self.machines).extract_if(.., |(target, ..)| hosts.contains(&target.host));
        let answers =
            taken.map(|(target, session, facts)| (target.host.name.clone(), (session, facts)));
        answers.collect()
    }

    async fn findings(&self, ssh: &Ssh) -> Vec<Finding> {
        let seen = Vec::from_iter(self.machines.iter().map(|(of, _, facts)| (*of, facts)));
        let mut findings = checks::check(&seen, self.program.as_deref(), self.again);
        // With a wrong address, the traffic would go to a stranger.
        let is_unknown =
            |finding: &Finding| !finding.is_warning && finding.check == Some(Check::Address);
        if !findings.iter().any(is_unknown) {
            findings.extend(self.probe(ssh).await);
        }
        findings
    }

    /// Tries whether the machines that are to be set up reach the others, and what they download. Of the others, those that are
    /// connected take part.
    async fn probe(&self, ssh: &Ssh) -> Vec<Finding> {
        let is_new = |(target, _, facts): &&(&Target, Session, Facts)| {
            checks::stage(target, facts) == Stage::Blank
                && target
                    .network
                    .probed
                    .borrow_mut()
                    .insert(target.host.name.clone())
        };
        let new: Vec<_> = self.machines.iter().filter(is_new).collect();
        let Some(network) = new.first().map(|(target, ..)| &*target.network) else {
            return Vec::new();
        };
        let running = network
            .servers
            .iter()
            .filter(|host| new.iter().all(|(target, ..)| target.host != **host));
        let running = running.filter_map(|host| {
            Some((
                probe::Peer { host, new: None },
                ssh.connected(&host.destination)?,
            ))
        });
        let new = new.iter().map(|(target, session, facts)| {
            (
                probe::Peer {
                    host: &target.host,
                    new: Some((&target.needs, facts)),
                },
                session.clone(),
            )
        });
        let (peers, sessions): (Vec<_>, Vec<_>) = running.chain(new).unzip();
        probe::run(&probe::Probe { network, peers }, &sessions).await
    }

    /// Says what [`Self::run`] would do.
    pub(crate) fn describe(&self) {
        for (target, session, facts) in &self.machines {
            let what = match checks::stage(target, facts) {
                Stage::Done if target.node == NodeState::Missing => {
                    "has no Node, and would join again"
                }
                Stage::Done if target.node == NodeState::NotReady => NOT_READY,
                Stage::Done if is_complete(target, facts) => "is set up",
                Stage::Done => "runs, and would get its agent or Seedbed's image",
                _ => "has passed all checks, and would be set up",
            };
            session.context.say(&target.host.name, what);
        }
    }

    /// Brings blank machines Seedbed's binary and what their `installations` install, ahead of their scripts. Those repeat
    /// whatever fails here, and say why.
    pub(crate) async fn prepare(&self, installations: &BTreeMap<String, String>) {
        let prepare = async |(target, session, facts): &(&Target, Session, Facts)| {
            let name = &target.host.name;
            let Some(script) = installations
                .get(name)
                .filter(|_| checks::stage(target, facts) == Stage::Blank)
            else {
                return;
            };
            let progress = session.context.progress(name);
            if let Some(program) = &self.program {
                let _ = run::send(session, &progress, program).await;
            }
            progress.show("installing its programs");
            let _ = session.run(RUN_INPUT, &[], script.as_bytes()).await;
        };
        stream::iter(&self.machines)
            .for_each_concurrent(AT_ONCE, prepare)
            .await;
    }

    /// Sets up the machines side by side. Returns the workers that were set up before, and have to join again.
    pub(crate) async fn run(self) -> Result<Vec<&'a Host>, DeliverError> {
        let all = self
            .machines
            .iter()
            .map(|(target, session, facts)| self.set_up(target, session, facts));
        gathered(all).await?;
        let again = self.machines.iter().filter(|(target, _, facts)| {
            target.node == NodeState::Missing && checks::stage(target, facts) == Stage::Done
        });
        Ok(again.map(|(target, ..)| &target.host).collect())
    }

    async fn set_up(
        &self,
        target: &Target,
        session: &Session,
        facts: &Facts,
    ) -> Result<(), String> {
        let (name, stage) = (&target.host.name, checks::stage(target, facts));
        let old = Vec::from_iter(facts.cni_files.iter().map(String::as_str).take(64));
        if stage == Stage::Blank && target.network.has_plugin() && !old.is_empty() {
            let moved = session.run(include_str!("old-network.sh"), &old, &[]).await;
            moved
                .map_err(|error| format!("{name}: {error}"))?
                .iter()
                .for_each(|line| session.context.say(name, line));
        }
        let lacks = target.lacking_image(facts).is_some();
        let program = self.program.as_deref().filter(|_| lacks);
        if stage == Stage::Done && target.node == NodeState::Missing {
            // Without a network plugin's settings, it has never had pods with addresses.
            if !old.is_empty() {
                let registered = session.run(REGISTER, &[], &[]).await;
                registered.map_err(|error| format!("{name}: {error}"))?;
            }
            return run::run(session, name, &target.script, program, "rejoin").await;
        } else if stage != Stage::Done || !is_complete(target, facts) {
            run::run(
                session,
                name,
                &target.script,
                program,
                // A script that was still running at the check may have failed since, and nobody has asked to repeat that.
                if self.again && stage == Stage::Failed {
                    "again"
                } else {
                    ""
                },
            )
            .await?;
        }
        match (stage, target.node) {
            (Stage::Done, NodeState::NotReady) => session.context.say(name, NOT_READY),
            _ => session.context.say(name, "is set up"),
        }
        Ok(())
    }
}

fn is_complete(target: &Target, facts: &Facts) -> bool {
    let has_agent = target.needs.agent_image.is_none() || facts.has_agent;
    has_agent && target.lacking_image(facts).is_none()
}

/// Imports the image of `program` on machines that have an agent.
pub(crate) async fn bring_image(
    ssh: &Ssh,
    hosts: &[Host],
    program: &Program,
) -> Result<(), DeliverError> {
    bring_image_if(ssh, hosts, program, |facts| facts.has_agent).await
}

/// The same for the machines that `needs_image` picks.
pub(crate) async fn bring_image_if(
    ssh: &Ssh,
    hosts: &[Host],
    program: &Program,
    needs_image: fn(&Facts) -> bool,
) -> Result<(), DeliverError> {
    let needs = Needs::default();
    let answers = ask(ssh, hosts.iter().map(|host| (host, &needs))).await?;
    let lacking = hosts.iter().zip(&answers);
    let lacking = lacking
        .filter(|(_, (_, facts))| needs_image(facts) && !facts.images.contains(&program.image));
    let unfit = lacking.clone().filter_map(|(host, (_, facts))| {
        let has_ctr = facts.programs.contains("ctr");
        let why = program.unfit_for(&facts.architecture, &facts.glibc, has_ctr)?;
        Some(format!("  {}: {why}", host.name))
    });
    let unfit: Vec<String> = unfit.collect();
    if !unfit.is_empty() {
        return Err(DeliverError::Checks(unfit.join("\n")));
    }
    gathered(lacking.map(|(host, (at, _))| run::run(at, &host.name, "", Some(program), ""))).await
}

/// Asks machines about themselves. The error names all that do not answer.
pub(crate) async fn ask<'a>(
    ssh: &Ssh,
    hosts: impl Iterator<Item = (&'a Host, &'a Needs)> + Clone,
) -> Result<Vec<(Session, Facts)>, DeliverError> {
    let answers = ask_each(ssh, hosts.clone()).await;
    let failures = hosts.zip(&answers).filter_map(|((host, _), answer)| {
        let why = with_causes(answer.as_ref().err()?);
        Some(format!("  {}: {why}", host.name))
    });
    let failures = Vec::from_iter(failures);
    if !failures.is_empty() {
        return Err(DeliverError::Checks(failures.join("\n")));
    }
    Ok(answers.into_iter().flatten().collect())
}

async fn ask_each<'a>(
    ssh: &Ssh,
    hosts: impl Iterator<Item = (&'a Host, &'a Needs)> + Clone,
) -> Vec<Result<(Session, Facts), SshError>> {
    ssh.connect_all(hosts.clone().map(|(host, _)| host)).await;
    let ask = async |(host, needs): (&Host, &Needs)| {
        let session = ssh.connect(&host.destination).await?;
        let facts = facts::ask(&session, needs).await?;
        Ok((session, facts))
    };
    let answers = stream::iter(hosts).map(ask).buffered(AT_ONCE);
    answers.collect().await
}

/// Connects to a machine, and makes sure that it is the one that the spec means. With an `identity`, it must run no other cluster.
pub(crate) async fn identified(
    ssh: &Ssh,
    host: &Host,
    identity: Option<Identity>,
) -> Result<Session, DeliverError> {
    let is_asked = identity.is_some();
    let needs = Needs {
        identity: identity.unwrap_or_default(),
        ..Needs::default()
    };
    let (session, facts) = ask(ssh, [(host, &needs)].into_iter()).await?.remove(0);
    let Host {
        name, destination, ..
    } = host;
    let hostname = &facts.hostname;
    let is_it = match host.address {
        Some(address) => facts.own_addresses.contains(&address),
        None => hostname.eq_ignore_ascii_case(host.hostname.as_ref().unwrap_or(name)),
    };
    // An erasure that was interrupted leaves files without a CA, and the note of the first boot.
    let is_foreign = match &facts.identity {
        Some(found) => *found != needs.identity.sha256,
        None => facts.has_kubernetes && facts.progress.is_none(),
    };
    let why = if !is_it {
        format!(
            "{destination} is another machine, {}; correct ssh.destination",
            show(hostname)
        )
    } else if is_asked && is_foreign {
        format!(
            "{destination} belongs to another cluster now; remove it from spec.machines, or reset it through that cluster"
        )
    } else {
        return Ok(session);
    };
    Err(DeliverError::Checks(format!("  {name}: {why}")))
}

/// Removes Kubernetes from a machine. `folders` are those of its certificates and of etcd's data.
pub(crate) async fn erase(session: &Session, folders: [&str; 2]) -> Result<(), SshError> {
    let arguments = [folders[0], folders[1], PROGRESS];
    let erased = session.run(seedbed_core::machine::leave::ERASE, &arguments, &[]);
    erased.await.map(drop)
}

/// Prints warnings. Fails for everything else that is not `ignored`.
fn report(context: &Context, findings: &[Finding], ignored: &[Check]) -> Result<(), DeliverError> {
    let (warnings, faults): (Vec<_>, Vec<_>) = (findings.iter())
        .partition(|it| it.is_warning || it.check.is_some_and(|check| ignored.contains(&check)));
    let texts = |all: &[&Finding]| grouped(all.iter().map(|it| (&*it.machine, it.to_string())));
    for (machines, text) in texts(&warnings) {
        for line in format!("warning: {text}").lines() {
            context.advise(&machines, line);
        }
    }
    let mut lines: Vec<String> = texts(&faults)
        .iter()
        .map(|(machines, text)| format!("  {machines}: {text}"))
        .collect();
    let may_ignore = faults.iter().any(|it| it.check.is_some());
    lines.extend(may_ignore.then(|| "To go on anyway, add --ignore CHECK.".to_owned()));
    match lines.is_empty() {
        true => Ok(()),
        false => Err(DeliverError::Checks(lines.join("\n"))),
    }
}

/// Lists together the machines that have the same text.
pub(crate) fn grouped<'a>(texts: impl Iterator<Item = (&'a str, String)>) -> Vec<(String, String)> {
    let mut groups = Vec::<(String, String)>::new();
    for (machine, text) in texts {
        match groups.iter_mut().find(|(_, known)| *known == text) {
            Some((machines, _)) => machines.extend([", ", machine]),
            None => groups.push((machine.to_owned(), text)),
        }
    }
    groups
}

/// Does the work of many machines, and fails with the errors of all.
async fn gathered(
    work: impl Iterator<Item = impl Future<Output = Result<(), String>>>,
) -> Result<(), DeliverError> {
    let outcomes: Vec<_> = stream::iter(work).buffer_unordered(AT_ONCE).collect().await;
    let failures: Vec<String> = outcomes.into_iter().filter_map(Result::err).collect();
    match failures.is_empty() {
        true => Ok(()),
        false => Err(DeliverError::Failed(failures.join("\n"))),
    }
}
