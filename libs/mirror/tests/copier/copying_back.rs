//! The way back, with a second Millrace broker in the role of Kafka.

use crate::harness::*;
use millrace_client::admin::{
    AlterConfig, CommittedOffset, ConfigResource, NewPartitions, NewTopic, OffsetSpec,
};
use millrace_client::consumer::{
    Consumer, ConsumerConfig, GroupConfig, GroupConsumer, Isolation, StartPosition,
    TopicSubscription,
};
use millrace_client::{Client, TopicPartition, TopicSelection};
use millrace_mirror::back::{BackConfig, BackCopier};
use millrace_mirror::verify::{Difference, verify};
use millrace_mirror::{Monitor, Selection, State, force_promote, move_groups};
use millrace_wire::mirror::MOVED_SETTING;
use millrace_wire::{BatchBuilder, BatchSettings};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio_util::task::AbortOnDropHandle;

const RECORD_PRODUCER_ID: i64 = 1 << 62;
const MARKER_PRODUCER_ID: i64 = RECORD_PRODUCER_ID + 1;

fn config() -> BackConfig {
    let mut config = BackConfig::new(Selection::all());
    config.sync_interval = Duration::from_millis(200);
    config
}

fn start_back(kafka: &Client, millrace: &Client) -> (Monitor, AbortOnDropHandle<()>) {
    let copier = BackCopier::new(kafka.config().clone(), millrace.config().clone(), config());
    let monitor = copier.monitor();
    let task = tokio::spawn(async move {
        let Err(error) = copier.run().await;
        panic!("the copier failed: {error}");
    });
    (monitor, AbortOnDropHandle::new(task))
}

async fn catch_up_with(
    kafka: &Client,
    millrace: &Client,
    config: BackConfig,
    limit_s: u64,
) -> Result<(), String> {
    let copier = BackCopier::new(kafka.config().clone(), millrace.config().clone(), config);
    let result = Box::pin(copier.run_until_caught_up(Duration::from_secs(limit_s))).await;
    result.map_err(|error| error.to_string())
}

async fn catch_up(kafka: &Client, millrace: &Client) -> Result<(), String> {
    catch_up_with(kafka, millrace, config(), 60).await
}

#[track_caller]
fn assert_fails(result: Result<(), String>, expected: &str) {
    let error = result.unwrap_err();
    assert!(error.contains(expected), "{error}");
}

/// Mirrors three records in each partition, and stops the copier.
async fn mirror_three_records(kafka: &Client, millrace: &Client, partitions: i32) {
    create_topic(kafka, partitions).await;
    for partition in 0..partitions {
        produce(kafka, partition, 3).await.unwrap();
    }
    let _copier = start_copier(kafka, millrace);
    wait_for_ends(millrace, &vec![3; partitions as usize]).await;
}

async fn migrate(kafka: &Client, millrace: &Client, partitions: i32) {
    mirror_three_records(kafka, millrace, partitions).await;
    force_promote(millrace, &Selection::all()).await.unwrap();
}

async fn end(client: &Client, partition: i32) -> Option<i64> {
    let query = [(TopicPartition::new(TOPIC, partition), OffsetSpec::Latest)];
    let found = client.list_offsets(&query, Isolation::ReadCommitted).await;
    Some(found.unwrap().pop_first()?.1.ok()?.offset)
}

async fn wait_for_end(client: &Client, partition: i32, offset: i64) {
    let description = format!("partition {partition} ends at {offset}");
    wait_until(&description, async || {
        end(client, partition).await == Some(offset)
    })
    .await;
}

/// Returns the offset, timestamp and value of each committed record in the first partition.
async fn records(client: &Client) -> Vec<(i64, i64, Vec<u8>)> {
    let config = ConsumerConfig {
        isolation: Isolation::ReadCommitted,
        ..ConsumerConfig::default()
    };
    let mut consumer = Consumer::new(Client::new(client.config().clone()), config);
    consumer.assign([(first_partition(), StartPosition::Earliest)]);

    let end = end(client, 0).await;
    let mut records = Vec::new();
    while consumer.consumed_offsets().get(&first_partition()) < end.as_ref() {
        for record in consumer
            .poll_progress(Duration::from_secs(1))
            .await
            .unwrap()
        {
            records.push((
                record.offset,
                record.timestamp_ms,
                record.value.unwrap().to_vec(),
            ));
        }
    }
    records
}

