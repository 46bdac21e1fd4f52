//! Bounds the time and the stack of one validation or comparison.
//!
//! With `$ref`, a small schema can demand exponential work or very deep recursion. Each operation
//! therefore charges *steps*, a rough unit of work, to a [`Budget`]. Unlike a timeout, counting
//! gives the same result on every machine.

/// The most levels of recursion. Together they fit into a thread's stack of 2 MiB.
const MAX_DEPTH: usize = 512;

/// The error when a [`Budget`] runs out. It means that the result is unknown, not that it is
/// negative.
#[derive(Clone, Copy, Debug)]
pub struct BudgetExhausted;

/// The steps that an operation has left, and its current depth of recursion.
pub struct Budget {
    steps: usize,
    depth: usize,
}

impl Budget {
    pub fn new(steps: usize) -> Self {
        Self { steps, depth: 0 }
    }

    pub fn spend(&mut self, steps: usize) -> Result<(), BudgetExhausted> {
        self.steps = self.steps.checked_sub(steps).ok_or(BudgetExhausted)?;
        Ok(())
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
