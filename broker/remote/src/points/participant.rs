//! A broker's part in taking a restore point: it runs the steps that the active controller sends,
//! and hands each partition's *cut*, its offsets in the point, to the pass that uploads it.

use super::catalog::KeptNames;
use super::is_backed_up;
use super::protocol::{
    MAX_NAMED_COMMITS, REPLICAS_PER_PAGE, ReplicaReport, Step, StepRequest, StepResponse,
    UPLOADS_PER_PAGE, UploadResult,
};
use crate::RemoteStorage;
use futures_util::future::join_all;
use millrace_cluster::reconcile::HostedTopic;
use millrace_common::ids::Offset;
use millrace_common::injected::{self, InjectedBug};
use millrace_common::ports::{RaftGroupId, Term};
use millrace_coordinator::{CommitPause, OFFSETS_TOPIC, OffsetsSnapshot, UnmarkedCommit};
use millrace_group::share::ShareGroupBackup;
use millrace_process::clock::now_ms;
use millrace_replica::{BackupHold, PartitionHandle};
use millrace_tiered::PartitionBackup;
use parking_lot::{MappedMutexGuard, Mutex, MutexGuard};
use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::Notify;

/// An attempt is dropped when its controller has been silent for this long.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(60);

/// How long the step `Upload` waits for the remaining uploads before it responds.
const UPLOAD_POLL_TIMEOUT: Duration = Duration::from_secs(1);

const LEADER_CHANGED: &str = "its leader changed";

/// The offsets that one partition has in the restore point that is being taken.
pub(crate) struct Cut {
    attempt: u64,
    handle: PartitionHandle,
    pub term: Term,
    pub start: CutStart,
    pub last_stable: Offset,
    /// The end of the leader's log. Its last records may not have been committed yet.
    pub end: Offset,
    pub taken_ms: i64,
    /// Present for a partition of the offsets topic.
    pub groups: Option<GroupsCut>,
}

/// The log start of a partition before the groups' offsets were taken. A later log start could lie
/// beyond those offsets, because Kafka Streams deletes the records that it has processed.
pub(crate) struct CutStart {
    pub log_start: Offset,
    /// The log start once the DeleteRecords requests that had already arrived are committed.
    pub requested: Offset,
    pub hold: BackupHold,
}

impl CutStart {
    fn take(handle: &PartitionHandle) -> CutStart {
        // The hold comes first, so that every request that is not counted waits for it.
        let hold = handle.hold_for_backup();
        let log_start = handle.positions().log_start;
        CutStart {
            log_start,
            requested: handle.requested_log_start().max(log_start),
            hold,
        }
    }
}

/// The groups of one partition of the offsets topic.
pub(crate) struct GroupsCut {
    pub offsets: OffsetsSnapshot,
    pub share_groups: Vec<ShareGroupBackup>,
}

/// A replica, and the term in which it leads.
type Leadership = (RaftGroupId, Term);

/// This broker's state of one attempt.
#[derive(Default)]
struct Attempt {
    id: u64,
    starts: HashMap<Leadership, CutStart>,
    share_groups: HashMap<Leadership, Vec<ShareGroupBackup>>,
    stuck_commits: Vec<UnmarkedCommit>,
    pause: Option<CommitPause>,
    offsets: HashMap<Leadership, OffsetsSnapshot>,
    replicas: Vec<ReplicaReport>,
    /// The cuts before the uploads have started, and those that are not uploaded yet.
    taken: HashMap<RaftGroupId, Cut>,
    uploading: HashMap<RaftGroupId, Arc<Cut>>,
    results: Vec<UploadResult>,
}

impl Attempt {
    fn finish(&mut self, group: RaftGroupId, backup: Result<PartitionBackup, String>) {
        self.uploading.remove(&group);
        self.results.push(UploadResult { group, backup });
    }
}

