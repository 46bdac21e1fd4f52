//! Promotion, and the switch between two clusters.

use crate::harness::*;
use millrace_client::Client;
use millrace_client::admin::NewTopic;
use millrace_mirror::{Selection, State, SwitchOptions, force_promote, promote, reverse};
use millrace_wire::ErrorCode;
use std::time::Duration;

fn options(timeout_s: u64) -> SwitchOptions {
    SwitchOptions {
        timeout: Duration::from_secs(timeout_s),
        ..SwitchOptions::new(Selection::all())
    }
}

/// Mirrors a topic with three records, and stops the copier.
async fn copy_three_records(source: &Client, target: &Client) {
    create_topic(source, 1).await;
    produce(source, 0, 3).await.unwrap();
    let _copier = start_copier(source, target);
    wait_for_ends(target, &[3]).await;
}

async fn assert_read_only(client: &Client) {
    let error = produce(client, 0, 1).await.unwrap_err();
    assert_eq!(error.code(), Some(ErrorCode::PolicyViolation));
}

#[test]
fn promotion_copies_the_last_offsets_and_survives_a_new_copier() {
    with_clusters(async |source, target| {
        copy_three_records(source, target).await;
        commit(source, "billing", 2).await;
        let promoted = promote(source, target, &options(30)).await.unwrap();
        assert_eq!(promoted.topics[0].partitions[0].promoted_at, Some(3));

        let repeated = promote(source, target, &options(30)).await.unwrap();
        assert_eq!(repeated.topics[0].state(), State::Promoted);

        produce(source, 0, 1).await.unwrap();
        commit(source, "billing", 3).await;
        let copier = start_copier(source, target);
        wait_until("the copier is ready", async || {
            copier.monitor.snapshot().is_ready
        })
        .await;
        let error = promote(source, target, &options(30)).await.unwrap_err();
        assert!(error.to_string().contains("has written"), "{error}");
        assert_eq!(committed(target, "billing").await.unwrap().offset, 2);

        // This batch has the same producer ID and sequence numbers as the mirrored one.
        assert_eq!(produce(target, 0, 3).await.unwrap(), 3);
    });
}

#[test]
fn lagging_mirror_is_promoted_only_by_force() {
    with_clusters(async |source, target| {
        copy_three_records(source, target).await;
        produce(source, 0, 1).await.unwrap();
        let refused = promote(source, target, &options(0)).await;
        assert_eq!(obstacles(refused), ["lag:orders"]);
        assert_read_only(target).await;

        force_promote(target, &Selection::all()).await.unwrap();
        assert_eq!(produce(target, 0, 1).await.unwrap(), 3);

        // Both logs now end at the same offset, with different records.
        assert!(reverse(source, target, &options(0)).await.is_err());
        assert_eq!(mirror(source).await, None);
    });
}

#[test]
fn selected_topic_without_a_mirror_blocks_the_promotion() {
    with_clusters(async |source, target| {
        copy_three_records(source, target).await;
        let topic = NewTopic {
            name: "payments".to_owned(),
            ..NewTopic::default()
        };
        source.create_topics(&[topic], false).await.unwrap();

        let error = promote(source, target, &options(0)).await.unwrap_err();
        assert!(error.to_string().contains("payments"), "{error}");
        assert_read_only(target).await;

        force_promote(target, &Selection::all()).await.unwrap();
        let error = promote(source, target, &options(0)).await.unwrap_err();
        assert!(error.to_string().contains("payments"), "{error}");
    });
}

#[test]
fn commits_without_members_block_the_promotion() {
    with_clusters(async |source, target| {
        copy_three_records(source, target).await;
        commit(source, "billing", 1).await;
        let commit_after_first_copy = async {
            wait_until("the offset is copied", async || {
                committed(target, "billing").await.is_some()
            })
            .await;
            commit(source, "billing", 2).await;
        };

        let options = options(0);
        let (result, ()) = tokio::join!(promote(source, target, &options), commit_after_first_copy);
        let error = result.unwrap_err();
        assert!(error.to_string().contains("still commits"), "{error}");
    });
}

#[test]
fn promotion_waits_for_open_transactions() {
    with_clusters(async |source, target| {
        create_topic(source, 1).await;
        let mut producer = open_transaction(source).await;
        let _copier = start_copier(source, target);
        wait_for_ends(target, &[1]).await;
        let error = promote(source, target, &options(0)).await.unwrap_err();
        assert!(error.to_string().contains("open transaction"), "{error}");

        producer.commit().await.unwrap();
        let promoted = promote(source, target, &options(30)).await.unwrap();
        assert_eq!(promoted.topics[0].partitions[0].promoted_at, Some(2));
    });
}

#[test]
fn clusters_switch_and_switch_back_without_copying_again() {
    with_clusters(async |east, west| {
        copy_three_records(east, west).await;
        commit(east, "billing", 1).await;
        reverse(east, west, &options(30)).await.unwrap();
        assert_read_only(east).await;
        assert_eq!(produce(west, 0, 2).await.unwrap(), 3);
        commit(west, "billing", 4).await;

        // Repeating the first switch changes nothing.
        let copier = start_copier(west, east);
        wait_for_ends(east, &[5]).await;
        reverse(east, west, &options(30)).await.unwrap();
        assert_read_only(east).await;

        reverse(west, east, &options(30)).await.unwrap();
        assert_read_only(west).await;
        assert_eq!(produce(east, 0, 1).await.unwrap(), 5);
        assert_eq!(committed(east, "billing").await.unwrap().offset, 4);
        assert_eq!(copier.monitor.snapshot().copied_records, 2);
    });
}
