//! `kafka-delete-records`: advances the log start offsets of the partitions listed in a JSON file.

use crate::connect::Connection;
use crate::failure::{Failure, describe_error, mark_failed};
use crate::{Output, args, json_file};
use clap::Parser;
use millrace_client::TopicPartition;
use serde_json::Value;
use std::collections::BTreeSet;
use std::path::PathBuf;

/// Delete all records below a given offset in each listed partition.
#[derive(Debug, Parser)]
#[command(name = "kafka-delete-records")]
struct DeleteRecordsArgs {
    #[command(flatten)]
    connection: Connection,
    /// Partitions and their new start offsets; -1 deletes up to the high watermark. Required.
    /// Example: `{"version": 1, "partitions": [{"topic": "orders", "partition": 0, "offset":
    /// 500}]}`
    #[arg(long, value_name = "file")]
    offset_json_file: PathBuf,
}

pub async fn run(args: &[String], out: &mut Output) -> Result<(), Failure> {
    let args: DeleteRecordsArgs = args::parse(args)?;
    let path = &args.offset_json_file;
    let offsets = parse(&json_file::read(path)?).map_err(Failure::on_stderr)?;
    let client = args.connection.admin_client()?;
    writeln!(out, "Executing records delete operation")?;
    let deleted = client.delete_records(&offsets).await?;
    writeln!(out, "Records delete operation completed:")?;
    for (partition, result) in deleted {
        match result {
            Ok(low_watermark) => writeln!(
                out,
                "partition: {partition}\tlow_watermark: {low_watermark}"
            )?,
            Err(error) => {
                mark_failed();
                let error = describe_error(&error);
                writeln!(out, "partition: {partition}\terror: {error}")?;
            }
        }
    }
    Ok(())
}

fn parse(text: &str) -> Result<Vec<(TopicPartition, i64)>, String> {
    let partitions = json_file::parse_entries(text, "partitions")?;
    let mut offsets = Vec::new();
    let mut seen = BTreeSet::new();
    for entry in &partitions {
        let missing = |field: &str| {
            format!("an entry in \"partitions\" has no valid \"{field}\" field: {entry}")
        };
        let partition = json_file::partition(entry)?;
        let offset = entry
            .get("offset")
            .and_then(Value::as_i64)
            .ok_or_else(|| missing("offset"))?;
        if !seen.insert(partition.clone()) {
            return Err(format!(
                "partition {partition} is listed more than once in the offsets file"
            ));
        }
        offsets.push((partition, offset));
    }
    Ok(offsets)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_partitions_and_offsets() {
        let text =
            r#"{"partitions": [{"topic": "a", "partition": 1, "offset": -1}], "version": 1}"#;
        assert_eq!(parse(text), Ok(vec![(TopicPartition::new("a", 1), -1)]));
    }

    #[test]
    fn invalid_file_is_rejected_with_reason() {
        let check = |text: &str, expected: &str| {
            let error = parse(text).expect_err("invalid file");
            assert!(error.starts_with(expected), "{error}");
        };
        check("x", "the file is not valid JSON");
        check(r#"{"x":[]}"#, "the file has no \"partitions\" array");
        check(r#"{"version":2}"#, "unsupported \"version\" 2");
        check(
            r#"{"partitions":[{"topic":"a","partition":0}]}"#,
            "an entry in \"partitions\" has no valid \"offset\" field",
        );
        let duplicated = r#"{"partitions":[{"topic":"a","partition":0,"offset":1},{"topic":"a","partition":0,"offset":1}]}"#;
        check(
            duplicated,
            "partition a-0 is listed more than once in the offsets file",
        );
    }
}
