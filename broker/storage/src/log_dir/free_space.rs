//! Tracks whether the disk has enough free space to accept new records.

use super::LogDir;
use std::sync::atomic::Ordering;

impl LogDir {
    /// Returns true if there is enough free space for new records. Deletions, reads, votes and
    /// transaction markers continue without it.
    pub fn has_free_space(&self) -> bool {
        self.accepts_records.load(Ordering::Relaxed)
    }

    /// Rechecks the free space. The log thread calls this after each write, and periodically when
    /// idle.
    ///
    /// To avoid flapping, records are accepted again only when the free space exceeds the minimum
    /// by one sixteenth.
    pub fn refresh_free_space(&self) {
        let min_free_bytes = self.options.min_free_bytes;
        let needed = match self.has_free_space() {
            true => min_free_bytes,
            false => min_free_bytes.saturating_add(min_free_bytes / 16),
        };
        let has_space = match self.disk.free_bytes() {
            Ok(free) => free >= needed,
            Err(error) => {
                tracing::warn!(%error, "cannot read the disk's free space");
                false
            }
        };
        if self.accepts_records.swap(has_space, Ordering::Relaxed) != has_space {
            if has_space {
                tracing::info!(
                    min_free_bytes,
                    "disk has free space again, accepting new records"
                );
            } else {
                tracing::warn!(min_free_bytes, "disk is nearly full, rejecting new records");
            }
        }
    }

    /// Returns the free space of the directory's disk, or `None` if it cannot be determined.
    pub fn free_bytes(&self) -> Option<u64> {
        self.disk.free_bytes().ok()
    }
}
