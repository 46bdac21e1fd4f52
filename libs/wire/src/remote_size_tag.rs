//! The tagged field (KIP-482) in which a partition of a DescribeLogDirs response reports the size
//! of its records in tiered storage. Kafka has no such field, and its clients skip it.

use bytes::Bytes;
use std::collections::BTreeMap;

const REMOTE_SIZE_TAG: i32 = 10_004;

pub fn write(fields: &mut BTreeMap<i32, Bytes>, bytes: u64) {
    let value = Bytes::copy_from_slice(&bytes.to_be_bytes());
    fields.insert(REMOTE_SIZE_TAG, value);
}

/// Returns `None` for a partition that has no objects in tiered storage.
pub fn read(fields: &BTreeMap<i32, Bytes>) -> Option<u64> {
    let value = fields.get(&REMOTE_SIZE_TAG)?;
    Some(u64::from_be_bytes(value[..].try_into().ok()?))
}
