//! Derives a Connect schema from an Avro schema, for sinks.
//!
//! Connect has no unions. A union of null and one type becomes that type, marked as optional, and a
//! union of several types becomes a struct with an optional field for each. Enums become strings.

use super::branches::BranchFields;
use super::decode::scalar_value;
use crate::converter::mapping::{self, ExpansionBudget};
use crate::data::{Schema, Type, Value};
use millrace_schema::avro::{self, AvroSchema, Kind, Logical, Token, TypeId, Types};
use serde_json::Value as Json;

pub fn schema(avro: &AvroSchema, names: &BranchFields) -> Schema {
    convert(
        avro.types(),
        names,
        avro.root(),
        &mut ExpansionBudget::new(),
    )
}

pub fn without_null<'a>(types: &'a Types, branches: &'a [TypeId]) -> impl Iterator<Item = TypeId> {
    branches
        .iter()
        .copied()
        .filter(|id| !matches!(types[*id].kind, Kind::Null))
}

/// Confluent's converter uses custom properties for the types that Avro cannot express, such as
/// Debezium's.
fn property<'a>(avro_type: &'a avro::Type, name: &str) -> Option<&'a str> {
    avro_type.properties.get(name)?.as_str()
}

fn record_name(record: &avro::Type) -> &str {
    property(record, "connect.name").unwrap_or(record.full_name())
}

/// Whether a record is Debezium's decimal, in which each value has its own scale.
pub fn is_decimal_record(record: &avro::Type) -> bool {
    record_name(record) == mapping::VARIABLE_DECIMAL
}

fn convert(
    types: &Types,
    names: &BranchFields,
    id: TypeId,
    expansion: &mut ExpansionBudget<TypeId>,
) -> Schema {
    let mut schema = expand(types, names, id, expansion);
    expansion.add_parameters(&mut schema, types[id].properties.get("connect.parameters"));
    schema
}

fn expand(
    types: &Types,
    names: &BranchFields,
    id: TypeId,
    expansion: &mut ExpansionBudget<TypeId>,
) -> Schema {
    let avro_type = &types[id];
    let members: Vec<(&str, TypeId)> = match &avro_type.kind {
        Kind::Array(inner) | Kind::Map(inner) => vec![("", *inner)],
        Kind::Union(branches) => without_null(types, branches)
            .map(|branch| (names.get(types, id, branch).0, branch))
            .collect(),
        // Check the budget before listing the fields, because a wide record can occur in many
        // places.
        Kind::Record { .. } if !expansion.allows(&id) => return mapping::untyped(),
        Kind::Record { fields, .. } => fields
            .iter()
            .map(|field| (&*field.name, field.type_id))
            .collect(),
        _ => return scalar(avro_type),
    };

    if !expansion.enter(id, members.iter().map(|(name, _)| *name)) {
        return mapping::untyped();
    }
    let schemas = members
        .iter()
        .map(|(name, member)| (*name, convert(types, names, *member, expansion)));
    let mut schemas = Vec::from_iter(schemas);
    expansion.leave();

    for ((_, schema), field) in schemas.iter_mut().zip(avro_type.fields()) {
        let default = field
            .default
            .as_ref()
            .and_then(|json| default_value(types, field.type_id, json));
        schema.default = default.map(|default| expansion.charge_default(default));
    }

    let schema = match (&avro_type.kind, schemas.len()) {
        (Kind::Array(_), _) => mapping::array(schemas.remove(0).1),
        (Kind::Map(_), _) => mapping::map(schemas.remove(0).1),
        (Kind::Union(_), 1) => schemas.remove(0).1,
        (Kind::Union(_), _) => mapping::structure(
            schemas
                .into_iter()
                .map(|(name, schema)| (name, mapping::optional(schema))),
        ),
        _ => mapping::named(
            record_name(avro_type),
            mapping::structure(schemas.into_iter()),
        ),
    };
    match &avro_type.kind {
        Kind::Union(branches) if branches.len() > members.len() => mapping::optional(schema),
        _ => schema,
    }
}

/// Converts a field's default, with which a sink fills a new column of the existing rows. Returns
/// `None` for null, a record, a union of several types, and a default of the wrong type.
fn default_value(types: &Types, id: TypeId, json: &Json) -> Option<Value> {
    let nested = |id: &TypeId, json: &Json| match json {
        Json::Null => Some(Value::Null),
        _ => default_value(types, *id, json),
    };
    let bytes: Vec<u8>;
    let token = match (&types[id].kind, json) {
        (Kind::Union(branches), _) => {
            let mut others = without_null(types, branches);
            let only = others.next().filter(|_| others.next().is_none())?;
            return default_value(types, only, json);
        }
        (Kind::Array(id), Json::Array(items)) => {
            let items = items.iter().map(|item| nested(id, item));
            return items.collect::<Option<_>>().map(Value::Array);
        }
        (Kind::Map(id), Json::Object(entries)) => {
            let entries =
                (entries.iter()).map(|(key, json)| Some((key.clone(), nested(id, json)?)));
            return entries.collect::<Option<_>>().map(Value::Object);
        }
        (Kind::Boolean, _) => Token::Boolean(json.as_bool()?),
        (Kind::Int | Kind::Long, _) => Token::Integer(json.as_i64()?),
        (Kind::Float, Json::Number(number)) => Token::Float(number.as_f64()? as f32),
        (Kind::Double, Json::Number(number)) => Token::Double(number.as_f64()?),
        (Kind::Float | Kind::Double, _) => Token::Double(json.as_str()?.parse().ok()?),
        (Kind::String | Kind::Enum { .. }, _) => Token::Text(json.as_str()?),
        (Kind::Bytes | Kind::Fixed(_), Json::String(text)) => {
            let code_points = text.chars().map(|character| u8::try_from(character).ok());
            bytes = code_points.collect::<Option<_>>()?;
            Token::Bytes(&bytes)
        }
        _ => return None,
    };
    scalar_value(&types[id], token)
}

pub fn scalar(avro_type: &avro::Type) -> Schema {
    let property = |name| property(avro_type, name);
    let kind = match (&avro_type.kind, property("connect.type")) {
        (Kind::Null, _) => return mapping::optional(Schema::new(Type::String)),
        (Kind::Boolean, _) => Type::Boolean,
        (Kind::Int, Some("int8")) => Type::Int8,
        (Kind::Int, Some("int16")) => Type::Int16,
        (Kind::Int, _) => Type::Int32,
        (Kind::Long, _) => Type::Int64,
        (Kind::Float, _) => Type::Float,
        (Kind::Double, _) => Type::Double,
        (Kind::Bytes | Kind::Fixed(_), _) => Type::Bytes,
        _ => Type::String,
    };
    match (avro_type.logical, property("connect.name")) {
        (Some(Logical::Decimal { scale, .. }), _) => mapping::decimal(scale as i64),
        (Some(Logical::BigDecimal), _) => mapping::variable_decimal(),
        (Some(Logical::Uuid), _) => mapping::logical(mapping::UUID, Type::String),
        (Some(Logical::Date), _) => mapping::logical(mapping::DATE, kind),
        (Some(Logical::Time { digits }), _) => mapping::temporal("Time", digits, kind),
        (Some(Logical::Timestamp { digits, .. }), _) => {
            mapping::temporal("Timestamp", digits, kind)
        }
        (None, Some(mapping::DECIMAL)) if kind == Type::Bytes => mapping::decimal(
            mapping::scale_parameter(avro_type.properties.get("connect.parameters")),
        ),
        (None, Some(name)) => mapping::logical(name, kind),
        (None, None) => Schema::new(kind),
    }
}
