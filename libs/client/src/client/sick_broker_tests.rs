//! Tests of how a client gets away from a sick first bootstrap server.

use super::*;
use crate::batches::{FetchLimits, FetchPosition};
use crate::consumer::{Consumer, ConsumerConfig, StartPosition, TopicSubscription};
use crate::coordinator::{CoordinatorConnection, CoordinatorType};
use crate::fake_broker::FakeBroker;
use millrace_wire::ApiKey;
use tokio::time::timeout;

const FOREVER: Duration = Duration::from_secs(3600);
const DEADLINE: Duration = Duration::from_secs(30);
const ORDERS: TopicSelection<'static> = TopicSelection::Named(&["orders"]);

/// Two bootstrap servers, and a client that is connected to the first. No request times out.
struct TwoBrokers {
    first: Arc<FakeBroker>,
    second: Arc<FakeBroker>,
    client: Client,
}

impl TwoBrokers {
    async fn start() -> TwoBrokers {
        let first = FakeBroker::start(|_| None).await;
        let second = FakeBroker::start(|_| None).await;
        let mut config = first.config();
        config.bootstrap.extend(second.config().bootstrap);
        config.request_timeout = FOREVER;

        let client = Client::new(config);
        client.any_broker().await.expect("a connection");
        TwoBrokers {
            first,
            second,
            client,
        }
    }

    fn assert_uses_second_broker(&self) {
        let second = self.second.config().bootstrap.pop();
        assert_eq!(self.client.any_broker_address(), second);
    }
}

#[tokio::test]
async fn retries_leave_a_preferred_broker_with_stale_metadata() {
    let brokers = TwoBrokers::start().await;
    let client = &brokers.client;
    brokers.first.topics.lock().clear();
    client.prefer(client.config().bootstrap[0].clone());

    let find_topic = || async {
        client.refresh(ORDERS, false).await?;
        client.last_topic_error("orders").map_or(Ok(()), Err)
    };
    client.retry("metadata", find_topic).await.expect("found");
    brokers.assert_uses_second_broker();
}

#[tokio::test]
async fn consumer_leaves_a_broker_that_lacks_its_topic() {
    let brokers = TwoBrokers::start().await;
    brokers.first.topics.lock().clear();
    let mut consumer = Consumer::new(brokers.client.clone(), ConsumerConfig::default());
    let subscription = TopicSubscription::Named(vec!["orders".to_owned()]);
    consumer.subscribe(subscription, StartPosition::Earliest);

    let deadline = Instant::now() + DEADLINE;
    while consumer.positions().next().is_none() {
        assert!(Instant::now() < deadline, "timed out without a partition");
        let polled = consumer.poll(Duration::from_millis(10)).await;
        polled.expect("no error");
    }
}

#[tokio::test]
async fn refresh_continues_on_another_broker_if_the_connection_is_closed() {
    let brokers = TwoBrokers::start().await;
    *brokers.first.refuses_lookups.lock() = true;

    let refreshed = brokers.client.refresh(ORDERS, false).await;
    refreshed.expect("metadata");
    brokers.assert_uses_second_broker();
}

#[tokio::test]
async fn only_bootstrap_server_refuses_lookups_but_names_another_broker() {
    let stale = FakeBroker::start(|_| None).await;
    let healthy = FakeBroker::start(|_| None).await;
    *stale.second_broker.lock() = Some(healthy);
    *stale.refuses_lookups.lock() = true;

    let client = stale.client();
    client.refresh(ORDERS, false).await.expect("metadata");
}

#[tokio::test]
async fn refresh_fails_if_all_brokers_close_the_connection() {
    let brokers = TwoBrokers::start().await;
    *brokers.first.refuses_lookups.lock() = true;
    *brokers.second.refuses_lookups.lock() = true;

    let refreshed = timeout(DEADLINE, brokers.client.refresh(ORDERS, false)).await;
    let error = refreshed.expect("a result").expect_err("refused");
    assert!(error.is_retriable(), "{error}");
}

#[tokio::test]
async fn refresh_does_not_wait_for_a_broker_that_hangs() {
    let brokers = TwoBrokers::start().await;
    *brokers.first.latency.lock() = FOREVER;

    let refreshed = timeout(DEADLINE, brokers.client.refresh(ORDERS, false)).await;
    refreshed.expect("a result").expect("metadata");
    brokers.assert_uses_second_broker();
}

#[tokio::test]
async fn coordinator_lookup_does_not_wait_for_a_broker_that_hangs() {
    let brokers = TwoBrokers::start().await;
    *brokers.first.latency.lock() = FOREVER;
    let client = brokers.client.clone();
    let coordinator = CoordinatorConnection::new(client, CoordinatorType::Group, "g".to_owned());

    let connected = timeout(DEADLINE, coordinator.connection()).await;
    connected.expect("a result").expect("a connection");
    brokers.assert_uses_second_broker();
}

#[tokio::test]
async fn slow_response_counts_although_the_client_has_moved_on() {
    let brokers = TwoBrokers::start().await;
    *brokers.first.latency.lock() = Duration::from_secs(3);
    *brokers.second.ignored_api.lock() = Some(ApiKey::Metadata);

    let refreshed = timeout(DEADLINE, brokers.client.refresh(ORDERS, false)).await;
    refreshed.expect("a result").expect("metadata");
}

#[tokio::test]
async fn query_does_not_wait_for_a_broker_that_hangs() {
    let brokers = TwoBrokers::start().await;
    *brokers.first.latency.lock() = FOREVER;

    let operations = brokers.client.authorized_topic_operations(&["orders"]);
    let described = timeout(DEADLINE, operations).await;
    described.expect("a result").expect("the operations");
    brokers.assert_uses_second_broker();
}

#[tokio::test]
async fn fetch_of_batches_ends_when_its_silent_broker_no_longer_leads() {
    let brokers = TwoBrokers::start().await;
    let client = &brokers.client;
    client.refresh(ORDERS, false).await.expect("metadata");
    *brokers.first.ignored_api.lock() = Some(ApiKey::Fetch);

    let positions = [FetchPosition {
        partition: TopicPartition::new("orders", 0),
        offset: 0,
        last_epoch: None,
    }];
    let limits = FetchLimits {
        max_wait: Duration::ZERO,
        max_bytes: 1,
        partition_max_bytes: 1,
    };
    brokers.first.topics.lock().clear();

    let fetched = timeout(DEADLINE, client.fetch_batches(0, &positions, limits)).await;
    let error = fetched.expect("a result").expect_err("no response");
    assert_eq!(error.code(), Some(ErrorCode::RequestTimedOut));
}
