//! Dynamic broker settings, which can be changed at runtime.

use super::broker::BrokerConfig;
use super::cordon;
use super::derived::{CONNECTION_OVERRIDES, connections_by_address};
use super::overrides::{ConfigChange, Overrides};
use super::per_listener::ListenerKey;
use super::setting::{Scope, Support};
use super::suggest::similar_names;
use super::table;
use super::value::{InvalidValue, Value};
use std::net::IpAddr;

/// Dynamic settings with static bounds: the setting, then the settings for its minimum and maximum.
const BOUNDED: &[(&str, &str, &str)] = &[(
    "group.consumer.assignment.interval.ms",
    "group.consumer.min.assignment.interval.ms",
    "group.consumer.max.assignment.interval.ms",
)];

/// A rejected change of broker settings. `NotAList` maps to `INVALID_CONFIG`, and all others to
/// `INVALID_REQUEST`.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DynamicConfigError {
    #[error("Unknown broker config {name}{suggestion}")]
    Unknown { name: String, suggestion: String },
    #[error("{name} is read-only at runtime; change it in the broker's settings and restart")]
    ReadOnly { name: &'static str },
    #[error("{name} cannot have a cluster-wide default; set it on a specific broker")]
    PerBrokerOnly { name: &'static str },
    #[error(transparent)]
    Invalid(#[from] InvalidValue),
    #[error("{operation} works only on list settings, and {name} is not a list")]
    NotAList {
        operation: &'static str,
        name: String,
    },
    #[error("{name} is too small: it may not be below {min}")]
    TooSmall {
        name: &'static str,
        min: &'static str,
    },
    #[error("{name} is too large: it may not exceed {max}")]
    TooLarge {
        name: &'static str,
        max: &'static str,
    },
    #[error(
        "{name} cannot be changed at runtime; change it in the broker's settings and restart. \
         Certificates are reloaded whenever their files change"
    )]
    ListenerSetting { name: &'static str },
    #[error(
        "{name} would be {value}, so your address {requester} could not connect to undo this \
         change; it must be at least {min}"
    )]
    Lockout {
        name: &'static str,
        value: i64,
        min: i64,
        requester: IpAddr,
    },
    #[error("{name} is not supported: {reason}")]
    Unsupported {
        name: &'static str,
        reason: &'static str,
    },
}

/// The target of a dynamic change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DynamicLevel {
    /// A single broker.
    Broker,
    /// The default for all brokers (the broker resource with an empty name).
    Cluster,
}

/// The dynamic settings of one broker, or the cluster-wide defaults.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DynamicSettings(Overrides);

