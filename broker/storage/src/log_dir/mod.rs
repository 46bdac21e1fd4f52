//! A log directory: one shared log, its column families, and the raft groups stored in them.
//!
//! The whole directory fails if its log or column families cannot be written. A problem with one
//! group takes only that group offline. All operations are synchronous. [`super::writer`] runs them
//! on threads, and the simulation drives them step by step.
//!
//! - `opening.rs`: loading the directory at startup.
//! - `group.rs`: the state of one group.
//! - `labels.rs`: the identity of the replica that each group stores.
//! - `append.rs`: writing to the log.
//! - `free_space.rs`: detecting a full disk, and using the space reserve.
//! - `relocate.rs`: moving entries that cannot be sealed to the head of the log.
//! - `salvage.rs`: preserving the records of a corrupt group outside the log.
//! - `rewrite.rs`: offline changes by recovery tools.
//!
//! See also [`super::seal`], [`super::read`] and [`super::retention`].

mod append;
mod free_space;
mod group;
mod labels;
mod opening;
mod relocate;
mod rewrite;
mod salvage;

pub use group::{GroupStartState, GroupStorage};
pub use labels::ReplicaLabel;
pub use relocate::RelocationReport;
pub use rewrite::GroupRewrite;

pub(super) use opening::finish_deletion;

use super::cache::TailCache;
use super::column_families::{ColumnFamilies, ColumnFamily, RowChange};
use super::disk::Disk;
use super::erase::ErasureSignals;
use super::error::Error;
use super::group_log::GroupLog;
use super::keys;
use super::log::{LogOptions, LogReader, Record, RecordLocation, SharedLog};
use super::moving::IncomingCopy;
use super::reserve::SpaceReserve;
use super::stats::{Counters, LogDirStats};
use group::initial_row;
use millrace_common::ports::{GroupId, PeerId};
use opening::{check_format, finish_deletions, read_rows, read_runs};
use parking_lot::{Mutex, MutexGuard, RwLock};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, OnceLock};

/// An upper bound on the combined size of the segment, block, record and entry headers.
const ENTRY_OVERHEAD_BYTES: usize = 8 << 10;

#[derive(Clone, Debug)]
pub struct LogDirOptions {
    pub log: LogOptions,
    /// Background sealing and recycling shrink the shared log to this size.
    pub log_budget_bytes: u64,
    /// Above this log size, the log thread stalls to let sealing catch up.
    pub log_limit_bytes: u64,
    /// The size of the cache of the newest persisted entries.
    pub cache_bytes: usize,
    /// The maximum size of a sealed run, unless a single entry is larger.
    pub max_run_bytes: u64,
    /// Runs smaller than this share a file with other runs, in the packed column families.
    pub packed_below_bytes: u64,
    /// New records are rejected while the disk has less free space than this. Raft's own writes are
    /// still accepted.
    pub min_free_bytes: u64,
}

impl Default for LogDirOptions {
    fn default() -> Self {
        LogDirOptions {
            log: LogOptions::default(),
            log_budget_bytes: 1 << 30,
            log_limit_bytes: 3 << 29,
            cache_bytes: 32 << 20,
            max_run_bytes: 32 << 20,
            packed_below_bytes: 1 << 20,
            min_free_bytes: 512 << 20,
        }
    }
}

impl LogDirOptions {
    /// Sets the log's budget and limit, and retains enough segment files to cover them.
    pub fn set_log_bounds(&mut self, budget_bytes: u64, limit_bytes: u64) {
        self.log_budget_bytes = budget_bytes;
        self.log_limit_bytes = limit_bytes;
        // Also retain the segment that crosses the limit and the next one, because removing a file
        // delays syncs.
        self.log.max_retained_bytes = limit_bytes + 2 * self.log.segment_bytes;
    }
}

