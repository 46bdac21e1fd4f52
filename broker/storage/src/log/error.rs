//! Errors of the shared log, and what each means for the caller.

/// An error of the shared log. Each `offset` is a byte position in `file`.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// A disk operation failed. A failed write or sync poisons the log.
    #[error("cannot {action} {file}: {reason}")]
    Io {
        action: &'static str,
        file: String,
        reason: String,
    },
    /// There is no space for a new segment. Nothing was written and the log is still usable, so
    /// retry when space is available.
    #[error("the disk is full: no space for a log segment of {needed_bytes} bytes")]
    Full { needed_bytes: u64 },
    /// Durable bytes differ from what was written.
    #[error("{file} is corrupt at position {offset}: {reason}")]
    Corrupt {
        file: String,
        offset: u64,
        reason: String,
    },
    /// An intact record was written by a newer release.
    #[error(
        "{file} has a record of unknown kind {kind} at position {offset}: it was written by a \
         newer release"
    )]
    UnknownKind { file: String, offset: u64, kind: u8 },
    /// An intact segment was written by a newer release.
    #[error(
        "{file} has format version {version}, but this release supports only version {}",
        super::format::VERSION
    )]
    UnknownVersion { file: String, version: u32 },
    #[error(
        "a record of {record_bytes} bytes does not fit in a log segment: the limit is \
         {limit_bytes} bytes"
    )]
    TooLarge { record_bytes: u64, limit_bytes: u64 },
    /// An earlier write or sync failed. The state on disk is unknown until the log is reopened.
    #[error("the log rejects writes after an earlier I/O failure")]
    Poisoned,
    /// The segment was released concurrently. Look the entry up again.
    #[error("log segment {segment} was released")]
    SegmentReleased { segment: u64 },
    /// The replay callback rejected a record.
    #[error(
        "the record in {file} at position {offset} is inconsistent with earlier records: {reason}"
    )]
    ReplayRejected {
        file: String,
        offset: u64,
        reason: String,
    },
    #[error(
        "segment_bytes is {segment_bytes}: it must be a multiple of 4096 from 8192 to 4294963200"
    )]
    InvalidSegmentSize { segment_bytes: u64 },
}

impl Error {
    pub(crate) fn io(action: &'static str, file: &str, error: &std::io::Error) -> Error {
        Error::Io {
            action,
            file: file.to_owned(),
            reason: error.to_string(),
        }
    }

    pub(super) fn corrupt(file: &str, offset: u64, reason: impl Into<String>) -> Error {
        Error::Corrupt {
            file: file.to_owned(),
            offset,
            reason: reason.into(),
        }
    }
}
