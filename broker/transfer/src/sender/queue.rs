//! Decides which outgoing transfers run.
//!
//! A transfer first runs without a reservation, to probe the follower. It then returns to its place
//! in the queue with the reservation that it needs, and does so again if that proves too small.
//!
//! **Invariants:**
//!
//! - Each follower is either waiting or running, which bounds the size of the queue.
//! - Transfers start in order, but pass those whose [`TransferClass`] has no free slot.
//! - No operation scans the waiting transfers.

use crate::limits::{
    MAX_LARGE_OUTGOING_TRANSFERS, MAX_OUTGOING_TRANSFERS, MAX_PRUNING_OUTGOING_TRANSFERS,
    TransferLimits,
};
use crate::progress::Target;
use raft::eraftpb::Message;
use std::collections::BTreeMap;

/// A snapshot ages while it waits. If every round waited behind all other followers, the log could
/// move past each one, and no follower would ever catch up.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Priority {
    FurtherRound,
    FirstRound,
    /// The first round of a learner. A large reassignment must not keep a restarted voter waiting.
    NewReplica,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct QueuePosition {
    priority: Priority,
    sequence: u64,
}

/// A kind of transfer with its own number of slots.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum TransferClass {
    Small,
    /// A small transfer for which the follower may have to prune its own records.
    Pruning,
    Large,
}

impl TransferClass {
    fn slots(self) -> usize {
        match self {
            TransferClass::Small => MAX_OUTGOING_TRANSFERS,
            TransferClass::Pruning => MAX_PRUNING_OUTGOING_TRANSFERS,
            TransferClass::Large => MAX_LARGE_OUTGOING_TRANSFERS,
        }
    }
}

/// The transfers of one [`TransferClass`].
#[derive(Default)]
struct ClassQueue {
    waiting: BTreeMap<QueuePosition, Target>,
    running: usize,
}

pub(super) struct QueuedTransfer {
    pub target: Target,
    pub snapshot: Message,
    /// Zero until the follower has been probed.
    pub reserved_bytes: u64,
    /// The bytes sent in this round, including those sent with smaller reservations.
    pub sent_bytes: u64,
    /// Set by the probe if the leader has purged tombstones that the follower never received.
    pub has_missed_purges: bool,
    /// Changes only when the transfer enters the queue.
    class: TransferClass,
    position: QueuePosition,
}

pub(crate) struct TransferQueue {
    limits: TransferLimits,
    waiting: BTreeMap<Target, QueuedTransfer>,
    classes: BTreeMap<TransferClass, ClassQueue>,
    next_sequence: u64,
    /// The running transfers, each with its successor if raft has produced a newer snapshot.
    running: BTreeMap<Target, Option<QueuedTransfer>>,
    reserved_bytes: u64,
}

impl TransferQueue {
    pub fn new(limits: TransferLimits) -> TransferQueue {
        TransferQueue {
            limits,
            waiting: BTreeMap::new(),
            classes: BTreeMap::new(),
            next_sequence: 0,
            running: BTreeMap::new(),
            reserved_bytes: 0,
        }
    }

    pub fn in_progress(&self) -> usize {
        self.running.len()
    }

    pub(super) fn contains(&self, target: Target) -> bool {
        self.waiting.contains_key(&target) || self.running.contains_key(&target)
    }

    /// Queues a snapshot, in place of any older one that waits for the same follower.
    pub(super) fn add(&mut self, target: Target, snapshot: Message, priority: Priority) {
        if let Some(waiting) = self.waiting.get_mut(&target) {
            waiting.snapshot = snapshot;
            return;
        }

        let transfer = QueuedTransfer {
            target,
            snapshot,
            reserved_bytes: 0,
            sent_bytes: 0,
            has_missed_purges: false,
            class: TransferClass::Small,
            position: self.last_position(priority),
        };
        match self.running.get_mut(&target) {
            Some(successor) => *successor = Some(transfer),
            None => self.insert(transfer),
        }
    }

