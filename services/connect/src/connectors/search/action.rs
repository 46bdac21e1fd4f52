//! Turns a record into an action of the bulk API. This module does no I/O.

use super::SearchSink;
use super::version::{self, Version};
use crate::connectors::render;
use crate::data::{Data, Record, Type, Value, logical};
use millrace_client::consumer::ConsumerRecord;
use millrace_client::uuid::Uuid;
use serde_json::json;
use std::ops::Range;

const MAX_ID_BYTES: usize = 512;

/// One operation of a bulk request.
pub struct Action<'a> {
    pub origin: &'a ConsumerRecord,
    pub topic_id: Uuid,
    /// `index`, `update` or `delete`.
    pub name: &'static str,
    pub index: String,
    pub id: String,
    pub is_id_key: bool,
    pub version: Option<u64>,
    /// The place of the document's line in the body of the first request.
    pub document: Range<usize>,
}

impl Action<'_> {
    /// Appends the line that precedes the document.
    pub fn write_header(&self, body: &mut Vec<u8>) {
        let mut target = json!({ "_index": self.index, "_id": self.id });
        if let Some(version) = self.version {
            (target["version"], target["version_type"]) = (version.into(), "external".into());
        }
        body.extend(format!("{}\n", json!({ self.name: target })).bytes());
    }
}

impl SearchSink {
    /// Appends the action for a record, if it has one.
    pub(super) fn append<'a>(
        &self,
        body: &mut Vec<u8>,
        record: Record,
        origin: &'a ConsumerRecord,
        topic_id: Uuid,
    ) -> Result<Option<Action<'a>>, String> {
        let has_key = !record.key.is_null() && !self.config.boolean("key.ignore");
        let id = if has_key {
            self.to_id(record.key)?
        } else {
            format!("{}+{}+{}", origin.topic, origin.partition, origin.offset)
        };
        if id.is_empty() || id.len() > MAX_ID_BYTES {
            return Err(format!(
                "the key must have 1 to {MAX_ID_BYTES} bytes to be a document's ID"
            ));
        }

        let is_upsert = has_key && self.config.text("write.method") == "upsert";
        let (name, document) = if record.value.is_null() {
            if !self.tombstone_deletes(has_key)? {
                return Ok(None);
            }
            ("delete", None)
        } else if is_upsert {
            ("update", Some(to_upsert(record.value)?))
        } else {
            ("index", Some(to_document(record.value)?))
        };

        // The update API has no external versions.
        let version = if !has_key {
            Some(version::of_only_record(topic_id, origin.timestamp_ms))
        } else if is_upsert || self.config.text("behavior.on.version.conflict") == "overwrite" {
            None
        } else {
            Some(Version::of(topic_id, origin.partition, origin.offset).0)
        };
        let mut action = Action {
            origin,
            topic_id,
            name,
            index: record.topic.to_lowercase(),
            id,
            is_id_key: has_key,
            version,
            document: 0..0,
        };

        action.write_header(body);
        let start = body.len();
        if let Some(document) = document {
            document.write_json(body);
            body.push(b'\n');
        }
        action.document = start..body.len();
        Ok(Some(action))
    }

    /// Returns whether a tombstone deletes its document. Otherwise it is skipped.
    fn tombstone_deletes(&self, has_key: bool) -> Result<bool, String> {
        let problem = match self.config.text("behavior.on.null.values") {
            "ignore" => return Ok(false),
            "delete" if has_key => return Ok(true),
            "delete" => "a tombstone can delete a document only if the key is the ID",
            _ => "the record has no value",
        };
        Err(format!(
            "{problem}; set behavior.on.null.values=ignore to skip tombstones"
        ))
    }

    /// Converts a key to a document ID. Dates and times remain counts, as in the IDs that other
    /// vendors' sinks have written. Decimals are decoded, because their bytes lack the scale.
    fn to_id(&self, mut key: Data) -> Result<String, String> {
        let value = match &key.schema {
            Some(schema) if schema.kind != Type::Bytes => {
                logical::decimals_to_numbers(schema, &mut key.value).map(|()| key.value)
            }
            _ => render::decode(key),
        };
        match value.map_err(|error| format!("the key: {error}"))? {
            Value::Bytes(bytes) if self.config.text("key.bytes.format") == "base64" => {
                Ok(render::to_base64(&bytes))
            }
            other => render::into_text(other).map_err(|_| {
                "the key is not UTF-8, which an ID must be; set key.bytes.format=base64".to_owned()
            }),
        }
    }
}

/// Converts a value to a document. The value must be an object, or text or bytes that hold a
/// JSON object.
fn to_document(data: Data) -> Result<Value, String> {
    let value = render::decode(data)?;
    let parsed = match &value {
        Value::Text(_) | Value::Bytes(_) => Value::from_json(&value.to_bytes()).ok(),
        _ => None,
    };
    let document = parsed.unwrap_or(value);
    if !matches!(document, Value::Object(_)) {
        return Err(format!(
            "a document must be an object, but the value is {}; wrap it with HoistField",
            document.type_name()
        ));
    }
    Ok(document)
}

/// Converts a value to the body of an update that merges it into its document.
fn to_upsert(data: Data) -> Result<Value, String> {
    let document = to_document(data)?;
    // The server stores an inserted document as it is sent, but parses one that it merges.
    if let Some(number) = render::find_number_beyond_double(&document) {
        return Err(format!(
            "an upsert would round the number {number}; set write.method=insert, or send the \
             number as a string"
        ));
    }
    Ok(Value::Object(vec![
        ("doc".to_owned(), document),
        ("doc_as_upsert".to_owned(), Value::Boolean(true)),
    ]))
}
