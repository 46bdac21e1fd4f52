//! The `millrace-operator` binary. `MILLRACE_LOG` sets the log filter, as in
//! `MILLRACE_LOG=millrace_operator=debug`.

use clap::{Parser, Subcommand};
use futures_util::FutureExt as _;
use millrace_operator::api::crds;
use millrace_operator::run;
use millrace_operator::settings::{CommonSettings, Settings};
use std::io::IsTerminal as _;
use std::process::ExitCode;
use tracing_subscriber::EnvFilter;
use tracing_subscriber::filter::LevelFilter;
use tracing_subscriber::layer::SubscriberExt as _;
use tracing_subscriber::util::SubscriberInitExt as _;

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
    if let Err(error) = init_logging() {
        eprintln!("millrace-operator: MILLRACE_LOG: {error}");
        return ExitCode::FAILURE;
    }
    let work = match command.unwrap_or(Command::Run(settings)) {
        Command::Crds => return print_crds(),
        Command::Run(settings) => run::run(settings).boxed_local(),
        Command::Release(common) => run::release(common).boxed_local(),
    };
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(WORKER_THREADS)
        .enable_all()
        .build();
    let result = match runtime {
        Ok(runtime) => runtime.block_on(work),
        Err(error) => Err(error.into()),
    };
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            tracing::error!("{error:#}");
            ExitCode::FAILURE
        }
    }
}

fn print_crds() -> ExitCode {
    for definition in crds::all() {
        match definition.text() {
            Ok(text) => println!("---\n{text}"),
            Err(error) => {
                eprintln!("millrace-operator: {}: {error}", definition.file);
                return ExitCode::FAILURE;
            }
        }
    }
    ExitCode::SUCCESS
}

/// Silences the Kafka client's per-attempt warnings. Callers report an operation's final failure.
const KAFKA_CLIENT_LOG_FILTER: &str = "millrace_client=error";

fn init_logging() -> Result<(), tracing_subscriber::filter::FromEnvError> {
    let filter = EnvFilter::builder()
        .with_default_directive(LevelFilter::INFO.into())
        .with_env_var("MILLRACE_LOG")
        .from_env()?
        .add_directive(
            KAFKA_CLIENT_LOG_FILTER
                .parse()
                .expect("a valid filter directive"),
        );
    let log = tracing_subscriber::registry().with(filter);
    let lines = tracing_subscriber::fmt::layer().with_writer(std::io::stderr);
    // Use human-readable output on a terminal, and JSON otherwise.
    match std::io::stderr().is_terminal() {
        true => log.with(lines).init(),
        false => {
            // Each line already names its object, which kube's spans would repeat twice.
            let lines = lines.json().flatten_event(true);
            let lines = lines.with_current_span(false).with_span_list(false);
            log.with(lines).init()
        }
    }
    Ok(())
}
