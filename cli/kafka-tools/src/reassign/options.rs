//! The options of `kafka-reassign-partitions` and the actions they apply to.

use crate::args;
use crate::connect::{BootstrapController, Connection};
use clap::{ArgGroup, Parser};
use std::path::PathBuf;

/// Plan, start, monitor and cancel moves of partition replicas.
#[derive(Debug, Parser)]
#[command(name = "kafka-reassign-partitions")]
#[command(group = ArgGroup::new("action").required(true))]
#[command(mut_arg("bootstrap_controller", |arg| arg.conflicts_with("bootstrap_server")))]
pub struct ReassignArgs {
    #[command(flatten)]
    pub connection: Connection<BootstrapController>,
    /// Print a plan that spreads the topics in --topics-to-move-json-file over --broker-list.
    /// Nothing is moved.
    #[arg(long, group = "action", requires_all = ["topics_to_move_json_file", "broker_list"])]
    pub generate: bool,
    /// Start the moves in --reassignment-json-file.
    #[arg(long, group = "action", requires = "reassignment_json_file")]
    pub execute: bool,
    /// Report the progress of the moves in --reassignment-json-file, and clear the throttles once
    /// all moves are done.
    #[arg(long, group = "action", requires = "reassignment_json_file")]
    pub verify: bool,
    /// Stop the moves in --reassignment-json-file and clear their throttles.
    #[arg(long, group = "action", requires = "reassignment_json_file")]
    pub cancel: bool,
    /// Show the moves that are in progress.
    #[arg(long, group = "action")]
    pub list: bool,
    /// The plan, as printed by --generate. Example: `{"version": 1, "partitions": [{"topic":
    /// "orders", "partition": 0, "replicas": [1,2], "log_dirs": ["any","/data/b"]}]}`. If present,
    /// log_dirs has one entry for each replica: an absolute path, or "any" to let the broker
    /// choose.
    #[arg(long, value_name = "file", conflicts_with_all = ["generate", "list"])]
    pub reassignment_json_file: Option<PathBuf>,
    /// With --generate: the topics to plan for. Example: `{"version": 1, "topics": [{"topic":
    /// "orders"}]}`
    #[arg(long, value_name = "file", conflicts_with_all = args::except(ACTIONS, &["generate"]))]
    pub topics_to_move_json_file: Option<PathBuf>,
    /// With --generate: the brokers to place replicas on.
    #[arg(long, value_name = "id,...", value_delimiter = ',', value_parser = args::parse_id)]
    #[arg(conflicts_with_all = args::except(ACTIONS, &["generate"]), action = clap::ArgAction::Set)]
    pub broker_list: Vec<i32>,
    /// With --generate: ignore racks when placing replicas.
    #[arg(long, conflicts_with_all = args::except(ACTIONS, &["generate"]))]
    pub disable_rack_aware: bool,
    /// With --execute: reject moves that would change a partition's number of replicas.
    #[arg(long, conflicts_with_all = args::except(ACTIONS, &["execute"]))]
    pub disallow_replication_factor_change: bool,
    /// With --execute: proceed while other moves are running. Use it to resubmit a plan with a new
    /// --throttle.
    #[arg(long, conflicts_with_all = args::except(ACTIONS, &["execute"]))]
    pub additional: bool,
    /// With --verify or --cancel: leave the throttles in place.
    #[arg(long, conflicts_with_all = args::except(ACTIONS, &["verify", "cancel"]))]
    pub preserve_throttles: bool,
    /// With --execute: limit the rate of copying between brokers. Use at least 1024. (default: no
    /// limit)
    #[arg(long, value_name = "bytes/s", conflicts_with_all = args::except(ACTIONS, &["execute"]))]
    pub throttle: Option<i64>,
    /// With --execute: limit the rate of copying between one broker's log directories. (default: no
    /// limit)
    #[arg(long, value_name = "bytes/s", conflicts_with_all = args::except(ACTIONS, &["execute"]))]
    pub replica_alter_log_dirs_throttle: Option<i64>,
    /// How long to keep trying to start log directory moves.
    #[arg(long, value_name = "ms", default_value_t = 10_000)]
    #[arg(conflicts_with_all = args::except(ACTIONS, &["execute", "cancel"]))]
    pub timeout: u64,
}

const ACTIONS: &[&str] = &["generate", "execute", "verify", "cancel", "list"];

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args::tests::{parse_line, summary};

    #[test]
    fn each_action_has_its_own_options() {
        let check = |line: &str| parse_line::<ReassignArgs>(line).map_err(summary);
        assert!(check("--list").expect("options").list);
        let args = check("--execute --reassignment-json-file f --throttle 5000").expect("options");
        assert_eq!((args.execute, args.throttle), (true, Some(5000)));
        let assert_rejected =
            |line: &str, expected: &str| assert_eq!(check(line).expect_err(line), expected);
        assert_rejected(
            "--list --verify",
            "the argument '--list' cannot be used with '--verify'",
        );
        assert_rejected(
            "--execute",
            "the following required arguments were not provided: --reassignment-json-file \
             <file>",
        );
        assert_rejected(
            "--list --throttle 5",
            "the argument '--list' cannot be used with '--throttle <bytes/s>'",
        );
    }
}
