//! The cluster client: broker connections, the metadata cache and the retry loop.
//!
//! A [`Client`] keeps one connection for each broker that it has addressed, and one more for
//! requests that any broker can serve. Connections are opened on first use, and again after they
//! close. No background task updates the metadata: callers use [`Client::refresh`] when it is too
//! old, or when an error suggests that it is stale.
//!
//! - `any_broker`: the connection for requests that any broker can serve.
//! - `selector`: decides when that connection moves to another broker, without I/O.

mod any_broker;
mod selector;
#[cfg(test)]
mod sick_broker_tests;

use crate::connection::{Connection, ConnectionSlot};
use crate::controllers::request_controllers;
use crate::metadata::{Metadata, Topic};
use crate::wire::messages::metadata_request::MetadataRequestTopic;
use crate::wire::messages::traits::Request;
use crate::wire::messages::{
    MetadataRequest, MetadataResponse, StrBytes, TopicName, TransactionalId,
};
use crate::{ClientConfig, Error, TopicPartition};
use futures_util::future::BoxFuture;
use millrace_wire::ErrorCode;
use parking_lot::Mutex;
use selector::BrokerSelector;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout_at};
use tracing::warn;

/// How often [`Client::leader`] asks for metadata while it waits for a connection.
const LEADER_CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// A handle to a Kafka cluster. Clones share connections and cached metadata.
#[derive(Clone, Debug)]
pub struct Client {
    shared: Arc<Shared>,
}

#[derive(Debug)]
struct Shared {
    config: ClientConfig,
    metadata: Mutex<Arc<Metadata>>,
    /// The latest error for each topic that was requested by name. Bounded by the number of
    /// distinct names requested.
    topic_errors: Mutex<BTreeMap<String, Error>>,
    /// Connections by broker ID. A slot is locked while connecting, so that each broker gets only
    /// one connection. No lock is held while a request is in flight.
    brokers: tokio::sync::Mutex<BTreeMap<i32, Arc<tokio::sync::Mutex<ConnectionSlot>>>>,
    /// The connection of [`Client::any_broker`].
    bootstrap: tokio::sync::Mutex<ConnectionSlot>,
    /// Chooses the broker for `bootstrap`.
    selector: Mutex<BrokerSelector>,
}

/// Selects the topics to include in a Metadata request.
#[derive(Clone, Copy, Debug)]
pub enum TopicSelection<'a> {
    None,
    All,
    Named(&'a [&'a str]),
}

impl Client {
    /// Creates a client. Connections are opened lazily.
    pub fn new(config: ClientConfig) -> Client {
        Client {
            shared: Arc::new(Shared {
                config,
                metadata: Mutex::default(),
                topic_errors: Mutex::default(),
                brokers: tokio::sync::Mutex::default(),
                bootstrap: tokio::sync::Mutex::default(),
                selector: Mutex::default(),
            }),
        }
    }

    pub fn config(&self) -> &ClientConfig {
        &self.shared.config
    }

    /// Returns the cached metadata.
    pub fn metadata(&self) -> Arc<Metadata> {
        Arc::clone(&self.shared.metadata.lock())
    }

    /// Fetches metadata for the brokers and the given topics and updates the cache. Asks another
    /// broker if the first one hangs or closes the connection, but does not retry otherwise.
    pub async fn refresh(
        &self,
        topics: TopicSelection<'_>,
        allow_auto_create: bool,
    ) -> Result<Arc<Metadata>, Error> {
        let response = self.look_up_metadata(topics, allow_auto_create).await?;
        self.update_cache(topics, &response)
    }

