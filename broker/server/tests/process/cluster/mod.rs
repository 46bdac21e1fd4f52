//! Tests with three broker processes. The main test kills or shuts down one broker at a time while
//! an idempotent producer is running, and checks that no acknowledged record is lost, duplicated or
//! reordered. `MILLRACE_TEST_FULL=1` runs 60 rounds.

mod follower_fetch;
mod leaders;
mod tls;
use crate::support::ports;
mod restarts;
use crate::support::server;
mod metrics;

use bytes::Bytes;
use millrace_client::address::Address;
use millrace_client::admin::NewTopic;
use millrace_client::consumer::{Consumer, ConsumerConfig, StartPosition};
use millrace_client::producer::{Producer, ProducerConfig, ProducerRecord};
use millrace_client::{Client, ClientConfig, TopicPartition};
use millrace_wire::meta_properties::{MetaProperties, random_replica_id};
use millrace_wire::uuid;
use parking_lot::Mutex;
use ports::free_port;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use server::ServerProcess;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use tempfile::TempDir;

const ROUNDS: usize = 6;
const ROUNDS_FULL: usize = 60;

const TOPIC: &str = "kept";
const PARTITIONS: i32 = 3;
const BROKERS: usize = 3;

/// Maximum time to wait for a condition before the test fails.
const TIMEOUT: Duration = Duration::from_secs(90);

/// The number in each acknowledged record, keyed by partition and offset.
type Acknowledged = Arc<Mutex<BTreeMap<(i32, i64), u64>>>;

struct Harness {
    dirs: Vec<TempDir>,
    settings: Vec<String>,
    client_ports: Vec<u16>,
}

impl Harness {
    /// Formats the brokers' directories. With `separate_clusters`, each broker gets a different
    /// cluster ID.
    fn new(separate_clusters: bool) -> Harness {
        let ports: Vec<u16> = (0..2 * BROKERS).map(|_| free_port()).collect();
        let port = |at: usize| ports[at];
        let client_ports: Vec<u16> = (0..BROKERS).map(port).collect();
        let voters = (0..BROKERS)
            .map(|n| format!("{n}@127.0.0.1:{}", port(BROKERS + n)))
            .collect::<Vec<_>>()
            .join(",");
        let dirs: Vec<TempDir> = (0..BROKERS)
            .map(|_| tempfile::tempdir().expect("create temporary directory"))
            .collect();
        let secret = dirs[0].path().join("peer.secret");
        std::fs::write(&secret, "no more than a test's secret").expect("write peer secret");
        let settings = (0..BROKERS).map(|n| {
            format!(
                "node.id={n}\nprocess.roles=broker,controller\ncontroller.listener.names=CONTROLLER\nlisteners=PLAINTEXT://127.0.0.1:{},CONTROLLER://127.0.0.1:{}\ncontroller.quorum.voters={voters}\nmin.insync.replicas=2\nmillrace.raft.workers=3\nmillrace.peer.secret.files={}\n",
                client_ports[n],
                port(BROKERS + n),
                secret.display()
            )
        });
        let harness = Harness {
            settings: settings.collect(),
            dirs,
            client_ports: client_ports.clone(),
        };
        let shared = uuid::to_text(uuid::random());
        for n in 0..BROKERS {
            harness.format(
                n,
                if separate_clusters {
                    uuid::to_text(uuid::random())
                } else {
                    shared.clone()
                },
            );
        }
        harness
    }

    fn format(&self, n: usize, cluster_id: String) {
        let meta = MetaProperties {
            cluster_id,
            node_id: n as i32,
            directory_id: uuid::to_text(uuid::random()),
            metadata_replica: random_replica_id(),
            initial_features: Default::default(),
            initial_controllers: None,
        };
        meta.write(&self.dirs[n].path().join("data"))
            .expect("format directory");
    }

    /// Replaces the broker's data directory with a freshly formatted one.
    fn replace_disk(&self, n: usize) {
        let data = self.dirs[n].path().join("data");
        let meta = MetaProperties::read(&data)
            .expect("read meta.properties")
            .expect("directory is formatted");
        std::fs::remove_dir_all(&data).expect("remove data directory");
        self.format(n, meta.cluster_id);
    }

