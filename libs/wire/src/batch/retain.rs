//! Rebuilds a stored batch without some of its records. The batch keeps its offset range and
//! producer fields, so to a consumer it looks like a compacted batch.

use super::{Batch, RecordsError};
use crate::builder::{self, BatchBuilder, BatchSettings};
use crate::record::Record;
use bytes::Bytes;

/// A stored batch cannot be read, or its retained records cannot be written.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RetainError {
    #[error(transparent)]
    Records(#[from] RecordsError),
    #[error(transparent)]
    Build(#[from] builder::Error),
}

impl Batch {
    /// Returns this batch with only the records that `keep` accepts, or `None` if it accepts all.
    /// If it accepts none, the result is an empty batch, which lets consumers advance.
    pub fn retain_records(
        &self,
        limit_bytes: usize,
        mut keep: impl FnMut(&Record) -> bool,
    ) -> Result<Option<Bytes>, RetainError> {
        // The new checksum must not hide corruption.
        self.verify_crc().map_err(RecordsError::from)?;
        let header = self.header();
        let settings = BatchSettings::from_header(header).map_err(RecordsError::from)?;
        let mut builder = BatchBuilder::new(settings);
        for record in self.records(limit_bytes)? {
            let record = record.map_err(RecordsError::from)?;
            if keep(&record) {
                builder.push_record(header.timestamp_ms(&record), record);
            }
        }
        if builder.record_count() == header.record_count {
            return Ok(None);
        }
        if builder.record_count() == 0 {
            builder = BatchBuilder::new(settings.emptied(header.max_timestamp_ms));
        }
        Ok(Some(builder.build()?))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::batch::{Error, MAX_DECOMPRESSED_BATCH_BYTES as LIMIT_BYTES};
    use std::assert_matches;

    fn two_records() -> Batch {
        let mut builder = BatchBuilder::new(BatchSettings::default());
        builder.push(10, None, None).push(20, None, None);
        Batch::decode(builder.build().expect("build")).expect("decode")
    }

    #[test]
    fn rebuilt_batch_keeps_its_offset_range() {
        let batch = two_records();
        assert_eq!(batch.retain_records(LIMIT_BYTES, |_| true), Ok(None));
        for (below, expected) in [(1, (1, 10)), (0, (0, 20))] {
            let kept = batch.retain_records(LIMIT_BYTES, |record| record.offset_delta < below);
            let kept = Batch::decode(kept.expect("retain").expect("changed")).expect("decode");
            let header = kept.header();
            assert_eq!((header.record_count, header.max_timestamp_ms), expected);
            assert_eq!(header.next_offset(), 2);
        }
    }

    #[test]
    fn corrupt_batch_does_not_get_a_valid_checksum() {
        let mut bytes = two_records().bytes().to_vec();
        *bytes.last_mut().expect("not empty") ^= 1;
        let batch = Batch::decode(bytes.into()).expect("decode");
        assert_matches!(
            batch.retain_records(LIMIT_BYTES, |_| false),
            Err(RetainError::Records(RecordsError::Batch(
                Error::BadCrc { .. }
            )))
        );
    }
}
