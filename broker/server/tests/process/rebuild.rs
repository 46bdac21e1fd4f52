//! Corrupts a replica's unsealed records in a running cluster. The replica must be abandoned and
//! rebuilt from the other replicas, unlike a replica that has violated an invariant.

use crate::support::contents;
use crate::support::corruption;
use crate::support::ports;

use bytes::Bytes;
use contents::contents;
use corruption::{find, flip_bit};
use millrace_client::address::Address;
use millrace_client::admin::NewTopic;
use millrace_client::producer::{Producer, ProducerConfig, ProducerRecord};
use millrace_client::{Client, ClientConfig};
use millrace_config::{BrokerConfig, ConfigSources};
use millrace_replica::PartitionHandle;
use millrace_server::server::Server;
use millrace_wire::meta_properties::{MetaProperties, random_replica_id};
use millrace_wire::uuid;
use ports::free_port;
use raft::eraftpb::{Message, MessageType};
use std::time::{Duration, Instant};
use tempfile::TempDir;

const BROKERS: usize = 3;

const RECORD_BYTES: usize = 1_000;

/// Maximum time to wait for a condition before the test fails.
const TIMEOUT: Duration = Duration::from_secs(90);

struct Harness {
    dirs: Vec<TempDir>,
    configs: Vec<BrokerConfig>,
    servers: Vec<Option<Server>>,
    client: Client,
}

impl Harness {
    async fn start() -> Harness {
        let client_ports: Vec<u16> = (0..BROKERS).map(|_| free_port()).collect();
        let peer_ports: Vec<u16> = (0..BROKERS).map(|_| free_port()).collect();
        let voters = peer_ports
            .iter()
            .enumerate()
            .map(|(n, port)| format!("{n}@127.0.0.1:{port}"))
            .collect::<Vec<_>>()
            .join(",");
        let dirs: Vec<TempDir> = (0..BROKERS)
            .map(|_| tempfile::tempdir().expect("create temporary directory"))
            .collect();
        let secret = dirs[0].path().join("peer.secret");
        std::fs::write(&secret, "no more than a test's secret").expect("write peer secret");
        let cluster_id = uuid::to_text(uuid::random());
        let configs = (0..BROKERS).map(|n| {
            let data = dirs[n].path().join("data");
            let meta = MetaProperties {
                cluster_id: cluster_id.clone(),
                node_id: n as i32,
                directory_id: uuid::to_text(uuid::random()),
                metadata_replica: random_replica_id(),
                initial_features: Default::default(),
                initial_controllers: None,
            };
            meta.write(&data).expect("format directory");
            let client = client_ports[n];
            let peer = peer_ports[n];
            let overrides = [
                format!("node.id={n}"),
                "process.roles=broker,controller".to_owned(),
                "controller.listener.names=CONTROLLER".to_owned(),
                format!("listeners=PLAINTEXT://127.0.0.1:{client},CONTROLLER://127.0.0.1:{peer}"),
                format!("controller.quorum.voters={voters}"),
                format!("millrace.peer.secret.files={}", secret.display()),
                "millrace.metrics.listener=".to_owned(),
                "millrace.control.listener=".to_owned(),
                "millrace.min.free.bytes=0".to_owned(),
                format!("log.dirs={}", data.display()),
            ];
            let sources = ConfigSources {
                overrides: overrides.to_vec(),
                ..ConfigSources::default()
            };
            let loaded = BrokerConfig::load(&sources).expect("valid settings");
            loaded.config
        });
        let configs: Vec<BrokerConfig> = configs.collect();
        let starting: Vec<_> = configs
            .iter()
            .cloned()
            .map(|config| tokio::spawn(Server::start(config)))
            .collect();
        let mut servers = Vec::new();
        for task in starting {
            let started = task.await.expect("startup does not panic");
            servers.push(Some(started.expect("the broker starts")));
        }
        let addresses = client_ports
            .iter()
            .map(|port| Address::new("127.0.0.1".to_owned(), *port));
        Harness {
            client: Client::new(ClientConfig::new(addresses.collect())),
            dirs,
            configs,
            servers,
        }
    }

