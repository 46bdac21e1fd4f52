//! Chooses the directory of each record.

use crate::connectors::render;
use crate::data::time_format::TimeFormat;
use crate::data::{Data, Record, Schema, Value};
use crate::settings::{Config, SettingError, without_vendor_package};
use jiff::tz::TimeZone;
use std::sync::Arc;

/// S3 allows 1,024 bytes in a key. The rest is left for the prefix and the file's name.
const MAX_DIRECTORY_BYTES: usize = 700;

/// The rule that chooses a record's directory (`partitioner.class`).
pub enum Partitioner {
    KafkaPartition,
    Fields(Vec<String>),
    Time(TimeFormat),
}

impl Partitioner {
    pub fn new(config: &Config) -> Result<Partitioner, SettingError> {
        let time = |pattern| {
            let zone = match config.text("timezone") {
                "UTC" => TimeZone::UTC,
                name => {
                    TimeZone::get(name).map_err(|error| SettingError::new("timezone", error))?
                }
            };
            TimeFormat::new("path.format", pattern, zone).map(Partitioner::Time)
        };

        let class = without_vendor_package(config.text("partitioner.class"));
        let partitioner = match class {
            "DefaultPartitioner" => Ok(Partitioner::KafkaPartition),
            "FieldPartitioner" if config.list("partition.field.name").is_empty() => {
                Err(SettingError::new(
                    "partition.field.name",
                    "FieldPartitioner requires this setting",
                ))
            }
            "FieldPartitioner" => Ok(Partitioner::Fields(config.list("partition.field.name"))),
            "TimeBasedPartitioner" => time(config.text("path.format")),
            "HourlyPartitioner" => time("'year'=yyyy/'month'=MM/'day'=dd/'hour'=HH"),
            "DailyPartitioner" => time("'year'=yyyy/'month'=MM/'day'=dd"),
            _ => Err(SettingError::new(
                "partitioner.class",
                "expected DefaultPartitioner, FieldPartitioner, TimeBasedPartitioner, \
                 HourlyPartitioner or DailyPartitioner",
            )),
        }?;

        for (name, user) in [
            ("partition.field.name", "FieldPartitioner"),
            ("path.format", "TimeBasedPartitioner"),
        ] {
            config.forbid_unless(class == user, &[name], &format!("partitioner.class={user}"))?;
        }
        config.forbid_unless(
            matches!(partitioner, Partitioner::Time(_)),
            &["partition.duration.ms", "timezone", "timestamp.extractor"],
            "partitioner.class partitions by time",
        )?;
        config.forbid_unless(
            config.text("timestamp.extractor") == "RecordField",
            &["timestamp.field"],
            "timestamp.extractor=RecordField",
        )?;
        Ok(partitioner)
    }

    /// Returns a record's directory below `topics.dir`.
    pub fn directory(
        &self,
        config: &Config,
        record: &Record,
        partition: i32,
    ) -> Result<String, String> {
        let field = |name: &str| decode_field(&record.value, name);
        let directory = match self {
            Partitioner::KafkaPartition => format!("partition={partition}"),
            Partitioner::Fields(names) => {
                let parts = names
                    .iter()
                    .map(|name| Ok(render::partition_directory(name, &field(name)?)));
                parts.collect::<Result<Vec<_>, String>>()?.join("/")
            }
            Partitioner::Time(format) => {
                let time_ms = match config.text("timestamp.extractor") {
                    "Record" => record.timestamp_ms.ok_or("the record has no timestamp")?,
                    _ => to_milliseconds(&field(config.text("timestamp.field"))?, format)?,
                };
                let period_ms = config.number("partition.duration.ms").max(1);
                format.format(format.floor(time_ms, period_ms as i64))?
            }
        };
        if record.topic.len() + directory.len() <= MAX_DIRECTORY_BYTES {
            Ok(format!("{}/{directory}", record.topic))
        } else {
            Err(format!(
                "the record's directory is longer than {MAX_DIRECTORY_BYTES} bytes"
            ))
        }
    }
}

/// Returns the decoded field that has this name, or else this path with dots.
fn decode_field(data: &Data, name: &str) -> Result<Value, String> {
    type Member<'a> = (Option<&'a Arc<Schema>>, &'a Value);
    fn member<'a>((schema, value): Member<'a>, name: &str) -> Option<Member<'a>> {
        Some((
            schema.and_then(|schema| schema.field(name, 0)),
            value.get(name)?,
        ))
    }
    let root = (data.schema.as_ref(), &data.value);
    let (schema, value) = member(root, name)
        .or_else(|| name.split('.').try_fold(root, member))
        .ok_or_else(|| format!("the value has no field {name}"))?;
    render::decode(Data {
        schema: schema.cloned(),
        value: value.clone(),
    })
}

fn to_milliseconds(value: &Value, format: &TimeFormat) -> Result<i64, String> {
    match value {
        Value::Integer(milliseconds) => Ok(*milliseconds),
        Value::Text(text) => format.parse_iso(text),
        other => Err(format!(
            "the time is {}; expected milliseconds or ISO 8601",
            other.type_name()
        )),
    }
}
