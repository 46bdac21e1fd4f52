//! Parses the text that `logical.rs` formats: decimal numbers, UUIDs and ISO 8601 dates and times.
//!
//! Nothing is rounded. Text with more digits than its type can hold is rejected.

use super::logical::{MAX_DECIMAL_BYTES, SECONDS_PER_DAY, days_before, month_lengths};
use super::{Logical, big_decimal};

/// No number with more digits fits into [`MAX_DECIMAL_BYTES`].
const MAX_DECIMAL_DIGITS: u64 = 1233;

impl Logical {
    /// Describes the accepted text, for an error message.
    pub(super) fn expectation(self) -> String {
        match self {
            Logical::Decimal { precision, scale } => format!(
                "a decimal with at most {} digits before the point and {scale} after it",
                precision - scale as u64
            ),
            Logical::BigDecimal => "a decimal such as 35.99".to_owned(),
            Logical::Uuid => "a UUID such as \"123e4567-e89b-12d3-a456-426614174000\"".to_owned(),
            Logical::Date => "a date such as \"2024-05-06\"".to_owned(),
            Logical::Time { digits } => {
                format!("a time such as \"12:30:00\", with at most {digits} fractional digits")
            }
            Logical::Timestamp { digits, is_local } => format!(
                "a time such as \"2024-05-06T12:30:00{}\", with at most {digits} fractional digits",
                if is_local { "" } else { "Z" }
            ),
        }
    }

    /// Parses a date or a time to the number that Avro stores.
    pub(super) fn parse_integer(self, text: &str) -> Option<i64> {
        match self {
            Logical::Date => date(text),
            Logical::Time { digits } => time(text, digits),
            Logical::Timestamp { digits, is_local } => timestamp(text, digits, is_local),
            Logical::Decimal { .. } | Logical::BigDecimal | Logical::Uuid => None,
        }
    }

    /// Parses a decimal or a UUID to the bytes that Avro stores. `size` is that of a fixed type.
    pub fn parse_bytes(self, text: &str, size: Option<usize>) -> Option<Vec<u8>> {
        let has_text = |length: usize| (1..=MAX_DECIMAL_BYTES).contains(&length);
        match (self, text.strip_prefix("0x")) {
            (Logical::BigDecimal, _) => big_decimal::parse(text),
            (Logical::Uuid, _) => {
                let is_grouped = text.split('-').map(str::len).eq([8, 4, 4, 4, 12]);
                is_grouped.then(|| hexadecimal(&text.replace('-', "")))?
            }
            // This form is only for bytes that are not shown as a number.
            (Logical::Decimal { .. }, Some(digits)) => hexadecimal(digits)
                .filter(|bytes| !has_text(bytes.len()) && self.beyond_precision(bytes).is_none()),
            (Logical::Decimal { precision, scale }, None) => {
                let mut bytes = decimal(text, precision, scale)?;
                let size = Some(size.unwrap_or(bytes.len())).filter(|size| has_text(*size))?;
                let sign = if bytes[0] >= 0x80 { 0xff } else { 0 };
                let padding = std::iter::repeat_n(sign, size.checked_sub(bytes.len())?);
                bytes.splice(..0, padding);
                Some(bytes)
            }
            _ => None,
        }
    }
}

pub fn is_digits(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

fn hexadecimal(text: &str) -> Option<Vec<u8>> {
    let digit = |byte: &u8| char::from(*byte).to_digit(16);
    let pairs = text.as_bytes().chunks(2);
    pairs
        .map(|pair| Some((digit(pair.first()?)? * 16 + digit(pair.get(1)?)?) as u8))
        .collect()
}

/// Returns a number times 10 to the power of `scale`, in the fewest bytes of two's complement.
pub fn decimal(text: &str, precision: u64, scale: usize) -> Option<Vec<u8>> {
    let unsigned = text.trim_prefix('-');
    let (mantissa, exponent) = unsigned.split_once(['e', 'E']).unwrap_or((unsigned, "0"));
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, "0"));
    let exponent = i64::from(exponent.parse::<i32>().ok()?);
    if !is_digits(whole) || !is_digits(fraction) {
        return None;
    }
    let digits = [whole, fraction].concat();
    let digits = digits.trim_end_matches('0');
    let zeros = whole.len() as i64 + exponent + scale as i64 - digits.len() as i64;
    let digits = digits.trim_start_matches('0');
    if digits.is_empty() {
        return Some(vec![0]);
    }
    let zeros = usize::try_from(zeros).ok()?;
    if (digits.len() + zeros) as u64 > precision.min(MAX_DECIMAL_DIGITS) {
        return None;
    }
    let digits = digits.to_owned() + &"0".repeat(zeros);
    Some(twos_complement(&digits, text.starts_with('-')))
}

