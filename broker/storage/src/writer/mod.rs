//! The log thread of a log directory. It implements group commit: it takes all queued writes,
//! appends them together, syncs once, and notifies their submitters.
//!
//! Commit groups form naturally while the disk is busy. When the disk is idle, the thread lingers
//! for more writes only if producers are known to send at the same time. When slowing the
//! producers down has not limited the log's backlog, the thread stalls to let sealing catch up.
//! That is a last resort, because it delays every partition of this directory.
//!
//! A large commit group takes a long time to write even before it is synced, so a second thread
//! syncs it while the next one is written. For a small group, the thread handoff would cost more
//! than it saves.

mod linger;

use self::linger::{LARGE_GROUP_BYTES, Linger};
use super::error::Error;
use super::group_log::GroupLog;
use super::log;
use super::log_dir::LogDir;
use millrace_common::injected;
use millrace_common::ports::{GroupWrite, LogStore, RaftGroupId};
use parking_lot::{Condvar, Mutex};
use std::collections::VecDeque;
use std::sync::mpsc::channel;
use std::sync::{Arc, OnceLock};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

/// The approximate maximum size of a commit group. A larger one gains no throughput and delays its
/// first write.
pub const MAX_COMMIT_GROUP_BYTES: usize = 1 << 20;

/// The longest that a commit group stalls for sealing. Votes and heartbeat responses wait on the
/// same queue, so this is well below the election timeout.
const MAX_STALL: Duration = Duration::from_millis(200);
const STALL_POLL_INTERVAL: Duration = Duration::from_millis(1);

/// The interval between retries of a write that found the disk full.
const DISK_FULL_RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// The interval between free space checks while no writes arrive.
const FREE_SPACE_CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// How long the sync thread is idle before it syncs the log's end marker.
const END_MARKER_SYNC_DELAY: Duration = Duration::from_secs(1);

/// Called with a batch's token, in submission order, when the batch is durable or has failed.
pub type Completion = Arc<dyn Fn(u64, Result<(), Error>) + Send + Sync>;

/// A raft worker's handle for submitting writes to the log thread.
#[derive(Clone)]
pub struct Submitter {
    shared: Arc<Shared>,
    completion: Completion,
}

/// Creates one [`Submitter`] for each raft worker.
#[derive(Clone)]
pub struct SubmitterFactory(Arc<Shared>);

impl SubmitterFactory {
    pub fn submitter(&self, completion: Completion) -> Submitter {
        Submitter {
            shared: self.0.clone(),
            completion,
        }
    }
}

struct Batch {
    token: u64,
    writes: Vec<(RaftGroupId, GroupWrite)>,
    bytes: usize,
    completion: Completion,
}

struct Shared {
    log_dir: Arc<LogDir>,
    queue: Mutex<Queue>,
    /// Wakes the log thread when more is queued or a sync has finished.
    changed: Condvar,
    /// Wakes the sync thread when a commit group has been written.
    written: Condvar,
    in_flight: Mutex<InFlight>,
    /// The first write or sync error. Nothing is written after it.
    failure: OnceLock<Error>,
    /// Called once, with the first error.
    on_failure: Mutex<Option<FailureCallback>>,
}

type FailureCallback = Box<dyn FnOnce(&Error) + Send>;

#[derive(Default)]
struct Queue {
    /// Bounded, because each worker limits its batches in flight.
    batches: VecDeque<Batch>,
    /// While the log thread lingers, it is woken only when this many bytes are queued.
    awaited_bytes: usize,
    stopping: bool,
    /// The next commit group for the sync thread, and whether that thread is currently syncing one.
    written: Option<CommitGroup>,
    is_syncing: bool,
    /// Set once the log thread has exited.
    writer_exited: bool,
}

/// Batches that are written and synced together.
struct CommitGroup {
    tokens: Vec<(u64, Completion)>,
    writes: Vec<(RaftGroupId, GroupWrite)>,
    bytes: usize,
}

/// The number of commit groups being written or synced, and since when the oldest has been
/// occupying the disk.
#[derive(Default)]
struct InFlight {
    groups: usize,
    since: Option<Instant>,
}

/// Owns the log thread and the sync thread. Dropping it finishes all queued writes and joins both.
pub struct LogThread {
    shared: Arc<Shared>,
    writes: Option<JoinHandle<()>>,
    syncs: Option<JoinHandle<()>>,
}

impl LogThread {
    /// Starts the threads. `on_failure` is called once if a write or sync fails.
    pub fn spawn(
        log_dir: Arc<LogDir>,
        directory: &str,
        on_failure: impl FnOnce(&Error) + Send + 'static,
    ) -> std::io::Result<LogThread> {
        let shared = Arc::new(Shared {
            log_dir,
            queue: Mutex::default(),
            changed: Condvar::new(),
            written: Condvar::new(),
            in_flight: Mutex::default(),
            failure: OnceLock::new(),
            on_failure: Mutex::new(Some(Box::new(on_failure))),
        });
        let spawn = |name: &str, run: fn(&Shared)| {
            let inner = shared.clone();
            // Log directories fill up or fail independently, so each log line names the directory.
            let span = tracing::error_span!("directory", path = directory);
            std::thread::Builder::new()
                .name(format!("{name} {directory}"))
                .spawn(move || span.in_scope(|| run(&inner)))
        };
        let mut threads = LogThread {
            shared: shared.clone(),
            writes: None,
            syncs: None,
        };
        threads.syncs = Some(spawn("sync", sync_written)?);
        threads.writes = Some(spawn("log", write_queued)?);
        Ok(threads)
    }

