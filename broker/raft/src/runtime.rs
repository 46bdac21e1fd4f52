//! Runs a [`Worker`] on its own thread, with an event queue, a tick timer and non-blocking handles.

use std::collections::VecDeque;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use raft::SnapshotStatus;
use raft::eraftpb::{ConfChangeV2, ConfState, Message};

use super::membership::MembershipChangeError;
pub use super::queue::QueueFull;
use super::queue::{EventQueue, QueueReader, Urgency};
use super::reply::{RaftError, Reply};
use super::stats::WorkerStats;
use super::worker::{Delivery, Worker};
use millrace_common::liveness::StepTimer;
use millrace_common::ports::{Ack, LogStore, PeerId, RaftGroupId, StateMachine, Transport};

/// Maximum number of events handled before raft's readies are processed. A higher value would make
/// batches larger and the first event wait longer.
const MAX_EVENTS_PER_RUN: usize = 1024;

/// While the log is busy, the thread sleeps until this many commands are queued or `BATCH_LINGER`
/// elapses. The commands are then processed in bulk, in parallel with the disk write.
const MIN_BATCH_EVENTS: usize = 128;
const BATCH_LINGER: Duration = Duration::from_millis(1);

/// A raft message with at most this many entry bytes may use the queue's reserve.
const SMALL_MESSAGE_BYTES: usize = 512;

/// While the queue has a backlog, ticks are this many times further apart. The unread messages may
/// be the ones that the timeouts are waiting for, and new heartbeats would add to the backlog.
pub(super) const BACKLOG_TICK_FACTOR: u32 = 10;

#[derive(Clone, Debug)]
pub struct RuntimeSettings {
    /// The thread name.
    pub name: String,
    /// Capacity of the event queue. When it is full, commands fail as overloaded and large peer
    /// messages are dropped, which raft tolerates. Small messages have a reserve beyond it, and log
    /// completions are always accepted.
    pub max_queued_events: usize,
    pub tick: Duration,
}

impl Default for RuntimeSettings {
    fn default() -> Self {
        RuntimeSettings {
            name: "raft".to_owned(),
            max_queued_events: 16 * 1024,
            tick: Duration::from_millis(100),
        }
    }
}

type Call<L, S, T> = Box<dyn FnOnce(&mut Worker<L, S, T>) + Send>;

enum Event<L: LogStore, S: StateMachine, T: Transport> {
    Command {
        group: RaftGroupId,
        command: S::Command,
        ack: Ack,
        reply: Reply<S::Output, S::Rejection>,
    },
    Message {
        group: RaftGroupId,
        // Boxed because it is much larger than the other variants.
        message: Box<Message>,
    },
    Persisted {
        token: u64,
        result: Result<(), String>,
    },
    Change {
        group: RaftGroupId,
        change: Box<ConfChangeV2>,
        reply: Reply<ConfState, MembershipChangeError>,
    },
    Call(Call<L, S, T>),
    Stop,
}

/// A handle for sending events to a worker. It is cheap to clone, and no method blocks.
pub struct WorkerHandle<L: LogStore, S: StateMachine, T: Transport> {
    events: Arc<EventQueue<Event<L, S, T>>>,
}

impl<L: LogStore, S: StateMachine, T: Transport> Clone for WorkerHandle<L, S, T> {
    fn clone(&self) -> Self {
        WorkerHandle {
            events: self.events.clone(),
        }
    }
}

impl<L: LogStore, S: StateMachine, T: Transport> WorkerHandle<L, S, T> {
    /// Submits a command. It fails with [`RaftError::Overloaded`] if the queue is full, and with
    /// [`RaftError::Stopped`] if the worker has stopped.
    pub fn command(
        &self,
        group: RaftGroupId,
        command: S::Command,
        ack: Ack,
        reply: Reply<S::Output, S::Rejection>,
    ) {
        let bypasses_backpressure = S::bypasses_backpressure(&command);
        let event = Event::Command {
            group,
            command,
            ack,
            reply,
        };
        if bypasses_backpressure {
            return self.events.force_push(event, Urgency::Batched);
        }
        if let Err(Event::Command { reply, .. }) = self.events.push(event, Urgency::Batched) {
            reply.send(Err(RaftError::Overloaded));
        }
    }

