//! The `millrace-operator` binary. `MILLRACE_LOG` sets the log filter, as in
//! `MILLRACE_LOG=millrace_operator=debug`.

use anyhow::Context as _;
use clap::{Parser, Subcommand};
use futures_util::FutureExt as _;
use millrace_operator::api::crds;
use millrace_operator::run;
use millrace_operator::settings::{CommonSettings, Settings};
use millrace_process::{Logging, PanicPolicy};
use std::process::ExitCode;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// The operator is mostly idle. A second thread lets it renew the lease while the first is busy.
const WORKER_THREADS: usize = 2;

#[derive(Parser)]
#[command(
    name = "millrace-operator",
    version,
    about = "Runs Kafka clusters on Kubernetes"
)]
struct Arguments {
    #[command(subcommand)]
    command: Option<Command>,
    #[command(flatten)]
    settings: Settings,
}

#[derive(Subcommand)]
enum Command {
    /// Reconcile all resources until SIGTERM or Ctrl-C (the default command)
    Run(Settings),
    /// Remove the finalizers from all resources so that they can be deleted without an
    /// operator. Waits until no operator holds the lease. Run by `helm uninstall`
    Release(CommonSettings),
    /// Print the CustomResourceDefinitions, for use with `kubectl apply -f -`
    Crds,
}

fn main() -> ExitCode {
    let Arguments { command, settings } = Arguments::parse();
    let logging = Logging {
        // The Kafka client warns about each attempt. Callers report an operation's final failure.
        library_levels: "millrace_client=error",
        // Each line already names its object, which kube's spans would repeat twice.
        includes_spans: false,
        ..Logging::new("info")
    };
    if let Err(error) = logging.install() {
        return millrace_process::exit_code("millrace-operator", Err(error));
    }
    match execute(command.unwrap_or(Command::Run(settings))) {
        // Log collectors read the operator's output, so its last error should be JSON too.
        Err(error) if tracing::enabled!(tracing::Level::ERROR) => {
            tracing::error!("{error:#}");
            ExitCode::FAILURE
        }
        result => millrace_process::exit_code("millrace-operator", result),
    }
}

fn execute(command: Command) -> anyhow::Result<()> {
    let work = match command {
        Command::Crds => return print_crds(),
        Command::Run(settings) => run::run(settings).boxed_local(),
        Command::Release(common) => run::release(common).boxed_local(),
    };
    PanicPolicy::Abort.install();
    let mut runtime = tokio::runtime::Builder::new_multi_thread();
    millrace_process::block_on(runtime.worker_threads(WORKER_THREADS), work)?
}

fn print_crds() -> anyhow::Result<()> {
    for definition in crds::all() {
        println!("---\n{}", definition.text().context(definition.file)?);
    }
    Ok(())
}
