//! The codec of `AvroConverter`.
//!
//! For sinks, `read` maps an Avro schema to Connect's, and `decode` converts the records. For
//! sources, `write` and `encode` do the reverse. `millrace_schema` implements the binary encoding.

mod branches;
mod decode;
mod encode;
mod read;
mod write;

pub use write::to_schema_text;

use super::data_ref::DataRef;
use super::registry::Codec;
use crate::data::{Data, Schema};
use branches::BranchFields;
use millrace_schema::avro::AvroSchema;
use std::sync::Arc;

/// Decodes and encodes the records of one Avro schema. All decoded records share one Connect
/// schema, which is derived when the codec is created.
pub struct AvroCodec {
    avro: AvroSchema,
    branches: BranchFields,
    schema: Arc<Schema>,
}

impl AvroCodec {
    pub fn new(avro: AvroSchema) -> AvroCodec {
        let branches = BranchFields::new(&avro);
        let schema = Arc::new(read::schema(&avro, &branches));
        AvroCodec {
            avro,
            branches,
            schema,
        }
    }
}

impl Codec for AvroCodec {
    fn decode(&self, payload: &[u8]) -> Result<Data, String> {
        Ok(Data {
            value: decode::value(&self.avro, &self.branches, &self.schema, payload)?,
            schema: Some(self.schema.clone()),
        })
    }

    fn encode(&self, data: &Data) -> Result<Vec<u8>, String> {
        let json = encode::to_json(&self.avro, &self.branches, DataRef::of(data))?;
        self.avro.encode_value(&json).map_err(|error| error.0)
    }
}
