//! Finds the values that PostgreSQL would silently round or cut. This module does no I/O.
//!
//! PostgreSQL rejects most values that do not fit their column, but it rounds `1.005` for
//! `numeric(5, 2)` and drops the time of day for `date`. The checks read a value in the JSON form
//! that the sink sends. They accept any text that they do not understand, which leaves invalid
//! values to PostgreSQL.

use super::change::MAX_NAME_BYTES;
use crate::data::{self, Data, Value};
use serde_json::value::RawValue;
use tokio_postgres::types::{Oid, Type};

/// PostgreSQL's times have microseconds.
const MAX_FRACTION_DIGITS: usize = 6;
/// PostgreSQL adds this header size to the modifiers of `numeric` and `varchar`.
const MODIFIER_OFFSET: i32 = 4;
/// The most dimensions that an array has in PostgreSQL.
const MAX_DIMENSIONS: usize = 6;

/// The part of a value that a column's type keeps.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Precision {
    /// The digits after the decimal point.
    Scale(i64),
    Real,
    Double,
    Characters(usize),
    /// The bytes of a text.
    Bytes(usize),
    Date,
    /// A time or a timestamp, with its digits after the seconds.
    Time {
        digits: usize,
        has_date: bool,
        has_zone: bool,
    },
    /// The digits after the seconds.
    Interval(usize),
}

impl Precision {
    /// Returns the precision for a column's `atttypid` and `atttypmod`.
    pub fn of(type_id: Oid, modifier: i32) -> Option<Precision> {
        // The higher bits of an interval's modifier name its fields. No modifier is -1.
        let digits = usize::from(modifier as u16).min(MAX_FRACTION_DIGITS);
        let time = |has_date, has_zone| Precision::Time {
            digits,
            has_date,
            has_zone,
        };
        let size = modifier - MODIFIER_OFFSET;
        Some(match Type::from_oid(type_id)? {
            // The scale is a signed number in the lowest 11 bits.
            Type::NUMERIC if size >= 0 => Precision::Scale(((size << 21) >> 21).into()),
            Type::MONEY => Precision::Scale(2),
            Type::FLOAT4 => Precision::Real,
            Type::FLOAT8 => Precision::Double,
            Type::VARCHAR => Precision::Characters(size.try_into().ok()?),
            Type::NAME => Precision::Bytes(MAX_NAME_BYTES),
            Type::CHAR => Precision::Bytes(1),
            Type::DATE => Precision::Date,
            Type::TIME => time(false, false),
            Type::TIMETZ => time(false, true),
            Type::TIMESTAMP => time(true, false),
            Type::TIMESTAMPTZ => time(true, true),
            Type::INTERVAL => Precision::Interval(digits),
            _ => return None,
        })
    }

    /// Returns false if the type of a value shows that it needs no [check](Precision::check).
    pub fn may_round(self, data: &Data) -> bool {
        let kind = data.schema.as_ref().map(|schema| schema.kind);
        !matches!(
            (self, kind, &data.value),
            (_, _, Value::Null)
                | (Precision::Real, Some(data::Type::Float), Value::Float(_))
                | (Precision::Double, _, Value::Float(_))
        )
    }

    /// Fails unless the column keeps all of an encoded value.
    pub fn check(self, json: &[u8]) -> Result<(), String> {
        let json = String::from_utf8_lossy(json);
        if self.keeps_json(&json, MAX_DIMENSIONS) {
            return Ok(());
        }
        Err(format!(
            "PostgreSQL would round or cut {json:.100} to fit the column. Change the column's \
             type, or accept the loss with allow.rounding=true"
        ))
    }

    fn keeps_json(self, json: &str, dimensions: usize) -> bool {
        match self {
            _ if json.starts_with('[') && dimensions > 0 => {
                let items: Vec<&RawValue> = serde_json::from_str(json).unwrap_or_default();
                (items.iter()).all(|item| self.keeps_json(item.get(), dimensions - 1))
            }
            // PostgreSQL rejects a longer text, unless the excess consists of blanks.
            Precision::Characters(limit) if json.ends_with(" \"") && json.len() > limit => {
                let text: String = serde_json::from_str(json).unwrap_or_default();
                text.chars().count() <= limit
            }
            Precision::Bytes(limit) => match serde_json::from_str::<Option<String>>(json) {
                Ok(text) => text.unwrap_or_default().len() <= limit,
                Err(_) => json.len() <= limit,
            },
            _ => self.keeps(json.trim_matches(['"', ' '])),
        }
    }

