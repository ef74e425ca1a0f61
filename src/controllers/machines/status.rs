//! What a status says about agents, their reports, and the certificates that machines serve. Pure.

use std::time::Duration;

use jiff::Timestamp;
use seedbed_core::bounds::Bound;
use seedbed_core::conditions::{AGENTS_CONNECTED, Cause, Conditions, Reason};
use seedbed_core::crd::{AgentStatus, MachineStatus, ServedCertificate};
use seedbed_core::domain::{ControlPlane, NodeName, rfc3339, untrusted};
use seedbed_core::machine::{AGENT_MANIFEST, Account, Accounts, Deviation, Impact, MachineReport};
use seedbed_core::pki::policy::BACKDATE;
use seedbed_core::rollout::group::GroupMachine;
use seedbed_core::rollout::{Attempts, MachineAnswers, ServedCertificates, TlsServer};

/// Most edited files that the row of a machine names.
const DRIFT: usize = 16;

/// Adds what is known of a machine's agent, files and certificates to its row. `stored` are the rows of the current status.
pub fn with_answers(
    row: MachineStatus,
    machine: &NodeName,
    answers: &MachineAnswers,
    stored: &[MachineStatus],
    now: Timestamp,
) -> MachineStatus {
    let served = answers.served.get(machine);
    let mut stored = stored.iter();
    let before = stored.find(|row| row.name == machine.as_str());
    let before = before.and_then(|row| row.agent.as_ref());
    MachineStatus {
        drift: drift(machine, &answers.agents),
        agent: agent(machine, &answers.agents, before, now),
        certificates_expire: served.map(ToString::to_string),
        served_certificates: served_certificates(machine, &answers.certificates),
        message: row
            .message
            .clone()
            .or_else(|| answers.account(machine)?.packaged()),
        ..row
    }
}

/// Expiry of the certificates that a machine serves, for its row.
pub fn served_certificates(
    machine: &NodeName,
    certificates: &ServedCertificates,
) -> Vec<ServedCertificate> {
    let served = certificates.get(machine).into_iter().flatten();
    let served = served.map(|(server, expires)| ServedCertificate {
        name: server.as_str().to_owned(),
        expires: expires.to_string(),
    });
    served.collect()
}

/// When a server's certificate expires, according to the row of its machine.
pub fn told(row: &[ServedCertificate], server: TlsServer) -> Option<Timestamp> {
    let mut row = row.iter();
    let found = row.find(|certificate| certificate.name == server.as_str())?;
    found.expires.parse().ok()
}

/// Expiry of the certificates that machines use, each with a description. A new certificate does not count before it is in use.
pub fn in_use(answers: &MachineAnswers) -> impl Iterator<Item = (String, Timestamp)> {
    let served = answers.served.iter();
    let served = served.map(|(machine, at)| (format!("what {machine} serves"), *at));
    let read = answers.agents.iter().filter_map(|(machine, account)| {
        let at = account.as_ref().ok()?.expires?;
        Some((format!("what static pods on {machine} have read"), at))
    });
    served.chain(read)
}

/// The same for kubelets, if their clients can verify them. Before Kubernetes 1.36, a kubelet shows them the certificate that it
/// has started with (kubernetes#133001).
pub fn of_kubelets(answers: &MachineAnswers, spec: &ControlPlane) -> Vec<(String, Timestamp)> {
    // Kubelets are asked once an hour. A short-lived certificate could seem expired although it was replaced.
    let counts =
        spec.issues_kubelet_certificates() && spec.leaf_validity >= Duration::from_hours(24);
    let verified = answers.certificates.iter().filter(|_| counts);
    let served = verified.filter_map(|(machine, served)| {
        let at = *served.get(&TlsServer::Kubelet)?;
        Some((format!("what the kubelet on {machine} serves"), at))
    });
    served.collect()
}

