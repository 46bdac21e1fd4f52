//! Turns a topic's cleanup settings into decisions: the limits for retention, when to seal records
//! for log compaction, when to compact, and up to which offset. The caller supplies the time.
//!
//! **Invariant:** every deadline follows from stored records and replicated state, so neither
//! sealing, a restart nor a leader change postpones it.

use crate::compaction::CompactionParams;
use millrace_common::append_times::{AppendTimes, TimeRange};
use millrace_common::ids::Offset;
use millrace_common::ports::RaftGroupId;
use millrace_partition::{Command, Positions, SetLogStart, TieredCommand, TopicConfig};
use millrace_storage::Error;
use millrace_storage::log_dir::LogDir;
use millrace_storage::retention::{self, Retention};
use millrace_storage::runs::RunLimits;
use millrace_storage::spans::{self, Span};

/// The longest time that expired records wait for the rest of their block. The blocks of a busy
/// partition cover less time than this, so retention reads only their index.
const MAX_EXPIRY_SLACK_MS: i64 = 60_000;

/// A run covers at most the retention time divided by this.
const RETENTION_SPAN_DIVISOR: i64 = 8;

/// The largest run of a partition whose log start offset comes from DeleteRecords. Every erasure
/// pass after such a request rewrites a run.
const MAX_TRIMMED_RUN_BYTES: u64 = 128 << 20;

pub(crate) fn run_limits(config: &TopicConfig, positions: Positions) -> RunLimits {
    let local_retention_ms = config
        .tiering
        .and_then(|tiering| tiering.local_retention_ms);
    let max_span_ms = [retention(config).max_age_ms, local_retention_ms]
        .into_iter()
        .flatten()
        .map(|retention_ms| retention_ms / RETENTION_SPAN_DIVISOR)
        .fold(config.segment_ms, i64::min);

    let mut max_bytes = config.segment_bytes;
    if positions.deleted_to > Offset(0) && positions.deleted_to == positions.local_start {
        max_bytes = max_bytes.min(MAX_TRIMMED_RUN_BYTES);
    }

    RunLimits {
        max_bytes,
        max_span_ms: Some(max_span_ms),
        is_compacted: config.cleanup_policy.is_compact(),
    }
}

/// Returns the limits for retention. As in Kafka, a partition exceeds them by at most one segment.
pub(crate) fn retention(config: &TopicConfig) -> Retention {
    if !config.cleanup_policy.is_delete() {
        return Retention::default();
    }
    Retention {
        max_age_ms: config.retention_ms,
        max_bytes: config.retention_bytes,
        slack_ms: config.segment_ms.clamp(0, MAX_EXPIRY_SLACK_MS),
        slack_bytes: config.segment_bytes,
    }
}

/// Returns the command with which the leader enforces retention, if one is needed.
///
/// With tiered storage, local retention drops only records that are in the bucket. While some
/// records are only there, the total retention is enforced on the objects, by `millrace-remote`.
pub(crate) fn retention_command(
    log_dir: &LogDir,
    group: RaftGroupId,
    config: &TopicConfig,
    (positions, append_times): (Positions, AppendTimes),
    now_ms: i64,
) -> Result<Option<Command>, Error> {
    let start_offset = |limits: Retention| {
        if (limits.max_age_ms, limits.max_bytes) == (None, None) {
            return Ok(None);
        }
        let (from, upto) = (positions.local_start, positions.high_watermark);
        retention::start_offset(log_dir, group, limits, now_ms, from, upto, &append_times)
    };
    let total = retention(config);
    let mut log_start = None;
    if positions.log_start == positions.local_start {
        log_start = start_offset(total)?;
    }
    if let Some(tiering) = config.tiering {
        let local = Retention {
            max_age_ms: tiering.local_retention_ms,
            max_bytes: tiering.local_retention_bytes,
            ..total
        };
        let local_start = start_offset(local)?.map(|offset| offset.min(positions.tiered_end));
        let dropped_to = log_start.unwrap_or(positions.local_start);
        if let Some(offset) = local_start.filter(|offset| *offset > dropped_to) {
            return Ok(Some(Command::Tiered(TieredCommand::SetLocalStart(offset))));
        }
    }
    Ok(log_start.map(|_| Command::SetLogStart(SetLogStart { offset: log_start })))
}

/// Returns the local start offset that a result of [`retention_command`] sets.
pub(crate) fn start_of(command: &Command) -> Offset {
    match command {
        Command::SetLogStart(SetLogStart {
            offset: Some(offset),
        })
        | Command::Tiered(TieredCommand::SetLocalStart(offset)) => *offset,
        _ => Offset(0),
    }
}

/// Returns whether [`seal_tail_if_due`] or a compaction round has anything to do. An error counts
/// as work, so that the round reports it.
pub(crate) fn is_compaction_due(
    log_dir: &LogDir,
    group: RaftGroupId,
    config: &TopicConfig,
    params: &CompactionParams,
) -> bool {
    let mut would_seal = false;
    let checked = seal_tail_if_due(log_dir, group, config, params, &mut || {
        would_seal = true;
        false
    });
    would_seal || checked.is_err() || !matches!(round_end(log_dir, group, config, params), Ok(None))
}

