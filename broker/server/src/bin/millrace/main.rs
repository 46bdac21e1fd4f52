//! The `millrace` binary. `MILLRACE_LOG` sets the log filter, for example
//! `MILLRACE_LOG=millrace=debug`.

mod backup;
mod dump_log;
mod recover;
mod serve;
mod strays;

use clap::{Parser, Subcommand};
use millrace_common::log_filter::LogFilter;
use std::io::IsTerminal as _;
use std::process::ExitCode;
use tracing_subscriber::EnvFilter;
use tracing_subscriber::filter::LevelFilter;
use tracing_subscriber::layer::SubscriberExt as _;
use tracing_subscriber::util::SubscriberInitExt as _;

/// Entries are allocated by one thread and freed by another, which is slow with glibc's allocator.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

#[derive(Parser)]
#[command(
    name = "millrace",
    version,
    about = "A Kafka-compatible broker, written in Rust"
)]
struct Arguments {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Discard the corrupt end of a stopped broker's logs that are marked with log/accept-data-loss
    AcceptDataLoss(recover::accept_loss::AcceptLossOptions),
    /// Print the contents of a broker's data files without modifying them, like kafka-dump-log
    DumpLog(dump_log::DumpLogOptions),
    /// Back up the cluster metadata, or bootstrap a cluster from a backup
    Metadata(backup::MetadataOptions),
    /// Recover a cluster from its surviving brokers after a majority is permanently lost; all
    /// brokers must be stopped
    Recover(recover::RecoverOptions),
    /// Run a broker until SIGTERM or Ctrl-C
    Server(serve::Options),
    /// List, adopt or delete a running broker's replicas that the metadata does not account for
    Strays(strays::StraysOptions),
}

fn main() -> ExitCode {
    let command = Arguments::parse().command;
    // The broker logs at info level. The other commands print their own output and only log
    // warnings.
    let level = match &command {
        Command::AcceptDataLoss(_)
        | Command::DumpLog(_)
        | Command::Metadata(_)
        | Command::Recover(_)
        | Command::Strays(_) => LevelFilter::WARN,
        Command::Server(_) => LevelFilter::INFO,
    };
    let filter = EnvFilter::builder()
        .with_default_directive(level.into())
        .with_env_var("MILLRACE_LOG");
    let filter = match filter.from_env() {
        Ok(filter) => filter,
        Err(error) => {
            eprintln!("millrace: MILLRACE_LOG: {error}");
            return ExitCode::FAILURE;
        }
    };
    let (layer, filter) = LogFilter::new(filter);
    let log = tracing_subscriber::registry().with(layer);
    let lines = tracing_subscriber::fmt::layer().with_writer(std::io::stderr);
    // Log readable text to a terminal, and JSON everywhere else.
    match std::io::stderr().is_terminal() {
        true => log.with(lines).init(),
        false => log.with(lines.json().flatten_event(true)).init(),
    }
    let result = match command {
        Command::AcceptDataLoss(options) => {
            serve::load(&options.broker.settings, &options.broker.overrides)
                .and_then(|config| recover::accept_loss::run(&options, &config))
        }
        Command::DumpLog(options) => dump_log::run(&options),
        Command::Metadata(options) => backup::run(&options, serve::load),
        Command::Recover(options) => serve::load(&options.settings, &options.overrides)
            .and_then(|config| recover::run(&options, &config)),
        Command::Server(options) => serve::run(options, filter),
        Command::Strays(options) => strays::run(&options),
    };
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("millrace: {error}");
            ExitCode::FAILURE
        }
    }
}
