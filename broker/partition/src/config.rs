//! The topic settings that a partition needs. Names, units and defaults follow Kafka 4.x.

use millrace_config as config;
use millrace_wire::features::MillraceVersion;

/// `message.timestamp.type`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum TimestampType {
    /// The producer's timestamps are kept.
    #[default]
    CreateTime,
    /// Timestamps are replaced with the leader's clock at append time.
    LogAppendTime,
}

/// `cleanup.policy`: how records may be removed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum CleanupPolicy {
    #[default]
    Delete,
    Compact,
    CompactAndDelete,
}

impl CleanupPolicy {
    /// Returns true if retention and DeleteRecords may advance the log start.
    pub fn is_delete(self) -> bool {
        matches!(
            self,
            CleanupPolicy::Delete | CleanupPolicy::CompactAndDelete
        )
    }

    /// Returns true if records need a key and only the newest record of each key is kept.
    pub fn is_compact(self) -> bool {
        matches!(
            self,
            CleanupPolicy::Compact | CleanupPolicy::CompactAndDelete
        )
    }
}

#[derive(Clone, Debug, PartialEq)]
pub struct TopicConfig {
    /// `max.message.bytes`: the maximum stored size of a batch.
    pub max_message_bytes: u32,
    pub message_timestamp_type: TimestampType,
    /// `retention.ms`. `None` means unlimited (Kafka's -1).
    pub retention_ms: Option<i64>,
    /// `retention.bytes`. `None` means unlimited (Kafka's -1).
    pub retention_bytes: Option<u64>,
    pub cleanup_policy: CleanupPolicy,
    /// `min.cleanable.dirty.ratio`: the uncompacted fraction of the log that triggers compaction.
    pub min_cleanable_dirty_ratio: f64,
    pub min_compaction_lag_ms: i64,
    pub max_compaction_lag_ms: i64,
    /// `segment.ms` and `segment.bytes` bound the tail that is exempt from compaction, which
    /// corresponds to Kafka's active segment.
    pub segment_ms: i64,
    pub segment_bytes: u64,
    /// `delete.retention.ms`: how long a tombstone is kept after compaction first sees it.
    pub delete_retention_ms: i64,
    /// `producer.id.expiration.ms`: how long an idle producer's sequence numbers are remembered.
    pub producer_id_expiration_ms: i64,
    /// The cluster's finalized level of `millrace.version`. It never decreases, so a stale value is
    /// safe.
    pub millrace_version: i16,
    /// `None` unless `remote.storage.enable` is set.
    pub tiering: Option<config::Tiering>,
    /// `follower.fetch.last.tiered.offset.enable`: whether a new replica copies only the records
    /// that are not in the bucket.
    pub fills_replicas_from_tiered_end: bool,
    /// `millrace.mirror`: whether a partition without a mirror state rejects producers.
    pub is_mirror: bool,
}

impl Default for TopicConfig {
    fn default() -> TopicConfig {
        const HOUR_MS: i64 = 60 * 60 * 1000;
        TopicConfig {
            max_message_bytes: 1_048_588,
            message_timestamp_type: TimestampType::CreateTime,
            retention_ms: Some(7 * 24 * HOUR_MS),
            retention_bytes: None,
            cleanup_policy: CleanupPolicy::Delete,
            min_cleanable_dirty_ratio: 0.5,
            min_compaction_lag_ms: 0,
            max_compaction_lag_ms: i64::MAX,
            segment_ms: 7 * 24 * HOUR_MS,
            segment_bytes: 1 << 30,
            delete_retention_ms: 24 * HOUR_MS,
            producer_id_expiration_ms: 24 * HOUR_MS,
            millrace_version: MillraceVersion::Base.level(),
            is_mirror: false,
            tiering: None,
            fills_replicas_from_tiered_end: false,
        }
    }
}

impl TopicConfig {
    /// Extracts the partition's settings from the topic's. Settings for record validation and
    /// recompression are left out, because those steps happen before the append.
    pub fn from_topic(topic: &config::TopicConfig, producer_id_expiration_ms: i64) -> TopicConfig {
        // A tiered topic can get the policy from the cluster's default. Compacting only its local
        // records would remove tombstones, and so bring back their keys' values from the bucket.
        let compacts = topic.cleanup_policy.compacts && !topic.tiering.is_enabled;
        // With an empty policy nothing is removed, which equals `delete` with unlimited retention.
        let keeps_all = !topic.cleanup_policy.deletes && !compacts;
        TopicConfig {
            max_message_bytes: topic.max_message_bytes,
            message_timestamp_type: match topic.message_timestamp_type {
                config::TimestampType::CreateTime => TimestampType::CreateTime,
                config::TimestampType::LogAppendTime => TimestampType::LogAppendTime,
            },
            retention_ms: topic.retention_ms.filter(|_| !keeps_all),
            retention_bytes: topic.retention_bytes.filter(|_| !keeps_all),
            cleanup_policy: match (topic.cleanup_policy.deletes, compacts) {
                (true, true) => CleanupPolicy::CompactAndDelete,
                (false, true) => CleanupPolicy::Compact,
                (true, false) | (false, false) => CleanupPolicy::Delete,
            },
            min_cleanable_dirty_ratio: topic.min_cleanable_dirty_ratio,
            min_compaction_lag_ms: topic.min_compaction_lag_ms,
            max_compaction_lag_ms: topic.max_compaction_lag_ms,
            segment_ms: topic.segment_ms,
            segment_bytes: topic.segment_bytes.into(),
            delete_retention_ms: topic.delete_retention_ms,
            producer_id_expiration_ms,
            millrace_version: MillraceVersion::Base.level(),
            is_mirror: topic.is_mirror,
            tiering: topic.tiering.is_enabled.then_some(topic.tiering),
            fills_replicas_from_tiered_end: false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use millrace_config::{BrokerConfig, ConfigSources, TopicSettings};

    fn broker() -> BrokerConfig {
        let sources = ConfigSources {
            overrides: vec!["node.id=1".to_owned()],
            ..ConfigSources::default()
        };
        BrokerConfig::load(&sources)
            .expect("node.id is the only required setting")
            .config
    }

    #[test]
    fn topic_without_overrides_has_the_defaults() {
        let broker = broker();
        let expiration_ms = broker.producer_id_expiration_ms.into();
        let config = TopicConfig::from_topic(&broker.topic_defaults(), expiration_ms);
        assert_eq!(config, TopicConfig::default());
    }

    #[test]
    fn a_topic_without_a_policy_keeps_everything() {
        let broker = broker();
        let own = [("cleanup.policy", ""), ("retention.bytes", "5")];
        let own = TopicSettings::new(own, &broker).expect("an empty policy is allowed");
        let config = TopicConfig::from_topic(&config::TopicConfig::new(&own, &broker), 1);
        assert_eq!((config.retention_ms, config.retention_bytes), (None, None));
    }
}
