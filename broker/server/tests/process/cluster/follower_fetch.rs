//! Fetching from followers: a consumer that reports its rack is served by a replica in that rack
//! (KIP-392).

use super::metrics::Scrape;
use super::{BROKERS, Harness, TIMEOUT, TOPIC, create_topic, new_topic};
use bytes::{Buf as _, Bytes};
use millrace_client::Client;
use millrace_client::producer::{Producer, ProducerConfig, ProducerRecord};
use millrace_wire::batch::split;
use millrace_wire::frame::decode_response_header;
use millrace_wire::messages::fetch_request::{FetchPartition, FetchTopic};
use millrace_wire::messages::fetch_response::PartitionData;
use millrace_wire::messages::{BrokerId, FetchRequest, StrBytes, TopicName};
use millrace_wire::{ApiKey, ErrorCode, decode_response, encode_request};
use std::time::{Duration, Instant};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

/// The rack of each broker.
const RACKS: [&str; BROKERS] = ["rack-0", "rack-1", "rack-2"];

/// The parameters of a fetch from a consumer in a given rack.
#[derive(Clone, Copy)]
struct RackFetch {
    version: i16,
    rack: &'static str,
    offset: i64,
    epoch: i32,
    wait: Duration,
}

impl RackFetch {
    fn new(rack: &'static str, offset: i64) -> RackFetch {
        RackFetch {
            version: 12,
            rack,
            offset,
            epoch: -1,
            wait: Duration::ZERO,
        }
    }

    fn version(self, version: i16) -> RackFetch {
        RackFetch { version, ..self }
    }

    fn epoch(self, epoch: i32) -> RackFetch {
        RackFetch { epoch, ..self }
    }

    fn wait(self, wait: Duration) -> RackFetch {
        RackFetch { wait, ..self }
    }

    /// Sends the fetch to the broker at `port` and returns the result for partition 0.
    async fn send_to(self, port: u16) -> PartitionData {
        let mut partition = FetchPartition::default();
        partition.fetch_offset = self.offset;
        partition.current_leader_epoch = self.epoch;
        partition.partition_max_bytes = 1 << 20;
        let mut fetch_topic = FetchTopic::default();
        fetch_topic.topic = TopicName(StrBytes::from_static_str(TOPIC));
        fetch_topic.partitions = vec![partition];
        let mut request = FetchRequest::default();
        request.replica_id = BrokerId(-1);
        request.max_wait_ms = self.wait.as_millis() as i32;
        request.min_bytes = 1;
        request.max_bytes = 1 << 20;
        request.session_epoch = -1;
        request.topics = vec![fetch_topic];
        if self.version >= 11 {
            request.rack_id = StrBytes::from_static_str(self.rack);
        }
        let frame = encode_request(7, Some("reader"), self.version, &request);
        let mut socket = TcpStream::connect(("127.0.0.1", port))
            .await
            .expect("connect to broker");
        let sent = socket.write_all(&frame.expect("encode request")).await;
        sent.expect("write request");
        let body = tokio::time::timeout(TIMEOUT, async {
            let length = socket.read_u32().await.expect("read response length");
            let mut body = vec![0; length as usize];
            let read = socket.read_exact(&mut body).await;
            read.expect("read response");
            body
        });
        let mut body = Bytes::from(body.await.expect("the broker responds in time"));
        let correlation_id = decode_response_header(&mut body, ApiKey::Fetch, self.version);
        assert_eq!(correlation_id, Ok(7));
        let mut response =
            decode_response::<FetchRequest>(&mut body, self.version).expect("decode response");
        assert!(!body.has_remaining());
        response.responses.remove(0).partitions.remove(0)
    }
}

fn error(data: &PartitionData) -> ErrorCode {
    ErrorCode::from(data.error_code)
}

/// Returns the offset after the last returned record, and the size of the records in bytes.
fn end_offset_and_size(data: &PartitionData) -> (Option<i64>, usize) {
    let records = data.records.clone().unwrap_or_default();
    let bytes = records.len();
    let last = split(records).last();
    let end = last.map(|batch| {
        batch
            .expect("fetch returns complete batches")
            .header()
            .next_offset()
    });
    (end, bytes)
}

