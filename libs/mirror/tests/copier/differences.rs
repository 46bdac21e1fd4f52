//! Whatever would stay behind on the source prevents a planned switch, until it is accepted.

use crate::harness::*;
use millrace_client::Client;
use millrace_client::admin::{CommittedOffset, ConfigResource};
use millrace_mirror::compare::{Impact, Scope, compare};
use millrace_mirror::verify::verify;
use millrace_mirror::{
    CopierConfig, Selection, State, force_promote, move_groups, promote, return_groups, reverse,
};
use millrace_wire::mirror::MOVED_SETTING;
use std::collections::BTreeMap;

/// Returns the names of the differences that have this impact.
async fn differences(source: Option<&Client>, target: &Client, impact: Impact) -> Vec<String> {
    let scope = Scope::of_topics(Selection::all());
    let mut differences = compare(source, target, &scope).await.unwrap();
    differences.retain(|difference| difference.impact == impact);
    Vec::from_iter(differences.iter().map(|found| found.name.to_string()))
}

/// Copies ten records, and stops the copier.
async fn copy_ten_records(source: &Client, target: &Client, config: CopierConfig) {
    create_topic(source, 1).await;
    produce(source, 0, 10).await.unwrap();
    let _copier = start_with(source, target, config);
    wait_for_ends(target, &[10]).await;
}

fn with_retention(retention_ms: &str) -> CopierConfig {
    let mut config = CopierConfig::new(Selection::all());
    config.topic_settings = [("retention.ms".to_owned(), retention_ms.to_owned())].into();
    config
}

async fn is_moved(client: &Client, group: &str) -> bool {
    let value = setting(client, &ConfigResource::group(group), MOVED_SETTING).await;
    value.as_deref() == Some("true")
}

#[test]
fn reversal_to_a_shorter_retention_is_refused_and_then_deletes_nothing_on_the_primary() {
    with_clusters(async |east, west| {
        copy_ten_records(east, west, with_retention("86400000")).await;
        delete_records(west, 8).await;
        let refused = reverse(east, west, &accepting(&["retention:orders"])).await;
        assert_eq!(obstacles(refused), ["log-start:orders"]);
        let refused = reverse(east, west, &accepting(&["log-start:orders"])).await;
        assert_eq!(obstacles(refused), ["retention:orders"]);

        let options = accepting(&["log-start:orders", "retention:orders"]);
        reverse(east, west, &options).await.unwrap();
        let _copier = start_copier(west, east);
        delete_records(west, 10).await;
        produce(west, 0, 1).await.unwrap();
        wait_for_ends(east, &[11]).await;
        assert_eq!(log_range(east).await, 0..11);
        assert_eq!(retention(east).await, "-1");
    });
}

#[test]
fn own_retention_outlives_the_option_and_ignores_the_sources_log_start() {
    with_clusters(async |source, target| {
        copy_ten_records(source, target, with_retention("999999999")).await;
        let _copier = start_copier(source, target);
        delete_records(source, 10).await;
        produce(source, 0, 1).await.unwrap();
        wait_for_ends(target, &[11]).await;
        assert_eq!(log_range(target).await, 0..11);
        assert_eq!(retention(target).await, "999999999");
    });
}

#[test]
fn group_whose_offset_expired_only_on_the_target_continues_at_its_log_start() {
    with_clusters(async |source, target| {
        copy_ten_records(source, target, CopierConfig::new(Selection::all())).await;
        commit(source, "billing", 2).await;
        delete_records(target, 5).await;
        let refused = promote(source, target, &accepting(&["log-start:orders"])).await;
        assert_eq!(obstacles(refused), ["group-expired:billing"]);

        let options = accepting(&["log-start:orders", "group-expired:billing"]);
        let promoted = promote(source, target, &options).await.unwrap();
        assert_eq!(promoted.moved_groups, ["billing"]);
        assert_eq!(committed(target, "billing").await.unwrap().offset, 5);
    });
}

