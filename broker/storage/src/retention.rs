//! Retention: computes the new log start offset from age and size limits, and drops the data below
//! it.
//!
//! The two steps are separate because the log start offset is replicated. The leader computes and
//! proposes it, and each replica drops data after applying it. The log start offset can fall inside
//! a sealed run, but only whole runs are dropped, which frees whole files.

use super::error::Error;
use super::log_dir::{GroupStorage, LogDir};
use super::seal::{self, Checkpoint, RowUpdate, SealReport};
use super::{aborted, spans};
use millrace_common::append_times::AppendTimes;
use millrace_common::ids::Offset;
use millrace_common::ports::RaftGroupId;
use std::collections::BTreeMap;
use std::sync::Arc;

/// `retention.ms` and `retention.bytes`. `None` means unlimited (-1).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Retention {
    pub max_age_ms: Option<i64>,
    pub max_bytes: Option<u64>,
    /// How far each limit may be exceeded before a part of a run expires, which requires reading
    /// the run's index.
    pub slack_ms: i64,
    pub slack_bytes: u64,
}

/// Returns the log start offset that `retention` calls for, at most `high_watermark`, or `None`
/// if it does not need to advance.
///
/// Spans are treated like Kafka's segments. A span expires by size when the committed data
/// after it still reaches the limit, and by age when its newest record is too old.
pub fn start_offset(
    log_dir: &LogDir,
    group: RaftGroupId,
    retention: Retention,
    now_ms: i64,
    log_start: Offset,
    high_watermark: Offset,
    append_times: &AppendTimes,
) -> Result<Option<Offset>, Error> {
    let mut spans = spans::between(log_dir, group, log_start, high_watermark, append_times)?;
    let mut start = log_start;
    if let Some(max_bytes) = retention.max_bytes {
        start = spans.start_of_suffix(max_bytes, retention.slack_bytes);
        spans.skip_to(start);
    }
    if let Some(max_age_ms) = retention.max_age_ms {
        let cutoff_ms = now_ms.saturating_sub(max_age_ms).saturating_sub(1);
        start = spans.end_of_old_prefix(cutoff_ms, retention.slack_ms);
    }
    Ok((start > log_start).then_some(start))
}

/// Drops the runs below the log start offset of `checkpoint`: first their rows, then their
/// files.
pub fn expire(log_dir: &LogDir, checkpoint: &Checkpoint) -> Result<u64, Error> {
    expire_groups(log_dir, std::slice::from_ref(checkpoint), u64::MAX)
}

/// Like [`expire`] for several groups. Drops the oldest runs first, stops at about
/// `max_bytes`, and returns the bytes dropped.
///
/// All groups share one row update, because its syncs compete with the log's.
pub fn expire_groups(
    log_dir: &LogDir,
    checkpoints: &[Checkpoint],
    max_bytes: u64,
) -> Result<u64, Error> {
    let mut bytes = 0;
    let mut bytes_by_group = BTreeMap::new();
    let mut updates = Vec::new();
    for checkpoint in checkpoints {
        // The group was deleted concurrently.
        let Ok(group) = log_dir.groups.get(checkpoint.group) else {
            continue;
        };

        let runs = group.runs();
        let needed_from = group.needed_from(checkpoint);
        let mut update = RowUpdate::with_checkpoint(group, checkpoint);
        for run in runs.below(needed_from) {
            if bytes >= max_bytes {
                break;
            }
            bytes += run.bytes;
            *bytes_by_group.entry(checkpoint.group).or_insert(0) += run.bytes;
            update.removed.push(run.clone());
        }

        if !update.removed.is_empty() {
            update.aborted = aborted::removals(log_dir, checkpoint.group, &update.removed)?;
            updates.push(update);
        }
    }

    for rejected in seal::write_rows(log_dir, updates, &mut SealReport::default())? {
        bytes -= bytes_by_group[&rejected];
    }
    log_dir.counters.expired(bytes);
    Ok(bytes)
}