    /// The future is boxed, so that it does not enlarge the futures of its many callers.
    fn look_up_metadata<'a>(
        &'a self,
        topics: TopicSelection<'a>,
        allow_auto_create: bool,
    ) -> BoxFuture<'a, Result<MetadataResponse, Error>> {
        Box::pin(self.look_up(move |connection: Connection| async move {
            request_metadata(&connection, topics, allow_auto_create).await
        }))
    }

    /// Adds the response to a Metadata request for `topics` to the cache.
    fn update_cache(
        &self,
        topics: TopicSelection<'_>,
        response: &MetadataResponse,
    ) -> Result<Arc<Metadata>, Error> {
        Error::check(response.error_code, None)?;
        let newer = Metadata::from_response(response)?;
        let mut cached = self.shared.metadata.lock();
        let mut merged = match topics {
            TopicSelection::All => newer,
            TopicSelection::None | TopicSelection::Named(_) => cached.merged(newer),
        };
        // Evict topics that returned an error, so that a deleted topic keeps no cached leader.
        if let TopicSelection::Named(names) = topics {
            let mut errors = self.shared.topic_errors.lock();
            for name in names {
                let checked = merged.topics.get(*name).map_or(Ok(()), Topic::check);
                match checked {
                    Ok(()) => errors.remove(*name),
                    Err(error) => {
                        merged.topics.remove(*name);
                        errors.insert((*name).to_owned(), error)
                    }
                };
            }
        }
        *cached = Arc::new(merged);
        Ok(Arc::clone(&cached))
    }

    /// Returns the error that the last metadata refresh reported for a topic, if any.
    pub fn last_topic_error(&self, topic: &str) -> Option<Error> {
        let errors = self.shared.topic_errors.lock();
        errors.get(topic).cloned()
    }

    /// Fetches current topic metadata, bypassing the cache. Each topic has its own error code.
    pub async fn topics(&self, topics: TopicSelection<'_>) -> Result<Vec<Topic>, Error> {
        self.retry("listing topics", || async {
            let response = self.look_up_metadata(topics, false).await?;
            Error::check(response.error_code, None)?;
            Ok(response.topics.iter().map(Topic::from_response).collect())
        })
        .await
    }

    /// Returns the connections that are open, without waiting for those that are being opened.
    pub(crate) async fn open_connections(&self) -> Vec<Connection> {
        let brokers = self.shared.brokers.lock().await;
        let slots = brokers.values().map(|slot| &**slot);
        std::iter::once(&self.shared.bootstrap)
            .chain(slots)
            .filter_map(|slot| slot.try_lock().ok()?.connection().cloned())
            .collect()
    }

    /// Returns a connection to the given broker, opening one if needed.
    pub async fn broker(&self, id: i32) -> Result<Connection, Error> {
        let metadata = self.metadata();
        let broker = metadata.brokers.get(&id).ok_or(Error::UnknownBroker(id))?;
        let slot = {
            let mut brokers = self.shared.brokers.lock().await;
            Arc::clone(brokers.entry(id).or_default())
        };
        let mut slot = slot.lock().await;
        if let Some(connection) = slot.connection()
            && *connection.address() == broker.address
        {
            return Ok(connection.clone());
        }
        slot.open(vec![broker.address.clone()], &self.shared.config)
            .await
    }

    /// Like [`Client::broker`], but stops connecting once the broker leads none of `partitions`.
    /// Otherwise, each request for a silent broker would wait for a timeout of its own, long after
    /// the election of other leaders.
    pub(crate) async fn leader(
        &self,
        id: i32,
        partitions: &[&TopicPartition],
    ) -> Result<Connection, Error> {
        tokio::select! {
            biased;
            result = self.broker(id) => return result,
            () = self.wait_for_other_leaders(id, partitions) => {}
        }
        // A locked slot has another caller, which takes over the attempt.
        if let Some(slot) = self.shared.brokers.lock().await.get(&id)
            && let Ok(mut slot) = slot.try_lock()
        {
            slot.cancel_attempt();
        }
        Err(Error::from_code(ErrorCode::NotLeaderOrFollower, None))
    }

    /// Waits for the response of broker `id`. Stops early if the response is overdue and the broker
    /// no longer leads any of `partitions`. The outcome is then unknown, as after a timeout.
    ///
    /// `max_wait` is the time for which the request asks the broker to delay its response.
    pub(crate) async fn leader_response<T>(
        &self,
        id: i32,
        partitions: &[&TopicPartition],
        max_wait: Duration,
        response: impl Future<Output = Result<T, Error>>,
    ) -> Result<T, Error> {
        // Boxed so that this rare step does not enlarge the future of every request.
        let is_replaced = Box::pin(async {
            sleep(max_wait + LEADER_CHECK_INTERVAL).await;
            self.wait_for_other_leaders(id, partitions).await;
        });
        tokio::select! {
            biased;
            result = response => result,
            () = is_replaced => Err(Error::from_code(ErrorCode::RequestTimedOut, None)),
        }
    }

    async fn wait_for_other_leaders(&self, id: i32, partitions: &[&TopicPartition]) {
        let topics = Vec::from_iter(BTreeSet::from_iter(partitions.iter().map(|tp| &*tp.topic)));
        loop {
            sleep(LEADER_CHECK_INTERVAL).await;
            if let Ok(metadata) = self.refresh(TopicSelection::Named(&topics), false).await
                && partitions
                    .iter()
                    .all(|tp| metadata.leader(&tp.topic, tp.partition) != Some(id))
            {
                return;
            }
        }
    }

    /// Sends a request that changes nothing to any broker. Retries connection failures, possibly on
    /// another broker, until `api_timeout` expires.
    pub async fn send_to_any<R: Request>(
        &self,
        operation_name: &str,
        request: &R,
    ) -> Result<R::Response, Error> {
        self.retry(operation_name, || self.query(request)).await
    }

    /// Sends a request to the given broker. Retries connection failures until `api_timeout`
    /// expires.
    pub async fn send_to_broker<R: Request>(
        &self,
        operation_name: &str,
        id: i32,
        request: &R,
    ) -> Result<R::Response, Error> {
        self.retry(operation_name, || async {
            self.broker(id).await?.send(request).await
        })
        .await
    }

    /// Retries `operation` until it succeeds, fails with a non-retriable error, or `api_timeout`
    /// expires. Refreshes metadata between attempts if the error suggests that it is stale.
    ///
    /// The timeout also cancels an attempt in progress, whose request may still take effect. The
    /// error is then that of the previous attempt, if there was one.
    ///
    /// `operation` is not an async closure, because the compiler cannot prove those futures `Send`.
    pub async fn retry<T, F: Future<Output = Result<T, Error>>>(
        &self,
        operation_name: &str,
        mut operation: impl FnMut() -> F,
    ) -> Result<T, Error> {
        let config = &self.shared.config;
        if config.api_timeout.is_zero() {
            return operation().await;
        }

        let deadline = Instant::now() + config.api_timeout;
        let mut last_error = None;
        let mut warned_at: Option<Instant> = None;
        for attempt in 0.. {
            let error = match timeout_at(deadline, operation()).await {
                Ok(Ok(value)) => return Ok(value),
                Ok(Err(error)) => error,
                Err(_) => break,
            };
            let backoff = config.backoff(attempt);
            if !error.is_retriable() || Instant::now() + backoff >= deadline {
                return Err(error);
            }

            // One lost connection is routine, but several may mean the wrong security protocol.
            let is_unreachable = match error {
                Error::Connect { .. } => true,
                Error::Disconnected { .. } => attempt >= 2,
                _ => false,
            };
            if is_unreachable && warned_at.is_none_or(|at| at.elapsed() > Duration::from_secs(5)) {
                warned_at = Some(Instant::now());
                warn!("{error}; retrying");
            }

            self.prepare_retry(&error);
            sleep(backoff).await;
            if error.needs_metadata_refresh() {
                // If the refresh fails, the next attempt will report the same failure.
                let _ = timeout_at(deadline, self.refresh(TopicSelection::None, false)).await;
            }
            if Instant::now() >= deadline {
                return Err(error);
            }
            last_error = Some(error);
        }

        // The cancelled attempt may have waited for a silent broker, which the next call avoids.
        let timed_out = Error::TimedOut {
            operation: operation_name.to_owned(),
            after: config.api_timeout,
        };
        self.prepare_retry(&timed_out);
        Err(last_error.unwrap_or(timed_out))
    }
}

