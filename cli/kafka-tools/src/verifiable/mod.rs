//! `kafka-verifiable-producer` and the verifiable consumers: clients that print one line of JSON
//! for each acknowledgment, read and commit, so that a test can check the history.

pub mod consumer;
pub mod producer;
pub mod share_consumer;

use crate::Output;
use crate::failure::Failure;
use bytes::Bytes;
use millrace_process::clock::now_ms;
use serde_json::Value;

/// Prints one event in Kafka's field order: the timestamp, the name, then `fields`. The field
/// values must already be JSON.
fn print_event(out: &mut Output, name: &str, fields: &[(&str, String)]) -> Result<(), Failure> {
    let mut line = format!("{{\"timestamp\":{},\"name\":{}", now_ms(), json(name));
    for (field, value) in fields {
        line.push_str(&format!(",{}:{value}", json(*field)));
    }
    writeln!(out, "{line}}}")?;
    Ok(out.flush()?)
}

fn bytes_to_json(bytes: Option<&Bytes>) -> String {
    match bytes {
        Some(bytes) => json(&*String::from_utf8_lossy(bytes)),
        None => "null".to_owned(),
    }
}

fn json(value: impl Into<Value>) -> String {
    value.into().to_string()
}
