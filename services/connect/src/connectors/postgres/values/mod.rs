//! Encodes values for the columns of PostgreSQL. This module does no I/O.
//!
//! Rows travel as JSON, and `json_to_recordset` passes the text of each value to the input
//! function of its column's type. This module produces the text that those functions expect.
//! `json.rs` handles the columns that hold JSON themselves.

mod json;
#[cfg(test)]
mod tests;

pub use json::select_expression;

use super::types::{self, BaseType, ColumnType};
use crate::connectors::hex_digits;
use crate::data::logical::{self, DigitBudget};
use crate::data::{Data, Schema, Value};

/// Appends a value in the JSON form from which PostgreSQL converts it to its column's type.
pub fn write_value(
    data: Data,
    column: ColumnType,
    budget: &mut DigitBudget,
    output: &mut Vec<u8>,
) -> Result<(), String> {
    let Data { schema, mut value } = data;
    let schema = schema.as_deref();
    if let Some(schema) = schema {
        logical::decode_part(schema, &mut value, budget)?;
    }
    let is_json_column = column.base.json_name().is_some();
    match value {
        Value::Null => value.write_json(output),
        Value::Array(items) if is_json_column && column.is_array => {
            let schema = schema.and_then(|schema| schema.items.as_deref());
            json::write_array(schema, items, output)?;
        }
        Value::Array(items) if column.is_array && has_empty_array(&items) => {
            return Err(
                "an array in PostgreSQL cannot hold an empty array; give the column the \
                        type jsonb"
                    .to_owned(),
            );
        }
        _ if is_json_column && !column.is_array => json::write(schema, value, output)?,
        _ if column.base != BaseType::Hstore && json::is_document(schema) => {
            json::write(schema, value, output)?;
        }
        _ => {
            convert(schema, column.base, &mut value, budget)?;
            value.write_json(output);
        }
    }
    Ok(())
}

fn has_empty_array(items: &[Value]) -> bool {
    items.iter().any(
        |item| matches!(item, Value::Array(inner) if inner.is_empty() || has_empty_array(inner)),
    )
}

/// Rewrites a decoded value, or the elements of an array, where PostgreSQL has its own notation.
/// `schema` is always that of the whole column, because only it names the source's type.
fn convert(
    schema: Option<&Schema>,
    base: BaseType,
    value: &mut Value,
    budget: &mut DigitBudget,
) -> Result<(), String> {
    let text = match (base, &mut *value) {
        (_, Value::Array(items)) => {
            return items
                .iter_mut()
                .try_for_each(|item| convert(schema, base, item, budget));
        }
        (BaseType::Composite, Value::Object(fields)) => {
            return fields
                .iter_mut()
                .try_for_each(|(_, field)| convert(None, base, field, budget));
        }
        (_, Value::Bytes(bytes)) => {
            let text = bytes_text(schema, base, bytes)?;
            // Charge only for the restored leading zeros of a bit string. The record's size already
            // bounds the rest of the text.
            budget.spend(text.len().saturating_sub(8 * bytes.len()))?;
            text
        }
        (BaseType::Bytea, Value::Text(_)) if schema.is_some_and(has_binary_source) => {
            return Err(
                "Debezium sent the bytes as text in an unknown encoding; give it \
                        binary.handling.mode=bytes"
                    .to_owned(),
            );
        }
        (BaseType::Bit | BaseType::Varbit, Value::Boolean(bit)) => u8::from(*bit).to_string(),
        (BaseType::Date, Value::Text(text)) => {
            convert_year(text);
            return Ok(());
        }
        // Debezium's names with `decimal.handling.mode=string`. PostgreSQL understands its `NAN`.
        (BaseType::Number, Value::Text(text)) => match text.as_str() {
            "POSITIVE_INFINITY" => "Infinity".to_owned(),
            "NEGATIVE_INFINITY" => "-Infinity".to_owned(),
            _ => return Ok(()),
        },
        (BaseType::Hstore, Value::Object(entries)) => hstore_text(entries),
        (BaseType::Hstore, Value::Text(text)) => match Value::from_json(text.as_bytes()) {
            Ok(Value::Object(entries)) => hstore_text(&entries),
            _ => return Ok(()),
        },
        (BaseType::Point, Value::Object(_))
            if schema.is_some_and(|schema| schema.name.as_deref() == Some(types::POINT_NAME)) =>
        {
            point_text(value)?
        }
        _ => return Ok(()),
    };

    *value = Value::Text(text);
    Ok(())
}

