//! No dynamic setting locks administrators out for good.

use crate::configs::{BROKER, DELETE, SET, change, describe_one};
use crate::harness::{Broker, Client, error};
use millrace_metadata::{ConfigResource, MetadataCommand};
use millrace_wire::ErrorCode;
use millrace_wire::messages::{ApiVersionsRequest, IncrementalAlterConfigsRequest};

const LOCKOUTS: [(&str, &str); 4] = [
    ("max.connections", "0"),
    ("max.connections", "1"),
    ("max.connections.per.ip", "0"),
    ("max.connection.creation.rate", "0"),
];
const OVERRIDES: &str = "max.connections.per.ip.overrides";

async fn alter(
    client: &mut Client,
    broker: &str,
    changes: &[(i8, &str, Option<&str>)],
) -> ErrorCode {
    let resources = vec![change(BROKER, broker, changes)];
    let request = IncrementalAlterConfigsRequest::default().with_resources(resources);
    error(client.call(1, &request).await.responses[0].error_code)
}

/// Stores a cluster-wide setting without validation.
async fn store(broker: &Broker, name: &str, value: &str) {
    let command = MetadataCommand::ChangeConfigs {
        resource: ConfigResource::AllBrokers,
        changes: [(name.to_owned(), Some(value.to_owned()))].into(),
    };
    let stored = broker.server.broker.metadata.submit(command).await;
    stored.expect("store the setting");
}

async fn connect_and_call(broker: &Broker) -> Client {
    let mut client = broker.connect().await;
    client.call(0, &ApiVersionsRequest::default()).await;
    client
}

#[tokio::test(flavor = "multi_thread")]
async fn limit_that_would_exclude_the_requester_is_rejected() {
    let broker = Broker::start(&[]).await;
    let mut admin = broker.connect().await;
    for level in ["", "1"] {
        for (name, value) in LOCKOUTS.into_iter().chain([(OVERRIDES, "127.0.0.1:0")]) {
            let code = alter(&mut admin, level, &[(SET, name, Some(value))]).await;
            assert_eq!(code, ErrorCode::InvalidRequest, "{name}={value}");
        }
    }
    let allow_list = [
        (SET, "max.connections.per.ip", Some("0")),
        (SET, OVERRIDES, Some("127.0.0.1:2")),
    ];
    assert_eq!(alter(&mut admin, "", &allow_list).await, ErrorCode::None);
    let code = alter(&mut admin, "", &[(DELETE, OVERRIDES, None)]).await;
    assert_eq!(code, ErrorCode::InvalidRequest);
    let _second = connect_and_call(&broker).await;
    let mut third = broker.connect().await;
    assert!(third.read_frame().await.is_none(), "the limit is enforced");
}

#[tokio::test(flavor = "multi_thread")]
async fn stored_limit_that_excludes_every_client_is_ignored_and_can_be_deleted() {
    let broker = Broker::start(&[]).await;
    for (name, value) in LOCKOUTS {
        store(&broker, name, value).await;
        assert_eq!(
            broker.server.broker.config().max_connection_creation_rate,
            i32::MAX
        );
        let _bootstrap = connect_and_call(&broker).await;
        let mut admin = connect_and_call(&broker).await;
        let described = describe_one(&mut admin, BROKER, "1", name).await;
        assert_eq!(described.value.as_deref(), Some(value));
        assert_eq!(
            alter(&mut admin, "", &[(DELETE, name, None)]).await,
            ErrorCode::None
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn static_setting_overrides_any_dynamic_connection_limit() {
    let broker = Broker::start(&[]).await;
    store(&broker, OVERRIDES, "127.0.0.1:0").await;
    assert!(broker.connect().await.read_frame().await.is_none());
    let ignore = ["millrace.ignore.dynamic.connection.limits=true"];
    let broker = broker.restart_with(&ignore).await;
    let mut admin = broker.connect().await;
    assert_eq!(
        alter(&mut admin, "", &[(DELETE, OVERRIDES, None)]).await,
        ErrorCode::None
    );
}
