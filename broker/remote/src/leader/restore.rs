//! Fills a partition that a restore has created. The metadata names the object to start from, and
//! keeps clients away until the leader reports that it is done. Each step can be repeated, so a new
//! leader simply starts again.

use super::Pass;
use crate::bucket::{Bucket, object_key};
use crate::error::TaskError;
use crate::restore::newest_footer;
use crate::{FailureReason, StoreError};
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use millrace_common::ids::Offset;
use millrace_common::ports::Ack;
use millrace_coordinator::OFFSETS_TOPIC;
use millrace_metadata::remote::{PartitionsRestored, RemoteChange, TopicRestore};
use millrace_partition::{AppendOrigin, RestoredLog, TieredCommand, TransactionGuard};
use millrace_process::clock::now_ms;
use millrace_tiered::ObjectName;
use millrace_wire::batch::split;
use std::collections::HashSet;
use tokio::sync::oneshot;

/// How many objects of one partition are copied at once.
const CONCURRENT_COPIES: usize = 4;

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
        let name = restore.pending.get(&self.index);
        let name = name.and_then(|name| ObjectName::parse(name));
        let name = name.ok_or_else(|| TaskError::other("the metadata names no valid object"))?;
        let directory = self.directory().await?;
        let permit = storage.leaders.store_tasks.acquire().await;
        let is_empty = self.positions()?.high_watermark == Offset(0);
        if restore.is_backup {
            self.append_backup(&directory, name).await?;
        } else if is_empty {
            let mut log_start = Offset(0);
            if !restore.source_url.is_empty() {
                log_start = self.copy_objects(restore, name, &directory).await?;
            }
            let footer = storage.bucket.footer(&directory, name).await?;
            let restored = RestoredLog::new(&footer, directory, log_start);
            let command = TieredCommand::Restore(restored.into());
            self.handle.submit_tiered(command).await?;
        }
        drop(permit);
        let restored = PartitionsRestored {
            id: self.topic.topic.id.as_bytes().to_vec(),
            partitions: vec![self.index],
        };
        storage
            .change_metadata(RemoteChange::PartitionsRestored(restored))
            .await
    }

    /// Copies the objects of the log that ends with `newest`. Returns the offset below which the
    /// source cluster, if it is alive, may have deleted objects before they could be copied.
    async fn copy_objects(
        &self,
        restore: &TopicRestore,
        newest: ObjectName,
        directory: &str,
    ) -> Result<Offset, TaskError> {
        let storage = &*self.storage;
        let source =
            Bucket::open(&restore.source_url, &storage.config).map_err(TaskError::Other)?;
        let source_directory = format!("{}/{}", restore.source_directory, self.index);
        let copied: HashSet<_> = storage.bucket.list_objects(directory).try_collect().await?;
        let copy = async |name: ObjectName| {
            let (from, to) = (
                object_key(&source_directory, name),
                object_key(directory, name),
            );
            let _memory = storage.reserve_for_upload(u64::MAX).await;
            self.positions()?;
            match storage.bucket.copy(&source, &from, &to).await {
                // The object has expired, or the restore has reported it as missing.
                Err(StoreError {
                    reason: FailureReason::Missing,
                    ..
                }) if name != newest => Ok(()),
                result => result.map_err(TaskError::from),
            }
        };
        if !copied.contains(&newest) {
            copy(newest).await?;
        }
        let manifest = storage.bucket.footer(directory, newest).await?.manifest();
        let mut names: Vec<_> = source.list_objects(&source_directory).try_collect().await?;
        // This may include orphans, which the first sweep deletes.
        names.retain(|name| {
            (manifest.first_sequence..newest.sequence).contains(&name.sequence)
                && name.term <= newest.term
                && !copied.contains(name)
        });
        // The oldest objects expire first, so they are copied first.
        names.sort_by_key(|name| name.sequence);
        let copies = Vec::from_iter(names.into_iter().map(|name| Box::pin(copy(name))));
        let mut copies = stream::iter(copies).buffer_unordered(CONCURRENT_COPIES);
        while copies.try_next().await?.is_some() {}
        let listed = storage.bucket.list_objects(directory);
        let sequences: HashSet<_> = listed.map_ok(|name| name.sequence).try_collect().await?;
        if (manifest.first_sequence..newest.sequence).all(|it| sequences.contains(&it)) {
            return Ok(Offset(0));
        }
        let names: Vec<_> = source.list_objects(&source_directory).try_collect().await?;
        let latest = newest_footer(&source, &source_directory, &names, &mut Vec::new()).await?;
        Ok(Offset(
            latest.map_or(0, |footer| footer.manifest().log_start),
        ))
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
                let appended = receiver.await.map_err(|_| TaskError::Interrupted)?;
                appended.map_err(TaskError::other)?;
            }
        }
        let is_committed = self.positions()?.high_watermark.0 >= footer.entry().next_offset;
        is_committed.then_some(()).ok_or(TaskError::Interrupted)
    }
}
