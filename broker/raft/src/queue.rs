//! The bounded event queue of a worker thread, designed to minimize wakeups.
//!
//! The reader sleeps when the queue is empty. While the log is busy it also sleeps through
//! individual commands: their writes have to wait anyway, and waking the thread for each one costs
//! more than the command itself.

use parking_lot::{Condvar, Mutex};
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Small raft messages may fill the queue to this multiple of its capacity. An overloaded worker
/// thus rejects new commands while the writes and elections that it has started can still finish.
const RESERVE_FACTOR: usize = 8;

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the worker's queue is full")]
pub struct QueueFull;

/// Whether an event wakes the reader immediately or can wait for a batch to accumulate.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Urgency {
    Immediate,
    Batched,
}

struct State<E> {
    events: VecDeque<E>,
    /// The reader sleeps until this many events are queued or an urgent one arrives. 0 while it is
    /// awake.
    wake_at: usize,
    is_closed: bool,
    rejected: u64,
}

pub(super) struct EventQueue<E> {
    state: Mutex<State<E>>,
    arrived: Condvar,
    max_events: usize,
}

/// The queue's only reader. Once it is dropped, all queued and future events are dropped.
pub(super) struct QueueReader<E>(pub(super) Arc<EventQueue<E>>);

impl<E> EventQueue<E> {
    pub(super) fn new(max_events: usize) -> Self {
        EventQueue {
            state: Mutex::new(State {
                events: VecDeque::new(),
                wake_at: 0,
                is_closed: false,
                rejected: 0,
            }),
            arrived: Condvar::new(),
            max_events,
        }
    }

    pub(super) fn len(&self) -> usize {
        self.state.lock().events.len()
    }

    /// Returns the number of events that did not fit into the queue.
    pub(super) fn rejected(&self) -> u64 {
        self.state.lock().rejected
    }

    /// Returns whether the reader has fallen far behind.
    pub(super) fn has_backlog(&self) -> bool {
        self.len() > self.max_events / 4
    }

    /// Queues an event, or returns it if the queue is full. The event is dropped if the reader is
    /// gone.
    pub(super) fn push(&self, event: E, urgency: Urgency) -> Result<(), E> {
        self.add(event, urgency, self.max_events)
    }

    /// Like [`EventQueue::push`], but may also use the reserve.
    pub(super) fn push_reserved(&self, event: E, urgency: Urgency) -> Result<(), E> {
        self.add(event, urgency, self.max_events * RESERVE_FACTOR)
    }

    pub(super) fn force_push(&self, event: E, urgency: Urgency) {
        let _ = self.add(event, urgency, usize::MAX);
    }

    fn add(&self, event: E, urgency: Urgency, max_events: usize) -> Result<(), E> {
        let mut state = self.state.lock();
        if state.is_closed {
            // Dropping an event runs its reply callback, which must not happen under the lock.
            drop(state);
            drop(event);
            return Ok(());
        }
        if state.events.len() >= max_events {
            state.rejected += 1;
            return Err(event);
        }
        state.events.push_back(event);
        let is_asleep = state.wake_at > 0;
        let wakes =
            is_asleep && (urgency == Urgency::Immediate || state.events.len() >= state.wake_at);
        if wakes {
            state.wake_at = 0;
        }
        drop(state);
        if wakes {
            self.arrived.notify_one();
        }
        Ok(())
    }
}

impl<E> QueueReader<E> {
    /// Moves at most `max` events to `into`, which must be empty. If the queue is empty, sleeps
    /// until an urgent event arrives, `min_batch` events are queued, or `timeout` elapses.
    pub(super) fn take(
        &self,
        into: &mut VecDeque<E>,
        max: usize,
        min_batch: usize,
        timeout: Duration,
    ) {
        let mut state = self.0.state.lock();
        if state.events.is_empty() && !timeout.is_zero() {
            let deadline = Instant::now() + timeout;
            state.wake_at = min_batch.max(1);
            while state.wake_at > 0 {
                let left = deadline.saturating_duration_since(Instant::now());
                if left.is_zero() {
                    break;
                }
                self.0.arrived.wait_for(&mut state, left);
            }
            state.wake_at = 0;
        }
        if state.events.len() <= max {
            std::mem::swap(&mut state.events, into);
        } else {
            into.extend(state.events.drain(..max));
        }
    }
}

