//! Validates a schema against the meta-schema of its draft.
//!
//! A meta-schema is the JSON Schema that describes valid schemas. It catches mistakes such as a
//! `minimum` that is not a number, which `compile.rs` would ignore.

use super::resolve::draft_of;
use crate::Error;
use jsonschema::error::ValidationErrorKind;
use jsonschema::{Draft, ValidationError};
use serde_json::Value;

pub fn check(document: &Value) -> Result<(), Error> {
    let validator = match draft_of(document, Draft::Draft7) {
        Draft::Draft4 => jsonschema::draft4::meta::validator(),
        Draft::Draft6 => jsonschema::draft6::meta::validator(),
        Draft::Draft201909 => jsonschema::draft201909::meta::validator(),
        Draft::Draft202012 => jsonschema::draft202012::meta::validator(),
        _ => jsonschema::draft7::meta::validator(),
    };
    if validator.is_valid(document) {
        return Ok(());
    }
    for error in validator.iter_errors(document) {
        if let Some(cause) = cause(&error) {
            let (path, problem) = (cause.instance_path(), cause.to_string());
            return Err(Error(format!("#{path}: {problem:.300}")));
        }
    }
    Ok(())
}

/// Returns the most deeply located error. Formats are ignored, because schema generators write
/// references such as `#/definitions/List<Order>`, which are not valid URIs.
fn cause<'a>(error: &'a ValidationError<'a>) -> Option<&'a ValidationError<'a>> {
    match error.kind() {
        ValidationErrorKind::Format { .. } => None,
        ValidationErrorKind::AnyOf { context } => {
            let mut deepest = error;
            for branch in context {
                let cause = branch.iter().find_map(cause)?;
                if cause.instance_path().as_str().len() > deepest.instance_path().as_str().len() {
                    deepest = cause;
                }
            }
            Some(deepest)
        }
        _ => Some(error),
    }
}
