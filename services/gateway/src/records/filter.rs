//! Selects records by key, value, header or JSON field.
//!
//! Brokers cannot filter, so a scan fetches every record and tests it here. Most conditions are
//! substring searches on bytes. A key or value that has a registered schema is first decoded to
//! JSON, so that a search finds the text that the console shows.

use super::ScanQuery;
use super::condition::Condition;
use super::payload::Decoder;
use crate::error::ApiError;
use memchr::memmem::Finder;
use millrace_client::consumer::ConsumerRecord;
use millrace_limits::{BudgetExhausted, WorkBudget};
use serde::de::{Deserializer as _, MapAccess, SeqAccess, Visitor};
use serde_json::value::RawValue;
use std::borrow::Cow;

const MAX_PATH_SEGMENTS: usize = 64;

/// The search conditions of a scan. A record matches if it satisfies all of them.
pub struct Filter {
    key: Option<Finder<'static>>,
    value: Option<Finder<'static>>,
    header: Option<HeaderFilter>,
    field: Option<FieldFilter>,
}

/// Requires a header with this name, whose value contains the text if there is one.
struct HeaderFilter {
    name: String,
    text: Option<Finder<'static>>,
}

/// Requires a JSON field at this path, which equals the text if there is one.
struct FieldFilter {
    path: Vec<String>,
    /// The text, and the same without the trailing zeros of a decimal number.
    text: Option<(String, Finder<'static>)>,
}

fn finder(text: &str) -> Finder<'static> {
    Finder::new(text).into_owned()
}

/// Shortens `35.90` to `35.9` and `800.0` to `800`. Text that is no decimal number stays as it is.
fn without_trailing_zeros(text: &str) -> &str {
    match text.split_once('.') {
        Some((_, fraction)) if fraction.bytes().all(|byte| byte.is_ascii_digit()) => {
            text.trim_end_matches('0').trim_end_matches('.')
        }
        _ => text,
    }
}

impl HeaderFilter {
    fn parse(condition: &str) -> Result<HeaderFilter, String> {
        let Condition { path, text } = Condition::parse(condition)?;
        Ok(HeaderFilter {
            name: path.join("."),
            text: text.as_deref().map(finder),
        })
    }

    fn matches(&self, name: &[u8], value: Option<&[u8]>) -> bool {
        let is_in_value = |text: &Finder| value.is_some_and(|value| text.find(value).is_some());
        name == self.name.as_bytes() && self.text.as_ref().is_none_or(is_in_value)
    }
}

impl FieldFilter {
    fn parse(condition: &str) -> Result<FieldFilter, String> {
        let Condition { path, text } = Condition::parse_field(condition)?;
        if path.len() > MAX_PATH_SEGMENTS {
            return Err(format!("a path can have at most {MAX_PATH_SEGMENTS} parts"));
        }
        let text = text.map(|text| (text.clone(), finder(without_trailing_zeros(&text))));
        Ok(FieldFilter { path, text })
    }

    fn matches(&self, value: &Searchable, budget: &WorkBudget) -> Result<bool, BudgetExhausted> {
        let json = &*value.bytes;
        // Without escapes, a matching document contains the text. Most records end here, unparsed.
        if let Some((_, shortened)) = &self.text
            && shortened.find(json).is_none()
            && memchr::memchr(b'\\', json).is_none()
        {
            return Ok(false);
        }
        match serde_json::from_slice(json) {
            Ok(root) => self.matches_below(root, &self.path, value, budget),
            Err(_) => Ok(false),
        }
    }

    /// Follows a path of keys and array indexes from `node`, which is a part of `value`. The path
    /// may name or leave out each union's wrapper. Each level scans its parent again.
    fn matches_below(
        &self,
        node: &RawValue,
        path: &[String],
        value: &Searchable,
        budget: &WorkBudget,
    ) -> Result<bool, BudgetExhausted> {
        let is_match = match path.split_first() {
            None => self.accepts(node),
            Some((segment, rest)) => {
                budget.spend(node.get().len() + segment.len())?;
                match node.deserialize_any(Child(segment)) {
                    Ok(Some(child)) => self.matches_below(child, rest, value, budget)?,
                    _ => false,
                }
            }
        };
        if !is_match && let Some(inner) = value.inside_wrapper(node) {
            budget.spend(node.get().len())?;
            return self.matches_below(inner, path, value, budget);
        }
        Ok(is_match)
    }

    fn accepts(&self, field: &RawValue) -> bool {
        let Some((text, shortened)) = &self.text else {
            return true;
        };
        match serde_json::from_str::<String>(field.get()) {
            Ok(string) => string == *text,
            Err(_) => without_trailing_zeros(field.get()).as_bytes() == shortened.needle(),
        }
    }
}

/// A key or value as the console shows it.
struct Searchable<'a> {
    bytes: Cow<'a, [u8]>,
    /// See [`millrace_schema::Displayed::wrappers`].
    wrappers: Vec<usize>,
}

impl Searchable<'_> {
    /// Returns the value in `node`, a part of these bytes, if `node` is the wrapper of a union.
    fn inside_wrapper<'a>(&self, node: &'a RawValue) -> Option<&'a RawValue> {
        let position = node.get().as_ptr().addr() - self.bytes.as_ptr().addr();
        self.wrappers.binary_search(&position).ok()?;
        // The name of a type has no colon.
        let (_, inner) = node.get().strip_suffix('}')?.split_once(':')?;
        serde_json::from_str(inner).ok()
    }
}

