//! Compares the selected topics of both clusters, and decides what happens to each partition.

use crate::settings::{self, Settings};
use crate::{Error, Selection, cluster};
use millrace_client::admin::{DescribedMirror, OffsetSpec};
use millrace_client::consumer::Isolation;
use millrace_client::{Client, Error as ClientError, Topic, TopicPartition};
use millrace_wire::messages::Uuid;
use millrace_wire::mirror::MirrorMode;
use std::collections::BTreeMap;
use std::time::Duration;

/// The size of a batch before compression, unless Kafka's limit is lower or one record is larger.
const MAX_BATCH_BYTES: usize = 512 << 10;

/// The partitions of Millrace's selected topics.
pub(super) type Survey = BTreeMap<TopicPartition, Route>;

/// The way by which Kafka gets the records of one partition.
pub(super) enum Route {
    /// The partition is still a mirror, so Kafka has its records already.
    Mirror,
    Copy(Origin),
    /// The partition must first be added on Kafka.
    Missing,
    /// A request has failed, so the route is not known.
    Unknown(Error),
    Refused(String),
}

/// The facts about a writable partition on Millrace that its copy depends on.
#[derive(Clone, Copy)]
pub(super) struct Origin {
    /// The ID of the topic on Millrace.
    pub topic_id: Uuid,
    /// The first offset that was written on Millrace. It is 0 if the partition never was a mirror.
    pub promoted_at: i64,
    pub log_start: i64,
    pub batch_bytes: usize,
    /// Millrace's `delete.retention.ms`, if the topic is compacted.
    pub tombstone_retention: Option<Duration>,
}

/// One cluster's view of a topic.
struct Side<'a> {
    topic: &'a Topic,
    settings: &'a Result<Settings, ClientError>,
}

/// Also refreshes the cached metadata of both clients.
pub(super) async fn survey(
    kafka: &Client,
    millrace: &Client,
    selection: &Selection,
) -> Result<Survey, Error> {
    let millrace_metadata = cluster::metadata(millrace).await.map_err(Error::Target)?;
    let topics = Vec::from_iter(
        millrace_metadata
            .topics
            .values()
            .filter(|topic| selection.matches_topic(topic)),
    );
    let described = cluster::describe(millrace, &topics).await;
    let mut names = Vec::from_iter(described.keys().cloned());
    let millrace_settings = settings::read(millrace, names.clone())
        .await
        .map_err(Error::Target)?;

    let kafka_metadata = cluster::metadata(kafka).await.map_err(Error::Source)?;
    names.retain(|name| kafka_metadata.topics.contains_key(name));
    let kafka_settings = settings::read(kafka, names).await.map_err(Error::Source)?;

    let mut survey = Survey::new();
    for (name, mirrors) in described {
        let Some(topic) = kafka_metadata.topics.get(&name) else {
            let reason = format!(
                "Kafka has no topic {name}; exclude it from this copier, or exclude it from \
                 `mirror run` and then create it there"
            );
            let refused = |tp| (tp, Route::Refused(reason.clone()));
            survey.extend(mirrors.into_keys().map(refused));
            continue;
        };
        let on_kafka = Side {
            topic,
            settings: &kafka_settings[&name],
        };
        let on_millrace = Side {
            topic: &millrace_metadata.topics[&name],
            settings: &millrace_settings[&name],
        };

        // The partitions that were added on Millrace do not know the ID of Kafka's topic.
        let is_recreated = mirrors
            .values()
            .flatten()
            .any(|mirror| mirror.has_other_source_than(topic.id));
        for (tp, mirror) in mirrors {
            let found = if is_recreated {
                Route::Refused(format!(
                    "topic {name} on Kafka has another ID than the topic that was mirrored"
                ))
            } else {
                route(&tp, mirror, &on_kafka, &on_millrace).unwrap_or_else(Route::Unknown)
            };
            survey.insert(tp, found);
        }
    }
    Ok(survey)
}

fn route(
    tp: &TopicPartition,
    mirror: Result<DescribedMirror, ClientError>,
    on_kafka: &Side<'_>,
    on_millrace: &Side<'_>,
) -> Result<Route, Error> {
    let mirror = mirror.map_err(Error::Target)?;
    match mirror.mode {
        MirrorMode::Pending | MirrorMode::Following => return Ok(Route::Mirror),
        MirrorMode::Stopped => {
            return Ok(Route::Refused(format!(
                "a mirror in topic {} has stopped, so its offsets may differ from Kafka's",
                tp.topic
            )));
        }
        MirrorMode::Ordinary | MirrorMode::Promoted => {}
    }
    on_kafka.topic.check().map_err(Error::Source)?;
    if tp.partition as usize >= on_kafka.topic.partitions.len() {
        return Ok(Route::Missing);
    }

    // Half of Kafka's limit leaves room for a codec that makes the records larger.
    let kafka_settings = on_kafka.settings.as_ref();
    let batch_bytes = kafka_settings
        .map_err(|error| Error::Source(error.clone()))?
        .get("max.message.bytes")
        .and_then(|text| text.parse::<usize>().ok())
        .map_or(MAX_BATCH_BYTES, |limit| MAX_BATCH_BYTES.min(limit / 2));
    let tombstone_retention = match on_millrace.settings {
        Ok(settings) => settings::tombstone_retention(settings),
        Err(error) => return Err(Error::Target(error.clone())),
    };
    Ok(Route::Copy(Origin {
        topic_id: on_millrace.topic.id,
        promoted_at: mirror.promoted_at.unwrap_or(0),
        log_start: mirror.log_start_offset,
        batch_bytes,
        tombstone_retention,
    }))
}

/// A partition's offset, or the reason why it is unknown.
pub(super) type FoundOffsets = BTreeMap<TopicPartition, Result<i64, Error>>;

/// One of the clusters, for the lookups that are the same on both.
#[derive(Clone, Copy)]
pub(super) struct Cluster<'a> {
    pub client: &'a Client,
    /// Attributes an error to this cluster.
    pub to_error: fn(ClientError) -> Error,
}

impl<'a> Cluster<'a> {
    pub fn kafka(client: &'a Client) -> Cluster<'a> {
        let to_error = Error::Source;
        Cluster { client, to_error }
    }

    pub fn millrace(client: &'a Client) -> Cluster<'a> {
        let to_error = Error::Target;
        Cluster { client, to_error }
    }

    /// Returns the high watermarks.
    pub async fn ends(self, partitions: &[TopicPartition]) -> FoundOffsets {
        self.offsets(partitions, OffsetSpec::Latest, Isolation::ReadUncommitted)
            .await
    }

    /// Asks the cached leaders once.
    pub async fn offsets(
        self,
        partitions: &[TopicPartition],
        spec: OffsetSpec,
        isolation: Isolation,
    ) -> FoundOffsets {
        let queries = Vec::from_iter(partitions.iter().map(|tp| (tp.clone(), spec)));
        let results = Box::pin(self.client.list_offsets_once(&queries, isolation)).await;
        let offset_of = |tp: &TopicPartition| match &results {
            Ok(found) => found[tp].clone().map(|found| found.offset),
            Err(error) => Err(error.clone()),
        };
        partitions
            .iter()
            .map(|tp| (tp.clone(), offset_of(tp).map_err(self.to_error)))
            .collect()
    }
}
