//! Topic settings. The rules follow Apache Kafka 4.3.1.

use super::broker;
use crate::{CleanupPolicy, CompressionType, ConfigChange, TimestampType, TopicSettings};
use expect_test::{Expect, expect};

fn parse(text: &str) -> (&str, ConfigChange) {
    let (operation, rest) = text.split_once(' ').expect("OPERATION name=value");
    let (name, value) = rest.split_once('=').unwrap_or((rest, ""));
    let value = value.to_owned();
    let change = match operation {
        "SET" => ConfigChange::Set(value),
        "APPEND" => ConfigChange::Append(value),
        "SUBTRACT" => ConfigChange::Subtract(value),
        _ => ConfigChange::Delete,
    };
    (name, change)
}

/// Applies each line of the script as a separate request.
#[track_caller]
fn check(script: &[&str], expected: Expect) {
    let broker = broker(&[]);
    let mut topic = TopicSettings::default();
    let mut shown = String::new();
    for text in script {
        let changes: Vec<(&str, ConfigChange)> = text.split(" & ").map(parse).collect();
        match topic.alter(
            changes.iter().map(|(name, change)| (*name, change)),
            &broker,
        ) {
            Ok(altered) => {
                topic = altered;
                let pairs: Vec<String> = topic
                    .iter()
                    .map(|(name, value)| format!("{name}={value}"))
                    .collect();
                let overrides = if pairs.is_empty() {
                    "no overrides".to_owned()
                } else {
                    pairs.join(" ")
                };
                shown += &format!("{text}\n    {overrides}\n");
            }
            Err(error) => shown += &format!("{text}\n    {error}\n"),
        }
    }
    expected.assert_eq(&shown);
}

