//! A decoder for pushed metrics, which are an OpenTelemetry (OTLP 1) `MetricsData` protobuf
//! message.
//!
//! The payload is traversed in place. Whatever lengths it claims, only the attributes of one data
//! point are allocated at a time.

use bytes::Buf as _;
use millrace_common::varint;
use std::borrow::Cow;

/// Maximum length of a data point's formatted attributes. Beyond it, the [`Sample`] has no
/// attributes.
const MAX_ATTRIBUTES_BYTES: usize = 300;

/// The longest metric name that is stored. A longer name is cut to just above this length, because
/// it is copied for each data point.
pub const MAX_NAME_BYTES: usize = 200;

const TEMPORALITY_DELTA: u64 = 1;

#[derive(Clone, Copy, Debug, PartialEq, thiserror::Error)]
#[error("the payload is not valid OTLP metrics")]
pub struct MalformedPayload;

#[derive(Clone, Debug, PartialEq)]
pub struct Sample<'a> {
    pub metric: Cow<'a, str>,
    /// Comma-separated `name=value` pairs in the client's order, or `None` if they are too long.
    pub attributes: Option<String>,
    pub value: Value,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Value {
    Gauge(f64),
    /// A cumulative sum since the client started.
    Total(f64),
    /// The increase since the client's last push.
    Delta(f64),
}

/// Calls `emit` for every data point in a payload. Some points may have been emitted before an
/// error is returned.
pub fn walk<'a>(
    payload: &'a [u8],
    emit: &mut dyn FnMut(Sample<'a>),
) -> Result<(), MalformedPayload> {
    for_each_message(payload, 1, &mut |resource| {
        for_each_message(resource, 2, &mut |scope| {
            for_each_message(scope, 2, &mut |metric| walk_metric(metric, emit))
        })
    })
}

fn walk_metric<'a>(
    metric: &'a [u8],
    emit: &mut dyn FnMut(Sample<'a>),
) -> Result<(), MalformedPayload> {
    let mut name = "";
    for field in Fields(metric) {
        if let (1, Field::Bytes(bytes)) = field? {
            name = std::str::from_utf8(bytes).map_err(|_| MalformedPayload)?;
        }
    }
    let name = &name[..name.ceil_char_boundary(MAX_NAME_BYTES + 1)];
    for field in Fields(metric) {
        match field? {
            (5, Field::Bytes(gauge)) => walk_gauge(gauge, name, emit)?,
            (7, Field::Bytes(sum)) => walk_sum(sum, name, emit)?,
            (9, Field::Bytes(histogram)) => walk_histogram(histogram, name, emit)?,
            _ => {}
        }
    }
    Ok(())
}

fn walk_gauge<'a>(
    gauge: &'a [u8],
    name: &'a str,
    emit: &mut dyn FnMut(Sample<'a>),
) -> Result<(), MalformedPayload> {
    for_each_message(gauge, 1, &mut |point| {
        if let Some(number) = number(point)? {
            emit(sample(name.into(), point, 7, Value::Gauge(number))?);
        }
        Ok(())
    })
}

fn walk_sum<'a>(
    sum: &'a [u8],
    name: &'a str,
    emit: &mut dyn FnMut(Sample<'a>),
) -> Result<(), MalformedPayload> {
    let is_delta = varint_field(sum, 2)? == TEMPORALITY_DELTA;
    let is_monotonic = varint_field(sum, 3)? != 0;
    for_each_message(sum, 1, &mut |point| {
        if let Some(number) = number(point)? {
            let value = match (is_monotonic, is_delta) {
                (false, _) => Value::Gauge(number),
                (true, true) => Value::Delta(number),
                (true, false) => Value::Total(number),
            };
            emit(sample(name.into(), point, 7, value)?);
        }
        Ok(())
    })
}

/// Emits a histogram's count and sum.
fn walk_histogram<'a>(
    histogram: &'a [u8],
    name: &'a str,
    emit: &mut dyn FnMut(Sample<'a>),
) -> Result<(), MalformedPayload> {
    let is_delta = varint_field(histogram, 2)? == TEMPORALITY_DELTA;
    let value = |number| {
        if is_delta {
            Value::Delta(number)
        } else {
            Value::Total(number)
        }
    };
    for_each_message(histogram, 1, &mut |point| {
        // As always in protobuf, the last value of a repeated scalar field wins.
        let mut count = None;
        let mut sum = None;
        for field in Fields(point) {
            match field? {
                (4, Field::Fixed64(number)) => count = Some(("count", number as f64)),
                (5, Field::Fixed64(bits)) => sum = Some(("sum", f64::from_bits(bits))),
                _ => {}
            }
        }
        for (suffix, number) in count.into_iter().chain(sum) {
            let name = Cow::Owned(format!("{name}.{suffix}"));
            emit(sample(name, point, 9, value(number))?);
        }
        Ok(())
    })
}

