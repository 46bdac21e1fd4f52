//! The options of `kafka-topics` and their valid combinations.

use crate::args;
use crate::connect::{Connection, ZooKeeper};
use crate::failure::Failure;
use clap::{ArgGroup, Args, Parser};

const ACTIONS: &[&str] = &["create", "alter", "list", "describe", "delete"];

/// Manage topics and inspect their partitions.
#[derive(Debug, Parser)]
#[command(name = "kafka-topics")]
#[command(group = ArgGroup::new("action").required(true))]
#[command(group = ArgGroup::new("selection").multiple(true).args(["topic", "topic_id"]))]
pub struct TopicsArgs {
    #[command(flatten)]
    pub connection: Connection<ZooKeeper>,
    /// Print topic names, one on each line.
    #[arg(long, group = "action")]
    pub list: bool,
    /// Add the topic named by --topic.
    #[arg(long, group = "action", requires = "topic")]
    pub create: bool,
    /// Remove the topics that match --topic, with all their records.
    #[arg(long, group = "action", requires = "topic")]
    pub delete: bool,
    /// Raise a topic's partition count to --partitions. Use kafka-configs to change its configs.
    #[arg(long, group = "action", requires_all = ["topic", "partitions"])]
    pub alter: bool,
    /// Show each topic's configs and each partition's leader, replicas and ISR.
    #[arg(long, group = "action")]
    pub describe: bool,
    /// The topic to act on. Every action but --create treats it as a regular expression.
    #[arg(long, value_name = "name")]
    pub topic: Option<String>,
    /// With --describe: select the topic by ID instead of by name.
    #[arg(long, value_name = "uuid", conflicts_with_all = args::except(ACTIONS, &["describe"]))]
    pub topic_id: Option<String>,
    /// With --create: set a topic config. Can be repeated.
    #[arg(long, value_name = "key=value", conflicts_with_all = args::except(ACTIONS, &["create"]))]
    pub config: Vec<String>,
    /// Rejected; use kafka-configs --alter --delete-config.
    #[arg(long, value_name = "key")]
    delete_config: Vec<String>,
    /// With --create: the partition count (default: num.partitions). With --alter: the new total.
    /// Adding partitions changes which partition a key maps to, so records with the same key may be
    /// read out of order.
    #[arg(long, value_name = "count")]
    #[arg(conflicts_with_all = args::except(ACTIONS, &["create", "alter"]))]
    pub partitions: Option<i32>,
    /// With --create: replicas of each partition. (default: default.replication.factor)
    #[arg(long, value_name = "count", conflicts_with_all = args::except(ACTIONS, &["create"]))]
    pub replication_factor: Option<i16>,
    /// With --create or --alter: place replicas by hand. Commas separate partitions and colons
    /// separate brokers, as in 1:2,2:3.
    #[arg(long, value_name = "id:id,...")]
    #[arg(conflicts_with_all = args::except(ACTIONS, &["create", "alter"]))]
    pub replica_assignment: Option<String>,
    /// With --alter, --delete or --describe: succeed even if no topic matches.
    #[arg(long, requires = "selection", conflicts_with_all = ["create", "list"])]
    pub if_exists: bool,
    /// With --create: succeed even if the name is already taken.
    #[arg(long, conflicts_with_all = args::except(ACTIONS, &["create"]))]
    pub if_not_exists: bool,
    /// With --list or --describe: skip internal topics such as __consumer_offsets.
    #[arg(long, conflicts_with_all = args::except(ACTIONS, &["list", "describe"]))]
    pub exclude_internal: bool,
    /// With --describe: how many partitions to request at a time. (default: 2000)
    #[arg(long, value_name = "count")]
    pub partition_size_limit_per_response: Option<i32>,
    #[command(flatten)]
    pub filter: DescribeFilter,
}

/// Selects which topic and partition lines are printed.
#[derive(Clone, Copy, Debug, Default, Args)]
#[group(multiple = false)]
pub struct DescribeFilter {
    /// With --describe: only topics with non-default configs, without their partitions.
    #[arg(long = "topics-with-overrides")]
    #[arg(conflicts_with_all = args::except(ACTIONS, &["describe"]))]
    pub only_overridden: bool,
    /// With --describe: only partitions with a replica that is out of sync.
    #[arg(long = "under-replicated-partitions")]
    #[arg(conflicts_with_all = args::except(ACTIONS, &["describe"]))]
    pub only_under_replicated: bool,
    /// With --describe: only partitions without a live leader.
    #[arg(long = "unavailable-partitions")]
    #[arg(conflicts_with_all = args::except(ACTIONS, &["describe"]))]
    pub only_unavailable: bool,
    /// With --describe: only partitions whose ISR is smaller than min.insync.replicas.
    #[arg(long = "under-min-isr-partitions")]
    #[arg(conflicts_with_all = args::except(ACTIONS, &["describe"]))]
    pub only_under_min_isr: bool,
    /// With --describe: only partitions whose ISR is exactly min.insync.replicas.
    #[arg(long = "at-min-isr-partitions")]
    #[arg(conflicts_with_all = args::except(ACTIONS, &["describe"]))]
    pub only_at_min_isr: bool,
}

pub fn validate(args: &TopicsArgs) -> Result<(), Failure> {
    if !args.delete_config.is_empty() {
        return Err(Failure::usage(
            "--delete-config is not supported; use kafka-configs --alter --delete-config",
        ));
    }
    let has_counts = args.partitions.is_some() || args.replication_factor.is_some();
    if args.create && args.replica_assignment.is_some() && has_counts {
        return Err(Failure::usage(
            "--replica-assignment cannot be combined with --partitions or --replication-factor",
        ));
    }
    Ok(())
}

/// Parses each `--config name=value`, trimming whitespace. If a name is repeated, the last value
/// wins.
pub fn parse_configs(args: &TopicsArgs) -> Result<Vec<(String, Option<String>)>, String> {
    let mut configs: Vec<(String, Option<String>)> = Vec::new();
    for config in &args.config {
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
    use crate::args::tests::{parse_line, summary};

    fn usage_error(line: &str) -> String {
        summary(parse_line::<TopicsArgs>(line).expect_err(line))
    }

    #[test]
    fn invalid_option_combinations_are_rejected() {
        assert_eq!(
            usage_error("--bootstrap-server h:1 --list --describe"),
            "the argument '--list' cannot be used with '--describe'"
        );
        assert_eq!(
            usage_error("--bootstrap-server h:1 --create"),
            "the following required arguments were not provided: --topic <name>"
        );
        assert_eq!(
            usage_error("--bootstrap-server h:1 --list --partitions 2"),
            "the argument '--list' cannot be used with '--partitions <count>'"
        );
        assert_eq!(
            usage_error("--bootstrap-server h:1 --alter --topic t"),
            "the following required arguments were not provided: --partitions <count>"
        );
        assert_eq!(usage_error("--foo"), "unexpected argument '--foo' found");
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
