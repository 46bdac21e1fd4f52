//! A stopped or diverged partition is copied again, and the rest of its topic keeps its records.

use crate::harness::*;
use millrace_client::Client;
use millrace_client::admin::{ConfigResource, MirrorChange, NewPartitions};
use millrace_mirror::recopy::{self, Candidate};
use millrace_mirror::{Selection, SwitchOptions, force_promote, reverse};
use std::time::Duration;

async fn find(source: &Client, target: &Client) -> Vec<Candidate> {
    let found = recopy::find(source, target, &Selection::all()).await;
    found.unwrap()
}

/// Copies ten records in each of two partitions, and stops the copier.
async fn copy_two_partitions(source: &Client, target: &Client) {
    create_topic(source, 2).await;
    produce(source, 0, 10).await.unwrap();
    produce(source, 1, 10).await.unwrap();
    let _copier = start_copier(source, target);
    wait_for_ends(target, &[10, 10]).await;
}

#[test]
fn stopped_partition_is_copied_again_under_a_running_copier() {
    with_clusters(async |source, target| {
        copy_two_partitions(source, target).await;
        assert!(find(source, target).await.is_empty());

        let stop = MirrorChange::Stop {
            source_topic_id: source.metadata().topics[TOPIC].id,
            reason: "truncated".to_owned(),
        };
        let changes = [(first_partition(), stop)];
        target.alter_mirrors(&changes).await.unwrap();
        produce(source, 0, 5).await.unwrap();
        delete_records(source, 10).await;
        let _copier = start_copier(source, target);

        let [candidate] = &find(source, target).await[..] else {
            panic!("expected only the stopped partition");
        };
        assert_eq!(
            (&candidate.discarded, candidate.source_start),
            (&(0..10), 10)
        );
        let candidates = [candidate.clone()];
        recopy::check_history(&candidates, &[]).unwrap_err();
        recopy::check_history(&candidates, &["log-start:orders".parse().unwrap()]).unwrap();
        recopy::discard(source, target, &candidates).await.unwrap();

        wait_for_ends(target, &[15, 10]).await;
        assert_eq!(log_range(target).await, 10..15);
        assert_eq!(mirror(target).await.unwrap().lost_offsets(), 0);
    });
}

#[test]
fn failing_back_discards_only_the_partition_that_diverged() {
    with_clusters(async |east, west| {
        copy_two_partitions(east, west).await;
        produce(east, 0, 3).await.unwrap();
        force_promote(west, &Selection::all()).await.unwrap();
        produce(west, 0, 7).await.unwrap();
        produce(west, 1, 1).await.unwrap();
        assert!(find(east, west).await.is_empty(), "the wrong direction");

        // A record that arrives after the user has seen the list is not discarded.
        let outdated = find(west, east).await;
        produce(east, 0, 1).await.unwrap();
        recopy::discard(west, east, &outdated).await.unwrap_err();
        assert_eq!(log_range(east).await, 0..14);

        let candidates = find(west, east).await;
        assert_eq!(candidates.len(), 1);
        recopy::discard(west, east, &candidates).await.unwrap();
        reverse(east, west, &accepting(&[])).await.unwrap();

        let _copier = start_copier(west, east);
        wait_for_ends(east, &[17, 11]).await;
        assert_eq!(
            headers(east, 0).await.unwrap(),
            headers(west, 0).await.unwrap()
        );
    });
}

#[test]
fn side_that_was_promoted_last_is_never_emptied() {
    with_clusters(async |east, west| {
        copy_two_partitions(east, west).await;
        reverse(east, west, &accepting(&[])).await.unwrap();
        reverse(west, east, &accepting(&[])).await.unwrap();

        // Both sides are then promoted from each other, at the same offset.
        produce(east, 0, 1).await.unwrap();
        force_promote(west, &Selection::all()).await.unwrap();
        produce(west, 0, 5).await.unwrap();
        let grown = NewPartitions {
            topic: TOPIC.to_owned(),
            total: 3,
            assignment: None,
        };
        west.create_partitions(&[grown], false).await.unwrap();
        produce(west, 2, 1).await.unwrap();

        let wrong_direction = recopy::find(east, west, &Selection::all()).await;
        wrong_direction.unwrap_err();
        assert_eq!(find(west, east).await.len(), 1);
    });
}

#[test]
fn failing_back_keeps_what_was_changed_during_the_outage() {
    with_clusters(async |east, west| {
        copy_two_partitions(east, west).await;
        commit(east, "billing", 10).await;
        force_promote(west, &Selection::all()).await.unwrap();
        commit(west, "billing", 0).await;
        let topic = ConfigResource::topic(TOPIC);
        set(west, &topic, "max.message.bytes", "5000000").await;

        let impatient = SwitchOptions {
            timeout: Duration::ZERO,
            ..accepting(&[])
        };
        let refused = reverse(east, west, &impatient).await;
        assert_eq!(obstacles(refused), ["group-behind:billing"]);
        let options = accepting(&["group-behind:billing"]);
        reverse(east, west, &options).await.unwrap();
        assert_eq!(committed(west, "billing").await.unwrap().offset, 0);

        let _copier = start_copier(west, east);
        wait_until("the setting is copied", async || {
            setting(east, &topic, "max.message.bytes").await.unwrap() == "5000000"
        })
        .await;
    });
}

#[test]
fn interrupted_recopy_can_be_repeated() {
    with_clusters(async |east, west| {
        copy_two_partitions(east, west).await;
        produce(east, 0, 3).await.unwrap();
        force_promote(west, &Selection::all()).await.unwrap();

        set(
            east,
            &ConfigResource::topic(TOPIC),
            "millrace.mirror",
            "true",
        )
        .await;
        let discard = [(first_partition(), MirrorChange::Discard { end_offset: 13 })];
        east.alter_mirrors(&discard).await.unwrap();
        wait_until("the partition is empty", async || {
            log_range(east).await.is_empty()
        })
        .await;

        let candidates = find(west, east).await;
        recopy::discard(west, east, &candidates).await.unwrap();
        reverse(east, west, &accepting(&[])).await.unwrap();
    });
}

#[test]
fn last_copy_of_a_deleted_topic_is_discarded_only_if_that_is_accepted() {
    with_clusters(async |source, target| {
        copy_two_partitions(source, target).await;
        delete_topic(source).await;
        create_topic(source, 2).await;
        let _copier = start_copier(source, target);
        wait_until("the partitions stop", async || {
            find(source, target).await.len() == 2
        })
        .await;

        let candidates = find(source, target).await;
        recopy::check_history(&candidates, &[]).unwrap_err();
        recopy::discard(source, target, &candidates).await.unwrap();
        produce(source, 0, 1).await.unwrap();
        wait_for_ends(target, &[1, 0]).await;
    });
}
