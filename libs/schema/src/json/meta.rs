//! Validates a schema against the meta-schema of its draft.
//!
//! A meta-schema is the JSON Schema that describes valid schemas. It catches mistakes such as a
//! `minimum` that is not a number, which `compile.rs` would ignore.

use super::resolve::draft_of;
use crate::Error;
use jsonschema::error::ValidationErrorKind;
use jsonschema::{Draft, ValidationError, Validator};
use serde_json::{Value, json};
use std::sync::OnceLock;

/// A larger schema is rejected without the location of its mistake.
const MAX_EXPLANATION_BYTES: usize = 32 << 20;

pub fn check(document: &Value) -> Result<(), Error> {
    let validator = validator(draft_of(document, Draft::Draft7));
    if validator.is_valid(document) {
        return Ok(());
    }
    if explanation_bytes(document, 0, 1) <= MAX_EXPLANATION_BYTES
        && let Err(error) = validator.validate(document)
    {
        let cause = cause(&error);
        let path = cause.instance_path();
        let problem = cause.to_string();
        return Err(Error(format!("#{path}: {problem:.300}")));
    }
    Err(Error(
        "the schema violates its meta-schema, and is too large to locate the mistake".to_owned(),
    ))
}

/// Formats are ignored, because schema generators write references such as
/// `#/definitions/List<Order>`, which are not valid URIs.
fn validator(draft: Draft) -> &'static Validator {
    static VALIDATORS: [OnceLock<Validator>; 5] = [const { OnceLock::new() }; 5];
    let (index, uri) = match draft {
        Draft::Draft4 => (0, "http://json-schema.org/draft-04/schema#"),
        Draft::Draft6 => (1, "http://json-schema.org/draft-06/schema#"),
        Draft::Draft201909 => (2, "https://json-schema.org/draft/2019-09/schema"),
        Draft::Draft202012 => (3, "https://json-schema.org/draft/2020-12/schema"),
        _ => (4, "http://json-schema.org/draft-07/schema#"),
    };
    VALIDATORS[index].get_or_init(|| {
        let options = jsonschema::options()
            .with_draft(draft)
            .should_validate_formats(false);
        options
            .build(&json!({ "$ref": uri }))
            .expect("the meta-schemas are built in")
    })
}

/// Estimates the memory of the errors if every value is wrong. Each error has a copy of its path,
/// and each enclosing `anyOf` has a copy of the value.
fn explanation_bytes(value: &Value, path_bytes: usize, depth: usize) -> usize {
    const VALUE_BYTES: usize = 512;
    const ERRORS_PER_VALUE: usize = 8;
    let child = |name: &str, child| {
        name.len() * depth + explanation_bytes(child, path_bytes + name.len() + 4, depth + 1)
    };
    let contents = match value {
        Value::String(text) => text.len() * depth,
        Value::Array(items) => items.iter().map(|item| child("", item)).sum(),
        Value::Object(members) => members
            .iter()
            .map(|(name, member)| child(name, member))
            .sum(),
        _ => 0,
    };
    ERRORS_PER_VALUE * path_bytes + VALUE_BYTES * depth + contents
}

/// Returns the most deeply located error.
fn cause<'a>(error: &'a ValidationError<'a>) -> &'a ValidationError<'a> {
    let mut deepest = error;
    if let ValidationErrorKind::AnyOf { context } = error.kind() {
        for cause in context
            .iter()
            .filter_map(|branch| branch.first())
            .map(cause)
        {
            if cause.instance_path().as_str().len() > deepest.instance_path().as_str().len() {
                deepest = cause;
            }
        }
    }
    deepest
}
