//! Decides which thread runs, and keeps the simulated time.

use super::libc::Turn;
use super::network::Fd;
use super::{Fingerprint, Host, ProcessId, Timing};
use rand::RngExt as _;
use rand::rngs::StdRng;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

/// The time that reading the clock takes, so that a loop which polls it comes to an end.
const CLOCK_READ_TIME: Duration = Duration::from_micros(1);

/// The share of preemptions after which the thread gets no CPU for a while.
const STARVATION_RATE: f64 = 0.02;

/// The parameters of the FNV-1a hash.
const HASH_BASIS: u64 = 0xcbf2_9ce4_8422_2325;
const HASH_PRIME: u64 = 0x0100_0000_01b3;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ThreadId(pub usize);

/// The event that a thread waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Wait {
    Futex {
        address: usize,
    },
    Epoll(Fd),
    ExitOf(ThreadId),
    Sleep,
    /// The thread was preempted in the middle of its work, and may hold any lock.
    Cpu,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ThreadState {
    /// The thread has the turn, or could have it.
    Ready,
    Waiting {
        wait: Wait,
        deadline: Option<Duration>,
    },
    /// The thread's function has returned, but the destructors of its thread-local variables may
    /// still run.
    Exiting,
    Exited,
}

struct Thread {
    process: ProcessId,
    state: ThreadState,
    was_signaled: bool,
    turn: &'static Turn,
}

enum ProcessState {
    Running,
    /// The listed threads get ready when the process resumes.
    Paused(Vec<ThreadId>),
    Killed,
}

struct Process {
    host: Host,
    state: ProcessState,
}

pub(super) struct Scheduler {
    now: Duration,
    threads: Vec<Thread>,
    processes: Vec<Process>,
    /// The threads that could have the turn, without the thread that has it.
    ready: Vec<ThreadId>,
    waiters: BTreeMap<Wait, VecDeque<ThreadId>>,
    deadlines: BTreeSet<(Duration, ThreadId)>,
    timing: Timing,
    rng: StdRng,
    fingerprint: Fingerprint,
}

impl Scheduler {
    pub fn new(rng: StdRng, timing: Timing) -> Scheduler {
        Scheduler {
            now: Duration::ZERO,
            threads: Vec::new(),
            processes: Vec::new(),
            ready: Vec::new(),
            waiters: BTreeMap::new(),
            deadlines: BTreeSet::new(),
            timing,
            rng,
            fingerprint: Fingerprint {
                switches: 0,
                hash: HASH_BASIS,
            },
        }
    }

    pub fn now(&self) -> Duration {
        self.now
    }

    pub fn read_clock(&mut self) -> Duration {
        self.now += CLOCK_READ_TIME;
        self.now
    }

    pub fn next_deadline(&self) -> Option<Duration> {
        self.deadlines.first().map(|(deadline, _)| *deadline)
    }

    pub fn jump_to(&mut self, time: Duration) {
        self.now = self.now.max(time);
    }

    pub fn fingerprint(&self) -> Fingerprint {
        self.fingerprint
    }

    pub fn add_to_hash(&mut self, value: u64) {
        self.fingerprint.hash = (self.fingerprint.hash ^ value).wrapping_mul(HASH_PRIME);
    }

    /// Wakes the threads whose deadline has passed, and takes a random thread that is ready.
    pub fn pick_thread(&mut self) -> Option<ThreadId> {
        while let Some(&(deadline, thread)) = self.deadlines.first()
            && deadline <= self.now
        {
            self.end_wait(thread, false);
        }
        if self.ready.is_empty() {
            return None;
        }

        let position = self.rng.random_range(..self.ready.len());
        let thread = self.ready.swap_remove(position);
        self.fingerprint.switches += 1;
        self.add_to_hash(thread.0 as u64);
        self.add_to_hash(self.now.as_micros() as u64);
        Some(thread)
    }

    /// Returns true if all threads, except the one that has the turn, wait for an event.
    pub fn is_idle(&self) -> bool {
        self.ready.is_empty() && !self.waiters.contains_key(&Wait::Cpu)
    }

    /// Decides whether `thread` loses its turn. If so, the caller must end the turn.
    pub fn preempt(&mut self, thread: ThreadId) -> bool {
        let is_exiting = self.threads[thread.0].state == ThreadState::Exiting;
        if is_exiting || !self.rng.random_bool(self.timing.preemption_rate) {
            return false;
        }

        if self.rng.random_bool(STARVATION_RATE) {
            let delay = self.timing.max_starvation.mul_f64(self.rng.random());
            self.begin_wait(thread, Wait::Cpu, Some(self.now + delay));
        } else {
            self.make_ready(thread);
        }
        true
    }

