//! The simulated operating system: threads, clocks, randomness and TCP.
//!
//! Simulated threads are real threads that take turns. Exactly one of them has the *turn* and runs,
//! and the seed decides which thread gets it next. A turn ends when the thread waits, and sometimes
//! when it reads the clock or wakes another thread. When all threads wait, time jumps to the next
//! deadline.
//!
//! The brokers, Tokio and the standard library run unchanged, because [`libc`] replaces the
//! functions of the C library through which they wait, read clocks and use sockets.
//!
//! - `scheduler`: which thread runs, and the simulated time.
//! - `network`: TCP connections between hosts, and the faults of their links.
//! - `poller`: epoll.
//!
//! A *process* is a group of threads and sockets on one host, which can be paused or killed. All
//! processes share one address space, and therefore the static variables.
//!
//! **Invariant:** a process is killed or paused only while no thread is in the middle of its work,
//! so that it never keeps a lock in a static variable from the other processes.

mod libc;
mod network;
mod poller;
mod scheduler;

pub use libc::{prepare_parent_thread, run};
pub use network::LinkFault;

use libc::Turn;
use network::Network;
use parking_lot::{Mutex, MutexGuard};
use rand::SeedableRng as _;
use rand::rngs::StdRng;
use scheduler::{Scheduler, ThreadId, Wait};
use std::cell::Cell;
use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::sync::OnceLock;
use std::time::Duration;

/// A machine, identified by its address.
pub type Host = Ipv4Addr;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ProcessId(usize);

/// How a run's threads and network behave while no fault is injected.
#[derive(Clone, Copy, Debug)]
pub struct Timing {
    /// The probability that reading the clock or waking a thread ends the turn.
    pub preemption_rate: f64,
    /// The longest time for which a preempted thread sometimes gets no CPU.
    pub max_starvation: Duration,
    pub max_latency: Duration,
    /// The bytes of a connection that may be in transit or unread.
    pub socket_buffer_bytes: usize,
}

/// A summary of a run so far. Two runs of one seed must have the same.
#[derive(Clone, Copy, Debug)]
pub struct Fingerprint {
    pub switches: u64,
    /// Covers the order and the time of all turns, and all bytes that were sent.
    pub hash: u64,
}

struct Kernel {
    scheduler: Scheduler,
    network: Network,
    /// The source of `getrandom`, which seeds hash maps, `select!` and every other generator.
    entropy: StdRng,
    /// How far each host's wall clock is ahead, in milliseconds.
    clock_offsets: BTreeMap<Host, i64>,
}

/// Only the thread that has the turn takes this lock, so it is never contended. Code that holds it
/// must not call a replaced function, for example by reading a clock or creating a `HashMap`.
static KERNEL: OnceLock<Mutex<Kernel>> = OnceLock::new();

thread_local! {
    /// `None` on threads outside the simulation, which use the real C library.
    static CURRENT_THREAD: Cell<Option<ThreadId>> = const { Cell::new(None) };
}

impl Kernel {
    fn new(seed: u64, timing: Timing) -> Kernel {
        let mut seeds = StdRng::seed_from_u64(seed);
        Kernel {
            scheduler: Scheduler::new(StdRng::from_rng(&mut seeds), timing),
            network: Network::new(StdRng::from_rng(&mut seeds), timing),
            entropy: StdRng::from_rng(&mut seeds),
            clock_offsets: BTreeMap::new(),
        }
    }

    /// Chooses the thread that gets the turn, and advances the time until one can run.
    fn next_thread(&mut self) -> ThreadId {
        loop {
            self.network.advance_to(self.scheduler.now());
            for epoll in self.network.poller.take_signaled() {
                self.scheduler.wake(Wait::Epoll(epoll), usize::MAX);
            }
            if let Some(thread) = self.scheduler.pick_thread() {
                return thread;
            }

            let deadlines = [self.scheduler.next_deadline(), self.network.next_deadline()];
            let deadline = deadlines.into_iter().flatten().min();
            self.scheduler
                .jump_to(deadline.expect("every run waits with a deadline"));
        }
    }
}

fn kernel() -> MutexGuard<'static, Kernel> {
    let lock = KERNEL.get().expect("the simulation has started");
    let mut kernel = lock.try_lock().expect("only one thread has the turn");
    let now = kernel.scheduler.now();
    kernel.network.set_time(now);
    kernel
}

fn current_thread() -> ThreadId {
    CURRENT_THREAD.get().expect("the thread is simulated")
}

