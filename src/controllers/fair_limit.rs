//! A fair limit on how many objects are reconciled at a time, with two priorities.
//!
//! Permits are given first come, first served. kube's work queue has a limit, too, but picks waiting objects in no particular
//! order, so some are never picked under load. An object that returns from its machines waits behind one new object, not behind
//! all of them.
//!
//! A thousand node pools may be due together. Between two steps, their reconciles briefly yield to those of control planes.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};
use tokio_util::task::AbortOnDropHandle;

/// Objects of one controller that may wait for their machines at the same time. A machine that is switched off costs seconds of
/// waiting, a connection, and the memory for what was read of its object.
const MAX_WAITING: usize = 128;

/// Longest time for which a step yields to high priority.
const MAX_YIELD: Duration = Duration::from_millis(100);

/// Reconciles that have begun within [`YOUNG`] and have not ended, in all namespaces together.
const MAX_YOUNG: usize = 64;
/// A reconcile that takes longer probably waits for a machine, and must not hold up other namespaces.
const YOUNG: Duration = Duration::from_secs(1);

/// Keeps the controllers of many namespaces from starting all their probes at once. These would time out in a busy operator, and
/// healthy members would seem to be down.
#[derive(Clone)]
pub struct Pace(Arc<Semaphore>);

impl Default for Pace {
    fn default() -> Self {
        Self(Arc::new(Semaphore::new(MAX_YOUNG)))
    }
}

impl Pace {
    /// Waits for a place. It is free again once the result is dropped, or after [`YOUNG`].
    async fn place(&self) -> AbortOnDropHandle<()> {
        let place = acquire(&self.0).await;
        AbortOnDropHandle::new(tokio::spawn(async move {
            tokio::time::sleep(YOUNG).await;
            drop(place);
        }))
    }
}

/// Bounds how many reconciles of all namespaces together have begun, and have yet to ask their machines. With fifty busy
/// namespaces, each reconcile would otherwise get so little of the seed that it passes its deadline.
#[derive(Clone)]
pub struct Beginnings(Arc<Semaphore>);

impl Beginnings {
    /// A namespace with this `limit` takes at most a quarter.
    pub fn new(limit: u16) -> Self {
        Self(Arc::new(Semaphore::new(4 * usize::from(limit))))
    }
}

/// The limit of one controller.
pub struct FairLimit {
    /// For the one new object that waits for its permit beside those that return.
    entrance: Arc<Semaphore>,
    working: Arc<Semaphore>,
    waiting: Arc<Semaphore>,
    priority: Priority,
    pace: Option<Pace>,
    beginnings: Option<Beginnings>,
}

/// Tells reconciles of low priority whether a permit of high priority is held.
#[derive(Clone, Default)]
pub struct PriorityGate(Arc<watch::Sender<Busy>>);

#[derive(Default)]
struct Busy {
    /// Held permits of high priority.
    held: usize,
    /// A yield has timed out. Nobody yields again until `held` has been zero.
    timed_out: bool,
}

/// Low priority yields to high priority.
#[derive(Clone)]
pub enum Priority {
    High(PriorityGate),
    Low(PriorityGate),
}

/// The right to work on an object, released when dropped.
pub struct Permit {
    working: Arc<Semaphore>,
    waiting: Arc<Semaphore>,
    priority: Priority,
    // None only while waiting for machines.
    held: Option<Held>,
    place: Option<AbortOnDropHandle<()>>,
    beginning: Option<OwnedSemaphorePermit>,
}

/// A permit in use, counted at the gate if its priority is high.
struct Held {
    _permit: Option<OwnedSemaphorePermit>,
    gate: Option<PriorityGate>,
}

impl Drop for Held {
    fn drop(&mut self) {
        if let Some(PriorityGate(busy)) = &self.gate {
            busy.send_modify(|busy| {
                busy.held = busy.held.saturating_sub(1);
                busy.timed_out &= busy.held > 0;
            });
        }
    }
}

impl FairLimit {
    /// Allows work on this many objects at a time.
    pub fn new(limit: u16, priority: Priority) -> Self {
        Self {
            priority,
            entrance: Arc::new(Semaphore::new(1)),
            working: Arc::new(Semaphore::new(usize::from(limit))),
            waiting: Arc::new(Semaphore::new(MAX_WAITING)),
            pace: None,
            beginnings: None,
        }
    }

    /// Takes turns with the other limits that have this `pace`.
    pub fn at_pace(self, pace: &Pace) -> Self {
        Self {
            pace: Some(pace.clone()),
            ..self
        }
    }

    /// Shares these `beginnings` with the limits of other namespaces.
    pub fn sharing(self, beginnings: &Beginnings) -> Self {
        Self {
            beginnings: Some(beginnings.clone()),
            ..self
        }
    }

