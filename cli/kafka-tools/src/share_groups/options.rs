//! The options of `kafka-share-groups` and their valid combinations.

use crate::args;
use crate::connect::Connection;
use crate::consumer_groups::offsets::ResetTarget;
use crate::failure::Failure;
use crate::group_tables::ACTIONS;
use clap::{ArgGroup, Parser};

/// Inspect and delete share groups, and manage their start offsets.
#[derive(Debug, Parser)]
#[command(name = "kafka-share-groups")]
#[command(group = ArgGroup::new("action").required(true))]
#[command(group = ArgGroup::new("scope").multiple(true).args(["topic", "all_topics", "from_file"]))]
pub struct ShareGroupsArgs {
    #[command(flatten)]
    pub connection: Connection,
    /// Time limit for each request, including retries. (default: default.api.timeout.ms, or 30000)
    #[arg(long, value_name = "ms")]
    pub timeout: Option<u64>,
    /// Print the name of every share group.
    #[arg(long, group = "action")]
    pub list: bool,
    /// Show a group's start offsets and lag, or its --members or --state.
    #[arg(long, group = "action", requires = "groups")]
    pub describe: bool,
    /// Remove groups that have no members, along with their delivery state.
    #[arg(
        long,
        group = "action",
        requires = "groups",
        conflicts_with = "all_topics"
    )]
    pub delete: bool,
    /// Remove the delivery state of one group, which has no members, for each --topic.
    #[arg(long, group = "action", requires_all = ["group", "topic"], conflicts_with = "all_topics")]
    pub delete_offsets: bool,
    /// Move the start offsets of one group, which has no members. All later records are delivered,
    /// even those that were accepted before. Nothing changes without --execute.
    #[arg(long, group = "action", requires_all = ["group", "scope", "target"])]
    pub reset_offsets: bool,
    /// The group to act on. Can be repeated with --describe and --delete.
    #[arg(long, value_name = "id", group = "groups", conflicts_with = "list")]
    pub group: Vec<String>,
    /// Describe or delete every share group.
    #[arg(long, group = "groups", conflicts_with_all = ["delete_offsets", "reset_offsets"])]
    pub all_groups: bool,
    /// A topic whose offsets to reset or delete. A reset can be limited to some partitions, as in
    /// orders:0,1,2. Can be repeated.
    #[arg(long, value_name = "topic[:id,...]")]
    #[arg(conflicts_with_all = ["list", "describe", "delete", "all_topics", "from_file"])]
    pub topic: Vec<String>,
    /// With --reset-offsets: select every partition in which the group has delivery state.
    #[arg(long)]
    pub all_topics: bool,
    /// With --describe: show one row for each member.
    #[arg(long, group = "view", conflicts_with_all = args::except(ACTIONS, &["describe"]))]
    pub members: bool,
    /// With --describe: show each partition's start offset and lag. This is the default view.
    #[arg(long = "offsets", group = "view")]
    #[arg(conflicts_with_all = args::except(ACTIONS, &["describe"]))]
    _offsets: bool,
    /// With --describe: show the group's state and coordinator. With --list: add a state column,
    /// and optionally filter by it, as in --state stable,empty.
    #[arg(long, value_name = "state,...")]
    #[arg(group = "view", conflicts_with_all = args::except(ACTIONS, &["describe", "list"]))]
    pub state: Option<Option<String>>,
    /// With --describe: add columns for epochs.
    #[arg(long, conflicts_with_all = args::except(ACTIONS, &["describe"]))]
    pub verbose: bool,
    /// With --reset-offsets: preview the new offsets without applying them. This is the default.
    #[arg(long, conflicts_with_all = ["execute", "delete", "delete_offsets"])]
    pub dry_run: bool,
    /// With --reset-offsets: apply the new offsets.
    #[arg(long)]
    pub execute: bool,
    /// With --reset-offsets: print the new offsets as CSV for --from-file.
    #[arg(long)]
    pub export: bool,
    /// Keep the start offset, or move to the end if there is none.
    #[arg(long = "to-current", group = "target")]
    _to_current: bool,
    #[command(flatten)]
    pub target: ResetTarget,
}

impl ShareGroupsArgs {
    /// Returns the group whose offsets to change.
    pub fn only_group(&self) -> Result<&str, Failure> {
        match &self.group[..] {
            [group] => Ok(group),
            _ => Err(Failure::usage(
                "--reset-offsets and --delete-offsets take only one --group",
            )),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args::tests::parse_line;

    #[test]
    fn options_that_would_change_more_than_they_say_are_rejected() {
        for line in [
            "--delete --group g --topic t",
            "--delete --group g --dry-run",
            "--delete-offsets --group g --topic t --dry-run",
            "--reset-offsets --group g --topic t --all-topics --to-latest",
            "--reset-offsets --group g --topic t --execute",
        ] {
            assert!(parse_line::<ShareGroupsArgs>(line).is_err(), "{line}");
        }
    }
}
