//! Ends the process when any thread or task panics. A broker that lost one of its threads would
//! keep its leaderships without serving them, whereas the cluster handles a crash.

use std::backtrace::Backtrace;
use std::io::Write as _;
use std::time::Duration;
use tracing::Level;

/// How long the panic may take to be logged. Standard error may be blocked, or the panic may have
/// happened under one of the logger's locks.
const LOG_TIMEOUT: Duration = Duration::from_secs(5);

/// Installs a panic hook that logs the reason and aborts the process, without unwinding.
pub fn abort_on_panic() {
    std::panic::set_hook(Box::new(|info| {
        let _ = std::thread::Builder::new().spawn(|| {
            std::thread::sleep(LOG_TIMEOUT);
            std::process::abort();
        });
        let current = std::thread::current();
        let thread = current.name().unwrap_or("unnamed");
        if tracing::enabled!(Level::ERROR) {
            tracing::error!(
                thread,
                reason = info.payload_as_str(),
                location = info.location().map(tracing::field::display),
                backtrace = %Backtrace::capture(),
                "a thread panicked; aborting the process"
            );
        } else {
            let _ = writeln!(std::io::stderr(), "millrace: thread '{thread}' {info}");
        }
        // `exit` would run RocksDB's static destructors, which wait for its background threads.
        std::process::abort();
    }));
}
