//! Consumers that say in which rack they are, and are served there (KIP-392).

use super::watched::Scrape;
use super::{BROKERS, PATIENCE, Rig, TOPIC, make, topic};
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

/// Where each broker stands.
const RACKS: [&str; BROKERS] = ["rack-0", "rack-1", "rack-2"];

/// What the consumer of a rack asks for.
#[derive(Clone, Copy)]
struct Ask {
    version: i16,
    rack: &'static str,
    offset: i64,
    epoch: i32,
    wait: Duration,
}

impl Ask {
    fn from(rack: &'static str, offset: i64) -> Ask {
        Ask {
            version: 12,
            rack,
            offset,
            epoch: -1,
            wait: Duration::ZERO,
        }
    }

    fn version(self, version: i16) -> Ask {
        Ask { version, ..self }
    }

    fn epoch(self, epoch: i32) -> Ask {
        Ask { epoch, ..self }
    }

    fn wait(self, wait: Duration) -> Ask {
        Ask { wait, ..self }
    }

    /// What a broker says of partition 0.
    async fn of(self, port: u16) -> PartitionData {
        let mut partition = FetchPartition::default();
        partition.fetch_offset = self.offset;
        partition.current_leader_epoch = self.epoch;
        partition.partition_max_bytes = 1 << 20;
        let mut from = FetchTopic::default();
        from.topic = TopicName(StrBytes::from_static_str(TOPIC));
        from.partitions = vec![partition];
        let mut request = FetchRequest::default();
        request.replica_id = BrokerId(-1);
        request.max_wait_ms = self.wait.as_millis() as i32;
        request.min_bytes = 1;
        request.max_bytes = 1 << 20;
        request.session_epoch = -1;
        request.topics = vec![from];
        if self.version >= 11 {
            request.rack_id = StrBytes::from_static_str(self.rack);
        }
        let frame = encode_request(7, Some("reader"), self.version, &request);
        let mut socket = TcpStream::connect(("127.0.0.1", port))
            .await
            .expect("it listens");
        let sent = socket.write_all(&frame.expect("it can be written")).await;
        sent.expect("it is read");
        let answer = tokio::time::timeout(PATIENCE, async {
            let length = socket.read_u32().await.expect("an answer comes");
            let mut answer = vec![0; length as usize];
            let read = socket.read_exact(&mut answer).await;
            read.expect("a whole answer comes");
            answer
        });
        let mut answer = Bytes::from(answer.await.expect("an answer in time"));
        let correlation_id = decode_response_header(&mut answer, ApiKey::Fetch, self.version);
        assert_eq!(correlation_id, Ok(7));
        let response = decode_response::<FetchRequest>(&mut answer, self.version);
        let mut response = response.expect("a right answer");
        assert!(!answer.has_remaining());
        response.responses.remove(0).partitions.remove(0)
    }
}

fn error(data: &PartitionData) -> ErrorCode {
    ErrorCode::from(data.error_code)
}

/// The offset behind the last of the records, and their bytes.
fn end_of(data: &PartitionData) -> (Option<i64>, usize) {
    let records = data.records.clone().unwrap_or_default();
    let bytes = records.len();
    let last = split(records).last();
    let end = last.map(|batch| batch.expect("a whole batch").header().next_offset());
    (end, bytes)
}

/// Reads partition 0 from `from` up to `to` at one broker; the bytes of it. Nothing is ever sent elsewhere or refused.
async fn read(port: u16, rack: &'static str, from: i64, to: i64) -> usize {
    let (mut offset, mut bytes) = (from, 0);
    let deadline = Instant::now() + PATIENCE;
    while offset < to {
        let ask = Ask::from(rack, offset).wait(Duration::from_secs(1));
        let data = ask.of(port).await;
        assert_eq!(error(&data), ErrorCode::None);
        assert_eq!(data.preferred_read_replica.0, -1);
        let (end, more) = end_of(&data);
        assert!(end.is_none_or(|end| end <= data.high_watermark));
        offset = end.unwrap_or(offset);
        bytes += more;
        assert!(Instant::now() < deadline, "read to {offset} of {to}");
    }
    bytes
}

async fn produce(producer: &Producer, count: i64) {
    for number in 0..count {
        let mut record = ProducerRecord::new(TOPIC, Bytes::from(format!("{number:0100}")));
        record.partition = Some(0);
        let delivery = producer.send(record).await.expect("it is taken");
        delivery.wait().await.expect("it is appended");
    }
}

