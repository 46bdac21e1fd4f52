//! Chooses the restore point of a restore, and finds what it has of a topic.

use super::source::Source;
use super::survey::{
    CONCURRENT_SURVEYS, SourceTopic, SurveyedPartition, TopicSurvey, find_missing,
};
use super::{RestoreReport, RestoreTime};
use crate::error::TaskError;
use crate::points::{catalog, format_time};
use crate::{StoreError, blocking};
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use millrace_common::ports::Term;
use millrace_coordinator::OFFSETS_TOPIC;
use millrace_metadata::MetadataImage;
use millrace_metadata::backup::Backup;
use millrace_tiered::point::chain_directory;
use millrace_tiered::{ObjectName, PartitionBackup, PointName, RestorePoint};
use std::collections::HashSet;
use std::ops::Range;
use std::sync::Arc;

/// A restore point of the source cluster, with its metadata.
pub(super) struct ChosenPoint {
    pub point: RestorePoint,
    pub image: Arc<MetadataImage>,
    /// The time of the newest complete point before this one.
    earlier_complete_ms: Option<i64>,
}

impl Source {
    /// Returns the last intact point up to `time`. Returns `None` if the cluster has no points,
    /// unless `time` asks for a certain one.
    pub async fn choose_point(
        &self,
        time: RestoreTime,
        report: &mut RestoreReport,
    ) -> Result<Option<ChosenPoint>, TaskError> {
        let mut names = catalog::list(&self.bucket, &self.directory).await?;
        let oldest = names.first().copied();
        if let RestoreTime::At(time_ms) = time {
            names.retain(|name| name.time_ms <= time_ms);
        }

        while let Some(name) = names.pop() {
            let (point, image) = match self.read_point(name).await {
                Err(error) if error.is_damage() => {
                    report.gaps.push(format!("a later restore point: {error}"));
                    continue;
                }
                read => read?,
            };
            let complete = names.iter().rfind(|name| name.is_complete);
            return Ok(Some(ChosenPoint {
                point,
                image,
                earlier_complete_ms: complete.map(|name| name.time_ms),
            }));
        }

        let RestoreTime::At(time_ms) = time else {
            return Ok(None);
        };
        let mut reasons = vec![format!(
            "{} has no restore point from {} or earlier",
            report.source,
            format_time(time_ms)
        )];
        reasons.extend(oldest.map(|name| format!("its oldest is {}", format_time(name.time_ms))));
        reasons.append(&mut report.gaps);
        Err(TaskError::Other(reasons.join("; ")))
    }

    async fn read_point(
        &self,
        name: PointName,
    ) -> Result<(RestorePoint, Arc<MetadataImage>), TaskError> {
        let mut point = catalog::read(&self.bucket, &self.directory, name).await?;
        let metadata = std::mem::take(&mut point.metadata);

        let decode = move || Ok(Backup::decode(&metadata)?.state_machine()?.image());
        let url = || self.bucket.url(&catalog::point_key(&self.directory, name));
        let image = blocking(decode).await?;
        let image = image.map_err(|reason: String| StoreError::corrupt(url(), reason))?;
        Ok((point, image))
    }
}

impl ChosenPoint {
    /// Reports the time of the point, and whether it is consistent.
    pub fn describe(&self, report: &mut RestoreReport) {
        report.point_ms = Some(self.point.time_ms);
        let transactions = self.point.transaction_gaps.iter();
        let partial = |reason| format!("possibly parts of some transactions: {reason}");
        report.gaps.extend(transactions.map(partial));

        if let Some(time_ms) = self.earlier_complete_ms
            && !self.point.name().is_complete
        {
            report.gaps.push(format!(
                "all of this restore point, which is incomplete; the last complete one is --at={}",
                format_time(time_ms)
            ));
        }
    }

