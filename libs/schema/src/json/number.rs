//! Exact arithmetic on JSON numbers, which may be 64-bit integers or floats.
//!
//! The keywords `minimum`, `maximum` and `multipleOf` use it. Whole numbers are compared as 128-bit
//! integers, because a conversion to `f64` would round those beyond 2^53.

use serde_json::Number;
use std::cmp::Ordering;

pub fn as_integer(number: &Number) -> Option<i128> {
    let whole = |float: &f64| float.fract() == 0.0 && float.abs() < 1e38;
    (number.as_i128()).or_else(|| number.as_f64().filter(whole).map(|float| float as i128))
}

pub fn is_integer(number: &Number) -> bool {
    number.as_f64().is_some_and(|float| float.fract() == 0.0)
}

pub fn compare(a: &Number, b: &Number) -> Ordering {
    match (as_integer(a), as_integer(b)) {
        (Some(a), Some(b)) => a.cmp(&b),
        _ => (a.as_f64().partial_cmp(&b.as_f64())).unwrap_or(Ordering::Equal),
    }
}

/// Returns whether `value` is a multiple of `divisor`. It works on decimal digits, because in
/// binary floating point 0.3 is not a multiple of 0.1.
pub fn is_multiple(value: &Number, divisor: &Number) -> bool {
    let (Some((digits, exponent)), Some((modulus, divisor_exponent))) =
        (decimal(value), decimal(divisor))
    else {
        return false;
    };
    if digits == 0 || modulus == 0 || exponent < divisor_exponent {
        return digits == 0;
    }
    // The modulus has at most 64 factors of 2 or 5, so further factors of 10 change nothing.
    let shifts = (exponent - divisor_exponent).min(64);
    (0..shifts).fold(digits % modulus, |rest, _| rest * 10 % modulus) == 0
}

/// Returns the magnitude as digits without trailing zeros, and a power of ten.
fn decimal(number: &Number) -> Option<(u128, i32)> {
    let text = match number.as_i128() {
        Some(integer) => format!("{:e}", integer.unsigned_abs()),
        None => format!("{:e}", number.as_f64()?.abs()),
    };
    let (mantissa, exponent) = text.split_once('e')?;
    let digits = mantissa.replace('.', "");
    let exponent = exponent.parse::<i32>().ok()? + 1 - digits.len() as i32;
    Some((digits.parse().ok()?, exponent))
}

/// A minimum or a maximum for numbers, which may exclude the limit itself.
#[derive(Clone, PartialEq)]
pub struct Bound {
    pub limit: Number,
    pub exclusive: bool,
    /// How admitted numbers compare to the limit: `Greater` for a minimum.
    pub side: Ordering,
}

impl Bound {
    pub fn keyword(&self) -> &'static str {
        match (self.side, self.exclusive) {
            (Ordering::Greater, false) => "minimum",
            (Ordering::Greater, true) => "exclusiveMinimum",
            (_, false) => "maximum",
            (_, true) => "exclusiveMaximum",
        }
    }

    pub fn admits(&self, number: &Number) -> bool {
        let ordering = compare(number, &self.limit);
        ordering == self.side || (ordering.is_eq() && !self.exclusive)
    }

    /// Whether every number, or every integer, within this bound is also within `other`.
    pub fn implies(&self, other: &Bound, only_integers: bool) -> bool {
        if self.side != other.side {
            return false;
        }
        let first_integer = as_integer(&self.limit)
            .filter(|_| only_integers && self.exclusive)
            .and_then(|limit| Number::from_i128(limit + self.side as i128));
        other.admits(first_integer.as_ref().unwrap_or(&self.limit))
            || (self.exclusive && compare(&self.limit, &other.limit).is_eq())
    }
}
