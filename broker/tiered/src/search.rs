//! Searches in a partition's objects. A search starts in the manifest, and reads a footer for each
//! folded entry that it has to look into.

use crate::{BlockLocation, Footer, Manifest, ManifestEntry, ObjectName};
use millrace_common::ids::Offset;
use std::ops::Range;
use std::sync::Arc;

/// Provides the footers of one partition's objects: the bucket, or a fake in tests.
pub trait FooterSource {
    type Error;

    /// Returns the footer of the object that `entry` points at.
    fn footer(
        &self,
        entry: &ManifestEntry,
    ) -> impl Future<Output = Result<Arc<Footer>, Self::Error>> + Send;
}

/// The failure to read the footer of a folded entry.
struct UnreadableFooter<E> {
    folded: Box<ManifestEntry>,
    error: E,
}

/// Returns the oldest object that `matches`. It must also hold for every folded entry that contains
/// such an object.
async fn first_object<S: FooterSource>(
    source: &S,
    manifest: &Manifest,
    matches: impl Fn(&ManifestEntry) -> bool,
) -> Result<Option<ManifestEntry>, UnreadableFooter<S::Error>> {
    let mut remaining: Vec<ManifestEntry> = manifest.entries.iter().rev().copied().collect();
    while let Some(entry) = remaining.pop() {
        if entry.object.sequence < manifest.first_sequence || !matches(&entry) {
            continue;
        }
        if entry.level == 0 {
            return Ok(Some(entry));
        }
        let parts = match source.footer(&entry).await {
            Ok(footer) => footer.unfold(&entry),
            Err(error) => {
                unfold_from_fallback(source, &entry)
                    .await
                    .ok_or_else(|| UnreadableFooter {
                        folded: Box::new(entry),
                        error,
                    })?
            }
        };
        remaining.extend(parts.into_iter().rev());
    }
    Ok(None)
}

/// Returns the parts of a folded entry without reading its own footer, or `None` if the footer of
/// its [`ManifestEntry::fallback`] cannot be read either.
async fn unfold_from_fallback<S: FooterSource>(
    source: &S,
    folded: &ManifestEntry,
) -> Option<Vec<ManifestEntry>> {
    let location = folded.fallback?;
    let fallback = ManifestEntry {
        object: location.object,
        footer_position: location.position,
        ..*folded
    };
    let footer = source.footer(&fallback).await.ok()?;

    // The unreadable object covers the rest of the range, so that no search skips its records. It
    // keeps the timestamps of the whole range, which are upper bounds for its own.
    let mut parts = footer.unfold(folded);
    parts.push(ManifestEntry {
        level: 0,
        first_sequence: folded.object.sequence,
        base_offset: footer.entry().next_offset,
        bytes_before: footer.entry().bytes_after,
        fallback: None,
        ..*folded
    });
    Some(parts)
}

/// Returns the oldest object with records at or above `log_start`. If a footer cannot be read, it
/// returns the folded entry that contains that object, so that a damaged object cannot stop
/// uploads.
pub async fn first_live<S: FooterSource>(
    source: &S,
    manifest: &Manifest,
    log_start: Offset,
) -> Option<ManifestEntry> {
    first_object(source, manifest, |entry| entry.next_offset > log_start.0)
        .await
        .unwrap_or_else(|unreadable| Some(*unreadable.folded))
}

/// Returns the object that was committed with `sequence`, unless it has expired.
pub async fn by_sequence<S: FooterSource>(
    source: &S,
    manifest: &Manifest,
    sequence: u64,
) -> Result<Option<ManifestEntry>, S::Error> {
    let contains =
        |entry: &ManifestEntry| (entry.first_sequence..=entry.object.sequence).contains(&sequence);
    first_object(source, manifest, contains)
        .await
        .map_err(|unreadable| unreadable.error)
}

/// Returns true if the object is part of the manifest's log, or an orphan of it. The objects that a
/// recovery left behind are neither, although the log has reused their sequence numbers.
pub async fn may_need<S: FooterSource>(
    source: &S,
    manifest: &Manifest,
    object: ObjectName,
) -> Result<bool, S::Error> {
    let sequences = manifest.first_sequence..manifest.next_sequence;
    if !sequences.contains(&object.sequence) || object.term > manifest.term {
        return Ok(false);
    }
    if !manifest.protects(object) {
        return Ok(true);
    }

    // Merged recoveries also protect the objects that this log committed between them.
    let committed = by_sequence(source, manifest, object.sequence).await?;
    Ok(committed.is_some_and(|entry| entry.object == object))
}

