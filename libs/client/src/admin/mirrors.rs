//! Describing, altering and appending to mirror partitions. See `docs/design/mirroring.md`.
//!
//! The requests go to each partition's leader. They are Millrace's own, and Apache Kafka would
//! close the connection, so callers first ask [`Client::is_millrace`].

use super::batch::ResultsByPartition;
use super::millis;
use crate::wire::features::MILLRACE_VERSION;
use crate::wire::messages::alter_mirrors_request::AlterMirrorsPartition;
use crate::wire::messages::describe_mirrors_request::DescribeMirrorsPartition;
use crate::wire::messages::describe_mirrors_response::DescribeMirrorsResult;
use crate::wire::messages::mirror_append_request::MirrorAppendPartition;
use crate::wire::messages::{
    AlterMirrorsRequest, DescribeMirrorsRequest, MirrorAppendRequest, StrBytes, Uuid,
};
use crate::wire::mirror::{MirrorAction, MirrorMode};
use crate::{Client, Error, TopicPartition};
use bytes::Bytes;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::time::Duration;

/// The mirror state of one partition, as its leader reports it.
#[derive(Clone, Debug)]
pub struct DescribedMirror {
    pub mode: MirrorMode,
    pub log_start_offset: i64,
    pub end_offset: i64,
    pub source_topic_id: Uuid,
    /// The leader epoch that the last copied batch has on the source.
    pub source_leader_epoch: Option<i32>,
    /// The source's high watermark, as a copier last reported it.
    pub source_end_offset: Option<i64>,
    /// `None` if no copier has reached the current leader.
    pub source_end_age: Option<Duration>,
    /// The time since the mirror last had all records of the source, or began to follow it.
    pub caught_up_age: Option<Duration>,
    /// The number of offsets that the source deleted before they were copied, or that a forced
    /// promotion is known to have left behind.
    pub lost_offsets: u64,
    pub promoted_at: Option<i64>,
    /// The time since the promotion, by the cluster's own clock.
    pub promoted_age: Option<Duration>,
    pub stop_reason: Option<String>,
    /// The mirror may lack tombstones or transaction markers below this offset.
    pub unverified_end_offset: Option<i64>,
}

impl DescribedMirror {
    /// Returns whether the source is known to be another topic than `id`.
    pub fn has_other_source_than(&self, id: Uuid) -> bool {
        are_different_topics(self.source_topic_id, id)
    }
}

/// Returns whether two topic IDs are known to differ. A Kafka cluster with an
/// `inter.broker.protocol.version` below 2.8 reports the nil ID for all topics.
pub fn are_different_topics(first: Uuid, second: Uuid) -> bool {
    !first.is_nil() && !second.is_nil() && first != second
}

/// A [`MirrorAction`] with its arguments. A change fails unless the log ends at its `end_offset`.
#[derive(Clone, Debug)]
pub enum MirrorChange {
    Follow {
        source_topic_id: Uuid,
        source_start_offset: i64,
    },
    Reverse {
        source_topic_id: Uuid,
        source_start_offset: i64,
        end_offset: i64,
    },
    Stop {
        source_topic_id: Uuid,
        reason: String,
    },
    Verified {
        source_topic_id: Uuid,
        up_to_offset: i64,
    },
    Promote {
        end_offset: Option<i64>,
    },
    Discard {
        end_offset: i64,
    },
}

/// Whole batches for one mirror, with the range of the source's log. Without batches, the append
/// only reports that range.
#[derive(Clone, Debug)]
pub struct MirrorAppend {
    pub partition: TopicPartition,
    pub source_topic_id: Uuid,
    pub expected_end_offset: i64,
    pub source_start_offset: i64,
    pub source_end_offset: i64,
    /// Whether the gaps between the batches may have held tombstones or transaction markers.
    pub needs_verification: bool,
    pub batches: Bytes,
}

impl Client {
    /// Returns whether the cluster has Millrace's own APIs.
    pub async fn is_millrace(&self) -> Result<bool, Error> {
        let features = self.describe_features().await?;
        Ok(features.by_name.contains_key(MILLRACE_VERSION.name))
    }

