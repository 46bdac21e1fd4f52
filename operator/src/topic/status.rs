//! Builds a KafkaTopic's status.

use super::decide::TopicState;
use crate::api::conditions::{self, Condition, READY, RECONCILING, STALLED};
use crate::api::{KafkaTopic, KafkaTopicStatus};
use crate::report::HasConditions;
use jiff::Timestamp;

/// The outcome of reconciling a topic, with a reason and a message for the user.
#[derive(Debug, PartialEq)]
pub enum TopicOutcome {
    Ready,
    /// Waiting for a temporary condition to clear.
    Waiting {
        reason: &'static str,
        message: String,
    },
    /// Needs user action.
    Rejected {
        reason: &'static str,
        message: String,
    },
}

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
    outcome: &TopicOutcome,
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
    let (kind, reason, message) = match outcome {
        TopicOutcome::Ready => (None, "Ready", "the topic matches its spec"),
        TopicOutcome::Waiting { reason, message } => (Some(RECONCILING), *reason, message.as_str()),
        TopicOutcome::Rejected { reason, message } => (Some(STALLED), *reason, message.as_str()),
    };
    let status_conditions = &mut status.conditions;
    conditions::set(
        status_conditions,
        READY,
        kind.is_none(),
        reason,
        message,
        generation,
        at,
    );
    for other in [RECONCILING, STALLED] {
        match kind == Some(other) {
            true => conditions::set(
                status_conditions,
                other,
                true,
                reason,
                message,
                generation,
                at,
            ),
            false => conditions::clear(status_conditions, other),
        }
    }
    status
}
