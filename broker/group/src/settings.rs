//! The parts of the broker and group configuration that the group coordinator uses.

use super::Name;
use super::consumer::assignor::Assignor;
use millrace_config::{BrokerConfig, GroupConfigError, GroupSettings, table};
use millrace_metadata::MetadataImage;
use std::collections::HashMap;
use std::sync::Arc;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CoordinatorSettings {
    pub min_session_timeout_ms: i32,
    pub max_session_timeout_ms: i32,
    /// Maximum number of members in a classic group.
    pub max_size: usize,
    /// How long the first rebalance of an empty group waits for more members.
    pub initial_rebalance_delay_ms: u64,
    /// How long a new member may wait for its first generation, regardless of its session timeout.
    pub new_member_join_timeout_ms: u64,
    /// Maximum size of the metadata that a client commits with an offset.
    pub max_offset_metadata_bytes: usize,
    /// How long offsets are retained after their group becomes empty.
    pub offsets_retention_ms: i64,
    pub consumer: ConsumerSettings,
    pub share: ShareSettings,
    pub streams: StreamsSettings,
    /// Per-group overrides, by group ID.
    pub overrides: Arc<HashMap<Name, GroupOverrides>>,
}

/// Settings for consumer groups (KIP-848).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConsumerSettings {
    /// Maximum number of members in a group.
    pub max_size: usize,
    pub timing: GroupTiming,
    /// The enabled assignors. The first is the default if no member requests one.
    pub assignors: Vec<Assignor>,
    pub migration: MigrationPolicy,
}

/// Settings for share groups (KIP-932).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShareSettings {
    /// Maximum number of members in a group.
    pub max_size: usize,
    pub timing: GroupTiming,
}

/// Settings for streams groups (KIP-1071).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StreamsSettings {
    /// Maximum number of members in a group.
    pub max_size: usize,
    pub timing: GroupTiming,
    /// How long the first assignment of an empty group waits for more members.
    pub initial_delay_ms: u32,
    /// The number of standby tasks for each task that has state.
    pub standby_replicas: u32,
}

/// The timeouts and intervals of a consumer, share or streams group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct GroupTiming {
    /// How long a member may go without a heartbeat before it is removed.
    pub session_timeout_ms: u32,
    /// How often members are told to send heartbeats.
    pub heartbeat_interval_ms: u32,
    /// Minimum time between two computations of the target assignment.
    pub assignment_interval_ms: u32,
}

/// `group.consumer.migration.policy`: whether a group that has members may be converted between the
/// classic and consumer protocols.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MigrationPolicy {
    Disabled,
    Upgrade,
    Downgrade,
    Bidirectional,
}

impl MigrationPolicy {
    pub fn from_name(name: &str) -> Option<MigrationPolicy> {
        match name.to_ascii_lowercase().as_str() {
            "disabled" => Some(MigrationPolicy::Disabled),
            "upgrade" => Some(MigrationPolicy::Upgrade),
            "downgrade" => Some(MigrationPolicy::Downgrade),
            "bidirectional" => Some(MigrationPolicy::Bidirectional),
            _ => None,
        }
    }

    pub fn may_upgrade(self) -> bool {
        matches!(
            self,
            MigrationPolicy::Upgrade | MigrationPolicy::Bidirectional
        )
    }

    pub fn may_downgrade(self) -> bool {
        matches!(
            self,
            MigrationPolicy::Downgrade | MigrationPolicy::Bidirectional
        )
    }
}

/// The settings overridden for one group. Unset values fall back to the broker's.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct GroupOverrides {
    pub consumer: TimingOverrides,
    pub share: TimingOverrides,
    pub streams: TimingOverrides,
    pub streams_initial_delay_ms: Option<u32>,
    pub streams_standby_replicas: Option<u32>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TimingOverrides {
    pub session_timeout_ms: Option<u32>,
    pub heartbeat_interval_ms: Option<u32>,
    pub assignment_interval_ms: Option<u32>,
}

/// A stored group setting that this version cannot interpret.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SkippedSetting {
    pub group: Name,
    pub error: GroupConfigError,
}

