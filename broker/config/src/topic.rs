//! Topic configuration: a topic's overrides, and its effective values after applying the broker's
//! defaults.

use super::broker::BrokerConfig;
use super::layers::Layers;
use super::overrides::{ConfigChange, OverrideError, Overrides};
use super::share_group::DEAD_LETTER_ENABLE_CONFIG;
use super::table;
use super::tiering::{self, Tiering};
use super::value::Value;
use millrace_wire::mirror::MIRROR_SETTING;

/// A rejected change of topic settings. All variants map to `INVALID_CONFIG`.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TopicConfigError {
    #[error(transparent)]
    Override(#[from] OverrideError),
    #[error("min.compaction.lag.ms ({min}) must not exceed max.compaction.lag.ms ({max})")]
    CompactionLag { min: i64, max: i64 },
    #[error("{0}")]
    Tiering(String),
    #[error("{reason}")]
    Unsupported {
        name: &'static str,
        reason: &'static str,
    },
}

/// The settings overridden for one topic. Each value is valid and in canonical form.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TopicSettings(Overrides);

impl TopicSettings {
    /// Validates a complete set of overrides, as sent in CreateTopics and AlterConfigs.
    pub fn new<'a>(
        pairs: impl IntoIterator<Item = (&'a str, &'a str)>,
        broker: &BrokerConfig,
    ) -> Result<TopicSettings, TopicConfigError> {
        let mut settings = TopicSettings::default();
        for (name, value) in pairs {
            settings.change(name, &ConfigChange::Set(value.to_owned()))?;
        }
        settings.check(broker)?;
        Ok(settings)
    }

    /// Restores stored settings. Any that this version does not understand are skipped and returned
    /// as errors, so that they cannot make the topic unavailable.
    pub fn from_stored<'a>(
        pairs: impl IntoIterator<Item = (&'a str, &'a str)>,
    ) -> (TopicSettings, Vec<TopicConfigError>) {
        let mut settings = TopicSettings::default();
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
    ) -> Result<TopicSettings, TopicConfigError> {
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

    pub(super) fn overrides(&self) -> &Overrides {
        &self.0
    }

    fn change(&mut self, name: &str, change: &ConfigChange) -> Result<(), TopicConfigError> {
        let row = table::topic_setting(name);
        self.0.change("topic", name, row, change)?;
        match row.and_then(|row| self.0.unsupported(row)) {
            Some((name, reason)) => Err(TopicConfigError::Unsupported { name, reason }),
            None => Ok(()),
        }
    }

    fn check(&self, broker: &BrokerConfig) -> Result<(), TopicConfigError> {
        let config = TopicConfig::new(self, broker);
        let (min, max) = (config.min_compaction_lag_ms, config.max_compaction_lag_ms);
        if min > max {
            return Err(TopicConfigError::CompactionLag { min, max });
        }
        tiering::check_topic(&config, broker.remote_log_storage_system_enable)
    }
}

/// `message.timestamp.type`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TimestampType {
    CreateTime,
    LogAppendTime,
}

/// `compression.type`, with the compression level where one applies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CompressionType {
    /// Keep the producer's compression.
    Producer,
    Uncompressed,
    /// `None` uses gzip's default level.
    Gzip(Option<u8>),
    Snappy,
    Lz4(u8),
    Zstd(i32),
}

/// `cleanup.policy`. If neither flag is set, records are kept forever.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CleanupPolicy {
    pub deletes: bool,
    pub compacts: bool,
}

/// The replicas to throttle: `leader.replication.throttled.replicas` or
/// `follower.replication.throttled.replicas`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ThrottledReplicas {
    All,
    /// Pairs of partition index and broker ID.
    Listed(Vec<(u32, i32)>),
}

impl ThrottledReplicas {
    fn from_value(value: Value) -> ThrottledReplicas {
        let Value::List(items) = value else {
            return ThrottledReplicas::Listed(Vec::new());
        };
        if items.iter().any(|item| item == "*") {
            return ThrottledReplicas::All;
        }
        // An entry whose numbers are out of range matches no replica.
        let pair = |item: &String| {
            let (partition, broker) = item.split_once(':')?;
            Some((partition.parse().ok()?, broker.parse().ok()?))
        };
        ThrottledReplicas::Listed(items.iter().filter_map(pair).collect())
    }

    pub fn is_empty(&self) -> bool {
        matches!(self, ThrottledReplicas::Listed(listed) if listed.is_empty())
    }

    pub fn contains(&self, partition: u32, broker: i32) -> bool {
        match self {
            ThrottledReplicas::All => true,
            ThrottledReplicas::Listed(listed) => listed.contains(&(partition, broker)),
        }
    }
}

