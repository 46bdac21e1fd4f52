//! Kills the broker with `kill -9` while an idempotent producer writes to it over a socket. No
//! acknowledged record may be lost, duplicated or reordered. With `MILLRACE_TEST_FULL=1`, the test
//! runs 200 rounds.

use crate::support::server;

use bytes::Bytes;
use millrace_client::address::Address;
use millrace_client::admin::NewTopic;
use millrace_client::consumer::{Consumer, ConsumerConfig, StartPosition};
use millrace_client::producer::{Producer, ProducerConfig, ProducerRecord};
use millrace_client::{Client, ClientConfig, TopicPartition};
use parking_lot::Mutex;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use server::ServerProcess;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

const ROUNDS: usize = 10;
const ROUNDS_FULL: usize = 200;

const TOPIC: &str = "killed";
const PARTITIONS: i32 = 3;

/// The deadline for progress. Deliveries should wait only for the broker's restart, not for the
/// producer's own timeout.
const PROGRESS_TIMEOUT: Duration = Duration::from_secs(60);

/// The number carried by each acknowledged record, by partition and offset.
type Acknowledged = Arc<Mutex<BTreeMap<(i32, i64), u64>>>;

/// Returns the config of a single-node broker.
fn single_node_config(port: u16) -> String {
    format!("node.id=1\nlisteners=PLAINTEXT://127.0.0.1:{port}\n")
}

fn client(address: SocketAddr) -> Client {
    let address = Address::new(address.ip().to_string(), address.port());
    let mut config = ClientConfig::new(vec![address]);
    // The broker restarts quickly.
    config.retry_backoff = Duration::from_millis(5);
    config.retry_backoff_max = Duration::from_millis(50);
    Client::new(config)
}

async fn create_topic(client: &Client) {
    let topic = NewTopic {
        name: TOPIC.to_owned(),
        partitions: Some(PARTITIONS),
        replication_factor: Some(1),
        assignment: Vec::new(),
        configs: Vec::new(),
    };
    let created = client.create_topics(&[topic], false).await;
    created
        .expect("a response")
        .remove(0)
        .expect("the topic is created");
}

