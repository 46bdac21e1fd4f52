//! Recognizes the placeholder that Debezium sends instead of an unchanged TOAST value.
//!
//! PostgreSQL stores a large value out of line (TOAST), and its log omits that value from an update
//! that does not change it, unless the table has `REPLICA IDENTITY FULL`. The placeholder has the
//! type of its column:
//!
//! | Column | Form |
//! |---|---|
//! | Text, JSON | The text |
//! | `bytea` | Its bytes, or with `binary.handling.mode` their base64 or hexadecimal text |
//! | `hstore` | An object that maps the text to itself, or the JSON text of that object |
//! | Arrays of numbers or dates | One element for each byte |
//! | `uuid[]` | One element, the version 3 UUID of the bytes |
//! | Other arrays | One element, the text or its bytes |

use super::change::Row;
use super::defaults::is_informative;
use super::{WriteError, sql};
use crate::connectors::hex_digits;
use crate::data::logical::{self, Logical};
use crate::data::{Data, Schema, Value};
use crate::error::Result;
use crate::settings::{Config, SettingError};
use base64::Engine as _;
use base64::prelude::{BASE64_STANDARD, BASE64_URL_SAFE};
use tokio_postgres::Client;

const SETTING: &str = "unavailable.value.placeholder";
pub const DEFAULT: &str = "__debezium_unavailable_value";
const WRITES_NULL: &str =
    "allow.incomplete.updates=true writes NULL for the records that are already in the topic";
const DEFAULT_UUID: &str = "b68a35a7-17ad-35b3-af2a-ae46edb4545a";

/// The forms of the configured placeholder.
pub struct Placeholder {
    bytes: Vec<u8>,
    /// The forms that are strings. The first is the plain text.
    texts: [String; 5],
    uuid: Option<String>,
}

impl Placeholder {
    pub fn new(config: &Config) -> Result<Placeholder, SettingError> {
        let setting = config.text(SETTING);
        let bytes = match setting.strip_prefix("hex:") {
            Some(digits) => from_hex(digits).ok_or_else(|| {
                SettingError::new(SETTING, "expected pairs of hexadecimal digits after hex:")
            })?,
            None => setting.into(),
        };
        let text = String::from_utf8_lossy(&bytes).into_owned();
        let texts = [
            text.clone(),
            serde_json::json!({ &text: text }).to_string(),
            BASE64_STANDARD.encode(&bytes),
            BASE64_URL_SAFE.encode(&bytes),
            hex_digits(&bytes).collect(),
        ];
        let uuid = (text == DEFAULT).then(|| DEFAULT_UUID.to_owned());
        Ok(Placeholder { bytes, texts, uuid })
    }

    /// Derives the UUID of a custom placeholder. PostgreSQL computes the MD5 hash that this needs.
    pub async fn load_uuid(&mut self, client: &Client) -> Result<()> {
        if self.uuid.is_none() {
            let row = client.query_one(sql::NAME_UUID, &[&self.bytes]).await?;
            self.uuid = Some(row.get(0));
        }
        Ok(())
    }

    /// Replaces each placeholder in a row with the value in the old row, if the event has one, and
    /// removes and returns the fields whose placeholders remain.
    pub fn resolve(&self, row: &mut Row<'_>) -> Result<Vec<(String, Data)>, WriteError> {
        let mut unresolved = Vec::new();
        for (index, (name, data)) in row.fields.iter_mut().enumerate() {
            let schema = data.schema.as_deref();
            if !self.matches(schema, &data.value) {
                continue;
            }
            // Without a schema, a default that Debezium put in the old row looks like a value.
            match row.before.get(name).filter(|_| schema.is_some()) {
                Some(old) if is_informative(old, data) && !self.matches(schema, old) => {
                    data.value = old.clone();
                }
                _ if index < row.key_columns => {
                    return Err(missing_values(name, "move the offset past this record"));
                }
                _ => unresolved.push(name.clone()),
            }
        }
        let is_unresolved = |(name, _): &mut (String, Data)| unresolved.contains(name);
        Ok(row.fields.extract_if(.., is_unresolved).collect())
    }

    fn matches(&self, schema: Option<&Schema>, value: &Value) -> bool {
        let is_text = |value: &Value| matches!(value, Value::Text(text) if *text == self.texts[0]);
        match value {
            Value::Text(text) => self.texts.contains(text),
            Value::Bytes(bytes) => *bytes == self.bytes,
            Value::Object(fields) => {
                matches!(&fields[..], [(key, value)] if *key == self.texts[0] && is_text(value))
            }
            Value::Array(items) => match &items[..] {
                [Value::Text(text)] if self.uuid.as_ref() == Some(text) => true,
                [item @ (Value::Text(_) | Value::Bytes(_))] => self.matches(None, item),
                _ => {
                    let schema = schema.and_then(|schema| schema.items.as_deref());
                    // Java's bytes are signed.
                    let is_byte = |(item, byte): (&Value, &u8)| {
                        number(schema, item) == Some(byte.cast_signed().into())
                    };
                    items.len() == self.bytes.len() && items.iter().zip(&self.bytes).all(is_byte)
                }
            },
            _ => false,
        }
    }
}

/// Returns the value of a number in any encoding.
fn number(schema: Option<&Schema>, value: &Value) -> Option<f64> {
    let mut value = value.clone();
    if let Some(schema) = schema.filter(|schema| Logical::of(schema) == Some(Logical::Decimal)) {
        logical::decode(schema, &mut value).ok()?;
    }
    value.to_text().parse().ok()
}

