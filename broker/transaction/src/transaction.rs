//! The state of one transactional ID, and its record in `__transaction_state`.

use crate::Name;
use crate::recovery::CompletedTransaction;
use bytes::Bytes;
use millrace_wire::messages::{StrBytes, Uuid};
use millrace_wire::owner_tag;
use millrace_wire::transaction_records::TransactionLogValue;
use millrace_wire::transaction_records::transaction_log_value::PartitionsSchema;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// Partition indexes by topic name.
pub type Partitions = BTreeMap<Name, BTreeSet<i32>>;

/// The IDs that the names of a transaction's topics have stood for. A name has several if its topic
/// was replaced during the transaction. A deleted topic that is kept, or has come back under another
/// name, still gets its markers by this ID.
pub type TopicIds = BTreeMap<Name, BTreeSet<Uuid>>;

/// The tagged field of a topic that stores its `topic_ids`, one after the other.
const TOPIC_IDS_TAG: i32 = 10_008;

/// The tagged field that stores `recoverable_epoch`. Kafka keeps that epoch only in memory, and its
/// tools skip unknown tags.
const RECOVERABLE_EPOCH_TAG: i32 = 10_000;

/// The tagged fields that store what only recoveries need.
const METADATA_VERSION_TAG: i32 = 10_005;
const LAST_ABORT_TAG: i32 = 10_006;
const LAST_COMMIT_TAG: i32 = 10_007;

/// A producer ID and one of its epochs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProducerEpoch {
    pub id: i64,
    pub epoch: i16,
}

impl ProducerEpoch {
    /// The last epoch that a producer may write with. The one after it is reserved for the markers
    /// that end or fence its transaction.
    pub const LAST: i16 = i16::MAX - 1;

    pub(crate) fn first(id: i64) -> ProducerEpoch {
        ProducerEpoch { id, epoch: 0 }
    }

    pub(crate) fn is_exhausted(self) -> bool {
        self.epoch >= ProducerEpoch::LAST
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Protocol {
    V1 = 1,
    /// Partitions are added implicitly, and ending a transaction bumps the epoch (KIP-890).
    V2 = 2,
}

impl Protocol {
    /// Returns the protocol of a request, for an API that uses V2 from `first_v2_version` on.
    pub fn of(version: i16, first_v2_version: i16) -> Protocol {
        if version >= first_v2_version {
            Protocol::V2
        } else {
            Protocol::V1
        }
    }
}

/// The discriminants are Kafka's stored status values.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TransactionState {
    Empty = 0,
    Ongoing = 1,
    PrepareCommit = 2,
    PrepareAbort = 3,
    CompleteCommit = 4,
    CompleteAbort = 5,
}

impl TransactionState {
    pub const ALL: [TransactionState; 6] = [
        Self::Empty,
        Self::Ongoing,
        Self::PrepareCommit,
        Self::PrepareAbort,
        Self::CompleteCommit,
        Self::CompleteAbort,
    ];

    pub fn name(self) -> &'static str {
        match self {
            Self::Empty => "Empty",
            Self::Ongoing => "Ongoing",
            Self::PrepareCommit => "PrepareCommit",
            Self::PrepareAbort => "PrepareAbort",
            Self::CompleteCommit => "CompleteCommit",
            Self::CompleteAbort => "CompleteAbort",
        }
    }

    /// Returns true if the outcome is decided but the markers are still being written.
    pub fn is_prepared(self) -> bool {
        matches!(self, Self::PrepareCommit | Self::PrepareAbort)
    }

    pub fn is_unfinished(self) -> bool {
        self == Self::Ongoing || self.is_prepared()
    }

    pub(crate) fn is_commit(self) -> bool {
        matches!(self, Self::PrepareCommit | Self::CompleteCommit)
    }
}

/// A transactional ID's producer and its latest transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Transaction {
    pub producer: ProducerEpoch,
    /// The principal that last initialized the ID or added partitions. Empty if it is unknown.
    pub owner: Name,
    /// The producer ID that ran out of epochs before the current one.
    pub(crate) previous_id: Option<i64>,
    /// The producer ID that takes over when the prepared transaction completes.
    pub(crate) next_id: Option<i64>,
    /// The epoch before the last bump, if its holder was not fenced and may have missed the bump.
    pub(crate) recoverable_epoch: Option<i16>,
    pub timeout_ms: i32,
    pub state: TransactionState,
    pub partitions: Partitions,
    pub topic_ids: TopicIds,
    /// When the latest transaction began, or -1 in state `Empty`.
    pub start_ms: i64,
    pub(crate) update_ms: i64,
    /// The protocol that ended the latest transaction.
    pub(crate) protocol: Protocol,
    /// The position of the latest record in the coordinator's log.
    pub(crate) position: i64,
    /// The version of the metadata when the ID was last initialized or began a transaction.
    pub(crate) metadata_version: u64,
    pub(crate) last_abort: Option<CompletedTransaction>,
    pub(crate) last_commit: Option<CompletedTransaction>,
}

impl Transaction {
    /// Returns the log position of the decision to commit, while its markers are being written.
    pub fn prepared_commit_position(&self) -> Option<i64> {
        (self.state == TransactionState::PrepareCommit).then_some(self.position)
    }

    pub(crate) fn new(
        producer: ProducerEpoch,
        timeout_ms: i32,
        metadata_version: u64,
    ) -> Transaction {
        Transaction {
            producer,
            owner: Name::default(),
            previous_id: None,
            next_id: None,
            recoverable_epoch: None,
            timeout_ms,
            state: TransactionState::Empty,
            partitions: Partitions::new(),
            topic_ids: TopicIds::new(),
            start_ms: -1,
            update_ms: -1,
            protocol: Protocol::V1,
            position: -1,
            metadata_version,
            last_abort: None,
            last_commit: None,
        }
    }

