//! Combines two replicas' copies of one batch, which they have compacted independently.

use super::{Error, records_of};
use bytes::Bytes;
use millrace_wire::batch::{Batch, RetainError};

/// Returns `own` without the records that `other` lacks, or `None` if it lacks none.
///
/// Taking `other` instead could bring back a value whose tombstone this replica has removed.
pub fn intersect(own: &Batch, other: &Batch, limit_bytes: usize) -> Result<Option<Bytes>, Error> {
    if own.bytes() == other.bytes() {
        return Ok(None);
    }
    let deltas = records_of(other, limit_bytes)?
        .map(|record| record.map(|record| record.offset_delta))
        .collect::<Result<Vec<i32>, Error>>()?;
    let base_offset = own.header().base_offset;
    let kept = own.retain_records(limit_bytes, |record| {
        deltas.binary_search(&record.offset_delta).is_ok()
    });
    kept.map_err(|error| match error {
        RetainError::Records(error) => Error::Records { base_offset, error },
        RetainError::Build(error) => Error::Build { base_offset, error },
    })
}
