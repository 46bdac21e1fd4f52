//! Converts between the bytes of a `big-decimal` and the text of a number.
//!
//! Unlike a `decimal`, each value has its own scale. Its bytes hold two values in Avro's encoding:
//! the unscaled number as `bytes`, and the scale as an `int`. The text keeps the scale, so `1.50`
//! and `1.5` are different values.

use super::binary::{push_long, split_long};
use super::logical::{self, MAX_DECIMAL_BYTES};
use super::logical_input::{self, is_digits};

/// A larger scale is shown as an exponent, so that a few bytes cannot expand to many zeros.
const MAX_PLAIN_SCALE: usize = 64;

/// Returns the unscaled number and the scale, or `None` if the bytes are no `big-decimal`.
pub fn split(mut bytes: &[u8]) -> Option<(&[u8], i32)> {
    let length = usize::try_from(split_long(&mut bytes).ok()?).ok()?;
    let unscaled = bytes.split_off(..length)?;
    let scale = i32::try_from(split_long(&mut bytes).ok()?).ok()?;
    (length > 0 && bytes.is_empty()).then_some((unscaled, scale))
}

/// Returns the bytes for an unscaled number and its scale. It is the inverse of [`split`].
pub fn join(unscaled: &[u8], scale: i32) -> Vec<u8> {
    let mut bytes = Vec::new();
    push_long(&mut bytes, unscaled.len() as i64);
    bytes.extend(unscaled);
    push_long(&mut bytes, scale.into());
    bytes
}

pub(super) fn format(bytes: &[u8]) -> Option<String> {
    let (unscaled, scale) = split(bytes)?;
    if let Ok(scale @ 0..=MAX_PLAIN_SCALE) = usize::try_from(scale) {
        return logical::decimal(unscaled, scale);
    }
    let digits = logical::decimal(unscaled, 0)?;
    Some(format!("{digits}e{}", -i64::from(scale)))
}

/// Returns the bytes for the text of a number, with the scale that the text has.
pub fn parse(text: &str) -> Option<Vec<u8>> {
    let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
    let (whole, fraction) = match mantissa.split_once('.') {
        Some((whole, fraction)) => is_digits(fraction).then_some((whole, fraction))?,
        None => (mantissa, ""),
    };
    if !is_digits(whole.trim_prefix('-')) {
        return None;
    }
    let scale = (fraction.len() as i64).checked_sub(exponent.parse().ok()?)?;
    let unscaled = logical_input::decimal(&[whole, fraction].concat(), u64::MAX, 0)
        .filter(|unscaled| unscaled.len() <= MAX_DECIMAL_BYTES)?;
    Some(join(&unscaled, i32::try_from(scale).ok()?))
}
