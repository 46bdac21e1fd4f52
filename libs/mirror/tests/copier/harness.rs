//! Two single-broker clusters, and shorthands for their topic `orders`.

use millrace_client::address::Address;
use millrace_client::admin::{AlterConfig, CommittedOffset, ConfigResource, NewTopic, TopicRef};
use millrace_client::batches::{FetchLimits, FetchPosition};
use millrace_client::producer::{Producer, ProducerConfig, ProducerRecord, TransactionalProducer};
use millrace_client::{Client, ClientConfig, Error, TopicPartition, TopicSelection};
use millrace_mirror::{
    Copier, CopierConfig, Monitor, Selection, SwitchOptions, Switched, TopicStatus, status,
};
use millrace_server::test_util::BackgroundBroker;
use millrace_wire::mirror::MIRROR_SETTING;
use millrace_wire::{BatchHeader, batch};
use std::collections::BTreeMap;
use std::ops::Range;
use std::time::{Duration, Instant};
use tokio::runtime::Builder;
use tokio_util::task::AbortOnDropHandle;

pub const TOPIC: &str = "orders";

/// Runs `test` with clients of a source and a target. The source keeps records forever by default.
pub fn with_clusters(test: impl AsyncFnOnce(&Client, &Client)) {
    with_settings(&[], test);
}

/// Like [`with_clusters`], but retention and compaction run continuously.
pub fn with_cleaning_clusters(test: impl AsyncFnOnce(&Client, &Client)) {
    let settings = [
        "log.initial.task.delay.ms=0",
        "log.retention.check.interval.ms=20",
        "log.cleaner.backoff.ms=20",
    ];
    with_settings(&settings, test);
}

fn with_settings(further: &[&str], test: impl AsyncFnOnce(&Client, &Client)) {
    let brokers = ["log.retention.ms=-1", "log.retention.ms=3600000"].map(|retention| {
        let settings = [
            retention,
            "offsets.topic.num.partitions=1",
            "offsets.topic.replication.factor=1",
            "transaction.state.log.num.partitions=1",
            "transaction.state.log.replication.factor=1",
            "transaction.state.log.min.isr=1",
        ];
        let all = settings.iter().chain(further).map(ToString::to_string);
        BackgroundBroker::start_with(&Vec::from_iter(all))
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
    config.shard = shard.parse().unwrap();
    start_with(source, target, config)
}

pub fn start_with(source: &Client, target: &Client, mut config: CopierConfig) -> RunningCopier {
    config.sync_interval = Duration::from_millis(50);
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

/// Waits until the copier has failed in several further passes.
pub async fn wait_for_errors(copier: &RunningCopier) {
    let before = copier.monitor.snapshot().errors;
    wait_until("the copier reports the conflict", async || {
        copier.monitor.snapshot().errors > before + 2
    })
    .await;
}

/// Returns the options of a switch of all topics that accepts these differences.
pub fn accepting(names: &[&str]) -> SwitchOptions {
    SwitchOptions {
        accepted: names.iter().map(|name| name.parse().unwrap()).collect(),
        timeout: Duration::from_secs(30),
        quiet_period: Duration::ZERO,
        ..SwitchOptions::new(Selection::all())
    }
}

/// Returns the names of the differences because of which a switch was refused.
#[track_caller]
pub fn obstacles(result: Result<Switched, millrace_mirror::Error>) -> Vec<String> {
    match result {
        Err(millrace_mirror::Error::Differences(differences)) => {
            Vec::from_iter(differences.iter().map(|found| found.name.to_string()))
        }
        other => panic!("expected a refusal, got {other:?}"),
    }
}

pub async fn setting(client: &Client, resource: &ConfigResource, name: &str) -> Option<String> {
    let entries = client.describe_configs(resource).await.unwrap();
    entries.into_iter().find(|entry| entry.name == name)?.value
}

pub async fn retention(client: &Client) -> String {
    let topic = ConfigResource::topic(TOPIC);
    setting(client, &topic, "retention.ms").await.unwrap()
}

pub async fn set(client: &Client, resource: &ConfigResource, name: &str, value: &str) {
    let change = [AlterConfig::Set(name.to_owned(), value.to_owned())];
    client
        .alter_configs(resource, &change, false)
        .await
        .unwrap();
}

pub async fn log_range(client: &Client) -> Range<i64> {
    let describe = || async {
        client.refresh(TopicSelection::All, false).await?;
        let mut results = client.describe_mirrors_once(vec![first_partition()]).await;
        results.pop_first().unwrap().1
    };
    let log = client.retry("describing the log", describe).await.unwrap();
    log.log_start_offset..log.end_offset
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

pub async fn delete_topic(client: &Client) {
    let topics = [TopicRef::Name(TOPIC.to_owned())];
    client
        .delete_topics(&topics)
        .await
        .unwrap()
        .remove(0)
        .unwrap();
}

pub async fn create_topic(client: &Client, partitions: i32) {
    create_with(client, partitions, &[]).await;
}

pub async fn create_pending_mirror(client: &Client) {
    create_with(client, 1, &[MIRROR_SETTING]).await;
}

async fn create_with(client: &Client, partitions: i32, flags: &[&str]) {
    let configs = flags
        .iter()
        .map(|&name| (name.to_owned(), Some("true".to_owned())));
    let topic = NewTopic {
        name: TOPIC.to_owned(),
        partitions: Some(partitions),
        configs: configs.collect(),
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

/// Writes one record, and returns its offset.
pub async fn write(client: &Client, record: ProducerRecord) -> i64 {
    let client = Client::new(client.config().clone());
    let producer = Producer::new(client, ProducerConfig::default()).unwrap();
    let delivery = producer.send(record).await.unwrap();
    producer.close().await;
    delivery.wait().await.unwrap().offset
}

pub async fn write_keyed(client: &Client, key: &'static str, value: Option<&'static str>) {
    let mut record = ProducerRecord::new(TOPIC, "");
    record.key = Some(key.into());
    record.value = value.map(Into::into);
    write(client, record).await;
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
