//! Bits flip in what a replica of a running cluster has sealed: it is given up, and the others fill a new one.

use crate::support::bits;
use crate::support::contents;
use crate::support::ports;

use bits::{find, flip_bit};
use bytes::Bytes;
use contents::contents;
use millrace_config::{BrokerConfig, Sources};
use millrace_replica::Handle;
use millrace_server::server::Server;
use millrace_client::address::Address;
use millrace_client::admin::NewTopic;
use millrace_client::producer::{Producer, ProducerConfig, ProducerRecord};
use millrace_client::{Client, ClientConfig};
use millrace_wire::meta_properties::{MetaProperties, draw_replica};
use millrace_wire::uuid;
use ports::free_port;
use std::time::{Duration, Instant};
use tempfile::TempDir;

const BROKERS: usize = 3;

/// Of so many bytes, and runs of less than that share files.
const RECORD_BYTES: usize = 1_000;
const PACKED_BELOW_BYTES: usize = 16 << 10;

/// What takes longer has failed.
const PATIENCE: Duration = Duration::from_secs(90);

struct Rig {
    dirs: Vec<TempDir>,
    configs: Vec<BrokerConfig>,
    servers: Vec<Option<Server>>,
    client: Client,
}

impl Rig {
    async fn start() -> Rig {
        let clients: Vec<u16> = (0..BROKERS).map(|_| free_port()).collect();
        let peers: Vec<u16> = (0..BROKERS).map(|_| free_port()).collect();
        let voters = peers.iter().enumerate();
        let voters = voters.map(|(n, port)| format!("{n}@127.0.0.1:{port}"));
        let voters = voters.collect::<Vec<_>>().join(",");
        let dirs: Vec<TempDir> = (0..BROKERS)
            .map(|_| tempfile::tempdir().expect("a folder"))
            .collect();
        let secret = dirs[0].path().join("peer.secret");
        std::fs::write(&secret, "no more than a test's secret").expect("written");
        let cluster_id = uuid::to_text(uuid::random());
        let configs = (0..BROKERS).map(|n| {
            let data = dirs[n].path().join("data");
            let meta = MetaProperties {
                cluster_id: cluster_id.clone(),
                node_id: n as i32,
                directory_id: uuid::to_text(uuid::random()),
                metadata_replica: Some(draw_replica()),
                initial_controllers: None,
            };
            meta.write(&data).expect("formatted");
            let (client, peer) = (clients[n], peers[n]);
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
                format!("millrace.packed.below.bytes={PACKED_BELOW_BYTES}"),
                format!("log.dirs={}", data.display()),
            ];
            let sources = Sources {
                overrides: overrides.to_vec(),
                ..Sources::default()
            };
            let loaded = BrokerConfig::load(&sources).expect("the settings are right");
            loaded.config
        });
        let configs: Vec<BrokerConfig> = configs.collect();
        let starting = configs.iter().cloned();
        let starting: Vec<_> = starting
            .map(|config| tokio::spawn(Server::start(config)))
            .collect();
        let mut servers = Vec::new();
        for one in starting {
            let started = one.await.expect("it does not panic");
            servers.push(Some(started.expect("the broker starts")));
        }
        let addresses = clients.iter();
        let addresses = addresses.map(|port| Address::new("127.0.0.1".to_owned(), *port));
        Rig {
            client: Client::new(ClientConfig::new(addresses.collect())),
            dirs,
            configs,
            servers,
        }
    }

    /// A partition on all brokers, led by the first, with so many records, all of which are sealed everywhere.
    async fn sealed(&self, topic: &str, records: usize) {
        let new = NewTopic {
            name: topic.to_owned(),
            partitions: None,
            replication_factor: None,
            assignment: vec![vec![0, 1, 2]],
            configs: Vec::new(),
        };
        let made = self.client.create_topics(&[new], false).await;
        made.expect("an answer").remove(0).expect("a topic");
        self.produce(topic, 0..records).await;
        for n in 0..BROKERS {
            let what = format!("{topic} to be on broker {n}");
            self.until(&what, || {
                let handle = self.replica(n, topic);
                handle.is_some_and(|one| one.positions().high_watermark.0 == records as i64)
            })
            .await;
            let engine = self.server(n).broker.replicas.engine().clone();
            let sealed = tokio::task::spawn_blocking(move || engine.seal_all());
            sealed.await.expect("it is sealed");
        }
    }

    async fn produce(&self, topic: &str, numbers: std::ops::Range<usize>) {
        let config = ProducerConfig::default();
        let producer = Producer::new(self.client.clone(), config).expect("a producer");
        for number in numbers {
            let record = ProducerRecord::new(topic, value(topic, number));
            let sent = producer.send(record).await.expect("it is taken");
            sent.wait().await.expect("it is acknowledged");
        }
        producer.close().await;
    }

    fn server(&self, n: usize) -> &Server {
        self.servers[n].as_ref().expect("it runs")
    }

    /// A bit flips while the broker is away: what it has read is in its memory.
    async fn damage(&mut self, n: usize, needle: &str) {
        let server = self.servers[n].take().expect("it runs");
        server.stop().await;
        let families = self.dirs[n].path().join("data").join("families");
        let (file, at) = find(&families, needle);
        flip_bit(&file, at);
        let started = Server::start(self.configs[n].clone()).await;
        self.servers[n] = Some(started.expect("the broker starts"));
    }

    /// Its replica leads from now on.
    async fn lead(&self, n: usize, topic: &str) {
        let deadline = Instant::now() + PATIENCE;
        loop {
            let handle = self.replica(n, topic).expect("it is there");
            if handle.positions().leads() {
                return;
            }
            for server in self.servers.iter().flatten() {
                let engine = server.broker.replicas.engine();
                engine.transfer(handle.group(), handle.peer());
            }
            assert!(Instant::now() < deadline, "it does not lead");
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
    }

    fn replica(&self, n: usize, topic: &str) -> Option<Handle> {
        let hosting = self.server(n).broker.replicas.hosting();
        hosting.topic(topic)?.partition(0).cloned()
    }

    async fn until(&self, what: &str, mut is_so: impl FnMut() -> bool) {
        let deadline = Instant::now() + PATIENCE;
        while !is_so() {
            assert!(Instant::now() < deadline, "waited {PATIENCE:?} for {what}");
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }

    async fn all_in_sync(&self, topic: &str) {
        let deadline = Instant::now() + PATIENCE;
        loop {
            let described = self.client.describe_topics(&[topic.to_owned()], 100).await;
            let found = described.ok().and_then(|mut topics| topics.pop());
            let found = found.and_then(|mut topic| topic.partitions.pop());
            if found
                .as_ref()
                .is_some_and(|one| one.in_sync.len() == BROKERS)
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

/// Whether a replica has all of these records, and nothing else.
fn is_whole(handle: &Handle, topic: &str, records: usize) -> bool {
    let Ok(found) = contents(handle) else {
        return false;
    };
    let is_it = |(n, record): (usize, &contents::Found)| {
        record.offset == n as i64 && record.key.is_none() && record.value == value(topic, n)
    };
    found.len() == records && found.iter().enumerate().all(is_it)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_damaged_replica_is_given_up_and_filled_by_the_others() {
    let mut rig = Rig::start().await;
    // Runs of many records have files of their own, small ones share them.
    for (topic, records) in [("large", 100), ("small", 10), ("beside", 10)] {
        rig.sealed(topic, records).await;
    }
    for (topic, mut records, victim) in [("large", 100, 1), ("small", 10, 0)] {
        rig.damage(victim, &format!("{topic}:4:")).await;
        rig.all_in_sync(topic).await;
        // The one is damaged while it follows, the other while it leads.
        let leader = if victim == 0 { 0 } else { 2 };
        rig.lead(leader, topic).await;
        let old = rig.replica(victim, topic).expect("it is there");
        rig.until("all to be known", || {
            old.positions().high_watermark.0 == records as i64
        })
        .await;
        let read = contents(&old).map(|found| found.len());
        read.expect_err("it is damaged");
        rig.until("a new replica that has all", || {
            let new = rig.replica(victim, topic);
            new.is_some_and(|new| new.peer() != old.peer() && is_whole(&new, topic, records))
        })
        .await;
        rig.produce(topic, records..records + 5).await;
        records += 5;
        rig.all_in_sync(topic).await;
        for n in 0..BROKERS {
            rig.until("all to be everywhere", || {
                let handle = rig.replica(n, topic);
                handle.is_some_and(|one| is_whole(&one, topic, records))
            })
            .await;
        }
        assert!(rig.server(victim).broker.replicas.cluster().reseeded() >= 1);
    }
    // Its records may have shared the damaged block: then it went the same way.
    rig.until("its neighbour to be whole", || {
        let handle = rig.replica(0, "beside");
        handle.is_some_and(|one| is_whole(&one, "beside", 10))
    })
    .await;
    for server in rig.servers.into_iter().flatten() {
        server.stop().await;
    }
}
