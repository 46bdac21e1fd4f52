//! Copies the entries of runs from the shared log into column family files, on several threads.
//!
//! Each file is written by one thread, which streams the entries through a small buffer. A run with
//! a dedicated file is one such file, and so are all runs for the same packed column family.

use crate::column_families::ColumnFamily;
use crate::error::Error;
use crate::group_log::{EntryData, EntryRef};
use crate::keys;
use crate::log_dir::{GroupStorage, LogDir, Row};
use crate::rows::{Placement, SealedRun};
use bytes::Bytes;
use millrace_common::ids::Offset;
use millrace_common::ports::RaftGroupId;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;

/// A run is read in chunks of this size, so that the data is still in the CPU cache when it is
/// written.
const READ_CHUNK_BYTES: u64 = 256 << 10;

/// Receives a byte count before those bytes are written, and may block.
pub type Throttle<'a> = &'a mut (dyn FnMut(u64) + Send);

/// A run whose row has not been written yet, and its entries in the shared log.
pub(crate) struct PlannedRun {
    pub group: Arc<GroupStorage>,
    pub run: SealedRun,
    pub entries: Vec<(Offset, EntryRef)>,
}

/// The runs of one file, in key order.
struct PlannedFile<'a> {
    family: ColumnFamily,
    runs: Vec<&'a PlannedRun>,
}

/// Writes and ingests the files of `runs`. Returns the groups that have a corrupt entry, whose
/// copied records are orphans. The caller holds the update lock and the placement lock.
pub(crate) fn copy_runs(
    log_dir: &LogDir,
    runs: &[PlannedRun],
    throttle: Throttle<'_>,
) -> Result<BTreeMap<RaftGroupId, Error>, Error> {
    for planned in runs {
        planned.group.sealed.lock().swept = false;
    }

    let files = plan_files(runs);
    let threads = log_dir.options.seal_threads.min(files.len());
    let files = Mutex::new(files.into_iter());
    let throttle = Mutex::new(throttle);
    let unreadable = Mutex::new(BTreeMap::new());
    let next_file = || files.lock().next();

    let write_files = || {
        while let Some(file) = next_file() {
            let rows = file
                .runs
                .iter()
                .flat_map(|run| stream_rows(run, &unreadable));
            let ingested = log_dir
                .runs
                .ingest(file.family, rows, &mut |bytes| throttle.lock()(bytes));
            // After a failure, the other threads take no further files.
            ingested.inspect_err(|_| *files.lock() = Vec::new().into_iter())?;
        }
        Ok::<(), Error>(())
    };

    std::thread::scope(|scope| {
        // If a thread cannot be started, the others write its files.
        let spawn = |_| {
            std::thread::Builder::new()
                .name("seal".to_owned())
                .spawn_scoped(scope, write_files)
                .ok()
        };
        let helpers = Vec::from_iter((1..threads).filter_map(spawn));
        let own = write_files();
        let joined = helpers
            .into_iter()
            .map(|helper| helper.join().expect("sealing does not panic"));
        joined.fold(own, Result::and)
    })?;

    let unreadable = unreadable.into_inner();
    match unreadable.values().find(|error| !error.is_corruption()) {
        Some(error) => Err(error.clone()),
        None => Ok(unreadable),
    }
}

fn plan_files(runs: &[PlannedRun]) -> Vec<PlannedFile<'_>> {
    let mut files = Vec::new();
    let mut packed: BTreeMap<u8, Vec<&PlannedRun>> = BTreeMap::new();
    for planned in runs {
        match planned.run.placement {
            Placement::Packed(n) => packed.entry(n).or_default().push(planned),
            _ => files.push(PlannedFile {
                family: keys::record_family(planned.group.log.id()),
                runs: vec![planned],
            }),
        }
    }
    for (n, mut runs) in packed {
        runs.sort_by_key(|planned| (planned.group.log.id(), planned.run.base_offset));
        let family = ColumnFamily::Packed(n);
        files.push(PlannedFile { family, runs });
    }
    files
}

/// Reads a run's entries chunk by chunk. An error ends the run, and is added to `unreadable`.
fn stream_rows(
    planned: &PlannedRun,
    unreadable: &Mutex<BTreeMap<RaftGroupId, Error>>,
) -> impl Iterator<Item = Row> {
    let read = |chunk| match read_rows(&planned.group, chunk) {
        Ok(rows) => Some(rows),
        Err(error) => {
            unreadable.lock().insert(planned.group.log.id(), error);
            None
        }
    };
    chunks(&planned.entries).map_while(read).flatten()
}

/// Splits entries into chunks of about [`READ_CHUNK_BYTES`]. A chunk exceeds that by at most one
/// entry.
fn chunks(entries: &[(Offset, EntryRef)]) -> impl Iterator<Item = &[(Offset, EntryRef)]> {
    let mut bytes = 0;
    entries.split_inclusive(move |(_, entry)| {
        bytes += entry.len();
        let is_enough = bytes >= READ_CHUNK_BYTES;
        bytes %= READ_CHUNK_BYTES;
        is_enough
    })
}

fn read_rows(group: &GroupStorage, entries: &[(Offset, EntryRef)]) -> Result<Vec<Row>, Error> {
    if EntryRef::are_large(entries) {
        // Each entry gets a buffer of its own, which needs no further copy.
        let read = |(base, entry): &(Offset, EntryRef)| {
            let key = keys::record(group.log.id(), 0, *base);
            Ok((key, group.log.read(entry)?))
        };
        return entries.iter().map(read).collect();
    }
    let mut rows = Vec::with_capacity(entries.len());
    group.log.read_all(entries, &mut |found| {
        let data = match found {
            EntryData::InMemory(data) => data.clone(),
            // Copy the data, because the read buffer also holds other groups' entries and must not
            // be retained.
            EntryData::Read(data) => Bytes::copy_from_slice(data),
        };
        rows.push((keys::record(group.log.id(), 0, entries[rows.len()].0), data));
        true
    })?;
    Ok(rows)
}
