//! The work for the partitions that this broker leads.
//!
//! Once in each `remote.log.manager.task.interval.ms`, and sooner if the shared log fills fast,
//! a scan starts a *pass* for every such partition that uses the bucket. A partition has at most
//! one pass at a time, which belongs to one term. A pass that fails is repeated by the next scan.
//!
//! - `upload` uploads records, and commits each object.
//! - `deletion` enforces retention on the objects, and deletes those that are no longer needed.
//! - `backup` copies the committed offsets and the schemas whole, whenever they have changed.
//! - `point` uploads the partition for a restore point, and `chain` maintains the objects for that.
//! - `restore` fills a new partition from the bucket, and `copy` copies its objects.
//!   `restore_point` appends the records of a restore point.

mod backup;
mod chain;
mod copy;
mod deletion;
mod point;
mod restore;
mod restore_point;
mod upload;

pub(crate) use backup::push_records;

use crate::RemoteStorage;
use crate::error::TaskError;
use crate::points::{Cut, is_backed_up};
use chain::ChainState;
use copy::CopyLimits;
use millrace_cluster::reconcile::HostedTopic;
use millrace_common::ids::Offset;
use millrace_common::ports::{RaftGroupId, Term};
use millrace_coordinator::OFFSETS_TOPIC;
use millrace_group::share::ShareGroupBackup;
use millrace_metadata::remote::RemoteChange;
use millrace_metadata::{MetadataImage, Topic};
use millrace_partition::{PartitionRejection, Positions, TieredCommand};
use millrace_raft::RaftError;
use millrace_replica::PartitionHandle;
use millrace_tiered::Manifest;
use millrace_tiered::schedule::MAX_OBJECT_BYTES;
use parking_lot::Mutex;
use point::UploadedGroups;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::{Notify, Semaphore};

/// The interval between scans while a partition waits to be restored.
const FAST_SCAN_INTERVAL: Duration = Duration::from_secs(1);

/// How many passes may read the local log's sizes at once.
const MAX_CONCURRENT_MEASUREMENTS: usize = 2;

/// How many passes may do brief work in the bucket. Uploads and copies have their own limits.
const MAX_CONCURRENT_STORE_TASKS: usize = 8;

const INTERRUPTED: &str = "its leader changed, or its records were removed during the upload";

/// What the passes of one partition remember during one term.
#[derive(Default)]
struct PartitionState {
    is_running: bool,
    /// When the oldest record that has not been uploaded was first seen, in Unix time.
    pending_since_ms: Option<i64>,
    pending_bytes: u64,
    has_measured: bool,
    /// Since when an upload has been due without a break.
    due_since: Option<Instant>,
    retention_checked_at: Option<Instant>,
    /// The log start when this leader first considered an upload.
    first_log_start: Option<Offset>,
    /// The objects below this sequence number have been deleted.
    swept_to: u64,
    /// When the whole directory is listed next. `None` means at once.
    full_sweep_at: Option<Instant>,
    /// Whether the next such sweep must be followed by one for delayed PUTs.
    may_have_late_objects: bool,
    /// Whether the bucket is known to be the one that has the partition's earlier objects.
    has_checked_store: bool,
    /// The last stable offset at the last backup, and its time.
    backed_up: Option<(Offset, Instant)>,
    /// The share groups in the last backup of a partition of the offsets topic.
    backed_up_share_groups: Vec<ShareGroupBackup>,
    chains: ChainState,
    uploaded_groups: Option<UploadedGroups>,
    /// The number of offsets in diverged logs, as of the last full sweep.
    diverged_offsets: u64,
    problem: Option<String>,
}

impl PartitionState {
    /// Records that nothing is waiting to be uploaded.
    fn clear_lag(&mut self) {
        (self.pending_since_ms, self.pending_bytes, self.due_since) = (None, 0, None);
        self.has_measured = true;
    }
}

/// Sums over the partitions that this broker leads.
#[derive(Clone, Copy, Debug, Default)]
pub struct LeaderTotals {
    pub pending_bytes: u64,
    pub stored_bytes: u64,
    pub restoring_partitions: u64,
    pub diverged_offsets: u64,
    /// When the most delayed upload became due.
    pub due_since: Option<Instant>,
}

pub(crate) struct LeaderStates {
    /// The totals and the first problem, as of the last scan.
    summary: Mutex<(LeaderTotals, Option<String>)>,
    /// Starts a scan before its interval has passed.
    pub scan_request: Notify,
    measurements: Semaphore,
    store_tasks: Semaphore,
    copies: CopyLimits,
}

