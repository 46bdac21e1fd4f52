//! Turns a record into a change to one row. This module does no I/O.
//!
//! [`RowMapping`] unwraps Debezium's change events, and chooses the table, the operation and the
//! primary key. The result is a [`Row`]. `tables.rs` fits that row to its table and encodes it as a
//! [`Change`], using `types.rs` for new columns and `values` for the encoding.

use super::WriteError;
use super::placeholder::{self, Placeholder};
use super::types::ColumnType;
use crate::data::{Data, Record, Value};
use crate::settings::{Config, SettingError};
use crate::sink::OriginalKey;
use millrace_client::consumer::ConsumerRecord;
use std::rc::Rc;

/// PostgreSQL would silently cut longer names.
pub const MAX_NAME_BYTES: usize = 63;
const KAFKA_KEY_COLUMNS: [&str; 3] = ["__connect_topic", "__connect_partition", "__connect_offset"];

/// The effect of a record on its table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Operation {
    Insert,
    Upsert,
    /// An upsert that lacks the values of unchanged columns, and so needs an existing row.
    Update,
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
    /// The type of each of `columns`.
    pub types: Vec<ColumnType>,
    /// The SQL name of each of `types`.
    pub type_names: Vec<String>,
    pub key_columns: usize,
    /// The columns in which an [`Operation::Update`] must find stored values.
    pub unchanged: Vec<String>,
    /// Whether null counts as such a value. Oracle sends a placeholder for it, unlike PostgreSQL.
    pub may_keep_null: bool,
}

/// The operation and the values that a record maps to, before they are checked against the table.
pub struct Row<'a> {
    pub origin: &'a ConsumerRecord,
    pub table: String,
    pub operation: Operation,
    /// The values by column name. The first `key_columns` of them form the primary key.
    pub fields: Vec<(String, Data)>,
    pub key_columns: usize,
    /// The fields with placeholders, whose values the table must have. They are not in `fields`.
    pub unchanged: Vec<String>,
    /// The old row of Debezium's update event, or null.
    pub before: Value,
    /// Whether the record is a change event from a database other than PostgreSQL.
    pub is_from_other_database: bool,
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

/// The place where the table has the earlier version of a record's row.
#[derive(Clone, Copy)]
enum OldRow {
    /// The source row is new, or has a new primary key.
    None,
    /// The table is a log, in which every record adds a row.
    InLog,
    SameKey,
    /// The row under the record's key may be another one, for this reason.
    Uncertain(&'static str),
}

/// The settings that decide which table, operation and columns a record maps to.
pub struct RowMapping {
    table_format: String,
    write: Operation,
    key_source: KeySource,
    key_fields: Vec<String>,
    included_fields: Vec<String>,
    /// `delete.enabled`, or `None` if the task must stop at a delete.
    deletes: Option<bool>,
    /// `truncate.enabled`, or `None` if the task must stop at a truncate that would remove rows.
    pub truncates: Option<bool>,
    allows_incomplete_updates: bool,
    /// `pk.is.source.key`
    has_source_key: bool,
    pub placeholder: Placeholder,
}

impl RowMapping {
    pub fn new(config: &Config) -> Result<RowMapping, SettingError> {
        // Plain inserts, or a primary key made of Kafka's coordinates, make the table an
        // append-only log. Deletes and truncates then need no explicit setting.
        let is_log = config.text("insert.mode") == "insert" || config.text("pk.mode") == "kafka";
        let removes =
            |name| (is_log || config.optional(name).is_some()).then(|| config.boolean(name));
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
            deletes: removes("delete.enabled"),
            truncates: removes("truncate.enabled"),
            allows_incomplete_updates: config.boolean("allow.incomplete.updates"),
            has_source_key: config.boolean("pk.is.source.key"),
            placeholder: Placeholder::new(config)?,
        };

