//! Converts a binary Avro record to a Connect value, for sinks.
//!
//! Values are built directly from the tokens of a [`Reader`], without going through JSON. They have
//! the schema that `read` derives. Where that schema ends, as in the repetitions of a recursive
//! type, a sink could not decode decimals and times, so they become text here.

use super::branches::BranchFields;
use super::read::{self, without_null};
use crate::converter::mapping;
use crate::data::logical::{self, DigitBudget};
use crate::data::{Schema, Value};
use bytes::Bytes;
use millrace_schema::Error;
use millrace_schema::avro::{
    self, AvroSchema, Kind, Logical, Reader, Token, TypeId, Types, big_decimal,
};

pub fn value(
    avro: &AvroSchema,
    names: &BranchFields,
    schema: &Schema,
    payload: &[u8],
) -> Result<Value, String> {
    let mut decoder = Decoder {
        types: avro.types(),
        names,
        reader: Reader::new(avro.types(), payload),
        digits: DigitBudget::default(),
    };
    let value = decoder
        .read(avro.root(), Some(schema), 0)
        .and_then(|value| decoder.reader.finish().map(|()| value));
    // `Reader` does not track field names, so decode again for an error that names the field.
    value.map_err(|error| avro.decode(payload).err().unwrap_or(error).0)
}

/// The state of decoding one record.
struct Decoder<'a> {
    types: &'a Types,
    names: &'a BranchFields,
    reader: Reader<'a>,
    digits: DigitBudget,
}

impl Decoder<'_> {
    fn read(&mut self, id: TypeId, schema: Option<&Schema>, depth: usize) -> Result<Value, Error> {
        let types = self.types;
        let token = self.reader.read(id, depth)?;
        let depth = depth + 1;
        let avro_type = &types[id];
        let schema = schema.filter(|own| !mapping::is_untyped(own));

        match (token, &avro_type.kind) {
            (Token::Branch(branch), Kind::Union(all))
                if without_null(types, all).nth(1).is_some() =>
            {
                let (name, position) = self.names.get(types, id, branch);
                let schema =
                    schema.and_then(|schema| Some(&**schema.fields.as_ref()?.get(position)?));
                Ok(match self.read(branch, schema, depth)? {
                    Value::Null => Value::Null,
                    value => Value::Object(vec![(name.to_owned(), value)]),
                })
            }
            (Token::Branch(branch), _) => self.read(branch, schema, depth),
            (Token::Record(fields), _) => {
                let mut values = Vec::with_capacity(fields.len());
                for (index, field) in fields.iter().enumerate() {
                    let schema =
                        schema.and_then(|schema| Some(&**schema.fields.as_ref()?.get(index)?));
                    let value = self.read(field.type_id, schema, depth)?;
                    values.push((field.name.clone(), value));
                }
                if schema.is_none() && read::is_decimal_record(avro_type) {
                    return self.decoded(&mapping::variable_decimal(), Value::Object(values));
                }
                Ok(Value::Object(values))
            }
            (Token::Array(item), _) => {
                let schema = schema.and_then(|schema| schema.items.as_deref());
                let mut items = Vec::new();
                let mut left_in_block = 0;
                while self.reader.has_item(&mut left_in_block)? {
                    items.push(self.read(item, schema, depth)?);
                }
                Ok(Value::Array(items))
            }
            (Token::Map(value), _) => {
                let schema = schema.and_then(|schema| schema.values.as_deref());
                let mut entries = Vec::new();
                let mut left_in_block = 0;
                while self.reader.has_item(&mut left_in_block)? {
                    let key = self.reader.text()?.to_owned();
                    entries.push((key, self.read(value, schema, depth)?));
                }
                Ok(Value::Object(entries))
            }
            (token, _) => match (scalar_value(avro_type, token), schema) {
                (None, _) => Err(Error("a big-decimal has invalid bytes".to_owned())),
                (Some(value), None) => self.decoded(&read::scalar(avro_type), value),
                (Some(value), Some(_)) => Ok(value),
            },
        }
    }

    fn decoded(&mut self, schema: &Schema, mut value: Value) -> Result<Value, Error> {
        logical::decode_part(schema, &mut value, &mut self.digits).map_err(Error)?;
        Ok(value)
    }
}

/// Returns `None` for an invalid `big-decimal`, and for a token that is not a scalar.
pub fn scalar_value(avro_type: &avro::Type, token: Token<'_>) -> Option<Value> {
    Some(match (&token, avro_type.logical) {
        (Token::Null, _) => Value::Null,
        (Token::Boolean(value), _) => Value::Boolean(*value),
        (Token::Integer(number), _) => Value::Integer(*number),
        (Token::Float(number), _) => mapping::from_float(*number),
        (Token::Double(number), _) => mapping::from_double(*number),
        (Token::Bytes(_), Some(uuid @ Logical::Uuid)) => Value::Text(uuid.to_text(&token)?),
        (Token::Bytes(bytes), Some(Logical::BigDecimal)) => {
            let (unscaled, scale) = big_decimal::split(bytes)?;
            mapping::from_variable_decimal(Bytes::copy_from_slice(unscaled), scale.into())
        }
        (Token::Bytes(bytes), _) => Value::Bytes(Bytes::copy_from_slice(bytes)),
        (Token::Text(text), _) => Value::Text((*text).to_owned()),
        _ => return None,
    })
}
