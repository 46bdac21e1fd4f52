//! `millracectl mirror promote` and `reverse`.

use super::options::{GroupOptions, SourceOptions, TopicOptions};
use super::status::{names, partition_rows};
use crate::input;
use crate::session::Session;
use anyhow::{Result, ensure};
use clap::Args;
use millrace_client::Client;
use millrace_mirror::{Error, Selection, SwitchOptions};
use std::time::Duration;

#[derive(Args)]
pub struct Options {
    #[command(flatten)]
    source: SourceOptions,
    #[command(flatten)]
    topics: TopicOptions,
    #[command(flatten)]
    groups: GroupOptions,
    /// How long to wait for the copier to catch up, and for the source's consumers to leave.
    #[arg(long, value_name = "DURATION", default_value = "60s")]
    #[arg(value_parser = input::parse_duration)]
    wait: Duration,
}

#[derive(Args)]
pub struct PromoteOptions {
    #[command(flatten)]
    switch: Options,
    /// Promote at once, without the source. Records that were not copied stay missing.
    #[arg(long)]
    force: bool,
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
        let mut options = SwitchOptions::new(self.topics.explicit_selection()?);
        options.groups = self.groups.selection();
        options.timeout = self.wait;
        Ok(Switch {
            source: self.source.kafka(session).await?,
            target: confirmed_target(session, &options.topics, action).await?,
            options,
        })
    }
}

pub async fn promote(options: PromoteOptions, session: &Session) -> Result<()> {
    let promoted = if options.force {
        let topics = options.switch.topics.explicit_selection()?;
        let action = "give up the records that were not copied, and promote";
        let target = confirmed_target(session, &topics, action).await?;
        millrace_mirror::force_promote(&target, &topics).await?
    } else {
        let switch = options.switch.prepare(session, "promote").await?;
        millrace_mirror::promote(&switch.source, &switch.target, &switch.options).await?
    };
    session.print(&partition_rows(&promoted))
}

pub async fn reverse(options: Options, session: &Session) -> Result<()> {
    let action = "make the source's topics read-only, and promote";
    let switch = options.prepare(session, action).await?;
    let promoted = millrace_mirror::reverse(&switch.source, &switch.target, &switch.options);
    session.print(&partition_rows(&promoted.await?))
}

/// Connects to the target, and asks whether to apply `action` to the mirrors that `topics` selects.
async fn confirmed_target(session: &Session, topics: &Selection, action: &str) -> Result<Client> {
    let target = session.kafka().await?;
    let mirrors = millrace_mirror::status(&target, topics).await?;
    ensure!(!mirrors.is_empty(), Error::NoMirrors);
    session.confirm(&format!("{action} {}", names(&mirrors)))?;
    Ok(target)
}
