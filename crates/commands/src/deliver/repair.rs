//! Gives a machine that was set up what it has lost since. This needs neither the API nor its agent.

use std::collections::BTreeSet;
use std::fmt;

use futures::{StreamExt, stream};
use seedbed_core::domain::{KubeVersion, untrusted};

use super::checks::{Stage, stage};
use super::facts::{self, Facts};
use super::output::script_output;
use super::{
    AT_ONCE, DeliverError, Host, Program, REPOSITORY, RUN_INPUT, Session, Ssh, SshError, Target,
    bring_image,
};

const SCRIPT: &str = include_str!("repair.sh");
/// In the order in which they depend on each other.
const UNITS: [&str; 3] = ["containerd", "seedbed-virtual-ip", "kubelet"];

script_output! {
    /// What `look` finds.
    struct Symptoms from SCRIPT {
        is_busy: bool = "busy",
        /// The name that its agent has for it.
        machine: Option<String> = "machine",
        agent_image: Option<String> = "agent-image",
        api_server: Option<KubeVersion> = "release",
        /// `None`: the hostname does not decide it.
        node_name: Option<String> = "node-name",
        missing_programs: Vec<String> = "missing",
        masked: BTreeSet<String> = "masked",
        stopped: BTreeSet<String> = "stopped",
        hung: BTreeSet<String> = "hung",
    }
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Repair {
    /// Holds the names of the programs, for people.
    Install(String),
    Start(&'static str),
    Restart(&'static str),
    RestartAgent,
    PinNodeName,
}

impl fmt::Display for Repair {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Install(programs) => write!(f, "installing what is missing: {programs}"),
            Self::Start(unit) => write!(f, "starting {unit}, which is stopped"),
            Self::Restart(unit) => write!(f, "restarting {unit}, which hangs"),
            Self::RestartAgent => f.write_str("restarting the agent, which hangs"),
            Self::PinNodeName => {
                f.write_str("giving the kubelet its Node's name, because the hostname has changed")
            }
        }
    }
}

/// A machine of this cluster on which nothing else is at work.
pub(crate) struct Examined<'a> {
    target: &'a Target,
    pub session: Session,
    facts: Facts,
    symptoms: Symptoms,
}

/// Looks at the machines that SSH reaches. The others may be healthy, so that is no error.
pub(crate) async fn examine<'a>(ssh: &Ssh, targets: &'a [Target]) -> Vec<Examined<'a>> {
    ssh.connect_all(targets.iter().map(|target| &target.host))
        .await;
    let one = async |target: &'a Target| {
        let (host, needs) = (&target.host, &target.needs);
        let session = ssh.connected(&host.destination)?;
        let runtime = match needs.configures_containerd {
            true => "containerd containerd-shim-runc-v2 ctr runc",
            false => "",
        };
        let look = ["look", runtime];
        let asked =
            futures::try_join!(facts::ask(&session, needs), session.run(SCRIPT, &look, &[]));
        let (facts, lines) = asked
            .inspect_err(|error| {
                ssh.context
                    .say(&host.name, &format!("warning: cannot check it: {error}"))
            })
            .ok()?;
        let symptoms = Symptoms::parse(lines);
        let is_it = (symptoms.machine.as_ref()).is_none_or(|name| *name == host.name);
        (is_it && stage(target, &facts) == Stage::Done && !symptoms.is_busy).then_some(Examined {
            target,
            session,
            facts,
            symptoms,
        })
    };
    let all: Vec<_> = stream::iter(targets)
        .map(one)
        .buffered(AT_ONCE)
        .collect()
        .await;
    all.into_iter().flatten().collect()
}

/// The first unit that somebody has masked. They are at work on the machine, or want it to stay out.
fn masked(symptoms: &Symptoms) -> Option<&'static str> {
    UNITS
        .into_iter()
        .find(|unit| symptoms.masked.contains(*unit))
}

/// What a machine needs, in order. Only one that Seedbed `installs` programs on is known to need all of them.
fn repairs(symptoms: &Symptoms, installs: bool) -> Vec<Repair> {
    let mut repairs = Vec::new();
    if masked(symptoms).is_some() {
        return repairs;
    }
    let (missing, hung) = (&symptoms.missing_programs, &symptoms.hung);
    if installs && !missing.is_empty() {
        repairs.push(Repair::Install(untrusted(&missing.join(", "), 300)));
    }
    for unit in UNITS {
        repairs.extend(
            symptoms
                .stopped
                .contains(unit)
                .then_some(Repair::Start(unit)),
        );
        repairs.extend(hung.contains(unit).then_some(Repair::Restart(unit)));
    }
    // Without an agent, nothing tells a new hostname from a wrong `ssh.destination`.
    let names = symptoms.machine.as_ref().zip(symptoms.node_name.as_ref());
    if names.is_some_and(|(machine, node)| !machine.eq_ignore_ascii_case(node)) {
        repairs.push(Repair::PinNodeName);
    }
    repairs.extend(hung.contains("agent").then_some(Repair::RestartAgent));
    repairs
}

