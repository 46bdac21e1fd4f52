//! Applies the acknowledgements of one request, which succeed or fail together.

use super::SharePartition;
use super::record::RecordState;
use crate::progress::DeadLetterCause;
use millrace_common::ids::Offset;
use std::ops::Range;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AcknowledgeType {
    /// The offset holds no record for the application: it is a marker, or it was compacted.
    Gap,
    Accept,
    Release,
    Reject,
    /// Restarts the lock (KIP-1222).
    Renew,
}

impl AcknowledgeType {
    pub fn from_code(code: i8) -> Option<AcknowledgeType> {
        match code {
            0 => Some(AcknowledgeType::Gap),
            1 => Some(AcknowledgeType::Accept),
            2 => Some(AcknowledgeType::Release),
            3 => Some(AcknowledgeType::Reject),
            4 => Some(AcknowledgeType::Renew),
            _ => None,
        }
    }
}

/// An acknowledgement batch of a request, for the offsets `first..=last`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Acknowledgement {
    pub first: Offset,
    pub last: Offset,
    /// One type for all offsets, or one for each.
    pub types: Vec<AcknowledgeType>,
}

impl Acknowledgement {
    fn is_well_formed(&self) -> bool {
        [Offset(0), self.first, self.last, Offset(i64::MAX - 1)].is_sorted()
            && (self.types.len() == 1 || self.types.len() as i64 == self.last - self.first + 1)
    }

    fn offsets(&self) -> Range<Offset> {
        self.first..self.last + 1
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AcknowledgeError {
    /// `INVALID_REQUEST`
    #[error("acknowledged ranges must ascend, and have one type or one for each offset")]
    Malformed,
    /// `INVALID_REQUEST`
    #[error("an acknowledged offset is beyond the records that this leader has delivered")]
    BeyondDelivered,
    /// `INVALID_RECORD_STATE`
    #[error("the member does not hold an acknowledged record; its lock may have expired")]
    NotHeld,
}

impl SharePartition {
    /// Applies all acknowledgements or none, and ignores offsets below the start offset. The caller
    /// may report success once the [`Self::version`] after this call is committed.
    pub fn acknowledge(
        &mut self,
        member: &str,
        acknowledgements: &[Acknowledgement],
        now_ms: i64,
    ) -> Result<(), AcknowledgeError> {
        let is_ascending = acknowledgements.is_sorted_by(|left, right| left.last < right.first);
        if !is_ascending || !acknowledgements.iter().all(Acknowledgement::is_well_formed) {
            return Err(AcknowledgeError::Malformed);
        }
        for acknowledgement in acknowledgements {
            self.check_held(member, acknowledgement.offsets())?;
        }

        for acknowledgement in acknowledgements {
            if let [kind] = acknowledgement.types[..] {
                self.acknowledge_range(acknowledgement.offsets(), kind, now_ms);
                continue;
            }

            let mut first = acknowledgement.first;
            for run in acknowledgement.types.chunk_by(|left, right| left == right) {
                let end = first + run.len() as i64;
                self.acknowledge_range(first..end, run[0], now_ms);
                first = end;
            }
        }
        Ok(())
    }

    fn check_held(&self, member: &str, offsets: Range<Offset>) -> Result<(), AcknowledgeError> {
        // Kafka distinguishes this error only while some records are in flight.
        let end = self.window.end();
        if offsets.end > end && end > self.start() {
            return Err(AcknowledgeError::BeyondDelivered);
        }

        let is_held = self
            .window
            .within(offsets)
            .all(|(_, record)| record.holder() == Some(member));
        is_held.ok_or(AcknowledgeError::NotHeld)
    }

    fn acknowledge_range(&mut self, offsets: Range<Offset>, kind: AcknowledgeType, now_ms: i64) {
        match kind {
            AcknowledgeType::Gap => {
                self.finish(offsets, |_| true);
            }
            AcknowledgeType::Accept => self.counts.accepted += self.finish(offsets, |_| true),
            AcknowledgeType::Release => self.counts.released += self.release(offsets, now_ms),
            AcknowledgeType::Reject => self.window.update(offsets, |record, records| {
                record.archive(DeadLetterCause::Rejected, &self.config);
                self.counts.rejected += records;
                self.version += 1;
            }),
            AcknowledgeType::Renew => self.window.update(offsets, |record, records| {
                if let RecordState::Acquired { until_ms, .. } = &mut record.state {
                    *until_ms = now_ms + self.config.lock_duration_ms;
                }
                self.counts.renewed += records;
            }),
        }
    }
}
