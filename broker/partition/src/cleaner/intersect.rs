//! Combines two replicas' copies of one batch, which they have compacted independently.

use super::{Error, build, emptied, records_of, settings_of};
use bytes::Bytes;
use millrace_wire::{Batch, BatchBuilder};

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
    let header = own.header();
    let mut builder = BatchBuilder::new(settings_of(header)?);
    let (mut keeps_any, mut removes_any) = (false, false);
    for record in records_of(own, limit_bytes)? {
        let record = record?;
        if deltas.binary_search(&record.offset_delta).is_ok() {
            builder.push_record(header.timestamp_ms(&record), record);
            keeps_any = true;
        } else {
            removes_any = true;
        }
    }
    match (removes_any, keeps_any) {
        (false, _) => Ok(None),
        (true, true) => build(header, builder).map(Some),
        (true, false) => emptied(header).map(Some),
    }
}
