//! Removes records from the bucket. Retention, DeleteRecords and disabling only change the
//! partition's replicated state. A *sweep* then lists the partition's directory, and deletes the
//! objects that this state no longer needs.

use super::Pass;
use crate::error::TaskError;
use crate::restore::diverged_logs;
use crate::{blocking, stats};
use futures_util::TryStreamExt as _;
use millrace_common::ids::Offset;
use millrace_process::clock::{self, now_ms};
use millrace_tiered::search::{self, ObjectRetention};
use millrace_tiered::{Manifest, ObjectName, sweep};
use std::time::{Duration, Instant};

/// Finds an object that the store accepted later than any timeout would suggest.
const FULL_SWEEP_INTERVAL: Duration = Duration::from_secs(24 * 60 * 60);

impl Pass {
    /// Advances the log start past the objects that the topic's total retention has expired.
    pub(super) async fn enforce_retention(&self) -> Result<(), TaskError> {
        let config = self.handle.config();
        let positions = self.positions()?;
        let ms = |ms: i64| Duration::from_millis(ms.unsigned_abs());
        let interval = ms(self.storage.config.log_retention_check_interval_ms);
        // After a restore of the metadata, this is the time to correct an outdated retention.
        let initial_delay = ms(self.storage.config.log_initial_task_delay_ms);
        let checked_at = self.state.lock().retention_checked_at;
        if positions.log_start >= positions.tiered_end
            || (config.retention_ms, config.retention_bytes) == (None, None)
            || !config.cleanup_policy.is_delete()
            || self.storage.started_at.elapsed() < initial_delay
            || !clock::is_trusted()
            || checked_at.is_some_and(|at| at.elapsed() < interval)
        {
            return Ok(());
        }
        self.state.lock().retention_checked_at = Some(Instant::now());

        let _permit = self.storage.leaders.store_tasks.acquire().await;
        let manifest = self.manifest();
        let handle = self.handle.clone();
        let pending = manifest.end_offset()..positions.high_watermark;
        let retention = ObjectRetention {
            cutoff_ms: config.retention_ms.map(|ms| now_ms().saturating_sub(ms)),
            max_bytes: config.retention_bytes,
            pending_bytes: blocking(move || handle.estimate_bytes(pending)).await??,
        };
        let footers = self.storage.footers.of(&manifest.directory);
        let start = search::retention_start(&footers, &manifest, positions.log_start, retention);
        // The wait may have been long, and the limits may have been raised since.
        if let Some(offset) = start.await?.filter(|_| self.handle.config() == config) {
            self.advance_log_start(offset).await?;
        }
        Ok(())
    }

    async fn advance_log_start(&self, offset: Offset) -> Result<(), TaskError> {
        self.positions()?;
        let group = self.handle.group();
        tracing::info!(%group, %offset, "tiered storage: advancing log start");
        self.handle.expire_records(offset).await?;
        Ok(())
    }

    /// Deletes the objects of a topic that is no longer tiered, once [`crate::disabling`] has
    /// removed them from the manifest.
    pub(super) async fn handle_disabled(&self) -> Result<(), TaskError> {
        if self.manifest().has_objects() && !self.topic.topic.is_tiering_disabled_with_deletion() {
            // This happens after metadata is restored from before tiering was enabled.
            return Err(TaskError::other(
                "it has records in the bucket, where retention has stopped because \
                 remote.storage.enable is false; set it to true, or set \
                 remote.log.delete.on.disable=true to delete them",
            ));
        }
        self.sweep_if_due().await
    }

    /// Returns the sequence number from which restore points may need the partition's objects.
    /// Disabling tiered storage overrides them, unless the topic is still listed for backup.
    fn first_sequence_of_points(&self) -> u64 {
        let is_disabled = !self.topic.config.tiering.is_enabled && !self.manifest().has_objects();
        let config = self.storage.current_config();
        if is_disabled && !config.lists_for_backup(&self.topic.topic.name) {
            return u64::MAX;
        }
        let kept = self.storage.points.kept().unwrap_or_default();
        let oldest = kept.oldest_backup(self.topic.topic.id, self.index);
        oldest.map_or(0, |backup| backup.first_tiered_sequence)
    }

