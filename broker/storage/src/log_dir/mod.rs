//! A log directory: one shared log, its column families, and the raft groups stored in them.
//!
//! The whole directory fails if its log or column families cannot be written. A problem with one
//! group takes only that group offline. All operations are synchronous. [`super::writer`] runs them
//! on threads, and the simulation drives them step by step.
//!
//! A [`LogDir`] consists of parts that each own their state and their locks:
//!
//! - [`GroupTable`]: the groups in memory, each with its [`GroupStorage`] and [`ReplicaLabel`].
//! - [`DirectoryLog`]: the shared log, and its size in relation to its budget.
//! - `RowStore`: the metadata rows, and the rollback of a failed update.
//! - [`RunStore`]: the records of sealed runs.
//! - [`DiskSpace`]: detecting a full disk, and using the space reserve.
//! - `SalvageFiles`: the records of corrupt groups, preserved outside the log.
//!
//! `LogDir` itself opens the parts, appends raft's writes (`append.rs`), and creates and deletes
//! groups (`lifecycle.rs`). The other procedures have no state of their own, and are functions in
//! modules such as [`super::seal`], [`super::read`], [`relocate`] and [`rewrite`].
//!
//! **Lock order:** placement (`RunStore::lock_placement`), the log, the rows, a group's sealed
//! state, and last the maps in `GroupTable`.

mod append;
mod directory_log;
mod free_space;
mod group;
mod group_table;
mod labels;
mod lifecycle;
mod opening;
pub mod relocate;
pub mod rewrite;
mod row_store;
mod run_store;
mod salvage;

pub use directory_log::DirectoryLog;
pub use free_space::DiskSpace;
pub use group::{GroupStartState, GroupStorage};
pub use group_table::GroupTable;
pub use labels::ReplicaLabel;
pub use relocate::RelocationReport;
pub use rewrite::GroupRewrite;
pub(crate) use row_store::RowStore;
pub use run_store::RunStore;
pub(crate) use run_store::{PackedRows, Row};

use super::cache::TailCache;
use super::column_families::ColumnFamilies;
use super::disk::Disk;
use super::erase::ErasureSignals;
use super::error::Error;
use super::group_log::GroupLog;
use super::log::{LogOptions, Record, RecordLocation, SharedLog};
use super::reserve::SpaceReserve;
use super::stats::{Counters, LogDirStats};
use millrace_common::ports::GroupId;
use opening::{check_format, finish_deletions, read_rows, read_runs};
use salvage::SalvageFiles;
use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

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
    pub groups: GroupTable,
    pub log: DirectoryLog,
    pub(crate) rows: RowStore,
    pub runs: RunStore,
    pub space: Arc<DiskSpace>,
    pub(crate) salvage: SalvageFiles,
    pub erasure: Arc<ErasureSignals>,
    cache: TailCache,
    pub(crate) counters: Arc<Counters>,
    pub(crate) options: LogDirOptions,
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
        let counters = Arc::new(Counters::default());
        let run_store = RunStore::new(column_families.clone(), &options, counters.clone());
        finish_deletions(&*column_families, &run_store)?;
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
        let erasure = Arc::new(ErasureSignals::default());
        // An earlier process may have stopped before it noticed a removal, or leaked records.
        if log.active_segment() > 1 {
            erasure.note_removal();
        }
        let space = Arc::new(DiskSpace::new(disk.clone(), &options, counters.clone()));
        let log_dir = LogDir {
            groups: GroupTable::new(groups, corrupt_groups, labels),
            salvage: SalvageFiles::new(disk, log.reader()),
            log: DirectoryLog::new(log, reader, &options, counters.clone()),
            rows: RowStore::new(column_families, space.clone(), erasure.clone()),
            runs: run_store,
            cache: TailCache::new(options.cache_bytes),
            space,
            erasure,
            counters,
            options,
        };
        for (id, entries) in rejected {
            log_dir.salvage.write_once(id, &entries);
        }
        log_dir.space.refresh();
        Ok(log_dir)
    }

    /// Gives the directory a space reserve, and fills it if the disk has the space.
    pub fn with_reserve(self, reserve: SpaceReserve) -> LogDir {
        self.space.set_reserve(reserve);
        self.space.restore_reserve();
        self
    }

    /// Returns a segment number below which no group needs the log, now or later. It looks at every
    /// group, so it does not block appends meanwhile.
    pub fn first_needed_segment(&self) -> u64 {
        // Every entry in an earlier segment has a known location by now, so none is missed.
        let active = self.log.lock().active_segment();
        // List the incoming groups first. A completed move adds the group before it removes the
        // incoming copy, so this order cannot miss it.
        let mut groups = self.groups.incoming_groups();
        groups.extend(self.groups.all());
        let needed = groups.iter().filter_map(|group| group.oldest_needed());
        needed.map(|at| at.segment).fold(active, u64::min)
    }

    /// Recycles the oldest segment if no group needs it, and returns whether it did.
    pub fn release_oldest_segment(&self) -> Result<bool, Error> {
        self.log.release_before(self.first_needed_segment())
    }

    /// Returns the activity counters since the directory was opened.
    pub fn stats(&self) -> LogDirStats {
        self.counters.read()
    }

    /// Returns the memory that the tail cache uses.
    pub fn cached_bytes(&self) -> usize {
        self.cache.used_bytes()
    }

    pub fn options(&self) -> &LogDirOptions {
        &self.options
    }
}
