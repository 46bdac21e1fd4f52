//! Converts JSON to an Avro payload, and validates it against the schema on the way.
//!
//! The input is Avro's JSON encoding, with two relaxations. A missing field gets its default. A
//! union value need not have a wrapper such as `{"int": 1}`: the branches are then tried in order,
//! and the output of a branch that does not fit is discarded.

use super::defaults::as_float;
use super::model::{Kind, Type, TypeId, Types};
use super::text::{describe, quote};
use super::{AvroSchema, FieldError, MAX_DEPTH};
use crate::Error;
use millrace_limits::WorkBudget;
use serde_json::{Map, Value};

/// Trying branches can take exponential time, and defaults can expand exponentially. The work is
/// counted in bytes, and bounded by this amount plus a multiple of the input's size.
const BASE_BUDGET_BYTES: usize = 2 * 1024 * 1024;
const MAX_EXPANSION: usize = 128;
const BYTES_PER_VALUE: usize = 8;

pub fn to_binary(
    schema: &AvroSchema,
    value: &Value,
    budget: &WorkBudget,
) -> Result<Vec<u8>, Error> {
    let max_units = BASE_BUDGET_BYTES + size(value).saturating_mul(MAX_EXPANSION);
    crate::cost::at_most(max_units, budget, |budget| {
        let mut encoder = Encoder {
            types: &schema.types,
            budget,
            is_in_default: false,
            output: Vec::new(),
        };
        let result = encoder.value(schema.root, value, 0);
        result.map_err(|error| error.into_error(schema))?;
        Ok(encoder.output)
    })
}

fn size(value: &Value) -> usize {
    match value {
        Value::String(text) => 2 + text.len(),
        Value::Array(items) => 2 + items.iter().map(size).sum::<usize>(),
        Value::Object(map) => {
            4 + map
                .iter()
                .map(|(key, member)| key.len() + size(member))
                .sum::<usize>()
        }
        _ => 4,
    }
}

struct Encoder<'a> {
    types: &'a Types,
    budget: &'a WorkBudget,
    /// Whether a field's default is being encoded. A default has no union wrappers, and may have
    /// fields that its record lacks.
    is_in_default: bool,
    output: Vec<u8>,
}

