//! The `millrace-operator` binary. `MILLRACE_LOG` sets the log filter, as in
//! `MILLRACE_LOG=millrace_operator=debug`.

use anyhow::Context as _;
use clap::{Parser, Subcommand};
use futures_util::FutureExt as _;
use millrace_operator::api::crds;
use millrace_operator::settings::{CommonSettings, Settings};
use millrace_operator::{run, strimzi};
use millrace_process::{Logging, PanicPolicy};
use std::io;
use std::path::PathBuf;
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
    /// Convert Strimzi's Kafka, KafkaNodePool, KafkaTopic and KafkaUser manifests, and name each
    /// field that is left out. If the input has Strimzi's Secrets, the output has its CAs and
    /// passwords
    ConvertStrimzi {
        /// YAML files with the objects of one namespace. Defaults to standard input
        files: Vec<PathBuf>,
    },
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
    let is_service = !matches!(command, Some(Command::ConvertStrimzi { .. }));
    match execute(command.unwrap_or(Command::Run(settings))) {
        // Log collectors read the operator's output, so its last error should be JSON too.
        Err(error) if is_service && tracing::enabled!(tracing::Level::ERROR) => {
            tracing::error!("{error:#}");
            ExitCode::FAILURE
        }
        result => millrace_process::exit_code("millrace-operator", result),
    }
}

fn execute(command: Command) -> anyhow::Result<()> {
    let work = match command {
        Command::Crds => return print_crds(),
        Command::ConvertStrimzi { files } => return convert_strimzi(&files),
        Command::Run(settings) => run::run(settings).boxed_local(),
        Command::Release(common) => run::release(common).boxed_local(),
    };
    PanicPolicy::Abort.install();
    let mut runtime = tokio::runtime::Builder::new_multi_thread();
    millrace_process::block_on(runtime.worker_threads(WORKER_THREADS), work)?
}

fn convert_strimzi(files: &[PathBuf]) -> anyhow::Result<()> {
    let mut objects = Vec::new();
    if files.is_empty() {
        objects = strimzi::parse(&io::read_to_string(io::stdin())?)?;
    }
    for file in files {
        let name = || file.display().to_string();
        let text = std::fs::read_to_string(file).with_context(name)?;
        objects.extend(strimzi::parse(&text).with_context(name)?);
    }

    let conversion = strimzi::convert(&objects)?;
    for warning in &conversion.warnings {
        eprintln!("warning: {warning}");
    }
    for error in &conversion.errors {
        eprintln!("error: {error}");
    }
    anyhow::ensure!(
        conversion.errors.is_empty(),
        "nothing was converted; edit these fields in a copy of the input"
    );

    for manifest in &conversion.manifests {
        print!("---\n{}", serde_yaml::to_string(manifest)?);
    }
    Ok(())
}

fn print_crds() -> anyhow::Result<()> {
    for definition in crds::all() {
        println!("---\n{}", definition.text().context(definition.file)?);
    }
    Ok(())
}