    fn start(&self, n: usize) -> ServerProcess {
        ServerProcess::start(self.dirs[n].path(), &self.settings[n])
    }

    fn start_all(&self) -> Vec<Option<ServerProcess>> {
        std::thread::scope(|scope| {
            let starting: Vec<_> = (0..BROKERS)
                .map(|n| scope.spawn(move || self.start(n)))
                .collect();
            starting
                .into_iter()
                .map(|thread| Some(thread.join().expect("start broker")))
                .collect()
        })
    }

    fn client(&self) -> Client {
        let addresses = self
            .client_ports
            .iter()
            .map(|port| Address::new("127.0.0.1".to_owned(), *port));
        let mut config = ClientConfig::new(addresses.collect());
        config.retry_backoff = Duration::from_millis(5);
        config.retry_backoff_max = Duration::from_millis(50);
        Client::new(config)
    }
}

/// Describes a topic with an explicit replica assignment.
fn new_topic(name: &str, assignment: Vec<Vec<i32>>) -> NewTopic {
    NewTopic {
        name: name.to_owned(),
        partitions: None,
        replication_factor: None,
        assignment,
        configs: Vec::new(),
    }
}

async fn create_topic(client: &Client, topic: NewTopic) {
    let results = client.create_topics(&[topic], false).await;
    results
        .expect("CreateTopics response")
        .remove(0)
        .expect("create topic");
}

