//! Derives the Avro schema that a source registers from a Connect schema.
//!
//! Details that Avro cannot express go into the `connect.*` properties that Confluent's converter
//! reads.

use crate::converter::mapping::{self, StructNames};
use crate::data::logical::Logical;
use crate::data::{Schema, Type};
use serde_json::{Value as Json, json};

/// The name that Confluent's converter gives to a struct without one.
const DEFAULT_NAME: &str = "io.confluent.connect.avro.ConnectDefault";
/// Avro requires a precision, which Connect's decimals need not have.
const DEFAULT_PRECISION: i64 = 64;
/// The parameter in which Debezium and Confluent's converter keep a decimal's precision.
const PRECISION_PARAMETER: &str = "connect.decimal.precision";

pub fn to_schema_text(schema: &Schema) -> Result<String, String> {
    Ok(convert(schema, &mut StructNames::default())?.to_string())
}

fn convert(schema: &Schema, names: &mut StructNames) -> Result<Json, String> {
    let mut avro = match schema.kind {
        Type::Int8 => json!({"type": "int", "connect.type": "int8"}),
        Type::Int16 => json!({"type": "int", "connect.type": "int16"}),
        Type::Int32 => json!({"type": "int"}),
        Type::Int64 => json!({"type": "long"}),
        Type::Float | Type::Double | Type::Boolean | Type::String | Type::Bytes => {
            json!({"type": schema.kind})
        }
        Type::Array => {
            json!({"type": "array", "items": convert(mapping::contents(schema)?, names)?})
        }
        Type::Map => json!({"type": "map", "values": convert(mapping::contents(schema)?, names)?}),
        Type::Struct => {
            let name = names.next(schema.name.as_deref().unwrap_or(DEFAULT_NAME));
            let mut fields = Vec::new();
            for (name, field) in mapping::fields(schema) {
                let avro = convert(field, names)?;
                fields.push(if field.optional {
                    json!({"name": name, "type": avro, "default": null})
                } else {
                    json!({"name": name, "type": avro})
                });
            }
            json!({"type": "record", "name": name, "fields": fields})
        }
    };

    // A repeated record name gets a numeric suffix. `connect.name` keeps the original name, which
    // may identify a logical type.
    if let Some(name) = schema.name.as_ref().filter(|name| avro["name"] != **name) {
        avro["connect.name"] = json!(name);
    }
    if let Some(parameters) = &schema.parameters {
        avro["connect.parameters"] = json!(parameters);
    }
    if let Some(logical) = logical_type(schema) {
        avro["logicalType"] = json!(logical);
        if logical == "decimal" {
            let scale = mapping::scale(schema);
            let precision = avro["connect.parameters"][PRECISION_PARAMETER]
                .as_str()
                .and_then(|precision| precision.parse().ok());
            let precision = scale.max(precision.unwrap_or(DEFAULT_PRECISION));
            (avro["scale"], avro["precision"]) = (json!(scale), json!(precision));
        }
    }

    Ok(if schema.optional {
        json!(["null", avro])
    } else {
        avro
    })
}

fn logical_type(schema: &Schema) -> Option<&'static str> {
    Some(match (Logical::of(schema)?, schema.kind) {
        // Avro has no negative scales.
        (Logical::Decimal, Type::Bytes) if mapping::scale(schema) >= 0 => "decimal",
        (Logical::Uuid, Type::String) => "uuid",
        (Logical::Date, Type::Int32) => "date",
        (Logical::Time(1_000_000), Type::Int32) => "time-millis",
        (Logical::Time(1000), Type::Int64) => "time-micros",
        (Logical::Timestamp(1_000_000), Type::Int64) => "timestamp-millis",
        (Logical::Timestamp(1000), Type::Int64) => "timestamp-micros",
        (Logical::Timestamp(1), Type::Int64) => "timestamp-nanos",
        _ => return None,
    })
}