/// The effective configuration of a topic.
#[derive(Clone, Debug, PartialEq)]
pub struct TopicConfig {
    pub accepts_dead_letters: bool,
    pub cleanup_policy: CleanupPolicy,
    pub compression_type: CompressionType,
    pub delete_retention_ms: i64,
    pub follower_throttled: ThrottledReplicas,
    /// `millrace.mirror`. It has no default, so that other topics list only Kafka's settings.
    pub is_mirror: bool,
    pub leader_throttled: ThrottledReplicas,
    pub max_compaction_lag_ms: i64,
    pub max_message_bytes: u32,
    pub message_timestamp_after_max_ms: i64,
    pub message_timestamp_before_max_ms: i64,
    pub message_timestamp_type: TimestampType,
    pub min_cleanable_dirty_ratio: f64,
    pub min_compaction_lag_ms: i64,
    pub min_insync_replicas: u32,
    /// `None` (-1 in Kafka) means no size limit.
    pub retention_bytes: Option<u64>,
    /// `None` (-1 in Kafka) means no time limit.
    pub retention_ms: Option<i64>,
    pub segment_bytes: u32,
    pub segment_ms: i64,
    pub tiering: Tiering,
}

impl TopicConfig {
    pub fn new(topic: &TopicSettings, broker: &BrokerConfig) -> TopicConfig {
        TopicConfig::resolve(topic.overrides(), &broker.layers)
    }

    fn resolve(overrides: &Overrides, layers: &Layers) -> TopicConfig {
        let value = |name: &str| {
            let row = table::topic_setting(name).expect("every setting read here is in the table");
            let value = overrides.get(row).or_else(|| layers.fallback(row));
            value.expect("every topic setting read here has a default")
        };
        let number = |name: &str| match value(name) {
            Value::Number(number) => number,
            other => unreachable!("{name} is a number in the table, not {other}"),
        };
        let text = |name: &str| value(name).to_string();

        let mirror = table::topic_setting(MIRROR_SETTING).and_then(|row| overrides.get(row));
        let policy = text("cleanup.policy");
        let mut policies = policy.split(',');
        TopicConfig {
            accepts_dead_letters: value(DEAD_LETTER_ENABLE_CONFIG) == Value::Boolean(true),
            cleanup_policy: CleanupPolicy {
                deletes: policies.clone().any(|policy| policy == "delete"),
                compacts: policies.any(|policy| policy == "compact"),
            },
            compression_type: match text("compression.type").as_str() {
                "uncompressed" => CompressionType::Uncompressed,
                "gzip" => {
                    CompressionType::Gzip(u8::try_from(number("compression.gzip.level")).ok())
                }
                "snappy" => CompressionType::Snappy,
                "lz4" => CompressionType::Lz4(clamp(number("compression.lz4.level")) as u8),
                "zstd" => CompressionType::Zstd(number("compression.zstd.level") as i32),
                _ => CompressionType::Producer,
            },
            delete_retention_ms: number("delete.retention.ms"),
            follower_throttled: ThrottledReplicas::from_value(value(
                "follower.replication.throttled.replicas",
            )),
            is_mirror: mirror == Some(Value::Boolean(true)),
            leader_throttled: ThrottledReplicas::from_value(value(
                "leader.replication.throttled.replicas",
            )),
            max_compaction_lag_ms: number("max.compaction.lag.ms"),
            max_message_bytes: clamp(number("max.message.bytes")),
            message_timestamp_after_max_ms: number("message.timestamp.after.max.ms"),
            message_timestamp_before_max_ms: number("message.timestamp.before.max.ms"),
            message_timestamp_type: match text("message.timestamp.type").as_str() {
                "LogAppendTime" => TimestampType::LogAppendTime,
                _ => TimestampType::CreateTime,
            },
            min_cleanable_dirty_ratio: match value("min.cleanable.dirty.ratio") {
                Value::Double(ratio) => ratio,
                other => unreachable!("the ratio is a double in the table, not {other}"),
            },
            min_compaction_lag_ms: number("min.compaction.lag.ms"),
            min_insync_replicas: clamp(number("min.insync.replicas")),
            retention_bytes: u64::try_from(number("retention.bytes")).ok(),
            retention_ms: Some(number("retention.ms")).filter(|ms| *ms >= 0),
            segment_bytes: clamp(number("segment.bytes")),
            segment_ms: number("segment.ms"),
            tiering: Tiering::resolve(|name| value(name) == Value::Boolean(true), number),
        }
    }
}

/// Converts a value whose bounds have already been validated.
fn clamp(number: i64) -> u32 {
    u32::try_from(number.max(0)).unwrap_or(u32::MAX)
}
