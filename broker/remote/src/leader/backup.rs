//! Keeps the newest state of the compacted topics that every recovery needs: the committed offsets
//! with the start offsets of share groups, and the topics in
//! `millrace.remote.storage.schema.topics`.
//!
//! A backup is one object with the partition's committed records, numbered from 0 and without
//! transactions. A restore can therefore append its batches as they are.

use super::Pass;
use crate::blocking;
use crate::error::TaskError;
use crate::upload::Upload;
use bytes::{Bytes, BytesMut};
use futures_util::TryStreamExt as _;
use millrace_common::aborted::AbortedTransaction;
use millrace_common::ids::Offset;
use millrace_common::ports::Term;
use millrace_coordinator::OFFSETS_TOPIC;
use millrace_group::share::ShareGroupBackup;
use millrace_process::clock::now_ms;
use millrace_tiered::ObjectName;
use millrace_tiered::writer::BLOCK_BYTES;
use millrace_wire::batch::{MAX_DECOMPRESSED_BATCH_BYTES, split};
use millrace_wire::group_records::GroupRecord;
use millrace_wire::{BatchBuilder, BatchSettings};
use std::time::{Duration, Instant};

/// The previous backup is kept, because a restore may be reading it.
const KEPT_BACKUPS: usize = 2;

impl Pass {
    pub(super) async fn back_up(&self) -> Result<(), TaskError> {
        let storage = &*self.storage;
        let is_offsets = self.topic.topic.name == OFFSETS_TOPIC;
        // Offsets change all the time. A schema changes rarely, and records are useless without it.
        let interval = if is_offsets {
            storage.backup_interval()
        } else {
            Duration::ZERO
        };

        // Offsets come from the coordinator, which leaves out those of open transactions. One
        // group's open transaction therefore need not delay the backup of the other groups.
        let positions = self.positions()?;
        let end = if is_offsets {
            positions.high_watermark
        } else {
            positions.last_stable
        };

        let last = self.state.lock().backed_up;
        let is_recent = last.is_some_and(|(_, at)| at.elapsed() < interval);
        if end == Offset(0) || is_recent || !self.can_upload() {
            return Ok(());
        }

        // The start offsets of share groups advance without a new record in the offsets topic.
        let previous = self.state.lock().backed_up_share_groups.clone();
        let share_groups = if is_offsets {
            let backups = storage
                .groups
                .share_group_backups(self.index as i32, &previous);
            backups.await.map_err(|_| TaskError::Interrupted)?
        } else {
            Vec::new()
        };
        if share_groups == previous && last.is_some_and(|(offset, _)| offset == end) {
            return Ok(());
        }

        // The backups from before a recovery may have records that it lost, so they are kept. The
        // old offsets are not offered to a restore, because they do not match the recovered logs.
        let manifest = self.handle.view().manifest().unwrap_or_default();
        let recorded = manifest.recoveries.last().map_or(0, |last| last.term);
        let recovery_term = self.recovery_term().max(Term(recorded));
        let diverged_at = (!is_offsets).then_some(recovery_term);

        let directory = self.directory().await?;
        let sequence = end.0.unsigned_abs();
        let mut upload = storage
            .begin_backup(&directory, sequence, self.term, diverged_at)
            .await;
        if is_offsets {
            // This read confirms the coordinator's leadership, for the share groups too.
            let records = storage.groups.offset_records(self.index as i32).await;
            let mut records = records.map_err(|_| TaskError::Interrupted)?;
            records.extend(share_groups.iter().flat_map(ShareGroupBackup::records));
            push_records(&mut upload, records).await?;
        } else {
            self.push_log(&mut upload, end).await?;
        }
        upload.finish(Vec::new()).await?;
        self.state.lock().backed_up = Some((end, Instant::now()));
        self.state.lock().backed_up_share_groups = share_groups;

        let mut obsolete: Vec<ObjectName> = storage
            .bucket
            .list_objects(&directory)
            .try_collect()
            .await?;
        let terms = recovery_term..=self.term;
        obsolete.retain(|name| terms.contains(&name.term()));
        obsolete.sort_by_key(ObjectName::recency);
        obsolete.truncate(obsolete.len().saturating_sub(KEPT_BACKUPS));
        storage.bucket.delete(&directory, obsolete).await?;
        Ok(())
    }

    async fn push_log(&self, upload: &mut Upload<'_>, end: Offset) -> Result<(), TaskError> {
        let mut from = self.positions()?.local_start;
        while from < end {
            self.positions()?;
            let handle = self.handle.clone();
            let base = upload.writer.next_offset();
            let read = blocking(move || {
                let (records, aborted) = handle.read_stable(from, end, BLOCK_BYTES)?;
                let next = millrace_replica::next_offset(&records, from);
                Ok::<_, TaskError>((renumber(records, &aborted, from, base)?, next))
            });
            let (records, next) = read.await??;
            // Compaction has removed the remaining records.
            if next == from {
                break;
            }
            upload.push(records, &[]).await?;
            from = next;
        }
        Ok(())
    }
}

/// Rebuilds the committed records at or above `from` as plain batches that begin at `base`.
fn renumber(
    batches: Bytes,
    aborted: &[AbortedTransaction],
    from: Offset,
    mut base: Offset,
) -> Result<Bytes, TaskError> {
    let mut renumbered = BytesMut::new();
    for batch in split(batches).flatten() {
        let header = batch.header();
        let is_aborted = aborted.iter().any(|transaction| {
            let offsets = transaction.first_offset..transaction.last_offset;
            transaction.producer_id == header.producer_id
                && offsets.contains(&Offset(header.base_offset))
        });
        if is_aborted || header.attributes.is_control() {
            continue;
        }

        let mut builder = BatchBuilder::new(BatchSettings {
            base_offset: base.0,
            compression: header.attributes.compression().map_err(TaskError::other)?,
            ..BatchSettings::default()
        });
        let records = batch.records(MAX_DECOMPRESSED_BATCH_BYTES);
        for record in records.map_err(TaskError::other)? {
            let mut record = record.map_err(TaskError::other)?;
            if header.base_offset + i64::from(record.offset_delta) >= from.0 {
                record.offset_delta = builder.record_count() as i32;
                builder.push_record(header.timestamp_ms(&record), record);
            }
        }

        if builder.record_count() > 0 {
            base = base + i64::from(builder.record_count());
            renumbered.extend_from_slice(&builder.build().map_err(TaskError::other)?);
        }
    }
    Ok(renumbered.freeze())
}

/// Adds records of the offsets topic to a backup.
pub(crate) async fn push_records(
    upload: &mut Upload<'_>,
    records: Vec<GroupRecord>,
) -> Result<(), TaskError> {
    let mut records = records.into_iter().peekable();
    while records.peek().is_some() {
        let mut builder = BatchBuilder::new(BatchSettings {
            base_offset: upload.writer.next_offset().0,
            ..BatchSettings::default()
        });
        while (builder.size_bytes() as u64) < BLOCK_BYTES / 2
            && let Some(record) = records.next()
        {
            let (key, value) = record.encode().map_err(TaskError::other)?;
            builder.push(now_ms(), Some(&key), value.as_deref());
        }
        let batch = builder.build().map_err(TaskError::other)?;
        upload.push(batch, &[]).await?;
    }
    Ok(())
}
