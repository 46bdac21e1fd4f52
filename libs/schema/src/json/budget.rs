//! Bounds the time and the stack of one validation or comparison.
//!
//! With `$ref`, a small schema can demand exponential work or very deep recursion. Each operation
//! therefore charges *steps*, a rough unit of work, to a [`Budget`]. Unlike a timeout, counting
//! gives the same result on every machine.

pub use millrace_limits::BudgetExhausted;
use millrace_limits::WorkBudget;

/// The most levels of recursion. Together they fit into a thread's stack of 2 MiB.
const MAX_DEPTH: usize = 512;

/// The price of a step in the request's budget.
const STEP_UNITS: usize = 16;

/// The work that an operation has left, and its current depth of recursion. Running out of either
/// means that the result is unknown, not that it is negative.
pub struct Budget<'a> {
    pub work: &'a WorkBudget,
    depth: usize,
}

impl Budget<'_> {
    /// Runs an operation of at most `max_steps`, and charges it to the request's budget.
    pub fn run<T>(
        max_steps: usize,
        request: &WorkBudget,
        operation: impl FnOnce(Budget) -> T,
    ) -> T {
        crate::cost::at_most(max_steps * STEP_UNITS, request, |work| {
            operation(Budget { work, depth: 0 })
        })
    }

    pub fn spend(&mut self, steps: usize) -> Result<(), BudgetExhausted> {
        self.work.spend(steps.saturating_mul(STEP_UNITS))
    }

    /// Accounts for copying, hashing or scanning a text.
    pub fn spend_bytes(&mut self, bytes: usize) -> Result<(), BudgetExhausted> {
        self.spend(1 + bytes / 32)
    }

    /// Enters a recursive call. A caller with large stack frames counts as several `levels`.
    pub fn descend(&mut self, levels: usize) -> Result<(), BudgetExhausted> {
        if self.depth + levels > MAX_DEPTH {
            return Err(BudgetExhausted);
        }
        self.depth += levels;
        self.spend(1)
    }

    pub fn ascend(&mut self, levels: usize) {
        self.depth -= levels;
    }
}