    /// Finds what the point has of a topic, and whether its objects still exist.
    pub async fn survey(
        &self,
        source: &Source,
        topic: SourceTopic,
    ) -> Result<TopicSurvey, StoreError> {
        let mut survey = TopicSurvey::empty(topic);
        let Some(backups) = self.point.topic(survey.topic.id) else {
            return Ok(survey);
        };
        survey.topic.directory = Some(backups.directory.clone());
        survey.point_ms = Some(self.point.time_ms);

        let is_offsets = survey.topic.name == OFFSETS_TOPIC;
        let surveys = stream::iter(0..backups.partitions.len()).map(async |index| {
            let backup = &backups.partitions[index];
            let index = index as u32;
            let objects = check_objects(source, &backups.directory, index, backup).await?;
            Ok::<_, StoreError>((index, objects))
        });
        let checked: Vec<_> = surveys.buffered(CONCURRENT_SURVEYS).try_collect().await?;

        let name = &survey.topic.name;
        for ((index, objects), backup) in checked.into_iter().zip(&backups.partitions) {
            let gaps = [describe_gap(backup, is_offsets), objects.describe_missing()];
            let located = |gap| format!("partition {name}-{index}: {gap}");
            survey.gaps.extend(gaps.into_iter().flatten().map(located));

            let has_contents = backup.end > 0 || backup.chain.head.is_some();
            if has_contents && !objects.are_all_missing() {
                let partition = SurveyedPartition {
                    object: backup.chain.head.unwrap_or_default().object,
                    directory: chain_directory(&backups.directory, index),
                    offsets: backup.log_start..backup.end,
                    bytes: backup.bytes,
                    newest_record_ms: None,
                    is_backup: is_offsets,
                    is_diverged: false,
                    term: objects.highest_term.max(Term(backup.term)),
                    in_point: (!is_offsets).then(|| backup.clone()),
                };
                survey.partitions.insert(index, partition);
            }
        }

        if backups
            .partitions
            .iter()
            .any(|backup| backup.lacks_local_records)
        {
            survey.gaps.push(format!(
                "the newest records of topic {name}, whose uploads were paused or delayed, or \
                 which was being restored, so transactions that used it may be partial"
            ));
        }
        Ok(survey)
    }
}

fn describe_gap(backup: &PartitionBackup, is_offsets: bool) -> Option<String> {
    let gap = backup.gap.as_ref()?;
    let contents = if is_offsets { "offsets" } else { "records" };
    let state = match gap.end_taken_ms {
        Some(time_ms) => format!("its {contents} are those of {}", format_time(time_ms)),
        None => format!("it has none of its {contents}"),
    };
    Some(format!(
        "{state}, so transactions that used it may be partial, and groups may skip or repeat \
         records ({})",
        gap.reason
    ))
}

/// The objects that a point needs for one partition.
#[derive(Default)]
struct ObjectCheck {
    needed: u64,
    missing: u64,
    /// The URL of a directory that lacks objects.
    url: String,
    highest_term: Term,
}

impl ObjectCheck {
    fn are_all_missing(&self) -> bool {
        self.missing > 0 && self.missing == self.needed
    }

    fn describe_missing(&self) -> Option<String> {
        let ObjectCheck { missing, url, .. } = self;
        if self.are_all_missing() {
            Some(format!("its records, which have been deleted from {url}"))
        } else if *missing > 0 {
            Some(format!(
                "{missing} objects are missing from {url}; put them back, choose another restore \
                 point, or use --skip-damaged"
            ))
        } else {
            None
        }
    }
}

async fn check_objects(
    source: &Source,
    topic_directory: &str,
    index: u32,
    backup: &PartitionBackup,
) -> Result<ObjectCheck, StoreError> {
    let mut logs: Vec<(String, Range<u64>)> = Vec::new();
    if let Some(tiered) = backup.tiered {
        let sequences = backup.first_tiered_sequence..tiered.newest.sequence.saturating_add(1);
        logs.push((format!("{topic_directory}/{index}"), sequences));
    }
    if backup.chain.head.is_some() {
        let sequences = backup.chain.first_sequence..backup.chain.next_sequence;
        logs.push((chain_directory(topic_directory, index), sequences));
    }

    let mut check = ObjectCheck::default();
    for (directory, sequences) in logs {
        let names: HashSet<_> = source.bucket.list_objects(&directory).try_collect().await?;
        let terms = names.iter().map(ObjectName::term);
        check.highest_term = terms.fold(check.highest_term, Term::max);
        check.needed = check
            .needed
            .saturating_add(sequences.end.saturating_sub(sequences.start));
        if let Some(missing) = find_missing(&names, sequences) {
            check.missing = check.missing.saturating_add(missing.count);
            check.url = source.bucket.url(&directory);
        }
    }
    Ok(check)
}