    /// Creates a single-partition topic on all brokers, with broker 0 as preferred leader. Produces
    /// `records` records, and waits until every replica has them.
    async fn create_topic(&self, topic: &str, records: usize) {
        let new = NewTopic {
            name: topic.to_owned(),
            partitions: None,
            replication_factor: None,
            assignment: vec![vec![0, 1, 2]],
            configs: Vec::new(),
        };
        let results = self.client.create_topics(&[new], false).await;
        results
            .expect("CreateTopics response")
            .remove(0)
            .expect("create topic");
        self.produce(topic, 0..records).await;
        for n in 0..BROKERS {
            let description = format!("{topic} to be replicated to broker {n}");
            self.wait_until(&description, || {
                let handle = self.replica(n, topic);
                handle.is_some_and(|handle| handle.positions().high_watermark.0 == records as i64)
            })
            .await;
        }
    }

    async fn produce(&self, topic: &str, numbers: std::ops::Range<usize>) {
        let config = ProducerConfig::default();
        let producer = Producer::new(self.client.clone(), config).expect("create producer");
        for number in numbers {
            let record = ProducerRecord::new(topic, value(topic, number));
            let sent = producer
                .send(record)
                .await
                .expect("producer accepts the record");
            sent.wait().await.expect("record is acknowledged");
        }
        producer.close().await;
    }

    fn server(&self, n: usize) -> &Server {
        self.servers[n].as_ref().expect("the broker is running")
    }

    /// Flips a bit in the broker's shared log. The broker is restarted first, because it would
    /// otherwise serve the record from its cache.
    async fn corrupt(&mut self, n: usize, needle: &str) {
        self.restart(n).await;
        let (file, at) = find(&self.dirs[n].path().join("data/log"), needle);
        flip_bit(&file, at);
    }

    async fn restart(&mut self, n: usize) {
        let server = self.servers[n].take().expect("the broker is running");
        server.stop().await;
        let started = Server::start(self.configs[n].clone()).await;
        self.servers[n] = Some(started.expect("the broker starts"));
    }

    /// Transfers leadership to broker `n` and waits until it is the leader.
    async fn make_leader(&self, n: usize, topic: &str) {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            let handle = self.replica(n, topic).expect("the replica exists");
            if handle.positions().is_serving_leader() {
                return;
            }
            for server in self.servers.iter().flatten() {
                let engine = server.broker.replicas.engine();
                engine.transfer_leadership(handle.group(), handle.peer());
            }
            assert!(
                Instant::now() < deadline,
                "timed out waiting for the leadership transfer"
            );
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
    }

    fn replica(&self, n: usize, topic: &str) -> Option<PartitionHandle> {
        let hosting = self.server(n).broker.replicas.hosted();
        hosting.topic(topic)?.partition(0).cloned()
    }

