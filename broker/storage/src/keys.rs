//! Key encoding for the column families. Integers are big-endian, so keys sort in numeric order.
//!
//! | column family | key | value |
//! |---|---|---|
//! | records | group u64, run number u64, base offset u64 | the entry's batches |
//! | rows | `g` group u64 | [`super::rows::GroupRow`] |
//! | rows | `b` group u64 | the base of the group's state machine |
//! | rows | `r` group u64, run number u64 | [`super::rows::SealedRun`] |
//! | rows | `a` group u64, last marker offset u64 | aborted transactions |
//! | rows | `n` group u64 | [`super::log_dir::ReplicaLabel`] |
//! | rows | `m` group u64 | [`super::rows::MoveId`]: the group is arriving from another directory |
//! | rows | `l` group u64 | [`super::rows::MoveId`]: the group is leaving, or has left |
//! | rows | `c` | the progress of the scrub, and the damaged runs |
//! | rows | `e` | the time of the oldest removal that is not erased yet |
//! | rows | `s` | the first segment of the shared log that a restart replays |
//! | rows | `o` | the ID of the shared log, and where its earlier openings ended |
//! | rows | `p` | the synced positions of the other brokers' logs |
//! | rows | `v` | the format version of the log directory |

use millrace_common::ids::Offset;
use millrace_common::ports::RaftGroupId;

pub const FORMAT_VERSION_KEY: &[u8] = b"v";
pub const SCRUB_KEY: &[u8] = b"c";
pub const ERASURE_KEY: &[u8] = b"e";
pub const ERASURE_PASS_KEY: &[u8] = b"b";
pub const REPLAY_START_KEY: &[u8] = b"s";
pub const OPENINGS_KEY: &[u8] = b"o";
pub const PEER_POSITIONS_KEY: &[u8] = b"p";
const GROUP: u8 = b'g';
const STATE_BASE: u8 = b'b';
const RUN: u8 = b'r';
const ABORTED: u8 = b'a';
const LABEL: u8 = b'n';
const ARRIVING: u8 = b'm';
const LEAVING: u8 = b'l';

pub const RECORD_KEY_BYTES: usize = 24;

/// The number of a run. No two runs in a log directory have the same number, not even those of a
/// deleted replica and its successor, so the key ranges of their files never overlap.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct RunNumber(pub u64);

/// Identifies a run's row and its file. IDs sort like the keys of their records.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct RunId {
    pub group: RaftGroupId,
    pub number: RunNumber,
}

impl std::fmt::Display for RunId {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "run {} of group {}", self.number.0, self.group)
    }
}

pub fn group(group: RaftGroupId) -> Vec<u8> {
    prefixed(GROUP, group)
}

/// Returns the key range of all group rows.
pub fn groups() -> (Vec<u8>, Vec<u8>) {
    (vec![GROUP], vec![GROUP + 1])
}

pub fn state_base(group: RaftGroupId) -> Vec<u8> {
    prefixed(STATE_BASE, group)
}

pub fn run(id: RunId) -> Vec<u8> {
    let mut key = prefixed(RUN, id.group);
    key.extend(id.number.0.to_be_bytes());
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

pub fn record(run: RunId, base: Offset) -> [u8; RECORD_KEY_BYTES] {
    let mut key = [0; RECORD_KEY_BYTES];
    key[..8].copy_from_slice(&run.group.0.to_be_bytes());
    key[8..16].copy_from_slice(&run.number.0.to_be_bytes());
    key[16..].copy_from_slice(&base.0.to_be_bytes());
    key
}

/// The parts of a record's key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RecordKey {
    pub run: RunId,
    pub base: Offset,
}

/// Parses a run row's key.
pub fn parse_run(key: &[u8]) -> Option<RunId> {
    parse_run_id(key.strip_prefix(&[RUN])?)
}

/// Parses a record's key.
pub fn parse_record(key: &[u8]) -> Option<RecordKey> {
    let (run, base) = key.split_last_chunk()?;
    Some(RecordKey {
        run: parse_run_id(run)?,
        base: Offset(i64::from_be_bytes(*base)),
    })
}

fn parse_run_id(bytes: &[u8]) -> Option<RunId> {
    let (group, number) = bytes.split_first_chunk()?;
    Some(RunId {
        group: RaftGroupId(u64::from_be_bytes(*group)),
        number: RunNumber(u64::from_be_bytes(number.try_into().ok()?)),
    })
}

/// Parses a key that consists of a one-byte prefix and a group ID.
pub fn parse_group(key: &[u8]) -> Option<RaftGroupId> {
    Some(RaftGroupId(u64::from_be_bytes(
        key.get(1..)?.try_into().ok()?,
    )))
}

fn prefixed(prefix: u8, group: RaftGroupId) -> Vec<u8> {
    let mut key = Vec::with_capacity(21);
    key.push(prefix);
    key.extend(group.0.to_be_bytes());
    key
}
