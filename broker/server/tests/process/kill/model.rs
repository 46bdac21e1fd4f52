//! A model of the acknowledged operations, and checks that an engine's contents match it.

use super::child::Event;
use super::contents::{ConsumedRecord, contents};
use super::plan::{self, FIRST_SHORT_LIVED, PRODUCERS, RETENTION_BYTES};
use super::wait::wait_until;
use millrace_common::ports::RaftGroupId;
use millrace_partition::Role;
use millrace_replica::{Engine, PartitionHandle};
use std::collections::{BTreeMap, BTreeSet, HashMap};

/// Identifies a record by producer, batch and index within the batch.
type RecordId = (usize, u64, u64);

#[derive(Default)]
pub struct Model {
    partitions: BTreeMap<u64, Partition>,
    deleting: BTreeSet<u64>,
    deleted: BTreeSet<u64>,
    /// The first unacknowledged batch of each producer.
    pub next: Vec<u64>,
    pub appends: u64,
    pub deletions: u64,
    pub checked_records: u64,
}

#[derive(Default)]
struct Partition {
    acknowledged: BTreeMap<i64, RecordId>,
    // Invariant: `log_start` (acknowledged) <= actual log start offset <= `requested_log_start`.
    log_start: i64,
    requested_log_start: i64,
}

impl Model {
    pub fn new() -> Model {
        Model {
            next: vec![0; PRODUCERS.len()],
            ..Model::default()
        }
    }

    pub fn apply(&mut self, event: Event) {
        match event {
            Event::Appended {
                partition,
                producer,
                batch,
                base_offset,
            } => {
                self.appends += 1;
                if let Some(next) = self.next.get_mut(producer) {
                    *next = (*next).max(batch + 1);
                }
                let acked = &mut self.partition(partition).acknowledged;
                for record in 0..plan::records_in(producer, batch) {
                    let found = (producer, batch, record);
                    let before = acked.insert(base_offset + record as i64, found);
                    assert!(
                        before.is_none_or(|before| before == found),
                        "partition {partition}: offset {base_offset} + {record} was assigned to \
                         both {before:?} and {found:?}"
                    );
                }
            }
            Event::DeleteRecordsRequested { partition, offset } => {
                let partition = self.partition(partition);
                partition.requested_log_start = partition.requested_log_start.max(offset);
            }
            Event::RecordsDeleted {
                partition,
                log_start,
            } => {
                let partition = self.partition(partition);
                partition.log_start = partition.log_start.max(log_start);
            }
            Event::Created(id) => {
                self.partition(id);
            }
            Event::DeleteRequested(id) => {
                self.deleting.insert(id);
            }
            Event::Deleted(id) => {
                self.deleting.remove(&id);
                self.deleted.insert(id);
                self.deletions += 1;
                self.partitions.remove(&id);
            }
        }
    }

    fn partition(&mut self, id: u64) -> &mut Partition {
        self.partitions.entry(id).or_default()
    }

    /// Gives each non-idempotent producer new batch numbers for this round, so that its records are
    /// never resent.
    pub fn start_round(&mut self, round: u64) {
        for (next, producer) in self.next.iter_mut().zip(&PRODUCERS) {
            if !producer.is_idempotent {
                *next = round << 32;
            }
        }
    }

    pub fn check(&mut self, engine: &Engine) {
        for id in &self.deleted {
            assert!(
                engine.partition(RaftGroupId(*id)).is_none(),
                "topic {id} was deleted but still exists"
            );
        }
        let acked: Vec<u64> = self.partitions.keys().copied().collect();
        for id in acked {
            match engine.partition(RaftGroupId(id)) {
                Some(handle) => self.check_partition(id, &handle),
                None if self.deleting.remove(&id) => {
                    self.deleted.insert(id);
                    self.partitions.remove(&id);
                }
                None => panic!("partition {id} was acknowledged but is missing"),
            }
        }
        // A deletion that was requested but did not happen can be requested again.
        self.deleting.clear();
    }

    fn check_partition(&mut self, id: u64, handle: &PartitionHandle) {
        let acknowledged = self.partition(id).log_start;
        // A new leader commits its existing log together with its own first entry.
        wait_until("the whole log to be committed", || {
            let positions = handle.positions();
            positions.role == Role::Leader
                && positions.high_watermark == positions.log_end
                && positions.log_start.0 >= acknowledged
        });
        let found = contents(handle).unwrap_or_else(|error| panic!("partition {id}: {error}"));
        let start = handle.positions().log_start.0;
        let end = handle.positions().high_watermark.0;
        self.checked_records += found.len() as u64;
        let records = identify_records(id, &found);
        if plan::is_compacted(id) {
            check_ascending(id, &found, start, end);
        } else {
            check_contiguous(id, &found, start, end);
        }
        check_producers(id, &found, &records);
        let acked = self.partition(id);
        acked.check_log_start(id, start, &found);
        acked.check_acknowledged(id, &found, &records, end);
        // Keep `requested_log_start`, because an unacknowledged DeleteRecords can still take effect
        // later.
        acked.acknowledged = acked.acknowledged.split_off(&start);
        acked.log_start = start;
    }
}