pub(crate) async fn request_metadata(
    connection: &Connection,
    topics: TopicSelection<'_>,
    allow_auto_create: bool,
) -> Result<MetadataResponse, Error> {
    if matches!(topics, TopicSelection::None) && connection.versions().is_controller() {
        return request_controllers(connection).await;
    }

    let version = connection.negotiated_version::<MetadataRequest>(i16::MAX)?;
    let request = metadata_request(topics, allow_auto_create, version);
    connection.send_version(version, &request).await
}

pub(crate) fn metadata_request(
    topics: TopicSelection<'_>,
    allow_auto_create: bool,
    version: i16,
) -> MetadataRequest {
    let topics: Option<Vec<MetadataRequestTopic>> = match topics {
        // Version 0 has no null list: an empty list means all topics, and there is no way to
        // request none.
        TopicSelection::All if version == 0 => Some(Vec::new()),
        TopicSelection::All => None,
        TopicSelection::None => Some(Vec::new()),
        TopicSelection::Named(names) => {
            Some(names.iter().map(|name| request_topic(name)).collect())
        }
    };
    let mut request = MetadataRequest::default();
    request.topics = topics;
    // The field does not exist before version 4 and must keep its default there.
    if version >= 4 {
        request.allow_auto_topic_creation = allow_auto_create;
    }
    request
}

