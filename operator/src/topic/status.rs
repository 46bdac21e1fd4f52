//! Builds a KafkaTopic's status.

use super::decide::TopicState;
use crate::api::conditions::{self, Condition};
use crate::api::topic::{TopicDeletionPolicy, TopicRecreation};
use crate::api::{KafkaTopic, KafkaTopicStatus};
use crate::dependent::Outcome;
use crate::dependent::owner::Contender as _;
use crate::report::HasConditions;
use jiff::Timestamp;
use millrace_client::admin::DeletedTopic;
use millrace_client::uuid;
use millrace_settings::{Support, table};

impl HasConditions for KafkaTopicStatus {
    fn conditions(&self) -> &[Condition] {
        &self.conditions
    }
}

/// Builds the status. `state` is the topic's actual state. Without it, the previous values are
/// kept.
pub fn build(
    topic: &KafkaTopic,
    state: Option<&TopicState>,
    outcome: &Outcome,
    at: Timestamp,
) -> KafkaTopicStatus {
    let mut status = with_current_name(topic);
    let generation = topic.metadata.generation;
    status.observed_generation = generation;
    if let Some(state) = state {
        let replicas = state.partitions.iter().map(Vec::len).min();
        record_ownership(&mut status, topic, &state.id, at);
        status.partitions = i32::try_from(state.partitions.len()).ok();
        status.replicas = replicas.and_then(|replicas| replicas.try_into().ok());
    }
    let mut outcome = outcome.clone();
    if topic.metadata.deletion_timestamp.is_some()
        && topic.spec.deletion_policy == TopicDeletionPolicy::Delete
        && status.inherited_topic_id.is_none()
        && let Outcome::Waiting { message, .. } | Outcome::Rejected { message, .. } = &mut outcome
    {
        message.push_str("; to delete this object and keep its topic, set deletionPolicy: Retain");
    }
    let ready_message = if state.is_some_and(TopicState::is_mirror) {
        "the topic is a read-only mirror, with the source's partitions and retention".to_owned()
    } else {
        ready_message(topic, &status)
    };
    outcome.set_conditions(&mut status.conditions, &ready_message, generation, at);
    status
}

/// Returns the message for a topic that is ready, with everything that its owner may not expect.
fn ready_message(topic: &KafkaTopic, status: &KafkaTopicStatus) -> String {
    let mut caveats = Vec::from_iter(status.recreated.iter().map(describe));
    for (name, value) in &topic.spec.config {
        // The brokers never elect an unclean leader by themselves, just as this value asks.
        if name == "unclean.leader.election.enable"
            && value.to_string().eq_ignore_ascii_case("false")
        {
            continue;
        }

        let support = table::topic_setting(name).map(|setting| setting.support);
        if let Some(Support::Ignored(reason)) = support {
            caveats.push(format!("{name} has no effect: {reason}"));
        }
    }

    if caveats.is_empty() {
        "the topic matches its spec".to_owned()
    } else {
        format!("the topic matches its spec, but {}", caveats.join("; "))
    }
}

/// Returns the previous status, with the topic name that the spec has now.
fn with_current_name(topic: &KafkaTopic) -> KafkaTopicStatus {
    let mut status = topic.status.clone().unwrap_or_default();
    let previous_name = status.topic_name.replace(topic.topic_name().to_owned());
    if previous_name.is_some_and(|name| name != topic.topic_name()) && topic.owned_id().is_none() {
        status.recreated = None;
    }
    status
}

/// Builds the status of an object that has just created the topic with this ID. The conditions
/// change only when the topic has been described.
pub fn created(topic: &KafkaTopic, id: &str, at: Timestamp) -> KafkaTopicStatus {
    let mut status = with_current_name(topic);
    record_ownership(&mut status, topic, id, at);
    status
}

fn record_ownership(status: &mut KafkaTopicStatus, topic: &KafkaTopic, id: &str, at: Timestamp) {
    if topic.previous_topic_id() == Some(id) {
        status.recreated = None;
    } else if let Some(recreation) = replacement(topic, id, at) {
        // One write replaces the ID and records the loss, so a restart cannot hide the loss.
        status.recreated = Some(recreation);
    }
    status.inherited_topic_id = None;
    status.topic_id = Some(id.to_owned());
}

/// Builds the status of an object that does not adopt the existing topic with this ID. If that
/// topic has replaced the object's own, the status records the loss and names neither topic.
pub fn unadopted(
    topic: &KafkaTopic,
    id: &str,
    outcome: &Outcome,
    at: Timestamp,
) -> KafkaTopicStatus {
    let mut status = build(topic, None, outcome, at);
    if topic.previous_topic_id() != Some(id)
        && let Some(recreation) = replacement(topic, id, at)
    {
        clear_topic(&mut status);
        status.recreated = Some(recreation);
    }
    status
}

/// Removes the fields that identify or describe a topic in Kafka.
pub fn clear_topic(status: &mut KafkaTopicStatus) {
    status.topic_id = None;
    status.inherited_topic_id = None;
    status.recreated = None;
    status.partitions = None;
    status.replicas = None;
}

/// Returns the recreation to record if the object owns a topic with another ID than `id`.
fn replacement(topic: &KafkaTopic, id: &str, at: Timestamp) -> Option<TopicRecreation> {
    let previous = topic.owned_id().filter(|owned| *owned != id)?;
    Some(TopicRecreation {
        previous_topic_id: previous.to_owned(),
        time: conditions::whole_seconds(at),
    })
}

/// Describes a recreation, as the rest of a sentence whose subject is the topic. A changed ID does
/// not show whether the topic is new and empty, or an older one with records of its own.
pub fn describe(recreation: &TopicRecreation) -> String {
    format!(
        "was recreated, undeleted, or restored from other volumes or a bucket, at {}, and may lack \
         records of the topic that it replaced (ID {})",
        recreation.time.0, recreation.previous_topic_id
    )
}

/// Tells the owner of a new topic how to bring back the deleted topic that had its name.
pub fn describe_deleted_namesake(deleted: &DeletedTopic) -> String {
    let kept_until = deleted
        .kept_until_ms
        .and_then(|ms| Timestamp::from_millisecond(ms).ok());
    let end = kept_until.map_or("it is purged".to_owned(), |time| format!("{time:.0}"));
    format!(
        "the topic was created empty, but a deleted topic with its name is kept until {end}; to \
         bring that back, run: millracectl topic undelete {} --id={} --replace",
        deleted.name,
        uuid::to_text(deleted.id)
    )
}
