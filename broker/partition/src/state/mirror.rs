//! Turns the commands of a mirror into raft entries, and keeps other writers out of a mirror.

use super::Partition;
use crate::batch_effect::BatchEffect;
use crate::command::{AppendInfo, AppendOrigin, Output, PartitionRejection};
use crate::mirror::{
    MirrorAppend, MirrorChange, MirrorCommand, MirrorRejection, MirrorState, SourceReport,
    check_end,
};
use crate::tail::{PendingEntry, UncommittedTail};
use bytes::Bytes;
use millrace_common::entry::{EntryHeader, EntryKind, MirrorProgress};
use millrace_common::ids::Offset;
use millrace_common::ports::PreparedCommand;
use millrace_wire::batch::BatchMut;
use millrace_wire::control::{ControlType, EndMarker};
use millrace_wire::{BatchBuilder, BatchSettings};

/// The size of a batch with one transaction marker.
const MARKER_BYTES: usize = 78;

/// The most open transactions in a mirror. No coordinator of this cluster limits their number.
const MAX_OPEN_TRANSACTIONS: usize = 10_000;

/// An idle mirror replicates the time at which it was caught up this many times within
/// `delete.retention.ms`, so that a new leader knows roughly how long the mirror has been behind.
const IDLE_WRITES_PER_DELETE_RETENTION: i64 = 10;

pub(super) type Prepared = (PreparedCommand<Output>, Option<PendingEntry>);

impl Partition {
    pub(super) fn prepare_mirror(
        &self,
        tail: &UncommittedTail,
        command: MirrorCommand,
    ) -> Result<Prepared, PartitionRejection> {
        let prepared = match command {
            MirrorCommand::Append(append) => self.prepare_mirror_append(tail, append)?,
            MirrorCommand::Change { change, now_ms } => {
                self.prepare_mirror_change(tail, &change, now_ms)?
            }
        };
        Ok(prepared)
    }

    /// Returns the outcome of an ordinary append to a mirror, or `None` if the append may proceed.
    pub(super) fn intercept_append(
        &self,
        tail: &UncommittedTail,
        origin: AppendOrigin,
    ) -> Option<Result<Prepared, PartitionRejection>> {
        let is_marker = matches!(origin, AppendOrigin::TransactionMarkers { .. });
        let is_read_only = match &tail.mirror {
            Some(state) => !state.is_writable_in(tail.leader_epoch),
            // The setting alone must not keep a partition's own transactions from ending.
            None if is_marker => self.config.is_mirror && tail.log_end == Offset(0),
            None => self.config.is_mirror && origin == AppendOrigin::Client,
        };
        if !is_read_only {
            return None;
        }
        if !is_marker {
            return Some(Err(MirrorRejection::ReadOnly.into()));
        }

        // A local transaction can include a mirror although its records were rejected. Its
        // coordinator retries the marker until it succeeds, but the marker must take no offset.
        let output = Output::Appended(AppendInfo {
            base_offset: tail.log_end,
            last_offset: tail.log_end + -1,
            log_append_time_ms: None,
            log_start: self.committed.log_start,
        });
        Some(Ok(entry_without_effect(tail, output)))
    }

    fn prepare_mirror_change(
        &self,
        tail: &UncommittedTail,
        change: &MirrorChange,
        now_ms: i64,
    ) -> Result<Prepared, MirrorRejection> {
        let current = tail.mirror.as_deref();
        let Some(next) = change.next_state(current, &self.config, tail.log_end, now_ms)? else {
            return Ok(entry_without_effect(tail, Output::Mirror(tail.log_end)));
        };

        // A reversal keeps its epoch, because its clients move on to the promoted side.
        let first_epoch = next.next_first_epoch(tail.leader_epoch, now_ms);
        match change {
            MirrorChange::Promote { .. } => {
                let kind = EntryKind::Promote {
                    first_epoch,
                    time_ms: now_ms,
                };
                Ok(self.prepare_abort_markers(tail, kind, now_ms))
            }
            MirrorChange::Follow { .. } if current.is_none() => Ok(state_entry(
                tail,
                MirrorState {
                    first_epoch,
                    ..next
                },
            )),
            MirrorChange::Reverse { .. } if !tail.in_transaction(&self.committed).is_empty() => {
                Err(MirrorRejection::OpenTransaction)
            }
            _ => Ok(state_entry(tail, next)),
        }
    }

    /// Aborts the open transactions, because no coordinator in this cluster knows them.
    pub(super) fn prepare_abort_markers(
        &self,
        tail: &UncommittedTail,
        kind: EntryKind,
        now_ms: i64,
    ) -> Prepared {
        let key = ControlType::Abort.encode_key();
        let value = EndMarker {
            coordinator_epoch: 0,
        }
        .encode();

        let mut header = EntryHeader::without_records(kind, tail.log_end);
        let mut markers = Vec::new();
        for producer_id in tail.in_transaction(&self.committed) {
            let mut marker = BatchBuilder::new(BatchSettings {
                base_offset: header.next_offset().0,
                leader_epoch: tail.leader_epoch,
                producer_id,
                producer_epoch: tail.producer(&self.committed, producer_id).epoch(),
                is_transactional: true,
                is_control: true,
                ..BatchSettings::default()
            });
            marker.push(now_ms, Some(&key[..]), Some(&value[..]));
            markers.extend_from_slice(&marker.build().expect("one small record is a valid batch"));
            header.offset_count += 1;
            header.max_timestamp_ms = now_ms;
        }
        batches_entry(header, markers.into(), Vec::new())
    }

