//! Converts Protobuf descriptors and decoded messages to Connect's schemas and values, for sinks.
//!
//! A message becomes a struct with all its declared fields. A field that is not set is null if it
//! tracks presence, and otherwise has its default. The members of a `oneof` are ordinary optional
//! fields, an enum becomes a string, and a wrapper such as `Int32Value` becomes its value.

use super::well_known::{WellKnownType, is_wrapper};
use crate::converter::mapping::{self, ExpansionBudget, RecordBudget};
use crate::data::{Schema, Type, Value, logical};
use prost_reflect::{
    DynamicMessage, FieldDescriptor, Kind, MapKey, MessageDescriptor, ReflectMessage,
    Value as Proto,
};

pub fn schema(message: &MessageDescriptor) -> Schema {
    message_schema(message, &mut ExpansionBudget::new())
}

fn message_schema(message: &MessageDescriptor, expansion: &mut ExpansionBudget<String>) -> Schema {
    if let Some(known) = WellKnownType::of_message(message) {
        return known.schema();
    }
    let names = message.fields().map(|field| field.name().to_owned());
    if !expansion.enter(message.full_name().to_owned(), names) {
        return mapping::untyped();
    }
    let fields = message
        .fields()
        .map(|field| (field.name().to_owned(), with_default(&field, expansion)));
    let mut fields = Vec::from_iter(fields);
    expansion.leave();
    match fields.len() {
        1 if is_wrapper(message) => fields.remove(0).1,
        _ => mapping::named(message.full_name(), mapping::structure(fields.into_iter())),
    }
}

/// Returns the schema of a field, with the value that the field has in a message that lacks it.
fn with_default(field: &FieldDescriptor, expansion: &mut ExpansionBudget<String>) -> Schema {
    let mut schema = field_schema(field, expansion);
    if !field.supports_presence() {
        let default = read(
            &field.default_value(),
            &field.kind(),
            None,
            &mut RecordBudget::new(0),
        );
        schema.default = default
            .ok()
            .map(|default| expansion.charge_default(default));
    }
    schema
}

fn field_schema(field: &FieldDescriptor, expansion: &mut ExpansionBudget<String>) -> Schema {
    let schema = match field.kind() {
        Kind::Message(entry) if field.is_map() => {
            let values = field_schema(&entry.map_entry_value_field(), expansion);
            return mapping::map(with_logical_name(field, values));
        }
        Kind::Message(message) => message_schema(&message, expansion),
        Kind::Double => Schema::new(Type::Double),
        Kind::Float => Schema::new(Type::Float),
        Kind::Int32 | Kind::Sint32 | Kind::Sfixed32 => Schema::new(Type::Int32),
        Kind::Int64 | Kind::Sint64 | Kind::Sfixed64 | Kind::Uint32 | Kind::Fixed32 => {
            Schema::new(Type::Int64)
        }
        // The upper half of the range needs a decimal column.
        Kind::Uint64 | Kind::Fixed64 => mapping::logical(mapping::DECIMAL, Type::Int64),
        Kind::Bool => Schema::new(Type::Boolean),
        Kind::String | Kind::Enum(_) => Schema::new(Type::String),
        Kind::Bytes => Schema::new(Type::Bytes),
    };
    let schema = with_logical_name(field, schema);
    match (field.is_list(), field.supports_presence()) {
        (true, _) => mapping::array(schema),
        (_, true) => mapping::optional(schema),
        _ => schema,
    }
}

/// Names a scalar's schema as the field's option `confluent.field_meta` says, if it has one.
fn with_logical_name(field: &FieldDescriptor, schema: Schema) -> Schema {
    let options = field.options();
    let mut extensions = options.extensions();
    let meta = extensions.find(|(extension, _)| extension.full_name() == "confluent.field_meta");
    let params = meta.and_then(|(_, meta)| meta.as_message()?.get_field_by_name("params"));
    let key = MapKey::String("connect.name".to_owned());
    let name = (params.as_deref()).and_then(|params| params.as_map()?.get(&key)?.as_str());
    match name {
        Some(name)
            if schema.name.is_none() && ![Type::Struct, Type::Bytes].contains(&schema.kind) =>
        {
            mapping::named(name, schema)
        }
        _ => schema,
    }
}

