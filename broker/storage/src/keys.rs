//! Key encoding for the column families. Integers are big-endian, so keys sort in numeric order.
//!
//! | column family | key | value |
//! |---|---|---|
//! | records, packed | group u64, generation u32, base offset u64 | the entry's batches |
//! | rows | `g` group u64 | [`super::rows::GroupRow`] |
//! | rows | `r` group u64, generation u32, base offset u64 | [`super::rows::SealedRun`] |
//! | rows | `a` group u64, last marker offset u64 | aborted transactions |
//! | rows | `n` group u64 | [`super::log_dir::ReplicaLabel`] |
//! | rows | `x` group u64 | empty: the group is being deleted |
//! | rows | `m` group u64 | [`super::rows::MoveId`]: the group is arriving from another directory |
//! | rows | `l` group u64 | [`super::rows::MoveId`]: the group is leaving, or has left |
//! | rows | `e` | the time of the oldest removal that is not erased yet |
//! | rows | `s` | the first segment of the shared log that a restart replays |
//! | rows | `v` | the format version of the log directory |

use super::column_families::{ColumnFamily, PACKED_FAMILIES, RECORD_FAMILIES};
use super::rows::{Placement, SealedRun};
use millrace_common::ids::Offset;
use millrace_common::ports::RaftGroupId;

pub const FORMAT_VERSION_KEY: &[u8] = b"v";
pub const ERASURE_KEY: &[u8] = b"e";
pub const REPLAY_START_KEY: &[u8] = b"s";
const GROUP: u8 = b'g';
const RUN: u8 = b'r';
const ABORTED: u8 = b'a';
const LABEL: u8 = b'n';
const DELETING: u8 = b'x';
const ARRIVING: u8 = b'm';
const LEAVING: u8 = b'l';

pub fn group(group: RaftGroupId) -> Vec<u8> {
    prefixed(GROUP, group)
}

/// Returns the key range of all group rows.
pub fn groups() -> (Vec<u8>, Vec<u8>) {
    (vec![GROUP], vec![GROUP + 1])
}

pub fn run(group: RaftGroupId, run: &SealedRun) -> Vec<u8> {
    let mut key = vec![RUN];
    key.extend(record(group, run.generation, run.base_offset));
    key
}

/// Returns the key range of all run rows.
pub fn runs() -> (Vec<u8>, Vec<u8>) {
    (vec![RUN], vec![RUN + 1])
}

/// Returns the key range of one group's run rows.
pub fn runs_of(group: RaftGroupId) -> (Vec<u8>, Vec<u8>) {
    (
        prefixed(RUN, group),
        prefixed(RUN, RaftGroupId(group.0 + 1)),
    )
}

pub fn aborted(group: RaftGroupId, last_offset: Offset) -> Vec<u8> {
    let mut key = prefixed(ABORTED, group);
    key.extend(last_offset.0.to_be_bytes());
    key
}

/// Returns the key range of one group's aborted transactions.
pub fn aborted_of(group: RaftGroupId) -> (Vec<u8>, Vec<u8>) {
    (
        prefixed(ABORTED, group),
        prefixed(ABORTED, RaftGroupId(group.0 + 1)),
    )
}

pub fn label(group: RaftGroupId) -> Vec<u8> {
    prefixed(LABEL, group)
}

/// Returns the key range of all replica labels.
pub fn labels() -> (Vec<u8>, Vec<u8>) {
    (vec![LABEL], vec![LABEL + 1])
}

pub fn deleting(group: RaftGroupId) -> Vec<u8> {
    prefixed(DELETING, group)
}

/// Returns the key range of all deletion markers.
pub fn all_deleting() -> (Vec<u8>, Vec<u8>) {
    (vec![DELETING], vec![DELETING + 1])
}

pub fn arriving(group: RaftGroupId) -> Vec<u8> {
    prefixed(ARRIVING, group)
}

pub fn all_arriving() -> (Vec<u8>, Vec<u8>) {
    (vec![ARRIVING], vec![ARRIVING + 1])
}

pub fn leaving(group: RaftGroupId) -> Vec<u8> {
    prefixed(LEAVING, group)
}

pub fn all_leaving() -> (Vec<u8>, Vec<u8>) {
    (vec![LEAVING], vec![LEAVING + 1])
}

pub fn record(group: RaftGroupId, generation: u32, base: Offset) -> Vec<u8> {
    let mut key = Vec::with_capacity(20);
    key.extend(group.0.to_be_bytes());
    key.extend(generation.to_be_bytes());
    key.extend(base.0.to_be_bytes());
    key
}

/// Returns the key range of a run's records.
pub fn record_range(group: RaftGroupId, run: &SealedRun) -> (Vec<u8>, Vec<u8>) {
    (
        record(group, run.generation, run.base_offset),
        record(group, run.generation, run.next_offset),
    )
}

/// The parts of the key of a record or of a run row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RecordKey {
    pub group: RaftGroupId,
    pub generation: u32,
    pub base: Offset,
}

/// Parses a run row's key.
pub fn parse_run(key: &[u8]) -> Option<RecordKey> {
    parse_record(key.strip_prefix(&[RUN])?)
}

/// Parses a record's key.
pub fn parse_record(key: &[u8]) -> Option<RecordKey> {
    let group = u64::from_be_bytes(key.get(..8)?.try_into().ok()?);
    let generation = u32::from_be_bytes(key.get(8..12)?.try_into().ok()?);
    let base = i64::from_be_bytes(key.get(12..)?.try_into().ok()?);
    Some(RecordKey {
        group: RaftGroupId(group),
        generation,
        base: Offset(base),
    })
}

/// Parses a key that consists of a one-byte prefix and a group ID.
pub fn parse_group(key: &[u8]) -> Option<RaftGroupId> {
    Some(RaftGroupId(u64::from_be_bytes(
        key.get(1..)?.try_into().ok()?,
    )))
}

/// Returns the column family that holds a run, or `None` for an indexed run.
pub fn column_family(group: RaftGroupId, run: &SealedRun) -> Option<ColumnFamily> {
    match run.placement {
        Placement::Dedicated => Some(record_family(group)),
        Placement::Packed(n) => Some(ColumnFamily::Packed(n)),
        Placement::Indexed(_) => None,
    }
}

pub fn record_family(group: RaftGroupId) -> ColumnFamily {
    ColumnFamily::Records((group.0 % u64::from(RECORD_FAMILIES)) as u8)
}

/// Returns all packed column families, starting with the group's preferred one.
pub fn packed_families(group: RaftGroupId) -> impl Iterator<Item = u8> {
    (0..PACKED_FAMILIES).map(move |n| {
        let at = group.0.wrapping_add(u64::from(n)) % u64::from(PACKED_FAMILIES);
        at as u8
    })
}

/// Returns every column family that can hold runs of a group.
pub fn column_families(group: RaftGroupId) -> impl Iterator<Item = ColumnFamily> {
    let packed = packed_families(group).map(ColumnFamily::Packed);
    std::iter::once(record_family(group)).chain(packed)
}

fn prefixed(prefix: u8, group: RaftGroupId) -> Vec<u8> {
    let mut key = Vec::with_capacity(21);
    key.push(prefix);
    key.extend(group.0.to_be_bytes());
    key
}
