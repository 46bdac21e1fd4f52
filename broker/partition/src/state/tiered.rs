//! Turns the commands of tiered storage into raft entries.

use super::Partition;
use super::mirror::{Prepared, mirrored_entry};
use crate::command::{Output, PartitionRejection, TieredCommand};
use crate::mirror::check_end;
use crate::tail::{PendingEntry, UncommittedTail};
use bytes::Bytes;
use millrace_common::entry::{EntryHeader, EntryKind, MirrorProgress};
use millrace_common::ids::Offset;
use millrace_common::ports::PreparedCommand;

impl Partition {
    /// `apply` checks each command again, because entries that are still in flight may come first.
    /// The caller therefore learns the outcome from the partition's state, and not from the output.
    pub(super) fn prepare_tiered(
        &self,
        tail: &UncommittedTail,
        command: TieredCommand,
    ) -> Result<Prepared, PartitionRejection> {
        let committed = &self.committed;
        let done = Ok((PreparedCommand::Done(Output::Tiered), None));

        let (kind, offset, data) = match command {
            TieredCommand::SetLocalStart(offset) => {
                let offset = offset.min(committed.tiered_end());
                if offset <= committed.local_start {
                    return done;
                }
                (EntryKind::LocalStart, offset, Bytes::new())
            }
            TieredCommand::SetManifest(manifest) => {
                // This is the only fencing of a deposed leader's upload.
                if manifest.term() != tail.term {
                    let term = manifest.term();
                    return Err(PartitionRejection::NotLeader { term });
                }
                // Every replica would go offline when it applied an invalid manifest.
                if manifest.validate().is_err() || !committed.accepts(&manifest) {
                    return Err(PartitionRejection::StaleManifest);
                }
                let end = manifest.end_offset();
                (EntryKind::Manifest, end, manifest.to_bytes())
            }
            TieredCommand::Restore(restored) => {
                if tail.log_end > Offset(0) {
                    return done;
                }
                let term = restored.manifest.term();
                if tail.term <= term {
                    return Err(PartitionRejection::NotLeader { term });
                }
                let end = restored.manifest.end_offset();
                (EntryKind::Restore, end, restored.encode())
            }
            TieredCommand::AppendRestored(append) => {
                check_end(append.expected_end, tail.log_end)?;
                if append.batches.is_empty() {
                    return done;
                }
                // The partition has no mirror state, so only the log start has an effect.
                let progress = MirrorProgress {
                    source_epoch: -1,
                    log_start: append.source.start.min(append.end),
                    caught_up_ms: -1,
                    source_end: append.source.end,
                    needs_verification: false,
                };
                return Ok(mirrored_entry(tail, *append, progress));
            }
            TieredCommand::EndRestore {
                expected_end,
                now_ms,
            } => {
                check_end(expected_end, tail.log_end)?;
                return Ok(self.prepare_abort_markers(tail, EntryKind::EndRestore, now_ms));
            }
        };

        let header = EntryHeader::without_records(kind, offset);
        let prepared = PreparedCommand::Entry {
            context: header.encode(),
            data,
            output: Output::Tiered,
        };
        let pending = match kind {
            EntryKind::LocalStart => PendingEntry::LocalStart(offset),
            _ => PendingEntry::Tiered {
                log_end: header.end_offset_after(tail.log_end),
            },
        };
        Ok((prepared, Some(pending)))
    }
}