impl Default for LeaderStates {
    fn default() -> LeaderStates {
        LeaderStates {
            summary: Mutex::default(),
            scan_request: Notify::new(),
            measurements: Semaphore::new(MAX_CONCURRENT_MEASUREMENTS),
            store_tasks: Semaphore::new(MAX_CONCURRENT_STORE_TASKS),
            copies: CopyLimits::default(),
        }
    }
}

impl LeaderStates {
    pub fn problem(&self) -> Option<String> {
        self.summary.lock().1.clone()
    }
}

/// One pass for one partition.
struct Pass {
    storage: Arc<RemoteStorage>,
    topic: Arc<HostedTopic>,
    index: u32,
    handle: PartitionHandle,
    term: Term,
    state: Arc<Mutex<PartitionState>>,
}

type StatesByTerm = HashMap<(RaftGroupId, Term), Arc<Mutex<PartitionState>>>;

impl RemoteStorage {
    pub fn leader_totals(&self) -> LeaderTotals {
        self.leaders.summary.lock().0
    }

    pub(crate) async fn run_leaders(self: Arc<Self>) {
        let mut states = StatesByTerm::new();
        let mut scanned_at: Option<Instant> = None;
        let mut scanned_growth = 0;
        loop {
            let is_restoring = || {
                let image = self.metadata.image();
                image.topics.stored().any(|topic| topic.restore().is_some())
            };
            let growth = self.replicas.engine().log_growth_steps();
            let is_due = scanned_at.is_none_or(|at| at.elapsed() >= self.task_interval());
            if is_due || growth != scanned_growth || is_restoring() {
                scanned_growth = growth;
                states = self.scan(states).await;
                scanned_at = Some(Instant::now());
            }
            tokio::select! {
                () = tokio::time::sleep(FAST_SCAN_INTERVAL.min(self.task_interval())) => {}
                () = self.leaders.scan_request.notified() => scanned_at = None,
            }
        }
    }

    /// Starts the passes, and returns the states of the partitions that this broker still leads.
    async fn scan(self: &Arc<Self>, mut previous: StatesByTerm) -> StatesByTerm {
        let mut states = StatesByTerm::new();
        let mut totals = LeaderTotals::default();
        let mut problems = (None, 0);
        let config = self.current_config();
        let hosted = self.replicas.hosted();
        for topic in hosted.stored() {
            let uses_bucket = topic.topic.remote.is_some() || is_backed_up(&config, &topic.topic);
            for (index, handle) in (0..).zip(&topic.partitions) {
                tokio::task::coop::consume_budget().await;
                let Some(handle) = handle else { continue };
                let positions = handle.positions();
                // Metadata that was restored may not know that a partition has objects.
                let has_work = uses_bucket
                    || positions.tiered_end > Offset(0)
                    || self
                        .points
                        .participant
                        .pending_cut(handle.group())
                        .is_some();
                if !has_work || !positions.is_serving_leader() || handle.is_offline() {
                    continue;
                }

                let key = (handle.group(), positions.term);
                let state = previous.remove(&key).unwrap_or_else(|| {
                    Arc::new(Mutex::new(PartitionState {
                        may_have_late_objects: true,
                        ..PartitionState::default()
                    }))
                });
                states.insert(key, state.clone());

                let mut current = state.lock();
                let manifest = handle.view().manifest();
                totals.stored_bytes += manifest.map_or(0, |manifest| manifest.stored_bytes());
                totals.pending_bytes += current.pending_bytes;
                totals.diverged_offsets += current.diverged_offsets;
                totals.due_since = totals.due_since.into_iter().chain(current.due_since).min();
                totals.restoring_partitions += u64::from(topic.topic.is_restoring(index as i32));
                if let Some(problem) = &current.problem {
                    problems.0.get_or_insert_with(|| problem.clone());
                    problems.1 += 1;
                }

                if !std::mem::replace(&mut current.is_running, true) {
                    let pass = Pass {
                        storage: self.clone(),
                        topic: topic.clone(),
                        index,
                        handle: handle.clone(),
                        term: positions.term,
                        state: state.clone(),
                    };
                    self.spawner.spawn(pass.run());
                }
            }
        }

        let problem = problems.0.map(|first| match problems.1 - 1 {
            0 => first,
            others => format!("{first} (and {others} more partitions)"),
        });
        *self.leaders.summary.lock() = (totals, problem);
        states
    }

    /// Returns true for the topics that are also copied whole, apart from any restore point.
    fn backs_up_whole(&self, topic: &HostedTopic) -> bool {
        let name = &topic.topic.name;
        let is_compacted = topic.config.cleanup_policy.compacts && !topic.config.tiering.is_enabled;
        is_compacted && (name == OFFSETS_TOPIC || self.config.is_schema_topic(name))
    }
}

