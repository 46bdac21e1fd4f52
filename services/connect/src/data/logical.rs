//! The logical types of Kafka Connect and Debezium.
//!
//! A logical type gives a meaning to a plain type through the schema's name. For example, an
//! `int32` named `org.apache.kafka.connect.data.Date` counts the days since 1970. Values keep that
//! encoding in converters and transforms. A sink whose target expects `2024-01-31` calls
//! [`decode`].

use super::decimal::Decimal;
use super::{Schema, Type, Value, temporal};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;

pub const TIMESTAMP_NAME: &str = "org.apache.kafka.connect.data.Timestamp";
const MICROSECOND: i128 = 1000;
const MILLISECOND: i128 = 1_000_000;
/// Numbers of up to this many characters do not count toward `MAX_EXTRA_DIGITS`.
const FREE_DIGITS: usize = 80;
/// Bounds the digits beyond `FREE_DIGITS` in one record. Seven of PostgreSQL's largest numbers fit.
const MAX_EXTRA_DIGITS: usize = 1 << 20;

/// A logical type that is recognized by its schema's name. `Time`, `Timestamp` and `Duration` hold
/// the length of their unit in nanoseconds. With the type `string`, a `Date`, a `Time` or a
/// `Timestamp` is one of Debezium's `Iso` types, and is text instead of a count.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Logical {
    Decimal,
    Date,
    Time(i128),
    Timestamp(i128),
    Duration(i128),
    /// The remaining types are already text.
    ZonedTime,
    ZonedTimestamp,
    Interval,
    Json,
    Uuid,
}

impl Logical {
    pub fn of(schema: &Schema) -> Option<Logical> {
        let name = schema.name.as_deref()?;
        let packages = [
            "org.apache.kafka.connect.data.",
            "io.debezium.time.",
            "io.debezium.data.",
        ];
        Some(
            match packages
                .iter()
                .find_map(|package| name.strip_prefix(package))?
            {
                "Decimal" | "VariableScaleDecimal" => Logical::Decimal,
                "Date" | "IsoDate" => Logical::Date,
                "Time" => Logical::Time(MILLISECOND),
                "MicroTime" => Logical::Time(MICROSECOND),
                "NanoTime" | "IsoTime" => Logical::Time(1),
                "Timestamp" => Logical::Timestamp(MILLISECOND),
                "MicroTimestamp" => Logical::Timestamp(MICROSECOND),
                "NanoTimestamp" | "IsoTimestamp" => Logical::Timestamp(1),
                "MicroDuration" => Logical::Duration(MICROSECOND),
                "NanoDuration" => Logical::Duration(1),
                "ZonedTime" => Logical::ZonedTime,
                "ZonedTimestamp" => Logical::ZonedTimestamp,
                "Interval" => Logical::Interval,
                "Json" => Logical::Json,
                "Uuid" => Logical::Uuid,
                _ => return None,
            },
        )
    }
}

/// Counts the digits of one record's long numbers. A scale can turn one byte into a thousand
/// digits, and converting a decimal from bytes takes quadratic time.
#[derive(Default)]
pub struct DigitBudget {
    spent: usize,
}

impl DigitBudget {
    /// Counts one number.
    pub fn spend(&mut self, digits: usize) -> Result<(), String> {
        self.spent += digits.saturating_sub(FREE_DIGITS);
        if self.spent > MAX_EXTRA_DIGITS {
            return Err(format!(
                "the record's long numbers expand to over {MAX_EXTRA_DIGITS} digits"
            ));
        }
        Ok(())
    }
}

/// Replaces encoded decimals, dates and times with their standard text, and base64 with bytes.
pub fn decode(schema: &Schema, value: &mut Value) -> Result<(), String> {
    decode_part(schema, value, &mut DigitBudget::default())
}

/// Like [`decode`], for one of several values that share the budget of their record.
pub fn decode_part(
    schema: &Schema,
    value: &mut Value,
    budget: &mut DigitBudget,
) -> Result<(), String> {
    match (Logical::of(schema), &mut *value) {
        (_, Value::Null) => {}
        (Some(Logical::Decimal), _) => {
            let text = decimal(schema, value)?.to_string();
            budget.spend(text.len())?;
            *value = Value::Text(text);
        }
        (Some(logical), Value::Integer(count)) => *value = Value::Text(count_text(logical, *count)),
        // Old versions of Debezium write a duration as a double.
        (Some(Logical::Duration(MICROSECOND)), Value::Float(count)) => {
            *value = Value::Text(format!("{count} microseconds"));
        }
        // Debezium's `IsoDate` and `IsoTime` end with `Z`, although their columns have no zone.
        (Some(Logical::Date | Logical::Time(_)), Value::Text(text)) => {
            text.truncate(text.trim_end_matches('Z').len());
            temporal::replace_infinite(text);
        }
        (Some(Logical::Timestamp(_)), Value::Text(text)) => temporal::replace_infinite(text),
        (_, Value::Text(encoded)) if schema.kind == Type::Bytes => {
            *value = Value::Bytes(from_base64(encoded)?)
        }
        _ => for_each_member(schema, value, |schema, value| {
            decode_part(schema, value, budget)
        })?,
    }
    Ok(())
}

