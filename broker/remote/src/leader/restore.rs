//! Fills a partition that a restore has created. The metadata names the object to start from, and
//! keeps clients away until the leader reports that it is done. Each step can be repeated, so a new
//! leader simply starts again.

use super::Pass;
use crate::bucket::{Bucket, object_key};
use crate::error::TaskError;
use crate::restore::newest_footer;
use futures_util::TryStreamExt as _;
use millrace_common::ids::Offset;
use millrace_common::ports::Ack;
use millrace_coordinator::OFFSETS_TOPIC;
use millrace_metadata::remote::{PartitionsRestored, RemoteChange, TopicRestore};
use millrace_partition::{AppendOrigin, RestoredLog, TieredCommand, TransactionGuard};
use millrace_process::clock::now_ms;
use millrace_tiered::{Footer, ObjectName};
use millrace_wire::batch::split;
use tokio::sync::oneshot;

impl Pass {
    pub(super) async fn restore(&self) -> Result<(), TaskError> {
        let storage = &*self.storage;
        // The group coordinator would discard the offsets of topics that do not exist yet.
        let cluster = storage.metadata.image().remote.restore.clone();
        let is_early = self.topic.topic.name == OFFSETS_TOPIC
            && cluster.is_some_and(|restore| !restore.is_complete);
        let Some(restore) = self.topic.topic.restore().filter(|_| !is_early) else {
            return Ok(());
        };

        // Every consumer needs the offsets and the schemas, so they do not queue behind the copies.
        let queue = if restore.is_backup {
            &storage.leaders.store_tasks
        } else if self.topic.config.cleanup_policy.compacts {
            &storage.leaders.copies.compacted_partitions
        } else {
            &storage.leaders.copies.partitions
        };
        let permit = queue.acquire().await;
        if let Some(point) = &restore.point
            && let Some(backup) = point.partitions.get(&self.index)
        {
            self.restore_from_point(restore, point, backup).await?;
        } else {
            self.restore_from_object(restore).await?;
        }
        drop(permit);

        let restored = PartitionsRestored {
            id: self.topic.topic.id.as_bytes().to_vec(),
            partitions: vec![self.index],
            groups: vec![self.handle.group().0],
        };
        storage
            .change_metadata(RemoteChange::PartitionsRestored(restored))
            .await
    }

    async fn restore_from_object(&self, restore: &TopicRestore) -> Result<(), TaskError> {
        let name = restore
            .pending
            .get(&self.index)
            .and_then(|name| ObjectName::parse(name))
            .ok_or_else(|| TaskError::other("the metadata names no valid object"))?;

        if restore.is_backup {
            self.append_backup(&self.directory().await?, name).await
        } else {
            self.continue_log(restore, name, Offset(0)).await
        }
    }

    /// Makes the partition continue the log that ends with the object `newest`, unless it has
    /// records already. The log starts no earlier than at `log_start`.
    pub(super) async fn continue_log(
        &self,
        restore: &TopicRestore,
        newest: ObjectName,
        log_start: Offset,
    ) -> Result<(), TaskError> {
        if self.positions()?.high_watermark > Offset(0) {
            return Ok(());
        }
        let directory = self.directory().await?;
        let (footer, deleted_to) = if restore.source_url.is_empty() {
            (
                self.storage.bucket.footer(&directory, newest).await?,
                Offset(0),
            )
        } else {
            self.copy_log(restore, newest, &directory).await?
        };

        let restored = RestoredLog::new(&footer, directory, log_start.max(deleted_to));
        let command = TieredCommand::Restore(restored.into());
        Ok(self.handle.submit_tiered(command).await?)
    }

    /// Copies the log that ends with the object `newest` from the source cluster. Returns its
    /// footer, and the offset below which that cluster, if it is alive, has deleted objects
    /// meanwhile.
    async fn copy_log(
        &self,
        restore: &TopicRestore,
        newest: ObjectName,
        directory: &str,
    ) -> Result<(Footer, Offset), TaskError> {
        let bucket = &self.storage.bucket;
        let source =
            Bucket::open(&restore.source_url, &self.storage.config).map_err(TaskError::Other)?;
        let from = format!("{}/{}", restore.source_directory, self.index);

        let current_footer = async || {
            let names: Vec<_> = source.list_objects(&from).try_collect().await?;
            let footer = newest_footer(&source, &from, &names, &mut Vec::new()).await?;
            footer.ok_or_else(|| {
                TaskError::Other(format!(
                    "the objects in {} were deleted before they could be copied; delete the topic",
                    source.url(&from)
                ))
            })
        };
        let footer = match bucket.footer(directory, newest).await {
            Err(error) if error.is_damage() => source.footer(&from, newest).await,
            copied => copied,
        };
        let footer = match footer {
            // The object has expired, so the restore ends with a later one, unless it has a fixed end.
            Err(error) if error.is_damage() && restore.point.is_none() => current_footer().await?,
            footer => footer?,
        };

        // The groups' offsets would lie beyond an earlier end, and a log that has diverged from the
        // chosen one has other records.
        let manifest = footer.manifest();
        let last = footer.entry().object;
        if last.sequence < newest.sequence || (last != newest && manifest.protects(newest)) {
            let url = source.url(&object_key(&from, newest));
            return Err(TaskError::Other(format!(
                "{url} has been lost since the restore began; put it back, or delete the topic"
            )));
        }

        let mut log_start = Offset(0);
        if !self.copy_objects(&source, &from, &manifest).await? {
            log_start = current_footer().await?.manifest().deleted_end(&manifest);
            // If even the newest object has expired by now, the next pass chooses a later one.
            let copied = bucket.footer(directory, last).await;
            copied.map_err(|_| TaskError::Interrupted)?;
            tracing::warn!(
                from = source.url(&from),
                %log_start,
                "tiered storage: some objects had expired or were missing when they were copied"
            );
        }
        Ok((footer, log_start))
    }

    /// Appends those batches of a backup that the log does not have yet.
    async fn append_backup(&self, directory: &str, name: ObjectName) -> Result<(), TaskError> {
        let bucket = &self.storage.bucket;
        let footer = bucket.footer(directory, name).await?;
        for location in Vec::from_iter(footer.blocks()) {
            let block = bucket.block(directory, &footer, &location).await?;
            for batch in split(block.records).flatten() {
                if batch.header().base_offset < self.positions()?.log_end.0 {
                    continue;
                }
                // Like a coordinator's, these appends have no producer, and are valid in one term.
                let (sender, receiver) = oneshot::channel();
                self.handle.append_from(
                    AppendOrigin::Coordinator { term: self.term },
                    TransactionGuard::None,
                    batch.into_bytes(),
                    now_ms(),
                    Ack::Committed { voters: 1 },
                    move |result| drop(sender.send(result)),
                );
                receiver
                    .await
                    .map_err(|_| TaskError::Interrupted)?
                    .map_err(TaskError::other)?;
            }
        }
        let is_committed = self.positions()?.high_watermark.0 >= footer.entry().next_offset;
        is_committed.ok_or(TaskError::Interrupted)
    }
}
