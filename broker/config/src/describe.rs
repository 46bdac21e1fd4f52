//! Builds DescribeConfigs entries. Sources and synonyms follow Kafka's order and omissions.

use super::broker::BrokerConfig;
use super::group::GroupSettings;
use super::overrides::Overrides;
use super::setting::{Scope, Setting, Support};
use super::table;
use super::topic::TopicSettings;
use super::value::{ConfigType, Value};

/// The source of a value, in order of precedence, which is also the order of Kafka's synonyms.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ConfigSource {
    DynamicClientMetrics,
    DynamicGroup,
    DynamicTopic,
    DynamicBroker,
    DynamicDefaultBroker,
    StaticBroker,
    Default,
}

impl ConfigSource {
    pub(super) const BROKER_SOURCES: [ConfigSource; 4] = [
        ConfigSource::DynamicBroker,
        ConfigSource::DynamicDefaultBroker,
        ConfigSource::StaticBroker,
        ConfigSource::Default,
    ];

    /// Returns the source's ID in the wire protocol.
    pub fn id(self) -> i8 {
        match self {
            ConfigSource::DynamicTopic => 1,
            ConfigSource::DynamicBroker => 2,
            ConfigSource::DynamicDefaultBroker => 3,
            ConfigSource::StaticBroker => 4,
            ConfigSource::Default => 5,
            ConfigSource::DynamicClientMetrics => 7,
            ConfigSource::DynamicGroup => 8,
        }
    }

