//! The converters for records that start with the id of a schema in a registry.
//!
//! A sink decodes records synchronously, so [`RegistryConverter::load_schemas`] fetches all the
//! schemas of a batch first. An outage of the registry therefore interrupts the task before any
//! record can be rejected. A source registers or looks up a schema when it first needs it, under
//! the subject `TOPIC-key` or `TOPIC-value`. Both cache each parsed schema as a [`Codec`].

use super::client::{RegisteredSchema, RegistryClient, new_client};
use super::settings::{RegistrySettings, SchemaChoice};
use super::{ConvertError, avro, json_schema, protobuf};
use crate::data::{Data, Schema};
use crate::error::Error;
use bytes::Bytes;
use millrace_schema::{Format, framing};
use parking_lot::Mutex;
use std::collections::HashMap;
use std::hash::Hash;
use std::sync::Arc;

/// A cache is emptied when it reaches either limit. The bytes are those of the schemas' texts.
/// A schema counts once for each topic that uses it, and a sink can read thousands of topics.
const MAX_CACHED_SCHEMAS: usize = 8192;
const MAX_CACHED_BYTES: usize = 8 << 20;

/// Reads and writes the records of one registered schema.
pub trait Codec: Send + Sync {
    fn decode(&self, payload: &[u8]) -> Result<Data, String>;
    fn encode(&self, data: &Data) -> Result<Vec<u8>, String>;
}

#[derive(Clone)]
struct LoadedSchema {
    id: i32,
    codec: Arc<dyn Codec>,
}

struct SchemaCache<K> {
    schemas: HashMap<K, LoadedSchema>,
    bytes: usize,
}

impl<K: Eq + Hash> SchemaCache<K> {
    fn new() -> SchemaCache<K> {
        SchemaCache {
            schemas: HashMap::new(),
            bytes: 0,
        }
    }

    fn load(
        &mut self,
        key: K,
        format: Format,
        registered: RegisteredSchema,
    ) -> Result<LoadedSchema, String> {
        let id = registered.id;
        let codec = codec(format, &registered).map_err(|error| format!("schema {id}: {error}"))?;
        if self.schemas.len() >= MAX_CACHED_SCHEMAS || self.bytes > MAX_CACHED_BYTES {
            *self = SchemaCache::new();
        }
        let dependencies = registered
            .dependencies
            .iter()
            .map(|dependency| dependency.text.len());
        self.bytes += registered.text.len() + dependencies.sum::<usize>();
        self.schemas.insert(
            key,
            LoadedSchema {
                id,
                codec: codec.clone(),
            },
        );
        Ok(LoadedSchema { id, codec })
    }
}

fn codec(format: Format, registered: &RegisteredSchema) -> Result<Arc<dyn Codec>, String> {
    if registered.format != format {
        let actual = registered.format;
        return Err(format!(
            "its type is {actual}, but the converter needs {format}"
        ));
    }
    let parsed = millrace_schema::Schema::parse(format, &registered.text, &registered.dependencies);
    Ok(match parsed.map_err(|error| error.0)? {
        millrace_schema::Schema::Avro(schema) => Arc::new(avro::AvroCodec::new(schema)),
        millrace_schema::Schema::Protobuf(schema) => Arc::new(protobuf::ProtobufCodec::new(schema)),
        millrace_schema::Schema::Json(schema) => {
            Arc::new(json_schema::JsonCodec::new(schema, registered)?)
        }
    })
}

/// A converter for Avro, Protobuf or JSON Schema, with its registry client and its caches.
pub struct RegistryConverter {
    format: Format,
    settings: Arc<RegistrySettings>,
    /// The schemas for decoding. A connector's tasks share them and keep them when they reconnect,
    /// since the schema of an id never changes. The key includes the topic, whose subject selects
    /// the registry's context.
    by_id: Arc<Mutex<SchemaCache<(String, i32)>>>,
    client: Option<RegistryClient>,
    /// The schemas of the current batch by topic and id, or why an id has none. An unknown id is
    /// not cached for longer, because it may still be imported.
    of_batch: HashMap<String, HashMap<i32, Result<LoadedSchema, String>>>,
    /// The schemas for encoding. The key is the topic and the record's Connect schema as JSON. With
    /// `use.latest.version`, the second part is empty.
    for_writing: SchemaCache<(String, String)>,
}

/// A clone shares only the settings and `by_id`. It is for another task, or a task that reconnects.
impl Clone for RegistryConverter {
    fn clone(&self) -> RegistryConverter {
        RegistryConverter {
            by_id: self.by_id.clone(),
            ..RegistryConverter::new(self.format, self.settings.clone())
        }
    }
}