async fn differences(kafka: &Client, millrace: &Client) -> Vec<Option<Difference>> {
    let comparisons = Box::pin(verify(kafka, millrace, &Selection::all())).await;
    let comparisons = comparisons.unwrap().into_values().map(Result::unwrap);
    comparisons.map(|found| found.difference).collect()
}

async fn set(client: &Client, resource: ConfigResource, name: &str, value: &str) {
    let change = [AlterConfig::Set(name.to_owned(), value.to_owned())];
    client
        .alter_configs(&resource, &change, false)
        .await
        .unwrap();
}

async fn mark_as_moved(millrace: &Client, group: &str) {
    set(
        millrace,
        ConfigResource::group(group),
        MOVED_SETTING,
        "true",
    )
    .await;
}

async fn offset_of(client: &Client, group: &str) -> Option<i64> {
    committed(client, group).await.map(|found| found.offset)
}

/// Writes four offsets, of which one has a committed record.
async fn abort_one_and_commit_one(client: &Client) {
    open_transaction(client).await.abort().await.unwrap();
    open_transaction(client).await.commit().await.unwrap();
}

#[test]
fn records_keep_their_offsets_across_transactions_restarts_and_new_partitions() {
    with_clusters(async |kafka, millrace| {
        migrate(kafka, millrace, 1).await;
        produce(millrace, 0, 5).await.unwrap();
        abort_one_and_commit_one(millrace).await;
        let (monitor, task) = start_back(kafka, millrace);
        wait_for_end(kafka, 0, 12).await;

        // An open transaction holds back the records behind it, and the restart of the clients.
        let mut open = open_transaction(millrace).await;
        produce(millrace, 0, 2).await.unwrap();
        let has_lag = async || monitor.snapshot().topics[0].lag() == Some(3);
        wait_until("the lag is published", has_lag).await;
        assert_eq!(monitor.snapshot().copied_records, 6);
        drop(task);
        assert_fails(
            catch_up_with(kafka, millrace, config(), 3).await,
            "open transaction",
        );

        open.abort().await.unwrap();
        let more = NewPartitions {
            topic: TOPIC.to_owned(),
            total: 2,
            assignment: None,
        };
        millrace.create_partitions(&[more], false).await.unwrap();
        produce(millrace, 1, 4).await.unwrap();
        catch_up(kafka, millrace).await.unwrap();

        assert_eq!(
            [end(kafka, 0).await, end(kafka, 1).await],
            [Some(16), Some(4)]
        );
        assert_eq!(records(kafka).await.len(), 11);
        assert_eq!(records(kafka).await, records(millrace).await);
        assert_eq!(differences(kafka, millrace).await, [None, None]);
    });
}

#[test]
fn two_copiers_write_each_marker_once() {
    with_clusters(async |kafka, millrace| {
        migrate(kafka, millrace, 1).await;
        for _ in 0..10 {
            abort_one_and_commit_one(millrace).await;
        }

        let _other = start_back(kafka, millrace);
        catch_up(kafka, millrace).await.unwrap();
        assert_eq!(end(kafka, 0).await, Some(43));
        assert_eq!(records(kafka).await, records(millrace).await);
    });
}

#[test]
fn foreign_record_stops_only_its_partition() {
    with_clusters(async |kafka, millrace| {
        migrate(kafka, millrace, 2).await;
        produce(millrace, 0, 1).await.unwrap();
        let (monitor, _task) = start_back(kafka, millrace);
        wait_for_end(kafka, 0, 4).await;

        // Both logs now have the same length, and the same values.
        produce(kafka, 0, 2).await.unwrap();
        produce(millrace, 0, 2).await.unwrap();
        assert_fails(
            catch_up(kafka, millrace).await,
            "foreign record at offset 4",
        );

        for partition in [0, 1] {
            produce(millrace, partition, 2).await.unwrap();
        }
        commit(millrace, "billing", 6).await;
        mark_as_moved(millrace, "billing").await;
        wait_for_end(kafka, 1, 5).await;
        let is_stopped = async || monitor.snapshot().topics[0].state() == State::Stopped;
        wait_until("the stop is published", is_stopped).await;

        assert_eq!(end(kafka, 0).await, Some(6));
        // The copier may have committed the shared records before it noticed the foreign ones.
        assert!(offset_of(kafka, "billing").await <= Some(4));
        let expected = [Some(Difference::NotFollowed(4)), None];
        assert_eq!(differences(kafka, millrace).await, expected);
    });
}

