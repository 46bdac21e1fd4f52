//! Helpers that the Avro, Protobuf and JSON Schema codecs share.
//!
//! For reading, there are constructors for Connect's schemas. [`ExpansionBudget`] keeps a recursive
//! or huge schema from exhausting memory, and [`RecordBudget`] does so for a record. For writing,
//! [`StructNames`] gives each generated type a unique name.

use crate::data::{Schema, Type, Value};
use bytes::Bytes;
use jiff::civil::Date;
use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;

pub const DECIMAL: &str = "org.apache.kafka.connect.data.Decimal";
pub const DATE: &str = "org.apache.kafka.connect.data.Date";
pub const UUID: &str = "io.debezium.data.Uuid";
pub const VARIABLE_DECIMAL: &str = "io.debezium.data.VariableScaleDecimal";

pub const EPOCH: Date = Date::constant(1970, 1, 1);
/// One millisecond in nanoseconds.
pub const MILLISECOND: i128 = 1_000_000;
pub const NANOS_PER_DAY: i128 = 86_400_000 * MILLISECOND;

const MAX_NAME_BYTES: usize = 256;
const MAX_NESTING: usize = 32;
/// The bound on the estimated memory of one Connect schema. It allows about 10,000 fields.
const MAX_SCHEMA_BYTES: usize = 4 << 20;
const BYTES_PER_FIELD: usize = 400;
const BASE_RECORD_BYTES: usize = 4 << 20;
const MAX_EXPANSION: usize = 128;
const BYTES_PER_VALUE: usize = 8;

/// Bounds the depth and size of a Connect schema while it is built. `K` identifies a type in the
/// original schema.
///
/// Connect's schemas are trees, so a named type is copied to each place that uses it. A type that
/// occurs inside itself, or beyond the bounds, becomes [`untyped`].
pub struct ExpansionBudget<K> {
    enclosing: Vec<K>,
    bytes: usize,
}

impl<K: PartialEq> ExpansionBudget<K> {
    pub fn new() -> ExpansionBudget<K> {
        ExpansionBudget {
            enclosing: Vec::new(),
            bytes: 0,
        }
    }

    pub fn allows(&self, key: &K) -> bool {
        self.bytes < MAX_SCHEMA_BYTES
            && self.enclosing.len() < MAX_NESTING
            && !self.enclosing.contains(key)
    }

    /// Returns whether a type with these fields may be expanded. If so, `leave` must follow.
    pub fn enter(&mut self, key: K, fields: impl Iterator<Item = impl AsRef<str>>) -> bool {
        let is_allowed = self.allows(&key);
        if is_allowed {
            let sizes = fields.map(|name| BYTES_PER_FIELD + name.as_ref().len());
            self.bytes += BYTES_PER_FIELD + sizes.sum::<usize>();
            self.enclosing.push(key);
        }
        is_allowed
    }

    pub fn leave(&mut self) {
        self.enclosing.pop();
    }

    /// Counts a copy of a field's default toward the schema's size.
    pub fn charge_default(&mut self, default: Value) -> Value {
        self.bytes += size_bytes(&default);
        default
    }

    /// Adds the `connect.parameters` that Confluent's converters put in a schema, such as the type
    /// of Debezium's source column, and counts them toward the schema's size.
    pub fn add_parameters(&mut self, schema: &mut Schema, parameters: Option<&serde_json::Value>) {
        let parameters = parameters.and_then(|parameters| parameters.as_object());
        let has_room = self.bytes < MAX_SCHEMA_BYTES;
        for (name, value) in parameters.filter(|_| has_room).into_iter().flatten() {
            let Some(value) = value.as_str() else {
                continue;
            };
            self.bytes += BYTES_PER_FIELD + name.len() + value.len();
            let all = schema.parameters.get_or_insert_default();
            all.entry(name.clone()).or_insert_with(|| value.to_owned());
        }
    }
}

