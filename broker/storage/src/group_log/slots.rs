//! The in-memory index of a group's entries after its truncation point: the location of each, and
//! the data of the newest.

use crate::log::{Position, RecordLocation};
use bytes::Bytes;
use millrace_common::entry::{EntryHeader, SnapshotHeader};
use millrace_common::ids::Offset;
use millrace_common::ports::{EntryId, Index, Term};
use raft::eraftpb::{Entry, EntryType, Snapshot};
use std::collections::VecDeque;

const MAX_SHORT_LOG_ENTRIES: usize = 32;

/// The index record of one entry. There is one per entry in the log, so it must stay small.
pub(super) struct Slot {
    pub term: Term,
    /// The offset after this entry. An entry without records has the same value as its predecessor.
    pub next_offset: Offset,
    pub max_timestamp_ms: i64,
    /// The location in the shared log. A `len` of 0 means that the entry has not been written yet.
    /// `segment`, `offset` and `len` are separate, because a [`RecordLocation`] has padding.
    segment: u64,
    offset: u32,
    len: u32,
    /// The size of the entry's data, without the log's framing.
    pub data_len: u32,
    pub has_records: bool,
}

/// The contents of an entry, cached in memory.
struct Payload {
    entry_type: EntryType,
    context: Bytes,
    data: Bytes,
}

/// **Invariants:** indexes and offsets have no gaps. `payloads` covers a suffix of `slots`. Every
/// entry that has not been written has a payload.
pub(super) struct Slots {
    pub truncated_index: Index,
    pub truncated_term: Term,
    pub truncated_next_offset: Offset,
    slots: VecDeque<Slot>,
    payloads: VecDeque<Payload>,
}

/// A whole cached entry, or its location on disk.
pub(super) enum StoredEntry {
    InMemory(Entry),
    OnDisk(RecordLocation),
}

/// Returns the offset after `entry`, or fails if its records do not start at `expected`.
pub(super) fn next_offset_after(entry: &Entry, expected: Offset) -> Result<Offset, String> {
    let header = continuing_header(entry, expected)?;
    Ok(header.map_or(expected, |header| header.end_offset_after(expected)))
}

/// Decodes the header of an entry whose records, if it has any, must start at `expected`.
fn continuing_header(entry: &Entry, expected: Offset) -> Result<Option<EntryHeader>, String> {
    let index = entry.index;
    let header =
        EntryHeader::decode(&entry.context).map_err(|error| format!("entry {index}: {error}"))?;

    match header {
        Some(header) if header.has_records() && header.base_offset != expected => Err(format!(
            "entry {index} starts at offset {}, but the previous entry ends at {expected}",
            header.base_offset
        )),
        _ => Ok(header),
    }
}

impl Slot {
    /// Returns the size of the entry's record batches, as a consumer receives them.
    pub fn batch_bytes(&self) -> u64 {
        if self.has_records {
            u64::from(self.data_len)
        } else {
            0
        }
    }

    pub fn location(&self) -> Option<RecordLocation> {
        (self.len > 0).then_some(RecordLocation {
            position: Position {
                segment: self.segment,
                offset: self.offset,
            },
            len: self.len,
        })
    }

    fn set_location(&mut self, location: RecordLocation) {
        self.segment = location.position.segment;
        self.offset = location.position.offset;
        self.len = location.len;
    }
}

impl Slots {
    pub fn after(
        truncated_index: Index,
        truncated_term: Term,
        truncated_next_offset: Offset,
    ) -> Slots {
        Slots {
            truncated_index,
            truncated_term,
            truncated_next_offset,
            slots: VecDeque::new(),
            payloads: VecDeque::new(),
        }
    }

    pub fn last_index(&self) -> Index {
        self.truncated_index + self.slots.len() as u64
    }

    /// Iterates over the slots with their raft indexes, skipping the first `at` slots.
    pub fn iter_from(&self, at: usize) -> impl Iterator<Item = (Index, &Slot)> {
        let first = self.truncated_index + 1 + at as u64;
        first.through(Index::MAX).zip(self.slots.iter().skip(at))
    }

    pub fn front(&self) -> Option<&Slot> {
        self.slots.front()
    }

    pub fn get(&self, index: Index) -> Option<&Slot> {
        self.slots.get(self.slot_index(index)?)
    }

    fn slot_index(&self, index: Index) -> Option<usize> {
        usize::try_from(index.checked_sub(self.truncated_index + 1)?).ok()
    }

    /// Returns the number of entries that end at or below `offset`.
    pub fn count_ending_by(&self, offset: Offset) -> usize {
        self.slots
            .partition_point(|slot| slot.next_offset <= offset)
    }