fn number(point: &[u8]) -> Result<Option<f64>, MalformedPayload> {
    let mut number = None;
    for field in Fields(point) {
        match field? {
            (4, Field::Fixed64(bits)) => number = Some(f64::from_bits(bits)),
            (6, Field::Fixed64(integer)) => number = Some(integer.cast_signed() as f64),
            _ => {}
        }
    }
    Ok(number)
}

fn sample<'a>(
    metric: Cow<'a, str>,
    point: &[u8],
    attributes: u64,
    value: Value,
) -> Result<Sample<'a>, MalformedPayload> {
    let mut text = Some(String::new());
    for_each_message(point, attributes, &mut |pair| {
        let (key, value) = attribute(pair)?;
        if let Some(joined) = &mut text {
            let separator = if joined.is_empty() { "" } else { "," };
            if joined.len() + key.len() + value.len() + 2 <= MAX_ATTRIBUTES_BYTES {
                joined.extend([separator, key, "=", &value])
            } else {
                text = None
            }
        }
        Ok(())
    })?;
    Ok(Sample {
        metric,
        attributes: text,
        value,
    })
}

/// Decodes an attribute. List and byte values are returned as empty strings.
fn attribute(pair: &[u8]) -> Result<(&str, Cow<'_, str>), MalformedPayload> {
    let text = |bytes| std::str::from_utf8(bytes).map_err(|_| MalformedPayload);
    let mut key = "";
    let mut formatted = Cow::Borrowed("");
    for field in Fields(pair) {
        match field? {
            (1, Field::Bytes(bytes)) => key = text(bytes)?,
            (2, Field::Bytes(any)) => {
                for field in Fields(any) {
                    formatted = match field? {
                        (1, Field::Bytes(bytes)) => text(bytes)?.into(),
                        (2, Field::Varint(flag)) => (flag != 0).to_string().into(),
                        (3, Field::Varint(integer)) => integer.cast_signed().to_string().into(),
                        (4, Field::Fixed64(bits)) => f64::from_bits(bits).to_string().into(),
                        _ => formatted,
                    };
                }
            }
            _ => {}
        }
    }
    Ok((key, formatted))
}

fn varint_field(message: &[u8], field_number: u64) -> Result<u64, MalformedPayload> {
    let mut found = 0;
    for field in Fields(message) {
        if let (number, Field::Varint(value)) = field?
            && number == field_number
        {
            found = value;
        }
    }
    Ok(found)
}

/// Calls `visit` for each embedded message in the given field of `message`.
fn for_each_message<'a>(
    message: &'a [u8],
    field_number: u64,
    visit: &mut dyn FnMut(&'a [u8]) -> Result<(), MalformedPayload>,
) -> Result<(), MalformedPayload> {
    for field in Fields(message) {
        if let (number, Field::Bytes(bytes)) = field?
            && number == field_number
        {
            visit(bytes)?;
        }
    }
    Ok(())
}

enum Field<'a> {
    Varint(u64),
    Fixed64(u64),
    Bytes(&'a [u8]),
    Fixed32,
}

/// Iterates over a protobuf message's fields in order.
struct Fields<'a>(&'a [u8]);

impl<'a> Fields<'a> {
    fn next_field(&mut self) -> Result<(u64, Field<'a>), MalformedPayload> {
        let key = self.varint()?;
        let number = key >> 3;
        if number == 0 {
            return Err(MalformedPayload);
        }
        let field = match key & 7 {
            0 => Field::Varint(self.varint()?),
            1 => Field::Fixed64(self.0.try_get_u64_le().map_err(|_| MalformedPayload)?),
            2 => {
                let length = usize::try_from(self.varint()?).map_err(|_| MalformedPayload)?;
                Field::Bytes(self.take(length)?)
            }
            5 => {
                self.take(4)?;
                Field::Fixed32
            }
            _ => return Err(MalformedPayload),
        };
        Ok((number, field))
    }

    fn take(&mut self, count: usize) -> Result<&'a [u8], MalformedPayload> {
        self.0.split_off(..count).ok_or(MalformedPayload)
    }

    fn varint(&mut self) -> Result<u64, MalformedPayload> {
        varint::get(&mut self.0).ok_or(MalformedPayload)
    }
}

