//! Tests of how the converters handle registry failures, bad records, caching and credentials.

use crate::fake_registry::{FakeRegistry, raw};
use crate::{AVRO, JSON_SCHEMA, PROTOBUF, decode};
use bytes::Bytes;
use millrace_connect::converter::{ConvertError, Converter};
use millrace_connect::data::{Data, Type, Value};
use millrace_connect::error::Error;
use millrace_connect::settings::RawConfig;
use millrace_schema::framing;

fn one(id: i32) -> Bytes {
    framing::join(id, &[2]).into()
}

fn number() -> Data {
    Data::typed(Type::Int32, Value::Integer(1))
}

#[tokio::test]
async fn only_the_registrys_verdict_makes_a_record_bad() {
    let registry = FakeRegistry::start().await;
    for (status, body, sink, source) in [
        (503, r#"{"error_code":50301}"#, "retry", "retry"),
        (500, "", "retry", "retry"),
        (429, "", "retry", "retry"),
        (302, "", "retry", "retry"),
        (200, "<html>", "retry", "retry"),
        (404, "no route", "retry", "retry"),
        (404, r#"{"error_code":404}"#, "retry", "retry"),
        (401, "", "fail", "fail"),
        (403, r#"{"error_code":40301}"#, "fail", "fail"),
        (422, r#"{"error_code":42205}"#, "fail", "fail"),
        (404, r#"{"error_code":40403}"#, "bad record", "fail"),
        (409, r#"{"error_code":409}"#, "bad record", "bad record"),
    ] {
        registry.state.lock().failure = Some((status, body));
        let mut converter = registry.converter(AVRO, "");
        let outcome = match converter.prepare([("t", &one(0))].into_iter()).await {
            Err(Error::Retriable(_) | Error::KafkaOutage(_)) => "retry",
            Err(Error::Fatal(_)) => "fail",
            Ok(()) => converter
                .decode("t", Some(&one(0)))
                .map_or("bad record", |_| "ok"),
        };
        assert_eq!(outcome, sink, "{status} {body}");
        let outcome = match converter.encode("t", &number()).await.expect_err(body) {
            ConvertError::Task(Error::Retriable(_) | Error::KafkaOutage(_)) => "retry",
            ConvertError::Task(Error::Fatal(_)) | ConvertError::NotFound(_) => "fail",
            ConvertError::Record(_) => "bad record",
        };
        assert_eq!(outcome, source, "{status} {body}");
    }
}

#[tokio::test]
async fn bad_records_are_explained() {
    let registry = FakeRegistry::start().await;
    let record = "{'type':'record','name':'R','fields':[{'name':'f','type':'string'}]}";
    let mut converter = registry.converter(AVRO, "");
    for (bytes, expected) in [
        (Bytes::from("{}"), "expected a zero byte and a schema id"),
        (one(99), "/schemas/ids/99: 404"),
        (
            one(registry.add("a", "JSON", "{}", &[])),
            "its type is JSON",
        ),
        (
            one(registry.add("b", "AVRO", record, &[])),
            "R.f: the record ends",
        ),
        (
            one(registry.add("c", "AVRO", "'C'", &["c"])),
            "\"C\" is unknown",
        ),
    ] {
        let error = decode(&mut converter, bytes).await.expect_err(expected);
        assert!(error.contains(expected), "{error}");
    }
}

async fn assert_expands_too_much(class: &str, format: &str, schema: &str, payload: &[u8]) {
    let registry = FakeRegistry::start().await;
    let bytes = framing::join(registry.add("t", format, schema, &[]), payload);
    let error = decode(&mut registry.converter(class, ""), bytes)
        .await
        .expect_err("too large");
    assert!(error.contains("expand"), "{error}");
}

#[tokio::test]
async fn protobuf_record_cannot_expand_without_bound() {
    let fields =
        String::from_iter((2..1000).map(|number| format!("int32 field_{number} = {number};")));
    let proto = format!("syntax = 'proto3'; message M {{ repeated M all = 1; {fields} }}");
    let payload: Vec<u8> = [vec![0], [0x0a, 0].repeat(10_000)].concat();
    assert_expands_too_much(PROTOBUF, "PROTOBUF", &proto, &payload).await;
}

#[tokio::test]
async fn decimals_in_a_recursive_protobuf_message_cannot_expand_without_bound() {
    let proto = "syntax = 'proto3'; import 'confluent/type/decimal.proto';\
        message L { L next = 1; repeated confluent.type.Decimal all = 2; }";
    // `next` has 100,000 bytes, which are zeros with the scale 1000.
    let decimals = [0x12, 3, 0x18, 0xe8, 0x07].repeat(20_000);
    let payload: Vec<u8> = [vec![0, 0x0a, 0xa0, 0x8d, 0x06], decimals].concat();
    assert_expands_too_much(PROTOBUF, "PROTOBUF", proto, &payload).await;
}

#[tokio::test]
async fn decimals_in_a_recursive_avro_record_cannot_expand_without_bound() {
    let schema = "{'type':'record','name':'L','fields':[{'name':'next','type':['null','L']},\
        {'name':'all','type':{'type':'array','items':{'type':'record',\
        'name':'io.debezium.data.VariableScaleDecimal',\
        'fields':[{'name':'scale','type':'int'},{'name':'value','type':'bytes'}]}}}]}";
    // `next` has 2,000 decimals with the scale 1000.
    let decimals = [0xd0, 0x0f, 2, 1].repeat(2000);
    let payload: Vec<u8> = [vec![2, 0, 0xa0, 0x1f], decimals, vec![0, 0]].concat();
    assert_expands_too_much(AVRO, "AVRO", schema, &payload).await;
}

#[tokio::test]
async fn absent_json_properties_without_defaults_count_toward_the_bound() {
    let properties = Vec::from_iter((0..1000).map(|name| format!("'{name}':{{}}"))).join(",");
    let schema = format!("{{'type':'array','items':{{'properties':{{{properties}}}}}}}");
    let payload = format!("[{}]", vec!["{}"; 10_000].join(","));
    assert_expands_too_much(JSON_SCHEMA, "JSON", &schema, payload.as_bytes()).await;
}

#[tokio::test]
async fn known_ids_outlive_a_reconnection_and_unknown_ids_are_looked_up_again() {
    let registry = FakeRegistry::start().await;
    let mut converter = registry.converter(AVRO, "");
    assert!(decode(&mut converter, one(0)).await.is_err());
    registry.add("t", "AVRO", "'int'", &[]);
    assert_eq!(decode(&mut converter, one(0)).await, Ok(number()));
    registry.state.lock().failure = Some((503, ""));
    assert_eq!(decode(&mut converter.clone(), one(0)).await, Ok(number()));
}

#[tokio::test]
async fn id_is_looked_up_and_cached_for_each_topic() {
    let registry = FakeRegistry::start().await;
    registry.add(
        "E",
        "AVRO",
        "{'type':'enum','name':'E','symbols':['A','B']}",
        &[],
    );
    let record = one(registry.add("a-value", "AVRO", "['null','E']", &["E"]));
    let mut converter = registry.converter(AVRO, "");
    for _ in 0..2 {
        let batch = ["a", "b", "a"].map(|topic| (topic, &record));
        converter.prepare(batch.into_iter()).await.expect("up");
    }
    let expected = ["a", "b"].map(|topic| {
        [
            format!("/schemas/ids/1?subject={topic}-value&referenceFormat=qualified"),
            "/subjects/E/versions/1?deleted=true&referenceFormat=qualified".to_owned(),
        ]
    });
    assert_eq!(registry.state.lock().uris, expected.concat());
}

#[tokio::test]
async fn batch_may_have_more_schemas_than_the_cache() {
    let registry = FakeRegistry::start().await;
    let large = format!("{{'type': 'int', 'doc': '{}'}}", "x".repeat(32 << 10));
    let batch = Vec::from_iter((0..300).map(|_| one(registry.add("t", "AVRO", &large, &[]))));
    let mut converter = registry.converter(AVRO, "");
    converter
        .prepare(batch.iter().chain(&batch).map(|record| ("t", record)))
        .await
        .expect("up");
    assert!(
        batch
            .iter()
            .all(|record| converter.decode("t", Some(record)) == Ok(number()))
    );
    assert_eq!(registry.state.lock().requests.len(), 300);
    decode(&mut converter, one(0)).await.expect("valid");
    assert_eq!(
        registry.state.lock().requests.len(),
        301,
        "the first one has been evicted"
    );
}

#[tokio::test]
async fn schemas_of_hundreds_of_topics_stay_cached() {
    let registry = FakeRegistry::start().await;
    let records = Vec::from_iter((0..300).map(|_| one(registry.add("t", "AVRO", "'int'", &[]))));
    let mut converter = registry.converter(AVRO, "");

    for record in records.iter().chain(&records) {
        decode(&mut converter, record.clone()).await.expect("valid");
    }
    assert_eq!(registry.state.lock().requests.len(), 300);
}

#[tokio::test]
async fn next_url_is_tried_and_credentials_are_sent() {
    let down = FakeRegistry::start().await;
    let registry = FakeRegistry::start().await;
    down.state.lock().failure = Some((503, ""));
    registry.add("t", "AVRO", "'int'", &[]);
    let with_login = registry.url.replace("//", "//a:b%3Ac@");
    for (settings, expected) in [
        (
            format!("schema.registry.url={},{}/", down.url, registry.url),
            "",
        ),
        (
            format!("schema.registry.url={with_login}"),
            "Basic YTpiOmM=",
        ),
        ("basic.auth.user.info=a:b:c".to_owned(), "Basic YTpiOmM="),
        ("bearer.auth.token=secret".to_owned(), "Bearer secret"),
    ] {
        decode(&mut registry.converter(AVRO, &settings), one(0))
            .await
            .expect("valid");
        assert_eq!(
            registry.state.lock().requests.pop().as_deref(),
            Some(expected)
        );
    }
}

#[tokio::test]
async fn workers_login_is_used_only_with_the_workers_url() {
    let registry = FakeRegistry::start().await;
    registry.add("t", "AVRO", "'int'", &[]);
    let worker = RawConfig::from([
        ("schema.registry.url".to_owned(), registry.url.clone()),
        (
            "schema.registry.basic.auth.user.info".to_owned(),
            "a:b:c".to_owned(),
        ),
    ]);
    let own_url = format!("schema.registry.url={}", registry.url);
    for (settings, expected) in [("", "Basic YTpiOmM="), (&own_url, "")] {
        let converter = Converter::new("value.converter", &raw(AVRO, settings), &worker);
        decode(&mut converter.expect("valid"), one(0))
            .await
            .expect("valid");
        assert_eq!(
            registry.state.lock().requests.pop().as_deref(),
            Some(expected)
        );
    }
}

#[tokio::test]
async fn source_registers_only_what_its_settings_allow() {
    let registry = FakeRegistry::start().await;
    let encode = async |settings, data| registry.converter(AVRO, settings).encode("t", &data).await;
    let error = async |settings, data| {
        encode(settings, data)
            .await
            .expect_err(settings)
            .to_string()
    };
    let looks_up = "auto.register.schemas=false";
    assert!(
        error(looks_up, number())
            .await
            .contains("/subjects/t-value: 404")
    );
    assert!(
        error("", Data::schemaless(Value::Integer(1)))
            .await
            .contains("use.latest.version")
    );
    for settings in ["", looks_up] {
        assert_eq!(
            encode(settings, number()).await.expect(settings),
            Some(one(0))
        );
    }
}

#[test]
fn invalid_settings_are_named() {
    let url = "schema.registry.url=http://a";
    for (settings, expected) in [
        ("", "schema.registry.url"),
        ("schema.registry.url=localhost:8081", "schema.registry.url"),
        (&format!("{url} use.schema.id=1"), "use.schema.id"),
        (
            &format!("{url} basic.auth.credentials.source=USER_INFO"),
            "basic.auth.user.info",
        ),
        (
            &format!("{url} basic.auth.user.info=a"),
            "basic.auth.user.info",
        ),
    ] {
        let errors = Converter::new("value.converter", &raw(AVRO, settings), &RawConfig::new());
        assert_eq!(
            errors.err().expect(settings)[0].name,
            format!("value.converter.{expected}")
        );
    }
}
