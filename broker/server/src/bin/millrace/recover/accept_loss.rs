//! `millrace accept-data-loss`: discards the corrupt end of the shared logs that an administrator
//! has marked, and keeps their replicas from continuing as though they had lost nothing.
//!
//! Opening a log truncates it and removes the mark, so [`LOSS_PENDING_FILE`] is written first and
//! removed last. Every step in between can be repeated.

use super::log_dirs::{OfflineLogDirs, reject_root_unless_owner};
use super::quorum::{self, QuorumDecision};
use super::report::BrokerReport;
use super::stopped::{continue_metadata, plan_partitions};
use crate::backup::BrokerArgs;
use millrace_common::ports::{EntryId, StateMachine as _, Term};
use millrace_config::BrokerConfig;
use millrace_metadata::GROUP;
use millrace_metadata::backup::{Backup, BackupHeader, write_atomically};
use millrace_process::clock;
use millrace_recovery::plan::Mode;
use millrace_server::pending_loss::{self, LOSS_PENDING_FILE};
use millrace_storage::log_dir::LogDir;
use millrace_storage::log_dir::rewrite;
use millrace_wire::meta_properties::MetaProperties;
use std::collections::BTreeSet;
use std::fmt::Display;
use std::fs::{self, File};
use std::num::NonZeroU32;
use std::path::Path;

/// The backup of an emptied metadata replica, in the first log directory.
const BACKUP_FILE: &str = "discarded-metadata.backup";

#[derive(clap::Args)]
pub struct AcceptLossOptions {
    #[command(flatten)]
    pub broker: BrokerArgs,
    /// The number of nodes in the cluster, including stopped ones. The damaged metadata may not
    /// list them all
    #[arg(long)]
    nodes: NonZeroU32,
}

pub fn run(options: &AcceptLossOptions, config: &BrokerConfig) -> Result<(), String> {
    // A directory of another format or user must be rejected before any file is created.
    for path in &config.log_dirs {
        MetaProperties::read(path).map_err(|error| error.to_string())?;
        reject_root_unless_owner(path)?;
    }

    let mut marked = config.log_dirs.clone();
    marked.retain(|path| pending_loss::is_marked(path));
    if marked.is_empty() {
        return Err("no log directory contains the file log/accept-data-loss".to_owned());
    }

    // Leave a durable marker in each directory until the work below is complete.
    for path in &marked {
        File::create(path.join(LOSS_PENDING_FILE))
            .and_then(|_| File::open(path)?.sync_all())
            .map_err(|error| failed(path, error))?;
    }

    let log_dirs = OfflineLogDirs::open_accepting_loss(config)?;
    if options.nodes.get() == 1 {
        rewind_single_node(&log_dirs, config)?;
    } else if BrokerReport::take(&log_dirs, config).is_ok_and(|report| report.is_alone()) {
        return Err(
            "the metadata lists no other node, so this may be its only copy; run again with \
             --nodes 1, or see \"Replace a broker's first log directory\" in \
             docs/operations/recover.md"
                .to_owned(),
        );
    } else {
        for (path, log_dir) in &log_dirs.dirs {
            if marked.contains(path) {
                mark_strays(path, log_dir)?;
            }
        }
        if marked.first() == config.log_dirs.first() {
            back_up_metadata(&log_dirs)?;
            replace_metadata_replica(&log_dirs)?;
        }
    }

    // The other brokers remember positions in the part of the log that was discarded.
    log_dirs.reset_positions()?;
    for path in &marked {
        fs::remove_file(path.join(LOSS_PENDING_FILE))
            .and_then(|()| File::open(path)?.sync_all())
            .map_err(|error| failed(path, error))?;
    }
    println!("Done. Start this broker, and run `millrace strays list`.");
    Ok(())
}

/// Skips the IDs and the leader epochs that the discarded entries may have used, and continues
/// every partition from what is left of its log.
fn rewind_single_node(log_dirs: &OfflineLogDirs, config: &BrokerConfig) -> Result<(), String> {
    let report = BrokerReport::take(log_dirs, config)?;
    if report.metadata.is_some() && !report.is_alone() {
        return Err("the cluster has other nodes; run again with the correct --nodes".to_owned());
    }

    let reports = [report];
    let none_lost = BTreeSet::new();
    if let QuorumDecision::Continue(survivor) =
        quorum::decide(&reports, &none_lost, Mode::OldCopies)?
    {
        let plan = plan_partitions(&survivor, &reports, &none_lost, Mode::OldCopies, config)?;
        continue_metadata(log_dirs, &survivor, &plan)?;
    }
    Ok(())
}

/// Marks every partition replica. Even a sole voter may have gained peers in the discarded entries.
fn mark_strays(path: &Path, log_dir: &LogDir) -> Result<(), String> {
    let corrupt = log_dir.groups.corrupt().into_keys();
    let groups = log_dir.groups.ids().into_iter().chain(corrupt);
    let labels = groups.filter(|group| *group != GROUP).map(|group| {
        let mut label = log_dir
            .groups
            .label(group)
            .as_deref()
            .cloned()
            .unwrap_or_default();
        label.retire_peer();
        label.assigned_at = None;
        (group, label)
    });
    log_dir
        .set_labels(labels.collect())
        .map_err(|error| failed(path, error))
}

/// Saves the metadata if it is readable, because the other nodes may have lost theirs too.
fn back_up_metadata(log_dirs: &OfflineLogDirs) -> Result<(), String> {
    let (Some((_, start)), Ok(Some(mut state_machine))) =
        (log_dirs.find(GROUP), log_dirs.metadata())
    else {
        return Ok(());
    };
    let term = Term(start.log.hard_state().term);
    let index = start.log.last_index();
    if index == 0 {
        // An earlier run has emptied the replica, and its backup must be kept.
        return Ok(());
    }
    let meta = &log_dirs.meta;
    let now_s = clock::now_ms().unsigned_abs() / 1_000;
    let backup = Backup {
        header: BackupHeader::new(
            meta.cluster_id.clone(),
            meta.node_id,
            EntryId { term, index },
            now_s,
        ),
        snapshot: state_machine
            .snapshot()
            .map_err(|fault| fault.to_string())?,
    };
    let (directory, _) = log_dirs.first()?;
    let path = directory.join(BACKUP_FILE);
    write_atomically(&path, &backup.encode()?)?;
    println!(
        "Saved the metadata as of entry {index} to {}.",
        path.display()
    );
    Ok(())
}

fn replace_metadata_replica(log_dirs: &OfflineLogDirs) -> Result<(), String> {
    let (path, first) = log_dirs.first()?;
    rewrite::reset(first, GROUP).map_err(|error| failed(path, error))?;
    log_dirs.renew_metadata_replica()?;
    println!(
        "This broker will fetch the metadata from the other nodes. If they lack a majority of the \
         voters, first run `millrace recover --lost {}` on them.",
        log_dirs.meta.node_id
    );
    Ok(())
}

fn failed(path: &Path, error: impl Display) -> String {
    format!("{}: {error}", path.display())
}
