//! The codec of `AvroConverter`.
//!
//! For sinks, `read` maps an Avro schema and its binary records to Connect's schema and values. For
//! sources, `write` maps them the other way. `millrace_schema` implements Avro's binary encoding.

mod read;
mod write;

pub use write::to_schema_text;

use super::mapping::DataRef;
use super::registry::Codec;
use crate::data::{Data, Schema};
use millrace_schema::avro::AvroSchema;
use std::sync::Arc;

/// Decodes and encodes the records of one Avro schema. All decoded records share one Connect
/// schema, which is derived when the codec is created.
pub struct AvroCodec {
    avro: AvroSchema,
    schema: Arc<Schema>,
}

impl AvroCodec {
    pub fn new(avro: AvroSchema) -> AvroCodec {
        let schema = Arc::new(read::schema(&avro));
        AvroCodec { avro, schema }
    }
}

impl Codec for AvroCodec {
    fn decode(&self, payload: &[u8]) -> Result<Data, String> {
        Ok(Data {
            value: read::value(&self.avro, payload)?,
            schema: Some(self.schema.clone()),
        })
    }

    fn encode(&self, data: &Data) -> Result<Vec<u8>, String> {
        let json = write::to_json(self.avro.types(), self.avro.root(), DataRef::of(data))?;
        self.avro.encode_value(&json).map_err(|error| error.0)
    }
}
