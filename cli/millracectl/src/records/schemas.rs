//! Encodes and decodes keys and values with the schemas in the registry.
//!
//! An outage of a configured registry is an error, because going on would write records that no
//! consumer can read. A registry that is only assumed to be on this machine may be absent.

use crate::settings::{REGISTRY, Settings};
use anyhow::{Context as _, Result};
use bytes::Bytes;
use millrace_admin::registry::{RegisteredSchema, RegistryClient};
use millrace_admin::rest::{RestError, RestErrorKind};
use millrace_schema::{Format, Schema, cost, framing};
use std::collections::HashMap;

/// The cache is emptied at this size. Binary keys can look like any number of schema IDs.
pub const MAX_CACHED_SCHEMAS: usize = 256;

/// A schema, and the ID with which its records start.
pub struct Encoder {
    pub id: i32,
    schema: Schema,
}

impl Encoder {
    pub fn encode(&self, json: &[u8], message_type: Option<&str>) -> Result<Bytes> {
        let payload = self
            .schema
            .encode_displayed(str::from_utf8(json)?, message_type, &cost::unlimited())
            .with_context(|| format!("it does not match schema {}", self.id))?;
        Ok(framing::join(self.id, &payload).into())
    }
}

/// A key or a value that starts with the ID of a registered schema.
pub struct Decoded {
    pub schema_id: i32,
    pub format: Format,
    /// The full name of the message, for Protobuf.
    pub message_type: Option<String>,
    pub json: Result<String, millrace_schema::Error>,
    /// See [`millrace_schema::Displayed::wrappers`].
    pub wrappers: Vec<usize>,
}

/// The registry, if there is one, and the schemas that were fetched from it.
pub struct Schemas {
    registry: Option<RegistryClient>,
    /// Whether the registry is only assumed to exist, and has not responded yet.
    is_assumed: bool,
    /// Whether the user has been told that decoding needs a registry.
    has_warned: bool,
    /// Whether each subject that was looked up exists.
    subjects: HashMap<String, bool>,
    /// The schemas by subject and ID. An unknown ID has `None`.
    cache: HashMap<(String, i32), Option<Schema>>,
}

impl Schemas {
    pub fn new(settings: &Settings) -> Result<Schemas> {
        Ok(Schemas {
            registry: settings.optional_rest(&REGISTRY)?.map(RegistryClient),
            is_assumed: settings.url(&REGISTRY).is_none(),
            has_warned: false,
            subjects: HashMap::new(),
            cache: HashMap::new(),
        })
    }

    /// Returns the encoder that `choice` selects: `none`, a schema ID, a subject, or `auto` for
    /// `default_subject` if it exists.
    pub async fn encoder(
        &mut self,
        choice: &str,
        default_subject: &str,
    ) -> Result<Option<Encoder>> {
        let found = match (choice, &mut self.registry) {
            ("none", _) | ("auto", None) => None,
            ("auto", Some(registry)) => {
                let found = registry.latest(default_subject).await;
                self.unless_absent(found)?
            }
            (_, registry) => {
                let registry = registry
                    .as_mut()
                    .context("a schema needs --schema-registry-url")?;
                Some(match choice.parse() {
                    Ok(id) => registry.by_id(id, default_subject).await?,
                    Err(_) => registry.latest(choice).await?,
                })
            }
        };
        found
            .map(|found| {
                Ok(Encoder {
                    id: found.id,
                    schema: parse(&found)?,
                })
            })
            .transpose()
    }

    /// Returns `None` unless the bytes name a known schema. An unknown ID is no error, because
    /// other values, such as small integers, also start with a zero byte. With `needs_subject`,
    /// nothing is decoded unless the subject exists.
    pub async fn decode(
        &mut self,
        subject: &str,
        bytes: &[u8],
        needs_subject: bool,
    ) -> Result<Option<Decoded>> {
        let framed = framing::split(bytes).filter(|(id, _)| *id > 0);
        if framed.is_some() && needs_subject && !self.has_subject(subject).await? {
            return Ok(None);
        }
        if framed.is_some() && !self.has_registry() && !self.has_warned {
            self.has_warned = true;
            crate::output::note(
                "warning: these records seem to have a schema; to decode them, give \
                 --schema-registry-url, or save it with `context set`",
            );
        }

        let Some(((schema_id, payload), registry)) = framed.zip(self.registry.as_mut()) else {
            return Ok(None);
        };
        let key = (subject.to_owned(), schema_id);
        if !self.cache.contains_key(&key) {
            let found = registry.by_id(schema_id, subject).await;
            let schema = self.unless_absent(found)?.as_ref().map(parse).transpose()?;
            if self.cache.len() >= MAX_CACHED_SCHEMAS {
                self.cache.clear();
            }
            self.cache.insert(key.clone(), schema);
        }
        Ok(self.cache[&key].as_ref().map(|schema| {
            let mut wrappers = Vec::new();
            let json = schema
                .display_with_wrappers(payload, &cost::unlimited())
                .map(|shown| {
                    wrappers = shown.wrappers;
                    shown.json
                });
            Decoded {
                schema_id,
                format: schema.format(),
                message_type: schema.message_name(payload),
                json,
                wrappers,
            }
        }))
    }

    pub async fn has_subject(&mut self, subject: &str) -> Result<bool> {
        if let (None, Some(registry)) = (self.subjects.get(subject), &mut self.registry) {
            let path = ["subjects", subject, "versions"];
            let query = [("deleted", "true")];
            let versions = registry.0.get::<Vec<i32>>(&path, &query).await;
            let exists = self.unless_absent(versions)?.is_some();
            self.subjects.insert(subject.to_owned(), exists);
        }
        Ok(self.subjects.get(subject) == Some(&true))
    }

    /// Returns whether the schema `id` is a version of the subject.
    pub async fn has_version(&mut self, subject: &str, id: i32) -> Result<bool> {
        let Some(registry) = &mut self.registry else {
            return Ok(false);
        };
        let id = id.to_string();
        let path = ["schemas", "ids", &id, "subjects"];
        let found = registry.0.get::<Vec<String>>(&path, &[]).await;
        let subjects = self.unless_absent(found)?.unwrap_or_default();
        Ok(subjects.iter().any(|other| other == subject))
    }

    /// Returns whether the address of a registry is known.
    pub fn has_registry(&self) -> bool {
        self.registry.is_some()
    }

    fn unless_absent<T>(&mut self, found: Result<T, RestError>) -> Result<Option<T>> {
        let is_assumed = std::mem::take(&mut self.is_assumed);
        match found {
            Err(error) if error.kind == RestErrorKind::SchemaNotFound => Ok(None),
            Err(error) if error.kind == RestErrorKind::Unreachable && is_assumed => {
                crate::output::note(
                    "No schema registry responds on this machine; not using schemas.",
                );
                self.registry = None;
                Ok(None)
            }
            found => Ok(Some(found?)),
        }
    }
}

pub fn parse(found: &RegisteredSchema) -> Result<Schema> {
    let schema = Schema::parse(found.format, &found.text, &found.dependencies);
    schema.with_context(|| format!("schema {} is invalid", found.id))
}
