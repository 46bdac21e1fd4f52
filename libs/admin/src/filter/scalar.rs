//! The values that a filter compares.
//!
//! Unlike in CEL, text is converted to the type of the other operand. Headers are always text, and
//! so are Protobuf's 64-bit integers in JSON, so `headers.retries > 3` could otherwise never match.

use std::borrow::Cow;
use std::cmp::Ordering;

#[derive(Clone, Debug)]
pub enum Scalar<'a> {
    Null,
    Bool(bool),
    Integer(i128),
    Float(f64),
    /// A Unix time in milliseconds.
    Time(i64),
    Text(Cow<'a, str>),
    /// A whole key or value that could not be decoded. It is only known not to be null.
    Undecodable,
}

#[derive(Clone, Copy, Debug)]
pub enum Comparison {
    Equal,
    NotEqual,
    Less,
    LessOrEqual,
    Greater,
    GreaterOrEqual,
}

impl Comparison {
    /// Values of unrelated types are unequal. They have no order, for which this returns `None`.
    pub fn holds(self, left: &Scalar, right: &Scalar) -> Option<bool> {
        if let (Scalar::Undecodable, other) | (other, Scalar::Undecodable) = (left, right)
            && !matches!(other, Scalar::Null)
        {
            return None;
        }

        let order = left.compare(right);
        Some(match self {
            Comparison::Equal => order == Some(Ordering::Equal),
            Comparison::NotEqual => order != Some(Ordering::Equal),
            Comparison::Less => order?.is_lt(),
            Comparison::LessOrEqual => order?.is_le(),
            Comparison::Greater => order?.is_gt(),
            Comparison::GreaterOrEqual => order?.is_ge(),
        })
    }
}

impl<'a> Scalar<'a> {
    pub fn text(text: &'a str) -> Self {
        Scalar::Text(Cow::Borrowed(text))
    }

    pub fn number(text: &str) -> Option<Self> {
        if let Ok(integer) = text.parse() {
            return Some(Scalar::Integer(integer));
        }
        let float: f64 = text.parse().ok()?;
        float.is_finite().then_some(Scalar::Float(float))
    }

    /// Parses a time or a date. Without a zone, it is in UTC.
    pub fn time(text: &str) -> Option<Self> {
        let parse = |text: &str| text.parse::<jiff::Timestamp>().ok();
        let time = parse(text)
            .or_else(|| parse(&format!("{text}Z")))
            .or_else(|| parse(&format!("{text}T00:00Z")))?;
        Some(Scalar::Time(time.as_millisecond()))
    }

    /// Converts a JSON value. An object or an array becomes its JSON text.
    pub fn from_json(json: &'a str) -> Option<Self> {
        match json.as_bytes().first()? {
            b'n' => Some(Scalar::Null),
            b't' | b'f' => Some(Scalar::Bool(json == "true")),
            b'{' | b'[' => Some(Scalar::text(json)),
            b'"' => Some(Scalar::Text(
                serde_json::from_str::<String>(json).ok()?.into(),
            )),
            _ => Scalar::number(json),
        }
    }

    /// Returns the text that functions such as `startsWith` test.
    pub fn into_text(self) -> Option<Cow<'a, str>> {
        match self {
            Scalar::Null | Scalar::Undecodable => None,
            Scalar::Bool(holds) => Some(holds.to_string().into()),
            Scalar::Integer(integer) => Some(integer.to_string().into()),
            Scalar::Float(float) => Some(float.to_string().into()),
            Scalar::Time(time_ms) => Some(time_ms.to_string().into()),
            Scalar::Text(text) => Some(text),
        }
    }

    pub fn text_bytes(&self) -> usize {
        match self {
            Scalar::Text(text) => text.len(),
            _ => 0,
        }
    }

    pub fn compare(&self, other: &Scalar) -> Option<Ordering> {
        use Scalar::{Bool, Integer, Null, Text, Time};
        match (self, other) {
            (Null, Null) => Some(Ordering::Equal),
            (Bool(left), Bool(right)) => Some(left.cmp(right)),
            (Integer(left), Integer(right)) => Some(left.cmp(right)),
            (Text(left), Text(right)) => Some(left.as_bytes().cmp(right.as_bytes())),

            (Text(_), Null) => None,
            (Text(text), Bool(_)) => Bool(text.parse().ok()?).compare(other),
            (Text(text), Time(_)) => Scalar::number(text)
                .or_else(|| Scalar::time(text))?
                .compare(other),
            (Text(text), _) => Scalar::number(text)?.compare(other),
            (_, Text(_)) => other.compare(self).map(Ordering::reverse),

            _ => self.as_float()?.partial_cmp(&other.as_float()?),
        }
    }

    fn as_float(&self) -> Option<f64> {
        match self {
            Scalar::Integer(integer) => Some(*integer as f64),
            Scalar::Float(float) => Some(*float),
            Scalar::Time(time_ms) => Some(*time_ms as f64),
            _ => None,
        }
    }
}
