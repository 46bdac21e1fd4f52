//! A *chain* is the sequence of objects that backs up a partition's local records for restore
//! points. Its objects have the format of tiered objects, and each footer lists the earlier ones.
//!
//! Unlike tiered objects, they may have records of open transactions, no consumer reads them, and
//! raft does not know them. A restore point names the newest object of each chain, and the
//! partition's leader continues from there.
//!
//! **Invariant:** a partition's `first_sequence` never decreases from one point to the next, not
//! even when a new chain replaces the old one. The oldest point that is kept thus says which
//! objects may be deleted.

use crate::manifest::FooterLocation;
use crate::{Footer, Manifest, ManifestEntry};
use millrace_wire::batch::headers;
use serde::{Deserialize, Serialize};

/// When a chain's size is compared with its partition's, each object counts for this much more than
/// its records, because a restore needs two requests for it.
const OBJECT_OVERHEAD_BYTES: u64 = 16 << 10;

/// The chain of a compacted partition may be this much larger than twice the partition.
const SLACK_BYTES: u64 = 8 * OBJECT_OVERHEAD_BYTES;

#[derive(Clone, Copy, PartialEq, Eq, prost::Message, Serialize, Deserialize)]
pub struct Chain {
    /// The newest object, or `None` if no object is needed.
    #[prost(message, optional, tag = "1")]
    pub head: Option<FooterLocation>,
    /// The sequence numbers of the objects that are needed.
    #[prost(uint64, tag = "2")]
    pub first_sequence: u64,
    #[prost(uint64, tag = "3")]
    pub next_sequence: u64,
    /// The offsets that the objects cover.
    #[prost(int64, tag = "4")]
    pub start: i64,
    #[prost(int64, tag = "5")]
    pub end: i64,
    /// The size of the records in the objects that are needed.
    #[prost(uint64, tag = "6")]
    pub bytes: u64,
    /// When the chain was begun, in Unix time.
    #[prost(int64, tag = "7")]
    pub begun_ms: i64,
    /// The last batch of the newest object, by which a new leader recognizes its own log.
    #[prost(message, required, tag = "8")]
    pub last_batch: BatchFingerprint,
}

#[derive(Clone, Copy, PartialEq, Eq, prost::Message, Serialize, Deserialize)]
pub struct BatchFingerprint {
    #[prost(int64, tag = "1")]
    pub base_offset: i64,
    #[prost(fixed32, tag = "2")]
    pub crc: u32,
}

impl BatchFingerprint {
    pub fn of_last(batches: &[u8]) -> Option<BatchFingerprint> {
        headers(batches).last().map(|batch| BatchFingerprint {
            base_offset: batch.base_offset,
            crc: batch.crc,
        })
    }
}

impl Chain {
    /// Returns a chain without objects that begins at `start`, and that can replace this one.
    pub fn successor(&self, start: i64, now_ms: i64) -> Chain {
        Chain {
            head: None,
            first_sequence: self.next_sequence,
            next_sequence: self.next_sequence,
            start,
            end: start,
            bytes: 0,
            begun_ms: now_ms,
            last_batch: BatchFingerprint::default(),
        }
    }

    /// Returns the manifest that the first object of this chain follows.
    ///
    /// The sequence numbers start at the clock. They thus exceed those of any chain that an earlier
    /// leader began and abandoned, so that the objects of such a chain get deleted.
    pub fn first_manifest(&self, now_ms: i64) -> Manifest {
        let sequence = self.next_sequence.max(now_ms.unsigned_abs());
        Manifest {
            first_sequence: sequence,
            next_sequence: sequence,
            ..Manifest::default()
        }
    }

    /// Adds the object that has `footer`.
    pub fn push(&mut self, footer: &Footer) {
        let entry = footer.entry();
        let manifest = footer.manifest();
        self.head = Some(FooterLocation {
            object: entry.object,
            position: entry.footer_position,
        });
        self.first_sequence = self.first_sequence.max(manifest.first_sequence);
        self.next_sequence = manifest.next_sequence;
        self.end = entry.next_offset;
        self.bytes = manifest.stored_bytes();
    }

    /// Drops the records below `start`. `first_live` is the oldest object of `manifest` with
    /// later records, if there is one.
    pub fn trim(&mut self, start: i64, manifest: &Manifest, first_live: Option<ManifestEntry>) {
        self.start = start;
        self.end = self.end.max(start);
        if let Some(first) = first_live {
            self.first_sequence = self.first_sequence.max(first.first_sequence);
            self.bytes = manifest.uploaded_bytes().saturating_sub(first.bytes_before);
        } else {
            self.head = None;
            self.first_sequence = self.next_sequence;
            self.bytes = 0;
        }
    }

    /// Returns true if compaction has left the partition so much smaller than the chain that a new
    /// chain is worth its upload. Each byte is then uploaded at most about twice.
    pub fn outweighs(&self, partition_bytes: u64) -> bool {
        let objects = self.next_sequence - self.first_sequence;
        let weight = self
            .bytes
            .saturating_add(objects.saturating_mul(OBJECT_OVERHEAD_BYTES));
        weight > 2 * partition_bytes + SLACK_BYTES
    }
}
