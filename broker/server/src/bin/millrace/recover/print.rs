//! Prints a recovery plan for the user to review.

use super::plan::{GroupRecovery, RecoveryPlan, Survivor};
use super::report::BrokerReport;
use millrace_common::ports::PeerId;
use millrace_metadata::BrokerId;
use millrace_server::recovery::RecoveryAction;
use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Write};

/// Maximum names listed on a line. The rest are only counted, unless all are requested.
const MAX_LISTED_NAMES: usize = 12;

pub fn overview(
    out: &mut impl Write,
    report: &BrokerReport,
    lost: &BTreeSet<BrokerId>,
) -> io::Result<()> {
    writeln!(
        out,
        "cluster {}, broker {}",
        report.cluster_id, report.broker
    )?;
    for broker in report.brokers.keys() {
        let status = match (*broker == report.broker, lost.contains(broker)) {
            (true, _) => "this broker",
            (_, true) => "permanently lost",
            _ => "not lost",
        };
        writeln!(out, "  broker {broker}: {status}")?;
    }
    for corrupt in &report.damaged {
        writeln!(out, "  corrupt, left unchanged: {corrupt}")?;
    }
    Ok(())
}

pub fn plan(
    out: &mut impl Write,
    plan: &RecoveryPlan,
    (me, lost): (BrokerId, &BTreeSet<BrokerId>),
    is_verbose: bool,
) -> io::Result<()> {
    writeln!(out)?;
    if plan.intact > 0 {
        let groups = plan.intact;
        writeln!(
            out,
            "{groups} groups (partitions or the metadata) still have a majority without the lost \
             brokers and are left unchanged."
        )?;
    }

    let mut topics: BTreeMap<&str, Vec<&GroupRecovery>> = BTreeMap::new();
    for finding in &plan.recoverable {
        match &finding.topic {
            Some(topic) => topics.entry(topic).or_default().push(finding),
            None => metadata(out, finding, (me, lost))?,
        }
    }
    for (topic, findings) in &topics {
        self::topic(out, topic, findings, me)?;
        if is_verbose {
            for finding in findings {
                group(out, finding, (me, lost))?;
            }
        }
    }

    if !plan.unrecoverable.is_empty() {
        writeln!(
            out,
            "\nGONE: {} partitions have no surviving replica: {}. They stay offline. Before you \
             delete their topics, look for older copies with `millrace strays list` on each broker.",
            plan.unrecoverable.len(),
            names(&plan.unrecoverable, is_verbose)
        )?;
    }
    Ok(())
}

fn metadata(
    out: &mut impl Write,
    finding: &GroupRecovery,
    (me, lost): (BrokerId, &BTreeSet<BrokerId>),
) -> io::Result<()> {
    let replica = &finding.replica;
    writeln!(
        out,
        "\n{}: voters {}: the majority is lost.",
        finding.name,
        voters(finding, lost)
    )?;
    logs(out, finding)?;
    writeln!(
        out,
        "  At risk: the latest changes to topics, configs and memberships. The chosen log has \
         entries up to {}, known to be committed up to {}; any later entries are lost.",
        replica.last_index, replica.committed_index
    )?;
    chosen_replica(out, finding, me)
}

fn topic(
    out: &mut impl Write,
    topic: &str,
    findings: &[&GroupRecovery],
    me: BrokerId,
) -> io::Result<()> {
    let local = findings.iter().filter(|finding| finding.chosen == me);
    let records: i64 = local
        .clone()
        .map(|finding| finding.replica.end - finding.replica.log_start)
        .sum();
    let unconfirmed: i64 = local
        .clone()
        .map(|finding| finding.replica.end - finding.replica.committed)
        .sum();
    let partitions: Vec<String> = findings
        .iter()
        .map(|finding| finding.name.clone())
        .collect();

    writeln!(
        out,
        "\ntopic {topic}: {} partitions have lost their majority: {}",
        findings.len(),
        names(&partitions, false)
    )?;
    if local.clone().count() == 0 {
        return writeln!(
            out,
            "  Replicas on other surviving brokers become the sole voters; the local replicas are \
             rebuilt from them."
        );
    }

    writeln!(
        out,
        "  For {} of them, this broker's replica becomes the sole voter and keeps its {records} \
         records. The last {unconfirmed} of those are not recorded as committed (the commit index \
         is only saved periodically) and will now count as committed.",
        local.count()
    )?;
    writeln!(
        out,
        "  At risk: records beyond the end of each local log that the lost brokers acknowledged \
         without this broker. This tool cannot tell whether any exist."
    )
}