/// An open log directory.
pub struct LogDir {
    pub(super) options: LogDirOptions,
    pub(super) disk: Arc<dyn Disk>,
    pub(super) column_families: Arc<dyn ColumnFamilies>,
    pub(super) log: Mutex<SharedLog>,
    pub(super) reader: Arc<OnceLock<LogReader>>,
    pub(super) cache: TailCache,
    pub(super) groups: RwLock<BTreeMap<GroupId, Arc<GroupStorage>>>,
    /// Locked by `lock_rows` while metadata rows change on disk and in memory. Holds the previous
    /// values of a failed update until they are restored. Lock order: after `log`, before a group's
    /// lock.
    rows: Mutex<Vec<RowChange>>,
    /// Read-locked from placing a run until its row is written, and write-locked while a column
    /// family is reset. Lock order: before all other locks.
    pub(super) placement_lock: RwLock<()>,
    /// Groups being copied from other directories. Lock order: after `log` and `rows`.
    pub(super) incoming: Mutex<BTreeMap<GroupId, IncomingCopy>>,
    /// The label rows. Lock order: after all others.
    labels: RwLock<BTreeMap<GroupId, Arc<ReplicaLabel>>>,
    /// Groups whose rows or entries are corrupt, with the error.
    corrupt_groups: Mutex<BTreeMap<GroupId, Error>>,
    /// The bytes that relocated entries occupy in each segment. Lock order: after all others.
    pub(super) relocated: Mutex<BTreeMap<u64, u64>>,
    accepts_records: AtomicBool,
    reserve: Option<SpaceReserve>,
    /// The value of [`LogDir::written_bytes`] when the reserve was last seen intact.
    written_with_reserve_intact: AtomicU64,
    /// The replicated bytes admitted to a nearly full disk since its free space was last checked.
    admitted_since_refresh: AtomicU64,
    pub(super) counters: Counters,
    pub(super) erasure: ErasureSignals,
}

impl LogDir {
    /// Opens or creates a log directory. `salt_seed` must be different for each open.
    pub fn open(
        disk: Arc<dyn Disk>,
        column_families: Arc<dyn ColumnFamilies>,
        options: LogDirOptions,
        salt_seed: u64,
    ) -> Result<LogDir, Error> {
        check_format(&*column_families)?;
        finish_deletions(&*column_families)?;
        let mut corrupt_groups = BTreeMap::new();
        let rows = read_rows(&*column_families, &mut corrupt_groups)?;
        let mut runs = read_runs(&*column_families, &rows, &mut corrupt_groups)?;
        let positions = rows
            .values()
            .map(|row| row.entries_from.max(row.hard_state_from));
        let referenced = positions.max().unwrap_or_default();
        let labels = labels::read_labels(&*column_families)?;
        let reader = Arc::new(OnceLock::new());
        let mut groups: BTreeMap<GroupId, Arc<GroupStorage>> = BTreeMap::new();
        for (id, row) in rows {
            let log = GroupLog::from_row(id, &row, reader.clone());
            let runs = runs.remove(&id).unwrap_or_default();
            groups.insert(id, Arc::new(GroupStorage::new(log, row, runs)));
        }
        // The entries of corrupt groups that their logs have not accepted.
        let mut rejected: BTreeMap<GroupId, Vec<(u64, RecordLocation)>> = BTreeMap::new();
        let log = SharedLog::open(
            disk.clone(),
            options.log.clone(),
            salt_seed,
            referenced,
            &mut |located, record| {
                if let Record::Entry { group, entry } = &record
                    && corrupt_groups.contains_key(group)
                {
                    let entries = rejected.entry(*group).or_default();
                    entries.push((entry.index, located));
                } else if let Some(group) = groups.get(&record.group())
                    && let Err(reason) = group.replay(located, record)
                {
                    corrupt_groups
                        .entry(group.log.id())
                        .or_insert(Error::Group {
                            group: group.log.id(),
                            reason,
                        });
                }
                Ok::<(), Error>(())
            },
        )?;
        let _ = reader.set(log.reader());
        for (id, group) in &groups {
            let applied = group.sealed.lock().row.applied;
            if let Err(reason) = group.log.check_replayed(applied) {
                corrupt_groups
                    .entry(*id)
                    .or_insert(Error::Group { group: *id, reason });
            }
        }
        for (id, group) in groups.extract_if(.., |id, _| corrupt_groups.contains_key(id)) {
            let entries = rejected.entry(id).or_default();
            entries.splice(..0, group.log.locations());
        }
        for (group, error) in &corrupt_groups {
            tracing::error!(%group, %error, "replica is corrupt and stays offline");
        }
        let erasure = ErasureSignals::default();
        // An earlier process may have stopped before it noticed a removal, or leaked records.
        if log.active_segment() > 1 {
            erasure.note_removal();
        }
        let log_dir = LogDir {
            cache: TailCache::new(options.cache_bytes),
            options,
            disk,
            column_families,
            log: Mutex::new(log),
            reader,
            groups: RwLock::new(groups),
            rows: Mutex::default(),
            placement_lock: RwLock::new(()),
            incoming: Mutex::default(),
            labels: RwLock::new(labels),
            corrupt_groups: Mutex::new(corrupt_groups),
            relocated: Mutex::default(),
            accepts_records: AtomicBool::new(true),
            reserve: None,
            written_with_reserve_intact: AtomicU64::new(0),
            admitted_since_refresh: AtomicU64::new(0),
            counters: Counters::default(),
            erasure,
        };
        for (id, entries) in rejected {
            log_dir.salvage_once(id, &entries);
        }
        log_dir.refresh_free_space();
        Ok(log_dir)
    }

