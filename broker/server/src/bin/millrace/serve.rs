//! `millrace server`: runs a broker in the foreground until SIGTERM or Ctrl-C.

use crate::kerberos;
use millrace_config::image::{self, StartupConfig};
use millrace_config::{BrokerConfig, ConfigSources, SettingsFile};
use millrace_process::Shutdown;
use millrace_process::log_filter::LogFilter;
use millrace_server::identity;
use millrace_server::server::{Server, StartOptions};
use rustix::process::{FlockType, fcntl_getlk};
use std::fs::File;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// How often an `--override-from` file is polled, and how often the wait is logged.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
const LOG_INTERVAL: Duration = Duration::from_secs(10);

#[derive(clap::Args)]
pub struct Options {
    /// The settings file, in Kafka's server.properties format
    settings: PathBuf,
    /// Override a setting from the file, as name=value; may be repeated
    #[arg(long = "override", value_name = "NAME=VALUE")]
    overrides: Vec<String>,
    /// Read a setting's value from a file, as name=path; the broker waits until the file exists and
    /// is not empty
    #[arg(long = "override-from", value_name = "NAME=PATH")]
    files: Vec<String>,
}

/// Loads the settings from `file`, the environment and `overrides`.
pub fn load(file: &Path, overrides: &[String]) -> Result<BrokerConfig, String> {
    let startup = load_for_startup(&read_sources(file, overrides)?)?;
    log_warnings(&startup);
    Ok(startup.loaded.config)
}

fn read_sources(file: &Path, overrides: &[String]) -> Result<ConfigSources, String> {
    let file = SettingsFile::read(file).map_err(|error| error.to_string())?;
    Ok(ConfigSources {
        overrides: overrides.to_vec(),
        environment: std::env::vars_os()
            .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)))
            .collect(),
        file: Some(file),
    })
}

fn load_for_startup(sources: &ConfigSources) -> Result<StartupConfig, String> {
    image::load(sources, Path::new("/")).map_err(|errors| errors.to_string())
}

fn log_warnings(startup: &StartupConfig) {
    for warning in &startup.loaded.warnings {
        tracing::warn!(setting = warning.name, from = %warning.origin, "{}", warning.reason);
    }
}

pub fn run(options: Options, filter: LogFilter) -> Result<(), String> {
    #[cfg(feature = "fault-injection")]
    millrace_common::injected::init_from_env()?;
    let mut runtime = millrace_process::runtime_builder("clients");
    millrace_process::block_on(&mut runtime, serve(options, filter))
        .map_err(|error| format!("cannot start threads: {error}"))?
}

async fn serve(options: Options, filter: LogFilter) -> Result<(), String> {
    let shutdown =
        Shutdown::listen().map_err(|error| format!("cannot listen for signals: {error}"))?;

    let mut overrides = options.overrides;
    for file in &options.files {
        tokio::select! {
            found = override_from(file) => overrides.push(found?),
            _ = shutdown.requested() => return Ok(()),
        }
    }

    let sources = read_sources(&options.settings, &overrides)?;
    let startup = load_for_startup(&sources)?;
    kerberos::ensure_environment(&startup.loaded.config, &sources)?;
    log_warnings(&startup);
    let config = startup.loaded.config;

    if let Some(directory) = config.log_dirs.iter().find(|path| is_in_use(path)) {
        return Err(format!(
            "another broker uses the log directory {}; stop that broker, or name another \
             directory in log.dirs",
            directory.display()
        ));
    }
    if let Some(cluster_id) = &startup.cluster_id {
        identity::format_if_new(&config, cluster_id, startup.is_cluster_id_explicit)
            .map_err(|error| error.to_string())?;
    }

    let start_options = StartOptions {
        log_filter: Some(filter),
        ..StartOptions::default()
    };
    let server = tokio::select! {
        server = Server::start_with(config, start_options) => server.map_err(|error| error.to_string())?,
        _ = shutdown.requested() => return Ok(()),
    };
    kerberos::allocate_replay_cache();

    let stopped = server.run_until(shutdown.requested()).await;
    stopped.map_err(|_| "stopped because of a failure; see the log for details".to_owned())
}

/// Returns whether another process holds RocksDB's lock in a log directory. Without this check, the
/// broker would fail to open the directory, treat it as a failed disk, and start without it.
///
/// Call this only before the directory is opened: closing any descriptor of the lock file releases
/// this process's lock.
fn is_in_use(directory: &Path) -> bool {
    File::open(directory.join("families/LOCK"))
        .is_ok_and(|file| matches!(fcntl_getlk(file, &FlockType::WriteLock.into()), Ok(Some(_))))
}

/// Turns `name=path` into `name=value`, waiting until the file contains a value.
async fn override_from(file: &str) -> Result<String, String> {
    let (name, path) = file
        .split_once('=')
        .ok_or_else(|| format!("--override-from {file}: name=path is expected"))?;
    let mut next_log = Instant::now();
    loop {
        match std::fs::read_to_string(path) {
            Ok(value) if !value.trim().is_empty() => return Ok(format!("{name}={}", value.trim())),
            Ok(_) => {}
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            Err(error) => return Err(format!("cannot read {path} for setting {name}: {error}")),
        }
        if Instant::now() >= next_log {
            tracing::info!(
                setting = name,
                path,
                "waiting for the file that provides this setting"
            );
            next_log = Instant::now() + LOG_INTERVAL;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[tokio::test]
    async fn override_waits_until_its_file_has_a_value() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("rack");
        let file = format!("broker.rack={}", path.display());
        let found = tokio::spawn(async move { override_from(&file).await });
        tokio::time::sleep(POLL_INTERVAL).await;
        std::fs::write(&path, "\n").unwrap();
        tokio::time::sleep(2 * POLL_INTERVAL).await;
        assert!(!found.is_finished(), "an empty file provides no value");
        std::fs::write(&path, "eu-1a\n").unwrap();
        assert_eq!(found.await.unwrap().unwrap(), "broker.rack=eu-1a");
    }

    #[tokio::test]
    async fn unreadable_override_file_fails_immediately() {
        let error = override_from("broker.rack=/").await.unwrap_err();
        assert!(
            error.contains("cannot read / for setting broker.rack"),
            "{error}"
        );
        let error = override_from("broker.rack").await.unwrap_err();
        assert!(error.contains("name=path is expected"), "{error}");
    }
}