impl Encoder<'_> {
    fn spend(&mut self, bytes: usize) -> Result<(), FieldError> {
        if self.budget.spend(bytes).is_err() {
            let message = "the record takes too much work; wrap union values and give all fields";
            return Err(message.to_owned().into());
        }
        Ok(())
    }

    fn value(&mut self, id: TypeId, value: &Value, depth: usize) -> Result<(), FieldError> {
        self.spend(BYTES_PER_VALUE + value.as_str().map_or(0, str::len))?;
        if depth > MAX_DEPTH {
            return Err(format!("the nesting exceeds {MAX_DEPTH} levels").into());
        }
        let avro_type = &self.types[id];
        match (&avro_type.kind, value) {
            (Kind::Union(branches), _) => self.union(id, branches, value, depth + 1)?,
            (Kind::Record { .. }, Value::Object(map)) => self.record(avro_type, map, depth + 1)?,
            (Kind::Array(id), Value::Array(items)) => {
                self.block(items.len());
                for (index, item) in items.iter().enumerate() {
                    let result = self.value(*id, item, depth + 1);
                    result.map_err(|error| error.within(index))?;
                }
                self.long(0);
            }
            (Kind::Map(id), Value::Object(map)) => {
                self.block(map.len());
                for (key, value) in map {
                    self.spend(key.len())?;
                    self.bytes(key.as_bytes());
                    let result = self.value(*id, value, depth + 1);
                    result.map_err(|error| error.within(quote(key)))?;
                }
                self.long(0);
            }
            _ => self
                .scalar(avro_type, value)
                .ok_or_else(|| self.mismatch(id, value))?,
        }
        Ok(())
    }

    /// Encodes a scalar. Returns `None` and writes nothing if the value does not have the type.
    fn scalar(&mut self, avro_type: &Type, value: &Value) -> Option<()> {
        let code_points = || -> Option<Vec<u8>> {
            let characters = value.as_str()?.chars();
            characters
                .map(|character| u8::try_from(character).ok())
                .collect()
        };
        match &avro_type.kind {
            Kind::Null => value.as_null()?,
            Kind::Boolean => self.output.push(value.as_bool()?.into()),
            Kind::Int => self.long(i32::try_from(value.as_i64()?).ok()?.into()),
            Kind::Long => self.long(value.as_i64()?),
            Kind::Float => {
                let fits = |number: &f64| (*number as f32).is_finite() == number.is_finite();
                let number = as_float(value).filter(fits)? as f32;
                self.output.extend(number.to_le_bytes());
            }
            Kind::Double => self.output.extend(as_float(value)?.to_le_bytes()),
            Kind::String => self.bytes(value.as_str()?.as_bytes()),
            Kind::Bytes => self.bytes(&code_points()?),
            Kind::Fixed(size) => self
                .output
                .extend(code_points().filter(|bytes| bytes.len() == *size)?),
            Kind::Enum { .. } => self.long(*avro_type.positions.get(value.as_str()?)? as i64),
            _ => return None,
        }
        Some(())
    }

    fn mismatch(&self, id: TypeId, value: &Value) -> FieldError {
        let hint = match self.types[id].kind {
            Kind::Bytes => " (a string of code points up to 255)".to_owned(),
            Kind::Fixed(size) => format!(" (a string of {size} code points up to 255)"),
            Kind::Enum { .. } => " (one of its symbols)".to_owned(),
            _ => String::new(),
        };
        let (expected, actual) = (self.types.describe(id), describe(value));
        format!("expected {expected}{hint}, but found {actual}").into()
    }

    fn record(
        &mut self,
        avro_type: &Type,
        map: &Map<String, Value>,
        depth: usize,
    ) -> Result<(), FieldError> {
        for name in map.keys() {
            self.spend(name.len())?;
            if !self.is_in_default && avro_type.field(name).is_none() {
                return Err(format!("the schema has no field {}", quote(name)).into());
            }
        }
        for field in avro_type.fields() {
            let result = match (map.get(&field.name), &field.default) {
                (Some(value), _) => self.value(field.type_id, value, depth),
                (None, Some(default)) => {
                    let was_in_default = std::mem::replace(&mut self.is_in_default, true);
                    let result = self.value(field.type_id, default, depth);
                    self.is_in_default = was_in_default;
                    result
                }
                (None, None) => Err("the field is missing and has no default".to_owned().into()),
            };
            result.map_err(|error| error.within(&field.name))?;
        }
        Ok(())
    }

    fn union(
        &mut self,
        id: TypeId,
        branches: &[TypeId],
        value: &Value,
        depth: usize,
    ) -> Result<(), FieldError> {
        self.spend(branches.len())?;
        let types = self.types;
        let wrapper = value
            .as_object()
            .filter(|object| object.len() == 1 && !self.is_in_default);
        let wrapped = wrapper
            .and_then(|object| object.iter().next())
            .and_then(|(name, inner)| {
                let find = |spelling: fn(&Type) -> &str| {
                    branches.iter().position(|id| spelling(&types[*id]) == name)
                };
                Some((
                    find(Type::full_name).or_else(|| find(Type::simple_name))?,
                    inner,
                ))
            });
        let bare =
            (0..branches.len()).filter(|index| may_fit(&types[branches[*index]].kind, value));
        let start = self.output.len();
        let mut best: Option<FieldError> = None;
        for (index, value) in wrapped.into_iter().chain(bare.map(|index| (index, value))) {
            self.long(index as i64);
            let Err(error) = self.value(branches[index], value, depth) else {
                return Ok(());
            };
            self.spend(error.message.len())?;
            self.output.truncate(start);
            // The branch that matched furthest is most likely the intended one.
            let length = |error: &FieldError| error.reversed_path.len();
            if best
                .as_ref()
                .is_none_or(|best| length(&error) > length(best))
            {
                best = Some(error);
            }
        }
        Err(best.unwrap_or_else(|| self.mismatch(id, value)))
    }

    fn block(&mut self, items: usize) {
        if items > 0 {
            self.long(items as i64);
        }
    }

    fn bytes(&mut self, bytes: &[u8]) {
        self.long(bytes.len() as i64);
        self.output.extend(bytes);
    }

    fn long(&mut self, number: i64) {
        let mut zigzag = ((number << 1) ^ (number >> 63)).cast_unsigned();
        while zigzag >= 0x80 {
            self.output.push(zigzag as u8 | 0x80);
            zigzag >>= 7;
        }
        self.output.push(zigzag as u8);
    }
}

/// Whether a value without a wrapper has the JSON type of a branch.
fn may_fit(kind: &Kind, value: &Value) -> bool {
    match kind {
        Kind::Null => value.is_null(),
        Kind::Boolean => value.is_boolean(),
        Kind::Int | Kind::Long => value.is_i64(),
        Kind::Float | Kind::Double => as_float(value).is_some(),
        Kind::Bytes | Kind::String | Kind::Fixed(_) | Kind::Enum { .. } => value.is_string(),
        Kind::Array(_) => value.is_array(),
        Kind::Map(_) | Kind::Record { .. } => value.is_object(),
        Kind::Union(_) => false,
    }
}