    /// Returns the next transfer if it fits beside the running ones.
    pub(super) fn start_next(&mut self) -> Option<QueuedTransfer> {
        let (&position, &target) = self
            .classes
            .iter()
            .filter(|(class, queue)| queue.running < class.slots())
            .filter_map(|(_, queue)| queue.waiting.first_key_value())
            .min()?;

        // An entry that exceeds the whole limit is transferred alone.
        let bytes = self.waiting.get(&target)?.reserved_bytes;
        let fits =
            self.reserved_bytes == 0 || self.reserved_bytes + bytes <= self.limits.outgoing_bytes();
        if !fits || self.running.len() >= MAX_OUTGOING_TRANSFERS {
            return None;
        }

        let transfer = self.waiting.remove(&target)?;
        let queue = self.queue_of(&transfer);
        queue.waiting.remove(&position);
        queue.running += 1;
        self.running.insert(target, None);
        self.reserved_bytes += bytes;
        Some(transfer)
    }

    /// Ends a transfer. Returns true if raft has since produced a newer snapshot for the follower.
    pub(super) fn finish(&mut self, transfer: &QueuedTransfer) -> bool {
        let Some(successor) = self.release(transfer) else {
            return false;
        };
        self.insert(successor);
        true
    }

    /// Returns a running transfer to its place in the queue, to wait for another reservation.
    pub(super) fn resize(&mut self, mut transfer: QueuedTransfer, reserved_bytes: u64) {
        if let Some(successor) = self.release(&transfer) {
            transfer.snapshot = successor.snapshot;
        }
        transfer.reserved_bytes = reserved_bytes;
        self.insert(transfer);
    }

    /// Moves a running transfer behind the waiting transfers of its priority.
    pub(super) fn postpone(&mut self, mut transfer: QueuedTransfer) {
        transfer.position = self.last_position(transfer.position.priority);
        let reserved_bytes = transfer.reserved_bytes;
        self.resize(transfer, reserved_bytes);
    }

    /// Frees the reservation of a running transfer, and returns its successor.
    fn release(&mut self, transfer: &QueuedTransfer) -> Option<QueuedTransfer> {
        self.reserved_bytes -= transfer.reserved_bytes;
        self.queue_of(transfer).running -= 1;
        self.running.remove(&transfer.target).flatten()
    }

    fn insert(&mut self, mut transfer: QueuedTransfer) {
        // A new replica has no records to prune.
        let is_new_replica = transfer.position.priority == Priority::NewReplica;
        transfer.class = if self.limits.is_large(transfer.reserved_bytes) {
            TransferClass::Large
        } else if transfer.has_missed_purges && !is_new_replica {
            TransferClass::Pruning
        } else {
            TransferClass::Small
        };

        self.queue_of(&transfer)
            .waiting
            .insert(transfer.position, transfer.target);
        self.waiting.insert(transfer.target, transfer);
    }

    fn queue_of(&mut self, transfer: &QueuedTransfer) -> &mut ClassQueue {
        self.classes.entry(transfer.class).or_default()
    }

