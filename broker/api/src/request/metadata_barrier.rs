//! The read barrier that precedes a request which is validated against the cluster metadata.
//!
//! Each broker validates requests against its own image, so without the barrier it could miss a
//! change that another broker has already acknowledged.

use super::audit::Uncancellable;
use crate::RequestContext;
use millrace_metadata::MetadataError;
use millrace_serving::ApiError;
use std::time::Duration;
use tokio::time::{Instant, timeout, timeout_at};

/// Barriers share the controller's queue, and the requests in flight to it, with metadata changes.
pub(crate) const MAX_BARRIERS: usize = 128;

/// Maximum time that a request waits for the metadata read barrier.
const METADATA_BARRIER_TIMEOUT: Duration = Duration::from_secs(2);

/// A shorter wait, which applies while this broker is not connected to a majority of the voters.
/// The barrier is then unlikely to pass, and delays the connection's other requests.
const TIMEOUT_WITHOUT_QUORUM: Duration = Duration::from_millis(200);

impl RequestContext {
    /// Runs [`millrace_metadata::MetadataHandle::read_barrier`] within the caller's allowance of
    /// the barriers.
    async fn read_barrier(&self) -> Result<(), MetadataError> {
        let slot = self
            .broker
            .metadata_barriers
            .reserve(&self.memory_holder, 1)
            .await;
        let metadata = self.broker.metadata.clone();

        // A timeout does not withdraw the command, so the command keeps the slot until it ends.
        let command = Uncancellable::new(async move {
            let _slot = slot;
            metadata.read_barrier().await
        });
        command.await
    }

    /// Fails unless the read barrier passes before `deadline`. That also updates this broker's copy
    /// of the active controller's settings, which is outdated after a restart or a change of it.
    pub(crate) async fn require_metadata_barrier(&self, deadline: Instant) -> Result<(), ApiError> {
        Ok(timeout_at(deadline, self.read_barrier()).await??)
    }

    /// Waits briefly for the read barrier. Returns true if the barrier passed in time.
    pub(crate) async fn metadata_barrier(&self) -> bool {
        let broker = &self.broker;
        let barrier = self.read_barrier();
        let lacks_quorum = async {
            tokio::time::sleep(TIMEOUT_WITHOUT_QUORUM).await;
            let status = broker
                .replicas
                .cluster()
                .quorum()
                .local_quorum_status()
                .await;
            status.is_some_and(|status| status.voters_up * 2 <= status.voters)
        };
        tokio::select! {
            passed = timeout(METADATA_BARRIER_TIMEOUT, barrier) => matches!(passed, Ok(Ok(()))),
            true = lacks_quorum => false,
        }
    }

    /// Like [`RequestContext::metadata_barrier`], but for the hosted topics, which follow the image.
    pub(crate) async fn hosted_topics_barrier(&self) -> bool {
        if !self.metadata_barrier().await {
            return false;
        }
        let version = self.broker.metadata.image().version;
        let hosted = self.broker.replicas.as_of(version);
        timeout(METADATA_BARRIER_TIMEOUT, hosted).await.is_ok()
    }
}
