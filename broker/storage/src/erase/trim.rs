//! Removes the records below the log start offset from a group's sealed runs.
//!
//! The run that contains the log start offset is rewritten, and so is the batch that contains it.
//! As in log compaction, both keep their offset ranges. Transaction markers hold no user data and
//! are kept, because the index of aborted transactions refers to them.

use crate::error::Error;
use crate::log_dir::LogDir;
use bytes::Bytes;
use millrace_common::ids::Offset;
use millrace_common::ports::GroupId;
use millrace_wire::batch::{MAX_DECOMPRESSED_BATCH_BYTES, split};

/// A batch cannot be split, verified, decompressed, decoded or rebuilt.
type BatchError = Box<dyn std::error::Error>;

impl LogDir {
    /// Trims a group's runs to the log start offset in its row, which no crash can move back.
    /// Returns false if the group is busy.
    pub(super) fn trim_runs(&self, id: GroupId) -> Result<bool, Error> {
        let checkpoint = self.stored_checkpoint(id).ok_or(Error::UnknownGroup(id))?;
        let log_start = checkpoint.log_start();
        self.expire(&checkpoint)?;
        let (runs, cleaned_to) = self.sealed_runs(id)?;
        let Some(run) = runs.first().filter(|run| run.base_offset < log_start) else {
            return Ok(true);
        };
        if run.next_offset <= log_start {
            return Ok(false);
        }
        let (mut entries, mut is_changed, mut failure) = (Vec::new(), false, None);
        self.scan_run(id, run, &mut |base, data| {
            match trim_entry(data, log_start) {
                Ok(kept) => {
                    is_changed |= kept != data;
                    if !kept.is_empty() {
                        // The run keeps its timestamp, so that it expires when it would have.
                        entries.push((base, Bytes::from(kept), run.max_timestamp_ms));
                    }
                }
                Err(error) => failure = Some(format!("cannot trim offset {base}: {error}")),
            }
            // Stop early if an earlier pass has trimmed the run.
            failure.is_none() && (is_changed || base < log_start)
        })?;
        match failure {
            Some(reason) => Err(Error::Group { group: id, reason }),
            None if is_changed => self.replace_runs(id, &[*run], entries, cleaned_to, None),
            None => Ok(true),
        }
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
            let trimmed = batch.retain_records(MAX_DECOMPRESSED_BATCH_BYTES, |record| {
                header.base_offset + i64::from(record.offset_delta) >= log_start.0
            })?;
            kept.extend_from_slice(trimmed.as_ref().unwrap_or(batch.bytes()));
        }
    }
    Ok(kept)
}
