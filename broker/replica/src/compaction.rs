//! Log compaction of one partition: selects sealed runs, cleans them and writes them back.
//!
//! The cleaner decides what to keep of each batch. This module runs it over the sealed runs, and
//! `cleanup_plan` decides when. Unsealed records are never compacted, just as Kafka never compacts
//! the active segment. They are sealed for compaction when Kafka would roll a new segment.

use crate::cleanup_plan;
use bytes::Bytes;
use millrace_common::append_times::AppendTimes;
use millrace_common::ids::Offset;
use millrace_common::ports::RaftGroupId;
use millrace_partition::aborted::AbortedTransaction;
use millrace_partition::cleaner::{
    self, AbortedRange, AbortedRanges, Cleaner, CleanerPolicy, LastProducerBatch, OffsetMap,
    OffsetMapSettings,
};
use millrace_partition::config::TopicConfig;
use millrace_storage as storage;
use millrace_storage::log_dir::LogDir;
use millrace_storage::purge;
use millrace_storage::rows::{CleanupUpdate, SealedRun};
use millrace_storage::runs::rewrite::{RewritePlan, Rewriter};
use millrace_storage::runs::{RunEntries, close};
use millrace_wire::Batch;
use millrace_wire::batch::{MAX_DECOMPRESSED_BATCH_BYTES, split};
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
    pub load_factor: f64,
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
    #[error("the round was stopped")]
    Stopped,
}

impl Error {
    /// Returns true if the work was interrupted, and can be repeated. Damaged records are reported
    /// and repaired elsewhere.
    pub fn is_interruption(&self) -> bool {
        use storage::Error::{Damaged, RunsChanged, UnknownGroup};
        matches!(
            self,
            Error::Stopped | Error::Storage(RunsChanged(_) | UnknownGroup(_) | Damaged(_))
        )
    }
}

