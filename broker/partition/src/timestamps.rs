//! Offset lookup by timestamp (ListOffsets) within one batch. Timestamps need not be ascending, so
//! the result is the first record by offset whose timestamp is large enough.

use millrace_common::ids::Offset;
use millrace_wire::Batch;
use millrace_wire::batch::RecordsError;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TimestampAndOffset {
    pub offset: Offset,
    pub timestamp_ms: i64,
    pub leader_epoch: i32,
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

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use millrace_wire::{BatchBuilder, BatchSettings, Compression};

    fn batch(timestamps: &[i64], settings: BatchSettings) -> Batch {
        let mut builder = BatchBuilder::new(settings);
        for timestamp in timestamps {
            builder.push(*timestamp, None, Some(b"value"));
        }
        Batch::decode(builder.build().unwrap()).unwrap()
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
            first_record_at_or_after(&batch, 120, Offset(0), 1 << 20).unwrap(),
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
        let found = first_record_at_or_after(&batch, 500, Offset(0), 1 << 20)
            .unwrap()
            .unwrap();
        assert_eq!((found.offset, found.timestamp_ms), (Offset(0), 500));
    }
}