    pub fn message(&self, group: RaftGroupId, message: Message) -> Result<(), QueueFull> {
        let bytes: usize = message
            .entries
            .iter()
            .map(|entry| size_of_val(entry) + entry.data.len())
            .sum();
        let is_small = bytes <= SMALL_MESSAGE_BYTES && !message.has_snapshot();
        let message = Box::new(message);
        let event = Event::Message { group, message };
        if !is_small {
            return self.push(event);
        }
        let pushed = self.events.push_reserved(event, Urgency::Immediate);
        pushed.map_err(|_| QueueFull)
    }

    /// Reports a completed batch from a log writer thread. This bypasses the queue limit: a lost
    /// completion would stall all groups forever, and the number of batches in flight is bounded.
    pub fn persisted<E: std::fmt::Display>(&self, token: u64, result: Result<(), E>) {
        let result = result.map_err(|error| error.to_string());
        self.events
            .force_push(Event::Persisted { token, result }, Urgency::Immediate);
    }

    /// Runs a closure on the worker, for operations such as `add`, `remove` and `status`. A
    /// [`Reply`] owned by `call` is completed even if the worker stops first.
    pub fn call(
        &self,
        call: impl FnOnce(&mut Worker<L, S, T>) + Send + 'static,
    ) -> Result<(), QueueFull> {
        self.push(Event::Call(Box::new(call)))
    }

    /// Like [`WorkerHandle::call`], but bypasses the queue limit. It is for changes to the set of
    /// groups and their settings, which must not be lost and whose rate the metadata bounds.
    pub fn force_call(&self, call: impl FnOnce(&mut Worker<L, S, T>) + Send + 'static) {
        self.events
            .force_push(Event::Call(Box::new(call)), Urgency::Immediate);
    }

    pub fn change_membership(
        &self,
        group: RaftGroupId,
        change: ConfChangeV2,
        reply: Reply<ConfState, MembershipChangeError>,
    ) {
        let event = Event::Change {
            group,
            change: Box::new(change),
            reply,
        };
        if let Err(Event::Change { reply, .. }) = self.events.push(event, Urgency::Immediate) {
            reply.send(Err(RaftError::Overloaded));
        }
    }

    pub fn transfer_leader(&self, group: RaftGroupId, to: PeerId) -> Result<(), QueueFull> {
        self.call(move |worker| worker.transfer_leader(group, to))
    }

    pub fn report_unreachable(&self, group: RaftGroupId, peer: PeerId) -> Result<(), QueueFull> {
        self.call(move |worker| worker.report_unreachable(group, peer))
    }

    /// Reports the outcome of a snapshot. This bypasses the queue limit, because raft sends nothing
    /// to `peer` until it arrives. There is at most one report per snapshot sent.
    pub fn report_snapshot(&self, group: RaftGroupId, peer: PeerId, status: SnapshotStatus) {
        let call = Box::new(move |worker: &mut Worker<L, S, T>| {
            worker.report_snapshot(group, peer, status);
        });
        self.events
            .force_push(Event::Call(call), Urgency::Immediate);
    }

    /// Returns the number of queued events.
    pub fn queued(&self) -> usize {
        self.events.len()
    }

    /// Returns the number of commands, messages and calls that did not fit into the queue.
    pub fn rejected(&self) -> u64 {
        self.events.rejected()
    }

    fn push(&self, event: Event<L, S, T>) -> Result<(), QueueFull> {
        self.events
            .push(event, Urgency::Immediate)
            .map_err(|_| QueueFull)
    }
}

/// A worker running on its own thread. Dropping the runtime stops the worker.
pub struct WorkerThread<L: LogStore, S: StateMachine, T: Transport> {
    handle: WorkerHandle<L, S, T>,
    timer: StepTimer,
    stats: Arc<Mutex<WorkerStats>>,
    thread: Option<JoinHandle<()>>,
}

