//! Metadata rows: the state of each group at its log truncation point, and its sealed runs.
//!
//! The column families and the log become durable at different times, so a group row records the
//! log positions from which replay continues. Every row ends with a CRC32C of its preceding bytes.

use super::column_families::RowChange;
use super::keys::{self, RunId, RunNumber};
use super::log::{Position, RecordLocation};
use super::purge::PurgeMark;
use super::run_file::RunFile;
use bytes::{Buf, BufMut, Bytes, BytesMut};
use millrace_common::aborted::AbortedTransaction;
use millrace_common::ids::Offset;
use millrace_common::ports::{Index, RaftGroupId, Term};
use protobuf::Message as _;
use raft::eraftpb::{ConfState, HardState};

/// The row format version, stored as the first byte of each row.
pub(crate) const VERSION: u8 = 1;

/// The stored forms of a [`Placement`].
const EMPTY_PLACEMENT: u8 = 0;
const OPEN_PLACEMENT: u8 = 1;
const CLOSED_PLACEMENT: u8 = 2;
const INDEXED_PLACEMENT: u8 = 3;

/// The state from which a group starts before its log is replayed.
#[derive(Clone, Debug, PartialEq)]
pub struct GroupRow {
    /// The hard state when the row was written. A hard state in the log at or after
    /// `hard_state_from` supersedes it.
    pub hard_state: HardState,
    pub hard_state_from: Position,
    /// The index of the entry before the first one in the log. Invariant: `truncated_index <=
    /// applied <= hard_state.commit`.
    pub truncated_index: Index,
    pub truncated_term: Term,
    /// The offset after the entry at `truncated_index`.
    pub next_offset: Offset,
    /// Replay ignores the group's entries before this position. They are sealed, or older than a
    /// snapshot.
    pub entries_from: Position,
    /// The membership as of `applied`.
    pub conf_state: ConfState,
    pub cleanup: CleanupState,
    /// The index as of which `state_machine`, the serialized state machine, was taken.
    pub applied: Applied,
    pub state_machine: Bytes,
    /// The end of the [base](millrace_common::entry::StateBase) that `state_machine` needs.
    /// Without one, the group's base row is an unused leftover.
    pub base_end: Option<Offset>,
}

/// The progress of log compaction and erasure in a group's runs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CleanupState {
    /// The offset up to which the log is compacted. Records below it have unique keys.
    pub cleaned_to: Offset,
    pub purges: PurgeMark,
    /// Erasure has removed the records below this offset from the runs.
    pub trimmed_to: Offset,
    /// A full disk has dropped the records below this offset on the leader's word, possibly before
    /// the state machine has learned of the new log start. See [`crate::retention::drop_early`].
    pub dropped_to: Offset,
    pub deadline: ErasureDeadline,
}

/// The time until which expired records may wait for retention to remove their whole run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ErasureDeadline {
    /// The deadline applies while the runs hold records below this offset.
    pub below: Offset,
    pub due_ms: i64,
}

/// A change to a [`CleanupState`]. `None` keeps the current value.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CleanupUpdate {
    pub cleaned_to: Option<Offset>,
    /// Records that tombstones or transaction markers below this offset were removed.
    pub purged_to: Option<Offset>,
    pub trimmed_to: Option<Offset>,
    pub dropped_to: Option<Offset>,
    pub deadline: Option<ErasureDeadline>,
}

/// The progress of the state machine that is stored in a [`GroupRow`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Applied {
    /// The entries up to and including this index are applied.
    Through(Index),
    /// The group's log was discarded as corrupt.
    Quarantined,
}

/// A sealed run: a range of a partition's committed entries that has left its raft log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SealedRun {
    pub number: RunNumber,
    pub base_offset: Offset,
    /// The offset after the last record.
    pub next_offset: Offset,
    pub bytes: u64,
    pub max_timestamp_ms: i64,
    pub placement: Placement,
}

/// The location of a run's records.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Placement {
    /// The run's file can still grow.
    Open(RunFile),
    /// The run's file is complete, and belongs in its group's column family.
    Closed(RunFile),
    /// Log compaction has removed all records, so the run only covers their offsets.
    Empty,
    /// The records are still in the shared log. See [`crate::indexed`].
    Indexed(IndexLocation),
}

