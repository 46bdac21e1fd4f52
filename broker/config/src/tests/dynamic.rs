//! Dynamic broker settings. The rules are Kafka's, except that Kafka accepts unknown names.

use super::broker;
use crate::{ConfigChange, DynamicLevel, DynamicSettings};
use expect_test::{Expect, expect};

#[track_caller]
fn check(level: DynamicLevel, name: &str, change: ConfigChange, expected: Expect) {
    let altered = DynamicSettings::default().alter([(name, &change)], level);
    let shown = match altered {
        Ok(settings) => settings
            .iter()
            .map(|(name, value)| format!("{name}={value}\n"))
            .collect(),
        Err(error) => error.to_string(),
    };
    expected.assert_eq(&shown);
}

fn set(value: &str) -> ConfigChange {
    ConfigChange::Set(value.to_owned())
}

#[test]
fn dynamic_settings_are_accepted() {
    check(
        DynamicLevel::Broker,
        "max.connections",
        set("5"),
        expect![[r#"
        max.connections=5
    "#]],
    );
    check(
        DynamicLevel::Cluster,
        "log.cleanup.policy",
        ConfigChange::Append("compact".to_owned()),
        expect![[r#"
        log.cleanup.policy=delete,compact
    "#]],
    );
    check(
        DynamicLevel::Broker,
        "leader.replication.throttled.rate",
        set("1000"),
        expect![[r#"
        leader.replication.throttled.rate=1000
    "#]],
    );
}

#[test]
fn invalid_dynamic_changes_are_rejected() {
    check(
        DynamicLevel::Broker,
        "log.roll.hours",
        set("3"),
        expect![[
            "log.roll.hours is read-only at runtime; change it in the broker's settings and restart"
        ]],
    );
    check(
        DynamicLevel::Broker,
        "num.partitions",
        set("3"),
        expect![[
            "num.partitions is read-only at runtime; change it in the broker's settings and restart"
        ]],
    );
    check(
        DynamicLevel::Cluster,
        "ssl.keystore.location",
        set("x"),
        expect![
            "ssl.keystore.location cannot have a cluster-wide default; set it on a specific broker"
        ],
    );
    check(
        DynamicLevel::Broker,
        "message.max.bytes",
        set("-3"),
        expect!["Invalid value -3 for message.max.bytes: the minimum is 0"],
    );
    check(
        DynamicLevel::Cluster,
        "log.retention.ms",
        set("abc"),
        expect!["Invalid value abc for log.retention.ms: expected a number of type LONG"],
    );
    check(
        DynamicLevel::Cluster,
        "log.retention.ms",
        set("0"),
        expect![
            "Invalid value 0 for log.retention.ms: must be at least 1, or -1 for unlimited retention"
        ],
    );
    check(
        DynamicLevel::Cluster,
        "log.retention.ms",
        ConfigChange::Append("5".to_owned()),
        expect!["APPEND works only on list settings, and log.retention.ms is not a list"],
    );
    check(
        DynamicLevel::Broker,
        "mesage.max.bytes",
        set("3"),
        expect!["Unknown broker config mesage.max.bytes; did you mean message.max.bytes?"],
    );
    check(
        DynamicLevel::Broker,
        "sasl.jaas.config",
        set("secret"),
        expect![
            "sasl.jaas.config cannot be changed at runtime; change it in the broker's settings and restart. Certificates are reloaded whenever their files change"
        ],
    );
    check(
        DynamicLevel::Broker,
        "max.connections.per.ip.overrides",
        set("localhost"),
        expect![[
            r#"Invalid value localhost for max.connections.per.ip.overrides: invalid entry "localhost"; expected address:count, such as 127.0.0.1:200"#
        ]],
    );
}

#[test]
fn per_broker_value_overrides_the_cluster_default() {
    let dynamic = |value: &str, level| {
        let pairs = [
            ("max.connections", value),
            ("max.connections.per.ip.overrides", "::1:7"),
        ];
        DynamicSettings::from_stored(pairs, level).0
    };
    let broker = broker(&["max.connections=10"]);
    assert_eq!(broker.max_connections, 10);
    let none = DynamicSettings::default();
    let changed = broker.with_dynamic(&none, &dynamic("2", DynamicLevel::Cluster));
    assert_eq!(changed.max_connections, 2);
    assert_eq!(changed.max_connections_by_address.get("::1"), Some(&7));
    let changed = broker.with_dynamic(
        &dynamic("3", DynamicLevel::Broker),
        &dynamic("2", DynamicLevel::Cluster),
    );
    assert_eq!(changed.max_connections, 3);
    assert_eq!(changed.with_dynamic(&none, &none), broker);
}

#[test]
fn unknown_stored_settings_are_reported_and_skipped() {
    let pairs = [
        ("max.connections", "5"),
        ("gone", "1"),
        ("num.io.threads", "x"),
    ];
    let (settings, skipped) = DynamicSettings::from_stored(pairs, DynamicLevel::Broker);
    assert_eq!(
        settings.iter().collect::<Vec<_>>(),
        [("max.connections", "5")]
    );
    assert_eq!(skipped.len(), 2);
}

#[test]
fn dynamic_value_must_be_within_static_bounds() {
    let bounds = [
        "group.consumer.min.assignment.interval.ms=500",
        "group.consumer.max.assignment.interval.ms=2000",
    ];
    let check = |value: &str, expected: Expect| {
        let change = set(value);
        let changes = [("group.consumer.assignment.interval.ms", &change)];
        let altered = DynamicSettings::default().alter(changes, DynamicLevel::Cluster);
        let checked = altered.and_then(|altered| altered.check(&broker(&bounds)));
        let shown = checked.map_or_else(|error| error.to_string(), |()| "ok".to_owned());
        expected.assert_eq(&shown);
    };
    check("500", expect!["ok"]);
    check("2000", expect!["ok"]);
    check(
        "499",
        expect![
            "group.consumer.assignment.interval.ms is too small: it may not be below group.consumer.min.assignment.interval.ms"
        ],
    );
    check(
        "2001",
        expect![
            "group.consumer.assignment.interval.ms is too large: it may not exceed group.consumer.max.assignment.interval.ms"
        ],
    );
}