fn request_topic(name: &str) -> MetadataRequestTopic {
    let mut topic = MetadataRequestTopic::default();
    topic.name = Some(topic_name(name));
    topic
}

/// Converts a transactional ID to its protocol type.
pub(crate) fn transactional_id(id: &str) -> TransactionalId {
    TransactionalId(StrBytes::from_string(id.to_owned()))
}

/// Converts a topic name to its protocol type.
pub(crate) fn topic_name(name: &str) -> TopicName {
    TopicName(StrBytes::from_string(name.to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::admin::OffsetSpec;
    use crate::consumer::Isolation;
    use crate::fake_broker::FakeBroker;
    use millrace_wire::ApiKey;

    const FOREVER: Duration = Duration::from_secs(3600);

    /// Returns two bootstrap servers, and a client that is connected to the first.
    async fn connected_client(request_timeout: Duration) -> ([Arc<FakeBroker>; 2], Client) {
        let first = FakeBroker::start(|_| None).await;
        let second = FakeBroker::start(|_| None).await;
        let mut config = first.config();
        config.bootstrap.extend(second.config().bootstrap);
        config.request_timeout = request_timeout;
        let client = Client::new(config);
        client
            .refresh(TopicSelection::All, false)
            .await
            .expect("metadata");
        ([first, second], client)
    }

    #[tokio::test]
    async fn retry_after_a_timeout_avoids_the_silent_bootstrap_server() {
        let ([first, _], client) = connected_client(Duration::from_secs(3)).await;
        let leader = client.broker(0).await.expect("a connection");
        *first.latency.lock() = FOREVER;
        let error = leader
            .send(&MetadataRequest::default())
            .await
            .expect_err("a timeout");
        client.prepare_retry(&error);
        let connection = client.any_broker().await.expect("a connection");
        assert_eq!(connection.address(), &client.config().bootstrap[1]);
    }

    #[tokio::test]
    async fn timeout_of_a_leader_is_noted_before_the_refresh_of_an_admin_call() {
        let ([first, _], client) = connected_client(Duration::from_secs(3)).await;
        *first.ignored_api.lock() = Some(ApiKey::ListOffsets);
        let queries = [(TopicPartition::new("orders", 0), OffsetSpec::Latest)];
        let _ = client
            .list_offsets_once(&queries, Isolation::ReadUncommitted)
            .await;
        let action = client.shared.selector.lock().action(Instant::now());
        assert_ne!(action, selector::ConnectionAction::Keep);
    }

    #[tokio::test]
    async fn connection_that_responds_is_kept_after_a_timeout() {
        let (_, client) = connected_client(Duration::from_secs(30)).await;
        // A new connection would go to the first bootstrap server.
        let second = &client.config().bootstrap[1];
        client.prefer(second.clone());
        client.any_broker().await.expect("a connection");
        client.prepare_retry(&Error::TimedOut {
            operation: "a request".to_owned(),
            after: FOREVER,
        });
        let connection = client.any_broker().await.expect("a connection");
        assert_eq!(connection.address(), second);
    }

    #[tokio::test]
    async fn connecting_to_a_silent_broker_ends_with_its_leadership() {
        let ([first, second], client) = connected_client(Duration::from_secs(30)).await;
        *first.latency.lock() = FOREVER;
        second.topics.lock().clear();
        let addresses = &client.config().bootstrap;
        client.prefer(addresses[1].clone());
        let result = client.leader(0, &[&TopicPartition::new("orders", 0)]).await;
        assert_eq!(
            result.expect_err("no leader").code(),
            Some(ErrorCode::NotLeaderOrFollower)
        );

        // The abandoned attempt must not fail the next one.
        *first.latency.lock() = Duration::ZERO;
        client.prefer(addresses[0].clone());
        client
            .refresh(TopicSelection::All, false)
            .await
            .expect("metadata");
        client.broker(0).await.expect("a connection");
    }
}
