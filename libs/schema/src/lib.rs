//! Avro, Protobuf and JSON Schema, as Confluent's Schema Registry API and serializers use them. The
//! gateway's registry and Connect's converters are built on this crate.
//!
//! A *record* here is the key or the value of a Kafka record. It consists of a schema id and a
//! *payload* in that schema's encoding. A schema can use types from other schemas, its
//! *dependencies*, which the caller supplies. Its *canonical* text is independent of layout, and
//! lets a registry recognize a schema that it already has. A *reader's* schema is compatible with a
//! *writer's* schema if it can read every record that the writer's allows.
//!
//! - [`Schema`] is the interface to all formats. It parses, normalizes and compares schemas, and
//!   converts payloads to and from JSON.
//! - [`avro`], [`protobuf`] and [`json`] implement one format each.
//! - [`cost`] prices the work, for a server that gives each request a budget.
//! - [`example`] generates a record from a schema.
//! - [`framing`] splits and joins the schema id and the payload.
//!
//! **Invariant:** this crate performs no I/O, and no schema or record makes it panic, overflow the
//! stack, or use time or memory out of proportion to the input.

pub mod avro;
pub mod cost;
pub mod example;
pub mod framing;
pub mod json;
pub mod protobuf;
#[cfg(test)]
mod round_trip_tests;
#[cfg(test)]
mod tests;

use cost::{MAX_OPERATION_UNITS, at_most};
use millrace_limits::WorkBudget;
use serde::{Deserialize, Serialize};
use std::fmt;

/// The largest accepted schema text.
pub const MAX_SCHEMA_BYTES: usize = 512 * 1024;

/// The most schemas that one schema may refer to, directly or indirectly.
pub const MAX_DEPENDENCIES: usize = 256;

/// The largest combined size of a schema's dependencies.
pub const MAX_DEPENDENCY_BYTES: usize = 4 * 1024 * 1024;

/// A schema language. It is serialized as the registry API's `schemaType`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum Format {
    #[default]
    Avro,
    Protobuf,
    Json,
}

impl fmt::Display for Format {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Format::Avro => "AVRO",
            Format::Protobuf => "PROTOBUF",
            Format::Json => "JSON",
        })
    }
}

/// A schema that another schema refers to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Dependency {
    /// The name under which it is referred to: a type name, an import path or a `$ref`.
    pub name: String,
    pub text: String,
}

/// An invalid schema, or a record that does not match its schema. The message names the field.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Error(pub String);

/// One reason why a reader cannot read all records of a writer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Incompatibility {
    /// The violated rule, such as `READER_FIELD_MISSING_DEFAULT_VALUE`.
    pub rule: &'static str,
    /// The field, such as `Order.customer.id`.
    pub path: String,
    pub message: String,
}

impl fmt::Display for Incompatibility {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} at {}: {}", self.rule, self.path, self.message)
    }
}

/// A parsed and validated schema in any format, with its references resolved.
pub enum Schema {
    Avro(avro::AvroSchema),
    Protobuf(protobuf::ProtobufSchema),
    Json(json::JsonSchema),
}

macro_rules! dispatch {
    ($schema:expr, $inner:ident => $call:expr) => {
        match $schema {
            Schema::Avro($inner) => $call,
            Schema::Protobuf($inner) => $call,
            Schema::Json($inner) => $call,
        }
    };
}

/// A payload as JSON for people.
pub struct Displayed {
    pub json: String,
    /// The ascending byte positions in `json` of the objects that only name the branch of an Avro
    /// union, such as `{"long":1}`.
    pub wrappers: Vec<usize>,
}

impl Schema {
    /// Parses and validates a schema. `dependencies` has every direct and indirect reference, each
    /// after those it refers to. A Protobuf text may be source or a descriptor in base64.
    pub fn parse(format: Format, text: &str, dependencies: &[Dependency]) -> Result<Schema, Error> {
        Self::parse_format(format, text, dependencies, &cost::unlimited())
    }

    /// Like [`Schema::parse`], with a budget. The units spent also estimate the schema's memory.
    pub fn parse_within(
        format: Format,
        text: &str,
        dependencies: &[Dependency],
        budget: &WorkBudget,
    ) -> Result<Schema, Error> {
        at_most(MAX_OPERATION_UNITS, budget, |budget| {
            Self::parse_format(format, text, dependencies, budget)
        })
    }

    fn parse_format(
        format: Format,
        text: &str,
        dependencies: &[Dependency],
        budget: &WorkBudget,
    ) -> Result<Schema, Error> {
        let dependency_bytes: usize = dependencies.iter().map(|other| other.text.len()).sum();
        for (what, actual, limit) in [
            ("bytes", text.len(), MAX_SCHEMA_BYTES),
            ("references", dependencies.len(), MAX_DEPENDENCIES),
            ("referenced bytes", dependency_bytes, MAX_DEPENDENCY_BYTES),
        ] {
            if actual > limit {
                return Err(Error(format!(
                    "the schema has {actual} {what}, but at most {limit} are allowed"
                )));
            }
        }
        Ok(match format {
            Format::Avro => {
                Schema::Avro(avro::AvroSchema::parse_within(text, dependencies, budget)?)
            }
            Format::Json => {
                Schema::Json(json::JsonSchema::parse_within(text, dependencies, budget)?)
            }
            Format::Protobuf => Schema::Protobuf(protobuf::ProtobufSchema::parse_within(
                text,
                dependencies,
                budget,
            )?),
        })
    }