    /// Returns true if the last epoch bump, or the change of producer ID, replaced `producer`.
    pub(crate) fn directly_follows(&self, producer: ProducerEpoch) -> bool {
        if producer.id == self.producer.id {
            i32::from(producer.epoch) + 1 == i32::from(self.producer.epoch)
        } else {
            self.previous_id == Some(producer.id)
                && producer.epoch == ProducerEpoch::LAST
                && self.producer.epoch == 0
        }
    }

    /// Continues under a new producer ID, because the current one has no epochs left.
    pub(crate) fn replace_producer_id(&mut self, id: i64) {
        self.previous_id = Some(self.producer.id);
        self.producer = ProducerEpoch::first(id);
    }

    pub fn contains(&self, topic: &str, partition: i32) -> bool {
        let partitions = self.partitions.get(topic);
        partitions.is_some_and(|partitions| partitions.contains(&partition))
    }

    /// Adds the IDs of those topics that are part of the transaction.
    pub(crate) fn add_topic_ids(&mut self, topic_ids: &TopicIds) {
        for (topic, ids) in topic_ids {
            if self.partitions.contains_key(topic) {
                self.topic_ids.entry(topic.clone()).or_default().extend(ids);
            }
        }
    }

    pub(crate) fn to_record(&self) -> TransactionLogValue {
        let topics = self.partitions.iter().map(|(topic, partitions)| {
            let mut entry = PartitionsSchema::default()
                .with_topic(StrBytes::from_string(topic.to_string()))
                .with_partition_ids(partitions.iter().copied().collect());
            if let Some(ids) = self.topic_ids.get(topic) {
                let bytes = ids.iter().flat_map(|id| id.into_bytes()).collect();
                entry.unknown_tagged_fields.insert(TOPIC_IDS_TAG, bytes);
            }
            entry
        });
        let is_empty = self.state == TransactionState::Empty;
        let mut value = TransactionLogValue::default()
            .with_producer_id(self.producer.id)
            .with_producer_epoch(self.producer.epoch)
            .with_previous_producer_id(self.previous_id.unwrap_or(-1))
            .with_next_producer_id(self.next_id.unwrap_or(-1))
            .with_transaction_timeout_ms(self.timeout_ms)
            .with_transaction_status(self.state as i8)
            .with_transaction_partitions((!is_empty).then(|| topics.collect()))
            .with_transaction_last_update_timestamp_ms(self.update_ms)
            .with_transaction_start_timestamp_ms(self.start_ms)
            .with_client_transaction_version(self.protocol as i16);
        let mut tag = |tag, bytes: &[u8]| {
            value
                .unknown_tagged_fields
                .insert(tag, Bytes::copy_from_slice(bytes));
        };
        if let Some(epoch) = self.recoverable_epoch {
            tag(RECOVERABLE_EPOCH_TAG, &epoch.to_be_bytes());
        }
        if let Some(abort) = self.last_abort {
            tag(LAST_ABORT_TAG, &abort.encode());
        }
        if let Some(commit) = self.last_commit {
            tag(LAST_COMMIT_TAG, &commit.encode());
        }
        if self.metadata_version > 0 {
            tag(METADATA_VERSION_TAG, &self.metadata_version.to_be_bytes());
        }
        owner_tag::write(&mut value.unknown_tagged_fields, &self.owner);
        value
    }

    /// Returns `None` if the record has a state that is never stored.
    pub(crate) fn from_record(value: &TransactionLogValue, position: i64) -> Option<Transaction> {
        let topics = value.transaction_partitions.iter().flatten().map(|topic| {
            (
                Name::from(&*topic.topic),
                topic.partition_ids.iter().copied().collect(),
            )
        });
        let topic_ids = value
            .transaction_partitions
            .iter()
            .flatten()
            .filter_map(|topic| {
                let (ids, _) = topic.unknown_tagged_fields.get(&TOPIC_IDS_TAG)?.as_chunks();
                let ids = ids.iter().copied().map(Uuid::from_bytes);
                Some((Name::from(&*topic.topic), ids.collect()))
            });
        let recoverable = value.unknown_tagged_fields.get(&RECOVERABLE_EPOCH_TAG);
        let tagged = |tag| value.unknown_tagged_fields.get(&tag);
        let metadata_version = tagged(METADATA_VERSION_TAG).and_then(|bytes| bytes.first_chunk());
        let completed = |tag| CompletedTransaction::decode(tagged(tag)?);
        Some(Transaction {
            producer: ProducerEpoch {
                id: value.producer_id,
                epoch: value.producer_epoch,
            },
            owner: owner_tag::read(&value.unknown_tagged_fields),
            previous_id: Some(value.previous_producer_id).filter(|id| *id >= 0),
            next_id: Some(value.next_producer_id).filter(|id| *id >= 0),
            recoverable_epoch: recoverable
                .and_then(|bytes| bytes.first_chunk())
                .map(|bytes| i16::from_be_bytes(*bytes)),
            timeout_ms: value.transaction_timeout_ms,
            state: *TransactionState::ALL.get(usize::try_from(value.transaction_status).ok()?)?,
            partitions: topics.collect(),
            topic_ids: topic_ids.collect(),
            start_ms: value.transaction_start_timestamp_ms,
            update_ms: value.transaction_last_update_timestamp_ms,
            protocol: Protocol::of(value.client_transaction_version, 2),
            position,
            metadata_version: metadata_version.map_or(0, |bytes| u64::from_be_bytes(*bytes)),
            last_abort: completed(LAST_ABORT_TAG),
            last_commit: completed(LAST_COMMIT_TAG),
        })
    }
}
