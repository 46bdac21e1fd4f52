//! The settings of tiered storage (KIP-405, KIP-950), and the rules that relate them to each other.

use super::broker::BrokerConfig;
use super::derived::SettingsReader;
use super::topic::{TopicConfig, TopicConfigError};
use millrace_settings::topic_rules::matches_wildcards;

/// The value of `local.retention.*` that selects the corresponding `retention.*`.
const SAME_AS_TOTAL: i64 = -2;

/// The value of `remote.copy.lag.*` that selects the corresponding local retention.
const SAME_AS_LOCAL: i64 = -1;

const SYSTEM_ENABLE: &str = "remote.log.storage.system.enable";
const URL: &str = "millrace.remote.storage.url";
const ENDPOINT: &str = "millrace.remote.storage.endpoint";
const REGION: &str = "millrace.remote.storage.region";
const BACKUP_TOPICS: &str = "millrace.remote.storage.backup.topics";
const RESTORE_CLUSTER: &str = "millrace.remote.storage.restore.cluster";
const RESTORE_AT: &str = "millrace.remote.storage.restore.at";
const RESTORE_URL: &str = "millrace.remote.storage.restore.url";
const RESTORE_TAKE_OVER: &str = "millrace.remote.storage.restore.take.over";

/// A topic's effective settings for tiered storage.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Tiering {
    /// `remote.storage.enable`
    pub is_enabled: bool,
    /// `remote.log.copy.disable`
    pub is_paused: bool,
    /// `remote.log.delete.on.disable`
    pub deletes_on_disable: bool,
    /// `None` means unlimited.
    pub local_retention_ms: Option<i64>,
    pub local_retention_bytes: Option<u64>,
    /// A record is uploaded once it has reached either of these lags, or at once without any.
    /// Every record has reached a lag of zero, whatever its timestamp.
    pub copy_lag_ms: Option<i64>,
    pub copy_lag_bytes: Option<u64>,
}

impl Tiering {
    /// Resolves the settings, given functions that return a topic setting's effective value.
    pub(super) fn resolve(flag: impl Fn(&str) -> bool, number: impl Fn(&str) -> i64) -> Tiering {
        let limits = |unit: &str| {
            let local = match number(&format!("local.retention.{unit}")) {
                SAME_AS_TOTAL => number(&format!("retention.{unit}")),
                local => local,
            };
            let lag = match number(&format!("remote.copy.lag.{unit}")) {
                SAME_AS_LOCAL => local,
                lag => lag,
            };
            ((local >= 0).then_some(local), (lag >= 0).then_some(lag))
        };
        let (local_retention_ms, copy_lag_ms) = limits("ms");
        let (local_retention_bytes, copy_lag_bytes) = limits("bytes");
        Tiering {
            is_enabled: flag("remote.storage.enable"),
            is_paused: flag("remote.log.copy.disable"),
            deletes_on_disable: flag("remote.log.delete.on.disable"),
            local_retention_ms,
            local_retention_bytes: local_retention_bytes.map(i64::unsigned_abs),
            copy_lag_ms,
            copy_lag_bytes: copy_lag_bytes.map(i64::unsigned_abs),
        }
    }

    /// Returns true if the settings keep new records out of the bucket, for now or for some time.
    pub fn withholds_uploads(&self) -> bool {
        let has_lag = self.copy_lag_ms.is_some() || self.copy_lag_bytes.is_some();
        let is_lag_reached = self.copy_lag_ms == Some(0) || self.copy_lag_bytes == Some(0);
        self.is_paused || (has_lag && !is_lag_reached)
    }
}

impl BrokerConfig {
    /// Returns true if `millrace.remote.storage.backup.topics` matches the topic's name.
    pub fn lists_for_backup(&self, topic: &str) -> bool {
        let mut patterns = self.remote_storage_backup_topics.iter();
        patterns.any(|pattern| matches_wildcards(pattern, topic))
    }

