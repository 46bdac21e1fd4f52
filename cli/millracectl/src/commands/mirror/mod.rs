//! `millracectl mirror`, which runs `millrace-mirror`. The global options select the target, and
//! those in `options` select the source.

mod copier;
mod copy_back;
mod differences;
mod inspect;
mod metrics;
mod options;
mod recopy;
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
    /// It needs only the source. If you also name a target, it lists what would prevent the switch
    /// to that cluster. The exit code is 1 if a finding is an error.
    Check(inspect::CheckOptions),
    /// Copy topics, their settings and the offsets of their groups, until Ctrl-C.
    ///
    /// The copier stores nothing, so it can be stopped and started at any time.
    Run(Box<copier::Options>),
    /// Show the state, the lag and the time to catch up of each mirror topic.
    ///
    /// It needs only the target. If you also name the source, it compares the clusters. The exit
    /// code is 1 if a partition is stopped or unavailable, or if a difference blocks a switch.
    Status(status::Options),
    /// Compare the topics, the groups and the records of both clusters.
    ///
    /// For a compacted topic, it compares each key's latest committed value. The exit code is 1 if
    /// records differ, or if a difference blocks a switch. Lag and running consumers do not.
    Verify(inspect::VerifyOptions),
    /// Hand consumer groups over to the target, while their topics are still mirrors.
    ///
    /// Stop the consumers first. The command copies their offsets and settings a last time, and
    /// records that copiers must leave the groups alone. Then start the consumers on the target.
    MoveGroup(switch::MoveOptions),
    /// Make mirror topics writable, which ends their copying for good.
    ///
    /// Stop the source's clients first, and keep the copier running. The command waits until there
    /// is no lag, and moves the groups that read the topics. It refuses while a difference between
    /// the clusters would lose or skip data.
    Promote(switch::PromoteOptions),
    /// Switch between two Millrace clusters, so that the source becomes a mirror of the target.
    ///
    /// Name the source and the target as for the running copier. Afterward, run a copier in the
    /// other direction. No record is copied again.
    Reverse(switch::Options),
    /// Discard the records of stopped or diverged partitions, so that a copier copies them again.
    ///
    /// The command first lists the offsets that it would discard on the target. The other
    /// partitions of each topic keep their records.
    Recopy(recopy::Options),
    /// Copy promoted topics back to Apache Kafka with the same offsets, until Ctrl-C.
    ///
    /// Name the clusters as for `run`: the source options select Kafka, and the global options
    /// Millrace. The offsets of moved groups are copied too. Nothing is deleted on Kafka.
    CopyBack(copy_back::Options),
    /// Copy the schemas of another registry once, with the same IDs and versions.
    Schemas(schemas::Options),
}

pub async fn run(command: Command, session: &Session) -> Result<()> {
    match command {
        Command::Check(options) => inspect::check(options, session).await,
        Command::Run(options) => copier::run(*options, session).await,
        Command::Status(options) => status::run(options, session).await,
        Command::Verify(options) => inspect::verify(options, session).await,
        Command::MoveGroup(options) => switch::move_groups(options, session).await,
        Command::Promote(options) => switch::promote(options, session).await,
        Command::Reverse(options) => switch::reverse(options, session).await,
        Command::Recopy(options) => recopy::run(options, session).await,
        Command::CopyBack(options) => copy_back::run(options, session).await,
        Command::Schemas(options) => schemas::run(options, session).await,
    }
}