    fn keeps(self, text: &str) -> bool {
        match self {
            Precision::Scale(scale) => Digits::of(text).is_none_or(|digits| digits.scale <= scale),
            Precision::Real => is_float::<f32>(text),
            Precision::Double => is_float::<f64>(text),
            Precision::Characters(_) | Precision::Bytes(_) => true,
            Precision::Date => split_time(text).is_none_or(|(_, time, zone)| {
                time.bytes().all(|byte| b"0:.".contains(&byte)) && is_utc(zone)
            }),
            Precision::Time {
                digits,
                has_date,
                has_zone,
            } => split_time(text).is_none_or(|(date, time, zone)| {
                fraction_digits(time) <= digits
                    && (has_date || date.is_empty())
                    && (has_zone || is_utc(zone))
            }),
            Precision::Interval(digits) => match text.strip_suffix(" microseconds") {
                Some(count) => Precision::Scale(digits as i64 - 6).keeps(count),
                None => fraction_digits(text) <= digits,
            },
        }
    }
}

/// The significant digits of a decimal number, which is `digits` times 10 to the power of `-scale`.
struct Digits<'a> {
    /// The first and the last digit are not zero. A decimal point may be among them.
    digits: &'a str,
    scale: i64,
}

impl Digits<'_> {
    /// Returns `None` for zero, and for a text that is no finite number.
    fn of(text: &str) -> Option<Digits<'_>> {
        let text = text.trim_start_matches(['-', '+']);
        let (number, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
        let point = number.find('.').unwrap_or(number.len()) as i64;
        let last = number.rfind(|digit| digit != '0' && digit != '.')? as i64;
        let scale = last - point + i64::from(last < point);
        let is_number = number
            .bytes()
            .all(|byte| byte == b'.' || byte.is_ascii_digit());
        is_number.then_some(Digits {
            digits: number.trim_matches(['0', '.']),
            scale: scale.saturating_sub(exponent.parse().ok()?),
        })
    }

    fn iter(&self) -> impl Iterator<Item = u8> {
        self.digits.bytes().filter(u8::is_ascii_digit)
    }
}

/// Returns whether a number is a text of the nearest float: its shortest text as a float or as a
/// double, or the float printed with as many digits as the number has.
fn is_float<F: std::str::FromStr + std::fmt::LowerExp + Into<f64>>(text: &str) -> bool {
    // A float keeps any 6 decimal digits, and a double any 15.
    let safe_digits = if size_of::<F>() == 4 { 6 } else { 15 };
    let Some(given) = Digits::of(text) else {
        return true;
    };
    let count = given.iter().count();
    let is_given = |printed: String| {
        Digits::of(&printed)
            .is_some_and(|printed| printed.scale == given.scale && printed.iter().eq(given.iter()))
    };
    // Rust limits the precision of a format, and no double has more than 767 digits.
    let precision = count.min(767) - 1;
    count <= safe_digits
        || text.parse::<F>().ok().is_none_or(|float| {
            is_given(format!("{float:e}"))
                || is_given(format!("{float:.precision$e}"))
                || is_given(format!("{:e}", float.into()))
        })
}

/// Splits a text around its time of day, if it has one.
fn split_time(text: &str) -> Option<(&str, &str, &str)> {
    let date = text[..text.find(':')?].trim_end_matches(|digit: char| digit.is_ascii_digit());
    let rest = &text[date.len()..];
    let zone = rest.trim_start_matches(|next: char| next.is_ascii_digit() || ":.".contains(next));
    Some((date, &rest[..rest.len() - zone.len()], zone))
}

/// Returns whether the text after a time of day names no other zone than UTC, the session's zone.
fn is_utc(zone: &str) -> bool {
    zone.split(' ').all(|word| {
        ["Z", "UTC", "GMT", "BC", "AD", "AM", "PM"]
            .iter()
            .any(|known| word.eq_ignore_ascii_case(known))
            || word.bytes().all(|byte| b"+-0:".contains(&byte))
    })
}