/// The records that a follower may drop before its own log says so.
pub struct EarlyDrop {
    pub group: Arc<GroupStorage>,
    /// The new first offset. It must not exceed the follower's high watermark: if the follower won
    /// an unclean election, new records would otherwise get offsets that count as dropped.
    pub offset: Offset,
    /// The leader's committed start. The runs of an unfinished snapshot transfer lie beyond the
    /// high watermark, and are dropped if they end at or below this offset.
    pub committed_start: Offset,
}

/// Drops records on the word of their leaders. A follower on a full disk cannot append the entries
/// that come before a new log start, so it would otherwise never free its space.
///
/// The offset is stored in the same update that removes the runs. From then on, a read below it
/// fails with [`Error::Hole`], and sealing skips those records. The state machine is left alone,
/// so it remains a function of the raft log.
pub fn drop_early(log_dir: &LogDir, drops: &[EarlyDrop]) -> Result<(), Error> {
    let mut updates = Vec::new();
    let mut bytes_by_group = BTreeMap::new();
    for drop in drops {
        let group = drop.group.clone();
        let id = group.id();
        let runs = group.runs();
        let removed = runs.below(drop.offset.max(drop.committed_start));
        if removed.is_empty() && drop.offset <= group.dropped_to() {
            continue;
        }

        let mut update = RowUpdate::new(group);
        update.cleanup.dropped_to = Some(drop.offset);
        update.aborted = aborted::removals(log_dir, id, removed)?;
        update.removed = removed.to_vec();
        bytes_by_group.insert(id, removed.iter().map(|run| run.bytes).sum::<u64>());
        updates.push(update);
    }
    if updates.is_empty() {
        return Ok(());
    }

    // A rejected update is repeated after the leader's next response.
    for rejected in seal::write_rows(log_dir, updates, &mut SealReport::default())? {
        bytes_by_group.remove(&rejected);
    }
    log_dir.counters.expired(bytes_by_group.values().sum());
    log_dir.erasure.note_removal();
    Ok(())
}

/// Returns the size of a group's records, sealed and unsealed.
pub fn group_bytes(log_dir: &LogDir, group: RaftGroupId) -> Result<u64, Error> {
    group_bytes_from(log_dir, group, Offset(0))
}

/// Like [`group_bytes`], without the runs and entries that are entirely below `from`.
pub fn group_bytes_from(log_dir: &LogDir, group: RaftGroupId, from: Offset) -> Result<u64, Error> {
    let group = log_dir.groups.get(group)?;

    // The lock keeps entries from moving to a run between the two counts.
    let runs = &group.sealed.lock().runs;
    let expired: u64 = runs.below(from).iter().map(|run| run.bytes).sum();
    let unsealed_from = from.max(runs.end_offset());
    let unsealed = group
        .log
        .bytes_between(unsealed_from, Offset(i64::MAX), u64::MAX);
    Ok(runs.bytes() - expired + unsealed)
}

/// Estimates the size of the records in `offsets`, from the indexes of their runs.
pub fn estimate_bytes(
    log_dir: &LogDir,
    group: RaftGroupId,
    offsets: std::ops::Range<Offset>,
) -> Result<u64, Error> {
    let append_times = AppendTimes::default();
    let spans = spans::between(log_dir, group, offsets.start, offsets.end, &append_times)?;
    Ok(spans.estimate_bytes())
}

/// Like [`group_bytes_from`], but the run that contains `from` counts in proportion to its offsets
/// from there on. Never waits for the disk.
pub fn approximate_bytes_from(
    log_dir: &LogDir,
    group: RaftGroupId,
    from: Offset,
) -> Result<u64, Error> {
    let bytes = group_bytes_from(log_dir, group, from)?;
    let runs = log_dir.groups.get(group)?.runs();
    let Some(run) = runs.from(from).first().filter(|run| run.base_offset < from) else {
        return Ok(bytes);
    };

    let skipped = (from - run.base_offset) as f64 / (run.next_offset - run.base_offset) as f64;
    Ok(bytes.saturating_sub((run.bytes as f64 * skipped) as u64))
}
