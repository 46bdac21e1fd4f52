//! Creates the topics of concurrent reconciles in one CreateTopics request.
//!
//! A broker handles the requests of a connection one at a time, and responds to CreateTopics only
//! when the new partitions have leaders. With one request for each topic, those waits would add up.
//!
//! Each reconcile queues its topic and waits for the cluster's turn. The reconcile that gets the
//! turn sends all queued topics, and passes the results to the other reconciles.
//!
//! A batch also lists the deleted topics once, so that a reconcile can report a deleted namesake.

use crate::clients::{ClusterEndpoint, KafkaClients};
use millrace_client::admin::{DeletedTopic, NewTopic};
use millrace_client::uuid::Uuid;
use millrace_client::wire::ErrorCode;
use millrace_client::{Client, Error};
use millrace_limits::KeyedLocks;
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;

/// How long a batch waits for more topics.
const LINGER: Duration = Duration::from_millis(20);
/// A larger topic gets a request of its own, which bounds the partitions of a batch.
const MAX_BATCHED_PARTITIONS: i32 = 100;
/// The list of deleted topics only serves an event, so it must not hold up a creation for long.
const LIST_DELETED_TIMEOUT: Duration = Duration::from_secs(2);

pub struct CreatedTopic {
    pub id: Uuid,
    /// The latest deleted topic with the same name that can still be undeleted.
    pub deleted_namesake: Option<DeletedTopic>,
}

#[derive(Default)]
pub struct CreationBatcher {
    /// Bounded by the concurrent reconciles.
    queue: Arc<Mutex<Vec<QueuedCreation>>>,
    turns: KeyedLocks<ClusterEndpoint>,
}

struct QueuedCreation {
    cluster: ClusterEndpoint,
    topic: NewTopic,
    result: oneshot::Sender<Result<CreatedTopic, Error>>,
}

impl CreationBatcher {
    pub async fn create(
        &self,
        clients: &KafkaClients,
        cluster: &ClusterEndpoint,
        topic: NewTopic,
    ) -> Result<CreatedTopic, Error> {
        if topic.partitions.unwrap_or(1) <= MAX_BATCHED_PARTITIONS {
            let result = self.create_in_batch(clients, cluster, topic.clone()).await;
            if !result.as_ref().is_err_and(may_be_caused_by_batch) {
                return result;
            }
        }
        let create = async move |client: Client| {
            let deleted = list_deleted(&client).await;
            create_all(&client, &[topic], &deleted).await.remove(0)
        };
        clients.call(cluster, create).await
    }

    async fn create_in_batch(
        &self,
        clients: &KafkaClients,
        cluster: &ClusterEndpoint,
        topic: NewTopic,
    ) -> Result<CreatedTopic, Error> {
        let mut receiver = self.enqueue(cluster, topic);
        let received = tokio::select! {
            biased;
            received = &mut receiver => received,
            turn = self.turns.lock(cluster.clone()) => {
                tokio::time::sleep(LINGER).await;
                let queue = self.queue.clone();
                let endpoint = cluster.clone();
                // The operation outlives this reconcile, so the others get their IDs in any case.
                let send = async move |client: Client| {
                    send_batch(&client, &queue, &endpoint).await;
                    Ok(())
                };
                clients.call_holding(cluster, turn, send).await?;
                receiver.await
            }
        };
        let message = "the request that was to create this topic did not complete";
        received.map_err(|_| Error::from_code(ErrorCode::RequestTimedOut, Some(message)))?
    }

    fn enqueue(
        &self,
        cluster: &ClusterEndpoint,
        topic: NewTopic,
    ) -> oneshot::Receiver<Result<CreatedTopic, Error>> {
        let (result, receiver) = oneshot::channel();
        let mut queue = self.queue.lock();
        queue.retain(QueuedCreation::is_awaited);
        queue.push(QueuedCreation {
            cluster: cluster.clone(),
            topic,
            result,
        });
        receiver
    }
}

impl QueuedCreation {
    /// The topic of a reconcile that has ended must not be created, since its ID would be lost.
    fn is_awaited(&self) -> bool {
        !self.result.is_closed()
    }
}

/// Sends the cluster's queued topics.
async fn send_batch(
    client: &Client,
    queue: &Mutex<Vec<QueuedCreation>>,
    cluster: &ClusterEndpoint,
) {
    // The list comes first, so that nothing delays the IDs once the topics exist.
    let deleted = list_deleted(client).await;

    let (topics, senders): (Vec<_>, Vec<_>) = queue
        .lock()
        .extract_if(.., |creation| creation.cluster == *cluster)
        .filter(QueuedCreation::is_awaited)
        .map(|creation| (creation.topic, creation.result))
        .unzip();
    let results = create_all(client, &topics, &deleted).await;
    for (sender, result) in senders.into_iter().zip(results) {
        let _ = sender.send(result);
    }
}

/// Returns the deleted topics that may have records, latest first, or none if that fails.
async fn list_deleted(client: &Client) -> Vec<DeletedTopic> {
    let listed = tokio::time::timeout(LIST_DELETED_TIMEOUT, client.list_deleted_topics()).await;
    let Ok(Ok(mut deleted)) = listed else {
        return Vec::new();
    };
    deleted.topics.retain(|topic| topic.size_bytes != Some(0));
    deleted.topics
}

/// Returns one result for each topic.
async fn create_all(
    client: &Client,
    topics: &[NewTopic],
    deleted: &[DeletedTopic],
) -> Vec<Result<CreatedTopic, Error>> {
    let results = client.create_topics(topics, false).await;
    let results = results.unwrap_or_else(|error| vec![Err(error); topics.len()]);

    let created = topics.iter().zip(results).map(|(topic, id)| {
        let namesake = deleted.iter().find(|deleted| deleted.name == topic.name);
        Ok(CreatedTopic {
            id: id?,
            deleted_namesake: namesake.cloned(),
        })
    });
    created.collect()
}

/// A broker rejects all topics of a request that has too many partitions, and a name that is listed
/// twice. Such a topic is sent again alone, so that no object is rejected because of another.
fn may_be_caused_by_batch(error: &Error) -> bool {
    matches!(
        error.code(),
        Some(ErrorCode::PolicyViolation | ErrorCode::InvalidRequest)
    )
}
