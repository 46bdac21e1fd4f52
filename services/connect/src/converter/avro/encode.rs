//! Adapts a Connect value to a registered Avro schema, for sources.
//!
//! The schema need not have been derived from the value's own. The result is Avro's JSON encoding,
//! with the branch of every union named, which `millrace_schema` then encodes as binary.

use super::branches::BranchFields;
use super::read;
use crate::converter::data_ref::DataRef;
use crate::converter::mapping;
use crate::data::logical::Logical;
use crate::data::{Type, Value};
use millrace_schema::avro::{self, AvroSchema, Kind, TypeId, Types, big_decimal};
use serde_json::{Map, Value as Json, json};
use std::cmp::Reverse;
use std::collections::HashMap;
use std::mem::discriminant;

/// Bounds the values that are converted for one record. Trying the branches of nested unions can
/// take exponential time.
const MAX_STEPS: usize = 1 << 23;

pub fn to_json(
    avro: &AvroSchema,
    names: &BranchFields,
    input: DataRef<'_>,
) -> Result<Json, String> {
    let types = avro.types();
    Encoder {
        types,
        names,
        steps: 0,
    }
    .value(avro.root(), input)
}

/// The state of converting one record.
struct Encoder<'a> {
    types: &'a Types,
    names: &'a BranchFields,
    steps: usize,
}

impl Encoder<'_> {
    fn value(&mut self, id: TypeId, input: DataRef<'_>) -> Result<Json, String> {
        self.steps += 1;
        if self.steps > MAX_STEPS {
            return Err("the record has too many values, or too many ambiguous unions".to_owned());
        }
        let avro_type = &self.types[id];
        let mismatch = || input.mismatch(&self.types.describe(id));
        match &avro_type.kind {
            Kind::Union(branches) => self.union(id, branches, input),
            Kind::Array(item) => {
                let items = input.items().ok_or_else(mismatch)?;
                items.map(|input| self.value(*item, input)).collect()
            }
            Kind::Map(value) => (input.entries().ok_or_else(mismatch)?)
                .map(|(key, input)| Ok((key, self.value(*value, input)?)))
                .collect(),
            Kind::Record { .. } if read::is_decimal_record(avro_type) => {
                let (unscaled, scale) = input.variable_decimal()?;
                Ok(json!({"scale": scale, "value": code_points(&unscaled)}))
            }
            Kind::Record { .. } => self.record(avro_type, input.entries().ok_or_else(mismatch)?),
            _ => scalar(avro_type, input),
        }
    }

    fn record<'a>(
        &mut self,
        record: &avro::Type,
        entries: impl Iterator<Item = (&'a str, DataRef<'a>)>,
    ) -> Result<Json, String> {
        let mut fields = Map::new();
        for (name, input) in entries {
            let field = (record.field(name))
                .ok_or_else(|| mapping::unknown_field(record.full_name(), name))?;
            let json = self
                .value(field.type_id, input)
                .map_err(|error| format!("field {name}: {error}"))?;
            fields.insert(name.to_owned(), json);
        }
        let mut required = (record.fields().iter()).filter(|field| field.default.is_none());
        match required.find(|field| !fields.contains_key(&field.name)) {
            Some(field) => Err(format!(
                "field {} is missing and has no default",
                field.name
            )),
            None => Ok(fields.into()),
        }
    }

    /// Takes the branch that the value names, or else the most similar one that holds it exactly.
    fn union(
        &mut self,
        id: TypeId,
        branches: &[TypeId],
        input: DataRef<'_>,
    ) -> Result<Json, String> {
        let types = self.types;
        let mut others = Vec::from_iter(read::without_null(types, branches));
        if input.is_null() && others.len() < branches.len() {
            return Ok(Json::Null);
        }
        if others.len() > 1 {
            self.steps += others.len();
            others.sort_by_cached_key(|branch| Reverse(similarity(&types[*branch], input)));
        }
        let named = named_branch(types, self.names, id, &others, input);
        let mut first_error = None;
        for (branch, input) in (named.into_iter()).chain(others.iter().map(|id| (*id, input))) {
            match self.value(branch, input) {
                Ok(json) => return Ok(json!({types[branch].full_name(): json})),
                Err(error) => first_error = first_error.or(Some(error)),
            }
        }
        Err(match first_error {
            Some(error) if others.len() == 1 => error,
            Some(error) => format!("no branch of {} fits: {error}", types.describe(id)),
            None => input.mismatch("null"),
        })
    }
}

/// Recognizes an object such as `{"string": "a"}`, the form that `read` gives to a union's value.
fn named_branch<'a>(
    types: &Types,
    names: &BranchFields,
    union: TypeId,
    branches: &[TypeId],
    input: DataRef<'a>,
) -> Option<(TypeId, DataRef<'a>)> {
    if branches.len() < 2 || input.name().is_some() || input.kind() == Some(Type::Map) {
        return None;
    }
    let entries = input.entries()?;
    let by_name: HashMap<&str, TypeId> = (branches.iter())
        .flat_map(|&id| {
            [
                (types[id].full_name(), id),
                (names.get(types, union, id).0, id),
            ]
        })
        .collect();
    let find = |name: &str| by_name.get(name).copied();
    // A struct that stands for a union may list the other branches as null.
    let mut entries = entries.filter(|(name, value)| !value.is_null() || find(name).is_none());
    let (name, value) = entries.next().filter(|_| entries.next().is_none())?;
    Some((find(name)?, value))
}

