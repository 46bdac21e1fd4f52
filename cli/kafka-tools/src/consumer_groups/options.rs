//! The options of `kafka-consumer-groups` and their valid combinations.

use super::offsets::ResetTarget;
use crate::args;
use crate::connect::Connection;
use crate::failure::Failure;
use clap::{ArgGroup, Parser};
use millrace_client::admin::GroupState;

/// Inspect and delete consumer groups, and manage their committed offsets.
#[derive(Debug, Parser)]
#[command(name = "kafka-consumer-groups")]
#[command(group = ArgGroup::new("action").required(true))]
#[command(group = ArgGroup::new("scope").multiple(true).args(["topic", "all_topics", "from_file"]))]
pub struct ConsumerGroupsArgs {
    #[command(flatten)]
    pub connection: Connection,
    /// Time limit for each request, including retries. (default: default.api.timeout.ms, or 30000)
    #[arg(long, value_name = "ms")]
    pub timeout: Option<u64>,
    /// Print the name of every consumer group.
    #[arg(long, group = "action")]
    pub list: bool,
    /// Show a group's offsets and lag, or its --members or --state.
    #[arg(long, group = "action", requires = "groups")]
    pub describe: bool,
    /// Remove groups that have no members, along with their committed offsets.
    #[arg(long, group = "action", requires = "groups")]
    pub delete: bool,
    /// Remove one group's committed offsets for each --topic.
    #[arg(long, group = "action", requires_all = ["group", "topic"], conflicts_with = "all_groups")]
    pub delete_offsets: bool,
    /// Move the committed offsets of groups that have no members. Select partitions with --topic or
    /// --all-topics, and a position with --to-earliest, --to-latest, --to-current, --to-offset,
    /// --to-datetime, --by-duration or --shift-by; --from-file supplies both. Nothing changes
    /// without --execute.
    #[arg(long, group = "action", requires_all = ["groups", "scope", "target"])]
    pub reset_offsets: bool,
    /// Check a subscription pattern for syntax errors, without contacting a broker.
    #[arg(long, value_name = "regex", group = "action")]
    pub validate_regex: Option<String>,
    /// The group to act on. Can be repeated.
    #[arg(long, value_name = "id", group = "groups", conflicts_with = "list")]
    pub group: Vec<String>,
    /// Act on every consumer group.
    #[arg(long, group = "groups")]
    pub all_groups: bool,
    /// A topic whose offsets to reset or delete, optionally limited to some partitions, as in
    /// orders:0,1,2. Can be repeated.
    #[arg(long, value_name = "topic[:id,...]", conflicts_with_all = ["list", "describe"])]
    pub topic: Vec<String>,
    /// With --reset-offsets: select every partition for which the group has a committed offset.
    #[arg(long)]
    pub all_topics: bool,
    /// With --describe: show one row for each member.
    #[arg(long, group = "view", conflicts_with_all = args::except(ACTIONS, &["describe"]))]
    pub members: bool,
    /// With --describe: show each partition's committed offset, end offset and lag. This is the
    /// default view.
    #[arg(long, group = "view", conflicts_with_all = args::except(ACTIONS, &["describe"]))]
    pub offsets: bool,
    /// With --describe: show the group's state and coordinator. With --list: add a state column,
    /// and optionally filter by it, as in --state stable,empty.
    #[arg(long, value_name = "state,...")]
    #[arg(group = "view", conflicts_with_all = args::except(ACTIONS, &["describe", "list"]))]
    pub state: Option<Option<String>>,
    /// With --list: add a type column, and optionally filter by it, as in --type classic,consumer.
    #[arg(long = "type", value_name = "type,...")]
    #[arg(conflicts_with_all = args::except(ACTIONS, &["list"]))]
    pub group_type: Option<Option<String>>,
    /// With --describe: add columns for epochs and assignments.
    #[arg(long, conflicts_with_all = args::except(ACTIONS, &["describe"]))]
    pub verbose: bool,
    /// With --reset-offsets: preview the new offsets without committing them. This is the default.
    #[arg(long, conflicts_with_all = ["execute", "delete", "delete_offsets"])]
    pub dry_run: bool,
    /// With --reset-offsets: commit the new offsets.
    #[arg(long)]
    pub execute: bool,
    /// With --reset-offsets: print the new offsets as CSV for --from-file, and warnings and errors
    /// on standard error.
    #[arg(long)]
    pub export: bool,
    /// Keep the committed offset, or move to the end if there is none.
    #[arg(long, group = "target")]
    pub to_current: bool,
    #[command(flatten)]
    pub target: ResetTarget,
}

const ACTIONS: &[&str] = &[
    "list",
    "describe",
    "delete",
    "delete_offsets",
    "reset_offsets",
    "validate_regex",
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    List,
    Describe,
    Delete,
    DeleteOffsets,
    Reset,
    ValidateRegex,
}

pub const DRY_RUN_WARNING: &str = "WARN: this is a dry run and no offsets will change. Add \
     --execute to apply the reset, or --dry-run to silence this warning.";

