//! Copies entries from the shared log to the open runs of their groups, on several threads. Each
//! group is written by one thread, which streams its entries through a small buffer.

use crate::error::Error;
use crate::group_log::EntryRef;
use crate::log_dir::{GroupStorage, LogDir, LogDirOptions};
use crate::parallel;
use crate::rows::SealedRun;
use crate::runs::{FileBatch, RunEnd, RunWriter};
use millrace_common::ids::Offset;
use parking_lot::Mutex;
use std::ops::Range;
use std::sync::Arc;

/// A long append is written to its file in steps of this size.
const FULL_WRITE_BYTES: u64 = 1 << 20;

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
    let throttle = Mutex::new(throttle);
    let threads = thread_count(&log_dir.options, selections);
    let results = parallel::map("seal", threads, selections, |selected| {
        match copy_entries(files, selected, &mut |bytes| throttle.lock()(bytes)) {
            Err(error) if !error.is_bad_data() => Err(error),
            result => Ok(result),
        }
    })?;

    files.sync()?;
    Ok(results)
}

/// Returns how many files are written at a time. A small append mostly waits for the disk's
/// latency, so it takes more of them to keep the disk busy. More large ones would only lengthen
/// the disk's queue, in which the log's writes wait too.
fn thread_count(options: &LogDirOptions, selections: &[SelectedEntries]) -> usize {
    let bytes: u64 = selections.iter().map(SelectedEntries::bytes).sum();
    let appends_per_write = FULL_WRITE_BYTES * selections.len() as u64 / bytes.max(1);

    let wanted = options.seal_threads * appends_per_write as usize;
    wanted.min(options.seal_files).max(options.seal_threads)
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
