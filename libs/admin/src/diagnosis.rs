//! Says what is wrong with a cluster and what to do next, within a deadline.
//!
//! The brokers are probed first. The partitions, the disks and the balancer are then examined at
//! the same time, and only through brokers that respond. A check that fails or does not finish in
//! time is a finding too, so an empty list of findings means that every check has passed.

use crate::health::{drop_unreachable_leaders, is_offline, is_under_replicated};
use crate::restore_points;
use crate::storage::{self, ScrubSummary, StorageReports};
use futures_util::future::join_all;
use millrace_client::admin::{ConfigResource, LogDir, RestorePoint};
use millrace_client::health::{BrokerStatus, Health, PROBE_TIMEOUT, QuorumState};
use millrace_client::wire::ErrorCode;
use millrace_client::wire::condition_tag::{DemotedBy, Symptom};
use millrace_client::{Client, Error, Partition, Topic, TopicSelection};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use tokio::time::{Instant, timeout_at};

/// A volume is nearly full if its free space is below both of these limits.
const MIN_FREE_PERCENT: i64 = 10;
const MIN_FREE_BYTES: i64 = 10 << 30;

const SICKNESS_RUNBOOK: &str = "docs/operations/runbooks.md#millracebrokersick";
const MIN_ISR: &str = "min.insync.replicas";
const MAX_NAMED_PARTITIONS: usize = 5;

/// The effect of a finding on clients, from the least to the most serious.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Severity {
    /// A check could not be made.
    Unknown,
    /// Another failure may cause an outage.
    Degraded,
    /// Some requests cannot succeed.
    Unavailable,
}

/// One problem, and the next step for the engineer on call.
#[derive(Debug, Serialize)]
pub struct Finding {
    pub severity: Severity,
    pub problem: String,
    pub action: String,
}

/// A recovery command that the brokers ask for.
#[derive(Deserialize)]
struct NextStep {
    effect: String,
    problem: String,
    command: String,
}

impl Severity {
    pub(crate) fn finding(self, problem: impl Into<String>, action: impl Into<String>) -> Finding {
        Finding {
            severity: self,
            problem: problem.into(),
            action: action.into(),
        }
    }
}

/// The outcome of all checks. A part that could not be learned is `None`.
#[derive(Debug, Default)]
pub struct Diagnosis {
    pub health: Option<Health>,
    /// The topics that the principal may describe, according to [`Health::source`].
    pub topics: Option<Vec<Topic>>,
    /// The most serious finding comes first.
    pub findings: Vec<Finding>,
    /// Warnings about demotions, the balancer and strays. They do not affect availability, so they
    /// are not findings.
    pub warnings: Vec<String>,
    /// One entry for each log directory of the Millrace brokers that have answered.
    pub scrubs: Vec<ScrubSummary>,
    /// The newest complete restore point.
    pub restore_point: Option<RestorePoint>,
}

