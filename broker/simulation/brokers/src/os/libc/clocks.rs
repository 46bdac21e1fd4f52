//! Clocks, sleeping and randomness.

use crate::os::scheduler::Wait;
use crate::os::{block, current_host, kernel, maybe_preempt};
use libc::{c_int, c_uint, c_void, clockid_t, timespec};
use rand::Rng as _;
use std::time::Duration;

/// The monotonic clock at the start of a run. It is large, because code subtracts from instants.
const BOOT_TIME: Duration = Duration::from_secs(1_000_000);

/// The wall clock at the start of a run: the beginning of 2030.
const START_SINCE_EPOCH: Duration = Duration::from_secs(1_893_456_000);

pub(super) fn to_duration(time: timespec) -> Duration {
    Duration::new(time.tv_sec as u64, time.tv_nsec as u32)
}

/// Converts a reading of the monotonic clock to the time since the start of the run.
pub(super) fn since_start(time: timespec) -> Duration {
    to_duration(time).saturating_sub(BOOT_TIME)
}

fn read_clock(clock: clockid_t) -> Duration {
    let elapsed = kernel().scheduler.read_clock();
    if clock != libc::CLOCK_REALTIME {
        return BOOT_TIME + elapsed;
    }

    let host = current_host();
    let offset_ms = kernel().clock_offsets.get(&host).copied().unwrap_or(0);
    let offset = Duration::from_millis(offset_ms.unsigned_abs());
    if offset_ms < 0 {
        START_SINCE_EPOCH + elapsed - offset
    } else {
        START_SINCE_EPOCH + elapsed + offset
    }
}

replace! {
    fn clock_gettime(clock: clockid_t, result: *mut timespec) -> c_int => {
        let time = read_clock(clock);
        (*result).tv_sec = time.as_secs() as _;
        (*result).tv_nsec = time.subsec_nanos().into();

        // A thread that is preempted here acts on a time that has passed, as it can on Linux.
        maybe_preempt(kernel());
        0
    }

    fn clock_nanosleep(
        clock: clockid_t,
        flags: c_int,
        time: *const timespec,
        remaining: *mut timespec,
    ) -> c_int => {
        let kernel = kernel();
        let deadline = match flags {
            libc::TIMER_ABSTIME => since_start(*time),
            _ => kernel.scheduler.now() + to_duration(*time),
        };
        block(kernel, Wait::Sleep, Some(deadline));
        0
    }

    fn getrandom(buffer: *mut c_void, len: usize, flags: c_uint) -> isize => {
        if len > 0 {
            buffer.write_bytes(0, len);
            let bytes = std::slice::from_raw_parts_mut(buffer.cast(), len);
            kernel().entropy.fill_bytes(bytes);
        }
        len as isize
    }
}
