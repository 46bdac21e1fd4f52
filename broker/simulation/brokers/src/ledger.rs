//! Everything that the clients have sent and have been told about records and transactions.
//!
//! The ledger fails the run as soon as two observations contradict each other.
//!
//! **Invariant:** a record has at most one offset, and an offset at most one record, in all
//! acknowledgements and all reads of a run.

use bytes::{Buf as _, Bytes};
use millrace_client::TopicPartition;
use millrace_client::consumer::{ConsumerRecord, Isolation};
use millrace_client::producer::ProducerRecord;
use std::collections::BTreeMap;

/// The number of keys that are in use at a time, which is small so that compaction has work.
const KEY_COUNT: usize = 8;

/// The least number of records, in all partitions, after which a key is replaced by a new one.
const MIN_KEY_LIFETIME: usize = 128;

/// The position of a record in the order of sending. Its value starts with this number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct RecordId(usize);

impl RecordId {
    /// Keys go out of use after 2 to 16 s, so that no later value hides a key that has come back.
    pub fn key(self) -> usize {
        let slot = self.0 % KEY_COUNT;
        let generation = self.0 / (MIN_KEY_LIFETIME << (slot / 2));
        generation * KEY_COUNT + slot
    }

    fn value(self, len: usize) -> Vec<u8> {
        let mut value = (self.0 as u64).to_be_bytes().to_vec();
        value.resize(len, b'.');
        value
    }
}

/// One instance of a producer. Its acknowledged records must keep their order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct WriterId(usize);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct TransactionId(pub usize);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TransactionState {
    /// The producer has not asked for a commit. If it never does, the transaction must abort.
    NotCommitted,
    /// The producer has asked for a commit, but has not learned the outcome.
    Committing,
    Committed,
}

#[derive(Debug)]
pub struct SentRecord {
    pub partition: TopicPartition,
    value_bytes: usize,
    pub writer: WriterId,
    pub transaction: Option<TransactionId>,
    /// Known once the record has been acknowledged or read.
    pub offset: Option<i64>,
    pub is_acknowledged: bool,
    pub is_tombstone: bool,
}

#[derive(Default)]
pub struct PartitionHistory {
    pub records: BTreeMap<i64, RecordId>,
    /// The highest offset up to which the administrator has asked to delete records.
    pub deletable_below: i64,
    /// The highest offset up to which a broker has confirmed that.
    pub deleted_below: i64,
}

#[derive(Default)]
pub struct Ledger {
    records: Vec<SentRecord>,
    partitions: BTreeMap<TopicPartition, PartitionHistory>,
    transactions: Vec<TransactionState>,
    writer_count: usize,
}

impl Ledger {
    pub fn new_writer(&mut self) -> WriterId {
        self.writer_count += 1;
        WriterId(self.writer_count)
    }

    pub fn new_transaction(&mut self) -> TransactionId {
        self.transactions.push(TransactionState::NotCommitted);
        TransactionId(self.transactions.len() - 1)
    }

    pub fn transaction(&mut self, id: TransactionId) -> &mut TransactionState {
        &mut self.transactions[id.0]
    }

    pub fn partition(&mut self, partition: &TopicPartition) -> &mut PartitionHistory {
        self.partitions.entry(partition.clone()).or_default()
    }

    pub fn record(&self, id: RecordId) -> &SentRecord {
        &self.records[id.0]
    }

    pub fn records(&self) -> impl Iterator<Item = (RecordId, &SentRecord)> {
        (0..).map(RecordId).zip(&self.records)
    }

    /// Creates a record of a random size, which the caller may send once.
    pub fn new_record(
        &mut self,
        partition: &TopicPartition,
        writer: WriterId,
        transaction: Option<TransactionId>,
    ) -> (RecordId, ProducerRecord) {
        let id = RecordId(self.records.len());
        let value_bytes = 8 << rand::random_range(0..10);
        self.records.push(SentRecord {
            value_bytes,
            partition: partition.clone(),
            writer,
            transaction,
            offset: None,
            is_acknowledged: false,
            is_tombstone: false,
        });

        let mut record = ProducerRecord::new(partition.topic.clone(), id.value(value_bytes));
        record.partition = Some(partition.partition);
        (id, record.with_key(id.key().to_string()))
    }

