//! Copies a log's objects into the partition's own directory, for a restore or an adopted stray.
//!
//! That can take hours, so copies have limits of their own. They share only the rate limits and the
//! memory with uploads, and take turns with them for both.

use super::Pass;
use crate::FailureReason;
use crate::bucket::{Bucket, copy_memory_bytes, object_key};
use crate::error::TaskError;
use crate::restore::objects_of_log;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use millrace_limits::Holder;
use millrace_tiered::writer::BLOCK_BYTES;
use millrace_tiered::{Manifest, ObjectName};
use std::collections::HashSet;
use tokio::sync::{Mutex, Semaphore};

/// How many partitions of a broker are restored at once. Each holds a listing of its objects.
const MAX_CONCURRENT_PARTITIONS: usize = 8;

/// How many objects a broker lets the store copy at once.
const MAX_CONCURRENT_COPIES: usize = 32;

/// A copy that streams through the broker counts as this many, to leave memory for uploads.
const STREAMED_COPY_PERMITS: u32 = 4;

/// The limits on all copies of one broker.
pub(super) struct CopyLimits {
    pub partitions: Semaphore,
    /// Compacted partitions have their own queue. Applications cannot start without their state,
    /// and a source cluster that is running soon replaces their chains.
    pub compacted_partitions: Semaphore,
    objects: Semaphore,
    /// Held by the one copy that is waiting for the rate limits.
    throttle_turn: Mutex<()>,
}

impl Default for CopyLimits {
    fn default() -> CopyLimits {
        CopyLimits {
            partitions: Semaphore::new(MAX_CONCURRENT_PARTITIONS),
            compacted_partitions: Semaphore::new(MAX_CONCURRENT_PARTITIONS),
            objects: Semaphore::new(MAX_CONCURRENT_COPIES),
            throttle_turn: Mutex::default(),
        }
    }
}

impl Pass {
    /// Copies the objects of `manifest` from the directory `from` to the partition's own, except
    /// those that are already there. Returns false if some of them do not exist.
    pub(super) async fn copy_objects(
        &self,
        source: &Bucket,
        from: &str,
        manifest: &Manifest,
    ) -> Result<bool, TaskError> {
        let directory = self.directory().await?;
        let copied = || self.storage.bucket.list_objects(&directory);
        let existing: HashSet<_> = copied().try_collect().await?;

        // This may include orphans, which the first sweep deletes.
        let mut needed = manifest.first_sequence..manifest.next_sequence;
        let listed = source.list_all(from).await?;
        let mut objects: Vec<_> = listed
            .into_iter()
            .filter_map(|object| Some((ObjectName::parse(&object.name)?, object.bytes)))
            .filter(|(name, _)| !existing.contains(name))
            .collect();
        let names = objects.iter().map(|(name, _)| *name).collect();
        let wanted = objects_of_log(source, from, manifest, names).await?;
        objects.retain(|(name, _)| wanted.contains(name));

        // The newest object comes first, because its footer describes the log. The oldest follow,
        // because they expire first.
        objects.sort_by_key(|(name, _)| (name.sequence + 1 < needed.end, name.sequence));
        let mut copies = stream::iter(objects)
            .map(|(name, bytes)| {
                let to = object_key(&directory, name);
                self.copy_object(source, object_key(from, name), to, bytes)
            })
            .buffer_unordered(MAX_CONCURRENT_COPIES);
        while copies.try_next().await?.is_some() {}

        let sequences: HashSet<_> = copied().map_ok(|name| name.sequence).try_collect().await?;
        Ok(needed.all(|sequence| sequences.contains(&sequence)))
    }

    /// Copies one object, unless it no longer exists.
    async fn copy_object(
        &self,
        source: &Bucket,
        from: String,
        to: String,
        bytes: u64,
    ) -> Result<(), TaskError> {
        let storage = &*self.storage;
        let is_streamed = !storage.bucket.can_copy_in_store(source);
        let permits = if is_streamed {
            STREAMED_COPY_PERMITS
        } else {
            1
        };
        let _permits = storage.leaders.copies.objects.acquire_many(permits).await;
        self.throttle_copy(bytes, is_streamed).await?;

        // The pool has a queue for each holder, so no upload waits behind the queued copies.
        let _memory = if is_streamed {
            let holder = Holder::administrator("restore");
            let memory_bytes = copy_memory_bytes(bytes);
            Some(storage.upload_memory.reserve(&holder, memory_bytes).await)
        } else {
            None
        };

        self.positions()?;
        match storage.bucket.copy(source, &from, &to).await {
            Err(error) if error.reason == FailureReason::Missing => Ok(()),
            result => Ok(result?),
        }
    }

    /// Waits until the rate limits allow a whole object, because a download that paused could time
    /// out. All copies together claim one block at a time, as a single upload does.
    async fn throttle_copy(&self, bytes: u64, is_streamed: bool) -> Result<(), TaskError> {
        let storage = &*self.storage;
        let _turn = storage.leaders.copies.throttle_turn.lock().await;
        for position in (0..bytes).step_by(BLOCK_BYTES as usize) {
            self.positions()?;
            let block_bytes = BLOCK_BYTES.min(bytes - position);
            storage.upload_rate.wait(block_bytes).await;
            if is_streamed {
                storage.reader.rate.wait(block_bytes).await;
            }
        }
        Ok(())
    }
}