/// Converts a message to a Connect value. The recursion needs no limit of its own, because the
/// depth was bounded when the message was decoded.
pub fn value(
    message: &DynamicMessage,
    schema: &Schema,
    payload_bytes: usize,
) -> Result<Value, String> {
    read_message(message, Some(schema), &mut RecordBudget::new(payload_bytes))
}

/// Converts one message. `schema` is `None` where the Connect schema ends, as in the repetitions of
/// a recursive type. A sink could not decode decimals and times there, so they become text.
fn read_message(
    message: &DynamicMessage,
    schema: Option<&Schema>,
    budget: &mut RecordBudget,
) -> Result<Value, String> {
    let descriptor = message.descriptor();
    if let Some(known) = WellKnownType::of_message(&descriptor) {
        let mut value = known
            .read(message)
            .ok_or_else(|| format!("the {} is out of range", descriptor.name()))?;
        if schema.is_none() {
            logical::decode(&known.schema(), &mut value)?;
            budget.spend(mapping::size_bytes(&value))?;
        }
        return Ok(value);
    }
    let schemas = schema.and_then(|schema| schema.fields.as_ref());
    let mut fields = Vec::new();
    for (index, field) in descriptor.fields().enumerate() {
        let name = budget.copy(field.name())?;
        let value = if field.supports_presence() && !message.has_field(&field) {
            Value::Null
        } else {
            let schema = schemas.and_then(|schemas| Some(&**schemas.get(index)?));
            read(&message.get_field(&field), &field.kind(), schema, budget)
                .map_err(|error| format!("field {name}: {error}"))?
        };
        fields.push((name, value));
    }
    Ok(match fields.len() {
        1 if is_wrapper(&descriptor) => fields.remove(0).1,
        _ => Value::Object(fields),
    })
}

fn read(
    value: &Proto,
    kind: &Kind,
    schema: Option<&Schema>,
    budget: &mut RecordBudget,
) -> Result<Value, String> {
    let contents =
        || schema.and_then(|schema| schema.items.as_deref().or(schema.values.as_deref()));
    Ok(match value {
        Proto::Bool(value) => Value::Boolean(*value),
        Proto::I32(number) => Value::Integer((*number).into()),
        Proto::I64(number) => Value::Integer(*number),
        Proto::U32(number) => Value::Integer((*number).into()),
        Proto::U64(number) => {
            i64::try_from(*number).map_or_else(|_| Value::Text(number.to_string()), Value::Integer)
        }
        Proto::F32(number) => mapping::from_float(*number),
        Proto::F64(number) => mapping::from_double(*number),
        Proto::String(text) => Value::Text(text.clone()),
        Proto::Bytes(bytes) => Value::Bytes(bytes.clone()),
        Proto::EnumNumber(number) => match kind
            .as_enum()
            .and_then(|symbols| symbols.get_value(*number))
        {
            Some(symbol) => Value::Text(budget.copy(symbol.name())?),
            None => Value::Text(number.to_string()),
        },
        Proto::Message(message) => read_message(message, schema, budget)?,
        Proto::List(items) => {
            let items = items
                .iter()
                .map(|item| read(item, kind, contents(), budget));
            Value::Array(items.collect::<Result<_, _>>()?)
        }
        Proto::Map(entries) => {
            let entry = kind.as_message().ok_or("a map has no entry type")?;
            let value_kind = entry.map_entry_value_field().kind();
            let mut fields = Vec::new();
            for (key, value) in entries {
                let key = read(&key.clone().into(), kind, None, budget)?.to_text();
                fields.push((key, read(value, &value_kind, contents(), budget)?));
            }
            // A sink that repeats a range must produce the same bytes.
            fields.sort_by(|left, right| left.0.cmp(&right.0));
            Value::Object(fields)
        }
    })
}
