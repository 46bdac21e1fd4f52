//! Quota enforcement. A client that exceeds its quota gets an immediate response with a throttle
//! time, and the broker then stops reading from its connection for that long.

use crate::harness::{
    Broker, Client, batch, error, fetch_request, new_topic, produce_request, values,
};
use crate::quotas::set;
use millrace_wire::messages::traits::Request;
use millrace_wire::messages::{
    ApiVersionsRequest, CreateTopicsRequest, CreateTopicsResponse, DeleteTopicsRequest,
    MetadataRequest,
};
use millrace_wire::{ErrorCode, encode_request};
use std::time::{Duration, Instant};

/// The quota entity for the harness's client ID.
const TEST_CLIENT: &[(&str, Option<&str>)] = &[("client-id", Some("test"))];

/// Maximum time to wait for a condition.
const TIMEOUT: Duration = Duration::from_secs(60);

async fn call_as<R: Request>(
    client: &mut Client,
    client_id: &str,
    version: i16,
    request: &R,
) -> R::Response {
    client.correlation_id += 1;
    let frame = encode_request(client.correlation_id, Some(client_id), version, request);
    client.send_frame(&frame.unwrap()).await;
    client.receive::<R>(version).await
}

/// Returns the time from `started` until the broker serves the connection again. `started` must
/// precede the request that exceeded the quota.
async fn time_until_unmuted(client: &mut Client, started: Instant) -> Duration {
    client.call(0, &ApiVersionsRequest::default()).await;
    started.elapsed()
}

fn ms(ms: i32) -> Duration {
    Duration::from_millis(u64::try_from(ms).unwrap())
}