    /// Creates a record that deletes its key. A header has the bytes that identify it.
    pub fn new_tombstone(
        &mut self,
        partition: &TopicPartition,
        writer: WriterId,
    ) -> (RecordId, ProducerRecord) {
        let (id, mut record) = self.new_record(partition, writer, None);
        self.records[id.0].is_tombstone = true;

        let header = (Bytes::from_static(b"id"), record.value.take());
        record.headers = std::iter::once(header).collect();
        (id, record)
    }

    /// Returns the tombstones that were sent to a partition, whether or not they were written.
    pub fn tombstones(&self, partition: &TopicPartition) -> Vec<RecordId> {
        self.records()
            .filter(|(_, record)| record.is_tombstone && record.partition == *partition)
            .map(|(id, _)| id)
            .collect()
    }

    pub fn acknowledge(&mut self, id: RecordId, offset: i64) {
        self.records[id.0].is_acknowledged = true;
        self.place(id, offset);
    }

    /// Checks a record that a consumer has received, and returns its ID.
    pub fn observe(&mut self, record: &ConsumerRecord, isolation: Isolation) -> RecordId {
        let partition = TopicPartition::new(record.topic.clone(), record.partition);
        let offset = record.offset;
        let header = record.headers.iter().next().and_then(|(_, value)| value);
        let payload: Bytes = record.value.clone().or(header).unwrap_or_default();
        let id = RecordId(payload.clone().try_get_u64().unwrap_or(u64::MAX) as usize);

        let is_same = |sent: &&SentRecord| {
            sent.partition == partition
                && record.key.as_deref() == Some(id.key().to_string().as_bytes())
                && record.value.is_none() == sent.is_tombstone
                && payload == id.value(sent.value_bytes)
        };
        let Some(sent) = self.records.get(id.0).filter(is_same) else {
            fail!("{partition} has a record at offset {offset} that was not sent there");
        };

        // One visible record obliges its whole transaction to be visible.
        if let Some(transaction) = sent.transaction
            && isolation == Isolation::ReadCommitted
        {
            let state = &mut self.transactions[transaction.0];
            check!(
                *state != TransactionState::NotCommitted,
                "a read_committed consumer got offset {offset} of {partition}, although \
                 {transaction:?} has not been committed"
            );
            *state = TransactionState::Committed;
        }

        self.place(id, offset);
        id
    }

    fn place(&mut self, id: RecordId, offset: i64) {
        let sent = &mut self.records[id.0];
        let partition = sent.partition.clone();
        let first_offset = *sent.offset.get_or_insert(offset);
        check!(
            first_offset == offset,
            "{id:?} is at the offsets {first_offset} and {offset} of {partition}"
        );

        let history = self.partition(&partition);
        let first_record = *history.records.entry(offset).or_insert(id);
        check!(
            first_record == id,
            "offset {offset} of {partition} had {first_record:?}, and now has {id:?}"
        );
    }

    /// Records that a transaction has certainly not been committed, although that was requested.
    pub fn rule_out_commit(&mut self, id: TransactionId) {
        let state = &mut self.transactions[id.0];
        check!(
            *state != TransactionState::Committed,
            "{id:?} has failed, but was read as committed"
        );
        *state = TransactionState::NotCommitted;
    }

    pub fn log_totals(&self) {
        let acknowledged = self.records.iter().filter(|record| record.is_acknowledged);
        let committed = self
            .transactions
            .iter()
            .filter(|state| **state == TransactionState::Committed);
        tracing::info!(
            sent = self.records.len(),
            acknowledged = acknowledged.count(),
            transactions = self.transactions.len(),
            committed = committed.count(),
            "totals"
        );
    }

    /// Returns the acknowledged records of the partitions that must not have been deleted.
    pub fn retained_records(&mut self, partitions: &[TopicPartition]) -> Vec<RecordId> {
        let mut retained = Vec::new();
        for partition in partitions {
            let history = self.partition(partition);
            retained.extend(
                history
                    .records
                    .range(history.deletable_below..)
                    .map(|(_, id)| *id),
            );
        }
        retained.retain(|id| self.records[id.0].is_acknowledged);
        retained
    }
}