    pub fn format(&self) -> Format {
        match self {
            Schema::Avro(_) => Format::Avro,
            Schema::Protobuf(_) => Format::Protobuf,
            Schema::Json(_) => Format::Json,
        }
    }

    /// Returns the name that the subject name strategies use: the full name of a named Avro type or
    /// of a Protobuf file's first message, or a JSON Schema's `title`.
    pub fn record_name(&self) -> Option<String> {
        match self {
            Schema::Avro(schema) => {
                let name = schema.types()[schema.root()].name.as_ref()?;
                Some(name.full().to_owned())
            }
            Schema::Protobuf(schema) => {
                let message = schema.file().messages().next()?;
                Some(message.full_name().to_owned())
            }
            Schema::Json(schema) => schema.title().map(str::to_owned),
        }
    }

    /// Returns the text that a registry stores. Two schemas are the same if their canonical texts
    /// are equal: layout does not count, but documentation, defaults and properties do. A canonical
    /// text is its own canonical text. For Protobuf, a registry uses
    /// [`protobuf::ProtobufSchema::text`] and [`protobuf::ProtobufSchema::matches`] instead.
    pub fn canonical(&self) -> &str {
        dispatch!(self, schema => schema.canonical())
    }

    /// Like [`Schema::canonical`], but also independent of orderings and spellings that have no
    /// meaning.
    pub fn normalized(&self) -> String {
        dispatch!(self, schema => schema.normalized())
    }

    /// Returns the reasons why this schema cannot read every record that `writer` can write.
    pub fn check_reads(&self, writer: &Schema, budget: &WorkBudget) -> Vec<Incompatibility> {
        at_most(MAX_OPERATION_UNITS, budget, |budget| match (self, writer) {
            (Schema::Avro(reader), Schema::Avro(writer)) => {
                reader.check_reads_within(writer, budget)
            }
            (Schema::Protobuf(reader), Schema::Protobuf(writer)) => {
                reader.check_reads_within(writer, budget)
            }
            (Schema::Json(reader), Schema::Json(writer)) => {
                reader.check_reads_within(writer, budget)
            }
            _ => vec![Incompatibility {
                rule: "SCHEMA_TYPE_CHANGED",
                path: "schemaType".to_owned(),
                message: format!("{} cannot read {}", self.format(), writer.format()),
            }],
        })
    }

    /// Converts a record's payload to JSON text. Avro uses its specification's JSON encoding, which
    /// wraps union values in their type's name.
    pub fn decode(&self, payload: &[u8], budget: &WorkBudget) -> Result<String, Error> {
        at_most(
            MAX_OPERATION_UNITS,
            budget,
            |budget| dispatch!(self, schema => schema.decode_within(payload, budget)),
        )
    }

    /// Like [`Schema::decode`], but for people: Avro unions are wrapped only where the branch would
    /// be ambiguous, and logical types are shown as decimal numbers and ISO 8601 times.
    /// Protobuf fields have their declared names, unless one is another field's JSON name.
    pub fn display(&self, payload: &[u8], budget: &WorkBudget) -> Result<String, Error> {
        Ok(self.display_with_wrappers(payload, budget)?.json)
    }

    /// Like [`Schema::display`], but also tells the wrappers of unions from records and maps.
    pub fn display_with_wrappers(
        &self,
        payload: &[u8],
        budget: &WorkBudget,
    ) -> Result<Displayed, Error> {
        let unwrapped = |json| Displayed {
            json,
            wrappers: Vec::new(),
        };
        at_most(MAX_OPERATION_UNITS, budget, |budget| match self {
            Schema::Avro(schema) => schema.display_within(payload, budget),
            Schema::Protobuf(schema) => schema.display_within(payload, budget).map(unwrapped),
            Schema::Json(schema) => schema.decode_within(payload, budget).map(unwrapped),
        })
    }

    /// Returns the full name of a Protobuf payload's message type, which its JSON does not state.
    pub fn message_name(&self, payload: &[u8]) -> Option<String> {
        match self {
            Schema::Protobuf(schema) => schema.message_name(payload),
            _ => None,
        }
    }

    /// The inverse of [`Schema::display`] and [`Schema::message_name`]. Without a name, Protobuf
    /// uses the first message of the file.
    pub fn encode_displayed(
        &self,
        json: &str,
        message_name: Option<&str>,
        budget: &WorkBudget,
    ) -> Result<Vec<u8>, Error> {
        at_most(MAX_OPERATION_UNITS, budget, |budget| {
            match (self, message_name) {
                (Schema::Protobuf(schema), Some(name)) => schema.encode_named(name, json, budget),
                (_, Some(_)) => Err(Error("only Protobuf has message types".to_owned())),
                (Schema::Avro(schema), None) => schema.encode_displayed(json, budget),
                (_, None) => self.encode(json, budget),
            }
        })
    }

    /// The inverse of [`Schema::decode`]. Avro union values may also be given without a wrapper.
    /// Protobuf uses the first message of the file.
    pub fn encode(&self, json: &str, budget: &WorkBudget) -> Result<Vec<u8>, Error> {
        at_most(
            MAX_OPERATION_UNITS,
            budget,
            |budget| dispatch!(self, schema => schema.encode_within(json, budget)),
        )
    }
}