fn group(
    out: &mut impl Write,
    finding: &GroupRecovery,
    (me, lost): (BrokerId, &BTreeSet<BrokerId>),
) -> io::Result<()> {
    let replica = &finding.replica;
    writeln!(out, "  {}: voters {}", finding.name, voters(finding, lost))?;
    logs(out, finding)?;
    writeln!(
        out,
        "    offsets {} to {} are present, known to be committed up to {}; {} to {} may never have \
         been acknowledged, and records from {} on may be missing",
        replica.log_start,
        replica.end,
        replica.committed,
        replica.committed,
        replica.end,
        replica.end
    )?;
    chosen_replica(out, finding, me)
}

fn voters(finding: &GroupRecovery, lost: &BTreeSet<BrokerId>) -> String {
    let describe = |(peer, broker): &(PeerId, Option<BrokerId>)| match broker {
        Some(broker) if lost.contains(broker) => format!("broker {broker} (lost)"),
        Some(broker) => format!("broker {broker}"),
        None => format!("replica {peer} (broker unknown)"),
    };
    let voters: Vec<String> = finding.voters.iter().map(describe).collect();
    voters.join(", ")
}

fn logs(out: &mut impl Write, finding: &GroupRecovery) -> io::Result<()> {
    for Survivor {
        broker,
        term,
        index,
    } in &finding.survivors
    {
        writeln!(
            out,
            "  The log on broker {broker} ends at entry {index} of term {term}."
        )?;
    }
    Ok(())
}

fn chosen_replica(out: &mut impl Write, finding: &GroupRecovery, me: BrokerId) -> io::Result<()> {
    match (finding.chosen == me, finding.chosen) {
        (true, _) => writeln!(out, "  This broker's replica becomes the sole voter."),
        (false, chosen) => writeln!(
            out,
            "  The replica on broker {chosen} becomes the sole voter; the local replica is rebuilt \
             from it."
        ),
    }
}

/// Points out the records in the bucket, which this tool does not read.
pub fn tiered_storage_advice(out: &mut impl Write) -> io::Result<()> {
    writeln!(
        out,
        "\nThe bucket may have records of tiered topics that no surviving replica has. Deleting a \
         topic deletes them, so first save them with `millrace restore`; see \"Save the records \
         that are only in the bucket\" in docs/operations/recover.md."
    )
}

pub fn orders(out: &mut impl Write, plan: &RecoveryPlan) -> io::Result<()> {
    let count = |predicate: fn(&RecoveryAction) -> bool| {
        let orders = plan.orders.iter();
        orders.filter(|order| predicate(&order.action)).count()
    };
    let promoted = count(|action| matches!(action, RecoveryAction::ForceSoleVoter { .. }));
    let rebuilt = plan.orders.len() - promoted;
    writeln!(
        out,
        "\nChanges on this broker: {promoted} replicas become sole voters, {rebuilt} are deleted \
         and rebuilt from other surviving brokers."
    )
}

fn names(names: &[String], all: bool) -> String {
    match names.len() {
        count if count > MAX_LISTED_NAMES && !all => {
            format!(
                "{}, and {} more",
                names[..MAX_LISTED_NAMES].join(", "),
                count - MAX_LISTED_NAMES
            )
        }
        _ => names.join(", "),
    }
}
