//! AlterClientQuotas and DescribeClientQuotas.

use crate::harness::{Broker, Client, error, text};
use millrace_wire::ErrorCode;
use millrace_wire::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};
use millrace_wire::messages::describe_client_quotas_request::ComponentData;
use millrace_wire::messages::{
    AlterClientQuotasRequest, DescribeClientQuotasRequest, DescribeClientQuotasResponse,
};

const EXACT: i8 = 0;
const DEFAULT: i8 = 1;
const SPECIFIED: i8 = 2;

type EntityParts<'a> = &'a [(&'a str, Option<&'a str>)];

/// Builds an alteration for one entity. A value of `None` removes the quota.
fn alteration(parts: EntityParts, ops: &[(&str, Option<f64>)]) -> EntryData {
    let parts = parts.iter().map(|(kind, name)| {
        EntityData::default()
            .with_entity_type(text(kind))
            .with_entity_name(name.map(text))
    });
    let ops = ops.iter().map(|(key, value)| {
        OpData::default()
            .with_key(text(key))
            .with_value(value.unwrap_or(0.0))
            .with_remove(value.is_none())
    });
    EntryData::default()
        .with_entity(parts.collect())
        .with_ops(ops.collect())
}

/// Alters quotas and returns each entry's error code and message.
async fn alter(
    client: &mut Client,
    entries: Vec<EntryData>,
    validate_only: bool,
) -> Vec<(ErrorCode, String)> {
    let request = AlterClientQuotasRequest::default()
        .with_entries(entries)
        .with_validate_only(validate_only);
    let response = client.call(1, &request).await;
    let results = response.entries.into_iter().map(|entry| {
        let message = entry.error_message.map(|message| message.to_string());
        (error(entry.error_code), message.unwrap_or_default())
    });
    results.collect()
}

pub async fn set(client: &mut Client, parts: EntityParts<'_>, key: &str, value: Option<f64>) {
    let results = alter(client, vec![alteration(parts, &[(key, value)])], false).await;
    assert_eq!(results, [(ErrorCode::None, String::new())]);
}

async fn describe(
    client: &mut Client,
    components: &[(&str, i8, Option<&str>)],
    strict: bool,
) -> DescribeClientQuotasResponse {
    let components = components.iter().map(|(kind, match_type, name)| {
        ComponentData::default()
            .with_entity_type(text(kind))
            .with_match_type(*match_type)
            .with_match(name.map(text))
    });
    let request = DescribeClientQuotasRequest::default()
        .with_components(components.collect())
        .with_strict(strict);
    client.call(1, &request).await
}

