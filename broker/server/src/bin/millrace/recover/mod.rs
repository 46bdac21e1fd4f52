//! `millrace recover`: continues what has permanently lost its majority.
//!
//! Beside a [`running`] broker, it has that broker hold unclean elections for the partitions. If
//! the metadata quorum is lost too, it runs on the [`stopped`] survivors, which exchange a
//! [`report`] each, and choose the replica that continues the [`quorum`]. Both ways make the same
//! choices and print the same dry run; see the crate `millrace_recovery`.

pub mod accept_loss;
mod log_dirs;
mod quorum;
mod report;
mod running;
mod stopped;

pub use log_dirs::OfflineLogDirs;
pub use report::metadata_copy;

use log_dirs::OpenError;
use millrace_config::BrokerConfig;
use millrace_metadata::BrokerId;
use millrace_recovery::preview::Preview;
use std::io::{BufRead as _, Write as _};
use std::path::PathBuf;

const DRY_RUN_NOTICE: &str = "Nothing was changed: this was a dry run.";

#[derive(clap::Args)]
pub struct RecoverOptions {
    /// The broker's config file, in Kafka's server.properties format
    pub settings: PathBuf,
    /// Override a setting from the file, as name=value. Can be repeated
    #[arg(long = "override", value_name = "NAME=VALUE")]
    pub overrides: Vec<String>,
    /// Comma-separated node IDs of the brokers that are permanently lost
    #[arg(long, value_name = "ID,...", value_delimiter = ',')]
    lost: Vec<BrokerId>,
    /// Recover only this topic, beside a running broker. Can be repeated
    #[arg(long = "topic", value_name = "NAME")]
    topics: Vec<String>,
    /// Accept that the brokers' volumes are copies from different times, and continue every
    /// partition from its most complete replica. All brokers must be stopped
    #[arg(long)]
    old_copies: bool,
    /// Comma-separated report files, written with --json on each of the other surviving brokers
    #[arg(long, value_name = "FILE,...", value_delimiter = ',')]
    reports: Vec<PathBuf>,
    /// Only print this broker's report, for use with --reports on the other surviving brokers
    #[arg(long)]
    json: bool,
    /// Show the plan and what may be lost, without changing anything
    #[arg(long)]
    dry_run: bool,
    /// List all affected partitions, groups and transactions, however many there are
    #[arg(long)]
    verbose: bool,
    /// Do not ask for confirmation
    #[arg(long)]
    yes: bool,
}

pub fn run(options: &RecoverOptions, config: &BrokerConfig) -> Result<(), String> {
    let needs_stopped_broker = options.json || options.old_copies || !options.reports.is_empty();
    match OfflineLogDirs::open(config) {
        Ok(log_dirs) => stopped::run(options, config, &log_dirs),
        Err(OpenError::Running(_)) if !needs_stopped_broker => running::run(options, config),
        Err(error) => Err(error.into()),
    }
}

fn print_preview(preview: &Preview, options: &RecoverOptions) -> Result<(), String> {
    let printed = preview.print(&mut std::io::stdout().lock(), options.verbose);
    printed.map_err(|error| format!("failed to write output: {error}"))
}

fn confirm(options: &RecoverOptions, cluster_id: &str) -> Result<(), String> {
    if options.yes {
        return Ok(());
    }
    let mut out = std::io::stdout();
    let prompted = write!(
        out,
        "To continue, type the cluster ID ({cluster_id}) and press enter: "
    );
    prompted
        .and_then(|()| out.flush())
        .map_err(|error| format!("failed to write output: {error}"))?;
    let mut typed = String::new();
    let read = std::io::stdin().lock().read_line(&mut typed);
    read.map_err(|error| format!("failed to read input: {error}"))?;
    println!();
    if typed.trim() == cluster_id {
        Ok(())
    } else {
        Err("the input does not match the cluster ID; nothing was changed".to_owned())
    }
}
