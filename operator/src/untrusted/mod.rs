//! Limits on the input that tenants control. A tenant is a namespace. It chooses the images of its
//! pods, and so their responses, and it can write any field of its objects.
//!
//! - `memory.rs` charges the responses of pods to a memory pool, in which each namespace has an
//!   allowance.
//! - `json.rs` estimates the memory that JSON needs once it is parsed.
//! - `api_responses.rs` keeps one crafted object from breaking a list or a watch.
//! - This file cuts the text and the lists that are copied to a status or a cache.
//!
//! `crate::controller` shares the concurrent reconciles among namespaces, and
//! `crate::dependent::ledger` tells genuine ownership from a forged status.

pub mod api_responses;
mod json;
pub mod memory;

pub use json::parsed_bytes;

use serde::{Deserialize as _, Deserializer};
use serde_json::Value;

/// The length to which a message from a pod is cut.
pub const MAX_MESSAGE_BYTES: usize = 1000;
/// The length to which a name or a state from a pod is cut.
pub const MAX_NAME_BYTES: usize = 255;
/// The most entries that are kept of a list from a pod.
pub const MAX_LIST_ENTRIES: usize = 200;
/// The most nodes that a cluster can report.
pub const MAX_NODES: usize = 4000;

/// Returns the start of `text`.
pub fn cut(text: &str, max_bytes: usize) -> String {
    text[..text.floor_char_boundary(max_bytes)].to_owned()
}

/// Cuts a list of names, and each name in it.
pub fn cut_names<T: AsRef<str>>(names: impl IntoIterator<Item = T>) -> Vec<String> {
    let names = names.into_iter().take(MAX_LIST_ENTRIES);
    names
        .map(|name| cut(name.as_ref(), MAX_NAME_BYTES))
        .collect()
}

/// Cuts a field that has the attribute `deserialize_with`.
pub fn deserialize_name<'de, D: Deserializer<'de>>(deserializer: D) -> Result<String, D::Error> {
    Ok(cut(&String::deserialize(deserializer)?, MAX_NAME_BYTES))
}

/// Cuts all text and all lists in a broker's report. Its lists of numbers are node IDs.
pub fn cut_report(report: &mut Value) {
    match report {
        Value::String(text) => *text = cut(text, MAX_MESSAGE_BYTES),
        Value::Array(ids) if ids.iter().all(Value::is_number) => ids.truncate(MAX_NODES),
        Value::Array(entries) => {
            entries.truncate(MAX_LIST_ENTRIES);
            entries.iter_mut().for_each(cut_report);
        }
        Value::Object(fields) => fields.values_mut().for_each(cut_report),
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn report_is_cut_at_every_level() {
        let report = |chars, entries, ids| {
            let entry = json!({ "reason": "€".repeat(chars) });
            json!({ "offline": vec![entry; entries], "serving": vec![0; ids] })
        };
        let mut large = report(400, 300, 5000);
        cut_report(&mut large);
        assert!(large == report(333, MAX_LIST_ENTRIES, MAX_NODES));
    }
}
