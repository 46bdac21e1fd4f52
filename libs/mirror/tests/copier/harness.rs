//! Two single-broker clusters, and shorthands for their topic `orders`.

use millrace_client::address::Address;
use millrace_client::admin::{CommittedOffset, NewTopic};
use millrace_client::batches::{FetchLimits, FetchPosition};
use millrace_client::producer::{Producer, ProducerConfig, ProducerRecord, TransactionalProducer};
use millrace_client::{Client, ClientConfig, Error, TopicPartition, TopicSelection};
use millrace_mirror::{Copier, CopierConfig, Monitor, Selection, TopicStatus, status};
use millrace_server::test_util::BackgroundBroker;
use millrace_wire::{BatchHeader, batch};
use std::collections::BTreeMap;
use std::time::{Duration, Instant};
use tokio::runtime::Builder;
use tokio_util::task::AbortOnDropHandle;

pub const TOPIC: &str = "orders";

/// Runs `test` with clients of a source and a target. The source keeps records forever by default.
pub fn with_clusters(test: impl AsyncFnOnce(&Client, &Client)) {
    let brokers = ["log.retention.ms=-1", "log.retention.ms=3600000"].map(|retention| {
        let settings = [
            retention,
            "offsets.topic.num.partitions=1",
            "offsets.topic.replication.factor=1",
            "transaction.state.log.num.partitions=1",
            "transaction.state.log.replication.factor=1",
            "transaction.state.log.min.isr=1",
        ];
        BackgroundBroker::start_with(&settings.map(str::to_owned))
    });
    let [source, target] = brokers.each_ref().map(client_of);

    // With one thread, a copier sends nothing after it is dropped.
    let runtime = Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(Box::pin(test(&source, &target)));
}

pub fn client_of(broker: &BackgroundBroker) -> Client {
    let addresses = Address::parse_list(&broker.bootstrap).unwrap();
    Client::new(ClientConfig::new(addresses))
}

/// A copier that stops when it is dropped.
pub struct RunningCopier {
    pub monitor: Monitor,
    _task: AbortOnDropHandle<()>,
}

pub fn start_copier(source: &Client, target: &Client) -> RunningCopier {
    start_shard(source, target, "0/1")
}

pub fn start_shard(source: &Client, target: &Client, shard: &str) -> RunningCopier {
    let mut config = CopierConfig::new(Selection::all());
    config.sync_interval = Duration::from_millis(50);
    config.shard = shard.parse().unwrap();
    let copier = Copier::new(source.config().clone(), target.config().clone(), config);
    let monitor = copier.monitor();
    let task = tokio::spawn(async move {
        let Err(error) = copier.run().await;
        panic!("the copier failed: {error}");
    });
    RunningCopier {
        monitor,
        _task: AbortOnDropHandle::new(task),
    }
}

pub async fn wait_until(description: &str, condition: impl AsyncFn() -> bool) {
    let deadline = Instant::now() + Duration::from_secs(30);
    while !condition().await {
        assert!(Instant::now() < deadline, "timed out before {description}");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

pub async fn mirror(target: &Client) -> Option<TopicStatus> {
    status(target, &Selection::all()).await.unwrap().pop()
}

pub async fn wait_for_ends(target: &Client, ends: &[i64]) {
    wait_until(&format!("the mirror ends at {ends:?}"), async || {
        mirror(target).await.is_some_and(|topic| {
            let found = topic
                .partitions
                .iter()
                .flat_map(|partition| &partition.end_offset);
            topic.lag() == Some(0) && found.eq(ends)
        })
    })
    .await;
}

pub fn first_partition() -> TopicPartition {
    TopicPartition::new(TOPIC, 0)
}

pub async fn create_topic(client: &Client, partitions: i32) {
    let topic = NewTopic {
        name: TOPIC.to_owned(),
        partitions: Some(partitions),
        ..NewTopic::default()
    };
    client
        .create_topics(&[topic], false)
        .await
        .unwrap()
        .remove(0)
        .unwrap();
}

/// Writes `count` records in one batch with a new idempotent producer. Returns the first offset.
pub async fn produce(client: &Client, partition: i32, count: usize) -> Result<i64, Error> {
    let config = ProducerConfig {
        linger: Duration::from_secs(1),
        ..ProducerConfig::default()
    };
    let producer = Producer::new(Client::new(client.config().clone()), config)?;
    let mut deliveries = Vec::new();
    for index in 0..count {
        let mut record = ProducerRecord::new(TOPIC, index.to_string());
        record.partition = Some(partition);
        deliveries.push(producer.send(record).await?);
    }
    producer.close().await;
    Ok(deliveries[0].wait().await?.offset)
}

/// Writes one record in a transaction that stays open.
pub async fn open_transaction(client: &Client) -> TransactionalProducer {
    let config = ProducerConfig {
        transactional_id: Some("checkout".to_owned()),
        ..ProducerConfig::default()
    };
    let mut producer = TransactionalProducer::init(client.clone(), config)
        .await
        .unwrap();
    producer.begin().unwrap();
    let delivery = producer
        .send(ProducerRecord::new(TOPIC, "order"))
        .await
        .unwrap();
    delivery.wait().await.unwrap();
    producer
}

pub async fn delete_records(client: &Client, offset: i64) {
    let results = client
        .delete_records(&[(first_partition(), offset)])
        .await
        .unwrap();
    assert!(results.values().all(Result::is_ok), "{results:?}");
}

/// Returns the headers from `offset` on, without their epochs. Their CRCs cover the records.
pub async fn headers(client: &Client, offset: i64) -> Result<Vec<BatchHeader>, Error> {
    client.refresh(TopicSelection::All, false).await?;
    let position = FetchPosition {
        partition: first_partition(),
        offset,
        last_epoch: None,
    };
    let limits = FetchLimits {
        max_wait: Duration::ZERO,
        max_bytes: 1 << 20,
        partition_max_bytes: 1 << 20,
    };
    let mut results = client.fetch_batches(1, &[position], limits).await?;

    let fetched = results.remove(&first_partition()).unwrap()?;
    let headers = batch::headers(&fetched.bytes).map(|header| BatchHeader {
        leader_epoch: 0,
        ..header
    });
    Ok(headers.collect())
}

/// Commits an offset with a leader epoch, as a consumer does.
pub async fn commit(client: &Client, group: &str, offset: i64) {
    let committed = CommittedOffset {
        offset,
        leader_epoch: Some(0),
        metadata: "note".to_owned(),
    };
    let offsets = BTreeMap::from([(first_partition(), committed)]);
    let results = client.alter_group_offsets(group, &offsets).await.unwrap();
    assert!(results.values().all(Result::is_ok), "{results:?}");
}

pub async fn committed(client: &Client, group: &str) -> Option<CommittedOffset> {
    let mut offsets = client.list_group_offsets(group, None).await.unwrap();
    offsets.remove(&first_partition())
}
