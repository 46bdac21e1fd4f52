//! Helpers that build the schemas for the JSON Schema tests.

#![allow(clippy::unwrap_used)]

mod compatibility;
mod generated;
mod limits;
mod schemas;

use super::JsonSchema;
use crate::{Dependency, Error};

/// The tests write JSON with single quotes.
fn json(text: &str) -> String {
    text.replace('\'', "\"")
}

fn parse_with(text: &str, references: &[(&str, &str)]) -> Result<JsonSchema, Error> {
    let references = references.iter().map(|(name, text)| Dependency {
        name: (*name).to_owned(),
        text: json(text),
    });
    JsonSchema::parse(&json(text), &references.collect::<Vec<_>>())
}

#[track_caller]
fn parse(text: &str) -> JsonSchema {
    parse_with(text, &[]).unwrap_or_else(|error| panic!("{text:.300}: {error}"))
}

#[track_caller]
fn assert_rejected(text: &str, expected: &str) {
    match parse_with(text, &[]) {
        Ok(_) => panic!("accepted: {text:.300}"),
        Err(error) => assert!(error.0.contains(expected), "{text:.300}: {error}"),
    }
}

fn rules(reader: &JsonSchema, writer: &JsonSchema) -> String {
    let found = reader.check_reads(writer);
    let rules: Vec<_> = found.iter().map(|found| found.rule).collect();
    rules.join(" ")
}

const DRAFT_4: &str = "'$schema':'http://json-schema.org/draft-04/schema#'";
const DRAFT_2019: &str = "'$schema':'https://json-schema.org/draft/2019-09/schema'";
const DRAFT_2020: &str = "'$schema':'https://json-schema.org/draft/2020-12/schema'";
