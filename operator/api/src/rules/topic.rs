//! Validation rules for KafkaTopic.

use super::{Rule, is_integer, rule_set, settings};
use millrace_client::wire::mirror::{LOCAL_SETTINGS, MIRROR_SETTING};
use millrace_settings::table;
use serde_json::Value;

/// Returns the rules for the whole object. A change is checked against the topic that the status
/// records, so a mistake that had no effect can be undone. An unchanged spec must always pass,
/// because these rules also apply to updates of the status.
pub fn object() -> Value {
    let name = |root: &str| {
        format!("(has({root}.spec.topicName) ? {root}.spec.topicName : {root}.metadata.name)")
    };
    let is_unbound = "!has(oldSelf.status) || \
                      !(has(oldSelf.status.topicId) || has(oldSelf.status.inheritedTopicId))";
    rule_set([
        Rule::invalid(
            "has(self.spec.topicName) || self.metadata.name.size() <= 249",
            "a topic name must be at most 249 characters; shorten metadata.name or set \
             spec.topicName",
        ),
        Rule::forbidden(
            format!("{is_unbound} || {} == {}", name("self"), name("oldSelf")),
            "a topic cannot be renamed; create another KafkaTopic instead",
        )
        .at(".spec.topicName"),
        Rule::forbidden(
            format!("{is_unbound} || self.spec.clusterRef == oldSelf.spec.clusterRef"),
            "a topic cannot move to another cluster; create another KafkaTopic instead",
        )
        .at(".spec.clusterRef"),
        Rule::forbidden(
            "!has(self.spec.partitions) || !has(oldSelf.status) || \
             !has(oldSelf.status.partitions) || self.spec.partitions >= oldSelf.status.partitions \
             || (has(oldSelf.spec.partitions) && self.spec.partitions == oldSelf.spec.partitions)",
            "partitions cannot be removed, because their records would be lost; use at least the \
             number in status.partitions",
        )
        .at(".spec.partitions"),
    ])
}

pub fn spec() -> Value {
    let in_sync = "self.config['min.insync.replicas']";
    let (min, max) = (
        "self.config['min.compaction.lag.ms']",
        "self.config['max.compaction.lag.ms']",
    );
    rule_set([
        Rule::invalid(
            format!(
                "!has(self.replicas) || !has(self.config) || !('min.insync.replicas' in \
                 self.config) || !{} || int({in_sync}) <= self.replicas",
                is_integer(in_sync)
            ),
            "min.insync.replicas must be at most spec.replicas, or the topic will reject writes",
        )
        .at(".config"),
        Rule::invalid(
            format!(
                "!has(self.config) || !('min.compaction.lag.ms' in self.config) || \
                 !('max.compaction.lag.ms' in self.config) || !{} || !{} || int({min}) <= \
                 int({max})",
                is_integer(min),
                is_integer(max)
            ),
            "min.compaction.lag.ms must be at most max.compaction.lag.ms",
        )
        .at(".config"),
    ])
}

pub fn name() -> Value {
    rule_set([
        Rule::invalid(
            "self.matches('^[a-zA-Z0-9._-]+$') && !(self in ['.', '..'])",
            "must consist of letters, digits, dots, dashes and underscores",
        ),
        Rule::forbidden(
            "!(self in ['__cluster_metadata', '__consumer_offsets', '__share_group_state', \
             '__transaction_state'])",
            "is an internal topic that the brokers manage; use another name",
        ),
    ])
}

pub fn cluster_name() -> Value {
    rule_set([Rule::invalid(
        "self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?$')",
        "must be the name of a KafkaCluster without a namespace; set the namespace in \
         clusterRef.namespace",
    )])
}

pub fn config() -> Value {
    // A common mistake is to use the broker-level name for a topic setting.
    let broker_aliases = table::TOPIC.iter().flat_map(|row| {
        let names = row
            .synonyms
            .iter()
            .map(|synonym| synonym.name)
            .filter(|name| table::topic_setting(name).is_none());
        names.map(|name| (name, row.name))
    });
    let mut broker_aliases: Vec<_> = broker_aliases.collect();
    broker_aliases.sort_unstable();
    broker_aliases.dedup_by_key(|(name, _)| *name);
    let alias_rules = broker_aliases.iter().map(|(name, topic_setting)| {
        settings::forbid(
            [*name],
            &format!("is a broker-level setting; use {topic_setting} for a topic"),
        )
    });
    let setting_names = table::TOPIC.iter().map(|row| row.name);
    let mut known: Vec<&str> = setting_names
        .chain(broker_aliases.iter().map(|(name, _)| *name))
        .collect();
    known.sort_unstable();
    let mirror_rule = settings::forbid(
        [MIRROR_SETTING, LOCAL_SETTINGS],
        "belongs to the copier; use a KafkaMirror",
    );
    rule_set(
        [settings::only_known(&known, "topics"), mirror_rule]
            .into_iter()
            .chain(alias_rules)
            .chain(settings::unsupported(table::TOPIC))
            .chain(settings::value_rules(table::TOPIC)),
    )
}
