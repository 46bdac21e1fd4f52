//! Per-group settings and the broker's static group settings. The rules follow Apache Kafka 4.4.

use super::{broker, try_load};
use crate::setting::Support;
use crate::{BrokerConfig, ConfigChange, GroupSettings, table};
use expect_test::{Expect, expect};

/// Applies each line of the script as a separate request.
#[track_caller]
fn check(broker: &BrokerConfig, script: &[&str], expected: Expect) {
    let mut group = GroupSettings::default();
    let mut shown = String::new();
    for text in script {
        let changes: Vec<(&str, ConfigChange)> = text
            .split(" & ")
            .map(|change| match change.split_once('=') {
                Some((name, value)) => (name, ConfigChange::Set(value.to_owned())),
                None => (change, ConfigChange::Delete),
            })
            .collect();
        let changes = changes.iter().map(|(name, change)| (*name, change));
        match group.alter(changes, broker) {
            Ok(altered) => {
                group = altered;
                let pairs: Vec<String> = group
                    .iter()
                    .map(|(name, value)| format!("{name}={value}"))
                    .collect();
                shown += &format!("{text}\n    [{}]\n", pairs.join(" "));
            }
            Err(error) => shown += &format!("{text}\n    {error}\n"),
        }
    }
    expected.assert_eq(&shown);
}

