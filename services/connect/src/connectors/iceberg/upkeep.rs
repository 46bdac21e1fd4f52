//! Keeps a table's metadata small, by merging the sink's manifests and expiring its snapshots.
//!
//! Each commit adds a manifest, which every query must open, and a snapshot, which every load of
//! the table returns. Upkeep touches nothing that other writers have added, and deletes only the
//! manifest lists of the snapshots that it has expired. A failure is logged, and does not keep
//! records from being committed.

use super::catalog::CommitOutcome;
use super::snapshot::{
    CONNECTOR_PROPERTY, MANIFEST_PREFIX, history, manifest_list_suffix, write_manifest,
};
use super::table::{Table, TableState};
use crate::error::Result;
use crate::task::within;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use iceberg::spec::{
    MAIN_BRANCH, Manifest, ManifestContentType, ManifestFile, ManifestWriter, SnapshotRef,
    SnapshotRetention,
};
use iceberg::{TableRequirement, TableUpdate};
use millrace_process::clock;
use std::collections::HashSet;
use std::time::Duration;

/// Manifests are merged when this many are small.
pub const MERGE_THRESHOLD: usize = 100;
const SMALL_MANIFEST_BYTES: i64 = 1 << 20;
/// Bounds the manifests of one merge, whose entries are all in memory.
const MAX_MERGED_BYTES: i64 = 4 << 20;
/// Bounds a connector's snapshots, which take about 700 bytes each, if it commits often.
const MAX_SNAPSHOTS: usize = 2000;
/// Beyond this, the table's metadata is about half as large as AWS Glue allows.
const MAX_KEPT_FOR_OTHER_WRITERS: usize = 15_000;
/// Expiring takes a commit of its own, and therefore waits for this many snapshots.
pub const MIN_EXPIRED: usize = 10;
const MAX_EXPIRED: usize = 200;
const MAX_CONCURRENT_REQUESTS: usize = 8;
/// Leaves most of the time limit of a commit to the records.
const UPKEEP_TIMEOUT: Duration = Duration::from_secs(30);

/// Replaces many small manifests with one, which belongs to the new snapshot `snapshot_id`.
pub async fn merge_manifests(
    table: &Table,
    state: &TableState,
    snapshot_id: i64,
    manifests: &mut Vec<ManifestFile>,
) {
    let small = select_manifests(manifests, state.metadata.default_partition_spec_id());
    if small.is_empty() || !table.config().boolean("iceberg.upkeep.enabled") {
        return;
    }

    let merge = write_merged(state, snapshot_id, &small);
    match within(UPKEEP_TIMEOUT, "the object store", merge).await {
        Ok(merged) => {
            manifests.retain(|manifest| !small.contains(manifest));
            manifests.push(merged);
        }
        Err(error) => tracing::warn!(table = table.full_name, %error, "cannot merge manifests"),
    }
}

/// Returns the smallest of the sink's manifests, or none if a merge is not due.
fn select_manifests(manifests: &[ManifestFile], spec_id: i32) -> Vec<ManifestFile> {
    let is_small_and_own = |manifest: &&ManifestFile| {
        let name = manifest
            .manifest_path
            .rsplit('/')
            .next()
            .unwrap_or_default();
        name.starts_with(MANIFEST_PREFIX)
            && manifest.content == ManifestContentType::Data
            && manifest.partition_spec_id == spec_id
            && manifest.manifest_length < SMALL_MANIFEST_BYTES
    };
    let mut small = Vec::from_iter(manifests.iter().filter(is_small_and_own));
    if small.len() < MERGE_THRESHOLD {
        return Vec::new();
    }

    small.sort_by_key(|manifest| manifest.manifest_length);
    let mut bytes = 0;
    let fitting = small.into_iter().take_while(|manifest| {
        bytes += manifest.manifest_length;
        bytes <= MAX_MERGED_BYTES
    });
    fitting.cloned().collect()
}

