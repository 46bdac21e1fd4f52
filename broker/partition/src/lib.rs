//! One replicated topic partition, implemented as a pure state machine with no socket, clock or
//! disk.
//!
//! [`command`] defines the operations, [`state`] validates and applies them, and [`view`] is the
//! cheap read-only handle that other threads hold. [`append`] validates a client's batches and
//! assigns their offsets. [`producer`] and [`producers`] implement idempotent and transactional
//! appends. [`epochs`] and [`aborted`] keep the leader epoch history and the aborted transaction
//! index for consumers. [`timestamps`] finds offsets by time, and [`config`] holds the topic
//! settings that a partition needs. The state also includes the progress of share groups, which
//! `millrace-share` defines, and whether the partition is a [`mirror`] of another cluster's.
//!
//! With tiered storage, every replica stores the records from `local_start` on, and the bucket has
//! those from `log_start` to `tiered_end`. Without it, `local_start` equals `log_start`.
//!
//! **Invariants:** `log_start <= local_start <= last_stable <= high_watermark <= log_end`, and
//! `local_start <= max(log_start, tiered_end)`. Clocks, configuration and clients affect only
//! [`command::Append::new`] and the leader's `prepare`. The result of `apply` depends only on the
//! raft entries.

pub mod aborted;
pub mod append;
mod append_times;
mod batch_effect;
pub mod cleaner;
mod codec;
pub mod command;
mod committed;
pub mod config;
pub mod epochs;
pub mod mirror;
pub mod producer;
pub mod producers;
mod restored;
pub mod signals;
mod small_map;
pub mod state;
mod tail;
#[cfg(test)]
mod tests;
pub mod timestamps;
pub mod verification;
pub mod view;

pub use batch_effect::ControlBatchError;
pub use codec::DecodeError;
pub use command::{
    Append, AppendInfo, AppendOrigin, Command, Output, PartitionRejection, SetLogStart,
    TieredCommand,
};
pub use committed::PartitionFault;
pub use config::TopicConfig;
pub use producer::{OpenTransaction, ProducerRejection};
pub use restored::RestoredLog;
pub use state::Partition;
pub use verification::TransactionGuard;
pub use view::{FetchIsolation, PartitionView, Positions, Role, RoleChanges, WaitError};
