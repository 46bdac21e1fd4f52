//! Converts Protobuf payloads to and from JSON, with limits on the size and depth of the output.

use super::floats::ExactFloats;
use super::indexes::message_type;
use super::piecewise::EncodedMessage;
use super::price;
use crate::Error;
use crate::cost::TEXT_BYTE_UNITS;
use millrace_limits::WorkBudget;
use prost::Message;
use prost_reflect::{
    Cardinality, DescriptorPool, DynamicMessage, FileDescriptor, MessageDescriptor, ReflectMessage,
    SerializeOptions, Value,
};
use serde::{Serialize, Serializer};
use serde_json::ser::Formatter;
use std::io;

/// Default values make the JSON text larger than the record by a factor that the schema chooses.
const MAX_JSON_BYTES: usize = 64 * 1024 * 1024;
/// `prost` limits nesting too, but starts counting again inside every `Any`.
const MAX_JSON_DEPTH: usize = 100;
/// Converting a message visits all of its declared fields, whether they are set or not.
const MAX_FIELD_VISITS: usize = 1 << 27;

pub fn message(file: &FileDescriptor, mut payload: &[u8]) -> Result<DynamicMessage, Error> {
    let descriptor = message_type(file, &mut payload)?;
    decode(&descriptor, payload)
}

pub fn decode(descriptor: &MessageDescriptor, bytes: &[u8]) -> Result<DynamicMessage, Error> {
    DynamicMessage::decode(descriptor.clone(), bytes).map_err(|error| {
        let name = descriptor.full_name();
        Error(format!("the record is not a valid {name}: {error}"))
    })
}

/// Decodes a payload as a whole if that leaves half of the budget for the text, or else in pieces.
pub fn payload_to_json(
    file: &FileDescriptor,
    mut payload: &[u8],
    names: FieldNames,
    max_fields: usize,
    budget: &WorkBudget,
) -> Result<String, Error> {
    let descriptor = message_type(file, &mut payload)?;
    if let Ok(units) = price::message_units(&descriptor, payload, budget.remaining() / 2) {
        budget.spend(units)?;
        return to_json(
            &WithDefaults(&decode(&descriptor, payload)?, names),
            max_fields,
            budget,
        );
    }
    let message = EncodedMessage {
        descriptor,
        bytes: payload,
        names,
        max_fields,
        budget,
    };
    to_json(&message, max_fields, budget)
}

/// The names of a message's fields in JSON text.
#[derive(Clone, Copy, PartialEq)]
pub enum FieldNames {
    /// The names of the proto3 JSON mapping, such as `userName`, or a field's `json_name`.
    Json,
    /// The names in the source, such as `user_name`.
    Declared,
}

impl FieldNames {
    /// Chooses the declared names, unless one of them is the JSON name of another field. Parsing
    /// prefers JSON names, so a displayed value would be produced to that other field.
    pub fn for_display(pool: &DescriptorPool) -> FieldNames {
        let is_ambiguous = |message: MessageDescriptor| {
            message.fields().any(|field| {
                (message.get_field_by_json_name(field.name())).is_some_and(|other| other != field)
            })
        };
        if pool.all_messages().any(is_ambiguous) {
            FieldNames::Json
        } else {
            FieldNames::Declared
        }
    }
}

/// A message that is serialized with default values.
pub struct WithDefaults<'a>(pub &'a DynamicMessage, pub FieldNames);

impl Serialize for WithDefaults<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let options = SerializeOptions::new()
            .use_proto_field_name(self.1 == FieldNames::Declared)
            .skip_default_fields(false);
        self.0.serialize_with_options(serializer, &options)
    }
}

pub fn to_json(
    message: &impl Serialize,
    max_fields: usize,
    budget: &WorkBudget,
) -> Result<String, Error> {
    let formatter = BoundedFormatter {
        depth: 0,
        objects_left: MAX_FIELD_VISITS / max_fields.max(1),
    };
    let mut serializer =
        serde_json::Serializer::with_formatter(BoundedText(Vec::new(), budget), formatter);
    ExactFloats(message)
        .serialize(&mut serializer)
        .map_err(|error| Error(format!("the record cannot be converted to JSON: {error}")))?;
    String::from_utf8(serializer.into_inner().0).map_err(|error| Error(error.to_string()))
}

