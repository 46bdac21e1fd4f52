//! Indexed runs: sealed runs whose records stay in the shared log. Records that expire or move to
//! the bucket before the log needs their segment are thus written only once.
//!
//! Sealing appends a *run index*, which lists the locations of the run's entries, and the run's row
//! refers to that index. The entries then leave the raft log as those of any other run do, so they
//! take no memory and a restart does not replay them. See docs/design/indexed-runs.md.
//!
//! - `format.rs`: the encoding of a run index.
//! - `copy_out.rs`: copying a run to a file, when its segment is needed.
//! - `holes.rs`: freeing the space of deleted records before that, on a full disk.
//!
//! **Invariants:** an index is durable before its row is written. A segment is not released while a
//! listed run has entries in it, unless the run's records have been salvaged.

mod copy_out;
mod format;
mod holes;

pub use copy_out::{copy_out_oldest, pinning_oldest_segment};
pub use holes::punch_holes;

use crate::error::Error;
use crate::group_log::EntryRef;
use crate::log::{LogReader, Record, RecordLocation, RecordRef};
use crate::log_dir::{GroupStorage, LogDir, LogDirOptions};
use crate::retention::Retention;
use crate::rows::{IndexLocation, Placement, SealedRun};
use crate::run_file::{BlockHandle, IndexEntry, IndexTarget};
use crate::runs::RunStore;
use crate::seal::SelectedEntries;
use bytes::Bytes;
use millrace_common::entry::EntryHeader;
use millrace_common::ids::Offset;
use millrace_common::ports::{Index, RaftGroupId};
use std::collections::BTreeMap;

/// Each read of a run decodes its whole index, which this limit keeps at about 100 KiB.
const MAX_ENTRIES_PER_RUN: u64 = 8192;

/// Returns the most entries that an indexed run may have. Its index must fit in a segment.
pub(crate) fn max_entries(options: &LogDirOptions) -> u64 {
    MAX_ENTRIES_PER_RUN.min(options.log.segment_bytes / 4 / format::MAX_ENTRY_BYTES)
}

/// The number of indexed runs, and the size of their records.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct IndexedTotals {
    pub runs: usize,
    pub bytes: u64,
}

/// Returns the totals of all groups.
pub fn totals(log_dir: &LogDir) -> IndexedTotals {
    let mut totals = IndexedTotals::default();
    for group in log_dir.groups.all() {
        let of_group = group.sealed.lock().runs.indexed_totals();
        totals.runs += of_group.runs;
        totals.bytes += of_group.bytes;
    }
    totals
}

/// Returns the size of a group's indexed runs from `from` on that are beyond `retention`.
pub fn overdue_bytes(group: &GroupStorage, from: Offset, retention: Retention, now_ms: i64) -> u64 {
    let cutoff_ms = retention.max_age_ms.map(|ms| now_ms.saturating_sub(ms));
    let mut newer_bytes = 0;
    let mut overdue_bytes = 0;
    for run in group.runs().from(from).iter().rev() {
        let is_overdue = retention.max_bytes.is_some_and(|max| newer_bytes >= max)
            || cutoff_ms.is_some_and(|cutoff_ms| run.max_timestamp_ms < cutoff_ms);
        if is_overdue && run.index_location().is_some() {
            overdue_bytes += run.bytes;
        }
        newer_bytes += run.bytes;
    }
    overdue_bytes
}

/// Durably appends an index for each of `selections`, and returns their runs.
pub(crate) fn write_indexes(
    log_dir: &LogDir,
    selections: &[SelectedEntries],
) -> Result<Vec<SealedRun>, Error> {
    if selections.is_empty() {
        return Ok(Vec::new());
    }

    let indexes = Vec::from_iter(
        selections
            .iter()
            .map(|selected| format::encode(&selected.entries)),
    );
    let records = selections
        .iter()
        .zip(&indexes)
        .map(|(selected, data)| RecordRef::RunIndex {
            group: selected.group.id(),
            data,
        });
    let locations = log_dir
        .log
        .append_records(&mut log_dir.log.lock(), &Vec::from_iter(records))?;
    log_dir.log.sync()?;

    let runs = selections.iter().zip(locations).map(|(selected, record)| {
        new_run(log_dir, &selected.entries, selected.offsets.end, record)
    });
    Ok(runs.collect())
}

/// Describes an indexed run of one or more `entries`, which the run index at `record` ends with.
fn new_run(
    log_dir: &LogDir,
    entries: &[(Offset, EntryRef)],
    next_offset: Offset,
    record: RecordLocation,
) -> SealedRun {
    let timestamps = entries.iter().map(|(_, entry)| entry.max_timestamp_ms());
    SealedRun {
        number: log_dir.runs.new_number(),
        base_offset: entries[0].0,
        next_offset,
        bytes: entries.iter().map(|(_, entry)| entry.data_len()).sum(),
        max_timestamp_ms: timestamps.fold(-1, i64::max),
        placement: Placement::Indexed(IndexLocation {
            first_segment: first_segment(entries).unwrap_or(record.position.segment),
            record,
        }),
    }
}

fn first_segment(entries: &[(Offset, EntryRef)]) -> Option<u64> {
    entries
        .iter()
        .filter_map(|(_, entry)| entry.on_disk())
        .map(|(_, location)| location.position.segment)
        .min()
}

