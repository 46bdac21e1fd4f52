//! The target's copy of a group while the source still owns it: the copied runs and the *arriving*
//! marker.

use crate::column_families::{ColumnFamily, RowChange};
use crate::error::Error;
use crate::keys;
use crate::log_dir::{GroupStorage, LogDir, finish_deletion};
use crate::rows::{MoveId, SealedRun};
use bytes::Bytes;
use millrace_common::aborted::AbortedTransaction;
use millrace_common::ids::Offset;
use millrace_common::ports::GroupId;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The approximate amount that one step copies and holds in memory. A run is always copied whole.
const COPY_STEP_BYTES: u64 = 8 << 20;

/// The state of a group that is being copied into this log directory.
pub(crate) struct IncomingCopy {
    pub move_id: MoveId,
    /// The copied runs, oldest first. They equal the source's runs, except for their placement.
    pub runs: Vec<SealedRun>,
    /// Column families that could not be checked for orphans because of corruption.
    pub excluded: Vec<ColumnFamily>,
    /// Whether orphans from a failed step have been removed.
    pub swept: bool,
    /// Set while the rest of the group's log is written here, so that those segments are not
    /// recycled.
    pub group: Option<Arc<GroupStorage>>,
}

/// The progress of an incoming copy.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CopyProgress {
    pub bytes: u64,
    /// The offset after the last copied run.
    pub next_offset: Offset,
}

/// The result of one call to [`LogDir::copy_runs`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CopyStep {
    /// All runs have been copied.
    Complete,
    /// This many bytes were copied, and more work may remain.
    Partial(u64),
}

impl LogDir {
    /// Starts an incoming copy of a group, and drops any leftovers of an earlier one.
    pub fn begin_incoming(&self, id: GroupId, move_id: MoveId) -> Result<(), Error> {
        let mut rows = self.lock_rows()?;
        let exists = self.groups.read().contains_key(&id);
        if exists || self.is_corrupt(id) || self.copy_progress(id).is_some() {
            return Err(Error::GroupExists(id));
        }
        for family in keys::column_families(id) {
            let (from, to) = all_records(id);
            self.column_families.drop_range(family, &from, &to)?;
        }
        let mut changes = self.run_removals(id)?;
        // Clear any deletion marker. Otherwise the next open would finish that deletion and drop
        // the copied data.
        changes.push((keys::deleting(id), None));
        changes.push((keys::arriving(id), Some(move_id.encode())));
        self.commit_rows(&mut rows, &changes)?;
        let arrival = IncomingCopy {
            move_id,
            runs: Vec::new(),
            excluded: Vec::new(),
            swept: true,
            group: None,
        };
        self.incoming.lock().insert(id, arrival);
        Ok(())
    }

    /// Returns the progress of a group's incoming copy, or `None` if there is none.
    pub fn copy_progress(&self, id: GroupId) -> Option<CopyProgress> {
        let incoming = self.incoming.lock();
        incoming.get(&id).map(|arrival| CopyProgress {
            bytes: arrival.runs.iter().map(|run| run.bytes).sum(),
            next_offset: arrival.runs.last().map_or(Offset(0), |run| run.next_offset),
        })
    }

    pub(crate) fn incoming_groups(&self) -> Vec<Arc<GroupStorage>> {
        let incoming = self.incoming.lock();
        let groups = incoming
            .values()
            .filter_map(|arrival| arrival.group.clone());
        groups.collect()
    }

