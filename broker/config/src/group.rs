//! Per-group settings, validated against the broker's bounds.

use super::broker::BrokerConfig;
use super::overrides::{ConfigChange, OverrideError, Overrides};
use super::share_group::{AUTO_OFFSET_RESET, DEAD_LETTER_TOPIC_CONFIG, ShareOffsetReset};
use super::value::Value;
use super::{table, topic_name};

/// A rejected change of group settings. All variants map to `INVALID_CONFIG`.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum GroupConfigError {
    #[error(transparent)]
    Override(#[from] OverrideError),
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
    #[error("Invalid value for {name}: expected {expected}")]
    Malformed {
        name: &'static str,
        expected: &'static str,
    },
    #[error("{name} is not supported: {reason}")]
    Unsupported {
        name: &'static str,
        reason: &'static str,
    },
}

/// Bounded group settings, each with the broker settings for its minimum and maximum. Listed in the
/// order in which Kafka checks them.
const RANGES: [(&str, &str, &str); 12] = [
    (
        "consumer.heartbeat.interval.ms",
        "group.consumer.min.heartbeat.interval.ms",
        "group.consumer.max.heartbeat.interval.ms",
    ),
    (
        "consumer.session.timeout.ms",
        "group.consumer.min.session.timeout.ms",
        "group.consumer.max.session.timeout.ms",
    ),
    (
        "consumer.assignment.interval.ms",
        "group.consumer.min.assignment.interval.ms",
        "group.consumer.max.assignment.interval.ms",
    ),
    (
        "share.heartbeat.interval.ms",
        "group.share.min.heartbeat.interval.ms",
        "group.share.max.heartbeat.interval.ms",
    ),
    (
        "share.session.timeout.ms",
        "group.share.min.session.timeout.ms",
        "group.share.max.session.timeout.ms",
    ),
    (
        "share.record.lock.duration.ms",
        "group.share.min.record.lock.duration.ms",
        "group.share.max.record.lock.duration.ms",
    ),
    (
        "share.delivery.count.limit",
        "group.share.min.delivery.count.limit",
        "group.share.max.delivery.count.limit",
    ),
    (
        "share.partition.max.record.locks",
        "group.share.min.partition.max.record.locks",
        "group.share.max.partition.max.record.locks",
    ),
    (
        "share.assignment.interval.ms",
        "group.share.min.assignment.interval.ms",
        "group.share.max.assignment.interval.ms",
    ),
    (
        "streams.heartbeat.interval.ms",
        "group.streams.min.heartbeat.interval.ms",
        "group.streams.max.heartbeat.interval.ms",
    ),
    (
        "streams.session.timeout.ms",
        "group.streams.min.session.timeout.ms",
        "group.streams.max.session.timeout.ms",
    ),
    (
        "streams.assignment.interval.ms",
        "group.streams.min.assignment.interval.ms",
        "group.streams.max.assignment.interval.ms",
    ),
];

/// The only bounded setting whose minimum is fixed.
const STANDBY_REPLICAS: &str = "streams.num.standby.replicas";

/// The session timeout and the heartbeat interval of each type of group.
const SESSIONS: [(&str, &str); 3] = [
    (
        "consumer.session.timeout.ms",
        "consumer.heartbeat.interval.ms",
    ),
    ("share.session.timeout.ms", "share.heartbeat.interval.ms"),
    (
        "streams.session.timeout.ms",
        "streams.heartbeat.interval.ms",
    ),
];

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
        let set = self.number(name)?;
        Some(bounds(name, broker).map_or(set, |(min, max)| set.min(max).max(min)))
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
        self.0.change("group", name, row, change)?;
        match row.and_then(|row| self.0.unsupported(row)) {
            Some((name, reason)) => Err(GroupConfigError::Unsupported { name, reason }),
            None => Ok(()),
        }
    }

    fn check(&self, broker: &BrokerConfig) -> Result<(), GroupConfigError> {
        for name in RANGES
            .map(|(name, ..)| name)
            .into_iter()
            .chain([STANDBY_REPLICAS])
        {
            if let Some(set) = self.number(name)
                && let Some((min, max)) = bounds(name, broker)
                && !(min..=max).contains(&set)
            {
                return Err(GroupConfigError::OutOfRange { name, min, max });
            }
        }

        let effective = |name: &str| {
            self.number(name)
                .unwrap_or_else(|| broker_number(broker, &format!("group.{name}")))
        };
        for (longer, shorter) in SESSIONS {
            if effective(longer) <= effective(shorter) {
                return Err(GroupConfigError::NotLonger { longer, shorter });
            }
        }
        self.check_formats()
    }

    fn check_formats(&self) -> Result<(), GroupConfigError> {
        let is_user_topic = |name: &str| topic_name::check(name).is_ok() && !name.starts_with("__");
        for (name, value) in self.iter() {
            let expected = match name {
                AUTO_OFFSET_RESET if ShareOffsetReset::parse(value).is_none() => {
                    "earliest, latest, or a duration such as by_duration:PT1H"
                }
                DEAD_LETTER_TOPIC_CONFIG if !value.is_empty() && !is_user_topic(value) => {
                    "a topic name that does not start with two underscores"
                }
                _ => continue,
            };
            return Err(GroupConfigError::Malformed { name, expected });
        }
        Ok(())
    }
}

/// Returns the minimum and the maximum of a group setting, if the broker bounds it.
fn bounds(name: &str, broker: &BrokerConfig) -> Option<(i64, i64)> {
    if name == STANDBY_REPLICAS {
        return Some((0, broker.group_streams_max_standby_replicas.into()));
    }
    let (_, min, max) = RANGES.into_iter().find(|(setting, ..)| *setting == name)?;
    Some((broker_number(broker, min), broker_number(broker, max)))
}

fn broker_number(broker: &BrokerConfig, name: &str) -> i64 {
    match broker.effective(name) {
        Some(Value::Number(number)) => number,
        other => unreachable!("{name} must be a number with a default, but is {other:?}"),
    }
}
