//! Decides which value a new column has in the rows that a table already holds.
//!
//! `ADD COLUMN` fills the source's rows without any change events, so the only evidence is the
//! first record with the new field. The default in its schema is usually right, with two
//! exceptions:
//!
//! - Debezium does not evaluate functions. For `now()`, `nextval()` and the like it reports a
//!   *stand-in*, which is the zero of the type. The zero of a time or a UUID is taken for a
//!   stand-in. `0`, `false`, `''` and `{}` are taken for constants, which they nearly always are.
//! - The schema can lack the default, as for an array, or have one that was set later.
//!
//! With `REPLICA IDENTITY FULL`, an update also has the old row, which shows the real value.

use super::change::Row;
use super::connection::{Database, is_data_error};
use super::types::ColumnType;
use super::{sql, values};
use crate::data::logical::{DigitBudget, Logical};
use crate::data::{Data, Schema, Value};
use crate::error::Result;

/// The value of a new column in existing rows.
pub enum Backfill {
    Null,
    /// An SQL literal.
    Constant(String),
    /// The reason why the value is not known.
    Unknown(&'static str),
}

/// Returns the backfill for the field `name` of a row, whose value is `data`.
pub async fn backfill(
    database: &Database,
    row: &Row<'_>,
    name: &str,
    data: &Data,
    column_type: &str,
) -> Result<Backfill> {
    let schema = data.schema.as_deref();
    let default = schema.and_then(|schema| schema.default.as_ref());
    let old = old_value(row, name);
    let literal = async |value: &Value| {
        let (schema, value) = (data.schema.clone(), value.clone());
        to_literal(database, Data { schema, value }, column_type).await
    };
    let Some(expected) = literal(default.unwrap_or(&Value::Null)).await? else {
        return Ok(Backfill::Unknown("the field's default is invalid"));
    };
    let is_confirmed = literal(old.unwrap_or(&data.value)).await?.as_ref() == Some(&expected);
    let is_key = row.fields[..row.key_columns]
        .iter()
        .any(|(key, _)| key == name);
    Ok(match (schema, default) {
        (Some(schema), None) if !schema.optional => {
            Backfill::Unknown("the field is required and its schema has no default")
        }
        (Some(schema), Some(default)) if is_stand_in(schema, default) && !is_confirmed => {
            Backfill::Unknown(
                "the field's default is Debezium's stand-in for a function like now()",
            )
        }
        _ if old.is_some() && !is_confirmed => {
            Backfill::Unknown("the event's old row has another value than the field's default")
        }
        (_, Some(_)) if !is_key => Backfill::Constant(expected),
        _ => Backfill::Null,
    })
}

/// Returns the value of a field before an update, if the event has the complete old row.
fn old_value<'a>(row: &'a Row<'_>, name: &str) -> Option<&'a Value> {
    let is_complete = row.fields[row.key_columns..].iter().any(|(name, data)| {
        let old = row.before.get(name);
        old.is_some_and(|old| is_informative(old, data))
    });
    row.before.get(name).filter(|_| is_complete)
}

/// Returns whether a value in Debezium's old row is certainly real. Outside the replica identity,
/// the old row has null, the default, or the zero of a required field's type.
pub fn is_informative(old: &Value, field: &Data) -> bool {
    let is_zero = match old {
        Value::Null => true,
        Value::Boolean(value) => !value,
        Value::Integer(number) => *number == 0,
        Value::Float(number) => *number == 0.0,
        Value::Number(_) => false,
        // The last is a decimal in base64.
        Value::Text(text) => matches!(text.as_str(), "" | "{}" | "AA==") || is_zero_text(text),
        Value::Bytes(bytes) => matches!(bytes[..], [] | [0]),
        Value::Array(items) => items.is_empty(),
        Value::Object(fields) => fields.is_empty(),
    };
    let schema = field.schema.as_ref();
    !is_zero && schema.and_then(|schema| schema.default.as_ref()) != Some(old)
}

fn is_stand_in(schema: &Schema, default: &Value) -> bool {
    let is_time_or_uuid = match Logical::of(schema) {
        Some(Logical::Decimal | Logical::Json | Logical::Duration(_) | Logical::Interval) => false,
        Some(_) => true,
        None => (schema.name.as_deref()).is_some_and(|name| name.starts_with("io.debezium.time.")),
    };
    match default {
        Value::Integer(count) => is_time_or_uuid && *count == 0,
        Value::Text(text) => is_time_or_uuid && is_zero_text(text),
        _ => false,
    }
}

/// Returns whether a text is the start of 1970, midnight or the nil UUID.
fn is_zero_text(text: &str) -> bool {
    let rest = text.strip_prefix("1970-01-01").unwrap_or(text);
    rest.bytes().all(|byte| b"0:.-+TZ".contains(&byte))
}

/// Converts a value to a literal of a column's type. Returns `None` if the value is invalid.
async fn to_literal(database: &Database, data: Data, column_type: &str) -> Result<Option<String>> {
    if data.is_null() {
        return Ok(Some("NULL".to_owned()));
    }
    let mut json = Vec::new();
    let column = ColumnType::default().with_name(column_type);
    if values::write_value(data, column, &mut DigitBudget::default(), &mut json).is_err() {
        return Ok(None);
    }
    let object = format!(r#"{{"value":{}}}"#, String::from_utf8_lossy(&json));
    match database
        .query(&sql::literal(column_type, column), &object)
        .await
    {
        Err(error) if is_data_error(&error) => Ok(None),
        rows => Ok(rows?.first().map(|row| row.get(0))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_zero_of_a_time_or_a_uuid_is_a_stand_in() {
        for (name, default, expected) in [
            ("time.MicroTimestamp", "0", true),
            ("time.Date", "0", true),
            (
                "time.ZonedTimestamp",
                r#""1970-01-01T00:00:00.000000Z""#,
                true,
            ),
            ("time.IsoDate", r#""1970-01-01Z""#, true),
            (
                "data.Uuid",
                r#""00000000-0000-0000-0000-000000000000""#,
                true,
            ),
            ("time.Date", "1", false),
            ("time.ZonedTimestamp", r#""1970-01-01T00:00:01Z""#, false),
            ("time.MicroDuration", "0", false),
            ("data.Json", r#""{}""#, false),
            ("data.Enum", r#""0""#, false),
        ] {
            let schema = Schema {
                name: Some(format!("io.debezium.{name}")),
                ..Schema::default()
            };
            let value = Value::from_json(default.as_bytes()).expect("JSON");
            assert_eq!(is_stand_in(&schema, &value), expected, "{name} {default}");
        }
    }
}