async fn write_merged(
    state: &TableState,
    snapshot_id: i64,
    manifests: &[ManifestFile],
) -> Result<ManifestFile> {
    let contents: Vec<_> = stream::iter(manifests)
        .map(|manifest| state.storage.read(&manifest.manifest_path))
        .buffered(MAX_CONCURRENT_REQUESTS)
        .try_collect()
        .await?;

    // Each file keeps its sequence numbers, which decide which delete files apply to it. An entry
    // without them inherits those of its manifest.
    let add_entries = |writer: &mut ManifestWriter| {
        for (manifest, content) in manifests.iter().zip(contents) {
            let parsed = Manifest::parse_avro(&content)?;
            for entry in parsed.entries().iter().filter(|entry| entry.is_alive()) {
                writer.add_existing_file(
                    entry.data_file.clone(),
                    entry.snapshot_id.unwrap_or(manifest.added_snapshot_id),
                    entry.sequence_number.unwrap_or(manifest.sequence_number),
                    entry
                        .file_sequence_number
                        .or(Some(manifest.sequence_number)),
                )?;
            }
        }
        Ok(())
    };

    let schema = state.metadata.current_schema().clone();
    let spec = state.metadata.default_partition_spec();
    write_manifest(state, snapshot_id, schema, spec, add_entries).await
}

/// Expires the connector's old snapshots, if `before`, the state before a commit, had enough.
pub async fn expire_snapshots(table: &Table, before: TableState) {
    if !table.config().boolean("iceberg.upkeep.enabled") {
        return;
    }

    let kept = depth_of_other_writers(table, &before);
    if kept > MAX_KEPT_FOR_OTHER_WRITERS {
        tracing::warn!(
            table = table.full_name,
            kept,
            "cannot expire snapshots that follow a tag, a branch or a snapshot of another writer; \
             expire the table's old snapshots with a query engine"
        );
    }

    let is_due = select_snapshots(table, &before).len() >= MIN_EXPIRED;
    drop(before);

    if is_due && let Err(error) = within(UPKEEP_TIMEOUT, "the catalog", expire(table)).await {
        tracing::warn!(table = table.full_name, %error, "cannot expire snapshots");
    }
}

async fn expire(table: &Table) -> Result<()> {
    let Some(state) = table.load().await? else {
        return Ok(());
    };
    let expired = select_snapshots(table, &state);
    if expired.is_empty() {
        return Ok(());
    }

    // A branch or a tag that has moved may need one of the snapshots.
    let mut requirements = vec![TableRequirement::UuidMatch {
        uuid: state.metadata.uuid(),
    }];
    for (name, reference) in &state.refs {
        requirements.push(TableRequirement::RefSnapshotIdMatch {
            r#ref: name.clone(),
            snapshot_id: Some(reference.snapshot_id),
        });
    }
    let removal = TableUpdate::RemoveSnapshots {
        snapshot_ids: expired
            .iter()
            .map(|snapshot| snapshot.snapshot_id())
            .collect(),
    };
    if table.commit(&requirements, &[removal]).await? == CommitOutcome::Conflict {
        return Ok(());
    }

    // Some catalogs accept a removal and keep the snapshots, so only their absence is evidence.
    let Some(after) = table.load().await? else {
        return Ok(());
    };
    let removed = expired.iter().filter(|snapshot| {
        after
            .metadata
            .snapshot_by_id(snapshot.snapshot_id())
            .is_none()
    });
    let suffix = manifest_list_suffix(table);
    let lists = removed.map(|snapshot| snapshot.manifest_list());
    stream::iter(lists.filter(|location| location.ends_with(&suffix)))
        .map(|location| after.storage.delete(location))
        .buffer_unordered(MAX_CONCURRENT_REQUESTS)
        .try_collect()
        .await
}

/// The limits for the snapshots of one table.
struct Retention {
    /// Snapshots up to this time may expire.
    oldest_ms: i64,
    /// The branch `main` keeps at least this many snapshots.
    min_count: usize,
    /// The connector's oldest snapshots beyond this count may expire regardless of their age.
    max_count: usize,
}

