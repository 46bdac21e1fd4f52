//! `millracectl mirror`, which runs `millrace-mirror`. The global options select the target, and
//! those in `options` select the source.

mod copier;
mod inspect;
mod metrics;
mod options;
mod schemas;
mod status;
mod switch;

use crate::session::Session;
use anyhow::Result;
use clap::Subcommand;

#[derive(Subcommand)]
pub enum Command {
    /// List what would not work on Millrace, before anything is copied.
    ///
    /// It needs only the source. The exit code is 1 if a finding is an error.
    Check(inspect::CheckOptions),
    /// Copy topics, their settings and the offsets of their groups, until Ctrl-C.
    ///
    /// The copier stores nothing, so it can be stopped and started at any time.
    Run(Box<copier::Options>),
    /// Show the state, the lag and the time to catch up of each mirror topic.
    ///
    /// It needs only the target. The exit code is 1 if a partition is stopped or unavailable.
    Status(status::Options),
    /// Compare the records that both clusters retain.
    ///
    /// For a compacted topic, it compares each key's latest committed value. The exit code is 1 if
    /// there is a difference. Records that are not copied yet are counted, but are no difference.
    Verify(inspect::VerifyOptions),
    /// Make mirror topics writable, which ends their copying for good.
    ///
    /// Stop the source's clients first, and keep the copier running. The command waits until there
    /// is no lag, and copies the offsets of the groups once more.
    Promote(switch::PromoteOptions),
    /// Switch between two Millrace clusters, so that the source becomes a mirror of the target.
    ///
    /// Name the source and the target as for the running copier. Afterward, run a copier in the
    /// other direction. No record is copied again.
    Reverse(switch::Options),
    /// Copy the schemas of another registry once, with the same IDs and versions.
    Schemas(schemas::Options),
}

pub async fn run(command: Command, session: &Session) -> Result<()> {
    match command {
        Command::Check(options) => inspect::check(options, session).await,
        Command::Run(options) => copier::run(*options, session).await,
        Command::Status(options) => status::run(options, session).await,
        Command::Verify(options) => inspect::verify(options, session).await,
        Command::Promote(options) => switch::promote(options, session).await,
        Command::Reverse(options) => switch::reverse(options, session).await,
        Command::Schemas(options) => schemas::run(options, session).await,
    }
}
