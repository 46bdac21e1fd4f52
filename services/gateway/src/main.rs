//! The `millrace-gateway` binary. `MILLRACE_LOG` sets the log filter.

use anyhow::{Context as _, bail};
use millrace_client::properties::Properties;
use millrace_gateway::config::Config;
use std::io::IsTerminal as _;
use std::process::ExitCode;
use tokio::signal::unix::{SignalKind, signal};
use tokio_util::sync::CancellationToken;
use tracing_subscriber::EnvFilter;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const HELP: &str = "\
Serve the REST API, the schema registry and the web console.
usage: millrace-gateway [FILE.properties]... [--override NAME=VALUE]...

  --override NAME=VALUE  Set a setting. Later files and overrides take precedence.
  --version              Show the version.
  --help                 Show this help.";

fn main() -> ExitCode {
    match parse_arguments().and_then(|properties| properties.map_or(Ok(()), run)) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("error: {error:#}");
            ExitCode::FAILURE
        }
    }
}

/// Returns `None` if an option has only printed something.
fn parse_arguments() -> anyhow::Result<Option<Properties>> {
    let mut properties = Properties::default();
    let mut arguments = std::env::args().skip(1);
    while let Some(argument) = arguments.next() {
        match argument.as_str() {
            "--help" => {
                println!("{HELP}");
                return Ok(None);
            }
            "--version" => {
                println!("millrace-gateway {}", env!("CARGO_PKG_VERSION"));
                return Ok(None);
            }
            "--override" => {
                properties.set_pair(&arguments.next().context("--override needs NAME=VALUE")?)?;
            }
            option if option.starts_with('-') => bail!("unknown option {option}\n{HELP}"),
            path => properties.extend(Properties::read(path.as_ref())?),
        }
    }
    Ok(Some(properties))
}

#[tokio::main]
async fn run(properties: Properties) -> anyhow::Result<()> {
    init_logging(properties.get("log.format"))?;
    let config = Config::new(&properties)?;
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    let stop = CancellationToken::new();
    let guard = stop.clone().drop_guard();
    tokio::spawn(async move {
        tokio::select! {
            _ = terminate.recv() => {}
            _ = interrupt.recv() => {}
        }
        tracing::info!("shutting down");
        drop(guard);
    });
    millrace_gateway::run(config, stop).await
}

fn init_logging(format: Option<&str>) -> anyhow::Result<()> {
    let is_terminal = std::io::stderr().is_terminal();
    let log = tracing_subscriber::fmt()
        .with_env_filter(EnvFilter::try_from_env("MILLRACE_LOG").unwrap_or_else(|_| "info".into()))
        .with_ansi(is_terminal)
        .with_writer(std::io::stderr);
    match format.unwrap_or(if is_terminal { "text" } else { "json" }) {
        "text" => log.init(),
        "json" => log.json().flatten_event(true).init(),
        other => bail!("log.format={other}: expected text or json"),
    }
    Ok(())
}
