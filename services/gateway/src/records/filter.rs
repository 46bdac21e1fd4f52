//! Selects records by key, value, header or JSON field.
//!
//! Brokers cannot filter, so a scan fetches every record and tests it here. Most conditions are
//! substring searches on bytes. A key or value that has a registered schema is first decoded to
//! JSON, so that a search finds the text that the console shows.

use super::{ScanQuery, payload};
use crate::registry::Registry;
use memchr::memmem::Finder;
use millrace_client::consumer::ConsumerRecord;
use serde_json::value::RawValue;
use std::borrow::Cow;
use std::collections::BTreeMap;

/// The search conditions of a scan. A record matches if it satisfies all of them.
pub struct Filter {
    key: Option<Finder<'static>>,
    value: Option<Finder<'static>>,
    header: Option<Condition>,
    field: Option<Condition>,
}

/// A condition on a header or a JSON field. `NAME` requires that it exists. `NAME=TEXT` requires
/// that the header contains the text, or that the field equals it.
struct Condition {
    name: String,
    text: Option<Finder<'static>>,
}

fn finder(text: &str) -> Finder<'static> {
    Finder::new(text).into_owned()
}

impl Condition {
    fn parse(text: &str) -> Condition {
        let mut parts = text.splitn(2, '=');
        Condition {
            name: parts.next().unwrap_or_default().to_owned(),
            text: parts.next().map(finder),
        }
    }

    fn matches_header(&self, name: &[u8], value: Option<&[u8]>) -> bool {
        let is_in_value = |text: &Finder| value.is_some_and(|value| text.find(value).is_some());
        name == self.name.as_bytes() && self.text.as_ref().is_none_or(is_in_value)
    }

    fn matches_json(&self, json: &[u8]) -> bool {
        let Some(text) = &self.text else {
            return find_field(json, &self.name).is_some();
        };
        // Without escapes, a matching document contains the text. Most records end here, unparsed.
        if text.find(json).is_none() && memchr::memchr(b'\\', json).is_none() {
            return false;
        }
        find_field(json, &self.name).is_some_and(|raw| {
            let string = serde_json::from_str::<String>(raw.get());
            string.as_deref().unwrap_or(raw.get()).as_bytes() == text.needle()
        })
    }
}

/// Follows a path of keys and array indexes, separated by dots.
fn find_field<'a>(json: &'a [u8], path: &str) -> Option<&'a RawValue> {
    const MAX_DEPTH: usize = 64;
    let mut segments = path.splitn(MAX_DEPTH, '.');
    segments.try_fold(
        serde_json::from_slice(json).ok()?,
        |parent: &RawValue, segment| {
            if parent.get().starts_with('[') {
                let items: Vec<&RawValue> = serde_json::from_str(parent.get()).ok()?;
                return items.get(segment.parse::<usize>().ok()?).copied();
            }
            let fields: BTreeMap<String, &RawValue> = serde_json::from_str(parent.get()).ok()?;
            fields.get(segment).copied()
        },
    )
}

impl Filter {
    pub fn new(query: &ScanQuery) -> Filter {
        fn given(text: &Option<String>) -> Option<&str> {
            text.as_deref().filter(|text| !text.is_empty())
        }
        Filter {
            key: given(&query.key).map(finder),
            value: given(&query.value).map(finder),
            header: given(&query.header).map(Condition::parse),
            field: given(&query.field).map(Condition::parse),
        }
    }

    pub fn is_empty(&self) -> bool {
        self.key.is_none() && self.value.is_none() && self.header.is_none() && self.field.is_none()
    }

    /// Keys and values that have a schema are compared in their JSON form.
    pub fn matches(&self, record: &ConsumerRecord, schemas: Option<&Registry>) -> bool {
        if let Some(header) = &self.header
            && !(record.headers.iter())
                .any(|(name, value)| header.matches_header(&name, value.as_deref()))
        {
            return false;
        }
        if let Some(text) = &self.key
            && text
                .find(&searchable(record.key.as_deref(), schemas))
                .is_none()
        {
            return false;
        }
        if self.value.is_none() && self.field.is_none() {
            return true;
        }
        let value = searchable(record.value.as_deref(), schemas);
        self.value
            .as_ref()
            .is_none_or(|text| text.find(&value).is_some())
            && self
                .field
                .as_ref()
                .is_none_or(|field| field.matches_json(&value))
    }
}

fn searchable<'a>(bytes: Option<&'a [u8]>, schemas: Option<&Registry>) -> Cow<'a, [u8]> {
    let bytes = bytes.unwrap_or_default();
    match payload::decode(bytes, schemas) {
        Some((_, Ok((_, json)))) => Cow::Owned(json.into_bytes()),
        _ => Cow::Borrowed(bytes),
    }
}

#[cfg(test)]
mod tests {
    use super::Condition;

    #[test]
    fn field_condition_compares_the_whole_value() {
        let json = br#" {"a": {"b": [{"c": "x=y"}, 9007199254740993]}, "e": "\u00e9", "n": null}"#;
        for (condition, expected) in [
            ("a.b.0.c=x=y", true),
            ("a.b.0.c=x", false),
            ("a.b.1=9007199254740993", true),
            ("a.b.1=9007199254740992", false),
            ("a.b.2", false),
            ("a.b", true),
            ("e=\u{e9}", true),
            ("n=null", true),
            ("c=x=y", false),
        ] {
            assert_eq!(
                Condition::parse(condition).matches_json(json),
                expected,
                "{condition}"
            );
        }
        assert!(!Condition::parse("a").matches_json(b"not json"));
    }
}
