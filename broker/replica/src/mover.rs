//! Moves replicas between this broker's log directories, one at a time, on a dedicated thread.
//!
//! A move copies sealed runs while the partition stays online, and seals and copies the tail until
//! little is left. The partition then pauses briefly for the switchover:
//!
//! 1. Producers are told that it has no leader, and its worker releases it.
//! 2. The rest of its log is written to the target directory.
//! 3. One durable metadata row in the storage layer transfers ownership to the target.
//! 4. The target's worker adopts the partition, with the same state machine.
//!
//! Reads continue throughout.
//!
//! **Invariant:** a move that does not complete leaves the partition in its original directory.

use super::log_dir_host::{LogDirHost, ReleasedPartition, random_salt};
use super::maintenance::MaintenanceRequest;
use super::shared::SharedPartition;
use super::throttle::IoThrottle;
use millrace_common::entry::StateBase;
use millrace_common::ports::{PeerId, RaftGroupId, StateMachine as _};
use millrace_storage as storage;
use millrace_storage::moving::{self, CopyStep, TakeOverError};
use millrace_storage::retention;
use millrace_storage::rows::MoveId;
use millrace_storage::seal::Checkpoint;
use parking_lot::{Condvar, Mutex};
use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

/// The maximum tail size at switchover. The tail is read, written and synced while the partition is
/// paused.
const MAX_SWITCHOVER_BYTES: u64 = 2 << 20;

/// The rate of a move when there is little producer traffic.
const MIN_BYTES_PER_SECOND: u64 = 64 << 20;

/// How long a paused partition may take to finish its in-flight work. After that it resumes, and
/// the switchover is retried later.
const PAUSE_TIMEOUT: Duration = Duration::from_millis(500);

/// A move that makes no progress for this long is aborted, because it blocks all queued moves.
const NO_PROGRESS_TIMEOUT: Duration = Duration::from_secs(60);

/// How often to check whether a paused partition has become idle.
const IDLE_POLL_INTERVAL: Duration = Duration::from_millis(1);
const RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// A log directory that can be the source or target of a move.
pub(super) struct MoveEndpoint {
    pub host: Arc<LogDirHost>,
    pub maintenance: Sender<MaintenanceRequest>,
}

/// The queued and running moves. Each partition is queued at most once, which bounds the size.
#[derive(Default)]
struct MoveQueue {
    waiting: VecDeque<(RaftGroupId, usize)>,
    active: Option<(RaftGroupId, usize)>,
    /// Partitions that must not be moved right now, for example because they are being deleted.
    blocked: BTreeSet<RaftGroupId>,
    stopping: bool,
}

struct MoverState {
    endpoints: Vec<MoveEndpoint>,
    queue: Mutex<MoveQueue>,
    changed: Condvar,
    /// Cancels the running move and disables its throttling.
    cancel: Arc<AtomicBool>,
    moved_bytes: AtomicU64,
}

pub(super) struct Mover {
    state: Arc<MoverState>,
    thread: Option<JoinHandle<()>>,
}

/// Prevents a partition from being moved until the guard is dropped.
pub(super) struct MoveBlockGuard<'a> {
    state: &'a MoverState,
    group: RaftGroupId,
}

/// The reason a move did not complete.
#[derive(Debug)]
enum MoveError {
    Cancelled,
    /// The partition is no longer on this broker.
    Deleted,
    Failed(String),
    /// The switchover failed midway. The owning directory is unknown until the directories are
    /// reopened.
    OwnerUnknown(storage::Error),
}

impl Mover {
    pub fn spawn(endpoints: Vec<MoveEndpoint>) -> std::io::Result<Mover> {
        let state = Arc::new(MoverState {
            endpoints,
            queue: Mutex::default(),
            changed: Condvar::new(),
            cancel: Arc::default(),
            moved_bytes: AtomicU64::new(0),
        });
        let inner = state.clone();
        let thread = std::thread::Builder::new()
            .name("move replicas".to_owned())
            .spawn(move || inner.run())?;
        Ok(Mover {
            state,
            thread: Some(thread),
        })
    }

