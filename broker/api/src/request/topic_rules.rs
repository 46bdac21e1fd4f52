//! Applies the cluster's topic rules to the metadata commands of clients.
//!
//! Only what a command creates or changes is judged, so a topic that is older than a rule can still
//! be administered. The balancer's moves and a restore from the bucket do not pass through here.

use crate::Broker;
use millrace_config::topic_rules::{Retention, TopicChange, TopicRules};
use millrace_config::{BrokerConfig, TopicConfig, TopicSettings};
use millrace_metadata::{ConfigResource, MetadataCommand, MetadataImage, Placement};
use millrace_serving::ApiError;
use millrace_wire::ErrorCode;
use std::collections::BTreeMap;

impl Broker {
    pub(super) fn check_topic_rules(
        &self,
        image: &MetadataImage,
        command: &MetadataCommand,
    ) -> Result<(), ApiError> {
        let config = self.config();
        let Some((name, change)) = topic_change(image, &config, command) else {
            return Ok(());
        };
        let rules = TopicRules::from_settings(|name| config.get(name));
        let violations = rules.violations(name, change);
        if violations.is_empty() {
            return Ok(());
        }

        let reasons = Vec::from_iter(violations.iter().map(ToString::to_string)).join("; ");
        let message = format!("Topic '{name}' would break this cluster's rules: {reasons}.");
        Err(ApiError::new(ErrorCode::PolicyViolation, message))
    }
}

/// Returns the topic that a command affects, and the properties that it gives to that topic.
fn topic_change<'a>(
    image: &'a MetadataImage,
    config: &BrokerConfig,
    command: &'a MetadataCommand,
) -> Option<(&'a str, TopicChange)> {
    let mut change = TopicChange::default();
    let name = match command {
        MetadataCommand::CreateTopic(new) => {
            // A client that creates its topics at every start expects TOPIC_ALREADY_EXISTS.
            if image.topic(&new.name).is_some() {
                return None;
            }
            change.is_new = true;
            change.partitions = Some(new.partitions as usize);
            change.replication_factor = replication_factor(&new.placement);
            change.retention = Some(retention(&new.configs, config));
            &new.name
        }
        MetadataCommand::UndeleteTopic { id, name, .. } => {
            change.is_new = image.stored_topic(id)?.name != *name;
            name
        }
        MetadataCommand::AddPartitions { id, total, .. } => {
            let topic = image.topic_by_id(id)?;
            let total = *total as usize;
            change.partitions = (total > topic.partitions.len()).then_some(total);
            &topic.name
        }
        MetadataCommand::Reassign {
            id,
            partition,
            replicas,
        } => {
            let topic = image.topic_by_id(id)?;
            let before = topic.partitions.get(*partition as usize)?.target_members();
            let after = replicas.as_ref()?.len();
            change.replication_factor = (after != before.count()).then_some(after);
            &topic.name
        }
        MetadataCommand::ChangeConfigs {
            resource: ConfigResource::Topic(id),
            changes,
        } => {
            let topic = image.topic_by_id(id)?;
            let before = retention(&topic.configs, config);
            let after = retention(&with_changes(&topic.configs, changes), config);
            change.retention = (after != before).then_some(after);
            &topic.name
        }
        _ => return None,
    };
    Some((name, change))
}

fn replication_factor(placement: &Placement) -> Option<usize> {
    match placement {
        Placement::Automatic { replicas, .. } => Some(usize::from(*replicas)),
        Placement::Manual(partitions) => partitions.iter().map(Vec::len).min(),
    }
}

/// Returns the retention of a topic with these `overrides` of the broker's defaults.
fn retention(overrides: &BTreeMap<String, String>, broker: &BrokerConfig) -> Retention {
    let pairs = overrides
        .iter()
        .map(|(name, value)| (name.as_str(), value.as_str()));
    let (settings, _) = TopicSettings::from_stored(pairs);
    let config = TopicConfig::new(&settings, broker);

    let policy = config.cleanup_policy;
    Retention::new(policy.deletes, policy.compacts, config.retention_ms)
}

fn with_changes(
    overrides: &BTreeMap<String, String>,
    changes: &BTreeMap<String, Option<String>>,
) -> BTreeMap<String, String> {
    let mut changed = overrides.clone();
    for (name, value) in changes {
        match value {
            Some(value) => changed.insert(name.clone(), value.clone()),
            None => changed.remove(name),
        };
    }
    changed
}
