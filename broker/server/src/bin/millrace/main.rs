//! The `millrace` binary. `MILLRACE_LOG` sets the log filter, for example
//! `MILLRACE_LOG=millrace=debug`.

mod backup;
mod control;
mod dump_log;
mod features;
mod kerberos;
mod recover;
mod restore;
mod serve;
mod strays;

use clap::{Parser, Subcommand};
use millrace_process::{Logging, PanicPolicy};
use rustix::process::{Resource, getrlimit, setrlimit};
use std::io::Write as _;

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
    /// Print the feature levels that this release supports, as JSON
    Features(features::FeaturesOptions),
    /// Back up the cluster metadata, or bootstrap a cluster from a backup
    Metadata(backup::MetadataOptions),
    /// Continue the partitions that have permanently lost their majority; if the metadata has too,
    /// the surviving brokers must be stopped
    Recover(recover::RecoverOptions),
    /// Restore a topic or a whole cluster from tiered storage into a running broker's cluster
    Restore(restore::RestoreOptions),
    /// Run a broker until SIGTERM or Ctrl-C
    Server(serve::Options),
    /// List, adopt or delete a running broker's replicas that the metadata does not account for
    Strays(strays::StraysOptions),
}

fn main() {
    millrace_gssapi::install();
    let code = millrace_process::exit_code("millrace", run(Arguments::parse().command));
    let _ = std::io::stdout().flush();
    // After a failed or interrupted start, threads still use the database.
    millrace_process::exit_immediately(code)
}

fn run(command: Command) -> Result<(), String> {
    // Only the broker logs at info level, because the other commands print their own output. A
    // command that writes to the log directories must not continue after a panic.
    let (level, panic_policy) = match &command {
        Command::Server(_) => ("info", PanicPolicy::Abort),
        Command::AcceptDataLoss(_) | Command::Metadata(_) | Command::Recover(_) => {
            ("warn", PanicPolicy::Abort)
        }
        Command::DumpLog(_) | Command::Features(_) | Command::Restore(_) | Command::Strays(_) => {
            ("warn", PanicPolicy::Unwind)
        }
    };
    let filter = Logging::new(level)
        .install()
        .map_err(|error| error.to_string())?;
    panic_policy.install();
    raise_open_file_limit();
    match command {
        Command::AcceptDataLoss(options) => {
            serve::load(&options.broker.settings, &options.broker.overrides)
                .and_then(|config| recover::accept_loss::run(&options, &config))
        }
        Command::DumpLog(options) => dump_log::run(&options),
        Command::Features(options) => features::run(&options),
        Command::Metadata(options) => backup::run(&options, serve::load),
        Command::Recover(options) => serve::load(&options.settings, &options.overrides)
            .and_then(|config| recover::run(&options, &config)),
        Command::Restore(options) => restore::run(&options),
        Command::Server(options) => serve::run(options, filter),
        Command::Strays(options) => strays::run(&options),
    }
}

/// Raises the soft limit on open files to the hard limit, as the JVM does for Kafka. The
/// offline commands need that too, because they open every segment of the shared log.
fn raise_open_file_limit() {
    let mut limit = getrlimit(Resource::Nofile);
    limit.current = limit.maximum;
    if let Err(error) = setrlimit(Resource::Nofile, limit) {
        tracing::warn!(%error, "cannot raise the open file limit");
    }
}