impl Examined<'_> {
    pub(crate) fn host(&self) -> &Host {
        &self.target.host
    }

    pub(crate) fn repairs(&self) -> Vec<Repair> {
        repairs(&self.symptoms, self.target.needs.installs)
    }

    /// Why it is left alone, for people.
    pub(crate) fn masked(&self) -> Option<String> {
        masked(&self.symptoms).map(|unit| format!("{unit} is masked, so the machine is left alone"))
    }

    pub(crate) fn lacks_kubelet(&self) -> bool {
        let missing = &self.symptoms.missing_programs;
        self.target.needs.installs && missing.iter().any(|program| program == "kubelet")
    }

    /// That of its API server, if it has one.
    pub(crate) fn release(&self) -> Option<KubeVersion> {
        self.symptoms.api_server
    }

    /// Makes its repairs, once. `installation` is the script for its programs.
    pub(crate) async fn repair(&mut self, installation: &str) -> Result<(), SshError> {
        let (name, repairs) = (&self.target.host.name, self.repairs());
        for repair in &repairs {
            self.session.context.say(name, &repair.to_string());
            match repair {
                Repair::Install(_) => {
                    self.session
                        .run(RUN_INPUT, &[], installation.as_bytes())
                        .await
                }
                Repair::Start(unit) => self.session.run(SCRIPT, &["start", unit], &[]).await,
                Repair::Restart(unit) => self.session.run(SCRIPT, &["kill", unit], &[]).await,
                Repair::RestartAgent => self.session.run(SCRIPT, &["kill-agent"], &[]).await,
                Repair::PinNodeName => self.session.run(SCRIPT, &["pin-name", name], &[]).await,
            }?;
        }
        if !repairs.is_empty() {
            self.symptoms = Symptoms {
                agent_image: self.symptoms.agent_image.take(),
                api_server: self.symptoms.api_server,
                ..Symptoms::default()
            };
            // containerd may not have listed its images.
            self.facts = facts::ask(&self.session, &self.target.needs).await?;
        }
        Ok(())
    }

    /// The image of its agent, if the machine has lost that and gets it from here.
    pub(crate) fn lost_image(&self) -> Option<&str> {
        let (image, images) = (self.symptoms.agent_image.as_deref()?, &self.facts.images);
        let offered = self.target.offered.as_ref();
        let is_ours =
            image.starts_with(REPOSITORY) || offered.is_some_and(|program| program.image == image);
        (is_ours && !images.is_empty() && !images.contains(image)).then_some(image)
    }

    /// Imports the image of `program`. That stands in for a `lost` image of an older build, until the agent has updated itself.
    pub(crate) async fn replace_image(
        &self,
        ssh: &Ssh,
        lost: &str,
        program: &Program,
    ) -> Result<(), DeliverError> {
        bring_image(ssh, std::slice::from_ref(self.host()), program).await?;
        let used = self
            .session
            .run(SCRIPT, &["use-image", &program.image, lost], &[])
            .await;
        used.map(drop)
            .map_err(|error| DeliverError::Failed(format!("{}: {error}", self.host().name)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(symptoms: &str, installs: bool) -> Vec<Repair> {
        repairs(&Symptoms::parse(symptoms.split(", ")), installs)
    }

    #[test]
    fn repairs_come_in_the_order_of_their_dependencies() {
        assert_eq!(
            of(
                "@hung agent, @stopped kubelet, @hung containerd, @missing runc",
                true
            ),
            [
                Repair::Install("runc".to_owned()),
                Repair::Restart("containerd"),
                Repair::Start("kubelet"),
                Repair::RestartAgent
            ]
        );
    }

    #[test]
    fn what_is_not_ours_is_left_alone() {
        assert_eq!(
            of("@missing runc, @stopped sshd, @node-name other", false),
            []
        );
        assert_eq!(
            of("@masked kubelet, @stopped kubelet, @hung agent", true),
            []
        );
        assert_eq!(of("@machine cp-1, @node-name CP-1", true), []);
        assert_eq!(
            of("@machine cp-1, @node-name other", true),
            [Repair::PinNodeName]
        );
    }
}
