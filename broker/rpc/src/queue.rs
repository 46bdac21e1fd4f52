//! The bounded send queue for one lane to one broker. Pushing never blocks: the frame is returned
//! if the queue is full or there is no connection.

use parking_lot::Mutex;
use std::collections::VecDeque;

use tokio::sync::Notify;

use super::frame::OutgoingFrame;

/// Maximum bytes per write, unless a single frame is larger.
const MAX_WRITE_BYTES: usize = 256 << 10;

#[derive(Debug)]
pub(super) struct SendQueue {
    state: Mutex<State>,
    filled: Notify,
    limit_bytes: usize,
    max_frame_bytes: usize,
}

#[derive(Debug, Default)]
struct State {
    /// The instance ID of the connected process, or `None` while disconnected.
    instance: Option<u128>,
    /// Sent before `frames`, and not counted in `bytes`.
    keepalive: Option<OutgoingFrame>,
    frames: VecDeque<OutgoingFrame>,
    bytes: usize,
}

impl SendQueue {
    pub(super) fn new(limit_bytes: usize, max_frame_bytes: usize) -> SendQueue {
        SendQueue {
            state: Mutex::default(),
            filled: Notify::new(),
            limit_bytes,
            max_frame_bytes,
        }
    }

    /// Queues a frame. If `only_instance` is set, the connection must lead to that process.
    pub(super) fn push(
        &self,
        frame: OutgoingFrame,
        only_instance: Option<u128>,
    ) -> Result<(), OutgoingFrame> {
        let bytes = frame.len();
        let mut state = self.state.lock();
        let is_connected = match only_instance {
            Some(_) => state.instance == only_instance,
            None => state.instance.is_some(),
        };
        // An empty queue accepts one frame even if it exceeds the queue's limit.
        let has_space = state.frames.is_empty() || state.bytes + bytes <= self.limit_bytes;
        if !is_connected || !has_space || bytes > self.max_frame_bytes {
            return Err(frame);
        }
        state.bytes += bytes;
        state.frames.push_back(frame);
        drop(state);
        self.filled.notify_one();
        Ok(())
    }

    /// Queues a keepalive ahead of all other frames, replacing one that has not been sent yet.
    pub(super) fn push_keepalive(&self, frame: OutgoingFrame) {
        let mut state = self.state.lock();
        if state.instance.is_some() {
            state.keepalive = Some(frame);
            drop(state);
            self.filled.notify_one();
        }
    }

    pub(super) fn connect(&self, instance: u128) {
        self.state.lock().instance = Some(instance);
    }

    /// Marks the queue as disconnected and returns the frames that will not be sent.
    pub(super) fn disconnect(&self) -> Vec<OutgoingFrame> {
        let mut state = self.state.lock();
        state.instance = None;
        state.keepalive = None;
        state.bytes = 0;
        std::mem::take(&mut state.frames).into()
    }

    pub(super) fn instance(&self) -> Option<u128> {
        self.state.lock().instance
    }

    pub(super) fn bytes(&self) -> usize {
        self.state.lock().bytes
    }

    /// Waits for frames to send. Cancel-safe.
    pub(super) async fn take(&self) -> Vec<OutgoingFrame> {
        loop {
            let frames = self.take_now();
            if !frames.is_empty() {
                return frames;
            }
            self.filled.notified().await;
        }
    }

    fn take_now(&self) -> Vec<OutgoingFrame> {
        let mut state = self.state.lock();
        let mut taken = Vec::from_iter(state.keepalive.take());
        let mut bytes = 0;
        while let Some(frame) = state.frames.front() {
            bytes += frame.len();
            if bytes > MAX_WRITE_BYTES && !taken.is_empty() {
                break;
            }
            state.bytes -= frame.len();
            taken.extend(state.frames.pop_front());
        }
        taken
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;

    fn notification(bytes: usize) -> OutgoingFrame {
        OutgoingFrame::notification(1, &Bytes::from(vec![0; bytes]))
    }

    #[test]
    fn push_fails_when_disconnected_misaddressed_or_over_limit() {
        let queue = SendQueue::new(1_000, 5_000);
        assert!(queue.push(notification(1), None).is_err());
        queue.connect(7);
        assert!(queue.push(notification(1), Some(8)).is_err());
        assert!(
            queue.push(notification(5_001), None).is_err(),
            "exceeds the maximum frame size"
        );
        assert!(
            queue.push(notification(2_000), Some(7)).is_ok(),
            "an empty queue accepts a large frame"
        );
        assert!(queue.push(notification(1), None).is_err(), "full");
        assert_eq!(queue.take_now().len(), 1);
        assert_eq!(queue.bytes(), 0);
        assert!(queue.push(notification(900), None).is_ok());
        assert!(queue.push(notification(900), None).is_err());
        assert_eq!(queue.disconnect().len(), 1);
        assert_eq!((queue.bytes(), queue.instance()), (0, None));
    }

    #[test]
    fn only_the_latest_keepalive_is_sent_and_it_overtakes_a_full_queue() {
        let queue = SendQueue::new(1_000, 5_000);
        queue.connect(7);
        assert!(queue.push(notification(2_000), None).is_ok());
        queue.push_keepalive(notification(1));
        queue.push_keepalive(notification(2));
        let taken = Vec::from_iter(queue.take_now().iter().map(OutgoingFrame::len));
        assert_eq!(taken, [2, 2_000].map(|bytes| notification(bytes).len()));
    }

    #[test]
    fn a_write_takes_what_fits_and_at_least_one_frame() {
        let queue = SendQueue::new(4 << 20, 4 << 20);
        queue.connect(1);
        for bytes in [
            MAX_WRITE_BYTES * 2,
            100,
            100,
            MAX_WRITE_BYTES - 1_000,
            1_000,
        ] {
            queue
                .push(notification(bytes), None)
                .expect("the queue has space");
        }
        let taken: Vec<usize> = (0..3).map(|_| queue.take_now().len()).collect();
        assert_eq!(taken, [1, 3, 1]);
    }
}