        config.forbid_unless(
            mapping.truncates == Some(true),
            &["allow.unordered.truncate"],
            "truncate.enabled=true",
        )?;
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
            source if mapping.deletes == Some(true) && source != KeySource::RecordKey => (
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

    /// Maps a record to a row, or to `None` if it changes nothing. `original_key` returns the
    /// record's key before the transforms.
    pub fn to_row<'a>(
        &self,
        mut record: Record,
        origin: &'a ConsumerRecord,
        original_key: impl FnOnce() -> OriginalKey,
    ) -> Result<Option<Row<'a>>, WriteError> {
        let event = debezium_operation(&record.value.value);
        let Some(operation) = self.operation(event, &record.value)? else {
            return Ok(None);
        };

        let mut row = Row {
            origin,
            table: self.table(&record.topic)?,
            operation,
            fields: Vec::new(),
            key_columns: 0,
            unchanged: Vec::new(),
            before: Value::Null,
            is_from_other_database: event.is_some() && names_other_database(&record.value.value),
        };

        let mut take = |name| record.value.take_field(name).unwrap_or_default();
        if event == Some("u") {
            row.before = take("before").value;
        }
        let mut values = match operation {
            Operation::Truncate => return Ok(Some(row)),
            Operation::Delete => Vec::new(),
            _ if event.is_some() => all_fields(take("after"))?,
            _ => all_fields(record.value)?,
        };

        let mut old_row = self.find_old_row(event, &values);
        row.fields = self.key_fields(record.key, &mut values, origin)?;
        row.key_columns = row.fields.len();
        for (name, data) in values {
            let is_included =
                self.included_fields.is_empty() || self.included_fields.contains(&name);
            if is_included && row.fields.iter().all(|(other, _)| *other != name) {
                row.fields.push((name, data));
            }
        }

        for (name, data) in &mut row.fields {
            check_column(name)?;
            fill_required(name, data)?;
        }

        let placeholders = self.placeholder.resolve(&mut row)?;
        if !placeholders.is_empty() {
            if matches!(old_row, OldRow::SameKey)
                && !self.has_source_key
                && !self.has_original_key(&row, original_key())
            {
                old_row = OldRow::Uncertain(
                    "the table's primary key is not known to be the key of the record in Kafka. If \
                     it is the source's primary key, set pk.is.source.key=true",
                );
            }
            self.handle_placeholders(&mut row, placeholders, old_row)?;
        }
        Ok(Some(row))
    }

    /// Decides, from the kind of event and of table, where the earlier version of a row is.
    fn find_old_row(&self, event: Option<&str>, values: &[(String, Data)]) -> OldRow {
        // `ExtractNewRecordState` can add `__op` and `__deleted` to the event that it flattens.
        let field = |wanted: &str| values.iter().find(|(name, _)| name == wanted);
        let event = event.or_else(|| match &field("__op")?.1.value {
            Value::Text(operation) => Some(operation),
            _ => None,
        });
        if self.write == Operation::Insert || self.key_source == KeySource::Kafka {
            OldRow::InLog
        } else if matches!(event, Some("c" | "r")) {
            OldRow::None
        } else if event.is_none() && (self.deletes == Some(false) || field("__deleted").is_some()) {
            OldRow::Uncertain(
                "the table may keep deleted rows, and the record does not tell an update from a \
                 change of the primary key. Set add.fields=op in ExtractNewRecordState",
            )
        } else {
            OldRow::SameKey
        }
    }

    /// Returns whether the row's primary key is the key that the record had in Kafka, which
    /// identifies the row of the source. A transform may have renamed or unwrapped its fields.
    fn has_original_key(&self, row: &Row<'_>, original: OriginalKey) -> bool {
        let columns = &row.fields[..row.key_columns];
        let is_column = |name: &String| columns.iter().any(|(column, _)| column == name);
        let has_same_names = |key: &Value| {
            matches!(key, Value::Object(fields)
                if fields.len() == columns.len() && fields.iter().all(|(name, _)| is_column(name)))
        };
        let is_from_key = self.key_source == KeySource::RecordKey && !original.is_replaced;
        match &original.value {
            Value::Null => false,
            key @ Value::Object(fields) => {
                has_same_names(key) || (is_from_key && fields.len() == columns.len())
            }
            _ if is_from_key => columns.len() == 1,
            // `StringConverter` has left a JSON key as text, with or without its schema.
            key => Value::from_json(&key.to_bytes())
                .is_ok_and(|key| has_same_names(key.get("payload").unwrap_or(&key))),
        }
    }

