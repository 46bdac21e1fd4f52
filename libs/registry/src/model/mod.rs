//! The registry's data and rules, without I/O.
//!
//! A client's request is a [`Command`]. [`Command::plan`] checks it against a [`State`], and
//! returns the [`Change`]s that carry it out. Planning does not modify the state. The writer stores
//! each change as a record, and every replica applies it when it reads that record.

mod cache;
mod compatibility;
pub mod context;
mod deletion;
mod draft;
mod parser;
mod record;
mod registration;
mod state;
#[cfg(test)]
mod tests;
mod usage;

pub use cache::SchemaCache;
pub use compatibility::{Level, violations};
pub use draft::Draft;
pub use parser::SchemaParser;
pub use record::Change;
pub use registration::Registration;
pub use state::{State, VersionRef};
pub(crate) use usage::{OWNER_HEADER, UNKNOWN_OWNER};

use crate::error::{ErrorKind, RegistryError, Result};
use millrace_schema::Format;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// An unparsed schema: its format, its text and its references to other schemas.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Definition {
    /// `AVRO`, `PROTOBUF` or `JSON`. The default is `AVRO`.
    #[serde(rename = "schemaType", default, deserialize_with = "format_or_default")]
    #[schemars(with = "String", extend("enum" = ["AVRO", "PROTOBUF", "JSON"]))]
    pub format: Format,
    #[serde(
        default,
        deserialize_with = "null_as_empty",
        skip_serializing_if = "Vec::is_empty"
    )]
    pub references: Vec<Reference>,
    #[serde(rename = "schema")]
    pub text: String,
}

impl Definition {
    pub fn new(format: Format, text: &str) -> Definition {
        Definition {
            format,
            references: Vec::new(),
            text: text.to_owned(),
        }
    }
}

fn format_or_default<'de, D: serde::Deserializer<'de>>(
    deserializer: D,
) -> Result<Format, D::Error> {
    match Option::<String>::deserialize(deserializer)?.as_deref() {
        None | Some("" | "AVRO") => Ok(Format::Avro),
        Some("PROTOBUF") => Ok(Format::Protobuf),
        Some("JSON") => Ok(Format::Json),
        Some(_) => Err(serde::de::Error::custom(
            "schemaType must be AVRO, PROTOBUF or JSON",
        )),
    }
}

fn null_as_empty<'de, D: serde::Deserializer<'de>>(
    deserializer: D,
) -> Result<Vec<Reference>, D::Error> {
    Option::deserialize(deserializer).map(Option::unwrap_or_default)
}

/// A schema's dependency on another registered schema, which a subject and a version identify.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
pub struct Reference {
    /// The type name, import path or `$ref` by which the schema refers to the other one.
    pub name: String,
    pub subject: String,
    /// In a request, -1 stands for the latest version.
    pub version: i32,
}

impl Reference {
    /// Returns the stored name of the subject, which by default is in the referrer's context.
    pub fn target(&self, referrer: &str) -> String {
        context::qualify(context::of(referrer), &self.subject)
    }
}

/// One version of a subject, with its schema and the schema's id in the subject's context.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SubjectVersion {
    pub subject: String,
    pub version: i32,
    pub id: i32,
    #[serde(flatten)]
    pub definition: Definition,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub deleted: bool,
    /// The offset of the record that stored it.
    #[serde(skip)]
    pub offset: i64,
}

/// The changes that a subject or the whole registry accepts. With `IMPORT`, clients choose the ids
/// of new schemas and compatibility is not checked, which allows copying another registry.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "UPPERCASE")]
pub enum Mode {
    #[default]
    ReadWrite,
    ReadOnly,
    /// As the mode of a context, makes subjects read-only even if they have a mode of their own.
    #[serde(rename = "READONLY_OVERRIDE")]
    ReadOnlyOverride,
    Import,
}

