//! Decides which machine next gets reloadable files: certificates, and others that take effect without a restart.
//!
//! They need no approval, so no plan is on record. What each machine has and serves tells who is next, even after another
//! operator has taken over.

use std::collections::BTreeMap;
use std::time::Duration;

use jiff::Timestamp;

use crate::bounds::Bound;
use crate::domain::{NodeName, untrusted};
use crate::machine::{AGENT_MANIFEST, Account, Accounts};
use crate::pki::{Leaf, secret_names};

/// An agent is asked again after this time, and a machine has this long to take the files that it was sent.
pub const ANSWER_PERIOD: Duration = Duration::from_secs(30);

/// How long programs have to stumble over files that their machine has confirmed, before the next machine gets them.
const SETTLING: Duration = Duration::from_secs(5);

/// How long the other workers do not get the same files after one has fallen silent with them.
const SILENCE: Duration = Duration::from_secs(900);

/// Leaf certificates that a machine serves to all clients.
const SHOWN: [Leaf; 3] = [Leaf::ApiServer, Leaf::EtcdServer, Leaf::EtcdPeer];

/// The last time that a machine was sent reloadable files.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Attempt {
    /// By the monotonic clock.
    pub at: Duration,
    /// Why it has not taken them, as its agent or the operator says.
    pub refused: Option<String>,
}

/// The last attempt of each machine that was sent any.
pub type Attempts = BTreeMap<NodeName, Attempt>;

impl Attempt {
    /// Files were sent at this time, and the agent may have `refused` them.
    pub fn new(at: Duration, refused: Option<String>) -> Self {
        let refused = refused.map(|why| untrusted(&why, Bound::RowMessage.limit()));
        Self { at, refused }
    }

    /// Whether the machine has had them for a moment, by its `account`. One from before they were sent still lacks them.
    pub(super) fn is_confirmed(&self, account: &Account, now: Duration) -> bool {
        self.refused.is_none()
            && account.lacking.is_empty()
            && now.saturating_sub(self.at) >= SETTLING
    }

    /// Whether the machine may still be taking them.
    pub(super) fn is_recent(&self, now: Duration) -> bool {
        now.saturating_sub(self.at) < ANSWER_PERIOD
    }
}

/// Adds new attempts, and drops those of machines that are no longer used. Users choose the names, so they could pile up.
pub fn with_attempts<'a>(
    attempts: &Attempts,
    used: impl IntoIterator<Item = &'a NodeName>,
    new: impl IntoIterator<Item = (NodeName, Attempt)>,
) -> Attempts {
    let kept = used.into_iter().filter_map(|name| {
        let before = attempts.get(name)?;
        Some((name.clone(), before.clone()))
    });
    let mut attempts: Attempts = kept.collect();
    attempts.extend(new);
    attempts
}

/// Earliest expiry of the certificates that a machine should serve. `expiries` has those that are stored for the object called
/// `owner`.
pub fn newest_shown(
    owner: &str,
    machine: &NodeName,
    expiries: &BTreeMap<String, Timestamp>,
) -> Option<Timestamp> {
    let secret = secret_names::machine_certificates(owner, machine);
    let shown = SHOWN.into_iter().filter_map(|leaf| {
        let key = secret_names::leaf_certificate(leaf);
        expiries.get(&format!("{secret}/{key}"))
    });
    shown.min().copied()
}

/// A machine's state with regard to reloadable files.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reloadable {
    /// Name of the machine.
    pub name: NodeName,
    /// It lacks some of them, and may be sent them now.
    pub is_behind: bool,
    /// When it was last sent some, by the monotonic clock.
    pub given: Option<Duration>,
    /// Its API server is ready, or its etcd member is healthy.
    pub serves: bool,
    /// Everything on it answers, and serves the newest certificate that it has.
    pub is_whole: bool,
    /// A certificate that it serves is about to expire, or has expired.
    pub expires_soon: bool,
}

/// The machine that gets reloadable files next. All others have to be healthy, in case the files break this one, unless it is
/// down already. A certificate that is about to expire does not wait for that.
pub fn next_to_reload(machines: &[Reloadable]) -> Option<&Reloadable> {
    let others_are_whole = |own: &Reloadable| {
        let mut others = machines.iter().filter(|other| other.name != own.name);
        others.all(|other| other.is_whole)
    };
    let due = machines
        .iter()
        .filter(|own| own.is_behind && (!own.serves || own.expires_soon || others_are_whole(own)));
    // The one that has waited longest is first, so a machine that never takes its files does not hold up the others.
    due.min_by_key(|own| own.given)
}

