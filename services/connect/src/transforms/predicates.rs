//! The conditions under which a transform applies (KIP-585).
//!
//! A predicate is configured under `predicates.ALIAS.`, and a transform names that alias in its
//! `predicate` setting. The predicate sees the record as the preceding transforms have left it.

use super::whole_match;
use crate::data::Record;
use crate::settings::{RawConfig, SettingError};
use regex::Regex;

const PACKAGE: &str = "org.apache.kafka.connect.transforms.predicates.";
const CLASSES: [&str; 3] = ["HasHeaderKey", "RecordIsTombstone", "TopicNameMatches"];

/// A test of a record. Each variant implements Kafka Connect's class of the same name.
#[derive(Clone)]
pub enum Predicate {
    HasHeaderKey(String),
    RecordIsTombstone,
    TopicNameMatches(Regex),
}

pub fn is_native(class: &str) -> bool {
    CLASSES.contains(&class.trim().trim_start_matches(PACKAGE))
}

impl Predicate {
    pub fn new(alias: &str, raw: &RawConfig) -> Result<Predicate, Vec<SettingError>> {
        let name = |setting: &str| format!("predicates.{alias}.{setting}");
        let get = |setting: &str| {
            let missing = || {
                vec![SettingError::new(
                    &name(setting),
                    "this setting is required",
                )]
            };
            raw.get(&name(setting))
                .map(|value| value.trim())
                .ok_or_else(missing)
        };
        match get("type")?.trim_start_matches(PACKAGE) {
            "HasHeaderKey" => Ok(Predicate::HasHeaderKey(get("name")?.to_owned())),
            "RecordIsTombstone" => Ok(Predicate::RecordIsTombstone),
            "TopicNameMatches" => whole_match(&name("pattern"), get("pattern")?)
                .map(Predicate::TopicNameMatches)
                .map_err(|error| vec![error]),
            other => {
                let message = format!(
                    "{other} is not a native predicate; use one of {}",
                    CLASSES.join(", ")
                );
                Err(vec![SettingError::new(&name("type"), message)])
            }
        }
    }

    pub fn test(&self, record: &Record) -> bool {
        match self {
            Predicate::HasHeaderKey(name) => {
                record.headers.iter().any(|(key, _)| key == name.as_bytes())
            }
            Predicate::RecordIsTombstone => record.value.is_null(),
            Predicate::TopicNameMatches(pattern) => pattern.is_match(&record.topic),
        }
    }
}
