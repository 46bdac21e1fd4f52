//! Turns a record into a change to one row. This module does no I/O.
//!
//! [`RowMapping`] unwraps Debezium's change events, and chooses the table, the operation and the
//! primary key. The result is a [`Row`]. `tables.rs` fits that row to its table and encodes it as a
//! [`Change`], using `types.rs` to map Connect's types to PostgreSQL's.

use crate::data::{Data, Record, Value};
use crate::settings::{Config, SettingError};
use millrace_client::consumer::ConsumerRecord;
use std::rc::Rc;

/// The placeholder that Debezium sends for a large value that an update did not change.
const UNAVAILABLE: &str = "__debezium_unavailable_value";
/// The placeholder's forms in `text`, in `bytea` as base64, in `hstore` as JSON, and in `uuid[]`.
const UNAVAILABLE_TEXTS: [&str; 4] = [
    UNAVAILABLE,
    "X19kZWJleml1bV91bmF2YWlsYWJsZV92YWx1ZQ==",
    r#"{"__debezium_unavailable_value":"__debezium_unavailable_value"}"#,
    "b68a35a7-17ad-35b3-af2a-ae46edb4545a",
];
/// PostgreSQL would silently cut longer names.
const MAX_NAME_BYTES: usize = 63;
const KAFKA_KEY_COLUMNS: [&str; 3] = ["__connect_topic", "__connect_partition", "__connect_offset"];

/// The effect of a record on its table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Operation {
    Insert,
    Upsert,
    /// An upsert that lacks unchanged columns, which may be `NOT NULL`.
    PartialUpsert,
    Delete,
    Truncate,
}

/// The table, operation and columns of a change. Changes with the same shape use the same SQL
/// statement.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StatementShape {
    /// The table's name, already quoted for SQL.
    pub table: String,
    pub operation: Operation,
    /// The columns of the primary key come first.
    pub columns: Vec<String>,
    pub key_columns: usize,
}

/// The operation and the values that a record maps to, before they are checked against the table.
pub struct Row<'a> {
    pub origin: &'a ConsumerRecord,
    pub table: String,
    pub operation: Operation,
    /// The values by column name. The first `key_columns` of them form the primary key.
    pub fields: Vec<(String, Data)>,
    pub key_columns: usize,
}

/// A [`Row`] that has been fitted to its table and encoded for a statement's parameter.
pub struct Change<'a> {
    pub origin: &'a ConsumerRecord,
    pub shape: Rc<StatementShape>,
    /// The row as a JSON object.
    pub json: Vec<u8>,
    /// The length of the part of `json` that holds the primary key.
    pub key_bytes: usize,
}

impl Change<'_> {
    pub fn has_same_statement(&self, other: &Change<'_>) -> bool {
        Rc::ptr_eq(&self.shape, &other.shape)
    }
}

/// The part of a record that provides the primary key (`pk.mode`).
#[derive(Clone, Copy, PartialEq)]
enum KeySource {
    None,
    RecordKey,
    RecordValue,
    Kafka,
}

/// The settings that decide which table, operation and columns a record maps to.
pub struct RowMapping {
    table_format: String,
    write: Operation,
    key_source: KeySource,
    key_fields: Vec<String>,
    included_fields: Vec<String>,
    deletes: bool,
    truncates: bool,
}

impl RowMapping {
    pub fn new(config: &Config) -> Result<RowMapping, SettingError> {
        let mapping = RowMapping {
            table_format: config.text("table.name.format").to_owned(),
            write: if config.text("insert.mode") == "upsert" {
                Operation::Upsert
            } else {
                Operation::Insert
            },
            key_source: match config.text("pk.mode") {
                "record_key" => KeySource::RecordKey,
                "record_value" => KeySource::RecordValue,
                "kafka" => KeySource::Kafka,
                _ => KeySource::None,
            },
            key_fields: config.list("pk.fields"),
            included_fields: config.list("fields.whitelist"),
            deletes: config.boolean("delete.enabled"),
            truncates: config.boolean("truncate.enabled"),
        };
        config.forbid_unless(
            mapping.key_source != KeySource::None,
            &["pk.fields"],
            "pk.mode is set",
        )?;
        let has_other_placeholder = mapping.table_format.replace("${topic}", "").contains("${");
        let has_topic_prefix = config.given_as("fields.whitelist") == Some("field.include.list")
            && config.text("fields.whitelist").contains(':');
        let (name, problem) = match mapping.key_source {
            _ if has_other_placeholder => ("table.name.format", "the only placeholder is ${topic}"),
            _ if has_topic_prefix => (
                "fields.whitelist",
                "entries of the form topic:field are not supported; list only the fields",
            ),
            KeySource::None if mapping.write == Operation::Upsert => (
                "pk.mode",
                "insert.mode=upsert needs a primary key; use record_key or record_value",
            ),
            source if mapping.deletes && source != KeySource::RecordKey => (
                "pk.mode",
                "must be record_key, because a tombstone has only a key",
            ),
            KeySource::RecordValue if mapping.key_fields.is_empty() => {
                ("pk.fields", "pk.mode=record_value requires this setting")
            }
            KeySource::Kafka if ![0, 3].contains(&mapping.key_fields.len()) => (
                "pk.fields",
                "must name the columns for the topic, the partition and the offset",
            ),
            _ => return Ok(mapping),
        };
        Err(SettingError::new(
            config.given_as(name).unwrap_or(name),
            problem,
        ))
    }

