//! The shared log: one append-only log for all raft groups in a log directory, so that a single
//! sync makes the writes of many partitions durable. A partition's raft entries contain its Kafka
//! record batches, so this is also where its newest data is stored.
//!
//! - A [*record*](Record) is one item of one group, usually a raft entry or a hard state (raft's
//!   term, vote and commit index). It is not a Kafka record.
//! - A *block* is a header followed by records that were written together. A block that a crash
//!   left partly written is *torn*.
//! - A *segment* is a numbered file of fixed size that holds blocks. Only the newest, the *active*
//!   segment, is written. When it is full, the log *rolls* to a new one.
//! - A segment that no group needs is *released*, oldest first. Its file may be kept as a *spare*
//!   and *recycled* as a later segment. Record checksums depend on the segment's number and on a
//!   random *salt*, so that the old contents of such a file are not mistaken for new records.
//! - Opening the log *replays* it: the records are passed to a callback in the order of writing.
//!
//! # Example
//!
//! Segment 7 has received two appends, the first with entries of two groups. Each record here is
//! 100 bytes long.
//!
//! ```text
//! Byte | Contents
//! -----|------------------------------------
//!    0 | segment header: number 7, salt
//! 4096 | block header: 2 records
//! 4136 |   entry: group 1, index 11, term 2
//! 4236 |   entry: group 2, index 40, term 5
//! 4336 | block header: 1 record
//! 4376 |   entry: group 2, index 40, term 6
//! ```
//!
//! The first append returned the [`RecordLocation`]s (segment 7, byte 4136, length 100) and
//! (segment 7, byte 4236, length 100). In the second, a new leader of group 2 replaced entry 40.
//! The old record stays in the file: replay yields both, and the group keeps the later one.
//!
//! # Structure
//!
//! One writer owns the [`SharedLog`], appends to it and syncs it. Other threads read entries by
//! location through a [`LogReader`]. The log knows which bytes are valid and their order, but not
//! which entries a group still needs. Its owner, the [log directory](crate::log_dir), tracks that
//! in one [`GroupLog`](crate::GroupLog) for each group, and decides when to release a segment.
//!
//! - `format.rs`: the encoding of segments, blocks and records, without I/O.
//! - `blocks.rs`: reading blocks from a file or from memory.
//! - `segment.rs`: segment files, their names, and spare files.
//! - `end_marker.rs`: the file that records how much of the log is durable.
//! - `recovery.rs`: finding the valid part of the log after a crash.
//! - `writer.rs`: append, sync, roll and release.
//! - `reader.rs`: reading entries by location.
//! - `inspect.rs`: read-only access for tools, which continues past corruption.
//!
//! **Invariants:**
//!
//! - Records are durable only after [`SharedLog::sync`] returns. If any are lost or reordered after
//!   that, opening fails.
//! - A segment is written sequentially, and each block once. Nothing is written after a torn block,
//!   because every open starts a new segment.
//! - A segment's header is synced before its first block is written, and the previous segment's
//!   blocks are synced before that header.
//! - A segment number is never reused. Stale bytes in a recycled file carry a different number and
//!   salt.
//! - After a failed write or sync, nothing more is written. The next open determines what reached
//!   the disk.

mod blocks;
mod end_marker;
mod error;
mod format;
pub mod inspect;
mod reader;
mod recovery;
mod segment;
#[cfg(test)]
mod tests;
mod writer;

pub use blocks::replay_bytes;
pub use end_marker::EndMarker;
pub use error::Error;
pub use format::decode_record;
pub use reader::LogReader;
pub use recovery::ACCEPT_LOSS_FILE;
pub(crate) use writer::PAGE_BYTES;
pub use writer::{PendingSync, ReleasedSegment, SharedLog};

use bytes::Bytes;
use millrace_common::ports::RaftGroupId;
use raft::eraftpb::{Entry, HardState};

#[derive(Clone, Debug)]
pub struct LogOptions {
    /// The size of each segment file: a multiple of 4 KiB, and at least 8 KiB. It limits the size
    /// of a record.
    pub segment_bytes: u64,
    /// The number of released files to keep for reuse. Others are removed. If space allows, at
    /// least one is kept ready, so that rolling does not depend on free space.
    pub spare_segments: usize,
    /// More spares are kept while all files together stay within this size and the disk has at
    /// least this much free. Syncing previously written disk blocks takes about half as long as
    /// syncing new ones.
    pub max_retained_bytes: u64,
}

impl Default for LogOptions {
    fn default() -> Self {
        LogOptions {
            segment_bytes: 64 << 20,
            spare_segments: 2,
            max_retained_bytes: 1 << 30,
        }
    }
}

/// The start of a record in the shared log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Position {
    pub segment: u64,
    pub offset: u32,
}

/// The position and length of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RecordLocation {
    pub position: Position,
    pub len: u32,
}

/// A record in the shared log. The log only preserves the order of records, and its owner
/// interprets them.
#[derive(Clone, Debug, PartialEq)]
pub enum Record {
    /// A raft entry. If its index is not above the group's last index, it replaces the entries from
    /// that index onward. The `sync_log` field, which raft 0.7 ignores, is not stored.
    Entry { group: RaftGroupId, entry: Entry },
    HardState {
        group: RaftGroupId,
        state: HardState,
    },
    /// The locations of the entries of an [indexed run](crate::indexed). Replay ignores it.
    RunIndex { group: RaftGroupId, data: Bytes },
    /// How far other brokers had synced their logs; see [`crate::log_dir::SyncedPosition`].
    PeerPositions { data: Bytes },
}

/// A borrowed [`Record`], so that appending does not need to copy it.
#[derive(Clone, Copy, Debug)]
pub enum RecordRef<'a> {
    Entry {
        group: RaftGroupId,
        entry: &'a Entry,
    },
    HardState {
        group: RaftGroupId,
        state: &'a HardState,
    },
    RunIndex {
        group: RaftGroupId,
        data: &'a [u8],
    },
    PeerPositions {
        data: &'a [u8],
    },
}

impl Record {
    pub fn group(&self) -> Option<RaftGroupId> {
        match self {
            Record::Entry { group, .. }
            | Record::HardState { group, .. }
            | Record::RunIndex { group, .. } => Some(*group),
            Record::PeerPositions { .. } => None,
        }
    }

    pub fn borrow(&self) -> RecordRef<'_> {
        match self {
            Record::Entry { group, entry } => RecordRef::Entry {
                group: *group,
                entry,
            },
            Record::HardState { group, state } => RecordRef::HardState {
                group: *group,
                state,
            },
            Record::RunIndex { group, data } => RecordRef::RunIndex {
                group: *group,
                data,
            },
            Record::PeerPositions { data } => RecordRef::PeerPositions { data },
        }
    }
}
