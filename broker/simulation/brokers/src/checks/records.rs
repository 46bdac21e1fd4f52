//! Compares the final contents of every replica with the ledger.

use super::ask_broker;
use super::fetch::{fetch_committed, fetch_from_replica};
use crate::clients::{RECOVERY_LIMIT, eventually, request, text};
use crate::ledger::{Ledger, RecordId, TransactionState};
use crate::plan::{BrokerId, COMPACTED_TOPIC, TRANSACTIONS_TOPIC};
use crate::run::World;
use millrace_client::admin::OffsetSpec;
use millrace_client::consumer::Isolation;
use millrace_client::{Client, Error, TopicPartition, TopicSelection};
use millrace_wire::ErrorCode;
use millrace_wire::messages::offset_for_leader_epoch_request::{
    OffsetForLeaderPartition, OffsetForLeaderTopic,
};
use millrace_wire::messages::{OffsetForLeaderEpochRequest, TopicName};
use std::collections::BTreeMap;
use std::ops::Range;

/// A record that the final read has returned.
struct FinalRecord {
    id: RecordId,
    epoch: i32,
}

/// The records that one broker returns for a partition.
struct FinalLog {
    partition: TopicPartition,
    broker: BrokerId,
    isolation: Isolation,
    records: BTreeMap<i64, FinalRecord>,
}

pub async fn check_all_replicas(world: &World) {
    let client = world.new_client();
    let mut logs = Vec::new();
    for partition in world.plan.partitions() {
        let goal = format!("every replica of {partition} is read");
        let read = async || read_partition(world, &client, &partition).await;
        let found = eventually(&goal, RECOVERY_LIMIT, read).await;

        check_epochs(&partition, &found[0].records).await;
        logs.extend(found);
    }

    // Reading has revealed every transaction that was committed without its producer's knowledge.
    let ledger = &mut world.ledger();
    check_order(ledger);
    check_transactions_are_whole(ledger);
    for log in &logs {
        check_nothing_is_lost(ledger, log);
        check_deleted_keys_stay_deleted(ledger, log);
    }
}

/// Reads all records from each replica, and the committed transactions from the leader.
async fn read_partition(
    world: &World,
    client: &Client,
    partition: &TopicPartition,
) -> Result<Vec<FinalLog>, Error> {
    let start = find_offset(client, partition, OffsetSpec::Earliest).await?;
    let end = find_offset(client, partition, OffsetSpec::Latest).await?;
    let deleted_below = world.ledger().partition(partition).deleted_below;
    check!(
        start >= deleted_below,
        "{partition} starts at {start}, although its records below {deleted_below} were deleted"
    );

    let metadata = client.refresh(TopicSelection::All, false).await?;
    let described = metadata.partition(&partition.topic, partition.partition);
    let described = described.expect("the partition exists");
    let new_log = |broker: BrokerId, isolation| FinalLog {
        partition: partition.clone(),
        broker,
        isolation,
        records: BTreeMap::new(),
    };

    let replicas = described.replicas.iter();
    let mut logs =
        Vec::from_iter(replicas.map(|broker| new_log(*broker, Isolation::ReadUncommitted)));
    if &*partition.topic == TRANSACTIONS_TOPIC {
        let leader = described
            .leader
            .ok_or(Error::from_code(ErrorCode::LeaderNotAvailable, None))?;
        logs.push(new_log(leader, Isolation::ReadCommitted));
    }

    for log in &mut logs {
        log.read(world, client, start..end).await?;

        // A read that spans a purge can get a value and miss its tombstone, as a slow consumer can.
        if &*partition.topic == COMPACTED_TOPIC {
            let mut repeated = new_log(log.broker, log.isolation);
            repeated.read(world, client, start..end).await?;
            if !repeated.records.keys().eq(log.records.keys()) {
                let reason = format!("broker {} removed records during the read", log.broker);
                return Err(Error::Invalid(reason));
            }
        }
    }
    Ok(logs)
}

async fn find_offset(
    client: &Client,
    partition: &TopicPartition,
    spec: OffsetSpec,
) -> Result<i64, Error> {
    let specs = [(partition.clone(), spec)];
    let mut found = client
        .list_offsets(&specs, Isolation::ReadUncommitted)
        .await?;
    Ok(found
        .remove(partition)
        .expect("the partition has a result")?
        .offset)
}

impl FinalLog {
    async fn read(
        &mut self,
        world: &World,
        client: &Client,
        mut unread: Range<i64>,
    ) -> Result<(), Error> {
        while !unread.is_empty() {
            let fetched = match self.isolation {
                Isolation::ReadUncommitted => {
                    fetch_from_replica(self.broker, &self.partition, unread.start).await?
                }
                Isolation::ReadCommitted => {
                    fetch_committed(client, self.broker, &self.partition, unread.start).await?
                }
            };
            if fetched.next_offset <= unread.start {
                let reason = format!("broker {} does not return {unread:?}", self.broker);
                return Err(Error::Invalid(reason));
            }

            for record in fetched.records {
                let id = world.ledger().observe(&record, self.isolation);
                let epoch = record.leader_epoch;
                self.records
                    .insert(record.offset, FinalRecord { id, epoch });
            }
            unread.start = fetched.next_offset;
        }
        Ok(())
    }
}

