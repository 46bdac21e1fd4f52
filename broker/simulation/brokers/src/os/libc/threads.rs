//! Starting and ending threads, futexes, and passing the turn between real threads.

use super::clocks::{since_start, to_duration};
use super::to_c;
use crate::os::scheduler::{ThreadId, Wait};
use crate::os::{
    CURRENT_THREAD, Host, KERNEL, Kernel, ProcessId, Timing, block, current_thread, end_turn,
    kernel, maybe_preempt,
};
use libc::{c_int, c_long, c_void, pthread_attr_t, pthread_t, timespec};
use parking_lot::Mutex;
use std::sync::atomic::{AtomicU32, Ordering};

/// A run that takes more real time than this is stuck, and SIGALRM ends it.
const MAX_REAL_SECONDS: u32 = 600;

type StartRoutine = unsafe extern "C" fn(*mut c_void) -> *mut c_void;

/// The right to run, which a real thread waits for on a real futex.
#[derive(Default)]
pub(in crate::os) struct Turn(AtomicU32);

impl Turn {
    pub fn give(&self) {
        self.0.store(1, Ordering::Release);
        self.futex(libc::FUTEX_WAKE, 1);
    }

    pub fn take(&self) {
        while self.0.swap(0, Ordering::Acquire) == 0 {
            self.futex(libc::FUTEX_WAIT, 0);
        }
    }

    fn futex(&self, operation: c_int, value: c_long) {
        let operation = c_long::from(operation | libc::FUTEX_PRIVATE_FLAG);
        // SAFETY: the address is that of an atomic which outlives the call, and there is no
        // timeout.
        unsafe {
            let syscall = real!(syscall: fn(c_long, *mut u32, c_long, c_long, usize) -> c_long);
            syscall(libc::SYS_futex, self.0.as_ptr(), operation, value, 0);
        }
    }
}

/// A thread whose function has returned.
struct ExitingThread {
    id: ThreadId,
    handle: pthread_t,
}

static EXITING_THREAD: Mutex<Option<ExitingThread>> = Mutex::new(None);
static MAIN_THREAD_TURN: Turn = Turn(AtomicU32::new(0));

/// Runs `main` as the first simulated process, on `host`. It must end the real process.
pub fn run(seed: u64, timing: Timing, host: Host, main: impl FnOnce() + Send + 'static) -> ! {
    // SAFETY: neither call takes a pointer.
    unsafe {
        libc::alarm(MAX_REAL_SECONDS);
        // The number of arenas, and so every address, would otherwise depend on the number of CPUs.
        libc::mallopt(libc::M_ARENA_MAX, 1);
    }
    KERNEL.get_or_init(|| Mutex::new(Kernel::new(seed, timing)));

    // The real main thread poses as a simulated thread that starts the first process and exits.
    let process = kernel().scheduler.add_process(host);
    let thread = kernel().scheduler.add_thread(process, &MAIN_THREAD_TURN);
    kernel().next_thread();
    CURRENT_THREAD.set(Some(thread));
    std::thread::spawn(main);
    CURRENT_THREAD.set(None);

    pass_turns_of_exited_threads(thread)
}

/// A thread runs the destructors of its thread-local variables after its function has returned, so
/// it cannot pass the turn on itself. The real main thread does that once the thread is gone.
fn pass_turns_of_exited_threads(first: ThreadId) -> ! {
    let mut exited = first;
    loop {
        let mut kernel = kernel();
        kernel.scheduler.finish_exit(exited);
        let next = kernel.next_thread();
        let next_turn = kernel.scheduler.turn_of(next);
        drop(kernel);
        next_turn.give();

        MAIN_THREAD_TURN.take();
        let exiting = EXITING_THREAD.lock().take();
        let exiting = exiting.expect("an exiting thread has woken the main thread");
        // SAFETY: every real thread is joinable, and is joined only here.
        unsafe { libc::pthread_join(exiting.handle, std::ptr::null_mut()) };
        exited = exiting.id;
    }
}

/// What a new real thread needs in order to wait for its first turn.
struct NewThread {
    id: ThreadId,
    turn: &'static Turn,
    routine: StartRoutine,
    argument: *mut c_void,
}

