//! Tests of exactly once, of the events that invalidate offsets, and of the upkeep.

use super::fake_lake::FakeLake;
use super::{TOPIC, numbered, partitions};
use crate::connectors::iceberg::IcebergSink;
use crate::connectors::iceberg::storage::split_location;
use crate::connectors::iceberg::upkeep::{MERGE_THRESHOLD, MIN_EXPIRED};
use crate::data::Value;
use crate::error::{Error, Result};
use crate::sink::staged::{StagedSink as _, TopicPartitions, TopicWriter};
use axum::http::StatusCode;
use millrace_client::uuid::Uuid;
use millrace_process::clock;
use serde_json::json;
use std::ops::Range;

async fn open(sink: &IcebergSink, indexes: &[i32]) -> Box<dyn TopicWriter> {
    sink.open(&partitions(indexes)).await.expect("a writer").0
}

/// Appends the records at these offsets, and commits their end for the partition `index`.
async fn commit(writer: &mut Box<dyn TopicWriter>, index: i32, offsets: Range<i64>) -> Result<()> {
    for offset in offsets.clone() {
        assert_eq!(writer.append(&numbered(offset)).await?, Ok(()));
    }
    writer.commit(&[(index, offsets.end)].into()).await
}

fn assert_has_rows(lake: &FakeLake, offsets: Range<i64>) {
    assert_eq!(
        lake.column("id"),
        Vec::from_iter(offsets.map(Value::Integer))
    );
}

#[track_caller]
fn assert_fails<T>(result: Result<T>, is_fatal: bool, cause: &str) {
    let error = result.err().expect("an error");
    assert_eq!(matches!(error, Error::Fatal(_)), is_fatal, "{error}");
    assert!(error.to_string().contains(cause), "{error}");
}

fn set_ref(lake: &FakeLake, name: &str, kind: &str, snapshot_id: Option<i64>) {
    let action = "set-snapshot-ref";
    lake.update(
        json!({"action": action, "ref-name": name, "type": kind, "snapshot-id": snapshot_id}),
    );
}

#[tokio::test]
async fn replaced_task_cannot_commit_its_records_again() -> Result<()> {
    let lake = FakeLake::start().await;
    let sink = lake.sink(&[]).await;
    let mut replaced = open(&sink, &[0]).await;
    let mut successor = open(&sink, &[0]).await;

    commit(&mut successor, 0, 0..3).await?;
    assert_fails(commit(&mut replaced, 0, 0..5).await, false, "have changed");
    assert_has_rows(&lake, 0..3);
    Ok(())
}

#[tokio::test]
async fn concurrent_tasks_keep_each_others_rows_and_offsets() -> Result<()> {
    let lake = FakeLake::start().await;
    let sink = lake.sink(&[]).await;
    let mut first = open(&sink, &[0]).await;
    let mut second = open(&sink, &[1]).await;

    tokio::try_join!(commit(&mut first, 0, 0..3), commit(&mut second, 1, 3..5))?;
    assert_has_rows(&lake, 0..5);
    assert_eq!(sink.stored_offsets(TOPIC).await?, [(0, 3), (1, 5)].into());
    Ok(())
}

#[tokio::test]
async fn change_of_offsets_without_rows_rejects_a_delayed_commit() -> Result<()> {
    let lake = FakeLake::start().await;
    let sink = lake.sink(&[]).await;
    let mut writer = open(&sink, &[0]).await;
    commit(&mut writer, 0, 0..1).await?;

    lake.contents.lock().delayed_commit = Some(json!(null));
    assert_fails(commit(&mut writer, 0, 1..3).await, false, "the catalog");
    let altered = sink
        .alter_offsets(&partitions(&[0]), &[(0, 9)].into())
        .await?;
    assert_eq!(altered, Ok(()));

    let mut contents = lake.contents.lock();
    let delayed = contents.delayed_commit.take().expect("a request");
    assert_eq!(contents.apply(&delayed), StatusCode::CONFLICT);
    Ok(())
}

