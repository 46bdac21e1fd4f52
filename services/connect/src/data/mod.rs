//! The data model that converters, transforms and connectors share, independent of any wire format.
//!
//! The key and the value of a [`Record`] are each a [`Data`]: a JSON-like [`Value`] with an
//! optional [`Schema`]. The schema adds the details that the value lacks, such as the width of an
//! integer or its [`logical`] type. Nothing here checks that a value matches its schema.
//!
//! `json` reads values without rounding their numbers. `decimal` and `temporal` produce the text
//! of the logical types.

pub(crate) mod decimal;
pub(crate) mod json;
pub mod logical;
mod schema;
mod temporal;
pub mod time_format;
mod value;

pub use schema::{Schema, Type};
pub use value::Value;

use millrace_client::wire::record::Headers;
use std::sync::Arc;

/// A record's key or value, or a field of one, with its schema if it has one.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Data {
    pub schema: Option<Arc<Schema>>,
    pub value: Value,
}

impl Data {
    pub fn schemaless(value: Value) -> Data {
        Data {
            schema: None,
            value,
        }
    }

    /// Returns a value with the required schema of a primitive type.
    pub fn typed(kind: Type, value: Value) -> Data {
        Data {
            schema: Some(Arc::new(Schema::new(kind))),
            value,
        }
    }

    pub fn is_null(&self) -> bool {
        self.value == Value::Null
    }

    /// Returns a field of an object, and leaves null in its place.
    pub fn take_field(&mut self, name: &str) -> Option<Data> {
        let Value::Object(fields) = &mut self.value else {
            return None;
        };
        let index = fields.iter().position(|(field, _)| field == name)?;
        let schema = self
            .schema
            .as_ref()
            .and_then(|schema| schema.field(name, index))
            .cloned();
        Some(Data {
            schema,
            value: std::mem::take(&mut fields[index].1),
        })
    }

    /// Splits an object into its fields. Any other data is returned unchanged as the error.
    pub fn into_fields(self) -> Result<Vec<(String, Data)>, Data> {
        let Value::Object(fields) = self.value else {
            return Err(self);
        };
        let fields = fields
            .into_iter()
            .enumerate()
            .map(|(index, (name, value))| {
                let schema = self
                    .schema
                    .as_ref()
                    .and_then(|schema| schema.field(&name, index))
                    .cloned();
                (name, Data { schema, value })
            });
        Ok(fields.collect())
    }

    /// Builds an object. If `like` is given and every field has a schema, the object's schema is a
    /// copy of `like` with those fields and without its default. Otherwise it has none.
    pub fn from_fields(like: Option<&Schema>, fields: Vec<(String, Data)>) -> Data {
        let schema = like.and_then(|like| {
            let schemas = fields
                .iter()
                .map(|(name, data)| Some(Schema::named(data.schema.as_ref()?, name)));
            Some(Arc::new(Schema {
                fields: Some(schemas.collect::<Option<_>>()?),
                default: None,
                ..like.clone()
            }))
        });
        let value = Value::Object(
            fields
                .into_iter()
                .map(|(name, data)| (name, data.value))
                .collect(),
        );
        Data { schema, value }
    }
}

/// A Kafka record whose key and value are structured data instead of bytes.
#[derive(Clone, Debug, Default)]
pub struct Record {
    pub topic: Arc<str>,
    /// The partition and the offset, for a record that was read from Kafka.
    pub position: Option<(i32, i64)>,
    pub timestamp_ms: Option<i64>,
    pub key: Data,
    pub value: Data,
    pub headers: Headers,
}
