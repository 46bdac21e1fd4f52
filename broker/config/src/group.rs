//! Per-group settings, validated against the broker's bounds.

use super::broker::BrokerConfig;
use super::overrides::{ConfigChange, Overrides};
use super::setting::Support;
use super::table;
use super::value::{InvalidValue, Value};

/// A rejected change of group settings. All variants map to `INVALID_CONFIG`.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum GroupConfigError {
    #[error("Unknown group config {name}")]
    Unknown { name: String },
    #[error(transparent)]
    Invalid(#[from] InvalidValue),
    #[error("{operation} works only on list settings, and {name} is not a list")]
    NotAList {
        operation: &'static str,
        name: String,
    },
    #[error("{name} is out of range: this broker allows {min} to {max}")]
    OutOfRange {
        name: &'static str,
        min: i64,
        max: i64,
    },
    #[error("{longer} must be longer than {shorter}")]
    NotLonger {
        longer: &'static str,
        shorter: &'static str,
    },
    #[error("{name} is not supported: {reason}")]
    Unsupported {
        name: &'static str,
        reason: &'static str,
    },
}

/// Bounded group settings, each with the broker settings for its minimum and maximum. Listed in the
/// order in which Kafka checks them.
const RANGES: [(&str, &str, &str); 3] = [
    (
        HEARTBEAT,
        "group.consumer.min.heartbeat.interval.ms",
        "group.consumer.max.heartbeat.interval.ms",
    ),
    (
        SESSION,
        "group.consumer.min.session.timeout.ms",
        "group.consumer.max.session.timeout.ms",
    ),
    (
        "consumer.assignment.interval.ms",
        "group.consumer.min.assignment.interval.ms",
        "group.consumer.max.assignment.interval.ms",
    ),
];

const SESSION: &str = "consumer.session.timeout.ms";
const HEARTBEAT: &str = "consumer.heartbeat.interval.ms";

/// The settings overridden for one group. Each value is individually valid and in canonical form.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GroupSettings(Overrides);

impl GroupSettings {
    /// Restores stored settings. Any that this version does not understand are skipped and returned
    /// as errors.
    pub fn from_stored<'a>(
        pairs: impl IntoIterator<Item = (&'a str, &'a str)>,
    ) -> (GroupSettings, Vec<GroupConfigError>) {
        let mut settings = GroupSettings::default();
        let mut skipped = Vec::new();
        for (name, value) in pairs {
            if let Err(error) = settings.change(name, &ConfigChange::Set(value.to_owned())) {
                skipped.push(error);
            }
        }
        (settings, skipped)
    }

    /// Applies the changes atomically.
    pub fn alter<'a>(
        &self,
        changes: impl IntoIterator<Item = (&'a str, &'a ConfigChange)>,
        broker: &BrokerConfig,
    ) -> Result<GroupSettings, GroupConfigError> {
        let mut settings = self.clone();
        for (name, change) in changes {
            settings.change(name, change)?;
        }
        settings.check(broker)?;
        Ok(settings)
    }

    /// Returns the names and values, sorted by name.
    pub fn iter(&self) -> impl Iterator<Item = (&'static str, &str)> {
        self.0.iter()
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns an override clamped to the broker's current bounds, which may have changed since it
    /// was set.
    pub fn bounded(&self, name: &str, broker: &BrokerConfig) -> Option<i64> {
        let (_, min, max) = RANGES
            .into_iter()
            .find(|(setting_name, ..)| *setting_name == name)?;
        let set = self.number(name)?;
        Some(
            set.min(broker_number(broker, max))
                .max(broker_number(broker, min)),
        )
    }

    pub(super) fn overrides(&self) -> &Overrides {
        &self.0
    }

    fn number(&self, name: &str) -> Option<i64> {
        match self.0.get(table::group_setting(name)?)? {
            Value::Number(number) => Some(number),
            _ => None,
        }
    }

    fn change(&mut self, name: &str, change: &ConfigChange) -> Result<(), GroupConfigError> {
        let row = table::group_setting(name);
        let (operation, text, is_append) = match change {
            // Like Kafka, silently ignore the deletion of an unknown name.
            ConfigChange::Delete => {
                self.0.delete(name);
                return Ok(());
            }
            ConfigChange::Set(text) => {
                let unknown = || GroupConfigError::Unknown {
                    name: name.to_owned(),
                };
                self.0.set(row.ok_or_else(unknown)?, text)?;
                return self.check_supported(name);
            }
            ConfigChange::Append(text) => ("APPEND", text, true),
            ConfigChange::Subtract(text) => ("SUBTRACT", text, false),
        };
        let changed = row.and_then(|row| self.0.change_items(row, text, is_append));
        changed.ok_or_else(|| GroupConfigError::NotAList {
            operation,
            name: name.to_owned(),
        })??;
        self.check_supported(name)
    }

    /// Rejects a non-default value for an unsupported setting.
    fn check_supported(&self, name: &str) -> Result<(), GroupConfigError> {
        match table::group_setting(name).map(|row| (row, row.support)) {
            Some((row, Support::Rejected(reason))) if self.0.get(row) != row.default_value() => {
                Err(GroupConfigError::Unsupported {
                    name: row.name,
                    reason,
                })
            }
            _ => Ok(()),
        }
    }

    fn check(&self, broker: &BrokerConfig) -> Result<(), GroupConfigError> {
        for (name, min, max) in RANGES {
            let (min, max) = (broker_number(broker, min), broker_number(broker, max));
            if let Some(set) = self.number(name)
                && !(min..=max).contains(&set)
            {
                return Err(GroupConfigError::OutOfRange { name, min, max });
            }
        }
        let session = self.number(SESSION);
        let heartbeat = self.number(HEARTBEAT);
        let is_set = session.is_some() || heartbeat.is_some();
        let session =
            session.unwrap_or_else(|| broker_number(broker, "group.consumer.session.timeout.ms"));
        let heartbeat = heartbeat
            .unwrap_or_else(|| broker_number(broker, "group.consumer.heartbeat.interval.ms"));
        if is_set && session <= heartbeat {
            return Err(GroupConfigError::NotLonger {
                longer: SESSION,
                shorter: HEARTBEAT,
            });
        }
        Ok(())
    }
}

fn broker_number(broker: &BrokerConfig, name: &str) -> i64 {
    match broker.effective(name) {
        Some(Value::Number(number)) => number,
        other => unreachable!("{name} must be a number with a default, but is {other:?}"),
    }
}