impl<L, S, T> WorkerThread<L, S, T>
where
    L: LogStore + 'static,
    S: StateMachine + 'static,
    T: Transport + 'static,
    S::Command: Send,
    S::Output: Send,
    S::Rejection: Send,
{
    /// Starts the thread. `make` runs on the new thread, so the worker does not have to be `Send`;
    /// the handle it receives is for the log store to report completions. `unknown` receives
    /// messages for groups that this worker does not host.
    pub fn spawn(
        settings: &RuntimeSettings,
        make: impl FnOnce(WorkerHandle<L, S, T>) -> Worker<L, S, T> + Send + 'static,
        unknown: impl FnMut(RaftGroupId, Message) + Send + 'static,
    ) -> std::io::Result<Self> {
        let queue = Arc::new(EventQueue::new(settings.max_queued_events));
        let handle = WorkerHandle {
            events: queue.clone(),
        };
        let worker_handle = handle.clone();
        let reader = QueueReader(queue);
        let tick = settings.tick;
        let timer = StepTimer::new(&settings.name);
        let thread_timer = timer.clone();
        let stats = Arc::<Mutex<WorkerStats>>::default();
        let thread_stats = stats.clone();
        let thread = std::thread::Builder::new()
            .name(settings.name.clone())
            .spawn(move || {
                let reader = reader;
                run(
                    make(worker_handle),
                    &reader,
                    tick,
                    &thread_timer,
                    &thread_stats,
                    unknown,
                );
            })?;
        Ok(WorkerThread {
            handle,
            timer,
            stats,
            thread: Some(thread),
        })
    }

    pub fn handle(&self) -> WorkerHandle<L, S, T> {
        self.handle.clone()
    }

    /// Returns the timer of the worker's steps. A step handles one batch of events, and does not
    /// wait for log writes.
    pub fn timer(&self) -> StepTimer {
        self.timer.clone()
    }

    /// Returns the worker's counters as of its last tick.
    pub fn stats(&self) -> WorkerStats {
        *self.stats.lock()
    }

    /// Stops the worker after its current work and joins the thread. Pending replies fail with
    /// [`RaftError::Stopped`]. Returns an error if the worker panicked.
    pub fn stop(mut self) -> std::thread::Result<()> {
        self.handle
            .events
            .force_push(Event::Stop, Urgency::Immediate);
        self.thread.take().map_or(Ok(()), JoinHandle::join)
    }
}

impl<L: LogStore, S: StateMachine, T: Transport> Drop for WorkerThread<L, S, T> {
    fn drop(&mut self) {
        self.handle
            .events
            .force_push(Event::Stop, Urgency::Immediate);
    }
}

fn run<L: LogStore, S: StateMachine, T: Transport>(
    mut worker: Worker<L, S, T>,
    reader: &QueueReader<Event<L, S, T>>,
    tick: Duration,
    timer: &StepTimer,
    stats: &Mutex<WorkerStats>,
    mut unknown: impl FnMut(RaftGroupId, Message),
) {
    let mut next_tick = Instant::now() + tick;
    let mut has_more = worker.run_ready();
    let mut events = VecDeque::new();

    loop {
        let until_tick = next_tick.saturating_duration_since(Instant::now());
        let (min_batch, timeout) = match (has_more, worker.is_log_busy()) {
            (true, _) => (1, Duration::ZERO),
            (false, true) => (MIN_BATCH_EVENTS, until_tick.min(BATCH_LINGER)),
            (false, false) => (1, until_tick),
        };
        reader.take(&mut events, MAX_EVENTS_PER_RUN, min_batch, timeout);
        let _step = timer.start();

        while let Some(event) = events.pop_front() {
            match event {
                Event::Stop => return,
                Event::Command {
                    group,
                    command,
                    ack,
                    reply,
                } => worker.command(group, command, ack, reply),
                Event::Message { group, message } => {
                    if let Delivery::UnknownGroup(message) = worker.message(group, *message) {
                        unknown(group, message);
                    }
                }
                Event::Persisted { token, result } => worker.persisted(token, result),
                Event::Change {
                    group,
                    change,
                    reply,
                } => worker.change_membership(group, &change, reply),
                Event::Call(call) => call(&mut worker),
            }
        }

        // Tick after handling events, so that messages received while this thread was stalled count
        // before the elapsed time does. Missed ticks are skipped, because catching up would turn a
        // pause into an election.
        let now = Instant::now();
        let is_overdue = now >= next_tick + tick * (BACKLOG_TICK_FACTOR - 1);
        if is_overdue || (now >= next_tick && !reader.0.has_backlog()) {
            worker.tick();
            *stats.lock() = worker.stats();
            next_tick = now + tick;
        }
        has_more = worker.run_ready();
    }
}
