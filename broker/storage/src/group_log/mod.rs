//! The raft log of one raft group, which is a partition or the cluster metadata.
//!
//! A group has no log file of its own. All groups in a log directory append their entries to one
//! [shared log](crate::log), and a [`GroupLog`] is the in-memory index that finds one group's
//! entries there. It has one *slot* for each entry, with the entry's term, its location in the
//! shared log, and the Kafka offset at which it ends. Raft indexes count entries and Kafka offsets
//! count records, so the two differ: an entry can hold many records, or none.
//!
//! An entry goes through these steps:
//!
//! 1. The raft worker *stages* it: the entry gets a slot, and its data is kept in memory. Raft can
//!    read it at once, although it is not on disk yet.
//! 2. The log thread writes it to the shared log, and records the location in the slot. From then
//!    on, the data may be *evicted* from memory and read back from disk.
//! 3. Some time after the entry is committed and applied, it is [*sealed*](crate::seal): its
//!    records move to storage that is searched by offset, and its slot is dropped.
//!
//! The last entry dropped is the *truncation point*, `truncated_index`, and the entries after it
//! are the *tail*. The [*group row*](crate::rows) stores the truncation point durably, with a
//! snapshot of the state machine. At startup, a `GroupLog` begins from that row, and rebuilds its
//! slots by *replaying* the shared log.
//!
//! # Example
//!
//! This log is sealed through entry 10, which ended at offset 100. Entry 12 is the empty entry of
//! a new leader, and entry 14 is only staged. Other groups' entries lie between the locations.
//!
//! ```text
//! Index | Term | Offsets  | Location in the shared log | Data in memory
//! ------|------|----------|----------------------------|---------------
//!   11  |  2   | 100..103 | segment 7, byte 4136       | no
//!   12  |  3   | none     | segment 7, byte 9000       | no
//!   13  |  3   | 103..108 | segment 8, byte 4136       | yes
//!   14  |  3   | 108..110 | not written yet            | yes
//!
//! first_index() = 11    tail_start() = 100
//! last_index()  = 14    log_end()    = 110
//! ```
//!
//! Sealing through entry 12 makes `first_index()` 13 and `tail_start()` 103, and leaves no slot in
//! segment 7. If a leader of term 4 then sends another entry 14, staging it replaces the last slot.
//!
//! # Structure
//!
//! The raft worker, the log thread, readers and the sealer share one lock. Each holds it briefly,
//! and never while reading from disk.
//!
//! - `slots.rs`: the in-memory index.
//! - `queries.rs`: lookups for readers and the sealer.
//! - `storage.rs`: the interface that raft uses.
//! - `invariants.rs`: the check of every write that raft stages.
//! - `tail.rs`: access to the whole tail, to copy it to the end of the shared log (*relocation*) or
//!   to save a corrupt group's records in a file (*salvage*).
//!
//! **Invariants:** slots have consecutive indexes starting at `truncated_index + 1`.
//! Only applied entries are sealed, so `truncated_index <= applied`. Each slot starts at the offset
//! where the previous one ends, so offsets have no gaps.

mod invariants;
mod queries;
mod slots;
mod storage;
mod tail;

pub(super) use queries::{EntryData, EntryRef, SealBounds, TruncationPoint};
pub(super) use tail::TailVersion;

use self::slots::Slots;
use super::error::Error;
use super::log::{LogReader, Position, RecordLocation};
use super::rows::{Applied, GroupRow};
use millrace_common::ids::Offset;
use millrace_common::invariant::Violation;
use millrace_common::ports::{Index, RaftGroupId, Term};
use parking_lot::Mutex;
use raft::eraftpb::{ConfState, Entry, HardState, Snapshot};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock, Weak};

/// Missing entries in a replayed log, given by the entries on either side of them.
#[derive(Clone, Copy)]
struct Gap {
    before: Index,
    after: Index,
}

struct Inner {
    slots: Slots,
    /// A gap found during replay. Cleared if a later entry overwrites the log at or before it.
    gap: Option<Gap>,
    /// How often staged writes have replaced entries.
    rewinds: u64,
    hard_state: HardState,
    /// The position of the newest hard state in the log, or `None` if the group row holds it.
    hard_state_at: Option<Position>,
    conf_state: ConfState,
    snapshot_requested: Option<Index>,
    snapshot: Option<Snapshot>,
}

