//! Restores a whole cluster into this one, which must be new.
//!
//! The topics, their records, the groups and the dynamic settings come from the restore point. The
//! ACLs, the users and the schemas come from their newest backups, so that no revoked access comes
//! back, and no schema ID is used twice.

use super::point::ChosenPoint;
use super::source::Source;
use super::survey::{CONCURRENT_SURVEYS, SourceTopic, TopicSurvey};
use super::{RestoreReport, RestoreRequest, RestoreTime, is_reserved, notes, topics};
use crate::error::TaskError;
use crate::points::format_time;
use crate::{RemoteStorage, StoreError};
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use millrace_coordinator::OFFSETS_TOPIC;
use millrace_metadata::MetadataImage;
use millrace_metadata::remote::{ClusterRestore, RemoteChange};
use std::time::Instant;

/// The number of the report's gaps that the cluster's status shows.
const MAX_SUMMARIZED_GAPS: usize = 5;

impl RemoteStorage {
    /// Restores a cluster. If it is interrupted, the same request continues it. Until `wait_until`,
    /// it counts as interrupted while there are too few brokers for the replication factors.
    pub(super) async fn restore_cluster(
        &self,
        request: &RestoreRequest,
        wait_until: Option<Instant>,
    ) -> Result<RestoreReport, TaskError> {
        let own_directory = self.cluster_directory().await?;
        let source = Source::open(self, request).await?;
        let mut report = source.report();
        check_is_new(&self.metadata.image(), &report.source)?;

        // The metadata in a point can be newer than its newest backup.
        let mut newest = source.newest_backup(&mut report).await?;
        let point = self
            .choose_cluster_point(&source, request, &mut report)
            .await?;
        if let Some(chosen) = point
            .as_ref()
            .filter(|chosen| chosen.image.version > newest.version)
        {
            newest = chosen.image.clone();
        }
        let image = match point.as_ref().filter(|_| report.point_ms.is_some()) {
            Some(chosen) => chosen.image.clone(),
            None => newest.clone(),
        };
        check_source_is_whole(&image, &newest, &mut report)?;

        let topics = self.list_topics(&image, &newest, &mut report);
        let brokers = topics::broker_count(&self.metadata.image());
        let lacks_brokers = topics
            .iter()
            .any(|topic| topic.replication_factor > brokers);
        if wait_until.is_some_and(|until| brokers == 0 || lacks_brokers && Instant::now() < until) {
            return Err(TaskError::Interrupted);
        }

        source.check_takeover(self, request, &own_directory).await?;
        let mut state = ClusterRestore {
            source: report.source.clone(),
            point_ms: report.point_ms,
            ..ClusterRestore::default()
        };
        if !request.is_dry_run {
            self.change_metadata(RemoteChange::ClusterRestore(state.clone()))
                .await?;
            check_is_new(&self.metadata.image(), &report.source)?;
            if request.takes_over {
                source.take_over(self, &own_directory).await?;
            }
        }

        let surveys = stream::iter(topics)
            .map(|topic| self.survey_topic(&source, point.as_ref(), request, topic))
            .buffered(CONCURRENT_SURVEYS)
            .try_collect()
            .await?;
        // The ACLs come first, so that no topic is ever without them.
        self.restore_settings(&newest, &image, request, &mut report)
            .await?;
        self.create_topics(&source, surveys, request, &mut report)
            .await?;
        notes::add_for_cluster(&mut report);

        if !request.is_dry_run {
            let key = format!("{own_directory}/restore-report.txt");
            self.bucket.put(&key, report.to_string().into()).await?;
            state.summary = summarize(&report, &self.bucket.url(&key));
            tracing::info!("tiered storage: {}", state.summary);
            state.is_complete = true;
            self.change_metadata(RemoteChange::ClusterRestore(state))
                .await?;
        }
        Ok(report)
    }

    /// Returns the point to restore, and records its time in the report. With the newest records,
    /// it returns the newest point without doing so, for the topics that are not tiered.
    async fn choose_cluster_point(
        &self,
        source: &Source,
        request: &RestoreRequest,
        report: &mut RestoreReport,
    ) -> Result<Option<ChosenPoint>, TaskError> {
        // The topics that an interrupted restore has created must match the remaining ones.
        let own = self.metadata.image();
        let interrupted = own
            .remote
            .restore
            .as_ref()
            .filter(|_| !own.topics.is_empty());
        let time = match (
            request.time,
            interrupted.and_then(|restore| restore.point_ms),
        ) {
            (RestoreTime::NewestPoint, Some(time_ms)) => RestoreTime::At(time_ms),
            (time, _) => time,
        };

        let point = source.choose_point(time, report).await?;
        match &point {
            _ if time == RestoreTime::NewestRecords => {}
            Some(chosen) => chosen.describe(report),
            None => {
                return Err(TaskError::Other(format!(
                    "{} has no intact restore point; restore it with --at=newest-records",
                    report.source
                )));
            }
        }

        if let Some(restore) = interrupted.filter(|restore| restore.point_ms != report.point_ms) {
            let time = restore
                .point_ms
                .map_or("newest-records".to_owned(), format_time);
            return Err(TaskError::Other(format!(
                "this cluster already has topics from a restore with --at={time}; repeat that \
                 restore, or start over with a new cluster"
            )));
        }
        Ok(point)
    }