/// Whether a machine waits for another one to show that a new agent works. Until an agent answers with the new manifest, only
/// the first machine that lacks it may get it, and none while a machine that was sent files is silent. No timeout ends this.
pub(super) fn awaits_first_agent(
    machine: &NodeName,
    accounts: &Accounts,
    attempts: &Attempts,
    now: Duration,
) -> bool {
    let lacks = |account: &Account| {
        account
            .lacking
            .iter()
            .any(|file| file.path == AGENT_MANIFEST)
    };
    let answer = |name: &NodeName| accounts.get(name)?.as_ref().ok();
    if !answer(machine).is_some_and(lacks) {
        return false;
    }
    let runs_it = |name: &NodeName| {
        // For a moment, the old agent may still answer.
        let is_taking = attempts.get(name).is_some_and(|last| last.is_recent(now));
        answer(name).is_some_and(|account| {
            let mut deviations = account.deviations.iter();
            !is_taking && !lacks(account) && deviations.all(|file| file.path != AGENT_MANIFEST)
        })
    };
    if accounts.keys().any(runs_it) {
        return false;
    }
    let is_lost = |name: &NodeName| accounts.get(name).is_some_and(Result::is_err);
    let is_taking = |(name, last): (&NodeName, &Attempt)| name != machine && last.is_recent(now);
    let first = accounts.keys().find(|name| answer(name).is_some_and(lacks));
    first != Some(machine) || attempts.keys().any(is_lost) || attempts.iter().any(is_taking)
}