impl<'a> Iterator for Fields<'a> {
    type Item = Result<(u64, Field<'a>), MalformedPayload>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.0.is_empty() {
            return None;
        }
        let field = self.next_field();
        if field.is_err() {
            self.0 = &[];
        }
        Some(field)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use proptest::prelude::*;

    fn field(number: u8, data: &[u8]) -> Vec<u8> {
        let mut field = vec![number << 3 | 2];
        varint::put(&mut field, data.len() as u64);
        field.extend(data);
        field
    }

    fn payload(name: &str, kind: u8, data: &[u8]) -> Vec<u8> {
        let metric = [field(1, name.as_bytes()), field(kind, data)].concat();
        field(1, &field(2, &field(2, &metric)))
    }

    fn samples(payload: &[u8]) -> Result<Vec<String>, MalformedPayload> {
        let mut lines = Vec::new();
        walk(payload, &mut |sample: Sample<'_>| {
            let attributes = sample.attributes.unwrap_or_default();
            lines.push(format!(
                "{}{{{attributes}}} {:?}",
                sample.metric, sample.value
            ));
        })?;
        Ok(lines)
    }

    fn point(value: f64, attributes: &[(&str, &str)]) -> Vec<u8> {
        let mut point = vec![4 << 3 | 1];
        point.extend(value.to_le_bytes());
        for (key, value) in attributes {
            let any = field(1, value.as_bytes());
            point.extend(field(
                7,
                &[field(1, key.as_bytes()), field(2, &any)].concat(),
            ));
        }
        point
    }

    #[test]
    fn gauges_sums_and_histograms_are_decoded() {
        let labels = [("a", "x"), ("b", "y")];
        let gauge = payload("g", 5, &field(1, &point(1.5, &labels)));
        assert_eq!(samples(&gauge).unwrap(), ["g{a=x,b=y} Gauge(1.5)"]);
        let sum =
            |flags: &[u8]| payload("s", 7, &[&field(1, &point(2.0, &[]))[..], flags].concat());
        let delta = sum(&[0x10, 1, 0x18, 1]);
        assert_eq!(samples(&delta).unwrap(), ["s{} Delta(2.0)"]);
        let total = sum(&[0x10, 2, 0x18, 1]);
        assert_eq!(samples(&total).unwrap(), ["s{} Total(2.0)"]);
        assert_eq!(samples(&sum(&[0x10, 2])).unwrap(), ["s{} Gauge(2.0)"]);
        let mut integer = vec![6 << 3 | 1];
        integer.extend((-3i64).to_le_bytes());
        let gauge = payload("g", 5, &field(1, &integer));
        assert_eq!(samples(&gauge).unwrap(), ["g{} Gauge(-3.0)"]);
        let mut counted = vec![4 << 3 | 1];
        counted.extend(7u64.to_le_bytes());
        counted.push(5 << 3 | 1);
        counted.extend(2.5f64.to_le_bytes());
        let histogram = payload("h", 9, &[&field(1, &counted)[..], &[0x10, 2]].concat());
        assert_eq!(
            samples(&histogram).unwrap(),
            ["h.count{} Total(7.0)", "h.sum{} Total(2.5)"]
        );
        assert_eq!(samples(&[]), Ok(Vec::new()));
    }

    #[test]
    fn truncated_payload_is_malformed() {
        let good = payload("g", 5, &field(1, &point(1.5, &[("a", "x")])));
        for length in 1..good.len() {
            assert_eq!(samples(&good[..length]), Err(MalformedPayload), "{length}");
        }
        assert_eq!(samples(&[0xff; 4]), Err(MalformedPayload));
        assert_eq!(samples(&payload("g", 5, &[0x0b])), Err(MalformedPayload));
    }

    #[test]
    fn long_name_and_repeated_fields_are_not_multiplied() {
        let counts = [4 << 3 | 1, 1, 0, 0, 0, 0, 0, 0, 0].repeat(5_000);
        let samples = samples(&payload(&"n".repeat(20_000), 9, &field(1, &counts))).unwrap();
        assert_eq!(samples.len(), 1);
        assert_eq!(
            samples[0],
            "n".repeat(MAX_NAME_BYTES + 1) + ".count{} Total(1.0)"
        );
    }

    proptest! {
        #[test]
        fn arbitrary_bytes_never_panic(bytes in prop::collection::vec(any::<u8>(), 0..300)) {
            let _ = samples(&bytes);
            let _ = samples(&[&[0x0a, 100, 0x12, 98, 0x12, 96][..], &bytes].concat());
        }
    }
}
