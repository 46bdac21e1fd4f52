//! Limits that keep one caller from stalling or exhausting a server that many callers share.

mod allowances;
mod holder;
mod keyed_locks;
mod pattern;
mod work;

pub use allowances::{
    AllowanceExceeded, AllowanceRule, Holdings, Ledger, MEDIUM_CLASS_BYTES, MemoryBudget, Pool,
    Reservation,
};
pub use holder::Holder;
pub use keyed_locks::KeyedLocks;
pub use pattern::{Pattern, PatternError, Syntax};
pub use work::{BudgetExhausted, WorkBudget, WorkPool, WorkStats};
