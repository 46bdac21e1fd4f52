//! DescribeConfigs, IncrementalAlterConfigs, AlterConfigs.

use crate::harness::{Broker, Client, batch, error, text};
use millrace_wire::ErrorCode;
use millrace_wire::messages::describe_configs_request::DescribeConfigsResource;
use millrace_wire::messages::describe_configs_response::{
    DescribeConfigsResourceResult, DescribeConfigsResult,
};
use millrace_wire::messages::incremental_alter_configs_request::{
    AlterConfigsResource, AlterableConfig,
};
use millrace_wire::messages::{
    AlterConfigsRequest, DescribeConfigsRequest, IncrementalAlterConfigsRequest,
    alter_configs_request,
};

pub const TOPIC: i8 = 2;
pub const BROKER: i8 = 4;
pub const LOGGER: i8 = 8;
pub const GROUP: i8 = 32;

pub const SET: i8 = 0;
pub const DELETE: i8 = 1;
const APPEND: i8 = 2;
const SUBTRACT: i8 = 3;

pub async fn describe(
    client: &mut Client,
    resource_type: i8,
    resource_name: &str,
    names: &[&str],
) -> DescribeConfigsResult {
    let names = names.iter().map(|name| text(name)).collect();
    let resource = DescribeConfigsResource::default()
        .with_resource_type(resource_type)
        .with_resource_name(text(resource_name))
        .with_configuration_keys(Some(names));
    let request = DescribeConfigsRequest::default()
        .with_resources(vec![resource])
        .with_include_synonyms(true)
        .with_include_documentation(true);
    client.call(4, &request).await.results.remove(0)
}

pub async fn describe_one(
    client: &mut Client,
    resource_type: i8,
    resource_name: &str,
    name: &str,
) -> DescribeConfigsResourceResult {
    let mut result = describe(client, resource_type, resource_name, &[name]).await;
    assert_eq!(error(result.error_code), ErrorCode::None, "{result:?}");
    assert_eq!(result.configs.len(), 1, "{name} of {resource_name:?}");
    result.configs.remove(0)
}

pub fn change(
    resource_type: i8,
    resource_name: &str,
    changes: &[(i8, &str, Option<&str>)],
) -> AlterConfigsResource {
    let configs = changes.iter().map(|(operation, name, value)| {
        AlterableConfig::default()
            .with_name(text(name))
            .with_config_operation(*operation)
            .with_value(value.map(text))
    });
    AlterConfigsResource::default()
        .with_resource_type(resource_type)
        .with_resource_name(text(resource_name))
        .with_configs(configs.collect())
}

pub async fn alter(
    client: &mut Client,
    resources: Vec<AlterConfigsResource>,
) -> (ErrorCode, Option<String>) {
    let request = IncrementalAlterConfigsRequest::default().with_resources(resources);
    let response = &client.call(1, &request).await.responses[0];
    let message = response.error_message.as_ref().map(ToString::to_string);
    (error(response.error_code), message)
}