    pub fn term_of(&self, index: Index) -> Option<Term> {
        if index == self.truncated_index {
            Some(self.truncated_term)
        } else {
            self.get(index).map(|slot| slot.term)
        }
    }

    /// Returns the offset after entry `index`.
    pub fn next_offset_at(&self, index: Index) -> Offset {
        self.get(index.min(self.last_index()))
            .map_or(self.truncated_next_offset, |slot| slot.next_offset)
    }

    /// Returns an entry's size on disk including its header, or its size in memory if it has not
    /// been written.
    pub fn bytes(&self, index: Index) -> u64 {
        match self.get(index).map(|slot| slot.len) {
            Some(0) | None => self.payload(index).map_or(0, |payload| {
                (payload.data.len() + payload.context.len()) as u64
            }),
            Some(len) => u64::from(len),
        }
    }

    fn first_payload(&self) -> Index {
        self.last_index() + 1 - self.payloads.len() as u64
    }

    fn payload(&self, index: Index) -> Option<&Payload> {
        let at = index.checked_sub(self.first_payload())?;
        self.payloads.get(usize::try_from(at).ok()?)
    }

    pub fn data(&self, index: Index) -> Option<&Bytes> {
        self.payload(index).map(|payload| &payload.data)
    }

    pub fn stored_entry(&self, index: Index) -> Option<StoredEntry> {
        let slot = self.get(index)?;
        match self.payload(index) {
            Some(payload) => Some(StoredEntry::InMemory(Entry {
                entry_type: payload.entry_type,
                term: slot.term.0,
                index: index.0,
                context: payload.context.clone(),
                data: payload.data.clone(),
                ..Entry::default()
            })),
            None => slot.location().map(StoredEntry::OnDisk),
        }
    }

    /// Replaces the whole log with a snapshot.
    pub fn reset(&mut self, snapshot: &Snapshot) {
        let last = EntryId::of_snapshot(snapshot);
        let next = SnapshotHeader::decode(&snapshot.data)
            .map_or(self.truncated_next_offset, |header| header.next_offset);
        *self = Slots::after(last.index, last.term, next);
    }

    /// Removes the entries from `index` onward.
    pub fn truncate_from(&mut self, index: Index) {
        let kept = index.saturating_sub(self.truncated_index + 1) as usize;
        let first_payload = self.first_payload();
        self.payloads
            .truncate(index.saturating_sub(first_payload) as usize);
        self.slots.truncate(kept);
    }

    /// Removes the entries up to and including `through`.
    pub fn truncate_through(&mut self, through: Index) {
        while self.truncated_index < through {
            let Some(slot) = self.slots.pop_front() else {
                break;
            };
            self.truncated_index += 1;
            self.truncated_term = slot.term;
            self.truncated_next_offset = slot.next_offset;
        }
        let superfluous = self.payloads.len().saturating_sub(self.slots.len());
        self.payloads.drain(..superfluous);
        shrink(&mut self.slots);
        shrink(&mut self.payloads);
    }

    fn push_slot(&mut self, entry: &Entry) -> Result<(), String> {
        let expected = self.next_offset_at(Index::MAX);
        let header = continuing_header(entry, expected)?;
        let records = header.filter(|header| header.has_records());

        self.slots.push_back(Slot {
            term: Term(entry.term),
            next_offset: header.map_or(expected, |header| header.end_offset_after(expected)),
            max_timestamp_ms: records.map_or(-1, |header| header.max_timestamp_ms),
            segment: 0,
            offset: 0,
            len: 0,
            // The log rejects a larger entry when it is written.
            data_len: u32::try_from(entry.data.len()).unwrap_or(u32::MAX),
            has_records: records.is_some(),
        });
        Ok(())
    }

    /// Appends an entry that has not been written yet.
    pub fn push(&mut self, entry: &Entry) -> Result<(), String> {
        self.push_slot(entry)?;
        self.payloads.push_back(Payload {
            entry_type: entry.entry_type,
            context: entry.context.clone(),
            data: entry.data.clone(),
        });
        Ok(())
    }

    /// Appends an entry found during replay. Its data is not cached, so that startup does not fill
    /// memory.
    pub fn push_replayed(&mut self, entry: &Entry, location: RecordLocation) -> Result<(), String> {
        self.push_slot(entry)?;
        self.payloads.clear();
        if let Some(slot) = self.slots.back_mut() {
            slot.set_location(location);
        }
        Ok(())
    }

