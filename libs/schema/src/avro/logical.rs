//! Recognizes Avro's logical types, and formats their values for people.
//!
//! A logical type is an annotation that gives a plain type a meaning, such as a `long` that counts
//! milliseconds since 1970. It changes neither the binary encoding nor compatibility.

use super::big_decimal;
use super::binary::Token;
use super::model::{Kind, Properties};
use std::fmt::Write as _;

/// Bounds the quadratic cost of formatting a decimal, and the zeros that its scale adds.
pub const MAX_DECIMAL_BYTES: usize = 512;
const MAX_DECIMAL_SCALE: u64 = 1000;
const SQUARED_BYTES_PER_UNIT: usize = 16;
pub const SECONDS_PER_DAY: i64 = 86_400;

/// The meaning that a `logicalType` attribute gives to a type. `digits` is the precision of the
/// unit: 3 for milliseconds, 6 for microseconds and 9 for nanoseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Logical {
    Decimal { precision: u64, scale: usize },
    BigDecimal,
    Uuid,
    Date,
    Time { digits: u32 },
    Timestamp { digits: u32, is_local: bool },
}

impl Logical {
    /// Reads a type's annotation. An unknown or invalid one is ignored, as the specification says.
    pub(super) fn of(kind: &Kind, properties: &Properties) -> Option<Logical> {
        Some(match (properties.get("logicalType")?.as_str()?, kind) {
            ("decimal", Kind::Bytes | Kind::Fixed(_)) => {
                let precision = properties
                    .get("precision")?
                    .as_u64()
                    .filter(|digits| *digits > 0)?;
                let scale = properties
                    .get("scale")
                    .map_or(Some(0), |scale| scale.as_u64())
                    .filter(|scale| *scale <= precision.min(MAX_DECIMAL_SCALE))?
                    as usize;
                Logical::Decimal { precision, scale }
            }
            ("big-decimal", Kind::Bytes) => Logical::BigDecimal,
            ("uuid", Kind::String | Kind::Fixed(16)) => Logical::Uuid,
            ("date", Kind::Int) => Logical::Date,
            ("time-millis", Kind::Int) => Logical::Time { digits: 3 },
            ("time-micros", Kind::Long) => Logical::Time { digits: 6 },
            (name, Kind::Long) => Logical::Timestamp {
                is_local: name.starts_with("local-"),
                digits: match name.trim_prefix("local-") {
                    "timestamp-millis" => 3,
                    "timestamp-micros" => 6,
                    "timestamp-nanos" => 9,
                    _ => return None,
                },
            },
            _ => return None,
        })
    }

    pub(super) fn is_decimal(self) -> bool {
        matches!(self, Logical::Decimal { .. } | Logical::BigDecimal)
    }

    /// Formats a value as a decimal number, a UUID or an ISO 8601 date or time. Returns `None` if
    /// the value is out of range, or is already text.
    pub fn to_text(self, token: &Token) -> Option<String> {
        match (self, token) {
            (Logical::Decimal { scale, .. }, Token::Bytes(bytes)) => decimal(bytes, scale),
            (Logical::BigDecimal, Token::Bytes(bytes)) => big_decimal::format(bytes),
            (Logical::Uuid, Token::Bytes(bytes)) => {
                let mut text = format!("{:032x}", u128::from_be_bytes((*bytes).try_into().ok()?));
                for position in [8, 13, 18, 23] {
                    text.insert(position, '-');
                }
                Some(text)
            }
            (Logical::Date, Token::Integer(days)) => date(*days),
            (Logical::Time { digits }, Token::Integer(count)) => time(*count, digits),
            (Logical::Timestamp { digits, is_local }, Token::Integer(count)) => {
                let per_day = SECONDS_PER_DAY * 10_i64.pow(digits);
                let date = date(count.div_euclid(per_day))?;
                let time = time(count.rem_euclid(per_day), digits)?;
                Some(format!("{date}T{time}{}", if is_local { "" } else { "Z" }))
            }
            _ => None,
        }
    }

    pub(super) fn to_json(self, token: &Token) -> Option<String> {
        match (self.is_decimal(), self.to_text(token), token) {
            (true, Some(number), _) => Some(number),
            // Bytes that are invalid or too many. As code points, they could look like a number.
            (true, None, Token::Bytes(bytes)) => {
                let mut text = String::from("\"0x");
                (bytes.iter())
                    .try_for_each(|byte| write!(text, "{byte:02x}"))
                    .ok()?;
                Some(text + "\"")
            }
            (_, text, _) => Some(format!("\"{}\"", text?)),
        }
    }

