//! Uploads a partition's records, one object at a time.
//!
//! **Invariant:** the manifest that lists an object is proposed only after the store has confirmed
//! the object. Replicas drop only records that a committed manifest lists.

use super::Pass;
use crate::blocking;
use crate::error::TaskError;
use crate::upload::UPLOAD_HOLDER;
use futures_util::TryStreamExt as _;
use millrace_common::ids::Offset;
use millrace_partition::TieredCommand;
use millrace_process::clock::now_ms;
use millrace_tiered::schedule::UploadPolicy;
use millrace_tiered::writer::BLOCK_BYTES;
use millrace_tiered::{ObjectWriter, search};
use std::time::Instant;

/// The records that may be uploaded now.
#[derive(Default)]
pub(super) struct UploadPlan {
    /// The records end here, at or below the last stable offset.
    upto: Offset,
    estimated_bytes: u64,
    is_due: bool,
}

impl Pass {
    fn policy(&self) -> UploadPolicy {
        let config = &self.topic.config;
        let tiering = &self.topic.config.tiering;
        UploadPolicy::new(
            (config.segment_bytes.into(), config.segment_ms),
            (tiering.local_retention_bytes, tiering.local_retention_ms),
        )
    }

    /// Fails if the partition has records in a bucket, but this one has none of its objects. An
    /// upload would then split the log between two stores. This lists the objects once in a term.
    pub(super) async fn check_is_same_store(&self, log_start: Offset) -> Result<(), TaskError> {
        let bucket = &self.storage.bucket;
        let manifest = self.manifest();
        let has_records = manifest.has_objects() && log_start < manifest.end_offset();
        if has_records && !self.state.lock().has_checked_store {
            let _permit = self.storage.leaders.store_tasks.acquire().await;
            let mut objects = std::pin::pin!(bucket.list_objects(&manifest.directory));
            if objects.try_next().await?.is_none() {
                return Err(TaskError::Other(format!(
                    "{} has none of the objects of this partition; revert any change of the URL, \
                     the endpoint or the account",
                    bucket.url(&manifest.directory)
                )));
            }
        }
        self.state.lock().has_checked_store = true;
        Ok(())
    }

    /// Returns true if an object, even without records, should tell a restore where the log starts
    /// now. Only then can the objects before that offset be deleted.
    fn is_log_start_due(&self, log_start: Offset) -> bool {
        // Expired records can wait, because they would expire again after a restore. Records that
        // DeleteRecords has removed cannot, and an earlier leader may have served such a request.
        // Neither can records that expired under other retention settings.
        let inherited = *self.state.lock().first_log_start.get_or_insert(log_start);
        let requested = self.handle.requested_log_start().max(inherited);

        self.handle.view().manifest().is_some_and(|manifest| {
            let has_waited = self
                .policy()
                .is_expiry_due(manifest.uploaded_at_ms, now_ms());
            manifest.has_outdated_log_start(log_start)
                && (has_waited || manifest.has_outdated_log_start(requested))
        })
    }

    /// Uploads an object if one is due. Returns true if it was full, so that more may be waiting.
    pub(super) async fn upload_if_due(&self, plan: UploadPlan) -> Result<bool, TaskError> {
        let log_start = self.positions()?.log_start;
        let is_log_start_due = self.is_log_start_due(log_start);
        if !(plan.is_due || is_log_start_due) || !self.can_upload() {
            return Ok(false);
        }
        let upload = Box::pin(async {
            self.check_is_same_store(log_start).await?;
            self.upload(&plan).await
        });
        let result = upload.await;
        let mut state = self.state.lock();
        match result {
            // The records after a full object wait their own time, unless they fill another.
            Ok(true) => state.pending_since_ms = None,
            // An upload for the log start also takes the records that were not due yet.
            Ok(false) if plan.estimated_bytes > 0 => {
                (state.pending_since_ms, state.due_since) = (None, None);
            }
            Ok(false) => {}
            // The store may have the object all the same, or may still receive it.
            Err(_) => (state.full_sweep_at, state.may_have_late_objects) = (None, true),
        }
        result
    }

    /// Keeps the partition's lag current during a slow pass. Returns when the leadership has ended.
    pub(super) async fn keep_measuring(&self) {
        while self.positions().is_ok() {
            tokio::time::sleep(self.storage.task_interval()).await;
            // A failure must not cancel the pass, which reports those of its own measurements.
            let _ = Box::pin(self.plan_upload()).await;
        }
    }

