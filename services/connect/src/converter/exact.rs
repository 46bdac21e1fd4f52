//! Converts a scalar to the type that a registered schema asks for. All three formats use this.
//!
//! **Invariant:** nothing is rounded or truncated. A value that the type cannot hold is an error.

use super::data_ref::DataRef;
use super::mapping::{self, MILLISECOND, NANOS_PER_DAY};
use crate::data::decimal::{has_same_digits, significant_digits};
use crate::data::logical::{self, Logical};
use crate::data::{Schema, Type, Value};
use bytes::Bytes;
use jiff::fmt::temporal::Pieces;
use millrace_schema::avro::{self, big_decimal};
use std::fmt::LowerExp;
use std::mem::discriminant;
use std::str::FromStr;

const NOT_FINITE: [&str; 3] = ["NaN", "Infinity", "-Infinity"];
/// The exact decimal form of a double has fewer significant digits.
const MAX_FLOAT_DIGITS: usize = 800;

impl DataRef<'_> {
    /// Returns the text of a number or of a decimal.
    pub fn number(self) -> Option<String> {
        match (self.value, self.logical()) {
            (Value::Null, _) => None,
            (_, Some(Logical::Decimal)) => decoded(self.schema?, self.value).ok(),
            (Value::Integer(number), _) => Some(number.to_string()),
            (Value::Float(number), _) => Some(mapping::from_double(*number).to_text()),
            (Value::Number(text), _) => Some(text.clone()),
            (Value::Text(text), _) if NOT_FINITE.contains(&text.as_str()) => Some(text.clone()),
            _ => None,
        }
    }

    pub fn boolean(self) -> Result<bool, String> {
        match self.value {
            Value::Boolean(value) => Ok(*value),
            _ => Err(self.mismatch("a boolean")),
        }
    }

    pub fn integer<T: FromStr>(self) -> Result<T, String> {
        let integer = self.number().and_then(|text| {
            let (whole, fraction) = text.split_once('.').unwrap_or((&text, ""));
            let is_whole = fraction.bytes().all(|digit| digit == b'0');
            whole.parse().ok().filter(|_| is_whole)
        });
        integer.ok_or_else(|| self.mismatch(&format!("an integer of {} bits", 8 * size_of::<T>())))
    }

    /// Returns the nearest float, if printing it gives the number's digits again. So 0.1 fits 32
    /// bits, and 0.123456789012 does not.
    pub fn float<T: FromStr + LowerExp>(self) -> Result<T, String> {
        let bits = 8 * size_of::<T>();
        let mismatch = || self.mismatch(&format!("a float of {bits} bits"));
        let text = self.number().ok_or_else(mismatch)?;
        let float: T = text.parse().map_err(|_| mismatch())?;
        let digits = String::from_iter(significant_digits(&text));
        let count = digits.trim_end_matches('0').len();
        let places = count.clamp(1, MAX_FLOAT_DIGITS) - 1;
        if has_same_digits(&format!("{float:e}"), &text)
            || has_same_digits(&format!("{float:.places$e}"), &text)
        {
            return Ok(float);
        }
        Err(format!(
            "a float of {bits} bits would round {text:.60}; use a wider type in the schema, or \
             round it with the transform Cast"
        ))
    }

    /// Returns text, bytes that are UTF-8, or the standard text of a decimal, a date or a time.
    pub fn text(self) -> Result<String, String> {
        let is_encoded = |schema: &&Schema| {
            let is_numeric = |own| own == Logical::Decimal || unit(own).is_some();
            schema.kind != Type::String && Logical::of(schema).is_some_and(is_numeric)
        };
        match (self.schema.filter(is_encoded), self.value, self.bytes()) {
            (Some(schema), value, _) if !self.is_null() => decoded(schema, value),
            (_, _, Some(bytes)) => {
                String::from_utf8(bytes.into()).map_err(|_| self.mismatch("UTF-8 text"))
            }
            (_, Value::Text(text), _) if self.kind() != Some(Type::Bytes) => Ok(text.clone()),
            _ => Err(self.mismatch("a string")),
        }
    }

    /// Returns bytes, or text as UTF-8. The bytes of a decimal mean nothing without its scale.
    pub fn binary(self) -> Result<Bytes, String> {
        let bytes = match self.value {
            _ if self.logical() == Some(Logical::Decimal) => None,
            Value::Text(text) if self.kind() != Some(Type::Bytes) => Some(text.clone().into()),
            _ => self.bytes(),
        };
        bytes.ok_or_else(|| self.mismatch("bytes"))
    }

    /// Like [`DataRef::number`]. Data without a type may also be the text of a decimal, or have the
    /// fields of one.
    fn decimal_text(self) -> Option<String> {
        let is_part = |name: &str| ["value", "scale", "precision"].contains(&name);
        match self.value {
            _ if self.schema.is_some() && self.untyped().is_none() => self.number(),
            // `parse_bytes` would take hexadecimal digits as the unscaled bytes.
            Value::Text(text) => (!text.starts_with("0x")).then(|| text.clone()),
            Value::Object(fields) if fields.iter().all(|(name, _)| is_part(name)) => {
                decoded(&mapping::variable_decimal(), self.value).ok()
            }
            _ => self.number(),
        }
    }

    /// Returns the unscaled number of a decimal with this scale, padded to `size` bytes if given.
    pub fn decimal(
        self,
        precision: Option<u64>,
        scale: i64,
        size: Option<usize>,
    ) -> Result<Vec<u8>, String> {
        let integer = avro::Logical::Decimal {
            precision: precision.unwrap_or(u64::MAX),
            scale: 0,
        };
        let unscaled = self.decimal_text().and_then(|text| {
            let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((&text, "0"));
            let exponent = scale.checked_add(exponent.parse().ok()?)?;
            integer.parse_bytes(&format!("{mantissa}e{exponent}"), size)
        });
        unscaled.ok_or_else(|| {
            let limit = precision.map_or(String::new(), |max| format!(" and at most {max} digits"));
            self.mismatch(&format!("a Connect decimal with the scale {scale}{limit}"))
        })
    }

    /// Returns the unscaled number and the scale of a decimal that keeps its own scale.
    pub fn variable_decimal(self) -> Result<(Bytes, i32), String> {
        let joined = (self.decimal_text()).and_then(|text| big_decimal::parse(&text));
        let parts = joined.as_deref().and_then(big_decimal::split);
        let (unscaled, scale) = parts.ok_or_else(|| self.mismatch("a Connect decimal"))?;
        Ok((Bytes::copy_from_slice(unscaled), scale))
    }

    /// Returns a date, a time, a timestamp or a duration in nanoseconds. It must be of the same
    /// kind as `target`, or ISO 8601 text, or a plain integer, which is taken to be in its unit.
    pub fn nanos(self, target: Logical) -> Result<i128, String> {
        let own = self.logical().unwrap_or(target);
        let nanos = match *self.value {
            Value::Text(ref text) => parse_nanos(text, target),
            Value::Integer(_) if discriminant(&own) != discriminant(&target) => None,
            Value::Integer(_) if own != target && self.text()?.ends_with("infinity") => {
                return Err("an infinite timestamp cannot be converted to another unit".to_owned());
            }
            Value::Integer(count) => unit(own).map(|unit| i128::from(count) * unit),
            _ => None,
        };
        nanos.ok_or_else(|| {
            self.mismatch(match target {
                Logical::Date => "a date",
                Logical::Time(_) => "a time of day",
                Logical::Duration(_) => "a duration",
                _ => "a timestamp",
            })
        })
    }

    /// Returns the value for a schema of an integer type, in that schema's unit if it has one.
    pub fn count(self, target: &Schema) -> Result<i64, String> {
        let temporal = Logical::of(target).and_then(|logical| Some((logical, unit(logical)?)));
        let converted = match temporal {
            Some((logical, unit)) => Some(Value::Number(in_unit(self.nanos(logical)?, unit)?)),
            None => None,
        };
        let input = converted.as_ref().map_or(self, DataRef::schemaless);
        match target.kind {
            Type::Int8 => input.integer::<i8>().map(i64::from),
            Type::Int16 => input.integer::<i16>().map(i64::from),
            Type::Int32 => input.integer::<i32>().map(i64::from),
            _ => input.integer(),
        }
    }
}

