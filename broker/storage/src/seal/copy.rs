//! Copies the entries of runs from the shared log into column family files, on several threads.
//!
//! Each file is written by one thread, which streams the entries through a small buffer. A run with
//! a dedicated file is one such file, and so are all runs for the same packed column family.

use crate::column_families::{ColumnFamily, RowWriter};
use crate::error::Error;
use crate::group_log::EntryRef;
use crate::keys;
use crate::log_dir::{GroupStorage, LogDir};
use crate::rows::{Placement, SealedRun};
use millrace_common::ids::Offset;
use millrace_common::ports::RaftGroupId;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;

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

    // An unreadable entry ends only its run, whereas a failed write ends the file.
    let write_runs = |runs: &[&PlannedRun], writer: &mut dyn RowWriter| {
        for planned in runs {
            match copy_entries(planned, writer, &mut |bytes| throttle.lock()(bytes)) {
                Ok(()) => {}
                Err(Error::ColumnFamilies(error)) => return Err(error),
                Err(error) => _ = unreadable.lock().insert(planned.group.log.id(), error),
            }
        }
        Ok(())
    };
    let write_files = || {
        while let Some(file) = next_file() {
            let ingested = log_dir
                .runs
                .ingest_from(file.family, &mut |writer| write_runs(&file.runs, writer));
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

/// Writes each entry of a run as soon as it is verified, while it is still in the CPU cache.
fn copy_entries(
    planned: &PlannedRun,
    writer: &mut dyn RowWriter,
    throttle: &mut dyn FnMut(u64),
) -> Result<(), Error> {
    let log = &planned.group.log;
    let mut copied = 0;
    let mut written = Ok(());
    log.read_all(&planned.entries, &mut |entry| {
        let (base, _) = &planned.entries[copied];
        copied += 1;
        throttle(entry.data().len() as u64);
        written = writer.put(&keys::record(log.id(), 0, *base), entry.data());
        written.is_ok()
    })?;
    written.map_err(Error::ColumnFamilies)
}
