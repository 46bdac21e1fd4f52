//! The coordinator runtime: gives the pure group and transaction state machines a log, a clock and
//! clients.
//!
//! [`GroupCoordinators`] and [`TransactionCoordinators`] run one [`coordinator`] for each partition
//! of `__consumer_offsets` and `__transaction_state` that this broker leads. A coordinator replays
//! its partition when it is elected, then applies requests to its state machine and appends the
//! resulting records.
//!
//! **Invariant:** a response is sent only after all records appended before it are committed. If an
//! append fails, the state machine is discarded and rebuilt from the log.

pub mod coordinator;
mod group_allowances;
mod group_transactions;
mod groups;
mod log;
mod machine;
mod offsets_snapshot;
mod peers;
mod release;
mod replication;
mod settings_cache;
mod share;
mod slots;
mod state_budget;
mod time_lag;
mod transactions;

pub use groups::{GroupCoordinators, OFFSETS_TOPIC};
pub use log::{Error as LoadError, load_with};
pub use machine::CoordinatorMachine;
pub use offsets_snapshot::OffsetsSnapshot;
pub use release::{PrincipalReport, ReleaseMode};
pub use share::ShareLag;
pub use time_lag::{PartitionTimeLag, TimeLags, TopicTimeLag};
pub use transactions::{
    CommitPause, TRANSACTION_STATE_TOPIC, TransactionCoordinators, TransactionalWrite,
    UnmarkedCommit, observe_metadata,
};