    /// Performs one step of synchronizing the copy's runs with those in `from`, including changes
    /// that sealing, retention and log compaction have made there since the last step. Calls
    /// `throttle` with a byte count before writing those bytes. Must not be called concurrently.
    pub fn copy_runs(
        &self,
        from: &LogDir,
        id: GroupId,
        throttle: &mut dyn FnMut(u64),
    ) -> Result<CopyStep, Error> {
        let (source_runs, _) = from.sealed_runs(id)?;
        let copied_runs = self.with_incoming(id, |arrival| arrival.runs.clone())?;
        let obsolete = runs_not_in(&copied_runs, &source_runs);
        if !obsolete.is_empty() {
            self.drop_copied_runs(id, &obsolete)?;
            return Ok(CopyStep::Partial(0));
        }
        let missing = runs_not_in(&source_runs, &copied_runs);
        if missing.is_empty() {
            return Ok(CopyStep::Complete);
        }
        let (mut step, mut aborted, mut bytes) = (Vec::new(), Vec::new(), 0);
        for run in missing {
            if bytes >= COPY_STEP_BYTES {
                break;
            }
            // Read these first, so that they are complete if the run still exists afterward.
            from.scan_aborted(id, run.base_offset, run.next_offset, &mut |entry| {
                aborted.push(entry);
                true
            })?;
            match from.read_whole_run(id, &run)? {
                Some(entries) => step.push((run, entries)),
                // Retention or log compaction has just dropped the run.
                None => break,
            }
            bytes += run.bytes;
        }
        self.store_runs(id, step, &aborted, throttle)?;
        Ok(CopyStep::Partial(bytes))
    }

    /// Reads all entries of a run. Returns `None` if the run no longer exists.
    fn read_whole_run(
        &self,
        id: GroupId,
        run: &SealedRun,
    ) -> Result<Option<Vec<(Offset, Bytes)>>, Error> {
        let (mut entries, mut bytes) = (Vec::new(), 0);
        let scanned = self.scan_run(id, run, &mut |base, data| {
            bytes += data.len() as u64;
            entries.push((base, Bytes::copy_from_slice(data)));
            true
        });
        // A run is removed from memory before its records are dropped, so if it is still listed,
        // the scan was complete.
        if !self.sealed_runs(id)?.0.contains(run) {
            return Ok(None);
        }
        scanned?;
        match bytes == run.bytes {
            true => Ok(Some(entries)),
            false => Err(Error::Group {
                group: id,
                reason: format!(
                    "the run at offset {} holds {bytes} bytes, but its row records {}",
                    run.base_offset, run.bytes
                ),
            }),
        }
    }

    /// Ingests copied runs, then writes their rows.
    fn store_runs(
        &self,
        id: GroupId,
        step: Vec<(SealedRun, Vec<(Offset, Bytes)>)>,
        aborted: &[AbortedTransaction],
        throttle: &mut dyn FnMut(u64),
    ) -> Result<(), Error> {
        let _placement = self.placement_lock.read();
        self.sweep_incoming(id)?;
        let excluded = self.with_incoming(id, |arrival| {
            arrival.swept = false;
            arrival.excluded.clone()
        })?;
        let mut packs: BTreeMap<ColumnFamily, Vec<(Vec<u8>, Bytes)>> = BTreeMap::new();
        let mut added = Vec::with_capacity(step.len());
        for (run, entries) in step {
            let packed = self.choose_placement(id, run.bytes, &excluded)?;
            let run = SealedRun {
                packed_family: packed,
                ..run
            };
            let key = |base| keys::record(id, run.generation, base);
            let mut rows = entries.into_iter().map(|(base, data)| (key(base), data));
            let family = keys::column_family(id, &run);
            if packed.is_some() {
                packs.entry(family).or_default().extend(rows);
            } else {
                // Use a dedicated file, so that the run can be dropped by unlinking it.
                let mut rows = rows
                    .by_ref()
                    .inspect(|(_, data)| throttle(data.len() as u64));
                let bytes = self.column_families.ingest(family, &mut rows)?;
                self.counters.ingested(bytes);
            }
            added.push(run);
        }
        for (family, mut rows) in packs {
            rows.sort_by(|a, b| a.0.cmp(&b.0));
            let mut rows = rows
                .into_iter()
                .inspect(|(_, data)| throttle(data.len() as u64));
            let bytes = self.column_families.ingest(family, &mut rows)?;
            self.counters.ingested(bytes);
        }
        let _rows = self.lock_rows()?;
        let row = |run: &SealedRun| (keys::run(id, run), Some(run.encode()));
        let mut changes: Vec<RowChange> = added.iter().map(row).collect();
        changes.extend(
            added
                .iter()
                .flat_map(|run| crate::aborted::rows(id, run, aborted)),
        );
        self.column_families.put(&changes)?;
        self.column_families.flush()?;
        self.with_incoming(id, |arrival| {
            arrival.swept = true;
            arrival.runs.extend(added);
            arrival.runs.sort_by_key(|run| run.base_offset);
        })
    }

