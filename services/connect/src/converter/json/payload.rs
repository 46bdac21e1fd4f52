//! Reads a JSON payload as the value that its schema describes.
//!
//! The result has the schema's shape: a struct has its fields in the schema's order, `bytes` are
//! decoded from base64, and a number has its schema's type. An absent field gets its default, or
//! else null unless it is inside an array or a map. Kafka's converter turns a payload that does not
//! match into some other value, such as 0 for a string, or 19 for 19.99. Here it is an error. Only
//! a null and Debezium's placeholder for a missing value match every schema.

use crate::data::decimal::{Decimal, shortest_text, significant_digits};
use crate::data::json::{JsonReader, Token, check_unique, repeated_field};
use crate::data::logical::{self, Logical};
use crate::data::{Schema, Type, Value};
use serde_json::value::RawValue;
use std::collections::HashMap;
use std::sync::Arc;

/// Debezium's default for `unavailable.value.placeholder`. The sink decides what it means.
const UNAVAILABLE_VALUE: &str = "__debezium_unavailable_value";

/// Absent fields cost memory but no input, for example in a long array of `{}`. The values that
/// are filled in may take this many times the record's size, up to `MAX_FILLED_BYTES`.
const MAX_FILLED_RATIO: usize = 256;
const MAX_FILLED_BYTES: usize = 32 << 20;
/// Up to this many fields, a search by name is faster than building an index.
const MAX_SEARCHED_FIELDS: usize = 64;

pub fn read(
    schema: &Schema,
    payload: &RawValue,
    replaces_null: bool,
    record_bytes: usize,
) -> Result<Value, String> {
    let mut reader = PayloadReader {
        json: JsonReader::new(payload),
        replaces_null,
        collection_depth: 0,
        fill_budget_bytes: MAX_FILLED_BYTES.min(MAX_FILLED_RATIO.saturating_mul(record_bytes)),
    };
    reader.value(Some(schema))
}

/// The state of reading one payload.
struct PayloadReader<'a> {
    json: JsonReader<'a>,
    replaces_null: bool,
    /// The number of arrays and maps around the current value.
    collection_depth: usize,
    fill_budget_bytes: usize,
}

impl PayloadReader<'_> {
    fn value(&mut self, schema: Option<&Schema>) -> Result<Value, String> {
        let Some(schema) = schema else {
            return self.json.value();
        };
        let has_text_keys = || (schema.keys.as_ref()).is_none_or(|keys| keys.kind == Type::String);
        match (schema.kind, self.json.token()?) {
            (_, Token::Null) if self.replaces_null && schema.default.is_some() => self.fill(schema),
            (_, Token::Null) => Ok(Value::Null),
            (Type::Struct, token) if schema.fields.is_none() => self.json.finish_value(token),
            (Type::Struct, Token::Object) => self.fields(schema.fields.as_deref().unwrap_or(&[])),
            (Type::Map, Token::Object) if has_text_keys() => self.entries(schema),
            (Type::Map, Token::Array) if !has_text_keys() => self.items(|this| this.pair(schema)),
            (Type::Array, Token::Array) => self.items(|this| this.value(schema.items.as_deref())),
            (_, token) => scalar(schema, token),
        }
    }

    fn items(
        &mut self,
        read: impl Fn(&mut Self) -> Result<Value, String>,
    ) -> Result<Value, String> {
        let mut items = Vec::new();
        self.collection_depth += 1;
        while self.json.has_next() {
            items.push(read(self)?);
        }
        self.collection_depth -= 1;
        Ok(Value::Array(items))
    }

    fn entries(&mut self, map: &Schema) -> Result<Value, String> {
        let mut entries = Vec::new();
        self.collection_depth += 1;
        while let Some(key) = self.json.next_name()? {
            entries.push((key.into_owned(), self.value(map.values.as_deref())?));
        }
        self.collection_depth -= 1;
        check_unique(&entries)?;
        Ok(Value::Object(entries))
    }

    /// Reads an entry of a map whose keys are not strings.
    fn pair(&mut self, map: &Schema) -> Result<Value, String> {
        let mut pair = Vec::new();
        if matches!(self.json.token()?, Token::Array) {
            while self.json.has_next() {
                let schema = if pair.is_empty() {
                    &map.keys
                } else {
                    &map.values
                };
                pair.push(self.value(schema.as_deref())?);
            }
        }
        if pair.len() != 2 {
            return Err("an entry of a map is not an array of a key and a value".to_owned());
        }
        Ok(Value::Array(pair))
    }

    fn fields(&mut self, schemas: &[Arc<Schema>]) -> Result<Value, String> {
        let adds_nulls = self.collection_depth == 0;
        let mut fields = Vec::with_capacity(if adds_nulls { schemas.len() } else { 0 });
        // The fields that arrived ahead of the schema's order, by their index in `schemas`.
        let mut early = HashMap::new();
        let mut indexes = HashMap::new();
        while let Some(name) = self.json.next_name()? {
            let index = match schemas.get(fields.len()) {
                Some(next) if name_of(next) == name => fields.len(),
                _ => find_field(schemas, &name, &mut indexes)?,
            };
            if index < fields.len() || early.contains_key(&index) {
                return Err(repeated_field(&name));
            }
            let value = self
                .value(Some(&schemas[index]))
                .map_err(|error| format!("field {name}: {error}"))?;
            if index == fields.len() {
                fields.push((name.into_owned(), value));
            } else {
                early.insert(index, value);
            }
        }
        for (index, schema) in schemas.iter().enumerate().skip(fields.len()) {
            let value = match early.remove(&index) {
                Some(value) => value,
                None if !adds_nulls && schema.optional && schema.default.is_none() => {
                    // Skipping a field takes no memory, but it takes time.
                    self.spend(1)?;
                    continue;
                }
                None => self.fill(schema)?,
            };
            fields.push((name_of(schema).to_owned(), value));
        }
        Ok(Value::Object(fields))
    }

    /// Returns the value of an absent field.
    fn fill(&mut self, schema: &Schema) -> Result<Value, String> {
        let name = name_of(schema);
        let value = match &schema.default {
            Some(default) => default,
            None if schema.optional => &Value::Null,
            None => return Err(format!("the required field {name} is absent")),
        };
        self.spend(field_bytes(name, value))?;
        Ok(value.clone())
    }

    fn spend(&mut self, bytes: usize) -> Result<(), String> {
        let budget = self.fill_budget_bytes.checked_sub(bytes);
        self.fill_budget_bytes = budget.ok_or("the absent fields would take too much memory")?;
        Ok(())
    }
}

