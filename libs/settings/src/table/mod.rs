//! The tables of all known settings: broker settings by area, topic settings and group settings.
//!
//! Each row lists the name, type, default, valid values, importance, scope, level of support and
//! description. The scope of a topic or group setting also says whether a mirror copies it. Names,
//! types, defaults and bounds are those of Apache Kafka 4.3.1 (`KafkaConfig` and `LogConfig`), or
//! of 4.4 where a row says so.

mod broker;
mod group;
mod groups;
mod legacy;
mod log;
mod metadata;
mod millrace;
mod network;
mod observability;
mod reasons;
mod replication;
mod security;
mod share_groups;
mod tiered;
mod topic;
mod transactions;

pub use groups::assignor_name;

use super::setting::{GroupMirroring, Scope, Setting, TopicMirroring};
use std::collections::HashMap;
use std::sync::LazyLock;

/// Defines a file's `SETTINGS` table from its rows.
macro_rules! settings {
    (@default none) => { None };
    (@default $text:literal) => { Some($text) };
    (@factor) => { 1 };
    (@factor $factor:literal) => { $factor };
    ($(
        $name:literal, $kind:ident, $default:tt, $valid:expr, $importance:ident, $scope:ident $(($mirroring:expr))?, $served:expr, $doc:literal
        $(=> [$($synonym:literal $(* $factor:literal)?),*])?;
    )*) => {
        pub(super) const SETTINGS: &[$crate::setting::Setting] = &[$(
            $crate::setting::Setting {
                name: $name,
                kind: $crate::value::ConfigType::$kind,
                default: settings!(@default $default),
                valid: $valid,
                importance: $crate::setting::Importance::$importance,
                scope: $crate::setting::Scope::$scope $(($mirroring))?,
                support: $served,
                synonyms: &[$($($crate::setting::Synonym {
                    name: $synonym,
                    factor: settings!(@factor $($factor)?),
                }),*)?],
                doc: $doc,
            }
        ),*];
    };
}
use settings;

/// The broker settings by area, each with its heading in the reference page.
pub const BROKER: &[(&str, &[Setting])] = &[
    ("Broker", broker::SETTINGS),
    ("Network", network::SETTINGS),
    ("Logs and retention", log::SETTINGS),
    ("Storage engine", millrace::SETTINGS),
    ("Observability", observability::SETTINGS),
    ("Replication", replication::SETTINGS),
    ("Consumer groups", groups::SETTINGS),
    ("Transactions", transactions::SETTINGS),
    ("Share groups", share_groups::SETTINGS),
    ("Metadata", metadata::SETTINGS),
    ("Tiered storage", tiered::SETTINGS),
    ("Security", security::SETTINGS),
    ("Legacy Kafka settings", legacy::SETTINGS),
];

/// The topic settings.
pub const TOPIC: &[Setting] = topic::SETTINGS;

/// The per-group settings.
pub const GROUP: &[Setting] = group::SETTINGS;

static BROKER_BY_NAME: LazyLock<HashMap<&'static str, &'static Setting>> =
    LazyLock::new(|| broker_settings().map(|row| (row.name, row)).collect());

static TOPIC_BY_NAME: LazyLock<HashMap<&'static str, &'static Setting>> =
    LazyLock::new(|| TOPIC.iter().map(|row| (row.name, row)).collect());

pub fn broker_settings() -> impl Iterator<Item = &'static Setting> {
    BROKER.iter().flat_map(|(_, rows)| rows.iter())
}

pub fn broker_setting(name: &str) -> Option<&'static Setting> {
    BROKER_BY_NAME.get(name).copied()
}

pub fn group_setting(name: &str) -> Option<&'static Setting> {
    GROUP.iter().find(|row| row.name == name)
}

pub fn topic_setting(name: &str) -> Option<&'static Setting> {
    TOPIC_BY_NAME.get(name).copied()
}

/// Returns the names of the topic settings that a mirror takes from its source.
pub fn copied_topic_settings() -> impl Iterator<Item = &'static str> {
    TOPIC
        .iter()
        .filter(|row| row.scope == Scope::Topic(TopicMirroring::Copied))
        .map(|row| row.name)
}

pub fn is_copied_topic_setting(name: &str) -> bool {
    topic_setting(name).is_some_and(|row| row.scope == Scope::Topic(TopicMirroring::Copied))
}

/// Returns whether a group takes a setting along to another cluster. A setting that only the source
/// knows is copied if it is set, so that the target reports it.
pub fn group_mirroring(name: &str) -> GroupMirroring {
    match group_setting(name).map(|row| row.scope) {
        Some(Scope::Group(mirroring)) => mirroring,
        _ => GroupMirroring::CopiedIfSet,
    }
}

/// Returns all broker settings that control the same value as `name`, in order of precedence, such
/// as `log.retention.ms`, `.minutes` and `.hours`.
pub fn broker_synonyms(name: &'static str) -> Vec<&'static str> {
    // Kafka lists the scheduler interval as a synonym of log.flush.interval.ms, but not the
    // reverse.
    if name != "log.flush.scheduler.interval.ms" {
        for row in TOPIC {
            if row.synonyms.iter().any(|synonym| synonym.name == name) {
                return row.synonyms.iter().map(|synonym| synonym.name).collect();
            }
        }
    }
    vec![name]
}
