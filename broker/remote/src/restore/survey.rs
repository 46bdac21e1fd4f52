//! Finds what the bucket has of a topic: the newest object of each partition, and whether all the
//! objects before it exist.

use super::source::Source;
use super::{diverged_logs, objects_of_log};
use crate::StoreError;
use crate::bucket::Bucket;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use millrace_common::ports::Term;
use millrace_metadata::remote::DeletedRemoteTopic;
use millrace_metadata::{MetadataImage, Topic};
use millrace_tiered::{Footer, ObjectName, PartitionBackup};
use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::ops::Range;
use uuid::Uuid;

/// How many topics are surveyed at once, and how many partitions of each.
pub(super) const CONCURRENT_SURVEYS: usize = 6;

/// A topic as the other cluster's metadata describes it.
pub(super) struct SourceTopic {
    pub name: String,
    /// Nil for a deleted topic.
    pub id: Uuid,
    /// `None` if the topic cannot have objects.
    pub directory: Option<String>,
    pub partitions: u32,
    pub replication_factor: usize,
    pub configs: BTreeMap<String, String>,
    /// The partitions that the other cluster had not finished restoring itself.
    unfinished: usize,
}

impl SourceTopic {
    pub fn of(image: &MetadataImage, topic: &Topic) -> SourceTopic {
        let recorded = topic.remote.as_ref().map(|remote| remote.directory.clone());
        // The first upload may be newer than the backup.
        let expected = topic.is_tiered() || topic.is_internal() || topic.name.starts_with('_');
        let first = topic.partitions.first();
        SourceTopic {
            name: topic.name.clone(),
            id: topic.id,
            directory: recorded.or(expected.then(|| image.remote.topic_directory(topic.id))),
            partitions: topic.partitions.len() as u32,
            replication_factor: first.map_or(1, |first| first.replication_factor()),
            configs: topic.restorable_configs(),
            unfinished: topic.restore().map_or(0, |restore| restore.pending.len()),
        }
    }

    /// Returns the topic ID after which the directory is named. A takeover keeps that name.
    pub fn id_in_bucket(&self) -> &str {
        let directory = self.directory.as_deref().unwrap_or_default();
        directory.rsplit_once('/').map_or("", |(_, id)| id)
    }

    pub fn deleted(topic: &DeletedRemoteTopic) -> SourceTopic {
        SourceTopic {
            name: topic.name.clone(),
            id: Uuid::nil(),
            directory: Some(topic.directory.clone()),
            partitions: topic.partitions,
            replication_factor: topic.replication_factor as usize,
            configs: topic.configs.clone(),
            unfinished: 0,
        }
    }
}

/// The objects from which a partition is restored.
#[derive(Clone)]
pub(super) struct SurveyedPartition {
    /// The newest object, and its directory.
    pub object: ObjectName,
    pub directory: String,
    pub offsets: Range<i64>,
    pub bytes: u64,
    pub newest_record_ms: Option<i64>,
    pub is_backup: bool,
    /// Whether the object ends a diverged log.
    pub is_diverged: bool,
    /// The highest term of any object in the partition's directory.
    pub term: Term,
    /// Present if the partition's leader restores it from a restore point, and not from `object`.
    pub in_point: Option<PartitionBackup>,
}

pub(super) struct TopicSurvey {
    pub topic: SourceTopic,
    /// The partitions that have objects.
    pub partitions: BTreeMap<u32, SurveyedPartition>,
    /// The time of the restore point that they are from, if any.
    pub point_ms: Option<i64>,
    pub gaps: Vec<String>,
}

impl TopicSurvey {
    pub fn empty(topic: SourceTopic) -> TopicSurvey {
        TopicSurvey {
            topic,
            partitions: BTreeMap::new(),
            point_ms: None,
            gaps: Vec::new(),
        }
    }

