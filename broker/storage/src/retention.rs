//! Retention: computes the new log start offset from age and size limits, and drops the data below
//! it.
//!
//! The two steps are separate because the log start offset is replicated. The leader computes and
//! proposes it, and each replica drops data after applying it. The log start offset can fall inside
//! a sealed run, but only whole runs are dropped, which frees whole files.

use super::error::Error;
use super::log_dir::LogDir;
use super::seal::{self, Checkpoint, RowUpdate, SealReport};
use super::{aborted, spans};
use millrace_common::append_times::AppendTimes;
use millrace_common::ids::Offset;
use millrace_common::ports::RaftGroupId;
use std::collections::BTreeMap;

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
        let mut update = RowUpdate::with_checkpoint(group, checkpoint);
        for run in runs.below(checkpoint.log_start()) {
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
