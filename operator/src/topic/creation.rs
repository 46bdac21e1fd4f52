//! Creates the topics of concurrent reconciles in one CreateTopics request.
//!
//! A broker handles the requests of a connection one at a time, and responds to CreateTopics only
//! when the new partitions have leaders. With one request for each topic, those waits would add up.
//!
//! Each reconcile queues its topic and waits for the cluster's turn. The reconcile that gets the
//! turn sends all queued topics, and passes the results to the other reconciles.

use crate::clients::{ClusterEndpoint, KafkaClients};
use millrace_client::admin::NewTopic;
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

#[derive(Default)]
pub struct CreationBatcher {
    /// Bounded by the concurrent reconciles.
    queue: Arc<Mutex<Vec<QueuedCreation>>>,
    turns: KeyedLocks<ClusterEndpoint>,
}

struct QueuedCreation {
    cluster: ClusterEndpoint,
    topic: NewTopic,
    result: oneshot::Sender<Result<Uuid, Error>>,
}

impl CreationBatcher {
    /// Creates a topic, and returns its ID.
    pub async fn create(
        &self,
        clients: &KafkaClients,
        cluster: &ClusterEndpoint,
        topic: NewTopic,
    ) -> Result<Uuid, Error> {
        if topic.partitions.unwrap_or(1) <= MAX_BATCHED_PARTITIONS {
            let result = self.create_in_batch(clients, cluster, topic.clone()).await;
            if !result.as_ref().is_err_and(may_be_caused_by_batch) {
                return result;
            }
        }
        let create = async move |client: Client| create_all(&client, &[topic]).await.remove(0);
        clients.call(cluster, create).await
    }

    async fn create_in_batch(
        &self,
        clients: &KafkaClients,
        cluster: &ClusterEndpoint,
        topic: NewTopic,
    ) -> Result<Uuid, Error> {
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
    ) -> oneshot::Receiver<Result<Uuid, Error>> {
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
    let (topics, senders): (Vec<_>, Vec<_>) = queue
        .lock()
        .extract_if(.., |creation| creation.cluster == *cluster)
        .filter(QueuedCreation::is_awaited)
        .map(|creation| (creation.topic, creation.result))
        .unzip();
    for (sender, result) in senders.into_iter().zip(create_all(client, &topics).await) {
        let _ = sender.send(result);
    }
}

/// Returns one result for each topic.
async fn create_all(client: &Client, topics: &[NewTopic]) -> Vec<Result<Uuid, Error>> {
    let results = client.create_topics(topics, false).await;
    results.unwrap_or_else(|error| vec![Err(error); topics.len()])
}

/// A broker rejects all topics of a request that has too many partitions, and a name that is listed
/// twice. Such a topic is sent again alone, so that no object is rejected because of another.
fn may_be_caused_by_batch(error: &Error) -> bool {
    matches!(
        error.code(),
        Some(ErrorCode::PolicyViolation | ErrorCode::InvalidRequest)
    )
}
