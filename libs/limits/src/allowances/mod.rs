//! Allowances: how much of a shared pool one [`Holder`](crate::Holder) may use.
//!
//! A *pool* is anything finite that all callers draw on, such as memory, connections or IDs. Each
//! type here builds on the one before it:
//!
//! - [`AllowanceRule`] computes a holder's limit. It has no state.
//! - [`Ledger`] counts what each holder holds. It has no lock, so a state machine can own one.
//! - [`Pool`] shares a ledger between tasks. It hands out a [`Reservation`], for which a task can
//!   wait, and which is released when it is dropped.
//! - [`MemoryBudget`] divides bytes into one pool for each size class.
//!
//! docs/design/memory.md lists the pools.

mod ledger;
mod memory_budget;
mod pool;
#[cfg(test)]
mod pool_tests;
mod rule;
mod wait_queue;

pub use ledger::{Holdings, Ledger};
pub use memory_budget::{MEDIUM_CLASS_BYTES, MemoryBudget};
pub use pool::{Pool, Reservation};
pub use rule::{AllowanceExceeded, AllowanceRule};