/// Gives the turn to the next thread, and returns when the caller has it again.
fn end_turn(mut kernel: MutexGuard<'_, Kernel>) {
    let me = current_thread();
    let next = kernel.next_thread();
    let my_turn: &Turn = kernel.scheduler.turn_of(me);
    let next_turn: &Turn = kernel.scheduler.turn_of(next);
    drop(kernel);

    if next != me {
        next_turn.give();
        my_turn.take();
    }
}

/// Blocks the calling thread until `wait` is signaled or the deadline passes. Returns true if it
/// was signaled.
fn block(mut guard: MutexGuard<'_, Kernel>, wait: Wait, deadline: Option<Duration>) -> bool {
    guard.scheduler.begin_wait(current_thread(), wait, deadline);
    end_turn(guard);
    kernel().scheduler.was_signaled(current_thread())
}

/// Ends the turn if the seed says so.
fn maybe_preempt(mut kernel: MutexGuard<'_, Kernel>) {
    if kernel.scheduler.preempt(current_thread()) {
        end_turn(kernel);
    }
}

/// Waits until every other thread waits for an event. The caller can then stop a process.
fn kernel_when_idle() -> MutexGuard<'static, Kernel> {
    loop {
        let kernel = kernel();
        if kernel.scheduler.is_idle() {
            return kernel;
        }
        let deadline = kernel.scheduler.now() + Duration::from_micros(20);
        block(kernel, Wait::Sleep, Some(deadline));
    }
}

/// Returns the simulated time since the start of the run. Unlike reading a clock, this takes no
/// time and never ends the turn.
pub fn now() -> Duration {
    kernel().scheduler.now()
}

/// Returns the host of the calling thread.
pub fn current_host() -> Host {
    let scheduler = &kernel().scheduler;
    scheduler.host_of(scheduler.process_of(current_thread()))
}

/// Returns the process of the calling thread.
pub fn current_process() -> ProcessId {
    kernel().scheduler.process_of(current_thread())
}

pub fn fingerprint() -> Fingerprint {
    kernel().scheduler.fingerprint()
}

/// Starts a process that ends when `main` returns. That also turns on the host's power.
pub fn spawn_process(host: Host, main: impl FnOnce() + Send + 'static) -> ProcessId {
    let mut guard = kernel();
    guard.network.power_on(host);
    let process = guard.scheduler.add_process(host);
    drop(guard);

    std::thread::spawn(move || {
        kernel().scheduler.move_thread(current_thread(), process);
        main();
        kill(process);
    });
    process
}

pub fn is_alive(process: ProcessId) -> bool {
    kernel().scheduler.is_alive(process)
}

/// Ends a process as SIGKILL does: no destructor runs, and the host closes its connections.
pub fn kill(process: ProcessId) {
    let mut kernel = kernel_when_idle();
    kernel.scheduler.kill(process);
    kernel.network.close_sockets_of(process);

    // A process that kills itself never gets the turn again.
    if kernel.scheduler.process_of(current_thread()) == process {
        end_turn(kernel);
    }
}

/// Ends a process together with its host, which then answers no packet.
pub fn cut_power(process: ProcessId) {
    let mut kernel = kernel_when_idle();
    kernel.scheduler.kill(process);
    let host = kernel.scheduler.host_of(process);
    kernel.network.power_off(host);
}

/// Stops a process as SIGSTOP does. Its host still accepts connections and data.
pub fn pause(process: ProcessId) {
    kernel_when_idle().scheduler.pause(process);
}

pub fn resume(process: ProcessId) {
    kernel().scheduler.resume(process);
}

/// Sets how far the host's wall clock is ahead. Its monotonic clock is not affected.
pub fn set_clock_offset(host: Host, offset_ms: i64) {
    kernel().clock_offsets.insert(host, offset_ms);
}

/// Sets or clears the fault of the link in one direction.
pub fn set_link_fault(from: Host, to: Host, fault: Option<LinkFault>) {
    kernel().network.set_link_fault(from, to, fault);
}

/// Resets a random one of the connections that `from` has opened to `to`.
pub fn reset_one_connection(from: Host, to: Host) {
    kernel().network.reset_one_connection(from, to);
}

/// Delays what one random connection sends from or to `host`, as a stuck proxy would.
pub fn stall_one_connection(host: Host, duration: Duration) {
    kernel().network.stall_one_connection(host, duration);
}