/// Returns one line per matching entity, such as `user=a,client-id=<default>: key=5`.
async fn matching_quotas(
    client: &mut Client,
    components: &[(&str, i8, Option<&str>)],
    strict: bool,
) -> Vec<String> {
    let response = describe(client, components, strict).await;
    assert_eq!(error(response.error_code), ErrorCode::None);
    let results = response
        .entries
        .expect("a successful response has entries")
        .into_iter()
        .map(|entry| {
            let parts = entry.entity.iter().map(|part| {
                let name = part.entity_name.as_deref().unwrap_or("<default>");
                format!("{}={name}", &*part.entity_type)
            });
            let values = entry
                .values
                .iter()
                .map(|value| format!("{}={}", &*value.key, value.value));
            let parts: Vec<String> = parts.collect();
            let values: Vec<String> = values.collect();
            format!("{}: {}", parts.join(","), values.join(","))
        });
    results.collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn quotas_survive_restart_and_match_every_filter_type() {
    let broker = Broker::start(&[]).await;
    let mut client = broker.connect().await;
    let rate = "producer_byte_rate";
    set(&mut client, &[("user", Some("a"))], rate, Some(1.0)).await;
    set(&mut client, &[("user", None)], rate, Some(2.0)).await;
    let both: EntityParts = &[("client-id", Some("c")), ("user", Some("a"))];
    set(&mut client, both, rate, Some(3.0)).await;
    set(&mut client, both, "request_percentage", Some(0.5)).await;
    set(&mut client, &[("client-id", Some("c"))], rate, Some(4.0)).await;
    set(
        &mut client,
        &[("ip", Some("10.0.0.1"))],
        "connection_creation_rate",
        Some(5.0),
    )
    .await;
    let broker = broker.restart().await;
    let mut client = broker.connect().await;
    let a = "user=a: producer_byte_rate=1";
    let default = "user=<default>: producer_byte_rate=2";
    let user_and_client_quota = "user=a,client-id=c: producer_byte_rate=3,request_percentage=0.5";
    let client_quota = "client-id=c: producer_byte_rate=4";
    let ip_quota = "ip=10.0.0.1: connection_creation_rate=5";
    let exact = [("user", EXACT, Some("a"))];
    assert_eq!(matching_quotas(&mut client, &exact, true).await, [a]);
    assert_eq!(
        matching_quotas(&mut client, &exact, false).await,
        [a, user_and_client_quota]
    );
    let default_user = [("user", DEFAULT, None)];
    assert_eq!(
        matching_quotas(&mut client, &default_user, false).await,
        [default]
    );
    let any = [("user", SPECIFIED, None)];
    assert_eq!(matching_quotas(&mut client, &any, true).await, [default, a]);
    let pair = [("user", SPECIFIED, None), ("client-id", EXACT, Some("c"))];
    assert_eq!(
        matching_quotas(&mut client, &pair, true).await,
        [user_and_client_quota]
    );
    let all = matching_quotas(&mut client, &[], false).await;
    assert_eq!(
        all,
        [ip_quota, client_quota, default, a, user_and_client_quota]
    );
    assert!(matching_quotas(&mut client, &[], true).await.is_empty());
    set(&mut client, &[("user", Some("a"))], rate, None).await;
    assert!(matching_quotas(&mut client, &exact, true).await.is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn each_entity_is_altered_atomically() {
    let broker = Broker::start(&[]).await;
    let mut client = broker.connect().await;
    let rate = "producer_byte_rate";
    let entries = vec![
        alteration(&[("user", Some("good"))], &[(rate, Some(1.0))]),
        alteration(
            &[("user", Some("bad"))],
            &[(rate, Some(1.0)), ("nothing", Some(1.0))],
        ),
        alteration(&[("user", Some("good"))], &[(rate, Some(9.0))]),
        alteration(&[("user", Some("gone"))], &[("nothing", None)]),
    ];
    let results = alter(&mut client, entries, false).await;
    let rejected = |message: &str| (ErrorCode::InvalidRequest, message.to_owned());
    assert_eq!(
        results,
        [
            rejected(
                "Entity {user=good}, or one of its quota keys, appears more than once in the \
                 request."
            ),
            rejected("'nothing' is not a quota key for this entity type."),
            (ErrorCode::None, String::new()),
        ]
    );
    let all = matching_quotas(&mut client, &[], false).await;
    assert_eq!(all, ["user=good: producer_byte_rate=1"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn validate_only_changes_nothing() {
    let broker = Broker::start(&[]).await;
    let mut client = broker.connect().await;
    let entry = || {
        vec![alteration(
            &[("user", None)],
            &[("request_percentage", Some(5.0))],
        )]
    };
    let results = alter(&mut client, entry(), true).await;
    assert_eq!(results, [(ErrorCode::None, String::new())]);
    assert!(matching_quotas(&mut client, &[], false).await.is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn invalid_filters_are_rejected() {
    let broker = Broker::start(&[]).await;
    let mut client = broker.connect().await;
    let invalid = ErrorCode::InvalidRequest;
    let cases: [(&[(&str, i8, Option<&str>)], ErrorCode, &str); 7] = [
        (
            &[("", EXACT, Some("a"))],
            invalid,
            "A filter component has an empty entity type; use user, client-id or ip.",
        ),
        (
            &[("group", EXACT, Some("a"))],
            ErrorCode::UnsupportedVersion,
            "Entity type 'group' is not supported; use user, client-id or ip.",
        ),
        (
            &[("user", EXACT, Some("a")), ("user", DEFAULT, None)],
            invalid,
            "The filter repeats entity type 'user'; list each type only once.",
        ),
        (
            &[("user", EXACT, None)],
            invalid,
            "MATCH_TYPE_EXACT needs a non-null match string.",
        ),
        (
            &[("user", SPECIFIED, Some("a"))],
            invalid,
            "The match string must be null for MATCH_TYPE_SPECIFIED.",
        ),
        (
            &[("user", 3, None)],
            invalid,
            "Match type 3 is not valid; use 0 (exact), 1 (default) or 2 (any).",
        ),
        (
            &[("ip", DEFAULT, None), ("client-id", DEFAULT, None)],
            invalid,
            "A filter on ip cannot be combined with a filter on user or client-id.",
        ),
    ];
    for (components, code, message) in cases {
        let response = describe(&mut client, components, false).await;
        assert_eq!(error(response.error_code), code);
        assert_eq!(response.error_message.as_deref(), Some(message));
        assert_eq!(response.entries, None);
    }
}