    pub fn name(self) -> &'static str {
        match self {
            ConfigSource::DynamicTopic => "DYNAMIC_TOPIC_CONFIG",
            ConfigSource::DynamicBroker => "DYNAMIC_BROKER_CONFIG",
            ConfigSource::DynamicDefaultBroker => "DYNAMIC_DEFAULT_BROKER_CONFIG",
            ConfigSource::StaticBroker => "STATIC_BROKER_CONFIG",
            ConfigSource::Default => "DEFAULT_CONFIG",
            ConfigSource::DynamicClientMetrics => "DYNAMIC_CLIENT_METRICS_CONFIG",
            ConfigSource::DynamicGroup => "DYNAMIC_GROUP_CONFIG",
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfigEntry {
    pub name: &'static str,
    /// `None` (null) if the setting is unset or sensitive.
    pub value: Option<String>,
    pub source: ConfigSource,
    pub is_read_only: bool,
    pub is_sensitive: bool,
    pub kind: ConfigType,
    pub doc: &'static str,
    pub support: Support,
    /// The value from each source that has one, starting with the effective value.
    pub synonyms: Vec<SynonymEntry>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SynonymEntry {
    pub name: &'static str,
    pub value: Option<String>,
    pub source: ConfigSource,
}

impl BrokerConfig {
    /// Describes the broker's settings, sorted by name.
    pub fn describe(&self) -> Vec<ConfigEntry> {
        let mut entries: Vec<ConfigEntry> = table::broker_settings()
            .filter(|row| row.scope.is_listed() || self.is_set(row))
            .map(|row| {
                let synonyms = self.synonyms(row.name);
                entry(row, self.effective(row.name), synonyms)
            })
            .collect();
        entries.sort_by_key(|entry| entry.name);
        entries
    }

    /// Describes the cluster-wide dynamic defaults (the broker resource with an empty name).
    pub fn describe_cluster_defaults(&self) -> Vec<ConfigEntry> {
        let has_cluster_default = |row: &&Setting| {
            let value = self
                .layers
                .value_at(ConfigSource::DynamicDefaultBroker, row);
            value.is_some()
        };
        let mut entries: Vec<ConfigEntry> = table::broker_settings()
            .filter(has_cluster_default)
            .map(|row| {
                let value = self
                    .layers
                    .value_at(ConfigSource::DynamicDefaultBroker, row);
                let mut synonyms = self.synonyms(row.name);
                synonyms.retain(|synonym| synonym.source == ConfigSource::DynamicDefaultBroker);
                entry(row, value, synonyms)
            })
            .collect();
        entries.sort_by_key(|entry| entry.name);
        entries
    }

    /// Describes a topic's settings, sorted by name.
    pub fn describe_topic(&self, topic: &TopicSettings) -> Vec<ConfigEntry> {
        let overrides = topic.overrides();
        self.describe_resource(
            table::TOPIC,
            overrides,
            ConfigSource::DynamicTopic,
            |row| match row.synonyms.first() {
                Some(first) => self.synonyms(first.name),
                None => Vec::new(),
            },
        )
    }

    /// Describes a newly created topic. Here Kafka reports each value's real source, even if it was
    /// set under a synonym.
    pub fn describe_new_topic(&self, topic: &TopicSettings) -> Vec<ConfigEntry> {
        let mut entries = self.describe_topic(topic);
        for entry in &mut entries {
            if let (ConfigSource::Default, Some(row)) =
                (entry.source, table::topic_setting(entry.name))
            {
                let found = self.layers.fallback_with_source(row);
                entry.source = found.map_or(ConfigSource::Default, |(source, _)| source);
            }
        }
        entries
    }

    /// Describes a group's settings, sorted by name. The group need not exist.
    pub fn describe_group(&self, group: &GroupSettings) -> Vec<ConfigEntry> {
        let overrides = group.overrides();
        self.describe_resource(table::GROUP, overrides, ConfigSource::DynamicGroup, |row| {
            let default = |row: &Setting| SynonymEntry {
                name: row.name,
                value: visible_value(row, row.default_value().as_ref()),
                source: ConfigSource::Default,
            };
            match row.synonyms.first() {
                Some(first) => self.synonyms(first.name),
                // Only for groups does Kafka list a default that has no broker synonym.
                None => vec![default(row)],
            }
        })
    }

    /// Describes the settings of a topic or group: its overrides, or else the broker's fallbacks.
    fn describe_resource(
        &self,
        rows: &'static [Setting],
        overrides: &Overrides,
        source: ConfigSource,
        fallback_synonyms: impl Fn(&Setting) -> Vec<SynonymEntry>,
    ) -> Vec<ConfigEntry> {
        let describe = |row: &'static Setting| {
            let set = overrides.get(row);
            let value = set.clone().or_else(|| self.layers.fallback(row))?;
            let mut synonyms = fallback_synonyms(row);
            if let Some(set) = &set {
                let set = SynonymEntry {
                    name: row.name,
                    value: visible_value(row, Some(set)),
                    source,
                };
                synonyms.insert(0, set);
            }
            Some(entry(row, Some(value), synonyms))
        };
        let mut entries: Vec<ConfigEntry> = rows.iter().filter_map(describe).collect();
        entries.sort_by_key(|entry| entry.name);
        entries
    }

    fn is_set(&self, row: &Setting) -> bool {
        ConfigSource::BROKER_SOURCES.iter().any(|source| {
            *source != ConfigSource::Default && self.layers.value_at(*source, row).is_some()
        })
    }

    fn synonyms(&self, name: &'static str) -> Vec<SynonymEntry> {
        let names = table::broker_synonyms(name);
        let mut found = Vec::new();
        for source in ConfigSource::BROKER_SOURCES {
            for name in &names {
                let Some(row) = table::broker_setting(name) else {
                    continue;
                };
                if let Some(value) = self.layers.value_at(source, row) {
                    found.push(SynonymEntry {
                        name: row.name,
                        value: visible_value(row, Some(&value)),
                        source,
                    });
                }
            }
        }
        // Kafka omits the synonyms that precede the first value under the name itself, even if that
        // leaves none.
        let first = found.iter().position(|synonym| synonym.name == name);
        found.drain(..first.unwrap_or(found.len()));
        found
    }
}

fn entry(row: &'static Setting, value: Option<Value>, synonyms: Vec<SynonymEntry>) -> ConfigEntry {
    let source = synonyms.first().map(|synonym| synonym.source);
    ConfigEntry {
        name: row.name,
        value: visible_value(row, value.as_ref()),
        source: source.unwrap_or(ConfigSource::Default),
        is_read_only: !matches!(row.scope, Scope::Topic(_) | Scope::Group(_))
            && !row.scope.is_dynamic(),
        is_sensitive: row.is_sensitive(),
        kind: row.kind,
        doc: row.doc,
        support: row.support,
        synonyms,
    }
}

fn visible_value(row: &Setting, value: Option<&Value>) -> Option<String> {
    match value {
        Some(value) if !row.is_sensitive() => Some(value.to_string()),
        _ => None,
    }
}
