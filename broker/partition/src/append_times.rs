//! The encoding of [`AppendTimes`] in a partition snapshot.
//!
//! The section is omitted if it is empty and no other section follows, as in most partitions.

use super::codec::{DecodeError, Reader, encoded_count};
use bytes::{BufMut, BytesMut};
use millrace_common::append_times::{AppendTimes, AppendedRange, TimeRange};
use millrace_common::ids::Offset;

const RANGE_BYTES: usize = 32;

pub(super) fn encode(append_times: &AppendTimes, out: &mut BytesMut) {
    let ranges = append_times.ranges();
    out.put_u32(encoded_count(ranges.len()));
    for range in ranges {
        out.put_i64(range.base_offset.0);
        out.put_i64(range.next_offset.0);
        out.put_i64(range.times.oldest_ms);
        out.put_i64(range.times.newest_ms);
    }
}

pub(super) fn decode(reader: &mut Reader<'_>) -> Result<AppendTimes, DecodeError> {
    if reader.rest().is_empty() {
        return Ok(AppendTimes::default());
    }
    let field = "number of append time ranges";
    let count = reader.count(field, RANGE_BYTES)?;
    let mut ranges = Vec::with_capacity(count);
    for _ in 0..count {
        ranges.push(AppendedRange {
            base_offset: Offset(reader.i64("append time base offset")?),
            next_offset: Offset(reader.i64("append time end offset")?),
            times: TimeRange {
                oldest_ms: reader.i64("oldest append time")?,
                newest_ms: reader.i64("newest append time")?,
            },
        });
    }
    let reason = "the ranges are too many or out of order";
    AppendTimes::from_ranges(ranges).ok_or_else(|| reader.invalid(field, count as i64, reason))
}
