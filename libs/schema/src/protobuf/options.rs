//! Prints the options of a file, a message or another element, such as `deprecated = true`.
//!
//! A custom option is an extension, which a descriptor holds as an unknown field. The options are
//! therefore decoded again with a pool that has the extensions' definitions. They are printed in
//! the order of their numbers and with maps sorted by key, so that the text is deterministic.
//! Options without a definition follow, sorted by name.

use super::aggregate;
use super::descriptor::DescriptorView;
use crate::Error;
use prost::Message;
use prost_reflect::prost_types::field_descriptor_proto::Type;
use prost_reflect::{DescriptorPool, DynamicMessage, Kind, ReflectMessage, Value};

/// Returns `name = value` for each option of `element` that `pool` defines or that is
/// uninterpreted.
pub fn of(element: DescriptorView, pool: &DescriptorPool) -> Result<Vec<String>, Error> {
    let Some(options) = element.child("options") else {
        return Ok(Vec::new());
    };
    let invalid = |problem: &str| {
        let name = element.text("name").unwrap_or_default();
        Error(format!("the options of {name:.64} are invalid: {problem}"))
    };
    let unresolved: Option<Vec<_>> = options
        .children("uninterpreted_option")
        .into_iter()
        .map(uninterpreted)
        .collect();
    let mut unresolved = unresolved.ok_or_else(|| invalid("one lacks a name or a value"))?;
    unresolved.sort_by(|(first, _), (second, _)| first.cmp(second));
    let standard = options.0.descriptor();
    let extended = pool.get_message_by_name(standard.full_name());
    let bytes = options.0.encode_to_vec();
    let mut options = DynamicMessage::decode(extended.unwrap_or(standard), bytes.as_slice())
        .map_err(|error| invalid(&error.to_string()))?;
    options.clear_field_by_name("uninterpreted_option");
    let assignments = members(&options, ['(', ')']).into_iter().chain(unresolved);
    Ok(assignments
        .map(|(name, value)| format!("{name} = {value}"))
        .collect())
}

/// Returns the name and the value of an `UninterpretedOption`.
fn uninterpreted(option: DescriptorView) -> Option<(String, String)> {
    let mut parts = Vec::new();
    for part in option.children("name") {
        let name = part.identifier("name_part").ok()?;
        parts.push(if part.flag("is_extension") {
            format!("({name})")
        } else {
            name.to_owned()
        });
    }
    let mut values = option.0.fields().filter(|(field, _)| !field.is_list());
    let (field, value) = values.next()?;
    let value = match (field.name(), value) {
        ("aggregate_value", Value::String(list)) if aggregate::is_list(list) => list.clone(),
        ("aggregate_value", Value::String(constant)) if aggregate::is_constant(constant) => {
            constant.replace(' ', "")
        }
        ("aggregate_value", Value::String(members)) => format!("{{ {members} }}"),
        ("identifier_value", _) => option.identifier("identifier_value").ok()?.to_owned(),
        _ => literals(value, &field.kind()).concat(),
    };
    Some((parts.join("."), value))
}

/// Like [`of`], preceded by the two properties of a field that are written like options.
pub fn of_field(field: DescriptorView, pool: &DescriptorPool) -> Result<Vec<String>, Error> {
    let mut options = Vec::new();
    if let Some(default) = field.text("default_value") {
        let value = match field.number("type").and_then(|t| Type::try_from(t).ok()) {
            Some(Type::String) => quote(default),
            // Descriptors hold the default of a bytes field in escaped form.
            Some(Type::Bytes) => format!("\"{default}\""),
            Some(Type::Float | Type::Double) => default.parse().map_or(quote(default), float),
            _ => default.to_owned(),
        };
        options.push(format!("default = {value}"));
    }
    // Some compilers fill in the derived JSON name and others do not.
    if let Some(json_name) = field.text("json_name")
        && json_name != derived_json_name(field.name()?)
        && field.get("extendee").is_none()
    {
        options.push(format!("json_name = {}", quote(json_name)));
    }
    options.extend(of(field, pool)?);
    Ok(options)
}

fn derived_json_name(name: &str) -> String {
    let mut words = name.split('_');
    let mut result = words.next().unwrap_or_default().to_owned();
    for word in words {
        let mut letters = word.chars();
        result.extend(letters.next().map(|first| first.to_ascii_uppercase()));
        result.extend(letters);
    }
    result
}

/// Returns the names and values of a message's fields, with one pair for each repeated element.
fn members(message: &DynamicMessage, [open, close]: [char; 2]) -> Vec<(String, String)> {
    let fields = message.fields().map(|(field, value)| match field.kind() {
        Kind::Message(group) if field.is_group() => (group.name().to_owned(), field.kind(), value),
        kind => (field.name().to_owned(), kind, value),
    });
    let extensions = message.extensions().map(|(extension, value)| {
        // The leading dot keeps a nearer definition from shadowing an option's name.
        let dot = if open == '(' { "." } else { "" };
        let name = format!("{open}{dot}{}{close}", extension.full_name());
        (name, extension.kind(), value)
    });
    let mut members = Vec::new();
    for (name, kind, value) in fields.chain(extensions) {
        let literals = literals(value, &kind).into_iter();
        members.extend(literals.map(|literal| (name.clone(), literal)));
    }
    members
}

fn literals(value: &Value, kind: &Kind) -> Vec<String> {
    vec![match value {
        Value::Bool(value) => value.to_string(),
        Value::I32(value) => value.to_string(),
        Value::I64(value) => value.to_string(),
        Value::U32(value) => value.to_string(),
        Value::U64(value) => value.to_string(),
        Value::F32(value) if value.is_finite() => format!("{value:?}"),
        Value::F32(value) => float(f64::from(*value)),
        Value::F64(value) => float(*value),
        Value::String(value) => quote(value),
        Value::Bytes(value) => format!("\"{}\"", value.escape_ascii()),
        Value::EnumNumber(number) => match kind.as_enum().and_then(|e| e.get_value(*number)) {
            Some(value) => value.name().to_owned(),
            None => number.to_string(),
        },
        Value::Message(message) => {
            let members: Vec<_> = members(message, ['[', ']'])
                .into_iter()
                .map(|(k, v)| format!(" {k}: {v}"))
                .collect();
            format!("{{{} }}", members.join(","))
        }
        Value::List(items) => return items.iter().flat_map(|item| literals(item, kind)).collect(),
        Value::Map(entries) => {
            let value_field = kind.as_message().and_then(|entry| entry.get_field(2));
            let value_kind = value_field.map_or(Kind::Bytes, |field| field.kind());
            let mut entries: Vec<_> = entries
                .iter()
                .map(|(key, value)| {
                    let key = literals(&key.clone().into(), kind).concat();
                    let value = literals(value, &value_kind).concat();
                    format!("{{ key: {key}, value: {value} }}")
                })
                .collect();
            entries.sort_unstable();
            return entries;
        }
    }]
}

/// The debug format uses an exponent where plain digits would overflow an integer literal.
fn float(value: f64) -> String {
    format!("{value:?}").to_ascii_lowercase()
}

pub fn quote(text: &str) -> String {
    let mut quoted = String::from('"');
    for c in text.chars() {
        match c {
            '"' | '\\' => quoted.extend(['\\', c]),
            '\n' => quoted.push_str("\\n"),
            c if c.is_ascii_control() => quoted.push_str(&format!("\\{:03o}", u32::from(c))),
            c => quoted.push(c),
        }
    }
    quoted + "\""
}