impl Pass {
    async fn run(self) {
        // A future that is boxed only while it runs keeps the many waiting passes small.
        let result = if self.topic.topic.is_restoring(self.index as i32) {
            Box::pin(self.restore()).await
        } else {
            tokio::select! {
                result = self.maintain() => result,
                () = self.keep_measuring() => Err(TaskError::Interrupted),
            }
        };
        self.report(result);
        self.state.lock().is_running = false;

        // The scan for a restore point has skipped the partitions whose passes were running.
        if self.pending_cut().is_some() {
            self.storage.leaders.scan_request.notify_one();
        }
    }

    /// Returns true if a restore point is waiting, and the chain is far ahead of the tiered objects,
    /// as after tiered storage was enabled for a topic that is backed up.
    fn must_serve_cut_first(&self) -> bool {
        let Some(kept) = self.pending_cut().and(self.storage.points.kept()) else {
            return false;
        };
        let newest = kept.newest_backup(self.topic.topic.id, self.index);
        let chain_end = Offset(newest.map_or(0, |backup| backup.chain.end));
        let from = self.handle.positions().upload_start();
        from < chain_end
            && self.handle.bytes_between(from, chain_end, MAX_OBJECT_BYTES) >= MAX_OBJECT_BYTES
    }

    fn pending_cut(&self) -> Option<Arc<Cut>> {
        let cut = self
            .storage
            .points
            .participant
            .pending_cut(self.handle.group());
        cut.filter(|cut| cut.term == self.term)
    }

    /// Runs each step even if an earlier one fails.
    async fn maintain(&self) -> Result<(), TaskError> {
        // A cut is looked up first, so that the copy of the schemas is newer than all of its point's
        // records. Tiered objects come before the chain, which then needs only the remainder.
        let cut = self.pending_cut();
        let is_whole = self.storage.backs_up_whole(&self.topic);
        let mut result = if is_whole {
            Box::pin(self.back_up()).await
        } else if self.may_have_tiered_objects() {
            self.tier().await
        } else {
            Ok(())
        };

        if let Some(cut) = cut {
            let backup = match &result {
                Err(error) if is_whole => Err(TaskError::other(error)),
                _ => Box::pin(self.back_up_for_point(&cut)).await,
            };
            let outcome = backup.as_ref().cloned().map_err(|error| match error {
                TaskError::Interrupted => INTERRUPTED.to_owned(),
                error => error.to_string(),
            });
            self.storage.points.participant.finish(&cut, outcome);

            // The restore point reports the other failures, most of which its next attempt avoids.
            if let Err(error @ TaskError::Store(_)) = backup {
                result = result.and(Err(error));
            }
        }

        let Some(kept) = self.storage.points.kept() else {
            return result;
        };
        if self.is_backed_up() && !self.withholds_local_records() && !self.topic.topic.is_internal()
        {
            result = result.and(Box::pin(self.advance_chain(&kept)).await);
        }
        result.and(Box::pin(self.sweep_chain(&kept)).await)
    }

    fn may_have_tiered_objects(&self) -> bool {
        self.topic.config.tiering.is_enabled
            || self.topic.topic.objects_directory().is_some()
            || self.handle.positions().tiered_end > Offset(0)
    }

    /// Logs a failure, and updates the partition's problem in the cluster's status.
    fn report(&self, result: Result<(), TaskError>) {
        // A pass fails in many ways once its topic, and a little later its replica, has been
        // deleted.
        let exists = || {
            let image = self.storage.metadata.image();
            image.stored_topic(&self.topic.topic.id).is_some() && self.positions().is_ok()
        };
        let failure = result.err().filter(|_| exists());

        let subject = || format!("partition {}-{}", self.topic.topic.name, self.index);
        let problem = failure.and_then(|error| self.storage.report(&subject(), &error));
        self.state.lock().problem = problem;
    }

    /// Runs each step even if an earlier one fails, and continues while full objects are waiting.
    async fn tier(&self) -> Result<(), TaskError> {
        // The lag is measured first, because every other step may wait for the store.
        let mut plan = self.plan_upload().await;
        Box::pin(self.move_into_own_directory()).await?;
        if !self.topic.config.tiering.is_enabled {
            return Box::pin(self.handle_disabled()).await;
        }
        while !self.must_serve_cut_first() {
            let expired = Box::pin(self.enforce_retention()).await;
            let uploaded = async { self.upload_if_due(plan?).await }.await;
            let swept = Box::pin(self.sweep_if_due()).await;
            let current = self.storage.replicas.hosted();
            let is_unchanged = current
                .stored_topic(&self.topic.topic.id)
                .is_some_and(|it| it.config == self.topic.config);
            let result = expired.and(swept).and(self.check_cleanup_policy());
            if !(uploaded? && is_unchanged) {
                return result;
            }
            self.report(result);
            plan = self.plan_upload().await;
        }
        Ok(())
    }