pub async fn diagnose(kafka: &Client, deadline: Instant) -> Diagnosis {
    let health = match probe(kafka, deadline).await {
        Ok(health) => health,
        Err(finding) => {
            return Diagnosis {
                findings: vec![finding],
                ..Diagnosis::default()
            };
        }
    };

    let mut findings = check_nodes(&health);
    let mut topics = None;
    let mut warnings = describe_demotions(&health);
    let mut scrubs = Vec::new();
    let mut restore_point = None;
    if let Some(source) = health.source() {
        kafka.prefer(source.address.clone());
        let (listed, disks, (storage, unchecked), moves, next_steps, points) = tokio::join!(
            within(deadline, kafka.list_topics()),
            describe_disks(kafka, &health, deadline),
            describe_storage(kafka, &health, deadline),
            check_moves(kafka, &health, deadline, &mut warnings),
            within(deadline, kafka.describe_next_steps()),
            within(deadline, kafka.describe_restore_points()),
        );
        match listed {
            Ok(listed) => findings.extend(check_partitions(
                &health,
                topics.insert(listed).as_mut_slice(),
            )),
            Err(error) => findings.push(not_checked("The partitions", &error)),
        }

        for (broker, dirs) in &disks {
            match dirs {
                Ok(dirs) => findings.extend(dirs.iter().filter_map(|dir| check_disk(*broker, dir))),
                Err(error) => {
                    findings.push(not_checked(&format!("The disks of broker {broker}"), error))
                }
            }
        }

        findings.extend(storage::findings(&storage));
        scrubs = storage::scrubs(&storage);
        // Disks that could not be described have been reported already.
        if disks.iter().all(|(_, dirs)| dirs.is_ok()) {
            findings.extend(unchecked);
        }

        if let Some(topics) = &topics {
            let dirs = disks.iter().flat_map(|(_, dirs)| dirs).flatten();
            findings.extend(check_hidden_topics(kafka, topics, dirs, deadline).await);
            findings.extend(check_min_isr(kafka, topics, deadline).await);
        }
        findings.extend(moves);
        match next_steps {
            Ok(steps) => {
                findings.extend(check_next_steps(&steps.unwrap_or_default(), &mut warnings))
            }
            Err(error) => findings.push(not_checked("The need for a recovery", &error)),
        }
        match points {
            Ok(Some(points)) => {
                findings.extend(restore_points::finding(&points));
                restore_point = points.newest_complete();
            }
            Ok(None) => {}
            Err(error) => findings.push(not_checked("The restore points", &error)),
        }
    }

    findings.sort_by_key(|finding| std::cmp::Reverse(finding.severity));
    Diagnosis {
        health: Some(health),
        topics,
        warnings,
        scrubs,
        restore_point,
        findings,
    }
}

async fn within<T>(
    deadline: Instant,
    request: impl Future<Output = Result<T, Error>>,
) -> Result<T, Error> {
    let after = deadline.saturating_duration_since(Instant::now());
    let timed_out = Error::TimedOut {
        operation: "the request".to_owned(),
        after,
    };
    timeout_at(deadline, request)
        .await
        .unwrap_or(Err(timed_out))
}

fn not_checked(subject: &str, error: &Error) -> Finding {
    let action = match error.code() {
        Some(ErrorCode::ClusterAuthorizationFailed) => {
            "Repeat the check as a principal that may describe the cluster."
        }
        Some(ErrorCode::TopicAuthorizationFailed) => {
            "Repeat the check as a principal with DescribeConfigs on all topics."
        }
        _ => "Repeat the check with a longer timeout.",
    };
    Severity::Unknown.finding(format!("{subject} could not be checked: {error}"), action)
}

async fn probe(kafka: &Client, deadline: Instant) -> Result<Health, Finding> {
    match within(deadline, kafka.refresh(TopicSelection::None, false)).await {
        Err(error) if error.is_authentication_failure() => Err(Severity::Unknown.finding(
            format!("The login failed: {error}"),
            "Check the user, the password and the certificates in the client's settings.",
        )),
        Err(error) => Err(Severity::Unavailable.finding(
            format!("No bootstrap server responds: {error}"),
            "Check that a broker is running, and that the address and the security protocol are \
             those of its listener. Other brokers may be up, so name several.",
        )),
        Ok(_) => {
            // The other checks keep half of the time.
            let halfway = deadline - deadline.saturating_duration_since(Instant::now()) / 2;
            let check = async { Ok(crate::health::probe(kafka, halfway).await) };
            let health = within(deadline, check).await;
            health.map_err(|error| not_checked("The brokers", &error))
        }
    }
}