/// Finds the member or the item with this key or index, without collecting the others.
struct Child<'a>(&'a str);

impl<'de> Visitor<'de> for Child<'_> {
    type Value = Option<&'de RawValue>;

    fn expecting(&self, formatter: &mut std::fmt::Formatter) -> std::fmt::Result {
        formatter.write_str("an object or an array")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Self::Value, A::Error> {
        let wanted = self.0.parse().ok();
        let mut index = 0_usize;
        let mut found = None;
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
    pub fn new(query: &ScanQuery) -> Result<Filter, ApiError> {
        fn given(text: &Option<String>) -> Option<&str> {
            text.as_deref().filter(|text| !text.is_empty())
        }
        let header = given(&query.header).map(HeaderFilter::parse).transpose();
        let field = given(&query.field).map(FieldFilter::parse).transpose();
        Ok(Filter {
            key: given(&query.key).map(finder),
            value: given(&query.value).map(finder),
            header: header.map_err(|problem| ApiError::invalid("header", problem))?,
            field: field.map_err(|problem| ApiError::invalid("field", problem))?,
        })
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
            && !(record.headers.iter()).any(|(name, value)| header.matches(&name, value.as_deref()))
        {
            return Ok(false);
        }
        if let Some(text) = &self.key
            && text
                .find(&searchable("key", record.key.as_deref(), decoder)?.bytes)
                .is_none()
        {
            return Ok(false);
        }
        if self.value.is_none() && self.field.is_none() {
            return Ok(true);
        }
        let value = searchable("value", record.value.as_deref(), decoder)?;
        if self
            .value
            .as_ref()
            .is_some_and(|text| text.find(&value.bytes).is_none())
        {
            return Ok(false);
        }
        self.field
            .as_ref()
            .map_or(Ok(true), |field| field.matches(&value, &decoder.budget))
    }
}

fn searchable<'a>(
    part: &str,
    bytes: Option<&'a [u8]>,
    decoder: &Decoder,
) -> Result<Searchable<'a>, BudgetExhausted> {
    let bytes = bytes.unwrap_or_default();
    let (bytes, wrappers) = match decoder
        .decode(part, bytes)
        .map(|decoded| (decoded.is_abandoned, decoded.json))
    {
        Some((true, _)) => return Err(BudgetExhausted),
        Some((_, Ok((_, shown)))) => (shown.json.into_bytes().into(), shown.wrappers),
        _ => (bytes.into(), Vec::new()),
    };
    Ok(Searchable { bytes, wrappers })
}

#[cfg(test)]
mod tests {
    use super::*;
    use millrace_schema::{Displayed, Format, Schema};

    fn matches(condition: &str, json: &[u8]) -> Result<bool, BudgetExhausted> {
        matches_wrapped(condition, json, Vec::new())
    }

    fn matches_wrapped(
        condition: &str,
        json: &[u8],
        wrappers: Vec<usize>,
    ) -> Result<bool, BudgetExhausted> {
        let bytes = json.into();
        FieldFilter::parse(condition)
            .expect(condition)
            .matches(&Searchable { bytes, wrappers }, &WorkBudget::new(1000))
    }

    #[test]
    fn path_may_leave_out_the_wrappers_of_unions_but_nothing_else() {
        let text = r#"{"type": "record", "name": "R", "fields": [
            {"name": "map", "type": {"type": "map", "values": "int"}},
            {"name": "event", "type": [
                {"type": "record", "name": "shop.Paid", "fields": [{"name": "id", "type": "int"}]},
                {"type": "record", "name": "shop.Cancelled", "fields": [
                    {"name": "id", "type": ["int", "long"]}]}]}]}"#;
        let schema = Schema::parse(Format::Avro, text, &[]).expect("a valid schema");
        let payload = b"\x02\x08long\x0a\0\x02\x02\x0e";
        let shown = schema.display_with_wrappers(payload, &WorkBudget::new(1 << 20));
        let Displayed { json, wrappers } = shown.expect("a valid payload");
        assert_eq!(
            json,
            r#"{"map":{"long":5},"event":{"shop.Cancelled":{"id":{"long":7}}}}"#
        );
        for (condition, expected) in [
            ("event.id=7", true),
            ("event.id", true),
            ("event.id.long=7", true),
            (r"event.shop\.Cancelled.id=7", true),
            (r"event.shop\.Cancelled.id.long=7", true),
            (r"event.shop\.Paid.id=7", false),
            ("event=7", false),
            ("event.id=5", false),
            ("map=5", false),
        ] {
            let is_match = matches_wrapped(condition, json.as_bytes(), wrappers.clone());
            assert_eq!(is_match, Ok(expected), "{condition}");
        }
    }

    #[test]
    fn each_level_of_a_path_is_charged() {
        let json = format!("[[[{}0]]]", "0,".repeat(200));
        assert_eq!(matches("0.0", json.as_bytes()), Ok(true));
        assert_eq!(matches("0.0.0", json.as_bytes()), Err(BudgetExhausted));
    }

    #[test]
    fn trailing_zeros_count_only_in_strings() {
        let json = br#"{"price": 35.90, "total": 800, "label": "1.50"}"#;
        for (condition, expected) in [
            ("price=35.9", true),
            ("total=800.00", true),
            ("total=8", false),
            ("label=1.50", true),
            ("label=1.5", false),
        ] {
            assert_eq!(matches(condition, json), Ok(expected), "{condition}");
        }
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
