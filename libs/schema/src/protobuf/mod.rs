//! Protobuf schemas, given as `.proto` source or as a `FileDescriptorProto` in base64.
//!
//! Records name their message type by indexes that depend on how the source spells its maps. A
//! registry therefore stores source as it was sent, unless it is asked for another [`TextForm`].
//! The canonical text is printed from the compiled file, and serves only to compare schemas.
//!
//! - `compile` parses and links a file, guarded by `limits`, with the imports in `builtin`.
//! - `indexes` defines message indexes, and `unresolved` keeps options that have no definition.
//! - `aggregate` handles the lists and the values in braces of those options.
//! - `print` and `options` turn a `descriptor` back into source.
//! - `price` charges source and payloads to a budget before they are read.
//! - `compatibility` compares two files, and `record` converts payloads to and from JSON.
//! - `piecewise` converts a payload that is too large to decode at once.
//! - `named` selects a message type by its name, and `floats` keeps numbers exact in JSON.
//!
//! **Invariant:** an uploaded descriptor is never linked. It is printed as source first, so that
//! one parser and one set of limits guard everything that reaches the descriptor pool.

mod aggregate;
mod builtin;
mod compatibility;
mod compile;
mod descriptor;
mod example;
mod floats;
mod indexes;
mod limits;
mod named;
mod options;
mod piecewise;
mod price;
mod print;
mod record;
#[cfg(test)]
mod tests;
mod unresolved;

use crate::cost;
use crate::{Dependency, Error, Incompatibility};
use base64::prelude::{BASE64_STANDARD, Engine};
use compile::Compiled;
use indexes::MapEntries;
use millrace_limits::WorkBudget;
use print::PrintOrder;
use prost_reflect::{DynamicMessage, FileDescriptor};
use record::FieldNames;

/// The form in which a registry stores a schema.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TextForm {
    /// Source is unchanged. A descriptor is printed as source with the same message indexes.
    AsSent,
    /// Like `Normalized`, but an explicit map entry remains if other messages follow it. This form
    /// is for a client that still counts the entry, such as one that sends a descriptor.
    NormalizedWithSameIndexes,
    /// See [`ProtobufSchema::normalized`].
    Normalized,
}

/// A compiled `.proto` file, linked with its imports. A record can have any of its message types.
/// [`crate::Schema`] documents the methods that all formats have.
pub struct ProtobufSchema {
    compiled: Compiled,
    /// The number of fields of the largest message, including imported ones.
    max_fields: usize,
    /// The number of messages and fields, including imported ones.
    definitions: usize,
    displayed_names: FieldNames,
}

impl ProtobufSchema {
    pub fn parse(text: &str, dependencies: &[Dependency]) -> Result<Self, Error> {
        Self::parse_within(text, dependencies, &cost::unlimited())
    }

    pub(crate) fn parse_within(
        text: &str,
        dependencies: &[Dependency],
        budget: &WorkBudget,
    ) -> Result<Self, Error> {
        let compiled = compile::compile(text, dependencies, budget)?;
        let file = &compiled.file.descriptor;
        let definitions: usize = file
            .parent_pool()
            .all_messages()
            .map(|message| 1 + message.fields().len())
            .sum();
        budget.spend(definitions * price::DEFINITION_UNITS)?;
        let messages = file.parent_pool().all_messages();
        let max_fields = messages.map(|message| message.fields().len()).max();
        Ok(Self {
            max_fields: max_fields.unwrap_or(0),
            definitions,
            displayed_names: FieldNames::for_display(file.parent_pool()),
            compiled,
        })
    }

    /// The `.proto` source, with qualified type names, oneofs after other fields, and no comments.
    pub fn canonical(&self) -> &str {
        &self.compiled.canonical
    }

    /// Returns the canonical source with sorted imports, fields, enum values and reservations, and
    /// with every map as `map<>`. Messages keep their order, since records name them by index.
    pub fn normalized(&self) -> String {
        self.print(PrintOrder::Sorted, MapEntries::All)
    }

    /// Returns whether the schema was given as a descriptor, and not as source.
    pub fn is_descriptor(&self) -> bool {
        self.compiled.is_descriptor
    }

    /// Returns the text for a registry to store.
    pub fn text(&self, form: TextForm) -> String {
        match form {
            TextForm::AsSent => self.compiled.source.clone(),
            TextForm::NormalizedWithSameIndexes => {
                self.print(PrintOrder::Sorted, MapEntries::Trailing)
            }
            TextForm::Normalized => self.normalized(),
        }
    }

