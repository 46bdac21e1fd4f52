//! Tests of the client library's transactions, with both protocols.

use super::{POLL_INTERVAL, TOPICS, consumer_config, partition, record, with_cluster, write};
use millrace_client::admin::CommittedOffset;
use millrace_client::consumer::Isolation::{ReadCommitted, ReadUncommitted};
use millrace_client::consumer::{
    ConsumerConfig, GroupConfig, GroupConsumer, GroupMetadata, OffsetReset, TopicSubscription,
};
use millrace_client::producer::{TransactionError, TransactionProtocol};
use millrace_client::wire::ErrorCode;
use std::assert_matches;
use std::collections::BTreeMap;
use std::pin::pin;

const PROTOCOLS: [TransactionProtocol; 2] = [TransactionProtocol::V1, TransactionProtocol::V2];

#[test]
fn only_committed_transactions_are_read() {
    for protocol in PROTOCOLS {
        with_cluster(protocol, async |cluster| {
            let mut producer = cluster.producer("t").await;
            write(&mut producer, &TOPICS, "1").await;
            assert_eq!(cluster.end_offset("a", ReadUncommitted).await, 1);
            assert_eq!(cluster.end_offset("a", ReadCommitted).await, 0);
            producer.commit().await.expect("committed");
            let is_bumped = producer.identity().epoch > 0;
            assert_eq!(is_bumped, protocol == TransactionProtocol::V2);

            write(&mut producer, &TOPICS, "2").await;
            producer.commit().await.expect("committed");
            write(&mut producer, &TOPICS, "aborted").await;
            producer.abort().await.expect("aborted");
            producer.begin().expect("the transaction begins");
            producer.commit().await.expect("an empty commit");
            write(&mut producer, &TOPICS, "3").await;
            producer.commit().await.expect("committed");
            for topic in TOPICS {
                assert_eq!(cluster.read(topic, ReadCommitted).await, ["1", "2", "3"]);
            }
            assert_eq!(
                cluster.read("a", ReadUncommitted).await,
                ["1", "2", "aborted", "3"]
            );
        });
    }
}

#[test]
fn new_producer_fences_the_old_one_and_aborts_its_transaction() {
    for protocol in PROTOCOLS {
        with_cluster(protocol, async |cluster| {
            let mut old = cluster.producer("t").await;
            write(&mut old, &["a"], "old").await;
            let mut new = cluster.producer("t").await;
            let error = old.commit().await.expect_err("the producer is fenced");
            assert!(
                matches!(error, TransactionError::Fatal(_)) && error.is_fenced(),
                "{error}"
            );
            assert!(old.abort().await.is_err() && old.begin().is_err());

            write(&mut new, &["a"], "new").await;
            new.commit().await.expect("committed");
            assert_eq!(cluster.read("a", ReadCommitted).await, ["new"]);
        });
    }
}

#[test]
fn rejected_record_fails_the_commit_and_an_abort_recovers() {
    for protocol in PROTOCOLS {
        with_cluster(protocol, async |cluster| {
            let mut producer = cluster.producer("t").await;
            write(&mut producer, &["a"], "aborted").await;
            let too_large = record("a", &"x".repeat(2 << 20));
            producer
                .send(too_large)
                .await
                .expect("the record is queued");
            let error = producer.commit().await.expect_err("a record failed");
            let TransactionError::Abortable(cause) = error else {
                panic!("not abortable: {error}");
            };
            assert_eq!(cause.code(), Some(ErrorCode::MessageTooLarge));
            producer.abort().await.expect("aborted");

            write(&mut producer, &["a"], "next").await;
            producer.commit().await.expect("committed");
            assert_eq!(cluster.read("a", ReadCommitted).await, ["next"]);
        });
    }
}

#[test]
fn stable_offsets_wait_for_the_transaction() {
    for protocol in PROTOCOLS {
        with_cluster(protocol, async |cluster| {
            let client = cluster.client();
            let mut producer = cluster.producer("t").await;
            let partitions = [partition("a")];
            let offsets = BTreeMap::from([(partition("a"), CommittedOffset::at(7))]);
            producer.begin().expect("the transaction begins");
            let group = GroupMetadata::without_member("g");
            producer.send_offsets(&offsets, &group).await.expect("sent");

            let mut stable = pin!(client.list_stable_group_offsets("g", Some(&partitions)));
            let early = tokio::time::timeout(5 * POLL_INTERVAL, &mut stable).await;
            assert!(early.is_err(), "{early:?}");
            producer.commit().await.expect("committed");
            assert_eq!(stable.await.expect("offsets"), offsets);
        });
    }
}

async fn poll_one(consumer: &mut GroupConsumer) -> String {
    loop {
        let records = consumer.poll(10 * POLL_INTERVAL).await.expect("records");
        if let Some(value) = records.first().and_then(|record| record.value.as_ref()) {
            return String::from_utf8_lossy(value).into_owned();
        }
    }
}

#[test]
fn stale_member_cannot_commit_and_its_input_is_processed_again() {
    with_cluster(TransactionProtocol::V2, async |cluster| {
        let mut producer = cluster.producer("t").await;
        write(&mut producer, &["a"], "input").await;
        producer.commit().await.expect("committed");
        let config = ConsumerConfig {
            reset: OffsetReset::Earliest,
            ..consumer_config(ReadCommitted)
        };
        let group = GroupConfig {
            auto_commit: None,
            ..GroupConfig::new("g")
        };
        let subscription = TopicSubscription::Named(vec!["a".to_owned()]);
        let mut consumer = GroupConsumer::new(cluster.client(), config, group, subscription);

        let value = poll_one(&mut consumer).await;
        write(&mut producer, &["b"], &value).await;
        let member = consumer.group_metadata().expect("a member");
        let stale = GroupMetadata {
            generation: member.generation - 1,
            ..member.clone()
        };
        let sent = producer
            .send_offsets(&consumer.offsets_to_commit(), &stale)
            .await;
        assert_matches!(sent, Err(TransactionError::Abortable(_)));
        producer.abort().await.expect("aborted");
        consumer.seek_to_committed().await.expect("rewound");

        let value = poll_one(&mut consumer).await;
        write(&mut producer, &["b"], &value).await;
        let offsets = consumer.offsets_to_commit();
        producer
            .send_offsets(&offsets, &member)
            .await
            .expect("sent");
        producer.commit().await.expect("committed");
        assert_eq!(cluster.read("b", ReadCommitted).await, ["input"]);
        let client = cluster.client();
        let partitions = [partition("a")];
        let committed = client
            .list_stable_group_offsets("g", Some(&partitions))
            .await;
        assert_eq!(committed.expect("offsets"), offsets);
    });
}
