//! The `millrace-connect` binary, which `bin/connect-standalone.sh` runs for native connectors.
//! `MILLRACE_LOG` sets the log filter.

use anyhow::{Context as _, anyhow, ensure};
use clap::Parser;
use millrace_connect::definition::find_jvm_class;
use millrace_connect::file_access::FileAccess;
use millrace_connect::settings::{RawConfig, SettingError};
use millrace_connect::worker::{TargetState, Worker};
use millrace_connect::worker_config::WorkerConfig;
use millrace_connect::{files, rest, worker_file};
use millrace_http::HttpServer;
use millrace_process::{Logging, PanicPolicy, Shutdown, net};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;
use tokio::runtime::Builder;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Run native connectors, with the settings and the REST API of Kafka Connect
#[derive(Parser)]
#[command(name = "millrace-connect", version)]
struct Arguments {
    /// The worker's settings, as a .properties file
    worker: PathBuf,
    /// The settings of each connector, as a .properties or .json file
    connectors: Vec<PathBuf>,
    /// Read connection settings, such as TLS and SASL, from this file; the worker's own settings
    /// take precedence
    #[arg(long, value_name = "FILE")]
    command_config: Vec<PathBuf>,
    /// Print the first class that is not native, if there is one, and exit
    #[arg(long)]
    find_jvm_class: bool,
}

fn main() -> ExitCode {
    millrace_process::exit_code("millrace-connect", run(Arguments::parse()))
}

fn run(arguments: Arguments) -> anyhow::Result<()> {
    let mut worker = RawConfig::new();
    for path in &arguments.command_config {
        worker.extend(files::read_properties(path)?);
    }
    let own = files::read_properties(&arguments.worker)?;
    worker.extend(own.clone());
    let mut connectors = Vec::new();
    for path in arguments.connectors {
        let connector = files::read_connector(&path)?;
        let mut settings = files::from_json(connector.config);
        settings.extend(connector.name.map(|name| ("name".to_owned(), name)));
        connectors.push((path, settings, connector.initial_state.unwrap_or_default()));
    }
    if arguments.find_jvm_class {
        let settings = connectors.iter().map(|(_, settings, _)| settings);
        let class = settings.chain([&worker]).find_map(find_jvm_class);
        println!("{}", class.unwrap_or_default());
        return Ok(());
    }
    Logging::new("info,object_store=warn").install()?;
    // A task that panics is reported as failed, and the other tasks keep running.
    PanicPolicy::Unwind.install();
    let config = WorkerConfig::new(&worker)?;
    let file = arguments.worker;
    for warning in worker_file::check(&own, &config).map_err(|errors| invalid(&file, &errors))? {
        tracing::warn!(file = %file.display(), "check the worker's setting {warning}");
    }
    let serving = serve(config, connectors);
    millrace_process::block_on(&mut Builder::new_current_thread(), serving)?
}

/// Runs the connectors and the REST API until SIGTERM or Ctrl-C.
async fn serve(
    config: WorkerConfig,
    connectors: Vec<(PathBuf, RawConfig, TargetState)>,
) -> anyhow::Result<()> {
    // The HTTP clients use the process's default provider.
    #[expect(deprecated, reason = "the workspace uses `ring`; see millrace-tls")]
    let _ = rustls::crypto::ring::default_provider().install_default();
    let stop = Shutdown::listen()?.token();
    let worker = Arc::new(Worker::new(config));

    let address = worker.config.listener()?;
    let listener = net::listen(&address)
        .await
        .with_context(|| format!("cannot listen on {address}"))?;
    let address = listener.local_addr()?;
    let router = rest::router(worker.clone(), address)?;

    for (path, settings, state) in connectors {
        let is_duplicate = settings
            .get("name")
            .is_some_and(|name| worker.get(name.trim()).is_some());
        ensure!(
            !is_duplicate,
            "{}: name: an earlier connector has the same name",
            path.display()
        );
        let created = worker
            .edit()
            .await
            .put(settings, FileAccess::Unrestricted, state, |_, _| true)
            .await;
        created.map_err(|errors| invalid(&path, &errors))?;
    }

    let server = HttpServer::spawn("rest", listener, router)?;
    tracing::info!(%address, "the REST API is listening");

    stop.cancelled().await;
    server.stop().await;
    worker.edit().await.stop_all().await;
    Ok(())
}

fn invalid(file: &Path, errors: &[SettingError]) -> anyhow::Error {
    let errors = Vec::from_iter(errors.iter().map(ToString::to_string));
    anyhow!("{} is invalid:\n{}", file.display(), errors.join("\n"))
}