struct BoundedText<'a>(Vec<u8>, &'a WorkBudget);

impl io::Write for BoundedText<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.0.len() + bytes.len() > MAX_JSON_BYTES {
            let message = format!("it needs more than {MAX_JSON_BYTES} bytes");
            return Err(io::Error::other(message));
        }
        let charged = self.1.spend(bytes.len() * TEXT_BYTE_UNITS);
        charged.map_err(|error| io::Error::other(Error::from(error)))?;
        self.0.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

struct BoundedFormatter {
    depth: usize,
    objects_left: usize,
}

impl Formatter for BoundedFormatter {
    fn begin_object<W: ?Sized + io::Write>(&mut self, writer: &mut W) -> io::Result<()> {
        if self.depth == MAX_JSON_DEPTH {
            let message = format!("it is nested deeper than {MAX_JSON_DEPTH} levels");
            return Err(io::Error::other(message));
        }
        if self.objects_left == 0 {
            return Err(io::Error::other("it contains too many messages"));
        }
        self.depth += 1;
        self.objects_left -= 1;
        writer.write_all(b"{")
    }

    fn end_object<W: ?Sized + io::Write>(&mut self, writer: &mut W) -> io::Result<()> {
        self.depth -= 1;
        writer.write_all(b"}")
    }
}

pub fn from_json(file: &FileDescriptor, json: &str) -> Result<Vec<u8>, Error> {
    let descriptor = file
        .messages()
        .next()
        .ok_or_else(|| Error("the schema has no message".to_owned()))?;
    Ok([vec![0], message_from_json(&descriptor, json)?].concat())
}

/// Returns a message without its indexes.
pub fn message_from_json(descriptor: &MessageDescriptor, json: &str) -> Result<Vec<u8>, Error> {
    let name = descriptor.name();
    let mut deserializer = serde_json::Deserializer::from_str(json);
    let message = DynamicMessage::deserialize(descriptor.clone(), &mut deserializer)
        .and_then(|message| deserializer.end().map(|()| message))
        .map_err(|error| Error(format!("{name}{}: {error}", error_path(json, &error))))?;
    if let Some(path) = missing_field(&message) {
        return Err(Error(format!("{name}.{path}: the field is required")));
    }
    Ok(message.encode_to_vec())
}

/// Returns the keys of the objects that are open at the position of an error, as `.a.b`.
fn error_path(json: &str, error: &serde_json::Error) -> String {
    let line_start: usize = json
        .split_inclusive('\n')
        .take(error.line().saturating_sub(1))
        .map(str::len)
        .sum();
    let mut end = line_start + error.column();
    // The position may include the character that follows the offending value.
    if json
        .get(..end)
        .is_some_and(|read| read.ends_with([',', '}', ']']))
    {
        end -= 1;
    }
    let mut keys: Vec<Option<&str>> = Vec::new();
    let mut string_start = None;
    let mut last_string = "";
    let mut escaped = false;
    for (index, byte) in json.bytes().enumerate().take(end) {
        match (string_start, byte) {
            (Some(start), b'"') if !escaped => {
                (string_start, last_string) = (None, &json[start..index]);
            }
            (Some(_), _) => escaped = byte == b'\\' && !escaped,
            (None, b'"') => string_start = Some(index + 1),
            (None, b'{' | b'[') => keys.push(None),
            (None, b'}' | b']') => drop(keys.pop()),
            (None, b':' | b',') => {
                keys.pop();
                keys.push((byte == b':').then_some(last_string));
            }
            _ => {}
        }
    }
    let keys = keys.into_iter().flatten();
    keys.flat_map(|key| [".", key]).collect()
}

/// Returns the path of a required proto2 field that is not set.
fn missing_field(message: &DynamicMessage) -> Option<String> {
    let descriptor = message.descriptor();
    let mut required = (descriptor.fields()).filter(|f| f.cardinality() == Cardinality::Required);
    if let Some(field) = required.find(|field| !message.has_field(field)) {
        return Some(field.name().to_owned());
    }
    message.fields().find_map(|(field, value)| {
        let nested = |value: &Value| missing_field(value.as_message()?);
        let path = match value {
            Value::List(items) => items.iter().find_map(nested),
            Value::Map(entries) => entries.values().find_map(nested),
            value => nested(value),
        };
        Some(format!("{}.{}", field.name(), path?))
    })
}
