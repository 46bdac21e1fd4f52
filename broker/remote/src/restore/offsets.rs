//! Adjusts the backups of the committed offsets to the restored topics.
//!
//! A group may have read records that never reached the bucket. New records take those offsets, and
//! the group would skip them. Its offset is therefore lowered to the end of the restored partition.
//!
//! The backup may also be older than the log start. The group would then be out of range, and by
//! default skip to the end, so its offset is raised to the log start.

use super::source::Source;
use super::survey::{SurveyedPartition, TopicSurvey};
use super::{RestoreReport, RestoreRequest};
use crate::RemoteStorage;
use crate::error::TaskError;
use crate::leader::push_records;
use millrace_group::share::ShareGroupBackup;
use millrace_process::clock::now_ms;
use millrace_wire::batch::{MAX_DECOMPRESSED_BATCH_BYTES, split};
use millrace_wire::group_records::GroupRecord;
use std::collections::{BTreeSet, HashMap};

impl RemoteStorage {
    /// Writes adjusted copies of the backups to this cluster's directory, and makes `offsets` refer
    /// to them.
    pub(super) async fn adjust_offsets(
        &self,
        source: &Source,
        offsets: &mut TopicSurvey,
        topics: &[TopicSurvey],
        request: &RestoreRequest,
        report: &mut RestoreReport,
    ) -> Result<(), TaskError> {
        let image = self.metadata.image();
        let id = self.restored_id(offsets.topic.id);
        if image.topic_by_id(&id).is_some() {
            return Ok(());
        }

        let mut by_name = HashMap::new();
        for survey in topics {
            let name = &*survey.topic.name;
            // A topic that an earlier attempt created may end earlier than this survey says.
            if image
                .topic_by_id(&self.restored_id(survey.topic.id))
                .is_some()
            {
                let gap = format!("the offsets for topic {name}, which an earlier attempt created");
                offsets.gaps.push(gap);
            } else {
                by_name.insert(name, survey);
            }
        }

        let mut groups = BTreeSet::new();
        let mut lowered = 0;
        let mut raised = 0;
        for (index, mut backup) in std::mem::take(&mut offsets.partitions) {
            let mut records = match read_backup(source, &backup).await {
                Err(TaskError::Store(error)) if error.is_damage() => {
                    offsets.gaps.push(format!("some groups' offsets: {error}"));
                    continue;
                }
                records => records?,
            };

            let share_groups = ShareGroupBackup::from_records(&records);
            records.retain_mut(|record| {
                let GroupRecord::OffsetCommit(key, Some(value)) = record else {
                    return false;
                };
                let is_same = |survey: &&&TopicSurvey| {
                    value.topic_id.is_nil() || value.topic_id == survey.topic.id
                };
                let Some(survey) = by_name.get(&*key.topic).filter(is_same) else {
                    return false;
                };
                let restored = survey.restored_offsets(key.partition.unsigned_abs());
                if value.offset > restored.end {
                    (value.offset, value.leader_epoch) = (restored.end, -1);
                    lowered += 1;
                } else if (0..restored.start).contains(&value.offset) {
                    (value.offset, value.leader_epoch) = (restored.start, -1);
                    raised += 1;
                }
                // The records of a restore point get the leader epochs of the new cluster.
                if survey.point_ms.is_some() {
                    value.leader_epoch = -1;
                }
                value.topic_id = self.restored_id(survey.topic.id);
                // The group has no members now, so its offsets would otherwise expire at once.
                value.commit_timestamp = now_ms();
                groups.insert(key.group.clone());
                true
            });
            for mut group in share_groups {
                self.adjust_share_group(&mut group, &by_name, report);
                records.extend(group.records());
            }

            if !request.is_dry_run {
                let directory = format!("{}/{index}", image.remote.topic_directory(id));
                let sequence = backup.object.sequence;
                let term = backup.object.term();
                let mut upload = self.begin_backup(&directory, sequence, term, None).await;
                push_records(&mut upload, records).await?;
                backup.object = upload.finish(Vec::new()).await?.entry().object;
            }
            offsets.partitions.insert(index, backup);
        }

        report.restored.push(format!(
            "the offsets of {} consumer groups, of which {lowered} were lowered to the end of the \
             restored records",
            groups.len()
        ));
        if raised > 0 {
            report.gaps.push(format!(
                "the next records for {raised} of those offsets, which had expired or were deleted; \
                 their groups continue at the oldest record"
            ));
        }
        if report.point_ms.is_none() {
            let note = "offsets that were committed after their last backup, so groups may read \
                        records again, and the newest groups start at their auto.offset.reset";
            report.notes.push(note.to_owned());
        }
        Ok(())
    }
}

async fn read_backup(
    source: &Source,
    backup: &SurveyedPartition,
) -> Result<Vec<GroupRecord>, TaskError> {
    let directory = &backup.directory;
    let footer = source.bucket.footer(directory, backup.object).await?;
    let mut decoded = Vec::new();
    for location in Vec::from_iter(footer.blocks()) {
        let block = source.bucket.block(directory, &footer, &location).await?;
        for batch in split(block.records).flatten() {
            let records = batch.records(MAX_DECOMPRESSED_BATCH_BYTES);
            for record in records.map_err(TaskError::other)? {
                let record = record.map_err(TaskError::other)?;
                let record = GroupRecord::decode(record.key.unwrap_or_default(), record.value);
                decoded.extend(record.map_err(TaskError::other)?);
            }
        }
    }
    Ok(decoded)
}
