//! Limits on the CPU time that untrusted input can use.
//!
//! The [`WorkPool`] decides whose job runs next, but cannot interrupt a job. The [`WorkBudget`]
//! bounds how long the jobs of one request run. See `docs/design/work.md`.

mod budget;
mod pool;
#[cfg(test)]
mod tests;

pub use budget::{BudgetExhausted, WorkBudget};
pub use pool::{WorkPool, WorkStats};