    pub fn is_schema_topic(&self, topic: &str) -> bool {
        let mut names = self.remote_storage_schema_topics.iter();
        names.any(|name| name == topic)
    }
}

/// Checks the settings of a topic that is being created or altered.
pub(super) fn check_topic(
    config: &TopicConfig,
    is_system_enabled: bool,
) -> Result<(), TopicConfigError> {
    let tiering = &config.tiering;
    if !tiering.is_enabled {
        return Ok(());
    }

    let reject = |reason: String| Err(TopicConfigError::Tiering(reason));
    if !is_system_enabled {
        return reject(format!(
            "remote.storage.enable=true needs tiered storage on the brokers: set \
             {SYSTEM_ENABLE}=true and {URL}"
        ));
    }
    if config.cleanup_policy.compacts {
        return reject(
            "a compacted topic cannot use tiered storage: set cleanup.policy=delete, or \
             remote.storage.enable=false"
                .to_owned(),
        );
    }

    let unsigned = |ms: Option<i64>| ms.map(i64::unsigned_abs);
    let limits = [
        (
            "ms",
            unsigned(config.retention_ms),
            unsigned(tiering.local_retention_ms),
            unsigned(tiering.copy_lag_ms),
        ),
        (
            "bytes",
            config.retention_bytes,
            tiering.local_retention_bytes,
            tiering.copy_lag_bytes,
        ),
    ];
    for (unit, total, local, lag) in limits {
        let show = |limit: Option<u64>| limit.map_or("-1".to_owned(), |limit| limit.to_string());
        let total_text = show(total);
        let local_text = show(local);
        if local.unwrap_or(u64::MAX) > total.unwrap_or(u64::MAX) {
            return reject(format!(
                "local.retention.{unit} ({local_text}) must not exceed retention.{unit} \
                 ({total_text})"
            ));
        }
        if tiering.is_paused && local != total {
            return reject(format!(
                "with remote.log.copy.disable=true, new records stay on the brokers, so \
                 local.retention.{unit} ({local_text}) must be -2 or equal to retention.{unit} \
                 ({total_text})"
            ));
        }
        if let Some(lag) = lag.filter(|lag| *lag > local.unwrap_or(u64::MAX)) {
            return reject(format!(
                "remote.copy.lag.{unit} ({lag}) must not exceed the local retention ({local_text})"
            ));
        }
    }
    Ok(())
}

/// Rejects a change that would leave a topic's records in the bucket without a reader.
pub fn check_tiering_change(before: &Tiering, after: &Tiering) -> Result<(), TopicConfigError> {
    if before.is_enabled && !after.is_enabled && !after.deletes_on_disable {
        let reason = "disabling tiered storage deletes the records that are only in the bucket. To \
                      confirm that, also set remote.log.delete.on.disable=true. To keep them and \
                      stop uploading, set remote.log.copy.disable=true instead";
        return Err(TopicConfigError::Tiering(reason.to_owned()));
    }
    Ok(())
}

/// Checks the broker's settings against each other. The URLs are checked when the bucket is opened.
pub(super) fn check_broker(reader: &mut SettingsReader<'_>) {
    let is_set = |reader: &SettingsReader<'_>, name: &str| {
        let value = reader.value(name).map(|value| value.to_string());
        value.is_some_and(|value| !matches!(value.as_str(), "" | "false"))
    };
    let requirements = [
        (SYSTEM_ENABLE, URL),
        (URL, SYSTEM_ENABLE),
        (ENDPOINT, URL),
        (REGION, URL),
        (BACKUP_TOPICS, URL),
        (RESTORE_CLUSTER, URL),
        (RESTORE_AT, RESTORE_CLUSTER),
        (RESTORE_URL, RESTORE_CLUSTER),
        (RESTORE_TAKE_OVER, RESTORE_CLUSTER),
    ];
    for (setting, required) in requirements {
        if is_set(reader, setting) && !is_set(reader, required) {
            reader.report_invalid(
                setting,
                format!("also set {required}, or remove this setting"),
            );
        }
    }
}