    pub fn set_location(&mut self, index: Index, term: Term, location: RecordLocation) {
        let slot = self.slot_index(index).and_then(|at| self.slots.get_mut(at));
        // If the entry has since been replaced by one with another term, ignore this write. The
        // replacement's location is reported later.
        if let Some(slot) = slot.filter(|slot| slot.term == term) {
            slot.set_location(location);
        }
    }

    /// Evicts the payloads up to index `through`, stopping at the first entry that is not on disk.
    pub fn evict(&mut self, through: Index) {
        let mut first = self.first_payload();
        while first <= through && self.get(first).is_some_and(|slot| slot.len > 0) {
            self.payloads.pop_front();
            first += 1;
        }
        shrink(&mut self.payloads);
    }

    /// Releases the unused capacity of a short log. A long one would have to be copied each time
    /// that its group quiesces and wakes.
    pub fn shrink_if_short(&mut self) {
        if self.slots.len() <= MAX_SHORT_LOG_ENTRIES {
            self.slots.shrink_to_fit();
            self.payloads.shrink_to_fit();
        }
    }
}

/// Releases excess capacity. Otherwise each partition would keep the memory from its busiest period
/// forever.
fn shrink<T>(queue: &mut VecDeque<T>) {
    let target_capacity = (2 * queue.len()).max(16);
    if queue.capacity() > 2 * target_capacity {
        queue.shrink_to(target_capacity);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn slots(entries: std::ops::Range<u64>) -> Slots {
        let mut slots = Slots::after(Index(entries.start - 1), Term(1), Offset(0));
        for index in entries {
            slots
                .push(&entry(Index(index), Term(1)))
                .expect("the entry continues the log");
        }
        slots
    }

    fn entry(index: Index, term: Term) -> Entry {
        Entry {
            index: index.0,
            term: term.0,
            data: Bytes::from(vec![index.0 as u8; 10]),
            ..Entry::default()
        }
    }

    fn location(offset: u32) -> RecordLocation {
        let position = Position { segment: 1, offset };
        RecordLocation { position, len: 30 }
    }

    fn in_memory(slots: &Slots) -> Vec<u64> {
        (0..=slots.last_index().0)
            .filter(|index| slots.data(Index(*index)).is_some())
            .collect()
    }

    #[test]
    fn memory_is_released_after_a_busy_period() {
        let mut slots = slots(1..10_000);
        (1..10_000)
            .for_each(|index| slots.set_location(Index(index), Term(1), location(index as u32)));
        slots.evict(Index(9_990));
        assert!(slots.payloads.capacity() < 100);
        slots.truncate_through(Index(9_997));
        assert!(slots.slots.capacity() < 100);
        assert_eq!(in_memory(&slots), [9_998, 9_999]);
    }

    #[test]
    fn only_written_entries_are_evicted() {
        let mut slots = slots(3..8);
        (3..6).for_each(|index| slots.set_location(Index(index), Term(1), location(index as u32)));
        slots.evict(Index(4));
        assert_eq!(in_memory(&slots), [5, 6, 7]);
        slots.evict(Index(7));
        assert_eq!(in_memory(&slots), [6, 7]);
        let stored = slots.stored_entry(Index(5));
        assert!(matches!(stored, Some(StoredEntry::OnDisk(at)) if at == location(5)));
        let stored = slots.stored_entry(Index(6));
        assert!(matches!(stored, Some(StoredEntry::InMemory(e)) if e == entry(Index(6), Term(1))));
    }

    #[test]
    fn payloads_stay_aligned_after_truncation_at_either_end() {
        let mut slots = slots(3..8);
        slots.truncate_from(Index(7));
        slots.truncate_through(Index(4));
        assert_eq!(in_memory(&slots), [5, 6]);
        slots
            .push(&entry(Index(7), Term(2)))
            .expect("the entry continues the log");
        // This location belongs to the replaced entry.
        slots.set_location(Index(7), Term(1), location(7));
        assert!(
            slots
                .get(Index(7))
                .expect("the slot exists")
                .location()
                .is_none()
        );
        (5..7).for_each(|index| slots.set_location(Index(index), Term(1), location(index as u32)));
        slots.evict(Index(6));
        slots.truncate_from(Index(6));
        assert_eq!(in_memory(&slots), [0; 0]);
        slots.truncate_through(Index(6));
        assert_eq!(
            (slots.truncated_index, slots.last_index()),
            (Index(5), Index(5))
        );
    }

    #[test]
    fn only_a_short_log_is_shrunk() {
        let mut short = slots(1..3);
        let mut long = slots(1..41);
        short.shrink_if_short();
        long.shrink_if_short();
        assert_eq!((short.slots.capacity(), short.payloads.capacity()), (2, 2));
        assert!(long.slots.capacity() > 40);
    }
}
