//! DescribeConfigs. The expected values are Apache Kafka 4.3.1's responses for the same settings.

use super::broker;
use crate::{
    BrokerConfig, ConfigChange, ConfigEntry, ConfigSource, DynamicLevel, DynamicSettings,
    TopicSettings,
};
use expect_test::{Expect, expect};

/// Compares the named entries, formatted as `name=value SOURCE TYPE {synonyms}`.
#[track_caller]
fn check(entries: &[ConfigEntry], names: &[&str], expected: Expect) {
    let mut shown = String::new();
    for entry in entries.iter().filter(|entry| names.contains(&entry.name)) {
        let null = || "null".to_owned();
        let synonyms: Vec<String> = entry
            .synonyms
            .iter()
            .map(|s| {
                let value = s.value.clone().unwrap_or_else(null);
                format!("{}:{}={value}", s.source.name(), s.name)
            })
            .collect();
        let value = entry.value.clone().unwrap_or_else(null);
        let read_only = if entry.is_read_only { " read-only" } else { "" };
        let sensitive = if entry.is_sensitive { " sensitive" } else { "" };
        shown += &format!(
            "{}={value} {}{read_only}{sensitive} {} {{{}}}\n",
            entry.name,
            entry.source.name(),
            entry.kind.name(),
            synonyms.join(", ")
        );
    }
    expected.assert_eq(&shown);
}

fn set(pairs: &[(&str, &str)], level: DynamicLevel) -> DynamicSettings {
    let (settings, skipped) = DynamicSettings::from_stored(pairs.iter().copied(), level);
    assert_eq!(skipped, []);
    settings
}

fn static_config() -> BrokerConfig {
    broker(&[
        "log.retention.hours=100",
        "log.segment.bytes=2097152",
        "log.roll.ms=3600000",
    ])
}

fn with_dynamic_changes() -> BrokerConfig {
    let cluster = [
        ("message.max.bytes", "2000000"),
        ("log.retention.ms", "7000"),
    ];
    static_config().with_dynamic(
        &set(&[("log.segment.bytes", "3145728")], DynamicLevel::Broker),
        &set(&cluster, DynamicLevel::Cluster),
    )
}

