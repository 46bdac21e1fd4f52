//! The pools that a principal holds only while it is connected, and their release. The memory pools
//! are in [`super::memory`]. docs/design/memory.md lists all pools.

use crate::{Broker, RequestContext};
use futures_util::future::join_all;
use millrace_common::metrics::Limit;
use millrace_limits::Ledger;
use std::time::Duration;
use tokio::task::JoinError;
use tokio_util::sync::CancellationToken;

/// How long [`Broker::disconnect`] waits for the canceled requests to end.
const DISCONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// The result of [`Broker::disconnect`].
pub struct Disconnected {
    pub connections: usize,
    /// Whether a request had not ended in time, and so may still add state.
    pub has_running_requests: bool,
}

impl Broker {
    /// Returns the label and the ledger of each pool that requests and connections draw on.
    pub fn pools(&self) -> Vec<(&'static str, Ledger)> {
        let mut pools = self.memory.pools();
        pools.extend(self.connections.pools(&self.config()));
        pools.extend(self.sessions.pools());
        pools.extend(self.share.pools());
        pools.extend(self.quotas.limiter.pools(self.quotas.now_ms()));
        pools.push(("disk_reads", self.replica_access.disk_reads.ledger()));
        pools.push(("metadata_barriers", self.metadata_barriers.ledger()));
        pools.push(("raft_commands", self.replica_access.raft_commands.ledger()));
        pools.push((
            Limit::ActiveProducers.label(),
            self.active_producers.ledger(),
        ));
        if let Some(storage) = &self.remote_storage {
            let [(downloads, ledger), _] = storage.memory();
            pools.push((downloads.label(), ledger));
            pools.push(("remote_reads", storage.reader().tasks().ledger()));
        }
        pools
    }

    /// Closes a principal's connections to this broker, cancels their requests, and removes its
    /// fetch sessions.
    pub async fn disconnect(&self, principal: &str) -> Disconnected {
        let (connections, ended) = self.connections.open.abort(principal);
        // A request that is being polled on another thread can still add state.
        let all_ended = join_all(ended.iter().map(CancellationToken::cancelled));
        let waited = tokio::time::timeout(DISCONNECT_TIMEOUT, all_ended).await;
        self.sessions.release(principal);
        Disconnected {
            connections,
            has_running_requests: waited.is_err(),
        }
    }
}

impl RequestContext {
    /// Runs [`millrace_serving::ReplicaAccess::read_from_disk`] for the caller.
    pub(crate) async fn read_from_disk<T: Send + 'static>(
        &self,
        read: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, JoinError> {
        self.broker
            .replica_access
            .read_from_disk(&self.memory_holder, read)
            .await
    }
}