/// The part of the shared log that an indexed run needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct IndexLocation {
    /// The segment with the run's first entry.
    pub first_segment: u64,
    /// The run index, which follows the run's last entry.
    pub record: RecordLocation,
}

/// Identifies one attempt to move a replica between log directories. It is random, so that
/// leftovers of another attempt are never mistaken for this one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MoveId(pub u64);

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RowError {
    #[error("row is corrupt: checksum mismatch")]
    Checksum,
    #[error("row has format version {0}, but this release supports version {VERSION}")]
    Version(u8),
    #[error("row is truncated or malformed")]
    Malformed,
}

impl Applied {
    /// The stored form of [`Applied::Quarantined`]. No log reaches this index, so no release starts
    /// the group, and no checkpoint replaces the row.
    const QUARANTINED_INDEX: Index = Index::MAX;

    /// The inverse of [`Applied::index`].
    pub fn from_index(index: Index) -> Applied {
        match index {
            Applied::QUARANTINED_INDEX => Applied::Quarantined,
            index => Applied::Through(index),
        }
    }

    /// Returns the index that the row stores. For a quarantined group, it is beyond every log.
    pub fn index(self) -> Index {
        match self {
            Applied::Through(index) => index,
            Applied::Quarantined => Applied::QUARANTINED_INDEX,
        }
    }
}

impl GroupRow {
    pub fn is_quarantined(&self) -> bool {
        self.applied == Applied::Quarantined
    }

    pub fn encode(&self) -> Vec<u8> {
        let conf_state = self
            .conf_state
            .write_to_bytes()
            .expect("a ConfState has no required fields");
        let mut out = BytesMut::with_capacity(128 + conf_state.len() + self.state_machine.len());
        out.put_u8(VERSION);
        out.put_u64(self.hard_state.term);
        out.put_u64(self.hard_state.vote);
        out.put_u64(self.hard_state.commit);
        put_position(&mut out, self.hard_state_from);
        out.put_u64(self.truncated_index.0);
        out.put_u64(self.truncated_term.0);
        out.put_i64(self.next_offset.0);
        put_position(&mut out, self.entries_from);
        self.cleanup.encode(&mut out);
        out.put_u64(self.applied.index().0);
        put_bytes(&mut out, &conf_state);
        put_bytes(&mut out, &self.state_machine);
        if let Some(end) = self.base_end {
            out.put_i64(end.0);
        }
        append_checksum(out)
    }

    pub fn decode(row: &[u8]) -> Result<GroupRow, RowError> {
        let mut row = verify_row(row)?;
        let row = &mut row;
        let mut hard_state = HardState::new();
        hard_state.term = get_u64(row)?;
        hard_state.vote = get_u64(row)?;
        hard_state.commit = get_u64(row)?;
        let hard_state_from = get_position(row)?;
        let truncated_index = get_u64(row)?;
        let truncated_term = get_u64(row)?;
        let next_offset = Offset(get_u64(row)? as i64);
        let entries_from = get_position(row)?;
        let cleanup = CleanupState::decode(row)?;
        let applied = Applied::from_index(Index(get_u64(row)?));
        let conf_state =
            ConfState::parse_from_bytes(get_bytes(row)?).map_err(|_| RowError::Malformed)?;
        let state_machine = Bytes::copy_from_slice(get_bytes(row)?);
        let base_end = row.try_get_i64().ok().map(Offset);
        if !row.is_empty() {
            return Err(RowError::Malformed);
        }
        Ok(GroupRow {
            hard_state,
            hard_state_from,
            truncated_index: Index(truncated_index),
            truncated_term: Term(truncated_term),
            next_offset,
            entries_from,
            conf_state,
            cleanup,
            applied,
            state_machine,
            base_end,
        })
    }
}

