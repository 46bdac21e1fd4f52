//! One attempt of the active controller to take a restore point.
//!
//! Each step ends on all brokers before the next one begins, and that order makes the point
//! consistent:
//!
//! - No commit is decided from `PauseCommits` to `ResumeCommits`, and the earlier ones have all
//!   their markers. At the partitions' ends, a transaction is thus either committed everywhere, or
//!   nowhere. A restore aborts those that are open.
//! - The groups' offsets are taken before the ends. An application that commits an offset after it
//!   has written its output may repeat some records after a restore, but skips none.
//! - The log starts are taken before the groups' offsets, so each group finds its next record.
//!
//! Whatever a broker cannot provide or confirm becomes a *gap*, and does not fail the attempt.

use super::catalog::{KeptNames, KeptPoints};
use super::is_backed_up;
use super::leaders::{CutSource, find_source};
use super::protocol::{REPLICAS_PER_PAGE, ReplicaReport, Step, StepRequest, StepResponse};
use crate::RemoteStorage;
use futures_util::future::join_all;
use millrace_common::injected::{self, InjectedBug};
use millrace_common::ports::RaftGroupId;
use millrace_coordinator::TRANSACTION_STATE_TOPIC;
use millrace_metadata::{BrokerId, MetadataImage, Topic};
use millrace_process::clock::now_ms;
use millrace_tiered::point::TopicBackup;
use millrace_tiered::{PartitionBackup, RestorePoint};
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The timeout of the steps that may use the bucket, and of the others.
const SLOW_STEP_TIMEOUT: Duration = Duration::from_secs(15);
const STEP_TIMEOUT: Duration = Duration::from_secs(5);

/// While the commits are paused, a broker that leads nothing gets only this long for each step. It
/// may have been demoted because it is slow, and the point can usually do without it.
const FOLLOWER_STEP_TIMEOUT: Duration = Duration::from_millis(250);

/// How long a point waits for a partition of which the previous point has nothing. Its first upload
/// may take hours, and continues in the background.
const FIRST_UPLOAD_TIMEOUT: Duration = Duration::from_secs(60);

/// Any other partition gets this many intervals more. With a slow bucket, a late point is better
/// than an incomplete one, but one partition's backlog must not keep the others from being saved.
const UPLOAD_TIMEOUT_INTERVALS: u32 = 2;

const STILL_UPLOADING: &str = "its records are still being uploaded";

/// The longest random delays with which a build for fault injection lets clients get between steps.
const MAX_STALL_IN_PAUSE: Duration = Duration::from_millis(150);
const MAX_STALL_BEFORE_UPLOAD: Duration = Duration::from_secs(2);

/// A part of the cluster that a point lacks, or has in an inconsistent state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Gap {
    Partition(RaftGroupId),
    /// A partition for which the point has already waited as long as it may.
    SlowUpload,
    Transactions,
}

/// The brokers' part of one attempt.
pub(super) struct Attempt<'a> {
    storage: &'a RemoteStorage,
    id: u64,
    /// The brokers that have responded to every step so far.
    brokers: BTreeSet<BrokerId>,
    /// Those of them that lead a partition which matters to the point.
    leaders: BTreeSet<BrokerId>,
    /// The reasons for which the other brokers have dropped out.
    failures: BTreeMap<BrokerId, String>,
}

/// A point whose offsets have been taken.
pub(super) struct Draft {
    pub time_ms: i64,
    pub image: Arc<MetadataImage>,
    /// The time from the first request to pause the commits until the request to resume them.
    pub pause: Duration,
    previous: Arc<RestorePoint>,
    topics: Vec<Arc<Topic>>,
    transaction_gaps: Vec<String>,
    /// The partitions that each leader has yet to upload, and whether it is their first upload.
    uploads: BTreeMap<BrokerId, HashMap<RaftGroupId, bool>>,
    backups: HashMap<RaftGroupId, Result<PartitionBackup, String>>,
}

