//! Version 2 of Confluent's REST Proxy API: metadata, producing and consumer groups.
//!
//! Keys and values are embedded in the JSON of requests and responses. The media type names their
//! [`EmbeddedFormat`], as in `application/vnd.kafka.avro.v2+json`. Only `consumers` keeps state
//! between requests.

mod consumers;
mod encode;
mod metadata;
mod produce;

pub use consumers::ConsumerInstances;

use crate::http::{Operation, Output, Routes};
use axum::Json;
use axum::http::HeaderValue;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use millrace_schema::Format;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

const MEDIA_TYPE: &str = "application/vnd.kafka.v2+json";

pub fn add_routes(routes: &mut Routes) {
    metadata::add_routes(routes.section("REST Proxy v2: topics", ""));
    routes.post("/topics/{topic}", produce::produce, "Produce records");
    let path = "/topics/{topic}/partitions/{partition}";
    routes.post(path, produce::produce, "Produce records to a partition");
    consumers::add_routes(routes);
}

/// How keys and values are represented in JSON.
#[derive(Clone, Copy, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
enum EmbeddedFormat {
    #[default]
    #[serde(alias = "BINARY")]
    Binary,
    #[serde(alias = "JSON")]
    Json,
    #[serde(alias = "AVRO")]
    Avro,
    #[serde(alias = "PROTOBUF")]
    Protobuf,
    #[serde(alias = "JSONSCHEMA")]
    JsonSchema,
}

impl EmbeddedFormat {
    const ALL: [Self; 5] = [
        Self::Json,
        Self::Binary,
        Self::Avro,
        Self::Protobuf,
        Self::JsonSchema,
    ];

    fn media_type(self) -> &'static str {
        match self {
            Self::Binary => "application/vnd.kafka.binary.v2+json",
            Self::Json => "application/vnd.kafka.json.v2+json",
            Self::Avro => "application/vnd.kafka.avro.v2+json",
            Self::Protobuf => "application/vnd.kafka.protobuf.v2+json",
            Self::JsonSchema => "application/vnd.kafka.jsonschema.v2+json",
        }
    }

    /// Returns the formats that a `Content-Type` or `Accept` header names.
    fn named_in(header: Option<&HeaderValue>) -> Vec<EmbeddedFormat> {
        let text = header
            .and_then(|value| value.to_str().ok())
            .unwrap_or_default()
            .to_ascii_lowercase();
        Vec::from_iter(
            Self::ALL
                .into_iter()
                .filter(|format| text.contains(format.media_type())),
        )
    }

    fn schema_format(self) -> Option<Format> {
        match self {
            Self::Binary | Self::Json => None,
            Self::Avro => Some(Format::Avro),
            Self::Protobuf => Some(Format::Protobuf),
            Self::JsonSchema => Some(Format::Json),
        }
    }
}

/// A response with this API's media type.
struct V2<T>(T);

impl<T: Serialize> IntoResponse for V2<T> {
    fn into_response(self) -> Response {
        ([(CONTENT_TYPE, MEDIA_TYPE)], Json(self.0)).into_response()
    }
}

impl<T: JsonSchema> Output for V2<T> {
    fn describe(operation: &mut Operation) {
        operation.response::<T>("200", &[MEDIA_TYPE]);
    }
}
