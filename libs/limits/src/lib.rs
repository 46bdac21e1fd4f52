//! Limits that keep one caller from stalling or exhausting a server that many callers share.

mod holder;
mod pattern;
mod work;

pub use holder::Holder;
pub use pattern::{Pattern, PatternError, Syntax};
pub use work::{BudgetExhausted, WorkBudget, WorkPool, WorkStats};
mod shares;

pub use holder::Holder;
pub use shares::{
    Holdings, Ledger, MEDIUM_CLASS_BYTES, MemoryBudget, Pool, Reservation, ShareExceeded, ShareRule,
};
