//! Storage support for log compaction: reading sealed runs and replacing them with rewritten ones.
//!
//! The caller decides which records to keep. This module ingests a new generation of runs next to
//! the old one, then switches to it with one durable row update. Reads in progress finish on the
//! old generation, whose files exist until the last iterator on them is dropped.

use super::column_families::RowChange;
use super::error::Error;
use super::keys;
use super::log_dir::{LOCK_POISONED, LogDir};
use super::rows::{GroupRow, SealedRun};
use bytes::Bytes;
use millrace_common::ids::Offset;
use millrace_common::ports::GroupId;

impl LogDir {
    /// Returns a group's sealed runs, oldest first, and the offset up to which they are compacted.
    pub fn sealed_runs(&self, group: GroupId) -> Result<(Vec<SealedRun>, Offset), Error> {
        let group = self.group(group)?;
        let sealed = group.sealed.lock().expect(LOCK_POISONED);
        Ok((sealed.runs.clone(), sealed.row.cleaned_to))
    }

    /// Visits the entries of one run in order, until `visit` returns false.
    pub fn scan_run(
        &self,
        group: GroupId,
        run: &SealedRun,
        visit: &mut dyn FnMut(Offset, &[u8]) -> bool,
    ) -> Result<(), Error> {
        let (from, to) = keys::record_range(group, run);
        self.column_families.scan(
            keys::column_family(group, run),
            &from,
            &to,
            1 << 20,
            &mut |key, value| keys::parse_record(key).is_none_or(|(_, _, base)| visit(base, value)),
        )?;
        Ok(())
    }

    /// Replaces the runs `old` with `entries`, their compacted contents. Offsets are preserved, and
    /// the new runs cover the same range. `purged_to` records, in the same step, that tombstones or
    /// transaction markers below that offset were removed.
    ///
    /// Returns false and changes nothing if the group changed concurrently: retention dropped one
    /// of the runs, or the group was deleted or is being moved.
    pub fn replace_runs(
        &self,
        id: GroupId,
        old: &[SealedRun],
        entries: Vec<(Offset, Bytes, i64)>,
        cleaned_to: Offset,
        purged_to: Option<Offset>,
    ) -> Result<bool, Error> {
        let (Some(first), Some(last)) = (old.first(), old.last()) else {
            return Ok(false);
        };
        let group = self.group(id)?;
        let (generation, runs) = {
            let sealed = group.sealed.lock().expect(LOCK_POISONED);
            (sealed.row.generation + 1, sealed.runs.clone())
        };
        let _placement = self.placement_lock.read().expect(LOCK_POISONED);
        drop(self.lock_rows()?);
        let excluded = self.drop_orphans(id, &runs)?;
        let mut added = Vec::new();
        let mut chunks = split_into_runs(entries, self.options.max_run_bytes)
            .into_iter()
            .peekable();
        let mut base = first.base_offset;
        while let Some(chunk) = chunks.next() {
            // Keep the runs contiguous although records were removed, so that every offset belongs
            // to a run.
            let next = chunks
                .peek()
                .and_then(|chunk| chunk.first())
                .map_or(last.next_offset, |(base, ..)| *base);
            let bytes = chunk.iter().map(|(_, data, _)| data.len() as u64).sum();
            let max_timestamp_ms = chunk
                .iter()
                .map(|(.., timestamp)| *timestamp)
                .max()
                .unwrap_or(-1);
            let packed = self.choose_placement(id, bytes, &excluded)?;
            let run = SealedRun {
                generation,
                base_offset: base,
                next_offset: next,
                bytes,
                max_timestamp_ms,
                packed_family: packed,
            };
            let rows = chunk
                .into_iter()
                .map(|(base, data, _)| (keys::record(id, generation, base), data));
            let written = self
                .column_families
                .ingest(keys::column_family(id, &run), &mut rows.into_iter())?;
            self.counters.ingested(written);
            added.push(run);
            base = next;
        }
        if added.is_empty() {
            added.push(SealedRun {
                generation,
                base_offset: base,
                next_offset: last.next_offset,
                bytes: 0,
                max_timestamp_ms: -1,
                packed_family: None,
            });
        }
        let mut rows = self.lock_rows()?;
        let mut sealed = group.sealed.lock().expect(LOCK_POISONED);
        if sealed.deleted || sealed.frozen || !old.iter().all(|run| sealed.runs.contains(run)) {
            let (deleted, runs) = (sealed.deleted, sealed.runs.clone());
            drop(sealed);
            match deleted {
                false => _ = self.drop_orphans(id, &runs)?,
                true if self.has_group_or_copy(id) => {}
                true => _ = self.drop_orphans(id, &[])?,
            }
            return Ok(false);
        }
        let row = GroupRow {
            generation,
            cleaned_to,
            ..sealed.row.clone()
        };
        let mut changes: Vec<RowChange> = vec![(keys::group(id), Some(row.encode()))];
        changes.extend(old.iter().map(|run| (keys::run(id, run), None)));
        changes.extend(
            added
                .iter()
                .map(|run| (keys::run(id, run), Some(run.encode()))),
        );
        self.commit_rows(&mut rows, &changes)?;
        sealed.row = row;
        if let Some(purged_to) = purged_to {
            sealed.purges.record(generation, purged_to);
        }
        sealed.runs.retain(|run| !old.contains(run));
        sealed.runs.extend(added);
        sealed.runs.sort_by_key(|run| run.base_offset);
        drop(sealed);
        for run in old {
            let (from, to) = keys::record_range(id, run);
            self.column_families
                .drop_range(keys::column_family(id, run), &from, &to)?;
        }
        Ok(true)
    }
}

fn split_into_runs(
    entries: Vec<(Offset, Bytes, i64)>,
    run_bytes: u64,
) -> Vec<Vec<(Offset, Bytes, i64)>> {
    let mut chunks: Vec<Vec<(Offset, Bytes, i64)>> = Vec::new();
    let mut size = u64::MAX;
    for entry in entries {
        let bytes = entry.1.len() as u64;
        if size.saturating_add(bytes) > run_bytes {
            chunks.push(Vec::new());
            size = 0;
        }
        size += bytes;
        if let Some(chunk) = chunks.last_mut() {
            chunk.push(entry);
        }
    }
    chunks
}