    /// Whether the encoder rejects `json`, the text that [`Logical::to_json`] gave for `token`.
    pub(super) fn rejects(self, token: &Token, json: &str) -> bool {
        match (self, token) {
            (Logical::BigDecimal, _) => json.starts_with('"'),
            (_, Token::Bytes(bytes)) => self.beyond_precision(bytes).is_some(),
            _ => false,
        }
    }

    /// Describes the number that a decimal's bytes stand for, if it has more digits than allowed.
    /// A number that is too long to format must fit with the most digits that its length allows.
    pub(super) fn beyond_precision(self, mut bytes: &[u8]) -> Option<String> {
        let Logical::Decimal { precision, scale } = self else {
            return None;
        };
        // Leading bytes that only repeat the sign do not count.
        while let [0, 0..0x80, ..] | [0xff, 0x80..=0xff, ..] = bytes {
            bytes = &bytes[1..];
        }
        if (bytes.len() * 8) as f64 * std::f64::consts::LOG10_2 <= precision as f64 {
            return None;
        }
        let Some(number) = decimal(bytes, scale) else {
            return Some(format!("a number of {} bytes", bytes.len()));
        };
        let significant = number.trim_start_matches(['-', '0', '.']);
        let digits = significant.bytes().filter(u8::is_ascii_digit).count();
        (digits as u64 > precision).then_some(number)
    }
}

/// Returns the work units for converting a decimal of this size, which takes quadratic time.
pub fn decimal_units(bytes: usize) -> usize {
    bytes.min(MAX_DECIMAL_BYTES).pow(2) / SQUARED_BYTES_PER_UNIT
}

/// Formats a big-endian two's complement integer, divided by 10 to the power of `scale`.
pub fn decimal(bytes: &[u8], scale: usize) -> Option<String> {
    const BASE: u64 = 1_000_000_000_000_000;
    if bytes.len() > MAX_DECIMAL_BYTES {
        return None;
    }
    let is_negative = *bytes.first()? >= 0x80;
    // The magnitude of a negative number is its complement plus one.
    let complement = if is_negative { 0xff } else { 0 };
    let steps = bytes.iter().map(|byte| (256, u64::from(byte ^ complement)));
    let mut limbs = vec![0];
    for (factor, mut carry) in steps.chain([(1, u64::from(is_negative))]) {
        for limb in &mut limbs {
            carry += *limb * factor;
            (*limb, carry) = (carry % BASE, carry / BASE);
        }
        limbs.extend((carry > 0).then_some(carry));
    }
    let mut digits = String::new();
    for limb in limbs.iter().rev() {
        write!(digits, "{limb:015}").ok()?;
    }
    let mut text = format!("{:0>1$}", digits.trim_start_matches('0'), scale + 1);
    if scale > 0 {
        text.insert(text.len() - scale, '.');
    }
    Some(if is_negative {
        format!("-{text}")
    } else {
        text
    })
}

/// Returns the number of days from the start of the year 1 to the start of `year`.
pub fn days_before(year: i64) -> i64 {
    let past = year - 1;
    past * 365 + past / 4 - past / 100 + past / 400
}

pub fn month_lengths(year: i64) -> [i64; 12] {
    let february = days_before(year + 1) - days_before(year) - 337;
    [31, february, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31]
}

/// Formats a day of the years 1 to 9999 in the Gregorian calendar.
fn date(days_since_1970: i64) -> Option<String> {
    let days = days_since_1970 + days_before(1970);
    if !(0..days_before(10_000)).contains(&days) {
        return None;
    }
    let year = (days / 366 + 1..).find(|year| days_before(year + 1) > days)?;
    let mut day = days - days_before(year) + 1;
    for (month, length) in (1..).zip(month_lengths(year)) {
        if day <= length {
            return Some(format!("{year:04}-{month:02}-{day:02}"));
        }
        day -= length;
    }
    None
}

fn time(count: i64, digits: u32) -> Option<String> {
    let per_second = 10_i64.pow(digits);
    let seconds = count.div_euclid(per_second);
    let fraction = count % per_second;
    (0..SECONDS_PER_DAY).contains(&seconds).then(|| {
        let hours = seconds / 3600;
        let minutes = seconds / 60 % 60;
        let width = digits as usize;
        format!(
            "{hours:02}:{minutes:02}:{:02}.{fraction:0width$}",
            seconds % 60
        )
    })
}
