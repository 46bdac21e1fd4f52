//! Idempotent producers, and consumers that read every record as early as they can. An early read
//! finds a record that is served before it is committed, if that record is lost later.

use super::think;
use crate::clients::{RECOVERY_LIMIT, eventually};
use crate::cluster::rack_of;
use crate::plan::{COMPACTED_TOPIC, IDLE_TOPIC, TRANSACTIONS_TOPIC};
use crate::run::World;
use millrace_client::consumer::{Consumer, ConsumerConfig, Isolation, OffsetReset, StartPosition};
use millrace_client::producer::{Producer, ProducerConfig};
use millrace_client::{Error, TopicPartition};
use millrace_wire::Compression;
use rand::seq::IndexedRandom as _;
use std::time::Duration;
use tokio::task::{JoinSet, spawn_local};

const MAX_BURST_RECORDS: usize = 8;

/// The share of the compacted topic's records that delete their key.
const TOMBSTONE_RATE: f64 = 0.3;

pub async fn run(world: &'static World) {
    let mut partitions = world.plan.partitions();
    partitions.retain(|partition| ![IDLE_TOPIC, TRANSACTIONS_TOPIC].contains(&&*partition.topic));

    spawn_local(follow(
        world,
        partitions.clone(),
        Isolation::ReadUncommitted,
    ));
    tokio::join!(produce(world, &partitions), produce(world, &partitions));
}

/// Returns settings with which a delivery sometimes times out during a fault.
pub fn producer_config() -> ProducerConfig {
    let rng = &mut rand::rng();
    let codecs = [Compression::None, Compression::None, Compression::Lz4];
    ProducerConfig {
        compression: *codecs.choose(rng).expect("there are codecs"),
        linger: Duration::from_millis(rand::random_range(0..5)),
        ack_timeout: Duration::from_secs(3),
        max_block: Duration::from_secs(5),
        delivery_timeout: Duration::from_secs(if rand::random() { 5 } else { 30 }),
        ..ProducerConfig::default()
    }
}

async fn produce(world: &'static World, partitions: &[TopicPartition]) {
    let producer = Producer::new(world.new_client(), producer_config()).expect("valid settings");
    let writer = world.ledger().new_writer();
    let mut deliveries = JoinSet::new();

    while !world.writes_ended.is_cancelled() {
        let partition = partitions.choose(&mut rand::rng()).expect("partitions");
        for _ in 0..rand::random_range(1..=MAX_BURST_RECORDS) {
            let is_compacted = &*partition.topic == COMPACTED_TOPIC;
            let (id, record) = if is_compacted && rand::random_bool(TOMBSTONE_RATE) {
                world.ledger().new_tombstone(partition, writer)
            } else {
                world.ledger().new_record(partition, writer, None)
            };
            let Ok(delivery) = producer.send(record).await else {
                break;
            };
            deliveries.spawn_local(async move {
                if let Ok(stored) = delivery.wait().await {
                    world.ledger().acknowledge(id, stored.offset);
                }
            });
        }
        think(200).await;
    }
    deliveries.join_all().await;

    // Whatever the producer has been through, it must work again.
    for partition in partitions {
        let goal = format!("{partition} accepts an idempotent write");
        eventually(&goal, RECOVERY_LIMIT, async || {
            let (id, record) = world.ledger().new_record(partition, writer, None);
            let stored = producer.send(record).await?.wait().await?;
            world.ledger().acknowledge(id, stored.offset);
            Ok::<(), Error>(())
        })
        .await;
    }
}

/// Reads the partitions until the run ends, from their leaders or from the replicas in one rack.
pub async fn follow(world: &World, partitions: Vec<TopicPartition>, isolation: Isolation) {
    let broker = rand::random_range(world.plan.brokers());
    let config = ConsumerConfig {
        isolation,
        reset: OffsetReset::Earliest,
        rack: rand::random_bool(0.3).then(|| rack_of(broker)),
        fetch_max_wait: Duration::from_secs(2),
        ..ConsumerConfig::default()
    };

    let mut consumer = Consumer::new(world.new_client(), config);
    let starts = partitions
        .into_iter()
        .map(|partition| (partition, StartPosition::Earliest));
    consumer.assign(starts);
    loop {
        match consumer.poll(Duration::from_secs(5)).await {
            Ok(records) => {
                for record in records {
                    world.ledger().observe(&record, isolation);
                }
            }
            Err(Error::Records(reason)) => fail!("a consumer got invalid records: {reason}"),
            Err(_) => think(200).await,
        }
    }
}
