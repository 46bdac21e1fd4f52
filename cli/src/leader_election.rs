//! `kafka-leader-election`: triggers preferred or unclean leader elections.

use crate::args::{Args, ToolSpec, flag, value};
use crate::failure::{Failure, describe_error};
use crate::{Output, connect, json_file};
use millrace_client::TopicPartition;
use millrace_client::admin::ElectionType;
use millrace_client::wire::ErrorCode;
use std::collections::BTreeSet;

const SPEC: ToolSpec = ToolSpec {
    about: "Trigger a leader election for one partition, a list of partitions, or all of them.",
    options: &[
        value(
            "bootstrap-server",
            "host:port,...",
            "Brokers to contact first, separated by commas. Required.",
        ),
        value(
            "command-config",
            "file",
            "Read client settings from this properties file.",
        ),
        value(
            "admin.config",
            "file",
            "Deprecated alias of --command-config.",
        ),
        value(
            "path-to-json-file",
            "file",
            "Hold elections for the partitions in this JSON file. Example:\n{\"partitions\": \
             [{\"topic\": \"orders\", \"partition\": 0}]}",
        ),
        value(
            "topic",
            "name",
            "Hold an election for one partition of this topic. Needs --partition.",
        ),
        value("partition", "id", "The partition of --topic."),
        flag(
            "all-topic-partitions",
            "Hold an election wherever one is needed. Use exactly one of this option, --topic and \
             --path-to-json-file.",
        ),
        value(
            "election-type",
            "type",
            "'preferred' moves leadership to the first replica; 'unclean' continues partitions \
             that have lost their majority from a surviving replica, which can lose records. \
             Required.",
        ),
    ],
};

pub async fn run(args: &[String], out: &mut Output) -> Result<(), Failure> {
    let args = SPEC.parse(args)?;
    let (election, partitions) = request_from_args(&args)?;
    connect::warn_if_deprecated(&args, "admin.config", "command-config");
    let mut properties = connect::properties_file(&args, "admin.config")?;
    properties.extend(connect::properties_file(&args, "command-config")?);
    let client = connect::client(
        args.value("bootstrap-server")?,
        &properties,
        "adminclient-1",
    )?;
    let results = client.elect_leaders(election, partitions.as_deref()).await;
    let results = results.map_err(|error| Failure::on_stderr(describe_error(&error)))?;
    let (mut elected, mut not_needed, mut failed) = (Vec::new(), Vec::new(), Vec::new());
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

fn request_from_args(args: &Args) -> Result<ElectionRequest, Failure> {
    let required = ["bootstrap-server", "election-type"];
    let missing: Vec<&str> = required.into_iter().filter(|n| !args.has(n)).collect();
    if !missing.is_empty() {
        let missing = missing.join(", --");
        return Err(Failure::on_stderr(format!(
            "missing required options: --{missing}"
        )));
    }
    let selectors = ["topic", "all-topic-partitions", "path-to-json-file"];
    if selectors
        .iter()
        .filter(|selector| args.has(selector))
        .count()
        != 1
    {
        let selectors = selectors.join(", --");
        return Err(Failure::on_stderr(format!(
            "expected exactly one of --{selectors}"
        )));
    }
    match (args.has("topic"), args.has("partition")) {
        (true, false) => {
            return Err(Failure::on_stderr("--topic needs --partition"));
        }
        (false, true) => {
            return Err(Failure::on_stderr("--partition needs --topic"));
        }
        _ => {}
    }
    let type_name = args.value("election-type")?.unwrap_or_default();
    let election = match type_name.to_ascii_lowercase().as_str() {
        "preferred" => ElectionType::Preferred,
        "unclean" => ElectionType::Unclean,
        _ => {
            return Err(Failure::on_stderr(format!(
                "invalid value '{type_name}' for --election-type: expected preferred or unclean"
            )));
        }
    };
    if let Some(path) = args.value("path-to-json-file")? {
        let partitions = parse(&json_file::read(path)?).map_err(Failure::on_stderr)?;
        return Ok((election, Some(partitions)));
    }
    let partition: Option<i32> = args.number("partition")?;
    let topic = args.value("topic")?;
    let one = topic.zip(partition);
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
    match partitions.is_empty() {
        true => Err("the election file lists no partitions".to_owned()),
        false => Ok(partitions),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(line: &str) -> Result<ElectionRequest, String> {
        let args: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
        let request = SPEC.parse(&args).and_then(|args| request_from_args(&args));
        request.map_err(|failure| failure.stderr)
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
            "missing required options: --bootstrap-server, --election-type",
        );
        assert_rejected(
            "--bootstrap-server h:1 --election-type preferred",
            "expected exactly one of --topic, --all-topic-partitions, --path-to-json-file",
        );
        assert_rejected(
            "--bootstrap-server h:1 --election-type foo --all-topic-partitions",
            "invalid value 'foo' for --election-type: expected preferred or unclean",
        );
        assert_rejected(
            "--bootstrap-server h:1 --election-type preferred --topic a",
            "--topic needs --partition",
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