    pub(super) async fn sweep_if_due(&self) -> Result<(), TaskError> {
        let committed = self.handle.view().manifest();
        let needed_from = self.first_sequence_of_points();
        let first_sequence =
            committed.map_or(0, |manifest| manifest.first_sequence.min(needed_from));
        let (is_full, has_expired) = {
            let state = self.state.lock();
            let is_full = state.full_sweep_at.is_none_or(|at| at <= Instant::now());
            (is_full, first_sequence > state.swept_to)
        };
        if !(is_full || has_expired) {
            return Ok(());
        }

        // Metadata that was recovered may have missed the topic's first upload.
        if self.can_upload() && !self.manifest().recoveries.is_empty() {
            self.directory().await?;
        }

        let _permit = self.storage.leaders.store_tasks.acquire().await;
        self.positions()?;
        let bucket = &self.storage.bucket;
        let manifest = self.manifest();
        // A topic without a directory has never uploaded, in any term that the metadata knows of.
        if manifest.directory.is_empty() || !self.can_upload() {
            return Ok(());
        }

        let is_wanted = |name: &ObjectName| {
            let is_expired = name.sequence < manifest.first_sequence;
            std::future::ready(Ok(is_expired || is_full || bucket.is_file_system()))
        };
        let listed: Vec<_> = bucket
            .list_objects(&manifest.directory)
            .try_take_while(is_wanted)
            .try_collect()
            .await?;
        if is_full {
            self.skip_lost_deletions(&manifest, &listed).await?;
        }

        let footers = self.storage.footers.of(&manifest.directory);
        let mut deletable = sweep::deletable(&footers, &manifest, self.term, &listed).await;
        deletable.retain(|name| !(needed_from..manifest.first_sequence).contains(&name.sequence));
        let count = bucket.delete(&manifest.directory, deletable).await?;
        stats::add(&self.storage.stats.deleted_objects, count);
        self.state.lock().swept_to = manifest.first_sequence.min(needed_from);

        if is_full {
            // The report comes last, so that an unreadable object cannot stop the deletions.
            self.report_diverged_logs(&manifest, &listed).await?;
            let mut state = self.state.lock();
            let delay = if std::mem::take(&mut state.may_have_late_objects) {
                self.storage.delete_delay().min(FULL_SWEEP_INTERVAL)
            } else {
                FULL_SWEEP_INTERVAL
            };
            state.full_sweep_at = Some(Instant::now() + delay);
        }
        Ok(())
    }

    /// Counts and logs the records that recoveries have left behind in the bucket.
    async fn report_diverged_logs(
        &self,
        manifest: &Manifest,
        listed: &[ObjectName],
    ) -> Result<(), TaskError> {
        let bucket = &self.storage.bucket;
        let directory = &manifest.directory;
        let logs = diverged_logs(bucket, directory, manifest, listed, &mut Vec::new()).await?;

        // The restore that created a topic has already reported the logs from before it.
        let topic = &self.topic.topic;
        let mut numbered = Vec::from_iter((1..).zip(logs));
        numbered.retain(|(_, log)| log.footer.entry().object.term >= topic.first_term());

        let offsets = numbered
            .iter()
            .map(|(_, log)| log.offsets.end.abs_diff(log.offsets.start))
            .sum();
        if self.state.lock().diverged_offsets != offsets {
            for (number, log) in numbered {
                let records = log.describe(&format!("--topic={}", topic.name), number);
                tracing::warn!(
                    "tiered storage: partition {}-{}: {records}",
                    topic.name,
                    self.index
                );
            }
            self.state.lock().diverged_offsets = offsets;
        }
        Ok(())
    }

    /// After a recovery, advances the log start past the objects that the lost leaders had already
    /// deleted. This is the only case in which a missing object moves the log start.
    async fn skip_lost_deletions(
        &self,
        manifest: &Manifest,
        listed: &[ObjectName],
    ) -> Result<(), TaskError> {
        let witness = sweep::witness_of_lost_deletions(manifest, listed);
        let Some((witness, recovery)) = witness.zip(manifest.recoveries.last()) else {
            return Ok(());
        };
        let footer = self.storage.bucket.footer(&manifest.directory, witness);
        let log_start = footer.await?.manifest().log_start;
        // From there on, the lost leaders' offsets may belong to other records.
        self.advance_log_start(Offset(log_start.min(recovery.end_offset)))
            .await?;
        // This log start is an earlier leader's too, so the next pass records it in the bucket.
        self.state.lock().first_log_start = None;
        Ok(())
    }
}
