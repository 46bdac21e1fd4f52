//! Per-group configs and ListConfigResources.

use crate::configs::{
    BROKER, DELETE, GROUP, LOGGER, SET, TOPIC, alter, change, describe, describe_one,
};
use crate::harness::{Broker, Client, error, text};
use millrace_group::settings::GroupTiming;
use millrace_wire::ErrorCode;
use millrace_wire::messages::{
    AlterConfigsRequest, IncrementalAlterConfigsRequest, ListConfigResourcesRequest,
    alter_configs_request,
};
use std::time::{Duration, Instant};

const SESSION: &str = "consumer.session.timeout.ms";
const HEARTBEAT: &str = "consumer.heartbeat.interval.ms";
const INTERVAL: &str = "consumer.assignment.interval.ms";

const DONE: (ErrorCode, Option<String>) = (ErrorCode::None, None);

async fn set(client: &mut Client, group: &str, name: &str, value: &str) -> (ErrorCode, String) {
    let change = change(GROUP, group, &[(SET, name, Some(value))]);
    let (code, message) = alter(client, vec![change]).await;
    (code, message.unwrap_or_default())
}

#[tokio::test(flavor = "multi_thread")]
async fn group_configs_fall_back_to_broker_configs() {
    let broker = Broker::start(&["group.consumer.heartbeat.interval.ms=6000"]).await;
    let mut client = broker.connect().await;
    let session = [(SET, SESSION, Some("50000"))];
    assert_eq!(
        alter(&mut client, vec![change(GROUP, "g", &session)]).await,
        DONE
    );
    let overrides = describe_one(&mut client, GROUP, "g", SESSION).await;
    assert_eq!(overrides.value.as_deref(), Some("50000"));
    assert_eq!(
        (
            overrides.config_source,
            overrides.config_type,
            overrides.read_only
        ),
        (8, 3, false)
    );
    let synonyms: Vec<(&str, Option<&str>, i8)> = overrides
        .synonyms
        .iter()
        .map(|synonym| (&*synonym.name, synonym.value.as_deref(), synonym.source))
        .collect();
    assert_eq!(
        synonyms,
        [
            (SESSION, Some("50000"), 8),
            ("group.consumer.session.timeout.ms", Some("45000"), 5),
        ]
    );
    let inherited = describe_one(&mut client, GROUP, "g", HEARTBEAT).await;
    assert_eq!(inherited.value.as_deref(), Some("6000"));
    assert_eq!(
        inherited.config_source, 4,
        "the source is the static broker config"
    );
    let unknown_group = describe_one(&mut client, GROUP, "no such group", SESSION).await;
    assert_eq!(unknown_group.value.as_deref(), Some("45000"));
    assert_eq!(unknown_group.config_source, 5);
    let all = describe(&mut client, GROUP, "g", &[]).await.configs;
    assert!(all.is_sorted_by_key(|config| config.name.to_string()));
    let names: Vec<&str> = all.iter().map(|config| &*config.name).collect();
    assert!(names.contains(&INTERVAL) && names.contains(&"share.auto.offset.reset"));
    let delete = [(DELETE, SESSION, None)];
    assert_eq!(
        alter(&mut client, vec![change(GROUP, "g", &delete)]).await,
        DONE
    );
    let reset = describe_one(&mut client, GROUP, "g", SESSION).await;
    assert_eq!(reset.value.as_deref(), Some("45000"));
}

