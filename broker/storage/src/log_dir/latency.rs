//! Measures how fast a log directory's disk is, so that a broker can tell when it is slow or hangs.

use crate::disk::Disk;
use millrace_common::recent_duration::RecentDuration;
use parking_lot::Mutex;
use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

/// The file that a probe writes and reads. The shared log ignores it.
const PROBE_FILE: &str = "probe";
const PROBE_BYTES: usize = 4 << 10;

const STALLED_SYNC_THRESHOLD: Duration = Duration::from_secs(1);

pub struct DiskLatency {
    disk: Arc<dyn Disk>,
    sync_time: Mutex<RecentDuration>,
    stalled_syncs: AtomicU64,
    reads: Mutex<ReadsInFlight>,
    /// Held during a probe.
    probing: Mutex<()>,
}

#[derive(Default)]
struct ReadsInFlight {
    /// The reads are numbered in the order in which they began.
    numbers: BTreeSet<u64>,
    next_number: u64,
    /// Since when the first of `numbers` has been the oldest read.
    oldest_since: Option<Instant>,
}

/// A read that counts as in flight until this is dropped.
#[must_use]
pub struct TimedRead<'a> {
    latency: &'a DiskLatency,
    number: u64,
}

impl DiskLatency {
    pub(super) fn new(disk: Arc<dyn Disk>) -> DiskLatency {
        DiskLatency {
            disk,
            sync_time: Mutex::default(),
            stalled_syncs: AtomicU64::new(0),
            reads: Mutex::default(),
            probing: Mutex::default(),
        }
    }

    pub(crate) fn record_sync(&self, duration: Duration) {
        let now = Instant::now();
        self.sync_time.lock().record(duration, now);
        if duration >= STALLED_SYNC_THRESHOLD {
            self.stalled_syncs.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Returns how many syncs have taken a second or longer.
    pub fn stalled_syncs(&self) -> u64 {
        self.stalled_syncs.load(Ordering::Relaxed)
    }

    /// Returns how long the latest syncs of the shared log, or of a probe, have taken.
    pub fn sync_time(&self) -> Duration {
        self.sync_time.lock().average()
    }

    pub fn start_read(&self) -> TimedRead<'_> {
        let mut reads = self.reads.lock();
        let number = reads.next_number;
        reads.next_number += 1;
        reads.numbers.insert(number);
        reads.oldest_since.get_or_insert_with(Instant::now);
        TimedRead {
            latency: self,
            number,
        }
    }

    /// Returns how long the oldest read has taken. The time for which it has waited behind earlier
    /// reads is left out, so that a busy disk does not look like one that hangs.
    pub fn current_read_duration(&self) -> Duration {
        let since = self.reads.lock().oldest_since;
        since.map_or(Duration::ZERO, |since| since.elapsed())
    }

    /// Syncs and reads one page, so that an idle disk shows whether it has recovered. Blocks for as
    /// long as that takes, and does nothing while another probe is running.
    pub fn probe(&self) -> io::Result<()> {
        let Some(_probing) = self.probing.try_lock() else {
            return Ok(());
        };
        let file = match self.disk.open(PROBE_FILE) {
            Ok(file) => file,
            Err(_) => self.disk.create(PROBE_FILE, PROBE_BYTES as u64)?,
        };

        let mut page = [0; PROBE_BYTES];
        file.write_at(&page, 0)?;
        let started_at = Instant::now();
        file.sync()?;
        self.record_sync(started_at.elapsed());

        file.evict_from_cache();
        let _read = self.start_read();
        file.read_at(&mut page, 0)
    }
}

impl Drop for TimedRead<'_> {
    fn drop(&mut self) {
        let mut reads = self.latency.reads.lock();
        let was_oldest = reads.numbers.first() == Some(&self.number);
        reads.numbers.remove(&self.number);
        if was_oldest {
            reads.oldest_since = (!reads.numbers.is_empty()).then(Instant::now);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::FakeDisk;

    #[test]
    fn read_is_timed_from_the_end_of_the_reads_before_it() {
        let latency = DiskLatency::new(Arc::new(FakeDisk::new()));
        let since = || latency.reads.lock().oldest_since;
        let [first, second, third] = [(); 3].map(|()| latency.start_read());
        let long_ago = Instant::now().checked_sub(Duration::from_secs(1));
        latency.reads.lock().oldest_since = long_ago;

        drop(third);
        assert_eq!(since(), long_ago, "a later read has overtaken the oldest");
        drop(first);
        assert!(since() > long_ago);
        drop(second);
        assert_eq!(since(), None);
    }
}
