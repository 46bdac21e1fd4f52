//! Fetch: returned records, sessions, long polling, leader epochs, and persistence across restarts.

use crate::harness::{Broker, Client, batch, error, fetch_request, name, values};
use millrace_wire::ErrorCode;
use millrace_wire::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use millrace_wire::messages::fetch_request::ForgottenTopic;
use millrace_wire::messages::{
    DeleteRecordsRequest, DeleteTopicsRequest, FetchRequest, FetchResponse,
};
use std::fs::File;
use std::io::Read as _;
use std::os::unix::fs::FileExt as _;
use std::path::PathBuf;
use std::time::{Duration, Instant};

/// Returns the record values of each partition in a response.
fn fetched_values(response: &FetchResponse) -> Vec<(i32, Vec<String>)> {
    let fetched = response
        .responses
        .iter()
        .flat_map(|topic| &topic.partitions)
        .map(|partition| {
            let records = partition.records.clone().unwrap_or_default();
            (partition.partition_index, values(records))
        });
    fetched.collect()
}

fn two_partition_fetch(first: i64, second: i64) -> FetchRequest {
    let mut request = fetch_request("t", 0, first);
    let mut other = request.topics[0].partitions[0].clone();
    other.partition = 1;
    other.fetch_offset = second;
    request.topics[0].partitions.push(other);
    request
}