impl<'a> Attempt<'a> {
    pub fn new(storage: &'a RemoteStorage) -> Attempt<'a> {
        let cluster = storage.replicas.cluster();
        let mut brokers = cluster.up();
        brokers.insert(cluster.me());
        Attempt {
            storage,
            id: uuid::Uuid::new_v4().as_u64_pair().1,
            brokers,
            leaders: BTreeSet::new(),
            failures: BTreeMap::new(),
        }
    }

    async fn call(&self, broker: BrokerId, step: Step) -> Result<StepResponse, String> {
        let timeout = match step {
            Step::Begin(_) | Step::End(_) => SLOW_STEP_TIMEOUT,
            Step::PauseCommits | Step::TakeOffsets | Step::TakeEnds
                if !self.leaders.contains(&broker) =>
            {
                FOLLOWER_STEP_TIMEOUT
            }
            _ => STEP_TIMEOUT,
        };
        let request = StepRequest {
            attempt: self.id,
            step,
        };

        let cluster = self.storage.replicas.cluster();
        let response = if broker == cluster.me() {
            let response = tokio::time::timeout(timeout, self.storage.run_step(request)).await;
            response.unwrap_or_else(|_| Err("the request timed out".to_owned()))
        } else {
            let response = cluster.peers().call(broker, &request, timeout).await;
            response.unwrap_or_else(|error| Err(error.to_string()))
        };
        response.map_err(|reason| format!("broker {broker} has failed: {reason}"))
    }

    /// Runs a step on all brokers. Those that fail take no further part.
    async fn run(&mut self, step: Step) -> Vec<(BrokerId, StepResponse)> {
        let calls = self.brokers.iter();
        let calls = calls.map(async |broker| (*broker, self.call(*broker, step).await));

        let mut responses = Vec::new();
        for (broker, result) in join_all(calls).await {
            match result {
                Ok(response) => responses.push((broker, response)),
                Err(reason) => {
                    self.brokers.remove(&broker);
                    self.failures.insert(broker, reason);
                }
            }
        }
        responses
    }

    async fn stall(&self, max: Duration) {
        if injected::HAS_STALLS {
            let fraction = self.id as u16;
            tokio::time::sleep(max / u32::from(u16::MAX) * u32::from(fraction)).await;
        }
    }

    /// Takes the offsets of the point.
    pub async fn cut(&mut self, names: KeptNames, kept: &KeptPoints) -> Draft {
        for (broker, response) in self.run(Step::Begin(names)).await {
            if response.is_leader {
                self.leaders.insert(broker);
            }
        }

        let mut steps = [Step::TakeOffsets, Step::TakeEnds];
        if injected::is_active(InjectedBug::EndsBeforeOffsets) {
            steps.reverse();
        }
        let paused_at = Instant::now();
        let paused = self.run(Step::PauseCommits).await;
        self.run(steps[0]).await;
        self.stall(MAX_STALL_IN_PAUSE).await;
        // A topic that is created from now on has no output for those offsets, and no commit.
        let image = self.storage.metadata.image();
        self.run(steps[1]).await;
        let pause = paused_at.elapsed();
        let time_ms = now_ms();
        let resumed = self.run(Step::ResumeCommits).await;

        let previous = kept.newest.clone().unwrap_or_default();
        let mut draft = Draft {
            time_ms: time_ms.max(previous.time_ms + 1),
            transaction_gaps: find_transaction_gaps(&image, paused, resumed),
            image,
            pause,
            previous,
            topics: Vec::new(),
            uploads: BTreeMap::new(),
            backups: HashMap::new(),
        };
        let reports = self.collect_reports().await;
        self.assign_uploads(&mut draft, reports);
        draft
    }

    async fn collect_reports(&self) -> HashMap<RaftGroupId, BTreeMap<BrokerId, ReplicaReport>> {
        let lists = self.brokers.iter().map(async |broker| {
            let mut replicas = Vec::new();
            while replicas.len().is_multiple_of(REPLICAS_PER_PAGE) {
                let skip = replicas.len();
                match self.call(*broker, Step::ListReplicas { skip }).await {
                    Ok(page) if !page.replicas.is_empty() => replicas.extend(page.replicas),
                    _ => break,
                }
            }
            (*broker, replicas)
        });

        let mut reports: HashMap<_, BTreeMap<_, _>> = HashMap::new();
        for (broker, replicas) in join_all(lists).await {
            for report in replicas {
                let of_partition = reports.entry(report.group).or_default();
                of_partition.insert(broker, report);
            }
        }
        reports
    }

    fn assign_uploads(
        &self,
        draft: &mut Draft,
        reports: HashMap<RaftGroupId, BTreeMap<BrokerId, ReplicaReport>>,
    ) {
        // The brokers' settings differ during a rolling restart. A topic counts if any lists it.
        let config = self.storage.current_config();
        let is_included = |topic: &&Arc<Topic>| {
            let mut partitions = topic.partitions.iter();
            is_backed_up(&config, topic)
                || partitions.any(|partition| reports.contains_key(&partition.group))
        };
        let topics = draft.image.topics.values();
        draft.topics = topics.filter(is_included).cloned().collect();
        draft.topics.sort_by_key(|topic| topic.id);

        let no_reports = BTreeMap::new();
        for topic in &draft.topics {
            for (index, partition) in (0..).zip(&topic.partitions) {
                let group = partition.group;
                let previous = draft.previous.partition(topic.id, index);
                let reports = reports.get(&group).unwrap_or(&no_reports);

                let backup = match find_source(partition, reports, previous.is_none()) {
                    _ if topic.is_restoring(index as i32) => restoring_backup(&draft.image, topic),
                    CutSource::Leader(broker) => {
                        let is_first =
                            previous.is_none_or(|backup| backup.gap.is_some() || backup.end == 0);
                        let uploads = draft.uploads.entry(broker).or_default();
                        uploads.insert(group, is_first);
                        continue;
                    }
                    CutSource::NoRecords => Ok(PartitionBackup::default()),
                    CutSource::Unknown => {
                        let mut replicas = partition.replicas.iter();
                        let failure = replicas.find_map(|broker| self.failures.get(broker));
                        Err(failure.cloned().unwrap_or("it has no leader".to_owned()))
                    }
                };
                draft.backups.insert(group, backup);
            }
        }
    }

    /// Has the leaders upload their partitions as far as the point needs them.
    pub async fn upload(&self, draft: &mut Draft) {
        self.stall(MAX_STALL_BEFORE_UPLOAD).await;
        let uploads = std::mem::take(&mut draft.uploads).into_iter();
        let results = uploads.map(|(broker, remaining)| self.upload_on(broker, remaining));
        draft
            .backups
            .extend(join_all(results).await.into_iter().flatten());
    }

    async fn upload_on(
        &self,
        broker: BrokerId,
        mut remaining: HashMap<RaftGroupId, bool>,
    ) -> HashMap<RaftGroupId, Result<PartitionBackup, String>> {
        let started_at = Instant::now();
        let mut backups = HashMap::new();
        let mut skip = 0;

        let intervals = self
            .storage
            .backup_interval()
            .saturating_mul(UPLOAD_TIMEOUT_INTERVALS);
        let reason = loop {
            let mut timeout = FIRST_UPLOAD_TIMEOUT;
            if remaining.values().any(|is_first| !is_first) {
                timeout = timeout.saturating_add(intervals);
            }
            if remaining.is_empty() || started_at.elapsed() > timeout {
                break STILL_UPLOADING.to_owned();
            }

            let uploads = match self.call(broker, Step::Upload { skip }).await {
                Ok(response) => response.uploads,
                Err(reason) => break reason,
            };

            skip += uploads.len();
            for upload in uploads {
                if remaining.remove(&upload.group).is_some() {
                    backups.insert(upload.group, upload.backup);
                }
            }
        };

        backups.extend(
            remaining
                .into_keys()
                .map(|group| (group, Err(reason.clone()))),
        );
        backups
    }

    /// Releases the holds of the attempt, and tells the brokers which points exist now.
    pub async fn end(mut self, names: KeptNames) {
        self.brokers.extend(self.failures.keys());
        self.run(Step::End(names)).await;
    }
}

/// Returns the backup of a partition that is being restored. If it is a copy of one of this
/// cluster's own topics, no client has used it yet, and the point is consistent without it.
fn restoring_backup(image: &MetadataImage, topic: &Topic) -> Result<PartitionBackup, String> {
    let source = topic
        .restore()
        .map_or("", |restore| &restore.source_directory);
    if source.split('/').next() != Some(&image.remote.directory) {
        return Err("it is being restored".to_owned());
    }
    Ok(PartitionBackup {
        lacks_local_records: true,
        ..PartitionBackup::default()
    })
}

/// Returns the reasons for which a transaction may be committed in only some of its partitions.
fn find_transaction_gaps(
    image: &MetadataImage,
    paused: Vec<(BrokerId, StepResponse)>,
    resumed: Vec<(BrokerId, StepResponse)>,
) -> Vec<String> {
    let mut gaps = Vec::new();
    for (_, response) in paused {
        for id in response.unmarked_commits {
            gaps.push(format!(
                "the last commit of transactional ID {id} had not reached all of its partitions"
            ));
        }
    }

    let confirmed: BTreeSet<RaftGroupId> = resumed
        .into_iter()
        .flat_map(|(_, response)| response.paused_coordinators)
        .collect();
    let unconfirmed = image
        .topic(TRANSACTION_STATE_TOPIC)
        .into_iter()
        .flat_map(|topic| &topic.partitions)
        .filter(|partition| !confirmed.contains(&partition.group))
        .count();
    if unconfirmed > 0 {
        gaps.push(format!(
            "{unconfirmed} partitions of {TRANSACTION_STATE_TOPIC} had no leader, or could not \
             pause their commits for long enough"
        ));
    }
    gaps
}

impl Draft {
    /// Leaves out the topics that have gaps because they have just been deleted.
    pub fn drop_deleted_topics(&mut self, current: &MetadataImage) {
        self.topics.retain(|topic| {
            let mut partitions = topic.partitions.iter();
            let has_failed = |group| self.backups.get(group).is_some_and(Result::is_err);
            current.topic_by_id(&topic.id).is_some()
                || !partitions.any(|partition| has_failed(&partition.group))
        });
    }

