//! Checks whether a new schema is compatible with the earlier versions of its subject.
//!
//! The subject's [`Level`] selects the versions to compare with, and which side must be able to
//! read the other's records. `millrace_schema` compares each pair by the rules of its format.

use super::{SchemaParser, State, SubjectVersion};
use crate::error::{ErrorKind, Result};
use millrace_schema::Schema;
use schemars::JsonSchema;
use serde::de::IntoDeserializer as _;
use serde::{Deserialize, Serialize};

const MAX_REPORTED_VIOLATIONS: usize = 20;

/// The compatibility that a subject requires of a new schema. `BACKWARD`: the new schema can read
/// records of the latest version. `FORWARD`: the reverse. `FULL`: both. `TRANSITIVE` extends a
/// level to all versions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum Level {
    None,
    #[default]
    Backward,
    BackwardTransitive,
    Forward,
    ForwardTransitive,
    Full,
    FullTransitive,
}

impl Level {
    pub fn parse(text: &str) -> Result<Level> {
        let level: Result<_, serde::de::value::Error> =
            Level::deserialize(text.to_ascii_uppercase().into_deserializer());
        level.map_err(|error| {
            ErrorKind::InvalidCompatibilityLevel.error(format!("compatibility: {error}"))
        })
    }

    fn is_transitive(self) -> bool {
        matches!(
            self,
            Level::BackwardTransitive | Level::ForwardTransitive | Level::FullTransitive
        )
    }

    fn is_backward(self) -> bool {
        !matches!(
            self,
            Level::None | Level::Forward | Level::ForwardTransitive
        )
    }

    fn is_forward(self) -> bool {
        !matches!(
            self,
            Level::None | Level::Backward | Level::BackwardTransitive
        )
    }
}

/// Checks a new schema against `only`, or against the versions that the subject's level selects.
/// Reports the violations for the newest version that has any.
pub fn violations(
    state: &State,
    parser: &SchemaParser,
    subject: &str,
    new: &Schema,
    only: Option<&SubjectVersion>,
) -> Result<Vec<String>> {
    let level = state.config(Some(subject)).level.unwrap_or_default();
    let count = if level.is_transitive() { usize::MAX } else { 1 };
    let versions = match only {
        _ if level == Level::None => Vec::new(),
        Some(version) => vec![version],
        None => state.versions(subject, false).rev().take(count).collect(),
    };

    for version in versions {
        let old = parser.get_or_parse(state, version)?;
        let mut found = Vec::new();
        let old_name = format!("version {}", version.version);
        for (is_checked, reader, writer, reader_name, writer_name) in [
            (
                level.is_backward(),
                new,
                &*old,
                "the new schema",
                &*old_name,
            ),
            (level.is_forward(), &*old, new, &*old_name, "the new schema"),
        ] {
            let problems = if is_checked {
                reader.check_reads(writer, &parser.budget)
            } else {
                Vec::new()
            };
            let describe =
                |problem| format!("{reader_name} cannot read records of {writer_name}: {problem}");
            found.extend(problems.iter().take(MAX_REPORTED_VIOLATIONS).map(describe));
        }

        if !found.is_empty() {
            return Ok(found);
        }
    }
    Ok(Vec::new())
}
