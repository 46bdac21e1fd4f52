//! Builds one object, block by block. The caller sends each block to the bucket as it goes, so an
//! upload never holds a whole object in memory.

use crate::footer::BlockRecord;
use crate::{EpochRecord, Footer, Manifest, ManifestEntry, ObjectName};
use millrace_common::aborted::AbortedTransaction;
use millrace_common::ids::Offset;
use millrace_common::ports::Term;
use millrace_wire::batch::headers;
use std::collections::BTreeMap;

/// The size of a block, and thus of a download. Only a single larger batch exceeds it.
pub const BLOCK_BYTES: u64 = 1 << 20;

/// An object ends early at this many aborted transactions, to keep its footer small.
const MAX_ABORTED: usize = 8192;

/// A footer lists at most this many leader epochs. The oldest are left out.
const MAX_EPOCHS: usize = 16_384;

#[derive(Debug)]
pub struct ObjectWriter {
    /// The next manifest, still without this object.
    manifest: Manifest,
    entry: ManifestEntry,
    blocks: Vec<BlockRecord>,
    /// By the offset of their markers.
    aborted: BTreeMap<Offset, AbortedTransaction>,
    is_backup: bool,
}

impl ObjectWriter {
    /// Begins the object that follows those in `current`. `first_live` is the result of
    /// [`crate::search::first_live`] for `log_start`.
    pub fn new(
        current: &Manifest,
        log_start: Offset,
        first_live: Option<ManifestEntry>,
        (term, attempt): (Term, u64),
        now_ms: i64,
    ) -> ObjectWriter {
        let sequence = current.next_sequence;
        let base = current.end_offset().max(log_start);
        let entry = ManifestEntry {
            object: ObjectName {
                sequence,
                term: term.0,
                attempt,
            },
            footer_position: 0,
            level: 0,
            first_sequence: sequence,
            base_offset: base.0,
            next_offset: base.0,
            bytes_before: current.uploaded_bytes(),
            bytes_after: current.uploaded_bytes(),
            max_timestamp_ms: -1,
            retention_time_ms: -1,
            fallback: None,
        };

        let first = first_live.unwrap_or(entry);
        // The search result may be a folded entry that begins with objects that have expired.
        let mut manifest = Manifest {
            next_sequence: sequence + 1,
            term: term.0,
            log_start: log_start.0,
            first_sequence: first.first_sequence.max(current.first_sequence),
            expired_bytes: first.bytes_before.max(current.expired_bytes),
            uploaded_at_ms: now_ms,
            ..current.clone()
        };
        manifest
            .entries
            .retain(|entry| entry.object.sequence >= first.first_sequence);

        ObjectWriter {
            manifest,
            entry,
            blocks: Vec::new(),
            aborted: BTreeMap::new(),
            is_backup: false,
        }
    }

    /// Marks the object as [`Footer::is_backup`].
    pub fn for_backup(self) -> ObjectWriter {
        let is_backup = true;
        ObjectWriter { is_backup, ..self }
    }

    pub fn name(&self) -> ObjectName {
        self.entry.object
    }

    /// Returns the offset at which the next block must begin.
    pub fn next_offset(&self) -> Offset {
        Offset(self.entry.next_offset)
    }

    /// Returns true if the object should take no more blocks.
    pub fn is_full(&self, max_bytes: u64) -> bool {
        self.entry.footer_position >= max_bytes || self.aborted.len() >= MAX_ABORTED
    }

    /// Adds a block: at least one whole batch, read from [`Self::next_offset`]. The block of a tiered
    /// object ends below the last stable offset, and `aborted` are the aborted transactions with
    /// records in it.
    pub fn push(&mut self, records: &[u8], aborted: &[AbortedTransaction]) {
        let mut block = BlockRecord {
            next_offset: self.entry.next_offset,
            bytes: records.len() as u32,
            crc32c: crc32c::crc32c(records),
            max_timestamp_ms: -1,
        };
        let entry = &mut self.entry;
        for batch in headers(records) {
            block.next_offset = batch.next_offset();
            // A batch that compaction has emptied keeps a timestamp that no record has.
            if batch.record_count > 0 {
                block.max_timestamp_ms = block.max_timestamp_ms.max(batch.max_timestamp_ms);
            }
            let time_ms = match batch.max_timestamp_ms {
                ..0 => self.manifest.uploaded_at_ms,
                timestamp_ms => timestamp_ms,
            };
            entry.retention_time_ms = entry.retention_time_ms.max(time_ms);
        }
        debug_assert!(block.next_offset > entry.next_offset);
        entry.next_offset = block.next_offset;
        entry.max_timestamp_ms = entry.max_timestamp_ms.max(block.max_timestamp_ms);
        entry.footer_position += records.len() as u64;
        entry.bytes_after += records.len() as u64;
        self.blocks.push(block);
        let by_marker = |transaction: &AbortedTransaction| (transaction.last_offset, *transaction);
        self.aborted.extend(aborted.iter().map(by_marker));
    }

    /// Returns the footer, whose bytes complete the object. `epochs` are those of the whole log.
    pub fn finish(mut self, mut epochs: Vec<EpochRecord>) -> Footer {
        epochs.retain(|epoch| epoch.start_offset <= self.entry.next_offset);
        epochs.drain(..epochs.len().saturating_sub(MAX_EPOCHS));
        self.manifest.entries.push(self.entry);
        let aborted = self.aborted.values();
        Footer {
            unfolded: self.manifest,
            blocks: self.blocks,
            aborted: aborted.flat_map(AbortedTransaction::encode).collect(),
            epochs,
            is_backup: self.is_backup,
        }
    }
}