    async fn wait_until(&self, description: &str, mut condition: impl FnMut() -> bool) {
        let deadline = Instant::now() + TIMEOUT;
        while !condition() {
            assert!(
                Instant::now() < deadline,
                "timed out after {TIMEOUT:?} waiting for {description}"
            );
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }

    async fn wait_all_in_sync(&self, topic: &str) {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            let described = self.client.describe_topics(&[topic.to_owned()], 100).await;
            let found = described
                .ok()
                .and_then(|mut topics| topics.pop())
                .and_then(|mut topic| topic.partitions.pop());
            if found
                .as_ref()
                .is_some_and(|partition| partition.in_sync.len() == BROKERS)
            {
                return;
            }
            assert!(Instant::now() < deadline, "not in sync: {found:?}");
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }
}

fn value(topic: &str, number: usize) -> Bytes {
    let mut value = format!("{topic}:{number}:").into_bytes();
    value.resize(RECORD_BYTES, b'.');
    value.into()
}

/// Returns whether a replica contains exactly the expected records.
fn has_exactly(handle: &PartitionHandle, topic: &str, records: usize) -> bool {
    let Ok(found) = contents(handle) else {
        return false;
    };
    let matches_expected = |(n, record): (usize, &contents::ConsumedRecord)| {
        record.offset == n as i64 && record.key.is_none() && record.value == value(topic, n)
    };
    found.len() == records && found.iter().enumerate().all(matches_expected)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn corrupt_replica_is_abandoned_and_rebuilt() {
    let mut harness = Harness::start().await;
    for (topic, records) in [("large", 100), ("small", 10), ("beside", 10)] {
        harness.create_topic(topic, records).await;
    }
    for (topic, mut records, victim) in [("large", 100, 1), ("small", 10, 0)] {
        harness.corrupt(victim, &format!("{topic}:4:")).await;
        harness.wait_all_in_sync(topic).await;
        // The first victim is a follower, and the second is the leader.
        let leader = if victim == 0 { 0 } else { 2 };
        harness.make_leader(leader, topic).await;
        let old = harness.replica(victim, topic).expect("the replica exists");
        harness
            .wait_until("the high watermark to catch up", || {
                old.positions().high_watermark.0 == records as i64
            })
            .await;
        let read = contents(&old).map(|found| found.len());
        read.expect_err("reading corrupt data fails");
        harness
            .wait_until("a rebuilt replica with all records", || {
                let new = harness.replica(victim, topic);
                new.is_some_and(|new| new.peer() != old.peer() && has_exactly(&new, topic, records))
            })
            .await;
        harness.produce(topic, records..records + 5).await;
        records += 5;
        harness.wait_all_in_sync(topic).await;
        for n in 0..BROKERS {
            harness
                .wait_until("every replica to have all records", || {
                    let handle = harness.replica(n, topic);
                    handle.is_some_and(|handle| has_exactly(&handle, topic, records))
                })
                .await;
        }
        assert!(
            harness
                .server(victim)
                .broker
                .replicas
                .cluster()
                .isr()
                .rebuilt_replicas()
                >= 1
        );
    }
    // This topic may have shared the corrupt block, in which case its replica was rebuilt too.
    harness
        .wait_until("the neighboring topic to be intact", || {
            let handle = harness.replica(0, "beside");
            handle.is_some_and(|handle| has_exactly(&handle, "beside", 10))
        })
        .await;
    for server in harness.servers.into_iter().flatten() {
        server.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replica_that_violates_an_invariant_keeps_its_data_until_a_restart() {
    let mut harness = Harness::start().await;
    harness.create_topic("buggy", 3).await;
    harness.create_topic("corrupt", 3).await;
    harness.corrupt(0, "corrupt:1:").await;
    for topic in ["buggy", "corrupt"] {
        harness.wait_all_in_sync(topic).await;
        harness.make_leader(0, topic).await;
    }

    // Another member claims to lead the same term.
    let replica = |n, topic| harness.replica(n, topic).expect("the replica exists");
    let buggy = replica(0, "buggy");
    let rival_append = Message {
        msg_type: MessageType::MsgAppend,
        from: replica(1, "buggy").peer().0,
        to: buggy.peer().0,
        term: buggy.positions().term.0,
        ..Message::default()
    };
    let replicas = &harness.server(0).broker.replicas;
    replicas.engine().deliver(buggy.group(), rival_append);
    harness.wait_until("the fault", || buggy.is_offline()).await;
    harness.produce("buggy", 3..4).await;

    // The rebuild of a later corruption shows that the broker has looked at both faults.
    let corrupt = replica(0, "corrupt");
    contents(&corrupt).expect_err("reading corrupt data fails");
    let isr = replicas.cluster().isr();
    harness
        .wait_until("the rebuild", || isr.rebuilt_replicas() > 0)
        .await;
    assert_eq!(isr.rebuilt_replicas(), 1);
    assert_eq!(replicas.engine().invariant_violations(), 1);
    assert!(replicas.engine().has_violated_invariant(buggy.group()));

    let old_peer = buggy.peer();
    drop((buggy, corrupt));
    harness.restart(0).await;
    harness
        .wait_until("the same replica to catch up", || {
            let handle = harness.replica(0, "buggy");
            handle
                .is_some_and(|handle| handle.peer() == old_peer && has_exactly(&handle, "buggy", 4))
        })
        .await;
    for server in harness.servers.into_iter().flatten() {
        server.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn quiesced_partition_fails_over_when_the_worker_of_its_leader_hangs() {
    let harness = Harness::start().await;
    harness.create_topic("idle", 1).await;
    harness.make_leader(0, "idle").await;
    let is_quiesced = |n: usize| {
        let directories = harness.server(n).broker.replicas.engine().directories();
        directories[0].raft.awake_groups == 0
    };
    let all_quiesced = || (0..BROKERS).all(is_quiesced);
    harness.wait_until("quiescence", all_quiesced).await;

    let replica = |n| harness.replica(n, "idle").expect("the replica exists");
    let pause = millrace_replica::test_util::pause_worker(&replica(0));
    let has_new_leader = || (1..BROKERS).any(|n| replica(n).positions().is_serving_leader());
    harness.wait_until("a new leader", has_new_leader).await;

    drop(pause);
    harness.produce("idle", 1..2).await;
    harness.wait_all_in_sync("idle").await;
    for server in harness.servers.into_iter().flatten() {
        server.stop().await;
    }
}
