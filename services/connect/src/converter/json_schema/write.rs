//! Derives the JSON Schema that a source registers from a Connect schema.
//!
//! Details that JSON Schema cannot express, such as an integer's width and the order of fields, go
//! into the `connect.*` annotations that Confluent's converter reads. An optional type becomes a
//! `oneOf` with null.

use crate::converter::mapping;
use crate::data::{Schema, Type};
use serde_json::{Map, Value as Json, json};

pub fn to_schema_text(schema: &Schema) -> Result<String, String> {
    Ok(convert(schema)?.to_string())
}

fn convert(schema: &Schema) -> Result<Json, String> {
    let mut json = match schema.kind {
        Type::Int8 | Type::Int16 | Type::Int32 | Type::Int64 => {
            json!({"type": "integer", "connect.type": schema.kind})
        }
        Type::Float => json!({"type": "number", "connect.type": "float32"}),
        Type::Double => json!({"type": "number", "connect.type": "float64"}),
        Type::Boolean | Type::String => json!({"type": schema.kind}),
        Type::Bytes => json!({"type": "string", "connect.type": "bytes"}),
        Type::Array => json!({"type": "array", "items": convert(mapping::contents(schema)?)?}),
        Type::Map => {
            let values = convert(mapping::contents(schema)?)?;
            json!({"type": "object", "connect.type": "map", "additionalProperties": values})
        }
        Type::Struct => {
            let mut properties = Map::new();
            for (index, (name, field)) in mapping::fields(schema).enumerate() {
                let mut property = convert(field)?;
                property["connect.index"] = json!(index);
                properties.insert(name.to_owned(), property);
            }
            json!({"type": "object", "properties": properties})
        }
    };
    if let Some(name) = &schema.name {
        json["title"] = json!(name);
    }
    if let Some(parameters) = &schema.parameters {
        json["connect.parameters"] = json!(parameters);
    }
    Ok(if schema.optional {
        json!({"oneOf": [{"type": "null"}, json]})
    } else {
        json
    })
}
