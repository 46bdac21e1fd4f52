//! Uploads what a restore point needs of one partition, and checks that the objects show the
//! partition as it was at its [`Cut`].

use super::{Pass, push_records};
use crate::error::TaskError;
use crate::points::catalog::KeptPoints;
use crate::points::{Cut, GroupsCut, is_backed_up};
use millrace_common::ids::Offset;
use millrace_common::injected::{self, InjectedBug};
use millrace_coordinator::OFFSETS_TOPIC;
use millrace_group::share::ShareGroupBackup;
use millrace_partition::FetchIsolation;
use millrace_process::clock::now_ms;
use millrace_tiered::PartitionBackup;
use millrace_tiered::point::{PartitionGap, TieredPrefix};
use std::time::Duration;

/// How long the last records of a cut may take to be committed.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(10);

/// How often an upload starts over because records were removed while it read them.
const MAX_INTERRUPTIONS: usize = 3;

/// Identifies the groups in the newest object of a partition of the offsets topic.
#[derive(PartialEq)]
pub(super) struct UploadedGroups {
    high_watermark: Offset,
    share_groups: Vec<ShareGroupBackup>,
}

impl Pass {
    pub(super) fn is_backed_up(&self) -> bool {
        is_backed_up(&self.storage.current_config(), &self.topic.topic)
    }

    /// Returns true if the partition's backups end with its tiered objects, because its settings
    /// keep the newer records out of the bucket.
    pub(super) fn withholds_local_records(&self) -> bool {
        let tiering = &self.topic.config.tiering;
        let config = self.storage.current_config();
        tiering.is_enabled
            && tiering.withholds_uploads()
            && !config.lists_for_backup(&self.topic.topic.name)
    }

    pub(super) async fn back_up_for_point(&self, cut: &Cut) -> Result<PartitionBackup, TaskError> {
        let kept = self.storage.points.kept().unwrap_or_default();
        self.wait_until_committed(cut.end).await?;

        let mut backup = PartitionBackup {
            term: self.term.0,
            recovery_term: self.recovery_term().0,
            ..PartitionBackup::default()
        };
        if self.topic.topic.name == OFFSETS_TOPIC {
            let not_loaded = || TaskError::other("its group coordinator was not loaded");
            let groups = cut.groups.as_ref().ok_or_else(not_loaded)?;
            self.back_up_groups(cut, groups, &kept, &mut backup).await?;
        } else {
            self.check_is_same_store(cut.start.log_start).await?;
            self.add_tiered_prefix(cut, &mut backup)?;
            self.add_chain(cut, &kept, &mut backup).await?;
        }
        Ok(backup)
    }

    /// A leader never replaces its own entries, so the committed records are then those of the cut.
    async fn wait_until_committed(&self, end: Offset) -> Result<(), TaskError> {
        if self.positions()?.high_watermark < end {
            let committed = self
                .handle
                .wait_past(FetchIsolation::HighWatermark, end + -1);
            let _ = tokio::time::timeout(COMMIT_TIMEOUT, committed).await;
        }
        let is_committed = self.positions()?.high_watermark >= end;
        is_committed.ok_or_else(|| TaskError::other("its newest records are not committed"))
    }

    /// Sets the offsets of the backup, and the tiered objects that it begins with.
    fn add_tiered_prefix(&self, cut: &Cut, backup: &mut PartitionBackup) -> Result<(), TaskError> {
        let manifest = self.handle.view().manifest().unwrap_or_default();
        let positions = self.positions()?;
        if manifest.end_offset() > cut.last_stable.max(positions.log_start) {
            return Err(TaskError::Interrupted);
        }

        // The manifest no longer lists the objects that have expired since the cut.
        let log_start = positions
            .log_start
            .clamp(cut.start.log_start, cut.start.requested);
        backup.log_start = log_start.0.max(manifest.log_start).min(cut.end.0);
        backup.end = cut.end.0;
        backup.first_tiered_sequence = manifest.first_sequence;

        let end = manifest.end_offset();
        if let Some(newest) = manifest.entries.last()
            && (backup.log_start + 1..=cut.last_stable.0).contains(&end.0)
        {
            if Some(&manifest.directory) != self.recorded_directory().as_ref() {
                return Err(TaskError::other(
                    "its objects are being copied from another topic",
                ));
            }
            backup.bytes = manifest.stored_bytes();
            backup.tiered = Some(TieredPrefix {
                newest: newest.object,
                end: end.0,
            });
        }

        if self.withholds_local_records() {
            backup.end = backup.chain_start().0;
            backup.lacks_local_records = backup.end < cut.end.0;
        }
        Ok(())
    }

