//! The manifest: the list of a partition's objects.
//!
//! Every checkpoint of a partition encodes its manifest, so the list must stay short. After every
//! 32nd sequence number, the entries of those 32 objects are *folded* into one entry. That entry
//! points at the newest of them, whose footer still lists them all. Folded entries are folded again
//! in the same way. A petabyte in one partition thus takes at most 155 entries, and a search reads
//! at most five footers.
//!
//! Retention deletes the oldest objects first, so the footer that a folded entry points at outlives
//! every object that it lists. In case that footer is lost, the entry also names the second newest
//! object, whose footer lists all objects but the lost one.

use crate::{FormatError, ObjectName};
use bytes::Bytes;
use millrace_common::ids::Offset;
use millrace_common::ports::Term;
use prost::Message as _;
use serde::{Deserialize, Serialize};
use std::ops::Range;

/// The number of entries that are folded into one.
const FOLD_FACTOR: u64 = 32;

/// Folding leaves fewer entries than this for any sequence number.
const MAX_ENTRIES: usize = 512;

/// Older recoveries are merged beyond this number.
const MAX_RECOVERIES: usize = 16;

/// Limits sequence numbers and sizes that are read from the bucket, so that sums cannot overflow.
const MAX_COUNTER: u64 = 1 << 62;

/// One object, or a folded range of consecutive objects.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub struct ManifestEntry {
    /// The newest object of the range.
    #[prost(message, required, tag = "1")]
    pub object: ObjectName,
    /// The byte position of the footer in that object.
    #[prost(uint64, tag = "2")]
    pub footer_position: u64,
    /// How often the entry has been folded. It is 0 for a single object.
    #[prost(uint32, tag = "3")]
    pub level: u32,
    #[prost(uint64, tag = "4")]
    pub first_sequence: u64,
    #[prost(int64, tag = "5")]
    pub base_offset: i64,
    /// The offset after the last record. It equals `base_offset` if there are no records.
    #[prost(int64, tag = "6")]
    pub next_offset: i64,
    /// The record bytes that the partition had ever uploaded before this range.
    #[prost(uint64, tag = "7")]
    pub bytes_before: u64,
    /// The same count after this range.
    #[prost(uint64, tag = "8")]
    pub bytes_after: u64,
    /// The largest record timestamp, or -1.
    #[prost(sint64, tag = "9")]
    pub max_timestamp_ms: i64,
    /// The time from which `retention.ms` counts. A batch without a timestamp counts from its
    /// upload.
    #[prost(sint64, tag = "10")]
    pub retention_time_ms: i64,
    /// The second newest object of a folded range. A listing of the bucket could not identify it,
    /// because orphans have the same sequence numbers as committed objects.
    #[prost(message, optional, tag = "11")]
    pub fallback: Option<FooterLocation>,
}

/// An object, and the byte position of its footer.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message, Serialize, Deserialize)]
pub struct FooterLocation {
    #[prost(message, required, tag = "1")]
    pub object: ObjectName,
    #[prost(uint64, tag = "2")]
    pub position: u64,
}

/// A point at which the partition continued from a replica that may have lacked committed entries,
/// as after an unclean election. Earlier leaders may have committed objects that it never saw.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub struct Recovery {
    /// The first term after the recovery.
    #[prost(uint64, tag = "1")]
    pub term: u64,
    /// The surviving replica's next sequence number.
    #[prost(uint64, tag = "2")]
    pub sequence: u64,
    /// The end of the records that the surviving replica knew to be in the bucket.
    #[prost(int64, tag = "3")]
    pub end_offset: i64,
    /// The term of the surviving replica's newest object.
    #[prost(uint64, tag = "4")]
    pub known_term: u64,
}

impl Recovery {
    /// Returns true if the surviving replica cannot know whether the object was committed. That
    /// applies to the later objects of its own log, and to all objects of a log that replaced it.
    pub fn protects(&self, object: ObjectName) -> bool {
        self.may_have_lost(object) || (self.known_term < object.term && object.term < self.term)
    }

    /// Returns true if the object may hold records that this recovery left out of the log.
    pub fn may_have_lost(&self, object: ObjectName) -> bool {
        object.term < self.term && object.sequence >= self.sequence
    }
}

