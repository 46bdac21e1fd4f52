//! `millracectl mirror copy-back`.

use super::metrics;
use super::options::{GroupOptions, SourceOptions, TopicOptions};
use crate::session::Session;
use crate::{input, output};
use anyhow::{Context as _, Result};
use clap::Args;
use millrace_mirror::back::{BackConfig, BackCopier};
use millrace_process::Shutdown;
use std::time::Duration;

#[derive(Args)]
pub struct Options {
    #[command(flatten)]
    source: SourceOptions,
    #[command(flatten)]
    topics: TopicOptions,
    #[command(flatten)]
    groups: GroupOptions,
    /// Exit once Kafka has all records and group offsets, and the clients on Millrace have stopped.
    /// Only then is the exit code 0. Another `copy-back` may keep running meanwhile.
    #[arg(long)]
    until_caught_up: bool,
    /// How long `--until-caught-up` waits before it fails.
    #[arg(long, value_name = "DURATION", default_value = "10m")]
    #[arg(value_parser = input::parse_duration, requires = "until_caught_up")]
    wait: Duration,
    /// Continue in a compacted topic even if Kafka may keep keys that Millrace has deleted.
    #[arg(long)]
    accept_missed_tombstones: bool,
    /// How often new partitions and group offsets are copied.
    #[arg(long, value_name = "DURATION", default_value = "5s")]
    #[arg(value_parser = input::parse_duration)]
    sync_interval: Duration,
    /// Serve /metrics, /livez and /readyz on this address, without TLS or a login.
    #[arg(long, value_name = "HOST:PORT")]
    metrics_address: Option<String>,
}

pub async fn run(options: Options, session: &Session) -> Result<()> {
    let mut config = BackConfig::new(options.topics.explicit_selection()?);
    config.groups = options.groups.selection();
    config.accepts_missed_tombstones = options.accept_missed_tombstones;
    config.sync_interval = options.sync_interval;

    // Unlike other commands, the copier waits for a cluster that is unreachable.
    let kafka = options.source.settings(session, None)?;
    let millrace = session.settings()?;
    let copier = BackCopier::new(kafka.client_config()?, millrace.client_config()?, config);

    let stop = Shutdown::listen()?.token();
    let _server = match &options.metrics_address {
        Some(address) => Some(metrics::serve(address, copier.monitor()).await?),
        None => None,
    };
    tracing::info!(
        from = millrace.bootstrap(),
        to = kafka.bootstrap(),
        "starting to copy back"
    );
    if !options.until_caught_up {
        stop.run_until_cancelled(copier.run()).await.transpose()?;
        return Ok(());
    }

    stop.run_until_cancelled(copier.run_until_caught_up(options.wait))
        .await
        .context("interrupted before Kafka had caught up")??;
    output::note("Kafka has all records and group offsets. Start the clients there.");
    Ok(())
}
