//! `millracectl`, one command line for daily work on Millrace and on any Kafka.
//!
//! A command gets a [`Session`], which knows the cluster and the options that all commands share.
//! It does its work through `millrace-client` and `millrace-admin`, and passes its result to
//! [`output`], which prints it as a table, as JSON or as YAML.
//!
//! - [`commands`] has one module for each command, and [`records`] has `produce` and `consume`.
//! - [`contexts`] stores named connection settings, and [`settings`] selects and interprets them.
//! - [`input`] parses values and asks questions, and [`completion`] completes names in a shell.
//!
//! **Invariants:** standard output has only results. The exit code is 0 only if the whole command
//! has succeeded and its result is complete. No secret is printed.

mod commands;
mod completion;
mod contexts;
mod input;
mod output;
mod records;
#[cfg(test)]
mod reference;
mod session;
mod settings;
mod spellings;

use clap::{Parser, Subcommand};
use commands::*;
use millrace_process::{Logging, PanicPolicy};
use session::Session;
use std::io;
use std::process::ExitCode;

/// Work with Millrace or any Kafka cluster.
#[derive(Parser)]
#[command(name = "millracectl", version, max_term_width = 100)]
struct Cli {
    #[command(subcommand)]
    command: Command,
    #[command(flatten)]
    session: Session,
}

#[derive(Subcommand)]
enum Command {
    /// List, create, describe, change, delete and undelete topics.
    #[command(subcommand, alias = "topics")]
    Topic(topic::Command),
    /// Write one record for each line of standard input.
    Produce(records::produce::Options),
    /// Print a topic's records, decoded with their schemas.
    Consume(records::consume::Options),
    /// Write records again: to a topic, or back to the source of each dead letter.
    Replay(records::replay::Options),
    /// Show the lag and the rebalances of groups, and reset their offsets.
    #[command(subcommand, alias = "groups")]
    Group(group::Command),
    /// List the busiest clients, with their rates, errors and throttling.
    Top(top::Options),
    /// Manage the schemas in the registry.
    #[command(subcommand, alias = "schemas")]
    Schema(schema::Command),
    /// Manage the connectors of Kafka Connect.
    #[command(subcommand, alias = "connectors")]
    Connector(connector::Command),
    /// Manage SCRAM users.
    #[command(subcommand, alias = "users")]
    User(user::Command),
    /// Grant, deny and revoke access.
    #[command(subcommand, alias = "acls")]
    Acl(acl::Command),
    /// Show the principal and the groups with which this login is authorized.
    Whoami,
    /// Limit the rates of users, client IDs and IP addresses.
    #[command(subcommand, alias = "quotas")]
    Quota(quota::Command),
    /// Inspect transactions, and end those that block consumers.
    #[command(subcommand, alias = "transactions")]
    Transaction(transaction::Command),
    /// List, describe, configure, drain and remove brokers.
    #[command(subcommand, alias = "brokers")]
    Broker(broker::Command),
    /// List and take the backups in the cluster's bucket.
    #[command(subcommand, alias = "restore-points")]
    RestorePoint(restore_point::Command),
    /// Check the cluster as a whole, and change its settings.
    #[command(subcommand)]
    Cluster(cluster::Command),
    /// Copy topics from another cluster to this one with the same offsets, and switch over.
    #[command(subcommand, alias = "mirrors")]
    Mirror(mirror::Command),
    /// Start millrace-sql.sh with the context's connection settings.
    Sql(sql::Options),
    /// Save and select connection settings.
    #[command(subcommand, alias = "contexts")]
    Context(context::Command),
    /// Collect information for a bug report.
    #[command(subcommand)]
    Debug(debug::Command),
    /// Run an example shop on an empty cluster, until Ctrl-C.
    Demo(demo::Options),
    /// Print a script that completes commands and names in a shell.
    Completion(completion::Options),
}

async fn dispatch(command: Command, session: &Session) -> anyhow::Result<()> {
    match command {
        Command::Topic(command) => topic::run(command, session).await,
        Command::Produce(options) => records::produce::run(options, session).await,
        Command::Consume(options) => records::consume::run(options, session).await,
        Command::Replay(options) => records::replay::run(options, session).await,
        Command::Group(command) => group::run(command, session).await,
        Command::Top(options) => top::run(options, session).await,
        Command::Schema(command) => schema::run(command, session).await,
        Command::Connector(command) => connector::run(command, session).await,
        Command::User(command) => user::run(command, session).await,
        Command::Acl(command) => acl::run(command, session).await,
        Command::RestorePoint(command) => restore_point::run(command, session).await,
        Command::Whoami => whoami::run(session).await,
        Command::Quota(command) => quota::run(command, session).await,
        Command::Transaction(command) => transaction::run(command, session).await,
        Command::Broker(command) => broker::run(command, session).await,
        Command::Cluster(command) => cluster::run(command, session).await,
        Command::Mirror(command) => mirror::run(command, session).await,
        Command::Sql(options) => sql::run(options, session),
        Command::Context(command) => context::run(command, session),
        Command::Debug(command) => debug::run(command, session).await,
        Command::Demo(options) => demo::run(options, session).await,
        Command::Completion(options) => completion::print_script(options),
    }
}

fn run() -> anyhow::Result<()> {
    let Cli { command, session } =
        Cli::try_parse().unwrap_or_else(|error| spellings::exit_with_tip(&error));
    let mut runtime = tokio::runtime::Builder::new_multi_thread();
    if matches!(
        command,
        Command::Mirror(mirror::Command::Run(_) | mirror::Command::CopyBack(_))
    ) {
        // The copier is a service. It must not seem alive after one of its tasks has panicked.
        Logging::new("info").install()?;
        PanicPolicy::Abort.install();
    } else {
        Logging::new("error").install()?;
        PanicPolicy::Unwind.install();
        // A worker thread keeps a consumer's heartbeats going while standard output is blocked.
        runtime.worker_threads(1);
    }
    millrace_process::block_on(&mut runtime, dispatch(command, &session))?
}

fn main() -> ExitCode {
    millrace_gssapi::install();
    completion::complete_if_requested();
    let Err(error) = run() else {
        return ExitCode::SUCCESS;
    };
    // A reader such as `head` closes the pipe on purpose.
    if error.downcast_ref().map(io::Error::kind) != Some(io::ErrorKind::BrokenPipe) {
        output::note(format!("error: {error:#}"));
    }
    ExitCode::FAILURE
}
