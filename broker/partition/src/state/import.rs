//! Derives the state after records that a snapshot transfer has imported, if the transfer was
//! interrupted before its snapshot and no leader is left to complete it.

use super::Partition;
use crate::committed::PartitionFault;
use bytes::Bytes;
use millrace_common::ids::Offset;
use millrace_common::ports::Index;
use millrace_wire::batch::split;
use std::ops::Range;

impl Partition {
    /// Returns the snapshot that follows the records imported at `offsets`. `entries` must return
    /// those from the given offset on. Returns `None` if they do not continue the bucket's records.
    pub fn snapshot_after_import<E, I>(
        mut self,
        offsets: Range<Offset>,
        now_ms: i64,
        entries: impl FnOnce(Offset) -> I,
    ) -> Result<Option<Bytes>, E>
    where
        E: From<PartitionFault>,
        I: Iterator<Item = Result<Bytes, E>>,
    {
        let committed = &mut self.committed;
        if !committed.start_import_at(offsets.start) {
            return Ok(None);
        }

        // The batches belong to no entry of this replica's log.
        let index = Index::ZERO;
        for entry in entries(committed.high_watermark) {
            for batch in split(entry?) {
                let batch = batch.map_err(|at| PartitionFault::Batch {
                    index,
                    position: at.position,
                    error: at.error,
                })?;
                let offset = Offset(batch.header().base_offset);
                committed.apply_imported(&batch, now_ms).map_err(|error| {
                    PartitionFault::Control {
                        index,
                        offset,
                        error,
                    }
                })?;
            }
        }

        // Log compaction may have removed the last records.
        committed.high_watermark = committed.high_watermark.max(offsets.end);
        Ok(Some(committed.encode(None)))
    }
}
