//! The codec of `JsonSchemaConverter`, whose payloads are plain JSON.
//!
//! Sources validate each value against the JSON Schema before they write it. Sinks do not validate,
//! and use the schema only to learn the types of the values. `read` derives a Connect schema from a
//! JSON Schema, and `write` does the reverse. `values` adjusts the values to the derived schema.

mod read;
mod values;
mod write;

pub use write::to_schema_text;

use super::client::RegisteredSchema;
use super::data_ref::DataRef;
use super::mapping::RecordBudget;
use super::registry::Codec;
use crate::data::{Data, Schema, Value};
use millrace_schema::json::JsonSchema;
use read::Purpose;
use std::sync::Arc;

/// Decodes and encodes the records of one JSON Schema, and holds the equivalent Connect schema.
pub struct JsonCodec {
    json: JsonSchema,
    schema: Arc<Schema>,
    for_writing: Schema,
}

impl JsonCodec {
    pub fn new(json: JsonSchema, registered: &RegisteredSchema) -> Result<JsonCodec, String> {
        let derive = |purpose| read::schema(registered, purpose).map_err(|error| error.to_string());
        Ok(JsonCodec {
            json,
            schema: Arc::new(derive(Purpose::Reading)?),
            for_writing: derive(Purpose::Writing)?,
        })
    }
}

impl Codec for JsonCodec {
    fn decode(&self, payload: &[u8]) -> Result<Data, String> {
        let mut value =
            Value::from_json(payload).map_err(|error| format!("invalid JSON: {error}"))?;
        let mut budget = RecordBudget::new(payload.len());
        values::complete(&self.schema, &mut value, true, &mut budget)?;
        let schema = Some(self.schema.clone());
        Ok(Data { schema, value })
    }

    fn encode(&self, data: &Data) -> Result<Vec<u8>, String> {
        let value = values::adapt(Some(&self.for_writing), DataRef::of(data))?;
        let text = serde_json::to_string(&value).map_err(|error| error.to_string())?;
        self.json.encode(&text).map_err(|error| error.0)
    }
}