/// Reads offsets `from..to` of partition 0 from one broker and returns the number of bytes. No
/// fetch may be redirected or rejected.
async fn read(port: u16, rack: &'static str, from: i64, to: i64) -> usize {
    let mut offset = from;
    let mut bytes = 0;
    let deadline = Instant::now() + TIMEOUT;
    while offset < to {
        let fetch = RackFetch::new(rack, offset).wait(Duration::from_secs(1));
        let data = fetch.send_to(port).await;
        assert_eq!(error(&data), ErrorCode::None);
        assert_eq!(data.preferred_read_replica.0, -1);
        let (end, size) = end_offset_and_size(&data);
        assert!(end.is_none_or(|end| end <= data.high_watermark));
        offset = end.unwrap_or(offset);
        bytes += size;
        assert!(
            Instant::now() < deadline,
            "timed out at offset {offset} of {to}"
        );
    }
    bytes
}

async fn produce(producer: &Producer, count: i64) {
    for number in 0..count {
        let mut record = ProducerRecord::new(TOPIC, Bytes::from(format!("{number:0100}")));
        record.partition = Some(0);
        let delivery = producer
            .send(record)
            .await
            .expect("producer accepts the record");
        delivery.wait().await.expect("record is acknowledged");
    }
}

/// Waits until partition 0 has a leader, and returns it.
pub async fn leader_of(client: &Client) -> usize {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        let described = client.describe_topics(&[TOPIC.to_owned()], 100).await;
        let topics = described.as_deref().unwrap_or_default();
        let leader = topics.first().and_then(|topic| topic.partitions[0].leader);
        if let Some(leader) = leader {
            return leader as usize;
        }
        assert!(
            Instant::now() < deadline,
            "the partition has no leader: {described:?}"
        );
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

/// Repeats a fetch until the response satisfies `predicate`.
async fn wait_for_response(
    description: &str,
    port: u16,
    fetch: RackFetch,
    predicate: impl Fn(&PartitionData) -> bool,
) {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        let data = fetch.send_to(port).await;
        if predicate(&data) {
            return;
        }
        assert!(
            Instant::now() < deadline,
            "timed out waiting for {description}: {data:?}"
        );
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn consumer_reads_committed_records_from_replica_in_its_rack() {
    let mut harness = Harness::new(false);
    let metrics = harness.enable_metrics();
    for (settings, rack) in harness.settings.iter_mut().zip(RACKS) {
        *settings += &format!(
            "broker.rack={rack}\n\
             replica.selector.class=org.apache.kafka.common.replica.RackAwareReplicaSelector\n"
        );
    }
    let mut brokers = tokio::task::block_in_place(|| harness.start_all());
    let client = harness.client();
    create_topic(&client, new_topic(TOPIC, vec![vec![0, 1, 2]])).await;
    let producer =
        Producer::new(client.clone(), ProducerConfig::default()).expect("create producer");
    produce(&producer, 200).await;
    let leader_index = leader_of(&client).await;
    let follower_index = (leader_index + 1) % BROKERS;
    let last = (leader_index + 2) % BROKERS;
    let leader = harness.client_ports[leader_index];
    let follower = harness.client_ports[follower_index];
    let rack = RACKS[follower_index];
    let is_ok = |data: &PartitionData| data.error_code == 0;
    wait_for_response(
        "the leader",
        leader,
        RackFetch::new("", 0).version(10),
        is_ok,
    )
    .await;

    // The leader redirects only consumers that are in another replica's rack.
    let same_rack = RackFetch::new(rack, 0);
    let is_redirected =
        |data: &PartitionData| data.preferred_read_replica.0 == follower_index as i32;
    wait_for_response(
        "all replicas to be in sync",
        leader,
        same_rack,
        is_redirected,
    )
    .await;
    let redirected = same_rack.send_to(leader).await;
    assert_eq!(end_offset_and_size(&redirected), (None, 0));
    assert_eq!(
        (error(&redirected), redirected.high_watermark),
        (ErrorCode::None, 200)
    );
    for rack in ["", RACKS[leader_index], "nowhere"] {
        let served = RackFetch::new(rack, 0).send_to(leader).await;
        assert_eq!(served.preferred_read_replica.0, -1);
        assert!(
            end_offset_and_size(&served).1 > 0,
            "{rack:?} is served by the leader"
        );
    }
    let beyond = RackFetch::new(rack, 201).send_to(leader).await;
    assert_eq!(error(&beyond), ErrorCode::OffsetOutOfRange);

    // Fetched bytes are counted in the metrics of the broker that served them.
    let fetched = format!("millrace_topic_fetched_bytes_total{{topic=\"{TOPIC}\"}}");
    let before = Scrape::fetch(metrics[follower_index]).await.get(&fetched);
    let leader_bytes = Scrape::fetch(metrics[leader_index]).await.get(&fetched);
    let bytes = read(follower, rack, 0, 200).await;
    assert!(bytes > 200 * 100, "{bytes}");
    let follower_bytes = Scrape::fetch(metrics[follower_index]).await.get(&fetched) - before;
    assert_eq!(follower_bytes, bytes as f64);
    assert_eq!(
        Scrape::fetch(metrics[leader_index]).await.get(&fetched),
        leader_bytes
    );

    // The follower rejects a Fetch version from before KIP-392, and an unknown leader epoch.
    let old = same_rack.version(10).send_to(follower).await;
    assert_eq!(error(&old), ErrorCode::NotLeaderOrFollower);
    let ahead = same_rack.epoch(1000).send_to(follower).await;
    assert_eq!(error(&ahead), ErrorCode::UnknownLeaderEpoch);
    // An offset past the follower's end may exist on the leader, so the error is retriable. An
    // offset before the log start is out of range.
    let started = Instant::now();
    let wait = Duration::from_millis(300);
    let not_replicated = RackFetch::new(rack, 1_000)
        .wait(wait)
        .send_to(follower)
        .await;
    assert_eq!(error(&not_replicated), ErrorCode::OffsetNotAvailable);
    assert!(
        started.elapsed() >= wait,
        "the fetch waits for the offset to be replicated"
    );
    let below = RackFetch::new(rack, -1).send_to(follower).await;
    assert_eq!(error(&below), ErrorCode::OffsetOutOfRange);

    // A fetch waiting at a follower completes as soon as the leader commits a record, long before
    // its timeout.
    let wait = Duration::from_secs(60);
    let waiting = tokio::spawn(RackFetch::new(rack, 200).wait(wait).send_to(follower));
    tokio::time::sleep(Duration::from_millis(300)).await;
    assert!(!waiting.is_finished(), "no records are available yet");
    let started = Instant::now();
    produce(&producer, 1).await;
    let woken = waiting.await.expect("the fetch completes");
    assert!(
        started.elapsed() < Duration::from_secs(10),
        "{:?}",
        started.elapsed()
    );
    assert_eq!(
        (error(&woken), end_offset_and_size(&woken).0),
        (ErrorCode::None, Some(201))
    );

    // The leader stops redirecting to a broker that is down.
    drop(brokers[follower_index].take());
    let is_served_by_leader =
        |data: &PartitionData| data.preferred_read_replica.0 == -1 && is_ok(data);
    wait_for_response(
        "the leader to serve the rack itself",
        leader,
        same_rack,
        is_served_by_leader,
    )
    .await;
    produce(&producer, 1).await;
    read(leader, rack, 0, 202).await;
    producer.close().await;

    // A follower without a leader rejects all fetches.
    drop(brokers[leader_index].take());
    let is_rejected = |data: &PartitionData| error(data) == ErrorCode::NotLeaderOrFollower;
    wait_for_response(
        "the remaining broker to reject fetches",
        harness.client_ports[last],
        RackFetch::new(RACKS[last], 0),
        is_rejected,
    )
    .await;
}
