//! Creates topics on behalf of a request or a coordinator, and waits for their replicas.

use crate::{Broker, RequestContext};
use millrace_config::topic_name;
use millrace_metadata::{MetadataCommand, MetadataOutput, NewTopic, Placement, Requester, Topic};
use millrace_serving::ApiError;
use millrace_wire::ErrorCode;
use millrace_wire::uuid;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// Maximum wait for this broker to create or delete replicas. The work continues after a timeout.
pub const REPLICA_WAIT_TIMEOUT: Duration = Duration::from_secs(10);

/// Maximum wait for the local replicas to have leaders.
const LOCAL_LEADER_WAIT_TIMEOUT: Duration = Duration::from_millis(250);

/// Maximum wait for a new topic's leaders to be known. Some clients treat a partition without a
/// leader as an error.
const NEW_TOPIC_LEADER_WAIT_TIMEOUT: Duration = Duration::from_secs(1);

/// Maximum number of partitions that one request may create, as in Kafka.
pub const MAX_PARTITIONS_PER_REQUEST: u64 = 10_000;

/// The partition count and the replication factor of a topic that a Metadata request creates.
#[derive(Clone, Copy)]
pub(super) struct TopicSize {
    pub partitions: u32,
    pub replicas: u16,
}

impl RequestContext {
    /// Returns the size of auto-created topics. As in Kafka, a value that this broker sets
    /// explicitly takes precedence over the active controller's.
    pub(super) async fn auto_created_size(&self) -> Result<TopicSize, ApiError> {
        let deadline = Instant::now() + REPLICA_WAIT_TIMEOUT;
        self.require_metadata_barrier(deadline).await?;
        let controller = self.broker.metadata.controller_settings();
        let config = self.broker.config();

        let partitions = if config.is_explicit("num.partitions") {
            config.num_partitions
        } else {
            controller.num_partitions
        };
        let replicas = if config.is_explicit("default.replication.factor") {
            config.default_replication_factor
        } else {
            controller.default_replication_factor
        };
        Ok(TopicSize {
            partitions: u32::try_from(partitions).unwrap_or(1),
            replicas: u16::try_from(replicas).unwrap_or(1),
        })
    }

    /// Creates a topic for a Metadata request.
    pub(super) async fn auto_create_topic(
        &self,
        name: &str,
        size: TopicSize,
    ) -> Result<(), ApiError> {
        let new = NewTopic {
            name: name.to_owned(),
            id: uuid::random(),
            partitions: size.partitions,
            placement: Placement::automatic(size.replicas, uuid::random().as_u128() as u64),
            configs: Default::default(),
        };
        let deadline = Instant::now() + REPLICA_WAIT_TIMEOUT;
        self.change_metadata(MetadataCommand::CreateTopic(new), deadline)
            .await?;
        self.broker.await_created([name], deadline).await;
        Ok(())
    }
}

impl Broker {
    /// Creates a topic whose configs are already validated, and waits for its local replicas. The
    /// broker itself is the requester, so that no tenant's allowance can block a coordinator's
    /// topic.
    pub async fn create_topic(&self, new: NewTopic) -> Result<Arc<Topic>, ApiError> {
        topic_name::check(&new.name)
            .map_err(|error| ApiError::new(ErrorCode::InvalidTopicException, error.to_string()))?;
        let deadline = Instant::now() + REPLICA_WAIT_TIMEOUT;
        let requester = Requester {
            principal: format!("Broker:{}", self.id()),
            is_administrator: true,
            ..Requester::default()
        };
        match self
            .change_metadata(&requester, MetadataCommand::CreateTopic(new), deadline)
            .await?
        {
            MetadataOutput::Topic(topic) => {
                self.await_created([&*topic.name], deadline).await;
                Ok(topic)
            }
            _ => Err(ErrorCode::UnknownServerError.into()),
        }
    }

    /// Waits until the topics' local replicas exist and every partition's leader is known, or until
    /// a timeout.
    pub async fn await_created<'a>(
        &self,
        topics: impl IntoIterator<Item = &'a str>,
        deadline: Instant,
    ) {
        self.await_replicas_until(deadline).await;
        let image = self.metadata.image();
        let topics = topics.into_iter().filter_map(|name| image.topic(name));
        let partitions = topics.flat_map(|topic| &topic.partitions);
        let groups: Vec<_> = partitions.map(|partition| partition.group).collect();
        let deadline = deadline.min(Instant::now() + NEW_TOPIC_LEADER_WAIT_TIMEOUT);
        self.replicas
            .cluster()
            .leadership()
            .wait_for_leaders(&groups, deadline)
            .await;
    }

    /// Waits until this broker's replicas match the current metadata, or until a timeout.
    pub async fn await_replicas(&self) {
        self.await_replicas_until(Instant::now() + REPLICA_WAIT_TIMEOUT)
            .await;
    }

    /// Like [`Broker::await_replicas`], but waits no later than `deadline`.
    pub async fn await_replicas_until(&self, deadline: Instant) {
        let version = self.metadata.image().version;
        let deadline = deadline.min(Instant::now() + REPLICA_WAIT_TIMEOUT);
        let caught_up = self.replicas.caught_up(version);
        if tokio::time::timeout_at(deadline, caught_up).await.is_err() {
            tracing::warn!(
                "timed out waiting for replicas to be created or deleted; continuing in the \
                 background"
            );
        }
        // Most clients produce to a topic as soon as they learn that it exists.
        let deadline = deadline.min(Instant::now() + LOCAL_LEADER_WAIT_TIMEOUT);
        self.replicas.wait_for_leaders(deadline).await;
    }
}

/// Returns how long a request whose change is committed may wait for the new replicas. Clients
/// usually time out at the request's own `deadline`, so a response at that time would be lost, and
/// with it the IDs of the created topics.
pub fn creation_wait_deadline(now: Instant, deadline: Instant) -> Instant {
    now + deadline.saturating_duration_since(now) / 2
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wait_for_new_replicas_leaves_time_for_the_response() {
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        assert_eq!(creation_wait_deadline(at(0), at(10)), at(5));
        assert_eq!(creation_wait_deadline(at(8), at(10)), at(9));
        assert_eq!(creation_wait_deadline(at(11), at(10)), at(11));
    }
}