    /// Returns the topics to restore, and reports those that were created after `image`.
    fn list_topics(
        &self,
        image: &MetadataImage,
        newest: &MetadataImage,
        report: &mut RestoreReport,
    ) -> Vec<SourceTopic> {
        let mut topics = Vec::new();
        for topic in image.topics.values() {
            if topic.name == OFFSETS_TOPIC || !is_reserved(&topic.name) {
                topics.push(SourceTopic::of(image, topic));
            }
        }

        for topic in newest.topics.values() {
            let name = &topic.name;
            if is_reserved(name) || image.topic_by_id(&topic.id).is_some() {
                continue;
            }
            if self.config.is_schema_topic(name) && image.topic(name).is_none() {
                topics.push(SourceTopic::of(newest, topic));
            } else {
                report
                    .gaps
                    .push(format!("topic {name}, which was created after that time"));
            }
        }
        topics
    }

    async fn survey_topic(
        &self,
        source: &Source,
        point: Option<&ChosenPoint>,
        request: &RestoreRequest,
        mut topic: SourceTopic,
    ) -> Result<TopicSurvey, StoreError> {
        let Some(point) = point else {
            return TopicSurvey::take(source, topic).await;
        };
        let mut gaps = Vec::new();
        if request.time == RestoreTime::NewestRecords || self.config.is_schema_topic(&topic.name) {
            let survey = TopicSurvey::take(source, topic).await?;
            if !survey.is_empty() || point.point.topic(survey.topic.id).is_none() {
                return Ok(survey);
            }
            topic = survey.topic;
            gaps = survey.gaps;
        }

        let mut survey = point.survey(source, topic).await?;
        survey.gaps.extend(gaps);
        Ok(survey)
    }
}

/// Fails unless the cluster has no topics, or is in the middle of a restore from `source`.
fn check_is_new(image: &MetadataImage, source: &str) -> Result<(), TaskError> {
    let reason = match (&image.remote.restore, image.topics.values().next()) {
        (Some(restore), _) if !restore.is_complete && restore.source == source => return Ok(()),
        (None, None) => return Ok(()),
        (Some(restore), _) => format!("is a restore of {}", restore.source),
        (None, Some(topic)) => format!("has the topic {}", topic.name),
    };
    Err(TaskError::Other(format!(
        "a whole cluster can only be restored into a new one, but this one {reason}; restore \
         single topics with --topic"
    )))
}

/// Fails if the source cluster was itself being restored, and had not created any topic yet. If its
/// restore had created some, or if it simply has no topics, this adds a gap to the report.
fn check_source_is_whole(
    source: &MetadataImage,
    newest: &MetadataImage,
    report: &mut RestoreReport,
) -> Result<(), TaskError> {
    let unfinished = source
        .remote
        .restore
        .as_ref()
        .filter(|restore| !restore.is_complete);
    if let Some(restore) = unfinished {
        let problem = format!(
            "{} never finished its own restore of {}",
            report.source, restore.source
        );
        if source.topics.is_empty() {
            return Err(TaskError::Other(format!(
                "{problem}; restore that cluster instead"
            )));
        }
        report.gaps.push(format!("possibly some topics: {problem}"));
    } else if newest.topics.is_empty() {
        report
            .gaps
            .push("any topics, because the newest backup lists none".to_owned());
    }
    Ok(())
}

fn summarize(report: &RestoreReport, report_url: &str) -> String {
    let topics = report.topics.len();
    let source = report.origin();
    let gaps = &report.gaps;
    // The URL comes early, because the operator cuts long summaries and compares what remains.
    let mut summary =
        format!("Restored {topics} topics from {source} (full report: {report_url}).");
    if !gaps.is_empty() {
        let shown = gaps[..gaps.len().min(MAX_SUMMARIZED_GAPS)].join("; ");
        summary += &format!(" Not restored ({} in all): {shown}.", gaps.len());
    }
    summary
}
