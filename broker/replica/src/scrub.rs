//! The scrub thread of a log directory, which paces the steps of [`millrace_storage::scrub`].
//!
//! A pass begins or resumes shortly after each start, and then once in each interval. It is spread
//! over the interval, so 16 TiB in 30 days take about 7 MiB/s.

use super::log_dir_host::LogDirHost;
use millrace_process::clock::now_ms;
use millrace_storage as storage;
use millrace_storage::keys::RunId;
use millrace_storage::log::Position;
use millrace_storage::{damage, scrub};
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::{Duration, Instant};

/// The lowest rate, with which a small directory finishes its pass long before the next is due.
const MIN_BYTES_PER_SECOND: f64 = (1 << 20) as f64;

/// A pass is planned to take this part of its interval, which leaves time for pauses and restarts.
const PLANNED_PART_OF_INTERVAL: f64 = 0.9;

/// The longest sleep. It is also the pause while the disk is busy, and after an error.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The scrub pauses while a write to the shared log has taken this long.
const SLOW_WRITE_THRESHOLD: Duration = Duration::from_millis(100);

/// How often the position in a pass is stored. A crash repeats at most this much of the pass.
const STORE_INTERVAL: Duration = Duration::from_secs(300);

/// The most bytes of the shared log that one step verifies.
const LOG_STEP_BYTES: u64 = 1 << 20;

#[derive(Clone, Copy)]
pub(super) struct ScrubSchedule {
    pub initial_delay: Duration,
    pub interval: Duration,
}

struct Scrubber<'a> {
    host: &'a LogDirHost,
    interval: Duration,
    /// The time of the next step, or of the next pass if none is in progress.
    resume_at: Instant,
    /// When the current or last pass began. `None` before the first step after a start.
    pass_began_at: Option<Instant>,
    /// The next block of the replayed log, while the pass is verifying that.
    log_position: Option<Position>,
    stored_at: Instant,
    stored_damage: Vec<RunId>,
}

/// Runs until the sender of `stop` is dropped.
pub(super) fn run(host: &LogDirHost, schedule: ScrubSchedule, stop: &Receiver<()>) {
    let _span = tracing::error_span!("directory", path = host.path).entered();
    let mut scrubber = Scrubber {
        host,
        interval: schedule.interval,
        resume_at: Instant::now() + schedule.initial_delay,
        pass_began_at: None,
        log_position: None,
        stored_at: Instant::now(),
        stored_damage: Vec::new(),
    };

    loop {
        let wait = scrubber.resume_at.saturating_duration_since(Instant::now());
        let is_stopping =
            stop.recv_timeout(wait.min(POLL_INTERVAL)) != Err(RecvTimeoutError::Timeout);
        if host.log_thread.has_failed() {
            return;
        }

        let mut is_store_due = is_stopping && scrubber.pass_began_at.is_some();
        if !is_stopping && Instant::now() >= scrubber.resume_at {
            is_store_due = scrubber.step();
        }
        scrubber.store(is_store_due);
        if is_stopping {
            return;
        }
    }
}

impl Scrubber<'_> {
    /// Takes one step and schedules the next. Returns true if the progress should be stored.
    fn step(&mut self) -> bool {
        let log_dir = &self.host.log_dir;
        let now = Instant::now();
        let is_disk_busy = self.host.log_thread.current_write_duration() >= SLOW_WRITE_THRESHOLD
            || self.host.imports.try_pause().is_none();
        if is_disk_busy {
            self.resume_at = now + POLL_INTERVAL;
            return false;
        }

        if self.pass_began_at.is_none() || !log_dir.scrub.is_in_pass() {
            // The start has just replayed the shared log, so the first pass leaves that out.
            self.log_position = self.pass_began_at.map(|_| Position::default());
            self.pass_began_at = Some(now);
            log_dir.scrub.begin_pass(now_ms());
        }

        let verified = match self.log_position {
            Some(position) => self.verify_log(position),
            None => scrub::step(log_dir, now_ms()),
        };
        self.resume_at = match verified {
            Ok(bytes) => now + self.time_for(bytes),
            Err(error) => {
                self.host.report_fault("cannot scrub", &error);
                now + POLL_INTERVAL
            }
        };

        if log_dir.scrub.is_in_pass() {
            return self.stored_at.elapsed() >= STORE_INTERVAL;
        }
        tracing::debug!("scrub pass completed");
        self.resume_at = self.pass_began_at.unwrap_or(now) + self.interval;
        true
    }

    /// Verifies the next blocks of the replayed log, and returns their size. Damage there would go
    /// unnoticed on a quiet broker, until it kept the broker from starting.
    fn verify_log(&mut self, from: Position) -> Result<u64, storage::Error> {
        let mut bytes = 0;
        let mut position = from;
        while bytes < LOG_STEP_BYTES {
            self.log_position = self.host.log_dir.log.verify_block(position)?;
            let Some(next) = self.log_position else { break };
            bytes += u64::from(next.offset.saturating_sub(position.offset));
            position = next;
        }
        Ok(bytes)
    }

    /// Returns the part of a pass's time that `bytes` may take.
    fn time_for(&self, bytes: u64) -> Duration {
        if bytes == 0 {
            return Duration::ZERO;
        }
        let log_dir = &self.host.log_dir;
        let pass_bytes = scrub::pass_bytes(log_dir) + log_dir.log.replayed_bytes();
        let pass_seconds = self.interval.as_secs_f64() * PLANNED_PART_OF_INTERVAL;
        let bytes_per_second = (pass_bytes as f64 / pass_seconds).max(MIN_BYTES_PER_SECOND);
        Duration::from_secs_f64(bytes as f64 / bytes_per_second)
    }

    /// Stores the progress if that `is_due`, or if the set of damaged runs has changed.
    fn store(&mut self, is_due: bool) {
        let log_dir = &self.host.log_dir;
        let damaged = Vec::from_iter(damage::current(log_dir).iter().map(|run| run.id));
        // On a full disk, the row would take space that a deletion needs.
        if (!is_due && damaged == self.stored_damage) || !log_dir.space.has_free_space() {
            return;
        }

        if let Err(error) = scrub::store(log_dir) {
            self.host
                .report_fault("cannot store the progress of the scrub", &error);
        }
        self.stored_at = Instant::now();
        self.stored_damage = damaged;
    }
}
