//! Reads and diffs dynamic Kafka configuration, for topics and for cluster-wide broker defaults.

use millrace_client::admin::{AlterConfig, ConfigResource, ConfigSource};
use millrace_client::{Client, Error};
use std::collections::BTreeMap;

pub type Properties = BTreeMap<String, String>;

/// Returns the settings that are set on `resource` itself, excluding inherited values.
pub async fn describe_overrides(
    client: &Client,
    resource: &ConfigResource,
    source: ConfigSource,
) -> Result<Properties, Error> {
    let own = client
        .describe_configs(resource)
        .await?
        .into_iter()
        .filter(|entry| entry.source == source);
    Ok(own
        .map(|entry| (entry.name, entry.value.unwrap_or_default()))
        .collect())
}

/// Returns the changes that turn `current` into exactly `desired`.
pub fn changes(current: &Properties, desired: &Properties) -> Vec<AlterConfig> {
    let set = desired
        .iter()
        .filter(|(name, value)| current.get(*name) != Some(value))
        .map(|(name, value)| AlterConfig::Set(name.clone(), value.clone()));
    let deleted = current
        .keys()
        .filter(|name| !desired.contains_key(*name))
        .map(|name| AlterConfig::Delete(name.clone()));
    set.chain(deleted).collect()
}
