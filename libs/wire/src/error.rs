//! Errors from encoding and decoding frames, headers and messages.

use crate::ApiKey;
use crate::check::FieldError;

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    #[error("unknown API key {0}: Kafka 4.4 defines keys 0 to 94")]
    UnknownApiKey(i16),
    #[error("{api} version {version} is not supported: supported versions are {:?}", .api.versions())]
    UnsupportedVersion { api: ApiKey, version: i16 },
    #[error("{message} version {version} is not supported: supported versions are 0 to {last}")]
    UnknownRecordVersion {
        /// The schema name, such as `OffsetCommitValue`.
        message: &'static str,
        version: i16,
        last: i16,
    },
    #[error("header: {field} {problem}")]
    Header {
        field: &'static str,
        problem: FieldError,
    },
    #[error("{message} version {version}: {field} {problem}, at byte {at_byte} of the body")]
    Malformed {
        /// The schema name, such as `MetadataRequest`.
        message: &'static str,
        version: i16,
        field: &'static str,
        at_byte: usize,
        problem: FieldError,
    },
    /// The checker accepted the message but the decoder failed. This indicates a bug in this crate,
    /// not an allocation failure.
    #[error("{message} version {version} cannot be read: {reason}")]
    Unreadable {
        message: &'static str,
        version: i16,
        reason: String,
    },
    /// A field is set that does not exist in this version, or a value is too long for its length
    /// prefix.
    #[error("{api} version {version} cannot be written: {reason}")]
    Unwritable {
        api: ApiKey,
        version: i16,
        reason: String,
    },
    /// A value is too long for its length prefix.
    #[error("{message} version {version} cannot be written: {reason}")]
    UnwritableRecord {
        message: &'static str,
        version: i16,
        reason: String,
    },
}