#[tokio::test(flavor = "multi_thread")]
async fn group_configs_must_be_within_broker_bounds() {
    let broker = Broker::start(&[]).await;
    let mut client = broker.connect().await;
    let cases = [
        (
            "g",
            SESSION,
            "44999",
            ErrorCode::InvalidConfig,
            "consumer.session.timeout.ms is out of range: this broker allows 45000 to 60000",
        ),
        (
            "g",
            HEARTBEAT,
            "15001",
            ErrorCode::InvalidConfig,
            "consumer.heartbeat.interval.ms is out of range: this broker allows 5000 to 15000",
        ),
        (
            "g",
            INTERVAL,
            "15001",
            ErrorCode::InvalidConfig,
            "consumer.assignment.interval.ms is out of range: this broker allows 0 to 15000",
        ),
        (
            "g",
            SESSION,
            "x",
            ErrorCode::InvalidConfig,
            "Invalid value x for consumer.session.timeout.ms: expected a number of type INT",
        ),
        (
            "g",
            SESSION,
            "0",
            ErrorCode::InvalidConfig,
            "Invalid value 0 for consumer.session.timeout.ms: the minimum is 1",
        ),
        (
            "g",
            "group.max.size",
            "5",
            ErrorCode::InvalidConfig,
            "Unknown group config group.max.size",
        ),
        (
            "g",
            "share.session.timeout.ms",
            "44999",
            ErrorCode::InvalidConfig,
            "share.session.timeout.ms is out of range: this broker allows 45000 to 60000",
        ),
        (
            "g",
            "streams.rack.aware.assignment.tags",
            "zone",
            ErrorCode::InvalidConfig,
            "streams.rack.aware.assignment.tags is not supported: the task assignor ignores tags",
        ),
        (
            "",
            SESSION,
            "50000",
            ErrorCode::InvalidRequest,
            "The group name is empty; group configs must name a group.",
        ),
    ];
    for (group, name, value, code, message) in cases {
        let result = set(&mut client, group, name, value).await;
        assert_eq!(result, (code, message.to_owned()));
    }
    assert_eq!(list_resources(&mut client, 1, &[GROUP]).await.1, []);
}

#[tokio::test(flavor = "multi_thread")]
async fn validate_only_changes_nothing() {
    let broker = Broker::start(&[]).await;
    let mut client = broker.connect().await;
    let right = change(GROUP, "g", &[(SET, SESSION, Some("50000"))]);
    let wrong = change(GROUP, "h", &[(SET, SESSION, Some("1"))]);
    let request = IncrementalAlterConfigsRequest::default()
        .with_resources(vec![right, wrong])
        .with_validate_only(true);
    let responses = client.call(1, &request).await.responses;
    assert_eq!(error(responses[0].error_code), ErrorCode::None);
    assert_eq!(error(responses[1].error_code), ErrorCode::InvalidConfig);
    assert_eq!(list_resources(&mut client, 1, &[GROUP]).await.1, []);
}

#[tokio::test(flavor = "multi_thread")]
async fn legacy_alter_configs_replaces_all_group_configs() {
    let broker = Broker::start(&[]).await;
    let mut client = broker.connect().await;
    assert_eq!(
        set(&mut client, "g", INTERVAL, "0").await.0,
        ErrorCode::None
    );
    let config = alter_configs_request::AlterableConfig::default()
        .with_name(text(SESSION))
        .with_value(Some(text("50000")));
    let resource = alter_configs_request::AlterConfigsResource::default()
        .with_resource_type(GROUP)
        .with_resource_name(text("g"))
        .with_configs(vec![config]);
    let request = AlterConfigsRequest::default().with_resources(vec![resource]);
    let result = client.call(2, &request).await;
    assert_eq!(error(result.responses[0].error_code), ErrorCode::None);
    let interval = describe_one(&mut client, GROUP, "g", INTERVAL).await;
    assert_eq!(
        interval.config_source, 5,
        "an omitted config is reset to its default"
    );
    let session = describe_one(&mut client, GROUP, "g", SESSION).await;
    assert_eq!(session.config_source, 8);
}

async fn list_resources(
    client: &mut Client,
    version: i16,
    kinds: &[i8],
) -> (ErrorCode, Vec<(i8, String)>) {
    let request = ListConfigResourcesRequest::default().with_resource_types(kinds.to_vec());
    let response = client.call(version, &request).await;
    let resources = response
        .config_resources
        .iter()
        .map(|entry| (entry.resource_type, entry.resource_name.to_string()));
    (error(response.error_code), resources.collect())
}

