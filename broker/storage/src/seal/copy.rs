//! Copies entries from the shared log to the open runs of their groups, on several threads. Each
//! group is written by one thread, which streams its entries through a small buffer.

use crate::error::Error;
use crate::group_log::EntryRef;
use crate::log_dir::{GroupStorage, LogDir};
use crate::rows::SealedRun;
use crate::runs::{FileBatch, RunEnd, RunWriter};
use millrace_common::ids::Offset;
use parking_lot::Mutex;
use std::ops::Range;
use std::sync::Arc;

/// Receives a byte count before those bytes are written, and may block.
pub type Throttle<'a> = &'a mut (dyn FnMut(u64) + Send);

/// Consecutive entries of one group in the shared log, which are about to be stored in runs.
pub(crate) struct SelectedEntries {
    pub group: Arc<GroupStorage>,
    pub offsets: Range<Offset>,
    pub entries: Vec<(Offset, EntryRef)>,
}

impl SelectedEntries {
    pub fn bytes(&self) -> u64 {
        self.entries.iter().map(|(_, entry)| entry.data_len()).sum()
    }
}

/// The runs that one group's entries were written to, or the corruption that prevented that.
pub(crate) type CopyResult = Result<Vec<SealedRun>, Error>;

/// Writes and syncs the entries of distinct groups, whose run locks the caller holds. Returns the
/// results in the same order. Any error other than corruption fails all groups.
pub(crate) fn copy_to_runs(
    log_dir: &LogDir,
    files: &FileBatch<'_>,
    selections: &[SelectedEntries],
    throttle: Throttle<'_>,
) -> Result<Vec<CopyResult>, Error> {
    let mut results = vec![Ok(Vec::new()); selections.len()];
    let queue = Mutex::new(selections.iter().zip(&mut results));
    let throttle = Mutex::new(throttle);
    let take_next = || queue.lock().next();

    let copy_queued = || {
        while let Some((selected, result)) = take_next() {
            *result = copy_entries(files, selected, &mut |bytes| throttle.lock()(bytes));
            if let Err(error) = result
                && !error.is_bad_data()
            {
                // The other threads take no further groups.
                queue.lock().by_ref().for_each(drop);
                return Err(error.clone());
            }
        }
        Ok(())
    };

    std::thread::scope(|scope| {
        // If a thread cannot be started, the others do its work.
        let spawn = |_| {
            let builder = std::thread::Builder::new().name("seal".to_owned());
            builder.spawn_scoped(scope, copy_queued).ok()
        };
        let threads = log_dir.options.seal_threads.min(selections.len());
        let helpers = Vec::from_iter((1..threads).filter_map(spawn));

        let own = copy_queued();
        helpers
            .into_iter()
            .map(|helper| helper.join().expect("sealing does not panic"))
            .fold(own, Result::and)
    })?;

    files.sync()?;
    Ok(results)
}

/// Writes each entry as soon as it is verified, while it is still in the CPU cache.
fn copy_entries(
    files: &FileBatch<'_>,
    selected: &SelectedEntries,
    throttle: &mut dyn FnMut(u64),
) -> CopyResult {
    let SelectedEntries {
        group,
        offsets,
        entries,
    } = selected;
    let mut writer = RunWriter::at(files, group, offsets.start, selected.bytes())?;

    let mut copied = 0;
    let mut written = Ok(());
    group.log.read_all(entries, &mut |entry| {
        let (base, _) = entries[copied];
        copied += 1;
        throttle(entry.data().len() as u64);
        written = writer.push(base, entry.data());
        written.is_ok()
    })?;

    written?;
    writer.finish(offsets.end, RunEnd::Open)
}