    fn prepare_mirror_append(
        &self,
        tail: &UncommittedTail,
        append: MirrorAppend,
    ) -> Result<Prepared, MirrorRejection> {
        let state = tail.mirror.as_deref().ok_or(MirrorRejection::NotMirror)?;
        state.check_follows(append.source.topic_id)?;
        check_end(append.expected_end, tail.log_end)?;

        // After a reversal, the mirror may have records that the source had deleted before.
        let source_start = append.source.start;
        let log_start = if source_start > state.first_offset.min(tail.log_end) {
            source_start.min(append.end)
        } else {
            tail.log_start
        };
        let progress = MirrorProgress {
            source_epoch: append.source_epoch,
            log_start,
            caught_up_ms: self.record_report(state, &append),
            source_end: append.source.end,
            needs_verification: append.needs_verification,
        };
        if append.batches.is_empty() {
            return Ok(self.prepare_idle_report(tail, state, progress));
        }
        self.check_open_transactions(tail, &append.effects)?;
        Ok(mirrored_entry(tail, append, progress))
    }

    /// Publishes the source's end, and returns when the mirror was last caught up.
    fn record_report(&self, state: &MirrorState, append: &MirrorAppend) -> i64 {
        let caught_up_ms = if append.end >= append.source.end {
            append.now_ms
        } else {
            let previous = self.view.mirror().and_then(|status| status.report);
            previous.map_or(state.caught_up_ms, |report| report.caught_up_ms)
        };

        self.view.publish_source_report(Some(SourceReport {
            source_end: append.source.end,
            received_ms: append.now_ms,
            caught_up_ms,
        }));
        caught_up_ms
    }

    fn prepare_idle_report(
        &self,
        tail: &UncommittedTail,
        state: &MirrorState,
        progress: MirrorProgress,
    ) -> Prepared {
        let output = Output::Mirror(tail.log_end);
        let interval_ms = self.config.delete_retention_ms / IDLE_WRITES_PER_DELETE_RETENTION;
        let caught_up_ms = progress.caught_up_ms;
        let source_end = Some(progress.source_end);

        if progress.log_start > tail.log_start {
            log_start_entry(progress.log_start, output)
        } else if caught_up_ms - state.caught_up_ms > interval_ms || source_end != state.source_end
        {
            state_entry(
                tail,
                MirrorState {
                    caught_up_ms,
                    source_end,
                    ..state.clone()
                },
            )
        } else {
            (PreparedCommand::Done(output), None)
        }
    }

    /// Limits the open transactions, which no local coordinator does for a mirror. Their producers
    /// are never evicted, and their abort markers must fit in the entry of a promotion.
    fn check_open_transactions(
        &self,
        tail: &UncommittedTail,
        effects: &[BatchEffect],
    ) -> Result<(), MirrorRejection> {
        let mut open = tail.in_transaction(&self.committed);
        for effect in effects {
            match effect {
                BatchEffect::Records(batch) if batch.is_transactional => {
                    open.insert(batch.producer_id);
                }
                BatchEffect::Marker(marker) => {
                    open.remove(&marker.producer_id);
                }
                BatchEffect::Records(_) | BatchEffect::Plain => {}
            }
        }

        let limit = MAX_OPEN_TRANSACTIONS.min(self.max_entry_bytes / MARKER_BYTES);
        if open.len() > limit {
            return Err(MirrorRejection::TooManyTransactions { limit });
        }
        Ok(())
    }
}

/// Returns the entry that appends batches at the offsets which they already have.
pub(super) fn mirrored_entry(
    tail: &UncommittedTail,
    mut append: MirrorAppend,
    progress: MirrorProgress,
) -> Prepared {
    // The leader epoch is the only field that differs from the source's batch.
    let mut rest = &mut append.batches[..];
    while let Ok((mut batch, after)) = BatchMut::split_first(rest) {
        batch.set_leader_epoch(tail.leader_epoch);
        rest = after;
    }

    let header = EntryHeader {
        kind: EntryKind::Mirrored(progress),
        base_offset: tail.log_end,
        offset_count: append.end - tail.log_end,
        max_timestamp_ms: append.max_timestamp_ms,
        append_time_ms: append.lacks_timestamp.then_some(append.now_ms),
    };
    batches_entry(header, append.batches.freeze(), append.effects)
}

fn batches_entry(header: EntryHeader, data: Bytes, batches: Vec<BatchEffect>) -> Prepared {
    let prepared = PreparedCommand::Entry {
        context: header.encode(),
        data,
        output: Output::Mirror(header.next_offset()),
    };
    (prepared, Some(PendingEntry::Effects { header, batches }))
}

fn state_entry(tail: &UncommittedTail, state: MirrorState) -> Prepared {
    let prepared = PreparedCommand::Entry {
        context: EntryHeader::without_records(EntryKind::MirrorState, tail.log_end).encode(),
        data: state.encode(),
        output: Output::Mirror(tail.log_end),
    };
    (prepared, Some(PendingEntry::MirrorState(Box::new(state))))
}

fn log_start_entry(offset: Offset, output: Output) -> Prepared {
    let prepared = PreparedCommand::Entry {
        context: EntryHeader::without_records(EntryKind::LogStart, offset).encode(),
        data: Bytes::new(),
        output,
    };
    (prepared, Some(PendingEntry::LogStart(offset)))
}

/// Returns an entry for a command that changes nothing. The command then succeeds only once the
/// state that it relies on is committed, and never on a deposed leader.
fn entry_without_effect(tail: &UncommittedTail, output: Output) -> Prepared {
    log_start_entry(tail.log_start, output)
}
