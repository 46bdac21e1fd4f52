//! The tagged field (KIP-482) in which a coordinator record names its owner: the principal whose
//! allowance of the coordinator's memory holds that state. Kafka's tools skip the field.
//!
//! State without an owner has the empty name, and its record has no such field.

use bytes::Bytes;
use std::collections::BTreeMap;
use std::sync::Arc;

const OWNER_TAG: i32 = 10_002;
const CREATOR_TAG: i32 = 10_003;

/// Adds the owner to the unknown tagged fields of a record.
pub fn write(fields: &mut BTreeMap<i32, Bytes>, owner: &str) {
    if !owner.is_empty() {
        fields.insert(OWNER_TAG, Bytes::copy_from_slice(owner.as_bytes()));
    }
}

/// Returns the owner that the unknown tagged fields of a record name.
pub fn read(fields: &BTreeMap<i32, Bytes>) -> Arc<str> {
    let field = fields.get(&OWNER_TAG);
    field.map_or_else(Arc::default, |owner| String::from_utf8_lossy(owner).into())
}

/// Adds the creator of the group to an offset's record, if the offset has a different owner. A
/// group that never had members has no record of its own.
pub fn write_creator(fields: &mut BTreeMap<i32, Bytes>, owner: &str, creator: &str) {
    if !owner.is_empty() && owner != creator {
        fields.insert(CREATOR_TAG, Bytes::copy_from_slice(creator.as_bytes()));
    }
}

/// Returns the creator of the group that an offset's record belongs to.
pub fn read_creator(fields: &BTreeMap<i32, Bytes>) -> Arc<str> {
    let field = fields.get(&CREATOR_TAG);
    field.map_or_else(|| read(fields), |name| String::from_utf8_lossy(name).into())
}