#[tokio::test(flavor = "multi_thread")]
async fn producer_over_quota_is_throttled_without_affecting_others() {
    let broker = Broker::start(&[]).await;
    let mut admin = broker.connect().await;
    let mut client = broker.connect().await;
    admin.create_topic("t", 1, &[]).await;
    set(
        &mut admin,
        TEST_CLIENT,
        "producer_byte_rate",
        Some(10_000.0),
    )
    .await;
    let records = batch(&[&"x".repeat(110_000)]);
    let request = produce_request("t", 0, records, -1);
    let started = Instant::now();
    let response = client.call(9, &request).await;
    let produced = &response.responses[0].partition_responses[0];
    assert_eq!(error(produced.error_code), ErrorCode::None);
    // 110 kB take 11 s at the quota, and a new rate is measured over 10 s, which leaves 1 s of
    // throttling.
    let throttle_ms = response.throttle_time_ms;
    assert!((1_000..1_500).contains(&throttle_ms), "{throttle_ms}");
    assert!(time_until_unmuted(&mut client, started).await >= ms(throttle_ms));
    let mut other = broker.connect().await;
    let response = call_as(&mut other, "other", 9, &request).await;
    assert_eq!(response.throttle_time_ms, 0);
    set(&mut admin, TEST_CLIENT, "producer_byte_rate", None).await;
    assert_eq!(client.call(9, &request).await.throttle_time_ms, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn producer_with_acks_0_is_also_throttled() {
    let broker = Broker::start(&[]).await;
    let mut admin = broker.connect().await;
    let mut client = broker.connect().await;
    admin.create_topic("t", 1, &[]).await;
    set(
        &mut admin,
        TEST_CLIENT,
        "producer_byte_rate",
        Some(10_000.0),
    )
    .await;
    let records = batch(&[&"x".repeat(110_000)]);
    let started = Instant::now();
    client.send(9, &produce_request("t", 0, records, 0)).await;
    assert!(time_until_unmuted(&mut client, started).await >= ms(1_000));
}

#[tokio::test(flavor = "multi_thread")]
async fn consumer_over_quota_gets_empty_responses() {
    let broker = Broker::start(&["quota.window.num=3"]).await;
    let mut admin = broker.connect().await;
    let mut client = broker.connect().await;
    admin.create_topic("t", 1, &[]).await;
    for _ in 0..4 {
        let records = batch(&[&"x".repeat(40_000)]);
        let request = produce_request("t", 0, records, -1);
        let response = call_as(&mut admin, "other", 9, &request).await;
        let produced = &response.responses[0].partition_responses[0];
        assert_eq!(error(produced.error_code), ErrorCode::None);
    }
    set(
        &mut admin,
        TEST_CLIENT,
        "consumer_byte_rate",
        Some(30_000.0),
    )
    .await;
    let mut offset = 0;
    let mut throttled = 0;
    let deadline = Instant::now() + TIMEOUT;
    while offset < 4 {
        assert!(
            Instant::now() < deadline,
            "timed out after fetching {offset} records"
        );
        let response = client.call(11, &fetch_request("t", 0, offset)).await;
        assert_eq!(error(response.error_code), ErrorCode::None);
        if response.throttle_time_ms > 0 {
            assert!(response.responses.is_empty(), "no records while throttled");
            throttled += 1;
            continue;
        }
        let partition = &response.responses[0].partitions[0];
        offset += values(partition.records.clone().unwrap_or_default()).len() as i64;
    }
    // The test fetches 160 kB at 30 kB/s, and only the first 60 kB are within the quota.
    assert!(throttled >= 1);
}

async fn create(
    client: &mut Client,
    version: i16,
    topics: &[(&str, i32)],
) -> (Vec<ErrorCode>, i32) {
    let topics = topics
        .iter()
        .map(|(name, partitions)| new_topic(name, *partitions, 1, &[]));
    let request = CreateTopicsRequest::default().with_topics(topics.collect());
    let response: CreateTopicsResponse = client.call(version, &request).await;
    let codes = response.topics.iter().map(|topic| error(topic.error_code));
    (codes.collect(), response.throttle_time_ms)
}

#[tokio::test(flavor = "multi_thread")]
async fn mutations_over_quota_are_rejected_in_newer_versions() {
    let broker = Broker::start(&["controller.quota.window.num=1"]).await;
    let mut admin = broker.connect().await;
    let mut client = broker.connect().await;
    let key = "controller_mutation_rate";
    set(&mut admin, TEST_CLIENT, key, Some(1.0)).await;
    // The first partition is within the quota. The second topic overdraws it, so the third is
    // rejected.
    let started = Instant::now();
    let (codes, throttle_ms) = create(&mut client, 7, &[("a", 1), ("b", 2), ("c", 1)]).await;
    let quota_exceeded = ErrorCode::ThrottlingQuotaExceeded;
    assert_eq!(codes, [ErrorCode::None, ErrorCode::None, quota_exceeded]);
    assert!((1..=2_000).contains(&throttle_ms), "{throttle_ms}");
    assert!(time_until_unmuted(&mut client, started).await >= ms(throttle_ms));
    let (codes, _) = create(&mut client, 7, &[("c", 30)]).await;
    assert_eq!(codes, [ErrorCode::None]);
    // Other connections with the same client ID share the quota. Older versions are throttled
    // instead of rejected.
    let mut older = broker.connect().await;
    let (codes, throttle_ms) = create(&mut older, 5, &[("d", 1)]).await;
    assert_eq!(codes, [ErrorCode::None]);
    assert!(throttle_ms > 0);
    let mut newer = broker.connect().await;
    let names = vec![crate::harness::name("a")];
    let request = DeleteTopicsRequest::default()
        .with_topic_names(names)
        .with_timeout_ms(30_000);
    let response = newer.call(5, &request).await;
    assert_eq!(error(response.responses[0].error_code), quota_exceeded);
    set(&mut admin, TEST_CLIENT, key, None).await;
    let mut newest = broker.connect().await;
    let response = newest.call(5, &request).await;
    assert_eq!(error(response.responses[0].error_code), ErrorCode::None);
}

#[tokio::test(flavor = "multi_thread")]
async fn request_time_throttle_is_capped_at_one_window() {
    let broker = Broker::start(&[]).await;
    let mut admin = broker.connect().await;
    let mut client = broker.connect().await;
    let busy_client = &[("user", None), ("client-id", Some("busy"))];
    set(&mut admin, busy_client, "request_percentage", Some(1e-9)).await;
    let request = MetadataRequest::default().with_topics(None);
    let started = Instant::now();
    let response = call_as(&mut client, "busy", 12, &request).await;
    let throttle_ms = response.throttle_time_ms;
    assert!((1..=1_000).contains(&throttle_ms), "{throttle_ms}");
    assert!(time_until_unmuted(&mut client, started).await >= ms(throttle_ms));
    assert_eq!(admin.call(12, &request).await.throttle_time_ms, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn connections_over_per_ip_rate_are_closed() {
    let broker = Broker::start(&["quota.window.num=2"]).await;
    let mut admin = broker.connect().await;
    let localhost = &[("ip", Some("127.0.0.1"))];
    let key = "connection_creation_rate";
    set(&mut admin, localhost, key, Some(1.0)).await;
    let deadline = Instant::now() + TIMEOUT;
    loop {
        assert!(Instant::now() < deadline, "no connection was throttled");
        let mut client = broker.connect().await;
        client.send(0, &ApiVersionsRequest::default()).await;
        if client.read_frame().await.is_none() {
            break;
        }
    }
    set(&mut admin, localhost, key, None).await;
    broker
        .connect()
        .await
        .call(0, &ApiVersionsRequest::default())
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn broker_wide_connection_rate_is_enforced() {
    let broker = Broker::start(&["max.connection.creation.rate=2", "quota.window.num=2"]).await;
    let started = Instant::now();
    for _ in 0..6 {
        broker
            .connect()
            .await
            .call(0, &ApiVersionsRequest::default())
            .await;
    }
    // The first two connections are immediate. Each further one waits until the rate is back to two
    // per second.
    assert!(started.elapsed() >= Duration::from_millis(1_000));
}
