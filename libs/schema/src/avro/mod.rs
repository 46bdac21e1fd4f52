//! Avro schemas and records, after the Avro 1.12 specification.
//!
//! Where the specification leaves a choice, this module follows Apache Avro's Java library, which
//! most registered schemas have passed through. The `apache-avro` crate is not used: it parses a
//! different set of schemas, and has no JSON encoding.
//!
//! - `parse` builds the types in `model`, `defaults` checks them, and `canonical` prints them.
//! - `compatibility` compares a reader's schema with a writer's.
//! - `binary` reads payloads. `decode` and `encode` convert them to and from JSON.
//! - `readable` defines a style of JSON for people, and `encode_readable` converts it back.
//! - `logical` formats dates, times, decimals and UUIDs, and `logical_input` parses them.
//!   `big_decimal` does both for decimals that carry their own scale.

pub mod big_decimal;
mod binary;
mod canonical;
mod compatibility;
mod decode;
mod defaults;
mod encode;
mod encode_readable;
mod example;
mod logical;
mod logical_input;
mod model;
mod parse;
mod readable;
#[cfg(test)]
mod tests;
mod text;

pub use binary::{Reader, Token};
pub use logical::Logical;
pub use model::{Field, Kind, Name, Type, TypeId, Types};

use crate::cost;
use crate::{Dependency, Error, Incompatibility, MAX_SCHEMA_BYTES};
use encode::JsonInput;
use millrace_limits::WorkBudget;
use serde_json::Value;

/// The deepest nesting of records, arrays, maps and unions in a record.
pub const MAX_DEPTH: usize = 256;

/// A parsed Avro schema: a table of types, and the root type that its records have.
/// [`crate::Schema`] documents the methods that all formats have.
pub struct AvroSchema {
    types: Types,
    root: TypeId,
    canonical: String,
}

impl AvroSchema {
    /// Parses a schema, and checks its defaults.
    pub fn parse(text: &str, dependencies: &[Dependency]) -> Result<AvroSchema, Error> {
        let budget = cost::unlimited();
        let schema = Self::parse_within(text, dependencies, &budget)?;
        schema.check_defaults(&budget).map(|()| schema)
    }

    pub(crate) fn parse_within(
        text: &str,
        dependencies: &[Dependency],
        budget: &WorkBudget,
    ) -> Result<AvroSchema, Error> {
        let (types, root) = parse::parse(text, dependencies, budget)?;
        let canonical = canonical::write(&types, root, canonical::TextForm::Canonical)?;
        // Moving a definition to its first use can make the text deeper than the original.
        if canonical.len() > MAX_SCHEMA_BYTES
            || text::parse_json(&canonical, &cost::unlimited()).is_err()
        {
            return Err(canonical::too_large());
        }
        Ok(AvroSchema {
            types,
            root,
            canonical,
        })
    }

    pub fn canonical(&self) -> &str {
        &self.canonical
    }

    pub fn normalized(&self) -> String {
        canonical::write(&self.types, self.root, canonical::TextForm::Normalized)
            .unwrap_or_else(|_| self.canonical.clone())
    }

    /// Returns the canonical or normalized text with the definitions of the referenced types in it.
    /// A generated Java class contains its schema in this form.
    pub fn inlined(&self, is_normalized: bool) -> Result<String, Error> {
        let form = if is_normalized {
            canonical::TextForm::Normalized
        } else {
            canonical::TextForm::Canonical
        };
        canonical::write_inlined(&self.types, self.root, form)
    }

    /// Fails if a default does not have its field's type. [`crate::Schema::parse`] accepts such a
    /// schema, because older registries hold many, and its records can be read all the same.
    pub fn check_defaults(&self, budget: &WorkBudget) -> Result<(), Error> {
        defaults::validate(&self.types, budget)
    }

    pub fn check_reads(&self, writer: &AvroSchema) -> Vec<Incompatibility> {
        self.check_reads_within(writer, &cost::unlimited())
    }

    pub(crate) fn check_reads_within(
        &self,
        writer: &AvroSchema,
        budget: &WorkBudget,
    ) -> Vec<Incompatibility> {
        compatibility::check(self, writer, budget)
    }

    pub fn decode(&self, payload: &[u8]) -> Result<String, Error> {
        self.decode_within(payload, &cost::unlimited())
    }

    pub(crate) fn decode_within(
        &self,
        payload: &[u8],
        budget: &WorkBudget,
    ) -> Result<String, Error> {
        Ok(decode::to_json(self, payload, decode::JsonStyle::Specification, budget)?.json)
    }

    pub fn display(&self, payload: &[u8]) -> Result<String, Error> {
        Ok(self.display_within(payload, &cost::unlimited())?.json)
    }

    pub(crate) fn display_within(
        &self,
        payload: &[u8],
        budget: &WorkBudget,
    ) -> Result<crate::Displayed, Error> {
        decode::to_json(self, payload, decode::JsonStyle::Readable, budget)
    }

    pub fn encode(&self, json: &str) -> Result<Vec<u8>, Error> {
        self.encode_within(json, &cost::unlimited())
    }

    pub(crate) fn encode_within(&self, json: &str, budget: &WorkBudget) -> Result<Vec<u8>, Error> {
        let value = parse_record(json, budget)?;
        encode::to_binary(self, JsonInput::Request(&value), budget)
    }

    pub(crate) fn encode_displayed(
        &self,
        json: &str,
        budget: &WorkBudget,
    ) -> Result<Vec<u8>, Error> {
        let json = parse_record(json, budget)?;
        encode::to_binary(self, JsonInput::Readable(json), budget)
    }

    /// Like [`AvroSchema::encode`], for JSON that is already parsed. A decimal may exceed its
    /// precision.
    pub fn encode_value(&self, value: &Value) -> Result<Vec<u8>, Error> {
        encode::to_binary(self, JsonInput::Converted(value), &cost::unlimited())
    }

    /// All types of the schema and of its dependencies.
    pub fn types(&self) -> &Types {
        &self.types
    }

    pub fn root(&self) -> TypeId {
        self.root
    }

    fn root_name(&self) -> &str {
        self.types[self.root].simple_name()
    }
}

fn parse_record<'a, T: serde::Deserialize<'a>>(
    json: &'a str,
    budget: &WorkBudget,
) -> Result<T, Error> {
    budget.spend(cost::json_tree_bytes(json.as_bytes()))?;
    serde_json::from_str(json)
        .map_err(|error| Error(format!("the record is not valid JSON: {error}")))
}

/// An error in a record. The path is collected while the stack unwinds, so success costs nothing.
struct FieldError {
    reversed_path: Vec<String>,
    message: String,
}

impl From<String> for FieldError {
    fn from(message: String) -> FieldError {
        FieldError {
            reversed_path: Vec::new(),
            message,
        }
    }
}

impl From<Error> for FieldError {
    fn from(error: Error) -> FieldError {
        error.0.into()
    }
}

impl FieldError {
    fn within(mut self, segment: impl ToString) -> FieldError {
        self.reversed_path.push(segment.to_string());
        self
    }

    fn into_error(self, schema: &AvroSchema) -> Error {
        let mut error = self.within(schema.root_name());
        error.reversed_path.reverse();
        let path = text::join_path(&error.reversed_path);
        Error(format!("{path}: {}", error.message))
    }
}