/// Sets the condition for whether machines run what is published for them. Those that are `behind` count against it, and so do
/// edited files, refused files, failed restarts, full disks, wrong clocks and agents of distant releases.
pub fn up_to_date(
    conditions: &mut Conditions,
    behind: impl Iterator<Item = Cause>,
    answers: &MachineAnswers,
) {
    let agents = &answers.agents;
    let others = [
        edited(agents),
        refusing(agents, &answers.attempts),
        reverted(agents),
        without_room(agents),
        mistimed(agents),
        skewed(agents, env!("CARGO_PKG_VERSION")),
    ];
    let lacking: Vec<Cause> = behind.chain(others.concat()).collect();
    conditions.set_up_to_date(&lacking);
}

/// Says that a machine runs an older machine config than the published one. `None`: it does not, or that is unknown.
pub fn outdated(machine: &GroupMachine<'_>) -> Option<String> {
    let text = || format!("{} runs an older machine config", machine.name);
    machine.is_outdated().then(text)
}

/// The files on a machine that somebody has edited, for its row.
pub fn drift(machine: &NodeName, agents: &Accounts) -> Vec<String> {
    let shown = |file: &Deviation| untrusted(&file.path, Bound::RowMessage.limit());
    changed(machine, agents).map(shown).take(DRIFT).collect()
}

fn changed<'a>(
    machine: &NodeName,
    agents: &'a Accounts,
) -> impl Iterator<Item = &'a Deviation> + use<'a> {
    let account = agents.get(machine).into_iter().flatten();
    let deviations = account.flat_map(|account| &account.deviations);
    deviations.filter(|file| file.is_edited)
}

/// The files on all machines that somebody has edited, for people. Without those that are reloaded.
pub fn edited(agents: &Accounts) -> Vec<Cause> {
    let edited = agents.keys().flat_map(|machine| {
        let files = changed(machine, agents).filter(|file| file.impact > Impact::Reload);
        files.map(move |file| Cause {
            reason: file.reason(),
            message: format!("{machine}: {file}"),
        })
    });
    edited.collect()
}

/// Machines that have not accepted reloadable files, each with the reason.
pub fn refusing(agents: &Accounts, attempts: &Attempts) -> Vec<Cause> {
    let refusing = attempts.iter().filter_map(|(machine, attempt)| {
        let account = agents.get(machine)?.as_ref().ok()?;
        let lacks = !account.lacking.is_empty();
        // New certificates go before an agent whose trial has begun, and were not what it has refused.
        let is_about_them =
            |why: &&String| lacks && (lacks_agent(account) || !why.contains("agent.image"));
        let why = attempt.refused.as_ref().filter(is_about_them)?;
        let what = match lacks_agent(account) {
            true => "a new agent",
            false => "new certificates",
        };
        let why = format!("{machine} has not taken {what}: {why}");
        Some(Cause::from(why))
    });
    refusing.collect()
}

/// Whether a machine is due to get a new agent.
pub fn lacks_agent(account: &Account) -> bool {
    let mut lacking = account.lacking.iter();
    lacking.any(|file| file.path == AGENT_MANIFEST)
}

/// The first few `names` and the number of the others, for a message. `None`: there are no names.
pub fn short_list(mut names: Vec<String>) -> Option<String> {
    const NAMED: usize = 8;
    let more = names.split_off(NAMED.min(names.len())).len();
    names.extend((more > 0).then(|| format!("{more} more")));
    (!names.is_empty()).then(|| untrusted(&names.join(", "), Bound::RowMessage.limit()))
}

/// Whether a machine's clock differs from the operator's by more than certificates are backdated.
pub fn has_other_time(report: &MachineReport, now: Timestamp) -> bool {
    let clock = report.clock;
    clock.is_some_and(|clock| clock.duration_since(now).abs() > BACKDATE)
}

