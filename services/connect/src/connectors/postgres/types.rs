//! Maps Connect's types to PostgreSQL's. This module does no I/O.
//!
//! [`column_type`] chooses the type of a new column. A [`ColumnType`] describes an existing column
//! to the module `values`, which encodes values for it.
//!
//! Debezium sends many types as plain strings or bytes. With `column.propagate.source.type`, their
//! schemas also name the type of the source's column, which then refines the choice.

use crate::data::logical::Logical;
use crate::data::{Data, Schema, Type, Value};

const BITS_NAME: &str = "io.debezium.data.Bits";
pub const POINT_NAME: &str = "io.debezium.data.geometry.Point";
const SOURCE_TYPE_PARAMETER: &str = "__debezium.source.column.type";
const SOURCE_LENGTH_PARAMETER: &str = "__debezium.source.column.length";
/// Debezium omits the leading zeros of a bit string. This bounds the zeros that the sink restores.
const MAX_BITS: usize = 4096;
/// Parameters are read for each value, so a longer one is ignored.
const MAX_PARAMETER_BYTES: usize = 256;
/// The source's types that a new column keeps, although Debezium sends them as strings.
const TEXTUAL_TYPES: [&str; 12] = [
    "numeric",
    "decimal",
    "inet",
    "cidr",
    "macaddr",
    "macaddr8",
    "int4range",
    "int8range",
    "numrange",
    "daterange",
    "tsrange",
    "tstzrange",
];

/// The type of a column, as far as it affects the encoding of values.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ColumnType {
    /// The type that remains when domains and arrays are unwrapped.
    pub base: BaseType,
    pub is_array: bool,
}

/// The groups of PostgreSQL's types that need the same encoding.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum BaseType {
    Json,
    Jsonb,
    Bytea,
    Text,
    Bit,
    Varbit,
    /// The numbers that can be infinite.
    Number,
    /// Dates and timestamps.
    Date,
    Hstore,
    Point,
    Composite,
    #[default]
    Other,
}

impl ColumnType {
    /// Refines the type with a type name from [`column_type`] or `sql::READ_COLUMNS`. That query
    /// names an array and the type of its elements separately.
    pub fn with_name(self, name: &str) -> ColumnType {
        let base = match name.split(['(', '[']).next().unwrap_or_default() {
            "json" => BaseType::Json,
            "jsonb" => BaseType::Jsonb,
            "bytea" => BaseType::Bytea,
            "text" | "varchar" | "bpchar" | "citext" => BaseType::Text,
            "bit" => BaseType::Bit,
            "varbit" => BaseType::Varbit,
            "numeric" | "float4" | "float8" => BaseType::Number,
            "date" | "timestamp" | "timestamptz" => BaseType::Date,
            "hstore" => BaseType::Hstore,
            "point" => BaseType::Point,
            "record" => BaseType::Composite,
            _ => self.base,
        };
        let is_array = self.is_array || name.ends_with("[]");
        ColumnType { base, is_array }
    }
}

impl BaseType {
    /// Returns `json` or `jsonb` if the column has that type.
    pub fn json_name(self) -> Option<&'static str> {
        match self {
            BaseType::Json => Some("json"),
            BaseType::Jsonb => Some("jsonb"),
            _ => None,
        }
    }
}

/// Returns the type for a new column, or `None` for a null without a schema.
pub fn column_type(data: &Data) -> Option<String> {
    if let Some(schema) = &data.schema {
        let name = schema_type(schema, &source_type(schema).unwrap_or_default());
        return Some(name.unwrap_or_else(|| "jsonb".to_owned()));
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

/// Returns the lowercase name of the type of the source's column, or that of its elements.
pub fn source_type(schema: &Schema) -> Option<String> {
    let name = parameter(schema, SOURCE_TYPE_PARAMETER)?;
    Some(name.trim_start_matches('_').to_ascii_lowercase())
}

fn parameter<'a>(schema: &'a Schema, name: &str) -> Option<&'a str> {
    let value = schema.parameters.as_ref()?.get(name)?;
    (value.len() <= MAX_PARAMETER_BYTES).then_some(value)
}

/// Returns the declared length of the source's column.
pub fn source_length(schema: &Schema) -> Option<u16> {
    parameter(schema, SOURCE_LENGTH_PARAMETER)?.parse().ok()
}