fn check_nodes(health: &Health) -> Vec<Finding> {
    let mut findings = Vec::new();
    match health.quorum {
        _ if health.is_cut_off() => findings.push(Severity::Unavailable.finding(
            "A bootstrap server responds, but no broker does at the address that it advertises.",
            "Set advertised.listeners to addresses that this machine can reach.",
        )),
        QuorumState::Led(_) => {}
        QuorumState::Lost => findings.push(Severity::Unavailable.finding(
            "The metadata quorum is lost, so topics, settings and ACLs cannot change.",
            "Start a majority of the controllers with their own disks. \
             Follow docs/operations/recover.md only \
             if those disks are gone for good.",
        )),
        QuorumState::Unknown => findings.push(Severity::Unknown.finding(
            format!("No broker has described the metadata quorum within {PROBE_TIMEOUT:?}."),
            "Check that this principal may describe the cluster, and that a majority of the \
             controllers is running.",
        )),
    }

    for (id, (broker, status)) in &health.brokers {
        let (problem, action) = match status {
            BrokerStatus::Up => continue,
            BrokerStatus::Unreachable(reason) => (
                format!("is unreachable: {reason}"),
                "Read the end of its log, and start it again. Do not restart other brokers \
                 meanwhile (docs/operations/runbooks.md#millracebrokerdown).",
            ),
            BrokerStatus::Isolated => (
                "is cut off from the active controller".to_owned(),
                "Check the network between this broker and the controllers.",
            ),
            BrokerStatus::Refusing => (
                "closes new connections".to_owned(),
                "Check its limits on connections \
                 (docs/operations/runbooks.md#millracelimitreached).",
            ),
        };
        let problem = format!("Broker {id} at {} {problem}.", broker.address);
        findings.push(Severity::Degraded.finding(problem, action));
    }

    for (symptom, problem) in health.symptoms() {
        let action = format!("{} ({SICKNESS_RUNBOOK}).", remedy_for(symptom));
        findings.push(Severity::Degraded.finding(problem, action));
    }

    findings.extend(health.disconnected_controllers.iter().map(|id| {
        Severity::Degraded.finding(
            format!("Controller {id} is disconnected from the metadata quorum."),
            "Start it again before you restart another controller \
             (docs/operations/runbooks.md#millracemetadatamajorityatrisk).",
        )
    }));
    findings
}

fn remedy_for(symptom: Symptom) -> &'static str {
    match symptom {
        Symptom::SlowSyncs | Symptom::HungWrites | Symptom::HungReads => {
            "Check its volumes and their limits, and replace a volume that stays slow"
        }
        Symptom::Starved => "Check its CPU limit, and the other processes on its machine",
        Symptom::RepeatedStalls => "Check its volumes, and whether its machine pauses or swaps",
        Symptom::StaleMetadata => "Check its first disk, and its links to the controllers",
        Symptom::SlowLinks => "Check its network, and consider `millracectl broker demote`",
        Symptom::WrongClock => "Repair the time service of its machine",
    }
}

fn describe_demotions(health: &Health) -> Vec<String> {
    let mut demoted = health.conditions.clone();
    demoted.retain(|_, condition| condition.is_demoted_by(DemotedBy::Administrator));
    let describe =
        |id| format!("Broker {id} is demoted. Undo that with: millracectl broker promote {id}");
    demoted.into_keys().map(describe).collect()
}

/// Reports the steps that affect clients, and adds the others to `warnings`.
fn check_next_steps(json: &[u8], warnings: &mut Vec<String>) -> Vec<Finding> {
    let steps: Vec<NextStep> = serde_json::from_slice(json).unwrap_or_default();
    let mut findings = Vec::new();
    for NextStep {
        effect,
        problem,
        command,
    } in steps
    {
        match &*effect {
            "none" => warnings.push(format!("{problem}: {command}")),
            "unavailable" => findings.push(Severity::Unavailable.finding(problem + ".", command)),
            _ => findings.push(Severity::Degraded.finding(problem + ".", command)),
        }
    }
    findings
}

