//! The records of sealed runs: their placement in column families, their ingestion and removal, and
//! the removal of orphans, which are records that no run row refers to.
//!
//! A small run can be stored in any packed column family, and any run in its group's record column
//! family, so corruption in one leaves an alternative. A packed column family in which corruption
//! was found is quarantined and gets no new runs. It is reset once retention, deletion and log
//! compaction have removed its last run.

use super::LogDirOptions;
use crate::column_families::{ColumnFamilies, ColumnFamily, PACKED_FAMILIES, RowSource};
use crate::error::Error;
use crate::log::LogReader;
use crate::planned_read::ExtentReader;
use crate::rows::{Placement, SealedRun};
use crate::stats::Counters;
use crate::{indexed, keys};
use bytes::Bytes;
use millrace_common::ids::Offset;
use millrace_common::ports::RaftGroupId;
use parking_lot::{Mutex, MutexGuard, RwLock, RwLockReadGuard};
use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

/// An entry's key and record batches.
pub(crate) type Row = (Vec<u8>, Bytes);

/// The records of small runs that will share files.
pub(crate) type PackedRows = BTreeMap<ColumnFamily, Vec<Row>>;

/// The column families that hold records, and the shared log for those of indexed runs.
pub struct RunStore {
    column_families: Arc<dyn ColumnFamilies>,
    /// Set once the shared log is open, before any read.
    log_reader: Arc<OnceLock<LogReader>>,
    update_lock: Mutex<()>,
    /// Write-locked while a column family is reset.
    placement_lock: RwLock<()>,
    packed_below_bytes: u64,
    counters: Arc<Counters>,
}

impl RunStore {
    pub(super) fn new(
        column_families: Arc<dyn ColumnFamilies>,
        log_reader: Arc<OnceLock<LogReader>>,
        options: &LogDirOptions,
        counters: Arc<Counters>,
    ) -> Self {
        RunStore {
            column_families,
            log_reader,
            update_lock: Mutex::new(()),
            placement_lock: RwLock::new(()),
            packed_below_bytes: options.packed_below_bytes,
            counters,
        }
    }

