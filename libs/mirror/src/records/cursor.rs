//! The copier's position in one partition, and the decisions about each fetch result.
//!
//! A cursor advances before its append is acknowledged, so that the next fetch need not wait. If
//! the append fails, the fetcher discards the cursor and builds a new one from the target's state.

use super::MAX_BATCH_BYTES;
use crate::topics::Retention;
use bytes::Bytes;
use millrace_client::TopicPartition;
use millrace_client::admin::{DescribedMirror, MirrorAppend};
use millrace_client::batches::{FetchPosition, FetchedBatches};
use millrace_wire::batch::{self, BatchHeader};
use std::time::{Duration, Instant};

/// How often the target learns the source's range while there are no records to append.
pub(super) const REPORT_INTERVAL: Duration = Duration::from_secs(2);

/// How long a source must keep rejecting a position before it counts as truncated. A broker that
/// has just gained or lost the leadership can reject a valid one.
pub(super) const TRUNCATION_DELAY: Duration = Duration::from_secs(5);

/// How long a compacted source must return nothing below its end before that counts as a gap.
pub(super) const FINAL_GAP_DELAY: Duration = Duration::from_secs(3);

/// The reason why a partition can never continue.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum StopReason {
    #[error("the source was truncated, and has diverged from the mirror at or below offset {0}")]
    Truncated(i64),
    #[error(
        "the batch at offset {offset} has {bytes} bytes, and the limit is {}",
        MAX_BATCH_BYTES
    )]
    Oversized { offset: i64, bytes: usize },
    #[error("the batch at offset {offset} cannot be copied: {error}")]
    Unreadable { offset: i64, error: batch::Error },
    #[error(
        "the source deleted the records from offset {0} on before they were copied, and continuing \
         would delete the older records that only the mirror keeps"
    )]
    Overtaken(i64),
}

/// The state of a mirror once the append in flight has succeeded, and the timers of its checks.
pub(super) struct Cursor {
    partition: TopicPartition,
    pub mirror: DescribedMirror,
    /// The source's log start, if it was found to be above the mirror's end.
    source_start: i64,
    caught_up_at: Instant,
    /// How long the source keeps the tombstones that the mirror still needs. It is zero after an
    /// outage, during which the source may have had any settings.
    safe_lag: Duration,
    reported_at: Option<Instant>,
    /// The time since which a confirmed leader has rejected every fetch at this position.
    pub rejected_since: Option<Instant>,
    /// The source's end while the fetches below it are empty, and the time of the first of them.
    suspected_gap: Option<(i64, Instant)>,
    /// The last time that a fetch returned records. Partitions are fetched in this order.
    pub served_at: Instant,
    pub paused_until: Instant,
}

impl Cursor {
    pub fn new(partition: TopicPartition, mirror: DescribedMirror, now: Instant) -> Cursor {
        Cursor {
            partition,
            mirror,
            source_start: 0,
            caught_up_at: now,
            safe_lag: Duration::ZERO,
            reported_at: None,
            rejected_since: None,
            suspected_gap: None,
            served_at: now,
            paused_until: now,
        }
    }

    pub fn note_outage(&mut self) {
        self.safe_lag = Duration::ZERO;
    }

    fn offset(&self) -> i64 {
        self.mirror.end_offset.max(self.source_start)
    }

    pub fn position(&self) -> FetchPosition {
        let is_contiguous = self.offset() == self.mirror.end_offset;
        FetchPosition {
            partition: self.partition.clone(),
            offset: self.offset(),
            last_epoch: self.mirror.source_leader_epoch.filter(|_| is_contiguous),
        }
    }

