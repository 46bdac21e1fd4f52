//! Generates an example record from a schema, for a person to edit and produce.
//!
//! Each format drafts a JSON value, which is then encoded to check it. Optional parts are filled in
//! only down to a certain depth, so that recursive types end. If a draft is too large or invalid,
//! the next one has fewer optional parts.

use crate::{Error, Schema};
use millrace_limits::WorkBudget;

const OPTIONAL_DEPTHS: [usize; 3] = [5, 2, 0];
const MAX_DEPTH: usize = 32;
const MAX_DRAFT_UNITS: usize = 1 << 20;
const VALUE_UNITS: usize = 128;

pub(crate) const TEXT: &str = "text";
pub(crate) const TIME: &str = "2026-01-01T12:00:00Z";
pub(crate) const UUID: &str = "123e4567-e89b-12d3-a456-426614174000";

/// A record in the form that [`Schema::encode_displayed`] takes.
pub struct Example {
    pub json: String,
    /// A rule, such as a pattern in a JSON Schema, that the example does not satisfy.
    pub problem: Option<Error>,
}

/// The nesting level of a value in a draft, with the limits of that draft.
#[derive(Clone, Copy)]
pub(crate) struct Level<'a> {
    depth: usize,
    optional_depth: usize,
    pub budget: &'a WorkBudget,
}

impl Level<'_> {
    /// Charges for a member with this name, and returns its level.
    pub fn enter(self, name: &str) -> Result<Self, Error> {
        self.budget.spend(VALUE_UNITS + name.len())?;
        if self.depth == MAX_DEPTH {
            return Err(Error(format!(
                "an example needs more than {MAX_DEPTH} levels of nesting"
            )));
        }
        Ok(Level {
            depth: self.depth + 1,
            ..self
        })
    }

    pub fn has_optional_parts(self) -> bool {
        self.depth < self.optional_depth
    }
}

impl Schema {
    /// Generates an example. Without a name, Protobuf uses the first message of the file.
    pub fn example(
        &self,
        message_name: Option<&str>,
        budget: &WorkBudget,
    ) -> Result<Example, Error> {
        let [deepest, others @ ..] = OPTIONAL_DEPTHS;
        let is_valid = |example: &Example| example.problem.is_none();
        let mut best = self.draft(message_name, deepest, budget);
        for optional_depth in others {
            if best.as_ref().is_ok_and(is_valid) {
                break;
            }
            let next = self.draft(message_name, optional_depth, budget);
            if best.is_err() || next.as_ref().is_ok_and(is_valid) {
                best = next;
            }
        }
        best
    }

    fn draft(
        &self,
        message_name: Option<&str>,
        optional_depth: usize,
        budget: &WorkBudget,
    ) -> Result<Example, Error> {
        // A draft that is too large must leave some of the budget for the next one.
        budget.spend(MAX_DRAFT_UNITS)?;
        let draft_budget = WorkBudget::new(MAX_DRAFT_UNITS);
        let level = Level {
            depth: 0,
            optional_depth,
            budget: &draft_budget,
        };
        let value = match self {
            Schema::Avro(schema) => schema.example(schema.root(), level),
            Schema::Protobuf(schema) => schema.example(message_name, level),
            Schema::Json(schema) => schema.example(level),
        }?;

        // Decoding puts the fields in their declared order, and formats logical types.
        let json = value.to_string();
        Ok(match self.encode_displayed(&json, message_name, budget) {
            Ok(payload) => Example {
                json: self.display(&payload, budget)?,
                problem: None,
            },
            Err(problem) => Example {
                json,
                problem: Some(problem),
            },
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Format, cost};

    fn example(format: Format, text: &str) -> Result<Example, Error> {
        let schema = Schema::parse(format, text, &[]).expect("a valid schema");
        schema.example(None, &cost::unlimited())
    }

    #[test]
    fn recursive_schemas_have_valid_examples() {
        let avro = r#"{"type": "record", "name": "A", "fields": [
            {"name": "at", "type": {"type": "long", "logicalType": "timestamp-millis"}},
            {"name": "sum", "type": {"type": "bytes", "logicalType": "decimal", "precision": 2}},
            {"name": "tags", "type": {"type": "map", "values": "string"}},
            {"name": "next", "type": ["null", "A"]}]}"#;
        let protobuf = r#"syntax = "proto3"; import "google/protobuf/timestamp.proto";
            message A { google.protobuf.Timestamp at = 1; repeated A next = 2;
            map<int32, bytes> tags = 3; oneof id { string name = 4; int64 number = 5; } }"#;
        let json = r##"{"properties": {"at": {"type": "string", "format": "date-time"},
            "count": {"type": "integer", "exclusiveMinimum": 10}, "next": {"$ref": "#"}}}"##;

        for (format, text) in [
            (Format::Avro, avro),
            (Format::Protobuf, protobuf),
            (Format::Json, json),
        ] {
            let Example { json, problem } = example(format, text).expect("an example");
            assert_eq!(problem, None, "{json}");
            assert!(
                json.contains("2026-01-01") && json.contains("next"),
                "{json}"
            );
        }
    }

    #[test]
    fn unsatisfied_rule_is_reported() {
        let found = example(Format::Json, r#"{"type": "string", "pattern": "^[0-9]+$"}"#);
        assert!(found.expect("a draft").problem.is_some());
    }

    #[test]
    fn huge_or_endless_example_is_refused() {
        for text in [
            r#"{"type": "string", "minLength": 1000000000}"#,
            r#"{"type": "array", "minItems": 1000000000}"#,
            r##"{"required": ["a"], "properties": {"a": {"$ref": "#"}}}"##,
        ] {
            assert!(example(Format::Json, text).is_err(), "{text}");
        }
    }
}