    fn check_cleanup_policy(&self) -> Result<(), TaskError> {
        if self.topic.config.cleanup_policy.compacts {
            return Err(TaskError::other(
                "it is tiered, and so is not compacted as the cluster's log.cleanup.policy asks; \
                 set the topic's cleanup.policy to delete",
            ));
        }
        Ok(())
    }

    /// Returns the replica's positions if it still leads in this pass's term.
    fn positions(&self) -> Result<Positions, TaskError> {
        let positions = self.handle.positions();
        let is_leader = positions.is_serving_leader() && positions.term == self.term;
        if is_leader && !self.handle.view().is_closed() {
            Ok(positions)
        } else {
            Err(TaskError::Interrupted)
        }
    }

    fn can_upload(&self) -> bool {
        self.storage.access.lock().can_upload
    }

    fn recovery_term(&self) -> Term {
        recovery_term(&self.storage.metadata.image(), &self.handle)
    }

    fn manifest(&self) -> Manifest {
        let image = self.storage.metadata.image();
        current_manifest(&image, &self.topic.topic, self.index, &self.handle)
    }

    fn recorded_directory(&self) -> Option<String> {
        recorded_directory(
            &self.storage.metadata.image(),
            &self.topic.topic,
            self.index,
        )
    }

    fn recorded_topic_directory(&self) -> Option<String> {
        let image = self.storage.metadata.image();
        let remote = image.stored_topic(&self.topic.topic.id)?.remote.as_ref()?;
        Some(remote.directory.clone())
    }

    /// Returns the directory of the partition's tiered objects or whole backups.
    async fn directory(&self) -> Result<String, TaskError> {
        if self.recorded_directory().is_none() {
            self.record_directory(RemoteChange::TopicDirectory).await?;
        }
        self.recorded_directory().ok_or(TaskError::Interrupted)
    }

    /// Returns the topic's directory, in which the partition's chain has one of its own.
    async fn topic_directory(&self) -> Result<String, TaskError> {
        if self.recorded_topic_directory().is_none() {
            self.record_directory(RemoteChange::BackupDirectory).await?;
        }
        self.recorded_topic_directory()
            .ok_or(TaskError::Interrupted)
    }

    /// Records in the metadata that the topic has a directory. That must precede its first upload.
    async fn record_directory(&self, change: fn(Vec<u8>) -> RemoteChange) -> Result<(), TaskError> {
        let id = self.topic.topic.id;
        let changed = self
            .storage
            .change_metadata(change(id.as_bytes().to_vec()))
            .await;

        // It is no failure if the topic has just been deleted.
        match self.storage.metadata.image().stored_topic(&id) {
            Some(_) => changed,
            None => Ok(()),
        }
    }

    async fn submit(&self, command: TieredCommand) -> Result<(), TaskError> {
        match self.handle.submit_tiered(command).await {
            Err(RaftError::Rejected(
                PartitionRejection::NotLeader { .. } | PartitionRejection::StaleManifest,
            )) => Err(TaskError::Interrupted),
            result => Ok(result?),
        }
    }
}

/// Returns the first term after the last unclean election or rewind of the metadata, or 0.
fn recovery_term(image: &MetadataImage, handle: &PartitionHandle) -> Term {
    let partition = image.partition_of(handle.group());
    let election = partition.and_then(|partition| partition.last_election());
    let election_term = election.map_or(Term::ZERO, |election| election.term);
    election_term.max(image.last_rewind.term)
}

/// Returns the committed manifest, with the partition's latest recovery and its own directory.
pub(crate) fn current_manifest(
    image: &MetadataImage,
    topic: &Topic,
    index: u32,
    handle: &PartitionHandle,
) -> Manifest {
    let mut manifest = Arc::unwrap_or_clone(handle.view().manifest().unwrap_or_default());
    // A restore leaves out objects with damaged footers, which may hold acknowledged records.
    let restored_at = topic.first_term();
    manifest.note_recovery(recovery_term(image, handle).max(restored_at));
    manifest.directory = recorded_directory(image, topic, index).unwrap_or_default();
    manifest
}

fn recorded_directory(image: &MetadataImage, topic: &Topic, index: u32) -> Option<String> {
    let directory = image.stored_topic(&topic.id)?.objects_directory()?;
    Some(format!("{directory}/{index}"))
}
