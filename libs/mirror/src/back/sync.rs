//! The loop that surveys both clusters, adds partitions on Kafka, publishes the lag, and copies the
//! offsets of moved groups.

use super::offsets::{Scope, read_groups};
use super::survey::{Cluster, FoundOffsets, Route, Survey, survey};
use super::{BackCopier, Position, client_without_retries};
use crate::cluster::TopicMirrors;
use crate::{Error, PartitionStatus, State, TopicStatus};
use futures_util::{FutureExt as _, StreamExt as _, stream};
use millrace_client::admin::NewPartitions;
use millrace_client::{Client, TopicPartition};
use millrace_wire::ErrorCode;
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::sync::watch;
use tokio::time::sleep;
use tracing::info;

const MAX_CONCURRENT_COMMITS: usize = 32;

/// The clients of the loop.
struct Synchronizer<'a> {
    copier: &'a BackCopier,
    kafka: Client,
    millrace: Client,
    /// Commits on Kafka. A retry could overwrite an offset that a consumer has committed meanwhile.
    committer: Client,
}

/// The state of all partitions in one pass.
struct Observation {
    survey: Arc<Survey>,
    positions: BTreeMap<TopicPartition, Position>,
    kafka_ends: FoundOffsets,
}

pub(super) async fn run(copier: &BackCopier, publisher: &watch::Sender<Arc<Survey>>) -> ! {
    let (kafka, millrace) = copier.clients();
    let synchronizer = Synchronizer {
        copier,
        kafka,
        millrace,
        committer: client_without_retries(&copier.kafka),
    };
    loop {
        if let Err(error) = synchronizer.sync(publisher).await {
            copier.monitor.report("topics and groups", &error);
        }
        sleep(copier.config.sync_interval).await;
    }
}

impl Synchronizer<'_> {
    async fn sync(&self, publisher: &watch::Sender<Arc<Survey>>) -> Result<(), Error> {
        let selection = &self.copier.config.topics;
        let survey = Arc::new(survey(&self.kafka, &self.millrace, selection).await?);
        publisher.send_replace(Arc::clone(&survey));

        let partitions = Vec::from_iter(survey.keys().cloned());
        let positions = self.copier.positions.lock().clone();
        let observation = Observation {
            survey,
            positions,
            kafka_ends: Cluster::kafka(&self.kafka).ends(&partitions).await,
        };
        let millrace_ends = Cluster::millrace(&self.millrace).ends(&partitions).await;
        self.publish_status(&observation, &millrace_ends);

        self.add_partitions(&observation).await;
        self.copy_groups(&observation).await
    }

    /// Describes Kafka's partitions as mirrors of Millrace's, and reports those without a route.
    fn publish_status(&self, observation: &Observation, millrace_ends: &FoundOffsets) {
        let monitor = &self.copier.monitor;
        let mut topics: BTreeMap<&str, TopicStatus> = BTreeMap::new();
        for (tp, route) in observation.survey.iter() {
            let mut status = PartitionStatus::unavailable(tp.partition, String::new());
            status.end_offset = observation.kafka_ends[tp].clone().ok();
            status.source_end_offset = millrace_ends[tp].clone().ok();
            match (route, observation.positions.get(tp)) {
                (Route::Mirror, _) => continue,
                (Route::Unknown(error), _) => monitor.report(tp, error),
                (Route::Refused(reason), _) => {
                    monitor.report(tp, &Error::Refused(reason.clone()));
                    status.state = State::Stopped;
                }
                (_, Some(Position::Stopped(_))) => status.state = State::Stopped,
                (Route::Missing, _) => status.end_offset = Some(0),
                (Route::Copy(_), _) => status.state = State::Mirroring,
            }
            topics
                .entry(&tp.topic)
                .or_insert_with(|| TopicStatus::new(&tp.topic, &TopicMirrors::new()))
                .partitions
                .push(status);
        }
        monitor.set_topics(topics.into_values().collect());
    }

    /// Only the copier that writes a topic's first partition adds further ones, so that an
    /// unrelated topic of the same name is never changed.
    async fn add_partitions(&self, observation: &Observation) {
        let mut totals = BTreeMap::new();
        for (tp, route) in observation.survey.iter() {
            let first = TopicPartition::new(Arc::clone(&tp.topic), 0);
            let is_ours = matches!(
                observation.positions.get(&first),
                Some(Position::CopiedUpTo(_))
            );
            if is_ours && matches!(route, Route::Missing) {
                totals.insert(tp.topic.to_string(), tp.partition + 1);
            }
        }

        for (topic, total) in totals {
            let request = [NewPartitions {
                topic: topic.clone(),
                total,
                assignment: None,
            }];
            let results = self.kafka.create_partitions(&request, false).boxed().await;
            match results.and_then(|results| results.into_iter().collect()) {
                Ok(()) => info!("topic {topic} now has {total} partitions on Kafka"),
                // The metadata did not show an earlier addition yet.
                Err(error) if error.code() == Some(ErrorCode::InvalidPartitions) => {}
                Err(error) => self.copier.monitor.report(&topic, &Error::Source(error)),
            }
        }
    }

    async fn copy_groups(&self, observation: &Observation) -> Result<(), Error> {
        let selection = &self.copier.config.groups;
        let survey = &observation.survey;
        let groups = read_groups(&self.kafka, &self.millrace, selection, survey, Scope::Moved);
        let limits = &observation.offset_limits();

        let mut copies = Vec::new();
        for (name, group) in groups.await? {
            let copy = async move {
                let result = match group {
                    Ok(group) => group.copy(&self.committer, limits).await,
                    Err(error) => Err(error),
                };
                if let Err(error) = result {
                    self.copier.monitor.report(format!("group {name}"), &error);
                }
            };
            copies.push(copy.boxed());
        }
        stream::iter(copies)
            .buffer_unordered(MAX_CONCURRENT_COMMITS)
            .collect::<()>()
            .await;
        Ok(())
    }
}

impl Observation {
    /// Returns the offset up to which each partition is known to be the same on both clusters.
    fn offset_limits(&self) -> BTreeMap<TopicPartition, i64> {
        let limit = |tp: &TopicPartition, route: &Route| {
            let kafka_end = *self.kafka_ends[tp].as_ref().ok()?;
            match (route, self.positions.get(tp)) {
                (Route::Mirror, _) => Some(kafka_end),
                (Route::Copy(_), Some(&Position::CopiedUpTo(end))) => Some(end.min(kafka_end)),
                _ => None,
            }
        };
        self.survey
            .iter()
            .filter_map(|(tp, route)| Some((tp.clone(), limit(tp, route)?)))
            .collect()
    }
}
