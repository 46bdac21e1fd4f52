//! Checks that a partition's produced data is exactly one batch in message format 2.

use super::rejection::ProduceRejection;
use bytes::Bytes;
use millrace_wire::batch::{Error, has_valid_crc};
use millrace_wire::{Batch, BatchHeader, Compression, ErrorCode};

/// The first version that allows zstd. Older clients may not be able to decompress it (KIP-110).
const FIRST_VERSION_WITH_ZSTD: i16 = 7;

/// Decodes the batch and validates its header. The CRC and the records are checked later.
pub fn decode_single_batch(version: i16, records: Bytes) -> Result<Batch, ProduceRejection> {
    let invalid = |reason: &str| {
        let reason = format!("Invalid Produce v{version} request: {reason}.");
        ProduceRejection::without_log_start(ErrorCode::InvalidRecord, reason)
    };

    let header = BatchHeader::decode(&records).map_err(|error| match error {
        Error::Truncated { .. } => invalid("the record batch is truncated"),
        Error::OldMagic { .. } => {
            invalid("the record batch uses an old message format, but magic version 2 is required")
        }
        Error::UnknownMagic { .. } => ProduceRejection::corrupt(error).with_message(),
        Error::BadOffsets { .. } | Error::BadCount { .. }
            if has_valid_crc(first_batch_bytes(&records)) =>
        {
            ProduceRejection::invalid(error)
        }
        Error::BadOffsets { .. }
        | Error::BadCount { .. }
        | Error::BadLength { .. }
        | Error::BadCrc { .. }
        | Error::UnknownCompression { .. }
        | Error::TrailingBytes { .. } => ProduceRejection::corrupt(error),
    })?;

    if header.size_bytes < records.len() {
        return Err(invalid(
            "the partition has more than one record batch, but only one is allowed",
        ));
    }
    if version < FIRST_VERSION_WITH_ZSTD {
        let unsupported = |reason| {
            ProduceRejection::without_log_start(ErrorCode::UnsupportedCompressionType, reason)
        };
        match header.attributes.compression() {
            Ok(Compression::Zstd) => {
                return Err(unsupported(format!(
                    "zstd compression requires Produce v7 or later, but the request is v{version}."
                )));
            }
            Ok(_) => {}
            Err(error) => return Err(unsupported(error.to_string())),
        }
    }

    Batch::decode(records).map_err(ProduceRejection::corrupt)
}

/// Returns the bytes of the first batch, according to its length field.
fn first_batch_bytes(records: &[u8]) -> &[u8] {
    let length = records
        .get(8..)
        .and_then(|tail| tail.first_chunk())
        .map_or(0, |length| i32::from_be_bytes(*length));
    let end = usize::try_from(length).unwrap_or(0).saturating_add(12);
    &records[..end.min(records.len())]
}
