//! Parses JSON with a depth limit, compacts JSON text, and derives keys for comparing values.
//!
//! `serde_json::Value` sorts keys and rounds numbers. Canonical schemas and payloads must keep
//! both, so [`compact`] works on the text instead.

use crate::Error;
use millrace_limits::WorkBudget;
use serde_json::Value;
use std::fmt::Write;

/// Validation against the meta-schema recurses several times for each level.
const MAX_SCHEMA_DEPTH: usize = 100;

pub fn parse_schema(text: &str, budget: &WorkBudget) -> Result<Value, Error> {
    // Strings are also kept in the canonical text and in the graph.
    budget.spend(crate::cost::json_tree_bytes(text.as_bytes()) + 2 * text.len())?;
    let document = serde_json::from_str(text)
        .map_err(|error| Error(format!("the schema is not valid JSON: {error}")))?;
    if depth(&document) > MAX_SCHEMA_DEPTH {
        return Err(Error(format!(
            "the schema is nested deeper than {MAX_SCHEMA_DEPTH} levels"
        )));
    }
    Ok(document)
}

fn depth(value: &Value) -> usize {
    match value {
        Value::Array(items) => 1 + items.iter().map(depth).max().unwrap_or(0),
        Value::Object(members) => 1 + members.values().map(depth).max().unwrap_or(0),
        _ => 0,
    }
}

/// Removes whitespace and needless escapes from valid JSON.
pub fn compact(json: &str) -> String {
    let mut result = String::with_capacity(json.len());
    let mut rest = json;
    loop {
        let (tokens, tail) = rest.split_at(rest.find('"').unwrap_or(rest.len()));
        result.extend(tokens.split_ascii_whitespace());
        let mut escaped = false;
        let closing_quote = tail.bytes().skip(1).position(|byte| {
            let closes = byte == b'"' && !escaped;
            escaped = byte == b'\\' && !escaped;
            closes
        });
        let Some(length) = closing_quote else {
            return result;
        };
        let string;
        (string, rest) = tail.split_at(length + 2);
        match string.contains('\\').then(|| serde_json::from_str(string)) {
            Some(Ok(unescaped)) => result.push_str(&Value::String(unescaped).to_string()),
            _ => result.push_str(string),
        }
    }
}

/// Returns a text that is equal for equal values. JSON Schema counts `1` and `1.0` as equal.
pub fn identity(value: &Value) -> String {
    let mut text = String::new();
    // Writing to a string cannot fail.
    let _ = write_identity(value, &mut text);
    text
}

fn write_identity(value: &Value, text: &mut String) -> std::fmt::Result {
    match value {
        Value::Number(number) => match super::number::as_integer(number) {
            Some(integer) => write!(text, "{integer},"),
            None => write!(text, "{number},"),
        },
        Value::Array(items) => {
            text.push('[');
            items.iter().try_for_each(|v| write_identity(v, text))?;
            text.write_char(']')
        }
        Value::Object(members) => {
            text.push('{');
            for (name, member) in members {
                write!(text, "{name:?}")?;
                write_identity(member, text)?;
            }
            text.write_char('}')
        }
        other => write!(text, "{other}"),
    }
}