#[tokio::test]
async fn rollback_stops_the_topic_until_all_offsets_are_set() -> Result<()> {
    let lake = FakeLake::start().await;
    let sink = lake.sink(&[]).await;
    commit(&mut open(&sink, &[0]).await, 0, 0..1).await?;
    let earlier = lake.table().current_snapshot_id();
    commit(&mut open(&sink, &[1]).await, 1, 1..2).await?;

    // A later commit of another writer does not hide the rollback.
    set_ref(&lake, "main", "branch", earlier);
    let other = lake.sink(&[("name", "other")]).await;
    commit(&mut open(&other, &[0]).await, 0, 0..0).await?;
    assert_fails(sink.open(&partitions(&[0])).await, true, "rolled back");

    let partial = sink
        .alter_offsets(&partitions(&[1]), &[(1, 1)].into())
        .await?;
    assert!(partial.is_err_and(|problem| problem.contains("all its partitions")));
    let offsets = [(0, 1), (1, 1)].into();
    assert_eq!(
        sink.alter_offsets(&partitions(&[0, 1]), &offsets).await?,
        Ok(())
    );
    commit(&mut open(&sink, &[1]).await, 1, 1..2).await?;
    assert_has_rows(&lake, 0..2);
    Ok(())
}

#[tokio::test]
async fn offsets_of_another_topic_are_not_used_until_a_reset() -> Result<()> {
    let lake = FakeLake::start().await;
    let sink = lake.sink(&[]).await;
    commit(&mut open(&sink, &[0]).await, 0, 0..1).await?;

    let same_table = TopicPartitions {
        name: "Orders".into(),
        ..partitions(&[0])
    };
    assert_fails(sink.open(&same_table).await, true, "already holds topic");
    let recreated = TopicPartitions {
        id: Uuid::from_u128(2),
        ..partitions(&[0])
    };
    assert_fails(sink.open(&recreated).await, true, "another ID");

    sink.reset_offsets(&recreated).await?;
    assert_eq!(sink.open(&recreated).await?.1, [].into());
    Ok(())
}

#[tokio::test]
async fn idle_writer_commits_nothing_and_notices_a_replaced_table() -> Result<()> {
    let lake = FakeLake::start().await;
    let sink = lake.sink(&[]).await;
    let mut writer = open(&sink, &[0]).await;
    commit(&mut writer, 0, 0..1).await?;
    commit(&mut writer, 0, 1..1).await?;
    assert_eq!(lake.table().snapshots().len(), 1);

    lake.contents.lock().table = None;
    assert_eq!(sink.open(&partitions(&[0])).await?.1, [].into());
    assert_fails(
        commit(&mut writer, 0, 1..1).await,
        false,
        "dropped or replaced",
    );
    Ok(())
}

#[tokio::test]
async fn upkeep_keeps_all_rows_and_their_sequence_numbers() -> Result<()> {
    let lake = FakeLake::start().await;
    let sink = lake.sink(&[("iceberg.snapshot.retention.ms", "0")]).await;
    let mut writer = open(&sink, &[0]).await;
    commit(&mut writer, 0, 0..1).await?;

    let count = MERGE_THRESHOLD as i64;
    for offset in 1..=count {
        commit(&mut writer, 0, offset..offset + 1).await?;
    }

    assert_has_rows(&lake, 0..count + 1);
    assert_eq!(lake.manifests().len(), 2);
    let mut numbers = Vec::from_iter(
        lake.entries()
            .iter()
            .filter_map(|entry| entry.sequence_number),
    );
    numbers.sort();
    assert_eq!(numbers, Vec::from_iter(1..=count));

    let table = lake.table();
    assert!(table.snapshots().len() <= MIN_EXPIRED + 2);
    let objects = &lake.contents.lock().objects;
    let lists = objects
        .keys()
        .filter(|location| location.contains("/snap-"));
    assert_eq!(lists.count(), table.snapshots().len());
    Ok(())
}