    /// Finds the newest object of each partition.
    pub async fn take(source: &Source, mut topic: SourceTopic) -> Result<TopicSurvey, StoreError> {
        let mut found = BTreeMap::new();
        let mut gaps = Vec::new();
        if let Some(directory) = &topic.directory {
            // The metadata lacks the partitions that were added after its backup, or that a
            // recovery has lost.
            let partitions = partitions_in_bucket(&source.bucket, directory).await?;
            let name = topic.name.as_str();
            let options = &source.options_for(&topic);
            if source.before_recovery.is_some() {
                topic.partitions = topic.partitions.max(partitions);
            } else if partitions > topic.partitions {
                gaps.push(format!(
                    "topic {name}: the bucket has {partitions} partitions, but the metadata only \
                     {}; use `millrace restore` with {options} --before-recovery=1",
                    topic.partitions
                ));
            }

            let surveys = stream::iter(0..topic.partitions).map(|index| async move {
                let directory = format!("{directory}/{index}");
                let surveyed = survey_partition(source, options, directory).await?;
                Ok::<_, StoreError>((index, surveyed))
            });
            let mut surveys = std::pin::pin!(surveys.buffered(CONCURRENT_SURVEYS));
            while let Some((index, (partition, missing))) = surveys.try_next().await? {
                found.extend(partition.map(|partition| (index, partition)));
                let describe = |gap| format!("partition {}-{index}: {gap}", topic.name);
                gaps.extend(missing.into_iter().map(describe));
            }
        }

        // This is no error, because only the next upload records a recovery in the bucket.
        if let Some(number) = source.before_recovery
            && !found.values().any(|partition| partition.is_diverged)
        {
            gaps.push(format!(
                "topic {}: no partition has a separate log for --before-recovery={number}, so each \
                 gets its newest log, which is from before a recovery only if the partition has \
                 not uploaded since",
                topic.name
            ));
        }

        // After a takeover, the objects stay in the directory of the cluster that was taken over.
        let inherited = topic
            .directory
            .as_ref()
            .filter(|directory| !source.contains(directory));
        if let Some(directory) = inherited.filter(|_| found.is_empty()) {
            gaps.push(format!(
                "topic {}: its objects belong in {}, the directory of an earlier cluster",
                topic.name,
                source.bucket.url(directory)
            ));
        }
        if topic.unfinished > 0 {
            gaps.push(format!(
                "topic {}: the old cluster was itself still restoring {} of its partitions",
                topic.name, topic.unfinished
            ));
        }

        Ok(TopicSurvey {
            topic,
            partitions: found,
            point_ms: None,
            gaps,
        })
    }

    pub fn is_empty(&self) -> bool {
        self.partitions.is_empty()
    }

    pub fn is_backup(&self) -> bool {
        self.partitions
            .values()
            .any(|partition| partition.is_backup)
    }

    /// Returns the offsets of the old log that a restored partition has. A backup does not keep its
    /// offsets, so consumers must read it from the start.
    pub fn restored_offsets(&self, partition: u32) -> Range<i64> {
        match self.partitions.get(&partition) {
            Some(surveyed) if !surveyed.is_backup => surveyed.offsets.clone(),
            _ => 0..0,
        }
    }
}

/// Returns the number of partitions up to the last one that has a directory.
async fn partitions_in_bucket(bucket: &Bucket, directory: &str) -> Result<u32, StoreError> {
    let names = bucket.subdirectories(directory).await?;
    let last = names.iter().flat_map(|name| name.parse::<u32>()).max();
    Ok(last.map_or(0, |index| index.saturating_add(1)))
}