/// Returns the entries that a run has in the shared log. Only an indexed run has any.
pub(crate) fn entries(
    reader: &LogReader,
    group: RaftGroupId,
    run: &SealedRun,
) -> Result<Vec<(Offset, EntryRef)>, Error> {
    let Some(index) = run.index_location() else {
        return Ok(Vec::new());
    };
    let data = reader.read_run_index(index.record, group)?;
    let mut entries = format::decode(&data).unwrap_or_default();
    // The index also lists the entries of an earlier part of the run that was copied out.
    entries.retain(|(base, _)| *base >= run.base_offset);
    let bytes: u64 = entries.iter().map(|(_, entry)| entry.data_len()).sum();
    if entries.first().map(|(base, _)| *base) != Some(run.base_offset) || bytes != run.bytes {
        let reason = format!(
            "the index of the run at offset {} does not match its row",
            run.base_offset
        );
        return Err(Error::Group { group, reason });
    }
    Ok(entries)
}

/// Returns a summary of each entry of an indexed run, for searches by time or size.
pub(crate) fn summaries(
    reader: &LogReader,
    group: RaftGroupId,
    run: &SealedRun,
) -> Result<Vec<IndexEntry>, Error> {
    let entries = entries(reader, group, run)?;
    let ends = entries
        .iter()
        .skip(1)
        .map(|(base, _)| *base)
        .chain([run.next_offset]);
    let summaries = entries
        .iter()
        .zip(ends)
        .map(|((base, entry), next_offset)| IndexEntry {
            base_offset: *base,
            next_offset,
            bytes: entry.data_len(),
            first_timestamp_ms: -1,
            max_timestamp_ms: entry.max_timestamp_ms(),
            target: IndexTarget::Block,
            handle: BlockHandle::default(),
        });
    Ok(summaries.collect())
}

/// Reads the batches of the entry that starts at `base`, which are none if there is no such entry.
pub(crate) fn read_entry(
    reader: &LogReader,
    group: RaftGroupId,
    run: &SealedRun,
    base: Offset,
) -> Result<Bytes, Error> {
    let entries = entries(reader, group, run)?;
    let entry = entries.iter().find(|(offset, _)| *offset == base);
    match entry.and_then(|(_, entry)| entry.on_disk()) {
        Some((index, location)) => Ok(reader.read(location, group, index)?.data),
        None => Ok(Bytes::new()),
    }
}

/// Returns the raft index and location of each entry of an indexed run. If the run index is
/// unreadable, it searches the run's segments for the entries.
pub(crate) fn locate_for_salvage(
    reader: &LogReader,
    id: RaftGroupId,
    run: &SealedRun,
) -> Vec<(Index, RecordLocation)> {
    if let Ok(entries) = entries(reader, id, run) {
        return entries
            .iter()
            .filter_map(|(_, entry)| entry.on_disk())
            .collect();
    }
    let mut found = BTreeMap::new();
    let segments = run
        .index_location()
        .map(|index| index.first_segment..=index.record.position.segment);
    for segment in segments.into_iter().flatten() {
        reader.scan_segment(segment, &mut |location, record| {
            if let Record::Entry { group, entry } = record
                && group == id
            {
                // A repeated index replaces only that entry, because it may be a relocated copy.
                found.remove(&Index(entry.index));
                let header = EntryHeader::decode(&entry.context).ok().flatten();
                let offsets = run.base_offset..run.next_offset;
                if header.is_some_and(|header| offsets.contains(&header.base_offset)) {
                    found.insert(Index(entry.index), location);
                }
            }
        });
    }
    found.into_iter().collect()
}

/// Visits the intact entries of an indexed run until `visit` returns false, even those after a
/// corrupt one. Returns the first error at the end.
pub fn scan_intact(
    reader: &LogReader,
    group: RaftGroupId,
    run: &SealedRun,
    visit: &mut dyn FnMut(Offset, Bytes) -> bool,
) -> Result<(), Error> {
    let mut result = entries(reader, group, run).map(drop);
    for (index, location) in locate_for_salvage(reader, group, run) {
        match reader.read(location, group, index) {
            Ok(entry) => {
                if let Ok(Some(header)) = EntryHeader::decode(&entry.context)
                    && header.has_records()
                    && !visit(header.base_offset, entry.data)
                {
                    break;
                }
            }
            Err(error) => result = result.and(Err(error.into())),
        }
    }
    result
}

/// Visits the entries of an indexed run until `visit` returns false, starting with the last entry
/// that begins at or before `from`. The caller expects to visit about `readahead_bytes`.
pub(crate) fn scan(
    store: &RunStore,
    group: RaftGroupId,
    run: &SealedRun,
    from: Offset,
    readahead_bytes: usize,
    visit: &mut dyn FnMut(Offset, &[u8]) -> bool,
) -> Result<(), Error> {
    let id = run.id(group);
    let reader = store.log_reader();
    let entries = entries(reader, group, run)
        .map_err(|error| store.classify(id, run.base_offset..run.next_offset, error))?;
    let skipped = entries
        .partition_point(|(base, _)| *base <= from)
        .saturating_sub(1);
    let entries = &entries[skipped..];

    let locations = Vec::from_iter(entries.iter().filter_map(|(_, entry)| entry.on_disk()));
    let mut ahead_bytes = 0;
    let ahead = locations.iter().take_while(|(_, location)| {
        ahead_bytes += location.len as usize;
        ahead_bytes <= readahead_bytes
    });
    reader.prefetch(&locations[..ahead.count()]);

    let mut bases = entries.iter().map(|(base, _)| *base);
    let read = reader.read_entries(&locations, group, &mut |data| {
        bases.next().is_some_and(|base| visit(base, &data))
    });

    // The first entry that has not been visited is the one that failed.
    read.map_err(|error| {
        let start = bases.next().unwrap_or(run.base_offset);
        let end = bases.next().unwrap_or(run.next_offset);
        store.classify(id, start..end, error.into())
    })
}
