//! Adapter between the `raft` crate and a group's log that turns storage errors into a fault of
//! that one group instead of a panic.
//!
//! `raft` 0.7 panics on every storage error except these:
//!
//! - `Compacted` and `LogTemporarilyUnavailable` from `entries`, while it builds an append.
//! - `Compacted` and `Unavailable` from `term`, where it can do without the term.
//! - `SnapshotTemporarilyUnavailable` from `snapshot`.
//!
//! Any other error is recorded here, and `raft` receives a harmless placeholder: no entries, term
//! 0, the last known index, or no snapshot yet.
//!
//! **Invariant:** the group checks for a fault after every call into `raft` and before sending
//! anything, so a placeholder is never acted on.

use std::cell::{Cell, RefCell};

use raft::eraftpb::{Entry, HardState, Snapshot};
use raft::{GetEntriesContext, RaftState, Storage, StorageError};

use millrace_common::ports::{GroupLog, Index, Term, all_members};

/// The size of one read while scanning the unapplied entries. After a restart, every entry that is
/// not yet sealed into RocksDB is unapplied, so reading them all at once could exhaust the memory.
pub(super) const SCAN_CHUNK_BYTES: u64 = 1 << 20;

/// An error opening a replica from its log and state machine.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    #[error("cannot read the raft log: {0}")]
    Read(#[from] raft::Error),
    #[error("applied index {applied} is outside the log, which spans indexes {first} to {last}")]
    Gap {
        applied: Index,
        first: Index,
        last: Index,
    },
    #[error("commit index {commit} is beyond the last log index {last}")]
    CommitMissing { commit: Index, last: Index },
    #[error(
        "the last entry has term {last_term}, which is newer than the hard state's term {term}"
    )]
    TermMissing { term: Term, last_term: Term },
    #[error("raft group {0} already exists on this worker")]
    Exists(millrace_common::ports::RaftGroupId),
    #[error("peer ID must not be 0")]
    InvalidPeerId,
    #[error("the worker is offline: {0}")]
    Offline(std::sync::Arc<str>),
}

pub(super) struct GuardedLog<L> {
    pub(super) log: L,
    /// The hard state that `raft` starts with.
    start: HardState,
    first: Cell<u64>,
    last: Cell<u64>,
    fault: RefCell<Option<String>>,
    requested_snapshot: Cell<Option<Index>>,
}

impl<L: GroupLog> GuardedLog<L> {
    /// Opens the log, checking everything that `raft` would otherwise assert at startup.
    pub(super) fn open(log: L, applied: Index, membership: Index) -> Result<Self, OpenError> {
        let mut start = log.initial_state()?.hard_state;
        let first = Index(log.first_index()?);
        let last = Index(log.last_index()?);
        if applied + 1 < first || applied > last {
            return Err(OpenError::Gap {
                applied,
                first,
                last,
            });
        }

        let last_term = log.term(last.0)?;
        let hard_state = &mut start;
        if *hard_state == HardState::default() {
            // The log was just bootstrapped at an index above 0, so no vote was cast in its term.
            hard_state.term = last_term;
        }

        // A change of only the commit index is not synced, so the state machine or the membership
        // may be ahead of it. Anything applied was committed. Without this, a replica demoted by a
        // change that it no longer knows to be committed would neither campaign nor tell the others
        // the commit index.
        hard_state.commit = hard_state.commit.max(applied.0).max(membership.0);
        if hard_state.commit > last {
            return Err(OpenError::CommitMissing {
                commit: Index(hard_state.commit),
                last,
            });
        }
        if hard_state.term < last_term {
            return Err(OpenError::TermMissing {
                term: Term(hard_state.term),
                last_term: Term(last_term),
            });
        }

        Ok(GuardedLog {
            log,
            start,
            first: Cell::new(first.0),
            last: Cell::new(last.0),
            fault: RefCell::new(None),
            requested_snapshot: Cell::new(None),
        })
    }

    /// Returns the minimum index of the snapshot to create, if one was requested.
    pub(super) fn take_snapshot_request(&mut self) -> Option<Index> {
        let requested = self.requested_snapshot.take();
        self.log.take_snapshot_request().or(requested)
    }

    /// Returns the first log error since the group was opened.
    pub(super) fn fault(&self) -> Option<String> {
        self.fault.borrow().clone()
    }

