//! When a machine counts as dead. Pure.
//!
//! An overdue Lease is not enough, because kubelets also lose their API server. Silence is not enough, because a firewall may
//! stand between two machines. Several such machines may be a split network, and are left to Kubernetes.

use std::collections::BTreeMap;
use std::time::Duration;

/// How late a renewal may be.
const GRACE: Duration = Duration::from_secs(2);
/// Before the next try of a machine that this server has never reached, or that Kubernetes has given up.
const LATER: Duration = Duration::from_secs(300);
const MOST_NODES: usize = 10_000;

/// What a connection to a Node's machine has shown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Contact {
    /// Its kernel accepts or refuses the connection.
    Answers,
    /// It does not, and the Node is still Ready.
    Silent,
    /// It does not, and Kubernetes has noticed.
    Lost,
}

/// Times are of this machine's monotonic clock, so the clocks of others do not matter.
#[derive(Default)]
pub(super) struct Evidence(BTreeMap<String, Node>);

#[derive(Default)]
struct Node {
    lease_version: String,
    /// Between two renewals.
    period: Duration,
    overdue_at: Duration,
    has_answered: bool,
    next_contact: Duration,
    is_marked: bool,
}

impl Evidence {
    /// `seconds` is the Lease's duration. A kubelet renews it after a quarter of that, plus up to 4 %.
    pub(super) fn renewed(
        &mut self,
        name: &str,
        version: &str,
        seconds: Option<u64>,
        now: Duration,
    ) {
        if self.0.len() >= MOST_NODES && !self.0.contains_key(name) {
            return;
        }
        let node = self.0.entry(name.to_owned()).or_default();
        if node.lease_version == version {
            return;
        }
        version.clone_into(&mut node.lease_version);
        node.period = Duration::from_millis(seconds.unwrap_or(40).clamp(20, 3600) * 260);
        node.overdue_at = now + node.period + GRACE;
        node.is_marked = false;
        if node.has_answered {
            node.next_contact = now;
        }
    }

    pub(super) fn forget(&mut self, name: &str) {
        self.0.remove(name);
    }

    /// The Nodes whose Leases are overdue, and those that have never answered.
    pub(super) fn to_contact(&self, now: Duration) -> Vec<String> {
        let due = self.0.iter().filter(|(_, node)| {
            now >= node.next_contact && (!node.has_answered || now >= node.overdue_at)
        });
        due.map(|(name, _)| name.clone()).collect()
    }

    /// Takes the `contacts` with all Nodes of [`Self::to_contact`]. Returns the Node whose pods are to be marked, with the last
    /// version of its Lease.
    pub(super) fn dead(
        &mut self,
        contacts: Vec<(String, Contact)>,
        now: Duration,
    ) -> Option<(String, String)> {
        let mut silent = Vec::new();
        for (name, contact) in contacts {
            let node = self.0.get_mut(&name)?;
            match contact {
                Contact::Answers => {
                    node.has_answered = true;
                    node.next_contact = now + node.period;
                }
                Contact::Silent if node.has_answered => silent.push(name),
                Contact::Silent | Contact::Lost => node.next_contact = now + LATER,
            }
        }
        let [name] = <[String; 1]>::try_from(silent).ok()?;
        let node = self.0.get(&name).filter(|node| !node.is_marked)?;
        Some((name, node.lease_version.clone()))
    }

    pub(super) fn marked(&mut self, name: &str) {
        if let Some(node) = self.0.get_mut(name) {
            node.is_marked = true;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Plays two minutes of Nodes `a` and `b`. `state` says whether one renews its Lease at a second, and what a contact shows.
    /// Returns who is marked, and when.
    fn marks(state: impl Fn(&str, u64) -> (bool, Contact)) -> Vec<(String, u64)> {
        let (mut evidence, mut marks) = (Evidence::default(), Vec::new());
        for second in 0..120 {
            let now = Duration::from_secs(second);
            for name in ["a", "b"] {
                if second % 10 == 0 && state(name, second).0 {
                    evidence.renewed(name, &second.to_string(), Some(40), now);
                }
            }
            let contacts = evidence.to_contact(now).into_iter().map(|name| {
                let contact = state(&name, second).1;
                (name, contact)
            });
            if let Some((name, _)) = evidence.dead(contacts.collect(), now) {
                evidence.marked(&name);
                marks.push((name, second));
            }
        }
        marks
    }

    const WELL: (bool, Contact) = (true, Contact::Answers);
    const OFF: (bool, Contact) = (false, Contact::Silent);

    #[test]
    fn a_dead_machine_is_marked_once_for_each_death_while_others_only_lack_the_api() {
        let found = marks(|name, second| match (name, second) {
            ("a", 15..50 | 75..) => OFF,
            ("b", 15..45) => (false, Contact::Answers),
            _ => WELL,
        });
        assert_eq!(found, [("a".to_owned(), 23), ("a".to_owned(), 83)]);
    }

    #[test]
    fn silence_alone_marks_nothing() {
        let behind_a_new_firewall = |_: &str, second| {
            if second < 15 {
                WELL
            } else {
                (true, Contact::Silent)
            }
        };
        assert_eq!(marks(behind_a_new_firewall), []);
        let never_reached = |name: &str, second| {
            if name == "a" {
                (second < 15, Contact::Silent)
            } else {
                WELL
            }
        };
        assert_eq!(marks(never_reached), []);
    }

    #[test]
    fn a_second_machine_waits_until_kubernetes_has_given_up_the_first() {
        assert_eq!(marks(|_, second| if second < 15 { WELL } else { OFF }), []);
        let found = marks(|name, second| match (name, second) {
            ("a", 70..) => (false, Contact::Lost),
            ("a", 15..) | ("b", 35..) => OFF,
            _ => WELL,
        });
        assert_eq!(found, [("a".to_owned(), 23), ("b".to_owned(), 70)]);
    }
}
