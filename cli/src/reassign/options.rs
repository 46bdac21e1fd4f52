//! The options of `kafka-reassign-partitions` and the actions they apply to.

use crate::args::{Args, ToolSpec, flag, value};
use crate::connect;
use crate::failure::Failure;

pub const SPEC: ToolSpec = ToolSpec {
    about: "Plan, start, monitor and cancel moves of partition replicas.",
    options: &[
        value(
            "bootstrap-server",
            "host:port,...",
            "Brokers to contact first, separated by commas.",
        ),
        value(
            "bootstrap-controller",
            "host:port,...",
            connect::BOOTSTRAP_CONTROLLER_HELP,
        ),
        value(
            "command-config",
            "file",
            "Read client settings from this properties file.",
        ),
        flag(
            "generate",
            "Print a plan that spreads the topics in --topics-to-move-json-file over \
             --broker-list. Nothing is moved.",
        ),
        flag("execute", "Start the moves in --reassignment-json-file."),
        flag(
            "verify",
            "Report the progress of the moves in --reassignment-json-file, and clear the throttles \
             once all moves are done.",
        ),
        flag(
            "cancel",
            "Stop the moves in --reassignment-json-file and clear their throttles.",
        ),
        flag("list", "Show the moves that are in progress."),
        value(
            "reassignment-json-file",
            "file",
            "The plan, as printed by --generate. Example:\n{\"version\": 1, \"partitions\": \
             [{\"topic\": \"orders\", \"partition\": 0, \"replicas\": [1,2], \"log_dirs\": \
             [\"any\",\"/data/b\"]}]}\nIf present, log_dirs has one entry for each replica: an \
             absolute path, or \"any\" to let the broker choose.",
        ),
        value(
            "topics-to-move-json-file",
            "file",
            "With --generate: the topics to plan for. Example:\n{\"version\": 1, \"topics\": \
             [{\"topic\": \"orders\"}]}",
        ),
        value(
            "broker-list",
            "id,...",
            "With --generate: the brokers to place replicas on.",
        ),
        flag(
            "disable-rack-aware",
            "With --generate: ignore racks when placing replicas.",
        ),
        flag(
            "disallow-replication-factor-change",
            "With --execute: reject moves that would change a partition's number of replicas.",
        ),
        flag(
            "additional",
            "With --execute: proceed while other moves are running. Use it to resubmit a plan with \
             a new --throttle.",
        ),
        flag(
            "preserve-throttles",
            "With --verify or --cancel: leave the throttles in place.",
        ),
        value(
            "throttle",
            "bytes/s",
            "With --execute: limit the rate of copying between brokers. Use at least 1024. \
             (default: no limit)",
        ),
        value(
            "replica-alter-log-dirs-throttle",
            "bytes/s",
            "With --execute: limit the rate of copying between one broker's log directories. \
             (default: no limit)",
        ),
        value(
            "timeout",
            "ms",
            "How long to keep trying to start log directory moves. (default: 10000)",
        ),
    ],
};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    Generate,
    Execute,
    Verify,
    Cancel,
    List,
}

/// Each action's flag, its required options and its other allowed options.
const ACTIONS: [(&str, Action, &[&str], &[&str]); 5] = [
    (
        "generate",
        Action::Generate,
        &["topics-to-move-json-file", "broker-list"],
        &["disable-rack-aware"],
    ),
    (
        "execute",
        Action::Execute,
        &["reassignment-json-file"],
        &[
            "additional",
            "replica-alter-log-dirs-throttle",
            "throttle",
            "timeout",
            "disallow-replication-factor-change",
        ],
    ),
    (
        "verify",
        Action::Verify,
        &["reassignment-json-file"],
        &["preserve-throttles"],
    ),
    (
        "cancel",
        Action::Cancel,
        &["reassignment-json-file"],
        &["preserve-throttles", "timeout"],
    ),
    ("list", Action::List, &[], &[]),
];

const COMMON_OPTIONS: [&str; 5] = [
    "bootstrap-server",
    "bootstrap-controller",
    "command-config",
    "help",
    "version",
];

pub fn validate(args: &Args) -> Result<Action, Failure> {
    let given: Vec<_> = ACTIONS.iter().filter(|(name, ..)| args.has(name)).collect();
    let [(name, action, required, optional)] = given[..] else {
        let names: Vec<String> = ACTIONS
            .iter()
            .map(|(name, ..)| format!("--{name}"))
            .collect();
        let names = names.join(", ");
        return Err(args.usage(format!("expected exactly one of {names}")));
    };
    let controller = args.has("bootstrap-controller");
    if !args.has("bootstrap-server") && !controller {
        return Err(
            args.usage("missing required option --bootstrap-server (or --bootstrap-controller)")
        );
    }
    if args.has("bootstrap-server") && controller {
        return Err(args.usage("--bootstrap-server cannot be combined with --bootstrap-controller"));
    }
    args.require(required)?;
    let allowed = |option: &&str| {
        required.contains(option)
            || optional.contains(option)
            || COMMON_OPTIONS.contains(option)
            || option == name
    };
    let options = SPEC.options.iter().map(|option| option.name);
    match options
        .filter(|option| args.has(option))
        .find(|option| !allowed(option))
    {
        Some(other) => Err(args.usage(format!("--{other} does not apply to --{name}"))),
        None => Ok(*action),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_action_has_its_own_options() {
        let check = |line: &str| {
            let line = format!("--bootstrap-server h:1 {line}");
            let args: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
            let result = SPEC.parse(&args).and_then(|args| validate(&args));
            result.map_err(|f| f.stderr.lines().next().unwrap_or_default().to_owned())
        };
        assert_eq!(check("--list"), Ok(Action::List));
        assert_eq!(
            check("--execute --reassignment-json-file f --throttle 5000"),
            Ok(Action::Execute)
        );
        let assert_rejected =
            |line: &str, expected: &str| assert_eq!(check(line), Err(expected.to_owned()));
        assert_rejected(
            "--list --verify",
            "expected exactly one of --generate, --execute, --verify, --cancel, --list",
        );
        assert_rejected(
            "--execute",
            "missing required option --reassignment-json-file",
        );
        assert_rejected("--list --throttle 5", "--throttle does not apply to --list");
    }
}