#[test]
fn group_overrides_must_be_within_broker_bounds() {
    check(
        &broker(&[]),
        &[
            "consumer.session.timeout.ms=45000",
            "consumer.session.timeout.ms=44999",
            "consumer.session.timeout.ms=60000",
            "consumer.session.timeout.ms=60001",
            "consumer.heartbeat.interval.ms=4999",
            "consumer.heartbeat.interval.ms=15001",
            "consumer.heartbeat.interval.ms= 15000 ",
            "consumer.assignment.interval.ms=0",
            "consumer.assignment.interval.ms=15001",
            "consumer.assignment.interval.ms=-1",
            "consumer.assignment.interval.ms=1 & consumer.heartbeat.interval.ms=1",
            "consumer.heartbeat.interval.ms & consumer.session.timeout.ms & no.such.setting",
        ],
        expect![[r#"
            consumer.session.timeout.ms=45000
                [consumer.session.timeout.ms=45000]
            consumer.session.timeout.ms=44999
                consumer.session.timeout.ms is out of range: this broker allows 45000 to 60000
            consumer.session.timeout.ms=60000
                [consumer.session.timeout.ms=60000]
            consumer.session.timeout.ms=60001
                consumer.session.timeout.ms is out of range: this broker allows 45000 to 60000
            consumer.heartbeat.interval.ms=4999
                consumer.heartbeat.interval.ms is out of range: this broker allows 5000 to 15000
            consumer.heartbeat.interval.ms=15001
                consumer.heartbeat.interval.ms is out of range: this broker allows 5000 to 15000
            consumer.heartbeat.interval.ms= 15000 
                [consumer.heartbeat.interval.ms=15000 consumer.session.timeout.ms=60000]
            consumer.assignment.interval.ms=0
                [consumer.assignment.interval.ms=0 consumer.heartbeat.interval.ms=15000 consumer.session.timeout.ms=60000]
            consumer.assignment.interval.ms=15001
                consumer.assignment.interval.ms is out of range: this broker allows 0 to 15000
            consumer.assignment.interval.ms=-1
                Invalid value -1 for consumer.assignment.interval.ms: the minimum is 0
            consumer.assignment.interval.ms=1 & consumer.heartbeat.interval.ms=1
                consumer.heartbeat.interval.ms is out of range: this broker allows 5000 to 15000
            consumer.heartbeat.interval.ms & consumer.session.timeout.ms & no.such.setting
                [consumer.assignment.interval.ms=0]
        "#]],
    );
    let short_sessions = [
        "group.consumer.min.session.timeout.ms=6000",
        "group.consumer.session.timeout.ms=6000",
    ];
    check(
        &broker(&short_sessions),
        &[
            "consumer.heartbeat.interval.ms=6000",
            "consumer.heartbeat.interval.ms=15000 & consumer.session.timeout.ms=15000",
            "consumer.heartbeat.interval.ms=15000 & consumer.session.timeout.ms=15001",
            "consumer.session.timeout.ms",
        ],
        expect![[r#"
            consumer.heartbeat.interval.ms=6000
                consumer.session.timeout.ms must be longer than consumer.heartbeat.interval.ms
            consumer.heartbeat.interval.ms=15000 & consumer.session.timeout.ms=15000
                consumer.session.timeout.ms must be longer than consumer.heartbeat.interval.ms
            consumer.heartbeat.interval.ms=15000 & consumer.session.timeout.ms=15001
                [consumer.heartbeat.interval.ms=15000 consumer.session.timeout.ms=15001]
            consumer.session.timeout.ms
                consumer.session.timeout.ms must be longer than consumer.heartbeat.interval.ms
        "#]],
    );
}

#[test]
fn invalid_group_settings_are_rejected() {
    check(
        &broker(&[]),
        &[
            "retention.ms=5",
            "group.consumer.session.timeout.ms=50000",
            "consumer.session.timeout.ms=",
            "consumer.session.timeout.ms=1.5",
            "share.record.lock.duration.ms=14999",
            "share.record.lock.duration.ms=1",
            "share.isolation.level=none",
            "streams.num.standby.replicas=3",
            "errors.deadletterqueue.topic.name=__x",
            "share.auto.offset.reset=by_duration",
        ],
        expect![[r#"
            retention.ms=5
                Unknown group config retention.ms
            group.consumer.session.timeout.ms=50000
                Unknown group config group.consumer.session.timeout.ms
            consumer.session.timeout.ms=
                Invalid value  for consumer.session.timeout.ms: expected a number of type INT
            consumer.session.timeout.ms=1.5
                Invalid value 1.5 for consumer.session.timeout.ms: expected a number of type INT
            share.record.lock.duration.ms=14999
                share.record.lock.duration.ms is out of range: this broker allows 15000 to 60000
            share.record.lock.duration.ms=1
                Invalid value 1 for share.record.lock.duration.ms: the minimum is 1000
            share.isolation.level=none
                Invalid value none for share.isolation.level: expected one of read_committed, read_uncommitted
            streams.num.standby.replicas=3
                streams.num.standby.replicas is out of range: this broker allows 0 to 2
            errors.deadletterqueue.topic.name=__x
                Invalid value for errors.deadletterqueue.topic.name: expected a topic name that does not start with two underscores
            share.auto.offset.reset=by_duration
                Invalid value for share.auto.offset.reset: expected earliest, latest, or a duration such as by_duration:PT1H
        "#]],
    );
    let change = ConfigChange::Append("5".to_owned());
    let changes = [("consumer.session.timeout.ms", &change)];
    let error = GroupSettings::default()
        .alter(changes, &broker(&[]))
        .expect_err("the setting is not a list");
    assert_eq!(
        error.to_string(),
        "APPEND works only on list settings, and consumer.session.timeout.ms is not a list"
    );
}

#[test]
fn stored_overrides_are_clamped_to_current_bounds() {
    let set = [
        ("consumer.session.timeout.ms", "50000"),
        ("consumer.heartbeat.interval.ms", "12000"),
        ("gone", "1"),
    ];
    let (group, skipped) = GroupSettings::from_stored(set);
    assert_eq!(skipped.len(), 1);
    let narrow = broker(&[
        "group.consumer.min.session.timeout.ms=55000",
        "group.consumer.session.timeout.ms=55000",
        "group.consumer.max.heartbeat.interval.ms=8000",
    ]);
    let bounded = |broker: &BrokerConfig| {
        [
            group.bounded("consumer.session.timeout.ms", broker),
            group.bounded("consumer.heartbeat.interval.ms", broker),
            group.bounded("consumer.assignment.interval.ms", broker),
        ]
    };
    assert_eq!(bounded(&broker(&[])), [Some(50_000), Some(12_000), None]);
    assert_eq!(bounded(&narrow), [Some(55_000), Some(8_000), None]);
}

#[test]
fn group_defaults_match_their_broker_fallbacks() {
    let broker = broker(&[]);
    for row in table::GROUP {
        for synonym in row.synonyms {
            let fallback = table::broker_setting(synonym.name).expect("a synonym is in the table");
            let support = row.support;
            let fallback_support = fallback.support;
            assert_eq!(
                support == Support::Supported,
                fallback_support == Support::Supported,
                "{} and {}",
                row.name,
                synonym.name
            );
        }
        let shown = broker.layers.fallback(row).map(|value| value.to_string());
        // The default assignor for streams groups is the first one in the broker's list.
        let default = row.default.unwrap_or("sticky");
        assert_eq!(shown.as_deref(), Some(default), "{}", row.name);
    }
}

/// Compares the startup errors for these overrides.
#[track_caller]
fn check_start(overrides: &[&str], expected: Expect) {
    let mut all = vec!["node.id=1"];
    all.extend(overrides);
    let shown = match try_load("", &[], &all) {
        Ok(_) => "it starts".to_owned(),
        Err(errors) => errors.to_string(),
    };
    expected.assert_eq(&shown);
}

#[test]
fn broker_values_must_be_within_their_bounds() {
    check_start(
        &["group.consumer.session.timeout.ms=30000"],
        expect![
            "--override: group.consumer.session.timeout.ms=30000: group.consumer.min.session.timeout.ms (45000) must not exceed group.consumer.session.timeout.ms (30000)"
        ],
    );
    check_start(
        &["group.consumer.heartbeat.interval.ms=1000"],
        expect![
            "--override: group.consumer.heartbeat.interval.ms=1000: group.consumer.min.heartbeat.interval.ms (5000) must not exceed group.consumer.heartbeat.interval.ms (1000)"
        ],
    );
    check_start(
        &["group.consumer.min.heartbeat.interval.ms=20000"],
        expect![
            "--override: group.consumer.min.heartbeat.interval.ms=20000: group.consumer.min.heartbeat.interval.ms (20000) must not exceed group.consumer.heartbeat.interval.ms (5000)"
        ],
    );
    check_start(
        &["group.consumer.assignment.interval.ms=15001"],
        expect![
            "--override: group.consumer.assignment.interval.ms=15001: group.consumer.assignment.interval.ms (15001) must not exceed group.consumer.max.assignment.interval.ms (15000)"
        ],
    );
    let equal = [
        "group.consumer.min.session.timeout.ms=5000",
        "group.consumer.session.timeout.ms=5000",
    ];
    check_start(
        &equal,
        expect![[
            "--override: group.consumer.session.timeout.ms=5000: group.consumer.heartbeat.interval.ms (5000) must be less than group.consumer.session.timeout.ms (5000)"
        ]],
    );
    let longer = [
        "group.consumer.min.session.timeout.ms=5000",
        "group.consumer.session.timeout.ms=5001",
    ];
    check_start(&longer, expect!["it starts"]);
}

#[test]
fn only_known_assignors_are_accepted() {
    check_start(&["group.consumer.assignors=range"], expect!["it starts"]);
    check_start(
        &["group.consumer.assignors=sticky"],
        expect![
            "--override: group.consumer.assignors=sticky: expected one of uniform, range, org.apache.kafka.coordinator.group.assignor.UniformAssignor, org.apache.kafka.coordinator.group.assignor.RangeAssignor; use a comma-separated list, such as uniform,range"
        ],
    );
    check_start(
        &["group.consumer.assignors="],
        expect![
            "--override: group.consumer.assignors=: at least one assignor is required; the choices are uniform and range"
        ],
    );
    let class = "org.apache.kafka.coordinator.group.assignor.RangeAssignor";
    check_start(
        &[&format!("group.consumer.assignors={class},uniform")],
        expect!["it starts"],
    );
    check_start(
        &[&format!("group.consumer.assignors=range,{class}")],
        expect![
            "--override: group.consumer.assignors=range,org.apache.kafka.coordinator.group.assignor.RangeAssignor: range is listed twice"
        ],
    );
    check_start(
        &["group.consumer.migration.policy=Upgrade"],
        expect!["it starts"],
    );
    check_start(
        &["group.consumer.migration.policy=up"],
        expect![
            "--override: group.consumer.migration.policy=up: expected one of DISABLED, DOWNGRADE, UPGRADE, BIDIRECTIONAL, in any case; use a string, such as bidirectional"
        ],
    );
}

#[test]
fn the_classic_protocol_is_always_offered() {
    const NAME: &str = "group.coordinator.rebalance.protocols";
    check_start(&[&format!("{NAME}=classic")], expect!["it starts"]);
    check_start(
        &[&format!("{NAME}=classic,consumer,streams,share")],
        expect!["it starts"],
    );
    check_start(
        &[&format!("{NAME}=consumer")],
        expect![
            "--override: group.coordinator.rebalance.protocols=consumer: the classic protocol is required; use classic,consumer or classic"
        ],
    );
    check_start(
        &[&format!("{NAME}=")],
        expect![
            "--override: group.coordinator.rebalance.protocols=: the classic protocol is required; use classic,consumer or classic"
        ],
    );
    check_start(
        &[&format!("{NAME}=classic,other")],
        expect![
            "--override: group.coordinator.rebalance.protocols=classic,other: expected one of consumer, classic, share, streams; use a comma-separated list, such as classic,consumer,streams"
        ],
    );
}
