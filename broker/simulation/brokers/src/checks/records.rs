//! Compares the final contents of every replica with the ledger.

use super::ask_broker;
use crate::clients::{RECOVERY_LIMIT, eventually, request, text};
use crate::cluster::rack_of;
use crate::ledger::{Ledger, RecordId, TransactionState};
use crate::plan::{COMPACTED_TOPIC, TRANSACTIONS_TOPIC};
use crate::run::World;
use millrace_client::admin::OffsetSpec;
use millrace_client::consumer::{Consumer, ConsumerConfig, Isolation, OffsetReset, StartPosition};
use millrace_client::{Client, Error, TopicPartition};
use millrace_wire::messages::offset_for_leader_epoch_request::{
    OffsetForLeaderPartition, OffsetForLeaderTopic,
};
use millrace_wire::messages::{OffsetForLeaderEpochRequest, TopicName};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// A record that the final read has returned.
struct FinalRecord {
    id: RecordId,
    epoch: i32,
}

/// The records of one partition, by offset.
type FinalLog = BTreeMap<i64, FinalRecord>;

type FinalLogs = BTreeMap<TopicPartition, FinalLog>;

pub async fn check_all_replicas(world: &World) {
    let client = world.new_client();
    let partitions = world.plan.partitions();
    let ends = end_offsets(&client, &partitions).await;

    // A consumer in a broker's rack reads that broker's replica, if it has one.
    let mut logs = FinalLogs::new();
    for broker in world.plan.brokers() {
        logs = read(
            world,
            &ends,
            Isolation::ReadUncommitted,
            Some(rack_of(broker)),
        )
        .await;
        for (partition, log) in &logs {
            check_nothing_is_lost(&mut world.ledger(), partition, log);
        }
    }
    check_order(&world.ledger());
    for (partition, log) in &logs {
        check_epochs(partition, log).await;
    }

    let mut transactional_ends = ends;
    transactional_ends.retain(|partition, _| &*partition.topic == TRANSACTIONS_TOPIC);
    let committed = read(world, &transactional_ends, Isolation::ReadCommitted, None).await;
    check_transactions(&mut world.ledger(), &committed);
}

async fn end_offsets(
    client: &Client,
    partitions: &[TopicPartition],
) -> BTreeMap<TopicPartition, i64> {
    let latest = |partition: &TopicPartition| (partition.clone(), OffsetSpec::Latest);
    let specs = Vec::from_iter(partitions.iter().map(latest));

    eventually("the end offsets are known", RECOVERY_LIMIT, async || {
        let mut ends = BTreeMap::new();
        for (partition, found) in client
            .list_offsets(&specs, Isolation::ReadUncommitted)
            .await?
        {
            ends.insert(partition, found?.offset);
        }
        Ok::<_, Error>(ends)
    })
    .await
}

/// Reads the partitions from their start to the given offsets.
async fn read(
    world: &World,
    ends: &BTreeMap<TopicPartition, i64>,
    isolation: Isolation,
    rack: Option<String>,
) -> FinalLogs {
    let config = ConsumerConfig {
        isolation,
        rack,
        reset: OffsetReset::Earliest,
        max_poll_records: usize::MAX,
        fetch_max_wait: Duration::from_millis(10),
        ..ConsumerConfig::default()
    };
    let mut consumer = Consumer::new(world.new_client(), config);
    consumer.assign(
        ends.keys()
            .map(|partition| (partition.clone(), StartPosition::Earliest)),
    );
    let mut logs = FinalLogs::from_iter(ends.keys().map(|key| (key.clone(), FinalLog::new())));

    let goal = format!("a {isolation:?} consumer has read all records");
    eventually(&goal, RECOVERY_LIMIT, async || {
        let polled = consumer.poll_progress(Duration::from_secs(1)).await;
        for record in polled.map_err(|error| error.to_string())? {
            let id = world.ledger().observe(&record, isolation);
            let epoch = record.leader_epoch;
            let partition = TopicPartition::new(record.topic, record.partition);
            logs.entry(partition)
                .or_default()
                .insert(record.offset, FinalRecord { id, epoch });
        }

        let positions = consumer.consumed_offsets();
        let has_read = |partition, end| positions.get(partition).is_some_and(|at| at >= end);
        match ends
            .iter()
            .find(|(partition, end)| !has_read(*partition, *end))
        {
            Some((partition, end)) => Err(format!(
                "{partition} ends at {end}, but the positions are {positions:?}"
            )),
            None => Ok(()),
        }
    })
    .await;
    logs
}

/// Every record that was acknowledged or read is still there, unless its deletion was requested or
/// compaction has kept a later record with its key.
fn check_nothing_is_lost(ledger: &mut Ledger, partition: &TopicPartition, log: &FinalLog) {
    let is_compacted = &*partition.topic == COMPACTED_TOPIC;
    let history = ledger.partition(partition);

    for (offset, id) in history.records.range(history.deletable_below..) {
        let is_replaced = || {
            log.range(offset..)
                .any(|(_, later)| later.id.key() == id.key())
        };
        check!(
            log.contains_key(offset) || (is_compacted && is_replaced()),
            "{id:?} at offset {offset} of {partition} is lost"
        );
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

/// A committed transaction is visible as a whole. The ledger has checked that no other is visible.
fn check_transactions(ledger: &mut Ledger, committed: &FinalLogs) {
    let visible = committed.values().flat_map(FinalLog::values);
    let visible = BTreeSet::from_iter(visible.map(|record| record.id));
    let transactional = ledger
        .records()
        .filter_map(|(id, record)| Some((id, record.transaction?)));
    let transactional = Vec::from_iter(transactional);

    for (_, transaction) in transactional.iter().filter(|(id, _)| visible.contains(id)) {
        *ledger.transaction(*transaction) = TransactionState::Committed;
    }
    for (id, transaction) in transactional.iter().filter(|(id, _)| !visible.contains(id)) {
        check!(
            *ledger.transaction(*transaction) != TransactionState::Committed,
            "a record of a committed transaction is not visible: {:?}",
            ledger.record(*id)
        );
    }
}

/// The leader's end offset of each epoch lies between that epoch's last record and the next record.
async fn check_epochs(partition: &TopicPartition, log: &FinalLog) {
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