/// Adds a snapshot with the rows of the current one, as another writer would, and returns its ID.
fn add_snapshot(lake: &FakeLake, changes: serde_json::Value) -> i64 {
    let table = lake.table();
    let current = table.current_snapshot().expect("a snapshot");
    let id = table.next_sequence_number();
    let mut snapshot = json!({
        "snapshot-id": id,
        "parent-snapshot-id": current.snapshot_id(),
        "sequence-number": id,
        "timestamp-ms": clock::now_ms(),
        "manifest-list": current.manifest_list(),
        "summary": {"operation": "replace"},
    });
    for (name, value) in changes.as_object().expect("an object") {
        snapshot[name] = value.clone();
    }

    lake.update(json!({"action": "add-snapshot", "snapshot": snapshot}));
    id
}

fn remove_snapshot(lake: &FakeLake, id: Option<i64>) {
    lake.update(json!({"action": "remove-snapshots", "snapshot-ids": [id]}));
}

/// Makes enough commits for an expiry, and returns the next offset.
async fn commit_until_expiry(writer: &mut Box<dyn TopicWriter>, start: i64) -> Result<i64> {
    let end = start + MIN_EXPIRED as i64 + 2;
    for offset in start..end {
        commit(writer, 0, offset..offset + 1).await?;
    }
    Ok(end)
}

#[tokio::test]
async fn expiry_keeps_the_history_back_to_another_writers_snapshot() -> Result<()> {
    let lake = FakeLake::start().await;
    let sink = lake.sink(&[("iceberg.snapshot.retention.ms", "0")]).await;
    let mut writer = open(&sink, &[0]).await;
    commit(&mut writer, 0, 0..1).await?;
    let foreign = Some(add_snapshot(&lake, json!({})));
    set_ref(&lake, "main", "branch", foreign);

    let end = commit_until_expiry(&mut writer, 1).await?;
    assert_eq!(lake.table().snapshots().len() as i64, end + 1);

    remove_snapshot(&lake, foreign);
    commit(&mut writer, 0, end..end + 1).await?;
    assert_eq!(lake.table().snapshots().len(), 1);
    Ok(())
}

#[tokio::test]
async fn expiry_deletes_no_file_that_a_forged_snapshot_names() -> Result<()> {
    let lake = FakeLake::start().await;
    let sink = lake.sink(&[("iceberg.snapshot.retention.ms", "0")]).await;
    let mut writer = open(&sink, &[0]).await;
    commit(&mut writer, 0, 0..1).await?;

    let victim = lake.entries()[0].file_path().to_owned();
    let summary = json!({"operation": "append", "millrace.connector": "lake"});
    let forged = add_snapshot(&lake, json!({"manifest-list": victim, "summary": summary}));
    let end = commit_until_expiry(&mut writer, 1).await?;

    assert!(lake.table().snapshot_by_id(forged).is_none());
    assert_has_rows(&lake, 0..end);
    Ok(())
}

#[tokio::test]
async fn history_without_a_parent_is_a_rollback_only_if_the_sinks_snapshot_remains() -> Result<()> {
    let lake = FakeLake::start().await;
    let sink = lake.sink(&[]).await;
    commit(&mut open(&sink, &[0]).await, 0, 0..1).await?;
    let own = lake.table().current_snapshot_id();

    let root = add_snapshot(&lake, json!({"parent-snapshot-id": null}));
    set_ref(&lake, "main", "branch", Some(root));
    assert_fails(sink.open(&partitions(&[0])).await, true, "rolled back");

    remove_snapshot(&lake, own);
    commit(&mut open(&sink, &[0]).await, 0, 1..2).await
}

#[tokio::test]
async fn rows_for_hundreds_of_partitions_wait_for_the_commit_interval() -> Result<()> {
    let lake = FakeLake::start().await;
    let sink = lake.sink(&[]).await;
    let mut writer = open(&sink, &[0]).await;
    for offset in 0..2000 {
        let mut record = numbered(offset);
        record.timestamp_ms = Some(offset % 365 * 86_400_000);
        assert_eq!(writer.append(&record).await?, Ok(()));
    }
    assert!(!writer.is_full());
    Ok(())
}

#[test]
fn only_locations_in_s3_are_accepted() {
    assert!(split_location("s3a://my.bucket/a/b").is_ok());
    for location in [
        "file:///etc/passwd",
        "/etc/passwd",
        "gs://b/a",
        "s3://a@b/c",
        "s3://b/../c",
    ] {
        assert!(split_location(location).is_err(), "{location}");
    }
}