/// The default value is the manifest of a partition that has never uploaded.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Manifest {
    /// The directory of the objects, relative to the bucket's URL.
    #[prost(string, tag = "1")]
    pub directory: String,
    /// Consecutive by offset and by sequence number.
    #[prost(message, repeated, tag = "2")]
    pub entries: Vec<ManifestEntry>,
    #[prost(uint64, tag = "3")]
    pub next_sequence: u64,
    /// The term of the leader that wrote this manifest.
    #[prost(uint64, tag = "4")]
    pub term: u64,
    /// The log start offset when the newest object was uploaded.
    #[prost(int64, tag = "5")]
    pub log_start: i64,
    /// The oldest object that is needed from `log_start` on. Older objects may be deleted.
    #[prost(uint64, tag = "6")]
    pub first_sequence: u64,
    /// The [`ManifestEntry::bytes_before`] of that object.
    #[prost(uint64, tag = "7")]
    pub expired_bytes: u64,
    /// The leader's clock when it began to upload the newest object.
    #[prost(int64, tag = "8")]
    pub uploaded_at_ms: i64,
    /// Oldest first.
    #[prost(message, repeated, tag = "9")]
    pub recoveries: Vec<Recovery>,
}

impl Manifest {
    pub fn term(&self) -> Term {
        Term(self.term)
    }

    pub fn has_objects(&self) -> bool {
        !self.entries.is_empty()
    }

    /// Returns the offset after the last uploaded record, or 0 if there are no objects.
    pub fn end_offset(&self) -> Offset {
        Offset(self.entries.last().map_or(0, |last| last.next_offset))
    }

    /// Returns an upper bound for the timestamps in `offsets`, if any of them is in an object.
    pub fn timestamp_bound(&self, offsets: &Range<Offset>) -> Option<i64> {
        let overlaps = |entry: &&ManifestEntry| {
            entry.base_offset.max(offsets.start.0) < entry.next_offset.min(offsets.end.0)
        };
        self.entries
            .iter()
            .filter(overlaps)
            .map(|entry| entry.max_timestamp_ms)
            .max()
    }

    /// Returns the record bytes that the partition has ever uploaded.
    pub fn uploaded_bytes(&self) -> u64 {
        let last = self.entries.last();
        last.map_or(self.expired_bytes, |last| last.bytes_after)
    }

    /// Returns the record bytes in the objects that have not expired.
    pub fn stored_bytes(&self) -> u64 {
        self.uploaded_bytes().saturating_sub(self.expired_bytes)
    }

    /// Returns true if the bucket still describes records that are now below `log_start`.
    pub fn has_outdated_log_start(&self, log_start: Offset) -> bool {
        self.log_start < log_start.min(self.end_offset()).0
    }

    /// Returns true if this manifest may replace `current` in a partition that starts at
    /// `log_start`: it takes the next sequence number, and leaves no gap after the earlier objects.
    pub fn follows(&self, current: &Manifest, log_start: Offset) -> bool {
        let is_complete = |first: &ManifestEntry| {
            first.base_offset <= log_start.0 && self.end_offset() >= current.end_offset()
        };
        self.next_sequence == current.next_sequence + 1
            && self.entries.first().is_none_or(is_complete)
    }

    /// Returns the successor without any objects, for a topic that is no longer tiered. It
    /// takes a sequence number, so that an upload that is still running cannot be committed.
    pub fn cleared(&self, term: Term) -> Manifest {
        Manifest {
            entries: Vec::new(),
            next_sequence: self.next_sequence + 1,
            first_sequence: self.next_sequence + 1,
            term: term.0,
            expired_bytes: self.uploaded_bytes(),
            ..self.clone()
        }
    }

    /// Records a [`Recovery`] whose first term is `term`, unless this manifest is more recent.
    pub fn note_recovery(&mut self, term: Term) {
        let recorded = self.recoveries.last().map_or(0, |last| last.term);
        if term <= self.term.max(recorded) {
            return;
        }
        self.recoveries.push(Recovery {
            term: term.0,
            sequence: self.next_sequence,
            end_offset: self.end_offset().0,
            known_term: self.term,
        });
        if self.recoveries.len() > MAX_RECOVERIES {
            // The merged entry protects every object that either of the two protected.
            let oldest = self.recoveries.remove(0);
            let merged = &mut self.recoveries[0];
            (merged.sequence, merged.known_term) = (oldest.sequence, oldest.known_term);
        }
    }

    /// Returns true if one of the recoveries [protects](Recovery::protects) the object.
    pub fn protects(&self, object: ObjectName) -> bool {
        self.recovery_protecting(object).is_some()
    }

