//! Builds a KafkaTopic's status.

use super::decide::TopicState;
use crate::api::conditions::Condition;
use crate::api::{KafkaTopic, KafkaTopicStatus};
use crate::dependent::Outcome;
use crate::report::HasConditions;
use jiff::Timestamp;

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
    let mut status = topic.status.clone().unwrap_or_default();
    let generation = topic.metadata.generation;
    status.observed_generation = generation;
    status.topic_name = Some(topic.topic_name().to_owned());
    if let Some(state) = state {
        let replicas = state.partitions.iter().map(Vec::len).min();
        status.topic_id = Some(state.id.clone());
        status.partitions = i32::try_from(state.partitions.len()).ok();
        status.replicas = replicas.and_then(|replicas| replicas.try_into().ok());
    }
    let ready_message = "the topic matches its spec";
    outcome.set_conditions(&mut status.conditions, ready_message, generation, at);
    status
}
