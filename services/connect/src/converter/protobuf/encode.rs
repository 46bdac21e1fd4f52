//! Encodes a Connect value as a message of a registered type, for sources.
//!
//! The type need not have been derived from the value's schema. A value that is not a struct
//! becomes the only field of a message. The wire format is written directly, because
//! `prost-reflect` omits -0.0 as a default, and its JSON mapping turns null into zero.

use super::well_known::{WellKnownType, is_wrapper};
use crate::converter::data_ref::DataRef;
use crate::converter::mapping;
use crate::data::logical::{self, Logical};
use crate::data::{Type, Value};
use prost_reflect::prost::Message as _;
use prost_reflect::prost::encoding::{WireType, encode_key, encode_varint};
use prost_reflect::{Cardinality, DynamicMessage, FieldDescriptor, Kind, MessageDescriptor};

/// Returns a payload with the file's first message, which `message` must be.
pub fn payload(message: &MessageDescriptor, input: DataRef<'_>) -> Result<Vec<u8>, String> {
    let is_struct = matches!(input.value, Value::Object(_))
        && input.kind() != Some(Type::Map)
        && input.logical() != Some(Logical::Decimal);
    // A single zero stands for the indexes of the first message.
    let mut output = vec![0];
    let mut fields = message.fields();
    match (fields.next(), fields.next()) {
        (Some(only), None) if !is_struct => write_field(&only, input, &mut output)?,
        _ => write_message(message, input, &mut output)?,
    }
    Ok(output)
}

fn write_message(
    message: &MessageDescriptor,
    input: DataRef<'_>,
    output: &mut Vec<u8>,
) -> Result<(), String> {
    let is_object = matches!(input.value, Value::Object(_));
    match (WellKnownType::of_message(message), message.get_field(1)) {
        (Some(known), _) if known == WellKnownType::Decimal || !is_object => {
            let fields = known.to_fields(input)?;
            write_fields(message, DataRef::schemaless(&fields), output)
        }
        (_, Some(value)) if is_wrapper(message) && !input.is_null() => {
            write_field(&value, input, output)
        }
        _ if has_json_form(message, input) => write_json_form(message, input, output),
        _ => write_fields(message, input, output),
    }
}

/// Whether a value has the special form that proto3's JSON mapping gives to a standard type, such
/// as `"1.5s"` for a duration, instead of the type's fields as `read` gives them.
fn has_json_form(message: &MessageDescriptor, input: DataRef<'_>) -> bool {
    let has_fields = input.untyped().is_some() || input.name() == Some(message.full_name());
    match message.full_name().strip_prefix("google.protobuf.") {
        Some("Struct" | "Value" | "ListValue") => !has_fields,
        Some("Duration" | "FieldMask") => matches!(input.value, Value::Text(_)),
        Some("Any") => input.value.get("@type").is_some(),
        _ => false,
    }
}

fn write_json_form(
    message: &MessageDescriptor,
    input: DataRef<'_>,
    output: &mut Vec<u8>,
) -> Result<(), String> {
    let mut value = input.value.clone();
    if let Some(schema) = input.schema {
        logical::decode(schema, &mut value)?;
    }
    if message.name() != "Any" {
        check_doubles(DataRef::schemaless(&value))?;
    }
    let json = serde_json::to_value(value).map_err(|error| error.to_string())?;
    let parsed = DynamicMessage::deserialize(message.clone(), json);
    output.extend(parsed.map_err(|error| error.to_string())?.encode_to_vec());
    Ok(())
}

/// Checks the numbers for a `google.protobuf.Value`, which stores each as a double.
fn check_doubles(input: DataRef<'_>) -> Result<(), String> {
    match (input.value, input.items(), input.entries()) {
        (_, Some(mut items), _) => items.try_for_each(check_doubles),
        (_, _, Some(mut entries)) => entries.try_for_each(|(_, value)| check_doubles(value)),
        (Value::Integer(_) | Value::Number(_), _, _) => input.float::<f64>().map(drop),
        _ => Ok(()),
    }
}

/// Writes the fields in the order of their numbers, so that equal keys have equal bytes.
fn write_fields(
    message: &MessageDescriptor,
    input: DataRef<'_>,
    output: &mut Vec<u8>,
) -> Result<(), String> {
    let entries = input.entries();
    let mut fields = Vec::new();
    for (name, input) in entries.ok_or_else(|| input.mismatch(message.full_name()))? {
        let field = (message.get_field_by_name(name))
            .or_else(|| message.get_field_by_json_name(name))
            .ok_or_else(|| mapping::unknown_field(message.full_name(), name))?;
        if !input.is_null() || !field.supports_presence() {
            fields.push((field, input));
        }
    }
    fields.sort_by_key(|(field, _)| field.number());
    check_presence(message, &fields)?;
    fields.iter().try_for_each(|(field, input)| {
        write_field(field, *input, output)
            .map_err(|error| format!("field {}: {error}", field.name()))
    })
}