    /// Gives the partition its own copy of objects that are in another topic's directory. That is
    /// the case if a stray was adopted as a separate topic. Two logs cannot share a directory,
    /// because each would delete the other's objects as orphans.
    pub(super) async fn move_into_own_directory(&self) -> Result<(), TaskError> {
        let manifest = self.handle.view().manifest();
        let Some(manifest) = manifest.filter(|manifest| manifest.has_objects()) else {
            return Ok(());
        };
        let directory = self.directory().await?;
        if directory == manifest.directory {
            return Ok(());
        }
        let _permit = self.storage.leaders.copies.partitions.acquire().await;
        if !self.can_upload() {
            return Err(TaskError::Interrupted);
        }
        let bucket = &self.storage.bucket;
        let from = &manifest.directory;
        if !self.copy_objects(bucket, from, &manifest).await? {
            tracing::error!(
                from = bucket.url(from),
                to = bucket.url(&directory),
                "tiered storage: cannot copy the missing objects of an adopted replica"
            );
        }
        // An object without records commits a manifest that has the new directory.
        self.upload(&UploadPlan::default()).await.map(drop)
    }

    /// Measures the records that are not in the bucket, and updates the partition's lag.
    pub(super) async fn plan_upload(&self) -> Result<UploadPlan, TaskError> {
        let positions = self.positions()?;
        let from = positions.upload_start();
        let now_ms = now_ms();
        let tiering = &self.topic.config.tiering;
        if from >= positions.high_watermark || !tiering.is_enabled || tiering.is_paused {
            self.state.lock().clear_lag();
            return Ok(UploadPlan::default());
        }

        let limit = self
            .storage
            .points
            .participant
            .tiered_limit(self.handle.group());
        let last_stable = limit.map_or(positions.last_stable, |end| end.min(positions.last_stable));

        let _permit = self.storage.leaders.measurements.acquire().await;
        let handle = self.handle.clone();
        let measured = blocking(move || {
            let eligible_end = handle.end_of_copy_lag(from..positions.high_watermark, now_ms)?;
            let stable_end = eligible_end.min(last_stable);
            let [pending, eligible, stable] = [positions.high_watermark, eligible_end, stable_end]
                .map(|end| handle.estimate_bytes(from..end));
            Ok::<_, millrace_replica::ReadError>((stable_end, pending?, eligible?, stable?))
        });
        let (upto, pending_bytes, eligible_bytes, stable_bytes) = measured.await??;

        let mut state = self.state.lock();
        // A new leader does not know how long the records have waited. Counting from the last
        // upload keeps frequent leader changes from postponing the next one.
        let last_upload = self
            .handle
            .view()
            .manifest()
            .filter(|it| it.has_objects() && !state.has_measured);
        let first_seen_ms = last_upload.map_or(now_ms, |it| it.uploaded_at_ms.min(now_ms));
        let waited_ms = now_ms - *state.pending_since_ms.get_or_insert(first_seen_ms);
        (state.pending_bytes, state.has_measured) = (pending_bytes, true);

        // An open transaction delays the upload without making it less due, so it shows as lag.
        let policy = self.policy();
        let due_since = state.due_since.unwrap_or_else(Instant::now);
        state.due_since = policy
            .is_due(eligible_bytes, waited_ms)
            .then_some(due_since);

        Ok(UploadPlan {
            upto,
            estimated_bytes: stable_bytes,
            is_due: policy.is_due(stable_bytes, waited_ms),
        })
    }

    async fn upload(&self, plan: &UploadPlan) -> Result<bool, TaskError> {
        let storage = &*self.storage;
        let object_bytes = self.policy().object_bytes;
        self.directory().await?;
        // The estimate assumes that the records of a sealed run have the same size.
        let max_bytes = object_bytes.min(2 * plan.estimated_bytes + BLOCK_BYTES);
        let memory = storage.reserve_for_upload(UPLOAD_HOLDER, max_bytes).await;
        if !self.can_upload() {
            return Err(TaskError::Interrupted);
        }
        let log_start = self.positions()?.log_start;
        let manifest = self.manifest();
        let footers = storage.footers.of(&manifest.directory);
        let first_live = search::first_live(&footers, &manifest, log_start).await;
        let attempt = (self.term, crate::upload::next_attempt());
        let writer = ObjectWriter::new(&manifest, log_start, first_live, attempt, now_ms());
        let mut upload = storage.begin_upload(&manifest.directory, writer, memory);
        while upload.writer.next_offset() < plan.upto && !upload.writer.is_full(max_bytes) {
            self.positions()?;
            let handle = self.handle.clone();
            let from = upload.writer.next_offset();
            let upto = plan.upto;
            let (records, aborted) =
                blocking(move || handle.read_stable(from, upto, BLOCK_BYTES)).await??;
            // Compaction, before the topic was tiered, has removed the remaining records.
            if records.is_empty() {
                break;
            }
            upload.push(records, &aborted).await?;
        }
        let is_full = upload.writer.is_full(max_bytes);
        let footer = upload.finish(self.handle.view().epoch_records()).await?;
        self.submit(TieredCommand::SetManifest(footer.manifest().into()))
            .await?;
        Ok(is_full)
    }
}