impl<E> Drop for QueueReader<E> {
    fn drop(&mut self) {
        let mut state = self.0.state.lock();
        state.is_closed = true;
        let events = std::mem::take(&mut state.events);
        drop(state);
        drop(events);
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use std::sync::mpsc;

    const LONG: Duration = Duration::from_secs(60);

    fn queue(max_events: usize) -> (Arc<EventQueue<u32>>, QueueReader<u32>) {
        let queue = Arc::new(EventQueue::new(max_events));
        (queue.clone(), QueueReader(queue))
    }

    fn take(reader: &QueueReader<u32>, max: usize) -> Vec<u32> {
        let mut into = VecDeque::new();
        reader.take(&mut into, max, 1, Duration::ZERO);
        into.into()
    }

    #[test]
    fn take_returns_at_most_max_events_in_order() {
        let (queue, reader) = queue(10);
        (0..5).for_each(|n| queue.push(n, Urgency::Batched).unwrap());
        assert_eq!(take(&reader, 3), [0, 1, 2]);
        assert_eq!(take(&reader, 3), [3, 4]);
        assert_eq!(take(&reader, 3), [0; 0]);
    }

    #[test]
    fn full_queue_rejects_push_but_accepts_force_push() {
        let (queue, reader) = queue(1);
        queue.push(1, Urgency::Immediate).unwrap();
        assert_eq!(queue.push(2, Urgency::Immediate), Err(2));
        queue.force_push(3, Urgency::Immediate);
        assert_eq!(take(&reader, 9), [1, 3]);
    }

    #[test]
    fn reserve_is_bounded() {
        let (queue, _reader) = queue(1);
        queue.push(0, Urgency::Immediate).unwrap();
        let accepted = (0..99).filter(|n| queue.push_reserved(*n, Urgency::Immediate).is_ok());
        assert_eq!(accepted.count(), RESERVE_FACTOR - 1);
        assert_eq!(queue.rejected(), 100 - RESERVE_FACTOR as u64);
    }

    #[test]
    fn reader_is_woken_by_full_batch_or_urgent_event() {
        let (queue, reader) = queue(10);
        let (sender, woken) = mpsc::channel();
        let thread = std::thread::spawn(move || {
            for _ in 0..2 {
                let mut into = VecDeque::new();
                reader.take(&mut into, 10, 3, LONG);
                sender.send(Vec::from(into)).unwrap();
            }
        });
        let asleep = || while queue.state.lock().wake_at == 0 {};
        asleep();
        queue.push(1, Urgency::Batched).unwrap();
        queue.push(2, Urgency::Batched).unwrap();
        assert!(
            queue.state.lock().wake_at > 0,
            "two events must not wake the reader"
        );
        queue.push(3, Urgency::Batched).unwrap();
        assert_eq!(woken.recv_timeout(LONG).unwrap(), [1, 2, 3]);
        asleep();
        queue.push(4, Urgency::Immediate).unwrap();
        assert_eq!(woken.recv_timeout(LONG).unwrap(), [4]);
        thread.join().unwrap();
    }

    #[test]
    fn take_times_out() {
        let (queue, reader) = queue(10);
        queue.push(1, Urgency::Batched).unwrap();
        assert_eq!(take(&reader, 1), [1]);
        let mut into = VecDeque::new();
        reader.take(&mut into, 1, 3, Duration::from_millis(1));
        assert!(into.is_empty());
    }

    #[test]
    fn events_are_dropped_once_reader_is_gone() {
        let queue = Arc::new(EventQueue::new(10));
        let reader = QueueReader(queue.clone());
        let event = Arc::new(());
        queue.push(event.clone(), Urgency::Immediate).unwrap();
        drop(reader);
        queue.push(event.clone(), Urgency::Immediate).unwrap();
        queue.force_push(event.clone(), Urgency::Immediate);
        assert_eq!(Arc::strong_count(&event), 1);
    }
}
