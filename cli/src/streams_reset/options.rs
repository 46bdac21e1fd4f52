//! The options of `kafka-streams-application-reset` and their valid combinations.

use crate::args::{Args, ToolSpec, flag, value};
use crate::failure::Failure;
use std::collections::BTreeSet;

pub const SPEC: ToolSpec = ToolSpec {
    about: "Make a stopped Kafka Streams application process its input again: move its input\n\
            offsets and delete its internal topics. This cannot be undone, so try --dry-run\n\
            first. Output topics stay as they are. Before restarting an instance, delete its\n\
            local state or call KafkaStreams.cleanUp().",
    options: &[
        value(
            "application-id",
            "id",
            "The application's application.id. Required.",
        ),
        value(
            "bootstrap-server",
            "host:port,...",
            "Brokers to contact first, separated by commas. (default: localhost:9092)",
        ),
        value(
            "command-config",
            "file",
            "Read client settings from this properties file.",
        ),
        value("config-file", "file", "Deprecated; use --command-config."),
        value(
            "input-topics",
            "topic,...",
            "Topics whose offsets to move, by default to the start of each partition.",
        ),
        value(
            "intermediate-topics",
            "topic,...",
            "Deprecated. Topics that the application both writes and reads. Their offsets move \
             to the end.",
        ),
        value(
            "internal-topics",
            "topic,...",
            "Delete only these of the internal topics that --dry-run lists.",
        ),
        flag("dry-run", "Show the changes without making them."),
        flag(
            "force",
            "Remove the group's members instead of failing. Use this only for stopped instances \
             whose sessions have not expired yet.",
        ),
        flag("to-earliest", "Move to the start of each input partition."),
        flag("to-latest", "Move to the end of each input partition."),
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
            "Move to the offsets in this CSV file, which has a row of topic,partition,offset for \
             every input partition.",
        ),
    ],
};

const RESET_TARGETS: [&str; 7] = [
    "to-offset",
    "to-datetime",
    "by-duration",
    "to-earliest",
    "to-latest",
    "shift-by",
    "from-file",
];

pub fn validate(args: &Args) -> Result<(), Failure> {
    args.require(&["application-id"])?;
    args.forbid("config-file", &["command-config"])?;
    for (index, target) in RESET_TARGETS.iter().enumerate() {
        args.forbid(target, &RESET_TARGETS[index + 1..])?;
    }
    Ok(())
}

/// Returns the topics of an option that takes a comma-separated list and can be repeated.
pub fn topic_list<'a>(args: &'a Args, option: &str) -> BTreeSet<&'a str> {
    let names = args.values(option).flat_map(|list| list.split(','));
    names.filter(|name| !name.is_empty()).collect()
}
