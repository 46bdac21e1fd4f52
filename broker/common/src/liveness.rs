//! Progress tracking for the liveness probe.

use parking_lot::{Mutex, MutexGuard};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Tells how long a thread has been in its current step. A thread that waits for work is idle, and
/// a busy one keeps starting new steps, so only a stuck thread shows a long duration. Clones share
/// the same state.
#[derive(Clone, Debug)]
pub struct StepTimer(Arc<(String, Mutex<Option<Instant>>)>);

impl StepTimer {
    /// Creates the timer of an idle thread.
    pub fn new(thread: &str) -> StepTimer {
        StepTimer(Arc::new((thread.to_owned(), Mutex::new(None))))
    }

    pub fn thread(&self) -> &str {
        &self.0.0
    }

    /// Starts a step, which ends when the result is dropped.
    pub fn start(&self) -> RunningStep<'_> {
        *self.started_at() = Some(Instant::now());
        RunningStep(self)
    }

    /// Returns the duration of the current step, or zero if the thread is idle.
    pub fn elapsed(&self) -> Duration {
        self.started_at().map_or(Duration::ZERO, |at| at.elapsed())
    }

    fn started_at(&self) -> MutexGuard<'_, Option<Instant>> {
        self.0.1.lock()
    }
}

#[must_use]
pub struct RunningStep<'a>(&'a StepTimer);

impl Drop for RunningStep<'_> {
    fn drop(&mut self) {
        *self.0.started_at() = None;
    }
}
