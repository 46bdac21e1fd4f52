//! Runs a log directory's [`Eraser`] with the real clock, the running replicas and RocksDB. It has
//! its own thread, because rewriting a large run takes a minute.

use super::log_dir_host::LogDirHost;
use super::maintenance::POLL_INTERVAL;
use super::sealing::Sealer;
use super::throttle::IoThrottle;
use millrace_common::ids::Offset;
use millrace_common::ports::RaftGroupId;
use millrace_metadata as metadata;
use millrace_process::clock::now_ms;
use millrace_storage as storage;
use millrace_storage::erase::{Eraser, ErasureHost, VacatePace};
use millrace_storage::seal::{Checkpoint, SealScope};
use std::cell::{Cell, RefCell};
use std::sync::atomic::AtomicBool;
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::Duration;

/// The eraser checks for removals this many times per erase delay, and at least once a second.
const CHECKS_PER_DELAY: u32 = 60;
const MAX_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The rate at which the rewrite of a run reads and writes, until the pass is late.
const REWRITE_BYTES_PER_SECOND: u64 = 32 << 20;

/// Runs until the sender of `stop` is dropped.
pub(super) fn run(host: &LogDirHost, delay: Duration, stop: &Receiver<()>, urgent: &AtomicBool) {
    let _span = tracing::error_span!("directory", path = host.path).entered();
    let interval = (delay / CHECKS_PER_DELAY).clamp(POLL_INTERVAL, MAX_CHECK_INTERVAL);
    let mut eraser = Eraser::new(&host.log_dir, delay, now_ms());

    let mut pause = interval;
    while stop.recv_timeout(pause) == Err(RecvTimeoutError::Timeout) {
        let throttle = IoThrottle::at_rate(&host.log_dir, urgent, REWRITE_BYTES_PER_SECOND);
        let context = ErasureContext {
            host,
            urgent,
            throttle: RefCell::new(throttle),
            is_late: Cell::new(false),
        };

        let has_more =
            !host.log_thread.has_failed() && eraser.step(&host.log_dir, &context, now_ms());
        host.sealing.set_erasure_late(context.is_late.get());
        pause = if has_more { Duration::ZERO } else { interval };
    }
}

impl LogDirHost {
    /// Counts the replicas that are exempt from erasure because they are not running.
    pub(super) fn erasure_exempt_replicas(&self) -> usize {
        let groups = &self.log_dir.groups;
        let stored = groups
            .count()
            .saturating_sub(groups.get(metadata::GROUP).is_ok().into());
        let offline = self
            .faulty
            .list()
            .into_iter()
            .filter(|(group, _)| self.find(*group).is_some());
        let running = if self.log_thread.has_failed() {
            0
        } else {
            self.partition_count().saturating_sub(offline.count())
        };
        stored.saturating_sub(running) + groups.corrupt().len()
    }
}

struct ErasureContext<'a> {
    host: &'a LogDirHost,
    urgent: &'a AtomicBool,
    throttle: RefCell<IoThrottle<'a>>,
    /// Whether this step has found the pass late.
    is_late: Cell<bool>,
}

impl ErasureHost for ErasureContext<'_> {
    fn is_running(&self, id: RaftGroupId) -> bool {
        id != metadata::GROUP && !self.host.is_stopped(id)
    }

    fn take_log_start_moved(&self) -> bool {
        self.host.signals.take_log_start_moved()
    }

    fn deleted_to(&self, id: RaftGroupId) -> Offset {
        let shared = self.host.find(id);
        shared.map_or(Offset(0), |shared| shared.view.positions().deleted_to)
    }

    fn checkpoints(&self, ids: Vec<RaftGroupId>) -> Vec<Checkpoint> {
        self.host.checkpoints(ids)
    }

    fn vacate_oldest_segment(&self, pace: VacatePace) -> bool {
        self.is_late.set(pace.is_late);
        self.host.sealing.set_erasure_late(pace.is_late);

        let sealer = Sealer::lock(self.host, self.urgent).with_min_rate(pace.bytes_per_second);
        // The sealer logs its errors.
        let Ok((has_shrunk, stuck)) = sealer.vacate_oldest_segment(SealScope::OlderHalf) else {
            return false;
        };
        sealer
            .unpin(&stuck)
            .is_ok_and(|unpinned| has_shrunk || unpinned > 0)
    }

    fn throttle(&self, bytes: u64) {
        self.throttle.borrow_mut().pause(bytes);
    }

    fn empty_trash(&self, is_urgent: bool) -> Result<bool, storage::Error> {
        let families = &*self.host.column_families;
        if !is_urgent && families.trash_bytes() > 0 {
            return Ok(false);
        }
        families.empty_trash()?;
        Ok(true)
    }
}
