//! Derives a Connect schema from a JSON Schema, so that sinks know the types of the values.
//!
//! The conversion walks the schema's JSON, follows `$ref`, and ignores constraints such as
//! `minimum`. A choice between null and one type becomes an optional type. A choice between several
//! types has no equivalent in Connect, and becomes [`mapping::untyped`].

use crate::converter::client::RegisteredSchema;
use crate::converter::mapping::{self, ExpansionBudget};
use crate::data::json::JsonReader;
use crate::data::{Schema, Type, Value};
use serde_json::Value as Json;
use std::collections::HashMap;

/// The purpose of a derived schema: a sink reads records with it, or a source writes them.
#[derive(Clone, Copy, PartialEq)]
pub enum Purpose {
    /// A property is optional if it may be null or absent, and every decimal has the type `bytes`.
    Reading,
    /// A property is optional only if it may be null, and a decimal that is a JSON number has the
    /// type `double`.
    Writing,
}

pub fn schema(registered: &RegisteredSchema, purpose: Purpose) -> serde_json::Result<Schema> {
    let root: Json = serde_json::from_str(&registered.text)?;
    let mut references = Vec::new();
    for dependency in &registered.dependencies {
        references.push((&*dependency.name, serde_json::from_str(&dependency.text)?));
    }
    let exact_root = parse_exactly(&registered.text)?;
    let exact_references = (registered.dependencies.iter())
        .map(|dependency| parse_exactly(&dependency.text))
        .collect::<serde_json::Result<Vec<_>>>()?;
    let mut converter = SchemaConverter {
        purpose,
        references: &references,
        defaults: HashMap::new(),
        expansion: ExpansionBudget::new(),
    };
    converter.find_defaults(&root, &exact_root);
    for ((_, json), exact) in references.iter().zip(&exact_references) {
        converter.find_defaults(json, exact);
    }
    Ok(converter.convert(&root, &root))
}

/// Parses a schema with all digits of its numbers. The registry accepts a repeated keyword.
fn parse_exactly(text: &str) -> serde_json::Result<Value> {
    let mut reader = JsonReader::new(serde_json::from_str(text)?).keeping_last();
    reader.value().map_err(serde::de::Error::custom)
}

struct SchemaConverter<'a> {
    purpose: Purpose,
    references: &'a [(&'a str, Json)],
    /// The `default` of each node that has one. `Json` would have rounded its numbers.
    defaults: HashMap<*const Json, &'a Value>,
    expansion: ExpansionBudget<*const Json>,
}

impl<'a> SchemaConverter<'a> {
    /// Walks a node together with `exact`, which was parsed from the same text.
    fn find_defaults(&mut self, node: &Json, exact: &'a Value) {
        match exact {
            Value::Array(items) => {
                for (index, item) in items.iter().enumerate() {
                    self.find_defaults(&node[index], item);
                }
            }
            Value::Object(members) => {
                for (name, member) in members {
                    if name == "default" && *member != Value::Null {
                        self.defaults.insert(node, member);
                    }
                    self.find_defaults(&node[name], member);
                }
            }
            _ => {}
        }
    }

    fn convert(&mut self, document: &'a Json, node: &'a Json) -> Schema {
        let parts = ["oneOf", "anyOf", "allOf"]
            .iter()
            .find_map(|keyword| node[keyword].as_array());
        let mut keywords = match &node["type"] {
            Json::Array(keywords) => Vec::from_iter(keywords.iter().filter_map(Json::as_str)),
            other => Vec::from_iter(other.as_str()),
        };
        let mut is_nullable = keywords.contains(&"null");
        keywords.retain(|keyword| *keyword != "null");
        let is_text_enum = node["enum"]
            .as_array()
            .is_some_and(|values| values.iter().all(Json::is_string));
        let keyword = match keywords[..] {
            _ if node["$ref"].is_string() => None,
            [keyword] => Some(keyword),
            [] if node["properties"].is_object() => Some("object"),
            [] if is_text_enum => Some("string"),
            _ => None,
        };

        let names = node["properties"]
            .as_object()
            .into_iter()
            .flat_map(|properties| properties.keys());
        // The default is charged to the budget before recursing, because a `$ref` can point into
        // the default and cause further copies.
        let default = self
            .defaults
            .get(&std::ptr::from_ref(node))
            .copied()
            .map(|default| self.expansion.charge_default(default.clone()));

        let mut schema = match keyword {
            Some(keyword @ ("string" | "integer" | "number" | "boolean")) => {
                scalar(keyword, node, self.purpose)
            }
            _ if !self.expansion.enter(node, names) => mapping::untyped(),
            _ => {
                let schema = match (keyword, parts) {
                    (Some("object"), _) => Some(self.object(document, node)),
                    (Some("array"), _) => {
                        Some(mapping::array(self.convert(document, &node["items"])))
                    }
                    (_, Some(parts)) => {
                        let mut others = parts.iter().filter(|part| part["type"] != "null");
                        is_nullable |= parts.len() > 1;
                        let only = others.next().filter(|_| others.next().is_none());
                        only.map(|only| self.convert(document, only))
                    }
                    _ => self.reference(document, node),
                };
                self.expansion.leave();
                schema.unwrap_or_else(mapping::untyped)
            }
        };

        self.expansion
            .add_parameters(&mut schema, node.get("connect.parameters"));
        schema.default = default.or(schema.default);
        // The schema of a choice between several types is optional even if null is not among them.
        let is_closed_choice = self.purpose == Purpose::Writing && keywords.len() > 1;
        schema.optional = is_nullable || schema.optional && !is_closed_choice;
        schema
    }

