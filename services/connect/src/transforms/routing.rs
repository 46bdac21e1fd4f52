//! Transforms that drop a record or change its topic.
//!
//! In a source, the new topic is where the record is produced. In a sink, it names the target, such
//! as the table or the index, while offsets are still committed for the original topic. `Filter`
//! drops every record, so it is used with a predicate.

use super::{TransformClass, whole_match};
use crate::data::time_format::TimeFormat;
use crate::settings::{Kind, Setting};
use jiff::tz::TimeZone;
use regex::Regex;
use std::sync::Arc;

pub const FILTER: TransformClass = TransformClass {
    name: "Filter",
    has_parts: false,
    settings: &[],
    build: |_, _| Ok(Arc::new(|_| Ok(false))),
};

pub const REGEX_ROUTER: TransformClass = TransformClass {
    name: "RegexRouter",
    has_parts: false,
    settings: &[
        Setting::required("regex", Kind::Text, "Must match the whole topic name."),
        Setting::required(
            "replacement",
            Kind::Text,
            "The new name, with `$1` for a group.",
        ),
    ],
    build: |config, _| {
        let pattern = whole_match("regex", config.text("regex"))?;
        // Java reads `$1_x` as group 1 and a suffix, but the `regex` crate as the group `1_x`.
        let group = Regex::new(r"\$(\d)").expect("a valid pattern");
        let replacement = group
            .replace_all(config.text("replacement"), "$${${1}}")
            .into_owned();
        Ok(Arc::new(move |record| {
            record.topic = pattern.replace(&record.topic, &replacement).into();
            Ok(true)
        }))
    },
};

pub const TIMESTAMP_ROUTER: TransformClass = TransformClass {
    name: "TimestampRouter",
    has_parts: false,
    settings: &[
        Setting::optional(
            "topic.format",
            Kind::Text,
            "${topic}-${timestamp}",
            "The new name.",
        ),
        Setting::optional(
            "timestamp.format",
            Kind::Text,
            "yyyyMMdd",
            "The format of the time, in UTC.",
        ),
    ],
    build: |config, _| {
        let name = config.text("topic.format").to_owned();
        let format = TimeFormat::new(
            "timestamp.format",
            config.text("timestamp.format"),
            TimeZone::UTC,
        )?;
        Ok(Arc::new(move |record| {
            let time = format.format(record.timestamp_ms.ok_or("the record has no timestamp")?)?;
            record.topic = name
                .replace("${topic}", &record.topic)
                .replace("${timestamp}", &time)
                .into();
            Ok(true)
        }))
    },
};