    /// Returns whether a client that registers this schema in `form` may get the id of `stored`.
    /// If so, the client's message indexes name the same messages in the text of `stored`.
    pub fn matches(&self, stored: &Self, form: TextForm) -> bool {
        match form {
            // A descriptor does not say how its maps were spelled, so it matches both spellings.
            TextForm::AsSent if self.compiled.is_descriptor => {
                self.canonical() == stored.print(PrintOrder::Canonical, MapEntries::Trailing)
            }
            TextForm::AsSent => self.canonical() == stored.canonical(),
            _ => self.text(form) == stored.text(TextForm::NormalizedWithSameIndexes),
        }
    }

    /// Returns whether `other` differs at most in the spelling of maps that no message follows.
    /// Every message then has the same indexes in both texts.
    pub fn matches_except_for_spelling(&self, other: &Self) -> bool {
        let print = |schema: &Self| schema.print(PrintOrder::Canonical, MapEntries::Trailing);
        print(self) == print(other)
    }

    /// Returns whether `stored` is this schema, but spells its maps so that a message has other
    /// indexes than for a client that registers in `form`.
    pub fn matches_except_for_indexes(&self, stored: &Self, form: TextForm) -> bool {
        let sorted = match form {
            TextForm::AsSent => TextForm::NormalizedWithSameIndexes,
            sorted => sorted,
        };
        self.normalized() == stored.normalized() && !self.matches(stored, sorted)
    }

    /// Falls back to the canonical text if an explicit entry cannot be written as `map<>`, for
    /// example because no field uses it.
    fn print(&self, order: PrintOrder, entries: MapEntries) -> String {
        let printed = self.compiled.file.print(order, entries);
        printed.unwrap_or_else(|_| self.canonical().to_owned())
    }

    /// The `FileDescriptorProto` in base64, for `format=serialized`. The file is named `default`.
    /// The positions of its messages are their indexes. It lacks the unresolved options.
    pub fn serialized(&self) -> String {
        BASE64_STANDARD.encode(self.file().encode_to_vec())
    }

    pub fn file(&self) -> FileDescriptor {
        self.compiled.file.descriptor.clone()
    }

    pub fn check_reads(&self, writer: &Self) -> Vec<Incompatibility> {
        self.check_reads_within(writer, &cost::unlimited())
    }

    pub(crate) fn check_reads_within(
        &self,
        writer: &Self,
        budget: &WorkBudget,
    ) -> Vec<Incompatibility> {
        let units = (self.definitions + writer.definitions) * price::COMPARISON_UNITS;
        let found = (budget.spend(units))
            .and_then(|()| compatibility::check(&self.file(), &writer.file(), budget));
        found.unwrap_or_else(|error| {
            vec![Incompatibility {
                rule: "SCHEMA_TOO_COMPLEX",
                path: "package".to_owned(),
                message: Error::from(error).0,
            }]
        })
    }

    /// Decodes a payload, which holds the indexes of its message type and then the message.
    pub fn message(&self, payload: &[u8]) -> Result<DynamicMessage, Error> {
        record::message(&self.file(), payload)
    }

    /// Returns the proto3 JSON mapping, with default values.
    pub fn decode(&self, payload: &[u8]) -> Result<String, Error> {
        self.decode_within(payload, &cost::unlimited())
    }

    pub(crate) fn decode_within(
        &self,
        payload: &[u8],
        budget: &WorkBudget,
    ) -> Result<String, Error> {
        record::payload_to_json(
            &self.file(),
            payload,
            FieldNames::Json,
            self.max_fields,
            budget,
        )
    }

    /// Like [`Self::decode`], but with the declared field names unless they are ambiguous.
    pub(crate) fn display_within(
        &self,
        payload: &[u8],
        budget: &WorkBudget,
    ) -> Result<String, Error> {
        let names = self.displayed_names;
        record::payload_to_json(&self.file(), payload, names, self.max_fields, budget)
    }

    /// Encodes the file's first message, preceded by its index.
    pub fn encode(&self, json: &str) -> Result<Vec<u8>, Error> {
        self.encode_within(json, &cost::unlimited())
    }

    pub(crate) fn encode_within(&self, json: &str, budget: &WorkBudget) -> Result<Vec<u8>, Error> {
        budget.spend(price::json_units(json, self.max_fields))?;
        record::from_json(&self.file(), json)
    }
}
