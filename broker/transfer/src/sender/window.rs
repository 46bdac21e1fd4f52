//! Limits the unacknowledged chunks of all transfers to one broker.
//!
//! Chunks share a connection with the partitions' raft messages. A long link needs many chunks in
//! flight, but on a slow link they would only delay those messages. The window therefore grows
//! while round trips stay near the shortest one, and shrinks otherwise, as in TCP Vegas.

use millrace_metadata::BrokerId;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The bounds of a window, in full chunks. 8 MiB allow 114 MiB/s at a round trip of 70 ms.
const MIN_WINDOW_CHUNKS: usize = 2;
const MAX_WINDOW_CHUNKS: usize = 8;
/// A chunk counts as at least 1/N of a full one, which bounds the pending requests.
const MIN_CHARGE_DIVISOR: usize = 16;
/// The window shrinks when a round trip exceeds the shortest one by more than this.
const MAX_QUEUEING_DELAY: Duration = Duration::from_millis(50);

/// The windows of the brokers to which transfers are running.
#[derive(Default)]
pub(crate) struct SendWindows {
    by_broker: Mutex<BTreeMap<BrokerId, Weak<SendWindow>>>,
}

pub(super) struct SendWindow {
    chunk_bytes: usize,
    free_bytes: Arc<Semaphore>,
    state: Mutex<WindowState>,
}

struct WindowState {
    size_bytes: usize,
    shortest_round_trip: Duration,
}

impl SendWindows {
    pub(super) fn get(&self, broker: BrokerId, chunk_bytes: usize) -> Arc<SendWindow> {
        let mut windows = self.by_broker.lock();
        if let Some(window) = windows.get(&broker).and_then(Weak::upgrade) {
            return window;
        }

        let size_bytes = MIN_WINDOW_CHUNKS * chunk_bytes;
        let window = Arc::new(SendWindow {
            chunk_bytes,
            free_bytes: Arc::new(Semaphore::new(size_bytes)),
            state: Mutex::new(WindowState {
                size_bytes,
                shortest_round_trip: Duration::MAX,
            }),
        });
        windows.retain(|_, window| window.strong_count() > 0);
        windows.insert(broker, Arc::downgrade(&window));
        window
    }
}

impl SendWindow {
    /// Waits for space for a chunk. The timeouts of the chunks in flight bound the wait.
    pub async fn acquire(&self, bytes: usize) -> OwnedSemaphorePermit {
        let charged = bytes.max(self.chunk_bytes / MIN_CHARGE_DIVISOR);
        self.free_bytes
            .clone()
            .acquire_many_owned(charged as u32)
            .await
            .expect("the semaphore is never closed")
    }

    /// Frees the space of an acknowledged chunk, and resizes the window by up to as much.
    pub fn acknowledge(&self, space: OwnedSemaphorePermit, round_trip: Duration) {
        let bytes = space.num_permits();
        space.forget();

        let mut state = self.state.lock();
        state.shortest_round_trip = state.shortest_round_trip.min(round_trip);
        let size_bytes = if round_trip - state.shortest_round_trip <= MAX_QUEUEING_DELAY {
            (state.size_bytes + bytes).min(MAX_WINDOW_CHUNKS * self.chunk_bytes)
        } else {
            (state.size_bytes - bytes).max(MIN_WINDOW_CHUNKS * self.chunk_bytes)
        };
        self.free_bytes
            .add_permits(bytes + size_bytes - state.size_bytes);
        state.size_bytes = size_bytes;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::FutureExt as _;

    #[test]
    fn window_grows_on_a_long_link_and_shrinks_when_chunks_queue() {
        let windows = SendWindows::default();
        let window = windows.get(1, 1_000);
        assert!(Arc::ptr_eq(&window, &windows.get(1, 1_000)));

        let in_flight = [70, 70, 70, 500, 500, 70].map(|round_trip_ms| {
            let chunks: Vec<_> =
                std::iter::from_fn(|| window.acquire(1_000).now_or_never()).collect();
            let count = chunks.len();
            for space in chunks {
                window.acknowledge(space, Duration::from_millis(round_trip_ms));
            }
            count
        });
        assert_eq!(in_flight, [2, 4, 8, 8, 2, 2]);
    }
}