    /// Returns the factory from which workers get their submitters.
    pub fn submitters(&self) -> SubmitterFactory {
        SubmitterFactory(self.shared.clone())
    }

    /// Returns true if a write or sync has failed. Nothing is written after that.
    pub fn has_failed(&self) -> bool {
        self.shared.failure.get().is_some()
    }

    /// Marks the log as failed because of an error detected outside these threads.
    pub fn mark_failed(&self, error: &Error) {
        self.shared.fail(error);
    }

    /// Returns a function like [`LogThread::mark_failed`] that does not keep the directory open.
    pub fn failure_reporter(&self) -> impl Fn(&Error) + Send + Sync + use<> {
        let shared = Arc::downgrade(&self.shared);
        move |error| {
            if let Some(shared) = shared.upgrade() {
                shared.fail(error);
            }
        }
    }

    /// Returns how long the current write has been in progress. This is the only sign of a hung
    /// disk.
    pub fn current_write_duration(&self) -> Duration {
        let since = self.shared.in_flight.lock().since;
        since.map_or(Duration::ZERO, |since| since.elapsed())
    }

    /// Waits until all previously queued writes have completed or failed. Returns false on timeout.
    pub fn drain(&self, timeout: Duration) -> bool {
        let (done, wait) = channel();
        let batch = Batch {
            token: 0,
            writes: Vec::new(),
            bytes: 0,
            completion: Arc::new(move |_, _| {
                let _ = done.send(());
            }),
        };
        let mut queue = self.shared.queue.lock();
        queue.batches.push_back(batch);
        drop(queue);
        self.shared.changed.notify_all();
        wait.recv_timeout(timeout).is_ok()
    }
}

impl Drop for LogThread {
    fn drop(&mut self) {
        self.shared.queue.lock().stopping = true;
        self.shared.changed.notify_all();
        if let Some(thread) = self.writes.take() {
            let _ = thread.join();
        }
        self.shared.queue.lock().writer_exited = true;
        self.shared.written.notify_all();
        if let Some(thread) = self.syncs.take() {
            let _ = thread.join();
        }
    }
}

impl LogStore for Submitter {
    type Log = GroupLog;

    fn submit(&mut self, token: u64, writes: Vec<(RaftGroupId, GroupWrite)>) {
        let bytes = writes
            .iter()
            .flat_map(|(_, write)| &write.entries)
            .map(|entry| entry.data.len())
            .sum();
        let batch = Batch {
            token,
            writes,
            bytes,
            completion: self.completion.clone(),
        };
        let mut queue = self.shared.queue.lock();
        queue.batches.push_back(batch);
        let should_wake = queue.should_write() && queue.bytes() >= queue.awaited_bytes;
        drop(queue);
        if should_wake {
            self.shared.changed.notify_all();
        }
    }
}

/// The main loop of the log thread.
fn write_queued(shared: &Shared) {
    let mut linger = Linger::default();
    while let Some(group) = next_group(shared, &mut linger) {
        let started = Instant::now();
        shared.begin();
        if shared.failure.get().is_none() {
            stall(shared, group.bytes);
            if let Err(error) = write(shared, &group.writes) {
                shared.fail(&error);
            }
        }
        if group.bytes < LARGE_GROUP_BYTES {
            finish(shared, group);
        } else {
            let mut queue = shared.queue.lock();
            while queue.written.is_some() {
                shared.changed.wait(&mut queue);
            }
            queue.written = Some(group);
            drop(queue);
            shared.written.notify_one();
        }
        linger.last_write_duration = started.elapsed();
    }
}

/// The main loop of the sync thread, which syncs the large commit groups and the end marker.
fn sync_written(shared: &Shared) {
    let mut queue = shared.queue.lock();
    loop {
        if let Some(group) = queue.written.take() {
            queue.is_syncing = true;
            drop(queue);
            shared.changed.notify_all();
            finish(shared, group);
            queue = shared.queue.lock();
            queue.is_syncing = false;
            shared.changed.notify_all();
        } else if queue.writer_exited {
            drop(queue);
            sync_end_marker(shared);
            return;
        } else {
            let timeout = shared.written.wait_for(&mut queue, END_MARKER_SYNC_DELAY);
            if timeout.timed_out() && queue.written.is_none() {
                drop(queue);
                sync_end_marker(shared);
                queue = shared.queue.lock();
            }
        }
    }
}

fn sync_end_marker(shared: &Shared) {
    if shared.failure.get().is_none()
        && let Err(error) = shared.log_dir.log.sync_end_marker()
    {
        shared.fail(&error);
    }
}

