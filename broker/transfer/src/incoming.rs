//! The transfers that a follower has admitted, and the chunks that it buffers for them.
//!
//! **Invariant:** a transfer buffers no more than its reservation, and keeps that reservation until
//! its last request has been handled.

use super::limits::{MAX_LARGE_INCOMING_TRANSFERS, TransferLimits};
use super::protocol::{Announcement, Import, TransferId};
use millrace_common::ids::Offset;
use millrace_common::ports::RaftGroupId;
use millrace_metadata::BrokerId;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};
use tokio::time::{Instant, timeout};

/// How long a new transfer waits for its reservation before the leader is told to retry.
const ADMISSION_TIMEOUT: Duration = Duration::from_secs(3);
/// A transfer that has been idle for this long loses its reservation to a new transfer.
const IDLE_TIMEOUT: Duration = Duration::from_secs(120);

const UNKNOWN_TRANSFER: &str = "the transfer was never started, has ended, or was superseded";

pub(super) struct IncomingTransfers {
    limits: TransferLimits,
    free_bytes: Arc<Semaphore>,
    large_slots: Arc<Semaphore>,
    by_group: Mutex<BTreeMap<RaftGroupId, Arc<IncomingTransfer>>>,
}

/// A share of the follower's memory, which is returned when it is dropped.
pub(super) struct Reservation {
    bytes: u64,
    _memory: OwnedSemaphorePermit,
    _large_slot: Option<OwnedSemaphorePermit>,
}

pub(super) struct IncomingTransfer {
    pub announcement: Announcement,
    from: BrokerId,
    reservation: Reservation,
    last_activity: Mutex<Instant>,
    stream: watch::Sender<ReceiveBuffer>,
}

/// The part of a transfer's byte stream that has arrived but is not imported yet.
struct ReceiveBuffer {
    /// Chunks by their position. They do not overlap.
    chunks: BTreeMap<u64, Vec<u8>>,
    /// The stream has arrived without gaps below this position.
    received_to: u64,
    imported_to: u64,
    /// The first offset that is missing, or that remains to be pruned.
    first_missing: Offset,
    has_ended: bool,
}

impl IncomingTransfers {
    pub fn new(limits: TransferLimits) -> IncomingTransfers {
        IncomingTransfers {
            limits,
            free_bytes: Arc::new(Semaphore::new(limits.incoming_bytes() as usize)),
            large_slots: Arc::new(Semaphore::new(MAX_LARGE_INCOMING_TRANSFERS)),
            by_group: Mutex::default(),
        }
    }

    /// Ends any earlier transfer of `group`, and reserves memory for a new one. Callers are served
    /// in order. Returns `None` if other transfers do not free enough in time.
    pub async fn reserve(&self, group: RaftGroupId, bytes: u64) -> Option<Reservation> {
        self.end_where(|transfer| {
            transfer.announcement.transfer.group == group
                || transfer.last_activity.lock().elapsed() >= IDLE_TIMEOUT
        });

        // An entry that exceeds the whole limit is transferred alone.
        let charged = bytes.clamp(
            self.limits.min_reservation_bytes(),
            self.limits.incoming_bytes(),
        );
        let acquire = async {
            let large_slot = if self.limits.is_large(bytes) {
                Some(self.large_slots.clone().acquire_owned().await.ok()?)
            } else {
                None
            };
            let memory = self.free_bytes.clone().acquire_many_owned(charged as u32);
            Some(Reservation {
                bytes,
                _memory: memory.await.ok()?,
                _large_slot: large_slot,
            })
        };
        timeout(ADMISSION_TIMEOUT, acquire).await.ok()?
    }

    pub fn insert(
        &self,
        from: BrokerId,
        announcement: Announcement,
        reservation: Reservation,
        first_missing: Offset,
    ) {
        let group = announcement.transfer.group;
        let transfer = Arc::new(IncomingTransfer {
            announcement,
            from,
            reservation,
            last_activity: Mutex::new(Instant::now()),
            stream: watch::Sender::new(ReceiveBuffer {
                chunks: BTreeMap::new(),
                received_to: 0,
                imported_to: 0,
                first_missing,
                has_ended: false,
            }),
        });
        if let Some(replaced) = self.by_group.lock().insert(group, transfer) {
            replaced.end();
        }
    }

