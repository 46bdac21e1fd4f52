//! Lookups in a group's log for readers and the sealer: which entries hold which offsets, and where
//! the log can be truncated.

use super::GroupLog;
use super::slots::{Slot, Slots};
use crate::log::{self, Position, RecordLocation};
use bytes::Bytes;
use millrace_common::ids::Offset;
use millrace_common::ports::{Index, Term};
use millrace_wire::batch::headers;
use raft::eraftpb::HardState;

/// From this average size on, one system call for each entry costs less than the extra copy that
/// reading several at once needs.
const LARGE_ENTRY_BYTES: u64 = 8 << 10;

/// An entry's cached data, or its location on disk.
pub(crate) enum EntryRef {
    Cached(Bytes),
    OnDisk {
        index: Index,
        location: RecordLocation,
        data_len: u32,
        max_timestamp_ms: i64,
    },
}

/// An entry's data, borrowed from the cache or from a read buffer. The caller copies what it needs.
pub(crate) enum EntryData<'a> {
    InMemory(&'a Bytes),
    Read(&'a [u8]),
}

impl EntryRef {
    /// Returns whether the entries should be read one by one.
    pub(crate) fn are_large(entries: &[(Offset, EntryRef)]) -> bool {
        let bytes: u64 = entries.iter().map(|(_, entry)| entry.data_len()).sum();
        bytes >= LARGE_ENTRY_BYTES * entries.len() as u64
    }

    /// Returns the entry's raft index and location, unless it refers to cached data.
    pub(crate) fn on_disk(&self) -> Option<(Index, RecordLocation)> {
        match self {
            EntryRef::Cached(_) => None,
            EntryRef::OnDisk {
                index, location, ..
            } => Some((*index, *location)),
        }
    }

    /// Returns an upper bound on the size of the entry's data.
    pub(crate) fn len(&self) -> u64 {
        match self {
            EntryRef::Cached(data) => data.len() as u64,
            EntryRef::OnDisk { location, .. } => u64::from(location.len),
        }
    }

    /// Returns the entry's largest timestamp, or -1.
    pub(crate) fn max_timestamp_ms(&self) -> i64 {
        match self {
            EntryRef::Cached(data) => headers(data)
                .map(|batch| batch.max_timestamp_ms)
                .fold(-1, i64::max),
            EntryRef::OnDisk {
                max_timestamp_ms, ..
            } => *max_timestamp_ms,
        }
    }

    /// Returns the exact size of the entry's data.
    pub(crate) fn data_len(&self) -> u64 {
        match self {
            EntryRef::Cached(data) => data.len() as u64,
            EntryRef::OnDisk { data_len, .. } => u64::from(*data_len),
        }
    }
}

impl EntryData<'_> {
    pub(crate) fn data(&self) -> &[u8] {
        match self {
            EntryData::InMemory(data) => data,
            EntryData::Read(data) => data,
        }
    }
}

/// The result of a lookup: consecutive entries that hold records.
pub(crate) struct EntryRefs {
    /// The entries with their base offsets.
    pub entries: Vec<(Offset, EntryRef)>,
    /// The offset after the last entry.
    pub next_offset: Offset,
}

/// A range of committed, persisted entries that can be sealed.
pub(crate) struct SealableEntries {
    pub through_index: Index,
    pub refs: EntryRefs,
    pub bytes: u64,
}

/// The limits on the entries of one run.
#[derive(Clone, Copy)]
pub(crate) struct SealBounds {
    pub applied: Index,
    /// Entries entirely below this offset are skipped.
    pub log_start: Offset,
    pub last_segment: u64,
    /// The first entry is included even if it is larger.
    pub max_bytes: u64,
    pub max_entries: u64,
    /// Whether to return the location of an entry even if its data is cached.
    pub needs_locations: bool,
}

/// A point at which a group's log can be truncated, with the values for its group row.
pub(crate) struct TruncationPoint {
    pub through: Index,
    pub term: Term,
    pub next_offset: Offset,
    pub first_kept_position: Option<Position>,
    pub hard_state: HardState,
}

/// A summary of the records in one unsealed entry.
pub(crate) struct EntrySpan {
    pub next_offset: Offset,
    /// The size of the record batches alone.
    pub bytes: u64,
    pub max_timestamp_ms: i64,
}

impl GroupLog {
    /// Returns the span of each entry that holds records, oldest first.
    pub(crate) fn tail_spans(&self) -> Vec<EntrySpan> {
        let inner = self.shared.inner.lock();
        inner
            .slots
            .iter_from(0)
            .filter(|(_, slot)| slot.has_records)
            .map(|(_, slot)| EntrySpan {
                next_offset: slot.next_offset,
                bytes: slot.batch_bytes(),
                max_timestamp_ms: slot.max_timestamp_ms,
            })
            .collect()
    }

