//! Derives a Connect schema from a JSON Schema, so that sinks know the types of the values.
//!
//! The conversion walks the schema's JSON, follows `$ref`, and ignores constraints such as
//! `minimum`. A choice between null and one type becomes an optional type. A choice between several
//! types has no equivalent in Connect, and becomes [`mapping::untyped`].

use crate::converter::client::RegisteredSchema;
use crate::converter::mapping::{self, ExpansionBudget};
use crate::data::{Schema, Type};
use serde_json::Value as Json;

pub fn schema(registered: &RegisteredSchema) -> serde_json::Result<Schema> {
    let root: Json = serde_json::from_str(&registered.text)?;
    let mut references = Vec::new();
    for dependency in &registered.dependencies {
        references.push((&*dependency.name, serde_json::from_str(&dependency.text)?));
    }
    let mut converter = SchemaConverter {
        references: &references,
        expansion: ExpansionBudget::new(),
    };
    Ok(converter.convert(&root, &root))
}

struct SchemaConverter<'a> {
    references: &'a [(&'a str, Json)],
    expansion: ExpansionBudget<*const Json>,
}

impl<'a> SchemaConverter<'a> {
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
        let schema = match keyword {
            Some(keyword @ ("string" | "integer" | "number" | "boolean")) => scalar(keyword, node),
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
        if is_nullable {
            mapping::optional(schema)
        } else {
            schema
        }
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
            schema.optional |= !required.contains(name.as_str());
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
fn scalar(keyword: &str, node: &Json) -> Schema {
    let kind = match (keyword, node["connect.type"].as_str()) {
        (_, Some("bytes")) => Type::Bytes,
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