pub fn is_bits(schema: &Schema) -> bool {
    schema.name.as_deref() == Some(BITS_NAME)
}

/// Returns the length of Debezium's bit strings, unless it varies or is too large.
pub fn bit_length(schema: &Schema) -> Option<usize> {
    let length = parameter(schema, "length")?.parse().ok()?;
    let varies = source_type(schema).is_some_and(|name| name == "varbit");
    (!varies && (1..=MAX_BITS).contains(&length)).then_some(length)
}

/// Returns `None` for maps, structs and arrays of them, which PostgreSQL has no type for. That
/// includes arrays of arrays, because the inner arrays may be empty or differ in length.
fn schema_type(schema: &Schema, source: &str) -> Option<String> {
    let name = match (Logical::of(schema), schema.kind) {
        (Some(Logical::Decimal), _) => "numeric",
        (Some(Logical::Date), _) => "date",
        (Some(Logical::Time(_)), _) => "time",
        (Some(Logical::Timestamp(_)), _) => "timestamp",
        (Some(Logical::Duration(_) | Logical::Interval), _) => "interval",
        (Some(Logical::ZonedTime), _) => "timetz",
        (Some(Logical::ZonedTimestamp), _) => "timestamptz",
        (Some(Logical::Uuid), _) => "uuid",
        (Some(Logical::Json), _) if source == "json" => "json",
        (Some(Logical::Json), _) => "jsonb",
        (None, Type::Int8 | Type::Int16) => "smallint",
        (None, Type::Int32) => "integer",
        (None, Type::Int64) => "bigint",
        (None, Type::Float) => "real",
        (None, Type::Double) => "double precision",
        (None, Type::Boolean) => "boolean",
        // The type `money` would depend on the server's locale.
        (None, Type::String) if source == "money" => "numeric",
        (None, Type::String) if TEXTUAL_TYPES.contains(&source) => source,
        (None, Type::String) => "text",
        (None, Type::Bytes) if is_bits(schema) => match bit_length(schema) {
            Some(length) => return Some(format!("bit({length})")),
            None => "varbit",
        },
        (None, Type::Bytes) => "bytea",
        (None, Type::Array) => {
            let items = schema
                .items
                .as_deref()
                .filter(|items| items.kind != Type::Array)?;
            return Some(format!("{}[]", schema_type(items, source)?));
        }
        (None, Type::Struct) if source == "point" => "point",
        (None, Type::Map | Type::Struct) => return None,
    };
    Some(name.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn new_column_can_hold_every_value_of_its_schema() {
        let from = |source: &str| json!({ SOURCE_TYPE_PARAMETER: source, "length": "10" });
        let array = |items: &serde_json::Value| json!({"type": "array", "items": items});
        let document = json!({"type": "string", "name": "io.debezium.data.Json"});
        let bits = |source| json!({"type": "bytes", "name": BITS_NAME, "parameters": from(source)});
        let text = |source| json!({"type": "string", "parameters": from(source)});
        for (schema, expected) in [
            (array(&document), "jsonb[]"),
            (array(&array(&document)), "jsonb"),
            (array(&array(&json!({"type": "int32"}))), "jsonb"),
            (array(&json!({"type": "struct"})), "jsonb"),
            (
                json!({"type": "array", "items": document, "parameters": from("_JSON")}),
                "json[]",
            ),
            (bits("BIT"), "bit(10)"),
            (bits("VARBIT"), "varbit"),
            (text("NUMERIC"), "numeric"),
            (text("int); DROP TABLE orders; --"), "text"),
        ] {
            let data = Data {
                schema: Some(serde_json::from_value(schema).expect("a schema")),
                value: Value::Null,
            };
            assert_eq!(column_type(&data).as_deref(), Some(expected));
        }
    }

    #[test]
    fn long_parameter_is_ignored() {
        let length = |width: usize| {
            let parameters = json!({"length": format!("{:0width$}", 8)});
            let schema = json!({"type": "bytes", "parameters": parameters});
            let schema: Schema = serde_json::from_value(schema).expect("a schema");
            bit_length(&schema)
        };
        assert_eq!(length(256), Some(8));
        assert_eq!(length(257), None);
    }
}