/// Checks that no field would overwrite another, and that none is missing. `fields` are sorted.
fn check_presence(
    message: &MessageDescriptor,
    fields: &[(FieldDescriptor, DataRef<'_>)],
) -> Result<(), String> {
    let is_set = |field: &FieldDescriptor| {
        (fields.binary_search_by_key(&field.number(), |(set, _)| set.number())).is_ok()
    };
    if let Some(pair) = fields.windows(2).find(|pair| pair[0].0 == pair[1].0) {
        return Err(format!("field {} has two values", pair[0].0.name()));
    }
    let mut oneofs = message.oneofs();
    if let Some(oneof) = oneofs.find(|oneof| oneof.fields().filter(is_set).count() > 1) {
        return Err(format!("oneof {} has several values", oneof.name()));
    }
    let is_required = |field: &FieldDescriptor| field.cardinality() == Cardinality::Required;
    match (message.fields()).find(|field| is_required(field) && !is_set(field)) {
        Some(field) => Err(format!("field {} is required", field.name())),
        None => Ok(()),
    }
}

fn write_field(
    field: &FieldDescriptor,
    input: DataRef<'_>,
    output: &mut Vec<u8>,
) -> Result<(), String> {
    let kind = field.kind();
    let mut content = Vec::new();
    if input.is_null() && (kind.as_message().is_none() || field.is_list() || field.is_map()) {
        let reason = "Protobuf would turn this null into zero or an empty value; declare a single \
            field as optional, or use AvroConverter";
        return Err(reason.to_owned());
    }

    if let Some(entry) = kind.as_message().filter(|_| field.is_map()) {
        for (key, value) in input.entries().ok_or_else(|| input.mismatch("a map"))? {
            write_entry(entry, key, value, &mut content)?;
            write_tagged(field, WireType::LengthDelimited, &mut content, output);
        }
    } else if field.is_list() {
        for item in input.items().ok_or_else(|| input.mismatch("an array"))? {
            write_content(&kind, item, &mut content)?;
            if !field.is_packed() {
                write_tagged(field, kind.wire_type(), &mut content, output);
            }
        }
        if !content.is_empty() {
            write_tagged(field, WireType::LengthDelimited, &mut content, output);
        }
    } else {
        write_content(&kind, input, &mut content)?;
        let is_default = match kind.wire_type() {
            WireType::LengthDelimited => content.is_empty(),
            _ => content.iter().all(|byte| *byte == 0),
        };
        if field.supports_presence() || !is_default {
            write_tagged(field, kind.wire_type(), &mut content, output);
        }
    }
    Ok(())
}

fn write_entry(
    entry: &MessageDescriptor,
    key: &str,
    value: DataRef<'_>,
    output: &mut Vec<u8>,
) -> Result<(), String> {
    let key_field = entry.map_entry_key_field();
    let key = match key_field.kind() {
        Kind::String => Value::Text(key.to_owned()),
        // Keys such as `1` and `1.0` would replace each other, so only one notation is accepted.
        _ => (Value::from_json(key.as_bytes()).ok())
            .filter(|parsed| !key.contains('.') && parsed.to_text() == key)
            .ok_or_else(|| format!("the key \"{key:.60}\" is not of the map's type"))?,
    };
    write_field(&key_field, DataRef::schemaless(&key), output)?;
    write_field(&entry.map_entry_value_field(), value, output)
}

/// Moves `content` to the output as one occurrence of the field.
fn write_tagged(
    field: &FieldDescriptor,
    wire_type: WireType,
    content: &mut Vec<u8>,
    output: &mut Vec<u8>,
) {
    if field.is_group() {
        encode_key(field.number(), WireType::StartGroup, output);
        encode_key(field.number(), WireType::EndGroup, content);
    } else {
        encode_key(field.number(), wire_type, output);
        if wire_type == WireType::LengthDelimited {
            encode_varint(content.len() as u64, output);
        }
    }
    output.append(content);
}

/// Writes one value without its key and its length.
fn write_content(kind: &Kind, input: DataRef<'_>, output: &mut Vec<u8>) -> Result<(), String> {
    // As in proto3's JSON mapping, a number may be given as text.
    let from_text = match input.value {
        Value::Text(text) if input.logical().is_none() && input.kind() != Some(Type::Bytes) => {
            Some(Value::Number(text.clone()))
        }
        _ => None,
    };
    let number = from_text.as_ref().map_or(input, DataRef::schemaless);
    let signed = |number: i64, output: &mut Vec<u8>| encode_varint(number.cast_unsigned(), output);
    let zigzag = |number: i64| (number << 1) ^ (number >> 63);
    match kind {
        Kind::Message(message) => write_message(message, input, output)?,
        Kind::String => output.extend(input.text()?.into_bytes()),
        Kind::Bytes => output.extend(input.binary()?),
        Kind::Bool => output.push(input.boolean()?.into()),
        Kind::Enum(symbols) => {
            let symbol = (input.text().ok())
                .and_then(|name| symbols.get_value_by_name(&name))
                .map_or_else(|| number.integer(), |symbol| Ok(symbol.number()));
            let mismatch = |_| input.mismatch(&format!("a value of {}", symbols.full_name()));
            signed(symbol.map_err(mismatch)?.into(), output);
        }
        Kind::Int32 => signed(number.integer::<i32>()?.into(), output),
        Kind::Int64 => signed(number.integer()?, output),
        Kind::Sint32 => signed(zigzag(number.integer::<i32>()?.into()), output),
        Kind::Sint64 => signed(zigzag(number.integer()?), output),
        Kind::Uint32 => encode_varint(number.integer::<u32>()?.into(), output),
        Kind::Uint64 => encode_varint(number.integer()?, output),
        Kind::Fixed32 => output.extend(number.integer::<u32>()?.to_le_bytes()),
        Kind::Fixed64 => output.extend(number.integer::<u64>()?.to_le_bytes()),
        Kind::Sfixed32 => output.extend(number.integer::<i32>()?.to_le_bytes()),
        Kind::Sfixed64 => output.extend(number.integer::<i64>()?.to_le_bytes()),
        Kind::Float => output.extend(number.float::<f32>()?.to_le_bytes()),
        Kind::Double => output.extend(number.float::<f64>()?.to_le_bytes()),
    }
    Ok(())
}
