//! JSON Schema, drafts 4, 6, 7 (the default), 2019-09 and 2020-12.
//!
//! A schema and its references are compiled to a graph that hides the differences between drafts.
//! Validation and comparison both walk that graph under a budget of steps and depth, since `$ref`
//! lets a small schema demand exponential work. The `jsonschema` crate has no such budget, so it
//! only checks meta-schemas, patterns and formats.
//!
//! - `meta` checks a document, and `compile` turns it into a `graph`, using `resolve` for `$ref`.
//! - `validate` checks a record against a graph, and `compatibility` compares two graphs.
//! - `budget`, `counted`, `matcher`, `number` and `text` support both.

mod budget;
mod compatibility;
mod compile;
mod counted;
mod example;
mod graph;
mod matcher;
mod meta;
mod number;
mod resolve;
#[cfg(test)]
mod tests;
mod text;
mod validate;

use crate::cost;
use crate::{Dependency, Error, Incompatibility};
use budget::Budget;
use graph::{Graph, ROOT};
use millrace_limits::WorkBudget;
use serde::de::IgnoredAny;
use serde_json::Value;

/// Bounds the graph and the patterns of a schema that is parsed without a budget.
const MAX_COMPILE_UNITS: usize = 4 * cost::MAX_OPERATION_UNITS;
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
        Self::parse_within(text, dependencies, &cost::unlimited())
    }

    pub(crate) fn parse_within(
        text: &str,
        dependencies: &[Dependency],
        budget: &WorkBudget,
    ) -> Result<Self, Error> {
        let document = text::parse_schema(text, budget)?;
        meta::check(&document)?;
        let mut references = Vec::new();
        for Dependency { name, text } in dependencies {
            let in_reference = |error| Error(format!("reference \"{name}\": {error}"));
            references.push((
                name.as_str(),
                text::parse_schema(text, budget).map_err(in_reference)?,
            ));
        }
        let compile = |budget: &WorkBudget| compile::compile(&document, &references, budget);
        Ok(Self {
            graph: cost::at_most(MAX_COMPILE_UNITS, budget, compile)?,
            canonical: text::compact(text),
            document,
        })
    }

    /// Compact JSON, with the keys in their original order.
    pub fn canonical(&self) -> &str {
        &self.canonical
    }

    pub(crate) fn title(&self) -> Option<&str> {
        self.document["title"].as_str()
    }

    /// Compact JSON with sorted keys.
    pub fn normalized(&self) -> String {
        self.document.to_string()
    }

    pub fn document(&self) -> &Value {
        &self.document
    }

    pub fn check_reads(&self, writer: &Self) -> Vec<Incompatibility> {
        self.check_reads_within(writer, &cost::unlimited())
    }

    pub(crate) fn check_reads_within(
        &self,
        writer: &Self,
        budget: &WorkBudget,
    ) -> Vec<Incompatibility> {
        compatibility::check(&self.graph, &writer.graph, budget)
    }

    /// Returns the payload as compact JSON. It is not validated against the schema, because
    /// serializers validate only on request, and the other records must stay readable.
    pub fn decode(&self, payload: &[u8]) -> Result<String, Error> {
        self.decode_within(payload, &cost::unlimited())
    }

    pub(crate) fn decode_within(
        &self,
        payload: &[u8],
        budget: &WorkBudget,
    ) -> Result<String, Error> {
        budget.spend(payload.len() * cost::TEXT_BYTE_UNITS)?;
        let json = std::str::from_utf8(payload).map_err(not_json)?;
        serde_json::from_str::<IgnoredAny>(json).map_err(not_json)?;
        Ok(text::compact(json))
    }

    /// Validates the record. Its key order and the digits of its numbers are preserved.
    pub fn encode(&self, json: &str) -> Result<Vec<u8>, Error> {
        self.encode_within(json, &cost::unlimited())
    }

    pub(crate) fn encode_within(&self, json: &str, budget: &WorkBudget) -> Result<Vec<u8>, Error> {
        budget.spend(cost::json_tree_bytes(json.as_bytes()))?;
        let record: Value = serde_json::from_str(json).map_err(not_json)?;
        let steps = VALIDATION_BASE_STEPS + VALIDATION_STEPS_PER_BYTE * json.len();
        let violation = Budget::run(steps, budget, |mut budget| {
            validate::violation(&self.graph, ROOT, &record, &mut budget)
        });
        match violation {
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
