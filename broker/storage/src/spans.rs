//! The sizes and ages of a partition's records, as retention and log compaction measure them.
//!
//! A *span* is a sealed run, a batch in a run, or an unsealed entry. Its size counts record batches
//! only, without the framing of raft or the log. Its time is its largest timestamp, combined with
//! the [`AppendTimes`] of its batches that have no timestamp.
//!
//! Runs end wherever sealing happened to stop, so one run can cover any length of time. When a
//! limit falls inside a run, the run's batch headers are read to find the offset.

use super::error::Error;
use super::log_dir::LogDir;
use super::rows::SealedRun;
use millrace_common::append_times::{AppendTimes, TimeRange};
use millrace_common::ids::Offset;
use millrace_common::ports::RaftGroupId;
use millrace_wire::batch::headers;

#[derive(Clone, Copy, Debug)]
pub struct Span {
    pub next_offset: Offset,
    pub bytes: u64,
    /// `None` for an empty run, and for batches with neither a timestamp nor an append time.
    pub times: Option<TimeRange>,
}

/// The spans of one partition in `from..upto`, oldest first.
pub struct LogSpans<'a> {
    log_dir: &'a LogDir,
    group: RaftGroupId,
    from: Offset,
    upto: Offset,
    append_times: &'a AppendTimes,
    /// The first run may start below `from`, and the last may end above `upto`.
    runs: Vec<SealedRun>,
    unsealed: Vec<Span>,
}

pub fn between<'a>(
    log_dir: &'a LogDir,
    group: RaftGroupId,
    from: Offset,
    upto: Offset,
    append_times: &'a AppendTimes,
) -> Result<LogSpans<'a>, Error> {
    // An entry that is sealed concurrently appears in a run before it leaves the log, so this
    // order cannot miss it.
    let entries = log_dir.groups.get(group)?.log.tail_spans();
    let (mut runs, _) = log_dir.groups.sealed_runs(group)?;
    let mut base = runs.last().map_or(from, |run| run.next_offset.max(from));
    runs.retain(|run| run.next_offset > from && run.base_offset < upto);
    let mut spans = LogSpans {
        log_dir,
        group,
        from,
        upto,
        append_times,
        runs,
        unsealed: Vec::new(),
    };
    for entry in entries {
        let next = entry.next_offset;
        if next > base && next <= upto {
            let span = spans.span(base, next, entry.bytes, entry.max_timestamp_ms);
            spans.unsealed.push(span);
            base = next;
        }
    }
    Ok(spans)
}