impl NewThread {
    fn register(process: ProcessId, routine: StartRoutine, argument: *mut c_void) -> NewThread {
        let turn = Box::leak(Box::default());
        NewThread {
            id: kernel().scheduler.add_thread(process, turn),
            turn,
            routine,
            argument,
        }
    }
}

unsafe extern "C" fn run_thread(new_thread: *mut c_void) -> *mut c_void {
    // SAFETY: `pthread_create` has passed a box, and the routine with its own argument.
    unsafe {
        let new_thread = Box::from_raw(new_thread.cast::<NewThread>());
        new_thread.turn.take();
        CURRENT_THREAD.set(Some(new_thread.id));
        (new_thread.routine)(new_thread.argument);

        kernel().scheduler.begin_exit(new_thread.id);
        *EXITING_THREAD.lock() = Some(ExitingThread {
            id: new_thread.id,
            handle: libc::pthread_self(),
        });
    }
    MAIN_THREAD_TURN.give();
    std::ptr::null_mut()
}

/// Implements the futex operations that the standard library and `parking_lot` use.
unsafe fn futex(
    word: *const u32,
    operation: c_int,
    value: u32,
    timeout: *const timespec,
) -> c_long {
    let wait = Wait::Futex {
        address: word.addr(),
    };
    let mut kernel = kernel();
    // SAFETY: for a wait, the caller has passed a valid timeout, or null.
    let timeout = || unsafe { timeout.as_ref().copied() };

    let deadline = match operation & libc::FUTEX_CMD_MASK {
        libc::FUTEX_WAIT => timeout().map(|time| kernel.scheduler.now() + to_duration(time)),
        libc::FUTEX_WAIT_BITSET => timeout().map(since_start),
        libc::FUTEX_WAKE => {
            let woken = kernel.scheduler.wake(wait, value as usize);
            maybe_preempt(kernel);
            return woken as c_long;
        }
        other => unimplemented!("futex operation {other}"),
    };

    // SAFETY: the word is valid, and no other thread runs.
    let result = if unsafe { word.read_volatile() } != value {
        Err(libc::EAGAIN)
    } else if block(kernel, wait, deadline) {
        Ok(0)
    } else {
        Err(libc::ETIMEDOUT)
    };
    to_c(result)
}

replace! {
    // The caller gets the simulated ID as its handle, because real handles are reused after a join.
    fn pthread_create(
        handle: *mut pthread_t,
        attributes: *const pthread_attr_t,
        routine: StartRoutine,
        argument: *mut c_void,
    ) -> c_int => {
        let process = kernel().scheduler.process_of(current_thread());
        let new_thread = Box::new(NewThread::register(process, routine, argument));
        *handle = new_thread.id.0 as pthread_t;

        let create = real!(pthread_create:
            fn(*mut pthread_t, *const pthread_attr_t, StartRoutine, *mut c_void) -> c_int);
        let status = create(&mut 0, attributes, run_thread, Box::into_raw(new_thread).cast());
        assert_eq!(status, 0, "cannot start a real thread");
        0
    }

    fn pthread_join(handle: pthread_t, result: *mut *mut c_void) -> c_int => {
        let thread = ThreadId(handle as usize);
        if !kernel().scheduler.has_exited(thread) {
            block(kernel(), Wait::ExitOf(thread), None);
        }
        0
    }

    fn pthread_detach(handle: pthread_t) -> c_int => { 0 }

    // Time must pass, because the caller may be spinning on a lock of a thread that is starved.
    fn sched_yield() -> c_int => {
        let mut kernel = kernel();
        kernel.scheduler.read_clock();
        kernel.scheduler.make_ready(current_thread());
        end_turn(kernel);
        0
    }

    fn syscall(
        number: c_long,
        first: c_long,
        second: c_long,
        third: c_long,
        fourth: c_long,
        fifth: c_long,
        sixth: c_long,
    ) -> c_long, if matches!(number, libc::SYS_futex | libc::SYS_getrandom) => {
        match number {
            libc::SYS_futex => futex(first as _, second as _, third as _, fourth as _),
            _ => libc::getrandom(first as _, second as _, third as _) as c_long,
        }
    }
}
