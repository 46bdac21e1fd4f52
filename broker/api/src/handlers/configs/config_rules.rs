//! Rules for configs that CreateTopics and the two APIs that alter configs share.

use millrace_config::{Setting, Support, TopicSettings};
use millrace_coordinator::{OFFSETS_TOPIC, TRANSACTION_STATE_TOPIC};
use millrace_serving::ApiError;
use millrace_wire::ErrorCode;

/// Returns the name and value of the config that a topic must have.
///
/// A coordinator never rewrites state that has not changed, so retention on its topic would delete
/// offsets and transactional IDs that are still in use.
pub fn required_config(topic: &str) -> Option<(&'static str, &'static str)> {
    matches!(topic, OFFSETS_TOPIC | TRANSACTION_STATE_TOPIC)
        .then_some(("cleanup.policy", "compact"))
}

/// Rejects settings that lack the topic's [`required_config`].
pub fn check_required_config(topic: &str, settings: &TopicSettings) -> Result<(), ApiError> {
    match required_config(topic) {
        Some((name, value)) if !settings.iter().any(|pair| pair == (name, value)) => {
            let reason = format!(
                "Topic '{topic}' must have {name}={value}, because it holds the only copy of the \
                 coordinators' state."
            );
            Err(ApiError::new(ErrorCode::InvalidConfig, reason))
        }
        _ => Ok(()),
    }
}

/// Logs those newly stored settings that are accepted only for compatibility with Kafka.
pub fn warn_about_ignored(resource: &str, stored: impl IntoIterator<Item = &'static Setting>) {
    for setting in stored {
        if let Support::Ignored(reason) = setting.support {
            tracing::warn!(resource, "{} has no effect: {reason}", setting.name);
        }
    }
}