fn name_of(field: &Schema) -> &str {
    field.field.as_deref().unwrap_or_default()
}

/// Returns the index of a field. `indexes` is built when a large struct first needs it.
fn find_field<'a>(
    schemas: &'a [Arc<Schema>],
    name: &str,
    indexes: &mut HashMap<&'a str, usize>,
) -> Result<usize, String> {
    let mut names = schemas.iter().map(|schema| name_of(schema));
    let index = if schemas.len() <= MAX_SEARCHED_FIELDS {
        names.position(|field| field == name)
    } else {
        if indexes.is_empty() {
            indexes.extend(names.zip(0..));
        }
        indexes.get(name).copied()
    };
    index.ok_or_else(|| format!("the schema has no field {name}"))
}

/// Estimates the memory for a copy of a field.
fn field_bytes(name: &str, value: &Value) -> usize {
    let contents = match value {
        Value::Text(text) | Value::Number(text) => text.len(),
        Value::Bytes(bytes) => bytes.len(),
        Value::Array(items) => items.iter().map(|item| field_bytes("", item)).sum(),
        Value::Object(fields) => {
            (fields.iter().map(|(name, value)| field_bytes(name, value))).sum()
        }
        _ => 0,
    };
    size_of::<(String, Value)>() + name.len() + contents
}

fn scalar(schema: &Schema, token: Token<'_>) -> Result<Value, String> {
    let is_decimal = || Logical::of(schema) == Some(Logical::Decimal);
    let found = match (schema.kind, token) {
        (Type::Boolean, Token::Boolean(value)) => return Ok(Value::Boolean(value)),
        (Type::Float | Type::Double, Token::Number(text)) => return float(schema.kind, text),
        (kind, Token::Number(text)) if kind.integer_range().is_some() => {
            return integer(kind, text);
        }
        (Type::Bytes, Token::Number(text)) if is_decimal() => {
            return Ok(Value::Number(text.to_owned()));
        }
        (kind, Token::Text(text)) if kind == Type::String || text == UNAVAILABLE_VALUE => {
            return Ok(Value::Text(text.into_owned()));
        }
        (Type::Bytes, Token::Text(text)) if text.is_empty() && is_decimal() => "an empty string",
        (Type::Bytes, Token::Text(text)) => return logical::from_base64(&text).map(Value::Bytes),
        (Type::Float | Type::Double, Token::Text(text)) => match &*text {
            "NaN" => return Ok(Value::Float(f64::NAN)),
            "Infinity" => return Ok(Value::Float(f64::INFINITY)),
            "-Infinity" => return Ok(Value::Float(f64::NEG_INFINITY)),
            _ => "a string",
        },
        (_, Token::Null) => "null",
        (_, Token::Boolean(_)) => "a boolean",
        (_, Token::Number(_)) => "a number",
        (_, Token::Text(_)) => "a string",
        (_, Token::Array) => "an array",
        (_, Token::Object) => "an object",
    };
    Err(format!("expected {}, but found {found}", schema.kind))
}

/// Reads a whole number in any notation, such as `1000`, `1000.0` or `1e3`.
fn integer(kind: Type, text: &str) -> Result<Value, String> {
    let number = (text.parse().ok()).or_else(|| Decimal::from_number(text).ok()?.into_integer());
    match (number, kind.integer_range()) {
        (Some(number), Some(range)) if range.contains(&number) => Ok(Value::Integer(number)),
        _ => Err(does_not_fit(kind, text)),
    }
}

/// Rounds a number to the nearest float, unless that is infinite or turns the number into zero.
fn float(kind: Type, text: &str) -> Result<Value, String> {
    let number: Option<f64> = if kind == Type::Float {
        // Widening through the shortest text keeps 0.1 from becoming 0.10000000149.
        let narrow = text.parse::<f32>().ok();
        narrow.and_then(|narrow| shortest_text(narrow, &mut [0; 32]).parse().ok())
    } else {
        text.parse().ok()
    };
    let is_zero = || significant_digits(text).next().is_none();
    let number = number.filter(|number| number.is_finite() && (*number != 0.0 || is_zero()));
    number
        .map(Value::Float)
        .ok_or_else(|| does_not_fit(kind, text))
}

fn does_not_fit(kind: Type, number: &str) -> String {
    format!("{number:.50} does not fit the type {kind}")
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn skipped_fields_count_toward_the_budget() {
        let field = json!({"field": "a", "type": "int8", "optional": true});
        let schema = json!({"type": "array", "items": {"type": "struct", "fields": [field]}});
        let schema: Schema = serde_json::from_value(schema).expect("a schema");
        let is_valid = |count: usize| {
            let payload = RawValue::from_string(json!(vec![json!({}); count]).to_string());
            read(&schema, &payload.expect("JSON"), false, 1).is_ok()
        };
        assert!(is_valid(MAX_FILLED_RATIO));
        assert!(!is_valid(MAX_FILLED_RATIO + 1));
    }
}