/// The settings of a subject or a context.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SubjectConfig {
    #[serde(rename = "compatibilityLevel", skip_serializing_if = "Option::is_none")]
    pub level: Option<Level>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub normalize: Option<bool>,
}

/// A change that a client asks for. Without a subject, a setting is the default context's.
///
/// Replicas send commands to each other, so their JSON form must stay compatible.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Command {
    Register(Registration),
    /// Without a version, deletes the whole subject.
    Delete {
        subject: String,
        version: Option<VersionRef>,
        is_permanent: bool,
        /// Whether the caller may import. Only the writer knows the mode for certain.
        #[serde(default)]
        may_import: bool,
    },
    /// `None` removes the settings. Otherwise, absent fields keep their values.
    Configure {
        subject: Option<String>,
        config: Option<SubjectConfig>,
    },
    SetMode {
        subject: Option<String>,
        mode: Option<Mode>,
        is_forced: bool,
    },
    /// Removes a context that has no versions.
    DeleteContext(String),
}

/// The id and the versions that a command registered or deleted.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outcome {
    pub id: i32,
    pub versions: Vec<i32>,
}

/// The changes that carry out a command, and the outcome to report once they are committed. The
/// changes must be stored atomically.
#[derive(Debug, Default)]
pub struct Plan {
    pub changes: Vec<Change>,
    pub outcome: Outcome,
}

impl Command {
    pub fn subject(&self) -> Option<&str> {
        match self {
            Command::Register(Registration { subject, .. }) | Command::Delete { subject, .. } => {
                Some(subject)
            }
            Command::Configure { subject, .. } | Command::SetMode { subject, .. } => {
                subject.as_deref()
            }
            Command::DeleteContext(_) => None,
        }
    }

    /// Validates the command against `state`, and returns the changes to store.
    pub fn plan(&self, state: &State, parser: &SchemaParser) -> Result<Plan> {
        if let Some(subject) = self.subject() {
            context::check_subject(subject, matches!(self, Command::Register(_)))?;
        }

        let change = match self {
            Command::Register(registration) => return registration.plan(state, parser),
            Command::Delete {
                subject,
                version,
                is_permanent,
                may_import,
            } => {
                if !may_import && state.mode(Some(subject)) == Mode::Import {
                    return Err(ErrorKind::NotAuthorized.error(
                        "deleting in the mode IMPORT needs the permission ALTER on the cluster"
                            .into(),
                    ));
                }
                return deletion::plan(state, subject, *version, *is_permanent);
            }
            Command::DeleteContext(context) => return deletion::plan_context(state, context),
            Command::Configure { subject, config } => {
                require_writable(state, subject.as_deref())?;
                let old = state.own_config(subject.as_deref()).unwrap_or_default();
                let merged = config.map(|new| SubjectConfig {
                    level: new.level.or(old.level),
                    normalize: new.normalize.or(old.normalize),
                });
                Change::Config(subject.clone(), merged)
            }
            Command::SetMode {
                subject,
                mode,
                is_forced,
            } => {
                if *mode == Some(Mode::Import)
                    && !is_forced
                    && state.mode(subject.as_deref()) != Mode::Import
                    && state
                        .all(false)
                        .any(|version| context::contains(subject.as_deref(), &version.subject))
                {
                    return Err(not_permitted(
                        "schemas exist already; add force=true to import",
                    ));
                }
                Change::Mode(subject.clone(), *mode)
            }
        };

        Ok(Plan {
            changes: vec![change],
            ..Plan::default()
        })
    }
}

fn not_permitted(message: impl std::fmt::Display) -> RegistryError {
    ErrorKind::OperationNotPermitted.error(message.to_string())
}

fn require_writable(state: &State, subject: Option<&str>) -> Result<()> {
    match state.mode(subject) {
        Mode::ReadWrite | Mode::Import => Ok(()),
        Mode::ReadOnly | Mode::ReadOnlyOverride => Err(not_permitted(format!(
            "{} is read-only",
            subject.unwrap_or("the registry")
        ))),
    }
}