    /// Waits for a permit.
    pub async fn next(&self) -> Permit {
        let mut permit = Permit {
            working: Arc::clone(&self.working),
            waiting: Arc::clone(&self.waiting),
            priority: self.priority.clone(),
            held: None,
            place: None,
            beginning: None,
        };
        let next = acquire(&self.entrance).await;
        if let Some(pace) = &self.pace {
            permit.place = Some(pace.place().await);
        }
        let working = acquire(&self.working).await;
        if let Some(Beginnings(beginnings)) = &self.beginnings {
            permit.beginning = acquire(beginnings).await;
        }
        drop(next);
        permit.hold(working).await;
        permit
    }
}

impl Permit {
    /// Releases the permit while waiting for machines, so that another object can be worked on, however long they take.
    ///
    /// If too many objects wait already, one of low priority holds on to its permit until there is a place. These are node
    /// pools, which keep their Secrets in memory while they wait. Control planes let go of theirs, and new ones must not be
    /// held up by hundreds whose machines are off.
    pub async fn while_waiting<T>(&mut self, answer: impl Future<Output = T>) -> T {
        self.beginning = None;
        if matches!(self.priority, Priority::High(_)) {
            self.held = None;
        }
        let waiting = acquire(&self.waiting).await;
        self.held = None;
        let answer = answer.await;
        drop(waiting);
        self.take().await;
        answer
    }

    /// Lets high priority go first between two steps, for at most [`MAX_YIELD`].
    pub async fn yield_to_priority(&self) {
        let Priority::Low(PriorityGate(busy)) = &self.priority else {
            return;
        };
        let mut gate = busy.subscribe();
        let free = gate.wait_for(|busy| busy.held == 0 || busy.timed_out);
        if tokio::time::timeout(MAX_YIELD, free).await.is_err() {
            busy.send_modify(|busy| busy.timed_out = busy.held > 0);
        }
    }

    async fn take(&mut self) {
        let working = acquire(&self.working).await;
        self.hold(working).await;
    }

    async fn hold(&mut self, working: Option<OwnedSemaphorePermit>) {
        let gate = match &self.priority {
            Priority::High(gate) => Some(gate.clone()),
            Priority::Low(_) => None,
        };
        if let Some(PriorityGate(busy)) = &gate {
            busy.send_modify(|busy| busy.held += 1);
        }
        self.held = Some(Held {
            _permit: working,
            gate,
        });
        self.yield_to_priority().await;
    }
}