impl CleanupState {
    pub(crate) fn updated(self, update: CleanupUpdate) -> CleanupState {
        CleanupState {
            cleaned_to: update.cleaned_to.unwrap_or(self.cleaned_to),
            purges: update
                .purged_to
                .map_or(self.purges, |offset| self.purges.after_purge(offset)),
            trimmed_to: update.trimmed_to.unwrap_or(self.trimmed_to),
            dropped_to: update.dropped_to.unwrap_or_default().max(self.dropped_to),
            deadline: update.deadline.unwrap_or(self.deadline),
        }
    }

    fn encode(&self, out: &mut BytesMut) {
        out.put_i64(self.cleaned_to.0);
        out.put_i64(self.purges.purged_to.0);
        out.put_u32(self.purges.generation);
        out.put_i64(self.trimmed_to.0);
        out.put_i64(self.dropped_to.0);
        out.put_i64(self.deadline.below.0);
        out.put_i64(self.deadline.due_ms);
    }

    fn decode(row: &mut &[u8]) -> Result<CleanupState, RowError> {
        Ok(CleanupState {
            cleaned_to: Offset(get_u64(row)? as i64),
            purges: PurgeMark {
                purged_to: Offset(get_u64(row)? as i64),
                generation: get_u32(row)?,
            },
            trimmed_to: Offset(get_u64(row)? as i64),
            dropped_to: Offset(get_u64(row)? as i64),
            deadline: ErasureDeadline {
                below: Offset(get_u64(row)? as i64),
                due_ms: get_u64(row)? as i64,
            },
        })
    }
}

impl SealedRun {
    pub fn id(&self, group: RaftGroupId) -> RunId {
        RunId {
            group,
            number: self.number,
        }
    }

    /// Returns the change that stores this run's row.
    pub fn row(&self, group: RaftGroupId) -> RowChange {
        (keys::run(self.id(group)), Some(self.encode()))
    }

    pub fn is_open(&self) -> bool {
        matches!(self.placement, Placement::Open(_))
    }

    pub fn file(&self) -> Option<&RunFile> {
        match &self.placement {
            Placement::Open(file) | Placement::Closed(file) => Some(file),
            Placement::Indexed(_) | Placement::Empty => None,
        }
    }

    /// Returns the location of the run's index, if its records are in the shared log.
    pub fn index_location(&self) -> Option<IndexLocation> {
        match self.placement {
            Placement::Indexed(location) => Some(location),
            Placement::Open(_) | Placement::Closed(_) | Placement::Empty => None,
        }
    }

    pub fn encode(&self) -> Vec<u8> {
        let mut out = BytesMut::with_capacity(48);
        out.put_u8(VERSION);
        out.put_u64(self.number.0);
        out.put_i64(self.base_offset.0);
        out.put_i64(self.next_offset.0);
        out.put_u64(self.bytes);
        out.put_i64(self.max_timestamp_ms);

        match &self.placement {
            Placement::Empty => out.put_u8(EMPTY_PLACEMENT),
            Placement::Open(file) => put_file(&mut out, OPEN_PLACEMENT, file),
            Placement::Closed(file) => put_file(&mut out, CLOSED_PLACEMENT, file),
            Placement::Indexed(location) => {
                out.put_u8(INDEXED_PLACEMENT);
                out.put_u64(location.first_segment);
                put_position(&mut out, location.record.position);
                out.put_u32(location.record.len);
            }
        }
        append_checksum(out)
    }

    pub fn decode(row: &[u8]) -> Result<SealedRun, RowError> {
        let mut row = verify_row(row)?;
        let row = &mut row;
        let run = SealedRun {
            number: RunNumber(get_u64(row)?),
            base_offset: Offset(get_u64(row)? as i64),
            next_offset: Offset(get_u64(row)? as i64),
            bytes: get_u64(row)?,
            max_timestamp_ms: get_u64(row)? as i64,
            placement: match row.try_get_u8() {
                Ok(EMPTY_PLACEMENT) => Placement::Empty,
                Ok(OPEN_PLACEMENT) => Placement::Open(get_file(row)?),
                Ok(CLOSED_PLACEMENT) => Placement::Closed(get_file(row)?),
                Ok(INDEXED_PLACEMENT) => Placement::Indexed(IndexLocation {
                    first_segment: get_u64(row)?,
                    record: RecordLocation {
                        position: get_position(row)?,
                        len: get_u32(row)?,
                    },
                }),
                _ => return Err(RowError::Malformed),
            },
        };
        if run.next_offset < run.base_offset || !row.is_empty() {
            Err(RowError::Malformed)
        } else {
            Ok(run)
        }
    }
}

