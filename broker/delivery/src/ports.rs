//! The interfaces through which this crate calls the API layer above it.

use futures_util::future::BoxFuture;
use millrace_common::ids::Offset;
use millrace_config::BrokerConfig;
use millrace_limits::Holder;
use millrace_metadata::{NewTopic, Requester};
use millrace_replica::PartitionHandle;
use millrace_serving::ApiError;
use millrace_wire::ErrorCode;
use millrace_wire::messages::Uuid;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// The permissions and the accounting of one ShareFetch or ShareAcknowledge request.
pub trait ShareRequest: Sync {
    /// Returns the principal that is charged for the request's memory and reads.
    fn memory_holder(&self) -> &Holder;

    /// Returns whether the client is still connected, and the current ACLs let it read `group`.
    fn may_fetch(&self, group: &str) -> bool;

    /// Fails unless the current ACLs let the client read the topic.
    fn authorize_read(&self, topic: &Uuid) -> Result<(), ErrorCode>;

    /// Waits for memory for the response's records. The request holds it until they are sent.
    fn reserve_records(&self, bytes: usize) -> BoxFuture<'_, ()>;

    /// Releases all but `bytes` of the memory for the response's records.
    fn shrink_records(&self, bytes: usize);

    /// Releases all memory for the response's records.
    fn release_records(&self);

    /// Reports time spent in the long poll, which does not count as work on the request.
    fn record_wait(&self, time: Duration);

    /// Returns the first offset with a timestamp of at least `timestamp_ms`, as ListOffsets does.
    fn offset_for_timestamp<'a>(
        &'a self,
        handle: &'a PartitionHandle,
        timestamp_ms: i64,
        deadline: Instant,
    ) -> BoxFuture<'a, Result<Option<Offset>, ApiError>>;
}

/// The broker's functions that are needed to find or create a dead-letter topic.
pub trait DeadLetterHost: Send + Sync {
    /// Returns the broker's config, including dynamic overrides.
    fn config(&self) -> Arc<BrokerConfig>;

    /// Creates a topic within the allowances of `requester`, and waits for its leaders.
    fn create_topic(
        &self,
        requester: Requester,
        topic: NewTopic,
    ) -> BoxFuture<'_, Result<(), ApiError>>;
}
