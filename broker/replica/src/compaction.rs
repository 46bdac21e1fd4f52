//! Log compaction of one partition: selects sealed runs, cleans them and writes them back.
//!
//! The cleaner decides what to keep of each batch. This module runs it over the sealed runs and
//! decides when a round is worthwhile. Unsealed records are never compacted, just as Kafka never
//! compacts the active segment. They are sealed for compaction when Kafka would roll a new segment.

use bytes::{Bytes, BytesMut};
use millrace_common::ids::Offset;
use millrace_common::ports::GroupId;
use millrace_partition::aborted::AbortedTransaction;
use millrace_partition::cleaner::{
    self, AbortedRange, AbortedRanges, CleanedBatch, Cleaner, CleanerPolicy, LastProducerBatch,
    OffsetMap, OffsetMapSettings,
};
use millrace_partition::config::TopicConfig;
use millrace_storage as storage;
use millrace_storage::log_dir::LogDir;
use millrace_storage::rows::SealedRun;
use millrace_wire::Batch;
use millrace_wire::batch::{BatchHeader, split};
use std::collections::HashMap;

/// The maximum decompressed size of one batch.
pub(super) const MAX_DECOMPRESSED_BATCH_BYTES: usize = 128 << 20;

/// The external inputs to a compaction round: time, offsets, memory limits and randomness.
#[derive(Clone, Copy, Debug)]
pub struct CompactionParams {
    pub now_ms: i64,
    /// Records at or above this offset are not read.
    pub last_stable: Offset,
    pub buffer_bytes: usize,
    /// The maximum size of the runs rewritten in one step. A step includes at least one run.
    pub step_bytes: u64,
    /// A new random key for each round.
    pub hash_key: [u64; 2],
    /// Forces the round because a record has waited for `max.compaction.lag.ms`.
    pub is_overdue: bool,
}

