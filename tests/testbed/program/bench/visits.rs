//! When the operator has asked each fake machine.

use std::collections::HashMap;
use std::net::Ipv4Addr;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// The requests of one kind to all machines.
#[derive(Default)]
pub struct Visits(Mutex<Record>);

#[derive(Default)]
struct Record {
    last: HashMap<Ipv4Addr, Instant>,
    count: u64,
    longest_gap: Duration,
}

impl Visits {
    /// Notes a request to the machine at `address`.
    pub fn note(&self, address: Ipv4Addr) {
        let (mut record, now) = (self.lock(), Instant::now());
        let gap = record.last.insert(address, now).map(|last| now - last);
        record.longest_gap = record.longest_gap.max(gap.unwrap_or_default());
        record.count += 1;
    }

    /// Number of requests so far.
    pub fn count(&self) -> u64 {
        self.lock().count
    }

    /// Counts every machine's wait from now.
    pub fn restart(&self) {
        let (mut record, now) = (self.lock(), Instant::now());
        record.last.values_mut().for_each(|last| *last = now);
        record.longest_gap = Duration::ZERO;
    }

    /// The longest wait of any machine since the last call, also of one that is still waiting.
    pub fn take_longest_gap(&self) -> Duration {
        let mut record = self.lock();
        let waiting = record.last.values().map(Instant::elapsed).max();
        std::mem::take(&mut record.longest_gap).max(waiting.unwrap_or_default())
    }

    fn lock(&self) -> MutexGuard<'_, Record> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
