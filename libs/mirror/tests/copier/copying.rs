//! Records, topics, settings and group offsets follow the source.

use crate::harness::*;
use millrace_client::admin::{AlterConfig, CommittedOffset, ConfigResource, NewPartitions};
use millrace_mirror::State;
use millrace_server::test_util::BackgroundBroker;
use std::collections::BTreeMap;

#[test]
fn batches_keep_their_offsets_and_bytes() {
    with_clusters(async |source, target| {
        // The log starts within a batch, and has an aborted and a committed transaction.
        create_topic(source, 1).await;
        produce(source, 0, 5).await.unwrap();
        produce(source, 0, 5).await.unwrap();
        delete_records(source, 7).await;
        open_transaction(source).await.abort().await.unwrap();
        open_transaction(source).await.commit().await.unwrap();

        let _copier = start_copier(source, target);
        wait_for_ends(target, &[14]).await;
        let copied = headers(target, 7).await.unwrap();
        assert_eq!(copied.len(), 5);
        assert_eq!(copied, headers(source, 7).await.unwrap());
        assert!(headers(target, 6).await.is_err());
        assert_eq!(mirror(target).await.unwrap().lost_offsets(), 0);
    });
}

#[test]
fn empty_topic_is_adopted_and_follows_settings_and_partitions() {
    with_clusters(async |source, target| {
        create_topic(source, 1).await;
        create_topic(target, 1).await;
        let _copier = start_copier(source, target);
        wait_for_ends(target, &[0]).await;
        assert_eq!(retention(target).await, "-1");

        let change = AlterConfig::Set("retention.ms".to_owned(), "7200000".to_owned());
        source
            .alter_configs(&ConfigResource::topic(TOPIC), &[change], false)
            .await
            .unwrap();
        let partitions = NewPartitions {
            topic: TOPIC.to_owned(),
            total: 2,
            assignment: None,
        };
        source
            .create_partitions(&[partitions], false)
            .await
            .unwrap();
        produce(source, 1, 3).await.unwrap();
        wait_for_ends(target, &[0, 3]).await;
        assert_eq!(retention(target).await, "7200000");
    });
}

#[test]
fn topic_with_its_own_records_is_left_alone() {
    with_clusters(async |source, target| {
        create_topic(source, 2).await;
        create_topic(target, 2).await;
        produce(target, 0, 1).await.unwrap();
        let copier = start_copier(source, target);
        wait_for_errors(&copier).await;

        assert_eq!(mirror(target).await, None);
        assert_eq!(retention(target).await, "3600000");
        assert_eq!(produce(target, 1, 1).await.unwrap(), 0);
    });
}

#[test]
fn overlapping_shards_copy_each_record_once() {
    with_clusters(async |source, target| {
        create_topic(source, 2).await;
        let copiers = ["0/2", "0/2", "1/2"].map(|shard| start_shard(source, target, shard));
        wait_for_ends(target, &[0, 0]).await;
        for round in 0..10 {
            produce(source, round % 2, 2).await.unwrap();
        }

        wait_for_ends(target, &[10, 10]).await;
        wait_until("each shard has counted its records", async || {
            let counts = copiers
                .each_ref()
                .map(|copier| copier.monitor.snapshot().copied_records);
            counts[0] + counts[1] == 10 && counts[2] == 10
        })
        .await;
    });
}

#[test]
fn records_deleted_before_they_were_copied_are_reported() {
    with_clusters(async |source, target| {
        create_topic(source, 1).await;
        produce(source, 0, 2).await.unwrap();
        let copier = start_copier(source, target);
        wait_for_ends(target, &[2]).await;
        drop(copier);

        produce(source, 0, 5).await.unwrap();
        delete_records(source, 7).await;
        let _copier = start_copier(source, target);
        wait_for_ends(target, &[7]).await;
        produce(source, 0, 1).await.unwrap();
        wait_for_ends(target, &[8]).await;
        assert_eq!(mirror(target).await.unwrap().lost_offsets(), 5);
    });
}

#[test]
fn recreated_source_stops_the_mirror() {
    with_clusters(async |source, target| {
        create_topic(source, 1).await;
        produce(source, 0, 1).await.unwrap();
        let _copier = start_copier(source, target);
        wait_for_ends(target, &[1]).await;

        delete_topic(source).await;
        create_topic(source, 1).await;
        produce(source, 0, 1).await.unwrap();
        produce(source, 0, 1).await.unwrap();
        wait_until("the mirror stops", async || {
            mirror(target).await.unwrap().state() == State::Stopped
        })
        .await;

        let stopped = mirror(target).await.unwrap();
        assert!(stopped.reason().unwrap().contains("recreated"));
        assert_eq!(stopped.partitions[0].end_offset, Some(1));
    });
}

#[test]
fn mirror_resumes_after_a_copier_for_the_wrong_source() {
    let broker = BackgroundBroker::start_with(&[]);
    let wrong_source = client_of(&broker);
    with_clusters(async |source, target| {
        create_topic(source, 1).await;
        create_topic(&wrong_source, 1).await;
        let copier = start_copier(source, target);
        wait_for_ends(target, &[0]).await;
        drop(copier);

        let copier = start_copier(&wrong_source, target);
        wait_until("the mirror stops", async || {
            mirror(target).await.unwrap().state() == State::Stopped
        })
        .await;
        drop(copier);

        produce(source, 0, 2).await.unwrap();
        let _copier = start_copier(source, target);
        wait_for_ends(target, &[2]).await;
    });
}

#[test]
fn deleted_topic_does_not_return_from_its_mirror() {
    with_clusters(async |source, target| {
        create_topic(source, 1).await;
        let _copier = start_copier(source, target);
        wait_for_ends(target, &[0]).await;
        delete_topic(source).await;

        let opposite = start_copier(target, source);
        wait_for_errors(&opposite).await;
        assert_eq!(mirror(source).await, None);
    });
}

#[test]
fn group_offsets_follow_within_the_mirror_and_never_undo_progress() {
    with_clusters(async |source, target| {
        create_topic(source, 1).await;
        produce(source, 0, 10).await.unwrap();
        let _copier = start_copier(source, target);
        wait_for_ends(target, &[10]).await;
        commit(target, "moved", 9).await;
        commit(source, "moved", 3).await;

        for (on_source, offset) in [(4, 4), (99, 10), (2, 2)] {
            commit(source, "billing", on_source).await;
            let expected = Some(CommittedOffset {
                offset,
                leader_epoch: None,
                metadata: "note".to_owned(),
            });
            wait_until("the offset is copied", async || {
                committed(target, "billing").await == expected
            })
            .await;
        }
        assert_eq!(committed(target, "moved").await.unwrap().offset, 9);
    });
}

#[test]
fn start_offset_of_a_share_group_follows() {
    with_clusters(async |source, target| {
        create_topic(source, 1).await;
        produce(source, 0, 10).await.unwrap();
        let starts = BTreeMap::from([(first_partition(), 6)]);
        source
            .alter_share_offsets("workers", &starts)
            .await
            .unwrap();

        let _copier = start_copier(source, target);
        wait_until("the start offset is copied", async || {
            let offsets = target
                .list_share_offsets("workers")
                .await
                .unwrap_or_default();
            offsets
                .into_values()
                .flatten()
                .any(|offset| offset.start_offset == Some(6))
        })
        .await;
    });
}