    /// Queues a move to the directory with index `to`, replacing any earlier move of the partition.
    pub fn enqueue(&self, group: RaftGroupId, to: usize) {
        let state = &self.state;
        let mut queue = state.queue.lock();
        let is_known = queue.active == Some((group, to)) || queue.waiting.contains(&(group, to));
        if is_known || queue.blocked.contains(&group) {
            return;
        }
        queue.waiting.retain(|(waiting, _)| *waiting != group);
        state.cancel_active(&queue, group);
        queue.waiting.push_back((group, to));
        state.changed.notify_all();
    }

    /// Cancels any move of the partition and blocks new moves while the returned guard exists.
    pub fn block(&self, group: RaftGroupId) -> MoveBlockGuard<'_> {
        let state = &*self.state;
        let mut queue = state.queue.lock();
        queue.blocked.insert(group);
        queue.waiting.retain(|(waiting, _)| *waiting != group);
        while queue.active.is_some_and(|(active, _)| active == group) {
            state.cancel_active(&queue, group);
            state.changed.wait(&mut queue);
        }
        MoveBlockGuard { state, group }
    }

    /// Returns each moving partition with the index of its target directory, starting with the
    /// running move.
    pub fn list(&self) -> Vec<(RaftGroupId, usize)> {
        let queue = self.state.queue.lock();
        queue.active.iter().chain(&queue.waiting).copied().collect()
    }

    pub fn moved_bytes(&self) -> u64 {
        self.state.moved_bytes.load(Ordering::Relaxed)
    }
}

impl Drop for Mover {
    fn drop(&mut self) {
        let mut queue = self.state.queue.lock();
        queue.stopping = true;
        self.state.cancel.store(true, Ordering::Relaxed);
        self.state.changed.notify_all();
        drop(queue);
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

impl Drop for MoveBlockGuard<'_> {
    fn drop(&mut self) {
        let mut queue = self.state.queue.lock();
        queue.blocked.remove(&self.group);
    }
}

impl MoverState {
    fn cancel_active(&self, queue: &MoveQueue, group: RaftGroupId) {
        if queue.active.is_some_and(|(active, _)| active == group) {
            self.cancel.store(true, Ordering::Relaxed);
        }
    }

    fn run(&self) {
        while let Some((group, to)) = self.next() {
            self.run_move(group, to);
            let mut queue = self.queue.lock();
            queue.active = None;
            self.changed.notify_all();
        }
    }

    fn next(&self) -> Option<(RaftGroupId, usize)> {
        let mut queue = self.queue.lock();
        loop {
            if queue.stopping {
                return None;
            }
            if let Some(next) = queue.waiting.pop_front() {
                queue.active = Some(next);
                self.cancel.store(false, Ordering::Relaxed);
                return Some(next);
            }
            self.changed.wait(&mut queue);
        }
    }

    /// Runs one move from start to finish.
    fn run_move(&self, group: RaftGroupId, to: usize) {
        let found = self
            .endpoints
            .iter()
            .find_map(|endpoint| Some((endpoint, endpoint.host.find(group)?)));
        let Some((endpoint, shared)) = found else {
            return;
        };
        let (source, target) = (&endpoint.host, &self.endpoints[to].host);
        if Arc::ptr_eq(source, target) {
            return;
        }

        let started_at = Instant::now();
        let span = tracing::info_span!("move", %group, from = source.path, to = target.path);
        let _span = span.enter();
        let bytes = retention::group_bytes(&source.log_dir, group).unwrap_or(0);
        tracing::info!(bytes, "moving a replica to another directory");

        let move_id = MoveId(random_salt());
        let prepared = match check_free_space(&target.log_dir, bytes) {
            Ok(()) => moving::begin_incoming(&target.log_dir, group, move_id).map_err(move_error),
            Err(failure) => Err(failure),
        };
        if let Err(failure) = prepared {
            log_failure(&failure);
            return;
        }

        let Err(failure) = self.copy_and_switch(endpoint, target, &shared) else {
            let seconds = started_at.elapsed().as_secs_f64();
            tracing::info!(seconds, "moved a replica to another directory");
            return;
        };
        log_failure(&failure);

        if let MoveError::OwnerUnknown(_) = failure {
            return;
        }
        // Discard the copy only after the source has durably reclaimed ownership.
        let rolled_back = moving::cancel_leaving(&source.log_dir, group)
            .and_then(|()| target.log_dir.discard(group));
        if let Err(error) = rolled_back {
            tracing::error!(
                %error,
                "cannot remove the partial copy of a replica; it remains until the broker restarts"
            );
        }
    }

