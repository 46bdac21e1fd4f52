//! The logical types of Kafka Connect and Debezium.
//!
//! A logical type gives a meaning to a plain type through the schema's name. For example, an
//! `int32` named `org.apache.kafka.connect.data.Date` counts the days since 1970. Values keep that
//! encoding in converters and transforms. A sink whose target expects `2024-01-31` calls
//! [`decode`].

use super::{Schema, Type, Value};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use jiff::{SignedDuration, Timestamp};

pub const TIMESTAMP_NAME: &str = "org.apache.kafka.connect.data.Timestamp";
/// Bounds the quadratic cost of converting a decimal. It allows about 2,400 digits.
const MAX_DECIMAL_BYTES: usize = 1000;
const MILLISECOND: i128 = 1_000_000;
const DAY: i128 = 86_400_000 * MILLISECOND;

/// A logical type that is recognized by its schema's name. `Time`, `Timestamp` and `Duration` hold
/// the length of their unit in nanoseconds.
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
                "Date" => Logical::Date,
                "Time" => Logical::Time(MILLISECOND),
                "MicroTime" => Logical::Time(1000),
                "NanoTime" => Logical::Time(1),
                "Timestamp" => Logical::Timestamp(MILLISECOND),
                "MicroTimestamp" => Logical::Timestamp(1000),
                "NanoTimestamp" => Logical::Timestamp(1),
                "MicroDuration" => Logical::Duration(1000),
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

/// Replaces encoded decimals, dates and times with their standard text, and base64 with bytes.
pub fn decode(schema: &Schema, value: &mut Value) -> Result<(), String> {
    match (Logical::of(schema), &mut *value) {
        // The text of an unsigned 64-bit integer is not encoded.
        (Some(Logical::Decimal), Value::Text(_) | Value::Bytes(_))
            if schema.kind != Type::Int64 =>
        {
            let scale = schema
                .parameters
                .as_ref()
                .and_then(|parameters| parameters.get("scale")?.parse().ok());
            *value = Value::Text(decimal(value, scale.unwrap_or(0))?);
        }
        (Some(Logical::Decimal), Value::Object(_)) => {
            match (value.get("value"), value.get("scale")) {
                (Some(encoded), Some(Value::Integer(scale))) => {
                    *value = Value::Text(decimal(encoded, *scale)?)
                }
                _ => return Err("a decimal lacks its value or its scale".to_owned()),
            }
        }
        (Some(logical), Value::Integer(count)) if logical != Logical::Decimal => {
            *value = Value::Text(temporal(logical, *count)?)
        }
        (_, Value::Text(encoded)) if schema.kind == Type::Bytes => {
            *value = Value::Bytes(from_base64(encoded)?)
        }
        (_, Value::Array(items)) => {
            if let Some(schema) = &schema.items {
                items.iter_mut().try_for_each(|item| decode(schema, item))?;
            }
        }
        (_, Value::Object(fields)) => {
            for (index, (name, value)) in fields.iter_mut().enumerate() {
                if let Some(schema) = schema.field(name, index) {
                    decode(schema, value).map_err(|error| format!("field {name}: {error}"))?;
                }
            }
        }
        _ => {}
    }
    Ok(())
}

pub fn from_base64(text: &str) -> Result<Bytes, String> {
    BASE64_STANDARD
        .decode(text)
        .map(Bytes::from)
        .map_err(|error| format!("invalid base64: {error}"))
}

fn temporal(logical: Logical, count: i64) -> Result<String, String> {
    // Debezium's encoding of PostgreSQL's infinite timestamps.
    const INFINITY: i64 = 9_223_372_036_825_200_000;
    let format = |unit: i128, pattern: &str| {
        let nanoseconds = i128::from(count) * unit;
        let time = SignedDuration::try_from_nanos_i128(nanoseconds)
            .and_then(|since_epoch| Timestamp::from_duration(since_epoch).ok());
        let time = time.ok_or_else(|| format!("{count} is outside the range of dates"))?;
        Ok(time.strftime(pattern).to_string())
    };
    match logical {
        Logical::Date => format(DAY, "%Y-%m-%d"),
        Logical::Time(unit) if i128::from(count) * unit == DAY => Ok("24:00:00".to_owned()),
        Logical::Time(unit) => format(unit, "%H:%M:%S%.f"),
        Logical::Timestamp(_) if count >= INFINITY => Ok("infinity".to_owned()),
        Logical::Timestamp(_) if count <= -INFINITY => Ok("-infinity".to_owned()),
        Logical::Timestamp(unit) => format(unit, "%Y-%m-%dT%H:%M:%S%.fZ"),
        Logical::Duration(unit) => Ok(format!("{} microseconds", i128::from(count) * unit / 1000)),
        _ => Ok(count.to_string()),
    }
}

/// Formats a big-endian two's complement integer that is multiplied by 10 to the power of `-scale`.
fn decimal(encoded: &Value, scale: i64) -> Result<String, String> {
    let bytes = match encoded {
        Value::Text(text) => from_base64(text)?,
        Value::Bytes(bytes) => bytes.clone(),
        other => return Err(format!("a decimal is {}", other.type_name())),
    };
    if bytes.len() > MAX_DECIMAL_BYTES {
        return Err(format!("a decimal has more than {MAX_DECIMAL_BYTES} bytes"));
    }
    let is_negative = bytes.first().is_some_and(|first| *first >= 0x80);
    // Decimal digits, the least significant first. The magnitude of a negative number is its
    // complement plus one.
    let mut digits = vec![0];
    let mut multiply_add = |factor: u32, mut carry: u32| {
        for digit in &mut digits {
            carry += *digit * factor;
            (*digit, carry) = (carry % 10, carry / 10);
        }
        while carry > 0 {
            digits.push(carry % 10);
            carry /= 10;
        }
    };
    for byte in bytes {
        multiply_add(256, u32::from(if is_negative { !byte } else { byte }));
    }
    multiply_add(1, u32::from(is_negative));
    let sign = if is_negative { "-" } else { "" };
    let digits = String::from_iter(digits.iter().rev().map(u32::to_string));
    Ok(match usize::try_from(scale) {
        Ok(0) => format!("{sign}{digits}"),
        Ok(scale @ ..=MAX_DECIMAL_BYTES) => {
            let padded = format!("{digits:0>width$}", width = scale + 1);
            let (whole, fraction) = padded.split_at(padded.len() - scale);
            format!("{sign}{whole}.{fraction}")
        }
        _ => format!("{sign}{digits}e{}", scale.saturating_neg()),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn decimals_keep_their_sign_and_all_digits() {
        let format = |number: i128, scale| {
            decimal(
                &Value::Text(BASE64_STANDARD.encode(number.to_be_bytes())),
                scale,
            )
            .expect("valid")
        };
        for number in [0, 1, -1, 255, -256, i128::MAX, i128::MIN] {
            assert_eq!(format(number, 0), number.to_string());
        }
        assert_eq!(format(-5, 3), "-0.005");
        assert_eq!(format(12345, 2), "123.45");
        assert_eq!(format(7, -2), "7e2");
    }

    #[test]
    fn times_are_counted_from_the_epoch() {
        assert_eq!(temporal(Logical::Date, -1).as_deref(), Ok("1969-12-31"));
        assert_eq!(
            temporal(Logical::Time(1000), 3_600_000_001).as_deref(),
            Ok("01:00:00.000001")
        );
        assert_eq!(
            temporal(Logical::Timestamp(MILLISECOND), -500).as_deref(),
            Ok("1969-12-31T23:59:59.5Z")
        );
        assert!(temporal(Logical::Date, i64::MAX).is_err());
    }
}