/// Seals the stable part of the tail if a record has waited for `max.compaction.lag.ms`, or if
/// Kafka would roll a segment and the dirty ratio justifies a round. Returns true for the former.
///
/// `seal_run` seals the oldest records, and returns false if it should not be called again.
pub(crate) fn seal_tail_if_due(
    log_dir: &LogDir,
    group: RaftGroupId,
    config: &TopicConfig,
    params: &CompactionParams,
    seal_run: &mut dyn FnMut() -> bool,
) -> Result<bool, Error> {
    let spans = spans::between(
        log_dir,
        group,
        params.log_start,
        params.last_stable,
        &params.append_times,
    )?;
    let tail = spans.unsealed();
    let times = tail.iter().map(times_of).reduce(TimeRange::union);
    let (Some(times), Some(last)) = (times, tail.last()) else {
        return Ok(false);
    };
    let tail_bytes: u64 = tail.iter().map(|span| span.bytes).sum();
    // Timestamps that are ahead of the broker's clock roll a segment too.
    let width_ms = params
        .now_ms
        .max(times.newest_ms)
        .saturating_sub(times.oldest_ms);
    let would_roll = width_ms >= config.segment_ms || tail_bytes >= config.segment_bytes;

    let is_overdue = exceeds_max_lag(times.oldest_ms, config, params);
    if is_overdue || (would_roll && is_dirty(log_dir, group, config, last.next_offset)?) {
        while seal_run() && log_dir.groups.sealed_end_offset(group)? < last.next_offset {}
    }
    Ok(is_overdue)
}

/// Returns the offset at which a compaction round should end, or `None` if no round is due.
///
/// A round may end inside a run, so that the younger or unstable records of that run do not delay
/// the older ones.
pub(crate) fn round_end(
    log_dir: &LogDir,
    group: RaftGroupId,
    config: &TopicConfig,
    params: &CompactionParams,
) -> Result<Option<Offset>, Error> {
    let cleaned_to = log_dir.groups.cleaned_to(group)?;
    let from = cleaned_to.max(params.log_start);
    let sealed_to = log_dir.groups.sealed_end_offset(group)?;
    let upto = sealed_to.min(params.last_stable);

    if from < upto {
        let dirty = spans::between(log_dir, group, from, upto, &params.append_times)?;
        // Without a minimum lag, even records from the future are compacted.
        let cutoff_ms = (config.min_compaction_lag_ms > 0)
            .then_some(params.now_ms.saturating_sub(config.min_compaction_lag_ms));
        let end = cutoff_ms.map_or(upto, |cutoff_ms| dirty.end_of_old_prefix(cutoff_ms, 0));

        let has_waited = |span: Span| {
            span.bytes > 0 && exceeds_max_lag(times_of(&span).oldest_ms, config, params)
        };
        let mut old_runs = dirty.sealed().take_while(|run| run.next_offset <= end);
        // A run's row has only its newest timestamp, so the oldest dirty batch is read.
        let is_overdue = params.is_overdue
            || old_runs.any(has_waited)
            || (config.max_compaction_lag_ms < i64::MAX
                && dirty.first_sealed_batch()?.is_some_and(has_waited));

        if end > from && (is_overdue || is_dirty(log_dir, group, config, end)?) {
            return Ok(Some(end));
        }
    }

    // Without new records, only a round over the clean part removes expired tombstones.
    let has_clean_part = params.log_start < cleaned_to && cleaned_to <= upto;
    let is_due = has_clean_part && exceeds_max_lag(params.delete_horizon_ms, config, params);
    Ok(is_due.then_some(cleaned_to))
}

fn exceeds_max_lag(since_ms: i64, config: &TopicConfig, params: &CompactionParams) -> bool {
    params.now_ms.saturating_sub(since_ms) >= config.max_compaction_lag_ms
}

/// Returns a span's times for the purpose of a deadline. An unknown time counts as long ago.
fn times_of(span: &Span) -> TimeRange {
    span.times.unwrap_or(TimeRange::at(0))
}

/// Returns whether the records below `end` have reached `min.cleanable.dirty.ratio`.
fn is_dirty(
    log_dir: &LogDir,
    group: RaftGroupId,
    config: &TopicConfig,
    end: Offset,
) -> Result<bool, Error> {
    // A round also rewrites the rest of the run that contains `end`. Unless that counts, a large
    // run would be rewritten each time a few of its records pass `min.compaction.lag.ms`.
    let (runs, cleaned_to) = log_dir.groups.sealed_runs(group)?;
    let last = runs.iter().rfind(|run| run.base_offset < end);
    let rewritten_to = last.map_or(end, |run| run.next_offset.max(end));

    let dirty = retention::estimate_bytes(log_dir, group, cleaned_to..end)?;
    let total = retention::estimate_bytes(log_dir, group, Offset(0)..rewritten_to)?;
    Ok(dirty as f64 / total.max(1) as f64 >= config.min_cleanable_dirty_ratio)
}
