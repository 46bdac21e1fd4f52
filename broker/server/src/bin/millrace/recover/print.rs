//! What is told of a plan before it is carried out.

use super::plan::{Finding, Plan};
use super::report::Report;
use millrace_metadata::BrokerId;
use millrace_server::recovery::What;
use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Write};

/// So many names stand in a line; of more it is said how many they are, unless all are asked for.
const NAMED: usize = 12;

pub fn overview(
    out: &mut impl Write,
    report: &Report,
    lost: &BTreeSet<BrokerId>,
) -> io::Result<()> {
    writeln!(
        out,
        "cluster {}, broker {}",
        report.cluster_id, report.broker
    )?;
    for broker in report.brokers.keys() {
        let what = match (*broker == report.broker, lost.contains(broker)) {
            (true, _) => "this one",
            (_, true) => "lost for ever",
            _ => "not lost",
        };
        writeln!(out, "  broker {broker}: {what}")?;
    }
    for damaged in &report.damaged {
        writeln!(out, "  damaged, and left as it is: {damaged}")?;
    }
    Ok(())
}

pub fn plan(
    out: &mut impl Write,
    plan: &Plan,
    (me, lost): (BrokerId, &BTreeSet<BrokerId>),
    is_verbose: bool,
) -> io::Result<()> {
    writeln!(out)?;
    if plan.intact > 0 {
        let groups = plan.intact;
        writeln!(
            out,
            "{groups} groups (partitions, or the metadata) have a majority without those who are lost, and are left alone."
        )?;
    }
    let mut topics: BTreeMap<&str, Vec<&Finding>> = BTreeMap::new();
    for finding in &plan.found {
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
    if !plan.gone.is_empty() {
        writeln!(
            out,
            "\nGONE: no replica is left of {} partitions: {}. They stay offline; delete their topics, or wait for their brokers.",
            plan.gone.len(),
            names(&plan.gone, is_verbose)
        )?;
    }
    Ok(())
}

fn metadata(
    out: &mut impl Write,
    finding: &Finding,
    (me, lost): (BrokerId, &BTreeSet<BrokerId>),
) -> io::Result<()> {
    let replica = &finding.replica;
    writeln!(
        out,
        "\n{}: voters {}: the majority is gone.",
        finding.name,
        voters(finding, lost)
    )?;
    logs(out, finding)?;
    writeln!(
        out,
        "  At risk: topics, settings and memberships that were changed last. Here are entries up to {}, known to be committed up to {}; later ones are lost.",
        replica.last_index, replica.committed_index
    )?;
    decides(out, finding, me)
}

fn topic(out: &mut impl Write, topic: &str, findings: &[&Finding], me: BrokerId) -> io::Result<()> {
    let mine = findings.iter().filter(|finding| finding.chosen == me);
    let here: i64 = mine
        .clone()
        .map(|of| of.replica.end - of.replica.log_start)
        .sum();
    let unsure: i64 = mine
        .clone()
        .map(|of| of.replica.end - of.replica.committed)
        .sum();
    let partitions: Vec<String> = findings.iter().map(|of| of.name.clone()).collect();
    writeln!(
        out,
        "\ntopic {topic}: {} partitions have lost their majority: {}",
        findings.len(),
        names(&partitions, false)
    )?;
    if mine.clone().count() == 0 {
        return writeln!(
            out,
            "  Replicas on other survivors decide alone; those that are here are made anew from them."
        );
    }
    writeln!(
        out,
        "  Of {} this broker's replica decides alone: {here} records are here and stay. Of the last {unsure} of them it is not written here whether they were acknowledged (that is noted now and then only); from now on they count.",
        mine.count()
    )?;
    writeln!(
        out,
        "  At risk: records that the lost brokers acknowledged without this one, behind the end of each log here. Nobody can say whether there were any."
    )
}

fn group(
    out: &mut impl Write,
    finding: &Finding,
    (me, lost): (BrokerId, &BTreeSet<BrokerId>),
) -> io::Result<()> {
    let replica = &finding.replica;
    writeln!(out, "  {}: voters {}", finding.name, voters(finding, lost))?;
    logs(out, finding)?;
    writeln!(
        out,
        "    offsets {} to {} are here, known to be committed up to {}; {} to {} may never have been acknowledged, from {} on records may be missing",
        replica.log_start,
        replica.end,
        replica.committed,
        replica.committed,
        replica.end,
        replica.end
    )?;
    decides(out, finding, me)
}

fn voters(finding: &Finding, lost: &BTreeSet<BrokerId>) -> String {
    let one = |(peer, broker): &(u64, Option<BrokerId>)| match broker {
        Some(broker) if lost.contains(broker) => format!("broker {broker} (lost)"),
        Some(broker) => format!("broker {broker}"),
        None => format!("a replica {peer} of no broker"),
    };
    let voters: Vec<String> = finding.voters.iter().map(one).collect();
    voters.join(", ")
}

fn logs(out: &mut impl Write, finding: &Finding) -> io::Result<()> {
    for (broker, term, index) in &finding.survivors {
        writeln!(
            out,
            "  The log on broker {broker} ends at entry {index} of term {term}."
        )?;
    }
    Ok(())
}

fn decides(out: &mut impl Write, finding: &Finding, me: BrokerId) -> io::Result<()> {
    match (finding.chosen == me, finding.chosen) {
        (true, _) => writeln!(out, "  This broker's replica decides alone from now on."),
        (false, chosen) => writeln!(
            out,
            "  The replica on broker {chosen} decides alone from now on; the one here is made anew from it."
        ),
    }
}

pub fn orders(out: &mut impl Write, plan: &Plan) -> io::Result<()> {
    let count = |is_it: fn(&What) -> bool| {
        let orders = plan.orders.iter();
        orders.filter(|order| is_it(&order.what)).count()
    };
    let decide = count(|what| matches!(what, What::Decide { .. }));
    let anew = plan.orders.len() - decide;
    writeln!(
        out,
        "\nTo be changed on this broker: {decide} replicas decide alone, {anew} are deleted and made anew from other survivors."
    )
}

fn names(names: &[String], all: bool) -> String {
    match names.len() {
        count if count > NAMED && !all => {
            format!("{}, and {} more", names[..NAMED].join(", "), count - NAMED)
        }
        _ => names.join(", "),
    }
}
