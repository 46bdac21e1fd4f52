//! The limits within which a principal reads from the local replicas and submits commands to them.

use crate::ApiError;
use crate::raft_commands::MAX_RAFT_COMMANDS;
use millrace_common::metrics::Refusals;
use millrace_limits::{AllowanceRule, Holder, Pool};
use millrace_remote::{RemoteReader, RemoteStorage};
use millrace_replica::PartitionHandle;
use millrace_wire::ErrorCode;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinError;

/// Half of the runtime's blocking threads, so that the broker's own work always finds one.
const MAX_DISK_READS: usize = 256;

const HUNG_READ_POLL_INTERVAL: Duration = Duration::from_millis(250);

/// A handle to the pools that bound the clients' work on the local replicas, and to the reader of
/// the records that have moved to the bucket. Clones share the pools.
#[derive(Clone)]
pub struct ReplicaAccess {
    /// The blocking threads that read from disk for requests.
    pub disk_reads: Pool,
    /// The commands of tenants that wait for the partitions' raft workers.
    pub raft_commands: Pool,
    /// `None` unless tiered storage is enabled.
    remote_storage: Option<Arc<RemoteStorage>>,
    pub(crate) refusals: Arc<Refusals>,
}

impl ReplicaAccess {
    pub fn new(
        rule: AllowanceRule,
        remote_storage: Option<Arc<RemoteStorage>>,
        refusals: Arc<Refusals>,
    ) -> ReplicaAccess {
        ReplicaAccess {
            disk_reads: Pool::new(MAX_DISK_READS, rule),
            raft_commands: Pool::new(MAX_RAFT_COMMANDS, rule),
            remote_storage,
            refusals,
        }
    }

    /// Runs `read` on a blocking thread, within the holder's allowance of these threads.
    pub async fn read_from_disk<T: Send + 'static>(
        &self,
        holder: &Holder,
        read: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, JoinError> {
        let thread = self.disk_reads.reserve(holder, 1).await;
        let task = tokio::task::spawn_blocking(move || {
            let _thread = thread;
            read()
        });
        task.await
    }

    /// Returns the reader of the bucket, or an error if tiered storage is not enabled.
    pub fn remote_reader(&self) -> Result<&Arc<RemoteReader>, ApiError> {
        let reader = self.remote_storage.as_deref().map(RemoteStorage::reader);
        reader.ok_or_else(|| {
            let reason = "the records are in tiered storage, which is not enabled on this broker";
            ApiError::new(ErrorCode::KafkaStorageError, reason)
        })
    }
}

/// Waits for a `read` of `replica`, unless its disk hangs and another broker leads the partition.
/// The client would otherwise wait for its own timeout before it looks for that leader.
pub async fn unless_disk_hangs<T>(
    replica: &PartitionHandle,
    read: impl Future<Output = T>,
) -> Result<T, ApiError> {
    let is_futile = async {
        while !replica.has_hung_read() || replica.positions().is_serving_leader() {
            tokio::time::sleep(HUNG_READ_POLL_INTERVAL).await;
        }
    };
    tokio::select! {
        biased;
        result = read => Ok(result),
        () = is_futile => {
            let reason = "the disk hangs, and this broker does not lead the partition";
            Err(ApiError::new(ErrorCode::NotLeaderOrFollower, reason))
        }
    }
}
