//! Validation of produced batches, following the same rules as Kafka's brokers.

use super::{Batch, Error, HEADER_BYTES, NO_TIMESTAMP, RecordsError, TimestampType};
use crate::compression::{Compression, Decoder};
use crate::scan::{DecompressingSource, SliceSource, scan_records};
use std::fmt;
use std::ops::RangeInclusive;

/// The maximum number of invalid records reported individually for one batch. Further invalid
/// records are only counted.
const MAX_REPORTED_RECORDS: usize = 1000;

/// A well-formed batch whose header is not allowed in a Produce request. The caller has already
/// decoded the batch and verified its CRC.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProducedBatchError {
    /// UNSUPPORTED_COMPRESSION_TYPE.
    #[error("record batch has unknown compression type {bits}")]
    UnknownCompression { bits: u8 },
    /// INVALID_RECORD.
    #[error("record batch has no records")]
    NoRecords,
    /// INVALID_RECORD.
    #[error("record batch has {records} records but spans {offsets} offsets")]
    CountMismatch { records: u32, offsets: u32 },
    /// INVALID_RECORD.
    #[error("clients must not write control records")]
    ControlBatch,
    /// INVALID_RECORD.
    #[error("producer {producer_id} sent the negative sequence {base_sequence}")]
    NegativeSequence {
        producer_id: i64,
        base_sequence: i32,
    },
}

/// A produced batch has a valid header but invalid records.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProducedRecordsError {
    /// INVALID_RECORD.
    #[error(
        "record {index} has offset delta {found}, but offset deltas must be consecutive from 0"
    )]
    SparseOffset { index: u32, found: i32 },
    /// INVALID_TIMESTAMP if any of the records has a timestamp fault, otherwise INVALID_RECORD.
    #[error("{0}")]
    Records(InvalidRecords),
    /// INVALID_RECORD rather than CORRUPT_MESSAGE, because the CRC shows that the client sent these
    /// bytes.
    #[error("the records cannot be read: {0}")]
    Unreadable(#[from] RecordsError),
}

/// The well-formed records of a batch that violate [`RecordRules`]. They cause the whole batch to
/// be rejected.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InvalidRecords {
    /// The first `MAX_REPORTED_RECORDS` of them, in batch order.
    pub reported: Vec<InvalidRecord>,
    pub count: u32,
}

impl fmt::Display for InvalidRecords {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} records in the batch are invalid", self.count)?;
        let mut separator = ": ";
        for record in self.reported.iter().take(3) {
            write!(f, "{separator}{record}")?;
            separator = "; ";
        }
        Ok(())
    }
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("record {index} {fault}")]
pub struct InvalidRecord {
    pub index: u32,
    pub fault: RecordFault,
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RecordFault {
    #[error("has no key, which a compacted topic requires")]
    NoKey,
    #[error("has timestamp {found}, which is outside the allowed range {earliest}..={latest}")]
    Timestamp {
        found: i64,
        earliest: i64,
        latest: i64,
    },
    #[error("has timestamp type LogAppendTime, which only the broker may set")]
    LogAppendTimeSet,
}

/// The rules for the individual records of a produced batch. Checking them requires decompression.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecordRules {
    /// Whether every record must have a key, as in a compacted topic.
    pub needs_keys: bool,
    /// The allowed range of producer timestamps, or `None` if the broker overwrites them.
    pub timestamps: Option<RangeInclusive<i64>>,
    /// The maximum decompressed size of one batch.
    pub limit_bytes: usize,
}

impl RecordRules {
    fn fault(&self, has_key: bool, timestamp_ms: i64, kind: TimestampType) -> Option<RecordFault> {
        if self.needs_keys && !has_key {
            return Some(RecordFault::NoKey);
        }
        match &self.timestamps {
            Some(range) if timestamp_ms != NO_TIMESTAMP => {
                (!range.contains(&timestamp_ms)).then(|| RecordFault::Timestamp {
                    found: timestamp_ms,
                    earliest: *range.start(),
                    latest: *range.end(),
                })
            }
            _ if kind == TimestampType::LogAppend => Some(RecordFault::LogAppendTimeSet),
            _ => None,
        }
    }
}