#[test]
fn lists_grow_and_shrink() {
    check(
        &[
            "APPEND cleanup.policy=compact",
            "APPEND cleanup.policy=compact",
            "SUBTRACT cleanup.policy=delete",
            "SUBTRACT cleanup.policy=delete",
            "SUBTRACT cleanup.policy=compact",
            "APPEND cleanup.policy=foo",
            "APPEND retention.ms=5",
            "SUBTRACT foo=5",
            "DELETE cleanup.policy",
            "DELETE nosuch",
        ],
        expect![[r#"
            APPEND cleanup.policy=compact
                cleanup.policy=delete,compact
            APPEND cleanup.policy=compact
                cleanup.policy=delete,compact
            SUBTRACT cleanup.policy=delete
                cleanup.policy=compact
            SUBTRACT cleanup.policy=delete
                cleanup.policy=compact
            SUBTRACT cleanup.policy=compact
                cleanup.policy=
            APPEND cleanup.policy=foo
                Invalid value foo for cleanup.policy: expected one of compact, delete
            APPEND retention.ms=5
                APPEND works only on list settings, and retention.ms is not a list
            SUBTRACT foo=5
                SUBTRACT works only on list settings, and foo is not a list
            DELETE cleanup.policy
                no overrides
            DELETE nosuch
                no overrides
        "#]],
    );
}

#[test]
fn changes_are_applied_atomically() {
    check(
        &[
            "SET segment.bytes=5242880 & SET retention.ms= 5 ",
            "SET retention.ms=7 & SET foo=1",
            "DELETE segment.bytes & SET max.message.bytes=9",
        ],
        expect![[r#"
            SET segment.bytes=5242880 & SET retention.ms= 5 
                retention.ms=5 segment.bytes=5242880
            SET retention.ms=7 & SET foo=1
                Unknown topic config foo
            DELETE segment.bytes & SET max.message.bytes=9
                max.message.bytes=9 retention.ms=5
        "#]],
    );
}

#[test]
fn invalid_values_are_rejected() {
    check(
        &[
            "SET foo=1",
            "SET retention.ms=abc",
            "SET retention.ms=-2",
            "SET retention.ms=",
            "SET retention.ms=0x10",
            "SET max.message.bytes=99999999999",
            "SET max.message.bytes=-1",
            "SET cleanup.policy=delete,,compact",
            "SET cleanup.policy=Delete",
            "SET compression.type=GZIP",
            "SET compression.gzip.level=0",
            "SET compression.zstd.level=23",
            "SET min.cleanable.dirty.ratio=1.5",
            "SET min.cleanable.dirty.ratio=x",
            "SET preallocate=yes",
            "SET segment.bytes=1000",
            "SET message.timestamp.type=foo",
            "SET min.insync.replicas=0",
            "SET leader.replication.throttled.replicas=foo",
            "SET leader.replication.throttled.replicas=0:1,*",
            "SET min.compaction.lag.ms=100 & SET max.compaction.lag.ms=10",
            "SET remote.storage.enable=true",
        ],
        expect![[r#"
            SET foo=1
                Unknown topic config foo
            SET retention.ms=abc
                Invalid value abc for retention.ms: expected a number of type LONG
            SET retention.ms=-2
                Invalid value -2 for retention.ms: the minimum is -1
            SET retention.ms=
                Invalid value  for retention.ms: expected a number of type LONG
            SET retention.ms=0x10
                Invalid value 0x10 for retention.ms: expected a number of type LONG
            SET max.message.bytes=99999999999
                Invalid value 99999999999 for max.message.bytes: expected a number of type INT
            SET max.message.bytes=-1
                Invalid value -1 for max.message.bytes: the minimum is 0
            SET cleanup.policy=delete,,compact
                Invalid value for cleanup.policy: list items must not be empty
            SET cleanup.policy=Delete
                Invalid value Delete for cleanup.policy: expected one of compact, delete
            SET compression.type=GZIP
                Invalid value GZIP for compression.type: expected one of uncompressed, zstd, lz4, snappy, gzip, producer
            SET compression.gzip.level=0
                Invalid value 0 for compression.gzip.level: expected 1 to 9, or -1
            SET compression.zstd.level=23
                Invalid value 23 for compression.zstd.level: the maximum is 22
            SET min.cleanable.dirty.ratio=1.5
                Invalid value 1.5 for min.cleanable.dirty.ratio: the maximum is 1
            SET min.cleanable.dirty.ratio=x
                Invalid value x for min.cleanable.dirty.ratio: expected a number of type DOUBLE
            SET preallocate=yes
                Invalid value yes for preallocate: expected a boolean
            SET segment.bytes=1000
                Invalid value 1000 for segment.bytes: the minimum is 1048576
            SET message.timestamp.type=foo
                Invalid value foo for message.timestamp.type: expected one of CreateTime, LogAppendTime
            SET min.insync.replicas=0
                Invalid value 0 for min.insync.replicas: the minimum is 1
            SET leader.replication.throttled.replicas=foo
                Invalid value [foo] for leader.replication.throttled.replicas: leader.replication.throttled.replicas takes either * or a comma-separated list of partition:broker pairs, such as 0:1,1:2
            SET leader.replication.throttled.replicas=0:1,*
                Invalid value [0:1, *] for leader.replication.throttled.replicas: leader.replication.throttled.replicas takes either * or a comma-separated list of partition:broker pairs, such as 0:1,1:2
            SET min.compaction.lag.ms=100 & SET max.compaction.lag.ms=10
                min.compaction.lag.ms (100) must not exceed max.compaction.lag.ms (10)
            SET remote.storage.enable=true
                remote.storage.enable=true needs tiered storage on the brokers: set remote.log.storage.system.enable=true and millrace.remote.storage.url
        "#]],
    );
}

#[test]
fn values_that_kafka_accepts_are_accepted() {
    check(
        &[
            "SET retention.ms=+5 & SET retention.bytes=-7",
            "SET cleanup.policy= delete , compact ",
            "SET cleanup.policy=delete,delete & SET preallocate=TRUE",
            "SET leader.replication.throttled.replicas=0:1,1:2 & SET remote.storage.enable=false",
        ],
        expect![[r#"
            SET retention.ms=+5 & SET retention.bytes=-7
                retention.bytes=-7 retention.ms=5
            SET cleanup.policy= delete , compact 
                cleanup.policy=delete,compact retention.bytes=-7 retention.ms=5
            SET cleanup.policy=delete,delete & SET preallocate=TRUE
                cleanup.policy=delete preallocate=true retention.bytes=-7 retention.ms=5
            SET leader.replication.throttled.replicas=0:1,1:2 & SET remote.storage.enable=false
                cleanup.policy=delete leader.replication.throttled.replicas=0:1,1:2 preallocate=true remote.storage.enable=false retention.bytes=-7 retention.ms=5
        "#]],
    );
}

#[test]
fn topic_overrides_take_precedence_over_broker_defaults() {
    let broker = broker(&[
        "log.retention.minutes=3",
        "log.cleanup.policy=compact",
        "compression.type=zstd",
        "message.max.bytes=77",
    ]);
    let defaults = broker.topic_defaults();
    assert_eq!(defaults.retention_ms, Some(180_000));
    assert_eq!(defaults.max_message_bytes, 77);
    assert_eq!(defaults.compression_type, CompressionType::Zstd(3));
    let overrides = [
        ("retention.ms", "-1"),
        ("cleanup.policy", ""),
        ("compression.type", "gzip"),
        ("message.timestamp.type", "LogAppendTime"),
    ];
    let topic = TopicSettings::new(overrides, &broker).expect("the settings are valid");
    let config = crate::TopicConfig::new(&topic, &broker);
    assert_eq!(config.retention_ms, None);
    let neither = CleanupPolicy {
        deletes: false,
        compacts: false,
    };
    assert_eq!(config.cleanup_policy, neither);
    assert_eq!(config.compression_type, CompressionType::Gzip(None));
    assert_eq!(config.message_timestamp_type, TimestampType::LogAppendTime);
    assert_eq!(config.max_message_bytes, 77);
}

#[test]
fn topic_min_lag_must_not_exceed_broker_max_lag() {
    let broker = broker(&["log.cleaner.max.compaction.lag.ms=10"]);
    let result = TopicSettings::new([("min.compaction.lag.ms", "100")], &broker);
    assert!(result.is_err());
}

#[test]
fn unknown_stored_settings_are_reported_and_skipped() {
    let (topic, skipped) = TopicSettings::from_stored([("retention.ms", "5"), ("gone", "1")]);
    assert_eq!(topic.iter().collect::<Vec<_>>(), [("retention.ms", "5")]);
    assert_eq!(skipped.len(), 1);
}
