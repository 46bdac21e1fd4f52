//! Transforms that change the fields of a key or a value. They leave null as it is.
//!
//! Each constant declares one of Kafka Connect's transforms. Those that edit an object split it
//! into fields, each with its own schema, and rebuild it afterwards, so that a struct's schema
//! follows the changes to its value.

use super::{RecordPart, Transform, TransformClass};
use crate::data::logical::TIMESTAMP_NAME;
use crate::data::{Data, Record, Schema, Type, Value};
use crate::settings::{Kind, Setting, SettingError};
use std::collections::HashSet;
use std::mem::take;
use std::sync::Arc;

type Fields = Vec<(String, Data)>;

impl RecordPart {
    fn of(self, record: &mut Record) -> &mut Data {
        match self {
            RecordPart::Key => &mut record.key,
            RecordPart::Value => &mut record.value,
        }
    }

    /// Returns a transform that edits the list of fields.
    pub(super) fn edit(
        self,
        edit: impl Fn(&mut Fields, &Record) -> Result<(), String> + Send + Sync + 'static,
    ) -> Transform {
        Arc::new(move |record| {
            if !self.of(record).is_null() {
                let data = take(self.of(record));
                let schema = data.schema.clone();
                let mut fields = data.into_fields().map_err(|data| not_an_object(&data))?;
                edit(&mut fields, record)?;
                *self.of(record) = Data::from_fields(schema.as_deref(), fields);
            }
            Ok(true)
        })
    }
}

fn check_name_is_free(fields: &Fields, name: &str) -> Result<(), String> {
    if fields.iter().any(|(field, _)| field == name) {
        return Err(format!(
            "the field {name} already exists; choose another name, or drop that field first with \
             ReplaceField's exclude"
        ));
    }
    Ok(())
}

/// Takes a field out of an object. An absent field is null, unless a struct does not declare it.
fn take_declared(object: &mut Data, name: &str) -> Result<Data, String> {
    if let Some(field) = object.take_field(name) {
        return Ok(field);
    }
    let parent = object.schema.as_deref();
    let schema = parent.and_then(|parent| parent.field(name, 0)).cloned();
    if schema.is_none() && parent.is_some_and(|parent| parent.fields.is_some()) {
        return Err(format!("the schema has no field {name}"));
    }
    Ok(Data {
        schema,
        value: Value::Null,
    })
}

fn not_an_object(data: &Data) -> String {
    format!("expected an object, but found {}", data.value.type_name())
}

pub const EXTRACT_FIELD: TransformClass = TransformClass {
    name: "ExtractField",
    has_parts: true,
    settings: &[
        Setting::required(
            "field",
            Kind::Text,
            "The field that replaces the whole object.",
        ),
        Setting::optional(
            "field.syntax.version",
            Kind::Choice(&["V1", "V2"]),
            "V1",
            "In V2, dots separate nested fields.",
        ),
    ],
    build: |config, part| {
        let field = config.text("field");
        let path: Vec<String> = match config.text("field.syntax.version") {
            "V2" if field.contains('`') => {
                return Err(SettingError::new(
                    "field",
                    "names in backticks are not supported",
                ));
            }
            "V2" => field.split('.').map(str::to_owned).collect(),
            _ => vec![field.to_owned()],
        };
        Ok(Arc::new(move |record| {
            let data = part.of(record);
            for name in &path {
                *data = match data.value {
                    Value::Null => Data::default(),
                    Value::Object(_) => take_declared(data, name)?,
                    _ => return Err(not_an_object(data)),
                };
            }
            Ok(true)
        }))
    },
};

pub const HOIST_FIELD: TransformClass = TransformClass {
    name: "HoistField",
    has_parts: true,
    settings: &[Setting::required(
        "field",
        Kind::Text,
        "The only field of the new object.",
    )],
    build: |config, part| {
        let name = config.text("field").to_owned();
        Ok(Arc::new(move |record| {
            let data = part.of(record);
            if !data.is_null() {
                *data = Data::from_fields(
                    Some(&Schema::new(Type::Struct)),
                    vec![(name.clone(), take(data))],
                );
            }
            Ok(true)
        }))
    },
};