/// Every record that was acknowledged or read is still there, unless its deletion was requested, or
/// compaction has kept a later record with its key, or a tombstone has deleted its key.
fn check_nothing_is_lost(ledger: &mut Ledger, log: &FinalLog) {
    let FinalLog {
        partition,
        broker,
        isolation,
        records,
    } = log;
    let is_compacted = &*partition.topic == COMPACTED_TOPIC;
    let history = ledger.partition(partition);
    let retained = history.records.range(history.deletable_below..);
    let retained = Vec::from_iter(retained.map(|(offset, id)| (*offset, *id)));
    let tombstones = ledger.tombstones(partition);

    for (offset, id) in retained {
        let transaction = ledger.record(id).transaction;
        let is_aborted =
            transaction.is_some_and(|id| *ledger.transaction(id) != TransactionState::Committed);
        let is_hidden = is_aborted && *isolation == Isolation::ReadCommitted;
        let is_replaced = || {
            records
                .range(offset..)
                .any(|(_, later)| later.id.key() == id.key())
        };

        // A tombstone without a known offset may have been written and purged before any read.
        let is_deleted = || {
            tombstones.iter().any(|tombstone| {
                let deleted_at = ledger.record(*tombstone).offset;
                tombstone.key() == id.key() && deleted_at.is_none_or(|at| at >= offset)
            })
        };

        check!(
            records.contains_key(&offset)
                || is_hidden
                || (is_compacted && (is_replaced() || is_deleted())),
            "broker {broker} has lost {id:?} at offset {offset} of {partition} ({isolation:?})"
        );
    }
}

/// A replica's last value of a key is never older than a tombstone for that key, even if the
/// tombstone has been purged.
fn check_deleted_keys_stay_deleted(ledger: &Ledger, log: &FinalLog) {
    for tombstone in ledger.tombstones(&log.partition) {
        let key = tombstone.key();
        let last = log
            .records
            .iter()
            .rfind(|(_, record)| record.id.key() == key);

        if let Some(deleted_at) = ledger.record(tombstone).offset
            && let Some((offset, record)) = last
        {
            check!(
                *offset >= deleted_at || ledger.record(record.id).is_tombstone,
                "broker {} has key {key} at offset {offset} of {}, although it was deleted at \
                 offset {deleted_at}",
                log.broker,
                log.partition
            );
        }
    }
}

/// The acknowledged records of one producer are in the order in which it sent them.
fn check_order(ledger: &Ledger) {
    let mut last_offsets = BTreeMap::new();
    for (id, record) in ledger
        .records()
        .filter(|(_, record)| record.is_acknowledged)
    {
        let offset = record.offset.expect("an acknowledged record has an offset");
        if let Some(last) = last_offsets.insert((record.writer, &record.partition), offset) {
            check!(
                last < offset,
                "{id:?} has overtaken offset {last}: {record:?}"
            );
        }
    }
}

/// Every record of a committed transaction has an offset, so the search for lost records covers it.
fn check_transactions_are_whole(ledger: &mut Ledger) {
    let unplaced = ledger
        .records()
        .filter(|(_, record)| record.offset.is_none());
    let incomplete = Vec::from_iter(unplaced.filter_map(|(_, record)| record.transaction));
    for id in incomplete {
        let is_committed = *ledger.transaction(id) == TransactionState::Committed;
        check!(!is_committed, "{id:?} is committed, but lacks a record");
    }
}

/// The leader's end offset of each epoch lies between that epoch's last record and the next record.
async fn check_epochs(partition: &TopicPartition, log: &BTreeMap<i64, FinalRecord>) {
    let records = Vec::from_iter(log);
    for [(last_offset, last), (next_offset, next)] in records.array_windows() {
        let epoch = last.epoch;
        check!(
            epoch <= next.epoch,
            "the epochs of {partition} fall at offset {next_offset}"
        );

        if epoch < next.epoch {
            let ask = async || end_offset_of(partition, epoch).await;
            let end = eventually("an epoch's end is known", RECOVERY_LIMIT, ask).await;
            check!(
                **last_offset < end && end <= **next_offset,
                "epoch {epoch} of {partition} ends at {end}, but its last record is {last_offset}"
            );
        }
    }
}

async fn end_offset_of(partition: &TopicPartition, epoch: i32) -> Result<i64, String> {
    let reported = ask_broker(1).await?;
    let leader = reported[partition].leader.ok_or("there is no leader")?;

    let wanted = OffsetForLeaderPartition::default()
        .with_partition(partition.partition)
        .with_leader_epoch(epoch);
    let topic = OffsetForLeaderTopic::default()
        .with_topic(TopicName(text(&partition.topic)))
        .with_partitions(vec![wanted]);
    let question = OffsetForLeaderEpochRequest::default()
        .with_replica_id((-1).into())
        .with_topics(vec![topic]);

    let response = request(leader, &question)
        .await
        .map_err(|error| error.to_string())?;
    let found = &response.topics[0].partitions[0];
    Error::check(found.error_code, None).map_err(|error| error.to_string())?;
    Ok(found.end_offset)
}
