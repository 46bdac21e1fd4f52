//! `kafka-groups`: lists groups of every type.

use crate::args::{Args, ToolSpec, flag, value};
use crate::failure::Failure;
use crate::{Output, connect};
use millrace_client::admin::{GroupFilter, ListedGroup};

const SPEC: ToolSpec = ToolSpec {
    about: "List the cluster's groups with their type and protocol.",
    options: &[
        value(
            "bootstrap-server",
            "host:port,...",
            "Brokers to contact first, separated by commas. Required.",
        ),
        value(
            "command-config",
            "file",
            "Read client settings from this properties file.",
        ),
        flag("list", "Print one row for each group. Required."),
        value(
            "group-type",
            "type",
            "Only groups of this type: classic, consumer, share or streams.",
        ),
        value(
            "protocol",
            "protocol",
            "Only groups with this protocol type, such as consumer or connect.",
        ),
        flag(
            "consumer",
            "Only groups of consumers: those of type consumer, and classic groups whose protocol \
             is consumer or empty.",
        ),
        flag("share", "Short for --group-type share."),
        flag("streams", "Short for --group-type streams."),
    ],
};

const GROUP_TYPES: [&str; 4] = ["classic", "consumer", "share", "streams"];

pub async fn run(args: &[String], out: &mut Output) -> Result<(), Failure> {
    let args = SPEC.parse(args)?;
    let filter = ListFilter::from_args(&args)?;
    let properties = connect::properties_file(&args, "command-config")?;
    let client = connect::client(
        args.value("bootstrap-server")?,
        &properties,
        "adminclient-1",
    )?;
    let groups = client.list_groups(&GroupFilter::default()).await?;
    let groups: Vec<&ListedGroup> = groups
        .iter()
        .filter(|group| filter.matches(group))
        .collect();
    let width = groups.iter().map(|group| group.name.len()).max();
    let width = width.unwrap_or(0).max(20);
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

#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct ListFilter {
    kind: Option<String>,
    protocol: Option<String>,
    consumers_only: bool,
}

impl ListFilter {
    fn from_args(args: &Args) -> Result<ListFilter, Failure> {
        args.require(&["bootstrap-server"])?;
        if !args.has("list") {
            return Err(args.usage("missing required option --list"));
        }
        args.forbid("consumer", &["group-type", "protocol", "share", "streams"])?;
        args.forbid("share", &["group-type", "protocol", "streams"])?;
        args.forbid("streams", &["group-type", "protocol"])?;
        let kind = args.value("group-type")?.map(str::to_ascii_lowercase);
        if kind
            .as_deref()
            .is_some_and(|kind| !GROUP_TYPES.contains(&kind))
        {
            return Err(Failure::on_stderr(
                "invalid value for --group-type: expected classic, consumer, share or streams",
            ));
        }
        let shorthand = ["share", "streams"].into_iter().find(|kind| args.has(kind));
        Ok(ListFilter {
            kind: kind.or(shorthand.map(str::to_owned)),
            protocol: args.value("protocol")?.map(str::to_owned),
            consumers_only: args.has("consumer"),
        })
    }

    fn matches(&self, group: &ListedGroup) -> bool {
        let kind = group.kind.as_deref().unwrap_or("classic");
        let has_type = |expected: &str| kind.eq_ignore_ascii_case(expected);
        let protocol = group.protocol_type.as_str();
        let is_consumer_group =
            has_type("consumer") || has_type("classic") && matches!(protocol, "consumer" | "");
        self.kind.as_deref().is_none_or(has_type)
            && self.protocol.as_deref().is_none_or(|p| p == protocol)
            && (!self.consumers_only || is_consumer_group)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse_filter(line: &str) -> Result<ListFilter, String> {
        let line = format!("--bootstrap-server h:1 {line}");
        let args: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
        let filter = SPEC
            .parse(&args)
            .and_then(|args| ListFilter::from_args(&args));
        filter.map_err(|f| f.stderr.lines().next().unwrap_or_default().to_owned())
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
            |line: &str, expected: &str| assert_eq!(parse_filter(line), Err(expected.to_owned()));
        assert_rejected("", "missing required option --list");
        assert_rejected(
            "--list --group-type foo",
            "invalid value for --group-type: expected classic, consumer, share or streams",
        );
    }
}