    /// Maps a record to a row, or to `None` if it changes nothing. An error means a bad record.
    pub fn to_row<'a>(
        &self,
        record: Record,
        origin: &'a ConsumerRecord,
    ) -> Result<Option<Row<'a>>, String> {
        let Record {
            topic,
            key,
            mut value,
            ..
        } = record;
        let mut operation = match debezium_operation(&value.value) {
            Some("c" | "r" | "u") => {
                value = value.take_field("after").unwrap_or_default();
                self.write
            }
            Some("d") if self.deletes => Operation::Delete,
            Some("t") if self.truncates => Operation::Truncate,
            None if !value.is_null() => self.write,
            None if self.deletes => Operation::Delete,
            _ => return Ok(None),
        };
        let mut values = match operation {
            Operation::Delete | Operation::Truncate => Vec::new(),
            _ => value.into_fields().map_err(|data| {
                format!(
                    "the value is {}, but must be an object",
                    data.value.type_name()
                )
            })?,
        };
        let mut fields = if operation == Operation::Truncate {
            Vec::new()
        } else {
            self.key_fields(key, &mut values, origin)?
        };
        let key_columns = fields.len();
        for (name, data) in values {
            let is_included =
                self.included_fields.is_empty() || self.included_fields.contains(&name);
            if is_unavailable(&data.value) {
                if operation == Operation::Upsert {
                    operation = Operation::PartialUpsert;
                }
            } else if is_included && fields.iter().all(|(other, _)| *other != name) {
                fields.push((name, data));
            }
        }
        fields.iter().try_for_each(|(name, _)| check_column(name))?;
        Ok(Some(Row {
            origin,
            table: self.table(&topic)?,
            operation,
            fields,
            key_columns,
        }))
    }

    fn key_fields(
        &self,
        key: Data,
        values: &mut Vec<(String, Data)>,
        origin: &ConsumerRecord,
    ) -> Result<Vec<(String, Data)>, String> {
        let select = |fields: &mut Vec<(String, Data)>| {
            let selected = self.key_fields.iter().map(|name| {
                match fields.iter().position(|(field, _)| field == name) {
                    Some(index) => Ok(fields.remove(index)),
                    None => Err(format!("the record lacks the primary key's field {name}")),
                }
            });
            selected.collect::<Result<Vec<_>, _>>()
        };
        let fields = match self.key_source {
            KeySource::None => return Ok(Vec::new()),
            KeySource::RecordValue => select(values)?,
            KeySource::RecordKey => match (key.into_fields(), &self.key_fields[..]) {
                (Ok(fields), []) => fields,
                (Ok(mut fields), _) => select(&mut fields)?,
                (Err(key), _) if key.is_null() => Vec::new(),
                (Err(key), [name]) => vec![(name.clone(), key)],
                (Err(_), _) => {
                    return Err(
                        "the key is not an object, so pk.fields must name its one column"
                            .to_owned(),
                    );
                }
            },
            KeySource::Kafka => {
                let name = |index: usize| {
                    self.key_fields
                        .get(index)
                        .map_or(KAFKA_KEY_COLUMNS[index], |name| name)
                        .to_owned()
                };
                let values = [
                    Value::Text(origin.topic.to_string()),
                    Value::Integer(origin.partition.into()),
                    Value::Integer(origin.offset),
                ];
                values
                    .into_iter()
                    .enumerate()
                    .map(|(index, value)| (name(index), Data::schemaless(value)))
                    .collect()
            }
        };
        if fields.is_empty() || fields.iter().any(|(_, data)| data.is_null()) {
            Err("the primary key is missing or null".to_owned())
        } else {
            Ok(fields)
        }
    }

    fn table(&self, topic: &str) -> Result<String, String> {
        let name = self
            .table_format
            .replace("${topic}", &topic.replace('.', "_"));
        let parts = name
            .splitn(2, '.')
            .map(|part| check_name(part).map(|()| super::sql::quote(part)));
        Ok(parts.collect::<Result<Vec<_>, _>>()?.join("."))
    }
}

/// Returns the `op` field if the value looks like one of Debezium's change events.
fn debezium_operation(value: &Value) -> Option<&str> {
    match (value.get("op")?, value.get("source")?) {
        (Value::Text(operation), Value::Object(_))
            if ["before", "after", "message", "ts_ms"]
                .iter()
                .any(|field| value.get(field).is_some()) =>
        {
            Some(operation.as_str())
                .filter(|operation| matches!(*operation, "c" | "r" | "u" | "d" | "t" | "m"))
        }
        _ => None,
    }
}

fn is_unavailable(value: &Value) -> bool {
    match value {
        Value::Text(text) => UNAVAILABLE_TEXTS.contains(&text.as_str()),
        Value::Bytes(bytes) => bytes == UNAVAILABLE.as_bytes(),
        Value::Array(items) if items.len() == 1 => is_unavailable(&items[0]),
        // An array of integers holds the placeholder's bytes.
        Value::Array(items) => items
            .iter()
            .cloned()
            .eq(UNAVAILABLE.bytes().map(|byte| Value::Integer(byte.into()))),
        Value::Object(_) => value.get(UNAVAILABLE).is_some(),
        _ => false,
    }
}

fn check_column(name: &str) -> Result<(), String> {
    if ["tableoid", "xmin", "cmin", "xmax", "cmax", "ctid"].contains(&name) {
        Err(format!(
            "PostgreSQL reserves the column name {name}; rename it with ReplaceField"
        ))
    } else {
        check_name(name)
    }
}

fn check_name(name: &str) -> Result<(), String> {
    if name.is_empty() || name.len() > MAX_NAME_BYTES || name.contains('\0') {
        Err(format!(
            "\"{name}\" is not a valid name in PostgreSQL, which allows 1 to {MAX_NAME_BYTES} bytes"
        ))
    } else {
        Ok(())
    }
}
