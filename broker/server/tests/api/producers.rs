//! InitProducerId, idempotent producers, DescribeProducers.

use crate::harness::{Broker, Client, TIMESTAMP_MS, batch_with, error, name, text};
use bytes::Bytes;
use millrace_wire::messages::describe_producers_request::TopicRequest;
use millrace_wire::messages::describe_producers_response::PartitionResponse;
use millrace_wire::messages::{
    DescribeProducersRequest, InitProducerIdRequest, ProducerId, TransactionalId,
};
use millrace_wire::{BatchSettings, ErrorCode};
use std::collections::BTreeSet;

pub async fn init(client: &mut Client, version: i16) -> i64 {
    let request = InitProducerIdRequest::default()
        .with_transactional_id(None)
        .with_producer_id(ProducerId(-1))
        .with_transaction_timeout_ms(60_000);
    let response = client.call(version, &request).await;
    assert_eq!(error(response.error_code), ErrorCode::None);
    assert_eq!(response.producer_epoch, 0);
    *response.producer_id
}

fn idempotent_batch(producer_id: i64, epoch: i16, sequence: i32, values: &[&str]) -> Bytes {
    let settings = BatchSettings {
        producer_id,
        producer_epoch: epoch,
        base_sequence: sequence,
        ..BatchSettings::default()
    };
    batch_with(settings, values)
}

async fn describe_producers(client: &mut Client, topic: &str, partition: i32) -> PartitionResponse {
    let topic = TopicRequest::default()
        .with_name(name(topic))
        .with_partition_indexes(vec![partition]);
    let request = DescribeProducersRequest::default().with_topics(vec![topic]);
    client
        .call(0, &request)
        .await
        .topics
        .remove(0)
        .partitions
        .remove(0)
}

#[tokio::test(flavor = "multi_thread")]
async fn producer_ids_are_unique_across_restarts() {
    let broker = Broker::start(&[]).await;
    let mut client = broker.connect().await;
    let mut ids = BTreeSet::new();
    for version in (0..=5).cycle().take(1_010) {
        assert!(ids.insert(init(&mut client, version).await));
    }
    let broker = broker.restart().await;
    let mut client = broker.connect().await;
    assert!(ids.insert(init(&mut client, 4).await));
}

#[tokio::test(flavor = "multi_thread")]
async fn epoch_bump_request_returns_new_producer_id() {
    let broker = Broker::start(&[]).await;
    let mut client = broker.connect().await;
    let id = init(&mut client, 4).await;
    let request = InitProducerIdRequest::default()
        .with_transactional_id(None)
        .with_producer_id(ProducerId(id))
        .with_producer_epoch(0);
    let response = client.call(4, &request).await;
    assert_eq!(error(response.error_code), ErrorCode::None);
    assert_eq!(response.producer_epoch, 0);
    assert_ne!(*response.producer_id, id);
    let id_without_epoch = request.with_producer_epoch(-1);
    let response = client.call(4, &id_without_epoch).await;
    assert_eq!(error(response.error_code), ErrorCode::InvalidRequest);
    assert_eq!((*response.producer_id, response.producer_epoch), (-1, -1));
}

#[tokio::test(flavor = "multi_thread")]
async fn transactional_producer_must_find_its_coordinator_first() {
    let broker = Broker::start(&[]).await;
    let mut client = broker.connect().await;
    let request = InitProducerIdRequest::default()
        .with_producer_id(ProducerId(-1))
        .with_transactional_id(Some(TransactionalId(text("t"))))
        .with_transaction_timeout_ms(60_000);
    let code = client.call(4, &request).await.error_code;
    assert_eq!(error(code), ErrorCode::NotCoordinator);
}

