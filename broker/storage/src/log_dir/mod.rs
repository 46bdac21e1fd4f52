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
//! - `Openings`: the evidence by which an old copy of the directory is recognized (`positions.rs`).
//!
//! `LogDir` itself opens the parts, appends raft's writes (`append.rs`), creates and deletes groups
//! (`lifecycle.rs`), and releases segments (`release.rs`). The other procedures have no state of
//! their own, and are functions in modules such as [`super::seal`], [`super::read`], [`relocate`]
//! and [`rewrite`].
//!
//! **Lock order:** the groups' run locks, the log, the rows, a group's sealed state, and last the
//! maps in `GroupTable`.

mod append;
mod directory_log;
mod free_space;
mod group;
mod group_table;
mod labels;
mod latency;
mod lifecycle;
mod opening;
mod positions;
mod release;
pub mod relocate;
pub mod rewrite;
mod row_store;
mod salvage;

pub use directory_log::{DirectoryLog, LogBounds};
pub use free_space::{DiskSpace, FollowerRoom};
pub use group::{GroupStartState, GroupStorage};
pub use group_table::GroupTable;
pub use labels::{GroupRange, ReplicaLabel, ReplicaOrigin};
pub use latency::DiskLatency;
pub use positions::SyncedPosition;
pub use release::{LogBudget, NeededSegments};
pub use relocate::RelocationReport;
pub use rewrite::GroupRewrite;
pub(crate) use row_store::RowStore;

use super::cache::TailCache;
use super::column_families::ColumnFamilies;
use super::disk::Disk;
use super::erase::{ErasureSignals, StoredPass};
use super::error::Error;
use super::group_log::GroupLog;
use super::log::{LogOptions, Position, Record, RecordLocation, SharedLog};
use super::reserve::SpaceReserve;
use super::rows::SealedRun;
use super::runs::{RunStore, sweep};
use super::scrub::ScrubProgress;
use super::stats::{Counters, LogDirStats};
use millrace_common::ports::{Index, RaftGroupId};
use opening::{check_format, check_indexed_runs, read_replay_start, read_rows, read_runs};
use positions::{Openings, PeerPositions};
use salvage::SalvageFiles;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, OnceLock};

#[derive(Clone, Debug)]
pub struct LogDirOptions {
    pub log: LogOptions,
    /// Background sealing and recycling shrink the shared log to this size.
    pub log_budget_bytes: u64,
    /// Above this log size, producers are slowed down to let sealing catch up.
    pub log_limit_bytes: u64,
    /// If this exceeds `log_budget_bytes`, the budget follows the free space, up to this size.
    pub max_log_budget_bytes: u64,
    /// The most of such a budget that may be taken by anything but the records of indexed runs.
    pub max_dead_bytes: u64,
    /// Records are copied instead of indexed while there are this many indexed runs.
    pub max_indexed_runs: usize,
    /// A budget of at least twice this size applies to the whole log, and this size to the part
    /// that is indexed in memory and replayed at startup.
    pub max_replayed_bytes: u64,
    /// Under load, that part may grow by this much, as long as it has at most this many entries.
    pub max_replay_growth_bytes: u64,
    pub max_replayed_entries: u64,
    /// The number of threads that copy records into runs. It is at least 1.
    pub seal_threads: usize,
    /// The number of files that are synced at a time, and written if their appends are small.
    pub seal_files: usize,
    /// The size of the cache of the newest persisted entries.
    pub cache_bytes: usize,
    /// The size at which the runs of a small or compacted partition are closed. It is also the most
    /// that one round seals of a partition, unless a single entry is larger.
    pub base_run_bytes: u64,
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
            max_log_budget_bytes: 0,
            max_dead_bytes: 64 << 30,
            max_indexed_runs: usize::MAX,
            max_replayed_bytes: 1 << 30,
            max_replay_growth_bytes: 0,
            max_replayed_entries: u64::MAX,
            seal_threads: 1,
            seal_files: 1,
            cache_bytes: 32 << 20,
            base_run_bytes: 32 << 20,
            min_free_bytes: 512 << 20,
        }
    }
}