fn decoded(schema: &Schema, value: &Value) -> Result<String, String> {
    let mut value = value.clone();
    logical::decode(schema, &mut value)?;
    Ok(value.to_text())
}

/// Returns the nanoseconds in the unit of a date, a time, a timestamp or a duration.
pub fn unit(logical: Logical) -> Option<i128> {
    match logical {
        Logical::Date => Some(NANOS_PER_DAY),
        Logical::Time(unit) | Logical::Timestamp(unit) | Logical::Duration(unit) => Some(unit),
        _ => None,
    }
}

fn in_unit(nanos: i128, unit: i128) -> Result<String, String> {
    if nanos % unit == 0 {
        return Ok((nanos / unit).to_string());
    }
    let prefix = if unit < MILLISECOND { "micro" } else { "milli" };
    Err(format!(
        "the time has a fraction of a {prefix}second; use a finer unit in the schema"
    ))
}

/// Parses ISO 8601 text of the kind of `target`. A timestamp without an offset is in UTC.
fn parse_nanos(text: &str, target: Logical) -> Option<i128> {
    let text = match target {
        // Debezium's `IsoDate` and `IsoTime` end with `Z`.
        Logical::Date => text.trim_end_matches('Z'),
        Logical::Time(_) if text == "24:00:00" => return Some(NANOS_PER_DAY),
        Logical::Time(_) => &format!("{}T{}", mapping::EPOCH, text.trim_end_matches('Z')),
        Logical::Duration(_) => return None,
        _ => text,
    };
    // The parser would turn a leap second into the second before it.
    let pieces = Pieces::parse(text).ok().filter(|_| !text.contains(":60"))?;
    let time = pieces.time();
    let offset = pieces.to_numeric_offset();
    let has_form = match target {
        Logical::Date => time.is_none(),
        Logical::Time(_) => offset.is_none(),
        _ => time.is_some() && pieces.time_zone_annotation().is_none(),
    };
    let local = pieces.date().to_datetime(time.unwrap_or_default());
    let offset_nanos = offset.map_or(0, |offset| i128::from(offset.seconds()) * 1_000_000_000);
    has_form.then(|| local.duration_since(mapping::EPOCH.into()).as_nanos() - offset_nanos)
}