#[tokio::test(flavor = "multi_thread")]
async fn duplicate_batch_returns_original_offset_and_sequence_gap_is_rejected() {
    let broker = Broker::start(&[]).await;
    let mut client = broker.connect().await;
    client.create_topic("t", 1, &[]).await;
    let id = init(&mut client, 4).await;
    for (sequence, offset) in [(0, 0), (2, 2), (4, 4)] {
        let sent = client
            .produce("t", 0, idempotent_batch(id, 0, sequence, &["a", "b"]))
            .await;
        assert_eq!((sent.error_code, sent.base_offset), (0, offset));
    }
    let duplicate = client
        .produce("t", 0, idempotent_batch(id, 0, 2, &["a", "b"]))
        .await;
    assert_eq!((duplicate.error_code, duplicate.base_offset), (0, 2));
    let gap = client
        .produce("t", 0, idempotent_batch(id, 0, 8, &["x"]))
        .await;
    assert_eq!(error(gap.error_code), ErrorCode::OutOfOrderSequenceNumber);

    let broker = broker.restart().await;
    let mut client = broker.connect().await;
    client.wait_for_leaders("t").await;
    let duplicate = client
        .produce("t", 0, idempotent_batch(id, 0, 4, &["a", "b"]))
        .await;
    assert_eq!(
        (duplicate.error_code, duplicate.base_offset),
        (0, 4),
        "duplicates are detected after a restart"
    );
    let next = client
        .produce("t", 0, idempotent_batch(id, 0, 6, &["c"]))
        .await;
    assert_eq!((next.error_code, next.base_offset), (0, 6));
    assert_eq!(client.values("t", 0, 0).await.len(), 7);
    let bumped = client
        .produce("t", 0, idempotent_batch(id, 1, 0, &["d"]))
        .await;
    assert_eq!((bumped.error_code, bumped.base_offset), (0, 7));
    let old = client
        .produce("t", 0, idempotent_batch(id, 0, 7, &["e"]))
        .await;
    assert_eq!(error(old.error_code), ErrorCode::InvalidProducerEpoch);
}

#[tokio::test(flavor = "multi_thread")]
async fn describe_producers_lists_active_producers() {
    let broker = Broker::start(&[]).await;
    let mut client = broker.connect().await;
    client.create_topic("t", 1, &[]).await;
    assert!(
        describe_producers(&mut client, "t", 0)
            .await
            .active_producers
            .is_empty()
    );
    let id = init(&mut client, 4).await;
    client
        .produce("t", 0, idempotent_batch(id, 0, 0, &["a", "b"]))
        .await;
    let described = describe_producers(&mut client, "t", 0).await;
    assert_eq!(described.active_producers.len(), 1);
    let producer = &described.active_producers[0];
    assert_eq!(producer.producer_id, ProducerId(id));
    assert_eq!((producer.producer_epoch, producer.last_sequence), (0, 1));
    assert_eq!(producer.last_timestamp, TIMESTAMP_MS);
    assert_eq!(
        (
            producer.coordinator_epoch,
            producer.current_txn_start_offset
        ),
        (-1, -1)
    );
    for (topic, partition, code) in [
        ("t", 1, ErrorCode::UnknownTopicOrPartition),
        ("no", 0, ErrorCode::UnknownTopicOrPartition),
        ("a b", 0, ErrorCode::InvalidTopicException),
    ] {
        let rejected = describe_producers(&mut client, topic, partition).await;
        assert_eq!(error(rejected.error_code), code);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn batch_does_not_overtake_one_that_arrived_before_its_topic() {
    let broker = Broker::start(&[]).await;
    let mut client = broker.connect().await;
    let id = init(&mut client, 4).await;
    let batch = |sequence| idempotent_batch(id, 0, sequence, &["a"]);

    // A producer continues its sequence in a topic that was deleted and created again.
    for (topic, first) in [("new", 0), ("recreated", 40)] {
        let early = client.produce(topic, 0, batch(first)).await;
        assert_eq!(error(early.error_code), ErrorCode::UnknownTopicOrPartition);
        client.create_topic(topic, 1, &[]).await;
        let second = client.produce(topic, 0, batch(first + 1)).await;
        assert_eq!(error(second.error_code), ErrorCode::NotLeaderOrFollower);

        for (sequence, offset) in [(first, 0), (first + 1, 1)] {
            let retry = client.produce(topic, 0, batch(sequence)).await;
            assert_eq!((retry.error_code, retry.base_offset), (0, offset));
        }
    }
}
