//! Access to the metadata rows of a log directory. [`crate::rows`] defines their encoding.
//!
//! One lock orders the updates. Its holder changes the rows and then the matching state in memory,
//! so the next holder finds the two in agreement.

use super::DiskSpace;
use crate::column_families::{self, ColumnFamilies, RowChange};
use crate::erase::ErasureSignals;
use crate::error::Error;
use crate::keys;
use crate::reserve::ReserveUse;
use bytes::Bytes;
use millrace_common::ports::RaftGroupId;
use parking_lot::{Mutex, MutexGuard};
use std::sync::Arc;

/// The column family of metadata rows.
pub(crate) struct RowStore {
    column_families: Arc<dyn ColumnFamilies>,
    /// The previous values of a failed update, until they are durably restored.
    pending_rollback: Mutex<Vec<RowChange>>,
    space: Arc<DiskSpace>,
    erasure: Arc<ErasureSignals>,
}

/// The lock on a [`RowStore`].
pub(crate) struct RowsGuard<'a> {
    store: &'a RowStore,
    pending_rollback: MutexGuard<'a, Vec<RowChange>>,
}

impl RowStore {
    pub(super) fn new(
        column_families: Arc<dyn ColumnFamilies>,
        space: Arc<DiskSpace>,
        erasure: Arc<ErasureSignals>,
    ) -> Self {
        RowStore {
            column_families,
            pending_rollback: Mutex::default(),
            space,
            erasure,
        }
    }

    pub(crate) fn get(&self, key: &[u8]) -> Result<Option<Bytes>, column_families::Error> {
        self.column_families.get(key)
    }

    /// Visits the rows with `from <= key < to`, until `visit` returns false.
    pub(crate) fn scan(
        &self,
        from: &[u8],
        to: &[u8],
        visit: &mut dyn FnMut(&[u8], &[u8]) -> bool,
    ) -> Result<(), column_families::Error> {
        self.column_families.scan(from, to, 0, visit)
    }

    /// Changes rows without the flush and the rollback of [`RowsGuard::commit`].
    pub(crate) fn put(&self, changes: &[RowChange]) -> Result<(), column_families::Error> {
        self.space.ensure_for_rows(ReserveUse::Ordinary);
        self.column_families.put(changes)
    }

    pub(crate) fn flush(&self) -> Result<(), column_families::Error> {
        self.column_families.flush()
    }

    /// Locks the metadata rows and completes any pending rollback. Hold the guard while changing
    /// rows or inspecting the data that they refer to.
    pub(crate) fn lock(&self) -> Result<RowsGuard<'_>, Error> {
        let mut pending_rollback = self.pending_rollback.lock();
        self.roll_back(&mut pending_rollback)?;
        Ok(RowsGuard {
            store: self,
            pending_rollback,
        })
    }

    fn roll_back(&self, pending_rollback: &mut Vec<RowChange>) -> Result<(), Error> {
        if !pending_rollback.is_empty() {
            self.space.ensure_for_rows(ReserveUse::LastResort);
            self.put(pending_rollback)?;
            self.flush()?;
            pending_rollback.clear();
        }
        Ok(())
    }

    /// Returns the changes that delete all rows in a key range.
    pub(crate) fn removals(&self, (from, to): (Vec<u8>, Vec<u8>)) -> Result<Vec<RowChange>, Error> {
        let mut changes = Vec::new();
        self.scan(&from, &to, &mut |key, _| {
            changes.push((key.to_vec(), None));
            true
        })?;
        Ok(changes)
    }

    pub(crate) fn run_removals(&self, id: RaftGroupId) -> Result<Vec<RowChange>, Error> {
        let mut changes = self.removals(keys::runs_of(id))?;
        changes.extend(self.removals(keys::aborted_of(id))?);
        Ok(changes)
    }
}

impl RowsGuard<'_> {
    /// Like [`RowsGuard::commit`], for changes that may take more of the space reserve.
    pub(crate) fn commit_for(
        &mut self,
        purpose: ReserveUse,
        changes: &[RowChange],
    ) -> Result<(), Error> {
        if !changes.is_empty() {
            self.store.space.ensure_for_rows(purpose);
        }
        self.commit(changes)
    }

    /// Writes and flushes `changes` atomically. If the flush fails, rolls them back. Otherwise a
    /// later flush could make them durable after their files had been removed or overwritten.
    pub(crate) fn commit(&mut self, changes: &[RowChange]) -> Result<(), Error> {
        if changes.is_empty() {
            return Ok(());
        }

        let before: Vec<RowChange> = changes
            .iter()
            .filter_map(|(key, _)| {
                // A row that cannot be read cannot be restored.
                let value = self.store.get(key).ok()?;
                Some((key.clone(), value.map(Vec::from)))
            })
            .collect();
        self.store.put(changes)?;
        let flushed = self.store.flush();
        self.store.erasure.note_row_changes(changes);
        flushed.map_err(|error| {
            *self.pending_rollback = before;
            // If this fails, the next caller of `lock` retries the rollback.
            let _ = self.store.roll_back(&mut self.pending_rollback);
            error.into()
        })
    }
}
