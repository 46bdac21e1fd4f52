//! Placement of sealed runs in column families, and removal of orphans: records that no run row
//! refers to.
//!
//! A small run can be stored in any packed column family, and any run in its group's record column
//! family, so corruption in one leaves an alternative. A packed column family in which corruption
//! was found is quarantined and gets no new runs. It is reset once retention, deletion and log
//! compaction have removed its last run.

use super::column_families::{ColumnFamily, PACKED_FAMILIES};
use super::error::Error;
use super::keys;
use super::log_dir::{GroupStorage, LogDir};
use super::rows::SealedRun;
use millrace_common::ids::Offset;
use millrace_common::ports::GroupId;

impl LogDir {
    /// Chooses where to store a run of `bytes` bytes. Returns the number of a packed column family,
    /// or `None` for a dedicated file.
    pub(super) fn choose_placement(
        &self,
        id: GroupId,
        bytes: u64,
        excluded: &[ColumnFamily],
    ) -> Result<Option<u8>, Error> {
        let usable = |family: &ColumnFamily| !excluded.contains(family);
        let dedicated = usable(&keys::record_family(id)).then_some(None);
        let packed = |accepts_runs: bool| {
            keys::packed_families(id).map(Some).find(|n| {
                let family = n.map_or(ColumnFamily::Rows, ColumnFamily::Packed);
                usable(&family) && self.column_families.accepts_runs(family) == accepts_runs
            })
        };
        let choose_placement = match bytes < self.options.packed_below_bytes {
            true => packed(true).or(dedicated),
            false => dedicated.or_else(|| packed(true)),
        };
        choose_placement
            .or_else(|| packed(false))
            .ok_or_else(|| Error::Group {
                group: id,
                reason: "every column family that could hold its runs is corrupt".to_owned(),
            })
    }

    /// Removes a group's orphaned records. Does the work only once after the directory was opened
    /// or an operation failed.
    pub(super) fn sweep_orphans(&self, group: &GroupStorage) -> Result<(), Error> {
        if group.sealed.lock().swept {
            return Ok(());
        }
        // Locking the rows completes any pending rollback, so that no row still refers to the
        // orphans.
        drop(self.lock_rows()?);
        let mut sealed = group.sealed.lock();
        sealed.excluded = self.drop_orphans(group.log.id(), &sealed.runs)?;
        sealed.swept = true;
        Ok(())
    }

    /// Drops a group's records that are not covered by `runs`. A crash leaves such records between
    /// ingesting a file and writing its row, or between deleting a row and dropping its files. Only
    /// one caller at a time seals or compacts a group, so no ingestion is in progress.
    ///
    /// Returns the column families that could not be checked because of corruption. No records of
    /// this group may be added to them.
    pub(super) fn drop_orphans(
        &self,
        id: GroupId,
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

    pub(super) fn drop_orphans_in(
        &self,
        family: ColumnFamily,
        id: GroupId,
        runs: &[SealedRun],
    ) -> Result<(), Error> {
        let end = keys::record(GroupId(id.0 + 1), 0, Offset(0));
        let is_in_family = |run: &&SealedRun| keys::column_family(id, run) == family;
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

    pub(super) fn has_rows(
        &self,
        family: ColumnFamily,
        from: &[u8],
        to: &[u8],
    ) -> Result<bool, Error> {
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
                referenced =
                    SealedRun::decode(row).map_or(true, |run| run.packed_family == Some(packed));
                !referenced
            })?;
        Ok(referenced)
    }
}