#[test]
fn topic_lists_overrides_and_broker_fallbacks() {
    let names = [
        "max.message.bytes",
        "preallocate",
        "remote.storage.enable",
        "retention.ms",
        "segment.bytes",
        "segment.ms",
    ];
    let overrides = [("retention.ms", " 5000 ")];
    let topic = TopicSettings::new(overrides, &static_config()).expect("the settings are valid");
    check(
        &static_config().describe_topic(&topic),
        &names,
        expect![[r#"
            max.message.bytes=1048588 DEFAULT_CONFIG INT {DEFAULT_CONFIG:message.max.bytes=1048588}
            preallocate=false DEFAULT_CONFIG BOOLEAN {DEFAULT_CONFIG:log.preallocate=false}
            remote.storage.enable=false DEFAULT_CONFIG BOOLEAN {}
            retention.ms=5000 DYNAMIC_TOPIC_CONFIG LONG {DYNAMIC_TOPIC_CONFIG:retention.ms=5000}
            segment.bytes=2097152 STATIC_BROKER_CONFIG INT {STATIC_BROKER_CONFIG:log.segment.bytes=2097152, DEFAULT_CONFIG:log.segment.bytes=1073741824}
            segment.ms=3600000 STATIC_BROKER_CONFIG LONG {STATIC_BROKER_CONFIG:log.roll.ms=3600000, DEFAULT_CONFIG:log.roll.hours=168}
        "#]],
    );
    let overrides = [("segment.bytes", "5242880")];
    let topic =
        TopicSettings::new(overrides, &with_dynamic_changes()).expect("the settings are valid");
    check(
        &with_dynamic_changes().describe_topic(&topic),
        &names,
        expect![[r#"
            max.message.bytes=2000000 DYNAMIC_DEFAULT_BROKER_CONFIG INT {DYNAMIC_DEFAULT_BROKER_CONFIG:message.max.bytes=2000000, DEFAULT_CONFIG:message.max.bytes=1048588}
            preallocate=false DEFAULT_CONFIG BOOLEAN {DEFAULT_CONFIG:log.preallocate=false}
            remote.storage.enable=false DEFAULT_CONFIG BOOLEAN {}
            retention.ms=7000 DYNAMIC_DEFAULT_BROKER_CONFIG LONG {DYNAMIC_DEFAULT_BROKER_CONFIG:log.retention.ms=7000, STATIC_BROKER_CONFIG:log.retention.hours=100, DEFAULT_CONFIG:log.retention.hours=168}
            segment.bytes=5242880 DYNAMIC_TOPIC_CONFIG INT {DYNAMIC_TOPIC_CONFIG:segment.bytes=5242880, DYNAMIC_BROKER_CONFIG:log.segment.bytes=3145728, STATIC_BROKER_CONFIG:log.segment.bytes=2097152, DEFAULT_CONFIG:log.segment.bytes=1073741824}
            segment.ms=3600000 STATIC_BROKER_CONFIG LONG {STATIC_BROKER_CONFIG:log.roll.ms=3600000, DEFAULT_CONFIG:log.roll.hours=168}
        "#]],
    );
}

#[test]
fn new_topic_reports_the_source_of_each_value() {
    let config = broker(&["log.retention.hours=100"]);
    let topic = TopicSettings::default();
    let source = |entries: Vec<ConfigEntry>| {
        let mut entries = entries.into_iter();
        let found = entries.find(|entry| entry.name == "retention.ms");
        found.map(|entry| entry.source)
    };
    assert_eq!(
        source(config.describe_topic(&topic)),
        Some(ConfigSource::Default)
    );
    let new = config.describe_new_topic(&topic);
    assert_eq!(source(new), Some(ConfigSource::StaticBroker));
}

#[test]
fn broker_lists_static_and_dynamic_values() {
    check(
        &with_dynamic_changes().describe(),
        &[
            "broker.id",
            "log.retention.ms",
            "log.roll.ms",
            "log.segment.bytes",
            "message.max.bytes",
            "node.id",
            "num.partitions",
            "sasl.jaas.config",
            "log.flush.interval.ms",
            "log.flush.scheduler.interval.ms",
        ],
        expect![[r#"
            broker.id=1 STATIC_BROKER_CONFIG read-only INT {STATIC_BROKER_CONFIG:broker.id=1, DEFAULT_CONFIG:broker.id=-1}
            log.flush.interval.ms=null DEFAULT_CONFIG LONG {}
            log.flush.scheduler.interval.ms=9223372036854775807 DEFAULT_CONFIG read-only LONG {DEFAULT_CONFIG:log.flush.scheduler.interval.ms=9223372036854775807}
            log.retention.ms=7000 DYNAMIC_DEFAULT_BROKER_CONFIG LONG {DYNAMIC_DEFAULT_BROKER_CONFIG:log.retention.ms=7000, STATIC_BROKER_CONFIG:log.retention.hours=100, DEFAULT_CONFIG:log.retention.hours=168}
            log.roll.ms=3600000 STATIC_BROKER_CONFIG LONG {STATIC_BROKER_CONFIG:log.roll.ms=3600000, DEFAULT_CONFIG:log.roll.hours=168}
            log.segment.bytes=3145728 DYNAMIC_BROKER_CONFIG INT {DYNAMIC_BROKER_CONFIG:log.segment.bytes=3145728, STATIC_BROKER_CONFIG:log.segment.bytes=2097152, DEFAULT_CONFIG:log.segment.bytes=1073741824}
            message.max.bytes=2000000 DYNAMIC_DEFAULT_BROKER_CONFIG INT {DYNAMIC_DEFAULT_BROKER_CONFIG:message.max.bytes=2000000, DEFAULT_CONFIG:message.max.bytes=1048588}
            node.id=1 STATIC_BROKER_CONFIG read-only INT {STATIC_BROKER_CONFIG:node.id=1}
            num.partitions=1 DEFAULT_CONFIG read-only INT {DEFAULT_CONFIG:num.partitions=1}
            sasl.jaas.config=null DEFAULT_CONFIG sensitive PASSWORD {}
        "#]],
    );
}

#[test]
fn cluster_defaults_list_only_cluster_wide_values() {
    let entries = with_dynamic_changes().describe_cluster_defaults();
    check(
        &entries,
        &entries.iter().map(|entry| entry.name).collect::<Vec<_>>(),
        expect![[r#"
            log.retention.ms=7000 DYNAMIC_DEFAULT_BROKER_CONFIG LONG {DYNAMIC_DEFAULT_BROKER_CONFIG:log.retention.ms=7000}
            message.max.bytes=2000000 DYNAMIC_DEFAULT_BROKER_CONFIG INT {DYNAMIC_DEFAULT_BROKER_CONFIG:message.max.bytes=2000000}
        "#]],
    );
}

#[test]
fn internal_settings_are_listed_only_when_set() {
    let names = ["zookeeper.connect", "internal.segment.bytes"];
    check(&broker(&[]).describe(), &names, expect![""]);
    check(
        &broker(&["zookeeper.connect=localhost:2181"]).describe(),
        &names,
        expect![[r#"
            zookeeper.connect=localhost:2181 STATIC_BROKER_CONFIG read-only STRING {STATIC_BROKER_CONFIG:zookeeper.connect=localhost:2181}
        "#]],
    );
    let topic = TopicSettings::default();
    check(&broker(&[]).describe_topic(&topic), &names, expect![""]);
    let overrides = [("internal.segment.bytes", "100")];
    let topic = TopicSettings::new(overrides, &broker(&[])).expect("the setting is known");
    check(
        &broker(&[]).describe_topic(&topic),
        &names,
        expect![[r#"
            internal.segment.bytes=100 DYNAMIC_TOPIC_CONFIG INT {DYNAMIC_TOPIC_CONFIG:internal.segment.bytes=100}
        "#]],
    );
}

#[test]
fn a_deleted_setting_falls_back() {
    let cluster = set(&[("log.retention.ms", "7000")], DynamicLevel::Cluster);
    let cleared = cluster
        .alter(
            [("log.retention.ms", &ConfigChange::Delete)],
            DynamicLevel::Cluster,
        )
        .expect("any setting can be deleted");
    assert!(cleared.is_empty());
    let broker = static_config().with_dynamic(&DynamicSettings::default(), &cleared);
    assert_eq!(broker.topic_defaults().retention_ms, Some(360_000_000));
}
