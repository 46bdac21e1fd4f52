//! `kafka-transactions`: lists and describes transactions and producers, and finds and aborts
//! hanging transactions (KIP-664).

mod abort;
mod describe;
mod hanging;

use crate::args::{Args, ToolSpec, value};
use crate::failure::{Failure, message};
use crate::{Output, connect};
use millrace_client::{Error, TopicPartition};
use std::str::FromStr;

const SPEC: ToolSpec = ToolSpec {
    about: "Inspect transactions and producers, and end transactions that block consumers.\nusage: \
         kafka-transactions --bootstrap-server HOST:PORT COMMAND [options]\n\nCommands:\n  \
         list                        List the transactional IDs.\n  \
         describe                    Show the transaction of one transactional ID.\n  \
         describe-producers          Show the producers that a partition knows.\n  \
         find-hanging                Find open transactions that no coordinator will end.\n  \
         abort                       Abort a hanging transaction in one partition.\n  \
         forceTerminateTransaction   Fence a producer and abort its transaction.\n",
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
            "duration-filter",
            "ms",
            "With list: show only transactions that started longer ago than this.",
        ),
        value(
            "transactional-id-pattern",
            "regex",
            "With list: show only transactional IDs that match.",
        ),
        value(
            "transactional-id",
            "id",
            "With describe or forceTerminateTransaction: the transactional ID.",
        ),
        value(
            "transactionalId",
            "id",
            "With forceTerminateTransaction: same as --transactional-id.",
        ),
        value(
            "topic",
            "name",
            "With describe-producers, find-hanging or abort: the topic.",
        ),
        value("partition", "number", "The partition of --topic."),
        value(
            "broker-id",
            "id",
            "With describe-producers or find-hanging: query the replicas on this broker instead of \
             the leaders.",
        ),
        value(
            "max-transaction-timeout",
            "minutes",
            "With find-hanging: skip producers that have written more recently. (default: 15)",
        ),
        value(
            "start-offset",
            "offset",
            "With abort: the transaction's first offset, as shown by find-hanging.",
        ),
        value(
            "producer-id",
            "id",
            "With abort, instead of --start-offset: the marker's producer ID. Needs \
             --producer-epoch and --coordinator-epoch.",
        ),
        value(
            "producer-epoch",
            "epoch",
            "With --producer-id: the marker's producer epoch.",
        ),
        value(
            "coordinator-epoch",
            "epoch",
            "With --producer-id: the marker's coordinator epoch.",
        ),
    ],
};

const COMMON_OPTIONS: &[&str] = &["bootstrap-server", "command-config"];
const TERMINATE_OPTIONS: &[&str] = &["transactionalId", "transactional-id"];

/// Each command and its own options.
const COMMANDS: [(&str, &[&str]); 7] = [
    ("list", &["duration-filter", "transactional-id-pattern"]),
    ("describe", &["transactional-id"]),
    ("describe-producers", &["topic", "partition", "broker-id"]),
    (
        "find-hanging",
        &["topic", "partition", "broker-id", "max-transaction-timeout"],
    ),
    (
        "abort",
        &[
            "topic",
            "partition",
            "start-offset",
            "producer-id",
            "producer-epoch",
            "coordinator-epoch",
        ],
    ),
    ("forceTerminateTransaction", TERMINATE_OPTIONS),
    ("force-terminate", TERMINATE_OPTIONS),
];

pub async fn run(args: &[String], out: &mut Output) -> Result<(), Failure> {
    let (command, args) = parse(args)?;
    let properties = connect::properties_file(&args, "command-config")?;
    let client = connect::client(
        args.value("bootstrap-server")?,
        &properties,
        "adminclient-1",
    )?;
    let table = match command {
        "list" => describe::list(&client, &args).await?,
        "describe" => describe::transaction(&client, &args).await?,
        "describe-producers" => describe::producers(&client, &args).await?,
        "find-hanging" => hanging::find(&client, &args).await?,
        "abort" => return abort::write_marker(&client, &args).await,
        _ => return abort::force_terminate(&client, &args).await,
    };
    Ok(write!(out, "{table}")?)
}

fn parse(args: &[String]) -> Result<(&'static str, Args), Failure> {
    let long_form = |arg: &String| match arg.as_str() {
        "-h" => "--help".to_owned(),
        "-v" => "--version".to_owned(),
        _ => arg.clone(),
    };
    let args: Vec<String> = args.iter().map(long_form).collect();
    let (command, args) = SPEC.parse_command(&args, &COMMANDS.map(|(name, _)| name))?;
    let Some((command, options)) = COMMANDS
        .into_iter()
        .find(|(name, _)| Some(*name) == command)
    else {
        return Err(Failure::on_stderr("missing command; see --help"));
    };
    args.require(&["bootstrap-server"])?;
    // Ignoring an option would be misleading, as in `abort --transactional-id`.
    let mut given = SPEC
        .options
        .iter()
        .map(|option| option.name)
        .filter(|name| args.has(name));
    match given.find(|name| !COMMON_OPTIONS.contains(name) && !options.contains(name)) {
        Some(name) => Err(args.usage(format!("{command} does not take --{name}"))),
        None => Ok((command, args)),
    }
}

fn missing(args: &Args, name: &str) -> Failure {
    args.usage(format!("missing required option --{name}"))
}

fn required_text<'a>(args: &'a Args, name: &str) -> Result<&'a str, Failure> {
    args.value(name)?.ok_or_else(|| missing(args, name))
}

fn required_number<T: FromStr>(args: &Args, name: &str) -> Result<T, Failure> {
    args.number(name)?.ok_or_else(|| missing(args, name))
}

fn required_partition(args: &Args) -> Result<TopicPartition, Failure> {
    let topic = required_text(args, "topic")?;
    Ok(TopicPartition::new(
        topic,
        required_number(args, "partition")?,
    ))
}

/// Returns a function that turns a client error into the failure of `action`.
fn cannot(action: impl std::fmt::Display) -> impl FnOnce(Error) -> Failure {
    move |error| Failure::on_stderr(format!("cannot {action}: {}", message(&error)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(line: &str) -> Result<&'static str, String> {
        let args: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
        let first_line = |failure: Failure| failure.stderr.lines().take(1).collect();
        parse(&args).map(|(command, _)| command).map_err(first_line)
    }

    #[test]
    fn each_command_takes_only_its_own_options() {
        let rejected = |text: &str| Err(text.to_owned());
        assert_eq!(
            check("--bootstrap-server h:1 list --duration-filter -1"),
            Ok("list")
        );
        assert_eq!(
            check("--bootstrap-server h:1 abort --transactional-id t"),
            rejected("abort does not take --transactional-id")
        );
        assert_eq!(
            check("list"),
            rejected("missing required option --bootstrap-server")
        );
        assert_eq!(
            check("--bootstrap-server h:1"),
            rejected("missing command; see --help")
        );
    }
}