/// The broker that leads partition 0, once there is one.
pub async fn leader_of(client: &Client) -> usize {
    let deadline = Instant::now() + PATIENCE;
    loop {
        let described = client.describe_topics(&[TOPIC.to_owned()], 100).await;
        let topics = described.as_deref().unwrap_or_default();
        let leader = topics.first().and_then(|topic| topic.partitions[0].leader);
        if let Some(leader) = leader {
            return leader as usize;
        }
        assert!(Instant::now() < deadline, "nobody leads: {described:?}");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

/// Returns when a broker says so of a consumer's question.
async fn until(what: &str, port: u16, ask: Ask, is_so: impl Fn(&PartitionData) -> bool) {
    let deadline = Instant::now() + PATIENCE;
    loop {
        let data = ask.of(port).await;
        if is_so(&data) {
            return;
        }
        assert!(Instant::now() < deadline, "waited for {what}: {data:?}");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_consumer_reads_in_its_rack_what_is_committed() {
    let mut rig = Rig::new(false);
    let metrics = rig.watch();
    for (settings, rack) in rig.settings.iter_mut().zip(RACKS) {
        *settings += &format!(
            "broker.rack={rack}\n\
             replica.selector.class=org.apache.kafka.common.replica.RackAwareReplicaSelector\n"
        );
    }
    let mut brokers = tokio::task::block_in_place(|| rig.start_all());
    let client = rig.client();
    make(&client, topic(TOPIC, vec![vec![0, 1, 2]])).await;
    let producer = Producer::new(client.clone(), ProducerConfig::default()).expect("a producer");
    produce(&producer, 200).await;
    let leading = leader_of(&client).await;
    let (following, last) = ((leading + 1) % BROKERS, (leading + 2) % BROKERS);
    let (leader, follower) = (rig.clients[leading], rig.clients[following]);
    let rack = RACKS[following];
    let leads = |data: &PartitionData| data.error_code == 0;
    until("the leader", leader, Ask::from("", 0).version(10), leads).await;

    // The leader sends who is in the rack of another replica there, and nobody else.
    let near = Ask::from(rack, 0);
    let is_sent = |data: &PartitionData| data.preferred_read_replica.0 == following as i32;
    until("all to be in sync", leader, near, is_sent).await;
    let sent = near.of(leader).await;
    assert_eq!(end_of(&sent), (None, 0));
    assert_eq!((error(&sent), sent.high_watermark), (ErrorCode::None, 200));
    for rack in ["", RACKS[leading], "nowhere"] {
        let kept = Ask::from(rack, 0).of(leader).await;
        assert_eq!(kept.preferred_read_replica.0, -1);
        assert!(end_of(&kept).1 > 0, "{rack:?} is served by the leader");
    }
    let beyond = Ask::from(rack, 201).of(leader).await;
    assert_eq!(error(&beyond), ErrorCode::OffsetOutOfRange);

    // What is read there is counted there.
    let fetched = format!("millrace_topic_fetched_bytes_total{{topic=\"{TOPIC}\"}}");
    let before = Scrape::of(metrics[following]).await.get(&fetched);
    let elsewhere = Scrape::of(metrics[leading]).await.get(&fetched);
    let bytes = read(follower, rack, 0, 200).await;
    assert!(bytes > 200 * 100, "{bytes}");
    let read_there = Scrape::of(metrics[following]).await.get(&fetched) - before;
    assert_eq!(read_there, bytes as f64);
    assert_eq!(Scrape::of(metrics[leading]).await.get(&fetched), elsewhere);

    // A client that knows nothing of this, or of another leader, is refused.
    let old = near.version(10).of(follower).await;
    assert_eq!(error(&old), ErrorCode::NotLeaderOrFollower);
    let ahead = near.epoch(1000).of(follower).await;
    assert_eq!(error(&ahead), ErrorCode::UnknownLeaderEpoch);
    // What the follower lacks its leader may have, but not what it never had.
    let began = Instant::now();
    let wait = Duration::from_millis(300);
    let lacking = Ask::from(rack, 1_000).wait(wait).of(follower).await;
    assert_eq!(error(&lacking), ErrorCode::OffsetNotAvailable);
    assert!(began.elapsed() >= wait, "it waited for the offset to come");
    let below = Ask::from(rack, -1).of(follower).await;
    assert_eq!(error(&below), ErrorCode::OffsetOutOfRange);

    // Who waits at a follower is woken by what its leader commits, long before the wait is over.
    let wait = Duration::from_secs(60);
    let waiting = tokio::spawn(Ask::from(rack, 200).wait(wait).of(follower));
    tokio::time::sleep(Duration::from_millis(300)).await;
    assert!(!waiting.is_finished(), "there is nothing yet");
    let began = Instant::now();
    produce(&producer, 1).await;
    let woken = waiting.await.expect("an answer");
    assert!(
        began.elapsed() < Duration::from_secs(10),
        "{:?}",
        began.elapsed()
    );
    assert_eq!(
        (error(&woken), end_of(&woken).0),
        (ErrorCode::None, Some(201))
    );

    // A broker that is gone is not sent to any more.
    drop(brokers[following].take());
    let is_kept = |data: &PartitionData| data.preferred_read_replica.0 == -1 && leads(data);
    until("the leader to serve the rack itself", leader, near, is_kept).await;
    produce(&producer, 1).await;
    read(leader, rack, 0, 202).await;
    producer.close().await;

    // Without its leader, and without another one, a follower serves nobody.
    drop(brokers[leading].take());
    let is_refused = |data: &PartitionData| error(data) == ErrorCode::NotLeaderOrFollower;
    until(
        "the last one to refuse",
        rig.clients[last],
        Ask::from(RACKS[last], 0),
        is_refused,
    )
    .await;
}