    /// Excludes the other threads that seal, import, compact, expire or relocate records. Hold it
    /// from selecting the records until their rows are written. Otherwise an older group row could
    /// replace a newer one, or a sweep could take a file that awaits its row for an orphan.
    pub(crate) fn lock_updates(&self) -> MutexGuard<'_, ()> {
        self.update_lock.lock()
    }

    /// Keeps column families from being reset. Hold it from placing a run until its row is written.
    pub(crate) fn lock_placement(&self) -> RwLockReadGuard<'_, ()> {
        self.placement_lock.read()
    }

    /// Chooses a packed column family or a dedicated file for a run of `bytes` bytes.
    pub(crate) fn choose_placement(
        &self,
        id: RaftGroupId,
        bytes: u64,
        excluded: &[ColumnFamily],
    ) -> Result<Placement, Error> {
        let usable = |family: &ColumnFamily| !excluded.contains(family);
        let dedicated = usable(&keys::record_family(id)).then_some(Placement::Dedicated);
        let packed = |accepts_runs: bool| {
            let found = keys::packed_families(id).find(|n| {
                let family = ColumnFamily::Packed(*n);
                usable(&family) && self.column_families.accepts_runs(family) == accepts_runs
            });
            found.map(Placement::Packed)
        };
        let choose_placement = if bytes < self.packed_below_bytes {
            packed(true).or(dedicated)
        } else {
            dedicated.or_else(|| packed(true))
        };
        choose_placement
            .or_else(|| packed(false))
            .ok_or_else(|| Error::Group {
                group: id,
                reason: "every column family that could hold its runs is corrupt".to_owned(),
            })
    }

    /// Ingests `rows` as one file. Calls `throttle` with the size of each row before writing it.
    pub(crate) fn ingest(
        &self,
        family: ColumnFamily,
        rows: impl IntoIterator<Item = Row>,
        throttle: &mut dyn FnMut(u64),
    ) -> Result<(), Error> {
        let mut rows = rows
            .into_iter()
            .inspect(|(_, data)| throttle(data.len() as u64));
        let bytes = self.column_families.ingest(family, &mut rows)?;
        self.counters.ingested(bytes);
        Ok(())
    }

    /// Ingests the rows that `rows` writes as one file.
    pub(crate) fn ingest_from(
        &self,
        family: ColumnFamily,
        rows: RowSource<'_>,
    ) -> Result<(), Error> {
        let bytes = self.column_families.ingest_from(family, rows)?;
        self.counters.ingested(bytes);
        Ok(())
    }

    /// Stores the `rows` of one run. A run with an SST file of its own is ingested now. A small run
    /// shares a file with others, so its rows are added to `packed`, for the caller to ingest.
    pub(crate) fn ingest_or_pack(
        &self,
        (id, placement): (RaftGroupId, Placement),
        rows: impl IntoIterator<Item = Row>,
        packed: &mut PackedRows,
        throttle: &mut dyn FnMut(u64),
    ) -> Result<(), Error> {
        let Placement::Packed(n) = placement else {
            return self.ingest(keys::record_family(id), rows, throttle);
        };
        packed
            .entry(ColumnFamily::Packed(n))
            .or_default()
            .extend(rows);
        Ok(())
    }

    /// Ingests one file per column family.
    pub(crate) fn ingest_packed(
        &self,
        packed: PackedRows,
        throttle: &mut dyn FnMut(u64),
    ) -> Result<(), Error> {
        for (family, mut rows) in packed {
            rows.sort_by(|a, b| a.0.cmp(&b.0));
            self.ingest(family, rows, throttle)?;
        }
        Ok(())
    }

    /// Visits the entries of one run in order, until `visit` returns false.
    pub fn scan(
        &self,
        group: RaftGroupId,
        run: &SealedRun,
        visit: &mut dyn FnMut(Offset, &[u8]) -> bool,
    ) -> Result<(), Error> {
        self.scan_from(group, run, run.base_offset, 1 << 20, visit)
    }

    /// Like [`RunStore::scan`], but starts with the last entry that begins at or before `from`.
    pub(crate) fn scan_from(
        &self,
        id: RaftGroupId,
        run: &SealedRun,
        from: Offset,
        readahead_bytes: usize,
        visit: &mut dyn FnMut(Offset, &[u8]) -> bool,
    ) -> Result<(), Error> {
        let Some(family) = keys::column_family(id, run) else {
            return indexed::scan(self.log_reader(), id, run, from, visit);
        };
        let families = &self.column_families;
        let (mut start, end) = keys::record_range(id, run);
        if from > run.base_offset {
            let at = keys::record(id, run.generation, from);
            let entry = families.last_at_or_before(family, &start, &at)?;
            start = entry.map_or(at, |(key, _)| key);
        }
        families.scan(family, &start, &end, readahead_bytes, &mut |key, value| {
            keys::parse_record(key).is_none_or(|key| visit(key.base, value))
        })?;
        Ok(())
    }

    /// Like [`ColumnFamilies::open_extents`], for the entries of a run that begin at or after
    /// `from`. `select` receives their base offsets and sizes.
    pub(crate) fn open_extents(
        &self,
        id: RaftGroupId,
        run: &SealedRun,
        from: Offset,
        select: &mut dyn FnMut(Offset, u64) -> bool,
    ) -> Option<Box<dyn ExtentReader>> {
        let family = keys::column_family(id, run)?;
        let start = keys::record(id, run.generation, from);
        let (_, end) = keys::record_range(id, run);
        let mut select_row = |key: &[u8], bytes: u64| {
            key < &end[..] && keys::parse_record(key).is_some_and(|key| select(key.base, bytes))
        };
        self.column_families
            .open_extents(family, &start, &mut select_row)
    }

    pub(crate) fn log_reader(&self) -> &LogReader {
        let reader = self.log_reader.get();
        reader.expect("the shared log is opened before any read")
    }

    /// Drops all records of a group.
    pub(crate) fn drop_all(&self, id: RaftGroupId) -> Result<(), Error> {
        let from = keys::record(id, 0, Offset(0));
        let to = keys::record(RaftGroupId(id.0 + 1), 0, Offset(0));
        for family in keys::column_families(id) {
            self.column_families.drop_range(family, &from, &to)?;
        }
        Ok(())
    }

    /// Drops the records of a deleted group, and then its deletion marker.
    pub(crate) fn finish_deletion(&self, id: RaftGroupId) -> Result<(), Error> {
        self.drop_all(id)?;
        Ok(self.column_families.put(&[(keys::deleting(id), None)])?)
    }

    /// Drops the records of a run whose row was deleted.
    pub(crate) fn drop_run(&self, id: RaftGroupId, run: &SealedRun) -> Result<(), Error> {
        let Some(family) = keys::column_family(id, run) else {
            return Ok(());
        };
        let (from, to) = keys::record_range(id, run);
        Ok(self.column_families.drop_range(family, &from, &to)?)
    }

    /// Drops the files of runs whose rows were deleted, and all older files.
    pub(crate) fn drop_runs(&self, id: RaftGroupId, removed: &[SealedRun]) -> Result<(), Error> {
        let mut ends: BTreeMap<(ColumnFamily, u32), Offset> = BTreeMap::new();
        for run in removed {
            let Some(family) = keys::column_family(id, run) else {
                continue;
            };
            let end = ends
                .entry((family, run.generation))
                .or_insert(run.next_offset);
            *end = run.next_offset.max(*end);
        }
        for ((family, generation), end) in ends {
            // Start at the beginning of the generation, because a crash may have left older files
            // without rows.
            let from = keys::record(id, generation, Offset(0));
            let to = keys::record(id, generation, end);
            self.column_families.drop_range(family, &from, &to)?;
        }
        Ok(())
    }

    /// Drops a group's records that are not covered by `runs`. A crash leaves such records between
    /// ingesting a file and writing its row, or between deleting a row and dropping its files. The
    /// caller holds the update lock or owns an incoming copy, so no ingestion is in progress.
    ///
    /// Returns the column families that could not be checked because of corruption. No records of
    /// this group may be added to them.
    pub(crate) fn drop_orphans(
        &self,
        id: RaftGroupId,
        runs: &[SealedRun],
    ) -> Result<Vec<ColumnFamily>, Error> {
        let mut excluded = Vec::new();
        for family in keys::column_families(id) {
            match self.drop_orphans_in(family, id, runs) {
                Ok(()) => {}
                Err(error) if error.is_corruption() => {
                    tracing::warn!(
                        group = %id,
                        ?family,
                        %error,
                        "corruption near the group's records; storing its new runs in another \
                         column family"
                    );
                    excluded.push(family);
                }
                Err(error) => return Err(error),
            }
        }
        Ok(excluded)
    }

    pub(crate) fn drop_orphans_in(
        &self,
        family: ColumnFamily,
        id: RaftGroupId,
        runs: &[SealedRun],
    ) -> Result<(), Error> {
        let end = keys::record(RaftGroupId(id.0 + 1), 0, Offset(0));
        let is_in_family = |run: &&SealedRun| keys::column_family(id, run) == Some(family);
        let mut referenced: Vec<&SealedRun> = runs.iter().filter(is_in_family).collect();
        referenced.sort_by_key(|run| (run.generation, run.base_offset));
        let referenced = referenced
            .into_iter()
            .map(|run| keys::record_range(id, run));
        let mut from = keys::record(id, 0, Offset(0));
        for (base, next) in referenced.chain([(end.clone(), end)]) {
            if from < base && self.has_rows(family, &from, &base)? {
                tracing::info!(
                    group = %id,
                    ?family,
                    "removing orphaned sealed records left by a crash"
                );
                // Flush first, so that a crash cannot restore rolled-back rows that refer to these
                // records.
                self.column_families.flush()?;
                self.column_families.drop_range(family, &from, &base)?;
            }
            from = next;
        }
        Ok(())
    }

    pub(crate) fn drop_deleted_groups(
        &self,
        family: ColumnFamily,
        from: &[u8],
        to: &[u8],
    ) -> Result<(), Error> {
        if self.has_rows(family, from, to)? {
            tracing::info!(?family, "removing sealed records of deleted replicas");
            // Flush first, so that a crash cannot restore rows that refer to these records.
            self.column_families.flush()?;
            self.column_families.drop_range(family, from, to)?;
        }
        Ok(())
    }

    fn has_rows(&self, family: ColumnFamily, from: &[u8], to: &[u8]) -> Result<bool, Error> {
        let mut found = false;
        self.column_families
            .scan(family, from, to, 0, &mut |_, _| {
                found = true;
                false
            })?;
        Ok(found)
    }

    /// Resets each quarantined packed column family that no longer holds any run.
    pub fn reset_quarantined_families(&self) -> Result<(), Error> {
        for n in 0..PACKED_FAMILIES {
            let family = ColumnFamily::Packed(n);
            if self.column_families.accepts_runs(family) {
                continue;
            }
            let _placement = self.placement_lock.write();
            // Flush first, so that a crash cannot restore rows that refer to the removed data.
            self.column_families.flush()?;
            if !self.is_referenced(n)? {
                self.column_families.reset(family)?;
                tracing::info!(
                    ?family,
                    "reset a corrupt column family that no longer holds any run"
                );
            }
        }
        Ok(())
    }

    /// Returns true if any run is stored in a packed column family. Scans the rows, because the
    /// runs of corrupt groups are not in memory.
    fn is_referenced(&self, packed: u8) -> Result<bool, Error> {
        let (from, to) = keys::runs();
        let mut referenced = false;
        self.column_families
            .scan(ColumnFamily::Rows, &from, &to, 0, &mut |_, row| {
                // Assume that an undecodable row refers to this column family.
                referenced = SealedRun::decode(row)
                    .map_or(true, |run| run.placement == Placement::Packed(packed));
                !referenced
            })?;
        Ok(referenced)
    }

    /// Returns the total size of the column family files.
    pub fn disk_bytes(&self) -> Result<u64, Error> {
        Ok(self.column_families.disk_bytes()?)
    }
}
