//! Full disks and damaged records, as Millrace's brokers report them, and the discarding of records
//! that no replica can read. Apache Kafka has neither request.

use crate::diagnosis::{Finding, Severity, name_first};
use millrace_client::wire::ErrorCode;
use millrace_client::wire::messages::describe_storage_response::{
    DamagedRun, StorageDirectory, UnrepairedRange,
};
use millrace_client::wire::messages::{
    DescribeStorageRequest, DescribeStorageResponse, DiscardDamagedRecordsRequest, StrBytes,
};
use millrace_client::{Client, Error, TopicPartition};
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

const DISK_FULL_ACTION: &str = "Grow the volume, or shorten the retention of the largest topics \
                                (docs/operations/runbooks.md#millracediskfull).";
const DAMAGE_RUNBOOK: &str = "docs/operations/runbooks.md#millracedamagedrecords";

/// The answers of the brokers that have responded, by broker ID.
pub type StorageReports = BTreeMap<i32, DescribeStorageResponse>;

/// The scrub of one log directory. The counts of runs start with the broker.
#[derive(Debug, Serialize)]
pub struct ScrubSummary {
    pub broker: i32,
    pub directory: String,
    pub percent: i8,
    /// The time since the last complete pass, or since the first pass began.
    pub age_seconds: Option<i64>,
    pub found: i64,
    pub repaired: i64,
    pub damaged: i32,
}

pub async fn describe(kafka: &Client, broker: i32) -> Result<DescribeStorageResponse, Error> {
    let request = DescribeStorageRequest::default();
    let response = kafka
        .broker(broker)
        .await?
        .send_version(0, &request)
        .await?;
    Error::check(response.error_code, None).map(|()| response)
}

/// Asks one broker to discard the unrepaired records of its replica within `offsets`. Returns the
/// discarded offsets, or `None` if the replica has no such records.
pub async fn discard_damaged(
    kafka: &Client,
    broker: i32,
    partition: &TopicPartition,
    offsets: &RangeInclusive<i64>,
    force: bool,
) -> Result<Option<Vec<RangeInclusive<i64>>>, Error> {
    let request = DiscardDamagedRecordsRequest::default()
        .with_topic(StrBytes::from_string(partition.topic.to_string()))
        .with_partition(partition.partition)
        .with_first_offset(*offsets.start())
        .with_last_offset(*offsets.end())
        .with_force(force);
    let response = kafka
        .broker(broker)
        .await?
        .send_version(0, &request)
        .await?;
    if ErrorCode::from(response.error_code) == ErrorCode::OffsetOutOfRange {
        return Ok(None);
    }

    Error::check(response.error_code, response.error_message.as_deref())?;
    let ranges = response.discarded.iter();
    Ok(Some(
        ranges
            .map(|range| range.first_offset..=range.last_offset)
            .collect(),
    ))
}

pub(crate) fn scrubs(reports: &StorageReports) -> Vec<ScrubSummary> {
    let summaries = directories(reports).map(|(broker, directory)| ScrubSummary {
        broker,
        directory: directory.path.to_string(),
        percent: directory.scrub_percent,
        age_seconds: (directory.scrub_age_ms >= 0).then_some(directory.scrub_age_ms / 1000),
        found: directory.damaged_runs_found,
        repaired: directory.damaged_runs_repaired,
        damaged: directory.damaged_runs,
    });
    summaries.collect()
}

pub(crate) fn findings(reports: &StorageReports) -> Vec<Finding> {
    let mut findings = Vec::from_iter(check_rejecting(reports));
    findings.extend(directories(reports).filter_map(check_space));
    findings.extend(check_damage(reports));
    findings.extend(reports.iter().filter_map(check_unlisted_damage));
    findings
}

fn directories(reports: &StorageReports) -> impl Iterator<Item = (i32, &StorageDirectory)> {
    reports.iter().flat_map(|(broker, report)| {
        let directories = report.directories.iter();
        directories.map(|directory| (*broker, directory))
    })
}

fn check_rejecting(reports: &StorageReports) -> Option<Finding> {
    let count: i32 = reports.values().map(|report| report.rejecting_count).sum();
    let listed = reports.values().flat_map(|report| &report.rejecting);
    let names = listed.map(|listed| format!("{}-{}", listed.topic, listed.partition));

    let names = name_first(names.collect(), count as usize)?;
    let problem = format!("Partitions that reject producers, because disks are full: {names}.");
    Some(Severity::Unavailable.finding(problem, DISK_FULL_ACTION))
}