/// Sends consecutive numbers to the partitions round-robin until `stop` is set, and returns the
/// count. Every record must be acknowledged.
async fn produce(client: Client, acknowledged: Acknowledged, stop: Arc<AtomicBool>) -> u64 {
    let config = ProducerConfig {
        linger: Duration::from_millis(1),
        ..ProducerConfig::default()
    };
    let producer = Producer::new(client, config).expect("a producer");
    let mut deliveries = tokio::task::JoinSet::new();
    let mut number = 0_u64;
    while !stop.load(Ordering::Relaxed) {
        let partition = (number % PARTITIONS as u64) as i32;
        let mut record = ProducerRecord::new(TOPIC, Bytes::from(number.to_string()));
        record.partition = Some(partition);
        let delivery = producer
            .send(record)
            .await
            .expect("the producer accepts the record");
        let acknowledged = acknowledged.clone();
        deliveries.spawn(async move {
            let at = delivery
                .wait()
                .await
                .unwrap_or_else(|error| panic!("delivery of record {number} failed: {error}"));
            assert_eq!(at.partition.partition, partition);
            // All records sent earlier to this partition must precede this one.
            let expected = (number / PARTITIONS as u64) as i64;
            assert_eq!(
                at.offset, expected,
                "record {number} of partition {partition}"
            );
            let mut acknowledged = acknowledged.lock();
            acknowledged.insert((partition, at.offset), number);
        });
        number += 1;
        while let Some(done) = deliveries.try_join_next() {
            done.expect("the record is delivered");
        }
        // Send many small requests, because a kill interrupts requests, not records.
        if number.is_multiple_of(20) {
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
    }
    producer.close().await;
    while let Some(done) = deliveries.join_next().await {
        done.expect("the record is delivered");
    }
    number
}

/// Reads incrementally, and checks that offsets have no gaps and that each partition's numbers
/// ascend with none missing.
struct Reader {
    next_offset: [i64; PARTITIONS as usize],
    next_number: [u64; PARTITIONS as usize],
}

impl Reader {
    fn new() -> Reader {
        Reader {
            next_offset: [0; PARTITIONS as usize],
            next_number: std::array::from_fn(|partition| partition as u64),
        }
    }

    /// Reads and verifies records until each partition reaches its end offset in `upto`.
    async fn read(
        &mut self,
        client: &Client,
        upto: [i64; PARTITIONS as usize],
        known: &Acknowledged,
    ) {
        let mut consumer = Consumer::new(client.clone(), ConsumerConfig::default());
        let from = (0..PARTITIONS).map(|partition| {
            let start = StartPosition::Offset(self.next_offset[partition as usize]);
            (TopicPartition::new(TOPIC, partition), start)
        });
        consumer.assign(from.collect::<Vec<_>>());
        let deadline = Instant::now() + PROGRESS_TIMEOUT;
        while (0..upto.len()).any(|at| self.next_offset[at] < upto[at]) {
            assert!(
                Instant::now() < deadline,
                "timed out after {PROGRESS_TIMEOUT:?} reading up to {upto:?}; reached {:?}",
                self.next_offset
            );
            for record in consumer
                .poll(Duration::from_millis(100))
                .await
                .unwrap_or_default()
            {
                let at = record.partition as usize;
                let value = record.value.expect("a value");
                let number: u64 = std::str::from_utf8(&value)
                    .ok()
                    .and_then(|text| text.parse().ok())
                    .expect("a number");
                let position = format!("partition {at} offset {}", record.offset);
                assert_eq!(
                    record.offset, self.next_offset[at],
                    "{position}: gap in offsets"
                );
                assert_eq!(
                    number, self.next_number[at],
                    "{position}: a record was lost, duplicated or reordered"
                );
                let known = known.lock();
                if let Some(acknowledged) = known.get(&(record.partition, record.offset)) {
                    assert_eq!(
                        *acknowledged, number,
                        "{position} was acknowledged for a different record"
                    );
                }
                self.next_offset[at] += 1;
                self.next_number[at] += PARTITIONS as u64;
            }
        }
    }
}

/// Returns the offset after the last acknowledged record of each partition.
fn acknowledged_end_offsets(acknowledged: &Acknowledged) -> [i64; PARTITIONS as usize] {
    let mut acknowledged_end_offsets = [0; PARTITIONS as usize];
    for (partition, offset) in acknowledged.lock().keys() {
        let end = &mut acknowledged_end_offsets[*partition as usize];
        *end = (*end).max(offset + 1);
    }
    acknowledged_end_offsets
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn acknowledged_records_survive_a_kill_exactly_once_and_in_order() {
    let seed = match std::env::var("MILLRACE_SEED") {
        Ok(seed) => seed.parse().expect("a number"),
        Err(_) => rand::random(),
    };
    let rounds = match std::env::var("MILLRACE_TEST_FULL") {
        Ok(full) if full == "1" => ROUNDS_FULL,
        _ => ROUNDS,
    };
    println!("{rounds} rounds of seed {seed}");
    let mut random = StdRng::seed_from_u64(seed);
    let directory = tempfile::tempdir().expect("create a temp directory");
    let mut server = ServerProcess::start(directory.path(), &single_node_config(0));
    let port = server.address.port();
    let client = client(server.address);
    create_topic(&client).await;

    let acknowledged = Acknowledged::default();
    let stop = Arc::new(AtomicBool::new(false));
    let producing = tokio::spawn(produce(client.clone(), acknowledged.clone(), stop.clone()));
    let mut reader = Reader::new();
    for round in 0..rounds {
        let before = acknowledged.lock().len();
        // A round in which nothing is acknowledged would prove nothing.
        let deadline = Instant::now() + PROGRESS_TIMEOUT;
        while acknowledged.lock().len() < before + 50 {
            assert!(
                Instant::now() < deadline && !producing.is_finished(),
                "round {round}: timed out waiting for 50 more acknowledgments after {before}: {}",
                server.log()
            );
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        tokio::time::sleep(Duration::from_micros(random.random_range(0..50_000))).await;
        drop(server);
        let acked_ends = acknowledged_end_offsets(&acknowledged);
        let path = directory.path().to_owned();
        let start = move || ServerProcess::start(&path, &single_node_config(port));
        server = tokio::task::spawn_blocking(start)
            .await
            .expect("the broker starts");
        reader.read(&client, acked_ends, &acknowledged).await;
    }
    stop.store(true, Ordering::Relaxed);
    let sent = producing.await.expect("everything is delivered");
    let all = acknowledged.lock().len() as u64;
    assert_eq!(all, sent, "every sent record is acknowledged");
    // Read again from the beginning, because a kill could also lose records from earlier rounds.
    let mut again = Reader::new();
    again
        .read(
            &client,
            acknowledged_end_offsets(&acknowledged),
            &acknowledged,
        )
        .await;
    assert_eq!(
        again.next_offset.iter().sum::<i64>() as u64,
        sent,
        "the topic holds exactly the sent records"
    );
    println!("{rounds} kills, {sent} records acknowledged, each stored once and in order");
    assert!(server.terminate().success());
}
