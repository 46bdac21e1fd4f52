//! The amount of work that one request may cause.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

/// One request's allowance, in steps of a few nanoseconds, such as decompressing one byte.
///
/// Steps are counted instead of time, so that the outcome does not depend on the machine's load.
/// Clones share the allowance, so each job of a request can own one.
#[derive(Clone, Debug)]
pub struct WorkBudget(Arc<AtomicUsize>);

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the request needs more processing than the limit for one request")]
pub struct BudgetExhausted;

impl WorkBudget {
    pub fn new(steps: usize) -> WorkBudget {
        WorkBudget(Arc::new(AtomicUsize::new(steps)))
    }

    /// Deducts `steps`. If fewer are left, this fails and leaves none.
    pub fn spend(&self, steps: usize) -> Result<(), BudgetExhausted> {
        let deduct = |left: usize| Some(left.saturating_sub(steps));
        match self.0.try_update(Relaxed, Relaxed, deduct) {
            Ok(left) if left >= steps => Ok(()),
            _ => Err(BudgetExhausted),
        }
    }

    pub fn remaining(&self) -> usize {
        self.0.load(Relaxed)
    }
}