#[derive(Default)]
pub(crate) struct Participant {
    /// The current attempt, and the time of its last step.
    attempt: Mutex<Option<(Attempt, Instant)>>,
    all_uploaded: Notify,
    /// The share groups of the last attempt, by their partition of the offsets topic.
    previous_share_groups: Mutex<HashMap<RaftGroupId, Vec<ShareGroupBackup>>>,
}

impl Participant {
    fn attempt(&self, id: u64) -> Result<MappedMutexGuard<'_, Attempt>, String> {
        let current = MutexGuard::try_map(self.attempt.lock(), |current| {
            let (attempt, contacted_at) = current.as_mut().filter(|(other, _)| other.id == id)?;
            *contacted_at = Instant::now();
            Some(attempt)
        });
        current.map_err(|_| "it has restarted, or follows another controller".to_owned())
    }

    fn inspect<T>(&self, read: impl FnOnce(&Attempt) -> Option<T>) -> Option<T> {
        let current = self.attempt.lock();
        current.as_ref().and_then(|(attempt, _)| read(attempt))
    }

    /// Returns the partition's cut if it is waiting to be uploaded.
    pub fn pending_cut(&self, group: RaftGroupId) -> Option<Arc<Cut>> {
        self.inspect(|attempt| attempt.uploading.get(&group).cloned())
    }

    /// Returns the offset that the partition's tiered objects must not pass for now. They record
    /// the real outcome of their transactions, which the point may have to abort.
    pub fn tiered_limit(&self, group: RaftGroupId) -> Option<Offset> {
        self.inspect(|attempt| {
            let uploading = attempt.uploading.get(&group).map(Arc::as_ref);
            let cut = uploading.or(attempt.taken.get(&group))?;
            Some(cut.last_stable)
        })
    }

    /// Returns true if an attempt has begun, and does not have the partition's result yet.
    pub fn is_waiting_for(&self, group: RaftGroupId, term: Term) -> bool {
        let has_start = |attempt: &Attempt| attempt.starts.get(&(group, term)).map(drop);
        self.inspect(has_start).is_some() || self.tiered_limit(group).is_some()
    }

    pub fn finish(&self, cut: &Cut, backup: Result<PartitionBackup, String>) {
        let group = cut.handle.group();
        let mut current = self.attempt.lock();
        if let Some((attempt, _)) = current.as_mut()
            && attempt.id == cut.attempt
            && attempt.uploading.contains_key(&group)
        {
            attempt.finish(group, backup);
            if attempt.uploading.is_empty() {
                self.all_uploaded.notify_waiters();
            }
        }
    }

    pub fn drop_abandoned_attempt(&self) {
        let mut current = self.attempt.lock();
        current.take_if(|(_, contacted_at)| contacted_at.elapsed() > ATTEMPT_TIMEOUT);
    }
}

impl RemoteStorage {
    pub(super) async fn handle_step_request(
        self: Arc<Self>,
        request: StepRequest,
    ) -> Option<Result<StepResponse, String>> {
        // These steps use the bucket. The others must not queue behind uploads.
        if matches!(request.step, Step::Begin(_) | Step::End(_)) {
            let storage = self.clone();
            let task = async move { storage.run_step(request).await };
            return self.spawner.spawn(task).await.ok()?;
        }
        Some(self.run_step(request).await)
    }

