//! Converts Avro schemas and binary records to Connect's schemas and values, for sinks.
//!
//! Connect has no unions. A union of null and one type becomes that type, marked as optional, and a
//! union of several types becomes a struct with an optional field for each. Enums become strings.
//! Values are built directly from the tokens of a [`Reader`], without going through JSON.

use crate::converter::mapping::{self, ExpansionBudget};
use crate::data::{Schema, Type, Value};
use bytes::Bytes;
use millrace_schema::avro::{
    self, AvroSchema, Kind, Logical, Reader, Token, TypeId, Types, big_decimal,
};

pub fn schema(avro: &AvroSchema) -> Schema {
    convert(avro.types(), avro.root(), &mut ExpansionBudget::new())
}

fn without_null<'a>(types: &'a Types, branches: &'a [TypeId]) -> impl Iterator<Item = TypeId> {
    let branches = branches.iter().copied();
    branches.filter(|id| !matches!(types[*id].kind, Kind::Null))
}

fn convert(types: &Types, id: TypeId, expansion: &mut ExpansionBudget<TypeId>) -> Schema {
    let avro_type = &types[id];
    let members: Vec<(&str, TypeId)> = match &avro_type.kind {
        Kind::Array(inner) | Kind::Map(inner) => vec![("", *inner)],
        Kind::Union(branches) => {
            let branches = without_null(types, branches);
            branches.map(|id| (types[id].simple_name(), id)).collect()
        }
        Kind::Record { fields, .. } => fields
            .iter()
            .map(|field| (&*field.name, field.type_id))
            .collect(),
        _ => return scalar(avro_type),
    };
    let fields = match &avro_type.kind {
        Kind::Record { fields, .. } => &fields[..],
        _ => &[],
    };
    // Each copy of a record has its own defaults, so they count like names.
    let defaults = fields.iter().flat_map(|field| &field.default);
    let defaults = defaults.filter(|json| !json.is_null());
    let names = members.iter().map(|(name, _)| name.to_string());
    if !expansion.enter(id, names.chain(defaults.map(ToString::to_string))) {
        return mapping::untyped();
    }
    let schemas = members
        .iter()
        .map(|(name, member)| (*name, convert(types, *member, expansion)));
    let mut schemas = Vec::from_iter(schemas);
    expansion.leave();
    for ((_, schema), field) in schemas.iter_mut().zip(fields) {
        let json = field.default.as_ref().filter(|json| !json.is_null());
        schema.default = json.and_then(|json| default(schema, json));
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
            avro_type.full_name(),
            mapping::structure(schemas.into_iter()),
        ),
    };
    match &avro_type.kind {
        Kind::Union(branches) if branches.len() > members.len() => mapping::optional(schema),
        _ => schema,
    }
}

/// Converts a field's default. Returns `None` if it contains a struct, which may be a union.
fn default(schema: &Schema, json: &serde_json::Value) -> Option<Value> {
    use serde_json::Value as Json;
    Some(match (schema.kind, json) {
        (Type::Struct, _) => return None,
        // Each character is one byte.
        (Type::Bytes, Json::String(text)) => {
            Value::Bytes(text.chars().map(|byte| byte as u8).collect())
        }
        (_, Json::Array(items)) => {
            let items = items
                .iter()
                .map(|item| default(schema.items.as_ref()?, item));
            Value::Array(items.collect::<Option<_>>()?)
        }
        (_, Json::Object(entries)) => {
            let entries = entries
                .iter()
                .map(|(key, value)| Some((key.clone(), default(schema.values.as_ref()?, value)?)));
            Value::Object(entries.collect::<Option<_>>()?)
        }
        _ => Value::from_json(json.to_string().as_bytes()).ok()?,
    })
}

fn scalar(avro_type: &avro::Type) -> Schema {
    // Confluent's converter uses custom properties for the types that Avro cannot express, such as
    // Debezium's.
    let property = |name| {
        avro_type
            .properties
            .get(name)
            .and_then(|value| value.as_str())
    };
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

pub fn value(avro: &AvroSchema, payload: &[u8]) -> Result<Value, String> {
    let mut reader = Reader::new(avro.types(), payload);
    let value = read(avro.types(), &mut reader, avro.root(), 0);
    let value = value.and_then(|value| reader.finish().map(|()| value));
    // `Reader` does not track field names, so decode again for an error that names the field.
    value.map_err(|error| avro.decode(payload).err().unwrap_or(error).0)
}

fn read(
    types: &Types,
    reader: &mut Reader<'_>,
    id: TypeId,
    depth: usize,
) -> Result<Value, millrace_schema::Error> {
    let (token, depth) = (reader.read(id, depth)?, depth + 1);
    let uuid = types[id]
        .logical
        .filter(|logical| *logical == Logical::Uuid);
    if let Some(text) = uuid.and_then(|logical| logical.to_text(&token)) {
        return Ok(Value::Text(text));
    }
    Ok(match token {
        Token::Null => Value::Null,
        Token::Boolean(value) => Value::Boolean(value),
        Token::Integer(number) => Value::Integer(number),
        Token::Float(number) => mapping::from_float(number),
        Token::Double(number) => mapping::from_double(number),
        Token::Bytes(bytes) if types[id].logical == Some(Logical::BigDecimal) => {
            let invalid = || millrace_schema::Error("a big-decimal has invalid bytes".to_owned());
            let (unscaled, scale) = big_decimal::split(bytes).ok_or_else(invalid)?;
            mapping::from_variable_decimal(Bytes::copy_from_slice(unscaled), scale.into())
        }
        Token::Bytes(bytes) => Value::Bytes(Bytes::copy_from_slice(bytes)),
        Token::Text(text) => Value::Text(text.to_owned()),
        Token::Branch(branch) => match (read(types, reader, branch, depth)?, &types[id].kind) {
            (Value::Null, _) => Value::Null,
            (value, Kind::Union(all)) if without_null(types, all).nth(1).is_some() => {
                Value::Object(vec![(types[branch].simple_name().to_owned(), value)])
            }
            (value, _) => value,
        },
        Token::Record(fields) => {
            let mut values = Vec::with_capacity(fields.len());
            for field in fields {
                values.push((
                    field.name.clone(),
                    read(types, reader, field.type_id, depth)?,
                ));
            }
            Value::Object(values)
        }
        Token::Array(item) => {
            let (mut items, mut left_in_block) = (Vec::new(), 0);
            while reader.has_item(&mut left_in_block)? {
                items.push(read(types, reader, item, depth)?);
            }
            Value::Array(items)
        }
        Token::Map(value) => {
            let (mut entries, mut left_in_block) = (Vec::new(), 0);
            while reader.has_item(&mut left_in_block)? {
                entries.push((
                    reader.text()?.to_owned(),
                    read(types, reader, value, depth)?,
                ));
            }
            Value::Object(entries)
        }
    })
}
