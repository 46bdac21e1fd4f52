//! Tests the space reserve: a disk without a single free byte is recovered by deleting data.

use crate::full_disk::{
    DISK_BYTES, append, check_contents, config, options, runtime, wait_until_appends_succeed,
    wait_until_ready,
};
use crate::support::server::ServerProcess;
use crate::support::small_disk::{self, fill_with_a_file};
use crate::support::wait::wait_until;
use millrace_client::address::Address;
use millrace_client::admin::TopicRef;
use millrace_client::consumer::{Consumer, ConsumerConfig, StartPosition};
use millrace_client::producer::{Producer, ProducerConfig, ProducerRecord};
use millrace_client::{Client, ClientConfig, TopicPartition};
use millrace_common::ids::Offset;
use millrace_common::ports::{PeerId, RaftGroupId, Transport};
use millrace_metadata::BrokerId;
use millrace_replica::{
    AppendError, Engine, EngineOptions, Network, RaftTransport, ReplicaSpec, SharedNetwork,
};
use millrace_storage::disk::{Disk as _, FakeDisk};
use millrace_storage::reserve::{ReserveUse, SpaceReserve};
use raft::eraftpb::Message;
use std::assert_matches;
use std::path::Path;
use std::sync::Arc;
use std::sync::mpsc::{Sender, channel};
use std::time::Duration;

const MIB: u64 = 1 << 20;

/// With this budget, records stay in the shared log until the disk is full.
fn without_sealing(dir: &Path) -> EngineOptions {
    let mut options = options(dir);
    options.log_dir.log_budget_bytes = 1 << 30;
    options.log_dir.log_limit_bytes = 1 << 30;
    options
}

#[test]
fn reserve_releases_only_what_is_missing() {
    check_reserve_on_a_fake_disk();
}

fn check_reserve_on_a_fake_disk() {
    let disk = FakeDisk::new();
    disk.set_capacity(Some(16 * MIB));
    let open = || SpaceReserve::open(Arc::new(disk.clone()), 8 * MIB).expect("open");
    open().restore().expect("restore");
    disk.create("filler", 8 * MIB).expect("fill the disk");
    let reserve = open();
    assert!(reserve.is_intact());
    reserve.ensure_free(9 * MIB, ReserveUse::LastResort);
    assert!(reserve.is_intact(), "a release that cannot help is skipped");
    reserve.ensure_free(8 * MIB, ReserveUse::Reclaiming);
    reserve.ensure_free(6 * MIB, ReserveUse::Ordinary);
    assert!(
        reserve.is_intact(),
        "sealing must leave space for deletions"
    );
    reserve.ensure_free(3 * MIB, ReserveUse::Ordinary);
    reserve.restore().expect("restore");
    assert_eq!(disk.free_bytes().expect("free space"), 3 * MIB);
    disk.remove("filler").expect("remove");
    reserve.restore().expect("restore");
    assert!(reserve.is_intact());
}

#[test]
fn deleting_unsealed_records_frees_a_full_disk() {
    let test = "full_disk_recovery::deleting_unsealed_records_frees_a_full_disk";
    let on_disk = |mounted: &Path| {
        let mut options = without_sealing(&mounted.join("data"));
        options.log_dir.min_free_bytes = 34 * MIB;
        let open = || Engine::open(&options, &|_| config()).expect("the engine opens");
        let engine = open();
        let handles = engine
            .create(&[1, 2].map(|id| (RaftGroupId(id), config())))
            .expect("partitions are created");
        handles
            .iter()
            .for_each(|handle| wait_until_ready(handle, 0));
        // Every segment holds records of both partitions.
        for n in 0..80 {
            append(&handles[0], n).expect("the disk has free space");
            for _ in 0..9 {
                append(&handles[1], n).expect("the disk has free space");
            }
        }
        drop((handles, engine));
        fill_with_a_file(&mounted.join("filler"));
        let engine = open();
        let handles = [1, 2].map(|id| engine.partition(RaftGroupId(id)).expect("it exists"));
        wait_until_ready(&handles[0], 80);
        wait_until_ready(&handles[1], 720);
        let rejected = append(&handles[0], 0);
        assert_matches!(rejected, Err(AppendError::DiskFull { .. }));
        let deleted = runtime().block_on(handles[1].delete_records(None));
        assert_eq!(deleted.expect("records can be deleted"), Offset(720));
        wait_until_appends_succeed(&handles[1]);
        check_contents(&handles[0], 80);
        assert_eq!(engine.directories()[0].reserve_bytes, 34 * MIB);
    };
    small_disk::run(test, 160 * MIB, on_disk, check_reserve_on_a_fake_disk);
}

/// Sends all raft messages to one channel.
#[derive(Clone)]
struct ChannelNetwork(Sender<(RaftGroupId, Message)>);

impl Transport for ChannelNetwork {
    fn send(&mut self, group: RaftGroupId, messages: Vec<Message>) {
        for message in messages {
            let _ = self.0.send((group, message));
        }
    }
}

impl RaftTransport for ChannelNetwork {
    fn set_route(&mut self, _: RaftGroupId, _: &[(PeerId, BrokerId)]) {}
    fn remove_route(&mut self, _: RaftGroupId) {}
}

impl Network for ChannelNetwork {
    fn for_partitions(&self) -> Box<dyn RaftTransport> {
        Box::new(self.clone())
    }

    fn for_metadata(&self) -> Box<dyn RaftTransport> {
        Box::new(self.clone())
    }
}

