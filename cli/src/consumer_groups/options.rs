//! The options of `kafka-consumer-groups` and their valid combinations.

use crate::args::{Args, Arity, Opt, ToolSpec, flag, value};
use crate::failure::Failure;
use millrace_client::admin::GroupState;

pub const SPEC: ToolSpec = ToolSpec {
    about: "Inspect and delete consumer groups, and manage their committed offsets.",
    options: &[
        value(
            "bootstrap-server",
            "host:port,...",
            "Brokers to contact first, separated by commas. Required, except with \
             --validate-regex.",
        ),
        value(
            "command-config",
            "file",
            "Read client settings from this properties file.",
        ),
        value(
            "timeout",
            "ms",
            "Time limit for each request, including retries. (default: 30000)",
        ),
        flag("list", "Print the name of every consumer group."),
        flag(
            "describe",
            "Show a group's offsets and lag, or its --members or --state.",
        ),
        flag(
            "delete",
            "Remove groups that have no members, along with their committed offsets.",
        ),
        flag(
            "delete-offsets",
            "Remove one group's committed offsets for each --topic.",
        ),
        flag(
            "reset-offsets",
            "Move the committed offsets of groups that have no members. Select partitions with \
             --topic or --all-topics, and a position with --to-earliest, --to-latest, \
             --to-current, --to-offset, --to-datetime, --by-duration or --shift-by; --from-file \
             supplies both. Nothing changes without --execute.",
        ),
        value(
            "validate-regex",
            "regex",
            "Check a subscription pattern for syntax errors, without contacting a broker.",
        ),
        value("group", "id", "The group to act on. Can be repeated."),
        flag("all-groups", "Act on every consumer group."),
        value(
            "topic",
            "topic[:id,...]",
            "A topic whose offsets to reset or delete, optionally limited to some partitions, as \
             in orders:0,1,2. Can be repeated.",
        ),
        flag(
            "all-topics",
            "With --reset-offsets: select every partition for which the group has a committed \
             offset.",
        ),
        flag("members", "With --describe: show one row for each member."),
        flag(
            "offsets",
            "With --describe: show each partition's committed offset, end offset and lag. This is \
             the default view.",
        ),
        Opt {
            name: "state",
            arity: Arity::OptionalValue("state,..."),
            about: "With --describe: show the group's state and coordinator. With --list: add a \
                 state column, and optionally filter by it, as in --state stable,empty.",
        },
        Opt {
            name: "type",
            arity: Arity::OptionalValue("type,..."),
            about: "With --list: add a type column, and optionally filter by it, as in --type \
                 classic,consumer.",
        },
        flag(
            "verbose",
            "With --describe: add columns for epochs and assignments.",
        ),
        flag(
            "dry-run",
            "With --reset-offsets: preview the new offsets without committing them. This is the \
             default.",
        ),
        flag("execute", "With --reset-offsets: commit the new offsets."),
        flag(
            "export",
            "With --reset-offsets: print the new offsets as CSV for --from-file.",
        ),
        flag("to-earliest", "Move to the start of each partition."),
        flag("to-latest", "Move to the end of each partition."),
        flag(
            "to-current",
            "Keep the committed offset, or move to the end if there is none.",
        ),
        value(
            "to-offset",
            "offset",
            "Move to this offset, or the nearest one that the partition has.",
        ),
        value(
            "to-datetime",
            "time",
            "Move to the first record at or after this time, as in 2025-01-31T12:00:00.000. UTC \
             unless an offset is given.",
        ),
        value(
            "by-duration",
            "duration",
            "Move to the first record no older than this ISO 8601 duration, as in PT15M or \
             P1DT12H.",
        ),
        value(
            "shift-by",
            "count",
            "Move forward by this many offsets, or back if negative.",
        ),
        value(
            "from-file",
            "file",
            "Move to the offsets in this CSV file, as written by --export.",
        ),
    ],
};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    List,
    Describe,
    Delete,
    DeleteOffsets,
    Reset,
    ValidateRegex,
}

const ACTIONS: [(&str, Action); 6] = [
    ("list", Action::List),
    ("describe", Action::Describe),
    ("delete", Action::Delete),
    ("reset-offsets", Action::Reset),
    ("delete-offsets", Action::DeleteOffsets),
    ("validate-regex", Action::ValidateRegex),
];

pub const RESET_TARGETS: [&str; 8] = [
    "to-offset",
    "to-datetime",
    "by-duration",
    "to-earliest",
    "to-latest",
    "to-current",
    "shift-by",
    "from-file",
];

