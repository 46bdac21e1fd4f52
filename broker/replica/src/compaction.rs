//! Log compaction of one partition: selects sealed runs, cleans them and writes them back.
//!
//! The cleaner decides what to keep of each batch. This module runs it over the sealed runs, and
//! `cleanup_plan` decides when. Unsealed records are never compacted, just as Kafka never compacts
//! the active segment. They are sealed for compaction when Kafka would roll a new segment.

use crate::cleanup_plan;
use bytes::{Bytes, BytesMut};
use millrace_common::append_times::AppendTimes;
use millrace_common::ids::Offset;
use millrace_common::ports::RaftGroupId;
use millrace_partition::aborted::AbortedTransaction;
use millrace_partition::cleaner::{
    self, AbortedRange, AbortedRanges, CleanedBatch, Cleaner, CleanerPolicy, LastProducerBatch,
    OffsetMap, OffsetMapSettings,
};
use millrace_partition::config::TopicConfig;
use millrace_storage as storage;
use millrace_storage::compact::RunEntry;
use millrace_storage::log_dir::LogDir;
use millrace_storage::rows::SealedRun;
use millrace_storage::{compact, purge};
use millrace_wire::Batch;
use millrace_wire::batch::{BatchHeader, MAX_DECOMPRESSED_BATCH_BYTES, split};
use std::collections::HashMap;