/// The same value as in Kafka, where it is not configurable either.
const NEW_MEMBER_JOIN_TIMEOUT_MS: u64 = 5 * 60 * 1000;

impl CoordinatorSettings {
    pub fn from_config(config: &BrokerConfig) -> CoordinatorSettings {
        CoordinatorSettings {
            min_session_timeout_ms: config.group_min_session_timeout_ms,
            max_session_timeout_ms: config.group_max_session_timeout_ms,
            max_size: non_negative(config.group_max_size) as usize,
            initial_rebalance_delay_ms: non_negative(config.group_initial_rebalance_delay_ms)
                .into(),
            new_member_join_timeout_ms: NEW_MEMBER_JOIN_TIMEOUT_MS,
            max_offset_metadata_bytes: non_negative(config.offset_metadata_max_bytes) as usize,
            offsets_retention_ms: i64::from(config.offsets_retention_minutes) * 60_000,
            consumer: ConsumerSettings::from_config(config),
            share: ShareSettings::from_config(config),
            streams: StreamsSettings::from_config(config),
            overrides: Arc::default(),
        }
    }

    /// Adds the per-group overrides from `image`. Also returns the stored settings that were
    /// skipped.
    pub fn with_group_overrides(
        self,
        image: &MetadataImage,
        config: &BrokerConfig,
    ) -> (CoordinatorSettings, Vec<SkippedSetting>) {
        let mut all_skipped = Vec::new();
        let overrides = image.group_configs().filter_map(|(group, stored)| {
            let pairs = stored.iter().map(|(name, value)| (&**name, &**value));
            let (settings, skipped) = GroupSettings::from_stored(pairs);
            let skipped = skipped.into_iter().map(|error| SkippedSetting {
                group: Name::from(group),
                error,
            });
            all_skipped.extend(skipped);
            let overrides = GroupOverrides::from_config(&settings, config);
            (overrides != GroupOverrides::default()).then(|| (Name::from(group), overrides))
        });
        let settings = CoordinatorSettings {
            overrides: Arc::new(overrides.collect()),
            ..self
        };
        (settings, all_skipped)
    }

    /// Returns the timing for a consumer group, with its overrides applied.
    pub fn timing(&self, group: &str) -> GroupTiming {
        let overrides = self.overrides.get(group).copied().unwrap_or_default();
        overrides.consumer.applied_to(self.consumer.timing)
    }

    /// Returns the timing for a share group, with its overrides applied.
    pub fn share_timing(&self, group: &str) -> GroupTiming {
        let overrides = self.overrides.get(group).copied().unwrap_or_default();
        overrides.share.applied_to(self.share.timing)
    }

    /// Returns the settings for a streams group, with its overrides applied.
    pub fn streams_settings(&self, group: &str) -> StreamsSettings {
        let overrides = self.overrides.get(group).copied().unwrap_or_default();
        let defaults = self.streams;
        StreamsSettings {
            max_size: defaults.max_size,
            timing: overrides.streams.applied_to(defaults.timing),
            initial_delay_ms: overrides
                .streams_initial_delay_ms
                .unwrap_or(defaults.initial_delay_ms),
            standby_replicas: overrides
                .streams_standby_replicas
                .unwrap_or(defaults.standby_replicas),
        }
    }
}

impl TimingOverrides {
    fn applied_to(self, defaults: GroupTiming) -> GroupTiming {
        GroupTiming {
            session_timeout_ms: self
                .session_timeout_ms
                .unwrap_or(defaults.session_timeout_ms),
            heartbeat_interval_ms: self
                .heartbeat_interval_ms
                .unwrap_or(defaults.heartbeat_interval_ms),
            assignment_interval_ms: self
                .assignment_interval_ms
                .unwrap_or(defaults.assignment_interval_ms),
        }
    }
}

impl ShareSettings {
    fn from_config(config: &BrokerConfig) -> ShareSettings {
        let assignment_interval_ms = config
            .group_share_assignment_interval_ms
            .min(config.group_share_max_assignment_interval_ms)
            .max(config.group_share_min_assignment_interval_ms);
        ShareSettings {
            max_size: non_negative(config.group_share_max_size) as usize,
            timing: GroupTiming {
                session_timeout_ms: non_negative(config.group_share_session_timeout_ms),
                heartbeat_interval_ms: non_negative(config.group_share_heartbeat_interval_ms),
                assignment_interval_ms: non_negative(assignment_interval_ms),
            },
        }
    }
}

