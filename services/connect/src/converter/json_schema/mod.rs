//! The codec of `JsonSchemaConverter`, whose payloads are plain JSON.
//!
//! Sources validate each value against the JSON Schema before they write it. Sinks do not validate,
//! and use the schema only to learn the types of the values. `read` derives a Connect schema from a
//! JSON Schema, and `write` does the reverse.

mod read;
mod write;

pub use write::to_schema_text;

use super::client::RegisteredSchema;
use super::registry::Codec;
use crate::data::{Data, Schema};
use millrace_schema::json::JsonSchema;
use std::sync::Arc;

/// Decodes and encodes the records of one JSON Schema, and holds the equivalent Connect schema.
pub struct JsonCodec {
    json: JsonSchema,
    schema: Arc<Schema>,
}

impl JsonCodec {
    pub fn new(json: JsonSchema, registered: &RegisteredSchema) -> Result<JsonCodec, String> {
        let schema = Arc::new(read::schema(registered).map_err(|error| error.to_string())?);
        Ok(JsonCodec { json, schema })
    }
}

impl Codec for JsonCodec {
    fn decode(&self, payload: &[u8]) -> Result<Data, String> {
        Ok(Data {
            value: serde_json::from_slice(payload)
                .map_err(|error| format!("invalid JSON: {error}"))?,
            schema: Some(self.schema.clone()),
        })
    }

    fn encode(&self, data: &Data) -> Result<Vec<u8>, String> {
        let text = serde_json::to_string(&data.value).map_err(|error| error.to_string())?;
        self.json.encode(&text).map_err(|error| error.0)
    }
}