/// Produces consecutive numbers round-robin across the partitions until `stop` is set, and returns
/// the count. Every record must be acknowledged.
async fn produce(client: Client, acknowledged: Acknowledged, stop: Arc<AtomicBool>) -> u64 {
    let config = ProducerConfig {
        linger: Duration::from_millis(1),
        ..ProducerConfig::default()
    };
    let producer = Producer::new(client, config).expect("create producer");
    let mut deliveries = tokio::task::JoinSet::new();
    let mut number = 0_u64;
    while !stop.load(Ordering::Relaxed) {
        let partition = (number % PARTITIONS as u64) as i32;
        let mut record = ProducerRecord::new(TOPIC, Bytes::from(number.to_string()));
        record.partition = Some(partition);
        let delivery = producer
            .send(record)
            .await
            .expect("producer accepts the record");
        let acknowledged = acknowledged.clone();
        deliveries.spawn(async move {
            let metadata = delivery
                .wait()
                .await
                .unwrap_or_else(|error| panic!("delivery of record {number} failed: {error}"));
            let mut acknowledged = acknowledged.lock();
            acknowledged.insert((metadata.partition.partition, metadata.offset), number);
        });
        number += 1;
        while let Some(done) = deliveries.try_join_next() {
            done.expect("record is delivered");
        }
        if number.is_multiple_of(10) {
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
    }
    producer.close().await;
    while let Some(done) = deliveries.join_next().await {
        done.expect("record is delivered");
    }
    number
}

/// Waits until every replica of every partition is in sync.
async fn wait_all_in_sync(client: &Client) {
    // The ISR may still list lost replicas for up to half a second.
    tokio::time::sleep(Duration::from_secs(2)).await;
    let deadline = Instant::now() + TIMEOUT;
    loop {
        let described = client.describe_topics(&[TOPIC.to_owned()], 100).await;
        let under_replicated = match described {
            Ok(topics) => {
                let partitions = topics.iter().flat_map(|topic| &topic.partitions);
                partitions
                    .filter(|partition| partition.in_sync.len() < BROKERS)
                    .count()
            }
            Err(_) => usize::MAX,
        };
        if under_replicated == 0 {
            return;
        }
        assert!(
            Instant::now() < deadline,
            "{under_replicated} partitions are not in sync"
        );
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

/// Consumes `count` records and returns their numbers by partition.
async fn read_all(client: &Client, count: u64) -> Vec<Vec<u64>> {
    let mut consumer = Consumer::new(client.clone(), ConsumerConfig::default());
    let from = (0..PARTITIONS).map(|at| (TopicPartition::new(TOPIC, at), StartPosition::Offset(0)));
    consumer.assign(from.collect::<Vec<_>>());
    let mut found = vec![Vec::new(); PARTITIONS as usize];
    let deadline = Instant::now() + TIMEOUT;
    while (found.iter().map(Vec::len).sum::<usize>() as u64) < count {
        assert!(
            Instant::now() < deadline,
            "timed out after {TIMEOUT:?} waiting for {count} records, found {:?}",
            found.iter().map(Vec::len).collect::<Vec<_>>()
        );
        for record in consumer
            .poll(Duration::from_millis(100))
            .await
            .unwrap_or_default()
        {
            let numbers: &mut Vec<u64> = &mut found[record.partition as usize];
            assert_eq!(record.offset, numbers.len() as i64, "offsets have no gaps");
            let value = record.value.expect("record has a value");
            let number = std::str::from_utf8(&value)
                .ok()
                .and_then(|text| text.parse().ok());
            numbers.push(number.expect("value is a number"));
        }
    }
    found
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn acknowledged_records_survive_broker_failures_exactly_once_and_in_order() {
    let seed = match std::env::var("MILLRACE_SEED") {
        Ok(seed) => seed.parse().expect("MILLRACE_SEED is a number"),
        Err(_) => rand::random(),
    };
    let rounds = match std::env::var("MILLRACE_TEST_FULL") {
        Ok(full) if full == "1" => ROUNDS_FULL,
        _ => ROUNDS,
    };
    println!("{rounds} rounds of seed {seed}");
    let mut random = StdRng::seed_from_u64(seed);
    let harness = Harness::new(false);
    let mut brokers = tokio::task::block_in_place(|| harness.start_all());
    let client = harness.client();
    let topic = NewTopic {
        name: TOPIC.to_owned(),
        partitions: Some(PARTITIONS),
        replication_factor: Some(BROKERS as i16),
        assignment: Vec::new(),
        configs: Vec::new(),
    };
    create_topic(&client, topic).await;

    let acknowledged = Acknowledged::default();
    let stop = Arc::new(AtomicBool::new(false));
    let producing = tokio::spawn(produce(client.clone(), acknowledged.clone(), stop.clone()));
    for round in 0..rounds {
        let victim = random.random_range(0..BROKERS);
        let wait_for_progress = async |phase: &str| {
            let before = acknowledged.lock().len();
            let deadline = Instant::now() + TIMEOUT;
            while acknowledged.lock().len() < before + 50 {
                assert!(
                    Instant::now() < deadline,
                    "round {round}: no progress {phase} broker {victim}"
                );
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
        };
        wait_for_progress("before stopping").await;
        let broker = brokers[victim].take().expect("the broker is running");
        // In the last round, the broker always loses its disk.
        let loses_disk = round + 1 == rounds || random.random_bool(0.2);
        if random.random_bool(0.3) {
            let status = tokio::task::block_in_place(|| broker.terminate());
            assert!(
                status.success(),
                "broker {victim} shuts down cleanly: {status}"
            );
        } else {
            drop(broker)
        }
        // Two of three brokers are enough to make progress.
        wait_for_progress("without").await;
        if loses_disk {
            harness.replace_disk(victim);
        }
        brokers[victim] = Some(tokio::task::block_in_place(|| harness.start(victim)));
        wait_for_progress("after restarting").await;
        if loses_disk {
            // Wait for the rebuild, because another failure now would leave only one complete
            // replica.
            wait_all_in_sync(&client).await;
        }
    }
    stop.store(true, Ordering::Relaxed);
    let sent = producing.await.expect("the producer finishes");
    let found = read_all(&client, sent).await;
    for (at, numbers) in found.iter().enumerate() {
        let expected: Vec<u64> = (0..sent)
            .filter(|number| number % PARTITIONS as u64 == at as u64)
            .collect();
        assert_eq!(
            *numbers, expected,
            "partition {at}: no records are lost, duplicated or reordered"
        );
    }
    for ((partition, offset), number) in acknowledged.lock().iter() {
        let actual = found[*partition as usize].get(*offset as usize);
        assert_eq!(
            actual,
            Some(number),
            "acknowledged at partition {partition}, offset {offset}"
        );
    }
    println!("{sent} records");
}

/// Reassigns every partition and waits for the reassignments to complete.
async fn reassign(client: &Client, replicas: [&[i32]; PARTITIONS as usize]) {
    let topic_partition = |index: usize| TopicPartition::new(TOPIC, index as i32);
    let targets: BTreeMap<_, _> = replicas
        .iter()
        .enumerate()
        .map(|(index, replicas)| (topic_partition(index), Some(replicas.to_vec())))
        .collect();
    let results = client
        .alter_reassignments(&targets, true)
        .await
        .expect("AlterPartitionReassignments response");
    for (partition, result) in results {
        result.unwrap_or_else(|error| panic!("{partition}: {error}"));
    }
    let deadline = Instant::now() + TIMEOUT;
    loop {
        let in_progress = client.list_reassignments().await;
        if in_progress.as_ref().is_ok_and(BTreeMap::is_empty) {
            break;
        }
        assert!(
            Instant::now() < deadline,
            "reassignments are still in progress: {in_progress:?}"
        );
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    let described = client
        .describe_topics(&[TOPIC.to_owned()], 100)
        .await
        .expect("describe topic");
    for (partition, expected) in described[0].partitions.iter().zip(replicas) {
        assert_eq!(partition.replicas, expected);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replicas_are_reassigned_while_producing() {
    let harness = Harness::new(false);
    let mut brokers = tokio::task::block_in_place(|| harness.start_all());
    let client = harness.client();
    create_topic(&client, new_topic(TOPIC, vec![vec![0], vec![1], vec![2]])).await;
    let acknowledged = Acknowledged::default();
    let stop = Arc::new(AtomicBool::new(false));
    let producing = tokio::spawn(produce(client.clone(), acknowledged.clone(), stop.clone()));
    reassign(&client, [&[1], &[2], &[0]]).await;
    reassign(&client, [&[1, 2, 0], &[0, 1, 2], &[2, 0, 1]]).await;
    wait_all_in_sync(&client).await;
    // Each partition now has three replicas, so it survives the loss of one broker.
    drop(brokers[1].take());
    tokio::time::sleep(Duration::from_millis(500)).await;
    stop.store(true, Ordering::Relaxed);
    let sent = producing.await.expect("the producer finishes");
    let found = read_all(&client, sent).await;
    for (at, numbers) in found.iter().enumerate() {
        let expected: Vec<u64> = (0..sent)
            .filter(|number| number % PARTITIONS as u64 == at as u64)
            .collect();
        assert_eq!(
            *numbers, expected,
            "partition {at}: no records are lost, duplicated or reordered"
        );
    }
    println!("{sent} records");
}

#[test]
fn brokers_with_different_cluster_ids_do_not_form_cluster() {
    let harness = Harness::new(true);
    let brokers: Vec<ServerProcess> = (0..BROKERS)
        .map(|n| ServerProcess::spawn(harness.dirs[n].path(), &harness.settings[n]))
        .collect();
    let deadline = Instant::now() + TIMEOUT;
    while !brokers.iter().all(|broker| {
        broker
            .log()
            .contains("cluster ID mismatch: the listening broker")
    }) {
        assert!(
            Instant::now() < deadline,
            "the cluster ID mismatch was not logged: {}",
            brokers[0].log()
        );
        std::thread::sleep(Duration::from_millis(20));
    }
    // Wait long enough that a broker could have wrongly bootstrapped on its own.
    std::thread::sleep(Duration::from_secs(2));
    for (n, broker) in brokers.iter().enumerate() {
        let log = broker.log();
        assert!(
            !log.contains("\"message\":\"serving\""),
            "broker {n} is serving: {log}"
        );
    }
}
