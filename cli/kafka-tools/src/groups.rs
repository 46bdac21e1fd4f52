//! `kafka-groups`: lists groups of every type.

use crate::connect::Connection;
use crate::failure::Failure;
use crate::{Output, args};
use clap::Parser;
use millrace_client::admin::{GroupFilter, ListedGroup};

/// List the cluster's groups with their type and protocol.
#[derive(Debug, Parser)]
#[command(name = "kafka-groups")]
struct GroupsArgs {
    #[command(flatten)]
    connection: Connection,
    /// Print one row for each group. Required.
    #[arg(long = "list", required = true)]
    _list: bool,
    /// Only groups of this type.
    #[arg(long, value_name = "type")]
    #[arg(group = "kind", value_parser = GROUP_TYPES, ignore_case = true)]
    group_type: Option<String>,
    /// Only groups with this protocol type, such as consumer or connect.
    #[arg(long, value_name = "protocol")]
    protocol: Option<String>,
    /// Only groups of consumers: those of type consumer, and classic groups whose protocol is
    /// consumer or empty.
    #[arg(long, group = "kind", conflicts_with = "protocol")]
    consumer: bool,
    /// Short for --group-type share.
    #[arg(long, group = "kind", conflicts_with = "protocol")]
    share: bool,
    /// Short for --group-type streams.
    #[arg(long, group = "kind", conflicts_with = "protocol")]
    streams: bool,
}

const GROUP_TYPES: [&str; 4] = ["classic", "consumer", "share", "streams"];

pub async fn run(args: &[String], out: &mut Output) -> Result<(), Failure> {
    let args: GroupsArgs = args::parse(args)?;
    let client = args.connection.admin_client()?;
    let groups = client.list_groups(&GroupFilter::default()).await?;
    let groups: Vec<&ListedGroup> = groups.iter().filter(|group| args.matches(group)).collect();
    let width = groups
        .iter()
        .map(|group| group.name.len())
        .max()
        .unwrap_or(0)
        .max(20);
    let row = |name: &str, kind: &str, protocol: &str| {
        format!("{name:<width$} {kind:<20} {protocol:<20}")
    };
    writeln!(out, "{}", row("GROUP", "TYPE", "PROTOCOL"))?;
    for group in groups {
        let kind = group.kind.as_deref().unwrap_or_default();
        // Kafka prints a trailing space here.
        writeln!(
            out,
            "{} ",
            row(&group.name, &capitalize(kind), &group.protocol_type)
        )?;
    }
    Ok(())
}

/// Capitalizes a group type (`Classic`), whichever case the broker used.
fn capitalize(kind: &str) -> String {
    let lower = kind.to_ascii_lowercase();
    let mut chars = lower.chars();
    let first = chars.next().map(|first| first.to_ascii_uppercase());
    first.into_iter().chain(chars).collect()
}

impl GroupsArgs {
    fn matches(&self, group: &ListedGroup) -> bool {
        let kind = group.kind.as_deref().unwrap_or("classic");
        let has_type = |expected: &str| kind.eq_ignore_ascii_case(expected);
        let protocol = group.protocol_type.as_str();
        let is_consumer_group =
            has_type("consumer") || has_type("classic") && matches!(protocol, "consumer" | "");
        self.group_type.as_deref().is_none_or(has_type)
            && (!self.share || has_type("share"))
            && (!self.streams || has_type("streams"))
            && self.protocol.as_deref().is_none_or(|p| p == protocol)
            && (!self.consumer || is_consumer_group)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args::tests::{parse_line, summary};

    fn parse_filter(line: &str) -> Result<GroupsArgs, String> {
        parse_line(line).map_err(summary)
    }

    #[test]
    fn groups_are_filtered_by_type_and_protocol() {
        let group = |kind: &str, protocol: &str| ListedGroup {
            name: "g".to_owned(),
            kind: Some(kind.to_owned()),
            protocol_type: protocol.to_owned(),
            state: None,
        };
        let check = |line: &str, kind: &str, protocol: &str| {
            parse_filter(line)
                .expect("options")
                .matches(&group(kind, protocol))
        };
        assert!(check("--list", "Classic", "connect"));
        assert!(check("--list --consumer", "Classic", ""));
        assert!(!check("--list --consumer", "Classic", "connect"));
        assert!(check(
            "--list --group-type consumer",
            "Consumer",
            "consumer"
        ));
        assert!(!check(
            "--list --group-type consumer",
            "Classic",
            "consumer"
        ));
        assert!(!check("--list --protocol connect", "Classic", "consumer"));
        assert!(!check("--list --share", "Classic", "consumer"));
        let assert_rejected =
            |line: &str, expected: &str| assert_eq!(parse_filter(line).expect_err(line), expected);
        assert_rejected(
            "",
            "the following required arguments were not provided: --list",
        );
        assert_rejected(
            "--list --group-type foo",
            "invalid value 'foo' for '--group-type <type>' [possible values: classic, \
             consumer, share, streams]",
        );
    }
}