    fn last_position(&mut self, priority: Priority) -> QueuePosition {
        self.next_sequence += 1;
        QueuePosition {
            priority,
            sequence: self.next_sequence,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use millrace_common::ports::{PeerId, RaftGroupId};

    const LIMITS: TransferLimits = TransferLimits::DEFAULT;
    const MIB: u64 = 1 << 20;
    /// The followers of these groups have missed purges.
    const PURGED_GROUPS: std::ops::Range<u64> = 1_000_000..1_000_010;

    /// Queues a follower. The snapshot's index stands for the result of the probe.
    fn add(queue: &mut TransferQueue, group: u64, missing_bytes: u64, priority: Priority) {
        let mut snapshot = Message::default();
        snapshot.index = missing_bytes;
        queue.add((RaftGroupId(group), PeerId(2)), snapshot, priority);
    }

    /// Answers all probes, and returns the transfers that start.
    fn start_all(queue: &mut TransferQueue) -> Vec<QueuedTransfer> {
        let mut started = Vec::new();
        while let Some(mut transfer) = queue.start_next() {
            if transfer.reserved_bytes == 0 {
                transfer.has_missed_purges = PURGED_GROUPS.contains(&transfer.target.0.0);
                let bytes = LIMITS.reservation_for(transfer.snapshot.index);
                queue.resize(transfer, bytes);
            } else {
                started.push(transfer);
            }
        }
        started
    }

    fn groups(transfers: &[QueuedTransfer]) -> Vec<u64> {
        transfers
            .iter()
            .map(|transfer| transfer.target.0.0)
            .collect()
    }

    #[test]
    fn concurrency_depends_on_the_missing_bytes() {
        for (missing_bytes, expected) in [(MIB / 10, 64), (MIB, 38), (2 * MIB, 19), (1 << 40, 2)] {
            let mut queue = TransferQueue::new(LIMITS);
            for group in 0..2_000 {
                add(&mut queue, group, missing_bytes, Priority::FirstRound);
            }
            assert_eq!(start_all(&mut queue).len(), expected);
        }
    }

    #[test]
    fn long_queue_drains_within_the_memory_limit() {
        let mut queue = TransferQueue::new(LIMITS);
        for group in 0..100_000 {
            add(&mut queue, group, 1 << (group % 30), Priority::FirstRound);
        }

        let mut running = Vec::new();
        for _ in 0..100_000 {
            running.extend(start_all(&mut queue));
            let reserved: u64 = running.iter().map(|transfer| transfer.reserved_bytes).sum();
            assert!(reserved <= 48 * MIB);
            queue.finish(&running.remove(0));
        }
        assert!(queue.waiting.is_empty() && queue.running.is_empty());
    }

    #[test]
    fn small_transfers_and_further_rounds_pass_waiting_large_transfers() {
        let mut queue = TransferQueue::new(LIMITS);
        for group in 0..3 {
            add(&mut queue, group, 100 * MIB, Priority::FirstRound);
        }
        add(&mut queue, 3, MIB, Priority::FirstRound);
        let mut running = start_all(&mut queue);
        assert_eq!(groups(&running), [0, 1, 3]);

        add(&mut queue, 4, 100 * MIB, Priority::FurtherRound);
        queue.finish(&running.remove(0));
        assert_eq!(groups(&start_all(&mut queue)), [4]);

        queue.postpone(running.remove(0));
        assert_eq!(groups(&start_all(&mut queue)), [2]);
    }

    #[test]
    fn two_transfers_prune_at_a_time_beside_the_large_and_the_small_ones() {
        let mut queue = TransferQueue::new(LIMITS);
        for group in 0..2 {
            add(&mut queue, group, 100 * MIB, Priority::FirstRound);
        }
        for group in PURGED_GROUPS.chain([2]) {
            add(&mut queue, group, 1, Priority::FirstRound);
        }
        let first = PURGED_GROUPS.start;
        let running = start_all(&mut queue);
        assert_eq!(groups(&running), [0, 1, first, first + 1, 2]);

        queue.finish(&running[2]);
        assert_eq!(groups(&start_all(&mut queue)), [first + 2]);
    }

    #[test]
    fn new_replicas_of_purged_partitions_do_not_count_as_pruning() {
        let mut queue = TransferQueue::new(LIMITS);
        for group in PURGED_GROUPS {
            add(&mut queue, group, 1, Priority::NewReplica);
        }
        assert_eq!(start_all(&mut queue).len(), PURGED_GROUPS.count());
    }

    #[test]
    fn voters_pass_waiting_new_replicas() {
        let mut queue = TransferQueue::new(LIMITS);
        for group in 0..4 {
            add(&mut queue, group, 100 * MIB, Priority::NewReplica);
        }
        let running = start_all(&mut queue);

        add(&mut queue, 4, 100 * MIB, Priority::FirstRound);
        assert!(start_all(&mut queue).is_empty());
        queue.finish(&running[0]);
        assert_eq!(groups(&start_all(&mut queue)), [4]);
    }

    #[test]
    fn follower_is_queued_once_and_has_one_transfer_at_a_time() {
        let mut queue = TransferQueue::new(LIMITS);
        add(&mut queue, 1, 1, Priority::FirstRound);
        add(&mut queue, 1, 2, Priority::FirstRound);
        let first = start_all(&mut queue).remove(0);
        assert_eq!(first.snapshot.index, 2);

        add(&mut queue, 1, 3, Priority::FurtherRound);
        assert!(queue.start_next().is_none());
        assert!(queue.finish(&first), "a newer snapshot is queued");
        let second = start_all(&mut queue).remove(0);
        assert_eq!(second.snapshot.index, 3);
        assert!(!queue.finish(&second));
    }
}