/// Syncs a commit group and notifies its submitters. Groups are finished one at a time, in write
/// order.
fn finish(shared: &Shared, group: CommitGroup) {
    let result = match shared.failure.get() {
        Some(error) => Err(error.clone()),
        None => sync(&shared.log_dir).inspect_err(|error| shared.fail(error)),
    };
    if result.is_ok() {
        shared.log_dir.cache_entries(&group.writes);
    }
    shared.end();
    // Check after every group. A fast disk can fill up between periodic checks, and the cost is
    // negligible next to a sync.
    shared.log_dir.space.refresh();
    for (token, completion) in group.tokens {
        completion(token, result.clone());
    }
}

fn sync(log_dir: &LogDir) -> Result<(), Error> {
    if injected::should_skip_sync() {
        return Ok(());
    }
    let started = Instant::now();
    log_dir.log.sync()?;
    let duration = started.elapsed();
    log_dir.counters.record_sync_time(duration);
    log_dir.latency.record_sync(duration);
    Ok(())
}

impl Shared {
    fn begin(&self) {
        let mut in_flight = self.in_flight.lock();
        in_flight.groups += 1;
        in_flight.since.get_or_insert_with(Instant::now);
    }

    fn end(&self) {
        let mut in_flight = self.in_flight.lock();
        in_flight.groups -= 1;
        in_flight.since = (in_flight.groups > 0).then(Instant::now);
    }

    fn fail(&self, error: &Error) {
        if self.failure.set(error.clone()).is_err() {
            return;
        }
        tracing::error!(%error, "log directory failed, its partitions go offline");
        let on_failure = self.on_failure.lock().take();
        if let Some(on_failure) = on_failure {
            on_failure(error);
        }
    }
}

impl Queue {
    fn bytes(&self) -> usize {
        self.batches.iter().map(|batch| batch.bytes).sum()
    }

    /// Returns true if the log thread should write now. While a sync is in progress, only large
    /// groups are written ahead. Small ones are better combined with the writes that arrive in the
    /// meantime.
    fn should_write(&self) -> bool {
        let is_disk_busy = self.written.is_some() || self.is_syncing;
        !self.batches.is_empty() && (!is_disk_busy || self.bytes() >= LARGE_GROUP_BYTES)
    }
}

/// Waits for queued batches and takes up to [`MAX_COMMIT_GROUP_BYTES`] of them. Returns `None` when
/// stopping with an empty queue.
fn next_group(shared: &Shared, linger: &mut Linger) -> Option<CommitGroup> {
    let mut queue = shared.queue.lock();
    let since = Instant::now();
    let expected = linger.last_group_bytes + queue.bytes();
    while !queue.should_write() {
        if queue.stopping && queue.batches.is_empty() {
            return None;
        }
        let timeout = shared
            .changed
            .wait_for(&mut queue, FREE_SPACE_CHECK_INTERVAL);
        if timeout.timed_out() && queue.batches.is_empty() {
            drop(queue);
            shared.log_dir.space.refresh();
            queue = shared.queue.lock();
        }
    }
    queue = linger.wait_for_more(shared, queue, expected, since);
    let mut tokens = Vec::new();
    let mut writes = Vec::new();
    let mut bytes = 0;
    while bytes < MAX_COMMIT_GROUP_BYTES
        && let Some(batch) = queue.batches.pop_front()
    {
        bytes += batch.bytes;
        tokens.push((batch.token, batch.completion));
        writes.extend(batch.writes);
    }
    linger.last_group_bytes = bytes;
    Some(CommitGroup {
        tokens,
        writes,
        bytes,
    })
}

fn write(shared: &Shared, writes: &[(RaftGroupId, GroupWrite)]) -> Result<(), Error> {
    loop {
        match shared.log_dir.append(writes) {
            Ok(()) => return Ok(()),
            // Nothing was written. Retry until space is available, and acknowledge nothing in the
            // meantime.
            Err(Error::Log(error @ log::Error::Full { .. })) => {
                if shared.queue.lock().stopping {
                    return Err(Error::Log(error));
                }
                shared.log_dir.space.ensure_for_segment();
                shared.log_dir.space.refresh();
                std::thread::sleep(DISK_FULL_RETRY_INTERVAL);
            }
            Err(error) => return Err(error),
        }
    }
}

/// Waits while the log's backlog exceeds its maximum, for at most [`MAX_STALL`].
fn stall(shared: &Shared, bytes: usize) {
    let log_dir = &shared.log_dir;
    let must_wait = || {
        log_dir.log.check_limit();
        let backlog_bytes = log_dir.log.backlog_bytes();
        backlog_bytes > 0 && backlog_bytes > log_dir.log.max_backlog_bytes()
    };

    // Writes without records, such as votes and term changes, are exempt.
    if bytes == 0 || !must_wait() {
        return;
    }
    let started = Instant::now();
    while must_wait() && started.elapsed() < MAX_STALL && !shared.queue.lock().stopping {
        std::thread::sleep(STALL_POLL_INTERVAL);
    }
    log_dir.counters.stalled(started.elapsed());
}