    fn reference(&mut self, document: &'a Json, node: &Json) -> Option<Schema> {
        let target = node["$ref"].as_str()?;
        let (name, pointer) = target.split_once('#').unwrap_or((target, ""));
        let is_target =
            |(reference, json): &&(&str, Json)| *reference == name || json["$id"] == name;
        let document = match name {
            "" => document,
            _ => &self.references.iter().find(is_target)?.1,
        };
        Some(self.convert(document, document.pointer(pointer)?))
    }

    fn object(&mut self, document: &'a Json, node: &'a Json) -> Schema {
        let Some(properties) = node["properties"].as_object() else {
            return match &node["additionalProperties"] {
                values @ Json::Object(_) => mapping::map(self.convert(document, values)),
                _ => mapping::untyped(),
            };
        };
        let required = node["required"].as_array().into_iter().flatten();
        let required: std::collections::HashSet<_> = required.filter_map(Json::as_str).collect();
        let fields = properties.iter().map(|(name, property)| {
            let mut schema = self.convert(document, property);
            schema.optional |=
                self.purpose == Purpose::Reading && !required.contains(name.as_str());
            (name, schema)
        });
        let schema = mapping::structure(fields);
        match node["title"].as_str() {
            Some(title) => mapping::named(title, schema),
            None => schema,
        }
    }
}

/// Converts a primitive type. Confluent's converter keeps Connect's type in `connect.type`, and the
/// name of its logical type in `title`.
fn scalar(keyword: &str, node: &Json, purpose: Purpose) -> Schema {
    let kind = match (keyword, node["connect.type"].as_str()) {
        (_, Some("bytes")) if keyword == "string" || purpose == Purpose::Reading => Type::Bytes,
        ("integer", Some("int8")) => Type::Int8,
        ("integer", Some("int16")) => Type::Int16,
        ("integer", Some("int32")) => Type::Int32,
        ("integer", _) => Type::Int64,
        ("number", Some("float32")) => Type::Float,
        ("number", _) => Type::Double,
        ("boolean", _) => Type::Boolean,
        _ => Type::String,
    };
    let name = match node["format"].as_str().filter(|_| kind == Type::String) {
        Some("date-time") => Some("io.debezium.time.ZonedTimestamp"),
        Some("date") => Some(mapping::DATE),
        Some("uuid") => Some(mapping::UUID),
        _ => node["title"].as_str(),
    };
    match name {
        Some(mapping::DECIMAL) if kind == Type::Bytes => {
            mapping::decimal(mapping::scale_parameter(node.get("connect.parameters")))
        }
        Some(name) => mapping::logical(name, kind),
        None => Schema::new(kind),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn default_is_counted_before_a_reference_into_it_is_followed() {
        let item_type = |default_bytes: usize| {
            let inner = json!({"type": "array", "default": ["x".repeat(default_bytes)]});
            let outer = json!({"type": "array", "items": {"$ref": "#/default"}, "default": inner});
            let registered = RegisteredSchema {
                id: 1,
                format: millrace_schema::Format::Json,
                text: outer.to_string(),
                dependencies: Vec::new(),
            };
            let root = schema(&registered, Purpose::Reading).expect("valid");
            root.items.as_ref().map(|items| items.kind)
        };
        assert_eq!(item_type(1), Some(Type::Array));
        assert_eq!(item_type(3 << 20), Some(mapping::untyped().kind));
    }
}
