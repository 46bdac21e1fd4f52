//! JSON Schema, drafts 4, 6, 7 (the default), 2019-09 and 2020-12.
//!
//! A schema and its references are compiled to a graph that hides the differences between drafts.
//! Validation and comparison both walk that graph under a budget of steps and depth, since `$ref`
//! lets a small schema demand exponential work. The `jsonschema` crate has no such budget, so it
//! only checks meta-schemas, patterns and formats.
//!
//! - `meta` checks a document, and `compile` turns it into a `graph`, using `resolve` for `$ref`.
//! - `validate` checks a record against a graph, and `compatibility` compares two graphs.
//! - `budget`, `matcher`, `number` and `text` support both.

mod budget;
mod compatibility;
mod compile;
mod graph;
mod matcher;
mod meta;
mod number;
mod resolve;
#[cfg(test)]
mod tests;
mod text;
mod validate;

use crate::{Dependency, Error, Incompatibility};
use budget::Budget;
use graph::{Graph, ROOT};
use serde::de::IgnoredAny;
use serde_json::Value;

const VALIDATION_BASE_STEPS: usize = 1_000_000;
const VALIDATION_STEPS_PER_BYTE: usize = 32;

/// A parsed JSON Schema: its document, and the graph that is compiled from it and its references.
/// [`crate::Schema`] documents the methods that all formats have.
pub struct JsonSchema {
    document: Value,
    canonical: String,
    graph: Graph,
}

impl JsonSchema {
    pub fn parse(text: &str, dependencies: &[Dependency]) -> Result<Self, Error> {
        let document = text::parse_schema(text)?;
        meta::check(&document)?;
        let mut references = Vec::new();
        for Dependency { name, text } in dependencies {
            let in_reference = |error| Error(format!("reference \"{name}\": {error}"));
            references.push((
                name.as_str(),
                text::parse_schema(text).map_err(in_reference)?,
            ));
        }
        Ok(Self {
            graph: compile::compile(&document, &references)?,
            canonical: text::compact(text),
            document,
        })
    }

    /// Compact JSON, with the keys in their original order.
    pub fn canonical(&self) -> &str {
        &self.canonical
    }

    /// Compact JSON with sorted keys.
    pub fn normalized(&self) -> String {
        self.document.to_string()
    }

    pub fn document(&self) -> &Value {
        &self.document
    }

    pub fn check_reads(&self, writer: &Self) -> Vec<Incompatibility> {
        compatibility::check(&self.graph, &writer.graph)
    }

    /// Returns the payload as compact JSON. It is not validated against the schema, because
    /// serializers validate only on request, and the other records must stay readable.
    pub fn decode(&self, payload: &[u8]) -> Result<String, Error> {
        let json = std::str::from_utf8(payload).map_err(not_json)?;
        serde_json::from_str::<IgnoredAny>(json).map_err(not_json)?;
        Ok(text::compact(json))
    }

    /// Validates the record. Its key order and the digits of its numbers are preserved.
    pub fn encode(&self, json: &str) -> Result<Vec<u8>, Error> {
        let record: Value = serde_json::from_str(json).map_err(not_json)?;
        let steps = VALIDATION_BASE_STEPS + VALIDATION_STEPS_PER_BYTE * json.len();
        match validate::violation(&self.graph, ROOT, &record, &mut Budget::new(steps)) {
            Ok(None) => Ok(text::compact(json).into_bytes()),
            Ok(Some(violation)) => Err(Error(violation.to_string())),
            Err(budget::BudgetExhausted) => Err(Error(
                "validating the record takes too many steps or levels of nesting".to_owned(),
            )),
        }
    }
}

fn not_json(error: impl std::fmt::Display) -> Error {
    Error(format!("the record is not valid JSON: {error}"))
}
