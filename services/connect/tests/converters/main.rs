//! Tests of the converters. Those that use a schema registry run against a fake one.

mod failures;
mod fake_registry;
mod logical_types;
mod mappings;
mod plain;
mod plain_round_trips;

use bytes::Bytes;
use millrace_connect::converter::Converter;
use millrace_connect::data::{Data, logical};

const AVRO: &str = "io.confluent.connect.avro.AvroConverter";
const PROTOBUF: &str = "io.confluent.connect.protobuf.ProtobufConverter";
const JSON_SCHEMA: &str = "io.confluent.connect.json.JsonSchemaConverter";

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

/// Returns the value as the PostgreSQL and search sinks see it.
fn readable(mut data: Data) -> String {
    logical::decode(&data.schema.expect("a schema"), &mut data.value).expect("valid");
    data.value.to_text().replace('"', "'")
}