struct Shared {
    id: RaftGroupId,
    /// Set once the shared log is open, before any read.
    reader: Arc<OnceLock<LogReader>>,
    /// Lock-free copies of the values in `inner`, because raft queries both many times per entry.
    truncated_index: AtomicU64,
    last_index: AtomicU64,
    /// Set when a staged write replaces entries, until the log thread notices.
    has_rewound: AtomicBool,
    /// The first violation found outside the raft worker, which then takes the replica offline.
    violation: OnceLock<Violation>,
    inner: Mutex<Inner>,
}

/// A handle to one group's log. Clones share the same log.
#[derive(Clone)]
pub struct GroupLog {
    shared: Arc<Shared>,
}

impl GroupLog {
    pub(super) fn from_row(
        id: RaftGroupId,
        row: &GroupRow,
        reader: Arc<OnceLock<LogReader>>,
    ) -> GroupLog {
        GroupLog {
            shared: Arc::new(Shared {
                id,
                reader,
                truncated_index: AtomicU64::new(row.truncated_index.0),
                last_index: AtomicU64::new(row.truncated_index.0),
                has_rewound: AtomicBool::new(false),
                violation: OnceLock::new(),
                inner: Mutex::new(Inner {
                    slots: Slots::after(row.truncated_index, row.truncated_term, row.next_offset),
                    gap: None,
                    rewinds: 0,
                    hard_state: row.hard_state.clone(),
                    hard_state_at: None,
                    conf_state: row.conf_state.clone(),
                    snapshot_requested: None,
                    snapshot: None,
                }),
            }),
        }
    }

    pub fn id(&self) -> RaftGroupId {
        self.shared.id
    }

    pub(crate) fn violation(&self) -> Option<&Violation> {
        self.shared.violation.get()
    }

    /// Makes the replica go offline at its next event. It is not sealed until the broker restarts.
    pub(crate) fn record_violation(&self, violation: Violation) {
        tracing::error!(group = %self.id(), %violation, "refusing to change a replica's rows");
        let _ = self.shared.violation.set(violation);
    }

    /// Updates the lock-free indexes. Must be called with the lock held whenever entries are added
    /// or removed.
    fn publish(&self, slots: &Slots) {
        let shared = &self.shared;
        shared
            .truncated_index
            .store(slots.truncated_index.0, Ordering::Release);
        shared
            .last_index
            .store(slots.last_index().0, Ordering::Release);
    }

    /// Replays an entry from the shared log at startup. A gap is not yet an error: if a new leader
    /// overwrote the end of the log, only some of the overwritten entries may have been recycled.
    pub(super) fn replay_entry(
        &self,
        entry: Entry,
        location: RecordLocation,
    ) -> Result<(), String> {
        let inner = &mut *self.shared.inner.lock();
        let slots = &mut inner.slots;
        if entry.index <= slots.truncated_index {
            return Ok(());
        }
        if entry.index > slots.last_index() + 1 {
            inner.gap = Some(Gap {
                before: slots.last_index(),
                after: Index(entry.index),
            });
            return Ok(());
        }
        // The same index and term identify the same entry (Log Matching). This is a copy made by a
        // relocation, which may be incomplete and so must not truncate the log.
        if inner.gap.is_none() && slots.term_of(Index(entry.index)) == Some(Term(entry.term)) {
            return Ok(());
        }

        inner.gap = None;
        slots.truncate_from(Index(entry.index));
        let pushed = slots.push_replayed(&entry, location);
        self.publish(slots);
        pushed
    }

    pub(super) fn replay_hard_state(&self, hard_state: HardState, at: Position) {
        let mut inner = self.shared.inner.lock();
        // The group row may have a term that was staged after this write was queued.
        if hard_state.term < inner.hard_state.term {
            return;
        }

        let commit = inner.hard_state.commit.max(hard_state.commit);
        inner.hard_state = hard_state;
        // The commit index never decreases, and `applied` relies on the one in the group row.
        inner.hard_state.commit = commit;
        inner.hard_state_at = Some(at);
    }