/// Returns the number of significant digits after the last decimal point.
fn fraction_digits(text: &str) -> usize {
    let fraction = text.rsplit_once('.').map_or("", |(_, fraction)| fraction);
    let digits = fraction.split(|next: char| !next.is_ascii_digit()).next();
    digits.unwrap_or_default().trim_end_matches('0').len()
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    /// Checks JSON values, separated by `|`, for a column's type and modifier.
    #[track_caller]
    fn assert_precision(column: Type, modifier: i32, kept: &str, rounded: &str) {
        let precision = Precision::of(column.oid(), modifier).expect("the type can round");
        for (values, is_kept) in [(kept, true), (rounded, false)] {
            for json in values.split('|') {
                assert_eq!(precision.check(json.as_bytes()).is_ok(), is_kept, "{json}");
            }
        }
    }

    #[test]
    fn number_must_keep_its_digits() {
        let numeric = |scale: i32| ((10 << 16) | (scale & 0x7ff)) + MODIFIER_OFFSET;
        let kept = r#"1.25|"-1.2500"|125e-2|0.000|100|"NaN"|"Infinity"|[[1.5,null]]"#;
        assert_precision(Type::NUMERIC, numeric(2), kept, r#"1.255|"1e-3"|[1,0.001]"#);
        assert_precision(
            Type::NUMERIC,
            numeric(-2),
            "0|1200|1200.0|7e2",
            "1250|100.5",
        );
        assert_eq!(Precision::of(Type::NUMERIC.oid(), -1), None);
        let kept = "0.1|16777216|0.10000000149011612|3.4028235e38|-0.0|28.842727661132813";
        assert_precision(Type::FLOAT4, -1, kept, "16777217|0.123456789");
        let kept = "9007199254740992|0.10000000000000001|1e23";
        let rounded = r#"9007199254740993|"1234.123456789012345678""#;
        assert_precision(Type::FLOAT8, -1, kept, rounded);
    }

    #[test]
    fn schema_of_a_float_does_not_exempt_a_longer_number() {
        for (precision, kind) in [
            (Precision::Real, data::Type::Float),
            (Precision::Double, data::Type::Double),
        ] {
            let may_round = |json: &str| {
                let value = Value::from_json(json.as_bytes()).expect("valid");
                precision.may_round(&Data::typed(kind, value))
            };
            assert!(may_round("1234.123456789012345678"));
            assert!(may_round("9007199254740993"));
            assert!(!may_round("0.5"));
        }
    }

    #[test]
    fn time_must_keep_its_parts() {
        let kept = r#""2026-01-02T03:04:05.120000Z"|"2026-01-02 03:04+00:00 BC"|"infinity""#;
        let rounded = r#""2026-01-02T03:04:05.1234Z"|"2026-01-02 03:04+02"|"2026-01-02 3:04 PST""#;
        assert_precision(Type::TIMESTAMP, 3, kept, rounded);
        let kept = r#""2026-01-02T03:04:05.123456+02:00""#;
        assert_precision(
            Type::TIMESTAMPTZ,
            -1,
            kept,
            r#""2026-01-02T03:04:05.1234567Z""#,
        );
        let kept = r#""2026-01-02"|"2026-01-02T00:00:00Z""#;
        assert_precision(Type::DATE, -1, kept, r#""2026-01-02T00:00:01Z""#);
        let rounded = r#""03:04:05.5"|"03:04:05-01"|"2026-01-02 03:04:05""#;
        assert_precision(Type::TIME, 0, r#""24:00:00""#, rounded);
        let kept = r#""PT1.5S"|"2000 microseconds""#;
        let rounded = r#""1 microseconds""#;
        assert_precision(Type::INTERVAL, 0x7fff_0003, kept, rounded);
    }

    #[test]
    fn text_must_keep_its_trailing_blanks() {
        let modifier = 3 + MODIFIER_OFFSET;
        assert_precision(
            Type::VARCHAR,
            modifier,
            r#""é\n "|"abc""#,
            r#""abc "|["a   "]"#,
        );
    }

    proptest! {
        #[test]
        fn each_float_fits_a_column_of_its_type(real: f32, double: f64) {
            for text in [real.to_string(), f64::from(real).to_string()] {
                prop_assert!(Precision::Real.keeps(&text), "{}", text);
            }
            prop_assert!(Precision::Double.keeps(&double.to_string()));
        }
    }
}
