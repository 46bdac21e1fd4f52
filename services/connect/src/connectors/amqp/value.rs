//! Converts AMQP's types to Connect's values, without losing a digit or an entry.

use crate::data::Value;
use fe2o3_amqp::types::primitives::Value as AmqpValue;
use std::collections::HashSet;

pub fn convert(value: AmqpValue) -> Value {
    let list = |items: Vec<AmqpValue>| Value::Array(items.into_iter().map(convert).collect());
    match value {
        AmqpValue::Null => Value::Null,
        AmqpValue::Bool(value) => Value::Boolean(value),
        AmqpValue::Ubyte(number) => Value::Integer(number.into()),
        AmqpValue::Ushort(number) => Value::Integer(number.into()),
        AmqpValue::Uint(number) => Value::Integer(number.into()),
        AmqpValue::Ulong(number) => {
            i64::try_from(number).map_or_else(|_| Value::Number(number.to_string()), Value::Integer)
        }
        AmqpValue::Byte(number) => Value::Integer(number.into()),
        AmqpValue::Short(number) => Value::Integer(number.into()),
        AmqpValue::Int(number) => Value::Integer(number.into()),
        AmqpValue::Long(number) => Value::Integer(number),
        // Widening the float would turn 0.1 into 0.10000000149011612.
        AmqpValue::Float(number) => {
            Value::Float(number.0.to_string().parse().unwrap_or(number.0.into()))
        }
        AmqpValue::Double(number) => Value::Float(number.0),
        AmqpValue::Decimal32(number) => decimal(number.as_inner(), 8, 101, 7),
        AmqpValue::Decimal64(number) => decimal(number.as_inner(), 10, 398, 16),
        AmqpValue::Decimal128(number) => decimal(number.as_inner(), 14, 6176, 34),
        AmqpValue::Timestamp(time) => Value::Integer(time.milliseconds()),
        AmqpValue::Char(character) => Value::Text(character.into()),
        AmqpValue::Uuid(id) => Value::Text(format!("{id:x}")),
        AmqpValue::String(text) => Value::Text(text),
        AmqpValue::Symbol(symbol) => Value::Text(symbol.0),
        AmqpValue::Binary(bytes) => Value::Bytes(bytes.into_vec().into()),
        AmqpValue::List(items) => list(items),
        AmqpValue::Array(items) => list(items.0),
        AmqpValue::Map(entries) => map(Vec::from_iter(
            entries
                .into_iter()
                .map(|(key, value)| (convert(key), convert(value))),
        )),
        AmqpValue::Described(described) => convert(described.value),
    }
}

/// Returns an object if the keys are distinct strings. Otherwise returns an array of pairs, as
/// Kafka's `JsonConverter` does, because the keys 1 and "1" would become one field.
fn map(entries: Vec<(Value, Value)>) -> Value {
    let mut names = HashSet::new();
    let is_object = entries
        .iter()
        .all(|(key, _)| matches!(key, Value::Text(name) if names.insert(name)));
    let entries = entries.into_iter();
    if is_object {
        Value::Object(entries.map(|(key, value)| (key.to_text(), value)).collect())
    } else {
        let pairs = entries.map(|(key, value)| Value::Array(vec![key, value]));
        Value::Array(pairs.collect())
    }
}

/// Returns the text of an IEEE 754 decimal in the binary integer encoding (BID). The encoding has a
/// sign bit, an exponent plus `bias`, and a coefficient of at most `precision` digits.
fn decimal(bytes: &[u8], exponent_bits: usize, bias: i32, precision: u32) -> Value {
    let bits = bytes
        .iter()
        .fold(0, |bits, byte| bits << 8 | u128::from(*byte));
    let field = |lowest: usize, width: usize| (bits >> lowest) & ((1 << width) - 1);
    let sign_bit = bytes.len() * 8 - 1;
    let sign = if field(sign_bit, 1) == 1 { "-" } else { "" };
    let width = sign_bit - exponent_bits;
    let (exponent, coefficient) = match field(sign_bit - 5, 5) {
        0b11111 => return Value::Text("NaN".to_owned()),
        0b11110 => return Value::Text(format!("{sign}Infinity")),
        // After the marker 11, the coefficient starts with the implied bits 100.
        0b11000.. => (
            field(width - 2, exponent_bits),
            1 << width | field(0, width - 2),
        ),
        _ => (field(width, exponent_bits), field(0, width)),
    };
    // The standard reads a coefficient with too many digits as zero.
    let digits = Some(coefficient).filter(|digits| *digits < 10_u128.pow(precision));
    let digits = digits.unwrap_or(0);
    let exponent = exponent as i32 - bias;
    Value::Text(match u32::try_from(-exponent) {
        Ok(0) => format!("{sign}{digits}"),
        Ok(scale) if scale <= precision => {
            let unit = 10_u128.pow(scale);
            let scale = scale as usize;
            format!("{sign}{}.{:0scale$}", digits / unit, digits % unit)
        }
        _ => format!("{sign}{digits}e{exponent}"),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn decimals_keep_their_digits_and_their_exponent() {
        let narrow = |bits: u32| convert(AmqpValue::Decimal32(bits.to_be_bytes().into())).to_text();
        assert_eq!(narrow(0x3280_0001), "1");
        assert_eq!(narrow(0xb180_02ee), "-7.50");
        assert_eq!(narrow(0x77f8_967f), "9999999e90");
        assert_eq!(narrow(0x0000_0001), "1e-101");
        assert_eq!(narrow(0x6cbf_ffff), "0");
        assert_eq!(narrow(0xf800_0000), "-Infinity");
        assert_eq!(narrow(0x7c00_0000), "NaN");
        let largest = 0x5fff_ed09_bead_87c0_378d_8e63_ffff_ffff_u128.to_be_bytes();
        assert_eq!(
            convert(AmqpValue::Decimal128(largest.into())).to_text(),
            format!("{}e6111", "9".repeat(34))
        );
    }
}