/// The external inputs to a compaction round: time, offsets, memory limits and randomness.
#[derive(Clone, Debug)]
pub struct CompactionParams {
    pub now_ms: i64,
    pub log_start: Offset,
    /// Records at or above this offset are not compacted.
    pub last_stable: Offset,
    pub append_times: AppendTimes,
    /// [`CompactionReport::delete_horizon_ms`] of the last complete round, or 0 if it is unknown.
    pub delete_horizon_ms: i64,
    pub buffer_bytes: usize,
    /// The maximum size of the runs rewritten in one step. A step includes at least one run.
    pub step_bytes: u64,
    /// A new random key for each round.
    pub hash_key: [u64; 2],
    /// Forces the round because a record has waited for `max.compaction.lag.ms`.
    pub is_overdue: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CompactionReport {
    pub bytes_before: u64,
    pub bytes_after: u64,
    /// The end of the clean part of the log if the round is complete. Records below this offset may
    /// have been removed even if it is not.
    pub cleaned_to: Offset,
    /// False if the round was stopped or the runs changed concurrently. Rewritten runs are kept,
    /// and a later round does the rest.
    pub is_complete: bool,
    /// True if the round ended early because its key map was full.
    pub is_map_full: bool,
    /// The earliest time at which a tombstone that the round kept expires, or `i64::MAX`.
    pub delete_horizon_ms: i64,
}

#[derive(Clone, Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Storage(#[from] storage::Error),
    #[error(transparent)]
    Cleaner(#[from] cleaner::Error),
    #[error("cannot split the entry at offset {base}: {reason}")]
    Entry { base: Offset, reason: String },
}

/// Runs one compaction round in steps, starting at the log start. Returns `None` if no round was
/// worthwhile or no step could be completed.
///
/// Each step is durable before the next one starts, and the log is marked clean only by the last
/// step. A round can therefore stop at any point and be restarted. `should_continue` is called
/// between steps.
pub fn compact(
    log_dir: &LogDir,
    group: RaftGroupId,
    config: &TopicConfig,
    params: &CompactionParams,
    producers: &HashMap<i64, LastProducerBatch>,
    aborted: &dyn Fn(Offset, Offset) -> Result<Vec<AbortedTransaction>, storage::Error>,
    should_continue: &mut dyn FnMut() -> bool,
) -> Result<Option<CompactionReport>, Error> {
    let Some(end) = cleanup_plan::round_end(log_dir, group, config, params)? else {
        return Ok(None);
    };
    let (mut round, cleaned_to) = log_dir.groups.sealed_runs(group)?;
    round.retain(|run| run.base_offset < end);

    // Map each key in the dirty part of the log to its newest offset.
    let first = round.first().map_or(cleaned_to, |run| run.base_offset);
    let aborted: AbortedRanges = aborted(first, end)?
        .into_iter()
        .map(AbortedRange::from)
        .collect();
    let from = cleaned_to.max(first);
    let settings = OffsetMapSettings {
        memory_bytes: params.buffer_bytes,
        max_keys: (end.0 - from.0).unsigned_abs(),
        hash_key: params.hash_key,
        from: from.0,
        limit_bytes: MAX_DECOMPRESSED_BATCH_BYTES,
    };
    let dirty = round
        .iter()
        .filter(|run| run.next_offset > cleaned_to)
        .flat_map(|run| match read_batches(log_dir, group, run) {
            Ok(batches) => batches.into_iter().map(|(_, batch)| Ok(batch)).collect(),
            Err(error) => vec![Err(error)],
        })
        .take_while(|batch: &Result<Batch, Error>| match batch {
            Ok(batch) => batch.header().next_offset() <= end.0,
            Err(_) => true,
        });
    let map = OffsetMap::build(settings, &aborted, dirty)?;

    // Runs beyond the end of the map would not change.
    round.retain(|run| run.base_offset.0 < map.end());
    let policy = CleanerPolicy {
        now_ms: params.now_ms,
        delete_retention_ms: config.delete_retention_ms,
        // The round may reach the log end, which consumers must still be able to reach.
        round_end: round.last().map(|run| run.next_offset.min(end).0),
        limit_bytes: MAX_DECOMPRESSED_BATCH_BYTES,
    };
    let mut cleaner = Cleaner::new(&map, policy, &aborted, producers);

    let mut report = CompactionReport {
        bytes_before: 0,
        bytes_after: 0,
        cleaned_to: if map.is_full() {
            Offset(map.end())
        } else {
            end
        },
        is_complete: false,
        is_map_full: map.is_full(),
        delete_horizon_ms: i64::MAX,
    };
    let mut steps = split_into_steps(&round, params.step_bytes)
        .into_iter()
        .peekable();
    while let Some(step) = steps.next() {
        let is_last = steps.peek().is_none();
        // A snapshot transfer may have pruned these runs since the previous step. Skipping them
        // would keep values whose tombstones a later step removes.
        let (current, _) = log_dir.groups.sealed_runs(group)?;
        if !step.iter().all(|run| current.contains(run)) {
            break;
        }

        let purge_limit = purge::limit(log_dir, group, params.now_ms)?;
        cleaner.set_purge_limit(purge_limit.map(|limit| limit.0));
        let (entries, is_changed) =
            clean_runs(log_dir, group, step, report.cleaned_to, &mut cleaner)?;
        let bytes_after = entries
            .iter()
            .map(|entry| entry.batches.len() as u64)
            .sum::<u64>();
        if is_changed || (is_last && report.cleaned_to != cleaned_to) {
            let cleaned_to = if is_last {
                report.cleaned_to
            } else {
                cleaned_to
            };
            let purged_to = cleaner.take_purged_to().map(Offset);
            if !compact::replace_runs(log_dir, group, step, entries, cleaned_to, purged_to)? {
                break;
            }
        }

        report.bytes_before += step.iter().map(|run| run.bytes).sum::<u64>();
        report.bytes_after += bytes_after;
        report.is_complete = is_last;
        if !is_last && !should_continue() {
            break;
        }
    }

    report.delete_horizon_ms = cleaner.delete_horizon_ms();
    Ok((report.bytes_before > 0 || report.is_complete).then_some(report))
}

/// Cleans `runs` below `end`. Returns the surviving entries and whether anything changed.
fn clean_runs(
    log_dir: &LogDir,
    group: RaftGroupId,
    runs: &[SealedRun],
    end: Offset,
    cleaner: &mut Cleaner<'_>,
) -> Result<(Vec<RunEntry>, bool), Error> {
    let mut entries: Vec<RunEntry> = Vec::new();
    let mut is_changed = false;
    for run in runs {
        for (base, batch) in read_batches(log_dir, group, run)? {
            let cleaned = if batch.header().base_offset < end.0 {
                cleaner.clean(&batch)?
            } else {
                CleanedBatch::Keep(batch.bytes().clone())
            };
            is_changed |= !matches!(cleaned, CleanedBatch::Keep(_));
            if let Some(bytes) = cleaned.into_bytes() {
                // The maximum timestamp of the surviving records.
                let header = BatchHeader::decode(&bytes);
                let newest_ms = header.map_or(-1, |header| header.max_timestamp_ms);
                push(&mut entries, base, bytes, newest_ms);
            }
        }
    }
    Ok((entries, is_changed))
}

/// Splits `runs` into groups of adjacent runs that are rewritten together.
fn split_into_steps(mut runs: &[SealedRun], step_bytes: u64) -> Vec<&[SealedRun]> {
    let mut steps = Vec::new();
    while !runs.is_empty() {
        let mut bytes = 0;
        let fits = |run: &&SealedRun| {
            bytes += run.bytes;
            bytes <= step_bytes
        };
        let (step, rest) = runs.split_at(runs.iter().take_while(fits).count().max(1));
        steps.push(step);
        runs = rest;
    }
    steps
}

/// Returns the batches of a run, each with the base offset of its entry.
pub(super) fn read_batches(
    log_dir: &LogDir,
    group: RaftGroupId,
    run: &SealedRun,
) -> Result<Vec<(Offset, Batch)>, Error> {
    let mut found = Vec::new();
    let mut failure = None;
    log_dir.runs.scan(group, run, &mut |base, data| {
        for batch in split(Bytes::copy_from_slice(data)) {
            match batch {
                Ok(batch) => found.push((base, batch)),
                Err(error) => {
                    failure = Some(Error::Entry {
                        base,
                        reason: error.to_string(),
                    });
                    return false;
                }
            }
        }
        true
    })?;
    // The replica was deleted or moved away. If it moves back with the same runs, an empty result
    // would replace them.
    if found.is_empty() && failure.is_none() && run.bytes > 0 {
        return Err(storage::Error::UnknownGroup(group).into());
    }
    failure.map_or(Ok(found), Err)
}

/// Adds a batch to `entries`, keeping the batches of one entry together.
pub(super) fn push(entries: &mut Vec<RunEntry>, base: Offset, batch: Bytes, max_timestamp_ms: i64) {
    match entries.last_mut() {
        Some(last) if last.base == base => {
            // The entry of a mirror can have thousands of batches. Its buffer has one owner, so
            // the conversion reuses the buffer instead of copying it for each batch.
            let mut joined = BytesMut::from(std::mem::take(&mut last.batches));
            joined.extend_from_slice(&batch);
            last.batches = joined.freeze();
            last.max_timestamp_ms = last.max_timestamp_ms.max(max_timestamp_ms);
        }
        _ => entries.push(RunEntry {
            base,
            batches: batch,
            max_timestamp_ms,
        }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entry_is_not_copied_for_each_of_its_batches() {
        let mut entries = Vec::new();
        let mut addresses = Vec::new();
        for _ in 0..1_000 {
            push(&mut entries, Offset(0), Bytes::from_static(b"batch"), 0);
            addresses.push(entries[0].batches.as_ptr());
        }

        addresses.dedup();
        assert!(addresses.len() < 20, "{} copies", addresses.len());
        assert_eq!(entries[0].batches, b"batch".repeat(1_000));
    }
}
