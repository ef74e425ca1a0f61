//! One object at a time takes Nodes out of service. A Lease in the workload cluster says which.
//!
//! The Lease never expires: a drain outlasts any operator. Its holder takes it before it records a Node, and returns it when its
//! status has none left.

/// Name of the Lease, in `kube-system`.
pub const LEASE: &str = "seedbed-turn";

/// What an object needs the turn for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Need {
    /// It would take another Node out of service now.
    pub wants_next: bool,
    /// Its status has Nodes that are out of service.
    pub has_nodes_out: bool,
    /// A Node that it has changed may not be back yet.
    pub is_recovering: bool,
}

/// Who has the Lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Holder {
    Nobody,
    Own,
    Other,
}

/// What to do with the Lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Claim {
    Take,
    Keep,
    Return,
    /// It is another object's, or is not needed.
    Leave,
}

impl Need {
    /// What to do with the Lease. `has_recovered`: everything in `rollout.waitFor` holds.
    pub fn claim(self, holder: Holder, has_recovered: bool) -> Claim {
        let is_needed = self.has_nodes_out || (self.wants_next && has_recovered);
        match holder {
            Holder::Nobody if is_needed => Claim::Take,
            Holder::Own if is_needed || self.is_recovering => Claim::Keep,
            Holder::Own => Claim::Return,
            Holder::Nobody | Holder::Other => Claim::Leave,
        }
    }

    /// Whether the next Node may begin once the `claim` has been carried out.
    pub fn is_met(self, claim: Claim, has_recovered: bool) -> bool {
        self.wants_next && has_recovered && matches!(claim, Claim::Take | Claim::Keep)
    }
}

/// A machine whose drain could begin.
#[derive(Clone, Copy, Debug)]
pub struct Queued<'a> {
    pub name: &'a str,
    /// The deleted pool that it belonged to.
    pub pool: Option<&'a str>,
    /// How many machines of its kind may be out of service together.
    pub max_unavailable: usize,
}

/// The machines of the `queue` that begin if their object has the turn. `out` has the [`Queued::pool`] of each Node that is out of
/// service already. A ControlPlane also removes the Nodes of deleted pools, but never together with a server or another pool's.
pub fn admitted<'a>(queue: &[Queued<'a>], out: &[Option<&str>]) -> Vec<&'a str> {
    let Some(first) = queue.first() else {
        return Vec::new();
    };
    let pool = out.first().copied().unwrap_or(first.pool);
    let of_pool = queue.iter().filter(|machine| machine.pool == pool);
    of_pool
        .zip(out.len()..)
        .take_while(|(machine, ahead)| *ahead < machine.max_unavailable)
        .map(|(machine, _)| machine.name)
        .collect()
}