    /// Returns the oldest recovery that protects the object.
    pub fn recovery_protecting(&self, object: ObjectName) -> Option<&Recovery> {
        self.recoveries
            .iter()
            .find(|recovery| recovery.protects(object))
    }

    /// Returns the offset up to which an `earlier` manifest of the partition describes the same
    /// records as this one. That is its end, unless a recovery has made the two logs diverge.
    pub fn shared_end(&self, earlier: &Manifest) -> Offset {
        let newest = earlier.entries.last();
        let Some(recovery) = newest.and_then(|entry| self.recovery_protecting(entry.object)) else {
            return earlier.end_offset();
        };

        // The other log may have diverged first, in a recovery that the survivor never saw.
        let end = earlier
            .recoveries
            .iter()
            .filter(|other| other.term > recovery.known_term)
            .fold(recovery.end_offset, |end, other| end.min(other.end_offset));
        Offset(end.max(0))
    }

    /// Returns the offset below which this log may have deleted the objects of `earlier`. Beyond
    /// the records that they share, its log start says nothing about the other log.
    pub fn deleted_end(&self, earlier: &Manifest) -> Offset {
        Offset(self.log_start).min(self.shared_end(earlier))
    }

    /// Folds the newest entries as far as the last sequence number calls for, but not beyond
    /// `max_level`.
    pub(crate) fn fold(&mut self, max_level: u32) {
        for level in 1..=max_level {
            let objects = FOLD_FACTOR.checked_pow(level);
            let Some(objects) = objects.filter(|count| self.next_sequence.is_multiple_of(*count))
            else {
                return;
            };
            let first_sequence = self.next_sequence.saturating_sub(objects);
            let is_older = |entry: &ManifestEntry| entry.object.sequence < first_sequence;
            let older = self.entries.partition_point(is_older);
            let folded = self
                .entries
                .drain(older..)
                .reduce(|range, next| ManifestEntry {
                    first_sequence: range.first_sequence,
                    base_offset: range.base_offset,
                    bytes_before: range.bytes_before,
                    max_timestamp_ms: range.max_timestamp_ms.max(next.max_timestamp_ms),
                    retention_time_ms: range.retention_time_ms.max(next.retention_time_ms),
                    fallback: next.fallback.or(Some(FooterLocation {
                        object: range.object,
                        position: range.footer_position,
                    })),
                    ..next
                });
            self.entries
                .extend(folded.map(|entry| ManifestEntry { level, ..entry }));
        }
    }

    pub fn to_bytes(&self) -> Bytes {
        self.encode_to_vec().into()
    }

    pub fn from_bytes(bytes: &[u8]) -> Result<Manifest, FormatError> {
        let manifest = Manifest::decode(bytes)?;
        manifest.validate()?;
        Ok(manifest)
    }

    /// Checks what the other methods rely on. A valid manifest stays valid when it is folded, and
    /// when an object is added to it.
    pub fn validate(&self) -> Result<(), FormatError> {
        let is_valid = |entry: &ManifestEntry| {
            (0..=entry.next_offset).contains(&entry.base_offset)
                && entry.next_offset.unsigned_abs() < MAX_COUNTER
                && (entry.bytes_before..MAX_COUNTER).contains(&entry.bytes_after)
                && (entry.first_sequence..self.next_sequence).contains(&entry.object.sequence)
        };
        let are_consecutive = |pair: &[ManifestEntry]| {
            pair[0].next_offset == pair[1].base_offset
                && pair[0].bytes_after == pair[1].bytes_before
                && pair[0].object.sequence + 1 == pair[1].first_sequence
        };
        let matches_bounds = |(first, last): (&ManifestEntry, &ManifestEntry)| {
            (first.base_offset..=last.next_offset).contains(&self.log_start)
                && self.first_sequence <= first.object.sequence
                && self.next_sequence == last.object.sequence + 1
        };
        let entries = &self.entries;
        let ends = self.entries.first().zip(self.entries.last());
        if (self.first_sequence..MAX_COUNTER).contains(&self.next_sequence)
            && self.expired_bytes < MAX_COUNTER
            && self.uploaded_at_ms >= 0
            && self.recoveries.len() <= MAX_RECOVERIES
            && entries.len() <= MAX_ENTRIES
            && entries.iter().all(is_valid)
            && entries.windows(2).all(are_consecutive)
            && ends.is_none_or(matches_bounds)
        {
            Ok(())
        } else {
            Err(FormatError::Inconsistent("manifest entries"))
        }
    }
}