    /// Advances past the fetched batches. Returns their append, or a report if one is due.
    pub fn advance(
        &mut self,
        fetched: &FetchedBatches,
        retention: Retention,
        now: Instant,
    ) -> Result<Option<MirrorAppend>, StopReason> {
        if let Some(offset) = fetched.diverges_at {
            return Err(StopReason::Truncated(offset));
        }
        self.rejected_since = None;
        let offset = self.offset();
        let expected_end_offset = self.mirror.end_offset;
        let batches = whole_batches(&fetched.bytes, offset)?;

        // The high watermark of a new leader can be behind that of its predecessor.
        if batches.is_empty() && fetched.high_watermark < offset {
            return Ok(None);
        }

        // A missed tombstone or marker leaves a gap, and matters only to records copied before it.
        let tombstone_retention = retention.tombstones.unwrap_or(Duration::MAX);
        let is_empty = self.mirror.log_start_offset == expected_end_offset;
        self.safe_lag = self.safe_lag.min(tombstone_retention);
        let is_overdue = !is_empty && now - self.caught_up_at >= self.safe_lag;
        let needs_verification = is_overdue && has_gaps(&batches, offset);

        // The target counts the offsets between its end and the reported start as lost, and deletes
        // its records below that start.
        let is_overtaken = offset > expected_end_offset;
        if is_overtaken && retention.is_own && !is_empty {
            return Err(StopReason::Overtaken(expected_end_offset));
        }
        let source_start_offset = if is_overtaken {
            offset
        } else if retention.is_own {
            0
        } else {
            fetched.log_start_offset.clamp(0, offset)
        };

        if let Some(last) = batch::headers(&batches).last() {
            self.mirror.end_offset = last.next_offset();
            self.mirror.source_leader_epoch = Some(last.leader_epoch).filter(|&epoch| epoch >= 0);
            self.served_at = now;
        } else if offset > expected_end_offset && offset == fetched.high_watermark {
            // The source is empty, so the target moves both ends of its log.
            self.mirror.log_start_offset = offset;
            self.mirror.end_offset = offset;
            self.mirror.source_leader_epoch = None;
        }
        if is_empty || self.mirror.end_offset >= fetched.high_watermark {
            self.caught_up_at = now;
            self.safe_lag = tombstone_retention;
        }

        let is_report_due = self
            .reported_at
            .is_none_or(|at| now - at >= REPORT_INTERVAL);
        if self.mirror.end_offset == expected_end_offset && !is_report_due {
            return Ok(None);
        }
        self.reported_at = Some(now);
        Ok(Some(MirrorAppend {
            partition: self.partition.clone(),
            source_topic_id: self.mirror.source_topic_id,
            expected_end_offset,
            source_start_offset,
            source_end_offset: fetched.high_watermark.max(self.offset()),
            needs_verification,
            batches,
        }))
    }

    /// Returns whether compaction has removed everything from here to the source's end, which Kafka
    /// before 4.0 can do. `had_room` tells that no other partition came first in the response.
    pub fn is_at_final_gap(
        &mut self,
        fetched: &FetchedBatches,
        had_room: bool,
        now: Instant,
    ) -> bool {
        let end = fetched.high_watermark;
        if !had_room || !fetched.bytes.is_empty() || end <= self.offset() {
            self.suspected_gap = None;
            return false;
        }
        self.suspected_gap.take_if(|(seen_end, _)| *seen_end != end);
        let (_, since) = *self.suspected_gap.get_or_insert((end, now));
        now - since >= FINAL_GAP_DELAY
    }

    /// Handles a rejected position, for a leader whose log begins at `source_start`. Returns
    /// whether the position has moved there.
    pub fn skip_to(&mut self, source_start: i64, now: Instant) -> Result<bool, StopReason> {
        if source_start > self.offset() {
            self.source_start = source_start;
            return Ok(true);
        }
        // The source lacks either the offset or the leader epoch of the last copied batch.
        if now - *self.rejected_since.get_or_insert(now) >= TRUNCATION_DELAY {
            return Err(StopReason::Truncated(self.offset()));
        }
        Ok(false)
    }
}

/// Returns the complete batches from `offset` on. A batch that cannot be copied is an error only
/// when it comes first, so that the mirror gets every record before it.
fn whole_batches(bytes: &Bytes, offset: i64) -> Result<Bytes, StopReason> {
    let mut range = 0_usize..0;
    for header in batch::headers(bytes) {
        if range.len() + header.size_bytes > MAX_BATCH_BYTES {
            break;
        }
        range.end += header.size_bytes;
        if header.next_offset() <= offset {
            range.start = range.end;
        }
    }
    if !range.is_empty() {
        return Ok(bytes.slice(range));
    }

    match BatchHeader::decode(&bytes[range.end..]) {
        Err(batch::Error::Truncated { .. }) => Ok(Bytes::new()),
        Err(error) => Err(StopReason::Unreadable { offset, error }),
        Ok(header) => Err(StopReason::Oversized {
            offset,
            bytes: header.size_bytes,
        }),
    }
}

/// Returns whether an offset between `offset` and the end of `batches` has no record.
fn has_gaps(batches: &[u8], mut offset: i64) -> bool {
    for header in batch::headers(batches) {
        if offset.min(header.base_offset) + i64::from(header.record_count) < header.next_offset() {
            return true;
        }
        offset = header.next_offset();
    }
    false
}
