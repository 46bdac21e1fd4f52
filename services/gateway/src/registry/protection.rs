//! Protects the registry's topic from the gateway's other APIs.

use crate::Gateway;
use crate::error::{ApiError, Result};
use millrace_client::admin::AlterConfig;

const DEFAULT_TOPIC: &str = "_schemas";

/// Whether a topic stores schemas. `_schemas` always counts, because another gateway may use it.
pub fn stores_schemas(gateway: &Gateway, topic: &str) -> bool {
    let registry = gateway.registry.as_ref();
    topic == DEFAULT_TOPIC || registry.is_some_and(|registry| registry.store.config.topic == topic)
}

/// Fails if the topic stores schemas. `action` is what the caller tries, as in "delete".
pub fn protect_topic(gateway: &Gateway, topic: &str, action: &str) -> Result<()> {
    if !stores_schemas(gateway, topic) {
        return Ok(());
    }
    Err(ApiError::Forbidden(format!(
        "cannot {action} topic {topic}, because it stores the schemas of the schema registry"
    )))
}

/// Fails if the changes would let retention delete schemas.
pub fn protect_settings(gateway: &Gateway, topic: &str, changes: &[AlterConfig]) -> Result<()> {
    let compact = AlterConfig::Set("cleanup.policy".into(), "compact".into());
    if changes
        .iter()
        .any(|change| change.name() == compact.name() && *change != compact)
    {
        protect_topic(gateway, topic, "change cleanup.policy of")?;
    }
    Ok(())
}
