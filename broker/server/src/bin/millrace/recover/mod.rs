//! `millrace recover`: for each raft group that has permanently lost its majority, makes one
//! surviving replica the sole voter. It runs on the log directories of a stopped broker.
//!
//! - [`survey`] opens the directories and produces a [`report`].
//! - [`mod@plan`] combines the reports of all surviving brokers and picks a replica for each group.
//! - [`mod@print`] explains the plan and what may be lost.
//! - [`mod@execute`] applies it.
//!
//! The recovery is recorded in `recovery.json`. At its next start, the broker logs what was
//! recovered and marks the lost replicas in the metadata.

pub mod accept_loss;
mod execute;
mod plan;
mod print;
mod report;
mod survey;

pub use survey::OfflineLogDirs;

use millrace_common::ports::PeerId;
use millrace_config::BrokerConfig;
use millrace_metadata::BrokerId;
use millrace_process::clock;
use millrace_server::recovery::{Recovery, RecoveryAction, RecoveryStage};
use millrace_wire::meta_properties::random_replica_id;
use plan::RecoveryPlan;
use report::BrokerReport;
use std::collections::BTreeSet;
use std::io::{BufRead as _, Write as _};
use std::path::{Path, PathBuf};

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
    /// Comma-separated report files, written with --json on each of the other surviving brokers
    #[arg(long, value_name = "FILE,...", value_delimiter = ',')]
    reports: Vec<PathBuf>,
    /// Only print this broker's report, for use with --reports on the other surviving brokers
    #[arg(long)]
    json: bool,
    /// Show the plan and what may be lost, without changing anything
    #[arg(long)]
    dry_run: bool,
    /// Show details for each partition
    #[arg(long)]
    verbose: bool,
    /// Do not ask for confirmation
    #[arg(long)]
    yes: bool,
}

pub fn run(options: &RecoverOptions, config: &BrokerConfig) -> Result<(), String> {
    let log_dirs = OfflineLogDirs::open(config)?;
    let directory = config
        .log_dirs
        .first()
        .ok_or("log.dirs is empty; it must list at least one directory")?;
    let previous = Recovery::read(directory).map_err(|error| error.to_string())?;
    if let Some(interrupted) = previous
        .clone()
        .filter(|previous| previous.stage == RecoveryStage::Started)
    {
        return resume(options, log_dirs, interrupted, directory);
    }

    let report = log_dirs.report()?;
    let out = &mut std::io::stdout().lock();
    let write_error = |error: std::io::Error| format!("failed to write output: {error}");
    if options.json {
        serde_json::to_writer(&mut *out, &report).map_err(|error| error.to_string())?;
        return writeln!(out).map_err(write_error);
    }

    let lost: BTreeSet<BrokerId> = options.lost.iter().copied().collect();
    print::overview(out, &report, &lost).map_err(write_error)?;
    let me = report.broker;
    let new_replica = || PeerId(random_replica_id());
    let plan = plan::plan(me, &all_reports(options, report)?, &lost, new_replica)?;
    print::plan(out, &plan, (me, &lost), options.verbose).map_err(write_error)?;
    if config.remote_storage_url.is_some() && !lost.is_empty() {
        print::tiered_storage_advice(out).map_err(write_error)?;
    }
    if plan.orders.is_empty() {
        let hint = if lost.is_empty() {
            " Use --lost to name the brokers that are permanently lost."
        } else {
            ""
        };
        return writeln!(out, "\nNothing to do on this broker.{hint}").map_err(write_error);
    }

    print::orders(out, &plan).map_err(write_error)?;
    if options.dry_run {
        return writeln!(out, "Nothing was changed: this was a dry run.").map_err(write_error);
    }

    writeln!(
        out,
        "\nThis cannot be undone. Never start the lost brokers again with their old data; the \
         cluster will reject them. The exception is a broker whose metadata `millrace \
         accept-data-loss` has emptied."
    )
    .map_err(write_error)?;
    let recovery = build_recovery(&log_dirs, plan, lost, previous)?;
    confirm(options, &recovery.cluster_id)?;
    execute::execute(log_dirs, recovery, directory)?;

    writeln!(
        out,
        "\nDone. Start this broker, then start replacements for the lost brokers with empty, \
         formatted directories. A replacement with the same node.id catches up automatically. For \
         a new node.id, move the replicas to it with kafka-reassign-partitions.sh. If `millrace \
         accept-data-loss` has emptied a broker's metadata, keep its directories instead: they may \
         hold the only copy of some records."
    )
    .map_err(write_error)
}

/// Returns the reports of all surviving brokers, including this one.
fn all_reports(options: &RecoverOptions, local: BrokerReport) -> Result<Vec<BrokerReport>, String> {
    let mut reports = Vec::new();
    for path in &options.reports {
        let report = BrokerReport::read(path)?;
        if report.broker != local.broker {
            reports.push(report);
        } else if report != local {
            return Err(format!(
                "{} is out of date because this broker has run since it was written; write new \
                 reports on all surviving brokers",
                path.display()
            ));
        }
    }
    reports.push(local);
    Ok(reports)
}

fn build_recovery(
    log_dirs: &OfflineLogDirs,
    plan: RecoveryPlan,
    lost: BTreeSet<BrokerId>,
    previous: Option<Recovery>,
) -> Result<Recovery, String> {
    let at_s = clock::now_ms().unsigned_abs() / 1_000;
    let mut recovery = Recovery::new(
        log_dirs.meta.cluster_id.clone(),
        log_dirs.meta.node_id,
        at_s,
    );
    recovery.steps = plan.orders;
    recovery.lost = lost;
    // Carry over the results of an earlier recovery that have not reached the metadata yet.
    if let Some(previous) = previous.filter(|previous| previous.stage == RecoveryStage::Applied) {
        let new: BTreeSet<u64> = recovery.steps.iter().map(|order| order.group).collect();
        let pending = previous.steps.into_iter().filter(|order| {
            !new.contains(&order.group)
                && matches!(order.action, RecoveryAction::ForceSoleVoter { .. })
        });
        recovery.steps.extend(pending);
        recovery.lost.extend(previous.lost);
    }
    Ok(recovery)
}

/// Completes an interrupted recovery with its original plan.
fn resume(
    options: &RecoverOptions,
    log_dirs: OfflineLogDirs,
    interrupted: Recovery,
    directory: &Path,
) -> Result<(), String> {
    let lost = &interrupted.lost;
    let replicas = interrupted.steps.len();
    println!(
        "A recovery from the loss of brokers {lost:?} was interrupted on this broker. It changes \
         {replicas} replicas and will be completed with its original plan."
    );
    if options.json || options.dry_run {
        return Err(
            "complete the interrupted recovery first: run again without --json and --dry-run"
                .to_owned(),
        );
    }
    confirm(options, &interrupted.cluster_id)?;
    execute::execute(log_dirs, interrupted, directory)?;
    println!("Done. Start this broker.");
    Ok(())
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
