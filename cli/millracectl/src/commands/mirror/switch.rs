//! `millracectl mirror move-group`, `promote` and `reverse`.

use super::differences;
use super::options::{GroupOptions, SourceOptions, TopicOptions};
use super::status::{names, partition_rows};
use crate::input;
use crate::output::{self, Value, fields};
use crate::session::Session;
use anyhow::{Result, ensure};
use clap::Args;
use millrace_client::Client;
use millrace_mirror::compare::DifferenceName;
use millrace_mirror::{Error, Selection, SwitchOptions, Switched};
use std::time::Duration;

/// The options that decide when a planned switch proceeds.
#[derive(Args)]
struct Conditions {
    /// Proceed despite this difference, such as `retention:orders`. This option can be repeated.
    #[arg(long, value_name = "KIND:NAME")]
    accept: Vec<DifferenceName>,
    /// How long to wait for the copier to catch up, and for the source's consumers to leave.
    #[arg(long, value_name = "DURATION", default_value = "60s")]
    #[arg(value_parser = input::parse_duration)]
    wait: Duration,
}

impl Conditions {
    fn for_topics(self, topics: Selection) -> SwitchOptions {
        SwitchOptions {
            accepted: self.accept.into_iter().collect(),
            timeout: self.wait,
            ..SwitchOptions::new(topics)
        }
    }
}

#[derive(Args)]
pub struct Options {
    #[command(flatten)]
    source: SourceOptions,
    #[command(flatten)]
    topics: TopicOptions,
    #[command(flatten)]
    groups: GroupOptions,
    #[command(flatten)]
    conditions: Conditions,
}

#[derive(Args)]
pub struct PromoteOptions {
    #[command(flatten)]
    switch: Options,
    /// Promote at once, without the source. Records that were not copied stay missing.
    #[arg(long)]
    force: bool,
}

#[derive(Args)]
pub struct MoveOptions {
    /// The IDs of the groups.
    #[arg(value_name = "GROUP", required = true)]
    groups: Vec<String>,
    #[command(flatten)]
    source: SourceOptions,
    #[command(flatten)]
    conditions: Conditions,
    /// Record that the groups run on the source again. This needs only the target.
    #[arg(long)]
    undo: bool,
}

/// The arguments of a switch that involves both clusters.
struct Switch {
    source: Client,
    target: Client,
    options: SwitchOptions,
}

impl Options {
    /// Connects to both clusters, and asks whether to carry out `action`.
    async fn prepare(self, session: &Session, action: &str) -> Result<Switch> {
        let mut options = self
            .conditions
            .for_topics(self.topics.explicit_selection()?);
        options.scope.groups = self.groups.selection();
        Ok(Switch {
            source: self.source.kafka(session).await?,
            target: confirmed_target(session, &options.scope.topics, action).await?,
            options,
        })
    }
}

pub async fn move_groups(options: MoveOptions, session: &Session) -> Result<()> {
    let groups = &options.groups;
    let target = session.kafka().await?;
    if options.undo {
        millrace_mirror::return_groups(&target, groups).await?;
    } else {
        let source = options.source.kafka(session).await?;
        let switch = options.conditions.for_topics(Selection::all());
        let moved = millrace_mirror::move_groups(&source, &target, groups, switch).await?;
        differences::note_accepted(&moved.differences);
    }

    let runs_on = if options.undo { "source" } else { "target" };
    let rows = groups
        .iter()
        .map(|group| fields! { group: group, runs_on: runs_on });
    session.print(&Value::from_iter(rows))
}

pub async fn promote(options: PromoteOptions, session: &Session) -> Result<()> {
    let promoted = if options.force {
        let topics = options.switch.topics.explicit_selection()?;
        let action = "give up the records that were not copied, and promote";
        let target = confirmed_target(session, &topics, action).await?;
        let promoted = millrace_mirror::force_promote(&target, &topics).await?;
        output::note(
            "The lag and the lost offsets are as a copier last reported them. Whatever the source \
             has received since then is missing too.",
        );
        promoted
    } else {
        let switch = options.switch.prepare(session, "promote").await?;
        millrace_mirror::promote(&switch.source, &switch.target, &switch.options).await?
    };
    print(&promoted, session)
}

pub async fn reverse(options: Options, session: &Session) -> Result<()> {
    let action = "make the source's topics read-only, and promote";
    let switch = options.prepare(session, action).await?;
    let reversed = millrace_mirror::reverse(&switch.source, &switch.target, &switch.options);
    print(&reversed.await?, session)
}

fn print(switched: &Switched, session: &Session) -> Result<()> {
    session.print(&partition_rows(&switched.topics))?;
    differences::note_accepted(&switched.differences);
    if !switched.moved_groups.is_empty() {
        output::note(format!(
            "These groups have moved with the topics, and must now run on the target: {}",
            switched.moved_groups.join(", ")
        ));
    }
    Ok(())
}

/// Connects to the target, and asks whether to apply `action` to the mirrors that `topics` selects.
async fn confirmed_target(session: &Session, topics: &Selection, action: &str) -> Result<Client> {
    let target = session.kafka().await?;
    let mirrors = millrace_mirror::status(&target, topics).await?;
    ensure!(!mirrors.is_empty(), Error::NoMirrors);
    session.confirm(&format!("{action} {}", names(&mirrors)))?;
    Ok(target)
}