/// Machines whose clock is wrong, unless the operator's is.
pub fn mistimed(agents: &Accounts) -> Vec<Cause> {
    let mistimed = agents.iter().filter_map(|(machine, account)| {
        let account = account.as_ref().ok()?;
        account.has_other_time.then(|| {
            format!(
                "the clocks of {machine} and of the operator differ by more than {} minutes: correct the wrong one, or \
                 {machine} may refuse its next certificates",
                BACKDATE.as_mins()
            )
        })
    });
    mistimed.map(Cause::from).collect()
}

/// Machines whose agent is more than one minor release away from the `operator`. Only neighbouring releases work together.
fn skewed(agents: &Accounts, operator: &str) -> Vec<Cause> {
    let minor = |release: &str| -> Option<(u32, u32)> {
        let mut numbers = release.split('.').map(str::parse);
        Some((numbers.next()?.ok()?, numbers.next()?.ok()?))
    };
    let skewed = agents.iter().filter_map(|(machine, account)| {
        let agent = &account.as_ref().ok()?.release;
        let (one, other) = (minor(agent)?, minor(operator)?);
        let (earlier, later) = (one.min(other), one.max(other));
        let is_near = match later.0 - earlier.0 {
            0 => later.1 - earlier.1 <= 1,
            // Nobody knows which minor was the last of a major release.
            1 => later.1 == 0,
            _ => false,
        };
        (!is_near).then(|| {
            format!(
                "the agent of {machine} is {agent}, more than one minor release from the operator's {operator}: remove \
                 agent.image, or set it to the operator's image"
            )
        })
    });
    skewed.map(Cause::from).collect()
}

/// Machines that went back to their old files after a restart, each with the reason.
fn reverted(agents: &Accounts) -> Vec<Cause> {
    let reverted = agents.iter().filter_map(|(machine, account)| {
        let account = account.as_ref().ok().filter(|account| is_due(account))?;
        let why = account.last_restart.as_ref()?.failed.as_ref()?;
        Some(Cause {
            reason: account.failure(),
            message: format!("{machine} went back to its old files: {why}"),
        })
    });
    reverted.collect()
}

/// Machines whose disks have too little room for a restart with their new files.
fn without_room(agents: &Accounts) -> Vec<Cause> {
    let full = agents.iter().filter_map(|(machine, account)| {
        let account = account.as_ref().ok().filter(|account| is_due(account))?;
        Some(account.lacks_room()?.on(machine.as_str()))
    });
    full.collect()
}

/// Whether a machine has yet to restart something with new files.
fn is_due(account: &Account) -> bool {
    let work = account.host_work();
    !account.restarting.is_empty()
        || !account.of_kubelet.is_empty()
        || work.has_files()
        || work.reboots
}

/// The status of a machine's agent, for its row. `before` is the current one. Only a silent agent has `lastSeen`,
/// because a settled status must not change.
pub fn agent(
    machine: &NodeName,
    agents: &Accounts,
    before: Option<&AgentStatus>,
    now: Timestamp,
) -> Option<AgentStatus> {
    match agents.get(machine)? {
        Ok(account) => Some(AgentStatus {
            version: account.release.clone(),
            last_seen: None,
        }),
        Err(_) => {
            let before = before.cloned()?;
            let last_seen = before.last_seen.or_else(|| Some(rfc3339(now)));
            Some(AgentStatus {
                last_seen,
                ..before
            })
        }
    }
}

/// Names the agents that do not answer. Does nothing if no agent was asked.
pub fn agents_connected(conditions: &mut Conditions, agents: &Accounts) {
    if agents.is_empty() {
        return;
    }
    let silent = agents.iter().filter_map(|(machine, account)| {
        let why = account.as_ref().err()?;
        let why = untrusted(why, Bound::RowMessage.limit());
        Some(format!("{machine}: {why}"))
    });
    let silent: Vec<String> = silent.collect();
    let reason = if silent.is_empty() {
        Reason::AsDesired
    } else {
        Reason::AgentSilent
    };
    let text = silent.join("; ");
    conditions.set(AGENTS_CONNECTED, silent.is_empty(), reason, text);
}

#[cfg(test)]
mod tests;