#[test]
fn deleted_topic_stays_deleted_and_its_successor_stays_writable() {
    with_clusters(async |source, target| {
        copy_ten_records(source, target, CopierConfig::new(Selection::all())).await;
        force_promote(target, &Selection::all()).await.unwrap();
        delete_topic(target).await;

        let copier = start_copier(source, target);
        wait_for_errors(&copier).await;
        assert_eq!(mirror(target).await, None);
        create_topic(target, 1).await;
        wait_for_errors(&copier).await;
        assert_eq!(produce(target, 0, 1).await.unwrap(), 0);
        let blocking = differences(Some(source), target, Impact::Blocking).await;
        assert_eq!(blocking, ["not-mirrored:orders"]);

        delete_topic(target).await;
        create_pending_mirror(target).await;
        wait_for_ends(target, &[10]).await;
    });
}

#[test]
fn selected_topic_with_its_own_records_is_reported_with_and_without_the_source() {
    with_clusters(async |source, target| {
        for cluster in [source, target] {
            create_topic(cluster, 1).await;
            produce(cluster, 0, 1).await.unwrap();
        }
        for (source, impact) in [(Some(source), Impact::Blocking), (None, Impact::Warning)] {
            assert_eq!(
                differences(source, target, impact).await,
                ["not-mirrored:orders"]
            );
        }
    });
}

#[test]
fn verification_covers_the_records_above_an_open_transaction() {
    with_clusters(async |source, target| {
        create_topic(source, 1).await;
        let _producer = open_transaction(source).await;
        produce(source, 0, 5).await.unwrap();
        let _copier = start_copier(source, target);
        wait_for_ends(target, &[6]).await;

        let mut results = verify(source, target, &Selection::all()).await.unwrap();
        let comparison = results.remove(&first_partition()).unwrap().unwrap();
        assert_eq!((comparison.range, comparison.records), (0..6, 6));
    });
}

#[test]
fn commit_without_members_or_epoch_is_not_rewound() {
    with_clusters(async |source, target| {
        copy_ten_records(source, target, CopierConfig::new(Selection::all())).await;
        commit(source, "flink", 1).await;
        let offsets = BTreeMap::from([(first_partition(), CommittedOffset::at(9))]);
        target.alter_group_offsets("flink", &offsets).await.unwrap();

        let copier = start_copier(source, target);
        wait_for_errors(&copier).await;
        let names = ["flink".to_owned()];
        let refused = move_groups(source, target, &names, accepting(&[])).await;
        assert_eq!(obstacles(refused), ["group-ahead:flink"]);

        let options = accepting(&["group-ahead:flink"]);
        move_groups(source, target, &names, options).await.unwrap();
        assert_eq!(committed(target, "flink").await.unwrap().offset, 9);
    });
}

#[test]
fn moved_group_is_left_alone_until_it_returns() {
    with_clusters(async |source, target| {
        copy_ten_records(source, target, CopierConfig::new(Selection::all())).await;
        commit(source, "billing", 7).await;
        let mistyped = ["biling".to_owned()];
        assert!(
            move_groups(source, target, &mistyped, accepting(&[]))
                .await
                .is_err()
        );

        let names = ["billing".to_owned()];
        move_groups(source, target, &names, accepting(&[]))
            .await
            .unwrap();
        assert_eq!(committed(target, "billing").await.unwrap().offset, 7);

        // The team rewinds its group on the target, which looks like an instance left on the source.
        commit(target, "billing", 3).await;
        let copier = start_copier(source, target);
        wait_for_errors(&copier).await;
        assert_eq!(committed(target, "billing").await.unwrap().offset, 3);
        let refused = promote(source, target, &accepting(&[])).await;
        assert_eq!(obstacles(refused), ["group-behind:billing"]);

        return_groups(target, &names).await.unwrap();
        wait_until("the offset is copied again", async || {
            committed(target, "billing").await.unwrap().offset == 7
        })
        .await;
    });
}