    pub fn begin_wait(&mut self, thread: ThreadId, wait: Wait, deadline: Option<Duration>) {
        self.threads[thread.0].state = ThreadState::Waiting { wait, deadline };
        self.waiters.entry(wait).or_default().push_back(thread);
        self.deadlines
            .extend(deadline.map(|deadline| (deadline, thread)));
    }

    /// Wakes up to `limit` threads, in the order in which they began to wait. Returns their number.
    pub fn wake(&mut self, wait: Wait, limit: usize) -> usize {
        let mut woken = 0;
        while woken < limit
            && let Some(&thread) = self.waiters.get(&wait).and_then(VecDeque::front)
        {
            self.end_wait(thread, true);
            woken += 1;
        }
        woken
    }

    /// Returns true if the thread's last wait ended with its event, and not at its deadline.
    pub fn was_signaled(&self, thread: ThreadId) -> bool {
        self.threads[thread.0].was_signaled
    }

    fn end_wait(&mut self, thread: ThreadId, was_signaled: bool) {
        if let ThreadState::Waiting { wait, deadline } = self.threads[thread.0].state {
            let waiters = self.waiters.entry(wait).or_default();
            waiters.retain(|waiter| *waiter != thread);
            if waiters.is_empty() {
                self.waiters.remove(&wait);
            }
            if let Some(deadline) = deadline {
                self.deadlines.remove(&(deadline, thread));
            }
        }

        self.threads[thread.0].was_signaled = was_signaled;
        self.make_ready(thread);
    }

    pub fn make_ready(&mut self, thread: ThreadId) {
        self.threads[thread.0].state = ThreadState::Ready;
        let process = self.process_of(thread);
        match &mut self.processes[process.0].state {
            ProcessState::Running => self.ready.push(thread),
            ProcessState::Paused(ready) => ready.push(thread),
            ProcessState::Killed => {}
        }
    }

    pub fn add_thread(&mut self, process: ProcessId, turn: &'static Turn) -> ThreadId {
        let thread = ThreadId(self.threads.len());
        self.threads.push(Thread {
            process,
            state: ThreadState::Ready,
            was_signaled: false,
            turn,
        });
        self.make_ready(thread);
        thread
    }

    pub fn move_thread(&mut self, thread: ThreadId, process: ProcessId) {
        self.threads[thread.0].process = process;
    }

    pub fn begin_exit(&mut self, thread: ThreadId) {
        self.threads[thread.0].state = ThreadState::Exiting;
    }

    pub fn finish_exit(&mut self, thread: ThreadId) {
        self.threads[thread.0].state = ThreadState::Exited;
        self.wake(Wait::ExitOf(thread), usize::MAX);
    }

    pub fn has_exited(&self, thread: ThreadId) -> bool {
        self.threads[thread.0].state == ThreadState::Exited
    }

    pub fn turn_of(&self, thread: ThreadId) -> &'static Turn {
        self.threads[thread.0].turn
    }

    pub fn process_of(&self, thread: ThreadId) -> ProcessId {
        self.threads[thread.0].process
    }

    pub fn add_process(&mut self, host: Host) -> ProcessId {
        let state = ProcessState::Running;
        self.processes.push(Process { host, state });
        ProcessId(self.processes.len() - 1)
    }

    pub fn host_of(&self, process: ProcessId) -> Host {
        self.processes[process.0].host
    }

    pub fn is_alive(&self, process: ProcessId) -> bool {
        !matches!(self.processes[process.0].state, ProcessState::Killed)
    }

    /// The threads of a killed process stay blocked for good, because unwinding them would run
    /// destructors that flush the log.
    pub fn kill(&mut self, process: ProcessId) {
        self.processes[process.0].state = ProcessState::Killed;
        for thread in (0..self.threads.len()).map(ThreadId) {
            if self.process_of(thread) == process && !self.has_exited(thread) {
                self.end_wait(thread, false);
            }
        }
    }

    pub fn pause(&mut self, process: ProcessId) {
        let state = &mut self.processes[process.0].state;
        if matches!(state, ProcessState::Running) {
            *state = ProcessState::Paused(Vec::new());
        }
    }

    pub fn resume(&mut self, process: ProcessId) {
        let state = &mut self.processes[process.0].state;
        if let ProcessState::Paused(ready) = state {
            self.ready.append(ready);
            *state = ProcessState::Running;
        }
    }
}
