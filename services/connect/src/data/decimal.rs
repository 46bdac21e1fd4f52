//! Exact decimal numbers, and their conversion from JSON's numbers and from Connect's bytes.

use super::Value;
use std::fmt::{self, Write as _};

/// Bounds the quadratic cost of converting bytes. PostgreSQL's largest number, with 131,072 digits
/// before the point and 16,383 after it, has 61,230 bytes.
const MAX_BYTES: usize = 61_440;
/// Bounds the zeros that a scale adds to a text. Beyond it, the text has an exponent.
const MAX_PADDING: usize = 1000;
/// A double reproduces every number with this many digits, unless its exponent is extreme.
const DOUBLE_DIGITS: usize = 15;

/// An integer that is multiplied by 10 to the power of `-scale`, like Java's `BigDecimal`.
#[derive(Debug)]
pub struct Decimal {
    is_negative: bool,
    /// The integer's digits without leading zeros, so that zero has none.
    digits: String,
    scale: i64,
}

impl Decimal {
    /// Parses a valid JSON number.
    pub fn from_number(text: &str) -> Result<Decimal, String> {
        let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
        let exponent = exponent
            .parse::<i32>()
            .map_err(|_| "the exponent of a number is out of range")?;
        let fraction = mantissa
            .split_once('.')
            .map_or("", |(_, fraction)| fraction);
        Ok(Decimal {
            is_negative: text.starts_with('-'),
            digits: significant_digits(mantissa).collect(),
            scale: fraction.len() as i64 - i64::from(exponent),
        })
    }

    /// Converts Connect's encoding of the integer, which is big-endian two's complement.
    pub fn from_bytes(bytes: &[u8], scale: i64) -> Result<Decimal, String> {
        const BASE: u64 = 1_000_000_000;
        if bytes.len() > MAX_BYTES {
            return Err(format!("a decimal has more than {MAX_BYTES} bytes"));
        }
        let is_negative = bytes.first().is_some_and(|first| *first >= 0x80);
        // Groups of nine digits, the least significant first.
        let mut groups = Vec::new();
        let mut shift_and_add = |bits: usize, mut carry: u64| {
            for group in &mut groups {
                carry += *group << bits;
                (*group, carry) = (carry % BASE, carry / BASE);
            }
            while carry > 0 {
                groups.push(carry % BASE);
                carry /= BASE;
            }
        };
        // The magnitude of a negative number is its complement plus one.
        let flip = if is_negative { 0xff } else { 0 };
        for chunk in bytes.chunks(4) {
            let word = (chunk.iter()).fold(0, |word, byte| word << 8 | u64::from(byte ^ flip));
            shift_and_add(8 * chunk.len(), word);
        }
        shift_and_add(0, is_negative.into());
        let mut digits = String::with_capacity(9 * groups.len());
        for group in groups.iter().rev() {
            let width = if digits.is_empty() { 0 } else { 9 };
            write!(digits, "{group:0width$}").expect("a string grows");
        }
        Ok(Decimal {
            is_negative,
            digits,
            scale,
        })
    }

    /// Adds or removes trailing zeros to come as close to `scale` as the value allows.
    pub fn rescale(&mut self, scale: i64) {
        let change = scale.saturating_sub(self.scale);
        let count = usize::try_from(change.unsigned_abs()).unwrap_or(usize::MAX);
        if self.digits.is_empty() {
            self.scale = scale;
        } else if change < 0 {
            let zeros = self.digits.len() - self.digits.trim_end_matches('0').len();
            self.digits.truncate(self.digits.len() - zeros.min(count));
            self.scale -= zeros.min(count) as i64;
        } else if count <= MAX_PADDING {
            self.digits.extend(std::iter::repeat_n('0', count));
            self.scale = scale;
        }
    }

    /// Returns the value if it is a whole number of 64 bits.
    pub fn into_integer(mut self) -> Option<i64> {
        self.rescale(0);
        self.to_string().parse().ok()
    }
}

/// Writes a valid JSON number that keeps the scale.
impl fmt::Display for Decimal {
    fn fmt(&self, output: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (sign, digits) = match (&*self.digits, self.is_negative) {
            ("", _) => ("", "0"),
            (digits, true) => ("-", digits),
            (digits, false) => ("", digits),
        };
        match usize::try_from(self.scale) {
            Ok(0) => write!(output, "{sign}{digits}"),
            Ok(scale) if scale < digits.len() => {
                let (whole, fraction) = digits.split_at(digits.len() - scale);
                write!(output, "{sign}{whole}.{fraction}")
            }
            Ok(scale) if scale - digits.len() <= MAX_PADDING => {
                let zeros = scale - digits.len();
                write!(output, "{sign}0.{:0<zeros$}{digits}", "")
            }
            _ => write!(output, "{sign}{digits}e{}", -i128::from(self.scale)),
        }
    }
}

/// Returns the first of `Integer`, `Float` and `Number` that keeps a valid JSON number's value.
/// An integer is never a `Float`, except for `-0`.
pub fn number_value(text: &str) -> Value {
    let has_exponent = text.bytes().any(|byte| matches!(byte, b'e' | b'E'));
    if !has_exponent && !text.contains('.') && text != "-0" {
        return (text.parse()).map_or_else(|_| Value::Number(text.to_owned()), Value::Integer);
    }
    let is_short = !has_exponent && text.len() <= DOUBLE_DIGITS + ".".len();
    match text.parse() {
        Ok(float) if is_short || is_written_as(float, text) => Value::Float(float),
        _ => Value::Number(text.to_owned()),
    }
}

/// Returns whether the JSON text of `float` has the value of `text`, from which it was parsed.
fn is_written_as(float: f64, text: &str) -> bool {
    float.is_finite() && has_same_digits(shortest_text(float, &mut [0; 32]), text)
}

/// Returns whether two numbers have the same digits, apart from leading and trailing zeros. Two
/// texts of one float cannot differ by a power of ten, so this tells whether they are equal.
pub fn has_same_digits(left: &str, right: &str) -> bool {
    let (mut left, mut right) = (significant_digits(left), significant_digits(right));
    loop {
        match (left.next(), right.next()) {
            (None, None) => return true,
            (left, right) if left.unwrap_or('0') != right.unwrap_or('0') => return false,
            _ => {}
        }
    }
}

/// Writes a float as JSON, without allocating.
pub fn shortest_text(float: impl serde::Serialize, buffer: &mut [u8; 32]) -> &str {
    let mut cursor = std::io::Cursor::new(&mut buffer[..]);
    serde_json::to_writer(&mut cursor, &float).expect("a float has at most 24 characters");
    let length = cursor.position() as usize;
    str::from_utf8(&buffer[..length]).expect("JSON is UTF-8")
}

/// Returns the digits of a number's mantissa, without leading zeros.
pub fn significant_digits(number: &str) -> impl Iterator<Item = char> {
    let mantissa = number.chars().take_while(|char| !matches!(char, 'e' | 'E'));
    mantissa
        .filter(char::is_ascii_digit)
        .skip_while(|digit| *digit == '0')
}
