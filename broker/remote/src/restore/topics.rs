//! Creates the topics of a restore.

use super::source::Source;
use super::survey::TopicSurvey;
use super::{RestoreReport, RestoreRequest};
use crate::RemoteStorage;
use crate::bucket::object_key;
use crate::error::TaskError;
use millrace_common::ports::Term;
use millrace_coordinator::OFFSETS_TOPIC;
use millrace_metadata::remote::{ENABLE_CONFIG, PointRestore, RemoteTopic, TopicRestore};
use millrace_metadata::{MetadataCommand, MetadataImage, NewTopic, Placement, first_term_after};
use millrace_process::clock::now_ms;
use millrace_raft::RaftError;
use uuid::Uuid;

/// The metadata change that creates a topic names an object for each partition, and has a size
/// limit.
const MAX_RESTORED_PARTITIONS: usize = 50_000;

pub(super) const MIRROR_CONFIG: &str = "millrace.mirror";

/// Returns the number of brokers that accept new replicas.
pub(super) fn broker_count(image: &MetadataImage) -> usize {
    image
        .brokers
        .values()
        .filter(|node| image.accepts_replicas(node.id))
        .count()
}

impl RemoteStorage {
    /// Returns the ID of a topic in a restored cluster. It is the same when the restore is repeated
    /// after an interruption.
    pub(super) fn restored_id(&self, source_id: Uuid) -> Uuid {
        let directory = self.metadata.image().remote.directory.clone();
        let hash = blake3::hash(&[directory.as_bytes(), source_id.as_bytes()].concat());
        let mut bytes: [u8; 16] = std::array::from_fn(|index| hash.as_bytes()[index]);
        // An ID whose text begins with a dash would look like an option on a command line.
        bytes[0] &= 0x7f;
        uuid::Builder::from_random_bytes(bytes).into_uuid()
    }

    pub(super) async fn create_topics(
        &self,
        source: &Source,
        mut surveys: Vec<TopicSurvey>,
        request: &RestoreRequest,
        report: &mut RestoreReport,
    ) -> Result<(), TaskError> {
        // The offsets come first. If the restore is interrupted and the old cluster is alive, the
        // remaining topics then end later than the offsets assume, so no record is skipped.
        surveys.sort_by_key(|survey| survey.topic.name != OFFSETS_TOPIC);
        if let Some((offsets, topics)) = surveys.split_first_mut()
            && offsets.topic.name == OFFSETS_TOPIC
        {
            self.adjust_offsets(source, offsets, topics, request, report)
                .await?;
        }
        for survey in &surveys {
            let id = self.restored_id(survey.topic.id);
            self.create_topic(source, survey, id, request, report)
                .await?;
        }
        Ok(())
    }

    /// Creates one topic. If no restore could ever create it, this adds a gap to the report.
    pub(super) async fn create_topic(
        &self,
        source: &Source,
        survey: &TopicSurvey,
        id: Uuid,
        request: &RestoreRequest,
        report: &mut RestoreReport,
    ) -> Result<(), TaskError> {
        let topic = &survey.topic;
        let image = self.metadata.image();
        if survey.partitions.len() > MAX_RESTORED_PARTITIONS {
            report.gaps.push(format!(
                "topic {}, which has more than {MAX_RESTORED_PARTITIONS} partitions in the bucket",
                topic.name
            ));
            return Ok(());
        }

        let replicas = topic.replication_factor.min(broker_count(&image)).max(1);
        let mut new = NewTopic {
            name: topic.name.clone(),
            id,
            partitions: topic.partitions,
            placement: Placement::Automatic {
                replicas: replicas as u16,
                seed: id.as_u64_pair().1,
                down: self.replicas.cluster().down(),
            },
            configs: topic.configs.clone(),
        };
        // A backup may be older than the setting. Without it, retention would ignore the objects.
        if !survey.is_empty() && !survey.is_backup() && survey.point_ms.is_none() {
            let enable = (ENABLE_CONFIG.to_owned(), "true".to_owned());
            new.configs.extend([enable]);
        }

        report.gaps.extend_from_slice(&survey.gaps);
        if image.topic_by_id(&id).is_some() {
            report.topics.push(topic.name.clone());
            let line = format!("topic {}: as an earlier attempt found it", topic.name);
            report.restored.push(line);
            return Ok(());
        }

        if !request.is_dry_run {
            let command = if survey.is_empty() {
                MetadataCommand::CreateTopic(new)
            } else {
                let remote = self.locate(source, survey, id, request).await?;
                MetadataCommand::RestoreTopic(new, remote.into())
            };
            match self.metadata.submit(command).await {
                Err(RaftError::Rejected(rejection)) => {
                    return Err(TaskError::Other(format!(
                        "cannot create topic {}: {rejection}. Correct that, and repeat the restore",
                        topic.name
                    )));
                }
                result => result?,
            };
        }

        if replicas < topic.replication_factor {
            report.gaps.push(format!(
                "topic {}: {} of its {} replicas, because the cluster has too few brokers",
                topic.name,
                topic.replication_factor - replicas,
                topic.replication_factor
            ));
        }
        describe(survey, report);
        Ok(())
    }

