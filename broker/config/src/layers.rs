//! The layers of a broker's configuration, in Kafka's order of precedence: dynamic per-broker
//! values, dynamic cluster-wide defaults, static values, and built-in defaults.

use super::describe::ConfigSource;
use super::overrides::Overrides;
use super::per_listener::ListenerKey;
use super::setting::Setting;
use super::table;
use super::value::Value;
use std::collections::BTreeMap;
use std::fmt;

/// Where a static value was set.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ConfigOrigin {
    /// `--override name=value`
    Override,
    /// An environment variable, by name.
    Environment(String),
    File {
        path: String,
        line: usize,
    },
}

impl fmt::Display for ConfigOrigin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ConfigOrigin::Override => f.write_str("--override"),
            ConfigOrigin::Environment(variable) => write!(f, "environment variable {variable}"),
            ConfigOrigin::File { path, line } => write!(f, "{path}:{line}"),
        }
    }
}

#[derive(Clone, Debug, PartialEq)]
pub(super) struct StaticValue {
    pub value: Value,
    pub origin: ConfigOrigin,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Layers {
    pub static_values: BTreeMap<&'static str, StaticValue>,
    /// The values whose names start with `listener.name.`.
    pub listener_values: BTreeMap<ListenerKey, StaticValue>,
    pub dynamic_broker: Overrides,
    pub dynamic_default: Overrides,
}

impl Layers {
    pub fn effective(&self, row: &Setting) -> Option<Value> {
        self.effective_with_source(row).map(|(_, value)| value)
    }

    fn effective_with_source(&self, row: &Setting) -> Option<(ConfigSource, Value)> {
        ConfigSource::BROKER_SOURCES
            .into_iter()
            .find_map(|source| Some((source, self.value_at(source, row)?)))
    }

    /// Returns the value in a single layer.
    pub fn value_at(&self, source: ConfigSource, row: &Setting) -> Option<Value> {
        match source {
            ConfigSource::DynamicBroker => self.dynamic_broker.get(row),
            ConfigSource::DynamicDefaultBroker => self.dynamic_default.get(row),
            ConfigSource::StaticBroker => self
                .static_values
                .get(row.name)
                .map(|given| given.value.clone()),
            ConfigSource::Default => row.default_value(),
            ConfigSource::DynamicTopic
            | ConfigSource::DynamicClientMetrics
            | ConfigSource::DynamicGroup => None,
        }
    }

    /// Returns the value that a topic or group setting falls back to when it is not overridden.
    pub fn fallback(&self, row: &Setting) -> Option<Value> {
        self.fallback_with_source(row).map(|(_, value)| value)
    }

    /// Like `fallback`, but also returns the value's source.
    pub fn fallback_with_source(&self, row: &Setting) -> Option<(ConfigSource, Value)> {
        let found = row.synonyms.iter().find_map(|synonym| {
            let broker_row = table::broker_setting(synonym.name)?;
            let (source, value) = self.effective_with_source(broker_row)?;
            let value = match value {
                // Kafka treats any negative time as unlimited.
                Value::Number(number) if synonym.factor != 1 => {
                    Value::Number(number.saturating_mul(synonym.factor).max(-1))
                }
                value => value,
            };
            Some((source, value))
        });
        found.or_else(|| {
            row.default_value()
                .map(|value| (ConfigSource::Default, value))
        })
    }
}