    async fn add_chain(
        &self,
        cut: &Cut,
        kept: &KeptPoints,
        backup: &mut PartitionBackup,
    ) -> Result<(), TaskError> {
        let start = backup.chain_start();
        let end = Offset(backup.end);
        let mut open = self.current_chain(kept).await?;
        let mut interruptions = 0;
        loop {
            let hold = Some(&cut.start.hold);
            let extended = self.extend_chain(&mut open, start, end, hold).await;
            self.store_chain(open);
            match extended {
                Ok(()) if open.end() >= end => break,
                Ok(()) => {}
                Err(TaskError::Interrupted) if interruptions < MAX_INTERRUPTIONS => {
                    interruptions += 1;
                }
                Err(error) => return Err(error),
            }
        }
        self.plan_replacement(&open);

        // A value may have been displaced by a later one, or by one that the restore would abort.
        if open.compaction_reach > cut.last_stable {
            return Err(TaskError::other(
                "it was compacted before it could be uploaded",
            ));
        }

        // Retention may pass records that are already in the bucket, since they would expire again.
        let has_lost_records = open.chain.start > start.0;
        if has_lost_records {
            backup.log_start = open.chain.start.min(backup.end);
            backup.tiered = None;
            backup.bytes = 0;
        }
        let is_trimmed = backup.log_start > cut.start.requested.0
            && self.positions()?.deleted_to > cut.start.requested;
        if (has_lost_records || is_trimmed) && !injected::is_active(InjectedBug::TrimBeforeBackup) {
            backup.gap = Some(PartitionGap {
                reason: format!(
                    "its records before offset {} were removed before they could be uploaded",
                    backup.log_start
                ),
                end_taken_ms: Some(cut.taken_ms),
            });
        }

        backup.chain = open.chain;
        backup.bytes += open.chain.bytes;
        Ok(())
    }

    /// Uploads the groups as a chain of one object, unless they are the same as in the last one.
    async fn back_up_groups(
        &self,
        cut: &Cut,
        groups: &GroupsCut,
        kept: &KeptPoints,
        backup: &mut PartitionBackup,
    ) -> Result<(), TaskError> {
        let mut open = self.current_chain(kept).await?;
        let current = UploadedGroups {
            high_watermark: cut.end,
            share_groups: groups.share_groups.clone(),
        };

        if self.state.lock().uploaded_groups.as_ref() != Some(&current) {
            let mut records = groups.offsets.records.clone();
            records.extend(
                groups
                    .share_groups
                    .iter()
                    .flat_map(ShareGroupBackup::records),
            );

            open.chain = open.chain.successor(0, now_ms());
            if !records.is_empty() {
                self.can_upload().ok_or(TaskError::Interrupted)?;
                let directory = self.chain_directory().await?;
                let sequence = open.chain.first_manifest(now_ms()).next_sequence;
                let storage = &self.storage;
                let mut upload = storage
                    .begin_backup(&directory, sequence, self.term, None)
                    .await;
                push_records(&mut upload, records).await?;
                open.chain.push(&upload.finish(Vec::new()).await?);
            }

            self.store_chain(open);
            self.state.lock().uploaded_groups = Some(UploadedGroups {
                high_watermark: groups.offsets.high_watermark,
                ..current
            });
        }

        backup.chain = open.chain;
        backup.bytes = open.chain.bytes;
        Ok(())
    }
}