    /// Returns where a restored topic's objects are, and where its leaders get them from.
    async fn locate(
        &self,
        source: &Source,
        survey: &TopicSurvey,
        id: Uuid,
        request: &RestoreRequest,
    ) -> Result<RemoteTopic, TaskError> {
        let source_directory = survey.topic.directory.clone().unwrap_or_default();
        let mut directory = self.metadata.image().remote.topic_directory(id);
        let terms = survey.partitions.values().map(|partition| partition.term);
        let term = terms.fold(Term::ZERO, Term::max);

        let mut restore = TopicRestore {
            is_backup: survey.is_backup(),
            ..TopicRestore::default()
        };
        let mut point = PointRestore {
            cluster_directory: source.directory.clone(),
            time_ms: survey.point_ms.unwrap_or_default(),
            topic_id: survey.topic.id.as_bytes().to_vec(),
            skips_damaged: request.skips_damaged,
            ..PointRestore::default()
        };
        for (index, partition) in &survey.partitions {
            if let Some(backup) = &partition.in_point {
                point.partitions.insert(*index, backup.clone());
                restore.pending.insert(*index, String::new());
            } else {
                restore.pending.insert(*index, partition.object.to_string());
            }
        }
        if !point.partitions.is_empty() {
            restore.point = Some(point);
        }

        if survey.topic.name == OFFSETS_TOPIC {
            // `adjust_offsets` has written the objects.
        } else if restore.is_backup {
            // A cluster that is alive soon replaces its backups, so they are copied at once.
            for (index, partition) in &survey.partitions {
                let from = object_key(&partition.directory, partition.object);
                let to = object_key(&format!("{directory}/{index}"), partition.object);
                self.bucket.copy(&source.bucket, &from, &to).await?;
            }
        } else if request.takes_over {
            directory = source_directory;
        } else {
            restore.source_url = source.bucket.url("");
            restore.source_directory = source_directory;
        }

        let is_tiered = survey
            .topic
            .configs
            .get(ENABLE_CONFIG)
            .is_some_and(|value| value == "true");
        Ok(RemoteTopic {
            directory,
            is_only_for_points: restore.point.is_some() && !is_tiered,
            restore: Some(restore),
            first_term: first_term_after(term, now_ms().unsigned_abs()).0,
        })
    }
}

fn describe(survey: &TopicSurvey, report: &mut RestoreReport) {
    let name = &survey.topic.name;
    let partitions = survey.topic.partitions;
    report.topics.push(name.clone());
    if name == OFFSETS_TOPIC {
        return;
    }
    let surveyed = || survey.partitions.values();
    if survey.is_empty() && survey.point_ms.is_none() {
        let gap = format!("the records of topic {name}, which has none in the bucket");
        return report.gaps.push(gap);
    }

    let offsets = surveyed().map(|partition| partition.offsets.end - partition.offsets.start);
    let offsets = offsets.fold(0, i64::saturating_add);
    let bytes = surveyed()
        .map(|partition| partition.bytes)
        .fold(0, u64::saturating_add);
    let mut line =
        format!("topic {name}: {offsets} offsets and {bytes} bytes in {partitions} partitions");
    if let Some(stalest_ms) = surveyed()
        .filter_map(|partition| partition.newest_record_ms)
        .min()
    {
        let age_s = now_ms().saturating_sub(stalest_ms).max(0) / 1_000;
        line += &format!(", whose newest records are up to {age_s} s old");
    }
    report.restored.push(line);

    if survey.topic.configs.contains_key(MIRROR_CONFIG) && survey.point_ms.is_some() {
        report.gaps.push(format!(
            "possibly parts of transactions in topic {name}, which was a mirror of another cluster"
        ));
    }
    let empty = (partitions as usize).saturating_sub(survey.partitions.len());
    if empty > 0 && survey.point_ms.is_none() {
        report.gaps.push(format!(
            "any records in {empty} partitions of topic {name}, which have none in the bucket"
        ));
    }
}