async fn survey_partition(
    source: &Source,
    topic_options: &str,
    directory: String,
) -> Result<(Option<SurveyedPartition>, Vec<String>), StoreError> {
    let bucket = &source.bucket;
    let names: Vec<_> = bucket.list_objects(&directory).try_collect().await?;
    let mut gaps = Vec::new();
    let Some(mut footer) = newest_footer(bucket, &directory, &names, &mut gaps).await? else {
        return Ok((None, gaps));
    };

    // Choose one of the partition's logs, and report the others.
    let current = footer.manifest();
    let diverged = diverged_logs(bucket, &directory, &current, &names, &mut gaps).await?;
    let mut is_diverged = false;
    for (number, log) in (1..).zip(diverged) {
        if source.before_recovery.map(usize::from) == Some(number) {
            gaps.push("the records that were written after the recovery".to_owned());
            footer = log.footer;
            is_diverged = true;
        } else {
            gaps.push(log.describe(topic_options, number));
        }
    }

    // The current log deletes the objects that it shares with a diverged log when they expire.
    let manifest = footer.manifest();
    let objects = objects_of_log(bucket, &directory, &manifest, names.clone()).await?;
    let mut log_start = manifest.log_start;
    let mut needed = manifest.first_sequence..manifest.next_sequence;
    if find_missing(&objects, needed.clone()).is_some() {
        log_start = log_start.max(current.deleted_end(&manifest).0);
        let deleted_to = current
            .recovery_protecting(footer.entry().object)
            .map_or(0, |recovery| recovery.sequence.min(current.first_sequence));
        needed.start = needed.start.max(deleted_to);
    }
    if let Some(MissingObjects { first, count }) = find_missing(&objects, needed) {
        gaps.push(format!(
            "{count} objects are missing from {}, beginning with number {first}; consumers get an \
             error there until kafka-delete-records.sh moves the log start past them",
            bucket.url(&directory)
        ));
    }

    let newest_ms = manifest.entries.iter().map(|it| it.retention_time_ms).max();
    let surveyed = SurveyedPartition {
        object: footer.entry().object,
        directory,
        in_point: None,
        offsets: log_start..manifest.end_offset().0,
        bytes: manifest.stored_bytes(),
        newest_record_ms: newest_ms.filter(|ms| *ms >= 0),
        is_backup: footer.is_backup,
        is_diverged,
        term: names
            .iter()
            .map(ObjectName::term)
            .max()
            .unwrap_or(Term::ZERO),
    };
    Ok((Some(surveyed), gaps))
}

pub(super) struct MissingObjects {
    /// The lowest sequence number without an object.
    first: u64,
    pub count: u64,
}

/// Finds the sequence numbers in `needed` that none of `objects` has.
pub(super) fn find_missing(
    objects: &HashSet<ObjectName>,
    needed: Range<u64>,
) -> Option<MissingObjects> {
    let present: BTreeSet<u64> = objects
        .iter()
        .filter(|name| needed.contains(&name.sequence))
        .map(|name| name.sequence)
        .collect();
    let first = needed.clone().find(|number| !present.contains(number))?;
    let count = needed.end - needed.start - present.len() as u64;
    Some(MissingObjects { first, count })
}

/// Returns the footer of the newest object in `names` that is intact. Adds each newer one to
/// `gaps`.
pub(crate) async fn newest_footer(
    bucket: &Bucket,
    directory: &str,
    names: &[ObjectName],
    gaps: &mut Vec<String>,
) -> Result<Option<Footer>, StoreError> {
    let mut names = names.to_vec();
    names.sort_by_key(ObjectName::recency);
    while let Some(name) = names.pop() {
        match intact_footer(bucket, directory, name).await {
            Err(error) if error.is_damage() => gaps.push(error.to_string()),
            footer => return footer.map(Some),
        }
    }
    Ok(None)
}

/// Returns an object's footer. A backup is useless unless it is whole, so this verifies its blocks.
async fn intact_footer(
    bucket: &Bucket,
    directory: &str,
    name: ObjectName,
) -> Result<Footer, StoreError> {
    let footer = bucket.footer(directory, name).await?;
    if footer.is_backup {
        for location in Vec::from_iter(footer.blocks()) {
            bucket.block(directory, &footer, &location).await?;
        }
    }
    Ok(footer)
}