/// Runs one compaction round in steps, starting at the log start. Returns `None` if no round was
/// worthwhile or no step could be completed.
///
/// Each step is durable before the next one starts, and the log is marked clean only by the last
/// step. A round can therefore stop at any point and be restarted. `pace` receives the bytes
/// that are read or written, and may block. It receives 0 between two steps. If it returns false,
/// the round stops.
pub fn compact(
    log_dir: &LogDir,
    group: RaftGroupId,
    config: &TopicConfig,
    params: &CompactionParams,
    producers: &HashMap<i64, LastProducerBatch>,
    aborted: &dyn Fn(Offset, Offset) -> Result<Vec<AbortedTransaction>, storage::Error>,
    pace: &mut dyn FnMut(u64) -> bool,
) -> Result<Option<CompactionReport>, Error> {
    let mut throttle = |bytes| pace(bytes).ok_or(Error::Stopped);
    let Some(end) = cleanup_plan::round_end(log_dir, group, config, params)? else {
        return Ok(None);
    };
    close::below(log_dir, group, end)?;
    let stored = log_dir.groups.get(group)?;
    let mut stored_from = stored.stored_from();
    let mut round = stored.runs_starting_below(end);
    let cleaned_to = log_dir.groups.cleaned_to(group)?;

    // Map each key in the dirty part of the log to its newest offset.
    let first = round.first().map_or(cleaned_to, |run| run.base_offset);
    let aborted: AbortedRanges = aborted(first, end)?
        .into_iter()
        .map(AbortedRange::from)
        .collect();
    let from = cleaned_to.max(first);
    let settings = OffsetMapSettings {
        memory_bytes: params.buffer_bytes,
        load_factor: params.load_factor,
        max_keys: (end.0 - from.0).unsigned_abs(),
        hash_key: params.hash_key,
        from: from.0,
        limit_bytes: MAX_DECOMPRESSED_BATCH_BYTES,
    };
    let mut read_batches = |entry: Result<(Offset, Bytes), storage::Error>| {
        let (base, batches) = entry?;
        throttle(batches.len() as u64)?;
        split_entry(base, &batches)
    };
    let has_expired = |run: &SealedRun| stored.stored_from() >= run.next_offset;
    let unexpired_entries = |run| {
        RunEntries::new(log_dir, group, std::slice::from_ref(run), from)
            .filter(move |entry| entry.is_ok() || !has_expired(run))
    };
    let dirty = round
        .iter()
        .flat_map(unexpired_entries)
        .flat_map(|entry| match read_batches(entry) {
            Ok(batches) => batches.into_iter().map(Ok).collect(),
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
    while let Some(oldest) = round.first() {
        let (step, later) = split_off_step(&round, params.step_bytes);
        let is_last = later.is_empty();
        let purge_limit = purge::limit(log_dir, group, params.now_ms)?;
        cleaner.set_purge_limit(purge_limit.map(|limit| limit.0));

        // Only the last step marks the log as clean, and it also merges the newest, small runs.
        let mut plan = RewritePlan::new(group, step, report.cleaned_to);
        plan.is_forced = is_last && report.cleaned_to != cleaned_to;
        let cleaned_to = is_last.then_some(report.cleaned_to);
        let new_bytes = match clean_runs(log_dir, plan, cleaned_to, &mut cleaner, &mut throttle) {
            // Retention or erasure has overtaken the round. The map is valid for the runs left.
            Err(Error::Storage(_))
                if stored.stored_from() > stored_from.max(oldest.base_offset) =>
            {
                stored_from = stored.stored_from();
                round = stored.runs_starting_below(end.min(Offset(map.end())));
                cleaner = Cleaner::new(&map, policy, &aborted, producers);
                continue;
            }
            // Skipping runs that have changed in another way would keep values whose tombstones a
            // later step removes.
            Err(error) if error.is_interruption() => break,
            result => result?,
        };

        let old_bytes = step.iter().map(|run| run.bytes).sum::<u64>();
        report.bytes_before += old_bytes;
        report.bytes_after += new_bytes.unwrap_or(old_bytes);
        report.is_complete = is_last;
        round.drain(..step.len());
        if !is_last && throttle(0).is_err() {
            break;
        }
    }

    report.delete_horizon_ms = cleaner.delete_horizon_ms();
    Ok((report.bytes_before > 0 || report.is_complete).then_some(report))
}

/// Runs one step. Returns the size of the new runs, or `None` if the old ones stay.
fn clean_runs(
    log_dir: &LogDir,
    plan: RewritePlan<'_>,
    cleaned_to: Option<Offset>,
    cleaner: &mut Cleaner<'_>,
    throttle: &mut dyn FnMut(u64) -> Result<(), Error>,
) -> Result<Option<u64>, Error> {
    let rewriter = Rewriter::begin(log_dir)?;
    let rewritten = rewriter.rewrite(plan, throttle, &mut |base, batches| {
        filter_batches(base, batches, |batch| {
            if batch.header().base_offset >= plan.filter_below.0 {
                return Ok(Some(batch.bytes().clone()));
            }
            Ok(cleaner.clean(batch)?.into_bytes())
        })
    })?;

    let new_bytes = rewritten.new_bytes();
    if new_bytes.is_some() {
        let cleanup = CleanupUpdate {
            cleaned_to,
            purged_to: cleaner.take_purged_to().map(Offset),
            ..CleanupUpdate::default()
        };
        rewriter.commit(rewritten, cleanup)?;
    }
    Ok(new_bytes)
}

/// Returns the first runs, which are rewritten together, and the rest.
fn split_off_step(runs: &[SealedRun], step_bytes: u64) -> (&[SealedRun], &[SealedRun]) {
    let mut bytes = 0;
    let fits = |run: &&SealedRun| {
        bytes += run.bytes;
        bytes <= step_bytes
    };
    runs.split_at(runs.iter().take_while(fits).count().max(1))
}

/// Returns the batches of the entry at offset `base`.
pub(super) fn split_entry(base: Offset, batches: &Bytes) -> Result<Vec<Batch>, Error> {
    let batches: Result<_, _> = split(batches.clone()).collect();
    batches.map_err(|error| Error::Entry {
        base,
        reason: error.to_string(),
    })
}

/// Returns an entry in which each batch is replaced by what `filter` keeps of it.
pub fn filter_batches(
    base: Offset,
    batches: &Bytes,
    mut filter: impl FnMut(&Batch) -> Result<Option<Bytes>, Error>,
) -> Result<Bytes, Error> {
    let mut kept = Vec::new();
    for batch in split_entry(base, batches)? {
        kept.extend(filter(&batch)?);
    }

    Ok(match &kept[..] {
        [batch] => batch.clone(),
        batches => batches.concat().into(),
    })
}
