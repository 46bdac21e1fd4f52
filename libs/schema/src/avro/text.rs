//! Helpers for reading and writing JSON text, and for quoting input in error messages.
//!
//! Strings and paths are shortened in messages, so that a huge input does not cause a huge error.

use crate::{Error, cost};
use millrace_limits::WorkBudget;
use serde_json::Value;

/// Parses a schema's JSON. Like Java's parser, it allows `//` and `/* */` comments.
pub fn parse_json(text: &str, budget: &WorkBudget) -> Result<Value, String> {
    let mut bytes = text.as_bytes().to_vec();
    let mut position = 0;
    let mut is_in_string = false;
    while let Some(rest @ [first, ..]) = text.as_bytes().get(position..) {
        let comment_bytes = match rest {
            _ if is_in_string => None,
            [b'/', b'/', ..] => Some(text[position..].find('\n').unwrap_or(rest.len())),
            [b'/', b'*', ..] => match text[position + 2..].find("*/") {
                Some(length) => Some(length + 4),
                None => return Err("the schema has a comment without an end".to_owned()),
            },
            _ => None,
        };
        // Blanks keep the lines and columns that an error reports.
        let comment = &mut bytes[position..position + comment_bytes.unwrap_or(0)];
        for byte in comment.iter_mut().filter(|byte| **byte != b'\n') {
            *byte = b' ';
        }
        is_in_string ^= *first == b'"';
        position += comment_bytes.unwrap_or(if *first == b'\\' { 2 } else { 1 });
    }
    // The text is also kept in its canonical form.
    budget
        .spend(cost::json_tree_bytes(&bytes) + 2 * bytes.len())
        .map_err(|error| Error::from(error).0)?;
    serde_json::from_slice(&bytes).map_err(|error| format!("the schema is not valid JSON: {error}"))
}

pub fn push_json(output: &mut Vec<u8>, value: &(impl serde::Serialize + ?Sized)) {
    serde_json::to_writer(output, value).expect("strings and numbers can be written to memory");
}

pub fn into_string(json: Vec<u8>) -> String {
    String::from_utf8(json).expect("JSON text is UTF-8")
}

/// Quotes the start of a string.
pub fn quote(text: &str) -> String {
    const MAX_CHARACTERS: usize = 60;
    match text.char_indices().nth(MAX_CHARACTERS) {
        Some((end, _)) => format!("{:?}...", &text[..end]),
        None => format!("{text:?}"),
    }
}

pub fn describe(value: &Value) -> String {
    match value {
        Value::String(text) => quote(text),
        Value::Array(_) => "an array".to_owned(),
        Value::Object(_) => "an object".to_owned(),
        scalar => scalar.to_string(),
    }
}

/// Joins the names of nested fields, without the middle of a long path.
pub fn join_path(segments: &[impl AsRef<str>]) -> String {
    const KEPT_AT_EACH_END: usize = 8;
    let mut segments: Vec<&str> = segments.iter().map(AsRef::as_ref).collect();
    if segments.len() > 2 * KEPT_AT_EACH_END {
        segments.splice(KEPT_AT_EACH_END..segments.len() - KEPT_AT_EACH_END, ["."]);
    }
    segments.join(".")
}
