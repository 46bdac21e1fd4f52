//! The panic hook. It logs every panic as an error, and then applies the program's policy.

use futures_util::FutureExt as _;
use std::backtrace::Backtrace;
use std::io::Write as _;
use std::panic::{AssertUnwindSafe, PanicHookInfo};
use std::time::Duration;
use tracing::Level;

/// How long a process may take to log its last line and end. Standard error may be blocked, or a
/// panic may have happened under one of the logger's locks.
const EXIT_TIMEOUT: Duration = Duration::from_secs(5);

/// The effect of a panic on the rest of the process.
#[derive(Clone, Copy)]
pub enum PanicPolicy {
    /// Ends the process without unwinding. A broker or an operator that lost one of its tasks would
    /// keep its leaderships without serving them, whereas a crash causes a failover.
    Abort,
    /// Ends only the thread or task, and lets `catch_unwind` work. This suits programs that pass
    /// untrusted input to third-party parsers, where one request must not stop all others.
    Unwind,
}

impl PanicPolicy {
    /// Replaces the process's panic hook.
    pub fn install(self) {
        std::panic::set_hook(Box::new(move |info| match self {
            PanicPolicy::Abort if CONTAINED.try_with(|()| ()).is_err() => {
                abort_after_timeout();
                log(info, "a thread panicked; aborting the process");
                // `exit` would run RocksDB's static destructors, which wait for its threads.
                std::process::abort();
            }
            _ => log(info, "a thread panicked"),
        }));
    }
}

tokio::task_local! {
    /// Set while [`contain_panic`] polls its future.
    static CONTAINED: ();
}

/// Runs `work`, and returns `None` if it panics, even under [`PanicPolicy::Abort`]. This is for
/// work on outside input, such as a tenant's, that can safely be abandoned halfway and retried.
pub fn contain_panic<T>(work: impl Future<Output = T>) -> impl Future<Output = Option<T>> {
    CONTAINED.scope((), AssertUnwindSafe(work).catch_unwind().map(Result::ok))
}

/// Makes sure that the process ends, even if the calling thread blocks on its way out.
pub(crate) fn abort_after_timeout() {
    let _ = std::thread::Builder::new().spawn(|| {
        std::thread::sleep(EXIT_TIMEOUT);
        std::process::abort();
    });
}

fn log(info: &PanicHookInfo, message: &str) {
    let current = std::thread::current();
    let thread = current.name().unwrap_or("unnamed");
    if tracing::enabled!(Level::ERROR) {
        tracing::error!(
            thread,
            reason = info.payload_as_str(),
            location = info.location().map(tracing::field::display),
            backtrace = %Backtrace::capture(),
            "{message}"
        );
    } else {
        let _ = writeln!(std::io::stderr(), "thread '{thread}' {info}");
    }
}