/// Returns the error for placeholders whose values are neither in the event nor in the table.
pub fn incomplete_update(fields: &[String]) -> WriteError {
    missing_values(
        &fields.join(" and "),
        "set allow.incomplete.updates=true until the sink has caught up. Only that setting is \
         needed if Debezium is repeating events after a crash",
    )
}

/// Returns the error for an event that inserts a row, but has Debezium's placeholder instead of a
/// value. Unlike [`incomplete_update`], it does not suggest that Debezium is replaying events after
/// a crash, because no later event will supply the value.
pub fn incomplete_insert(fields: &[String]) -> WriteError {
    missing_values(
        &fields.join(" and "),
        "set allow.incomplete.updates=true until the sink has caught up",
    )
}

/// Returns the error for placeholders in a table that has a row for every record.
pub fn incomplete_log_row(fields: &[String]) -> WriteError {
    WriteError::Stop(format!(
        "Debezium sent a placeholder instead of the value of {}, and the sink adds a row for every \
         record. Set REPLICA IDENTITY FULL on the source table. {WRITES_NULL}",
        fields.join(" and ")
    ))
}

/// Returns the error for placeholders whose stored values may belong to another row of the source.
pub fn uncertain_row(fields: &[String], reason: &str) -> WriteError {
    WriteError::Stop(format!(
        "Debezium sent a placeholder instead of the value of {}, and the stored value may belong \
         to another row, because {reason}. REPLICA IDENTITY FULL on the source table avoids \
         placeholders. \
         {WRITES_NULL}",
        fields.join(" and ")
    ))
}

/// `remedy` tells how to get past the record, which a new snapshot leaves in its topic.
fn missing_values(fields: &str, remedy: &str) -> WriteError {
    WriteError::Stop(format!(
        "Debezium sent a placeholder instead of the value of {fields}, and the table has no value \
         to keep. Set REPLICA IDENTITY FULL on the source table, take a new snapshot, and \
         {remedy}. If the value is real data, give Debezium and this sink another {SETTING}"
    ))
}

fn from_hex(digits: &str) -> Option<Vec<u8>> {
    // `max(1)` makes an empty text fail to parse.
    let starts = (0..digits.len().max(1)).step_by(2);
    starts
        .map(|start| u8::from_str_radix(digits.get(start..start + 2)?, 16).ok())
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::connectors::postgres::settings::SETTINGS;

    fn placeholder(setting: &str) -> Result<Placeholder, SettingError> {
        let raw = [("connection.url", "unused"), (SETTING, setting)];
        let raw = raw.map(|(name, value)| (name.to_owned(), value.to_owned()));
        Placeholder::new(&Config::parse(SETTINGS, &raw.into(), "").expect("valid"))
    }

    fn matches(setting: &str, json: &str) -> bool {
        let value = Value::from_json(json.replace('@', DEFAULT).as_bytes()).expect("JSON");
        placeholder(setting).expect("valid").matches(None, &value)
    }

    #[test]
    fn placeholder_is_found_in_each_type() {
        let uuids = format!(r#"["{DEFAULT_UUID}"]"#);
        let hstores = [r#"{"@":"@"}"#, r#""{\"@\":\"@\"}""#];
        for json in [r#""@""#, r#"["@"]"#, &uuids].iter().chain(&hstores) {
            assert!(matches(DEFAULT, json), "{json}");
        }
        for json in [
            r#""é""#,
            r#""w6k=""#,
            r#"["w6k="]"#,
            r#""c3a9""#,
            "[-61,-87]",
            "[-61.0,-87.0]",
            r#"["-61.00","-87"]"#,
        ] {
            assert!(matches("é", json) && matches("hex:C3a9", json), "{json}");
        }
    }

    #[test]
    fn placeholder_is_found_in_an_array_of_encoded_decimals() {
        let name = "org.apache.kafka.connect.data.Decimal";
        let items =
            serde_json::json!({"type": "bytes", "name": name, "parameters": {"scale": "1"}});
        let schema = serde_json::json!({"type": "array", "items": items});
        let schema: Schema = serde_json::from_value(schema).expect("a schema");
        let matches = |json: &str| {
            let value = Value::from_json(json.as_bytes()).expect("JSON");
            let placeholder = placeholder("hex:0102").expect("valid");
            placeholder.matches(Some(&schema), &value)
        };
        assert!(matches(r#"["Cg==","FA=="]"#));
        assert!(!matches(r#"["AQ==","Ag=="]"#));
    }

    #[test]
    fn similar_data_is_no_placeholder() {
        let uuid = format!(r#""{DEFAULT_UUID}""#);
        let objects = [r#"{"@":1}"#, r#"{"@":"@","a":"b"}"#, r#"[{"@":"@"}]"#];
        let others = [r#""@ ""#, r#"["@","@"]"#, r#"[["@"]]"#, "[]", &uuid];
        for json in objects.iter().chain(&others) {
            assert!(!matches(DEFAULT, json), "{json}");
        }
        assert!(!matches("other", r#""@""#));
    }

    #[test]
    fn invalid_hexadecimal_placeholder_is_rejected() {
        for setting in ["hex:", "hex:abc", "hex:xy"] {
            assert!(placeholder(setting).is_err(), "{setting}");
        }
    }
}
