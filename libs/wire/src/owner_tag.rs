//! The tagged field (KIP-482) in which a coordinator record names its owner: the principal whose
//! share of the coordinator's memory holds that state. Kafka's tools skip the field.
//!
//! State without an owner has the empty name, and its record has no such field.

use bytes::Bytes;
use std::collections::BTreeMap;
use std::sync::Arc;

const OWNER_TAG: i32 = 10_002;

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
