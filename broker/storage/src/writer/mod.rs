//! The log thread of a shard: takes everything that is queued, writes it in one go, syncs once, and tells whose it was.
//!
//! Groups form while the disk is busy. While it is idle more is waited for only where producers are known to come back together. When the log has outgrown its limit it waits
//! for the sealer, and with it every producer of this shard: that is the back-pressure of a disk that cannot keep up.
//!
//! A large group takes long to write even before it is synced. So a second thread syncs it while the next one is written; a small one has less to gain
//! from that than a change of threads costs.

mod company;

use self::company::{Company, FEW_BYTES};
use super::error::Error;
use super::group_log::GroupLog;
use super::log;
use super::shard::Shard;
use millrace_common::planted;
use millrace_common::ports::{GroupId, LogStore, Write};
use std::collections::VecDeque;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::channel;
use std::sync::{Arc, Condvar, Mutex, OnceLock};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

/// What one fdatasync covers at most, about. More gains nothing and makes the first one wait.
pub const GROUP_BYTES: usize = 1 << 20;

/// How long one batch waits at most for the sealer when the log is over its limit. Votes and heartbeats' answers wait in the
/// same queue, so it is well below an election time-out.
const MAX_STALL: Duration = Duration::from_millis(200);
const STALL_NAP: Duration = Duration::from_millis(1);

/// How often a write that found the disk full is tried again.
const FULL_RETRY: Duration = Duration::from_millis(100);

/// How often the disk's free space is looked at while nothing is written.
const ROOM_INTERVAL: Duration = Duration::from_millis(500);

/// Told, in the order of submission, when a batch is durable or will never be.
pub type Completion = Arc<dyn Fn(u64, Result<(), Error>) + Send + Sync>;

/// A worker's way to the log thread.
#[derive(Clone)]
pub struct Submitter {
    shared: Arc<Shared>,
    completion: Completion,
}

/// Makes submitters, one for each worker.
#[derive(Clone)]
pub struct Submitters(Arc<Shared>);

impl Submitters {
    pub fn submitter(&self, completion: Completion) -> Submitter {
        Submitter {
            shared: self.0.clone(),
            completion,
        }
    }
}

struct Batch {
    token: u64,
    writes: Vec<(GroupId, Write)>,
    bytes: usize,
    completion: Completion,
}

struct Shared {
    shard: Arc<Shard>,
    queue: Mutex<Queue>,
    /// For the log thread: more is queued, or a sync has ended.
    changed: Condvar,
    /// For the thread that syncs.
    written: Condvar,
    under_way: Mutex<UnderWay>,
    /// How far [`Shard::written_bytes`] may get; `u64::MAX` when it does not matter.
    allowance: AtomicU64,
    /// The first one: after it nothing is written any more.
    failure: OnceLock<Error>,
    /// Who is to hear of it.
    tell: Mutex<Option<Tell>>,
}

type Tell = Box<dyn FnOnce(&Error) + Send>;

#[derive(Default)]
struct Queue {
    /// Bounded by the workers: each has only so many batches in flight.
    batches: VecDeque<Batch>,
    /// While the log thread waits for company, less is not worth waking it.
    awaited_bytes: usize,
    stopping: bool,
    /// The group that is to be synced next by the other thread, and whether that is at one.
    written: Option<Group>,
    is_syncing: bool,
    /// No more will be written.
    has_ended: bool,
}

/// What is written and synced in one go.
struct Group {
    tokens: Vec<(u64, Completion)>,
    writes: Vec<(GroupId, Write)>,
    bytes: usize,
}

/// The groups that are taken and not told of yet, and since when the first of them has kept the disk.
#[derive(Default)]
struct UnderWay {
    groups: usize,
    since: Option<Instant>,
}

/// The threads; they end, after all that is queued, when this is dropped.
pub struct LogThread {
    shared: Arc<Shared>,
    writes: Option<JoinHandle<()>>,
    syncs: Option<JoinHandle<()>>,
}

