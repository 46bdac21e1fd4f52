//! The prefix that a registry's serializers put before a key or a value.
//!
//! It has five bytes: a zero, and the schema id as a big-endian 32-bit integer. The rest is the
//! payload. Protobuf's message indexes count as part of the payload.

const MAGIC: u8 = 0;

/// Returns the schema id and the payload, or `None` if `bytes` does not have the prefix.
pub fn split(bytes: &[u8]) -> Option<(i32, &[u8])> {
    let (id, payload) = bytes.strip_prefix(&[MAGIC])?.split_first_chunk()?;
    Some((i32::from_be_bytes(*id), payload))
}

/// Returns the payload with the prefix for schema `id`.
pub fn join(id: i32, payload: &[u8]) -> Vec<u8> {
    [&[MAGIC][..], &id.to_be_bytes(), payload].concat()
}
