//! Decides which value a new column has in the rows that a table already holds.
//!
//! `ADD COLUMN` fills the source's rows without any change events, so the only evidence is the
//! first record with the new field. The default in its schema is usually right, with these
//! exceptions:
//!
//! - Debezium does not evaluate functions. For `now()`, `nextval()` and the like it reports a
//!   *stand-in*, which is the zero of the type. The zero of a time or a UUID is taken for a
//!   stand-in. `0`, `false`, `''` and `{}` are taken for constants, which they nearly always are.
//! - It [misreads](is_misread) a few other defaults in ways that can be recognized.
//! - It reports no default for many types, such as arrays and domains.
//! - It can miss a default or report a part of it, and the default may have been set later. Only
//!   `backfill.mode=confirmed` guards against that.
//!
//! With `REPLICA IDENTITY FULL`, an update also has the old row, which shows the real value.

use super::change::Row;
use super::connection::{Database, is_data_error};
use super::types::{self, ColumnType};
use super::{sql, values};
use crate::data::logical::{DigitBudget, Logical};
use crate::data::{Data, Schema, Type, Value};
use crate::error::Result;

/// The types of PostgreSQL, besides enums, whose defaults Debezium reports.
const TYPES_WITH_DEFAULTS: &str = "bool int2 int4 int8 float4 float8 numeric bpchar varchar text \
    bit varbit date time timestamp timestamptz interval uuid json jsonb xml";
/// SQL's functions without parentheses, which Debezium takes for text. `USER` is left out, because
/// it is more often a constant.
const KEYWORD_FUNCTIONS: &str = "CURRENT_USER CURRENT_ROLE SESSION_USER SYSTEM_USER \
    CURRENT_SCHEMA CURRENT_CATALOG CURRENT_DATE CURRENT_TIME CURRENT_TIMESTAMP LOCALTIME \
    LOCALTIMESTAMP";
/// About 100,000 years. Debezium reports a date beyond that for the default `infinity`.
const MAX_DEFAULT_DAYS: i64 = 36_500_000;
const DAY_NS: i128 = 86_400_000_000_000;

/// The value of a new column in existing rows.
pub enum Backfill {
    Null,
    /// An SQL literal.
    Constant(String),
    /// The reason why the value is not known.
    Unknown(&'static str),
}

/// Returns the backfill for the field `name` of a row, whose value is `data`. With
/// `needs_proof`, only the old row of an update counts as evidence.
pub async fn backfill(
    database: &Database,
    row: &Row<'_>,
    name: &str,
    data: &Data,
    column_type: &str,
    needs_proof: bool,
) -> Result<Backfill> {
    let schema = data.schema.as_deref();
    let default = schema.and_then(|schema| schema.default.as_ref());
    let old = old_value(row, name);
    let literal = async |value: &Value| {
        let schema = data.schema.clone();
        let value = value.clone();
        to_literal(database, Data { schema, value }, column_type).await
    };

    let Some(expected) = literal(&schema.map_or(Value::Null, padded_default)).await? else {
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
        (Some(schema), Some(default)) if is_misread(schema, default) && !is_confirmed => {
            Backfill::Unknown("Debezium has probably misread the column's default")
        }
        (Some(schema), None)
            if old.is_none() && !row.is_from_other_database && hides_default(schema) =>
        {
            Backfill::Unknown("Debezium does not report the default of a column of this type")
        }
        _ if old.is_none() && needs_proof => Backfill::Unknown(
            "backfill.mode is confirmed, and the record is not an update with its old row",
        ),
        _ if old.is_some() && !is_confirmed => {
            Backfill::Unknown("the event's old row has another value than the field's default")
        }
        (_, Some(_)) if !is_key => Backfill::Constant(expected),
        _ => Backfill::Null,
    })
}

/// Returns a field's default. Debezium pads the values of `char(n)`, but not its default.
fn padded_default(schema: &Schema) -> Value {
    let is_char = types::source_type(schema).is_some_and(|name| name == "bpchar");
    match (&schema.default, types::source_length(schema)) {
        (Some(Value::Text(text)), Some(length)) if is_char => {
            Value::Text(format!("{text:0$}", length.into()))
        }
        (default, _) => default.clone().unwrap_or_default(),
    }
}

/// Returns whether the schema names a type of PostgreSQL whose defaults Debezium never reports.
fn hides_default(schema: &Schema) -> bool {
    types::source_type(schema).is_some_and(|name| {
        let is_reported = schema.name.as_deref() == Some("io.debezium.data.Enum")
            || TYPES_WITH_DEFAULTS.split(' ').any(|known| known == name);
        schema.kind == Type::Array || !is_reported
    })
}

/// Returns whether Debezium reports this default for `infinity`, `24:00` or `current_user`.
fn is_misread(schema: &Schema, default: &Value) -> bool {
    match (Logical::of(schema), default) {
        (Some(Logical::Date), Value::Integer(days)) => *days > MAX_DEFAULT_DAYS,
        (Some(Logical::Time(unit)), Value::Integer(count)) => {
            (i128::from(*count) + 1) * unit == DAY_NS
        }
        (None, Value::Text(text)) => KEYWORD_FUNCTIONS.split(' ').any(|name| name == text),
        _ => false,
    }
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
        // `AA==` is the decimal zero in base64.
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
    let rest = text.trim_prefix("1970-01-01");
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