/// Checks the combinations that clap cannot express, and returns the selected action.
pub fn validate(args: &ConsumerGroupsArgs) -> Result<Action, Failure> {
    if args.describe && matches!(args.state, Some(Some(_))) {
        return Err(Failure::usage("--state takes a value only with --list"));
    }
    if args.delete && !args.topic.is_empty() {
        return Err(Failure::usage(
            "--delete removes whole groups; use --delete-offsets with --topic",
        ));
    }
    // Both would reset partitions outside --topic. Together they are harmless, and common.
    let has_wider_scope = args.all_topics || args.target.from_file.is_some();
    if args.reset_offsets && !args.topic.is_empty() && has_wider_scope {
        return Err(Failure::usage(
            "--topic cannot be combined with --all-topics or --from-file",
        ));
    }
    if args.reset_offsets && !args.dry_run && !args.execute {
        eprintln!("{DRY_RUN_WARNING}");
    }
    Ok(if args.list {
        Action::List
    } else if args.describe {
        Action::Describe
    } else if args.delete {
        Action::Delete
    } else if args.delete_offsets {
        Action::DeleteOffsets
    } else if args.reset_offsets {
        Action::Reset
    } else {
        Action::ValidateRegex
    })
}

/// Parses the value of `--list --state a,b`. Returns an empty list if there is no value.
pub fn parse_states(text: Option<&str>) -> Result<Vec<GroupState>, String> {
    const VALID: [GroupState; 7] = [
        GroupState::PreparingRebalance,
        GroupState::Reconciling,
        GroupState::Dead,
        GroupState::Empty,
        GroupState::CompletingRebalance,
        GroupState::Stable,
        GroupState::Assigning,
    ];
    let text = text.unwrap_or_default();
    let states: Vec<GroupState> = text
        .split(',')
        .filter(|_| !text.is_empty())
        .map(|name| GroupState::parse(name.trim()))
        .collect();
    if states.iter().all(|state| VALID.contains(state)) {
        return Ok(states);
    }
    Err(format!(
        "invalid value '{text}' for --state: expected any of {}",
        VALID.map(GroupState::name).join(", ")
    ))
}

/// Parses the value of `--list --type a,b`. Returns an empty list if there is no value.
pub fn parse_types(text: Option<&str>) -> Result<Vec<String>, String> {
    let text = text.unwrap_or_default();
    let types: Vec<String> = text
        .split(',')
        .filter(|_| !text.is_empty())
        .map(|name| name.trim().to_lowercase())
        .collect();
    if types
        .iter()
        .all(|kind| matches!(kind.as_str(), "classic" | "consumer"))
    {
        return Ok(types);
    }
    Err(format!(
        "invalid value '{text}' for --type: expected classic, consumer or both"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args::tests::{parse_line, summary};

    fn validate_line(line: &str) -> Result<Action, String> {
        parse_line(line)
            .and_then(|args| validate(&args))
            .map_err(summary)
    }

    #[test]
    fn options_select_an_action() {
        let check = |line: &str, action| {
            assert_eq!(
                validate_line(&format!("--bootstrap-server h:1 {line}")),
                Ok(action),
                "{line}"
            );
        };
        check("--list --state --type", Action::List);
        check(
            "--describe --all-groups --members --verbose",
            Action::Describe,
        );
        check("--delete --group a --group b", Action::Delete);
        check(
            "--delete-offsets --group a --topic t",
            Action::DeleteOffsets,
        );
        check(
            "--reset-offsets --group a --topic t --shift-by -1 --dry-run",
            Action::Reset,
        );
        assert_eq!(
            validate_line("--validate-regex a.*"),
            Ok(Action::ValidateRegex)
        );
    }

    #[test]
    fn invalid_option_combinations_are_rejected() {
        let check = |line: &str, expected: &str| {
            assert_eq!(validate_line(line), Err(expected.to_owned()), "{line}");
        };

        check(
            "--list --members",
            "the argument '--list' cannot be used with '--members'",
        );
        check(
            "--describe --group g --state stable",
            "--state takes a value only with --list",
        );
        check(
            "--reset-offsets --group g --topic t --to-earliest --to-latest --dry-run",
            "the argument '--to-earliest' cannot be used with '--to-latest'",
        );
        check(
            "--reset-offsets --group g --to-latest --dry-run",
            "the following required arguments were not provided: <--topic \
             <topic[:id,...]>|--all-topics|--from-file <file>>",
        );
        check(
            "--delete --group g --dry-run",
            "the argument '--delete' cannot be used with '--dry-run'",
        );
        check(
            "--delete --group g --topic t",
            "--delete removes whole groups; use --delete-offsets with --topic",
        );
    }

    #[test]
    fn filters_accept_only_known_names() {
        assert_eq!(parse_states(None), Ok(Vec::new()));
        assert_eq!(
            parse_states(Some("stable, EMPTY")),
            Ok(vec![GroupState::Stable, GroupState::Empty])
        );
        assert!(parse_states(Some("stable,foo")).is_err());
        assert_eq!(parse_types(Some("Classic")), Ok(vec!["classic".to_owned()]));
        assert!(parse_types(Some("share")).is_err());
    }
}
