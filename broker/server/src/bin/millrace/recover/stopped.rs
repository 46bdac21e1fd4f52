//! `millrace recover` on a stopped broker, when the metadata quorum has lost its majority.
//!
//! The broker with the most up-to-date metadata replica makes that replica the only voter, and
//! records the partitions' unclean elections in it. Every other surviving broker gives its metadata
//! replica a new peer ID, so that it joins as a learner. The partitions' own data changes only when
//! the brokers start and carry out the elections.

use super::quorum::{self, QuorumDecision, Survivor};
use super::report::BrokerReport;
use super::{DRY_RUN_NOTICE, OfflineLogDirs, RecoverOptions, confirm, print_preview};
use millrace_common::ports::{PeerId, RaftGroupId, StateMachine as _};
use millrace_config::BrokerConfig;
use millrace_metadata::{BrokerId, GROUP, RewindMode};
use millrace_process::clock;
use millrace_recovery::dependents::Dependents;
use millrace_recovery::plan::{Decision, Findings, Mode, PartitionRef};
use millrace_recovery::preview::{Plan, coordinator_partitions};
use millrace_storage::log_dir::{GroupRewrite, rewrite};
use raft::eraftpb::ConfState;
use std::collections::{BTreeMap, BTreeSet};

pub fn run(
    options: &RecoverOptions,
    config: &BrokerConfig,
    log_dirs: &OfflineLogDirs,
) -> Result<(), String> {
    let local = BrokerReport::take(log_dirs, config)?;
    if options.json {
        let json = serde_json::to_string(&local).map_err(|error| error.to_string())?;
        println!("{json}");
        return Ok(());
    }
    if !options.topics.is_empty() {
        return Err(
            "--topic needs a running broker: start it, and run the command again".to_owned(),
        );
    }

    let lost = BTreeSet::from_iter(options.lost.iter().copied());
    print_brokers(&local, &lost);
    let Some(reports) = all_reports(options, &local)? else {
        println!("\nThis broker has been recovered since its report was written. Start it.");
        return Ok(());
    };

    let mode = if options.old_copies {
        Mode::OldCopies
    } else {
        Mode::Stopped
    };
    let survivor = match quorum::decide(&reports, &lost, mode)? {
        QuorumDecision::Continue(survivor) => Some(survivor),
        // The reports were written after another survivor had been recovered.
        QuorumDecision::Intact(newest)
            if newest
                .image
                .fenced_replicas
                .contains(&local.metadata_replica) =>
        {
            None
        }
        QuorumDecision::Intact(_) => {
            println!(
                "\nNothing to do on a stopped broker, because the metadata quorum has a majority \
                 without the brokers in --lost. If partitions are offline, start this broker and \
                 run the same command beside it."
            );
            return Ok(());
        }
    };

    let mut plan = None;
    if let Some(survivor) = &survivor {
        print_quorum(survivor, &reports, mode);
        let plan = plan.insert(plan_partitions(survivor, &reports, &lost, mode, config)?);
        print_preview(&plan.preview(&dependents(plan, &reports)), options)?;
    }
    if options.dry_run {
        println!("\n{DRY_RUN_NOTICE}");
        return Ok(());
    }

    println!("\nThis cannot be undone.");
    if !lost.is_empty() {
        println!(
            "Make sure that the lost brokers cannot start with their old data, or they may form a \
             second cluster."
        );
    }
    confirm(options, &local.cluster_id)?;
    log_dirs.reset_positions()?;
    match survivor.zip(plan) {
        Some((survivor, plan)) if survivor.report.broker == local.broker => {
            continue_metadata(log_dirs, &survivor, &plan)?
        }
        _ => log_dirs.renew_metadata_replica()?,
    }

    println!(
        "\nDone. Start this broker once the command has run on all survivors, and then run \
         `millracectl cluster health`."
    );
    if !lost.is_empty() {
        println!(
            "Replace the lost brokers with empty, formatted directories. If `millrace \
             accept-data-loss` has emptied a broker's metadata, keep its directories instead: they \
             may hold the only copy of some records."
        );
    }
    Ok(())
}

/// Returns the reports of all survivors, or `None` if this broker has done its part already.
fn all_reports(
    options: &RecoverOptions,
    local: &BrokerReport,
) -> Result<Option<Vec<BrokerReport>>, String> {
    let mut reports = vec![local.clone()];
    for path in &options.reports {
        let report = BrokerReport::read(path)?;
        if report.broker != local.broker || report.cluster_id != local.cluster_id {
            reports.push(report);
        } else if report.metadata_replica != local.metadata_replica
            || report.image.rewind_term < local.image.rewind_term
        {
            return Ok(None);
        } else if report != *local {
            return Err(format!(
                "{} is out of date because this broker has run since it was written; write new \
                 reports on all surviving brokers",
                path.display()
            ));
        }
    }

    reports.sort_by_key(|report| report.broker);
    Ok(Some(reports))
}

