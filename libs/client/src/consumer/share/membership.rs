//! The task that keeps a share consumer in its group, and finds the leaders of its partitions.
//!
//! Members share partitions, so a new assignment needs no revocation. The task publishes it as
//! [`Routes`], and the next fetch uses it.

use super::{ByPartition, ShareConfig};
use crate::admin::groups::group_id;
use crate::client::topic_name;
use crate::coordinator::{CoordinatorConnection, CoordinatorType};
use crate::wire::messages::share_group_heartbeat_response::Assignment;
use crate::wire::messages::{ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse, StrBytes};
use crate::{Client, Error, Metadata, TopicPartition, TopicSelection, uuid};
use millrace_wire::ErrorCode;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Notify, watch};
use tokio::time::{sleep, timeout};
use tracing::debug;

const JOIN_EPOCH: i32 = 0;
const LEAVE_EPOCH: i32 = -1;

/// The time between heartbeats while the coordinator, the assignment or a leader is missing.
const RETRY_INTERVAL: Duration = Duration::from_millis(400);

/// The assigned partitions, and the brokers from which to fetch them.
#[derive(Default)]
pub struct Routes {
    pub assignment: Vec<TopicPartition>,
    pub by_leader: BTreeMap<i32, ByPartition<TopicPartition>>,
    /// Whether there are partitions, and each has a known leader.
    is_complete: bool,
}

impl Routes {
    fn new(assignment: &Assignment, metadata: &Metadata) -> Routes {
        let mut routes = Routes::default();
        routes.is_complete = !assignment.topic_partitions.is_empty();

        for assigned in &assignment.topic_partitions {
            let topic = metadata
                .topics
                .values()
                .find(|topic| topic.id == assigned.topic_id);
            let Some(topic) = topic else {
                routes.is_complete = false;
                continue;
            };
            for &index in &assigned.partitions {
                let tp = TopicPartition::new(topic.name.as_str(), index);
                routes.assignment.push(tp.clone());
                if let Some(leader) = metadata.leader(&topic.name, index) {
                    let topics = routes.by_leader.entry(leader).or_default();
                    topics.entry(topic.id).or_default().insert(index, tp);
                } else {
                    routes.is_complete = false;
                }
            }
        }
        routes
    }
}

/// The identity and the settings that a consumer's heartbeats and share sessions have in common.
pub struct Member {
    pub client: Client,
    pub config: ShareConfig,
    pub id: StrBytes,
    /// Wakes the task after a failed fetch, which suggests that a leader has changed.
    pub fetch_failed: Notify,
    coordinator: CoordinatorConnection,
}

impl Member {
    pub fn new(client: Client, config: ShareConfig) -> Member {
        let group = config.group.clone();
        Member {
            coordinator: CoordinatorConnection::new(client.clone(), CoordinatorType::Group, group),
            client,
            config,
            id: StrBytes::from_string(uuid::to_text(uuid::random())),
            fetch_failed: Notify::new(),
        }
    }

    /// Publishes the routes until a fatal error occurs, and then publishes that error.
    pub async fn run(self: Arc<Self>, sender: watch::Sender<Result<Routes, Error>>) {
        if let Err(error) = self.stay_in_group(&sender).await {
            let _ = sender.send(Err(error));
        }
    }

    async fn stay_in_group(
        &self,
        sender: &watch::Sender<Result<Routes, Error>>,
    ) -> Result<(), Error> {
        let mut epoch = JOIN_EPOCH;
        let mut assignment = Assignment::default();

        loop {
            self.refresh_metadata().await?;

            let mut interval = RETRY_INTERVAL;
            match self.heartbeat(epoch).await {
                Ok(response) => {
                    epoch = response.member_epoch;
                    interval = Duration::from_millis(response.heartbeat_interval_ms.max(0) as u64);
                    assignment = response.assignment.unwrap_or(assignment);
                }
                Err(error) if epoch != JOIN_EPOCH && is_lost_membership(&error) => {
                    epoch = JOIN_EPOCH
                }
                Err(error) if error.is_retriable() => {
                    debug!(group = self.config.group, %error, "share group heartbeat failed");
                    self.coordinator.handle_error(&error).await;
                }
                Err(error) => return Err(error),
            }

            let routes = Routes::new(&assignment, &self.client.metadata());
            if !routes.is_complete {
                interval = interval.min(RETRY_INTERVAL);
            }
            if !routes.is_complete && !assignment.topic_partitions.is_empty() {
                let error = Error::from_code(ErrorCode::LeaderNotAvailable, None);
                self.client.prepare_retry(&error);
            }
            let _ = sender.send(Ok(routes));

            // The backoff limits the rate of requests while fetches keep failing.
            let after_failure = async {
                sleep(self.client.config().retry_backoff).await;
                self.fetch_failed.notified().await;
            };
            let _ = timeout(interval, after_failure).await;
        }
    }

    /// Updates the cached metadata of the subscribed topics. Returns only fatal errors.
    async fn refresh_metadata(&self) -> Result<(), Error> {
        let topics = Vec::from_iter(self.config.topics.iter().map(String::as_str));
        let allow_auto_create = self.config.fetch.allow_auto_create;
        let refreshed = self
            .client
            .refresh(TopicSelection::Named(&topics), allow_auto_create)
            .await;

        topics
            .iter()
            .filter_map(|topic| self.client.last_topic_error(topic))
            .chain(refreshed.err())
            .find(|error| !error.is_retriable())
            .map_or(Ok(()), Err)
    }

    pub async fn leave(&self) -> Result<(), Error> {
        self.heartbeat(LEAVE_EPOCH).await.map(drop)
    }

    async fn heartbeat(&self, epoch: i32) -> Result<ShareGroupHeartbeatResponse, Error> {
        // With the subscription in every request, every response has the assignment, so a lost
        // response needs no special handling.
        let topics = Vec::from_iter(self.config.topics.iter().map(|name| topic_name(name)));
        let mut request = ShareGroupHeartbeatRequest::default();
        request.group_id = group_id(&self.config.group);
        request.member_id = self.id.clone();
        request.member_epoch = epoch;
        request.subscribed_topic_names = Some(topics);

        let connection = self.coordinator.connection().await?;
        let response = connection.send(&request).await?;
        Error::check(response.error_code, response.error_message.as_deref())?;
        Ok(response)
    }
}

fn is_lost_membership(error: &Error) -> bool {
    use ErrorCode::{FencedMemberEpoch, GroupIdNotFound, UnknownMemberId};
    matches!(
        error.code(),
        Some(FencedMemberEpoch | GroupIdNotFound | UnknownMemberId)
    )
}
