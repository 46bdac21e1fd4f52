//! Bounds the time and the stack of one validation or comparison.

/// The stack that all levels may use together is small enough for a thread with 2 MiB.
const MAX_DEPTH: usize = 512;

#[derive(Clone, Copy, Debug)]
pub struct Exhausted;

pub struct Budget {
    steps: usize,
    depth: usize,
}

impl Budget {
    pub fn new(steps: usize) -> Self {
        Self { steps, depth: 0 }
    }

    pub fn spend(&mut self, steps: usize) -> Result<(), Exhausted> {
        self.steps = self.steps.checked_sub(steps).ok_or(Exhausted)?;
        Ok(())
    }

    /// Accounts for copying, hashing or scanning a text.
    pub fn spend_bytes(&mut self, bytes: usize) -> Result<(), Exhausted> {
        self.spend(1 + bytes / 32)
    }

    /// `levels` weighs the stack frames of the caller.
    pub fn descend(&mut self, levels: usize) -> Result<(), Exhausted> {
        if self.depth + levels > MAX_DEPTH {
            return Err(Exhausted);
        }
        self.depth += levels;
        self.spend(1)
    }

    pub fn ascend(&mut self, levels: usize) {
        self.depth -= levels;
    }
}
