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

    /// Splits an object into its fields, including those of its schema that the value omits. An
    /// upsert would otherwise keep their old values. Any other data is returned as the error.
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
        let mut fields = Vec::from_iter(fields);
        let declared = self
            .schema
            .iter()
            .flat_map(|schema| &schema.fields)
            .flatten();
        for (index, schema) in declared.enumerate() {
            let name = schema.field.as_deref().unwrap_or_default();
            let mut candidates = fields.get(index).into_iter().chain(&fields);
            if !candidates.any(|(other, _)| other == name) {
                let value = schema.default.clone().unwrap_or_default();
                let schema = Some(schema.clone());
                fields.push((name.to_owned(), Data { schema, value }));
            }
        }
        Ok(fields)
    }

    /// Builds an object from fields that a transform has edited. `like` is the original object's
    /// schema. The new schema is a copy of it, without its default, and with each field's own
    /// schema. A map that has gained a value of another type becomes a struct.
    ///
    /// The result is schemaless if the original object was, or if all of its fields are.
    pub fn from_fields(like: Option<&Schema>, fields: Vec<(String, Data)>) -> Data {
        let is_typed = fields.is_empty() || fields.iter().any(|(_, data)| data.schema.is_some());
        let schema = like.filter(|_| is_typed).map(|like| {
            // The entries of a map go on sharing one schema, however many they are.
            let is_entry =
                |own| (like.values.iter()).any(|all| Arc::ptr_eq(all, own) || all == own);
            let declared = Vec::from_iter(fields.iter().filter_map(|(name, data)| {
                let own = data.schema.as_ref().filter(|own| !is_entry(*own))?;
                Some(Schema::named(own, name))
            }));
            let is_map = like.kind == Type::Map && declared.is_empty();
            Arc::new(Schema {
                kind: if is_map { Type::Map } else { Type::Struct },
                fields: (!is_map).then_some(declared),
                default: None,
                ..like.clone()
            })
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
