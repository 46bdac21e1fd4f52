//! Offset lookup by timestamp (ListOffsets). The search finds a batch using only headers, then a
//! record in that batch. Timestamps need not be ascending, so the result is the first record by
//! offset whose timestamp is large enough.

use millrace_common::ids::Offset;
use millrace_wire::Batch;
use millrace_wire::batch::{NO_TIMESTAMP, RecordsError};

/// The header fields of a batch, or of an entry with several batches.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BatchSpan {
    pub base_offset: Offset,
    /// The largest record timestamp, or -1.
    pub max_timestamp_ms: i64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TimestampAndOffset {
    pub offset: Offset,
    pub timestamp_ms: i64,
    pub leader_epoch: i32,
}

/// Returns the first span with a record at or after `timestamp_ms`. `spans` must be in offset
/// order. If all such records in the span are below the log start, the caller must continue the
/// search after it.
pub fn first_span_at_or_after(
    spans: impl IntoIterator<Item = BatchSpan>,
    timestamp_ms: i64,
) -> Option<BatchSpan> {
    spans
        .into_iter()
        .find(|span| span.max_timestamp_ms >= timestamp_ms)
}

/// Returns the first span with the largest timestamp (ListOffsets -3), or `None` if no record has a
/// timestamp.
pub fn latest(spans: impl IntoIterator<Item = BatchSpan>) -> Option<BatchSpan> {
    spans
        .into_iter()
        .filter(|span| span.max_timestamp_ms > NO_TIMESTAMP)
        .reduce(|latest, span| {
            if span.max_timestamp_ms > latest.max_timestamp_ms {
                span
            } else {
                latest
            }
        })
}

/// Returns the first record in `batch` with a timestamp of at least `timestamp_ms` and an offset of
/// at least `from`. Decompresses at most `limit_bytes`.
pub fn first_record_at_or_after(
    batch: &Batch,
    timestamp_ms: i64,
    from: Offset,
    limit_bytes: usize,
) -> Result<Option<TimestampAndOffset>, RecordsError> {
    let header = batch.header();
    if header.max_timestamp_ms < timestamp_ms {
        return Ok(None);
    }
    for record in batch.records(limit_bytes)? {
        let record = record?;
        let found = TimestampAndOffset {
            offset: Offset(header.base_offset) + i64::from(record.offset_delta),
            timestamp_ms: header.timestamp_ms(&record),
            leader_epoch: header.leader_epoch,
        };
        if found.timestamp_ms >= timestamp_ms && found.offset >= from {
            return Ok(Some(found));
        }
    }
    Ok(None)
}

/// Returns the first record in `batch` that has the batch's largest timestamp.
pub fn latest_record(
    batch: &Batch,
    limit_bytes: usize,
) -> Result<Option<TimestampAndOffset>, RecordsError> {
    first_record_at_or_after(
        batch,
        batch.header().max_timestamp_ms,
        Offset(0),
        limit_bytes,
    )
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use millrace_wire::{BatchBuilder, BatchSettings, Compression};

    fn spans(timestamps: &[i64]) -> Vec<BatchSpan> {
        (0..)
            .zip(timestamps)
            .map(|(offset, timestamp)| BatchSpan {
                base_offset: Offset(offset * 10),
                max_timestamp_ms: *timestamp,
            })
            .collect()
    }

    fn batch(timestamps: &[i64], settings: BatchSettings) -> Batch {
        let mut builder = BatchBuilder::new(settings);
        for timestamp in timestamps {
            builder.push(*timestamp, None, Some(b"value"));
        }
        Batch::decode(builder.build().unwrap()).unwrap()
    }

    #[test]
    fn first_matching_batch_is_found_with_unordered_timestamps() {
        let spans = spans(&[5, 3, 9, 7, 9]);
        let base =
            |timestamp| first_span_at_or_after(spans.clone(), timestamp).map(|s| s.base_offset.0);
        assert_eq!(base(0), Some(0));
        assert_eq!(base(6), Some(20));
        assert_eq!(base(10), None);
    }

    #[test]
    fn max_timestamp_tie_selects_the_first_batch() {
        assert_eq!(latest(spans(&[5, 9, 9, 7])), Some(spans(&[5, 9])[1]));
        assert_eq!(latest(spans(&[-1, -1])), None);
        assert_eq!(latest(Vec::new()), None);
    }

    #[test]
    fn first_matching_record_at_or_above_the_log_start_is_found() {
        let batch = batch(
            &[100, 90, 120, 120],
            BatchSettings {
                base_offset: 40,
                leader_epoch: 3,
                compression: Compression::Zstd,
                ..BatchSettings::default()
            },
        );
        let offset = |timestamp, from| {
            first_record_at_or_after(&batch, timestamp, Offset(from), 1 << 20)
                .unwrap()
                .map(|found| found.offset.0)
        };
        assert_eq!(offset(0, 0), Some(40));
        assert_eq!(offset(95, 41), Some(42));
        assert_eq!(offset(101, 0), Some(42));
        assert_eq!(offset(120, 43), Some(43));
        assert_eq!(offset(120, 44), None);
        assert_eq!(offset(121, 0), None);
        assert_eq!(
            latest_record(&batch, 1 << 20).unwrap(),
            Some(TimestampAndOffset {
                offset: Offset(42),
                timestamp_ms: 120,
                leader_epoch: 3
            })
        );
    }

    #[test]
    fn log_append_time_applies_to_every_record() {
        let batch = batch(
            &[100, 90],
            BatchSettings {
                log_append_time_ms: Some(500),
                ..BatchSettings::default()
            },
        );
        let found = latest_record(&batch, 1 << 20).unwrap().unwrap();
        assert_eq!((found.offset, found.timestamp_ms), (Offset(0), 500));
    }
}
