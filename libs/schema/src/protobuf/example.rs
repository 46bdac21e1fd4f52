//! Drafts an example of a Protobuf message. It avoids default values, which JSON leaves out.

use super::ProtobufSchema;
use super::named::unknown_message;
use crate::Error;
use crate::example::{Level, TEXT, TIME};
use prost_reflect::{Cardinality, Kind, MessageDescriptor};
use serde_json::{Map, Value, json};

impl ProtobufSchema {
    pub(crate) fn example(&self, name: Option<&str>, level: Level<'_>) -> Result<Value, Error> {
        let file = self.file();
        let descriptor = match name {
            Some(name) => file
                .parent_pool()
                .get_message_by_name(name)
                .ok_or_else(|| unknown_message(name))?,
            None => file
                .messages()
                .next()
                .ok_or_else(|| Error("the schema declares no message".to_owned()))?,
        };
        message(&descriptor, level)
    }
}

fn message(descriptor: &MessageDescriptor, level: Level<'_>) -> Result<Value, Error> {
    let mut object = Map::new();
    for field in descriptor.fields() {
        level.budget.spend(1)?;
        let is_wanted = level.has_optional_parts() || field.cardinality() == Cardinality::Required;
        let chosen = field
            .containing_oneof()
            .and_then(|oneof| oneof.fields().next());
        if !is_wanted || chosen.is_some_and(|chosen| chosen != field) {
            continue;
        }

        let item = value(field.kind(), level.enter(field.json_name())?)?;
        if !item.is_null() {
            let member = if field.is_list() { json!([item]) } else { item };
            object.insert(field.json_name().to_owned(), member);
        }
    }
    Ok(Value::Object(object))
}

/// Returns null for `Any`, which has no example because it must name another type.
fn value(kind: Kind, level: Level<'_>) -> Result<Value, Error> {
    Ok(match kind {
        Kind::Bool => json!(true),
        Kind::Float | Kind::Double => json!(1.5),
        // The text is also valid base64.
        Kind::String | Kind::Bytes => json!(TEXT),
        Kind::Enum(symbols) => {
            let symbol = symbols
                .values()
                .nth(1)
                .unwrap_or_else(|| symbols.default_value());
            level.budget.spend(symbol.name().len())?;
            json!(symbol.name())
        }
        Kind::Message(entry) if entry.is_map_entry() => {
            let key = match entry.map_entry_key_field().kind() {
                Kind::String => "key",
                Kind::Bool => "true",
                _ => "1",
            };
            match value(entry.map_entry_value_field().kind(), level.enter(key)?)? {
                Value::Null => Value::Null,
                item => json!({key: item}),
            }
        }
        Kind::Message(nested) => match nested.full_name().strip_prefix("google.protobuf.") {
            Some("Any") => Value::Null,
            Some("Timestamp") => json!(TIME),
            Some("Duration") => json!("1s"),
            Some("Struct") => json!({}),
            Some("ListValue") => json!([]),
            Some("BoolValue") => json!(true),
            Some("FieldMask" | "StringValue" | "BytesValue") => json!(TEXT),
            Some(wrapper) if wrapper.ends_with("Value") => json!(1),
            _ => message(&nested, level)?,
        },
        _ => json!(1),
    })
}