    /// Returns the entries with records from the one containing `from` up to `upto`: at least one,
    /// and more while they fit in `max_bytes`. Returns `None` if `from` precedes the log.
    pub(crate) fn pieces(&self, from: Offset, upto: Offset, max_bytes: u64) -> Option<EntryRefs> {
        let slots = &self.shared.inner.lock().slots;
        if from < slots.truncated_next_offset {
            return None;
        }
        let first = slots.count_ending_by(from);
        // Include an entry that ends above `upto`, because some of its batches may be in range.
        let mut base = slots.next_offset_at(slots.truncated_index + first as u64);
        let found = collect(slots, first, max_bytes, entry_ref, |_, slot| {
            std::mem::replace(&mut base, slot.next_offset) < upto
        });
        Some(found.refs)
    }

    /// Returns the first entry with records that has a timestamp of at least `timestamp_ms`, and
    /// that ends above `from` and at or below `upto`.
    pub(crate) fn entry_by_timestamp(
        &self,
        timestamp_ms: i64,
        from: Offset,
        upto: Offset,
    ) -> Option<(Offset, EntryRef)> {
        let slots = &self.shared.inner.lock().slots;
        let start = slots.count_ending_by(from);
        let hit = |slot: &Slot| {
            slot.has_records && slot.max_timestamp_ms >= timestamp_ms && slot.next_offset <= upto
        };
        let (index, _) = slots.iter_from(start).find(|(_, slot)| hit(slot))?;
        entry_ref(slots, index)
    }

    /// Returns the largest timestamp of the entries that overlap `from..upto`.
    pub(crate) fn max_timestamp(&self, from: Offset, upto: Offset) -> Option<i64> {
        let inner = self.shared.inner.lock();
        between(&inner.slots, from, upto)
            .map(|slot| slot.max_timestamp_ms)
            .max()
    }

    /// Returns the size of the batches in the entries that overlap `from..upto`. Stops counting
    /// once it reaches `enough`.
    pub(crate) fn bytes_between(&self, from: Offset, upto: Offset, enough: u64) -> u64 {
        let inner = self.shared.inner.lock();
        let mut bytes = 0;
        for slot in between(&inner.slots, from, upto) {
            bytes += slot.batch_bytes();
            if bytes >= enough {
                break;
            }
        }
        bytes
    }

    /// Returns the entries after index `after` that can be sealed, or `None` if there are none.
    /// They are committed, persisted and within `bounds`.
    pub(crate) fn sealable(&self, after: Index, bounds: SealBounds) -> Option<SealableEntries> {
        let inner = self.shared.inner.lock();
        let slots = &inner.slots;
        let first = after.checked_sub(slots.truncated_index)? as usize;
        let committed = bounds.applied.min(Index(inner.hard_state.commit));
        let limit = committed.min(after.saturating_add(bounds.max_entries));
        let to_ref = if bounds.needs_locations {
            location_ref
        } else {
            entry_ref
        };
        let mut found = collect(slots, first, bounds.max_bytes, to_ref, |index, slot| {
            let is_in_scope = |at: RecordLocation| at.position.segment <= bounds.last_segment;
            index <= limit && slot.location().is_some_and(is_in_scope)
        });
        found.refs.entries.retain(|(base, _)| {
            *base >= bounds.log_start || {
                let at = slots.truncated_index + 1 + slots.count_ending_by(*base) as u64;
                slots.next_offset_at(at) > bounds.log_start
            }
        });
        (found.through_index > after).then_some(found)
    }

