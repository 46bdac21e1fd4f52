//! Removes the records below the log start offset from a group's sealed runs.
//!
//! The run that contains the log start offset is rewritten, and so is the batch that contains it.
//! As in log compaction, both keep their offset ranges. Transaction markers hold no user data and
//! are kept, because the index of aborted transactions refers to them.

use crate::compact::{self, RunEntry, RunReplacement};
use crate::error::Error;
use crate::log_dir::{LogDir, RunStore};
use crate::retention;
use crate::rows::SealedRun;
use crate::seal::Checkpoint;
use bytes::Bytes;
use millrace_common::ids::Offset;
use millrace_common::ports::RaftGroupId;
use millrace_wire::batch::{MAX_DECOMPRESSED_BATCH_BYTES, split};

/// A batch cannot be split or verified.
type BatchError = Box<dyn std::error::Error>;

/// Returns the size of the runs that trimming a group may drop or rewrite.
pub(super) fn bytes_to_trim(log_dir: &LogDir, checkpoint: &Checkpoint) -> u64 {
    let log_start = checkpoint.log_start();
    log_dir
        .groups
        .sealed_runs(checkpoint.group)
        .map_or(0, |(runs, _)| {
            runs.iter()
                .filter(|run| run.base_offset < log_start)
                .map(|run| run.bytes)
                .sum()
        })
}

/// Trims runs to the log start offsets of stored checkpoints, which no crash can move back. The
/// groups share their syncs. Returns those that are busy.
pub(super) fn trim_runs(
    log_dir: &LogDir,
    checkpoints: &[Checkpoint],
) -> Result<Vec<RaftGroupId>, Error> {
    retention::expire_groups(log_dir, checkpoints, u64::MAX)?;

    let mut busy = Vec::new();
    let mut replacements = Vec::new();
    for checkpoint in checkpoints {
        let id = checkpoint.group;
        let log_start = checkpoint.log_start();
        let Ok(group) = log_dir.groups.get(id) else {
            continue;
        };
        let (first, cleaned_to) = {
            let sealed = group.sealed.lock();
            (sealed.runs.first().copied(), sealed.row.cleaned_to)
        };
        let Some(run) = first.filter(|run| run.base_offset < log_start) else {
            continue;
        };
        if run.next_offset <= log_start {
            busy.push(id);
            continue;
        }

        match group.if_still_listed(&run, trim_run(&log_dir.runs, id, &run, log_start)) {
            Ok(Some(Some(entries))) => replacements.push(RunReplacement {
                group,
                old: vec![run],
                entries,
                cleaned_to,
                purged_to: None,
            }),
            Ok(Some(None)) | Err(Error::UnknownGroup(_)) => {}
            // Sealing has copied or expired the run in the meantime.
            Ok(None) => busy.push(id),
            Err(error) => return Err(error),
        }
    }

    busy.extend(compact::replace_runs_of_groups(log_dir, replacements)?);
    Ok(busy)
}

/// Returns what remains of a run, or `None` if it has no records below `log_start`.
fn trim_run(
    runs: &RunStore,
    id: RaftGroupId,
    run: &SealedRun,
    log_start: Offset,
) -> Result<Option<Vec<RunEntry>>, Error> {
    let mut entries = Vec::new();
    let mut is_changed = false;
    let mut failure = None;
    runs.scan(id, run, &mut |base, data| {
        match trim_entry(data, log_start) {
            Ok(kept) => {
                is_changed |= kept != data;
                if !kept.is_empty() {
                    // The run keeps its timestamp, so that it expires when it would have.
                    entries.push(RunEntry {
                        base,
                        batches: Bytes::from(kept),
                        max_timestamp_ms: run.max_timestamp_ms,
                    });
                }
            }
            Err(error) => failure = Some(format!("cannot trim offset {base}: {error}")),
        }
        // Stop early if an earlier pass has trimmed the run.
        failure.is_none() && (is_changed || base < log_start)
    })?;
    match failure {
        Some(reason) => Err(Error::Group { group: id, reason }),
        None => Ok(is_changed.then_some(entries)),
    }
}

/// Returns an entry's batches without the records below `log_start`.
fn trim_entry(entry: &[u8], log_start: Offset) -> Result<Vec<u8>, BatchError> {
    let mut kept = Vec::new();
    for batch in split(Bytes::copy_from_slice(entry)) {
        let batch = batch?;
        let header = batch.header();
        if header.base_offset >= log_start.0 || header.attributes.is_control() {
            kept.extend_from_slice(batch.bytes());
        } else if header.next_offset() > log_start.0 {
            batch.verify_crc()?;
            let trimmed = batch.retain_records(MAX_DECOMPRESSED_BATCH_BYTES, |record| {
                header.base_offset + i64::from(record.offset_delta) >= log_start.0
            });
            // The records of a mirror were never decoded. An intact batch of malformed records is
            // kept whole, so that it cannot fail the erasure of the whole directory.
            let trimmed = trimmed.unwrap_or_default();
            kept.extend_from_slice(trimmed.as_ref().unwrap_or(batch.bytes()));
        }
    }
    Ok(kept)
}