/// Replaces Connect's decimals with JSON numbers. As in Kafka's `JsonConverter`, Debezium's
/// `VariableScaleDecimal` remains a struct.
pub fn decimals_to_numbers(schema: &Schema, value: &mut Value) -> Result<(), String> {
    fn convert(schema: &Schema, value: &mut Value, budget: &mut DigitBudget) -> Result<(), String> {
        let is_decimal =
            schema.kind == Type::Bytes && Logical::of(schema) == Some(Logical::Decimal);
        if is_decimal && *value != Value::Null {
            let text = decimal(schema, value)?.to_string();
            budget.spend(text.len())?;
            *value = Value::Number(text);
        }
        for_each_member(schema, value, |schema, value| {
            convert(schema, value, budget)
        })
    }
    convert(schema, value, &mut DigitBudget::default())
}

pub fn from_base64(text: &str) -> Result<Bytes, String> {
    BASE64_STANDARD
        .decode(text)
        .map(Bytes::from)
        .map_err(|error| format!("invalid base64: {error}"))
}

/// Calls `visit` for each item, field, key or value that has a schema.
pub fn for_each_member(
    schema: &Schema,
    value: &mut Value,
    mut visit: impl FnMut(&Schema, &mut Value) -> Result<(), String>,
) -> Result<(), String> {
    match value {
        Value::Array(items) => {
            for item in items {
                match (&schema.items, item) {
                    (Some(schema), item) => visit(schema, item)?,
                    // A map whose keys are not strings is an array of pairs.
                    (None, Value::Array(pair)) => {
                        for (schema, part) in [&schema.keys, &schema.values].into_iter().zip(pair) {
                            schema
                                .as_ref()
                                .map_or(Ok(()), |schema| visit(schema, part))?;
                        }
                    }
                    _ => {}
                }
            }
        }
        Value::Object(fields) => {
            let mut start = 0;
            for (name, value) in fields {
                if let Some(schema) = schema.next_field(name, &mut start) {
                    visit(schema, value).map_err(|error| format!("field {name}: {error}"))?;
                }
            }
        }
        _ => {}
    }
    Ok(())
}

fn count_text(logical: Logical, count: i64) -> String {
    match logical {
        Logical::Date => temporal::date(count),
        Logical::Time(unit) => temporal::time(count, unit),
        Logical::Timestamp(unit) => temporal::timestamp(count, unit),
        Logical::Duration(unit) => temporal::duration(count, unit),
        _ => count.to_string(),
    }
}

/// Reads a decimal from bytes, base64, a number, or a struct with its own scale. A number gets the
/// schema's scale unless that would change its value.
fn decimal(schema: &Schema, value: &Value) -> Result<Decimal, String> {
    let from_encoded = |encoded: &Value, scale| match encoded {
        Value::Text(text) => Decimal::from_bytes(&from_base64(text)?, scale),
        Value::Bytes(bytes) => Decimal::from_bytes(bytes, scale),
        other => Err(format!("a decimal is {}", other.type_name())),
    };
    let mut number = match value {
        Value::Object(_) => {
            return match (value.get("value"), value.get("scale")) {
                (Some(encoded), Some(Value::Integer(scale))) => from_encoded(encoded, *scale),
                _ => Err("a decimal lacks its value or its scale".to_owned()),
            };
        }
        Value::Number(text) => Decimal::from_number(text)?,
        Value::Integer(_) => Decimal::from_number(&value.to_text())?,
        Value::Float(float) if float.is_finite() => Decimal::from_number(&value.to_text())?,
        // The text of an unsigned 64-bit integer is not encoded.
        Value::Text(text) if schema.kind == Type::Int64 && text.parse::<u64>().is_ok() => {
            Decimal::from_number(text)?
        }
        _ => {
            let scale =
                scale(schema)?.ok_or("the schema of a decimal lacks the parameter scale")?;
            return from_encoded(value, scale);
        }
    };
    if let Some(scale) = scale(schema)? {
        number.rescale(scale);
    }
    Ok(number)
}

fn scale(schema: &Schema) -> Result<Option<i64>, String> {
    let text = (schema.parameters.as_ref()).and_then(|parameters| parameters.get("scale"));
    let parse = |text: &String| match text.parse::<i32>() {
        // The length is limited because the scale, with any leading zeros, is parsed for each
        // value.
        Ok(scale) if text.len() <= "-2147483648".len() => Ok(scale.into()),
        _ => Err(format!(
            "the scale \"{text:.20}\" of a decimal is not a 32-bit integer"
        )),
    };
    text.map(parse).transpose()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn digits_of_decimals_as_numbers_are_bounded() {
        let schema = serde_json::json!({"type": "array", "items": {
            "type": "bytes",
            "name": "org.apache.kafka.connect.data.Decimal",
            "parameters": {"scale": "1000"},
        }});
        let schema: Schema = serde_json::from_value(schema).expect("a valid schema");
        let convert = |count| {
            let mut value = Value::Array(vec![Value::Bytes(Bytes::from_static(&[1])); count]);
            decimals_to_numbers(&schema, &mut value)
        };
        assert_eq!(convert(100), Ok(()));
        assert!(convert(2000).is_err());
    }
}
