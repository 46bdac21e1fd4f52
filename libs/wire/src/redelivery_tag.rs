//! The tagged field (KIP-482) in which a partition of a DescribeShareGroupOffsets response reports
//! its redeliveries: the unfinished records whose delivery has failed at least once. Kafka has no
//! such field, and its clients skip it.

use bytes::Bytes;
use std::collections::BTreeMap;

const REDELIVERY_TAG: i32 = 10_010;

pub fn write(fields: &mut BTreeMap<i32, Bytes>, records: u64) {
    let value = Bytes::copy_from_slice(&records.to_be_bytes());
    fields.insert(REDELIVERY_TAG, value);
}

/// Returns `None` if the broker does not report redeliveries.
pub fn read(fields: &BTreeMap<i32, Bytes>) -> Option<u64> {
    let value = fields.get(&REDELIVERY_TAG)?;
    Some(u64::from_be_bytes(value[..].try_into().ok()?))
}