impl RegistryConverter {
    pub fn new(format: Format, settings: Arc<RegistrySettings>) -> RegistryConverter {
        RegistryConverter {
            format,
            settings,
            by_id: Arc::new(Mutex::new(SchemaCache::new())),
            client: None,
            of_batch: HashMap::new(),
            for_writing: SchemaCache::new(),
        }
    }

    pub fn uses_latest_version(&self) -> bool {
        self.settings.schema_choice == SchemaChoice::Latest
    }

    fn client(&mut self) -> Result<&mut RegistryClient, Error> {
        let client = match self.client.take() {
            Some(client) => client,
            None => new_client(&self.settings)?,
        };
        Ok(self.client.insert(client))
    }

    fn subject(&self, topic: &str) -> String {
        format!("{topic}-{}", self.settings.part)
    }

    fn in_batch(&self, topic: &str, id: i32) -> Option<&Result<LoadedSchema, String>> {
        self.of_batch.get(topic)?.get(&id)
    }

    pub async fn load_schemas(
        &mut self,
        batch: impl Iterator<Item = (&str, &Bytes)>,
    ) -> Result<(), Error> {
        self.of_batch.clear();
        for (topic, bytes) in batch {
            let Some((id, _)) = framing::split(bytes) else {
                continue;
            };
            if self.in_batch(topic, id).is_some() {
                continue;
            }
            let key = (topic.to_owned(), id);
            let subject = self.subject(topic);
            let cached = self.by_id.lock().schemas.get(&key).cloned();
            let schema = match cached {
                Some(schema) => Ok(schema),
                None => match self.client()?.by_id(id, &subject).await.map_err(Into::into) {
                    Ok(registered) => self.by_id.lock().load(key, self.format, registered),
                    Err(ConvertError::Record(why) | ConvertError::NotFound(why)) => Err(why),
                    Err(ConvertError::Task(error)) => return Err(error),
                },
            };
            let of_topic = self.of_batch.entry(topic.to_owned()).or_default();
            of_topic.insert(id, schema);
        }
        Ok(())
    }

    pub fn decode(&self, topic: &str, bytes: &[u8]) -> Result<Data, String> {
        let (id, payload) = framing::split(bytes).ok_or(
            "expected a zero byte and a schema id; the producer must use a registry's serializer",
        )?;
        let schema = self
            .in_batch(topic, id)
            .expect("the batch's schemas are loaded");
        let data = schema.as_ref()?.codec.decode(payload);
        data.map_err(|error| format!("schema {id}: {error}"))
    }

    pub async fn encode(&mut self, topic: &str, data: &Data) -> Result<Bytes, ConvertError> {
        let own = match (self.settings.schema_choice, &data.schema) {
            (SchemaChoice::Latest, _) => None,
            (_, Some(schema)) => Some(&**schema),
            (_, None) => {
                let message = "the data has no schema; register one for the topic, and set \
                    auto.register.schemas=false and use.latest.version=true";
                return Err(message.to_owned().into());
            }
        };
        let own_json = own.and_then(|schema| serde_json::to_string(schema).ok());
        let key = (topic.to_owned(), own_json.unwrap_or_default());
        let LoadedSchema { id, codec } = match self.for_writing.schemas.get(&key) {
            Some(schema) => schema.clone(),
            None => {
                let registered = self.find_for_writing(topic, own).await?;
                let loaded = self.for_writing.load(key, self.format, registered);
                // An unusable latest version would reject every record.
                loaded.map_err(|why| match own {
                    Some(_) => ConvertError::Record(why),
                    None => Error::Fatal(why).into(),
                })?
            }
        };
        let payload = codec
            .encode(data)
            .map_err(|error| format!("schema {id}: {error}"))?;
        Ok(framing::join(id, &payload).into())
    }

    async fn find_for_writing(
        &mut self,
        topic: &str,
        own: Option<&Schema>,
    ) -> Result<RegisteredSchema, ConvertError> {
        let format = self.format;
        let subject = self.subject(topic);
        let Some(own) = own else {
            return Ok(self.client()?.latest(&subject).await?);
        };
        let text = match format {
            Format::Avro => avro::to_schema_text(own),
            Format::Protobuf => protobuf::to_schema_text(own),
            Format::Json => json_schema::to_schema_text(own),
        }?;
        let registers = self.settings.schema_choice == SchemaChoice::Register;
        Ok(RegisteredSchema {
            id: self
                .client()?
                .find_id(&subject, format, &text, registers)
                .await?,
            format,
            text,
            dependencies: Vec::new(),
        })
    }
}