    pub(super) async fn run_step(&self, request: StepRequest) -> Result<StepResponse, String> {
        let participant = &self.points.participant;
        let id = request.attempt;
        let mut response = StepResponse::default();

        match request.step {
            Step::Begin(kept) => response.is_leader = self.begin_attempt(id, kept).await?,
            Step::PauseCommits => {
                let stuck = std::mem::take(&mut participant.attempt(id)?.stuck_commits);
                let pause = self.transactions.pause_commits(&stuck).await;
                let relevant = pause
                    .unmarked
                    .iter()
                    .filter(|commit| self.is_in_point(commit));
                let named = relevant.take(MAX_NAMED_COMMITS);
                let ids = named.map(|commit| commit.transactional_id.to_string());
                response.unmarked_commits = ids.collect();
                participant.attempt(id)?.pause = Some(pause);
            }
            Step::TakeOffsets => {
                let snapshots = self.groups.snapshot_offsets().into_iter();
                let snapshots = snapshots.map(|offsets| ((offsets.group, offsets.term), offsets));
                participant.attempt(id)?.offsets = snapshots.collect();
            }
            Step::TakeEnds => self.take_ends(&mut *participant.attempt(id)?),
            Step::ResumeCommits => {
                let pause = participant.attempt(id)?.pause.take();
                if let Some(pause) = pause {
                    response.paused_coordinators = pause.resume().await;
                }
            }
            Step::ListReplicas { skip } => {
                let attempt = participant.attempt(id)?;
                let page = attempt.replicas.iter().skip(skip).take(REPLICAS_PER_PAGE);
                response.replicas = page.copied().collect();
            }
            Step::Upload { skip } => response.uploads = self.poll_uploads(id, skip).await?,
            Step::End(kept) => {
                participant
                    .attempt
                    .lock()
                    .take_if(|(attempt, _)| attempt.id == id);
                let loaded = self.load_kept_points(kept).await;
                loaded.map_err(|error| error.to_string())?;
            }
        }
        Ok(response)
    }

    /// Returns true if the transaction has written to a topic that restore points include.
    fn is_in_point(&self, commit: &UnmarkedCommit) -> bool {
        let config = self.current_config();
        let image = self.metadata.image();
        let mut topics = commit.topics.iter().filter_map(|name| image.topic(name));
        topics.any(|topic| is_backed_up(&config, topic))
    }

    /// Calls `visit` for each local replica of the topics that restore points include.
    fn for_each_backed_up(&self, mut visit: impl FnMut(&HostedTopic, i32, &PartitionHandle)) {
        let config = self.current_config();
        let hosted = self.replicas.hosted();
        for topic in hosted.stored() {
            if !is_backed_up(&config, &topic.topic) {
                continue;
            }
            for (index, handle) in (0..).zip(&topic.partitions) {
                if let Some(handle) = handle.as_ref().filter(|handle| !handle.is_offline()) {
                    visit(topic, index, handle);
                }
            }
        }
    }

    /// Returns true if this broker leads a partition that matters to the point.
    async fn begin_attempt(&self, id: u64, kept: KeptNames) -> Result<bool, String> {
        let loaded = self.load_kept_points(kept).await;
        loaded.map_err(|error| error.to_string())?;

        let mut attempt = Attempt {
            id,
            ..Attempt::default()
        };
        let mut coordinators = Vec::new();
        self.for_each_backed_up(|topic, index, handle| {
            let positions = handle.positions();
            let leadership = (handle.group(), positions.term);
            if positions.is_serving_leader() {
                attempt.starts.insert(leadership, CutStart::take(handle));
                if topic.topic.name == OFFSETS_TOPIC {
                    coordinators.push((index, leadership));
                }
            }
        });
        let is_leader = !attempt.starts.is_empty() || !self.transactions.ready().is_empty();
        let participant = &self.points.participant;
        *participant.attempt.lock() = Some((attempt, Instant::now()));

        // Neither of these may prolong the pause of the commits.
        let (share_groups, stuck_commits) = tokio::join!(
            self.collect_share_groups(coordinators),
            self.transactions.find_stuck_commits()
        );
        let mut attempt = participant.attempt(id)?;
        attempt.share_groups = share_groups;
        attempt.stuck_commits = stuck_commits;
        Ok(is_leader)
    }

    /// Returns the share groups of these partitions of the offsets topic, with their start offsets.
    async fn collect_share_groups(
        &self,
        coordinators: Vec<(i32, Leadership)>,
    ) -> HashMap<Leadership, Vec<ShareGroupBackup>> {
        let remembered = &self.points.participant.previous_share_groups;
        let previous = std::mem::take(&mut *remembered.lock());
        let lookups = coordinators.into_iter().map(async |(index, leadership)| {
            let previous = previous.get(&leadership.0).map_or(&[][..], Vec::as_slice);
            let groups = self.groups.share_group_backups(index, previous).await;
            Some((leadership, groups.ok()?))
        });
        let found: HashMap<_, _> = join_all(lookups).await.into_iter().flatten().collect();

        for ((group, _), groups) in &found {
            remembered.lock().insert(*group, groups.clone());
        }
        found
    }

