//! Converts JSON to an Avro payload, and validates it against the schema on the way.
//!
//! The input is Avro's JSON encoding, with two relaxations. A missing field gets its default. A
//! union value need not have a wrapper such as `{"int": 1}`: the branches are then tried in order,
//! and the output of a branch that does not fit is discarded.

use super::binary::{push_long, split_long};
use super::defaults::as_float;
use super::logical::decimal_units;
use super::model::{Field, Kind, Type, TypeId, Types};
use super::text::{describe, quote};
use super::{AvroSchema, FieldError, Logical, MAX_DEPTH, big_decimal};
use crate::Error;
use millrace_limits::WorkBudget;
use serde_json::value::RawValue;
use serde_json::{Map, Value};

/// Trying branches can take exponential time, and defaults can expand exponentially. The work is
/// counted in bytes, and bounded by this amount plus a multiple of the input's size.
const BASE_BUDGET_BYTES: usize = 2 * 1024 * 1024;
const MAX_EXPANSION: usize = 128;
pub const BYTES_PER_VALUE: usize = 8;

/// The JSON of a record, in one of the forms that the encoder accepts.
#[derive(Clone, Copy)]
pub enum JsonInput<'a> {
    /// Avro's JSON encoding, from a caller of the gateway. Decimals must fit their precision.
    Request(&'a Value),
    /// Avro's JSON encoding, from a connector. The precision of decimals is not checked, because
    /// the converter declares a default one where its source has none.
    Converted(&'a Value),
    /// The readable style; see `encode_readable.rs`.
    Readable(&'a RawValue),
}

pub fn to_binary(
    schema: &AvroSchema,
    input: JsonInput,
    budget: &WorkBudget,
) -> Result<Vec<u8>, Error> {
    let input_bytes = match input {
        JsonInput::Request(value) | JsonInput::Converted(value) => size(value),
        JsonInput::Readable(json) => json.get().len(),
    };
    let max_units = BASE_BUDGET_BYTES + input_bytes.saturating_mul(MAX_EXPANSION);
    crate::cost::at_most(max_units, budget, |budget| {
        let mut encoder = Encoder {
            types: &schema.types,
            budget,
            is_in_default: false,
            checks_precision: matches!(input, JsonInput::Request(_)),
            output: Vec::new(),
        };
        let result = match input {
            JsonInput::Request(value) | JsonInput::Converted(value) => {
                encoder.value(schema.root, value, 0)
            }
            JsonInput::Readable(json) => encoder.readable(schema.root, json, 0),
        };
        result.map_err(|error| error.into_error(schema))?;
        if matches!(schema.types[schema.root].kind, Kind::Bytes) {
            // Such a payload has no length prefix; see `binary.rs`.
            let mut content = encoder.output.as_slice();
            split_long(&mut content)?;
            return Ok(content.to_vec());
        }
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

pub struct Encoder<'a> {
    pub types: &'a Types,
    budget: &'a WorkBudget,
    /// Whether a field's default is being encoded. A default has no union wrappers, and may have
    /// fields that its record lacks.
    is_in_default: bool,
    checks_precision: bool,
    pub output: Vec<u8>,
}

impl Encoder<'_> {
    pub fn spend(&mut self, bytes: usize) -> Result<(), FieldError> {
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
            _ => {
                self.check_decimal(avro_type, value)?;
                let written = self.scalar(avro_type, value);
                written.ok_or_else(|| self.mismatch(id, value))?;
            }
        }
        Ok(())
    }

    fn check_decimal(&mut self, avro_type: &Type, value: &Value) -> Result<(), FieldError> {
        if let Some(logical) = avro_type.logical.filter(|logical| logical.is_decimal())
            && (self.checks_precision || logical == Logical::BigDecimal)
            && !self.is_in_default
            && let Some(bytes) = code_points(value)
        {
            self.spend(decimal_units(bytes.len()))?;
            if logical == Logical::BigDecimal && big_decimal::split(&bytes).is_none() {
                let actual = describe(value);
                return Err(format!("the bytes {actual} are not a valid big-decimal").into());
            }
            let Some(number) = logical.beyond_precision(&bytes) else {
                return Ok(());
            };
            return Err(format!(
                "expected {}, but the bytes {} stand for {number:.60} in Avro's JSON encoding",
                logical.expectation(),
                describe(value)
            )
            .into());
        }
        Ok(())
    }

    /// Encodes a scalar. Returns `None` and writes nothing if the value does not have the type.
    pub fn scalar(&mut self, avro_type: &Type, value: &Value) -> Option<()> {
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
            Kind::Bytes => self.bytes(&code_points(value)?),
            Kind::Fixed(size) => self
                .output
                .extend(code_points(value).filter(|bytes| bytes.len() == *size)?),
            Kind::Enum { .. } => self.long(*avro_type.positions.get(value.as_str()?)? as i64),
            _ => return None,
        }
        Some(())
    }

    fn mismatch(&self, id: TypeId, value: &Value) -> FieldError {
        let expected = self.expectation(id);
        let actual = describe(value);
        format!("expected {expected}, but found {actual}").into()
    }

    pub fn expectation(&self, id: TypeId) -> String {
        let hint = match self.types[id].kind {
            Kind::Bytes => " (a string of code points up to 255)".to_owned(),
            Kind::Fixed(size) => format!(" (a string of {size} code points up to 255)"),
            Kind::Enum { .. } => " (one of its symbols)".to_owned(),
            _ => String::new(),
        };
        self.types.describe(id) + &hint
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
            let result = match map.get(&field.name) {
                Some(value) => self.value(field.type_id, value, depth),
                None => self.default_of(field, depth),
            };
            result.map_err(|error| error.within(&field.name))?;
        }
        Ok(())
    }

    pub fn default_of(&mut self, field: &Field, depth: usize) -> Result<(), FieldError> {
        let Some(default) = &field.default else {
            return Err("the field is missing and has no default".to_owned().into());
        };
        let was_in_default = std::mem::replace(&mut self.is_in_default, true);
        let result = self.value(field.type_id, default, depth);
        self.is_in_default = was_in_default;
        result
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
            .and_then(|(name, inner)| Some((find_branch(types, branches, name)?, inner)));
        let bare = (0..branches.len())
            .filter(|index| may_fit(&types[branches[*index]].kind, value))
            .map(|index| (index, value));
        let result = self.first_fit(wrapped.into_iter().chain(bare), |encoder, index, value| {
            encoder.value(branches[index], value, depth)
        });
        result.unwrap_or_else(|| Err(self.mismatch(id, value)))
    }

    /// Writes the first candidate that `encode` accepts. A candidate is the index of a union's
    /// branch and a value for that branch. Returns `None` if there are no candidates.
    pub fn first_fit<T>(
        &mut self,
        candidates: impl Iterator<Item = (usize, T)>,
        encode: impl Fn(&mut Self, usize, T) -> Result<(), FieldError>,
    ) -> Option<Result<(), FieldError>> {
        let start = self.output.len();
        let mut best: Option<FieldError> = None;
        for (index, value) in candidates {
            self.long(index as i64);
            let Err(error) = encode(self, index, value) else {
                return Some(Ok(()));
            };
            if let Err(exhausted) = self.spend(error.message.len()) {
                return Some(Err(exhausted));
            }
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
        best.map(Err)
    }

    pub fn block(&mut self, items: usize) {
        if items > 0 {
            self.long(items as i64);
        }
    }

    pub fn bytes(&mut self, bytes: &[u8]) {
        self.long(bytes.len() as i64);
        self.output.extend(bytes);
    }

    pub fn long(&mut self, number: i64) {
        push_long(&mut self.output, number);
    }
}

/// Returns the index of the branch that a wrapper names.
pub fn find_branch(types: &Types, branches: &[TypeId], name: &str) -> Option<usize> {
    let find =
        |spelling: fn(&Type) -> &str| branches.iter().position(|id| spelling(&types[*id]) == name);
    find(Type::full_name).or_else(|| find(Type::simple_name))
}

/// Returns the bytes that a string stands for, with one code point for each.
fn code_points(value: &Value) -> Option<Vec<u8>> {
    value
        .as_str()?
        .chars()
        .map(|character| u8::try_from(character).ok())
        .collect()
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
