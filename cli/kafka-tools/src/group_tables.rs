//! The table layout, the selection of groups and the `--list` action of `kafka-share-groups` and
//! `kafka-streams-groups`.

use crate::Output;
use crate::consumer_groups::{GroupCommandError, MISSING};
use crate::failure::Failure;
use millrace_client::admin::{
    GroupFilter, GroupState, ListedGroup, SHARE_GROUP_TYPE, STREAMS_GROUP_TYPE,
};
use millrace_client::{Client, Error};
use std::collections::BTreeSet;

/// The IDs of the options that select an action.
pub const ACTIONS: &[&str] = &[
    "list",
    "describe",
    "delete",
    "delete_offsets",
    "reset_offsets",
];

/// A type of group, and the states that its groups can have.
#[derive(Clone, Copy)]
pub struct GroupType {
    name: &'static str,
    states: &'static [GroupState],
}

pub const SHARE_GROUPS: GroupType = GroupType {
    name: SHARE_GROUP_TYPE,
    states: &[GroupState::Stable, GroupState::Empty, GroupState::Dead],
};

pub const STREAMS_GROUPS: GroupType = GroupType {
    name: STREAMS_GROUP_TYPE,
    states: &[
        GroupState::NotReady,
        GroupState::Assigning,
        GroupState::Reconciling,
        GroupState::Stable,
        GroupState::Empty,
        GroupState::Dead,
    ],
};

impl GroupType {
    /// Returns the names of all groups of this type.
    pub async fn names(self, client: &Client) -> Result<BTreeSet<String>, Error> {
        let groups = self.list(client, Vec::new()).await?;
        Ok(groups.into_iter().map(|group| group.name).collect())
    }

    /// Returns the groups that `--all-groups` or the values of `--group` select.
    pub async fn select(
        self,
        client: &Client,
        all_groups: bool,
        named: &[String],
    ) -> Result<BTreeSet<String>, Error> {
        if all_groups {
            return self.names(client).await;
        }
        Ok(named.iter().cloned().collect())
    }

    /// Runs `--list`. `state` is the option `--state`, whose value is optional.
    pub async fn print_list(
        self,
        client: &Client,
        state: Option<Option<String>>,
        out: &mut Output,
    ) -> Result<(), GroupCommandError> {
        let Some(filter) = state else {
            for name in self.names(client).await? {
                writeln!(out, "{name}")?;
            }
            return Ok(());
        };

        let states = filter
            .unwrap_or_default()
            .split_terminator(',')
            .map(|name| self.parse_state(name))
            .collect::<Result<_, _>>()?;
        let rows = self.list(client, states).await?.into_iter().map(|group| {
            let state = group.state.unwrap_or(GroupState::Unknown);
            [group.name, state.to_string()]
        });
        let columns = [Column("GROUP", 15), Column("STATE", 0)];
        Ok(write!(out, "{}", table(columns, rows.collect(), false))?)
    }

    async fn list(
        self,
        client: &Client,
        states: Vec<GroupState>,
    ) -> Result<Vec<ListedGroup>, Error> {
        let types = vec![self.name.to_owned()];
        client.list_groups(&GroupFilter { states, types }).await
    }

    fn parse_state(self, name: &str) -> Result<GroupState, Failure> {
        let state = GroupState::parse(name.trim());
        if self.states.contains(&state) {
            return Ok(state);
        }

        let valid = Vec::from_iter(self.states.iter().map(|state| state.name()));
        Err(Failure::usage(format!(
            "invalid value '{name}' for --state: expected any of {}",
            valid.join(", ")
        )))
    }
}

/// A column's title and minimum width.
#[derive(Clone, Copy)]
pub struct Column(pub &'static str, pub usize);

/// Lays out a table as Kafka's tools do.
pub fn table<const N: usize>(
    columns: [Column; N],
    mut rows: Vec<[String; N]>,
    is_verbose: bool,
) -> String {
    rows.insert(0, columns.map(|Column(title, _)| title.to_owned()));

    let mut lines = vec![String::new(); rows.len()];
    for (index, Column(title, min_width)) in columns.into_iter().enumerate() {
        if needs_verbose(title) && !is_verbose {
            continue;
        }
        let width = rows
            .iter()
            .map(|row| row[index].chars().count())
            .fold(min_width, usize::max);
        for (line, row) in lines.iter_mut().zip(&rows) {
            line.push_str(&format!("{:width$} ", row[index]));
        }
    }
    lines
        .iter()
        .flat_map(|line| [line.trim_end(), "\n"])
        .collect()
}

fn needs_verbose(title: &str) -> bool {
    title.ends_with("-EPOCH")
        || matches!(
            title,
            "MEMBER-PROTOCOL" | "CURRENT-OFFSET" | "LOG-END-OFFSET"
        )
}

pub fn cell(value: Option<impl ToString>) -> String {
    value.map_or_else(|| MISSING.to_owned(), |value| value.to_string())
}
