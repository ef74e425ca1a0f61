//! What machines have answered, and which of them may get reloadable files.

use std::collections::BTreeMap;
use std::time::Duration;

use jiff::Timestamp;

use super::reload::{Attempts, Reloadable, awaits_first_agent};
use super::served::{ServedCertificates, first_awaited};
use crate::domain::NodeName;
use crate::machine::{Account, Accounts};
use crate::pki::policy::expires_soon;

/// What machines have answered, and what the operator remembers about them.
#[derive(Debug, Default)]
pub struct MachineAnswers {
    /// The reports of agents; empty if the machines have none.
    pub agents: Accounts,
    /// Earliest expiry of the certificates that each machine's API server or etcd member serves, as far as it is known.
    pub served: BTreeMap<NodeName, Timestamp>,
    /// Expiry of every certificate that machines serve, for people.
    pub certificates: ServedCertificates,
    /// When machines were last sent reloadable files, and what came of it.
    pub attempts: Attempts,
    /// How long this operator has watched them.
    pub watched: Duration,
}

/// What is known about a machine without asking its agent.
#[derive(Clone, Copy, Debug)]
pub struct Known<'a> {
    /// Name of the machine.
    pub name: &'a NodeName,
    /// It has booted from its published machine config. Before that, an earlier installation may answer.
    pub has_booted: bool,
    /// Its API server is ready, or its etcd member is healthy.
    pub serves: bool,
    /// Everything on it answers.
    pub is_whole: bool,
    /// Earliest expiry of the certificates that it should serve.
    pub newest: Option<Timestamp>,
    /// Validity of its leaf certificates.
    pub validity: Duration,
}

impl MachineAnswers {
    /// Stores the expiry of the certificates that machines serve.
    pub fn take_in(&mut self, certificates: ServedCertificates) {
        self.served = first_awaited(&certificates);
        self.certificates = certificates;
    }

    /// The report of a machine's agent, if it has answered.
    pub fn account(&self, machine: &NodeName) -> Option<&Account> {
        self.agents.get(machine)?.as_ref().ok()
    }

    /// Decides whether a machine may get reloadable files. While something `restarts`, it gets them only if a certificate is
    /// about to expire. `time` is monotonic.
    pub fn reloadable(
        &self,
        machine: &Known<'_>,
        restarts: bool,
        now: Timestamp,
        time: Duration,
    ) -> Reloadable {
        let name = machine.name;
        let (account, attempt) = (self.account(name), self.attempts.get(name));
        let shown = self.served.get(name).copied();
        let expires_soon = shown.is_some_and(|shown| expires_soon(shown, machine.validity, now));
        let lacks_files = account.is_some_and(|account| !account.lacking.is_empty());
        // It may still be taking the files that it was sent.
        let is_taking = attempt.is_some_and(|attempt| {
            attempt.is_recent(time)
                && !account.is_some_and(|account| attempt.is_confirmed(account, time))
        });
        let shows_older = account.is_some_and(Account::has_reloaded)
            && shown.is_some_and(|shown| Some(shown) < machine.newest);
        Reloadable {
            name: name.clone(),
            is_behind: machine.has_booted
                && lacks_files
                && !is_taking
                && !awaits_first_agent(name, &self.agents, &self.attempts, time)
                && (!restarts || expires_soon),
            given: attempt.map(|attempt| attempt.at),
            serves: machine.serves,
            is_whole: machine.is_whole && account.is_some() && !is_taking && !shows_older,
            expires_soon,
        }
    }
}

#[cfg(any(test, feature = "fixtures"))]
impl MachineAnswers {
    /// The answers of one machine, whose agent has reported this.
    pub fn of_agent(machine: &NodeName, account: Result<Account, String>) -> Self {
        Self {
            agents: [(machine.clone(), account)].into(),
            ..Self::default()
        }
    }
}
