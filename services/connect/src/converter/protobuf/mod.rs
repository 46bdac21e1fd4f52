//! The codec of `ProtobufConverter`.
//!
//! A registered schema is a `.proto` file, which can define several message types. Each payload
//! says which type it has, so a sink reads any of them (`read`). A source always writes the first
//! (`encode`), and `write` generates the file. `well_known` maps the messages that correspond to
//! Connect's logical types.

mod encode;
mod read;
mod well_known;
mod write;

pub use write::to_schema_text;

use super::data_ref::DataRef;
use super::registry::Codec;
use crate::data::{Data, Schema};
use millrace_schema::protobuf::ProtobufSchema;
use parking_lot::Mutex;
use prost_reflect::{MessageDescriptor, ReflectMessage};
use std::sync::Arc;

const MAX_CACHED_MESSAGE_TYPES: usize = 32;

/// Decodes and encodes the records of one `.proto` file. The Connect schema of each message type is
/// derived on first use, and cached.
pub struct ProtobufCodec {
    protobuf: ProtobufSchema,
    schemas: Mutex<Vec<(MessageDescriptor, Arc<Schema>)>>,
}

impl ProtobufCodec {
    pub fn new(protobuf: ProtobufSchema) -> ProtobufCodec {
        let schemas = Mutex::default();
        ProtobufCodec { protobuf, schemas }
    }

    fn schema(&self, message: MessageDescriptor) -> Arc<Schema> {
        let mut schemas = self.schemas.lock();
        if let Some((_, schema)) = schemas.iter().find(|(cached, _)| *cached == message) {
            return schema.clone();
        }
        let schema = Arc::new(read::schema(&message));
        schemas.truncate(MAX_CACHED_MESSAGE_TYPES - 1);
        schemas.insert(0, (message, schema.clone()));
        schema
    }
}

impl Codec for ProtobufCodec {
    fn decode(&self, payload: &[u8]) -> Result<Data, String> {
        let message = self.protobuf.message(payload).map_err(|error| error.0)?;
        let schema = self.schema(message.descriptor());
        Ok(Data {
            value: read::value(&message, &schema, payload.len())?,
            schema: Some(schema),
        })
    }

    fn encode(&self, data: &Data) -> Result<Vec<u8>, String> {
        let first = self.protobuf.file().messages().next();
        encode::payload(&first.ok_or("it has no message")?, DataRef::of(data))
    }
}