fn check_partitions(health: &Health, topics: &mut [Topic]) -> Vec<Finding> {
    for topic in topics.iter_mut() {
        drop_unreachable_leaders(health, topic);
    }
    let offline = name_partitions(topics, is_offline).map(|names| {
        Severity::Unavailable.finding(
            format!("Partitions without a reachable leader: {names}."),
            "Start the brokers that hold their replicas \
             (docs/operations/runbooks.md#millracepartitionsoffline).",
        )
    });
    let behind = name_partitions(topics, is_behind).map(|names| {
        Severity::Degraded.finding(
            format!("Partitions with replicas out of sync: {names}."),
            "Start any stopped broker, and let the replicas catch up \
             (docs/operations/runbooks.md#millraceunderreplicated).",
        )
    });
    offline.into_iter().chain(behind).collect()
}

/// Reports the first topic that rejects writes because too few of its replicas are in sync.
async fn check_min_isr(kafka: &Client, topics: &[Topic], deadline: Instant) -> Option<Finding> {
    for topic in topics {
        let behind = topic.partitions.iter().filter(is_behind);
        let Some(in_sync) = behind.map(|partition| partition.in_sync.len()).min() else {
            continue;
        };
        let resource = ConfigResource::topic(&topic.name);
        let settings = match within(deadline, kafka.describe_configs(&resource)).await {
            Ok(settings) => settings,
            Err(error) => return Some(not_checked(MIN_ISR, &error)),
        };
        let setting = settings.into_iter().find(|setting| setting.name == MIN_ISR);
        if setting.and_then(|setting| setting.value?.parse().ok()) > Some(in_sync) {
            return Some(Severity::Unavailable.finding(
                format!(
                    "Writes with acks=all fail in topic {}, and maybe in others.",
                    topic.name
                ),
                "Bring enough replicas back to reach min.insync.replicas \
                 (docs/operations/runbooks.md#millraceunderminisr).",
            ));
        }
    }
    None
}

fn is_behind(partition: &&Partition) -> bool {
    is_under_replicated(partition) && !is_offline(partition)
}

/// Returns the number of matching partitions and the first names, or `None` if none matches.
fn name_partitions(topics: &[Topic], matches: fn(&&Partition) -> bool) -> Option<String> {
    let names = Vec::from_iter(topics.iter().flat_map(|topic| {
        let matching = topic.partitions.iter().filter(matches);
        matching.map(|partition| format!("{}-{}", topic.name, partition.id))
    }));
    let count = names.len();
    name_first(names, count)
}

/// Returns `count` and the first of the partitions' `names`, or `None` if the count is zero.
pub(crate) fn name_first(mut names: Vec<String>, count: usize) -> Option<String> {
    // The reader recognizes an application's topics sooner than the internal ones.
    names.sort_by_key(|name| name.starts_with('_'));
    names.truncate(MAX_NAMED_PARTITIONS);
    let rest = if count > names.len() { ", ..." } else { "" };
    (count > 0).then(|| format!("{count} ({}{rest})", names.join(", ")))
}

async fn describe_disks(
    kafka: &Client,
    health: &Health,
    deadline: Instant,
) -> Vec<(i32, Result<Vec<LogDir>, Error>)> {
    let requests = brokers_up(health)
        .map(async |id| (id, within(deadline, kafka.describe_log_dirs(id)).await));
    join_all(requests).await
}

/// Asks Millrace's brokers about full disks and damaged records. Also returns a finding for each
/// broker that has not answered.
async fn describe_storage(
    kafka: &Client,
    health: &Health,
    deadline: Instant,
) -> (StorageReports, Vec<Finding>) {
    let mut reports = StorageReports::new();
    match within(deadline, kafka.is_millrace()).await {
        Ok(true) => {}
        Ok(false) => return (reports, Vec::new()),
        Err(error) => return (reports, vec![not_checked("Damage to records", &error)]),
    }

    let requests = brokers_up(health)
        .map(async |id| (id, within(deadline, storage::describe(kafka, id)).await));
    let mut unchecked = Vec::new();
    for (broker, response) in join_all(requests).await {
        match response {
            Ok(response) => _ = reports.insert(broker, response),
            Err(error) => {
                let subject = format!("Damage to the records of broker {broker}");
                unchecked.push(not_checked(&subject, &error));
            }
        }
    }
    (reports, unchecked)
}