impl LogSpans<'_> {
    /// Returns the runs that end within the range.
    pub fn sealed(&self) -> impl Iterator<Item = Span> {
        self.runs
            .iter()
            .filter(move |run| run.next_offset <= self.upto)
            .map(move |run| self.span_of(run))
    }

    /// Estimates the size of the range. A run that it covers in part counts in proportion.
    pub fn estimate_bytes(&self) -> u64 {
        let in_range = |run: &SealedRun| {
            let offsets = run.next_offset.min(self.upto) - run.base_offset.max(self.from);
            let fraction = offsets as f64 / (run.next_offset - run.base_offset).max(1) as f64;
            (run.bytes as f64 * fraction).ceil() as u64
        };
        let unsealed = self.unsealed.iter().map(|span| span.bytes);
        self.runs.iter().map(in_range).chain(unsealed).sum()
    }

    pub fn unsealed(&self) -> &[Span] {
        &self.unsealed
    }

    /// Reads the first sealed batch of the range.
    pub fn first_sealed_batch(&self) -> Result<Option<Span>, Error> {
        let mut first = None;
        for run in &self.runs {
            self.scan(run, &mut |span| {
                first = Some(span);
                false
            })?;
            if first.is_some() {
                break;
            }
        }
        Ok(first)
    }

    /// Removes the offsets below `from` from the range.
    pub(super) fn skip_to(&mut self, from: Offset) {
        self.from = from;
        self.runs.retain(|run| run.next_offset > from);
        self.unsealed.retain(|span| span.next_offset > from);
    }

    /// Returns the end of the longest prefix that has no record newer than `cutoff_ms`. A span
    /// without a time counts as being as old as the next span that has one.
    ///
    /// The prefix ends inside a run only if the run's first batch in the range is at least
    /// `slack_ms` older than the cutoff. With `None`, no run is read.
    pub fn end_of_old_prefix(&self, cutoff_ms: i64, slack_ms: Option<i64>) -> Offset {
        let mut end = self.from;
        let mut advance = |span: Span, cutoff_ms: i64| match span.times {
            Some(times) if times.newest_ms > cutoff_ms => false,
            Some(_) => {
                end = span.next_offset;
                true
            }
            None => true,
        };
        let mut is_old = self.runs.iter().all(|run| {
            if run.next_offset <= self.upto && advance(self.span_of(run), cutoff_ms) {
                return true;
            }
            let Some(mut slack_ms) = slack_ms else {
                return false;
            };
            // The whole rest of the run is old if its newest record is below `from`.
            self.scan_or_warn(run, &mut |span| {
                advance(
                    span,
                    cutoff_ms.saturating_sub(std::mem::take(&mut slack_ms)),
                )
            })
        });
        for span in &self.unsealed {
            is_old = is_old && advance(*span, cutoff_ms);
        }
        end
    }

    /// Returns the start of the shortest suffix that has at least `bytes`, or else the start of the
    /// range. The suffix starts inside a run only if the whole run would make it more than
    /// `slack_bytes` too large.
    pub(super) fn start_of_suffix(&self, bytes: u64, slack_bytes: u64) -> Offset {
        let find_start = |spans: &[Span], kept: &mut u64| {
            for span in spans.iter().rev() {
                if *kept >= bytes {
                    return Some(span.next_offset);
                }
                *kept += span.bytes;
            }
            None
        };
        let mut kept = 0u64;
        if let Some(start) = find_start(&self.unsealed, &mut kept) {
            return start;
        }
        for run in self
            .runs
            .iter()
            .rev()
            .filter(|run| run.next_offset <= self.upto)
        {
            let mut spans: Vec<Span> = Vec::new();
            let is_split = kept < bytes
                && kept + run.bytes > bytes.saturating_add(slack_bytes)
                && self.scan_or_warn(run, &mut |span| {
                    spans.push(span);
                    true
                });
            if !is_split {
                spans = vec![self.span_of(run)];
            }
            if let Some(start) = find_start(&spans, &mut kept) {
                return start;
            }
        }
        self.from
    }

    fn span(&self, base: Offset, next_offset: Offset, bytes: u64, max_timestamp_ms: i64) -> Span {
        let stamped = (max_timestamp_ms >= 0).then_some(TimeRange::at(max_timestamp_ms));
        let appended = self.append_times.between(base.max(self.from), next_offset);
        let times = stamped.into_iter().chain(appended).reduce(TimeRange::union);
        Span {
            next_offset,
            bytes,
            times,
        }
    }

    fn span_of(&self, run: &SealedRun) -> Span {
        self.span(
            run.base_offset,
            run.next_offset,
            run.bytes,
            run.max_timestamp_ms,
        )
    }

    /// Like [`LogSpans::scan`], but an error only ends the scan. A corrupt run must not keep the
    /// runs before it from expiring.
    fn scan_or_warn(&self, run: &SealedRun, visit: &mut dyn FnMut(Span) -> bool) -> bool {
        self.scan(run, visit).unwrap_or_else(|error| {
            tracing::warn!(group = %self.group, %error, "cannot read a run; keeping it whole");
            false
        })
    }

    /// Visits a run's batches in the range until `visit` returns false. Returns true if the scan
    /// reached the end of the run.
    fn scan(&self, run: &SealedRun, visit: &mut dyn FnMut(Span) -> bool) -> Result<bool, Error> {
        let store = &self.log_dir.runs;
        let mut more = true;
        // Most scans stop at the first batch, so they request no readahead.
        let scanned = store.scan_from(self.group, run, self.from, 0, &mut |_, entry| {
            more = headers(entry).all(|batch| {
                let (base, next) = (Offset(batch.base_offset), Offset(batch.next_offset()));
                let span = self.span(base, next, batch.size_bytes as u64, batch.max_timestamp_ms);
                next <= self.from || (next <= self.upto && visit(span))
            });
            more
        });
        let group = self.log_dir.groups.get(self.group);
        match group.and_then(|group| group.if_still_listed(run, scanned)) {
            Err(Error::UnknownGroup(_)) => Ok(false),
            listed => Ok(listed?.is_some() && more),
        }
    }
}