    /// Makes a row keep the stored values of the fields with placeholders, if that is possible.
    fn handle_placeholders(
        &self,
        row: &mut Row<'_>,
        placeholders: Vec<(String, Data)>,
        old_row: OldRow,
    ) -> Result<(), WriteError> {
        let names = Vec::from_iter(placeholders.iter().map(|(name, _)| name.clone()));
        match (old_row, self.allows_incomplete_updates) {
            (OldRow::SameKey, true) => row.operation = Operation::Update,
            (OldRow::SameKey, false) => (row.operation, row.unchanged) = (Operation::Update, names),
            (OldRow::None, false) => return Err(placeholder::incomplete_insert(&names)),
            (OldRow::InLog, false) => return Err(placeholder::incomplete_log_row(&names)),
            (OldRow::Uncertain(reason), false) => {
                return Err(placeholder::uncertain_row(&names, reason));
            }
            // An explicit null also replaces the value of another row that had this key.
            (OldRow::None | OldRow::InLog | OldRow::Uncertain(_), true) => {
                for (name, mut data) in placeholders {
                    data.value = Value::Null;
                    row.fields.push((name, data));
                }
            }
        }
        Ok(())
    }

    /// Returns the operation for a record, or `None` if the record is ignored. `event` is the
    /// operation of a change event.
    fn operation(
        &self,
        event: Option<&str>,
        value: &Data,
    ) -> Result<Option<Operation>, WriteError> {
        match event {
            Some("c" | "r" | "u") => Ok(Some(self.write)),
            None if !value.is_null() => Ok(Some(self.write)),
            Some("d") | None => match self.deletes {
                Some(deletes) => Ok(deletes.then_some(Operation::Delete)),
                None => Err(WriteError::Stop(
                    "the record deletes a row. Set delete.enabled=true (with pk.mode=record_key) \
                     to apply deletes, or delete.enabled=false to keep deleted rows"
                        .to_owned(),
                )),
            },
            Some("t") if self.truncates != Some(false) => Ok(Some(Operation::Truncate)),
            Some(_) => Ok(None),
        }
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

    /// Returns the quoted name of a topic's table.
    pub fn table(&self, topic: &str) -> Result<String, String> {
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
fn debezium_operation(value: &Value) -> Option<&'static str> {
    match (value.get("op")?, value.get("source")?) {
        (Value::Text(operation), Value::Object(_))
            if ["before", "after", "message", "ts_ms"]
                .iter()
                .any(|field| value.get(field).is_some()) =>
        {
            ["c", "r", "u", "d", "t", "m"]
                .into_iter()
                .find(|known| known == operation)
        }
        _ => None,
    }
}

fn names_other_database(event: &Value) -> bool {
    let connector = event
        .get("source")
        .and_then(|source| source.get("connector"));
    matches!(connector, Some(Value::Text(name)) if name != "postgresql")
}

fn all_fields(row: Data) -> Result<Vec<(String, Data)>, String> {
    row.into_fields().map_err(|data| {
        let found = data.value.type_name();
        format!("the value is {found}, but must be an object")
    })
}

/// Replaces null in a required field with the field's default.
fn fill_required(name: &str, data: &mut Data) -> Result<(), String> {
    if let (Some(schema), Value::Null) = (&data.schema, &data.value)
        && !schema.optional
    {
        let missing = || format!("field {name} is required, but has no value and no default");
        data.value = schema.default.clone().ok_or_else(missing)?;
    }
    Ok(())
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