fn brokers_up(health: &Health) -> impl Iterator<Item = i32> {
    let brokers = health.brokers.iter();
    brokers.filter_map(|(id, (_, status))| (*status == BrokerStatus::Up).then_some(*id))
}

/// Reports topics that are on the disks, but were not listed because the principal may not describe
/// them. A topic that was just created or deleted is also unlisted, so the brokers are asked.
async fn check_hidden_topics(
    kafka: &Client,
    listed: &[Topic],
    dirs: impl Iterator<Item = &LogDir>,
    deadline: Instant,
) -> Option<Finding> {
    let replicas = dirs.flat_map(|dir| &dir.replicas);
    let mut unlisted = BTreeSet::from_iter(replicas.map(|replica| &*replica.partition.topic));
    for topic in listed {
        unlisted.remove(&*topic.name);
    }
    // One denial is enough, and each adds a line to the audit log.
    let sample = [*unlisted.first()?];
    let described = match within(deadline, kafka.topics(TopicSelection::Named(&sample))).await {
        Ok(described) => described,
        Err(error) => return Some(not_checked("Some topics", &error)),
    };
    (described.first()?.error == ErrorCode::TopicAuthorizationFailed).then(|| {
        Severity::Unknown.finding(
            format!(
                "Topics that are hidden from this principal were not checked: {}.",
                unlisted.len()
            ),
            "Repeat the check as a principal that may describe all topics.",
        )
    })
}

fn check_disk(broker: i32, dir: &LogDir) -> Option<Finding> {
    let name = format!("Log directory {} of broker {broker}", dir.path);
    if dir.error != ErrorCode::None {
        return Some(Severity::Degraded.finding(
            format!("{name} is offline."),
            "Repair or replace the disk (docs/operations/runbooks.md#millracelogdirectoryoffline).",
        ));
    }
    let (free, total) = dir.usable_bytes.zip(dir.total_bytes)?;
    (free < MIN_FREE_BYTES.min(total / 100 * MIN_FREE_PERCENT)).then(|| {
        Severity::Degraded.finding(
            format!(
                "{name} has only {} MiB of {} MiB free.",
                free >> 20,
                total >> 20
            ),
            "Grow the volume, or shorten the retention of the largest topics \
             (docs/operations/runbooks.md#millracediskfull).",
        )
    })
}

/// Reports the drains and reassignments that cannot advance, and adds the balancer's warnings to
/// `warnings`.
async fn check_moves(
    kafka: &Client,
    health: &Health,
    deadline: Instant,
    warnings: &mut Vec<String>,
) -> Vec<Finding> {
    if !matches!(health.quorum, QuorumState::Led(_)) {
        return Vec::new();
    }
    let balancer = match within(deadline, crate::drain::describe_balancer(kafka)).await {
        Ok(balancer) => balancer.unwrap_or_default(),
        Err(error) => return vec![not_checked("The balancer", &error)],
    };
    warnings.extend(balancer.warnings);

    let blockers = balancer
        .nodes
        .iter()
        .filter_map(crate::drain::blocker)
        .chain(balancer.blocked_reassignments.first().cloned());
    let action =
        "Start or add the missing brokers (docs/operations/runbooks.md#millracebalancerblocked).";
    blockers
        .map(|blocker| Severity::Degraded.finding(blocker, action))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn disk_is_reported_if_it_is_offline_or_nearly_full() {
        let is_reported = |error, free_gib: i64, total_gib: i64| {
            let dir = LogDir {
                path: "/data".to_owned(),
                error,
                total_bytes: Some(total_gib << 30),
                usable_bytes: Some(free_gib << 30),
                replicas: Vec::new(),
            };
            check_disk(1, &dir).is_some()
        };
        assert!(is_reported(ErrorCode::KafkaStorageError, 50, 100));
        assert!(is_reported(ErrorCode::None, 9, 100));
        assert!(!is_reported(ErrorCode::None, 2, 10));
        assert!(!is_reported(ErrorCode::None, 50, 1000));
    }
}
