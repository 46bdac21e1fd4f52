//! Replacements for functions of the C library. This is the only module that uses `unsafe`.
//!
//! The linker prefers a definition in the program to one in a shared library, so all Rust code
//! calls these functions. Each of them passes the call on to the C library if the thread or the
//! descriptor is not simulated. The C library's own internal calls are not replaced, which is why
//! RocksDB, with its `pthread` locks, cannot run here.

#![allow(unsafe_code)]

/// Returns the C library's definition of a function that this program replaces.
macro_rules! real {
    ($name:ident: fn($($type:ty),*) -> $return:ty) => {{
        use std::sync::atomic::{AtomicPtr, Ordering};

        // A `OnceLock` could call the replaced `syscall`.
        static ADDRESS: AtomicPtr<std::ffi::c_void> = AtomicPtr::new(std::ptr::null_mut());
        if ADDRESS.load(Ordering::Relaxed).is_null() {
            let name = concat!(stringify!($name), "\0").as_ptr().cast();
            ADDRESS.store(libc::dlsym(libc::RTLD_NEXT, name), Ordering::Relaxed);
        }
        std::mem::transmute::<*mut std::ffi::c_void, unsafe extern "C" fn($($type),*) -> $return>(
            ADDRESS.load(Ordering::Relaxed),
        )
    }};
}

/// Defines functions of the C library. A body runs on simulated threads, and only if the condition
/// after `if` holds. It may rely on the pointers being valid as the function's manual page says.
///
/// A variadic function is declared with fixed arguments, which Linux passes in the same registers.
macro_rules! replace {
    ($(fn $name:ident($($argument:ident: $type:ty),* $(,)?) -> $return:ty
        $(, if $condition:expr)? => $body:block)*) => {$(
        #[unsafe(no_mangle)]
        #[allow(unused_unsafe, unused_variables)]
        unsafe extern "C" fn $name($($argument: $type),*) -> $return {
            if $crate::os::CURRENT_THREAD.get().is_some() $(&& $condition)? {
                // SAFETY: the caller has passed valid pointers.
                return unsafe { $body };
            }
            // SAFETY: the real function has this signature, and gets the caller's arguments.
            unsafe { real!($name: fn($($type),*) -> $return)($($argument),*) }
        }
    )*};
}

mod clocks;
mod sockets;
mod threads;

pub(super) use threads::Turn;
pub use threads::run;

use super::network::Errno;
use std::io;

/// Converts a result to C's convention, in which -1 means that `errno` has the error.
fn to_c<T: From<i8>>(result: Result<T, Errno>) -> T {
    result.unwrap_or_else(|error| {
        // SAFETY: every thread has its own `errno`.
        unsafe { *libc::__errno_location() = error };
        T::from(-1)
    })
}

/// Prepares the calling thread to start simulations as child processes, which inherit the changes.
/// Threads with different `slot` numbers get different CPUs, if there are enough.
pub fn prepare_parent_thread(slot: usize) -> io::Result<()> {
    let check = |status| match status {
        -1 => Err(io::Error::last_os_error()),
        _ => Ok(()),
    };

    // SAFETY: the calls get pointers to local variables of the right types, for which zero is
    // valid.
    unsafe {
        // Passing the turn is several times faster between threads that share a CPU.
        let mut cpus: libc::cpu_set_t = std::mem::zeroed();
        check(libc::sched_getaffinity(0, size_of_val(&cpus), &mut cpus))?;
        let all = 0..libc::CPU_SETSIZE as usize;
        let allowed = Vec::from_iter(all.filter(|cpu| libc::CPU_ISSET(*cpu, &cpus)));
        libc::CPU_ZERO(&mut cpus);
        libc::CPU_SET(allowed[slot % allowed.len()], &mut cpus);
        check(libc::sched_setaffinity(0, size_of_val(&cpus), &cpus))?;

        // With this policy, a woken thread does not interrupt the thread that is about to wait.
        let priority = std::mem::zeroed();
        check(libc::sched_setscheduler(0, libc::SCHED_BATCH, &priority))?;

        // `parking_lot` and `foldhash` hash addresses, so a run depends on them.
        check(libc::personality(libc::ADDR_NO_RANDOMIZE as _))
    }
}
