//! Parsing shared by the tools that take a JSON input file.

use crate::failure::Failure;
use millrace_client::TopicPartition;
use serde_json::Value;
use std::path::Path;

/// Upper bound on the size of an input file, far above any real partition list.
const MAX_FILE_BYTES: u64 = 64 << 20;

pub fn read(path: &Path) -> Result<String, Failure> {
    let unreadable = |error: std::io::Error| {
        Failure::on_stderr(format!("cannot read {}: {error}", path.display()))
    };
    millrace_admin::text::read_file(path, MAX_FILE_BYTES).map_err(unreadable)
}

/// Returns the entries of the array named `list`, after checking that the file's version is 1 or
/// absent.
pub fn parse_entries(text: &str, list: &str) -> Result<Vec<Value>, String> {
    let json: Value = serde_json::from_str(text)
        .map_err(|error| format!("the file is not valid JSON: {error}"))?;
    let version = match json.get("version") {
        None => 1,
        Some(version) => version.as_i64().ok_or("\"version\" must be a number")?,
    };
    if version != 1 {
        return Err(format!("unsupported \"version\" {version}: expected 1"));
    }
    match json.get(list).and_then(Value::as_array) {
        Some(entries) => Ok(entries.clone()),
        None => Err(format!("the file has no \"{list}\" array")),
    }
}

/// Reads the `topic` and `partition` fields of an entry.
pub fn partition(entry: &Value) -> Result<TopicPartition, String> {
    let missing =
        |field: &str| format!("an entry in \"partitions\" has no valid \"{field}\" field: {entry}");
    let topic = entry
        .get("topic")
        .and_then(Value::as_str)
        .ok_or_else(|| missing("topic"))?;
    let partition = entry
        .get("partition")
        .and_then(Value::as_i64)
        .and_then(|id| i32::try_from(id).ok());
    Ok(TopicPartition::new(
        topic,
        partition.ok_or_else(|| missing("partition"))?,
    ))
}