/// The workers of a node pool that get reloadable files next. First one worker gets them, and the others once a worker that has
/// everything answers. If a worker falls silent after it was sent files, no other gets any for a while, and a new agent
/// waits for proof.
pub fn workers_to_reload<'a>(
    accounts: &'a Accounts,
    attempts: &Attempts,
    now: Duration,
) -> Vec<&'a NodeName> {
    let answers = accounts.iter();
    let answers = answers.filter_map(|(name, account)| Some((name, account.as_ref().ok()?)));
    let is_silent = |(name, attempt): (&NodeName, &Attempt)| {
        let is_new = now.saturating_sub(attempt.at) < SILENCE;
        is_new && accounts.get(name).is_some_and(Result::is_err)
    };
    if attempts.iter().any(is_silent) {
        return Vec::new();
    }
    let is_taking = |name: &NodeName| attempts.get(name).is_some_and(|last| last.is_recent(now));
    // A worker with an edited file lacks nothing, but does not prove anything either.
    let has_all = |account: &Account| account.lacking.is_empty() && account.has_reloaded();
    let is_proven = answers.clone().any(|(_, account)| has_all(account));
    let behind = answers.filter(|(_, account)| !account.lacking.is_empty());
    let mut due: Vec<&NodeName> = behind.map(|(name, _)| name).collect();
    due.retain(|name| !awaits_first_agent(name, accounts, attempts, now));
    if is_proven {
        due.retain(|name| !is_taking(name));
    } else if due.iter().any(|name| is_taking(name)) {
        due.clear();
    } else {
        due.sort_by_key(|name| attempts.get(*name).map(|attempt| attempt.at));
        due.truncate(1);
    }
    due
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::machine::{Deviation, Impact, LackingFile};

    /// Three machines that serve and lack files.
    fn machines() -> [Reloadable; 3] {
        ["cp-1", "cp-2", "cp-3"].map(|name| Reloadable {
            name: name.parse().unwrap(),
            is_behind: true,
            given: None,
            serves: true,
            is_whole: true,
            expires_soon: false,
        })
    }

    fn next(change: impl FnOnce(&mut [Reloadable; 3])) -> Option<String> {
        let mut machines = machines();
        change(&mut machines);
        next_to_reload(&machines).map(|next| next.name.to_string())
    }

    #[test]
    fn one_machine_after_another_is_given_its_files() {
        let is = |name: &str| Some(name.to_owned());
        assert_eq!(next(|_| ()), is("cp-1"));
        assert_eq!(next(|all| all[0].is_behind = false), is("cp-2"));
        assert_eq!(
            next(|all| all.iter_mut().for_each(|one| one.is_behind = false)),
            None
        );
        // It has its files, but does not serve the new certificate yet.
        let waits =
            |all: &mut [Reloadable; 3]| (all[0].is_behind, all[0].is_whole) = (false, false);
        assert_eq!(next(waits), None);
        // A machine that is not healthy does not wait for the others: the files may repair it.
        assert_eq!(next(|all| all[1].is_whole = false), is("cp-2"));
    }

    #[test]
    fn certificates_that_expire_wait_for_nobody() {
        let expires = |all: &mut [Reloadable; 3]| {
            all[0].is_whole = false;
            all[1].is_whole = false;
            all[2].expires_soon = true;
        };
        assert_eq!(next(expires).as_deref(), Some("cp-3"));
        // All machines were off until their certificates had expired.
        let down = |all: &mut [Reloadable; 3]| {
            for one in all {
                (one.serves, one.is_whole) = (false, false);
            }
        };
        assert_eq!(next(down).as_deref(), Some("cp-1"));
    }

    /// An agent may say for ever that its machine lacks something.
    #[test]
    fn a_machine_that_takes_nothing_is_not_given_files_before_all_others() {
        let given = |all: &mut [Reloadable; 3]| {
            all[0].given = Some(Duration::from_secs(9));
            all[1].given = Some(Duration::from_secs(5));
            all[2].given = Some(Duration::from_secs(7));
        };
        assert_eq!(next(given).as_deref(), Some("cp-2"));
    }

    #[test]
    fn machines_that_have_gone_are_forgotten() {
        let mut attempts = Attempts::new();
        for name in ["cp-1", "cp-2", "cp-3"] {
            let name: NodeName = name.parse().unwrap();
            let attempt = Attempt::new(Duration::ZERO, None);
            attempts = with_attempts(&attempts, [&name], [(name.clone(), attempt)]);
            assert!(attempts.keys().eq([&name]));
        }
    }

    fn worker(number: usize) -> NodeName {
        format!("w-{number}").parse().unwrap()
    }

    fn account(lacks: bool) -> Account {
        let lacking = lacks.then(|| LackingFile::old("/etc/seedbed/agent/tls.crt"));
        Account {
            lacking: Vec::from_iter(lacking),
            ..Account::default()
        }
    }

    #[test]
    fn workers_get_their_files_once_one_of_them_has_shown_that_it_runs_with_them() {
        let silent = || Err("nothing listens".to_owned());
        let now = Duration::from_secs(10_000);
        // Whether each worker lacks files (`None`: it is silent), and how many seconds ago workers were sent some.
        let next = |answers: [Option<bool>; 3], given: &[(usize, u64)]| {
            let answers = answers.into_iter().enumerate();
            let answers = answers.map(|(number, lacks)| {
                (
                    worker(number),
                    lacks.map_or_else(silent, |lacks| Ok(account(lacks))),
                )
            });
            let accounts: Accounts = answers.collect();
            let given = given.iter().map(|(number, ago)| {
                let attempt = Attempt::new(now - Duration::from_secs(*ago), None);
                (worker(*number), attempt)
            });
            let due = workers_to_reload(&accounts, &given.collect(), now);
            due.iter().map(ToString::to_string).collect::<Vec<_>>()
        };
        let (lacks, has) = (Some(true), Some(false));
        assert_eq!(next([lacks; 3], &[]), ["w-0"]);
        assert_eq!(next([lacks; 3], &[(0, 5)]), [""; 0]);
        assert_eq!(
            next([lacks; 3], &[(0, 40)]),
            ["w-1"],
            "it does not take them"
        );
        assert_eq!(next([has, lacks, lacks], &[(0, 5)]), ["w-1", "w-2"]);
        assert_eq!(next([has, lacks, lacks], &[(1, 5)]), ["w-2"]);
        assert_eq!(next([None, lacks, lacks], &[(0, 40)]), [""; 0]);
        assert_eq!(next([None, lacks, lacks], &[(0, 1000)]), ["w-1"]);
        assert_eq!(next([None, lacks, has], &[]), ["w-1"]);
    }

    #[test]
    fn a_new_agent_reaches_no_second_worker_before_it_answers_on_the_first() {
        let now = Duration::from_secs(1_000_000);
        let old = || {
            Ok(Account {
                lacking: vec![LackingFile::old(AGENT_MANIFEST)],
                ..Account::default()
            })
        };
        // What the first worker answers, and how many seconds ago it was sent files.
        let next = |first: Result<Account, String>, ago: Option<u64>| {
            let accounts = [(worker(0), first), (worker(1), old()), (worker(2), old())];
            let attempt = |ago| {
                (
                    worker(0),
                    Attempt::new(now - Duration::from_secs(ago), None),
                )
            };
            let (accounts, attempts) = (accounts.into(), ago.map(attempt).into_iter().collect());
            let due = workers_to_reload(&accounts, &attempts, now);
            due.iter().map(ToString::to_string).collect::<Vec<_>>()
        };
        let silent = || Err("nothing listens".to_owned());
        assert_eq!(next(old(), None), ["w-0"]);
        for ago in [40, 1000, 1_000_000] {
            assert_eq!(next(old(), Some(ago)), ["w-0"], "refused or rolled back");
            assert_eq!(next(silent(), Some(ago)), [""; 0]);
        }
        assert_eq!(next(silent(), None), ["w-1"], "it was silent before");
        assert_eq!(next(Ok(account(false)), Some(5)), [""; 0]);
        assert_eq!(next(Ok(account(false)), Some(40)), ["w-1", "w-2"]);
    }

    /// It keeps its edited file, and reports nothing that it lacks.
    #[test]
    fn a_worker_with_an_edited_file_shows_nothing_of_the_new_one() {
        let path = "/etc/kubernetes/pki/ca.crt";
        let edited = Account {
            deviations: vec![Deviation::changed(path, Impact::Reload, true)],
            ..Account::default()
        };
        let accounts: Accounts = [edited, account(true), account(true)]
            .into_iter()
            .enumerate()
            .map(|(number, account)| (worker(number), Ok(account)))
            .collect();
        let due = workers_to_reload(&accounts, &Attempts::new(), Duration::ZERO);
        assert_eq!(due, [&worker(1)]);
    }
}