    /// Returns the entries in `low..high` without their payloads. After a read error, it records
    /// the fault and returns only the entries that it has read so far.
    fn entry_headers(&self, low: u64, high: u64) -> raft::Result<Vec<Entry>> {
        let mut headers = Vec::new();
        let mut next_index = low;
        while next_index < high {
            let context = GetEntriesContext::empty(false);
            let chunk = self.entries(next_index, high, SCAN_CHUNK_BYTES, context)?;
            let Some(last) = chunk.last() else {
                break;
            };

            next_index = last.index + 1;
            headers.extend(chunk.iter().map(|entry| Entry {
                entry_type: entry.entry_type,
                term: entry.term,
                index: entry.index,
                ..Entry::default()
            }));
        }
        Ok(headers)
    }

    fn record_fault(&self, operation: std::fmt::Arguments<'_>, error: &dyn std::fmt::Display) {
        let mut fault = self.fault.borrow_mut();
        if fault.is_none() {
            *fault = Some(format!("{operation}: {error}"));
        }
    }
}

impl<L: GroupLog> Storage for GuardedLog<L> {
    fn initial_state(&self) -> raft::Result<RaftState> {
        let conf_state = self.log.initial_state()?.conf_state;
        Ok(RaftState::new(self.start.clone(), conf_state))
    }

    fn entries(
        &self,
        low: u64,
        high: u64,
        max_size: impl Into<Option<u64>>,
        context: GetEntriesContext,
    ) -> raft::Result<Vec<Entry>> {
        // `raft` 0.7 omits the limit only to count unapplied membership changes during an election,
        // for which it needs no payloads.
        let Some(max_size) = max_size.into() else {
            return self.entry_headers(low, high);
        };

        // This is only true while raft builds an append, where it can send a snapshot instead or
        // retry.
        let may_be_missing = context.can_async();
        match self.log.entries(low, high, max_size, context) {
            Ok(entries) if entries.first().map(|entry| entry.index) == Some(low) => Ok(entries),
            Ok(_) if low >= high => Ok(Vec::new()),
            // `raft` would request these entries forever.
            Ok(_) => {
                self.record_fault(
                    format_args!("cannot read entries {low} to {high}"),
                    &"the first entry is missing",
                );
                Ok(Vec::new())
            }
            Err(
                error @ raft::Error::Store(
                    StorageError::Compacted | StorageError::LogTemporarilyUnavailable,
                ),
            ) if may_be_missing => Err(error),
            Err(error) => {
                self.record_fault(format_args!("cannot read entries {low} to {high}"), &error);
                Ok(Vec::new())
            }
        }
    }

    fn term(&self, index: u64) -> raft::Result<u64> {
        match self.log.term(index) {
            Ok(term) => Ok(term),
            Err(
                error @ raft::Error::Store(StorageError::Compacted | StorageError::Unavailable),
            ) if index + 1 < self.first_index()? || index > self.last_index()? => Err(error),
            Err(error) => {
                self.record_fault(
                    format_args!("cannot read the term of entry {index}"),
                    &error,
                );
                Ok(0)
            }
        }
    }

    fn first_index(&self) -> raft::Result<u64> {
        match self.log.first_index() {
            Ok(first) => self.first.set(first),
            Err(error) => self.record_fault(format_args!("cannot read the first index"), &error),
        }
        Ok(self.first.get())
    }

    fn last_index(&self) -> raft::Result<u64> {
        match self.log.last_index() {
            Ok(last) => self.last.set(last),
            Err(error) => self.record_fault(format_args!("cannot read the last index"), &error),
        }
        Ok(self.last.get())
    }

    fn snapshot(&self, request_index: u64, to: u64) -> raft::Result<Snapshot> {
        let unavailable = raft::Error::Store(StorageError::SnapshotTemporarilyUnavailable);
        match self.log.snapshot(request_index, to) {
            Ok(snapshot) if snapshot.is_empty() => {
                self.record_fault(
                    format_args!("cannot read a snapshot"),
                    &"the snapshot is empty",
                );
                Err(unavailable)
            }
            // A replica ignores a snapshot taken before it became a member, and a snapshot that
            // ends before the log starts would have to be followed by another. `raft` would resend
            // either one forever, so request a new snapshot.
            Ok(snapshot) if !is_useful(&snapshot, request_index, self.first_index()?, to) => {
                self.requested_snapshot.set(Some(Index(request_index)));
                Err(unavailable)
            }
            Ok(snapshot) => Ok(snapshot),
            Err(error) if error == unavailable => Err(error),
            Err(error) => {
                self.record_fault(format_args!("cannot read a snapshot"), &error);
                Err(unavailable)
            }
        }
    }
}

fn is_useful(snapshot: &Snapshot, min_index: u64, first: u64, to: u64) -> bool {
    let metadata = snapshot.get_metadata();
    let is_member = all_members(metadata.get_conf_state()).any(|peer| peer == to);
    is_member && metadata.index >= min_index && metadata.index + 1 >= first
}