#[test]
fn own_batch_or_marker_at_the_wrong_offset_is_foreign() {
    with_clusters(async |kafka, millrace| {
        migrate(kafka, millrace, 3).await;
        for partition in [0, 1] {
            produce(millrace, partition, 2).await.unwrap();
        }

        // Partition 0 gets another record, 1 a marker for a record, and 2 one beyond the end.
        let mut builder = BatchBuilder::new(BatchSettings {
            producer_id: RECORD_PRODUCER_ID,
            producer_epoch: 0,
            base_sequence: 0,
            ..BatchSettings::default()
        });
        builder.push(records(millrace).await[3].1, None, Some(b"1"));
        kafka.refresh(TopicSelection::All, false).await.unwrap();
        let batch = (first_partition(), builder.build().unwrap());
        kafka.produce_batches_once(vec![batch]).await;
        let markers = [1, 2].map(|partition| (TopicPartition::new(TOPIC, partition), 1));
        kafka
            .write_abort_markers_once(MARKER_PRODUCER_ID, markers.to_vec())
            .await;

        let expected = [Some(Difference::NotFollowed(3)); 3];
        assert_eq!(differences(kafka, millrace).await, expected);
        let (monitor, _task) = start_back(kafka, millrace);
        wait_until("all partitions have stopped", async || {
            let topics = monitor.snapshot().topics;
            let partitions = topics.iter().flat_map(|topic| &topic.partitions);
            partitions
                .filter(|status| status.state == State::Stopped)
                .count()
                == 3
        })
        .await;
        assert_eq!(end(kafka, 0).await, Some(4));
    });
}

#[test]
fn deleted_records_become_markers_unless_they_may_have_been_tombstones() {
    with_clusters(async |kafka, millrace| {
        migrate(kafka, millrace, 1).await;
        produce(millrace, 0, 300).await.unwrap();
        produce(millrace, 0, 1).await.unwrap();
        delete_records(millrace, 303).await;
        commit(millrace, "billing", 304).await;
        mark_as_moved(millrace, "billing").await;

        let topic = || ConfigResource::topic(TOPIC);
        set(millrace, topic(), "min.compaction.lag.ms", "3600000").await;
        set(millrace, topic(), "cleanup.policy", "compact,delete").await;
        set(millrace, topic(), "delete.retention.ms", "1").await;
        assert_fails(catch_up(kafka, millrace).await, "tombstones from offset 3");
        assert_eq!(end(kafka, 0).await, Some(3));
        assert_eq!(offset_of(kafka, "billing").await.unwrap_or(3), 3);

        let mut config = config();
        config.accepts_missed_tombstones = true;
        catch_up_with(kafka, millrace, config, 60).await.unwrap();
        let offsets = records(kafka).await.into_iter().map(|(offset, ..)| offset);
        assert_eq!(Vec::from_iter(offsets), [0, 1, 2, 303]);
        assert_eq!(offset_of(kafka, "billing").await, Some(304));
    });
}

#[test]
fn only_moved_groups_advance_on_kafka_even_in_a_mirror() {
    with_clusters(async |kafka, millrace| {
        mirror_three_records(kafka, millrace, 1).await;
        for (group, offset) in [("ahead", 1), ("beyond", 9), ("moved", 2), ("trial", 2)] {
            commit(millrace, group, offset).await;
        }
        let starts = BTreeMap::from([(first_partition(), 2)]);
        millrace
            .alter_share_offsets("queue", &starts)
            .await
            .unwrap();
        for group in ["ahead", "beyond", "moved", "queue"] {
            mark_as_moved(millrace, group).await;
        }
        commit(kafka, "ahead", 2).await;
        commit(kafka, "moved", 1).await;

        let result = catch_up(kafka, millrace).await;
        assert_fails(result.clone(), "group ahead is beyond offset 1");
        assert_fails(
            result,
            "group trial has read orders-0 on Millrace, but is not marked",
        );

        let copy = committed(kafka, "moved").await.unwrap();
        assert_eq!(
            (copy.offset, copy.leader_epoch, &*copy.metadata),
            (2, None, "note")
        );
        assert_eq!(offset_of(kafka, "ahead").await, Some(2));
        assert_eq!(offset_of(kafka, "beyond").await, Some(3));
        assert_eq!(offset_of(kafka, "trial").await, None);
        let queue = kafka.list_share_offsets("queue").await.unwrap();
        assert_eq!(
            queue[&first_partition()].clone().unwrap().start_offset,
            Some(2)
        );

        let mut config = config();
        config.groups.exclude = Some("ahead|trial".parse().unwrap());
        catch_up_with(kafka, millrace, config.clone(), 60)
            .await
            .unwrap();

        delete_records(kafka, 3).await;
        let result = catch_up_with(kafka, millrace, config, 60).await;
        assert_fails(
            result,
            "group moved is at offset 2 of orders-0, which Kafka has deleted",
        );
    });
}

