//! Startup and shutdown code that all Millrace programs share, so that they behave alike.
//! `docs/reference/processes.md` describes that behavior for users.
//!
//! After parsing its command line, a `main` function:
//!
//! 1. installs the logger with [`Logging`], and the panic hook with [`PanicPolicy`];
//! 2. does its work in [`block_on`], until [`Shutdown`] reports SIGTERM or SIGINT;
//! 3. reports the result with [`exit_code`].
//!
//! [`clock`] reads the wall clock, [`net`] binds ports, and [`log_filter`] changes log levels while
//! the program runs.

pub mod clock;
pub mod log_filter;
pub mod log_limiter;
mod logging;
pub mod net;
mod panic;
mod signals;

pub use logging::{InvalidLogVariable, LogFormat, Logging};
pub use panic::{PanicPolicy, contain_panic};
pub use signals::{Shutdown, StopSignal};

use std::fmt::Display;
use std::io;
use std::process::ExitCode;
use std::time::Duration;
use tokio::runtime::Builder;

/// How long an idle blocking thread lives. Each thread keeps a few MiB of allocator pages, and
/// Tokio wakes idle threads in turn, so with its default of ten seconds a trickle of jobs keeps
/// every thread that a burst has started.
const IDLE_THREAD_TIMEOUT: Duration = Duration::from_millis(100);

/// Configures a multi-threaded runtime whose pool of blocking threads shrinks after a burst.
pub fn runtime_builder(thread_name: &str) -> Builder {
    let mut builder = Builder::new_multi_thread();
    builder.thread_name(thread_name);
    builder.thread_keep_alive(IDLE_THREAD_TIMEOUT);
    builder
}

/// Builds a runtime, runs a program's main future on it, and abandons the remaining tasks. The
/// process must exit afterwards.
pub fn block_on<T>(runtime: &mut Builder, main: impl Future<Output = T>) -> io::Result<T> {
    let runtime = runtime.enable_all().build()?;
    let output = runtime.block_on(main);
    // Abandoned tasks may panic when their runtime disappears, which must not change the exit
    // status.
    std::panic::set_hook(Box::new(|_| {}));
    // A clean shutdown has already waited for its tasks. Other threads may be blocked forever, for
    // example on a hung disk or on standard input.
    runtime.shutdown_background();
    Ok(output)
}

/// Converts a program's result to its exit status, and prints an error as `program: error`.
pub fn exit_code(program: &str, result: Result<(), impl Display>) -> ExitCode {
    let Err(error) = result else {
        return ExitCode::SUCCESS;
    };
    eprintln!("{program}: {error:#}");
    ExitCode::FAILURE
}

/// Ends the process without running static destructors or flushing standard output. Other threads
/// may still use RocksDB, whose destructors would make them abort on a destroyed mutex.
pub fn exit_immediately(code: ExitCode) -> ! {
    signal_hook::low_level::exit(i32::from(code != ExitCode::SUCCESS))
}
