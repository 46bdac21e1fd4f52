//! `--list`: prints group names, with extra columns for `--state` and `--type`.

use super::options::ConsumerGroupsArgs;
use super::{GroupCommandError, options};
use crate::Output;
use millrace_client::admin::{GroupFilter, GroupState, ListedGroup};
use millrace_client::{Client, Error};

const CONSUMER_TYPES: [&str; 2] = ["consumer", "classic"];

/// Lists consumer groups, including those that only commit offsets. Groups of other protocols, such
/// as Connect's, are excluded.
pub async fn consumer_groups(
    client: &Client,
    states: Vec<GroupState>,
    types: Vec<String>,
) -> Result<Vec<ListedGroup>, Error> {
    let filter = GroupFilter {
        states,
        types: if types.is_empty() {
            CONSUMER_TYPES.map(str::to_owned).to_vec()
        } else {
            types
        },
    };
    let mut groups = client.list_groups(&filter).await?;
    groups.retain(|group| matches!(group.protocol_type.as_str(), "" | "consumer"));
    Ok(groups)
}

pub async fn run(
    client: &Client,
    args: &ConsumerGroupsArgs,
    out: &mut Output,
) -> Result<(), GroupCommandError> {
    let states = options::parse_states(args.state.clone().flatten().as_deref())
        .map_err(GroupCommandError::Usage)?;
    let types = options::parse_types(args.group_type.clone().flatten().as_deref())
        .map_err(GroupCommandError::Usage)?;
    let groups = consumer_groups(client, states, types).await?;
    let show_type = args.group_type.is_some();
    let show_state = args.state.is_some();
    if !show_type && !show_state {
        for group in groups {
            writeln!(out, "{}", group.name)?;
        }
        return Ok(());
    }
    write!(out, "{}", table(&groups, show_type, show_state))?;
    Ok(())
}

fn table(groups: &[ListedGroup], show_type: bool, show_state: bool) -> String {
    let longest = groups.iter().map(|group| group.name.chars().count()).max();
    let width = longest.unwrap_or(0).max(15) + 10;
    let row = |name: &str, kind: &str, state: &str| {
        let mut row = format!("{name:width$}");
        for (enabled, cell) in [(show_type, kind), (show_state, state)] {
            if enabled {
                row.push_str(&format!(" {cell:20}"));
            }
        }
        row + "\n"
    };
    let mut table = row("GROUP", "TYPE", "STATE");
    for group in groups {
        let kind = match group.kind.as_deref() {
            Some("classic" | "Classic") => "Classic",
            Some("consumer" | "Consumer") => "Consumer",
            Some(_) | None => "Unknown",
        };
        let state = group.state.unwrap_or(GroupState::Unknown);
        table.push_str(&row(&group.name, kind, state.name()));
    }
    table
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn column_widths_match_kafka() {
        let group = ListedGroup {
            name: "live".to_owned(),
            protocol_type: "consumer".to_owned(),
            state: Some(GroupState::Stable),
            kind: Some("classic".to_owned()),
        };
        let check = |show_type, show_state, expected: &str| {
            let table = table(std::slice::from_ref(&group), show_type, show_state);
            assert_eq!(table.replace(" \n", "|\n"), expected);
        };
        check(
            true,
            true,
            "GROUP                     TYPE                 STATE               |\n\
             live                      Classic              Stable              |\n"
                .replace(" |", "|")
                .as_str(),
        );
        check(
            false,
            true,
            "GROUP                     STATE               |\n\
             live                      Stable              |\n"
                .replace(" |", "|")
                .as_str(),
        );
    }
}
