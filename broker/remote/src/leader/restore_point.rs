//! Fills a partition from a restore point.
//!
//! The tiered objects with which the point begins are copied, as in any restore. The batches after
//! them are appended at their original offsets, so the replicas find the transactions in them as
//! usual. Those that are still open at the end are aborted.

use super::Pass;
use crate::StoreError;
use crate::bucket::Bucket;
use crate::error::TaskError;
use crate::footers::FooterCache;
use crate::points::catalog;
use bytes::Bytes;
use millrace_common::ids::Offset;
use millrace_limits::Holder;
use millrace_metadata::remote::{PointRestore, TopicRestore};
use millrace_partition::TieredCommand;
use millrace_partition::mirror::{MirrorAppend, SourceLog};
use millrace_process::clock::now_ms;
use millrace_replica::AppendError;
use millrace_tiered::point::chain_directory;
use millrace_tiered::writer::BLOCK_BYTES;
use millrace_tiered::{Block, Manifest, ObjectName, PartitionBackup, search};
use millrace_wire::batch::headers;
use millrace_wire::mirror::empty_batch;
use std::ops::Range;
use uuid::Uuid;

/// The objects are read in order, so only the footers on the way to one of them are needed.
const FOOTER_CACHE_BYTES: usize = 256 << 10;

/// The place from which one partition is restored.
struct PointSource<'a> {
    point: &'a PointRestore,
    footers: FooterCache,
    topic_directory: String,
    /// The offsets that the restored partition gets.
    log_start: Offset,
    end: Offset,
}

impl Pass {
    pub(super) async fn restore_from_point(
        &self,
        restore: &TopicRestore,
        point: &PointRestore,
        backup: &PartitionBackup,
    ) -> Result<(), TaskError> {
        let storage = &*self.storage;
        let mut bucket = (*storage.bucket).clone();
        let mut topic_directory = self.topic_directory().await?;
        if !restore.source_url.is_empty() {
            bucket =
                Bucket::open(&restore.source_url, &storage.config).map_err(TaskError::Other)?;
            topic_directory = restore.source_directory.clone();
        }
        let mut source = PointSource {
            point,
            footers: FooterCache::new(bucket, FOOTER_CACHE_BYTES),
            topic_directory,
            log_start: Offset(backup.log_start),
            end: Offset(backup.end),
        };

        // If the newest tiered object is gone, the next step looks for its records elsewhere.
        if let Some(tiered) = backup.tiered
            && let Err(error) = self
                .continue_log(restore, tiered.newest, source.log_start)
                .await
            && !error.is_damage()
        {
            return Err(error);
        }
        self.append_records(&mut source, backup).await?;

        // Compaction may have removed the last records, but their offsets must not be used again.
        if self.positions()?.log_end < source.end {
            self.append_batches(&source, empty_batch(source.end.0 - 1))
                .await?;
        }

        // An earlier leader may have finished already. The transactions are then those of clients.
        let expected_end = self.positions()?.log_end;
        let image = storage.metadata.image();
        let topic = image.stored_topic(&self.topic.topic.id);
        if topic.is_some_and(|topic| topic.is_restoring(self.index as i32)) {
            let command = TieredCommand::EndRestore {
                expected_end,
                now_ms: now_ms(),
            };
            self.handle.submit_tiered(command).await?;
        }
        Ok(())
    }

    async fn append_records(
        &self,
        source: &mut PointSource<'_>,
        planned: &PartitionBackup,
    ) -> Result<(), TaskError> {
        let mut backup = planned.clone();
        loop {
            let error = match self.append_backup_of_point(source, &backup).await {
                Err(error) if error.is_damage() => error,
                result => return result,
            };

            // A source cluster that is running deletes the objects of a point when that ends.
            match self.find_later_backup(source, planned).await? {
                Some(later) if later != backup => backup = later,
                _ => {
                    return Err(TaskError::Other(format!(
                        "{error}; put the object back, or delete the topic and restore it again, \
                         from another restore point or with --skip-damaged"
                    )));
                }
            }
            if Offset(backup.log_start) > self.positions()?.log_end.max(source.log_start) {
                source.log_start = Offset(backup.log_start).min(source.end);
                tracing::warn!(
                    topic = self.topic.topic.name,
                    partition = self.index,
                    log_start = %source.log_start,
                    "tiered storage: some objects had expired or were missing when they were copied"
                );
            }
        }
    }

    /// Returns the partition's backup in the source's newest point, if the planned point has ended,
    /// and if that backup has the same records, as far as they have not expired.
    async fn find_later_backup(
        &self,
        source: &PointSource<'_>,
        planned: &PartitionBackup,
    ) -> Result<Option<PartitionBackup>, TaskError> {
        let bucket = &source.footers.bucket;
        let directory = &source.point.cluster_directory;
        let names = catalog::list(bucket, directory).await?;
        let has_ended = names.iter().all(|name| name.time_ms > source.point.time_ms);
        let Some(newest) = names.last().filter(|_| has_ended) else {
            return Ok(None);
        };

        let point = catalog::read(bucket, directory, *newest).await?;
        let topic_id = Uuid::from_slice(&source.point.topic_id).unwrap_or_default();
        let is_compacted = self.topic.config.cleanup_policy.compacts;
        let has_same_records = |later: &&PartitionBackup| {
            later.recovery_term == planned.recovery_term
                && later.end >= planned.end
                && (!is_compacted || later.chain.begun_ms == planned.chain.begun_ms)
        };
        Ok(point
            .partition(topic_id, self.index)
            .filter(has_same_records)
            .cloned())
    }

