//! The memory that namespaces share. Each answer has a bound, but a thousand machines may answer at once, and whoever owns them
//! decides how long that takes. The same goes for what users bring to objects that are reconciled at the same time.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use seedbed_core::bounds::Bound;

/// Bytes that are taken of a bound, by the namespace of the seed that they are taken for.
#[derive(Debug)]
pub struct Budget {
    bound: Bound,
    taken: BTreeMap<Arc<str>, usize>,
}

/// For answers of machines.
pub static ANSWERS: Mutex<Budget> = Mutex::new(Budget::of(Bound::AnswersBytes));
/// For answers of the seed's API server. Whoever owns a machine keeps nobody from reading these.
pub static SEED_ANSWERS: Mutex<Budget> = Mutex::new(Budget::of(Bound::SeedAnswersBytes));

/// For what reconciles keep of what users have brought.
pub static HELD: Mutex<Budget> = Mutex::new(Budget::of(Bound::HeldBytes));

/// A namespace has taken all that it can get.
#[derive(Clone, Copy, Debug, thiserror::Error)]
#[error("more than {} bytes at the same time", .0.limit())]
pub struct BudgetSpent(Bound);

impl Budget {
    const fn of(bound: Bound) -> Self {
        Self {
            bound,
            taken: BTreeMap::new(),
        }
    }

    /// Takes memory for more bytes. A namespace never has more than is left for all others: one that takes what it can
    /// get leaves half of the budget, and the next one half of that.
    fn take(&mut self, namespace: &Arc<str>, bytes: usize) -> Result<(), BudgetSpent> {
        let own = self.taken.get(namespace).copied().unwrap_or_default();
        let own = own.saturating_add(bytes);
        let all = self.taken.values().sum::<usize>().saturating_add(bytes);
        if own.saturating_add(all) > 2 * self.bound.limit() {
            return Err(BudgetSpent(self.bound));
        }
        self.taken.insert(Arc::clone(namespace), own);
        Ok(())
    }

    fn give_back(&mut self, namespace: &Arc<str>, bytes: usize) {
        let own = self.taken.remove(namespace).unwrap_or_default();
        if own > bytes {
            self.taken.insert(Arc::clone(namespace), own - bytes);
        }
    }
}

/// The share of one namespace.
#[derive(Clone, Debug)]
pub struct Share {
    namespace: Arc<str>,
    budget: &'static Mutex<Budget>,
}

impl Share {
    /// Of this budget.
    pub fn new(namespace: &str, budget: &'static Mutex<Budget>) -> Self {
        Self {
            namespace: namespace.into(),
            budget,
        }
    }
}

/// Which namespace takes a share.
#[derive(Clone, Debug)]
pub enum Shares {
    /// The same for every request.
    Of(Share),
    /// The one in the path of the request, of this budget.
    ByPath(&'static Mutex<Budget>),
}

impl Shares {
    /// That of a request with this path; `None`: nobody else decides how long its answer is.
    pub fn of(&self, path: &str) -> Option<Share> {
        match self {
            Self::Of(share) => Some(share.clone()),
            Self::ByPath(budget) => {
                let (_, path) = path.split_once("/namespaces/")?;
                let namespace = path.split('/').next()?;
                Some(Share::new(namespace, budget))
            }
        }
    }
}

/// What was taken of a share; given back when dropped.
pub struct Taken {
    share: Share,
    bytes: usize,
}

impl From<Share> for Taken {
    fn from(share: Share) -> Self {
        Self { share, bytes: 0 }
    }
}

impl Taken {
    /// Reserves memory for more bytes.
    ///
    /// # Errors
    /// The namespace has all that it can get.
    pub fn more(&mut self, bytes: usize) -> Result<(), BudgetSpent> {
        let Share { namespace, budget } = &self.share;
        let mut budget = budget.lock().unwrap_or_else(PoisonError::into_inner);
        budget.take(namespace, bytes)?;
        self.bytes += bytes;
        Ok(())
    }
}

impl Drop for Taken {
    fn drop(&mut self) {
        let Share { namespace, budget } = &self.share;
        let mut budget = budget.lock().unwrap_or_else(PoisonError::into_inner);
        budget.give_back(namespace, self.bytes);
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    /// A budget of a test's own.
    pub fn budget(bound: Bound) -> &'static Mutex<Budget> {
        Box::leak(Box::new(Mutex::new(Budget::of(bound))))
    }

    /// How much of it is taken.
    pub fn taken(budget: &Mutex<Budget>) -> usize {
        budget.lock().unwrap().taken.values().sum()
    }

    /// Whether so many bytes can be taken while nobody else takes any, for the table of bounds.
    pub fn are_taken(bound: Bound, bytes: usize) -> bool {
        let mut taken = Taken::from(Share::new("a", budget(bound)));
        taken.more(bytes).is_ok()
    }

    #[test]
    fn what_is_asked_about_a_namespace_takes_of_its_share() {
        let shares = Shares::ByPath(budget(Bound::SeedAnswersBytes));
        let of = |path| shares.of(path).map(|share| share.namespace.to_string());
        let pools = "/apis/seedbed.dev/v1alpha1/namespaces/a/nodepools";
        assert_eq!(of(pools).as_deref(), Some("a"));
        assert_eq!(of("/version"), None);
    }

    #[test]
    fn whoever_takes_what_it_can_get_leaves_as_much() {
        let all = budget(Bound::AnswersBytes);
        let fill = |namespace: &str| {
            let mut taken = Taken::from(Share::new(namespace, all));
            while taken.more(1 << 20).is_ok() {}
            taken
        };
        let (one, another, third) = (fill("one"), fill("another"), fill("third"));
        let megabytes = [&one, &another, &third].map(|taken| taken.bytes >> 20);
        assert_eq!(megabytes, [24, 12, 6]);
        drop(one);
        let mut calm = Taken::from(Share::new("calm", all));
        assert!(calm.more(12 << 20).is_ok());
        drop((another, third, calm));
        assert_eq!(taken(all), 0);
    }
}