impl StreamsSettings {
    fn from_config(config: &BrokerConfig) -> StreamsSettings {
        let assignment_interval_ms = config
            .group_streams_assignment_interval_ms
            .min(config.group_streams_max_assignment_interval_ms)
            .max(config.group_streams_min_assignment_interval_ms);
        StreamsSettings {
            max_size: non_negative(config.group_streams_max_size) as usize,
            timing: GroupTiming {
                session_timeout_ms: non_negative(config.group_streams_session_timeout_ms),
                heartbeat_interval_ms: non_negative(config.group_streams_heartbeat_interval_ms),
                assignment_interval_ms: non_negative(assignment_interval_ms),
            },
            initial_delay_ms: non_negative(config.group_streams_initial_rebalance_delay_ms),
            standby_replicas: non_negative(config.group_streams_num_standby_replicas),
        }
    }
}

impl ConsumerSettings {
    fn from_config(config: &BrokerConfig) -> ConsumerSettings {
        // This is the only dynamic setting here. It can be set outside its bounds, so clamp it.
        let assignment_interval_ms = config
            .group_consumer_assignment_interval_ms
            .min(config.group_consumer_max_assignment_interval_ms)
            .max(config.group_consumer_min_assignment_interval_ms);
        let assignors = config.group_consumer_assignors.iter();
        ConsumerSettings {
            max_size: non_negative(config.group_consumer_max_size) as usize,
            timing: GroupTiming {
                session_timeout_ms: non_negative(config.group_consumer_session_timeout_ms),
                heartbeat_interval_ms: non_negative(config.group_consumer_heartbeat_interval_ms),
                assignment_interval_ms: non_negative(assignment_interval_ms),
            },
            assignors: assignors
                .filter_map(|name| Assignor::from_name(table::assignor_name(name)))
                .collect(),
            migration: MigrationPolicy::from_name(&config.group_consumer_migration_policy)
                .unwrap_or(MigrationPolicy::Bidirectional),
        }
    }
}

impl GroupOverrides {
    /// Extracts a group's overrides, clamped to the broker's bounds.
    fn from_config(group_settings: &GroupSettings, config: &BrokerConfig) -> GroupOverrides {
        let overrides = |name: &str| {
            let bounded = group_settings.bounded(name, config)?;
            u32::try_from(bounded).ok()
        };
        GroupOverrides {
            consumer: TimingOverrides {
                session_timeout_ms: overrides("consumer.session.timeout.ms"),
                heartbeat_interval_ms: overrides("consumer.heartbeat.interval.ms"),
                assignment_interval_ms: overrides("consumer.assignment.interval.ms"),
            },
            share: TimingOverrides {
                session_timeout_ms: overrides("share.session.timeout.ms"),
                heartbeat_interval_ms: overrides("share.heartbeat.interval.ms"),
                assignment_interval_ms: overrides("share.assignment.interval.ms"),
            },
            streams: TimingOverrides {
                session_timeout_ms: overrides("streams.session.timeout.ms"),
                heartbeat_interval_ms: overrides("streams.heartbeat.interval.ms"),
                assignment_interval_ms: overrides("streams.assignment.interval.ms"),
            },
            streams_initial_delay_ms: overrides("streams.initial.rebalance.delay.ms"),
            streams_standby_replicas: overrides("streams.num.standby.replicas"),
        }
    }
}

/// Converts a value that configuration validation has already checked to be non-negative.
fn non_negative(value: i32) -> u32 {
    u32::try_from(value).unwrap_or(0)
}

impl Default for ConsumerSettings {
    fn default() -> ConsumerSettings {
        ConsumerSettings {
            max_size: i32::MAX as usize,
            timing: GroupTiming {
                session_timeout_ms: 45_000,
                heartbeat_interval_ms: 5_000,
                assignment_interval_ms: 1_000,
            },
            assignors: Assignor::ALL.to_vec(),
            migration: MigrationPolicy::Bidirectional,
        }
    }
}
