//! The space reserve: a preallocated file that lets a log directory work on a completely full disk.
//!
//! Opening RocksDB, electing leaders and deleting records all write before they free anything. When
//! such a write lacks space, the file is shortened by what is missing and no more, because another
//! process may take whatever is free. The file is restored once the disk has space again.

use crate::disk::Disk;
use parking_lot::Mutex;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// The file's name. The shared log ignores it.
const FILE: &str = "reserve";

/// The file is shortened in multiples of this size.
const RELEASE_UNIT_BYTES: u64 = 1 << 20;

/// How much of the reserve a write may take. A process that keeps writing to the disk takes each
/// byte that is released, so a write that can wait must leave enough for those that end the outage.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReserveUse {
    /// Changes of rows that free nothing. They leave three eighths.
    Ordinary,
    /// Retention and sealing, which run by themselves. They leave an eighth.
    Reclaiming,
    /// Starting, deleting a replica, and the writes of raft.
    LastResort,
}

pub struct SpaceReserve {
    disk: Arc<dyn Disk>,
    target_bytes: u64,
    /// The length of the file. Changed only under `resizing`.
    bytes: AtomicU64,
    resizing: Mutex<()>,
}

impl SpaceReserve {
    /// Opens the reserve without changing it. It is empty if the file is missing.
    pub fn open(disk: Arc<dyn Disk>, target_bytes: u64) -> io::Result<SpaceReserve> {
        let bytes = match disk.open(FILE) {
            Ok(file) => file.len()?,
            Err(error) if error.kind() == io::ErrorKind::NotFound => 0,
            Err(error) => return Err(error),
        };
        Ok(SpaceReserve {
            disk,
            target_bytes,
            bytes: AtomicU64::new(bytes),
            resizing: Mutex::new(()),
        })
    }

    pub fn bytes(&self) -> u64 {
        self.bytes.load(Ordering::Relaxed)
    }

    /// Returns true if none of the reserve is in use.
    pub fn is_intact(&self) -> bool {
        self.bytes() >= self.target_bytes
    }

    /// Releases space until `needed_bytes` are free. Releases nothing if the reserve cannot cover
    /// the shortfall. The caller's write then reports the full disk.
    pub fn ensure_free(&self, needed_bytes: u64, purpose: ReserveUse) {
        let keep_bytes = match purpose {
            ReserveUse::Ordinary => self.target_bytes / 8 * 3,
            ReserveUse::Reclaiming => self.target_bytes / 8,
            ReserveUse::LastResort => 0,
        };

        let _resizing = self.resizing.lock();
        // One step may not be enough, if the file system's own reserved blocks are in use too.
        while let Ok(free) = self.disk.free_bytes()
            && free < needed_bytes
        {
            let released = (needed_bytes - free).next_multiple_of(RELEASE_UNIT_BYTES);
            let left = self.bytes().checked_sub(released);
            let Some(left) = left.filter(|left| *left >= keep_bytes) else {
                return;
            };
            if let Err(error) = self.disk.open(FILE).and_then(|file| file.set_len(left)) {
                tracing::error!(%error, "cannot release reserved space");
                return;
            }
            self.bytes.store(left, Ordering::Relaxed);
            tracing::warn!(released, left, "disk is full, using reserved space");
        }
    }

    /// Brings the file to its target size, if as much again stays free. Without that margin, it
    /// would take back space that was just released for a write.
    pub fn restore(&self) -> io::Result<()> {
        let _resizing = self.resizing.lock();
        let bytes = self.bytes();
        let target = self.target_bytes;
        if bytes == target || (bytes < target && self.disk.free_bytes()? < 2 * target - bytes) {
            return Ok(());
        }
        // Only a new file is preallocated. Extending the old one would leave a hole.
        match self.disk.remove(FILE) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => self.bytes.store(0, Ordering::Relaxed),
        }
        self.disk.create(FILE, target)?;
        self.bytes.store(target, Ordering::Relaxed);
        Ok(())
    }
}