    fn copy_and_switch(
        &self,
        endpoint: &MoveEndpoint,
        target: &LogDirHost,
        shared: &Arc<SharedPartition>,
    ) -> Result<(), MoveError> {
        let source = &*endpoint.host;
        let group = shared.group;
        let mut throttle = IoThrottle::at_rate(&source.log_dir, &self.cancel, MIN_BYTES_PER_SECOND);
        let mut last_progress = Instant::now();

        loop {
            self.check(source, target, shared)?;
            if last_progress.elapsed() > NO_PROGRESS_TIMEOUT {
                let reason = format!("no progress for {} s", NO_PROGRESS_TIMEOUT.as_secs());
                return Err(MoveError::Failed(reason));
            }

            let copied = moving::copy_runs(&target.log_dir, &source.log_dir, group, &mut |bytes| {
                throttle.pause(bytes)
            })
            .map_err(move_error)?;
            if let CopyStep::Partial(bytes) = copied {
                self.moved_bytes.fetch_add(bytes, Ordering::Relaxed);
                if bytes > 0 {
                    last_progress = Instant::now();
                }
                continue;
            }

            // The sealed runs are copied. Switch if the rest is small, and otherwise seal more.
            let tail_bytes = source
                .log_dir
                .groups
                .tail_bytes(group)
                .map_err(move_error)?;
            if tail_bytes <= MAX_SWITCHOVER_BYTES {
                if switch(source, target, shared)? {
                    self.moved_bytes.fetch_add(tail_bytes, Ordering::Relaxed);
                    return Ok(());
                } else {
                    std::thread::sleep(RETRY_INTERVAL)
                }
            } else {
                self.seal(endpoint, group)?;
                let (runs, _) = source
                    .log_dir
                    .groups
                    .sealed_runs(group)
                    .map_err(move_error)?;
                let sealed_to = runs.last().map(|run| run.next_offset);
                if sealed_to
                    <= target
                        .log_dir
                        .groups
                        .copy_progress(group)
                        .map(|arrived| arrived.next_offset)
                {
                    std::thread::sleep(RETRY_INTERVAL);
                }
            }
        }
    }

    fn check(
        &self,
        source: &LogDirHost,
        target: &LogDirHost,
        shared: &SharedPartition,
    ) -> Result<(), MoveError> {
        if self.cancel.load(Ordering::Relaxed) {
            return Err(MoveError::Cancelled);
        }
        if source.find(shared.group).is_none() {
            return Err(MoveError::Deleted);
        }
        if let Some(corruption) = shared.corruption.get() {
            return Err(MoveError::Failed(format!(
                "the replica is offline: {corruption}"
            )));
        }
        for host in [source, target] {
            if host.log_thread.has_failed() {
                return Err(MoveError::Failed(format!(
                    "log directory {} has failed",
                    host.path
                )));
            }
        }
        check_free_space(&target.log_dir, 0)
    }

