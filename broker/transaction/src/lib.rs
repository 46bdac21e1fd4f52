//! The transaction coordinator as a pure state machine (KIP-98, KIP-890).
//!
//! Each transactional ID maps to one partition of `__transaction_state`, and that partition's
//! leader coordinates it. A transaction goes through these states:
//!
//! ```text
//! Empty or Complete -- add partitions --> Ongoing -- EndTxn, timeout or fencing --> Prepare
//!        ^                                                                            |
//!        +---------------------- every partition has its marker ----------------------+
//! ```
//!
//! [`TransactionStateMachine`] has no clock, socket or disk. Its caller must keep these rules:
//!
//! - Append the records of each step, and respond only after they are committed.
//! - If a step has no records, confirm leadership before responding.
//! - Write a [`Marker`] only after its step's records are committed. Retry until every partition
//!   has it, and then call [`TransactionStateMachine::complete`].
//! - After a failed append, discard the state machine and replay the log.

mod end;
mod init;
mod marker;
mod owners;
mod recovery;
mod state_machine;
#[cfg(test)]
mod tests;
mod transaction;

pub use marker::Marker;
pub use owners::Usage;
pub use recovery::{Outcome, TransactionSummary, UnmarkedTransaction};
pub use state_machine::{Rejection, Step, TransactionStateMachine};
pub use transaction::{
    Partitions, ProducerEpoch, Protocol, TopicIds, Transaction, TransactionState,
};

/// A shared, cheaply cloned transactional ID or topic name.
pub type Name = std::sync::Arc<str>;
