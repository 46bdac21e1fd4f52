//! Compiles and matches a schema's regular expressions and string formats, within bounds.
//!
//! The `jsonschema` crate does the matching, through a validator with a single keyword. Each
//! pattern gets the cheapest engine and the smallest size limit with which it compiles, and a match
//! is charged to the [`Budget`] accordingly.

use super::budget::{Budget, BudgetExhausted};
use crate::Error;
use jsonschema::error::ValidationErrorKind;
use jsonschema::{Draft, PatternOptions, Validator};
use serde_json::{Value, json};
use std::collections::HashMap;

const SMALL_PATTERN_BYTES: usize = 64 * 1024;
const LARGE_PATTERN_BYTES: usize = 4 * 1024 * 1024;
/// The bound on the sum of the size limits under which a schema's patterns are compiled.
const MAX_COMPILED_BYTES: usize = 64 * 1024 * 1024;
const MAX_PATTERN_LENGTH: usize = 4096;
const MAX_BACKTRACKS: usize = 100_000;

/// The formats that are checked. Drafts 4 to 7 allow an implementation to ignore the others.
const FORMATS: [&str; 12] = [
    "date",
    "date-time",
    "duration",
    "email",
    "hostname",
    "ipv4",
    "ipv6",
    "json-pointer",
    "time",
    "uri",
    "uri-reference",
    "uuid",
];

/// The compiled patterns and formats of one schema, by their text.
#[derive(Default)]
pub struct Matchers {
    patterns: HashMap<String, Pattern>,
    formats: HashMap<String, Validator>,
    compiled_bytes: usize,
}

struct Pattern {
    validator: Validator,
    large: bool,
    backtracks: bool,
}

impl Matchers {
    pub fn add_pattern(&mut self, pattern: &str) -> Result<(), Error> {
        if self.patterns.contains_key(pattern) {
            return Ok(());
        }
        // Only lookaround and backreferences need the backtracking engine.
        let compiled = [(false, false), (true, false), (false, true), (true, true)]
            .into_iter()
            .filter(|_| pattern.len() <= MAX_PATTERN_LENGTH)
            .find_map(|(large, backtracks)| Pattern::compile(pattern, large, backtracks))
            .ok_or_else(|| {
                Error(format!(
                    "the pattern {pattern:.100} is invalid or too large"
                ))
            })?;
        self.compiled_bytes += size_limit(compiled.large);
        if self.compiled_bytes > MAX_COMPILED_BYTES {
            return Err(Error("the schema has too many patterns".to_owned()));
        }
        self.patterns.insert(pattern.to_owned(), compiled);
        Ok(())
    }

    pub fn add_format(&mut self, format: &str) {
        if FORMATS.contains(&format) && !self.formats.contains_key(format) {
            let options = jsonschema::options().with_draft(Draft::Draft202012);
            let options = options.should_validate_formats(true);
            if let Ok(validator) = options.build(&json!({ "format": format })) {
                self.formats.insert(format.to_owned(), validator);
            }
        }
    }

    pub fn has_format(&self, format: &str, value: &Value) -> bool {
        let validator = self.formats.get(format);
        validator.is_none_or(|validator| validator.is_valid(value))
    }

    pub fn matches(
        &self,
        pattern: &str,
        text: &str,
        budget: &mut Budget,
    ) -> Result<bool, BudgetExhausted> {
        budget.spend_bytes(pattern.len())?;
        let pattern = self.patterns.get(pattern).ok_or(BudgetExhausted)?;
        budget.spend(text.len() * if pattern.large { 16 } else { 1 })?;
        if pattern.backtracks {
            // Lookaround may scan the rest of the text from every position.
            budget.spend(64 + text.len().saturating_mul(text.len()) / 256)?;
        }
        match pattern.validator.validate(&Value::from(text)) {
            Ok(()) => Ok(true),
            Err(error) if matches!(error.kind(), ValidationErrorKind::Pattern { .. }) => Ok(false),
            // An abandoned match is not a mismatch, which `not` would turn into a success.
            Err(_) => Err(BudgetExhausted),
        }
    }
}

impl Pattern {
    fn compile(pattern: &str, large: bool, backtracks: bool) -> Option<Self> {
        let bytes = size_limit(large);
        let options = jsonschema::options().with_draft(Draft::Draft7);
        let options = if backtracks {
            let engine = PatternOptions::fancy_regex().backtrack_limit(MAX_BACKTRACKS);
            options.with_pattern_options(engine.size_limit(bytes).dfa_size_limit(bytes))
        } else {
            let engine = PatternOptions::regex();
            options.with_pattern_options(engine.size_limit(bytes).dfa_size_limit(bytes))
        };
        Some(Self {
            validator: options.build(&json!({ "pattern": pattern })).ok()?,
            large,
            backtracks,
        })
    }
}

fn size_limit(large: bool) -> usize {
    if large {
        LARGE_PATTERN_BYTES
    } else {
        SMALL_PATTERN_BYTES
    }
}
