//! Single fetches from a given broker. A consumer would turn to the leader after any error of a
//! follower, and so hide a replica that cannot be read.

use crate::clients::{connect, text};
use crate::plan::BrokerId;
use millrace_client::batches::{FetchLimits, FetchPosition};
use millrace_client::consumer::ConsumerRecord;
use millrace_client::{Client, Error, TopicPartition};
use millrace_wire::messages::fetch_request::{FetchPartition, FetchTopic};
use millrace_wire::messages::{FetchRequest, TopicName};
use millrace_wire::{Batch, batch};
use std::time::Duration;

const LIMITS: FetchLimits = FetchLimits {
    max_wait: Duration::from_secs(1),
    max_bytes: 1 << 20,
    partition_max_bytes: 1 << 20,
};

/// The last version that names topics instead of giving their IDs.
const FETCH_VERSION: i16 = 12;

pub struct FetchedRecords {
    pub records: Vec<ConsumerRecord>,
    pub next_offset: i64,
}

/// Fetches the records of committed transactions, and those outside of transactions.
pub async fn fetch_committed(
    client: &Client,
    leader: BrokerId,
    partition: &TopicPartition,
    offset: i64,
) -> Result<FetchedRecords, Error> {
    let position = FetchPosition {
        partition: partition.clone(),
        offset,
        last_epoch: None,
    };
    let mut results = client
        .fetch_committed(leader, &[position], LIMITS, usize::MAX)
        .await?;

    let fetched = results
        .remove(partition)
        .expect("the partition has a result")?;
    Ok(FetchedRecords {
        records: fetched.records,
        next_offset: fetched.next_offset,
    })
}

/// Fetches all records from the replica on `broker`, which need not be the leader.
pub async fn fetch_from_replica(
    broker: BrokerId,
    partition: &TopicPartition,
    offset: i64,
) -> Result<FetchedRecords, Error> {
    let position = FetchPartition::default()
        .with_partition(partition.partition)
        .with_fetch_offset(offset)
        .with_partition_max_bytes(LIMITS.partition_max_bytes);
    let topic = FetchTopic::default()
        .with_topic(TopicName(text(&partition.topic)))
        .with_partitions(vec![position]);
    let request = FetchRequest::default()
        .with_max_wait_ms(LIMITS.max_wait.as_millis() as i32)
        .with_min_bytes(1)
        .with_topics(vec![topic]);

    let response = connect(broker)
        .await?
        .send_version(FETCH_VERSION, &request)
        .await?;
    Error::check(response.error_code, None)?;
    let data = &response.responses[0].partitions[0];
    Error::check(data.error_code, None)?;

    // The last batch may be incomplete.
    let mut fetched = FetchedRecords {
        records: Vec::new(),
        next_offset: offset,
    };
    for batch in batch::split(data.records.clone().unwrap_or_default()).map_while(Result::ok) {
        check!(
            batch.verify_crc().is_ok(),
            "broker {broker} has served a damaged batch of {partition}"
        );
        fetched.next_offset = batch.header().next_offset();
        if !batch.header().attributes.is_control() {
            fetched.records.extend(decode(partition, &batch));
        }
    }
    Ok(fetched)
}

fn decode(partition: &TopicPartition, batch: &Batch) -> impl Iterator<Item = ConsumerRecord> {
    let header = batch.header();
    let records = batch
        .records(usize::MAX)
        .expect("the batch has a valid checksum");

    records.map(move |record| {
        let record = record.expect("the batch has a valid checksum");
        ConsumerRecord {
            topic: partition.topic.clone(),
            partition: partition.partition,
            offset: header.base_offset + i64::from(record.offset_delta),
            leader_epoch: header.leader_epoch,
            timestamp_ms: header.timestamp_ms(&record),
            timestamp_type: header.attributes.timestamp_type(),
            key: record.key,
            value: record.value,
            headers: record.headers,
            memory: None,
        }
    })
}
