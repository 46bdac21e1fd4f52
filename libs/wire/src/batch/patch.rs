//! In-place updates of the header fields that the broker assigns to a produced batch.

use super::header::{ATTRIBUTES_AT, CRC_AT, LEADER_EPOCH_AT, MAX_TIMESTAMP_AT};
use super::{Attributes, BatchHeader, Error, TimestampType, checksum};

/// A mutable view of one record batch. The CRC does not cover the base offset or the leader epoch,
/// so setting them does not recompute it.
#[derive(Debug)]
pub struct BatchMut<'a> {
    header: BatchHeader,
    /// The bytes of exactly this batch.
    bytes: &'a mut [u8],
}

impl<'a> BatchMut<'a> {
    /// Returns the batch at the start of `bytes` and the bytes that follow it.
    pub fn split_first(bytes: &'a mut [u8]) -> Result<(BatchMut<'a>, &'a mut [u8]), Error> {
        let header = BatchHeader::decode(bytes)?;
        let (bytes, rest) = bytes.split_at_mut(header.size_bytes);
        Ok((BatchMut { header, bytes }, rest))
    }

    pub fn header(&self) -> &BatchHeader {
        &self.header
    }

    /// Sets the base offset. Fails if the batch's offsets would overflow.
    pub fn set_base_offset(&mut self, base_offset: i64) -> Result<(), Error> {
        let last_offset_delta = self.header.last_offset_delta;
        let offsets = i64::from(last_offset_delta) + 1;
        if base_offset.checked_add(offsets).is_none() {
            return Err(Error::BadOffsets {
                base_offset,
                last_offset_delta,
            });
        }
        self.header.base_offset = base_offset;
        self.put(0, base_offset.to_be_bytes());
        Ok(())
    }

    pub fn set_leader_epoch(&mut self, leader_epoch: i32) {
        self.header.leader_epoch = leader_epoch;
        self.put(LEADER_EPOCH_AT, leader_epoch.to_be_bytes());
    }

    /// Switches the batch to LogAppendTime, which updates the timestamp type, the max timestamp and
    /// the CRC. The base timestamp and the records are unchanged, because readers use the max
    /// timestamp for every record.
    pub fn set_log_append_time(&mut self, max_timestamp_ms: i64) {
        self.set_timestamps(TimestampType::LogAppend, max_timestamp_ms);
    }

    /// Switches the batch to CreateTime. `max_timestamp_ms` must be the largest record timestamp.
    pub fn set_create_time(&mut self, max_timestamp_ms: i64) {
        self.set_timestamps(TimestampType::Create, max_timestamp_ms);
    }

    fn set_timestamps(&mut self, kind: TimestampType, max_timestamp_ms: i64) {
        let header = &mut self.header;
        if header.attributes.timestamp_type() == kind && header.max_timestamp_ms == max_timestamp_ms
        {
            return;
        }
        match kind {
            TimestampType::LogAppend => header.attributes.0 |= Attributes::LOG_APPEND_TIME,
            TimestampType::Create => header.attributes.0 &= !Attributes::LOG_APPEND_TIME,
        }
        header.max_timestamp_ms = max_timestamp_ms;
        let attributes = header.attributes.0;
        self.put(ATTRIBUTES_AT, attributes.to_be_bytes());
        self.put(MAX_TIMESTAMP_AT, max_timestamp_ms.to_be_bytes());
        self.header.crc = checksum(self.bytes);
        self.put(CRC_AT, self.header.crc.to_be_bytes());
    }

    fn put<const N: usize>(&mut self, at: usize, field: [u8; N]) {
        self.bytes[at..at + N].copy_from_slice(&field);
    }
}