impl MoveId {
    pub fn encode(self) -> Vec<u8> {
        let mut out = BytesMut::with_capacity(13);
        out.put_u8(VERSION);
        out.put_u64(self.0);
        append_checksum(out)
    }

    pub fn decode(row: &[u8]) -> Result<MoveId, RowError> {
        let mut row = verify_row(row)?;
        let id = get_u64(&mut row)?;
        if row.is_empty() {
            Ok(MoveId(id))
        } else {
            Err(RowError::Malformed)
        }
    }
}

pub(crate) fn encode_aborted(entries: &[AbortedTransaction]) -> Vec<u8> {
    let mut out = BytesMut::new();
    out.put_u8(VERSION);
    out.extend(entries.iter().flat_map(AbortedTransaction::encode));
    append_checksum(out)
}

pub(crate) fn decode_aborted(row: &[u8]) -> Result<Vec<AbortedTransaction>, RowError> {
    AbortedTransaction::decode_all(verify_row(row)?).ok_or(RowError::Malformed)
}

/// Encodes a row that holds one number, such as a timestamp.
pub(crate) fn encode_number(number: i64) -> Vec<u8> {
    let mut out = BytesMut::new();
    out.put_u8(VERSION);
    out.put_i64(number);
    append_checksum(out)
}

pub(crate) fn decode_number(row: &[u8]) -> Result<i64, RowError> {
    Ok(get_u64(&mut verify_row(row)?)? as i64)
}

/// Returns the first segment to replay. Replaying more is always safe, so a bad row counts as none.
pub fn decode_replay_start(row: &[u8]) -> u64 {
    decode_number(row).map_or(0, i64::cast_unsigned)
}

pub(crate) fn append_checksum(mut out: BytesMut) -> Vec<u8> {
    let crc = crc32c::crc32c(&out);
    out.put_u32(crc);
    out.to_vec()
}

pub(crate) fn verify_row(row: &[u8]) -> Result<&[u8], RowError> {
    let (body, crc) = row.split_last_chunk::<4>().ok_or(RowError::Malformed)?;
    if crc32c::crc32c(body) != u32::from_be_bytes(*crc) {
        return Err(RowError::Checksum);
    }
    match body.split_first() {
        Some((&VERSION, rest)) => Ok(rest),
        Some((&version, _)) => Err(RowError::Version(version)),
        None => Err(RowError::Malformed),
    }
}

fn put_file(out: &mut BytesMut, placement: u8, file: &RunFile) {
    out.put_u8(placement);
    out.put_u64(file.len);
    out.put_u64(file.entries);
    put_bytes(out, &file.index_roots);
}

fn get_file(row: &mut &[u8]) -> Result<RunFile, RowError> {
    Ok(RunFile {
        len: get_u64(row)?,
        entries: get_u64(row)?,
        index_roots: Bytes::copy_from_slice(get_bytes(row)?),
    })
}

pub(crate) fn put_position(out: &mut BytesMut, position: Position) {
    out.put_u64(position.segment);
    out.put_u32(position.offset);
}

pub(crate) fn put_bytes(out: &mut BytesMut, bytes: &[u8]) {
    out.put_u32(u32::try_from(bytes.len()).expect("a row field is far smaller than 4 GiB"));
    out.put_slice(bytes);
}

pub(crate) fn get_u64(row: &mut &[u8]) -> Result<u64, RowError> {
    row.try_get_u64().map_err(|_| RowError::Malformed)
}

pub(crate) fn get_u32(row: &mut &[u8]) -> Result<u32, RowError> {
    row.try_get_u32().map_err(|_| RowError::Malformed)
}

pub(crate) fn get_position(row: &mut &[u8]) -> Result<Position, RowError> {
    Ok(Position {
        segment: get_u64(row)?,
        offset: get_u32(row)?,
    })
}

