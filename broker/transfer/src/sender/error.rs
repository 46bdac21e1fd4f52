//! The reasons why an outgoing transfer fails.

use millrace_common::ids::Offset;
use millrace_rpc::RpcError;
use millrace_storage as storage;

#[derive(Debug, thiserror::Error)]
pub(super) enum TransferError {
    #[error("the broker is shutting down")]
    Stopped,
    #[error("this replica is no longer the leader")]
    NotLeader,
    #[error("the snapshot has no header")]
    NoHeader,
    #[error("the follower's broker is unknown")]
    NoBroker,
    #[error(transparent)]
    Request(#[from] RpcError),
    #[error("the follower's broker rejected the transfer: {0}")]
    Rejected(String),
    #[error("the follower's broker sent an invalid response")]
    InvalidResponse,
    #[error("the follower requested offset {requested} after a batch from offset {previous}")]
    NoProgress { requested: Offset, previous: Offset },
    #[error("log compaction removed tombstones during the transfer")]
    Purged,
    #[error("the log start has passed offset {0}")]
    LogStartAdvanced(Offset),
    #[error("cannot read the records: {0}")]
    Storage(#[from] storage::Error),
    #[error("cannot estimate the size of the records: {0}")]
    Estimate(#[from] millrace_replica::ReadError),
    #[error("timed out reading the records")]
    ReadTimeout,
}

impl TransferError {
    /// Returns true if the error deserves a warning. Leader changes, shutdowns and disconnects are
    /// logged elsewhere.
    pub fn is_unexpected(&self) -> bool {
        use RpcError::{ConnectionLost, NotConnected};
        !matches!(
            self,
            TransferError::Stopped
                | TransferError::NotLeader
                | TransferError::Purged
                | TransferError::LogStartAdvanced(_)
                | TransferError::Request(NotConnected | ConnectionLost)
        )
    }
}