#[test]
fn replication_does_not_use_up_the_reserve_of_a_follower() {
    let test = "full_disk_recovery::replication_does_not_use_up_the_reserve_of_a_follower";
    let on_disk = |mounted: &Path| {
        let group = RaftGroupId(1);
        let other = tempfile::tempdir().expect("a directory");
        let (sender, messages) = channel();
        let dirs = [
            other.path().join("1"),
            other.path().join("2"),
            mounted.join("3"),
        ];
        let engines = Arc::new(dirs.map(|dir| {
            let mut options = without_sealing(&dir);
            options.network = SharedNetwork(Arc::new(ChannelNetwork(sender.clone())));
            Engine::open_dormant(&options).expect("the engine opens")
        }));
        let weak = Arc::downgrade(&engines);
        let delivery = std::thread::spawn(move || {
            while let (Ok((group, message)), Some(engines)) = (messages.recv(), weak.upgrade()) {
                engines[message.to as usize - 1].deliver(group, message);
            }
        });
        let start = |peer: PeerId| {
            let engine = &engines[peer.0 as usize - 1];
            let created = engine.create_replicas(&[(group, vec![PeerId(1), PeerId(2), PeerId(3)])]);
            created.expect("the replica is created");
            let spec = ReplicaSpec {
                won_election: None,
                peer,
                members: vec![(PeerId(1), 1), (PeerId(2), 2), (PeerId(3), 3)],
                config: config(),
            };
            let (_, started) = engine.start(vec![(group, spec)]).remove(0);
            started.expect("the replica starts")
        };
        let candidates = [start(PeerId(1)), start(PeerId(2))];
        let leader = || {
            candidates
                .iter()
                .find(|one| one.positions().is_serving_leader())
        };
        wait_until("a leader", || leader().is_some());
        let follower = start(PeerId(3));
        let local = engines[2]
            .create(&[(RaftGroupId(2), config())])
            .expect("the partition is created")
            .remove(0);
        wait_until_ready(&local, 0);
        append(&local, 0).expect("the disk has free space");

        let filler = mounted.join("filler");
        fill_with_a_file(&filler);
        wait_until("the full disk to be noticed", || !follower.has_free_space());
        for n in 0..250 {
            wait_until("an append", || {
                leader().is_some_and(|one| append(one, n).is_ok())
            });
        }
        let reserve_bytes = engines[2].directories()[0].reserve_bytes;
        assert!(
            follower.positions().log_end < Offset(100),
            "{reserve_bytes} bytes are left"
        );
        let deleted = runtime().block_on(local.delete_records(None));
        assert_eq!(deleted.expect("records can be deleted"), Offset(1));
        std::fs::remove_file(filler).expect("remove the filler file");
        wait_until("the follower to catch up", || {
            follower.positions().high_watermark >= Offset(250)
        });
        drop((candidates, follower, local, engines, sender));
        delivery.join().expect("delivery ends");
    };
    small_disk::run(test, 2 * DISK_BYTES, on_disk, check_reserve_on_a_fake_disk);
}

fn connect(server: &ServerProcess) -> Client {
    let address = Address::new(server.address.ip().to_string(), server.address.port());
    Client::new(ClientConfig::new(vec![address]))
}

/// Produces records of 500 kB. The producer retries while the disk is full.
async fn produce(client: &Client, topic: &str, count: usize) {
    let producer = Producer::new(client.clone(), ProducerConfig::default()).expect("a producer");
    for _ in 0..count {
        let sent = producer.send(ProducerRecord::new(topic, vec![b'v'; 500_000]));
        let sent = sent.await.expect("the producer accepts the record");
        sent.wait().await.expect("the record is acknowledged");
    }
}

async fn restart_and_delete(mounted: &Path) {
    let dir = tempfile::tempdir().expect("a directory");
    let settings = format!(
        "node.id=1\nlisteners=PLAINTEXT://127.0.0.1:0\nmillrace.min.free.bytes={}\nlog.dirs={}\n",
        128 * MIB,
        mounted.join("data").display()
    );
    let mut server = ServerProcess::start(dir.path(), &settings);
    let client = connect(&server);
    produce(&client, "kept", 1).await;
    produce(&client, "large", 700).await;
    // The second restart finds neither a spare segment nor the space that the first one released.
    for _ in 0..2 {
        drop(server);
        fill_with_a_file(&mounted.join("filler"));
        server = ServerProcess::start(dir.path(), &settings);
        let mut consumer = Consumer::new(connect(&server), ConsumerConfig::default());
        consumer.assign([(TopicPartition::new("kept", 0), StartPosition::Offset(0))]);
        let poll = Duration::from_millis(100);
        while consumer.poll(poll).await.expect("poll").is_empty() {}
    }
    let client = connect(&server);
    let deleted = client
        .delete_topics(&[TopicRef::Name("large".to_owned())])
        .await;
    deleted
        .expect("a response")
        .remove(0)
        .expect("the topic is deleted");
    produce(&client, "kept", 1).await;
    assert!(server.log().contains("disk is full, using reserved space"));
    assert!(server.terminate().success());
}

#[test]
fn broker_starts_reads_and_deletes_on_a_full_disk() {
    let test = "full_disk_recovery::broker_starts_reads_and_deletes_on_a_full_disk";
    let on_disk = |mounted: &Path| {
        let runtime = tokio::runtime::Runtime::new().expect("a runtime");
        let timeout = Duration::from_secs(90);
        let run = async { tokio::time::timeout(timeout, restart_and_delete(mounted)).await };
        let finished = runtime.block_on(run);
        finished.expect("the broker serves reads, and writes after the deletion");
    };
    small_disk::run(test, 800 * MIB, on_disk, check_reserve_on_a_fake_disk);
}
