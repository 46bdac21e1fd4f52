//! `kafka-leader-election`: triggers preferred or unclean leader elections.

use crate::connect::{self, Connection};
use crate::failure::{Failure, describe_error};
use crate::{Output, args, json_file};
use clap::{ArgGroup, Parser};
use millrace_client::TopicPartition;
use millrace_client::admin::ElectionType;
use millrace_client::wire::ErrorCode;
use std::collections::BTreeSet;
use std::path::PathBuf;

/// Trigger a leader election for one partition, a list of partitions, or all of them.
#[derive(Debug, Parser)]
#[command(name = "kafka-leader-election")]
#[command(group = ArgGroup::new("scope").required(true))]
struct LeaderElectionArgs {
    #[command(flatten)]
    connection: Connection,
    /// Deprecated alias of --command-config.
    #[arg(long = "admin.config", value_name = "file")]
    admin_config: Option<PathBuf>,
    /// Hold elections for the partitions in this JSON file. Example: `{"partitions": [{"topic":
    /// "orders", "partition": 0}]}`
    #[arg(long, value_name = "file")]
    #[arg(group = "scope", conflicts_with = "partition")]
    path_to_json_file: Option<PathBuf>,
    /// Hold an election for one partition of this topic. Needs --partition.
    #[arg(long, value_name = "name", group = "scope", requires = "partition")]
    topic: Option<String>,
    /// The partition of --topic.
    #[arg(long, value_name = "id")]
    partition: Option<i32>,
    /// Hold an election wherever one is needed. Use exactly one of this option, --topic and
    /// --path-to-json-file.
    #[arg(long, group = "scope", conflicts_with = "partition")]
    all_topic_partitions: bool,
    /// 'preferred' moves leadership to the first replica; 'unclean' continues partitions that have
    /// lost their majority from a surviving replica, which can lose records. Required.
    #[arg(long, value_name = "type", value_parser = parse_election_type)]
    election_type: ElectionType,
}

fn parse_election_type(name: &str) -> Result<ElectionType, &'static str> {
    match name.to_ascii_lowercase().as_str() {
        "preferred" => Ok(ElectionType::Preferred),
        "unclean" => Ok(ElectionType::Unclean),
        _ => Err("expected preferred or unclean"),
    }
}

pub async fn run(args: &[String], out: &mut Output) -> Result<(), Failure> {
    let args: LeaderElectionArgs = args::parse(args)?;
    let (election, partitions) = request_from_args(&args)?;
    let properties = args
        .connection
        .properties_with_alias("admin.config", args.admin_config.as_deref())?;
    let client = args
        .connection
        .client(&properties, connect::ADMIN_CLIENT_ID)?;

    let results = client
        .elect_leaders(election, partitions.as_deref())
        .await
        .map_err(|error| Failure::on_stderr(describe_error(&error)))?;

    let mut elected = Vec::new();
    let mut not_needed = Vec::new();
    let mut failed = Vec::new();
    for (tp, result) in results {
        match result {
            Ok(()) => elected.push(tp.to_string()),
            Err(error) if error.code() == Some(ErrorCode::ElectionNotNeeded) => {
                not_needed.push(tp.to_string());
            }
            Err(error) => failed.push((tp, error)),
        }
    }

    let name = match election {
        ElectionType::Preferred => "PREFERRED",
        ElectionType::Unclean => "UNCLEAN",
    };
    if !elected.is_empty() {
        writeln!(
            out,
            "Successfully completed leader election ({name}) for partitions {}",
            elected.join(", ")
        )?;
    }
    if !not_needed.is_empty() {
        writeln!(
            out,
            "Valid replica already elected for partitions {}",
            not_needed.join(", ")
        )?;
    }
    for (tp, error) in &failed {
        writeln!(
            out,
            "Error completing leader election ({name}) for partition: {tp}: {}",
            describe_error(error)
        )?;
    }

    match failed.len() {
        0 => Ok(()),
        n => Err(Failure::on_stderr(format!(
            "the election failed for {n} partition(s)"
        ))),
    }
}

/// The election type and its partitions (`None` for all partitions).
type ElectionRequest = (ElectionType, Option<Vec<TopicPartition>>);

fn request_from_args(args: &LeaderElectionArgs) -> Result<ElectionRequest, Failure> {
    let election = args.election_type;
    if let Some(path) = args.path_to_json_file.as_deref() {
        let partitions = parse(&json_file::read(path)?).map_err(Failure::on_stderr)?;
        return Ok((election, Some(partitions)));
    }
    let one = args.topic.as_deref().zip(args.partition);
    Ok((
        election,
        one.map(|(topic, id)| vec![TopicPartition::new(topic, id)]),
    ))
}

fn parse(text: &str) -> Result<Vec<TopicPartition>, String> {
    let mut partitions = Vec::new();
    let mut seen = BTreeSet::new();
    for entry in json_file::parse_entries(text, "partitions")? {
        let tp = json_file::partition(&entry)?;
        if !seen.insert(tp.clone()) {
            return Err(format!(
                "partition {tp} is listed more than once in the election file"
            ));
        }
        partitions.push(tp);
    }
    if partitions.is_empty() {
        Err("the election file lists no partitions".to_owned())
    } else {
        Ok(partitions)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args::tests::{parse_line, summary};

    fn check(line: &str) -> Result<ElectionRequest, String> {
        let request = parse_line(line).and_then(|args| request_from_args(&args));
        request.map_err(summary)
    }

    #[test]
    fn partitions_are_selected_by_exactly_one_option() {
        let all = check("--bootstrap-server h:1 --election-type preferred --all-topic-partitions");
        assert_eq!(all, Ok((ElectionType::Preferred, None)));
        let one = check("--bootstrap-server h:1 --election-type UNCLEAN --topic a --partition 2");
        let expected = vec![TopicPartition::new("a", 2)];
        assert_eq!(one, Ok((ElectionType::Unclean, Some(expected))));
        let assert_rejected =
            |line: &str, message: &str| assert_eq!(check(line), Err(message.to_owned()));
        assert_rejected(
            "--topic a --partition 0",
            "the following required arguments were not provided: --election-type <type>",
        );
        assert_rejected(
            "--bootstrap-server h:1 --election-type preferred",
            "the following required arguments were not provided: <--path-to-json-file \
             <file>|--topic <name>|--all-topic-partitions>",
        );
        assert_rejected(
            "--bootstrap-server h:1 --election-type foo --all-topic-partitions",
            "invalid value 'foo' for '--election-type <type>': expected preferred or unclean",
        );
        assert_rejected(
            "--bootstrap-server h:1 --election-type preferred --topic a",
            "the following required arguments were not provided: --partition <id>",
        );
    }

    #[test]
    fn duplicate_or_empty_partition_list_is_rejected() {
        let text = r#"{"partitions":[{"topic":"a","partition":0},{"topic":"a","partition":0}]}"#;
        assert_eq!(
            parse(text),
            Err("partition a-0 is listed more than once in the election file".to_owned())
        );
        assert!(parse(r#"{"partitions":[]}"#).is_err());
    }
}