/// Converts the digits of a magnitude that is not zero.
fn twos_complement(digits: &str, is_negative: bool) -> Vec<u8> {
    const DIGITS_PER_STEP: usize = 15;
    // The least significant byte comes first until the end.
    let mut bytes: Vec<u8> = Vec::new();
    for chunk in digits.as_bytes().chunks(DIGITS_PER_STEP) {
        let factor = 10_u64.pow(chunk.len() as u32);
        let mut carry = (chunk.iter()).fold(0, |sum, digit| sum * 10 + u64::from(digit - b'0'));
        for byte in &mut bytes {
            carry += u64::from(*byte) * factor;
            (*byte, carry) = (carry as u8, carry >> 8);
        }
        while carry > 0 {
            bytes.push(carry as u8);
            carry >>= 8;
        }
    }
    if is_negative {
        let mut has_carry = true;
        for byte in &mut bytes {
            (*byte, has_carry) = (!*byte).overflowing_add(has_carry.into());
        }
    }
    if bytes
        .last()
        .is_some_and(|top| (*top >= 0x80) != is_negative)
    {
        bytes.push(if is_negative { 0xff } else { 0 });
    }
    bytes.reverse();
    bytes
}

/// Parses numbers that have the given widths and are joined by `separator`.
fn numbers<const N: usize>(text: &str, separator: char, widths: [usize; N]) -> Option<[i64; N]> {
    let mut parts = text.split(separator);
    let mut numbers = [0; N];
    for (number, width) in numbers.iter_mut().zip(widths) {
        let part = parts
            .next()
            .filter(|part| part.len() == width && is_digits(part));
        *number = part?.parse().ok()?;
    }
    parts.next().is_none().then_some(numbers)
}

fn date(text: &str) -> Option<i64> {
    let [year, month, day] = numbers(text, '-', [4, 2, 2])?;
    let lengths = month_lengths(year);
    let (length, earlier) = lengths.get(..month as usize)?.split_last()?;
    let first_of_month = days_before(year) + earlier.iter().sum::<i64>() - days_before(1970);
    (year >= 1 && (1..=*length).contains(&day)).then_some(first_of_month + day - 1)
}

fn time(text: &str, digits: u32) -> Option<i64> {
    let (clock, fraction) = text.split_once('.').unwrap_or((text, "0"));
    let [hours, minutes, seconds] = numbers(clock, ':', [2, 2, 2])?;
    let significant = fraction.trim_end_matches('0');
    let width = digits as usize;
    if hours > 23 || minutes > 59 || seconds > 59 {
        return None;
    }
    if !is_digits(fraction) || significant.len() > width {
        return None;
    }
    let fraction: i64 = format!("{significant:0<width$}").parse().ok()?;
    Some((hours * 3600 + minutes * 60 + seconds) * 10_i64.pow(digits) + fraction)
}

/// A local timestamp has no zone. Any other must end in `Z` or in an offset such as `+02:00`.
fn timestamp(text: &str, digits: u32, is_local: bool) -> Option<i64> {
    let (day, rest) = text.split_once('T')?;
    let (clock, zone) = rest.split_at(rest.find(['Z', '+', '-']).unwrap_or(rest.len()));
    let offset_seconds = match (zone, is_local) {
        ("", true) | ("Z", false) => 0,
        (_, true) => return None,
        (_, false) => {
            let [hours, minutes] = numbers(zone.strip_prefix(['+', '-'])?, ':', [2, 2])?;
            let sign = if zone.starts_with('-') { -1 } else { 1 };
            (hours < 24 && minutes < 60).then_some(sign * (hours * 3600 + minutes * 60))?
        }
    };
    let seconds = i128::from(date(day)? * SECONDS_PER_DAY - offset_seconds);
    i64::try_from(seconds * 10_i128.pow(digits) + i128::from(time(clock, digits)?)).ok()
}