/// Returns the first block that overlaps `offsets` and whose largest timestamp is at least
/// `timestamp_ms`, with its object's footer. With `i64::MIN`, any block matches.
pub async fn first_block<S: FooterSource>(
    source: &S,
    manifest: &Manifest,
    offsets: Range<Offset>,
    timestamp_ms: i64,
) -> Result<Option<(Arc<Footer>, BlockLocation)>, S::Error> {
    let mut from = offsets.start;
    loop {
        let matches = |range: Range<Offset>, max_timestamp_ms: i64| {
            range.start.max(from) < range.end.min(offsets.end) && max_timestamp_ms >= timestamp_ms
        };
        let found = first_object(source, manifest, |entry| {
            let range = Offset(entry.base_offset)..Offset(entry.next_offset);
            matches(range, entry.max_timestamp_ms)
        });
        let Some(entry) = found.await.map_err(|unreadable| unreadable.error)? else {
            return Ok(None);
        };
        let footer = source.footer(&entry).await?;
        let block = footer
            .blocks()
            .find(|block| matches(block.offsets.clone(), block.max_timestamp_ms));
        if let Some(block) = block {
            return Ok(Some((footer, block)));
        }
        // Only blocks outside the range had such a timestamp.
        from = Offset(entry.next_offset);
    }
}

/// Returns the largest timestamp of the blocks that begin at or above `from`, or -1.
pub async fn max_timestamp<S: FooterSource>(
    source: &S,
    manifest: &Manifest,
    from: Offset,
) -> Result<i64, S::Error> {
    let mut largest = -1;
    let mut remaining = manifest.entries.clone();
    while let Some(entry) = remaining.pop() {
        if entry.next_offset <= from.0 || entry.max_timestamp_ms <= largest {
            continue;
        }
        if entry.base_offset >= from.0 {
            largest = entry.max_timestamp_ms;
        } else if entry.level > 0 {
            // The entry's fallback would yield only an upper bound.
            remaining.extend(source.footer(&entry).await?.unfold(&entry));
        } else {
            let footer = source.footer(&entry).await?;
            let blocks = footer.blocks().filter(|block| block.offsets.start >= from);
            largest = blocks.fold(largest, |largest, block| {
                largest.max(block.max_timestamp_ms)
            });
        }
    }
    Ok(largest)
}

/// The limits of a topic's total retention, as they apply to its objects.
#[derive(Clone, Copy, Debug)]
pub struct ObjectRetention {
    /// An object expires if all its records are older than this.
    pub cutoff_ms: Option<i64>,
    /// An object expires if the records after it have at least this size.
    pub max_bytes: Option<u64>,
    /// The size of the records that have not been uploaded yet.
    pub pending_bytes: u64,
}

/// Returns the log start offset that retention calls for, or `None` if it need not advance. Like
/// Kafka's segments, objects expire whole.
pub async fn retention_start<S: FooterSource>(
    source: &S,
    manifest: &Manifest,
    log_start: Offset,
    retention: ObjectRetention,
) -> Result<Option<Offset>, S::Error> {
    let total_bytes = manifest.uploaded_bytes() + retention.pending_bytes;
    let is_kept = |entry: &ManifestEntry| {
        let newer_bytes = total_bytes.saturating_sub(entry.bytes_after);
        entry.next_offset > log_start.0
            && retention.max_bytes.is_none_or(|limit| newer_bytes < limit)
            && retention
                .cutoff_ms
                .is_none_or(|cutoff_ms| entry.retention_time_ms >= cutoff_ms)
    };
    let first_kept = first_object(source, manifest, is_kept).await;
    let start = match first_kept {
        Ok(found) => found.map_or(manifest.end_offset(), |entry| Offset(entry.base_offset)),
        // The objects before an unreadable footer can expire without it.
        Err(UnreadableFooter { folded, .. }) if folded.base_offset > log_start.0 => {
            Offset(folded.base_offset)
        }
        Err(unreadable) => return Err(unreadable.error),
    };
    Ok((start > log_start).then_some(start))
}
