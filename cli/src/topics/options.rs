//! The options of `kafka-topics` and their valid combinations.

use crate::args::{Args, ToolSpec, flag, value};
use crate::failure::Failure;

const ACTIONS: [&str; 5] = ["create", "alter", "list", "describe", "delete"];

const PARTITION_FILTERS: [&str; 4] = [
    "under-replicated-partitions",
    "under-min-isr-partitions",
    "at-min-isr-partitions",
    "unavailable-partitions",
];

pub const SPEC: ToolSpec = ToolSpec {
    about: "Manage topics and inspect their partitions.",
    options: &[
        value(
            "bootstrap-server",
            "host:port,...",
            "Brokers to contact first, separated by commas. Required.",
        ),
        value(
            "zookeeper",
            "host:port,...",
            "Obsolete; use --bootstrap-server. The value is ignored and localhost:9092 is used.",
        ),
        value(
            "command-config",
            "file",
            "Read client settings from this properties file.",
        ),
        flag("list", "Print topic names, one on each line."),
        flag("create", "Add the topic named by --topic."),
        flag(
            "delete",
            "Remove the topics that match --topic, with all their records.",
        ),
        flag(
            "alter",
            "Raise a topic's partition count to --partitions. Use kafka-configs to change its \
             configs.",
        ),
        flag(
            "describe",
            "Show each topic's configs and each partition's leader, replicas and ISR.",
        ),
        value(
            "topic",
            "name",
            "The topic to act on. Every action but --create treats it as a regular expression.",
        ),
        value(
            "topic-id",
            "uuid",
            "With --describe: select the topic by ID instead of by name.",
        ),
        value(
            "config",
            "key=value",
            "With --create: set a topic config. Can be repeated.",
        ),
        value(
            "delete-config",
            "key",
            "Ignored; use kafka-configs --alter --delete-config.",
        ),
        value(
            "partitions",
            "count",
            "With --create: the partition count (default: num.partitions). With --alter: the new \
             total. Adding partitions changes which partition a key maps to, so records with the \
             same key may be read out of order.",
        ),
        value(
            "replication-factor",
            "count",
            "With --create: replicas of each partition. (default: default.replication.factor)",
        ),
        value(
            "replica-assignment",
            "id:id,...",
            "With --create or --alter: place replicas by hand. Commas separate partitions and \
             colons separate brokers, as in 1:2,2:3.",
        ),
        flag(
            "under-replicated-partitions",
            "With --describe: only partitions with a replica that is out of sync.",
        ),
        flag(
            "unavailable-partitions",
            "With --describe: only partitions without a live leader.",
        ),
        flag(
            "under-min-isr-partitions",
            "With --describe: only partitions whose ISR is smaller than min.insync.replicas.",
        ),
        flag(
            "at-min-isr-partitions",
            "With --describe: only partitions whose ISR is exactly min.insync.replicas.",
        ),
        flag(
            "topics-with-overrides",
            "With --describe: only topics with non-default configs, without their partitions.",
        ),
        flag(
            "if-exists",
            "With --alter, --delete or --describe: succeed even if no topic matches.",
        ),
        flag(
            "if-not-exists",
            "With --create: succeed even if the name is already taken.",
        ),
        flag(
            "exclude-internal",
            "With --list or --describe: skip internal topics such as __consumer_offsets.",
        ),
        value(
            "partition-size-limit-per-response",
            "count",
            "With --describe: how many partitions to request at a time. (default: 2000)",
        ),
    ],
};

pub fn action(args: &Args) -> &'static str {
    let given = ACTIONS.into_iter().find(|action| args.has(action));
    given.unwrap_or_default()
}