/// Never `None`: the semaphores are never closed.
async fn acquire(semaphore: &Arc<Semaphore>) -> Option<OwnedSemaphorePermit> {
    Arc::clone(semaphore).acquire_owned().await.ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::atomic::{AtomicUsize, Ordering};
    use std::time::Duration;
    use tokio::task::JoinSet;
    use tokio::time::timeout;

    const SOON: Duration = Duration::from_secs(1);

    #[tokio::test(start_paused = true)]
    async fn an_object_that_waits_for_machines_holds_no_permit() {
        let limit = FairLimit::new(1, Priority::High(PriorityGate::default()));
        let mut first = limit.next().await;
        assert!(timeout(SOON, limit.next()).await.is_err(), "one at a time");
        let others = first.while_waiting(async { timeout(SOON, limit.next()).await.is_ok() });
        assert!(others.await, "the other's turn while the first is away");
        assert!(timeout(SOON, limit.next()).await.is_err(), "it is back");
        drop(first);
        assert!(timeout(SOON, limit.next()).await.is_ok());
    }

    #[tokio::test(start_paused = true)]
    async fn namespaces_share_a_pace_that_silent_machines_hold_for_a_second_at_most() {
        let pace = Pace::default();
        let limit =
            || FairLimit::new(u16::MAX, Priority::High(PriorityGate::default())).at_pace(&pace);
        let (busy, other, mut running) = (limit(), limit(), Vec::new());
        for _ in 0..MAX_YOUNG {
            running.push(busy.next().await);
        }
        assert!(timeout(YOUNG / 4, other.next()).await.is_err());
        running.pop();
        running.push(timeout(YOUNG / 4, other.next()).await.unwrap());
        assert!(timeout(YOUNG / 4, other.next()).await.is_err());
        assert!(timeout(YOUNG, other.next()).await.is_ok());
    }

    #[tokio::test(start_paused = true)]
    async fn four_busy_namespaces_hold_up_a_fifth_until_one_asks_its_machines() {
        let beginnings = Beginnings::new(1);
        let limit =
            || FairLimit::new(1, Priority::High(PriorityGate::default())).sharing(&beginnings);
        let mut running = Vec::new();
        for _ in 0..4 {
            running.push(timeout(SOON, limit().next()).await.unwrap());
        }
        assert!(timeout(SOON, limit().next()).await.is_err());
        let fifth = running[0].while_waiting(async { timeout(SOON, limit().next()).await });
        let fifth = timeout(2 * SOON, fifth).await;
        assert!(fifth.expect("the first returns without a wait").is_ok());
    }

    /// A thousand control planes may be created while their machines are off. The last would be published half a minute later.
    #[tokio::test(start_paused = true)]
    async fn who_needs_no_machine_is_not_held_up_by_those_that_wait() {
        let limit = Arc::new(FairLimit::new(1, Priority::High(PriorityGate::default())));
        let mut silent = JoinSet::new();
        for _ in 0..2 * MAX_WAITING {
            let limit = Arc::clone(&limit);
            silent.spawn(async move {
                let mut permit = limit.next().await;
                permit.while_waiting(tokio::time::sleep(60 * SOON)).await;
            });
        }
        tokio::time::sleep(SOON).await;
        assert!(timeout(SOON, limit.next()).await.is_ok());
        silent.shutdown().await;
    }

    /// After a restart, a thousand objects are due together. The first ones would wait for all others once their machines have
    /// answered, until the answers are too old to act on and the deadline of the reconcile is over.
    #[tokio::test(start_paused = true)]
    async fn who_returns_from_its_machines_does_not_wait_for_all_that_are_new() {
        let limit = Arc::new(FairLimit::new(1, Priority::High(PriorityGate::default())));
        let mut objects = JoinSet::new();
        for _ in 0..1_000 {
            let limit = Arc::clone(&limit);
            objects.spawn(async move {
                let mut permit = limit.next().await;
                tokio::time::sleep(SOON / 10).await;
                let answered = async { tokio::time::Instant::now() };
                permit.while_waiting(answered).await.elapsed()
            });
        }
        let longest = objects.join_all().await.into_iter().max();
        assert!(longest <= Some(SOON), "{longest:?}");
    }

    /// Otherwise users could have thousands of pools wait for silent machines, each with everything that was read for it.
    #[tokio::test(start_paused = true)]
    async fn no_more_pools_are_begun_than_may_wait() {
        let limit = Arc::new(FairLimit::new(1, Priority::Low(PriorityGate::default())));
        let (begun, mut objects) = (Arc::new(AtomicUsize::new(0)), JoinSet::new());
        for _ in 0..2 * MAX_WAITING {
            let (limit, begun) = (Arc::clone(&limit), Arc::clone(&begun));
            objects.spawn(async move {
                let mut permit = limit.next().await;
                begun.fetch_add(1, Ordering::Relaxed);
                permit.while_waiting(tokio::time::sleep(2 * SOON)).await;
            });
        }
        tokio::time::sleep(SOON).await;
        assert_eq!(begun.load(Ordering::Relaxed), MAX_WAITING + 1);
        objects.join_all().await;
    }

    #[tokio::test(start_paused = true)]
    async fn first_come_first_served() {
        let limit = Arc::new(FairLimit::new(1, Priority::Low(PriorityGate::default())));
        let held = limit.next().await;
        let (sender, mut order) = tokio::sync::mpsc::unbounded_channel();
        for number in 0..10 {
            let (limit, sender) = (Arc::clone(&limit), sender.clone());
            tokio::spawn(async move {
                let _turn = limit.next().await;
                sender.send(number)
            });
            tokio::task::yield_now().await;
        }
        drop((held, sender));
        let mut served = Vec::new();
        while let Some(number) = order.recv().await {
            served.push(number);
        }
        assert_eq!(served, (0..10).collect::<Vec<_>>());
    }

    #[tokio::test(start_paused = true)]
    async fn low_priority_yields_for_a_moment_and_no_longer() {
        let first = PriorityGate::default();
        let control_planes = FairLimit::new(8, Priority::High(first.clone()));
        let pools = FairLimit::new(8, Priority::Low(first));
        let waited = async || {
            let began = tokio::time::Instant::now();
            drop(pools.next().await);
            began.elapsed()
        };
        assert_eq!(waited().await, Duration::ZERO);
        let mut held = control_planes.next().await;
        assert_eq!(waited().await, MAX_YIELD);
        assert_eq!(waited().await, Duration::ZERO, "only one yield times out");
        // An object that waits for its machines holds no permit.
        let meanwhile = held.while_waiting(async { waited().await });
        assert_eq!(meanwhile.await, Duration::ZERO);
        let short = Duration::from_millis(30);
        let ends = async {
            tokio::time::sleep(short).await;
            drop(held);
        };
        assert_eq!(tokio::join!(waited(), ends).0, short, "it yields again");
    }
}