#[tokio::test(flavor = "multi_thread")]
async fn records_are_fetched_in_every_version() {
    let broker = Broker::start(&[]).await;
    let mut client = broker.connect().await;
    client.create_topic("t", 1, &[]).await;
    client.produce_records("t", 0, 2).await;
    let id = client.topic_metadata("t").await.topic_id;
    for version in 4..=18 {
        let mut request = fetch_request("t", 0, 1);
        if version < 7 {
            request.session_epoch = -1;
        }
        if version >= 13 {
            request.topics[0].topic = name("");
            request.topics[0].topic_id = id;
        }
        let response = client.call(version, &request).await;
        assert_eq!(response.error_code, 0);
        let partition = &response.responses[0].partitions[0];
        assert_eq!(
            error(partition.error_code),
            ErrorCode::None,
            "version {version}"
        );
        assert_eq!(partition.high_watermark, 2);
        assert_eq!(fetched_values(&response), [(0, vec!["v".to_owned()])]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn incremental_fetch_omits_unchanged_partitions() {
    let broker = Broker::start(&[]).await;
    let mut client = broker.connect().await;
    client.create_topic("t", 2, &[]).await;
    client.produce_records("t", 0, 1).await;
    let mut request = two_partition_fetch(0, 0).with_session_epoch(0);
    let first = client.call(11, &request).await;
    assert_eq!(first.error_code, 0);
    assert_ne!(first.session_id, 0);
    assert_eq!(
        fetched_values(&first).len(),
        2,
        "the first response includes all partitions"
    );

    request = two_partition_fetch(1, 0)
        .with_session_epoch(1)
        .with_session_id(first.session_id);
    request.topics[0].partitions.truncate(1);
    let empty = client.call(11, &request).await;
    assert_eq!((empty.error_code, fetched_values(&empty)), (0, Vec::new()));

    client.produce_records("t", 1, 1).await;
    request = request.with_session_epoch(2).with_topics(Vec::new());
    let changed = client.call(11, &request).await;
    assert_eq!(fetched_values(&changed), [(1, vec!["v".to_owned()])]);

    let forgotten = ForgottenTopic::default()
        .with_topic(name("t"))
        .with_partitions(vec![1]);
    request = request
        .with_session_epoch(3)
        .with_forgotten_topics_data(vec![forgotten]);
    let empty = client.call(11, &request).await;
    assert_eq!((empty.error_code, fetched_values(&empty)), (0, Vec::new()));

    let wrong = request.clone().with_session_epoch(9);
    let code = client.call(11, &wrong).await.error_code;
    assert_eq!(error(code), ErrorCode::InvalidFetchSessionEpoch);
    let unknown = request
        .with_session_epoch(4)
        .with_session_id(first.session_id ^ 1);
    let code = client.call(11, &unknown).await.error_code;
    assert_eq!(error(code), ErrorCode::FetchSessionIdNotFound);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_long_poll_ends_with_the_first_record() {
    let broker = Broker::start(&[]).await;
    let mut client = broker.connect().await;
    client.create_topic("t", 1, &[]).await;
    let short = fetch_request("t", 0, 0).with_max_wait_ms(200);
    let started = Instant::now();
    assert_eq!(
        fetched_values(&client.call(11, &short).await),
        [(0, Vec::new())]
    );
    assert!(
        started.elapsed() >= Duration::from_millis(200),
        "the fetch waits for max_wait_ms"
    );

    let long = fetch_request("t", 0, 0).with_max_wait_ms(50_000);
    let started = Instant::now();
    client.send(11, &long).await;
    let mut producer = broker.connect().await;
    producer.produce_records("t", 0, 1).await;
    let response = client.receive::<FetchRequest>(11).await;
    assert_eq!(fetched_values(&response), [(0, vec!["v".to_owned()])]);
    assert!(
        started.elapsed() < Duration::from_secs(50),
        "the fetch returns before max_wait_ms"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn waiting_fetches_do_not_block_topic_deletion() {
    let broker = Broker::start(&[]).await;
    let mut admin = broker.connect().await;
    admin.create_topic("t", 1, &[]).await;
    let mut waiting = Vec::new();
    // Use more waiting fetches than the broker has threads.
    for _ in 0..16 {
        let mut client = broker.connect().await;
        let request = fetch_request("t", 0, 0).with_max_wait_ms(50_000);
        client.send(11, &request).await;
        waiting.push(client);
    }
    tokio::time::sleep(Duration::from_millis(300)).await;
    let started = Instant::now();
    let deletion = DeleteTopicsRequest::default().with_topic_names(vec![name("t")]);
    admin.call(4, &deletion).await;
    for mut client in waiting {
        let response = client.receive::<FetchRequest>(11).await;
        let code = response.responses[0].partitions[0].error_code;
        assert_eq!(error(code), ErrorCode::UnknownTopicOrPartition);
    }
    assert!(started.elapsed() < Duration::from_secs(50));
}

#[tokio::test(flavor = "multi_thread")]
async fn first_batch_is_returned_even_if_it_exceeds_max_bytes() {
    let broker = Broker::start(&[]).await;
    let mut client = broker.connect().await;
    client.create_topic("t", 1, &[]).await;
    let large = "v".repeat(10_000);
    for _ in 0..2 {
        client.produce("t", 0, batch(&[&large])).await;
    }
    let mut request = fetch_request("t", 0, 0).with_max_bytes(1);
    request.topics[0].partitions[0].partition_max_bytes = 1;
    let response = client.call(11, &request).await;
    assert_eq!(
        fetched_values(&response),
        [(0, vec![large])],
        "exactly one batch is returned"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn fetch_returns_every_batch_that_fits() {
    let broker = Broker::start(&[]).await;
    let mut client = broker.connect().await;
    client.create_topic("t", 1, &[]).await;
    let batch_bytes = i32::try_from(batch(&["v"]).len()).expect("a small batch");
    for _ in 0..4 {
        client.produce("t", 0, batch(&["v"])).await;
    }

    for (limit, batches) in [(3 * batch_bytes, 3), (3 * batch_bytes - 1, 2)] {
        let response_limit = fetch_request("t", 0, 0).with_max_bytes(limit);
        let mut partition_limit = fetch_request("t", 0, 0);
        partition_limit.topics[0].partitions[0].partition_max_bytes = limit;
        for request in [response_limit, partition_limit] {
            let response = client.call(11, &request).await;
            assert_eq!(fetched_values(&response)[0].1.len(), batches);
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn fetch_validates_leader_epoch() {
    let broker = Broker::start(&[]).await;
    let mut client = broker.connect().await;
    client.create_topic("t", 1, &[]).await;
    client.produce_records("t", 0, 1).await;
    assert_eq!(
        client.wait_for_leaders("t").await.partitions[0].leader_epoch,
        0
    );
    let broker = broker.restart().await;
    let mut client = broker.connect().await;
    let epoch = client.wait_for_leaders("t").await.partitions[0].leader_epoch;
    assert_eq!(epoch, 1);
    for (known, code) in [
        (epoch, ErrorCode::None),
        (-1, ErrorCode::None),
        (epoch + 1, ErrorCode::UnknownLeaderEpoch),
        (epoch - 1, ErrorCode::FencedLeaderEpoch),
    ] {
        let mut request = fetch_request("t", 0, 0);
        request.topics[0].partitions[0].current_leader_epoch = known;
        let response = client.call(11, &request).await;
        assert_eq!(
            error(response.responses[0].partitions[0].error_code),
            code,
            "client epoch {known}, leader epoch {epoch}"
        );
    }
    let out_of_range = client.fetch("t", 0, 7).await;
    assert_eq!(error(out_of_range.error_code), ErrorCode::OffsetOutOfRange);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restart_keeps_topics_settings_and_records() {
    let broker = Broker::start(&[]).await;
    let mut client = broker.connect().await;
    client.create_topic("t", 3, &[("retention.ms", "-1")]).await;
    client.create_topic("deleted", 1, &[]).await;
    for partition in 0..3 {
        client.produce("t", partition, batch(&["a", "b"])).await;
    }
    let deletion = DeleteTopicsRequest::default().with_topic_names(vec![name("deleted")]);
    assert_eq!(client.call(5, &deletion).await.responses[0].error_code, 0);
    let before = client.topic_metadata("t").await;

    let broker = broker.restart().await;
    let mut client = broker.connect().await;
    let after = client.wait_for_leaders("t").await;
    assert_eq!(after.topic_id, before.topic_id);
    for partition in 0..3 {
        assert_eq!(client.values("t", partition, 0).await, ["a", "b"]);
        let next = client.produce("t", partition, batch(&["c"])).await;
        assert_eq!((next.error_code, next.base_offset), (0, 2));
    }
    let code = client.topic_metadata("deleted").await.error_code;
    assert_eq!(error(code), ErrorCode::UnknownTopicOrPartition);
}

#[tokio::test(flavor = "multi_thread")]
async fn valid_offsets_stay_in_range_after_restart() {
    let broker = Broker::start(&[]).await;
    let mut client = broker.connect().await;
    client.create_topic("t", 9, &[]).await;
    for partition in 0..9 {
        client.produce_records("t", partition, 3).await;
    }
    let broker = broker.restart().await;
    let mut client = broker.connect().await;
    for partition in 0..9 {
        for offset in [3, 2] {
            let fetched = client.fetch("t", partition, offset).await;
            assert_eq!(error(fetched.error_code), ErrorCode::None, "{fetched:?}");
            assert_eq!(fetched.high_watermark, 3);
        }
        assert_eq!(client.list_offset("t", partition, -1).await.offset, 3);
    }
}

/// The broker reads ahead of a sequential consumer, but the consumer may then fetch a different
/// offset.
#[tokio::test(flavor = "multi_thread")]
async fn read_ahead_does_not_change_fetch_results() {
    const BATCHES: i64 = 40;
    let broker = Broker::start(&[]).await;
    let mut client = broker.connect().await;
    client.create_topic("t", 1, &[]).await;
    let value = |offset: i64| format!("{offset:030000}");
    for offset in 0..BATCHES {
        client.produce("t", 0, batch(&[&value(offset)])).await;
    }
    let request = |offset| {
        let mut request = fetch_request("t", 0, offset);
        request.topics[0].partitions[0].partition_max_bytes = 200_000;
        request
    };
    for begin in [0, 12, 20, 4] {
        let mut at = begin;
        while at < begin + 18 {
            let response = client.call(11, &request(at)).await;
            let (_, found) = fetched_values(&response).remove(0);
            assert_eq!(found.len(), 6, "the response has as many batches as fit");
            let expected: Vec<String> = (at..at + 6).map(value).collect();
            assert!(found == expected, "wrong records at offset {at}");
            at += 6;
        }
    }

    // Delete the prefetched records before the client fetches them.
    client.call(11, &request(0)).await;
    let topic = DeleteRecordsTopic::default()
        .with_name(name("t"))
        .with_partitions(vec![DeleteRecordsPartition::default().with_offset(7)]);
    let request = DeleteRecordsRequest::default()
        .with_timeout_ms(30_000)
        .with_topics(vec![topic]);
    client.call(2, &request).await;
    let deleted = client.fetch("t", 0, 6).await;
    assert_eq!(error(deleted.error_code), ErrorCode::OffsetOutOfRange);
}

const BACKLOG_PARTITIONS: i32 = 12;
const BACKLOG_BATCHES: usize = 7;

fn backlog_value(partition: i32, offset: usize) -> String {
    format!("{partition:02}{offset:02}").repeat(75_000)
}

/// Produces a backlog of 25 MB and returns a request that fetches all of it.
async fn create_backlog(client: &mut Client) -> FetchRequest {
    client.create_topic("t", BACKLOG_PARTITIONS, &[]).await;
    let mut request = fetch_request("t", 0, 0);
    let first = request.topics[0].partitions.remove(0);
    for partition in 0..BACKLOG_PARTITIONS {
        for offset in 0..BACKLOG_BATCHES {
            let records = batch(&[&backlog_value(partition, offset)]);
            client.produce("t", partition, records).await;
        }
        let requested = first.clone().with_partition(partition);
        request.topics[0].partitions.push(requested);
    }
    request
}

fn total_bytes(fetched: &[(i32, Vec<String>)]) -> usize {
    fetched
        .iter()
        .flat_map(|(_, values)| values)
        .map(String::len)
        .sum()
}

fn log_segments(broker: &Broker) -> Vec<PathBuf> {
    let files = std::fs::read_dir(broker.directory().join("log")).unwrap();
    files
        .map(|file| file.unwrap().path())
        .filter(|path| path.extension() == Some("log".as_ref()))
        .collect()
}

fn evict_log_from_page_cache(broker: &Broker) {
    for path in log_segments(broker) {
        let file = File::open(path).unwrap();
        rustix::fs::fadvise(file, 0, None, rustix::fs::Advice::DontNeed).unwrap();
    }
}

/// Fetches the whole backlog, and calls `after_send` between each request and its response.
async fn check_backlog(
    client: &mut Client,
    mut request: FetchRequest,
    rotates_partitions: bool,
    after_send: impl Fn(),
) {
    let mut remaining = BACKLOG_PARTITIONS as usize * BACKLOG_BATCHES;
    while remaining > 0 {
        client.send(11, &request).await;
        after_send();
        let response = fetched_values(&client.receive::<FetchRequest>(11).await);
        assert!((1..=8 << 20).contains(&total_bytes(&response)));
        let requested = &mut request.topics[0].partitions;
        for (requested, (partition, values)) in requested.iter_mut().zip(response) {
            for value in values {
                assert!(value == backlog_value(partition, requested.fetch_offset as usize));
                requested.fetch_offset += 1;
                remaining -= 1;
            }
        }
        if rotates_partitions {
            requested.sort_by_key(|requested| requested.fetch_offset);
        }
    }
}

/// Records in memory are read while the response is sent. Those on disk are read ahead, whether or
/// not the client lists their partitions first in its next request.
#[tokio::test(flavor = "multi_thread")]
async fn large_backlog_is_fetched_completely_in_bounded_responses() {
    let broker = Broker::start(&[]).await;
    let mut client = broker.connect().await;
    let request = create_backlog(&mut client).await;
    check_backlog(&mut client, request.clone(), true, || ()).await;
    // A restart empties the tail cache.
    let broker = broker.restart().await;
    let mut client = broker.connect().await;
    client.wait_for_leaders("t").await;
    check_backlog(&mut client, request.clone(), true, || ()).await;
    for rotates_partitions in [true, false] {
        let evict = || evict_log_from_page_cache(&broker);
        check_backlog(&mut client, request.clone(), rotates_partitions, evict).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn sealed_backlog_is_fetched_completely_in_bounded_responses() {
    let broker = Broker::start(&[]).await;
    let mut client = broker.connect().await;
    let request = create_backlog(&mut client).await;
    broker.server.broker.replicas.engine().seal_all();
    for rotates_partitions in [true, false] {
        check_backlog(&mut client, request.clone(), rotates_partitions, || ()).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn corrupt_batch_is_never_sent_and_fails_only_its_partition() {
    let broker = Broker::start(&[]).await;
    let mut client = broker.connect().await;
    client.create_topic("t", 2, &[]).await;
    for (partition, offset) in [(0, 0), (0, 1), (1, 0)] {
        let records = batch(&[&backlog_value(partition, offset)]);
        client.produce("t", partition, records).await;
    }
    let broker = broker.restart().await;
    let mut client = broker.connect().await;
    client.wait_for_leaders("t").await;
    let pattern = &backlog_value(0, 1).into_bytes()[..64];
    for path in log_segments(&broker) {
        let file = File::options().read(true).write(true).open(path).unwrap();
        let mut start = Vec::new();
        (&file).take(1 << 20).read_to_end(&mut start).unwrap();
        if let Some(at) = start.windows(64).position(|bytes| bytes == pattern) {
            file.write_all_at(b"x", at as u64).unwrap();
        }
    }

    // A response that has announced the batch is cut short.
    let request = two_partition_fetch(0, 0);
    client.send(11, &request).await;
    let first = client.read_frame().await;
    assert!(first.is_none_or(|frame| frame.len() < 2 * backlog_value(0, 0).len()));
    let response = broker.connect().await.call(11, &request).await;
    let corrupt = &response.responses[0].partitions[0];
    assert_ne!(error(corrupt.error_code), ErrorCode::None);
    assert!(fetched_values(&response) == [(0, vec![]), (1, vec![backlog_value(1, 0)])]);
}

#[tokio::test(flavor = "multi_thread")]
async fn large_min_bytes_or_partition_limit_allows_large_response() {
    let broker = Broker::start(&[]).await;
    let mut client = broker.connect().await;
    let mut large_partition_limit = create_backlog(&mut client).await;
    let large_min_bytes = large_partition_limit.clone().with_min_bytes(10_000_000);
    large_partition_limit.topics[0].partitions[0].partition_max_bytes = 11_000_000;
    for request in [large_min_bytes, large_partition_limit] {
        assert!(total_bytes(&fetched_values(&client.call(11, &request).await)) >= 10_000_000);
    }
}
