//! How fast the disks of all log directories are, for the broker's check of its own health.

use super::Engine;
use std::time::Duration;

/// A read hangs once it has taken this long, not counting its wait for earlier reads.
pub const HUNG_READ_THRESHOLD: Duration = Duration::from_secs(5);

impl Engine {
    /// Returns the recent sync time of the slowest directory.
    pub fn sync_time(&self) -> Duration {
        let times = self
            .healthy_log_dirs()
            .map(|host| host.log_dir.latency.sync_time());
        times.max().unwrap_or_default()
    }

    /// Returns how many syncs have taken a second or longer, in all directories.
    pub fn stalled_syncs(&self) -> u64 {
        let hosts = self.log_dirs.iter().map(|dir| &dir.host);
        hosts.map(|host| host.log_dir.latency.stalled_syncs()).sum()
    }

    /// Returns the bytes written to the shared logs and the runs of all directories.
    pub fn written_bytes(&self) -> u64 {
        let stats = self.log_dirs.iter().map(|dir| dir.host.log_dir.stats());
        stats
            .map(|stats| stats.log_bytes + stats.column_family_bytes)
            .sum()
    }

    pub fn has_hung_read(&self) -> bool {
        self.healthy_log_dirs()
            .any(|host| host.log_dir.latency.current_read_duration() >= HUNG_READ_THRESHOLD)
    }

    /// Returns a function for each directory that syncs and reads one page there, and may block.
    pub fn disk_probes(&self) -> Vec<impl FnOnce() + Send + use<>> {
        let probes = self.healthy_log_dirs().map(|host| {
            let log_dir = host.log_dir.clone();
            move || {
                // The log's own writes report a disk that is full or fails.
                if let Err(error) = log_dir.latency.probe() {
                    tracing::debug!(%error, "cannot probe the disk");
                }
            }
        });
        probes.collect()
    }
}