#[tokio::test(flavor = "multi_thread")]
async fn topic_configs_are_described_with_their_sources() {
    let broker = Broker::start(&["log.retention.hours=2"]).await;
    let mut client = broker.connect().await;
    client
        .create_topic("t", 1, &[("max.message.bytes", "2000")])
        .await;
    let overridden = describe_one(&mut client, TOPIC, "t", "max.message.bytes").await;
    assert_eq!(overridden.value.as_deref(), Some("2000"));
    assert_eq!((overridden.config_source, overridden.config_type), (1, 3));
    assert_eq!(overridden.synonyms[0].source, 1);
    assert_eq!(
        &*overridden.synonyms.last().unwrap().name,
        "message.max.bytes"
    );
    assert!(!overridden.documentation.unwrap().is_empty());
    let inherited = describe_one(&mut client, TOPIC, "t", "retention.ms").await;
    assert_eq!(inherited.value.as_deref(), Some("7200000"));
    let all = describe(&mut client, TOPIC, "t", &[]).await.configs;
    assert!(all.len() > 20, "{}", all.len());
    assert!(all.is_sorted_by_key(|config| config.name.to_string()));
    for version in 1..=4 {
        let resource = DescribeConfigsResource::default()
            .with_resource_type(TOPIC)
            .with_resource_name(text("t"))
            .with_configuration_keys(None);
        let request = DescribeConfigsRequest::default().with_resources(vec![resource]);
        let result = client.call(version, &request).await.results.remove(0);
        assert_eq!(result.configs.len(), all.len());
        assert!(
            result
                .configs
                .iter()
                .all(|config| config.synonyms.is_empty())
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn describing_invalid_resources_fails() {
    let broker = Broker::start(&[]).await;
    let mut client = broker.connect().await;
    let cases = [
        (TOPIC, "no", ErrorCode::UnknownTopicOrPartition, ""),
        (
            TOPIC,
            "",
            ErrorCode::InvalidTopicException,
            "Invalid topic name: it must not be empty",
        ),
        (
            BROKER,
            "7",
            ErrorCode::InvalidRequest,
            "This is broker 1; request the configs of broker 7 from that broker, or use an empty \
             name for the cluster defaults.",
        ),
        (
            BROKER,
            "x",
            ErrorCode::InvalidRequest,
            "Broker resource name 'x' is not a numeric broker ID.",
        ),
        (
            LOGGER,
            "",
            ErrorCode::InvalidRequest,
            "The resource name is empty; logger configs must name a broker ID.",
        ),
        (
            GROUP,
            "",
            ErrorCode::InvalidRequest,
            "The group name is empty; group configs must name a group.",
        ),
        (
            77,
            "x",
            ErrorCode::InvalidRequest,
            "The resource type is unknown; use a topic, broker, broker logger, group or client \
             metrics resource.",
        ),
    ];
    for (resource_type, resource_name, code, message) in cases {
        let result = describe(&mut client, resource_type, resource_name, &[]).await;
        assert_eq!(error(result.error_code), code, "{message}");
        assert_eq!(result.error_message.as_deref(), Some(message));
        assert_eq!(
            (result.resource_type, &*result.resource_name),
            (resource_type, resource_name)
        );
    }
    assert_eq!(describe(&mut client, GROUP, "g", &[]).await.error_code, 0);
    assert_eq!(
        &*describe_one(&mut client, LOGGER, "1", "root").await.name,
        "root"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn incremental_alter_sets_deletes_appends_and_subtracts() {
    let broker = Broker::start(&[]).await;
    let mut client = broker.connect().await;
    client
        .create_topic("t", 1, &[("retention.ms", "1000")])
        .await;
    let done = (ErrorCode::None, None);
    let changes = [
        (SET, "max.message.bytes", Some("100")),
        (DELETE, "retention.ms", None),
        (APPEND, "cleanup.policy", Some("compact")),
    ];
    assert_eq!(
        alter(&mut client, vec![change(TOPIC, "t", &changes)]).await,
        done
    );
    let policy = describe_one(&mut client, TOPIC, "t", "cleanup.policy").await;
    assert_eq!(policy.value.as_deref(), Some("delete,compact"));
    let retention = describe_one(&mut client, TOPIC, "t", "retention.ms").await;
    assert_eq!(retention.value.as_deref(), Some("604800000"));
    let large = "v".repeat(200);
    let rejected = client.produce("t", 0, batch(&[&large])).await;
    assert_eq!(
        error(rejected.error_code),
        ErrorCode::MessageTooLarge,
        "the new limit is enforced"
    );
    let subtract = change(TOPIC, "t", &[(SUBTRACT, "cleanup.policy", Some("delete"))]);
    assert_eq!(alter(&mut client, vec![subtract]).await, done);
    let policy = describe_one(&mut client, TOPIC, "t", "cleanup.policy").await;
    assert_eq!(policy.value.as_deref(), Some("compact"));
}

#[tokio::test(flavor = "multi_thread")]
async fn invalid_alteration_changes_nothing() {
    let broker = Broker::start(&[]).await;
    let mut client = broker.connect().await;
    client.create_topic("t", 1, &[]).await;
    let set = |name: &'static str, value: &'static str| (SET, name, Some(value));
    let twice = change(TOPIC, "t", &[set("retention.ms", "1")]);
    let cases = [
        (
            vec![change(
                TOPIC,
                "t",
                &[set("retention.ms", "1"), (DELETE, "retention.ms", None)],
            )],
            ErrorCode::InvalidRequest,
            "The request repeats a config key for this resource; list each key only once.",
        ),
        (
            vec![twice.clone(), twice],
            ErrorCode::InvalidRequest,
            "The request lists this resource more than once; list it only once.",
        ),
        (
            vec![change(TOPIC, "t", &[(SET, "retention.ms", None)])],
            ErrorCode::InvalidRequest,
            "These configs need a non-null value: retention.ms",
        ),
        (
            vec![change(
                TOPIC,
                "t",
                &[set("retention.ms", "1"), set("no.such", "1")],
            )],
            ErrorCode::InvalidConfig,
            "Unknown topic config no.such",
        ),
        (
            vec![change(TOPIC, "t", &[(APPEND, "retention.ms", Some("1"))])],
            ErrorCode::InvalidConfig,
            "APPEND works only on list settings, and retention.ms is not a list",
        ),
        (
            vec![change(TOPIC, "no", &[set("retention.ms", "1")])],
            ErrorCode::UnknownTopicOrPartition,
            "Cannot alter configs: topic 'no' does not exist.",
        ),
        (
            vec![change(TOPIC, "", &[set("retention.ms", "1")])],
            ErrorCode::InvalidRequest,
            "The topic name is empty; topic configs must name a topic.",
        ),
        (
            vec![change(TOPIC, "t", &[(9, "retention.ms", Some("1"))])],
            ErrorCode::InvalidRequest,
            "Config operation 9 is not valid; use 0 (set), 1 (delete), 2 (append) or 3 (subtract).",
        ),
        (
            vec![change(BROKER, "7", &[set("log.retention.ms", "1000")])],
            ErrorCode::InvalidRequest,
            "This is broker 1; send config changes for broker 7 to that broker.",
        ),
        (
            vec![change(77, "t", &[set("retention.ms", "1")])],
            ErrorCode::InvalidRequest,
            "Resource type 77 is not supported by this API.",
        ),
        (
            vec![change(GROUP, "g", &[set("no.such", "1")])],
            ErrorCode::InvalidConfig,
            "Unknown group config no.such",
        ),
    ];
    for (resources, code, message) in cases {
        let result = alter(&mut client, resources).await;
        assert_eq!(result, (code, Some(message.to_owned())));
    }
    let validate_only = IncrementalAlterConfigsRequest::default()
        .with_resources(vec![change(TOPIC, "t", &[set("retention.ms", "1")])])
        .with_validate_only(true);
    assert_eq!(
        client.call(0, &validate_only).await.responses[0].error_code,
        0
    );
    let retention = describe_one(&mut client, TOPIC, "t", "retention.ms").await;
    assert_eq!(retention.value.as_deref(), Some("604800000"));
}

#[tokio::test(flavor = "multi_thread")]
async fn legacy_alter_configs_replaces_all_configs() {
    let broker = Broker::start(&[]).await;
    let mut client = broker.connect().await;
    for version in 0..=2 {
        let topic = format!("v{version}");
        client
            .create_topic(&topic, 1, &[("retention.ms", "1000")])
            .await;
        let config = alter_configs_request::AlterableConfig::default()
            .with_name(text("segment.ms"))
            .with_value(Some(text("5000")));
        let resource = alter_configs_request::AlterConfigsResource::default()
            .with_resource_type(TOPIC)
            .with_resource_name(text(&topic))
            .with_configs(vec![config]);
        let request = AlterConfigsRequest::default().with_resources(vec![resource]);
        assert_eq!(
            client.call(version, &request).await.responses[0].error_code,
            0
        );
        let set = describe_one(&mut client, TOPIC, &topic, "segment.ms").await;
        assert_eq!((set.value.as_deref(), set.config_source), (Some("5000"), 1));
        let reset = describe_one(&mut client, TOPIC, &topic, "retention.ms").await;
        assert_eq!(reset.value.as_deref(), Some("604800000"));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn dynamic_broker_configs_are_inherited_by_topics() {
    let broker = Broker::start(&[]).await;
    let mut client = broker.connect().await;
    client.create_topic("t", 1, &[]).await;
    let done = (ErrorCode::None, None);
    let all = change(BROKER, "", &[(SET, "log.retention.ms", Some("9000"))]);
    assert_eq!(alter(&mut client, vec![all]).await, done);
    let topic_config = describe_one(&mut client, TOPIC, "t", "retention.ms").await;
    assert_eq!(topic_config.value.as_deref(), Some("9000"));
    assert_eq!(
        topic_config.config_source, 3,
        "the source is the cluster-wide default"
    );
    let per_broker = change(BROKER, "1", &[(SET, "log.retention.ms", Some("8000"))]);
    assert_eq!(alter(&mut client, vec![per_broker]).await, done);
    let broker_config = describe_one(&mut client, BROKER, "1", "log.retention.ms").await;
    assert_eq!(broker_config.value.as_deref(), Some("8000"));
    let sources: Vec<i8> = broker_config
        .synonyms
        .iter()
        .map(|synonym| synonym.source)
        .collect();
    assert_eq!(
        &sources[..2],
        [2, 3],
        "the per-broker value precedes the cluster-wide default"
    );
    let defaults = describe(&mut client, BROKER, "", &[]).await.configs;
    assert_eq!(defaults.len(), 1);
    assert_eq!(defaults[0].value.as_deref(), Some("9000"));
    let fixed = change(BROKER, "1", &[(SET, "node.id", Some("2"))]);
    let (code, message) = alter(&mut client, vec![fixed]).await;
    assert_eq!(code, ErrorCode::InvalidRequest);
    assert_eq!(
        message.unwrap(),
        "node.id is read-only at runtime; change it in the broker's settings and restart"
    );
    assert!(
        describe_one(&mut client, BROKER, "1", "node.id")
            .await
            .read_only
    );
}