#[tokio::test(flavor = "multi_thread")]
async fn config_resources_are_listed_by_type() {
    let broker = Broker::start(&[]).await;
    let mut client = broker.connect().await;
    client.create_topic("t", 1, &[]).await;
    let odd = "a group / with, \"any\" characters: ä\n";
    for group in ["g", odd] {
        let result = set(&mut client, group, SESSION, "50000").await;
        assert_eq!(result.0, ErrorCode::None);
    }
    let resource = |kind, name: &str| (kind, name.to_owned());
    let all = [
        resource(GROUP, odd),
        resource(GROUP, "g"),
        resource(LOGGER, "1"),
        resource(BROKER, "1"),
        resource(TOPIC, "t"),
    ];
    assert_eq!(
        list_resources(&mut client, 1, &[]).await,
        (ErrorCode::None, all.to_vec())
    );
    assert_eq!(
        list_resources(&mut client, 1, &[TOPIC, GROUP]).await.1,
        [
            resource(GROUP, odd),
            resource(GROUP, "g"),
            resource(TOPIC, "t")
        ]
    );
    assert_eq!(
        list_resources(&mut client, 1, &[TOPIC, 3]).await,
        (ErrorCode::UnsupportedVersion, vec![])
    );
    assert_eq!(
        list_resources(&mut client, 0, &[]).await,
        (ErrorCode::None, vec![]),
        "version 0 lists only client metrics resources"
    );
    let delete = [(DELETE, SESSION, None)];
    assert_eq!(
        alter(&mut client, vec![change(GROUP, odd, &delete)]).await,
        DONE
    );
    assert_eq!(
        list_resources(&mut client, 1, &[GROUP]).await.1,
        [resource(GROUP, "g")]
    );
    let broker = broker.restart().await;
    let mut client = broker.connect().await;
    let kept = describe_one(&mut client, GROUP, "g", SESSION).await;
    assert_eq!(kept.value.as_deref(), Some("50000"), "after a restart");
}

/// Waits until all of the broker's coordinators use the expected timing settings for the group.
async fn wait_for_timing(broker: &Broker, group: &str, expected: GroupTiming) {
    let deadline = Instant::now() + Duration::from_secs(60);
    loop {
        let ready = broker.server.broker.groups.ready();
        let timings: Vec<GroupTiming> = ready
            .iter()
            .map(|coordinator| coordinator.inspect(|machine| machine.settings().timing(group)))
            .collect();
        if !timings.is_empty() && timings.iter().all(|timing| *timing == expected) {
            return;
        }
        assert!(
            Instant::now() < deadline,
            "timed out waiting for the settings of {group}; they are {timings:?}"
        );
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn coordinators_apply_group_and_broker_config_changes() {
    let broker = Broker::start(&["offsets.topic.num.partitions=2"]).await;
    let mut client = broker.connect().await;
    client.create_topic("__consumer_offsets", 2, &[]).await;
    let defaults = GroupTiming {
        session_timeout_ms: 45_000,
        heartbeat_interval_ms: 5_000,
        assignment_interval_ms: 1_000,
    };
    wait_for_timing(&broker, "g", defaults).await;
    let overrides = [
        (SET, SESSION, Some("60000")),
        (SET, HEARTBEAT, Some("9000")),
    ];
    assert_eq!(
        alter(&mut client, vec![change(GROUP, "g", &overrides)]).await,
        DONE
    );
    let name = "group.consumer.assignment.interval.ms";
    let broker_change = change(BROKER, "", &[(SET, name, Some("0"))]);
    assert_eq!(alter(&mut client, vec![broker_change]).await, DONE);
    let overrides = GroupTiming {
        session_timeout_ms: 60_000,
        heartbeat_interval_ms: 9_000,
        assignment_interval_ms: 0,
    };
    wait_for_timing(&broker, "g", overrides).await;
    let defaults = GroupTiming {
        assignment_interval_ms: 0,
        ..defaults
    };
    wait_for_timing(&broker, "h", defaults).await;
    let broker = broker.restart().await;
    wait_for_timing(&broker, "g", overrides).await;
    let narrow = ["group.consumer.max.heartbeat.interval.ms=8000"];
    let broker = broker.restart_with(&narrow).await;
    let clamped = GroupTiming {
        heartbeat_interval_ms: 8_000,
        ..overrides
    };
    wait_for_timing(&broker, "g", clamped).await;
}
