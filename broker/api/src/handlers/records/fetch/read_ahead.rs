//! Read-ahead: prefetches the records that a consumer is likely to request next.
//!
//! A consumer that received a full response and is still behind will request the following records,
//! so they are read while it processes the response. If the response had no room for some
//! partitions, those are prefetched instead, because they come first in the next fetch (KIP-74).
//!
//! Records below a read limit such as the high watermark never change, so a prefetched result stays
//! valid. Whether the client may read them is checked when it fetches.

use crate::FramePart;
use millrace_common::ids::Offset;
use millrace_common::ports::RaftGroupId;
use millrace_limits::Reservation;
use millrace_partition::FetchIsolation;
use millrace_replica::{PartitionHandle, ReadError};
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinHandle;
use tokio::time::Instant;

/// Maximum prefetches per client. Further partitions are read on demand.
const MAX_PREFETCHES: usize = 8;

/// A prefetch that is not claimed within this time is dropped.
const PREFETCH_TTL: Duration = Duration::from_secs(1);

/// A range of records to read from one partition.
#[derive(Clone, Copy, Debug)]
pub struct ReadRange {
    pub group: RaftGroupId,
    pub from: Offset,
    pub mark: FetchIsolation,
    pub max_bytes: u64,
    /// Whether sealed records may stay in the page cache until the response is sent.
    pub may_defer: bool,
}

impl ReadRange {
    /// Reads the records, or prepares their deferred read. Blocks on disk I/O.
    pub fn load(self, handle: &PartitionHandle) -> Result<FramePart, ReadError> {
        if self.may_defer
            && let Some(records) = handle.defer_sealed_read(self.from, self.mark, self.max_bytes)
        {
            return Ok(FramePart::Deferred(Box::new(records)));
        }
        let records = handle.read(self.from, self.mark, self.max_bytes)?;
        Ok(FramePart::Ready(records))
    }
}

/// One client's prefetched reads.
#[derive(Clone, Debug, Default)]
pub struct ReadAhead(Arc<Mutex<Prefetches>>);

#[derive(Debug, Default)]
struct Prefetches {
    prefetches: Vec<Prefetch>,
    /// Whether the expiry task is running.
    has_expiry_task: bool,
}

#[derive(Debug)]
struct Prefetch {
    range: ReadRange,
    started: Instant,
    task: JoinHandle<Option<(FramePart, Reservation)>>,
}

impl ReadAhead {
    /// Starts a prefetch on a blocking thread, if `reserve` finds spare memory for it.
    pub fn start(
        &self,
        handle: &PartitionHandle,
        range: ReadRange,
        reserve: impl FnOnce() -> Option<Reservation>,
    ) {
        let mut prefetches = self.0.lock();
        let is_same_partition = |prefetch: &Prefetch| prefetch.range.group == range.group;
        if prefetches.prefetches.len() >= MAX_PREFETCHES
            || prefetches.prefetches.iter().any(is_same_partition)
        {
            return;
        }
        let Some(reservation) = reserve() else {
            return;
        };

        let handle = handle.clone();
        let task = tokio::task::spawn_blocking(move || {
            // Errors are ignored here. The on-demand read will hit them again and report them.
            let records = range.load(&handle);
            // A single batch can exceed the reserved memory. Drop it in that case.
            let fits = |records: &FramePart| records.remaining_bytes() as u64 <= range.max_bytes;
            records
                .ok()
                .filter(fits)
                .map(|records| (records, reservation))
        });
        prefetches.prefetches.push(Prefetch {
            range,
            started: Instant::now(),
            task,
        });

        if !prefetches.has_expiry_task {
            prefetches.has_expiry_task = true;
            tokio::spawn(self.clone().expire());
        }
    }

    pub fn is_full(&self) -> bool {
        self.0.lock().prefetches.len() >= MAX_PREFETCHES
    }

    pub fn clear(&self) {
        self.0.lock().prefetches.clear();
    }

    async fn expire(self) {
        loop {
            tokio::time::sleep(PREFETCH_TTL).await;
            let mut prefetches = self.0.lock();
            prefetches
                .prefetches
                .retain(|prefetch| prefetch.started.elapsed() < PREFETCH_TTL);
            if prefetches.prefetches.is_empty() {
                prefetches.has_expiry_task = false;
                return;
            }
        }
    }

    /// Removes the partition's prefetch. The future returns its records if they start at the
    /// requested offset and fit its size limit.
    pub fn take(&self, range: ReadRange) -> impl Future<Output = Option<FramePart>> + use<> {
        let prefetches = &mut self.0.lock().prefetches;
        let is_same_partition = |prefetch: &Prefetch| prefetch.range.group == range.group;
        let index = prefetches.iter().position(is_same_partition);
        let position = |range: &ReadRange| (range.from, range.mark);
        let is_usable = |prefetch: &Prefetch| {
            position(&prefetch.range) == position(&range)
                && prefetch.range.max_bytes <= range.max_bytes
        };
        let prefetch = index
            .map(|index| prefetches.swap_remove(index))
            .filter(is_usable);
        async move {
            let (records, _) = prefetch?.task.await.ok()??;
            (records.remaining_bytes() > 0).then_some(records)
        }
    }
}
