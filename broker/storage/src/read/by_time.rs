//! Lookups by time, for ListOffsets. They follow the timestamps in the index of the raft log or of
//! a run, and usually read one block of records.

use super::{MAX_ATTEMPTS, READAHEAD_BYTES, ReadRange, records};
use crate::error::Error;
use crate::log_dir::{GroupStorage, LogDir};
use crate::run_file::{IndexEntry, IndexTarget};
use crate::runs::{RunList, RunSearch, SearchStep};
use bytes::Bytes;
use millrace_common::ids::Offset;
use millrace_common::ports::RaftGroupId;
use millrace_wire::batch::{MAX_DECOMPRESSED_BATCH_BYTES, RecordsError, headers, split};
use std::cmp::Reverse;
use std::ops::Range;

/// Reads from the first batch with a timestamp of at least `timestamp_ms`, or from an earlier batch
/// of the same entry.
pub fn by_timestamp(
    log_dir: &LogDir,
    id: RaftGroupId,
    timestamp_ms: i64,
    range: ReadRange,
) -> Result<Bytes, Error> {
    let group = log_dir.groups.get(id)?;
    let ReadRange { from, upto, .. } = range;
    let decide = |entry: &IndexEntry| {
        if entry.max_timestamp_ms >= timestamp_ms {
            SearchStep::Enter
        } else {
            SearchStep::Skip
        }
    };

    // Check the log first: an entry that is sealed concurrently appears in a run before it leaves
    // the log.
    let in_log = group.log.entry_by_timestamp(timestamp_ms, from, upto);
    let in_runs = search_runs(&group, |runs| {
        // The record with a run's largest timestamp may have been deleted, so later runs must be
        // searched too.
        for run in runs
            .from(from)
            .iter()
            .filter(|run| run.max_timestamp_ms >= timestamp_ms)
        {
            let search = RunSearch {
                store: &log_dir.runs,
                group: id,
                run,
            };
            if let Some(batch) = search.find(from, decide)? {
                return Ok(Some(batch.base_offset));
            }
        }
        Ok(None)
    })?;

    match in_runs.or(in_log.map(|(base, _)| base)) {
        Some(base) => records(
            log_dir,
            id,
            ReadRange {
                from: base.max(from),
                ..range
            },
        ),
        None => Ok(Bytes::new()),
    }
}

/// Returns the largest timestamp of the entries that overlap `from..upto`, without the records
/// below `from`.
pub fn max_timestamp(
    log_dir: &LogDir,
    id: RaftGroupId,
    from: Offset,
    upto: Offset,
) -> Result<Option<i64>, Error> {
    // As above, the log comes first. Only its first entry can have records below `from`.
    let group = log_dir.groups.get(id)?;
    let first_entry = group.log.pieces(from, upto, 1);
    let read_to = first_entry.map_or(from, |first| first.next_offset.max(from));
    let mut largest = group.log.max_timestamp(read_to, upto).unwrap_or(-1);
    largest = largest.max(read_max_timestamp(log_dir, id, from..read_to.min(upto))?);

    search_runs(&group, |runs| {
        let mut runs = Vec::from_iter(runs.between(from, upto));
        runs.sort_by_key(|run| Reverse(run.max_timestamp_ms));
        for run in runs {
            if run.max_timestamp_ms <= largest {
                break;
            }
            let search = RunSearch {
                store: &log_dir.runs,
                group: id,
                run,
            };
            raise_to_max_timestamp(&search, search.roots()?, &(from..upto), &mut largest)?;
        }
        Ok(())
    })?;
    Ok((largest >= 0).then_some(largest))
}

/// Searches a group's runs, and repeats that if it fails while they change.
fn search_runs<T>(
    group: &GroupStorage,
    mut search: impl FnMut(&RunList) -> Result<T, Error>,
) -> Result<T, Error> {
    for _ in 0..MAX_ATTEMPTS {
        let runs = group.runs();
        let result = search(&runs);
        if group.lock_unless_deleted()?.runs.is_same(&runs) || result.is_ok() {
            return result;
        }
    }
    Err(Error::RunsChanged(group.id()))
}

/// Raises `largest` to the largest timestamp in `entries` and `offsets`.
///
/// An index entry's timestamp is only an upper bound. It may be that of a deleted record, or of a
/// batch that compaction has emptied here or on the replica that sent the run.
fn raise_to_max_timestamp(
    search: &RunSearch<'_>,
    mut entries: Vec<IndexEntry>,
    offsets: &Range<Offset>,
    largest: &mut i64,
) -> Result<(), Error> {
    entries.retain(|entry| entry.next_offset > offsets.start && entry.base_offset < offsets.end);
    entries.sort_by_key(|entry| Reverse(entry.max_timestamp_ms));

    for entry in entries {
        if entry.max_timestamp_ms <= *largest {
            break;
        }
        if entry.target == IndexTarget::Block {
            *largest = max_timestamp_in(search.read_batches(&entry)?, offsets).max(*largest);
        } else {
            raise_to_max_timestamp(search, search.parts(&entry)?, offsets, largest)?;
        }
    }
    Ok(())
}

/// Reads the records in `offsets`, and returns their largest timestamp, or -1.
fn read_max_timestamp(
    log_dir: &LogDir,
    id: RaftGroupId,
    offsets: Range<Offset>,
) -> Result<i64, Error> {
    let mut largest = -1;
    let mut range = ReadRange {
        from: offsets.start,
        upto: offsets.end,
        max_bytes: READAHEAD_BYTES as u64,
    };

    loop {
        let data = records(log_dir, id, range)?;
        let Some(last) = headers(&data).last() else {
            return Ok(largest);
        };
        largest = largest.max(max_timestamp_in(data, &offsets));
        range.from = Offset(last.next_offset());
    }
}

/// Returns the largest timestamp in those batches of `data` that end within `offsets`, or -1.
fn max_timestamp_in(data: Bytes, offsets: &Range<Offset>) -> i64 {
    split(data)
        .flatten()
        .filter(|batch| offsets.contains(&Offset(batch.header().last_offset())))
        .filter_map(|batch| {
            // The records of a mirror were never decoded, so a failure does not mean corruption.
            let from_header = Some(batch.header().max_timestamp_ms);
            max_timestamp_from(batch.bytes().clone(), offsets.start).unwrap_or(from_header)
        })
        .fold(-1, i64::max)
}

/// Returns the largest timestamp of the records in `data` at or after `from`.
pub fn max_timestamp_from(data: Bytes, from: Offset) -> Result<Option<i64>, RecordsError> {
    let mut largest: Option<i64> = None;
    // The batches were validated when they were appended.
    for batch in split(data).flatten() {
        let header = batch.header();
        if header.record_count == 0 {
            continue;
        }
        if header.base_offset >= from.0 {
            largest = largest.max(Some(header.max_timestamp_ms));
            continue;
        }
        for record in batch.records(MAX_DECOMPRESSED_BATCH_BYTES)? {
            let record = record?;
            if header.base_offset + i64::from(record.offset_delta) >= from.0 {
                largest = largest.max(Some(header.timestamp_ms(&record)));
            }
        }
    }
    Ok(largest)
}
