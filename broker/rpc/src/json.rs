//! The default encoding of inter-broker messages. JSON stays compatible between adjacent releases,
//! because a later release can add fields.

use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::BrokerId;

pub fn encode<T: Serialize>(message: &T) -> Bytes {
    // Cannot fail: no message has map keys or numbers that JSON cannot represent.
    serde_json::to_vec(message).unwrap_or_default().into()
}

/// Decodes a message that the broker `from` has sent. Logs a warning if it is malformed.
pub fn decode<T: DeserializeOwned>(from: BrokerId, body: &[u8]) -> Option<T> {
    serde_json::from_slice(body)
        .inspect_err(
            |error| tracing::warn!(from, %error, "cannot decode a message from another broker"),
        )
        .ok()
}
