//! The records of the `_schemas` topic. They have the format of Confluent's registry, so either one
//! can read a topic that the other has written.
//!
//! Keys and values are JSON. A key names a version or a setting, so compaction keeps the latest
//! value of each, and a tombstone removes it.

use super::{Mode, SubjectConfig, SubjectVersion, context};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

/// One modification of the registry's state, which is stored as one record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    /// Adds or replaces a version.
    Version(SubjectVersion),
    RemoveVersion(String, i32),
    /// Soft-deletes a subject's versions up to a number. Only Confluent's registry writes this.
    DeleteUpTo(String, i32),
    Config(Option<String>, Option<SubjectConfig>),
    Mode(Option<String>, Option<Mode>),
    /// Keeps the ids of removed versions from being used again after compaction. Each context
    /// has its own, and `None` removes the context.
    MaxId(String, Option<i32>),
    /// Changes nothing. A new writer reads up to its own barrier before it decides anything.
    Barrier,
}

/// A record's key. Compaction compares keys as bytes, so the order of the fields must not change.
#[derive(Serialize, Deserialize)]
#[serde(tag = "keytype", rename_all = "SCREAMING_SNAKE_CASE")]
enum Key {
    Schema {
        subject: String,
        version: i32,
        magic: u8,
    },
    DeleteSubject {
        subject: String,
        magic: u8,
    },
    Config {
        subject: Option<String>,
        magic: u8,
    },
    Mode {
        subject: Option<String>,
        magic: u8,
    },
    Noop {
        subject: Option<String>,
        magic: u8,
    },
    #[serde(other)]
    Unknown,
}

/// The subject of the NOOP record that stores [`Change::MaxId`]. Other registries ignore NOOPs.
const MAX_ID_SUBJECT: &str = "__millrace_max_id";

impl Change {
    /// Returns the record's key and value.
    pub fn encode(&self) -> serde_json::Result<(Vec<u8>, Option<Vec<u8>>)> {
        let schema_key = |subject: &str, version| Key::Schema {
            subject: subject.to_owned(),
            version,
            magic: 1,
        };

        let (key, value) = match self.clone() {
            Change::Version(stored) => (
                schema_key(&stored.subject, stored.version),
                Some(serde_json::to_value(stored)?),
            ),
            Change::RemoveVersion(subject, version) => (schema_key(&subject, version), None),
            Change::DeleteUpTo(subject, version) => {
                let value = json!({"subject": subject, "version": version});
                (Key::DeleteSubject { subject, magic: 0 }, Some(value))
            }
            Change::Config(subject, config) => (
                Key::Config { subject, magic: 0 },
                config.map(|config| json!(config)),
            ),
            Change::Mode(subject, mode) => (
                Key::Mode { subject, magic: 0 },
                mode.map(|mode| json!({"mode": mode})),
            ),
            Change::Barrier => (
                Key::Noop {
                    subject: None,
                    magic: 0,
                },
                None,
            ),
            Change::MaxId(context, id) => {
                let subject = Some(context::qualify(&context, MAX_ID_SUBJECT));
                (
                    Key::Noop { subject, magic: 0 },
                    id.map(|id| json!({"id": id})),
                )
            }
        };

        Ok((
            serde_json::to_vec(&key)?,
            value.map(|json| json.to_string().into_bytes()),
        ))
    }

    /// Returns `None` for a record that has no effect here.
    pub fn decode(key: &[u8], value: Option<&[u8]>) -> serde_json::Result<Option<Change>> {
        fn field<T: serde::de::DeserializeOwned>(
            value: &[u8],
            name: &str,
        ) -> serde_json::Result<T> {
            T::deserialize(&serde_json::from_slice::<Value>(value)?[name])
        }
        Ok(Some(match (serde_json::from_slice(key)?, value) {
            (Key::Schema { .. }, Some(value)) => Change::Version(serde_json::from_slice(value)?),
            (
                Key::Schema {
                    subject, version, ..
                },
                None,
            ) => Change::RemoveVersion(subject, version),
            (Key::DeleteSubject { subject, .. }, Some(value)) => {
                Change::DeleteUpTo(subject, field(value, "version")?)
            }
            (Key::Config { subject, .. }, value) => {
                Change::Config(subject, value.map(serde_json::from_slice).transpose()?)
            }
            (Key::Mode { subject, .. }, value) => {
                Change::Mode(subject, value.map(|json| field(json, "mode")).transpose()?)
            }
            (
                Key::Noop {
                    subject: Some(subject),
                    ..
                },
                value,
            ) if context::split(&subject).1 == MAX_ID_SUBJECT => {
                let id = value.map(|json| field(json, "id")).transpose()?;
                Change::MaxId(context::of(&subject).to_owned(), id)
            }
            _ => return Ok(None),
        }))
    }
}