fn has_binary_source(schema: &Schema) -> bool {
    let name = types::source_type(schema).unwrap_or_default();
    ["bytea", "binary", "blob"]
        .iter()
        .any(|binary| name.ends_with(binary))
}

fn bytes_text(schema: Option<&Schema>, base: BaseType, bytes: &[u8]) -> Result<String, String> {
    match (base, schema) {
        (BaseType::Bit | BaseType::Varbit | BaseType::Text, Some(schema))
            if types::is_bits(schema) =>
        {
            bits_text(schema, base, bytes)
        }
        (BaseType::Bytea | BaseType::Text, _) => Ok(hex_text(bytes)),
        // With `include.unknown.datatypes`, Debezium sends the text of such a type as bytes.
        (_, Some(schema)) if schema.name.is_none() && types::source_type(schema).is_some() => {
            String::from_utf8(bytes.to_vec())
                .map_err(|_| "the value is binary, so its column must have the type bytea".into())
        }
        _ => Ok(hex_text(bytes)),
    }
}

fn hex_text(bytes: &[u8]) -> String {
    "\\x".chars().chain(hex_digits(bytes)).collect()
}

/// Formats Debezium's `Bits`, which is a little-endian number without leading zeros.
fn bits_text(schema: &Schema, base: BaseType, bytes: &[u8]) -> Result<String, String> {
    // Without the source's type, only the column shows that the length may vary.
    let may_vary = base == BaseType::Varbit && types::source_type(schema).is_none();
    let length = types::bit_length(schema).filter(|_| !may_vary).ok_or(
        "the length of the bit string is unknown or too large, and Debezium drops its leading \
         zeros; to store the bytes without them, give the column the type bytea",
    )?;
    let is_set = |bit: usize| {
        bytes
            .get(bit / 8)
            .is_some_and(|byte| byte >> (bit % 8) & 1 == 1)
    };
    if (length..bytes.len() * 8).any(is_set) {
        return Err(format!(
            "the value has more than its schema's {length} bits"
        ));
    }
    let digits = (0..length)
        .rev()
        .map(|bit| if is_set(bit) { '1' } else { '0' });
    Ok(digits.collect())
}

/// Converts a year of ISO 8601 outside 1 to 9999. PostgreSQL accepts no sign, and has no year 0:
/// `0000-12-31` is its `0001-12-31 BC`.
fn convert_year(text: &mut String) {
    if !text.starts_with(['+', '-']) && !text.starts_with("0000-") {
        return;
    }
    let end = text[1..].find('-').map_or(0, |index| index + 1);
    let (year, rest) = text.split_at(end);
    match year.parse::<i32>() {
        Ok(year @ 1..) => *text = format!("{year:04}{rest}"),
        Ok(year) => *text = format!("{:04}{rest} BC", 1 - i64::from(year)),
        Err(_) => {}
    }
}

fn hstore_text(entries: &[(String, Value)]) -> String {
    let entries = entries.iter().map(|(key, value)| match value {
        Value::Null => format!("{}=>NULL", quote_element(key)),
        _ => format!(
            "{}=>{}",
            quote_element(key),
            quote_element(&value.to_text())
        ),
    });
    Vec::from_iter(entries).join(",")
}

fn point_text(point: &Value) -> Result<String, String> {
    match (point.get("x"), point.get("y"), point.get("srid")) {
        (Some(x), Some(y), None | Some(Value::Null | Value::Integer(0))) => {
            Ok(format!("({},{})", x.to_text(), y.to_text()))
        }
        _ => Err("a point with an SRID needs a column of type jsonb".to_owned()),
    }
}

/// Quotes text for the literal of an array or an `hstore`.
fn quote_element(text: &str) -> String {
    format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\""))
}
