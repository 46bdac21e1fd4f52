//! A pool of bytes in which small reservations do not wait behind large ones.

use super::{AllowanceRule, Holdings, Ledger, Pool, Reservation};
use crate::Holder;

/// The least that a reservation is charged, which covers the state that goes with any buffer.
const MIN_RESERVATION_BYTES: usize = 1024;

/// Reservations up to this size never wait behind larger ones.
pub const MEDIUM_CLASS_BYTES: usize = 2 << 20;

/// The size classes: each one's largest reservation and its part of the budget in eighths.
const SIZE_CLASSES: [(usize, usize); 4] = [
    (4 << 10, 1),
    (64 << 10, 2),
    (MEDIUM_CLASS_BYTES, 2),
    (usize::MAX, 3),
];

/// A handle to memory that is divided into one [`Pool`] for each size class. A holder has an
/// allowance of each class.
#[derive(Clone, Debug)]
pub struct MemoryBudget {
    classes: [Pool; SIZE_CLASSES.len()],
    limit_bytes: usize,
    rule: AllowanceRule,
}

impl MemoryBudget {
    pub fn new(limit_bytes: usize, rule: AllowanceRule) -> MemoryBudget {
        MemoryBudget {
            classes: SIZE_CLASSES.map(|(_, eighths)| Pool::new(limit_bytes / 8 * eighths, rule)),
            limit_bytes,
            rule,
        }
    }

    /// See [`Pool::reserve`].
    pub async fn reserve(&self, holder: &Holder, bytes: usize) -> Reservation {
        let (class, bytes) = self.class(bytes);
        class.reserve(holder, bytes).await
    }

    /// See [`Pool::try_reserve_spare`].
    pub fn try_reserve_spare(&self, holder: &Holder, bytes: usize) -> Option<Reservation> {
        let (class, bytes) = self.class(bytes);
        class.try_reserve_spare(holder, bytes)
    }

    /// See [`Pool::is_available`].
    pub fn is_available(&self, holder: &Holder, bytes: usize) -> bool {
        let (class, bytes) = self.class(bytes);
        class.is_available(holder, bytes)
    }

    /// See [`Pool::is_blocked_by`].
    pub fn is_blocked_by(&self, holder: &Holder) -> bool {
        self.classes.iter().any(|class| class.is_blocked_by(holder))
    }

    pub fn reserved_bytes(&self) -> usize {
        self.classes.iter().map(Pool::used).sum()
    }

    /// Returns the sum of the size classes' ledgers, for metrics.
    pub fn ledger(&self) -> Ledger {
        let mut holdings = Holdings::default();
        for class in &self.classes {
            class.add_holdings_to(&mut holdings);
        }
        Ledger::with_holdings(self.limit_bytes, self.rule, holdings)
    }

    /// Returns the size class for `bytes` and the amount to reserve from it.
    fn class(&self, bytes: usize) -> (&Pool, usize) {
        let index = SIZE_CLASSES.partition_point(|(up_to, _)| *up_to < bytes);
        (&self.classes[index], bytes.max(MIN_RESERVATION_BYTES))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn smaller_class_stays_available_when_the_largest_is_exhausted() {
        let budget = MemoryBudget::new(64 << 20, AllowanceRule::DEFAULT);
        let holder = Holder::administrator("admin");
        let all = budget.reserve(&holder, usize::MAX).await;
        assert!(!budget.is_available(&holder, MEDIUM_CLASS_BYTES + 1));
        let _medium = budget.reserve(&holder, MEDIUM_CLASS_BYTES).await;
        assert_eq!(budget.ledger().holdings().held_by("admin"), (24 + 2) << 20);
        drop(all);
        assert!(budget.is_available(&holder, MEDIUM_CLASS_BYTES + 1));
    }

    #[tokio::test]
    async fn zero_budget_still_admits_one_reservation() {
        let budget = MemoryBudget::new(0, AllowanceRule::DEFAULT);
        for bytes in [0, 1, 1 << 20, usize::MAX] {
            drop(budget.reserve(&Holder::tenant("a"), bytes).await);
        }
        assert_eq!(budget.reserved_bytes(), 0);
    }
}