impl LogThread {
    /// `failed` is called, once, when a write or a sync has failed.
    pub fn spawn(
        shard: Arc<Shard>,
        directory: &str,
        failed: impl FnOnce(&Error) + Send + 'static,
    ) -> std::io::Result<LogThread> {
        let shared = Arc::new(Shared {
            shard,
            queue: Mutex::default(),
            changed: Condvar::new(),
            written: Condvar::new(),
            under_way: Mutex::default(),
            allowance: AtomicU64::new(u64::MAX),
            failure: OnceLock::new(),
            tell: Mutex::new(Some(Box::new(failed))),
        });
        let spawn = |name: &str, run: fn(&Shared)| {
            let inner = shared.clone();
            // One of several directories fills up or fails; each line says which.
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

    /// What workers are given to reach this thread.
    pub fn submitters(&self) -> Submitters {
        Submitters(self.shared.clone())
    }

    /// Whether a write or a sync failed: from then on nothing is written any more.
    pub fn has_failed(&self) -> bool {
        self.shared.failure.get().is_some()
    }

    /// Somebody else found the log failed.
    pub fn failed(&self, error: &Error) {
        self.shared.fail(error);
    }

    /// For how long the write that is under way has been. Of a disk that hangs nothing else is heard.
    pub fn writing_for(&self) -> Duration {
        let since = self.shared.under_way.lock().expect(LOCK).since;
        since.map_or(Duration::ZERO, |since| since.elapsed())
    }

    /// Returns when all that was queued before is written, or could not be; false when that takes too long.
    pub fn drain(&self, patience: Duration) -> bool {
        let (done, wait) = channel();
        let batch = Batch {
            token: 0,
            writes: Vec::new(),
            bytes: 0,
            completion: Arc::new(move |_, _| {
                let _ = done.send(());
            }),
        };
        let mut queue = self.shared.queue.lock().expect(LOCK);
        queue.batches.push_back(batch);
        drop(queue);
        self.shared.changed.notify_all();
        wait.recv_timeout(patience).is_ok()
    }

    /// Beyond so many [`Shard::written_bytes`] records wait for the sealer.
    pub fn allow(&self, written_bytes: Option<u64>) {
        let allowance = written_bytes.unwrap_or(u64::MAX);
        self.shared.allowance.store(allowance, Ordering::Relaxed);
    }
}

impl Drop for LogThread {
    fn drop(&mut self) {
        self.shared.queue.lock().expect(LOCK).stopping = true;
        self.shared.changed.notify_all();
        if let Some(thread) = self.writes.take() {
            let _ = thread.join();
        }
        self.shared.queue.lock().expect(LOCK).has_ended = true;
        self.shared.written.notify_all();
        if let Some(thread) = self.syncs.take() {
            let _ = thread.join();
        }
    }
}

impl LogStore for Submitter {
    type Log = GroupLog;

    fn submit(&mut self, token: u64, writes: Vec<(GroupId, Write)>) {
        let entries = writes.iter().flat_map(|(_, write)| &write.entries);
        let bytes = entries.map(|entry| entry.data.len()).sum();
        let batch = Batch {
            token,
            writes,
            bytes,
            completion: self.completion.clone(),
        };
        let mut queue = self.shared.queue.lock().expect(LOCK);
        queue.batches.push_back(batch);
        let wakes = queue.is_due() && queue.bytes() >= queue.awaited_bytes;
        drop(queue);
        if wakes {
            self.shared.changed.notify_all();
        }
    }
}

const LOCK: &str = "no holder of this lock panics";

/// The log thread.
fn write_queued(shared: &Shared) {
    let mut company = Company::default();
    while let Some(group) = next_group(shared, &mut company) {
        let began = Instant::now();
        shared.begin();
        if shared.failure.get().is_none() {
            stall(shared, group.bytes);
            if let Err(error) = write(shared, &group.writes) {
                shared.fail(&error);
            }
        }
        if group.bytes < FEW_BYTES {
            finish(shared, group);
        } else {
            let mut queue = shared.queue.lock().expect(LOCK);
            while queue.written.is_some() {
                queue = shared.changed.wait(queue).expect(LOCK);
            }
            queue.written = Some(group);
            drop(queue);
            shared.written.notify_one();
        }
        company.took = began.elapsed();
    }
}

/// The thread that syncs what the log thread leaves to it.
fn sync_written(shared: &Shared) {
    let mut queue = shared.queue.lock().expect(LOCK);
    loop {
        if let Some(group) = queue.written.take() {
            queue.is_syncing = true;
            drop(queue);
            shared.changed.notify_all();
            finish(shared, group);
            queue = shared.queue.lock().expect(LOCK);
            queue.is_syncing = false;
            shared.changed.notify_all();
        } else if queue.has_ended {
            return;
        } else {
            queue = shared.written.wait(queue).expect(LOCK);
        }
    }
}

/// Makes a group durable, and tells whose it was. One after the other, in the order in which they were written.
fn finish(shared: &Shared, group: Group) {
    let result = match shared.failure.get() {
        Some(error) => Err(error.clone()),
        None => sync(&shared.shard).inspect_err(|error| shared.fail(error)),
    };
    if result.is_ok() {
        shared.shard.remember(&group.writes);
    }
    shared.end();
    // Every time: a fast disk fills up between two looks of a clock, and this costs nothing beside a sync.
    shared.shard.refresh_room();
    for (token, completion) in group.tokens {
        completion(token, result.clone());
    }
}

fn sync(shard: &Shard) -> Result<(), Error> {
    if planted::leaves_unsynced() {
        return Ok(());
    }
    let began = Instant::now();
    shard.sync()?;
    shard.sync_took(began.elapsed());
    Ok(())
}

impl Shared {
    fn begin(&self) {
        let mut under_way = self.under_way.lock().expect(LOCK);
        under_way.groups += 1;
        under_way.since.get_or_insert_with(Instant::now);
    }

    fn end(&self) {
        let mut under_way = self.under_way.lock().expect(LOCK);
        under_way.groups -= 1;
        under_way.since = (under_way.groups > 0).then(Instant::now);
    }

    fn fail(&self, error: &Error) {
        if self.failure.set(error.clone()).is_err() {
            return;
        }
        tracing::error!(%error, "log shard failed, its partitions go offline");
        let tell = self.tell.lock().expect(LOCK).take();
        if let Some(tell) = tell {
            tell(error);
        }
    }
}

impl Queue {
    fn bytes(&self) -> usize {
        self.batches.iter().map(|batch| batch.bytes).sum()
    }

    /// While the disk is busy only what takes long to write is written ahead: the rest is better written in one go with what comes meanwhile.
    fn is_due(&self) -> bool {
        let is_disk_busy = self.written.is_some() || self.is_syncing;
        !self.batches.is_empty() && (!is_disk_busy || self.bytes() >= FEW_BYTES)
    }
}

/// Everything that is queued, up to a group's size; `None` when stopping and nothing is left.
fn next_group(shared: &Shared, company: &mut Company) -> Option<Group> {
    let mut queue = shared.queue.lock().expect(LOCK);
    let (since, expected) = (Instant::now(), company.bytes + queue.bytes());
    while !queue.is_due() {
        if queue.stopping && queue.batches.is_empty() {
            return None;
        }
        let (guard, timeout) = shared
            .changed
            .wait_timeout(queue, ROOM_INTERVAL)
            .expect(LOCK);
        queue = guard;
        if timeout.timed_out() && queue.batches.is_empty() {
            drop(queue);
            shared.shard.refresh_room();
            queue = shared.queue.lock().expect(LOCK);
        }
    }
    queue = company.gather(shared, queue, expected, since);
    let (mut tokens, mut writes, mut bytes) = (Vec::new(), Vec::new(), 0);
    while bytes < GROUP_BYTES
        && let Some(batch) = queue.batches.pop_front()
    {
        bytes += batch.bytes;
        tokens.push((batch.token, batch.completion));
        writes.extend(batch.writes);
    }
    company.bytes = bytes;
    Some(Group {
        tokens,
        writes,
        bytes,
    })
}

fn write(shared: &Shared, writes: &[(GroupId, Write)]) -> Result<(), Error> {
    loop {
        match shared.shard.append(writes) {
            Ok(()) => return Ok(()),
            // Nothing was written. Space may come back; until then nobody is told that anything is safe.
            Err(Error::Log(error @ log::Error::Full { .. })) => {
                if shared.queue.lock().expect(LOCK).stopping {
                    return Err(Error::Log(error));
                }
                shared.shard.refresh_room();
                std::thread::sleep(FULL_RETRY);
            }
            Err(error) => return Err(error),
        }
    }
}

/// Waits while the log is over its limit, or has written more than the sealer allows.
fn stall(shared: &Shared, bytes: usize) {
    let shard = &shared.shard;
    // Votes and terms are no load.
    let is_ahead = || bytes > 0 && shard.written_bytes() > shared.allowance.load(Ordering::Relaxed);
    let must_wait = || is_ahead() || shard.log_bytes() > shard.options().log_limit_bytes;
    if !must_wait() {
        return;
    }
    let began = Instant::now();
    while must_wait() && began.elapsed() < MAX_STALL && !shared.queue.lock().expect(LOCK).stopping {
        std::thread::sleep(STALL_NAP);
    }
    shard.counters.stalled(began.elapsed());
}
