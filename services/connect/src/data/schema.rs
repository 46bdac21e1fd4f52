//! Kafka Connect's schemas, in the form in which its JSON converter writes them.
//!
//! A schema is a tree without references. Its serialized form is the `schema` member of
//! `JsonConverter`'s envelope. The other converters map their formats' schemas to the same tree.

use super::Value;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;
use std::ops::RangeInclusive;
use std::sync::Arc;

/// The physical type of a value, as in Kafka Connect's `Schema.Type`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Type {
    Int8,
    Int16,
    Int32,
    Int64,
    Float,
    Double,
    Boolean,
    #[default]
    String,
    Bytes,
    Array,
    Map,
    Struct,
}

impl Type {
    /// Returns the values of an integer type.
    pub fn integer_range(self) -> Option<RangeInclusive<i64>> {
        Some(match self {
            Type::Int8 => i8::MIN.into()..=i8::MAX.into(),
            Type::Int16 => i16::MIN.into()..=i16::MAX.into(),
            Type::Int32 => i32::MIN.into()..=i32::MAX.into(),
            Type::Int64 => i64::MIN..=i64::MAX,
            _ => return None,
        })
    }
}

/// Writes the name that the type has in a schema.
impl fmt::Display for Type {
    fn fmt(&self, output: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(output)
    }
}

/// The description of a value. A struct has `fields`, an array has `items`, and a map has `keys`
/// and `values`. A struct that a transform has made from a map keeps `values` for the entries.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Schema {
    #[serde(rename = "type")]
    pub kind: Type,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fields: Option<Vec<Arc<Schema>>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub items: Option<Arc<Schema>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub keys: Option<Arc<Schema>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub values: Option<Arc<Schema>>,
    #[serde(default)]
    pub optional: bool,
    /// Names a logical type, such as a date, or a struct.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub version: Option<i32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub parameters: Option<BTreeMap<String, String>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub default: Option<Value>,
    /// The name of the field that has this schema.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub field: Option<String>,
}

impl Schema {
    pub fn new(kind: Type) -> Schema {
        Schema {
            kind,
            ..Schema::default()
        }
    }

    /// Returns the schema of a struct's field or a map's entry. `index` is its likely position.
    pub fn field(&self, name: &str, mut index: usize) -> Option<&Arc<Schema>> {
        self.next_field(name, &mut index)
    }

    /// Like [`Schema::field`], but moves `start` past the match. Finding all fields of a value in
    /// the schema's order thus takes linear time, even if some are absent.
    pub fn next_field(&self, name: &str, start: &mut usize) -> Option<&Arc<Schema>> {
        let fields = self.fields.as_deref().unwrap_or_default();
        let mut positions = (*start..fields.len()).chain(0..fields.len().min(*start));
        let found = positions.find(|position| fields[*position].field.as_deref() == Some(name));
        *start = found.map_or(*start, |position| position + 1);
        found
            .map(|position| &fields[position])
            .or(self.values.as_ref())
    }

    pub(super) fn named(schema: &Arc<Schema>, field: &str) -> Arc<Schema> {
        if schema.field.as_deref() == Some(field) {
            schema.clone()
        } else {
            Arc::new(Schema {
                field: Some(field.to_owned()),
                ..Schema::clone(schema)
            })
        }
    }
}
