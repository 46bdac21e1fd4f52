//! The work of one leader and its consumers: fetches, acknowledgements, dead letters and writes.

use super::history::DeliveryHistory;
use crate::oracle::{CheckResult, violation};
use crate::plan::InjectedBug;
use crate::world::World;
use millrace_common::ids::Offset;
use millrace_common::ports::{RaftGroupId, Term};
use millrace_partition::{Output, PartitionRejection, Positions};
use millrace_raft::RaftError;
use millrace_share::AcknowledgeType::{Accept, Reject, Release, Renew};
use millrace_share::{Acknowledgement, AcquireLimits, FetchedBatch, SharePartition};
use rand::Rng;
use std::sync::mpsc::Receiver;

const MEMBERS: [&str; 3] = ["a", "b", "c"];

pub type WriteOutcome = Receiver<Result<Output, RaftError<PartitionRejection>>>;

/// A record that a consumer believes that it holds.
struct Delivery {
    member: &'static str,
    offset: Offset,
}

/// An acknowledgement whose response waits until `version` is committed.
struct PendingResponse {
    version: u64,
    offset: Offset,
}

pub struct ShareLeader {
    pub term: Term,
    pub partition: SharePartition,
    pub write: Option<WriteOutcome>,
    deliveries: Vec<Delivery>,
    responses: Vec<PendingResponse>,
}

impl ShareLeader {
    pub fn new(term: Term, partition: SharePartition) -> ShareLeader {
        ShareLeader {
            term,
            partition,
            write: None,
            deliveries: Vec::new(),
            responses: Vec::new(),
        }
    }

    /// Handles the outcome of the write in flight, and confirms the committed acknowledgements.
    pub fn complete_write(&mut self, world: &World, history: &mut DeliveryHistory) -> CheckResult {
        match self.write.as_ref().and_then(|write| write.try_recv().ok()) {
            Some(Ok(_)) => self.partition.write_committed(),
            Some(Err(RaftError::Rejected(PartitionRejection::Share(rejection)))) => {
                return violation(format!("the only writer was rejected: {rejection}"));
            }
            Some(Err(_)) => self.partition.write_failed(),
            None => {}
        }

        let committed = if world.plan.has_bug(InjectedBug::ConfirmBeforeCommit) {
            self.partition.version()
        } else {
            self.partition.committed_version()
        };
        for response in self
            .responses
            .extract_if(.., |response| response.version <= committed)
        {
            history.confirm(response.offset, self.term);
        }
        Ok(())
    }

    /// Lets one member fetch with `read_committed`.
    pub fn fetch(
        &mut self,
        world: &mut World,
        (broker, group): (usize, RaftGroupId),
        positions: Positions,
        history: &mut DeliveryHistory,
    ) -> CheckResult {
        let readable =
            world.first_retained_offset(group, positions.local_start)..positions.last_stable;
        let next = self.partition.next_fetch_offset();
        let Some(from) = next.filter(|from| readable.contains(from)) else {
            return Ok(());
        };

        let max_bytes = world.rng.random_range(1..4000);
        let Some(read) = world.read_at(broker, group, from, readable.end, max_bytes)? else {
            return Ok(());
        };
        if read.batches.is_empty() {
            self.partition.skip_missing(from..readable.end);
        }

        let records = &world.oracle.model(group).history;
        let batches = Vec::from_iter(read.batches.iter().map(|batch| {
            let header = batch.header();
            FetchedBatch {
                offsets: Offset(header.base_offset)..Offset(header.next_offset()),
                is_aborted: records.is_aborted(header.base_offset),
            }
        }));
        let member = MEMBERS[world.rng.random_range(0..MEMBERS.len())];
        let limits = AcquireLimits {
            max_records: world.rng.random_range(1..30),
            batch_size: 5,
            is_record_limit: world.rng.random(),
        };

        let now_ms = world.now_ms();
        for range in self
            .partition
            .acquire(&member.into(), from, &batches, limits, now_ms)
        {
            world.trace_event(format!("group {group}: {member} acquires {range:?}"));
            for offset in (range.offsets.start.0..range.offsets.end.0).map(Offset) {
                if offset >= readable.end || records.is_aborted(offset.0) {
                    return violation(format!("uncommitted offset {offset} was delivered"));
                }
                history.check_delivery(offset, self.term)?;
                self.deliveries.push(Delivery { member, offset });
            }
        }
        Ok(())
    }

    /// Lets the consumers acknowledge some of their records, whose locks may have expired.
    pub fn acknowledge(&mut self, world: &mut World, history: &mut DeliveryHistory) {
        let now_ms = world.now_ms();
        if !world.is_healed && world.rng.random_bool(0.05) {
            self.partition.release_member(MEMBERS[0], now_ms);
        }

        for delivery in std::mem::take(&mut self.deliveries) {
            let kind = match world.rng.random_range(0..12) {
                _ if world.is_healed => Accept,
                0..=2 => Accept,
                3 | 4 => Release,
                5 => Reject,
                6 => Renew,
                _ => {
                    self.deliveries.push(delivery);
                    continue;
                }
            };

            let Delivery { member, offset } = delivery;
            let acknowledgement = Acknowledgement {
                first: offset,
                last: offset,
                types: vec![kind],
            };
            if self
                .partition
                .acknowledge(member, &[acknowledgement], now_ms)
                .is_err()
            {
                continue;
            }

            if kind == Accept {
                history.handled.insert(offset);
            }
            if matches!(kind, Accept | Reject) {
                let version = self.partition.version();
                self.responses.push(PendingResponse { version, offset });
            }
        }
    }

    /// Writes to a dead-letter topic that is unavailable half of the time.
    pub fn write_dead_letters(&mut self, world: &mut World, history: &mut DeliveryHistory) {
        for letter in self.partition.dead_letters(4) {
            let is_written = world.is_healed || world.rng.random_bool(0.5);
            if is_written {
                history.handled.insert(letter.offset);
                history.confirm(letter.offset, self.term);
            }
            if is_written || world.plan.has_bug(InjectedBug::ArchiveBeforeDeadLetter) {
                self.partition.dead_letters_written(&[letter.offset]);
            }
        }
    }
}
