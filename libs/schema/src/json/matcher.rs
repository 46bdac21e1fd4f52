//! Compiles and matches a schema's regular expressions and string formats, within bounds.
//!
//! A [`Pattern`] charges each step of a match. Lookaround and backreferences need the backtracking
//! engine of the `jsonschema` crate, which does not report its steps. Such a match is therefore
//! tried with increasing limits, and each limit is charged in full.

use super::budget::{Budget, BudgetExhausted};
use super::counted::remove_count;
use crate::Error;
use jsonschema::error::ValidationErrorKind;
use jsonschema::{Draft, PatternOptions, Validator};
use millrace_limits::{Pattern, PatternError, Syntax, WorkBudget};
use serde_json::{Value, json};
use std::collections::HashMap;
use std::ops::RangeInclusive;

const MAX_PATTERNS: usize = 1024;
const MAX_PATTERN_LENGTH: usize = 4096;
const BACKTRACK_LIMITS: [usize; 4] = [64, 384, 2048, 100_000];
/// The backtracking engine builds an automaton with a cache for each part between lookarounds.
const AUTOMATON_CACHE_BYTES: usize = 8 * 1024;
const MAX_AUTOMATON_BYTES: usize = 4 * 1024 * 1024;
/// One backtrack may scan the whole text, which takes a step for this many bytes.
const SCANNED_BYTES_PER_STEP: usize = 128;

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
    patterns: HashMap<String, Matcher>,
    formats: HashMap<String, Validator>,
}

enum Matcher {
    /// A pattern, and the number of characters that the text must have in addition.
    Automaton(Pattern, Option<RangeInclusive<usize>>),
    /// One validator for each of [`BACKTRACK_LIMITS`].
    Backtracking(Vec<Validator>),
}

impl Matchers {
    pub fn add_pattern(&mut self, pattern: &str, budget: &WorkBudget) -> Result<(), Error> {
        if self.patterns.contains_key(pattern) {
            return Ok(());
        }
        if self.patterns.len() == MAX_PATTERNS {
            return Err(Error("the schema has too many patterns".to_owned()));
        }
        // With the flag R, a carriage return also ends a line for `(?m:^)`, as in ECMA-262.
        let (source, length) = match remove_count(pattern) {
            Some((source, length)) => (source, Some(length)),
            None => (format!("(?R){pattern}"), None),
        };
        let matcher = match Pattern::with_budget(&source, Syntax::Ecma, budget) {
            Err(PatternError::Invalid(_)) if pattern.len() <= MAX_PATTERN_LENGTH => {
                let validators = BACKTRACK_LIMITS
                    .iter()
                    .map(|limit| backtracking(pattern, *limit, budget));
                validators
                    .collect::<Result<_, _>>()
                    .map(Matcher::Backtracking)
            }
            compiled => compiled.map(|pattern| Matcher::Automaton(pattern, length)),
        };
        let invalid = |error| {
            Error(format!(
                "the pattern {pattern:.100} is invalid or too large: {error}"
            ))
        };
        self.patterns
            .insert(pattern.to_owned(), matcher.map_err(invalid)?);
        Ok(())
    }

    pub fn add_format(&mut self, format: &str) {
        if FORMATS.contains(&format) && !self.formats.contains_key(format) {
            let options = jsonschema::options()
                .with_draft(Draft::Draft202012)
                .should_validate_formats(true);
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
        let validators = match self.patterns.get(pattern).ok_or(BudgetExhausted)? {
            Matcher::Automaton(pattern, length) => {
                let fits = |length: &RangeInclusive<usize>| length.contains(&text.chars().count());
                return Ok(pattern.matches(text, budget.work)? && length.as_ref().is_none_or(fits));
            }
            Matcher::Backtracking(validators) => validators,
        };
        for (limit, validator) in BACKTRACK_LIMITS.iter().zip(validators) {
            // Lookaround may also scan the rest of the text from every position.
            let scans = limit + text.len() / 2;
            budget.spend(scans * (1 + (text.len() + pattern.len()) / SCANNED_BYTES_PER_STEP))?;
            match validator.validate(&Value::from(text)) {
                Ok(()) => return Ok(true),
                Err(error) if matches!(error.kind(), ValidationErrorKind::Pattern { .. }) => {
                    return Ok(false);
                }
                Err(_) => {}
            }
        }
        // An abandoned match is not a mismatch, which `not` would turn into a success.
        Err(BudgetExhausted)
    }
}

fn backtracking(
    pattern: &str,
    limit: usize,
    budget: &WorkBudget,
) -> Result<Validator, PatternError> {
    // The `jsonschema` crate translates the pattern itself, so it gets the original. It does
    // not know `\Q`, which would hide the rest of the pattern from the check.
    Pattern::checked_source(&pattern.replace(r"\Q", r"\t"), budget)?;
    let parts = pattern.matches(['(', '[', '\\', '|']).count();
    budget.spend(parts * AUTOMATON_CACHE_BYTES)?;
    let engine = PatternOptions::fancy_regex()
        .backtrack_limit(limit)
        .size_limit(MAX_AUTOMATON_BYTES)
        .dfa_size_limit(AUTOMATON_CACHE_BYTES);
    let options = jsonschema::options()
        .with_draft(Draft::Draft7)
        .with_pattern_options(engine);
    options.build(&json!({ "pattern": pattern })).map_err(|_| {
        PatternError::Invalid("its lookaround or backreference is not supported".into())
    })
}