#[test]
fn members_on_either_cluster_hold_up_the_restart() {
    with_clusters(async |kafka, millrace| {
        mirror_three_records(kafka, millrace, 1).await;
        commit(millrace, "billing", 2).await;
        mark_as_moved(millrace, "billing").await;

        for (client, expected) in [(kafka, "older offset"), (millrace, "members on Millrace")] {
            let group = GroupConfig {
                auto_commit: None,
                ..GroupConfig::new("billing")
            };
            let topics = TopicSubscription::Named(vec![TOPIC.to_owned()]);
            let own_client = Client::new(client.config().clone());
            let mut member =
                GroupConsumer::new(own_client, ConsumerConfig::default(), group, topics);
            assert!(
                member
                    .poll_membership(Duration::from_secs(30))
                    .await
                    .unwrap()
            );

            assert_eq!(offset_of(kafka, "billing").await, None);
            assert_fails(catch_up_with(kafka, millrace, config(), 4).await, expected);
            member.close().await.unwrap();
        }
        catch_up(kafka, millrace).await.unwrap();
        assert_eq!(offset_of(kafka, "billing").await, Some(2));
    });
}

#[test]
fn new_topic_is_copied_once_kafka_has_it() {
    // A round examines fewer partitions than this.
    const PARTITIONS: i32 = 140;

    with_clusters(async |kafka, millrace| {
        create_topic(millrace, PARTITIONS).await;
        for partition in [0, PARTITIONS - 1] {
            produce(millrace, partition, 2).await.unwrap();
        }
        assert_fails(catch_up(kafka, millrace).await, "Kafka has no topic orders");

        create_topic(kafka, 1).await;
        catch_up(kafka, millrace).await.unwrap();
        assert_eq!(end(kafka, PARTITIONS - 1).await, Some(2));
        assert_eq!(records(kafka).await, records(millrace).await);
    });
}

#[test]
fn group_that_read_copied_records_keeps_its_offset_when_it_moves() {
    with_clusters(async |kafka, millrace| {
        migrate(kafka, millrace, 1).await;
        produce(millrace, 0, 10).await.unwrap();
        catch_up(kafka, millrace).await.unwrap();
        commit(kafka, "late", 11).await;
        delete_records(millrace, 8).await;

        let names = ["late".to_owned()];
        let moved = move_groups(kafka, millrace, &names, accepting(&[])).await;
        moved.unwrap();
        assert_eq!(offset_of(millrace, "late").await, Some(11));
    });
}

#[test]
fn group_cannot_go_back_with_only_some_of_its_topics() {
    with_clusters(async |kafka, millrace| {
        migrate(kafka, millrace, 1).await;
        let other = NewTopic {
            name: "stays".to_owned(),
            ..NewTopic::default()
        };
        millrace.create_topics(&[other], false).await.unwrap();
        let offsets = [(TopicPartition::new("stays", 0), CommittedOffset::at(0))].into();
        millrace
            .alter_group_offsets("both", &offsets)
            .await
            .unwrap();
        commit(millrace, "both", 3).await;
        mark_as_moved(millrace, "both").await;

        let mut config = config();
        config.topics.exclude = Some("stays".parse().unwrap());
        let result = catch_up_with(kafka, millrace, config, 60).await;
        assert_fails(result, "also reads stays");
    });
}
