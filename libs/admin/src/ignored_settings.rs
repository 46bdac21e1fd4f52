//! Warnings about settings that the brokers accept for compatibility with Kafka, and ignore.
//!
//! The brokers report these settings in DescribeConfigs. The warnings therefore match the release
//! that the cluster runs, and Apache Kafka causes none.

use millrace_client::Client;
use millrace_client::admin::{ConfigEntry, ConfigResource, ConfigSource, ResourceType};
use millrace_client::wire::ErrorCode;
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// The longest time by which the search for warnings delays a command that has succeeded.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(5);
const RETRY_INTERVAL: Duration = Duration::from_millis(50);

/// Returns a warning for each ignored setting of `resource` that was given a value. The values
/// that a topic inherits are left out, because they would be repeated for every topic.
pub fn among<'a>(
    resource: &ConfigResource,
    entries: impl IntoIterator<Item = &'a ConfigEntry>,
) -> Vec<String> {
    entries
        .into_iter()
        .filter(|entry| match resource.kind {
            ResourceType::Topic => entry.source == ConfigSource::DynamicTopic,
            _ => entry.source != ConfigSource::Default,
        })
        .filter_map(warning)
        .collect()
}

/// Returns a warning for each ignored setting in `names`, which were just set on `resource`. The
/// change has succeeded, so it is no error if the caller cannot describe the resource.
pub async fn after_change(
    kafka: &Client,
    resource: &ConfigResource,
    names: &[&str],
) -> Vec<String> {
    if names.is_empty() || !matches!(resource.kind, ResourceType::Topic | ResourceType::Broker) {
        return Vec::new();
    }

    // The broker that responds may not have learned of a new topic yet.
    let describe = async {
        loop {
            match kafka.describe_configs(resource).await {
                Err(error) if error.code() == Some(ErrorCode::UnknownTopicOrPartition) => {
                    sleep(RETRY_INTERVAL).await;
                }
                result => return result.unwrap_or_default(),
            }
        }
    };
    let entries = timeout(LOOKUP_TIMEOUT, describe).await.unwrap_or_default();

    entries
        .iter()
        .filter(|entry| names.contains(&entry.name.as_str()))
        .filter_map(warning)
        .collect()
}

fn warning(entry: &ConfigEntry) -> Option<String> {
    // This common value asks for what the brokers do anyway.
    if entry.name == "unclean.leader.election.enable" && entry.value.as_deref() == Some("false") {
        return None;
    }

    let reason = entry.ignored_reason.as_ref()?;
    Some(format!("{} has no effect: {reason}", entry.name))
}