    /// Computes the truncation point after entry `through`: its term, its end offset, and the
    /// position of the first retained entry.
    ///
    /// Returns `None` if all retained entries are still being written, so that their position is
    /// unknown, or if an unsynced hard state may be ahead of the result. The returned commit index
    /// covers only durable entries, which are those before `synced`.
    pub(crate) fn truncation_point(
        &self,
        through: Index,
        synced: Position,
    ) -> Option<TruncationPoint> {
        let inner = self.shared.inner.lock();
        let slots = &inner.slots;
        let through = through.max(slots.truncated_index);
        let mut kept = slots
            .iter_from((through - slots.truncated_index) as usize)
            .peekable();
        let nothing_kept = kept.peek().is_none();
        let first_kept_position = kept
            .filter_map(|(_, slot)| slot.location())
            .map(|location| location.position)
            .min();
        if first_kept_position.is_none() && !nothing_kept {
            return None;
        }
        let mut hard_state = inner.hard_state.clone();
        let kept = slots.iter_from((through - slots.truncated_index) as usize);
        let is_durable = |slot: &Slot| slot.location().is_some_and(|at| at.position < synced);
        let durable = kept.take_while(|(_, slot)| is_durable(slot));
        hard_state.commit = hard_state.commit.min(through.0 + durable.count() as u64);
        let is_unsynced = inner.hard_state_at.is_some_and(|at| at >= synced);
        if is_unsynced && hard_state.commit < inner.hard_state.commit {
            // The unsynced hard state may have a higher commit index, which replay would ignore
            // once a later row supersedes it.
            return None;
        }
        Some(TruncationPoint {
            through,
            term: slots.term_of(through)?,
            next_offset: slots.next_offset_at(through),
            first_kept_position,
            hard_state,
        })
    }

    /// Truncates the log through index `through`, after a group row with `row_hard_state` has
    /// become durable. Returns true if any entries were removed.
    pub(crate) fn truncate_through(&self, through: Index, row_hard_state: &HardState) -> bool {
        let mut inner = self.shared.inner.lock();
        let removed_entries = through > inner.slots.truncated_index;
        inner.slots.truncate_through(through);
        self.publish(&inner.slots);
        // If the term or vote has changed since, the hard state in the log is still needed.
        if inner.hard_state.term == row_hard_state.term
            && inner.hard_state.vote == row_hard_state.vote
        {
            inner.hard_state_at = None;
        }
        removed_entries
    }

    /// Calls `visit` with the data of each entry until it returns false. A read buffer may also
    /// hold other groups' entries, so `visit` must copy the data that it keeps.
    pub(crate) fn read_all(
        &self,
        entries: &[(Offset, EntryRef)],
        visit: &mut dyn FnMut(EntryData<'_>) -> bool,
    ) -> Result<(), log::Error> {
        let mut rest = entries;
        while let Some((_, first)) = rest.first() {
            if let EntryRef::Cached(data) = first {
                rest = &rest[1..];
                if !visit(EntryData::InMemory(data)) {
                    break;
                }
                continue;
            }
            let run = Vec::from_iter(rest.iter().map_while(|(_, entry)| entry.on_disk()));
            rest = &rest[run.len()..];
            let mut more = true;
            self.reader().read_entries(&run, self.id(), &mut |data| {
                more = visit(EntryData::Read(&data));
                more
            })?;
            if !more {
                break;
            }
        }
        Ok(())
    }
}

/// Iterates over the entries with records that overlap `from..upto`.
fn between(slots: &Slots, from: Offset, upto: Offset) -> impl Iterator<Item = &Slot> {
    let reached = slots
        .iter_from(slots.count_ending_by(from))
        .take_while(move |(index, _)| slots.next_offset_at(*index - 1) < upto);
    reached.filter_map(|(_, slot)| slot.has_records.then_some(slot))
}

fn entry_ref(slots: &Slots, index: Index) -> Option<(Offset, EntryRef)> {
    match slots.data(index) {
        Some(data) => Some((
            slots.next_offset_at(index - 1),
            EntryRef::Cached(data.clone()),
        )),
        None => location_ref(slots, index),
    }
}

fn location_ref(slots: &Slots, index: Index) -> Option<(Offset, EntryRef)> {
    let slot = slots.get(index)?;
    let entry = EntryRef::OnDisk {
        index,
        location: slot.location()?,
        data_len: slot.data_len,
        max_timestamp_ms: slot.max_timestamp_ms,
    };
    Some((slots.next_offset_at(index - 1), entry))
}

fn collect(
    slots: &Slots,
    first: usize,
    max_bytes: u64,
    to_ref: fn(&Slots, Index) -> Option<(Offset, EntryRef)>,
    mut accept: impl FnMut(Index, &Slot) -> bool,
) -> SealableEntries {
    let before = slots.truncated_index + first as u64;
    let mut found = SealableEntries {
        through_index: before,
        bytes: 0,
        refs: EntryRefs {
            entries: Vec::new(),
            next_offset: slots.next_offset_at(before),
        },
    };
    for (index, slot) in slots.iter_from(first) {
        let size = slot.batch_bytes();
        let full = !found.refs.entries.is_empty() && found.bytes + size > max_bytes;
        if full || !accept(index, slot) {
            break;
        }
        found.through_index += 1;
        if slot.has_records {
            found.bytes += size;
            found.refs.entries.extend(to_ref(slots, index));
            found.refs.next_offset = slot.next_offset;
        }
    }
    found
}
