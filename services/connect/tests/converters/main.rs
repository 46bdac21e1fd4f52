//! Tests of the converters. Those that use a schema registry run against a fake one.

mod exactness;
mod failures;
mod fake_registry;
mod logical_types;
mod mappings;
mod native_records;
mod plain;
mod plain_round_trips;
mod round_trips;

use bytes::Bytes;
use fake_registry::FakeRegistry;
use millrace_connect::converter::Converter;
use millrace_connect::data::{Data, Value, logical};
use millrace_schema::{Dependency, framing};
use proptest::strategy::Strategy;
use proptest::test_runner::{Config, RngAlgorithm, TestRng, TestRunner};
use std::cell::RefCell;

const AVRO: &str = "io.confluent.connect.avro.AvroConverter";
const PROTOBUF: &str = "io.confluent.connect.protobuf.ProtobufConverter";
const JSON_SCHEMA: &str = "io.confluent.connect.json.JsonSchemaConverter";
const LATEST: &str = "auto.register.schemas=false use.latest.version=true";

/// The tests write JSON with single quotes, which need no escaping.
fn parse<T: serde::de::DeserializeOwned>(text: &str) -> T {
    serde_json::from_str(&text.replace('\'', "\"")).expect(text)
}

async fn decode(converter: &mut Converter, bytes: impl Into<Bytes>) -> Result<Data, String> {
    let bytes = bytes.into();
    converter
        .prepare([("t", &bytes)].into_iter())
        .await
        .expect("the registry is up");
    converter.decode("t", Some(&bytes))
}

/// Reads one record. Each schema is a name and a text, and refers to the previous one.
async fn read(class: &str, format: &str, schemas: &[(&str, &str)], json: &str) -> Data {
    let registry = FakeRegistry::start().await;
    let mut id = 0;
    let mut previous = None;
    let mut dependencies = Vec::new();
    for (name, text) in schemas {
        id = registry.add(name, format, text, previous.replace(*name).as_slice());
        let name = name.to_string();
        let text = text.replace('\'', "\"");
        dependencies.push(Dependency { name, text });
    }
    let text = dependencies.pop().expect("a schema").text;
    let schema =
        millrace_schema::Schema::parse(parse(&format!("'{format}'")), &text, &dependencies);
    let payload = schema
        .expect("valid")
        .encode(
            &json.replace('\'', "\""),
            &millrace_schema::cost::unlimited(),
        )
        .expect(json);
    let mut converter = registry.converter(class, "");
    decode(&mut converter, framing::join(id, &payload))
        .await
        .expect(json)
}

/// Returns the value as the PostgreSQL and search sinks see it.
fn readable(mut data: Data) -> String {
    logical::decode(&data.schema.expect("a schema"), &mut data.value).expect("valid");
    data.value.to_text().replace('"', "'")
}

/// Returns the decoded value as JSON with sorted fields, which tells -0.0 from 0.0 and keeps NaN.
fn meaning(mut data: Data) -> String {
    fn sort(value: &mut Value) {
        match value {
            Value::Array(items) => items.iter_mut().for_each(sort),
            Value::Object(fields) => {
                fields.sort_by(|left, right| left.0.cmp(&right.0));
                fields.iter_mut().for_each(|(_, value)| sort(value));
            }
            _ => {}
        }
    }
    if let Some(schema) = &data.schema {
        logical::decode(schema, &mut data.value).expect("valid");
    }
    sort(&mut data.value);
    Value::Array(vec![data.value]).to_text()
}

/// Runs a property that panics on failure, with the same cases in every run. The cases share a
/// converter with this class and these settings, because it takes long to load the system's CAs.
fn check_property<S: Strategy>(
    (class, settings): (&str, &str),
    cases: u32,
    samples: S,
    property: impl AsyncFn(&FakeRegistry, &mut Converter, S::Value),
) {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .expect("a runtime");
    let registry = runtime.block_on(FakeRegistry::start());
    let converter = RefCell::new(registry.converter(class, settings));
    let config = Config {
        failure_persistence: None,
        ..Config::with_cases(cases)
    };
    let random = TestRng::deterministic_rng(RngAlgorithm::ChaCha);
    let result = TestRunner::new_with_rng(config, random).run(&samples, |sample| {
        runtime.block_on(property(&registry, &mut converter.borrow_mut(), sample));
        Ok(())
    });
    if let Err(error) = result {
        panic!("{error}");
    }
}