impl DynamicSettings {
    /// Restores stored settings. Any that this version does not understand are skipped and returned
    /// as errors.
    pub fn from_stored<'a>(
        pairs: impl IntoIterator<Item = (&'a str, &'a str)>,
        level: DynamicLevel,
    ) -> (DynamicSettings, Vec<DynamicConfigError>) {
        let mut settings = DynamicSettings::default();
        let mut skipped = Vec::new();
        for (name, value) in pairs {
            if let Err(error) = settings.change(name, &ConfigChange::Set(value.to_owned()), level) {
                skipped.push(error);
            }
        }
        (settings, skipped)
    }

    /// Applies the changes atomically.
    pub fn alter<'a>(
        &self,
        changes: impl IntoIterator<Item = (&'a str, &'a ConfigChange)>,
        level: DynamicLevel,
    ) -> Result<DynamicSettings, DynamicConfigError> {
        let mut settings = self.clone();
        for (name, change) in changes {
            settings.change(name, change, level)?;
        }
        Ok(settings)
    }

    /// Checks the settings against the bounds in this broker's static configuration.
    pub fn check(&self, broker: &BrokerConfig) -> Result<(), DynamicConfigError> {
        let cordoned = self.cordoned_log_dirs();
        cordon::check(&cordoned, &broker.log_dirs).map_err(|reason| InvalidValue::Value {
            name: cordon::SETTING,
            value: cordoned.join(","),
            reason,
        })?;
        self.check_bounds(broker)
    }

    /// Returns the entries of `cordoned.log.dirs`.
    pub fn cordoned_log_dirs(&self) -> Vec<String> {
        match table::broker_setting(cordon::SETTING).and_then(|row| self.0.get(row)) {
            Some(Value::List(cordoned)) => cordoned,
            _ => Vec::new(),
        }
    }

    /// Like [`DynamicSettings::check`], but without the log directories.
    pub fn check_bounds(&self, broker: &BrokerConfig) -> Result<(), DynamicConfigError> {
        for (name, min, max) in BOUNDED.iter().copied() {
            let set = table::broker_setting(name).and_then(|row| self.0.get(row));
            let Some(Value::Number(set)) = set else {
                continue;
            };
            let bound = |bound_name: &str| match broker.effective(bound_name) {
                Some(Value::Number(bound)) => bound,
                other => {
                    unreachable!("{bound_name} must be a number with a default, but is {other:?}")
                }
            };
            if set < bound(min) {
                return Err(DynamicConfigError::TooSmall { name, min });
            }
            if set > bound(max) {
                return Err(DynamicConfigError::TooLarge { name, max });
            }
        }
        Ok(())
    }

    pub fn iter(&self) -> impl Iterator<Item = (&'static str, &str)> {
        self.0.iter()
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    fn change(
        &mut self,
        name: &str,
        change: &ConfigChange,
        level: DynamicLevel,
    ) -> Result<(), DynamicConfigError> {
        if *change == ConfigChange::Delete {
            self.0.delete(name);
            return Ok(());
        }

        if let Some((_, row)) = ListenerKey::parse(name) {
            return Err(DynamicConfigError::ListenerSetting { name: row.name });
        }
        let Some(row) = table::broker_setting(name) else {
            let suggestions = similar_names(name, table::broker_settings().map(|row| row.name));
            return Err(DynamicConfigError::Unknown {
                name: name.to_owned(),
                suggestion: if suggestions.is_empty() {
                    String::new()
                } else {
                    format!("; did you mean {}?", suggestions.join(" or "))
                },
            });
        };

        if !row.scope.is_dynamic() {
            return Err(DynamicConfigError::ReadOnly { name: row.name });
        }
        if row.scope == Scope::PerBroker && level == DynamicLevel::Cluster {
            return Err(DynamicConfigError::PerBrokerOnly { name: row.name });
        }
        let is_security = row.name.starts_with("ssl.") || row.name.starts_with("sasl.");
        if is_security && row.support == Support::Supported {
            return Err(DynamicConfigError::ListenerSetting { name: row.name });
        }

        let changed = match change {
            ConfigChange::Delete => None,
            ConfigChange::Set(text) => Some(self.0.set(row, text)),
            ConfigChange::Append(text) => self.0.change_items(row, text, true),
            ConfigChange::Subtract(text) => self.0.change_items(row, text, false),
        };
        changed.ok_or_else(|| DynamicConfigError::NotAList {
            operation: match change {
                ConfigChange::Append(_) => "APPEND",
                _ => "SUBTRACT",
            },
            name: name.to_owned(),
        })??;

        // Check the new value.
        if row.name == CONNECTION_OVERRIDES
            && let Some(value) = self.0.get(row)
        {
            let text = value.to_string();
            connections_by_address(&text).map_err(|reason| InvalidValue::Value {
                name: row.name,
                value: text,
                reason,
            })?;
        }
        if row.name == "log.retention.ms" && self.0.get(row) == Some(Value::Number(0)) {
            return Err(DynamicConfigError::Invalid(InvalidValue::Value {
                name: row.name,
                value: "0".to_owned(),
                reason: "must be at least 1, or -1 for unlimited retention".to_owned(),
            }));
        }
        match row.support {
            Support::Rejected(reason) if self.0.get(row) != row.default_value() => {
                Err(DynamicConfigError::Unsupported {
                    name: row.name,
                    reason,
                })
            }
            _ => Ok(()),
        }
    }
}

impl BrokerConfig {
    /// Returns this configuration with per-broker and cluster-wide dynamic settings applied,
    /// except for connection limits that would lock all clients out.
    pub fn with_dynamic(
        &self,
        broker: &DynamicSettings,
        cluster: &DynamicSettings,
    ) -> BrokerConfig {
        let mut config = self.with_dynamic_unchecked(broker, cluster);
        config.ignore_lockouts(self);
        config
    }

    pub(super) fn with_dynamic_unchecked(
        &self,
        broker: &DynamicSettings,
        cluster: &DynamicSettings,
    ) -> BrokerConfig {
        let mut layers = self.layers.clone();
        layers.dynamic_broker = broker.0.clone();
        layers.dynamic_default = cluster.0.clone();
        self.with_layers(layers)
    }
}
