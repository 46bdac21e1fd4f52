//! Encodes values for columns of type `json` or `jsonb`.
//!
//! Most documents are embedded in their row as they are. `json_to_recordset` would change
//! some: it reads `null` as SQL's NULL, drops surrounding whitespace, and rewrites or rejects the
//! escapes in strings. Such a document is sent as a JSON string that holds its text, and
//! [`select_expression`] parses that text. A document that is itself a string is always sent in
//! this way, so the two forms cannot be confused.

use super::quote_element;
use crate::connectors::postgres::types::ColumnType;
use crate::data::logical::{self, Logical};
use crate::data::{Schema, Value};
use serde_json::value::RawValue;

/// Returns the SQL that reads a column, whose name is quoted, from `json_to_recordset`.
pub fn select_expression(name: &str, column: ColumnType) -> String {
    match column.base.json_name() {
        Some(json) if !column.is_array => format!(
            "CASE {json}_typeof({name}) WHEN 'string' THEN ({name} #>> '{{}}')::{json} \
             ELSE {name} END AS {name}"
        ),
        _ => name.to_owned(),
    }
}

/// Returns whether the schema's values are strings that hold JSON.
pub fn is_document(schema: Option<&Schema>) -> bool {
    schema.and_then(Logical::of) == Some(Logical::Json)
}

pub fn write(schema: Option<&Schema>, value: Value, output: &mut Vec<u8>) -> Result<(), String> {
    let start = output.len();
    write_document(schema, value, output)?;
    if !can_be_embedded(&output[start..]) {
        let document = output.split_off(start);
        Value::Text(String::from_utf8_lossy_owned(document)).write_json(output);
    }
    Ok(())
}

/// Appends the literal of an array of documents, in which `NULL` differs from `"null"`.
pub fn write_array(
    schema: Option<&Schema>,
    items: Vec<Value>,
    output: &mut Vec<u8>,
) -> Result<(), String> {
    let elements = items.into_iter().map(|item| {
        if item == Value::Null {
            return Ok("NULL".to_owned());
        }
        let mut document = Vec::new();
        write_document(schema, item, &mut document)?;
        Ok(quote_element(&String::from_utf8_lossy(&document)))
    });
    let elements = elements.collect::<Result<Vec<_>, String>>()?;
    Value::Text(format!("{{{}}}", elements.join(","))).write_json(output);
    Ok(())
}

fn write_document(
    schema: Option<&Schema>,
    mut value: Value,
    output: &mut Vec<u8>,
) -> Result<(), String> {
    if let Some(schema) = schema {
        embed_documents(schema, &mut value)?;
    }
    match value {
        Value::Number(text) => output.extend_from_slice(text.as_bytes()),
        _ => value.write_json(output),
    }
    Ok(())
}

/// Replaces each string that holds JSON with a `Value::Number`, whose text is written unquoted.
fn embed_documents(schema: &Schema, value: &mut Value) -> Result<(), String> {
    match value {
        Value::Text(text) if is_document(Some(schema)) => {
            serde_json::from_str::<&RawValue>(text)
                .map_err(|error| format!("invalid JSON: {error}"))?;
            *value = Value::Number(std::mem::take(text));
            Ok(())
        }
        _ => logical::for_each_member(schema, value, embed_documents),
    }
}

fn can_be_embedded(document: &[u8]) -> bool {
    let mut is_escape = false;
    let has_rejected_escape = document.windows(6).any(|text| {
        // The second of two backslashes starts no escape.
        is_escape = !is_escape && text[0] == b'\\';
        is_escape
            && matches!(
                text[1..],
                [b'u', b'0', b'0', b'0', b'0'] | [b'u', b'd' | b'D', ..]
            )
    });
    !has_rejected_escape
        && !matches!(document, b"null" | [b'"', ..])
        && document.trim_ascii().len() == document.len()
}