/// The remaining bytes that a decoded record may take. Absent fields take no bytes in a payload, so
/// a small record can stand for many values.
pub struct RecordBudget(usize);

impl RecordBudget {
    pub fn new(payload_bytes: usize) -> RecordBudget {
        RecordBudget(BASE_RECORD_BYTES + payload_bytes * MAX_EXPANSION)
    }

    pub fn spend(&mut self, bytes: usize) -> Result<(), String> {
        let exhausted = || format!("the record expands to over {MAX_EXPANSION} times its size");
        self.0 = self.0.checked_sub(bytes).ok_or_else(exhausted)?;
        Ok(())
    }

    /// Charges the name of a field or of an enum's symbol, and returns a copy of it.
    pub fn copy(&mut self, name: &str) -> Result<String, String> {
        self.spend(BYTES_PER_VALUE + name.len())?;
        Ok(name.to_owned())
    }
}

/// Estimates the size of a value for the budgets.
pub fn size_bytes(value: &Value) -> usize {
    let contents = match value {
        Value::Text(text) | Value::Number(text) => text.len(),
        Value::Bytes(bytes) => bytes.len(),
        Value::Array(items) => items.iter().map(size_bytes).sum(),
        Value::Object(fields) => (fields.iter())
            .map(|(name, value)| name.len() + size_bytes(value))
            .sum(),
        _ => 0,
    };
    BYTES_PER_VALUE + contents
}

/// Returns the schema that stands for any value: a struct without declared fields. Sinks treat such
/// a value as JSON, so a codec must give the decimals and times in it as text.
pub fn untyped() -> Schema {
    optional(Schema::new(Type::Struct))
}

pub fn is_untyped(schema: &Schema) -> bool {
    schema.kind == Type::Struct && schema.fields.is_none()
}

pub fn optional(schema: Schema) -> Schema {
    Schema {
        optional: true,
        ..schema
    }
}

pub fn named(name: &str, schema: Schema) -> Schema {
    Schema {
        name: (name.len() <= MAX_NAME_BYTES).then(|| name.to_owned()),
        ..schema
    }
}

pub fn logical(name: &str, kind: Type) -> Schema {
    named(name, Schema::new(kind))
}

/// Returns the schema of a temporal type. `base_name` is `Time` or `Timestamp`, and `digits` is 3
/// for milliseconds, 6 for microseconds or 9 for nanoseconds.
pub fn temporal(base_name: &str, digits: u32, kind: Type) -> Schema {
    let name = match digits {
        3 => format!("org.apache.kafka.connect.data.{base_name}"),
        6 => format!("io.debezium.time.Micro{base_name}"),
        _ => format!("io.debezium.time.Nano{base_name}"),
    };
    logical(&name, kind)
}

pub fn decimal(scale: i64) -> Schema {
    Schema {
        parameters: Some(BTreeMap::from([("scale".to_owned(), scale.to_string())])),
        ..logical(DECIMAL, Type::Bytes)
    }
}

/// Returns the schema of Debezium's decimal, in which each value has its own scale.
pub fn variable_decimal() -> Schema {
    let fields = [("scale", Type::Int32), ("value", Type::Bytes)];
    let fields = fields.map(|(name, kind)| (name, Schema::new(kind)));
    named(VARIABLE_DECIMAL, structure(fields.into_iter()))
}

/// Returns a value of the schema [`variable_decimal`].
pub fn from_variable_decimal(unscaled: Bytes, scale: i64) -> Value {
    Value::Object(vec![
        ("scale".to_owned(), Value::Integer(scale)),
        ("value".to_owned(), Value::Bytes(unscaled)),
    ])
}

pub fn scale(schema: &Schema) -> i64 {
    let scale = schema
        .parameters
        .as_ref()
        .and_then(|parameters| parameters.get("scale"));
    scale.and_then(|scale| scale.parse().ok()).unwrap_or(0)
}