    /// Validates and repairs the state after replay. Every applied entry must be in the log,
    /// because entries are durable before they are applied.
    ///
    /// A crash can leave entries without the hard state that was to follow them. Neither was
    /// acknowledged, and this replica had not voted in their term, so the term is advanced with an
    /// empty vote.
    pub(super) fn check_replayed(&self, applied: Applied) -> Result<(), String> {
        let mut inner = self.shared.inner.lock();
        let last = inner.slots.last_index();
        let Applied::Through(applied) = applied else {
            return Err("it was quarantined because an entry was unreadable".to_owned());
        };
        if let Some(Gap { before, after }) = inner.gap {
            return Err(format!(
                "entry {after} follows entry {before}: entries between them are missing"
            ));
        }
        if applied > last {
            return Err(format!(
                "the state machine has applied entry {applied}, but the log ends at {last}"
            ));
        }

        let last_term = inner.slots.term_of(last).unwrap_or_default();
        let hard_state = &mut inner.hard_state;
        hard_state.commit = hard_state.commit.min(last.0);
        if hard_state.term < last_term {
            (hard_state.term, hard_state.vote) = (last_term.0, 0);
        }
        Ok(())
    }

    /// Records where the log thread wrote `entries`. `locations` has one item per entry, followed
    /// by one for the hard state if it was written.
    pub(super) fn set_locations(&self, entries: &[Entry], locations: &[RecordLocation]) {
        let mut inner = self.shared.inner.lock();
        let (entry_locations, state_at) = locations.split_at(entries.len());
        if let [at] = state_at {
            inner.hard_state_at = Some(at.position);
        }
        for (entry, located) in entries.iter().zip(entry_locations) {
            inner
                .slots
                .set_location(Index(entry.index), Term(entry.term), *located);
        }
    }

    /// Evicts cached entries up to index `through`, if they can be read from disk.
    pub(super) fn evict(&self, through: Index) {
        self.shared.inner.lock().slots.evict(through);
    }

    /// Returns the oldest position in the shared log that this group still needs. `row` is the
    /// durable group row.
    pub(super) fn oldest_needed(&self, row: &GroupRow) -> Option<Position> {
        if row.is_quarantined() {
            return None;
        }
        let inner = self.shared.inner.lock();
        let slots = &inner.slots;
        // A snapshot, or entries that replace the whole log, may be staged but not written. A crash
        // would restore the replaced entries, so they must all be kept.
        let replaces = slots.truncated_index > row.truncated_index
            || slots.front().is_some_and(|slot| slot.location().is_none());
        let entries = if replaces {
            Some(row.entries_from)
        } else {
            // Written slots are in log order, so the first one is the oldest.
            slots
                .front()
                .and_then(|slot| slot.location())
                .map(|at| at.position)
        };
        match (entries, inner.hard_state_at) {
            (Some(a), Some(b)) => Some(a.min(b)),
            (a, b) => a.or(b),
        }
    }

    pub fn first_index(&self) -> Index {
        Index(self.shared.truncated_index.load(Ordering::Acquire) + 1)
    }

    pub fn last_index(&self) -> Index {
        Index(self.shared.last_index.load(Ordering::Acquire))
    }

    /// Returns the offset after the last entry.
    pub fn log_end(&self) -> Offset {
        self.shared.inner.lock().slots.next_offset_at(Index::MAX)
    }

    /// Returns the offset after entry `index`, which must be in the log or immediately precede it.
    pub fn next_offset_at(&self, index: Index) -> Offset {
        self.shared.inner.lock().slots.next_offset_at(index)
    }

    /// Returns the first unsealed offset.
    pub fn tail_start(&self) -> Offset {
        self.shared.inner.lock().slots.truncated_next_offset
    }

    pub fn hard_state(&self) -> HardState {
        self.shared.inner.lock().hard_state.clone()
    }

    pub fn conf_state(&self) -> ConfState {
        self.shared.inner.lock().conf_state.clone()
    }

    pub(super) fn downgrade(&self) -> WeakGroupLog {
        WeakGroupLog(Arc::downgrade(&self.shared))
    }
}

/// The cache's reference to a log. It allows eviction without keeping a deleted group alive.
pub(super) struct WeakGroupLog(Weak<Shared>);

impl WeakGroupLog {
    pub fn upgrade(&self) -> Option<GroupLog> {
        let shared = self.0.upgrade()?;
        Some(GroupLog { shared })
    }
}

impl From<super::log::Error> for Error {
    fn from(error: super::log::Error) -> Error {
        Error::Log(error)
    }
}