    /// Drops copied runs: first their rows, then their files.
    fn drop_copied_runs(&self, id: GroupId, obsolete: &[SealedRun]) -> Result<(), Error> {
        let _rows = self.lock_rows()?;
        let mut changes = self.aborted_removals(id, obsolete)?;
        changes.extend(obsolete.iter().map(|run| (keys::run(id, run), None)));
        self.column_families.put(&changes)?;
        self.column_families.flush()?;
        self.with_incoming(id, |arrival| {
            arrival.runs.retain(|run| !obsolete.contains(run));
            arrival.swept = false;
        })?;
        self.erasure.note_removal();
        self.sweep_incoming(id)
    }

    fn sweep_incoming(&self, id: GroupId) -> Result<(), Error> {
        let runs =
            self.with_incoming(id, |arrival| (!arrival.swept).then(|| arrival.runs.clone()))?;
        if let Some(runs) = runs {
            let excluded = self.drop_orphans(id, &runs)?;
            self.with_incoming(id, |arrival| {
                arrival.excluded = excluded;
                arrival.swept = true;
            })?;
        }
        Ok(())
    }

    pub(super) fn with_incoming<T>(
        &self,
        id: GroupId,
        access: impl FnOnce(&mut IncomingCopy) -> T,
    ) -> Result<T, Error> {
        let mut incoming = self.incoming.lock();
        let arrival = incoming.get_mut(&id).ok_or(Error::UnknownGroup(id))?;
        Ok(access(arrival))
    }

    /// Drops all data of a group that another directory owns: a partial copy, or leftovers after a
    /// move. Discard a partial copy only once the source is known to have no *leaving* marker.
    pub fn discard(&self, id: GroupId) -> Result<(), Error> {
        let mut rows = self.lock_rows()?;
        let mut changes = self.run_removals(id)?;
        changes.extend([
            (keys::group(id), None),
            (keys::leaving(id), None),
            (keys::label(id), None),
            (keys::arriving(id), None),
            (keys::deleting(id), Some(Vec::new())),
        ]);
        self.commit_rows(&mut rows, &changes)?;
        self.cache_label(id, None);
        let group = self.groups.write().remove(&id);
        if let Some(group) = group {
            group.sealed.lock().deleted = true;
        }
        self.incoming.lock().remove(&id);
        finish_deletion(&*self.column_families, id)
    }

    pub(crate) fn run_removals(&self, id: GroupId) -> Result<Vec<RowChange>, Error> {
        let mut changes = self.row_removals(keys::runs_of(id))?;
        changes.extend(self.row_removals(keys::aborted_of(id))?);
        Ok(changes)
    }
}

fn all_records(id: GroupId) -> (Vec<u8>, Vec<u8>) {
    let record = |id| keys::record(id, 0, Offset(0));
    (record(id), record(GroupId(id.0 + 1)))
}

/// Returns true if two runs of a group are equal apart from their placement.
fn is_same(a: &SealedRun, b: &SealedRun) -> bool {
    let without_placement = |run: &SealedRun| SealedRun {
        packed_family: None,
        ..*run
    };
    without_placement(a) == without_placement(b)
}

/// Returns the runs that are not in `others`.
pub(super) fn runs_not_in(runs: &[SealedRun], others: &[SealedRun]) -> Vec<SealedRun> {
    let missing = |run: &&SealedRun| !others.iter().any(|other| is_same(run, other));
    runs.iter().filter(missing).copied().collect()
}