/// Whether the unsealed tail should be sealed so that it can be compacted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SealDue {
    No,
    /// The tail has reached `segment.ms` or `segment.bytes`, and the dirty ratio justifies a round.
    ThresholdReached,
    /// The tail has waited for `max.compaction.lag.ms`.
    Overdue,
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
    group: GroupId,
    config: &TopicConfig,
    params: &CompactionParams,
    producers: &HashMap<i64, LastProducerBatch>,
    aborted: &dyn Fn(Offset, Offset) -> Result<Vec<AbortedTransaction>, storage::Error>,
    should_continue: &mut dyn FnMut() -> bool,
) -> Result<Option<CompactionReport>, Error> {
    let (runs, cleaned_to) = log_dir.sealed_runs(group)?;
    let Some(mut round) = plan(&runs, cleaned_to, config, params) else {
        return Ok(None);
    };
    let end = round.last().map_or(cleaned_to, |run| run.next_offset);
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
    let dirty = round.iter().filter(|run| run.next_offset > cleaned_to);
    let dirty = dirty.flat_map(|run| match read_batches(log_dir, group, run) {
        Ok(batches) => batches.into_iter().map(|(_, batch)| Ok(batch)).collect(),
        Err(error) => vec![Err(error)],
    });
    let map = OffsetMap::build(settings, &aborted, dirty)?;
    // Runs beyond the end of the map would not change.
    round.retain(|run| run.base_offset.0 < map.end());
    let policy = CleanerPolicy {
        now_ms: params.now_ms,
        delete_retention_ms: config.delete_retention_ms,
        // The round may reach the log end, which consumers must still be able to reach.
        round_end: round.last().map(|run| run.next_offset.0),
        limit_bytes: MAX_DECOMPRESSED_BATCH_BYTES,
    };
    let mut cleaner = Cleaner::new(&map, policy, &aborted, producers);
    let mut report = CompactionReport {
        bytes_before: 0,
        bytes_after: 0,
        cleaned_to: Offset(map.end()).min(end),
        is_complete: false,
    };
    let mut steps = split_into_steps(&round, params.step_bytes)
        .into_iter()
        .peekable();
    while let Some(step) = steps.next() {
        let is_last = steps.peek().is_none();
        // A snapshot transfer may have pruned these runs since the previous step. Skipping them
        // would keep values whose tombstones a later step removes.
        let (current, _) = log_dir.sealed_runs(group)?;
        if !step.iter().all(|run| current.contains(run)) {
            break;
        }
        let purge_limit = log_dir.purge_limit(group, params.now_ms)?;
        cleaner.set_purge_limit(purge_limit.map(|limit| limit.0));
        let (entries, is_changed) = clean_runs(log_dir, group, step, &mut cleaner)?;
        let bytes_after = entries
            .iter()
            .map(|(_, bytes, _)| bytes.len() as u64)
            .sum::<u64>();
        if is_changed || is_last {
            let cleaned_to = if is_last {
                report.cleaned_to
            } else {
                cleaned_to
            };
            let purged_to = cleaner.take_purged_to().map(Offset);
            if !log_dir.replace_purged_runs(group, step, entries, cleaned_to, purged_to)? {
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
    Ok((report.bytes_before > 0 || report.is_complete).then_some(report))
}

/// Decides whether the unsealed tail should be sealed for compaction.
pub fn seal_due(
    log_dir: &LogDir,
    group: GroupId,
    config: &TopicConfig,
    params: &CompactionParams,
) -> Result<SealDue, storage::Error> {
    // Records that are sealed between these two lookups are counted only once.
    let unsealed = log_dir.unsealed_entries(group)?;
    let (runs, cleaned_to) = log_dir.sealed_runs(group)?;
    let sealed_to = runs.last().map_or(Offset(0), |run| run.next_offset);
    let new = unsealed
        .iter()
        .filter(|(next, ..)| *next > sealed_to && *next <= params.last_stable);
    let new_bytes: u64 = new.clone().map(|(_, bytes, _)| bytes).sum();
    let Some(oldest_ms) = new.map(|(.., newest_ms)| *newest_ms).min() else {
        return Ok(SealDue::No);
    };
    let age_ms = params.now_ms.saturating_sub(oldest_ms);
    if age_ms >= config.max_compaction_lag_ms {
        return Ok(SealDue::Overdue);
    }
    let is_old = age_ms >= config.segment_ms || new_bytes >= config.segment_bytes;
    let bytes = |runs: &mut dyn Iterator<Item = &SealedRun>| runs.map(|run| run.bytes).sum::<u64>();
    let dirty_bytes =
        new_bytes + bytes(&mut runs.iter().filter(|run| run.next_offset > cleaned_to));
    let ratio = dirty_bytes as f64 / (new_bytes + bytes(&mut runs.iter())).max(1) as f64;
    let is_worth_it = is_old && ratio >= config.min_cleanable_dirty_ratio;
    Ok(if is_worth_it {
        SealDue::ThresholdReached
    } else {
        SealDue::No
    })
}

/// Cleans `runs`. Returns the surviving entries and whether anything changed.
fn clean_runs(
    log_dir: &LogDir,
    group: GroupId,
    runs: &[SealedRun],
    cleaner: &mut Cleaner<'_>,
) -> Result<(Vec<(Offset, Bytes, i64)>, bool), Error> {
    let mut entries: Vec<(Offset, Bytes, i64)> = Vec::new();
    let mut is_changed = false;
    for run in runs {
        for (base, batch) in read_batches(log_dir, group, run)? {
            let cleaned = cleaner.clean(&batch)?;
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

/// Selects the runs for a round: from the log start to the last run that is old enough. Returns
/// `None` unless the dirty ratio is high enough or compaction is overdue.
fn plan(
    runs: &[SealedRun],
    cleaned_to: Offset,
    config: &TopicConfig,
    params: &CompactionParams,
) -> Option<Vec<SealedRun>> {
    let old_enough = |run: &&SealedRun| {
        run.next_offset <= params.last_stable
            && (config.min_compaction_lag_ms == 0
                || params.now_ms.saturating_sub(run.max_timestamp_ms)
                    >= config.min_compaction_lag_ms)
    };
    let round: Vec<SealedRun> = runs.iter().take_while(old_enough).copied().collect();
    let dirty: Vec<&SealedRun> = round
        .iter()
        .filter(|run| run.next_offset > cleaned_to)
        .collect();
    let oldest_ms = dirty.iter().map(|run| run.max_timestamp_ms).min()?;
    let dirty_bytes: u64 = dirty.iter().map(|run| run.bytes).sum();
    let all_bytes: u64 = round.iter().map(|run| run.bytes).sum();
    let age_ms = params.now_ms.saturating_sub(oldest_ms);
    let overdue = params.is_overdue || age_ms >= config.max_compaction_lag_ms;
    let ratio = dirty_bytes as f64 / all_bytes.max(1) as f64;
    (overdue || ratio >= config.min_cleanable_dirty_ratio).then_some(round)
}

/// Returns the batches of a run, each with the base offset of its entry.
pub(super) fn read_batches(
    log_dir: &LogDir,
    group: GroupId,
    run: &SealedRun,
) -> Result<Vec<(Offset, Batch)>, Error> {
    let mut found = Vec::new();
    let mut failure = None;
    log_dir.scan_run(group, run, &mut |base, data| {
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
    failure.map_or(Ok(found), Err)
}

/// Adds a batch to `entries`, keeping the batches of one entry together.
pub(super) fn push(
    entries: &mut Vec<(Offset, Bytes, i64)>,
    base: Offset,
    batch: Bytes,
    max_timestamp_ms: i64,
) {
    match entries.last_mut() {
        Some((last, bytes, timestamp)) if *last == base => {
            let mut joined = BytesMut::with_capacity(bytes.len() + batch.len());
            joined.extend_from_slice(bytes);
            joined.extend_from_slice(&batch);
            *bytes = joined.freeze();
            *timestamp = (*timestamp).max(max_timestamp_ms);
        }
        _ => entries.push((base, batch, max_timestamp_ms)),
    }
}