    /// Returns the gaps that are known so far, each with its description.
    pub fn gaps(&self) -> Vec<(Gap, String)> {
        let mut gaps = Vec::new();
        for topic in &self.topics {
            for (index, partition) in (0..).zip(&topic.partitions) {
                let reason = match self.backups.get(&partition.group) {
                    Some(Ok(backup)) => backup.gap.as_ref().map(|gap| &gap.reason),
                    Some(Err(reason)) => Some(reason),
                    None => None,
                };
                if let Some(reason) = reason {
                    let description = format!("partition {}-{index}: {reason}", topic.name);
                    let gap = match reason.as_str() {
                        STILL_UPLOADING => Gap::SlowUpload,
                        _ => Gap::Partition(partition.group),
                    };
                    gaps.push((gap, description));
                }
            }
        }

        let transactions = self.transaction_gaps.iter().cloned();
        gaps.extend(transactions.map(|description| (Gap::Transactions, description)));
        gaps
    }

    /// Returns the point, still without its metadata. A partition that could not be uploaded keeps
    /// its backup from the previous point, because old records are better than none.
    pub fn into_point(mut self) -> RestorePoint {
        let mut point = RestorePoint {
            time_ms: self.time_ms,
            metadata_version: self.image.version.0,
            transaction_gaps: self.transaction_gaps,
            ..RestorePoint::default()
        };

        for topic in &self.topics {
            let mut partitions = Vec::new();
            for (index, partition) in (0..).zip(&topic.partitions) {
                let result = self.backups.remove(&partition.group);
                let result = result.unwrap_or(Err("it was not uploaded".to_owned()));
                let stand_in = |reason| self.previous.carry_forward(topic.id, index, reason);
                partitions.push(result.unwrap_or_else(stand_in));
            }

            let directory = match &topic.remote {
                Some(remote) => remote.directory.clone(),
                None => self.image.remote.topic_directory(topic.id),
            };
            point.topics.push(TopicBackup {
                id: topic.id.as_bytes().to_vec(),
                directory,
                partitions,
            });
        }
        point
    }
}
