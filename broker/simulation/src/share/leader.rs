//! The work of one leader and its consumers: fetches, acknowledgements, dead letters and writes.

use super::history::DeliveryHistory;
use crate::oracle::history::{self as committed, History};
use crate::oracle::{CheckResult, violation};
use crate::plan::InjectedBug;
use crate::world::World;
use millrace_common::ids::Offset;
use millrace_common::ports::{RaftGroupId, Term};
use millrace_partition::{Output, PartitionRejection, Positions};
use millrace_raft::RaftError;
use millrace_share::AcknowledgeType::{Accept, Reject, Release, Renew};
use millrace_share::{
    Acknowledgement, AcquireLimits, BatchRecords, DeliveryConfig, FetchedBatch, KeyScan,
    KeyedRecord, RecordKey, SharePartition,
};
use millrace_wire::Batch;
use rand::RngExt;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::ops::Range;
use std::sync::mpsc::Receiver;

const MEMBERS: [&str; 3] = ["a", "b", "c"];

pub type WriteOutcome = Receiver<Result<Output, RaftError<PartitionRejection>>>;

/// A record that a consumer believes that it holds.
struct Delivery {
    member: &'static str,
    offset: Offset,
    /// The end of the lock.
    until_ms: i64,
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
    config: DeliveryConfig,
    deliveries: Vec<Delivery>,
    responses: Vec<PendingResponse>,
}

impl ShareLeader {
    pub fn new(term: Term, partition: SharePartition, config: DeliveryConfig) -> ShareLeader {
        ShareLeader {
            term,
            partition,
            write: None,
            config,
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

        let max_state_bytes = world.rng.random_range(100..10_000);
        if self
            .partition
            .unread_keys()
            .is_some_and(|offsets| offsets.start == from)
        {
            let mut scan = scan_keys(&read.batches, from..readable.end)?;
            if world.plan.has_bug(InjectedBug::ForgottenKeys) {
                let delivered = scan
                    .records
                    .iter_mut()
                    .filter(|record| record.offset < history.delivered_end);
                delivered.for_each(|record| record.key = RecordKey::None);
            }
            self.partition.add_keys(&scan, max_state_bytes);
        }

        let records = &world.oracle.model(group).history;
        let batches: Vec<FetchedBatch> = read
            .batches
            .iter()
            .map(|batch| fetched_batch(batch, records))
            .collect::<CheckResult<_>>()?;
        let member = MEMBERS[world.rng.random_range(0..MEMBERS.len())];
        let limits = AcquireLimits {
            max_records: world.rng.random_range(1..30),
            batch_size: 5,
            is_record_limit: world.rng.random(),
            max_state_bytes,
        };

        let now_ms = world.now_ms();
        for range in self
            .partition
            .acquire(&member.into(), from, &batches, limits, now_ms)
        {
            world.trace_event(format!("group {group}: {member} acquires {range:?}"));
            for offset in (range.offsets.start.0..range.offsets.end.0).map(Offset) {
                if offset >= readable.end || !records.is_visible_to_read_committed(offset.0) {
                    return violation(format!(
                        "offset {offset} has no committed record to deliver"
                    ));
                }
                history.check_delivery(offset, self.term)?;

                if self.config.is_ordered_by_key {
                    let earlier = records.earlier_with_same_key(offset.0);
                    let is_locked = |offset| self.is_locked(offset, now_ms);
                    history.check_order(offset, self.term, earlier, is_locked)?;
                }
                let until_ms = now_ms + self.config.lock_duration_ms;
                self.deliveries.push(Delivery {
                    member,
                    offset,
                    until_ms,
                });
            }
        }
        Ok(())
    }

    fn is_locked(&self, offset: Offset, now_ms: i64) -> bool {
        self.deliveries
            .iter()
            .any(|delivery| delivery.offset == offset && now_ms < delivery.until_ms)
    }

    /// Lets the consumers acknowledge some of their records, whose locks may have expired.
    pub fn acknowledge(&mut self, world: &mut World, history: &mut DeliveryHistory) {
        let now_ms = world.now_ms();
        if !world.is_healed && world.rng.random_bool(0.05) {
            self.partition.release_member(MEMBERS[0], now_ms);
            for delivery in &mut self.deliveries {
                if delivery.member == MEMBERS[0] {
                    delivery.until_ms = now_ms;
                }
            }
        }

        let mut ended = Vec::new();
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

            let Delivery { member, offset, .. } = delivery;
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

            if kind != Renew {
                ended.push(offset);
            }
            if kind == Accept {
                history.handled.insert(offset);
            }
            if matches!(kind, Accept | Reject) {
                let version = self.partition.version();
                self.responses.push(PendingResponse { version, offset });
            }
        }

        // A member that believes in an expired lock may have acknowledged a later one of its own.
        for delivery in &mut self.deliveries {
            if ended.contains(&delivery.offset) {
                delivery.until_ms = now_ms;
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

fn fetched_batch(batch: &Batch, history: &History) -> CheckResult<FetchedBatch> {
    let header = batch.header();
    let records = if header.attributes.is_control() || history.is_aborted(header.base_offset) {
        BatchRecords::None
    } else {
        let records = committed::records(batch)?;
        BatchRecords::only(records.iter().map(|(offset, _)| Offset(*offset)))
    };
    Ok(FetchedBatch {
        offsets: Offset(header.base_offset)..Offset(header.next_offset()),
        records,
    })
}

/// Returns the keys in the result of a read of `readable`.
fn scan_keys(batches: &[Batch], readable: Range<Offset>) -> CheckResult<KeyScan> {
    let hasher = BuildHasherDefault::<DefaultHasher>::default();
    let mut scan = KeyScan {
        offsets: readable,
        records: Vec::new(),
    };
    for batch in batches {
        let header = batch.header();
        scan.offsets.end = Offset(header.next_offset());
        for (offset, record) in committed::records(batch)? {
            let key = match record.key {
                Some(key) if !header.attributes.is_control() => {
                    RecordKey::Hash(hasher.hash_one(key))
                }
                _ => RecordKey::None,
            };
            let offset = Offset(offset);
            scan.records.push(KeyedRecord { offset, key });
        }
    }
    Ok(scan)
}
