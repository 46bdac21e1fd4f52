//! The topic settings that a mirror takes from its source.
//!
//! The effective values are copied, including the defaults of the source's brokers. Otherwise the
//! target's default retention would delete records that the source keeps.

use futures_util::FutureExt as _;
use millrace_client::admin::{AlterConfig, ConfigEntry, ConfigResource, ResourceType};
use millrace_client::{Client, Error};
use millrace_wire::mirror::{MIRROR_SETTING, MOVED_SETTING};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The settings that follow the source. Replication and tiering belong to the target.
pub const COPIED_SETTINGS: &[&str] = &[
    "cleanup.policy",
    "compression.type",
    "delete.retention.ms",
    "max.compaction.lag.ms",
    "max.message.bytes",
    TIMESTAMP_AFTER,
    TIMESTAMP_BEFORE,
    "message.timestamp.type",
    "min.cleanable.dirty.ratio",
    "min.compaction.lag.ms",
    "retention.bytes",
    "retention.ms",
    "segment.ms",
];

const TIMESTAMP_AFTER: &str = "message.timestamp.after.max.ms";
const TIMESTAMP_BEFORE: &str = "message.timestamp.before.max.ms";

/// The only limit on timestamps before Kafka 3.6, which applies in both directions (KIP-937).
const TIMESTAMP_DIFFERENCE: &str = "message.timestamp.difference.max.ms";

/// The values of one topic's settings, by name.
pub(crate) type Settings = BTreeMap<String, String>;

/// Returns the [`COPIED_SETTINGS`] and the [`MIRROR_SETTING`] of each topic.
pub(crate) async fn read(
    client: &Client,
    topics: Vec<String>,
) -> Result<BTreeMap<String, Result<Settings, Error>>, Error> {
    let mut names = COPIED_SETTINGS.to_vec();
    names.extend([TIMESTAMP_DIFFERENCE, MIRROR_SETTING]);
    let described = client
        .describe_settings(ResourceType::Topic, &topics, &names)
        .boxed()
        .await?;
    let converted = described
        .into_iter()
        .map(|result| result.map(values).map(with_current_names));
    Ok(topics.into_iter().zip(converted).collect())
}

/// Returns those of `groups` that have moved to this Millrace cluster.
pub(crate) async fn moved_groups(
    client: &Client,
    groups: Vec<String>,
) -> Result<BTreeSet<String>, Error> {
    let described = client
        .describe_settings(ResourceType::Group, &groups, &[MOVED_SETTING])
        .boxed()
        .await?;

    let mut moved = BTreeSet::new();
    for (group, entries) in groups.into_iter().zip(described) {
        if is_true(&values(entries?), MOVED_SETTING) {
            moved.insert(group);
        }
    }
    Ok(moved)
}

pub(crate) fn values(entries: Vec<ConfigEntry>) -> Settings {
    entries
        .into_iter()
        .filter_map(|entry| Some((entry.name, entry.value?)))
        .collect()
}

pub(crate) fn is_true(settings: &Settings, name: &str) -> bool {
    settings.get(name).is_some_and(|value| value == "true")
}

/// Returns whether the topic's new partitions reject producers.
pub(crate) fn is_mirror(settings: &Settings) -> bool {
    is_true(settings, MIRROR_SETTING)
}

/// Sets or deletes the [`MIRROR_SETTING`] of a topic.
pub(crate) async fn set_mirror(client: &Client, topic: &str, is_mirror: bool) -> Result<(), Error> {
    let name = MIRROR_SETTING.to_owned();
    let change = if is_mirror {
        AlterConfig::Set(name, "true".to_owned())
    } else {
        AlterConfig::Delete(name)
    };
    client
        .alter_configs(&ConfigResource::topic(topic), &[change], false)
        .boxed()
        .await
}

fn with_current_names(mut settings: Settings) -> Settings {
    if let Some(limit) = settings.remove(TIMESTAMP_DIFFERENCE) {
        for name in [TIMESTAMP_AFTER, TIMESTAMP_BEFORE] {
            settings
                .entry(name.to_owned())
                .or_insert_with(|| limit.clone());
        }
    }
    settings
}

pub(crate) fn is_compacted(settings: &Settings) -> bool {
    settings
        .get("cleanup.policy")
        .is_some_and(|policy| policy.contains("compact"))
}

/// Returns how long a topic keeps tombstones and transaction markers, if it is compacted.
pub(crate) fn tombstone_retention(settings: &Settings) -> Option<Duration> {
    let retention_ms = settings.get("delete.retention.ms")?.parse().ok()?;
    is_compacted(settings).then_some(Duration::from_millis(retention_ms))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn old_timestamp_limit_applies_in_both_directions() {
        let setting = |name: &str| (name.to_owned(), "5".to_owned());
        assert_eq!(
            with_current_names(Settings::from([setting(TIMESTAMP_DIFFERENCE)])),
            Settings::from([setting(TIMESTAMP_AFTER), setting(TIMESTAMP_BEFORE)])
        );
    }
}