    /// Describes partitions on their cached leaders, without retrying.
    pub async fn describe_mirrors_once(
        &self,
        partitions: Vec<TopicPartition>,
    ) -> ResultsByPartition<DescribedMirror> {
        let results = Mutex::default();
        let send = |leader, requested| self.send_describe_mirrors(leader, requested);
        self.send_to_leaders_once(partitions, |tp| tp, &results, send)
            .await;
        results.into_inner()
    }

    async fn send_describe_mirrors(
        &self,
        leader: i32,
        partitions: Vec<TopicPartition>,
    ) -> Result<ResultsByPartition<DescribedMirror>, Error> {
        let request = describe_request(&partitions);
        let connection = self.leader(leader, &Vec::from_iter(&partitions)).await?;
        let response = connection.send_version(0, &request).await?;
        let results = response.partitions.iter().map(described_mirror);
        Ok(partitions.into_iter().zip(results).collect())
    }

    /// Returns the ID of the source's topic for each of `topics` that was promoted, even if it has
    /// been deleted since. The ID is nil if the mirror never learned it.
    pub async fn promoted_sources(&self, topics: &[&str]) -> Result<BTreeMap<String, Uuid>, Error> {
        let partitions = Vec::from_iter(topics.iter().map(|&name| TopicPartition::new(name, 0)));
        let request = describe_request(&partitions);
        let send = || async { self.any_broker().await?.send_version(0, &request).await };
        let response = self.retry("describeMirrors", send).await?;

        let promoted = response
            .partitions
            .iter()
            .filter(|result| result.was_promoted)
            .map(|result| (result.topic.to_string(), result.promoted_from_topic_id));
        Ok(promoted.collect())
    }

    /// Changes the mode of partitions, with retries. Repeating a change has no further effect.
    pub async fn alter_mirrors(
        &self,
        changes: &[(TopicPartition, MirrorChange)],
    ) -> Result<ResultsByPartition<()>, Error> {
        if changes.is_empty() {
            return Ok(ResultsByPartition::new());
        }
        self.refresh_topics_of(changes, |(tp, _)| tp).await?;
        let send = |leader, requested| self.send_alter_mirrors(leader, requested);
        let results = self.send_to_leaders("alterMirrors", changes, |(tp, _)| tp, send);
        Ok(results.await)
    }

    async fn send_alter_mirrors(
        &self,
        leader: i32,
        changes: Vec<(TopicPartition, MirrorChange)>,
    ) -> Result<ResultsByPartition<()>, Error> {
        let mut request = AlterMirrorsRequest::default();
        request.timeout_ms = millis(self.config().request_timeout);
        request.partitions = changes
            .iter()
            .map(|(tp, change)| encode_change(tp, change))
            .collect();

        let partitions = Vec::from_iter(changes.iter().map(|(tp, _)| tp));
        let connection = self.leader(leader, &partitions).await?;
        let response = connection.send_version(0, &request).await?;
        let results = response
            .partitions
            .iter()
            .map(|result| Error::check(result.error_code, result.error_message.as_deref()));
        Ok(partitions.into_iter().cloned().zip(results).collect())
    }

    /// Appends on the cached leaders, without retrying. Returns the new end offsets.
    pub async fn append_to_mirrors_once(
        &self,
        appends: Vec<MirrorAppend>,
    ) -> ResultsByPartition<i64> {
        let results = Mutex::default();
        let send = |leader, requested| self.send_mirror_append(leader, requested);
        self.send_to_leaders_once(appends, |append| &append.partition, &results, send)
            .await;
        results.into_inner()
    }