fn check_space((broker, directory): (i32, &StorageDirectory)) -> Option<Finding> {
    let name = format!("Log directory {} of broker {broker}", directory.path);
    let paused = directory.paused_replicas;
    let problem = if directory.is_full {
        format!("{name} is full, and takes no new records. Its paused replicas: {paused}.")
    } else if paused > 0 {
        let backlog_mib = (directory.paused_backlog_bytes >> 20) + 1;
        format!(
            "{name} has paused replicas: {paused}. They resume once it has room for the \
             {backlog_mib} MiB that they lack."
        )
    } else {
        return None;
    };
    Some(Severity::Degraded.finding(problem, DISK_FULL_ACTION))
}

/// Returns one finding for each partition with damage, however many replicas have it.
fn check_damage(reports: &StorageReports) -> Vec<Finding> {
    let mut by_partition: BTreeMap<_, Vec<(i32, &DamagedRun)>> = BTreeMap::new();
    for (broker, report) in reports {
        for run in &report.damage {
            let partition = (run.topic.as_str(), run.partition);
            by_partition
                .entry(partition)
                .or_default()
                .push((*broker, run));
        }
    }
    by_partition
        .values()
        .map(|runs| describe_damage(runs))
        .collect()
}

fn check_unlisted_damage((broker, report): (&i32, &DescribeStorageResponse)) -> Option<Finding> {
    let directories = report.directories.iter();
    let count: i64 = directories
        .map(|directory| i64::from(directory.damaged_runs))
        .sum();
    let listed = report.damage.len();
    (count > listed as i64).then(|| {
        Severity::Degraded.finding(
            format!(
                "Broker {broker} has {count} damaged files, of which {listed} are described here."
            ),
            "Repeat the check after dealing with those.",
        )
    })
}

/// Describes the worst of one partition's damaged `runs`, each of which is on the given broker.
fn describe_damage(runs: &[(i32, &DamagedRun)]) -> Finding {
    let (broker, run) = runs[0];
    let name = format!("{}-{}", run.topic, run.partition);
    let unrepaired = Vec::from_iter(
        runs.iter()
            .flat_map(|(broker, run)| run.unrepaired.iter().map(|range| (*broker, range))),
    );

    // A file is replaced as a whole, so one command must cover all of its unrepaired records.
    let first = unrepaired.iter().map(|(_, range)| range.first_offset).min();
    let last = unrepaired.iter().map(|(_, range)| range.last_offset).max();
    let (Some(first), Some(last)) = (first, last) else {
        let state = match &run.failure {
            Some(failure) => format!("cannot repair them yet: {failure}"),
            None => format!("is repairing them: {}", run.reason),
        };
        return Severity::Degraded.finding(
            format!("Broker {broker} has damaged records of {name}, and {state}."),
            format!("Wait for the repair, and check the broker's disk ({DAMAGE_RUNBOOK})."),
        );
    };
    let discard = format!(
        "millracectl topic discard-damaged {} --partition {} --offsets {first}-{last}",
        run.topic, run.partition
    );

    if let Some((broker, range)) = unrepaired.iter().find(|(_, range)| !range.has_no_copy) {
        let offsets = list_offsets([*range]);
        return Severity::Degraded.finding(
            format!(
                "Broker {broker} cannot repair offsets {offsets} of {name}: {}.",
                range.obstacle
            ),
            format!("Start any stopped broker. Otherwise follow {DAMAGE_RUNBOOK}, with: {discard}"),
        );
    }
    let offsets = list_offsets(unrepaired.iter().map(|(_, range)| *range));
    Severity::Unavailable.finding(
        format!("No replica can read offsets {offsets} of {name}, so consumers stop there."),
        format!("Discard these records ({DAMAGE_RUNBOOK}): {discard}"),
    )
}

fn list_offsets<'a>(ranges: impl IntoIterator<Item = &'a UnrepairedRange>) -> String {
    let bounds = ranges
        .into_iter()
        .map(|range| (range.first_offset, range.last_offset));
    let distinct = BTreeSet::from_iter(bounds).into_iter();
    Vec::from_iter(distinct.map(|(first, last)| format!("{first}-{last}"))).join(", ")
}
