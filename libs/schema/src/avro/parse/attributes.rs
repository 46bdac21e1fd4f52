//! Reads the attributes of a type or a field from its JSON object, and validates names.
//!
//! The rules follow Avro's Java library where it is more lenient than the specification. Errors
//! have no location, because the parser adds the path of the enclosing fields.

use crate::avro::model::Properties;
use crate::avro::text::{describe, quote};
use serde_json::{Map, Value};
use std::collections::HashSet;

pub const MAX_NAME_BYTES: usize = 1024;

/// The unread attributes of a JSON object. Reading an attribute removes it, so that only the custom
/// properties remain at the end.
pub struct Attributes(pub Map<String, Value>);

impl Attributes {
    pub fn optional(&mut self, key: &str) -> Option<Value> {
        self.0.remove(key)
    }

    pub fn required(&mut self, key: &str) -> Result<Value, String> {
        self.optional(key)
            .ok_or_else(|| format!("the attribute \"{key}\" is missing"))
    }

    /// Takes a string attribute. A value of another type is ignored, as in Java.
    pub fn optional_text(&mut self, key: &str) -> Option<String> {
        into_text(self.optional(key)?, key).ok()
    }

    pub fn text(&mut self, key: &str) -> Result<String, String> {
        into_text(self.required(key)?, key)
    }

    pub fn list(&mut self, key: &str) -> Result<Vec<Value>, String> {
        match self.required(key)? {
            Value::Array(items) => Ok(items),
            other => Err(wrong_type(key, "an array", &other)),
        }
    }

    pub fn texts(&mut self, key: &str) -> Result<Vec<String>, String> {
        self.list(key)?
            .into_iter()
            .map(|item| into_text(item, key))
            .collect()
    }

    pub fn aliases(&mut self) -> Result<Vec<String>, String> {
        if !self.0.contains_key("aliases") {
            return Ok(Vec::new());
        }
        let mut aliases = self.texts("aliases")?;
        let mut seen = HashSet::new();
        aliases.retain(|alias| seen.insert(alias.clone()));
        aliases.iter().try_for_each(|alias| check_length(alias))?;
        Ok(aliases)
    }

    pub fn size(&mut self) -> Result<usize, String> {
        let value = self.required("size")?;
        let size = value.as_u64().filter(|size| i32::try_from(*size).is_ok());
        size.map(|size| size as usize)
            .ok_or_else(|| wrong_type("size", "an integer from 0 to 2147483647", &value))
    }

    pub fn order(&mut self) -> Result<Option<&'static str>, String> {
        let Some(value) = self.optional("order") else {
            return Ok(None);
        };
        match value.as_str().map(str::to_ascii_lowercase).as_deref() {
            Some("ascending") => Ok(None),
            Some("descending") => Ok(Some("descending")),
            Some("ignore") => Ok(Some("ignore")),
            _ => Err(wrong_type(
                "order",
                "ascending, descending or ignore",
                &value,
            )),
        }
    }

    pub fn into_field_properties(self) -> Properties {
        self.0.into_iter().collect()
    }

    /// Returns a type's custom properties. Java drops a reserved attribute from a type that has no
    /// use for it, such as an array's `name`. Keeping it would hide the schema from the lookups of
    /// Java's serializers.
    pub fn into_type_properties(self) -> Properties {
        let reserved = "aliases doc fields items name namespace size symbols values";
        let is_custom = |key: &String| !reserved.split(' ').any(|word| word == key);
        self.0
            .into_iter()
            .filter(|(key, _)| is_custom(key))
            .collect()
    }
}

fn into_text(value: Value, key: &str) -> Result<String, String> {
    match value {
        Value::String(text) => Ok(text),
        other => Err(wrong_type(key, "a string", &other)),
    }
}

fn wrong_type(key: &str, expected: &str, actual: &Value) -> String {
    format!("\"{key}\" has {}; expected {expected}", describe(actual))
}

pub fn check_length(name: &str) -> Result<(), String> {
    if name.len() > MAX_NAME_BYTES {
        let name = quote(name);
        return Err(format!("{name} is longer than {MAX_NAME_BYTES} bytes"));
    }
    Ok(())
}

/// Java allows the letters of all alphabets, although the specification allows only ASCII.
pub fn check_name(name: &str) -> Result<(), String> {
    check_length(name)?;
    let has_valid_start = name.starts_with(|first: char| first.is_alphabetic() || first == '_');
    if has_valid_start
        && name
            .chars()
            .all(|character| character.is_alphanumeric() || character == '_')
    {
        return Ok(());
    }
    Err(format!(
        "{} is not a valid name; use letters, digits and underscores, and no digit at the start",
        quote(name)
    ))
}

/// Java did not check namespaces before 1.12, so registries hold many that are derived from topic
/// names, with hyphens and leading digits.
pub fn check_namespace(namespace: &str) -> Result<(), String> {
    let is_valid = |character: char| character.is_alphanumeric() || "_-.".contains(character);
    if namespace.chars().all(is_valid) {
        return Ok(());
    }
    Err(format!(
        "{} is not a valid namespace; use names that are separated by dots",
        quote(namespace)
    ))
}
