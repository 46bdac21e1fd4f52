//! Converts JSON in the readable style to an Avro payload. It is the inverse of `decode.rs`.
//!
//! The JSON is split one level at a time, and is never parsed into a `serde_json::Value`. That
//! would round the digits of a decimal, and sort the entries of a map.

use super::encode::{BYTES_PER_VALUE, Encoder, find_branch};
use super::logical::decimal_units;
use super::model::{Kind, Type, TypeId};
use super::readable::may_fit;
use super::text::{describe, quote};
use super::{FieldError, Logical, MAX_DEPTH};
use serde::de::{Deserializer as _, MapAccess, Visitor};
use serde_json::Value;
use serde_json::value::RawValue;
use std::collections::HashMap;

impl Encoder<'_> {
    pub fn readable(
        &mut self,
        id: TypeId,
        json: &RawValue,
        depth: usize,
    ) -> Result<(), FieldError> {
        let text = json.get();
        self.spend(BYTES_PER_VALUE + text.len())?;
        if depth > MAX_DEPTH {
            return Err(format!("the nesting exceeds {MAX_DEPTH} levels").into());
        }

        let avro_type = &self.types[id];
        match (&avro_type.kind, text.as_bytes().first()) {
            (Kind::Union(branches), _) => self.readable_union(id, branches, json, depth + 1)?,
            (Kind::Record { .. }, Some(b'{')) => {
                self.readable_record(avro_type, json, depth + 1)?
            }
            (Kind::Array(id), Some(b'[')) => {
                let items: Vec<&RawValue> = serde_json::from_str(text).map_err(not_json)?;
                self.block(items.len());
                for (index, item) in items.into_iter().enumerate() {
                    let result = self.readable(*id, item, depth + 1);
                    result.map_err(|error| error.within(index))?;
                }
                self.long(0);
            }
            (Kind::Map(id), Some(b'{')) => {
                let entries = members(json)?;
                self.block(entries.len());
                for (key, value) in entries {
                    self.bytes(key.as_bytes());
                    let result = self.readable(*id, value, depth + 1);
                    result.map_err(|error| error.within(quote(&key)))?;
                }
                self.long(0);
            }
            _ => {
                let start = self.output.len();
                let written = self.readable_scalar(avro_type, text);
                if avro_type.logical.is_some_and(Logical::is_decimal) {
                    // A rejected number may have been converted too, and can have an exponent.
                    let bytes = match (written, avro_type.logical) {
                        (Some(()), _) => self.output.len() - start,
                        (None, Some(Logical::Decimal { precision, .. })) => {
                            text.len().max(precision as usize) / 2
                        }
                        (None, _) => text.len() / 2,
                    };
                    self.spend(decimal_units(bytes))?;
                }
                written.ok_or_else(|| self.readable_mismatch(id, text))?;
            }
        }
        Ok(())
    }

    /// Returns `None` and writes nothing if the text is no value of the type.
    fn readable_scalar(&mut self, avro_type: &Type, text: &str) -> Option<()> {
        if !may_fit(avro_type, text.as_bytes()) {
            return None;
        }
        let is_string = text.starts_with('"');
        let string = || serde_json::from_str::<String>(text).ok();
        match (&avro_type.kind, avro_type.logical) {
            (Kind::Int | Kind::Long, Some(logical)) if is_string => {
                self.scalar(avro_type, &logical.parse_integer(&string()?)?.into())?;
            }
            (Kind::Bytes | Kind::Fixed(_), Some(logical)) => {
                let size = match avro_type.kind {
                    Kind::Fixed(size) => Some(size),
                    _ => None,
                };
                let text = if is_string {
                    string()?
                } else {
                    text.to_owned()
                };
                let bytes = logical.parse_bytes(&text, size)?;
                match size {
                    Some(size) => self.output.extend((bytes.len() == size).then_some(bytes)?),
                    None => self.bytes(&bytes),
                }
            }
            // Rounding to a double first can give a neighboring float.
            (Kind::Float, _) if !is_string => {
                let number = text
                    .parse::<f32>()
                    .ok()
                    .filter(|number| number.is_finite())?;
                self.output.extend(number.to_le_bytes());
            }
            _ => self.scalar(avro_type, &serde_json::from_str(text).ok()?)?,
        }
        Some(())
    }

    fn readable_mismatch(&self, id: TypeId, text: &str) -> FieldError {
        let actual = match text.as_bytes().first() {
            Some(b'{') => "an object".to_owned(),
            Some(b'[') => "an array".to_owned(),
            Some(b'"') => describe(&serde_json::from_str(text).unwrap_or(Value::Null)),
            _ => format!("{text:.60}"),
        };
        let avro_type = &self.types[id];
        let expected = match (avro_type.logical, &avro_type.kind) {
            (None, _) | (Some(Logical::Uuid), Kind::String) => self.expectation(id),
            (Some(logical), _) => logical.expectation(),
        };
        format!("expected {expected}, but found {actual}").into()
    }

    fn readable_record(
        &mut self,
        avro_type: &Type,
        json: &RawValue,
        depth: usize,
    ) -> Result<(), FieldError> {
        let mut values = HashMap::new();
        for (name, value) in members(json)? {
            let Some(field) = avro_type.field(&name) else {
                return Err(format!("the schema has no field {}", quote(&name)).into());
            };
            if values.insert(&field.name, value).is_some() {
                return Err(format!("the field {} appears twice", quote(&name)).into());
            }
        }
        for field in avro_type.fields() {
            let result = match values.get(&field.name) {
                Some(value) => self.readable(field.type_id, value, depth),
                None => self.default_of(field, depth),
            };
            result.map_err(|error| error.within(&field.name))?;
        }
        Ok(())
    }

    fn readable_union(
        &mut self,
        id: TypeId,
        branches: &[TypeId],
        json: &RawValue,
        depth: usize,
    ) -> Result<(), FieldError> {
        self.spend(branches.len())?;
        let types = self.types;
        let text = json.get();
        let is_object = text.starts_with('{');
        let wrapped = match is_object.then(|| members(json)).transpose()?.as_deref() {
            Some([(name, inner)]) => find_branch(types, branches, name).zip(Some(*inner)),
            _ => None,
        };
        // A wrapper whose value is rejected must not become a map or a record of another branch.
        let bare = (0..branches.len())
            .filter(|index| wrapped.is_none_or(|(named, _)| named == *index))
            .filter(|index| may_fit(&types[branches[*index]], text.as_bytes()))
            .map(|index| (index, json));
        let result = self.first_fit(wrapped.into_iter().chain(bare), |encoder, index, json| {
            encoder.readable(branches[index], json, depth)
        });
        result.unwrap_or_else(|| Err(self.readable_mismatch(id, text)))
    }
}

fn not_json(error: serde_json::Error) -> FieldError {
    format!("the value is not valid JSON: {error}").into()
}

/// Returns the members of an object in their order.
fn members(object: &RawValue) -> Result<Vec<(String, &RawValue)>, FieldError> {
    object.deserialize_map(MemberVisitor).map_err(not_json)
}

struct MemberVisitor;

impl<'de> Visitor<'de> for MemberVisitor {
    type Value = Vec<(String, &'de RawValue)>;

    fn expecting(&self, formatter: &mut std::fmt::Formatter) -> std::fmt::Result {
        formatter.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut members: A) -> Result<Self::Value, A::Error> {
        std::iter::from_fn(|| members.next_entry().transpose()).collect()
    }
}