pub(crate) fn get_bytes<'a>(row: &mut &'a [u8]) -> Result<&'a [u8], RowError> {
    let len = get_u32(row)? as usize;
    let (bytes, rest) = row.split_at_checked(len).ok_or(RowError::Malformed)?;
    *row = rest;
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn any_row() -> impl Strategy<Value = GroupRow> {
        (
            any::<[u64; 6]>(),
            any::<(u32, u32, u32)>(),
            prop::collection::vec(any::<u64>(), 0..5),
            prop::collection::vec(any::<u8>(), 0..200),
        )
            .prop_map(|(n, (a, b, generation), voters, state_machine)| GroupRow {
                hard_state: HardState {
                    term: n[0],
                    vote: n[1],
                    commit: n[2],
                    ..Default::default()
                },
                hard_state_from: Position {
                    segment: n[3],
                    offset: a,
                },
                truncated_index: Index(n[4]),
                truncated_term: Term(n[5]),
                next_offset: Offset(n[0] as i64),
                entries_from: Position {
                    segment: n[1],
                    offset: b,
                },
                conf_state: ConfState {
                    voters,
                    ..Default::default()
                },
                cleanup: CleanupState {
                    cleaned_to: Offset(n[5] as i64),
                    purges: PurgeMark {
                        purged_to: Offset(n[4] as i64),
                        generation,
                    },
                    trimmed_to: Offset(n[3] as i64),
                    dropped_to: Offset(n[0] as i64),
                    deadline: ErasureDeadline {
                        below: Offset(n[2] as i64),
                        due_ms: n[1] as i64,
                    },
                },
                applied: Applied::from_index(Index(n[3])),
                state_machine: state_machine.into(),
                base_end: generation.is_multiple_of(2).then_some(Offset(7)),
            })
    }

    fn any_placement() -> impl Strategy<Value = Placement> {
        let indexed =
            any::<(u64, u64, u32, u32)>().prop_map(|(first_segment, segment, offset, len)| {
                let position = Position { segment, offset };
                let record = RecordLocation { position, len };
                Placement::Indexed(IndexLocation {
                    first_segment,
                    record,
                })
            });
        let file = || {
            any::<(u64, u64, Vec<u8>)>().prop_map(|(len, entries, roots)| RunFile {
                len,
                entries,
                index_roots: roots.into(),
            })
        };
        let open = file().prop_map(Placement::Open);
        let closed = file().prop_map(Placement::Closed);
        prop_oneof![Just(Placement::Empty), open, closed, indexed]
    }

    proptest! {
        #[test]
        fn group_row_round_trips(row in any_row()) {
            prop_assert_eq!(GroupRow::decode(&row.encode()), Ok(row));
        }

        #[test]
        fn run_row_round_trips(number: u64, base in 0i64..1 << 60, len in 0i64..1 << 30, bytes: u64, ts: i64, placement in any_placement()) {
            let run = SealedRun { number: RunNumber(number), base_offset: Offset(base), next_offset: Offset(base + len), bytes, max_timestamp_ms: ts, placement };
            prop_assert_eq!(SealedRun::decode(&run.encode()), Ok(run));
        }

        #[test]
        fn move_id_round_trips(id: u64) {
            prop_assert_eq!(MoveId::decode(&MoveId(id).encode()), Ok(MoveId(id)));
        }

        #[test]
        fn flipped_bit_is_rejected(row in any_row(), at: prop::sample::Index) {
            let mut bytes = row.encode();
            let bit = at.index(bytes.len() * 8);
            bytes[bit / 8] ^= 1 << (bit % 8);
            prop_assert_eq!(GroupRow::decode(&bytes), Err(RowError::Checksum));
        }

        #[test]
        fn arbitrary_bytes_never_panic(bytes: Vec<u8>) {
            let _ = (GroupRow::decode(&bytes), SealedRun::decode(&bytes), MoveId::decode(&bytes));
            let mut checked = bytes.clone();
            checked.extend(crc32c::crc32c(&bytes).to_be_bytes());
            let _ = (GroupRow::decode(&checked), SealedRun::decode(&checked), MoveId::decode(&checked));
        }
    }
}