    /// Appends those records of `backup` that the partition needs and does not have yet.
    async fn append_backup_of_point(
        &self,
        source: &PointSource<'_>,
        backup: &PartitionBackup,
    ) -> Result<(), TaskError> {
        if let Some(tiered) = backup.tiered {
            let directory = format!("{}/{}", source.topic_directory, self.index);
            let end = source.end.min(Offset(tiered.end));
            self.append_objects(source, &directory, tiered.newest, end)
                .await?;
        }
        if let Some(head) = backup.chain.head {
            let directory = chain_directory(&source.topic_directory, self.index);
            self.append_objects(source, &directory, head.object, source.end)
                .await?;
        }
        Ok(())
    }

    /// Appends the records below `end` from the objects that the footer of `newest` lists.
    async fn append_objects(
        &self,
        source: &PointSource<'_>,
        directory: &str,
        newest: ObjectName,
        end: Offset,
    ) -> Result<(), TaskError> {
        let mut from = self.positions()?.log_end.max(source.log_start);
        if from >= end {
            return Ok(());
        }
        let manifest = match source.footers.bucket.footer(directory, newest).await {
            Ok(footer) => footer.manifest(),
            Err(error) => return self.skip_if_damaged(source, error, from..end),
        };

        let storage = &*self.storage;
        let holder = Holder::administrator("restore");
        while from < end {
            // An append copies the batches of the block.
            let _memory = storage
                .upload_memory
                .reserve(&holder, 2 * BLOCK_BYTES as usize)
                .await;
            from = match read_block(source, directory, &manifest, from..end).await {
                Ok(None) => end,
                Ok(Some(block)) => {
                    storage.upload_rate.wait(block.records.len() as u64).await;
                    storage.reader.rate.wait(block.records.len() as u64).await;
                    self.append_block(source, &block, from).await?;
                    block.offsets.end
                }
                Err(error) => {
                    let footers = source.footers.of(directory);
                    let object = search::first_live(&footers, &manifest, from).await;
                    let next = object.map_or(end, |object| Offset(object.next_offset));
                    self.skip_if_damaged(source, error, from..next)?;
                    next
                }
            };
        }
        Ok(())
    }

    /// Fails with `error`, unless the user has chosen to do without damaged objects.
    fn skip_if_damaged(
        &self,
        source: &PointSource<'_>,
        error: StoreError,
        offsets: Range<Offset>,
    ) -> Result<(), TaskError> {
        if !(error.is_damage() && source.point.skips_damaged) {
            return Err(error.into());
        }
        tracing::warn!(
            topic = self.topic.topic.name,
            partition = self.index,
            "tiered storage: restoring without the offsets {} to {}: {error}",
            offsets.start,
            offsets.end + -1
        );
        Ok(())
    }

    /// Appends the batches of a block from `from` on, in as few log entries as possible.
    async fn append_block(
        &self,
        source: &PointSource<'_>,
        block: &Block,
        mut from: Offset,
    ) -> Result<(), TaskError> {
        while from < block.offsets.end.min(source.end) {
            let (batches, next) = block.read(from, self.handle.max_entry_bytes() as u64);
            let in_point =
                headers(&batches).take_while(|batch| batch.next_offset() <= source.end.0);
            let length: usize = in_point.map(|batch| batch.size_bytes).sum();
            if length > 0 {
                self.append_batches(source, batches.slice(..length)).await?;
            }
            from = next;
        }
        Ok(())
    }

    async fn append_batches(
        &self,
        source: &PointSource<'_>,
        batches: Bytes,
    ) -> Result<(), TaskError> {
        let log = SourceLog {
            topic_id: Uuid::nil(),
            start: source.log_start,
            end: source.end,
        };
        let log_end = self.positions()?.log_end;
        let append =
            MirrorAppend::new(log, log_end, batches, now_ms()).map_err(TaskError::other)?;

        match self.handle.append_restored(append).await {
            Ok(()) => Ok(()),
            Err(AppendError::Failed(error)) => Err(error.into()),
            Err(error) => Err(TaskError::other(error)),
        }
    }
}

/// Downloads the first block that has any of `offsets`.
async fn read_block(
    source: &PointSource<'_>,
    directory: &str,
    manifest: &Manifest,
    offsets: Range<Offset>,
) -> Result<Option<Block>, StoreError> {
    let footers = source.footers.of(directory);
    let Some((footer, location)) =
        search::first_block(&footers, manifest, offsets, i64::MIN).await?
    else {
        return Ok(None);
    };
    let block = source
        .footers
        .bucket
        .block(directory, &footer, &location)
        .await?;
    Ok(Some(block))
}