#[test]
fn reversal_lets_the_offsets_of_a_moved_group_flow_back() {
    with_clusters(async |east, west| {
        copy_ten_records(east, west, CopierConfig::new(Selection::all())).await;
        commit(east, "billing", 7).await;
        set(
            east,
            &ConfigResource::group("billing"),
            MOVED_SETTING,
            "true",
        )
        .await;
        reverse(east, west, &accepting(&[])).await.unwrap();
        assert!(!is_moved(east, "billing").await);
    });
}

#[test]
fn queue_keeps_its_settings() {
    with_clusters(async |source, target| {
        copy_ten_records(source, target, CopierConfig::new(Selection::all())).await;
        let starts = BTreeMap::from([(first_partition(), 6)]);
        source
            .alter_share_offsets("workers", &starts)
            .await
            .unwrap();
        let group = ConfigResource::group("workers");
        let settings = [
            ("share.isolation.level", "read_committed"),
            ("share.auto.offset.reset", "earliest"),
            ("errors.deadletterqueue.topic.name", "dlq.orders"),
        ];
        for (name, value) in settings {
            set(source, &group, name, value).await;
        }
        let waiting = differences(Some(source), target, Impact::Waiting).await;
        assert_eq!(waiting, ["group-behind:workers", "group-settings:workers"]);

        promote(source, target, &accepting(&[])).await.unwrap();
        for (name, value) in settings {
            assert_eq!(setting(target, &group, name).await.unwrap(), value);
        }
        assert!(is_moved(target, "workers").await);
    });
}

/// Copies a compacted topic with the key `kept`, and perhaps `deleted`. During an outage, the source
/// then removes a tombstone for `deleted`, and raises its `delete.retention.ms`.
async fn miss_a_tombstone(
    source: &Client,
    target: &Client,
    has_copied_value: bool,
) -> RunningCopier {
    let topic = ConfigResource::topic(TOPIC);
    create_topic(source, 1).await;
    for (name, value) in [
        ("cleanup.policy", "compact"),
        ("delete.retention.ms", "1"),
        ("max.compaction.lag.ms", "1"),
        ("min.cleanable.dirty.ratio", "0"),
        ("segment.ms", "1"),
    ] {
        set(source, &topic, name, value).await;
    }
    let first_key = if has_copied_value { "deleted" } else { "other" };
    write_keyed(source, first_key, Some("value")).await;
    write_keyed(source, "kept", Some("value")).await;
    let copier = start_copier(source, target);
    wait_for_ends(target, &[2]).await;
    drop(copier);

    write_keyed(source, "deleted", None).await;
    wait_until("the tombstone is removed", async || {
        write_keyed(source, "filler", Some("value")).await;
        let batches = headers(source, 2).await.unwrap();
        batches[0].base_offset > 2 || batches[0].record_count == 0
    })
    .await;
    set(source, &topic, "delete.retention.ms", "86400000").await;
    start_copier(source, target)
}

#[test]
fn missed_tombstone_stops_the_mirror_although_the_setting_was_raised() {
    with_cleaning_clusters(async |source, target| {
        let _copier = miss_a_tombstone(source, target, true).await;
        wait_until("the mirror stops", async || {
            mirror(target).await.unwrap().state() == State::Stopped
        })
        .await;
        let reason = mirror(target).await.unwrap().reason().unwrap();
        assert!(reason.contains("removed a tombstone"), "{reason}");
    });
}

#[test]
fn gap_that_held_nothing_needed_is_verified_and_promoted() {
    with_cleaning_clusters(async |source, target| {
        let _copier = miss_a_tombstone(source, target, false).await;
        let promoted = promote(source, target, &accepting(&[])).await.unwrap();
        assert_eq!(promoted.differences, []);
    });
}
