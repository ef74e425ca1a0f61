//! When the clients of an API server are moved to the others. Pure. Times are those of the monotonic clock.

use std::time::Duration;

/// How long an API server may fail while another one is ready. Its watches are silent meanwhile, and a Node whose kubelet hangs on
/// it turns NotReady after 40 seconds.
const LONGEST_FAILURE: Duration = Duration::from_secs(9);
/// An API server that shuts down is unready for about a minute, and finishes its requests.
const LONGEST_SHUTDOWN: Duration = Duration::from_secs(120);

/// What a probe has found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum State {
    Ready,
    ShuttingDown,
    /// It hangs, or fails a check such as that of its etcd member.
    Failing,
    /// Its machine does not answer.
    Off,
}

/// The probes of one API server so far.
#[derive(Clone, Copy, Default)]
pub struct Health {
    last_ready: Duration,
    /// Start of the current series of good probes.
    ready_since: Option<Duration>,
    /// How long after `last_ready` it keeps its clients. `None`: it has none that could be served.
    grace: Option<Duration>,
}

impl Health {
    pub fn note(&mut self, state: State, now: Duration) {
        self.ready_since = (state == State::Ready).then(|| self.ready_since.unwrap_or(now));
        match state {
            State::Ready => (self.last_ready, self.grace) = (now, Some(LONGEST_FAILURE)),
            State::ShuttingDown => self.grace = Some(LONGEST_SHUTDOWN),
            // Its other checks fail, too, at the end of a shutdown.
            State::Failing => self.grace = self.grace.or(Some(LONGEST_FAILURE)),
            State::Off => self.grace = None,
        }
    }

    /// Whether it has begun to shut down since it was last ready. It then refuses new requests.
    pub fn is_shutting_down(&self) -> bool {
        self.grace == Some(LONGEST_SHUTDOWN)
    }

    /// Whether to close its connections. Unless one of `all` servers has been ready throughout, that would only add load.
    pub fn loses_clients(&self, all: &[Self], now: Duration) -> bool {
        let is_steady = |other: &Self| {
            other
                .ready_since
                .is_some_and(|since| other.last_ready >= since + LONGEST_FAILURE)
        };
        self.grace.is_none_or(|grace| {
            self.ready_since.is_none()
                && now >= self.last_ready + grace
                && all.iter().any(is_steady)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::State::{Failing, Off, Ready, ShuttingDown};
    use super::*;

    /// The second at which the first of two servers loses its clients. Both were ready until second 0.
    fn moved_at(states: impl Fn(u64) -> [State; 2]) -> Option<u64> {
        let mut all = [Health::default(); 2];
        let moved = (0..600).find(|second| {
            let now = Duration::from_secs(*second);
            let states = if *second > 60 {
                states(second - 60)
            } else {
                [Ready; 2]
            };
            all[0].note(states[0], now);
            all[1].note(states[1], now);
            all[0].loses_clients(&all, now)
        });
        moved.map(|second| second - 60)
    }

    #[test]
    fn clients_leave_a_broken_server_and_stay_with_one_that_shuts_down() {
        assert_eq!(moved_at(|_| [Ready, Ready]), None);
        assert_eq!(moved_at(|_| [Off, Failing]), Some(1));
        assert_eq!(moved_at(|_| [Failing, Ready]), Some(9));
        let shutdown = |second| if second < 15 { ShuttingDown } else { Failing };
        assert_eq!(moved_at(|second| [shutdown(second), Ready]), Some(120));
    }

    #[test]
    fn no_client_moves_while_all_servers_struggle() {
        assert_eq!(moved_at(|_| [Failing, Failing]), None);
        let flapping = |second| if second % 8 == 0 { Failing } else { Ready };
        assert_eq!(moved_at(|second| [Failing, flapping(second)]), None);
        let back_at = |second, at| if second < at { Failing } else { Ready };
        assert_eq!(
            moved_at(|second| [back_at(second, 105), back_at(second, 100)]),
            None
        );
    }
}
