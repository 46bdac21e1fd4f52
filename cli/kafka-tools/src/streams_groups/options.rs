//! The options of `kafka-streams-groups` and their valid combinations.

use crate::args;
use crate::connect::Connection;
use crate::consumer_groups::offsets::ResetTarget;
use crate::failure::Failure;
use crate::group_tables::ACTIONS;
use clap::{ArgGroup, Parser};

const SCOPES: [&str; 3] = ["input_topic", "all_input_topics", "from_file"];

/// Inspect and delete streams groups, and manage their offsets and internal topics.
#[derive(Debug, Parser)]
#[command(name = "kafka-streams-groups")]
#[command(group = ArgGroup::new("action").required(true))]
#[command(group = ArgGroup::new("scope").multiple(true).args(SCOPES))]
pub struct StreamsGroupsArgs {
    #[command(flatten)]
    pub connection: Connection,
    /// Time limit for each request, including retries. (default: default.api.timeout.ms, or 30000)
    #[arg(long, value_name = "ms")]
    pub timeout: Option<u64>,
    /// Print the name of every streams group.
    #[arg(long, group = "action")]
    pub list: bool,
    /// Show a group's lag, or its --members or --state.
    #[arg(long, group = "action", requires = "groups")]
    pub describe: bool,
    /// Remove groups that have no members, along with their offsets and topology.
    #[arg(long, group = "action", requires = "groups", conflicts_with_all = SCOPES)]
    pub delete: bool,
    /// Remove the offsets of one stopped application in its input topics.
    #[arg(long, group = "action", requires_all = ["group", "scope"])]
    #[arg(conflicts_with_all = ["all_groups", "from_file"])]
    pub delete_offsets: bool,
    /// Move the offsets of groups that have no members. Nothing changes without --execute.
    #[arg(long, group = "action", requires_all = ["groups", "scope", "target"])]
    pub reset_offsets: bool,
    /// The group to act on, which is the application.id. Can be repeated.
    #[arg(long, value_name = "id", group = "groups", conflicts_with = "list")]
    pub group: Vec<String>,
    /// Act on every streams group.
    #[arg(long, group = "groups")]
    pub all_groups: bool,
    /// An input topic whose offsets to reset or delete, optionally limited to some partitions, as
    /// in orders:0,1,2. Can be repeated.
    #[arg(long, value_name = "topic[:id,...]")]
    #[arg(conflicts_with_all = ["list", "describe", "all_input_topics", "from_file"])]
    pub input_topic: Vec<String>,
    /// Reset or delete the group's committed offsets in every input topic of its topology.
    #[arg(long)]
    pub all_input_topics: bool,
    /// With --reset-offsets --execute: also delete this internal topic. Can be repeated.
    #[arg(long, value_name = "topic", group = "internal")]
    #[arg(conflicts_with_all = args::except(ACTIONS, &["reset_offsets"]))]
    pub delete_internal_topic: Vec<String>,
    /// With --delete, or --reset-offsets --execute: also delete the changelogs and repartition
    /// topics, and thus the application's state.
    #[arg(long, group = "internal")]
    #[arg(conflicts_with_all = args::except(ACTIONS, &["delete", "reset_offsets"]))]
    pub delete_all_internal_topics: bool,
    /// With --describe: show each member and its tasks.
    #[arg(long, group = "view", conflicts_with_all = args::except(ACTIONS, &["describe"]))]
    pub members: bool,
    /// With --describe: show the lag in input and repartition topics. This is the default view.
    #[arg(long = "offsets", group = "view")]
    #[arg(conflicts_with_all = args::except(ACTIONS, &["describe"]))]
    _offsets: bool,
    /// With --describe: show the group's state and coordinator. With --list: add a state column,
    /// and optionally filter by it, as in --state stable,notready.
    #[arg(long, value_name = "state,...")]
    #[arg(group = "view", conflicts_with_all = args::except(ACTIONS, &["describe", "list"]))]
    pub state: Option<Option<String>>,
    /// With --describe: add epochs, offsets and target assignments.
    #[arg(long, conflicts_with_all = args::except(ACTIONS, &["describe"]))]
    pub verbose: bool,
    /// With --reset-offsets: preview the new offsets without committing them. This is the default.
    #[arg(long, conflicts_with_all = ["execute", "delete", "delete_offsets"])]
    pub dry_run: bool,
    /// With --reset-offsets: commit the new offsets.
    #[arg(long)]
    pub execute: bool,
    /// With --reset-offsets: print the new offsets as CSV for --from-file.
    #[arg(long)]
    pub export: bool,
    /// Keep the committed offset, or move to the end if there is none.
    #[arg(long = "to-current", group = "target")]
    _to_current: bool,
    #[command(flatten)]
    pub target: ResetTarget,
}

impl StreamsGroupsArgs {
    /// Checks the combinations that clap cannot express.
    pub fn validate(&self) -> Result<(), Failure> {
        if self.describe && matches!(self.state, Some(Some(_))) {
            return Err(Failure::usage("--state takes a value only with --list"));
        }
        if self.reset_offsets && self.deletes_topics() && !self.execute {
            return Err(Failure::usage(
                "a reset that deletes internal topics needs --execute",
            ));
        }
        Ok(())
    }

    pub fn deletes_topics(&self) -> bool {
        self.delete_all_internal_topics || !self.delete_internal_topic.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args::tests::parse_line;

    #[test]
    fn options_that_would_change_more_than_they_say_are_rejected() {
        let is_valid = |options: &str| {
            let line = format!("--bootstrap-server h:1 --group g {options}");
            parse_line::<StreamsGroupsArgs>(&line).is_ok_and(|args| args.validate().is_ok())
        };

        assert!(is_valid("--delete --delete-all-internal-topics"));
        for options in [
            "--delete --input-topic t",
            "--delete --dry-run",
            "--delete --delete-internal-topic t",
            "--delete-offsets --input-topic t --all-input-topics",
            "--reset-offsets --all-input-topics --execute",
            "--reset-offsets --all-input-topics --to-latest --delete-all-internal-topics",
        ] {
            assert!(!is_valid(options), "{options}");
        }
    }
}
