//! Maps Connect's types to PostgreSQL's. This module does no I/O.
//!
//! [`column_type`] chooses the type of a new column, and [`write_value`] encodes a value for it.

use crate::data::logical::{self, Logical};
use crate::data::{Data, Schema, Type, Value};

/// Returns the type for a new column, or `None` for a null without a schema.
pub fn column_type(data: &Data) -> Option<String> {
    if let Some(schema) = &data.schema {
        return Some(schema_type(schema));
    }
    let name = match data.value {
        Value::Null => return None,
        Value::Boolean(_) => "boolean",
        Value::Integer(_) => "bigint",
        Value::Float(_) => "double precision",
        Value::Number(_) => "numeric",
        Value::Text(_) => "text",
        Value::Bytes(_) => "bytea",
        Value::Array(_) | Value::Object(_) => "jsonb",
    };
    Some(name.to_owned())
}

fn schema_type(schema: &Schema) -> String {
    let name = match (Logical::of(schema), schema.kind) {
        (Some(Logical::Decimal), _) => "numeric",
        (Some(Logical::Date), _) => "date",
        (Some(Logical::Time(_)), _) => "time",
        (Some(Logical::Timestamp(_)), _) => "timestamp",
        (Some(Logical::Duration(_) | Logical::Interval), _) => "interval",
        (Some(Logical::ZonedTime), _) => "timetz",
        (Some(Logical::ZonedTimestamp), _) => "timestamptz",
        (Some(Logical::Uuid), _) => "uuid",
        (None, Type::Int8 | Type::Int16) => "smallint",
        (None, Type::Int32) => "integer",
        (None, Type::Int64) => "bigint",
        (None, Type::Float) => "real",
        (None, Type::Double) => "double precision",
        (None, Type::Boolean) => "boolean",
        (None, Type::String) => "text",
        (None, Type::Bytes) => "bytea",
        (None, Type::Array) => match schema.items.as_deref().map(schema_type) {
            Some(item) if item != "jsonb" => return format!("{item}[]"),
            _ => "jsonb",
        },
        (Some(Logical::Json), _) | (None, Type::Map | Type::Struct) => "jsonb",
    };
    name.to_owned()
}

/// Appends a value in the JSON form from which PostgreSQL converts it to its column's type.
pub fn write_value(mut data: Data, output: &mut Vec<u8>) -> Result<(), String> {
    if let Some(schema) = &data.schema {
        logical::decode(schema, &mut data.value)?;
        if let (Some(Logical::Json), Value::Text(text)) = (Logical::of(schema), &data.value) {
            let json: &serde_json::value::RawValue =
                serde_json::from_str(text).map_err(|error| format!("invalid JSON: {error}"))?;
            output.extend_from_slice(json.get().as_bytes());
            return Ok(());
        }
    }
    bytes_to_hex(&mut data.value);
    data.value.write_json(output);
    Ok(())
}

fn bytes_to_hex(value: &mut Value) {
    match value {
        Value::Bytes(bytes) => {
            let digits = bytes
                .iter()
                .flat_map(|byte| [byte >> 4, byte & 15])
                .filter_map(|digit| char::from_digit(digit.into(), 16));
            *value = Value::Text("\\x".chars().chain(digits).collect());
        }
        Value::Array(items) => items.iter_mut().for_each(bytes_to_hex),
        _ => {}
    }
}
