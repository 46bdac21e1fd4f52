//! What readers and the sealer ask of a group's log: which entries hold which records, and where to cut.

use super::GroupLog;
use super::slots::{Slot, Slots};
use millrace_common::ids::Offset;
use crate::log::{self, Located, Position};
use bytes::Bytes;
use raft::eraftpb::HardState;

/// An entry's data, or where to read it.
pub(crate) enum Piece {
    Cached(Bytes),
    OnDisk { index: u64, located: Located },
}

/// The data of an entry for who copies what is wanted of it.
pub(crate) enum Found<'a> {
    InMemory(&'a Bytes),
    Read(&'a [u8]),
}

impl Piece {
    /// What it takes at most.
    pub(crate) fn len(&self) -> u64 {
        match self {
            Piece::Cached(data) => data.len() as u64,
            Piece::OnDisk { located, .. } => u64::from(located.len),
        }
    }
}

impl Found<'_> {
    pub(crate) fn data(&self) -> &[u8] {
        match self {
            Found::InMemory(data) => data,
            Found::Read(data) => data,
        }
    }
}

/// What a reader or the sealer found in the log: consecutive entries that hold records.
pub(crate) struct Pieces {
    /// Each with the offset of its first record.
    pub pieces: Vec<(Offset, Piece)>,
    /// The offset behind the last one.
    pub next: Offset,
    pub max_timestamp_ms: i64,
}

/// A committed, persisted piece of the log that may move into a family.
pub(crate) struct Sealable {
    pub through_index: u64,
    pub pieces: Pieces,
    pub bytes: u64,
}

/// Where a group's log may be cut, and what its row must say then.
pub(crate) struct CutPoint {
    pub through: u64,
    pub term: u64,
    pub next_offset: Offset,
    pub kept_at: Option<Position>,
    pub hard_state: HardState,
}

impl GroupLog {
    /// Bytes and largest timestamp of each entry of records, oldest first, with the offset behind it: what retention needs.
    pub(crate) fn tail_spans(&self) -> Vec<(Offset, u64, i64)> {
        let inner = self.lock();
        let spans = inner.slots.iter_from(0).filter(|(_, slot)| slot.is_records);
        spans
            .map(|(index, slot)| {
                let bytes = inner.slots.bytes(index);
                (slot.next_offset, bytes, slot.max_timestamp_ms)
            })
            .collect()
    }

    /// Entries of records from the one that holds `from` up to `upto`, at least one and then while they fit in `max_bytes`.
    /// `None` when `from` lies before the log.
    pub(crate) fn pieces(
        &self,
        from: Offset,
        upto: Offset,
        max_bytes: u64,
    ) -> Option<Pieces> {
        let slots = &self.lock().slots;
        if from < slots.truncated_next {
            return None;
        }
        let first = slots.ending_by(from);
        // Of an entry that ends above `upto` some batches may still be wanted.
        let mut base = slots.next_of(slots.truncated_index + first as u64);
        let found = collect(slots, first, max_bytes, |_, slot| {
            std::mem::replace(&mut base, slot.next_offset) < upto
        });
        Some(found.pieces)
    }

    /// The first entry of records with a timestamp of at least `timestamp_ms` that ends above `from` and at or below `upto`.
    pub(crate) fn piece_by_timestamp(
        &self,
        timestamp_ms: i64,
        from: Offset,
        upto: Offset,
    ) -> Option<(Offset, Piece)> {
        let slots = &self.lock().slots;
        let start = slots.ending_by(from);
        let hit = |slot: &Slot| {
            slot.is_records && slot.max_timestamp_ms >= timestamp_ms && slot.next_offset <= upto
        };
        let (index, _) = slots.iter_from(start).find(|(_, slot)| hit(slot))?;
        piece(slots, index)
    }

    /// The largest timestamp of entries that reach into `from..upto`.
    pub(crate) fn max_timestamp(&self, from: Offset, upto: Offset) -> Option<i64> {
        let inner = self.lock();
        between(&inner.slots, from, upto)
            .map(|(_, slot)| slot.max_timestamp_ms)
            .max()
    }

    /// Bytes of entries that reach into `from..upto`; no more are counted once there are `enough`.
    pub(crate) fn bytes_between(&self, from: Offset, upto: Offset, enough: u64) -> u64 {
        let inner = self.lock();
        let mut bytes = 0;
        for (index, _) in between(&inner.slots, from, upto) {
            bytes += inner.slots.bytes(index);
            if bytes >= enough {
                break;
            }
        }
        bytes
    }

    /// The oldest entries that may be sealed: committed, persisted, at or below `applied` and `last_segment`, at most `max_bytes` unless the
    /// first one alone is larger. Records below `log_start` are passed over. `None` when there is nothing.
    pub(crate) fn sealable(
        &self,
        applied: u64,
        log_start: Offset,
        max_bytes: u64,
        last_segment: u64,
    ) -> Option<Sealable> {
        let inner = self.lock();
        let (slots, limit) = (&inner.slots, applied.min(inner.hard_state.commit));
        let mut found = collect(slots, 0, max_bytes, |index, slot| {
            let is_reached = |at: Located| at.position.segment <= last_segment;
            index <= limit && slot.located().is_some_and(is_reached)
        });
        found.pieces.pieces.retain(|(base, _)| {
            *base >= log_start || {
                let at = slots.truncated_index + 1 + slots.ending_by(*base) as u64;
                slots.next_of(at) > log_start
            }
        });
        (found.through_index > slots.truncated_index).then_some(found)
    }

