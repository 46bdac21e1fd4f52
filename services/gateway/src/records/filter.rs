//! Selects records by key, value, header or JSON field.
//!
//! Brokers cannot filter, so a scan fetches every record and tests it here. Most conditions are
//! substring searches on bytes. A key or value that has a registered schema is first decoded to
//! JSON, so that a search finds the text that the console shows.

use super::ScanQuery;
use super::payload::Decoder;
use memchr::memmem::Finder;
use millrace_client::consumer::ConsumerRecord;
use millrace_limits::{BudgetExhausted, WorkBudget};
use serde::de::{Deserializer as _, MapAccess, SeqAccess, Visitor};
use serde_json::value::RawValue;
use std::borrow::Cow;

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

    fn matches_json(&self, json: &[u8], budget: &WorkBudget) -> Result<bool, BudgetExhausted> {
        let Some(text) = &self.text else {
            return Ok(find_field(json, &self.name, budget)?.is_some());
        };
        // Without escapes, a matching document contains the text. Most records end here, unparsed.
        if text.find(json).is_none() && memchr::memchr(b'\\', json).is_none() {
            return Ok(false);
        }
        Ok(find_field(json, &self.name, budget)?.is_some_and(|raw| {
            let string = serde_json::from_str::<String>(raw.get());
            string.as_deref().unwrap_or(raw.get()).as_bytes() == text.needle()
        }))
    }
}

/// Follows a path of keys and array indexes, separated by dots. Each level scans its parent again.
fn find_field<'a>(
    json: &'a [u8],
    path: &str,
    budget: &WorkBudget,
) -> Result<Option<&'a RawValue>, BudgetExhausted> {
    const MAX_DEPTH: usize = 64;
    let mut found: Option<&RawValue> = serde_json::from_slice(json).ok();
    for segment in path.splitn(MAX_DEPTH, '.') {
        let Some(parent) = found else { break };
        budget.spend(parent.get().len() + segment.len())?;
        found = parent.deserialize_any(Child(segment)).ok().flatten();
    }
    Ok(found)
}

/// Finds the member or the item with this key or index, without collecting the others.
struct Child<'a>(&'a str);

impl<'de> Visitor<'de> for Child<'_> {
    type Value = Option<&'de RawValue>;

    fn expecting(&self, formatter: &mut std::fmt::Formatter) -> std::fmt::Result {
        formatter.write_str("an object or an array")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Self::Value, A::Error> {
        let (wanted, mut index, mut found) = (self.0.parse().ok(), 0_usize, None);
        while let Some(item) = items.next_element()? {
            if wanted == Some(index) {
                found = Some(item);
            }
            index += 1;
        }
        Ok(found)
    }

    fn visit_map<A: MapAccess<'de>>(self, mut members: A) -> Result<Self::Value, A::Error> {
        let mut found = None;
        while let Some((key, value)) = members.next_entry::<String, _>()? {
            if key == self.0 {
                found = Some(value);
            }
        }
        Ok(found)
    }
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

    /// Keys and values that have a schema are compared in their JSON form. Fails if the record is
    /// too expensive to examine.
    pub fn matches(
        &self,
        record: &ConsumerRecord,
        decoder: &Decoder,
    ) -> Result<bool, BudgetExhausted> {
        if let Some(header) = &self.header
            && !(record.headers.iter())
                .any(|(name, value)| header.matches_header(&name, value.as_deref()))
        {
            return Ok(false);
        }
        if let Some(text) = &self.key
            && text
                .find(&searchable(record.key.as_deref(), decoder)?)
                .is_none()
        {
            return Ok(false);
        }
        if self.value.is_none() && self.field.is_none() {
            return Ok(true);
        }
        let value = searchable(record.value.as_deref(), decoder)?;
        if self
            .value
            .as_ref()
            .is_some_and(|text| text.find(&value).is_none())
        {
            return Ok(false);
        }
        self.field.as_ref().map_or(Ok(true), |field| {
            field.matches_json(&value, &decoder.budget)
        })
    }
}

fn searchable<'a>(
    bytes: Option<&'a [u8]>,
    decoder: &Decoder,
) -> Result<Cow<'a, [u8]>, BudgetExhausted> {
    let bytes = bytes.unwrap_or_default();
    match decoder.decode(bytes) {
        Some(decoded) if decoded.is_abandoned => Err(BudgetExhausted),
        Some(decoded) => Ok(decoded
            .json
            .map_or(bytes.into(), |(_, json)| json.into_bytes().into())),
        None => Ok(bytes.into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn matches(condition: &str, json: &[u8]) -> Result<bool, BudgetExhausted> {
        Condition::parse(condition).matches_json(json, &WorkBudget::new(1000))
    }

    #[test]
    fn each_level_of_a_path_is_charged() {
        let json = format!("[[[{}0]]]", "0,".repeat(200));
        assert_eq!(matches("0.0", json.as_bytes()), Ok(true));
        assert_eq!(matches("0.0.0", json.as_bytes()), Err(BudgetExhausted));
    }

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
            assert_eq!(matches(condition, json), Ok(expected), "{condition}");
        }
        assert_eq!(matches("a", b"not json"), Ok(false));
    }
}