/// Ranks a branch by whether it has the value's logical type, its name and its physical type.
fn similarity(branch: &avro::Type, input: DataRef<'_>) -> (bool, bool, bool) {
    let logical = match branch.kind {
        Kind::Record { .. } => read::is_decimal_record(branch).then_some(Logical::Decimal),
        _ => Logical::of(&read::scalar(branch)),
    };
    let is_float = matches!(input.kind(), Some(Type::Float | Type::Double));
    let has_shape = match (&branch.kind, input.value) {
        (Kind::Float | Kind::Double, Value::Float(_) | Value::Number(_)) => true,
        (kind, _) if is_float => matches!(kind, Kind::Float | Kind::Double),
        (kind, _) if input.bytes().is_some() => matches!(kind, Kind::Bytes | Kind::Fixed(_)),
        (Kind::Map(_), Value::Object(_)) => input.kind() != Some(Type::Struct),
        (Kind::Record { .. }, Value::Object(_)) => input.kind() != Some(Type::Map),
        (Kind::Boolean, Value::Boolean(_))
        | (Kind::Int | Kind::Long, Value::Integer(_))
        | (Kind::String | Kind::Enum { .. }, Value::Text(_))
        | (Kind::Array(_), Value::Array(_)) => true,
        _ => false,
    };
    let has_logical = match (input.logical(), logical) {
        (Some(own), Some(logical)) => discriminant(&own) == discriminant(&logical),
        // Otherwise a plain branch of another shape would come before a logical type that fits.
        (own, logical) => own == logical && has_shape,
    };
    let has_name = input.name() == Some(branch.full_name());
    (has_logical, has_name, has_shape)
}

fn scalar(avro_type: &avro::Type, input: DataRef<'_>) -> Result<Json, String> {
    let target = read::scalar(avro_type);
    let size = match avro_type.kind {
        Kind::Fixed(size) => Some(size),
        _ => None,
    };

    let bytes = match (&avro_type.kind, avro_type.logical) {
        (Kind::Null, _) if input.is_null() => return Ok(Json::Null),
        (Kind::Null, _) => return Err(input.mismatch("null")),
        (Kind::Boolean, _) => return input.boolean().map(Json::from),
        (Kind::Int | Kind::Long, _) => return input.count(&target).map(Json::from),
        (Kind::Float, _) => return input.float::<f32>().map(|number| float(number.into())),
        (Kind::Double, _) => return input.float().map(float),
        (Kind::String, _) => return input.text().map(Json::from),
        (Kind::Enum { symbols, .. }, _) => {
            let symbol = input.text().ok().filter(|text| symbols.contains(text));
            let mismatch = || input.mismatch(&format!("a symbol of {}", avro_type.full_name()));
            return symbol.map(Json::from).ok_or_else(mismatch);
        }
        (_, Some(avro::Logical::BigDecimal)) => {
            let (unscaled, scale) = input.variable_decimal()?;
            big_decimal::join(&unscaled, scale)
        }
        (_, Some(avro::Logical::Decimal { precision, scale })) => {
            input.decimal(Some(precision), scale as i64, size)?
        }
        (_, Some(uuid @ avro::Logical::Uuid)) if input.bytes().is_none() => {
            let bytes = uuid.parse_bytes(&input.text()?, size);
            bytes.ok_or_else(|| input.mismatch("a UUID"))?
        }
        _ if Logical::of(&target) == Some(Logical::Decimal) => {
            input.decimal(None, mapping::scale(&target), size)?
        }
        _ => input.binary()?.into(),
    };

    match size {
        Some(size) if size != bytes.len() => {
            Err(format!("expected {size} bytes, but found {}", bytes.len()))
        }
        _ => Ok(code_points(&bytes)),
    }
}

fn float(number: f64) -> Json {
    json!(mapping::from_double(number))
}

/// Returns bytes in Avro's JSON encoding: a string with one code point for each byte.
fn code_points(bytes: &[u8]) -> Json {
    Json::String(bytes.iter().copied().map(char::from).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranking_a_union_takes_one_step_for_each_branch() {
        let avro = AvroSchema::parse(r#"["int","long","string","boolean"]"#, &[]).expect("valid");
        let names = BranchFields::new(&avro);
        let value = Value::Integer(1);
        let fits = |steps_left: usize| {
            let mut encoder = Encoder {
                types: avro.types(),
                names: &names,
                steps: MAX_STEPS - steps_left,
            };
            encoder
                .value(avro.root(), DataRef::schemaless(&value))
                .is_ok()
        };
        // The union and the chosen branch take one step each.
        assert_eq!([fits(5), fits(6)], [false, true]);
    }
}