    /// Term of, and offset behind, the entry up to which the log is about to be cut, and where the first one kept lies.
    ///
    /// `None` while the only entries kept are on their way to the log, where nobody knows yet where they will lie, or a hard state is. That of the row tells
    /// of no commit beyond what is durable, which is what lies before `synced`.
    pub(crate) fn cut_point(&self, through: u64, synced: Position) -> Option<CutPoint> {
        let inner = self.lock();
        let slots = &inner.slots;
        let through = through.max(slots.truncated_index);
        let mut kept = slots
            .iter_from((through - slots.truncated_index) as usize)
            .peekable();
        let nothing_kept = kept.peek().is_none();
        let kept_at = kept
            .filter_map(|(_, slot)| slot.located())
            .map(|located| located.position)
            .min();
        if kept_at.is_none() && !nothing_kept {
            return None;
        }
        let mut hard_state = inner.hard_state.clone();
        let kept = slots.iter_from((through - slots.truncated_index) as usize);
        let is_durable = |slot: &Slot| slot.located().is_some_and(|at| at.position < synced);
        let durable = kept.take_while(|(_, slot)| is_durable(slot));
        hard_state.commit = hard_state.commit.min(through + durable.count() as u64);
        let is_on_its_way = inner.hard_state_at.is_some_and(|at| at >= synced);
        if is_on_its_way && hard_state.commit < inner.hard_state.commit {
            // It may tell of more, and would count no more once there is a row behind it.
            return None;
        }
        Some(CutPoint {
            through,
            term: slots.term_of(through)?,
            next_offset: slots.next_of(through),
            kept_at,
            hard_state,
        })
    }

    /// The group's row now stands for everything up to `through`, and for the hard state when `hard_state` is still it. Says whether entries have gone.
    pub(crate) fn cut_through(&self, through: u64, row_has: &HardState) -> bool {
        let mut inner = self.lock();
        let is_shorter = through > inner.slots.truncated_index;
        inner.slots.cut_through(through);
        self.publish(&inner.slots);
        // A vote or term written since then lies in the log and stays needed there.
        if inner.hard_state.term == row_has.term && inner.hard_state.vote == row_has.vote {
            inner.hard_state_at = None;
        }
        is_shorter
    }

    /// Calls `see` with the data of each piece, until it wants no more. What is read for that is read into one buffer, again and again: it is not to
    /// be kept, but copied.
    pub(crate) fn read_all(
        &self,
        pieces: &[(Offset, Piece)],
        see: &mut dyn FnMut(Found<'_>) -> bool,
    ) -> Result<(), log::Error> {
        let mut rest = pieces;
        while let Some((_, first)) = rest.first() {
            if let Piece::Cached(data) = first {
                rest = &rest[1..];
                if !see(Found::InMemory(data)) {
                    break;
                }
                continue;
            }
            let on_disk = |(_, piece): &(Offset, Piece)| match piece {
                Piece::Cached(_) => None,
                Piece::OnDisk { index, located } => Some((*index, *located)),
            };
            let run: Vec<(u64, Located)> = rest.iter().map_while(on_disk).collect();
            rest = &rest[run.len()..];
            let mut more = true;
            self.reader().read_run(&run, self.id(), &mut |data| {
                more = see(Found::Read(&data));
                more
            })?;
            if !more {
                break;
            }
        }
        Ok(())
    }
}

/// Entries of records that reach into `from..upto`.
fn between(slots: &Slots, from: Offset, upto: Offset) -> impl Iterator<Item = (u64, &Slot)> {
    let reached = slots
        .iter_from(slots.ending_by(from))
        .take_while(move |(index, _)| slots.next_of(index - 1) < upto);
    reached.filter(|(_, slot)| slot.is_records)
}

fn piece(slots: &Slots, index: u64) -> Option<(Offset, Piece)> {
    let base = slots.next_of(index - 1);
    let piece = match slots.data(index) {
        Some(data) => Piece::Cached(data.clone()),
        None => Piece::OnDisk {
            index,
            located: slots.get(index)?.located()?,
        },
    };
    Some((base, piece))
}

fn collect(
    slots: &Slots,
    first: usize,
    max_bytes: u64,
    mut wanted: impl FnMut(u64, &Slot) -> bool,
) -> Sealable {
    let before = slots.truncated_index + first as u64;
    let mut found = Sealable {
        through_index: before,
        bytes: 0,
        pieces: Pieces {
            pieces: Vec::new(),
            next: slots.next_of(before),
            max_timestamp_ms: -1,
        },
    };
    for (index, slot) in slots.iter_from(first) {
        let size = slots.bytes(index);
        let full = !found.pieces.pieces.is_empty() && found.bytes + size > max_bytes;
        if full || !wanted(index, slot) {
            break;
        }
        found.through_index += 1;
        if slot.is_records {
            found.bytes += size;
            found.pieces.pieces.extend(piece(slots, index));
            found.pieces.next = slot.next_offset;
            found.pieces.max_timestamp_ms =
                found.pieces.max_timestamp_ms.max(slot.max_timestamp_ms);
        }
    }
    found
}