    /// Returns the transfer that a request belongs to, and marks it as active.
    pub fn get(
        &self,
        from: BrokerId,
        id: TransferId,
    ) -> Result<Arc<IncomingTransfer>, &'static str> {
        let transfers = self.by_group.lock();
        let transfer = transfers
            .get(&id.group)
            .filter(|transfer| transfer.matches(from, id))
            .ok_or(UNKNOWN_TRANSFER)?;
        *transfer.last_activity.lock() = Instant::now();
        Ok(transfer.clone())
    }

    pub fn end(&self, from: BrokerId, id: TransferId) {
        self.end_where(|transfer| transfer.matches(from, id));
    }

    pub fn on_broker_down(&self, broker: BrokerId) {
        self.end_where(|transfer| transfer.from == broker);
    }

    fn end_where(&self, must_end: impl Fn(&IncomingTransfer) -> bool) {
        self.by_group.lock().retain(|_, transfer| {
            let ends = must_end(transfer);
            if ends {
                transfer.end();
            }
            !ends
        });
    }
}

impl IncomingTransfer {
    fn matches(&self, from: BrokerId, id: TransferId) -> bool {
        self.from == from && self.announcement.transfer == id
    }

    /// Fails the imports that are waiting.
    fn end(&self) {
        self.stream.send_modify(|stream| stream.has_ended = true);
    }

    pub fn add_chunk(&self, at: u64, data: &[u8]) -> Result<(), &'static str> {
        // A slice of the request could keep a larger read buffer alive.
        let data = data.to_vec();
        let mut result = Ok(());
        self.stream
            .send_modify(|stream| result = stream.insert(at, data, self.reservation.bytes));
        result
    }

    /// Waits until a batch is complete and is the next to be imported. Returns its chunks.
    pub async fn take_batch(&self, import: &Import) -> Result<Vec<Vec<u8>>, &'static str> {
        if import.bytes > self.reservation.bytes {
            return Err("the transfer batch exceeds the transfer's reservation");
        }

        let end = import.at.saturating_add(import.bytes);
        let mut changes = self.stream.subscribe();
        let is_ready = |stream: &ReceiveBuffer| {
            stream.has_ended || (stream.imported_to >= import.at && stream.received_to >= end)
        };
        timeout(IDLE_TIMEOUT, changes.wait_for(is_ready))
            .await
            .map(drop)
            .map_err(|_| "timed out waiting for chunks or for an earlier import")?;

        let mut result = Ok(Vec::new());
        self.stream
            .send_modify(|stream| result = stream.take(import.at, end));
        result
    }

    pub fn first_missing(&self) -> Offset {
        self.stream.borrow().first_missing
    }

    /// Frees the space of a batch, and lets the next import proceed.
    pub fn advance(&self, import: &Import, first_missing: Offset) {
        *self.last_activity.lock() = Instant::now();
        self.stream.send_modify(|stream| {
            stream.imported_to = import.at + import.bytes;
            stream.first_missing = first_missing;
        });
    }
}

impl ReceiveBuffer {
    fn insert(&mut self, at: u64, data: Vec<u8>, capacity: u64) -> Result<(), &'static str> {
        let end = at.saturating_add(data.len() as u64);
        if data.is_empty() || end > self.imported_to + capacity {
            return Err("the chunk is empty, or exceeds the transfer's reservation");
        }
        let previous = self.chunks.range(..end).next_back();
        let overlaps = previous.is_some_and(|(start, chunk)| start + chunk.len() as u64 > at);
        if overlaps || at < self.received_to {
            return Err("the chunk overlaps another chunk");
        }

        self.chunks.insert(at, data);
        while let Some(chunk) = self.chunks.get(&self.received_to) {
            self.received_to += chunk.len() as u64;
        }
        Ok(())
    }

    fn take(&mut self, at: u64, end: u64) -> Result<Vec<Vec<u8>>, &'static str> {
        if self.has_ended {
            return Err(UNKNOWN_TRANSFER);
        }

        let later = self.chunks.split_off(&end);
        let chunks = std::mem::replace(&mut self.chunks, later);
        let bytes: usize = chunks.values().map(Vec::len).sum();
        if at != self.imported_to || bytes as u64 != end - at {
            return Err("the transfer batch was already imported, or ends inside a chunk");
        }
        Ok(chunks.into_values().collect())
    }
}