pub fn validate(args: &Args) -> Result<(), Failure> {
    if ACTIONS
        .into_iter()
        .filter(|action| args.has(action))
        .count()
        != 1
    {
        return Err(
            args.usage("expected exactly one of --list, --describe, --create, --alter or --delete")
        );
    }
    if !args.has("bootstrap-server") && !args.has("zookeeper") {
        return Err(Failure::on_stderr(
            "missing required option --bootstrap-server",
        ));
    }
    if args.has("describe") && args.has("if-exists") && !args.has("topic-id") {
        args.require(&["topic"])?;
    }
    if !args.has("list") && !args.has("describe") {
        args.require(&["topic"])?;
    }
    if args.has("create") && args.has("replica-assignment") {
        args.forbid("replica-assignment", &["partitions", "replication-factor"])?;
    }
    if args.has("alter") {
        args.forbid("config", &["alter"])?;
        args.require(&["partitions"])?;
    }
    let only_with = |option: &str, allowed: &[&str]| {
        let forbidden: Vec<&str> = ACTIONS
            .into_iter()
            .filter(|action| !allowed.contains(action))
            .collect();
        args.forbid(option, &forbidden)
    };
    only_with("config", &["create"])?;
    only_with("partitions", &["create", "alter"])?;
    only_with("replication-factor", &["create"])?;
    only_with("replica-assignment", &["create", "alter"])?;
    only_with("topic-id", &["describe"])?;
    only_with("if-exists", &["alter", "delete", "describe"])?;
    only_with("if-not-exists", &["create"])?;
    only_with("exclude-internal", &["list", "describe"])?;
    only_with("topics-with-overrides", &["describe"])?;
    for filter in PARTITION_FILTERS {
        only_with(filter, &["describe"])?;
        let others: Vec<&str> = PARTITION_FILTERS
            .into_iter()
            .filter(|other| *other != filter)
            .collect();
        args.forbid(filter, &others)?;
        args.forbid(filter, &["topics-with-overrides"])?;
    }
    Ok(())
}

/// Parses each `--config name=value`, trimming whitespace. If a name is repeated, the last value
/// wins.
pub fn parse_configs(args: &Args) -> Result<Vec<(String, Option<String>)>, String> {
    let mut configs: Vec<(String, Option<String>)> = Vec::new();
    for config in args.values("config") {
        let Some((name, value)) = config.split_once('=') else {
            return Err("invalid value for --config: expected key=value".to_owned());
        };
        let name = name.trim();
        configs.retain(|(known, _)| known != name);
        configs.push((name.to_owned(), Some(value.trim().to_owned())));
    }
    Ok(configs)
}

/// Parses `1:2,2:3` into the brokers of each partition. All partitions must have the same number of
/// replicas.
pub fn parse_assignment(text: &str) -> Result<Vec<Vec<i32>>, String> {
    let mut assignment: Vec<Vec<i32>> = Vec::new();
    for partition in text.split(',') {
        let mut brokers: Vec<i32> = Vec::new();
        for broker in partition.split(':') {
            let id = broker.trim().parse().map_err(|_| {
                format!(
                    "invalid broker ID '{}' in --replica-assignment",
                    broker.trim()
                )
            })?;
            if brokers.contains(&id) {
                return Err(format!(
                    "--replica-assignment names broker {id} twice for one partition"
                ));
            }
            brokers.push(id);
        }
        if assignment
            .first()
            .is_some_and(|first| first.len() != brokers.len())
        {
            return Err(format!(
                "--replica-assignment: partition {} has replicas {brokers:?}, but needs as many as \
                 partition 0",
                assignment.len()
            ));
        }
        assignment.push(brokers);
    }
    Ok(assignment)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn usage_error(line: &str) -> String {
        let args: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
        let failure = SPEC
            .parse(&args)
            .and_then(|args| validate(&args))
            .expect_err("invalid options");
        failure.stderr.lines().next().unwrap_or_default().to_owned()
    }

    #[test]
    fn invalid_option_combinations_are_rejected() {
        assert_eq!(
            usage_error("--bootstrap-server h:1 --list --describe"),
            "expected exactly one of --list, --describe, --create, --alter or --delete"
        );
        assert_eq!(
            usage_error("--list"),
            "missing required option --bootstrap-server"
        );
        assert_eq!(
            usage_error("--bootstrap-server h:1 --create"),
            "missing required option --topic"
        );
        assert_eq!(
            usage_error("--bootstrap-server h:1 --list --partitions 2"),
            "--partitions cannot be combined with --list"
        );
        assert_eq!(
            usage_error("--bootstrap-server h:1 --alter --topic t"),
            "missing required option --partitions"
        );
        assert_eq!(usage_error("--foo"), "unknown option --foo; see --help");
    }

    #[test]
    fn replica_assignment_lists_brokers_by_partition() {
        assert_eq!(
            parse_assignment("1:2,2:3"),
            Ok(vec![vec![1, 2], vec![2, 3]])
        );
        assert_eq!(
            parse_assignment("1:1"),
            Err("--replica-assignment names broker 1 twice for one partition".to_owned())
        );
        assert_eq!(
            parse_assignment("1:2,3"),
            Err("--replica-assignment: partition 1 has replicas [3], but needs as many as partition 0".to_owned())
        );
        assert_eq!(
            parse_assignment("x"),
            Err("invalid broker ID 'x' in --replica-assignment".to_owned())
        );
    }
}
