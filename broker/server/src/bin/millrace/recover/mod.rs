//! `millrace recover`: makes the surviving replicas decide alone where the majority of a group is lost for ever. It works on the
//! directories of a broker that does not run.
//!
//! `survey.rs` opens them and writes a [`report`]; [`plan`] decides, by the reports of all survivors, which replica of each group goes on;
//! `print.rs` tells what that costs; `carry_out.rs` does it. What is done is written down in `recovery.json`, by which the broker says at its start what was
//! recovered and tells the metadata which replicas are lost.

mod carry_out;
mod plan;
mod print;
mod report;
mod survey;

pub use survey::Opened;

use millrace_config::BrokerConfig;
use millrace_metadata::BrokerId;
use millrace_server::recovery::{Recovery, Stage, What};
use millrace_wire::meta_properties::draw_replica;
use plan::Plan;
use report::Report;
use std::collections::BTreeSet;
use std::io::{BufRead as _, Write as _};
use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};

#[derive(clap::Args)]
pub struct Options {
    /// The settings of this broker, in Kafka's server.properties format
    pub settings: PathBuf,
    /// A setting that goes before the file's, as name=value; may be given more than once
    #[arg(long = "override", value_name = "NAME=VALUE")]
    pub overrides: Vec<String>,
    /// The brokers that will never come back, by node.id, with commas between
    #[arg(long, value_name = "ID,...", value_delimiter = ',')]
    lost: Vec<BrokerId>,
    /// What the other survivors hold, as --json wrote it on each of them, with commas between
    #[arg(long, value_name = "FILE,...", value_delimiter = ',')]
    reports: Vec<PathBuf>,
    /// Write what this broker holds, for the other survivors, and do nothing else
    #[arg(long)]
    json: bool,
    /// Say what would be done and what is at risk, and do nothing
    #[arg(long)]
    dry_run: bool,
    /// Tell of each partition
    #[arg(long)]
    verbose: bool,
    /// Do not ask
    #[arg(long)]
    yes: bool,
}

pub fn run(options: &Options, config: &BrokerConfig) -> Result<(), String> {
    let opened = Opened::open(config)?;
    let directory = config
        .log_dirs
        .first()
        .ok_or("log.dirs names no directory")?;
    let before = Recovery::read(directory).map_err(|error| error.to_string())?;
    if let Some(begun) = before.clone().filter(|before| before.stage == Stage::Begun) {
        return go_on(options, opened, begun, directory);
    }
    let report = opened.report()?;
    let out = &mut std::io::stdout().lock();
    let unwritten = |error: std::io::Error| format!("cannot write: {error}");
    if options.json {
        serde_json::to_writer(&mut *out, &report).map_err(|error| error.to_string())?;
        return writeln!(out).map_err(unwritten);
    }
    let lost: BTreeSet<BrokerId> = options.lost.iter().copied().collect();
    print::overview(out, &report, &lost).map_err(unwritten)?;
    let me = report.broker;
    let plan = plan::plan(me, &all_reports(options, report)?, &lost, draw_replica)?;
    print::plan(out, &plan, (me, &lost), options.verbose).map_err(unwritten)?;
    if plan.orders.is_empty() {
        let hint = match lost.is_empty() {
            true => " Name the brokers that will never come back with --lost.",
            false => "",
        };
        return writeln!(out, "\nNothing is to be done on this broker.{hint}").map_err(unwritten);
    }
    print::orders(out, &plan).map_err(unwritten)?;
    if options.dry_run {
        return writeln!(out, "Nothing was changed: this was a dry run.").map_err(unwritten);
    }
    writeln!(
        out,
        "\nThis cannot be taken back. The lost brokers must never be started again with the data that they had; should one be, it is refused."
    )
    .map_err(unwritten)?;
    let recovery = recovery(&opened, plan, lost, before)?;
    confirm(options, &recovery.cluster_id)?;
    carry_out::carry_out(opened, recovery, directory)?;
    writeln!(
        out,
        "\nDone. Start this broker; then start brokers in the place of the lost ones, with empty, formatted directories and the same node.id: they are filled by themselves. With another node.id, move the replicas there: kafka-reassign-partitions.sh."
    )
    .map_err(unwritten)
}

/// This broker's, and those of the other survivors.
fn all_reports(options: &Options, mine: Report) -> Result<Vec<Report>, String> {
    let mut reports = Vec::new();
    for path in &options.reports {
        let report = Report::read(path)?;
        if report.broker != mine.broker {
            reports.push(report);
        } else if report != mine {
            return Err(format!(
                "{} is not what this broker holds any more: it has run since. Write the reports of all survivors anew",
                path.display()
            ));
        }
    }
    reports.push(mine);
    Ok(reports)
}

fn recovery(
    opened: &Opened,
    plan: Plan,
    lost: BTreeSet<BrokerId>,
    before: Option<Recovery>,
) -> Result<Recovery, String> {
    let now = SystemTime::now().duration_since(UNIX_EPOCH);
    let at_s = now.map_err(|error| error.to_string())?.as_secs();
    let mut recovery = Recovery::new(opened.meta.cluster_id.clone(), opened.meta.node_id, at_s);
    recovery.orders = plan.orders;
    recovery.lost = lost;
    // What the metadata was not told yet is told with it.
    if let Some(before) = before.filter(|before| before.stage == Stage::Done) {
        let new: BTreeSet<u64> = recovery.orders.iter().map(|order| order.group).collect();
        let untold = before.orders.into_iter().filter(|order| {
            !new.contains(&order.group) && matches!(order.what, What::Decide { .. })
        });
        recovery.orders.extend(untold);
        recovery.lost.extend(before.lost);
    }
    Ok(recovery)
}

/// One that was interrupted is finished as it was meant.
fn go_on(
    options: &Options,
    opened: Opened,
    begun: Recovery,
    directory: &Path,
) -> Result<(), String> {
    let (lost, replicas) = (&begun.lost, begun.orders.len());
    println!(
        "A recovery from the loss of brokers {lost:?} was begun on this broker and is not done: {replicas} replicas are changed by it. It is finished as it was begun."
    );
    if options.json || options.dry_run {
        return Err("finish it first: run it again without --json and --dry-run".to_owned());
    }
    confirm(options, &begun.cluster_id)?;
    carry_out::carry_out(opened, begun, directory)?;
    println!("Done. Start this broker.");
    Ok(())
}

fn confirm(options: &Options, cluster_id: &str) -> Result<(), String> {
    if options.yes {
        return Ok(());
    }
    let mut out = std::io::stdout();
    let asked = write!(
        out,
        "To go on, type the id of the cluster, {cluster_id}, and press enter: "
    );
    asked
        .and_then(|()| out.flush())
        .map_err(|error| format!("cannot write: {error}"))?;
    let mut typed = String::new();
    let read = std::io::stdin().lock().read_line(&mut typed);
    read.map_err(|error| format!("cannot read: {error}"))?;
    println!();
    match typed.trim() == cluster_id {
        true => Ok(()),
        false => Err("that is not the cluster's id; nothing was changed".to_owned()),
    }
}
