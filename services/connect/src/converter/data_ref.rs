//! [`DataRef`], with which a source's codec walks a value together with its Connect schema.
//!
//! The registered schema need not have been derived from that schema. `exact` has the methods that
//! convert a scalar to the type that the registered schema asks for.

use super::mapping;
use crate::data::logical::{self, Logical};
use crate::data::{Data, Schema, Type, Value};
use bytes::Bytes;

/// A borrowed [`Data`], or a value nested in one, with its schema if it has one.
#[derive(Clone, Copy)]
pub struct DataRef<'a> {
    pub schema: Option<&'a Schema>,
    pub value: &'a Value,
}

impl<'a> DataRef<'a> {
    pub fn of(data: &'a Data) -> DataRef<'a> {
        DataRef {
            schema: data.schema.as_deref(),
            value: &data.value,
        }
    }

    pub fn schemaless(value: &'a Value) -> DataRef<'a> {
        let schema = None;
        DataRef { schema, value }
    }

    pub fn is_null(self) -> bool {
        matches!(self.value, Value::Null)
    }

    pub fn kind(self) -> Option<Type> {
        self.schema.map(|schema| schema.kind)
    }

    pub fn name(self) -> Option<&'a str> {
        self.schema?.name.as_deref()
    }

    pub fn logical(self) -> Option<Logical> {
        self.schema.and_then(Logical::of)
    }

    /// Returns the schema if it is [`mapping::untyped`], which also applies to all nested values.
    pub fn untyped(self) -> Option<&'a Schema> {
        self.schema.filter(|schema| mapping::is_untyped(schema))
    }

    pub fn mismatch(self, expected: &str) -> String {
        let number = self.number();
        let found = number.as_deref().unwrap_or(self.value.type_name());
        match self.name().filter(|_| self.logical().is_some()) {
            Some(name) => format!("expected {expected}, but found {found:.60} of the type {name}"),
            None => format!("expected {expected}, but found {found:.60}"),
        }
    }

    pub fn items(self) -> Option<impl Iterator<Item = DataRef<'a>>> {
        let Value::Array(items) = self.value else {
            return None;
        };
        let schema = self
            .schema
            .and_then(|schema| schema.items.as_deref())
            .or(self.untyped());
        Some(items.iter().map(move |value| DataRef { schema, value }))
    }

    /// Returns the entries of a map or the fields of a struct. If the struct's schema declares a
    /// field that the value omits, the result has that field with its default, or else with null.
    pub fn entries(self) -> Option<impl Iterator<Item = (&'a str, DataRef<'a>)>> {
        let Value::Object(fields) = self.value else {
            return None;
        };
        let present = (0..).zip(fields).map(move |(index, (name, value))| {
            let schema = self
                .schema
                .and_then(|schema| schema.field(name, index))
                .map(|schema| &**schema)
                .or(self.untyped());
            (name.as_str(), DataRef { schema, value })
        });
        let absent = (self.schema.into_iter())
            .flat_map(|schema| mapping::absent_fields(schema, fields))
            .map(|(name, schema)| {
                let value = schema.default.as_ref().unwrap_or(&Value::Null);
                let schema = Some(schema);
                (name, DataRef { schema, value })
            });
        Some(present.chain(absent))
    }

    /// Returns the value's bytes, decoding base64 text if the schema's type is `bytes`.
    pub fn bytes(self) -> Option<Bytes> {
        match (self.value, self.kind()) {
            (Value::Bytes(bytes), _) => Some(bytes.clone()),
            (Value::Text(text), Some(Type::Bytes)) => logical::from_base64(text).ok(),
            _ => None,
        }
    }
}
