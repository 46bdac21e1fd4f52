//! Records as converters, transforms and connectors see them.

pub mod logical;
mod schema;
pub mod time_format;
mod value;

pub use schema::{Schema, Type};
pub use value::Value;

use millrace_client::wire::record::Headers;
use std::sync::Arc;

/// A key or a value.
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

    /// Removes and returns a field of an object.
    pub fn take_field(&mut self, name: &str) -> Option<Data> {
        let Value::Object(fields) = &mut self.value else {
            return None;
        };
        let index = fields.iter().position(|(field, _)| field == name)?;
        let schema = self
            .schema
            .as_ref()
            .and_then(|it| it.field(name, index))
            .cloned();
        Some(Data {
            schema,
            value: std::mem::take(&mut fields[index].1),
        })
    }

    /// Returns the fields of an object, or else the data itself.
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
                    .and_then(|it| it.field(&name, index))
                    .cloned();
                (name, Data { schema, value })
            });
        Ok(fields.collect())
    }

    /// Builds an object. It has a schema like `like`, if that exists and all fields have one.
    pub fn from_fields(like: Option<&Schema>, fields: Vec<(String, Data)>) -> Data {
        let schema = like.and_then(|like| {
            let schemas = fields
                .iter()
                .map(|(name, data)| Some(Schema::named(data.schema.as_ref()?, name)));
            Some(Arc::new(Schema {
                fields: Some(schemas.collect::<Option<_>>()?),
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