/// Reads the scale from the `connect.parameters` that Confluent's converters put in a schema.
pub fn scale_parameter(parameters: Option<&serde_json::Value>) -> i64 {
    let scale = parameters.and_then(|parameters| parameters["scale"].as_str()?.parse().ok());
    scale.unwrap_or(0)
}

pub fn array(items: Schema) -> Schema {
    Schema {
        items: Some(Arc::new(items)),
        ..Schema::new(Type::Array)
    }
}

pub fn map(values: Schema) -> Schema {
    Schema {
        keys: Some(Arc::new(Schema::new(Type::String))),
        values: Some(Arc::new(values)),
        ..Schema::new(Type::Map)
    }
}

pub fn structure(fields: impl Iterator<Item = (impl Into<String>, Schema)>) -> Schema {
    let fields = fields.map(|(name, schema)| {
        let field = Some(name.into());
        Arc::new(Schema { field, ..schema })
    });
    Schema {
        fields: Some(fields.collect()),
        ..Schema::new(Type::Struct)
    }
}

pub fn fields(schema: &Schema) -> impl Iterator<Item = (&str, &Schema)> {
    schema
        .fields
        .iter()
        .flatten()
        .map(|schema| (schema.field.as_deref().unwrap_or_default(), &**schema))
}

/// Returns the fields of a struct's schema that are not among `present`.
pub fn absent_fields<'a>(
    schema: &'a Schema,
    present: &'a [(String, Value)],
) -> impl Iterator<Item = (&'a str, &'a Schema)> {
    // Fields are usually in the schema's order, so each search starts after the previous match.
    let mut start = 0;
    fields(schema).filter(move |(name, _)| {
        let mut positions = (start..present.len()).chain(0..start);
        let found = positions.find(|position| present[*position].0 == *name);
        start = found.map_or(start, |position| position + 1);
        found.is_none()
    })
}

/// Returns the error for a field that the registered schema lacks.
pub fn unknown_field(type_name: &str, name: &str) -> String {
    format!(
        "{type_name} has no field '{name:.60}'; add it to the schema, or remove it with the \
         transform ReplaceField"
    )
}

/// Returns the schema of an array's items or a map's values.
pub fn contents(schema: &Schema) -> Result<&Schema, String> {
    let contents = schema.items.as_deref().or(schema.values.as_deref());
    contents.ok_or_else(|| "an array or a map has no schema for its contents".to_owned())
}

/// The names given to the structs of one generated schema. A name that is already taken gets a
/// number, starting at 2.
#[derive(Default)]
pub struct StructNames(HashSet<String>);

impl StructNames {
    pub fn next(&mut self, preferred: &str) -> String {
        let numbered = (2..).map(|number| format!("{preferred}{number}"));
        self.first_unused([preferred.to_owned()].into_iter().chain(numbered))
    }

    /// Like [`StructNames::next`], but the first name has a number too, which is 1.
    pub fn next_numbered(&mut self, prefix: &str) -> String {
        self.first_unused((1..).map(|number| format!("{prefix}{number}")))
    }

    fn first_unused(&mut self, mut names: impl Iterator<Item = String>) -> String {
        names
            .find(|name| self.0.insert(name.clone()))
            .expect("there are infinitely many")
    }
}

/// Converts a double. NaN and the infinities become text, because JSON would store them as null.
pub fn from_double(number: f64) -> Value {
    match number {
        f64::INFINITY => Value::Text("Infinity".to_owned()),
        f64::NEG_INFINITY => Value::Text("-Infinity".to_owned()),
        _ if number.is_nan() => Value::Text("NaN".to_owned()),
        _ => Value::Float(number),
    }
}

/// Widens a float through its shortest decimal form, so that 0.1 does not become 0.10000000149.
pub fn from_float(number: f32) -> Value {
    from_double(number.to_string().parse().unwrap_or(number.into()))
}