    /// The attempt stays locked meanwhile, so that a tiered upload either sees a partition's cut, or
    /// has planned to end below it.
    fn take_ends(&self, attempt: &mut Attempt) {
        let taken_ms = now_ms();
        let mut starts = std::mem::take(&mut attempt.starts);

        self.for_each_backed_up(|topic, index, handle| {
            let group = handle.group();
            let positions = handle.positions();

            // A leader that was elected since `Begin` knows the log start only if it never moved.
            let mut start = starts.remove(&(group, positions.term));
            let is_leader = positions.is_serving_leader() && !topic.topic.is_restoring(index);
            if is_leader && start.is_none() && handle.requested_log_start() == Offset(0) {
                start = Some(CutStart::take(handle)).filter(|start| start.requested == Offset(0));
            }

            attempt.replicas.push(ReplicaReport {
                group,
                term: positions.term,
                has_cut: is_leader && start.is_some(),
                has_records: positions.log_end > Offset(0),
            });
            let Some(start) = start.filter(|_| is_leader) else {
                return;
            };

            // A follower may already have served records that the leader has not applied yet, so
            // the high watermark would be too early.
            let end = if injected::is_active(InjectedBug::BackupToLastStable) {
                positions.last_stable
            } else {
                positions.log_end
            };
            let cut = Cut {
                attempt: attempt.id,
                handle: handle.clone(),
                term: positions.term,
                start,
                last_stable: positions.last_stable,
                end,
                taken_ms,
                groups: None,
            };
            attempt.taken.insert(group, cut);
        });
    }

    /// Starts the uploads if necessary, and returns the results after the first `skip`.
    async fn poll_uploads(&self, id: u64, skip: usize) -> Result<Vec<UploadResult>, String> {
        let participant = &self.points.participant;
        let all_uploaded = participant.all_uploaded.notified();

        let must_wait = {
            let mut attempt = participant.attempt(id)?;
            if !attempt.taken.is_empty() {
                start_uploads(&mut attempt);
                self.leaders.scan_request.notify_one();
            }
            fail_deposed_leaders(&mut attempt);
            !attempt.uploading.is_empty() && attempt.results.len() < skip + UPLOADS_PER_PAGE
        };
        if must_wait {
            let _ = tokio::time::timeout(UPLOAD_POLL_TIMEOUT, all_uploaded).await;
        }

        let attempt = participant.attempt(id)?;
        let page = attempt.results.iter().skip(skip).take(UPLOADS_PER_PAGE);
        Ok(page.cloned().collect())
    }
}

fn start_uploads(attempt: &mut Attempt) {
    for (group, mut cut) in std::mem::take(&mut attempt.taken) {
        let leadership = (group, cut.term);
        let offsets = attempt.offsets.remove(&leadership);
        let share_groups = attempt.share_groups.remove(&leadership);
        cut.groups = offsets
            .zip(share_groups)
            .map(|(offsets, share_groups)| GroupsCut {
                offsets,
                share_groups,
            });
        attempt.uploading.insert(group, Arc::new(cut));
    }
}

/// Fails the cuts that no pass will upload, because their replicas no longer lead.
fn fail_deposed_leaders(attempt: &mut Attempt) {
    let mut deposed = Vec::new();
    for (group, cut) in &attempt.uploading {
        let positions = cut.handle.positions();
        let is_running = !cut.handle.is_offline() && !cut.handle.view().is_closed();
        if !(is_running && positions.is_serving_leader() && positions.term == cut.term) {
            deposed.push(*group);
        }
    }
    for group in deposed {
        attempt.finish(group, Err(LEADER_CHANGED.to_owned()));
    }
}
