//! JSON records with a JSON Schema. Sources validate what they write. Sinks use the schema only for
//! the types of the values.

mod read;
mod write;

pub use write::to_schema_text;

use super::client::RegisteredSchema;
use super::registry::Codec;
use crate::data::{Data, Schema};
use millrace_schema::json::JsonSchema;
use std::sync::Arc;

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
            value: serde_json::from_slice(payload).map_err(|it| format!("invalid JSON: {it}"))?,
            schema: Some(self.schema.clone()),
        })
    }

    fn encode(&self, data: &Data) -> Result<Vec<u8>, String> {
        let text = serde_json::to_string(&data.value).map_err(|error| error.to_string())?;
        self.json.encode(&text).map_err(|error| error.0)
    }
}