    /// Returns the groups that were found corrupt at startup and must stay offline, with the error.
    pub fn corrupt_groups(&self) -> BTreeMap<GroupId, Error> {
        self.corrupt_groups.lock().clone()
    }

    pub(super) fn is_corrupt(&self, id: GroupId) -> bool {
        self.corrupt_groups.lock().contains_key(&id)
    }

    pub fn group_ids(&self) -> Vec<GroupId> {
        self.groups.read().keys().copied().collect()
    }

    pub fn group(&self, id: GroupId) -> Result<Arc<GroupStorage>, Error> {
        self.groups
            .read()
            .get(&id)
            .cloned()
            .ok_or(Error::UnknownGroup(id))
    }

    pub(super) fn all_groups(&self) -> Vec<Arc<GroupStorage>> {
        self.groups.read().values().cloned().collect()
    }

    pub fn start_state(&self, id: GroupId) -> Result<GroupStartState, Error> {
        let group = self.group(id)?;
        let sealed = group.sealed.lock();
        Ok(GroupStartState {
            log: group.log.clone(),
            applied: sealed.row.applied,
            state_machine: sealed.row.state_machine.clone(),
        })
    }

    /// Creates groups, durable on return. A group starts either with its initial voters, or with
    /// none if it is a replica that waits for a snapshot from the leader.
    pub fn create(&self, new: &[(GroupId, Vec<PeerId>)]) -> Result<(), Error> {
        let position = self.log.lock().position();
        let mut changes: Vec<RowChange> = Vec::with_capacity(new.len());
        let mut created = Vec::with_capacity(new.len());
        for (id, voters) in new {
            if self.groups.read().contains_key(id) || self.is_corrupt(*id) {
                return Err(Error::GroupExists(*id));
            }
            let row = initial_row(voters, position);
            // Remove leftover run rows, which the new group would treat as its own, and any
            // deletion marker, which the next open would act on.
            changes.extend(self.run_removals(*id)?);
            changes.push((keys::deleting(*id), None));
            changes.push((keys::group(*id), Some(row.encode())));
            let log = GroupLog::from_row(*id, &row, self.reader.clone());
            created.push((*id, Arc::new(GroupStorage::new(log, row, Vec::new()))));
        }
        let mut rows = self.lock_rows()?;
        self.commit_rows(&mut rows, &changes)?;
        self.groups.write().extend(created);
        Ok(())
    }