/// The result of validating a batch's records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RecordsSummary {
    /// The largest record timestamp. If the header has a different value, the caller must correct
    /// it.
    pub max_timestamp_ms: i64,
    /// The decompressed size of the records.
    pub bytes: usize,
}

impl Batch {
    /// Checks the header of a batch that a client produced.
    pub fn validate_produced(&self) -> Result<(), ProducedBatchError> {
        let header = self.header();
        if let Err(Error::UnknownCompression { bits }) = header.attributes.compression() {
            return Err(ProducedBatchError::UnknownCompression { bits });
        }
        if header.record_count == 0 {
            return Err(ProducedBatchError::NoRecords);
        }
        let offsets = header.last_offset_delta as u32 + 1;
        if header.record_count != offsets {
            return Err(ProducedBatchError::CountMismatch {
                records: header.record_count,
                offsets,
            });
        }
        if header.attributes.is_control() {
            return Err(ProducedBatchError::ControlBatch);
        }
        if header.has_producer_id() && header.base_sequence < 0 {
            return Err(ProducedBatchError::NegativeSequence {
                producer_id: header.producer_id,
                base_sequence: header.base_sequence,
            });
        }
        Ok(())
    }

    /// Validates every record of a produced batch. A compressed batch is streamed, so it needs only
    /// one buffer plus the memory reported by [`crate::compression::decoder_memory_bytes`].
    pub fn validate_produced_records(
        &self,
        rules: &RecordRules,
    ) -> Result<RecordsSummary, ProducedRecordsError> {
        let codec = self.header.attributes.compression();
        let payload = &self.bytes[HEADER_BYTES..];
        match codec.map_err(RecordsError::Batch)? {
            Compression::None => self.validate_records(&mut SliceSource::new(payload), rules),
            codec => {
                let decoder = Decoder::new(codec, payload, rules.limit_bytes)
                    .map_err(RecordsError::Compression)?;
                self.validate_records(&mut DecompressingSource::new(decoder), rules)
            }
        }
    }

    /// Like [`Batch::validate_produced_records`], for a records section that the caller has already
    /// decompressed.
    pub fn validate_decompressed_records(
        &self,
        section: &[u8],
        rules: &RecordRules,
    ) -> Result<RecordsSummary, ProducedRecordsError> {
        self.validate_records(&mut SliceSource::new(section), rules)
    }

    fn validate_records(
        &self,
        source: &mut impl crate::scan::ByteSource,
        rules: &RecordRules,
    ) -> Result<RecordsSummary, ProducedRecordsError> {
        let kind = self.header.attributes.timestamp_type();
        let mut max_timestamp_ms = NO_TIMESTAMP;
        let mut invalid = InvalidRecords {
            reported: Vec::new(),
            count: 0,
        };
        let bytes = scan_records(source, &self.header, |record| {
            let index = record.index;
            if u32::try_from(record.offset_delta) != Ok(index) {
                return Err(ProducedRecordsError::SparseOffset {
                    index,
                    found: record.offset_delta,
                });
            }
            max_timestamp_ms = max_timestamp_ms.max(record.timestamp_ms);
            if let Some(fault) = rules.fault(record.has_key, record.timestamp_ms, kind) {
                invalid.count += 1;
                if invalid.reported.len() < MAX_REPORTED_RECORDS {
                    invalid.reported.push(InvalidRecord { index, fault });
                }
            }
            Ok(())
        })?;
        match invalid.count {
            0 => Ok(RecordsSummary {
                max_timestamp_ms,
                bytes,
            }),
            _ => Err(ProducedRecordsError::Records(invalid)),
        }
    }
}