pub const INSERT_FIELD: TransformClass = TransformClass {
    name: "InsertField",
    has_parts: true,
    settings: &[
        Setting::optional("topic.field", Kind::Text, "", "The field for the topic."),
        Setting::optional(
            "partition.field",
            Kind::Text,
            "",
            "The field for the partition.",
        ),
        Setting::optional("offset.field", Kind::Text, "", "The field for the offset."),
        Setting::optional(
            "timestamp.field",
            Kind::Text,
            "",
            "The field for the timestamp.",
        ),
        Setting::optional(
            "static.field",
            Kind::Text,
            "",
            "The field for static.value.",
        ),
        Setting::optional("static.value", Kind::Text, "", "A constant."),
    ],
    build: |config, part| {
        config.forbid_without("static.field", "static.value")?;
        let constant = config.text("static.value").to_owned();
        if config.optional("static.field").is_some() && constant.is_empty() {
            return Err(SettingError::new(
                "static.value",
                "static.field requires this setting",
            ));
        }
        let sources = [
            ("topic", Type::String),
            ("partition", Type::Int32),
            ("offset", Type::Int64),
            ("timestamp", Type::Int64),
            ("static", Type::String),
        ];
        let inserted = Vec::from_iter(sources.into_iter().filter_map(|(source, kind)| {
            let spec = config.optional(&format!("{source}.field"))?;
            let name = (source == "timestamp").then(|| TIMESTAMP_NAME.to_owned());
            // The suffix `!` marks a required field, and `?` an optional one.
            let schema = Schema {
                optional: !spec.ends_with('!'),
                name,
                ..Schema::new(kind)
            };
            Some((
                source,
                spec.trim_end_matches(['!', '?']).to_owned(),
                Arc::new(schema),
            ))
        }));
        Ok(part.edit(move |fields, record| {
            for (source, name, schema) in &inserted {
                let number = |number: Option<i64>| number.map_or(Value::Null, Value::Integer);
                let value = match *source {
                    "topic" => Value::Text(record.topic.to_string()),
                    "partition" => number(record.position.map(|(partition, _)| partition.into())),
                    "offset" => number(record.position.map(|(_, offset)| offset)),
                    "timestamp" => number(record.timestamp_ms),
                    _ => Value::Text(constant.clone()),
                };
                if value == Value::Null && !schema.optional {
                    return Err(format!(
                        "the record has no {source} for the required field {name}"
                    ));
                }
                check_name_is_free(fields, name)?;
                fields.push((
                    name.clone(),
                    Data {
                        schema: Some(schema.clone()),
                        value,
                    },
                ));
            }
            Ok(())
        }))
    },
};

pub const REPLACE_FIELD: TransformClass = TransformClass {
    name: "ReplaceField",
    has_parts: true,
    settings: &[
        Setting::optional("exclude", Kind::List, "", "The fields to drop.").alias("blacklist"),
        Setting::optional("include", Kind::List, "", "The only fields to keep.").alias("whitelist"),
        Setting::optional("renames", Kind::List, "", "Pairs such as `old:new`."),
    ],
    build: |config, part| {
        let excluded = config.list("exclude");
        let included = config.list("include");
        let renames = config
            .list("renames")
            .into_iter()
            .map(|pair| match pair.split_once(':') {
                Some((old, new)) => Ok((old.to_owned(), new.to_owned())),
                None => Err(SettingError::new(
                    "renames",
                    format!("\"{pair}\" is invalid; expected old:new"),
                )),
            });
        let renames = renames.collect::<Result<Vec<_>, _>>()?;
        Ok(part.edit(move |fields, _| {
            fields.retain(|(name, _)| {
                !excluded.contains(name) && (included.is_empty() || included.contains(name))
            });
            for (name, _) in fields.iter_mut() {
                if let Some((_, new)) = renames.iter().find(|(old, _)| old == name) {
                    name.clone_from(new);
                }
            }
            for (_, new) in &renames {
                if fields.iter().filter(|(name, _)| name == new).count() > 1 {
                    return Err(format!(
                        "renames gives two fields the name {new}; drop one with exclude"
                    ));
                }
            }
            Ok(())
        }))
    },
};

pub const VALUE_TO_KEY: TransformClass = TransformClass {
    name: "ValueToKey",
    has_parts: false,
    settings: &[Setting::required(
        "fields",
        Kind::List,
        "The fields of the value that form the new key.",
    )],
    build: |config, _| {
        let names = config.list("fields");
        if HashSet::<&String>::from_iter(&names).len() < names.len() {
            return Err(SettingError::new("fields", "a field is listed twice"));
        }
        Ok(Arc::new(move |record| {
            let mut value = record.value.clone();
            match value.value {
                Value::Null => return Ok(true),
                Value::Object(_) => {}
                _ => return Err(not_an_object(&value)),
            }
            let fields = names
                .iter()
                .map(|name| Ok((name.clone(), take_declared(&mut value, name)?)))
                .collect::<Result<_, String>>()?;
            record.key = Data::from_fields(Some(&Schema::new(Type::Struct)), fields);
            Ok(true)
        }))
    },
};
