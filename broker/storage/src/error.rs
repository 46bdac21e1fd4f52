//! Errors of the storage layer.

use super::damage::Damage;
use super::{column_families, log, rows};
use millrace_common::ids::Offset;
use millrace_common::ports::RaftGroupId;

/// A failure of a whole log directory or of one group in it. [`Error::is_log_dir_fault`] tells the
/// two apart, which determines what goes offline.
#[derive(Debug, Clone, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Log(log::Error),
    #[error(transparent)]
    ColumnFamilies(#[from] column_families::Error),
    /// A group's metadata rows are inconsistent, with each other or with the log. The replica
    /// cannot be trusted.
    #[error("group {group}: {reason}")]
    Group { group: RaftGroupId, reason: String },
    #[error("metadata row with key {key:02x?}: {error}")]
    Row { key: Vec<u8>, error: rows::RowError },
    #[error(
        "log directory has format version {found}, but this release supports version {supported}"
    )]
    Version { found: u8, supported: u8 },
    #[error("group {0} does not exist in this log directory")]
    UnknownGroup(RaftGroupId),
    #[error("group {0} already exists in this log directory")]
    GroupExists(RaftGroupId),
    #[error("group {0} is being moved to another log directory")]
    Moving(RaftGroupId),
    #[error("the sealed runs of group {0} changed while they were being read or rewritten")]
    RunsChanged(RaftGroupId),
    #[error(
        "rewriting a run needs {needed_bytes} bytes of free space, but the disk has {free_bytes}"
    )]
    NoRoomForRewrite { needed_bytes: u64, free_bytes: u64 },
    /// A part of a sealed run cannot be read. The rest of the replica can still be trusted.
    #[error(transparent)]
    Damaged(Box<Damage>),
    /// The replica lacks records that are in the bucket or deleted, because a snapshot transfer has
    /// skipped them or a full disk has dropped them early. Its state machine learns that when it
    /// installs a snapshot, or catches up from the log.
    #[error("group {group} is catching up, and has no complete log below offset {end}")]
    Hole { group: RaftGroupId, end: Offset },
}

impl Error {
    /// Returns true if durable data differs from what was written. Retrying does not help, and the
    /// replica cannot be trusted.
    pub fn is_corruption(&self) -> bool {
        match self {
            Error::Log(log::Error::Corrupt { .. })
            | Error::ColumnFamilies(column_families::Error::Corrupt { .. })
            | Error::Group { .. }
            | Error::Row { .. } => true,
            Error::Log(_)
            | Error::ColumnFamilies(_)
            | Error::Version { .. }
            | Error::UnknownGroup(_)
            | Error::GroupExists(_)
            | Error::Moving(_)
            | Error::RunsChanged(_)
            | Error::NoRoomForRewrite { .. }
            | Error::Damaged(_)
            | Error::Hole { .. } => false,
        }
    }

    /// Returns true if one group's stored data is bad, so that work on other groups can continue.
    pub(crate) fn is_bad_data(&self) -> bool {
        self.is_corruption() || matches!(self, Error::Damaged(_))
    }

    /// Returns true if the whole log directory can no longer be trusted, and false if at most the
    /// requested group is affected.
    pub fn is_log_dir_fault(&self) -> bool {
        match self {
            Error::Log(log::Error::SegmentReleased { .. }) => false,
            Error::Log(_) | Error::Version { .. } => true,
            // A RocksDB I/O error fails the log directory. A corrupt block fails only the group
            // that reads it.
            Error::ColumnFamilies(column_families::Error::Io { .. }) => true,
            Error::ColumnFamilies(
                column_families::Error::Corrupt { .. } | column_families::Error::Full { .. },
            ) => false,
            Error::Group { .. }
            | Error::Row { .. }
            | Error::UnknownGroup(_)
            | Error::GroupExists(_)
            | Error::Moving(_)
            | Error::RunsChanged(_)
            | Error::NoRoomForRewrite { .. }
            | Error::Damaged(_)
            | Error::Hole { .. } => false,
        }
    }
}