    /// Locks the metadata rows and completes any pending rollback. Hold the guard while changing
    /// rows or inspecting the data that they refer to.
    pub(super) fn lock_rows(&self) -> Result<MutexGuard<'_, Vec<RowChange>>, Error> {
        let mut pending_rollback = self.rows.lock();
        self.ensure_space_for_rows();
        self.roll_back_rows(&mut pending_rollback)?;
        Ok(pending_rollback)
    }

    /// Writes and flushes `changes` atomically. If the flush fails, rolls them back. Otherwise a
    /// later flush could make them durable after their records had been swept as orphans.
    pub(super) fn commit_rows(
        &self,
        pending_rollback: &mut Vec<RowChange>,
        changes: &[RowChange],
    ) -> Result<(), Error> {
        let before = changes.iter().filter_map(|(key, _)| {
            // A row that cannot be read cannot be restored.
            let value = self.column_families.get(ColumnFamily::Rows, key).ok()?;
            Some((key.clone(), value.map(Vec::from)))
        });
        let before: Vec<RowChange> = before.collect();
        self.column_families.put(changes)?;
        let flushed = self.column_families.flush();
        self.erasure.note_row_changes(changes);
        flushed.map_err(|error| {
            *pending_rollback = before;
            // If this fails, the next caller of `lock_rows` retries the rollback.
            let _ = self.roll_back_rows(pending_rollback);
            error.into()
        })
    }

    fn roll_back_rows(&self, pending_rollback: &mut Vec<RowChange>) -> Result<(), Error> {
        if !pending_rollback.is_empty() {
            self.column_families.put(pending_rollback)?;
            pending_rollback.clear();
        }
        Ok(())
    }

    /// Deletes a group, which may be corrupt. Its column family files are freed immediately, and
    /// its log space when the segments are recycled. If a crash interrupts the deletion, the next
    /// `open` finishes it.
    pub fn delete(&self, id: GroupId) -> Result<(), Error> {
        if self.is_corrupt(id) {
            self.remove_salvaged(id)?;
            self.discard(id)?;
            self.corrupt_groups.lock().remove(&id);
            return Ok(());
        }
        if self.group(id).is_err() && self.is_partly_deleted(id)? {
            self.ensure_space_for_rows();
            return finish_deletion(&*self.column_families, id);
        }
        self.delete_all(&BTreeSet::from([id]))
    }

    /// Deletes existing groups with a single durable row update.
    pub fn delete_all(&self, ids: &BTreeSet<GroupId>) -> Result<(), Error> {
        let groups: Vec<Arc<GroupStorage>> = ids
            .iter()
            .map(|id| self.group(*id))
            .collect::<Result<_, _>>()?;
        let mut rows = self.lock_rows()?;
        for group in groups.iter().filter(|group| group.is_quarantined()) {
            self.remove_salvaged(group.log.id())?;
        }
        let mut sealed: Vec<_> = groups.iter().map(|group| group.sealed.lock()).collect();
        let mut changes = Vec::new();
        for (id, sealed) in ids.iter().zip(&sealed) {
            changes.push((keys::group(*id), None));
            changes.push((keys::deleting(*id), Some(Vec::new())));
            changes.push((keys::leaving(*id), None));
            changes.push((keys::label(*id), None));
            changes.extend(self.row_removals(keys::aborted_of(*id))?);
            let runs = sealed.runs.iter();
            changes.extend(runs.map(|run| (keys::run(*id, run), None)));
        }
        self.commit_rows(&mut rows, &changes)?;
        sealed.iter_mut().for_each(|sealed| sealed.deleted = true);
        // Remove the groups before their records. Otherwise a reader would report the missing
        // records as corruption.
        self.groups.write().retain(|id, _| !ids.contains(id));
        ids.iter().for_each(|id| self.cache_label(*id, None));
        drop((rows, sealed));
        // If one fails, it and the remaining groups stay partly deleted, and a retry detects that.
        for id in ids {
            // Lock separately for each group, so that sealing and snapshot installation, which
            // blocks the log, can run in between.
            let _rows = self.lock_rows()?;
            if !self.has_group_or_copy(*id) {
                finish_deletion(&*self.column_families, *id)?;
            }
        }
        Ok(())
    }

    /// Returns true if the group exists or is partly deleted.
    pub fn has_data_of(&self, id: GroupId) -> bool {
        self.group(id).is_ok() || self.is_partly_deleted(id).unwrap_or(true)
    }

    /// Returns true if the group's rows were deleted but a failure left its records behind.
    fn is_partly_deleted(&self, id: GroupId) -> Result<bool, Error> {
        let marker = self
            .column_families
            .get(ColumnFamily::Rows, &keys::deleting(id))?;
        Ok(marker.is_some() && !self.has_group_or_copy(id))
    }

    /// Returns true if the group exists here or is being copied in. A caller that holds a deleted
    /// group with the same ID must not touch its data.
    pub(super) fn has_group_or_copy(&self, id: GroupId) -> bool {
        // Check the incoming copies first. A completed move adds the group before it removes the
        // copy, so this order cannot miss it.
        let is_arriving = self.incoming.lock().contains_key(&id);
        is_arriving || self.groups.read().contains_key(&id)
    }

    /// Returns the activity counters since the directory was opened.
    pub fn stats(&self) -> LogDirStats {
        self.counters.read()
    }

    /// Returns the bytes written to the log since the directory was opened.
    pub fn written_bytes(&self) -> u64 {
        self.counters.log_bytes()
    }

    /// Returns the size of the log's segment files. Does not lock the log, because sealing calls
    /// this while the log may be waiting for the column families.
    pub fn log_bytes(&self) -> u64 {
        self.reader.get().map_or(0, LogReader::bytes_in_use)
    }

    /// Like [`LogDir::budgeted_log_bytes`], but excludes the unused part of the active segment.
    pub fn filled_log_bytes(&self) -> u64 {
        let log = self.log.lock();
        let with_newest = log.bytes_in_use() + u64::from(log.position().offset);
        with_newest.saturating_sub(self.options.log.segment_bytes + self.relocated_log_bytes())
    }

    /// Returns the maximum data size of one entry, which must fit in a log segment along with its
    /// headers.
    pub fn max_entry_bytes(&self) -> usize {
        (self.options.log.segment_bytes as usize).saturating_sub(ENTRY_OVERHEAD_BYTES)
    }

    /// Returns the memory that the tail cache uses.
    pub fn cached_bytes(&self) -> usize {
        self.cache.used_bytes()
    }

    pub fn options(&self) -> &LogDirOptions {
        &self.options
    }

    /// Returns the total size of the column family files.
    pub fn column_family_bytes(&self) -> Result<u64, Error> {
        Ok(self.column_families.disk_bytes()?)
    }
}