impl Retention {
    /// Returns `None` if the table forbids expiry.
    fn of(table: &Table, state: &TableState) -> Option<Retention> {
        let property = |name: &str| state.metadata.properties().get(name);
        if property("gc.enabled").is_some_and(|value| value.eq_ignore_ascii_case("false")) {
            return None;
        }

        // The branch's settings take precedence over the table's, and those over the connector's.
        let mut min_count =
            property("history.expire.min-snapshots-to-keep").and_then(|text| text.parse().ok());
        let mut max_age_ms =
            property("history.expire.max-snapshot-age-ms").and_then(|text| text.parse().ok());
        if let Some(SnapshotRetention::Branch {
            min_snapshots_to_keep,
            max_snapshot_age_ms,
            ..
        }) = state.refs.get(MAIN_BRANCH).map(|main| &main.retention)
        {
            min_count = min_snapshots_to_keep.or(min_count);
            max_age_ms = max_snapshot_age_ms.or(max_age_ms);
        }

        let default_age_ms = table.config().number("iceberg.snapshot.retention.ms") as i64;
        Some(Retention {
            oldest_ms: clock::now_ms().saturating_sub(max_age_ms.unwrap_or(default_age_ms)),
            min_count: min_count.unwrap_or(1).max(1) as usize,
            max_count: if max_age_ms.is_some() {
                usize::MAX
            } else {
                MAX_SNAPSHOTS
            },
        })
    }
}

/// Returns the oldest of the connector's snapshots that no retention rule and no reference needs.
fn select_snapshots<'a>(table: &Table, state: &'a TableState) -> Vec<&'a SnapshotRef> {
    let Some(retention) = Retention::of(table, state) else {
        return Vec::new();
    };
    let needed = needed_snapshots(table, state, retention.min_count);

    let snapshots = state.metadata.snapshots();
    let mut own = Vec::from_iter(snapshots.filter(|snapshot| is_own(table, snapshot)));
    own.sort_by_key(|snapshot| snapshot.sequence_number());
    let excess = own.len().saturating_sub(retention.max_count);

    // The newest snapshot stays, because it shows that the table has not been rolled back.
    own.pop();
    own.into_iter()
        .enumerate()
        .filter(|(index, snapshot)| {
            *index < excess || snapshot.timestamp_ms() <= retention.oldest_ms
        })
        .map(|(_, snapshot)| snapshot)
        .filter(|snapshot| !needed.contains(&snapshot.snapshot_id()))
        .take(MAX_EXPIRED)
        .collect()
}

/// Returns the IDs of the snapshots that branches, tags and other writers need.
fn needed_snapshots(table: &Table, state: &TableState, min_count: usize) -> HashSet<i64> {
    let mut needed = referenced_snapshots(state);
    if let Some(main) = state.refs.get(MAIN_BRANCH) {
        let count = min_count.max(depth_of_other_writers(table, state));
        let snapshots = history(&state.metadata, main.snapshot_id).take(count);
        needed.extend(snapshots.map(|snapshot| snapshot.snapshot_id()));
    }
    needed
}

/// Returns the IDs of the tagged snapshots, and of the history of every branch except `main`.
fn referenced_snapshots(state: &TableState) -> HashSet<i64> {
    let mut referenced = HashSet::new();
    for (_, reference) in state.refs.iter().filter(|(name, _)| *name != MAIN_BRANCH) {
        let count = match reference.retention {
            SnapshotRetention::Branch { .. } => usize::MAX,
            SnapshotRetention::Tag { .. } => 1,
        };
        let snapshots = history(&state.metadata, reference.snapshot_id).take(count);
        referenced.extend(snapshots.map(|snapshot| snapshot.snapshot_id()));
    }
    referenced
}

/// Returns how many snapshots of `main` are newer than the oldest snapshot that another writer has
/// added, tagged or made part of a branch.
///
/// These must stay, or that snapshot would no longer be an ancestor of `main`. Iceberg 1.9 for Java
/// would regard it as rolled back, and delete its data files when it expires the snapshot.
fn depth_of_other_writers(table: &Table, state: &TableState) -> usize {
    let Some(current_id) = state.metadata.current_snapshot_id() else {
        return 0;
    };
    let main = Vec::from_iter(history(&state.metadata, current_id));
    let referenced = referenced_snapshots(state);
    let oldest = main.iter().rposition(|snapshot| {
        !is_own(table, snapshot) || referenced.contains(&snapshot.snapshot_id())
    });
    oldest.unwrap_or(0)
}

fn is_own(table: &Table, snapshot: &SnapshotRef) -> bool {
    let properties = &snapshot.summary().additional_properties;
    let connector = properties.get(CONNECTOR_PROPERTY);
    connector.is_some_and(|connector| connector == table.connector())
}
