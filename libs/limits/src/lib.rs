//! Limits that keep one caller from stalling or exhausting a server that many callers share.

mod holder;
mod keyed_locks;
mod pattern;
mod allowances;
mod work;

pub use holder::Holder;
pub use keyed_locks::KeyedLocks;
pub use pattern::{Pattern, PatternError, Syntax};
pub use allowances::{
    Holdings, Ledger, MEDIUM_CLASS_BYTES, MemoryBudget, Pool, Reservation, AllowanceExceeded, AllowanceRule,
};
pub use work::{BudgetExhausted, WorkBudget, WorkPool, WorkStats};