    /// Has the directory's maintenance thread seal the group's oldest records.
    fn seal(&self, endpoint: &MoveEndpoint, group: RaftGroupId) -> Result<(), MoveError> {
        let (done, wait) = channel();
        let _ = endpoint
            .maintenance
            .send(MaintenanceRequest::Seal(group, done));
        loop {
            match wait.recv_timeout(RETRY_INTERVAL) {
                Ok(()) => return Ok(()),
                Err(RecvTimeoutError::Timeout) if !self.cancel.load(Ordering::Relaxed) => {}
                Err(_) => return Err(MoveError::Cancelled),
            }
        }
    }
}

fn move_error(error: storage::Error) -> MoveError {
    match error {
        storage::Error::UnknownGroup(_) => MoveError::Deleted,
        error => MoveError::Failed(error.to_string()),
    }
}

fn log_failure(failure: &MoveError) {
    match failure {
        MoveError::Cancelled => {
            tracing::info!("replica move cancelled; the replica stays in its log directory")
        }
        MoveError::Deleted => {
            tracing::info!("replica move stopped because the replica was deleted")
        }
        MoveError::Failed(reason) => {
            tracing::error!(
                reason,
                "replica move failed; the replica stays in its log directory"
            );
        }
        MoveError::OwnerUnknown(error) => tracing::error!(
            %error,
            "replica is offline after a failed move; its log directory is determined at the next \
             broker start"
        ),
    }
}

/// Checks that the target can still accept new records after receiving `bytes` more.
fn check_free_space(target: &storage::log_dir::LogDir, bytes: u64) -> Result<(), MoveError> {
    let min_free_bytes = target.options().min_free_bytes;
    let free_bytes = target.space.free_bytes().unwrap_or(u64::MAX);
    if target.space.has_free_space() && free_bytes >= bytes.saturating_add(min_free_bytes) {
        Ok(())
    } else {
        Err(MoveError::Failed(format!(
            "the target directory has {free_bytes} bytes free, but needs {bytes} for the copy plus \
         a reserve of {min_free_bytes}"
        )))
    }
}

/// Pauses the partition, switches its directory and resumes it. Returns false if it resumed in the
/// source directory because it was too busy or the copy fell behind.
fn switch(
    source: &LogDirHost,
    target: &LogDirHost,
    shared: &Arc<SharedPartition>,
) -> Result<bool, MoveError> {
    let group = shared.group;
    shared.pause_commands();
    let Some(released) = release(source, group) else {
        source.resume(shared);
        return Ok(false);
    };
    let ReleasedPartition {
        log,
        mut machine,
        status,
    } = released;

    let applied = status.applied;
    let taken_over = match machine.snapshot() {
        Ok(snapshot) => moving::take_over(
            &target.log_dir,
            &source.log_dir,
            &Checkpoint {
                group,
                applied,
                conf_state: status.membership.into(),
                state_machine: snapshot,
                base: StateBase::None,
                aborted: machine.recent_aborted().to_vec(),
            },
        ),
        Err(fault) => Err(TakeOverError::Aborted(storage::Error::Group {
            group,
            reason: fault.to_string(),
        })),
    };

    match taken_over {
        Ok(start) => {
            source.unregister(group);
            if let Err(error) = target.adopt(shared, start.log, machine, applied) {
                tracing::error!(%error, "cannot start the moved replica; it is offline");
            }
            if let Err(error) = source.log_dir.delete(group) {
                tracing::error!(
                    %error,
                    "cannot remove a moved replica from its old directory; it remains until the \
                     broker restarts"
                );
            }
            Ok(true)
        }
        Err(TakeOverError::OutcomeUnknown(error)) => {
            machine.become_follower(status.term, PeerId::NONE);
            let reason = TakeOverError::OutcomeUnknown(error.clone()).to_string();
            let _ = shared
                .corruption
                .set(Box::new(storage::Error::Group { group, reason }));
            Err(MoveError::OwnerUnknown(error))
        }
        Err(kept) => {
            if let Err(error) = source.adopt(shared, log, machine, applied) {
                return Err(MoveError::Failed(error.to_string()));
            }
            match kept {
                TakeOverError::Aborted(error) => Err(move_error(error)),
                _ => Ok(false),
            }
        }
    }
}

fn release(source: &LogDirHost, group: RaftGroupId) -> Option<ReleasedPartition> {
    let until = Instant::now() + PAUSE_TIMEOUT;
    loop {
        let released = source.release(group);
        if released.is_some() || Instant::now() >= until {
            return released;
        }
        std::thread::sleep(IDLE_POLL_INTERVAL);
    }
}