pub(super) fn plan_partitions(
    survivor: &Survivor<'_>,
    reports: &[BrokerReport],
    lost: &BTreeSet<BrokerId>,
    mode: Mode,
    config: &BrokerConfig,
) -> Result<Plan, String> {
    let image = &survivor.report.image;
    let surveys = reports
        .iter()
        .map(|report| (report.broker, Some(report.survey.clone())));
    let mut findings = Findings {
        mode,
        lost: lost.clone(),
        brokers: Vec::new(),
        surveys: surveys.collect(),
        bucket: BTreeMap::new(),
        announced_terms: BTreeMap::new(),
        rewind_term: image.rewind_term,
        now_ms: clock::now_ms(),
    };

    let partitions = Vec::from_iter(image.topics.iter().flat_map(PartitionRef::all_of));
    let mut affected = partitions.clone();
    affected.retain(|partition| matches!(findings.decide(partition), Decision::Continue(_)));
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build();
    let runtime = runtime.map_err(|error| error.to_string())?;
    runtime.block_on(findings.look_up_bucket(config, &affected));

    Ok(Plan::new(
        findings,
        partitions.clone(),
        coordinator_partitions(partitions),
    ))
}

fn dependents(plan: &Plan, reports: &[BrokerReport]) -> BTreeMap<RaftGroupId, Dependents> {
    let read = |(group, broker): (RaftGroupId, BrokerId)| {
        let report = reports.iter().find(|report| report.broker == broker)?;
        Some((group, report.dependents.get(&group.0)?.clone()))
    };
    plan.coordinator_copies().filter_map(read).collect()
}

/// Makes the local metadata replica the only voter, with the elections of `plan`.
pub(super) fn continue_metadata(
    log_dirs: &OfflineLogDirs,
    survivor: &Survivor<'_>,
    plan: &Plan,
) -> Result<(), String> {
    let mut state_machine = log_dirs
        .metadata()?
        .ok_or("the metadata replica is missing")?;
    let replica: PeerId = survivor.report.metadata_replica;

    let mut elected = Ok(());
    state_machine.amend(|image| {
        image.fenced_replicas.extend(&survivor.fenced);
        image.rewind(
            RewindMode::KeepRecords,
            replica,
            survivor.copy.last_index,
            clock::now_ms().unsigned_abs(),
        );
        elected = plan
            .elections()
            .try_for_each(|(partition, election)| image.elect_offline(partition.group(), election));
    });
    elected.map_err(|fault| fault.to_string())?;

    let rewind = state_machine.image().last_rewind;
    let change = GroupRewrite {
        group: GROUP,
        term: rewind.term.max(survivor.copy.term.next()),
        applied: rewind.index,
        conf_state: ConfState {
            voters: vec![replica.0],
            ..ConfState::default()
        },
        state_machine: state_machine
            .snapshot()
            .map_err(|fault| fault.to_string())?,
    };
    let (index, _) = log_dirs
        .find(GROUP)
        .ok_or("the metadata replica is missing")?;
    let (path, log_dir) = &log_dirs.dirs[index];
    rewrite::reconfigure(log_dir, &change).map_err(|error| format!("{}: {error}", path.display()))
}

fn print_brokers(local: &BrokerReport, lost: &BTreeSet<BrokerId>) {
    println!("cluster {}, broker {}", local.cluster_id, local.broker);
    for broker in local.image.brokers.keys() {
        let status = match (*broker == local.broker, lost.contains(broker)) {
            (true, _) => "this broker",
            (_, true) => "permanently lost",
            _ => "not lost",
        };
        println!("  broker {broker}: {status}");
    }
}

fn print_quorum(survivor: &Survivor<'_>, reports: &[BrokerReport], mode: Mode) {
    let reason = match mode {
        Mode::OldCopies => "its replicas are from different times",
        _ => "its majority is lost",
    };
    println!(
        "\nThe metadata continues from broker {}, because {reason}.",
        survivor.report.broker
    );

    for report in reports {
        if let Some(copy) = &report.metadata {
            println!(
                "  The log on broker {} ends at entry {} of term {}.",
                report.broker, copy.last_index, copy.last_term
            );
        }
    }
    println!("  Any later changes to topics, configs, users and ACLs are lost.");
}
