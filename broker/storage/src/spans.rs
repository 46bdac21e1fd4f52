//! The sizes and ages of a partition's records, as retention and log compaction measure them.
//!
//! A *span* is a sealed run, a part of one, or an unsealed entry. Its size counts record batches
//! only, without the framing of raft or the log. Its time is its largest timestamp, combined with
//! the [`AppendTimes`] of its batches that have no timestamp.
//!
//! When a limit falls inside a run, the run's index gives the block. The block's batch headers are
//! read only if keeping it whole would exceed the limit by more than the permitted *slack*.

use super::error::Error;
use super::log_dir::LogDir;
use super::rows::SealedRun;
use super::run_file::{IndexEntry, IndexTarget};
use super::runs::{RunList, RunSearch, SearchStep};
use millrace_common::append_times::{AppendTimes, TimeRange};
use millrace_common::ids::Offset;
use millrace_common::ports::RaftGroupId;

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
    all_runs: RunList,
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
    let storage = log_dir.groups.get(group)?;
    let entries = storage.log.tail_spans();
    let all_runs = storage.runs();

    let mut base = all_runs.end_offset().max(from);
    let mut spans = LogSpans {
        log_dir,
        group,
        from,
        upto,
        append_times,
        all_runs,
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
    /// Returns the runs in the range. The first and the last may extend beyond it.
    fn runs(&self) -> &[SealedRun] {
        self.all_runs.between(self.from, self.upto)
    }

    /// Returns the runs that end within the range.
    pub fn sealed(&self) -> impl Iterator<Item = Span> {
        self.runs()
            .iter()
            .filter(move |run| run.next_offset <= self.upto)
            .map(move |run| self.span_of(run))
    }

    pub fn unsealed(&self) -> &[Span] {
        &self.unsealed
    }

    /// Estimates the size of the range. A block that it covers in part counts in proportion.
    pub fn estimate_bytes(&self) -> u64 {
        let sealed = self.runs().iter().map(|run| self.estimate_bytes_in(run));
        let unsealed = self.unsealed.iter().map(|span| span.bytes);
        sealed.chain(unsealed).sum()
    }

    fn estimate_bytes_in(&self, run: &SealedRun) -> u64 {
        let is_covered = |base, next| self.from <= base && next <= self.upto;
        let proportion = |base: Offset, next: Offset, bytes: u64| {
            let offsets = next.min(self.upto) - base.max(self.from);
            let fraction = offsets as f64 / (next - base).max(1) as f64;
            (bytes as f64 * fraction).ceil() as u64
        };
        if is_covered(run.base_offset, run.next_offset) {
            return run.bytes;
        }

        let mut bytes = 0;
        let searched = self.search(run, self.from, |entry| {
            if entry.base_offset >= self.upto {
                return SearchStep::Stop;
            }
            if entry.target != IndexTarget::Block
                && !is_covered(entry.base_offset, entry.next_offset)
            {
                return SearchStep::Enter;
            }
            bytes += proportion(entry.base_offset, entry.next_offset, entry.bytes);
            SearchStep::Skip
        });

        // A read of the records reports the error.
        match searched {
            Ok(_) => bytes,
            Err(_) => proportion(run.base_offset, run.next_offset, run.bytes),
        }
    }

    /// Reads the first sealed batch of the range.
    pub fn first_sealed_batch(&self) -> Result<Option<Span>, Error> {
        for run in self.runs() {
            if let Some(batch) = self.search(run, self.from, |_| SearchStep::Enter)? {
                return Ok((batch.next_offset <= self.upto).then(|| self.span_of_part(&batch)));
            }
        }
        Ok(None)
    }

    /// Removes the offsets below `from` from the range.
    pub(super) fn skip_to(&mut self, from: Offset) {
        self.from = from;
        self.unsealed.retain(|span| span.next_offset > from);
    }

    /// Returns the end of the longest prefix that has no record newer than `cutoff_ms`. A span
    /// without a time counts as being as old as the next span that has one.
    ///
    /// The prefix ends inside a run, or inside a block, only if the first batch of that is at least
    /// `slack_ms` older than the cutoff.
    pub fn end_of_old_prefix(&self, cutoff_ms: i64, slack_ms: i64) -> Offset {
        let mut prefix = OldPrefix {
            end: self.from,
            upto: self.upto,
            cutoff_ms,
        };
        let overdue_ms = cutoff_ms.saturating_sub(slack_ms);

        for run in self.runs() {
            if !prefix.extend(self.span_of(run)) && !self.extend_into(run, &mut prefix, overdue_ms)
            {
                return prefix.end;
            }
        }
        for span in &self.unsealed {
            if !prefix.extend(*span) {
                break;
            }
        }
        prefix.end
    }

    /// Extends `prefix` over the old parts of a run. Returns true if it reached the end of the run,
    /// which happens if the run's newest record is below the range.
    fn extend_into(&self, run: &SealedRun, prefix: &mut OldPrefix, overdue_ms: i64) -> bool {
        let mut is_first = true;
        let searched = self.search(run, self.from, |entry| {
            // The first timestamp of an entry that starts below the range is that of a removed
            // batch, so it says nothing.
            let may_wait = entry.base_offset >= self.from && entry.first_timestamp_ms > overdue_ms;
            if is_first && may_wait {
                return SearchStep::Stop;
            }

            if prefix.extend(self.span_of_part(entry)) {
                is_first = false;
                SearchStep::Skip
            } else if may_wait && entry.target == IndexTarget::Block {
                SearchStep::Stop
            } else {
                SearchStep::Enter
            }
        });
        matches!(searched.inspect_err(|error| self.warn(error)), Ok(None))
    }

    /// Returns the start of the shortest suffix that has at least `bytes`, or else the start of the
    /// range. The suffix starts inside a run only if the whole run would make it more than
    /// `slack_bytes` too large.
    pub(super) fn start_of_suffix(&self, bytes: u64, slack_bytes: u64) -> Offset {
        let mut kept = 0;
        for span in self.unsealed.iter().rev() {
            if kept >= bytes {
                return span.next_offset;
            }
            kept += span.bytes;
        }

        // A run extends past the range only on a replica that is still catching up, or that has
        // sealed more since the range was chosen. It is left for the next check.
        for run in self
            .runs()
            .iter()
            .rev()
            .filter(|run| run.next_offset <= self.upto)
        {
            if kept >= bytes {
                return run.next_offset;
            }
            kept += run.bytes;
            if kept > bytes.saturating_add(slack_bytes) {
                return self
                    .end_of_prefix_within(run, kept - bytes, slack_bytes)
                    .max(self.from);
            }
        }
        self.from
    }

    /// Returns the end of a run's longest prefix that has at most `max_bytes`.
    fn end_of_prefix_within(&self, run: &SealedRun, max_bytes: u64, slack_bytes: u64) -> Offset {
        let mut end = run.base_offset;
        let mut excess = max_bytes;
        let searched = self.search(run, run.base_offset, |entry| {
            if entry.bytes <= excess {
                excess -= entry.bytes;
                end = entry.next_offset;
                SearchStep::Skip
            } else if entry.target == IndexTarget::Block && excess <= slack_bytes {
                SearchStep::Stop
            } else {
                SearchStep::Enter
            }
        });

        if let Err(error) = searched {
            self.warn(&error);
        }
        end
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

    fn span_of_part(&self, entry: &IndexEntry) -> Span {
        self.span(
            entry.base_offset,
            entry.next_offset,
            entry.bytes,
            entry.max_timestamp_ms,
        )
    }

    /// Like [`RunSearch::find`], but fails with [`Error::RunsChanged`] if the run has been removed.
    fn search(
        &self,
        run: &SealedRun,
        from: Offset,
        decide: impl FnMut(&IndexEntry) -> SearchStep,
    ) -> Result<Option<IndexEntry>, Error> {
        let search = RunSearch {
            store: &self.log_dir.runs,
            group: self.group,
            run,
        };
        let found = search.find(from, decide);

        let group = self.log_dir.groups.get(self.group)?;
        group
            .if_still_listed(run, found)?
            .ok_or(Error::RunsChanged(self.group))
    }

    /// Logs a failed search. A corrupt run must not keep the runs before it from expiring.
    fn warn(&self, error: &Error) {
        if !matches!(error, Error::RunsChanged(_) | Error::UnknownGroup(_)) {
            tracing::warn!(group = %self.group, %error, "cannot read a run; keeping it whole");
        }
    }
}

/// The oldest spans of a range, none of which has a record newer than `cutoff_ms`.
struct OldPrefix {
    end: Offset,
    upto: Offset,
    cutoff_ms: i64,
}

impl OldPrefix {
    /// Adds the next span. Returns false if it is too new, or ends above the range.
    fn extend(&mut self, span: Span) -> bool {
        let is_new = span
            .times
            .is_some_and(|times| times.newest_ms > self.cutoff_ms);
        if is_new || span.next_offset > self.upto {
            return false;
        }

        if span.times.is_some() {
            self.end = span.next_offset;
        }
        true
    }
}
