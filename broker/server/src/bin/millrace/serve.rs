//! `millrace server`: a broker in the foreground, until SIGTERM or Ctrl-C.

use millrace_config::{BrokerConfig, SettingsFile, Sources};
use millrace_common::log_filter::LogFilter;
use millrace_server::server::Server;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use tokio::signal::unix::{Signal, SignalKind, signal};

/// How long the end of a broker that has failed may take: the disk may hang as well.
const FAILED_PATIENCE: Duration = Duration::from_secs(15);

/// How often it is looked whether a file is there that has a setting, and said that it is not.
const LOOK_INTERVAL: Duration = Duration::from_millis(200);
const WORD_INTERVAL: Duration = Duration::from_secs(10);

#[derive(clap::Args)]
pub struct Options {
    /// The settings, in Kafka's server.properties format
    settings: PathBuf,
    /// A setting that goes before the file's, as name=value; may be given more than once
    #[arg(long = "override", value_name = "NAME=VALUE")]
    overrides: Vec<String>,
    /// A setting whose value somebody else writes into a file, as name=path: the broker waits until it is there and not empty
    #[arg(long = "override-from", value_name = "NAME=PATH")]
    files: Vec<String>,
}

/// The settings of `file`, of the environment and of `overrides`.
pub fn load(file: &Path, overrides: &[String]) -> Result<BrokerConfig, String> {
    let file = SettingsFile::read(file).map_err(|error| error.to_string())?;
    let sources = Sources {
        overrides: overrides.to_vec(),
        environment: std::env::vars_os()
            .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)))
            .collect(),
        file: Some(file),
    };
    let loaded = BrokerConfig::load(&sources).map_err(|errors| errors.to_string())?;
    for warning in &loaded.warnings {
        tracing::warn!(setting = warning.name, from = %warning.origin, "{}", warning.reason);
    }
    Ok(loaded.config)
}

pub fn run(options: Options, filter: LogFilter) -> Result<(), String> {
    #[cfg(feature = "fault-injection")]
    millrace_common::planted::choose()?;
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .enable_all()
        .thread_name("clients")
        .build()
        .map_err(|error| format!("cannot start threads: {error}"))?;
    let served = runtime.block_on(serve(options, filter));
    // An orderly end has waited for all there is to wait for; any other must not wait for a disk that hangs.
    runtime.shutdown_background();
    served
}

async fn serve(options: Options, filter: LogFilter) -> Result<(), String> {
    let signals = |error: std::io::Error| format!("cannot listen for signals: {error}");
    let mut terminate = signal(SignalKind::terminate()).map_err(signals)?;
    let mut interrupt = signal(SignalKind::interrupt()).map_err(signals)?;
    let mut overrides = options.overrides;
    for file in &options.files {
        tokio::select! {
            found = override_from(file) => overrides.push(found?),
            () = either(&mut terminate, &mut interrupt) => return Ok(()),
        }
    }
    let config = load(&options.settings, &overrides)?;
    let server = tokio::select! {
        server = Server::start_with(config, Some(filter)) => server.map_err(|error| error.to_string())?,
        () = either(&mut terminate, &mut interrupt) => return Ok(()),
    };
    let failure = tokio::select! {
        () = either(&mut terminate, &mut interrupt) => None,
        failure = server.failed() => Some(failure),
    };
    match &failure {
        None => tracing::info!("stopping"),
        Some(failure) => tracing::error!("stopping: {failure}"),
    }
    let patience = match failure {
        None => Duration::MAX,
        Some(_) => FAILED_PATIENCE,
    };
    tokio::select! {
        () = server.stop() => tracing::info!("stopped"),
        () = either(&mut terminate, &mut interrupt) => {
            return Err("stopped at once: asked for a second time".to_owned());
        }
        () = tokio::time::sleep(patience) => {
            tracing::warn!("the directories do not close; the end of the process closes them");
        }
    }
    match failure {
        None => Ok(()),
        Some(_) => Err("stopped by a failure, which the log names".to_owned()),
    }
}

/// `name=path` as `name=value`, once the file has one.
async fn override_from(file: &str) -> Result<String, String> {
    let (name, path) = file
        .split_once('=')
        .ok_or_else(|| format!("--override-from {file}: name=path is expected"))?;
    let mut next_word = Instant::now();
    loop {
        match std::fs::read_to_string(path) {
            Ok(value) if !value.trim().is_empty() => return Ok(format!("{name}={}", value.trim())),
            Ok(_) => {}
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            Err(error) => return Err(format!("cannot read {path}, which has {name}: {error}")),
        }
        if Instant::now() >= next_word {
            tracing::info!(setting = name, path, "waiting for the file with its value");
            next_word = Instant::now() + WORD_INTERVAL;
        }
        tokio::time::sleep(LOOK_INTERVAL).await;
    }
}

async fn either(one: &mut Signal, other: &mut Signal) {
    tokio::select! {
        _ = one.recv() => {}
        _ = other.recv() => {}
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[tokio::test]
    async fn a_setting_is_waited_for_until_its_file_says_something() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("rack");
        let file = format!("broker.rack={}", path.display());
        let found = tokio::spawn(async move { override_from(&file).await });
        tokio::time::sleep(LOOK_INTERVAL).await;
        std::fs::write(&path, "\n").unwrap();
        tokio::time::sleep(2 * LOOK_INTERVAL).await;
        assert!(!found.is_finished(), "an empty file says nothing");
        std::fs::write(&path, "eu-1a\n").unwrap();
        assert_eq!(found.await.unwrap().unwrap(), "broker.rack=eu-1a");
    }

    #[tokio::test]
    async fn a_file_that_cannot_be_read_is_not_waited_for() {
        let error = override_from("broker.rack=/").await.unwrap_err();
        assert!(
            error.contains("cannot read /, which has broker.rack"),
            "{error}"
        );
        let error = override_from("broker.rack").await.unwrap_err();
        assert!(error.contains("name=path is expected"), "{error}");
    }
}