    async fn send_mirror_append(
        &self,
        leader: i32,
        appends: Vec<MirrorAppend>,
    ) -> Result<ResultsByPartition<i64>, Error> {
        let mut request = MirrorAppendRequest::default();
        request.timeout_ms = millis(self.config().request_timeout);
        let mut partitions = Vec::new();
        for append in appends {
            let mut requested = MirrorAppendPartition::default();
            requested.topic = StrBytes::from_string(append.partition.topic.to_string());
            requested.partition = append.partition.partition;
            requested.source_topic_id = append.source_topic_id;
            requested.expected_end_offset = append.expected_end_offset;
            requested.source_log_start_offset = append.source_start_offset;
            requested.source_end_offset = append.source_end_offset;
            requested.needs_verification = append.needs_verification;
            requested.records = Some(append.batches);
            request.partitions.push(requested);
            partitions.push(append.partition);
        }

        // The frame has a copy of the batches, so they can be freed before the response arrives.
        let connection = self.leader(leader, &Vec::from_iter(&partitions)).await?;
        let pending = connection.enqueue(0, &request).await?;
        drop(request);

        let response = pending.response().await?;
        let results = response.partitions.iter().map(|result| {
            Error::check(result.error_code, result.error_message.as_deref())
                .map(|()| result.end_offset)
        });
        Ok(partitions.into_iter().zip(results).collect())
    }
}

fn describe_request(partitions: &[TopicPartition]) -> DescribeMirrorsRequest {
    let mut request = DescribeMirrorsRequest::default();
    for tp in partitions {
        let mut requested = DescribeMirrorsPartition::default();
        requested.topic = StrBytes::from_string(tp.topic.to_string());
        requested.partition = tp.partition;
        request.partitions.push(requested);
    }
    request
}

fn encode_change(tp: &TopicPartition, change: &MirrorChange) -> AlterMirrorsPartition {
    let mut encoded = AlterMirrorsPartition::default();
    encoded.topic = StrBytes::from_string(tp.topic.to_string());
    encoded.partition = tp.partition;

    match change {
        MirrorChange::Follow {
            source_topic_id,
            source_start_offset,
        } => {
            encoded.action = MirrorAction::Follow as i8;
            encoded.source_topic_id = *source_topic_id;
            encoded.source_log_start_offset = *source_start_offset;
        }
        MirrorChange::Reverse {
            source_topic_id,
            source_start_offset,
            end_offset,
        } => {
            encoded.action = MirrorAction::Reverse as i8;
            encoded.source_topic_id = *source_topic_id;
            encoded.source_log_start_offset = *source_start_offset;
            encoded.expected_end_offset = *end_offset;
        }
        MirrorChange::Verified {
            source_topic_id,
            up_to_offset,
        } => {
            encoded.action = MirrorAction::Verified as i8;
            encoded.source_topic_id = *source_topic_id;
            encoded.expected_end_offset = *up_to_offset;
        }
        MirrorChange::Stop {
            source_topic_id,
            reason,
        } => {
            encoded.action = MirrorAction::Stop as i8;
            encoded.source_topic_id = *source_topic_id;
            encoded.stop_reason = StrBytes::from_string(reason.clone());
        }
        MirrorChange::Promote { end_offset } => {
            encoded.action = MirrorAction::Promote as i8;
            encoded.expected_end_offset = end_offset.unwrap_or(-1);
        }
        MirrorChange::Discard { end_offset } => {
            encoded.action = MirrorAction::Discard as i8;
            encoded.expected_end_offset = *end_offset;
        }
    }
    encoded
}

fn described_mirror(result: &DescribeMirrorsResult) -> Result<DescribedMirror, Error> {
    Error::check(result.error_code, None)?;
    let mode = MirrorMode::from_code(result.mode)
        .ok_or_else(|| Error::Records(format!("unknown mirror mode {}", result.mode)))?;
    let age = |ms: i64| u64::try_from(ms).ok().map(Duration::from_millis);
    Ok(DescribedMirror {
        mode,
        log_start_offset: result.log_start_offset,
        end_offset: result.end_offset,
        source_topic_id: result.source_topic_id,
        source_leader_epoch: Some(result.source_leader_epoch).filter(|&epoch| epoch >= 0),
        source_end_offset: Some(result.source_end_offset).filter(|&offset| offset >= 0),
        source_end_age: age(result.source_end_age_ms),
        caught_up_age: age(result.caught_up_age_ms),
        lost_offsets: u64::try_from(result.lost_offsets).unwrap_or(0),
        promoted_at: Some(result.promoted_at_offset).filter(|&offset| offset >= 0),
        promoted_age: age(result.promoted_age_ms),
        stop_reason: result.stop_reason.as_ref().map(ToString::to_string),
        unverified_end_offset: Some(result.unverified_end_offset).filter(|&offset| offset >= 0),
    })
}