impl Partition {
    fn check_log_start(&self, id: u64, start: i64, found: &[ConsumedRecord]) {
        assert!(
            start >= self.log_start,
            "partition {id}: the log start offset is {start}, but {} was acknowledged",
            self.log_start
        );
        match id {
            5 | 6 => {
                let bytes: usize = found.iter().map(|record| record.value.len()).sum();
                assert!(
                    start == self.log_start || bytes as u64 >= RETENTION_BYTES * 8 / 10,
                    "partition {id}: retention left {bytes} bytes"
                );
            }
            _ => assert!(
                start <= self.requested_log_start.max(self.log_start),
                "partition {id}: the log start offset is {start}, but at most {} was requested",
                self.requested_log_start
            ),
        }
    }

    fn check_acknowledged(
        &self,
        id: u64,
        found: &[ConsumedRecord],
        records: &[RecordId],
        end: i64,
    ) {
        let at: HashMap<i64, usize> = found
            .iter()
            .enumerate()
            .map(|(n, f)| (f.offset, n))
            .collect();
        let newest: HashMap<_, i64> = found
            .iter()
            .map(|record| (&record.key, record.offset))
            .collect();
        let start = found.first().map_or(end, |record| record.offset);
        for (offset, record) in &self.acknowledged {
            assert!(
                *offset < end,
                "partition {id}: offset {offset} was acknowledged, but the log ends at {end}"
            );
            match at.get(offset) {
                Some(n) => assert_eq!(
                    records[*n], *record,
                    "partition {id}: wrong record at offset {offset}"
                ),
                None if plan::is_compacted(id) => {
                    let (producer, batch, n) = *record;
                    let key = Some(plan::key(producer, batch, n).into());
                    assert!(
                        newest.get(&key).is_some_and(|newer| newer > offset),
                        "partition {id}: {record:?} at offset {offset} is missing, and no newer \
                         record has its key"
                    );
                }
                None => assert!(
                    *offset < start,
                    "partition {id}: {record:?} at offset {offset} is missing"
                ),
            }
        }
    }
}

fn identify_records(id: u64, found: &[ConsumedRecord]) -> Vec<RecordId> {
    let identify = |record: &ConsumedRecord| {
        let record_id = plan::identify(&record.value)
            .unwrap_or_else(|| panic!("partition {id}: no producer wrote {record:?}"));
        let partition = PRODUCERS.get(record_id.0).map(|p| p.partition);
        assert!(
            partition == Some(id) || partition.is_none() && id >= FIRST_SHORT_LIVED,
            "partition {id}: {record_id:?} was written to another partition"
        );
        record_id
    };
    found.iter().map(identify).collect()
}

fn check_contiguous(id: u64, found: &[ConsumedRecord], start: i64, end: i64) {
    // The batch that contains the log start offset is returned whole.
    let first = found.first().map_or(end, |record| record.offset);
    assert!(
        first <= start,
        "partition {id}: the first record is at {first}, after the log start offset {start}"
    );
    for (record, offset) in found.iter().zip(first..) {
        assert_eq!(record.offset, offset, "partition {id}: gap in offsets");
    }
    assert_eq!(
        first + found.len() as i64,
        end,
        "partition {id}: wrong end offset"
    );
}

fn check_ascending(id: u64, found: &[ConsumedRecord], start: i64, end: i64) {
    assert_eq!(
        start, 0,
        "partition {id}: the log start offset must not advance"
    );
    assert!(
        found.is_sorted_by(|a, b| a.offset < b.offset),
        "partition {id}: offsets do not ascend"
    );
    assert!(found.last().is_none_or(|last| last.offset < end));
}

/// Checks that each producer's records are in order and not duplicated. An idempotent producer's
/// records must also have no gaps, except from compaction.
fn check_producers(id: u64, found: &[ConsumedRecord], records: &[RecordId]) {
    let mut last: HashMap<usize, RecordId> = HashMap::new();
    for (record, ConsumedRecord { offset, .. }) in records.iter().zip(found) {
        let (producer, batch, n) = *record;
        if producer == plan::SHORT_LIVED_PRODUCER {
            continue;
        }
        if let Some(before) = last.insert(producer, *record) {
            assert!(
                before < *record,
                "partition {id}: {record:?} at offset {offset} comes after {before:?}"
            );
            let expected = if before.2 + 1 < plan::records_in(producer, before.1) {
                (before.1, before.2 + 1)
            } else {
                (before.1 + 1, 0)
            };
            let must_be_contiguous = PRODUCERS[producer].is_idempotent && !plan::is_compacted(id);
            assert!(
                !must_be_contiguous || expected == (batch, n),
                "partition {id}: {record:?} at offset {offset} comes after {before:?}"
            );
        }
    }
}