impl LogDirOptions {
    /// Sets the log's budget and limit, and retains enough segment files to cover them.
    pub fn set_log_bounds(&mut self, budget_bytes: u64, limit_bytes: u64) {
        self.log_budget_bytes = budget_bytes;
        self.log_limit_bytes = limit_bytes;
        // Also retain the segments that a backlog adds, because removing a file delays syncs.
        self.log.max_retained_bytes = limit_bytes + 3 * self.log.segment_bytes;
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
    pub scrub: ScrubProgress,
    pub latency: DiskLatency,
    /// See [`LogDir::count_live_bytes`].
    live_indexed_bytes: AtomicU64,
    /// See [`LogDir::set_oldest_runs_expiring`].
    are_oldest_runs_expiring: AtomicBool,
    openings: Openings,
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
        let reader = Arc::new(OnceLock::new());

        let mut corrupt_groups = BTreeMap::new();
        let rows = read_rows(&*column_families, &mut corrupt_groups)?;
        let (mut runs, last_run) = read_runs(&*column_families, &rows, &mut corrupt_groups)?;
        let run_store = RunStore::new(column_families.clone(), reader.clone(), last_run);
        let replay_start = read_replay_start(&*column_families)?;

        // Find the newest position in the shared log that the stored rows refer to.
        let positions = rows
            .values()
            .map(|row| row.entries_from.max(row.hard_state_from));
        let indexes = runs
            .values()
            .flatten()
            .filter_map(SealedRun::index_location);
        let referenced = positions
            .chain(indexes.map(|index| index.record.position))
            .fold(
                Position {
                    segment: replay_start,
                    offset: 0,
                },
                Position::max,
            );

        let labels = labels::read_labels(&*column_families)?;
        let mut groups: BTreeMap<RaftGroupId, Arc<GroupStorage>> = BTreeMap::new();
        for (id, row) in rows {
            let log = GroupLog::from_row(id, &row, reader.clone());
            let runs = runs.remove(&id).unwrap_or_default();
            groups.insert(id, Arc::new(GroupStorage::new(log, row, runs)));
        }

        let peer_positions = PeerPositions::load(&*column_families)?;
        // The entries of corrupt groups that their logs have not accepted.
        let mut rejected: BTreeMap<RaftGroupId, Vec<(Index, RecordLocation)>> = BTreeMap::new();
        let log_options = LogOptions {
            // Removing many spares would delay the start. They are removed one by one afterward.
            max_retained_bytes: options
                .log
                .max_retained_bytes
                .max(options.max_log_budget_bytes),
            ..options.log.clone()
        };
        let log = SharedLog::open_from(
            disk.clone(),
            log_options,
            salt_seed,
            referenced,
            replay_start,
            &mut |located, record| {
                if let Record::PeerPositions { data } = &record {
                    peer_positions.replay(data, located.position.segment);
                } else if let Record::Entry { group, entry } = &record
                    && corrupt_groups.contains_key(group)
                {
                    let entries = rejected.entry(*group).or_default();
                    entries.push((Index(entry.index), located));
                } else if let Some(group) = record.group().and_then(|id| groups.get(&id))
                    && let Err(reason) = group.replay(located, record)
                {
                    corrupt_groups.entry(group.id()).or_insert(Error::Group {
                        group: group.id(),
                        reason,
                    });
                }
                Ok::<(), Error>(())
            },
        )?;
        let _ = reader.set(log.reader());

        // Set aside the groups whose replayed logs are inconsistent.
        for (id, group) in &groups {
            let applied = group.sealed.lock().row.applied;
            let replayed = group.log.check_replayed(applied);
            if let Err(reason) = replayed.and(check_indexed_runs(group, &log)) {
                corrupt_groups
                    .entry(*id)
                    .or_insert(Error::Group { group: *id, reason });
            }
        }

        // Remove what a crash left of an append.
        for (id, group) in &groups {
            if !corrupt_groups.contains_key(id) {
                run_store.truncate_open_runs(group)?;
            }
        }
        for id in column_families.evicted_runs() {
            let reason = format!("RocksDB cannot open the file of {id}");
            run_store.damaged.insert(id, &reason);
        }

        for (id, group) in groups.extract_if(.., |id, _| corrupt_groups.contains_key(id)) {
            let entries = rejected.entry(id).or_default();
            entries.splice(..0, group.log.locations());
            runs.insert(id, group.runs().to_vec());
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
        let mut log_dir = LogDir {
            openings: Openings::load(&*column_families, salt_seed, log.recovered_end())?,
            groups: GroupTable::new(groups, corrupt_groups, labels),
            latency: DiskLatency::new(disk.clone()),
            salvage: SalvageFiles::new(disk, log.reader()),
            log: DirectoryLog::new(
                log,
                reader,
                replay_start,
                peer_positions,
                &options,
                counters.clone(),
            ),
            rows: RowStore::new(column_families, space.clone(), erasure.clone()),
            runs: run_store,
            cache: TailCache::new(options.cache_bytes),
            scrub: ScrubProgress::default(),
            live_indexed_bytes: AtomicU64::new(0),
            are_oldest_runs_expiring: AtomicBool::new(false),
            space,
            erasure,
            counters,
            options,
        };

        if let Some(pass) = StoredPass::load(&log_dir) {
            log_dir.log.lock().resume_erasure(pass.first_new_segment);
        }
        log_dir.store_opening();
        log_dir.count_live_bytes(0);
        for (id, entries) in rejected {
            log_dir.salvage.write_once(id, &entries);
        }
        for id in log_dir.groups.corrupt().into_keys() {
            log_dir
                .salvage
                .keep_runs(id, runs.remove(&id).unwrap_or_default());
        }
        log_dir.scrub = ScrubProgress::load(&log_dir);
        if let Err(error) = sweep::files(&log_dir) {
            tracing::warn!(%error, "cannot remove the files of deleted runs; will retry");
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