/// Options that are valid only together with one of the listed actions.
const REQUIRED_ACTIONS: [(&str, &[&str]); 5] = [
    ("members", &["describe"]),
    ("offsets", &["describe"]),
    ("verbose", &["describe"]),
    ("state", &["describe", "list"]),
    ("type", &["list"]),
];

const DRY_RUN_WARNING: &str = "WARN: this is a dry run and no offsets will change. Add --execute \
     to apply the reset, or --dry-run to silence this warning.";

pub fn validate(args: &Args) -> Result<Action, Failure> {
    for (option, with) in REQUIRED_ACTIONS {
        if args.has(option) && !with.iter().any(|other| args.has(other)) {
            return Err(Failure::on_stderr(format!(
                "--{option} does not apply to this action; see --help"
            )));
        }
    }
    let has_groups = args.has("group") || args.has("all-groups");
    if args.has("describe") {
        if !has_groups {
            return Err(args.usage("--describe needs --group or --all-groups"));
        }
        let views = ["members", "offsets", "state"];
        if views.iter().filter(|view| args.has(view)).count() > 1 {
            return Err(args.usage(
                "--describe shows one view at a time: choose --members, --offsets or --state",
            ));
        }
        if args.value("state")?.is_some() {
            return Err(args.usage("--state takes a value only with --list"));
        }
    }
    if args.has("delete") {
        if !has_groups {
            return Err(args.usage("--delete needs --group or --all-groups"));
        }
        if args.has("topic") {
            return Err(
                args.usage("--delete removes whole groups; use --delete-offsets with --topic")
            );
        }
    }
    if args.has("delete-offsets") && !(args.has("group") && args.has("topic")) {
        return Err(args.usage("--delete-offsets needs both --group and --topic"));
    }
    if args.has("reset-offsets") {
        validate_reset(args, has_groups)?;
    }
    args.forbid("group", &["all-groups", "list"])?;
    args.forbid("topic", &["list", "describe"])?;
    let mut actions = ACTIONS.iter().filter(|(name, _)| args.has(name));
    let action = match (actions.next(), actions.next()) {
        (Some(&(_, action)), None) => action,
        (None, _) | (Some(_), Some(_)) => {
            return Err(args.usage(
                "expected exactly one of --list, --describe, --delete, --reset-offsets, \
                 --delete-offsets or --validate-regex",
            ));
        }
    };
    if action != Action::ValidateRegex {
        args.require(&["bootstrap-server"])?;
    }
    Ok(action)
}

fn validate_reset(args: &Args, has_groups: bool) -> Result<(), Failure> {
    if args.has("dry-run") && args.has("execute") {
        return Err(args.usage("--dry-run cannot be combined with --execute"));
    }
    if !args.has("dry-run") && !args.has("execute") {
        eprintln!("{DRY_RUN_WARNING}");
    }
    if !has_groups {
        return Err(args.usage("--reset-offsets needs --group or --all-groups"));
    }
    for target in RESET_TARGETS {
        let others: Vec<&str> = RESET_TARGETS
            .into_iter()
            .filter(|&other| other != target)
            .collect();
        args.forbid(target, &others)?;
    }
    if !["all-topics", "topic", "from-file"]
        .iter()
        .any(|scope| args.has(scope))
    {
        return Err(args.usage("--reset-offsets needs --topic, --all-topics or --from-file"));
    }
    if !RESET_TARGETS.iter().any(|target| args.has(target)) {
        let names = RESET_TARGETS.map(|name| format!("--{name}"));
        return Err(args.usage(format!(
            "--reset-offsets needs a target position: one of {}",
            names.join(", ")
        )));
    }
    Ok(())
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
    let named = text.split(',').filter(|_| !text.is_empty());
    let states: Vec<GroupState> = named.map(|name| GroupState::parse(name.trim())).collect();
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
    let named = text.split(',').filter(|_| !text.is_empty());
    let types: Vec<String> = named.map(|name| name.trim().to_lowercase()).collect();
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

    fn validate_line(line: &str) -> Result<Action, String> {
        let args: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
        let first_line = |failure: Failure| {
            let line = failure.stderr.lines().next().unwrap_or_default();
            line.to_owned()
        };
        validate(&SPEC.parse(&args).map_err(first_line)?).map_err(first_line)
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
        check("--list", "missing required option --bootstrap-server");
        check(
            "--list --members",
            "--members does not apply to this action; see --help",
        );
        check(
            "--describe --group g --state stable",
            "--state takes a value only with --list",
        );
        check(
            "--reset-offsets --group g --topic t --to-earliest --to-latest --dry-run",
            "--to-earliest cannot be combined with --to-latest",
        );
        check(
            "--reset-offsets --group g --to-latest --dry-run",
            "--reset-offsets needs --topic, --all-topics or --from-file",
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
