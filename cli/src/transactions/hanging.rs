//! The command `find-hanging`. A transaction hangs if it is open in a partition to which its
//! coordinator will not write a marker. It then holds back the last stable offset forever.

use super::cannot;
use super::describe::active_producers;
use crate::failure::Failure;
use crate::table;
use clap::{ArgGroup, Args};
use millrace_client::admin::{ActiveProducer, TransactionFilter};
use millrace_client::wire::ErrorCode;
use millrace_client::{Client, TopicPartition, TopicSelection};
use millrace_process::clock;
use std::collections::BTreeSet;

const MINUTE_MS: i64 = 60_000;

/// The default of `transaction.max.timeout.ms`, in minutes.
const DEFAULT_MAX_TIMEOUT_MINUTES: i32 = 15;

/// The maximum number of partitions in one DescribeProducers request.
const MAX_PARTITIONS_PER_REQUEST: usize = 500;

#[derive(Debug, Args)]
#[command(group = ArgGroup::new("scope").required(true).multiple(true))]
pub struct FindHangingArgs {
    /// The topic.
    #[arg(long, value_name = "name", group = "scope")]
    topic: Option<String>,
    /// The partition of --topic.
    #[arg(long, value_name = "number", requires = "topic")]
    partition: Option<i32>,
    /// Query the replicas on this broker instead of the leaders.
    #[arg(long, value_name = "id", group = "scope")]
    broker_id: Option<i32>,
    /// Skip producers that have written more recently.
    #[arg(long, value_name = "minutes", default_value_t = DEFAULT_MAX_TIMEOUT_MINUTES)]
    max_transaction_timeout: i32,
}

pub async fn find(client: &Client, args: &FindHangingArgs) -> Result<String, Failure> {
    let broker = args.broker_id;
    let max_idle_ms = i64::from(args.max_transaction_timeout) * MINUTE_MS;
    let partitions = match (args.topic.as_deref(), args.partition) {
        (Some(topic), Some(partition)) => vec![TopicPartition::new(topic, partition)],
        (topic, _) => list_partitions(client, topic, broker).await?,
    };
    let mut candidates = Vec::new();
    for chunk in partitions.chunks(MAX_PARTITIONS_PER_REQUEST) {
        let producers = active_producers(client, chunk, broker).await?;
        let now_ms = clock::now_ms();
        candidates.extend(producers.into_iter().filter(|(_, producer)| {
            producer.transaction_start_offset.is_some()
                && now_ms.saturating_sub(producer.last_timestamp_ms) > max_idle_ms
        }));
    }
    let producer_ids = candidates.iter().map(|(_, producer)| producer.producer_id);
    let expected = expected_markers(client, producer_ids.collect()).await?;
    candidates.retain(|(tp, producer)| !expected.contains(&(producer.producer_id, tp.clone())));
    Ok(format_hanging(&candidates, clock::now_ms()))
}

/// Lists the partitions of `topic`, or of all topics, that have a replica on `broker` if given.
async fn list_partitions(
    client: &Client,
    topic: Option<&str>,
    broker: Option<i32>,
) -> Result<Vec<TopicPartition>, Failure> {
    let selection = match topic {
        Some(_) => TopicSelection::Named(topic.as_slice()),
        None => TopicSelection::All,
    };
    let mut partitions = Vec::new();
    for topic in client
        .topics(selection)
        .await
        .map_err(cannot("list topics"))?
    {
        topic
            .check()
            .map_err(cannot(format!("describe topic {}", topic.name)))?;
        for partition in &topic.partitions {
            if broker.is_none_or(|broker| partition.replicas.contains(&broker)) {
                partitions.push(TopicPartition::new(topic.name.as_str(), partition.id));
            }
        }
    }
    partitions.sort();
    Ok(partitions)
}

/// Returns the pairs of producer ID and partition for which a coordinator will write a marker.
async fn expected_markers(
    client: &Client,
    producer_ids: BTreeSet<i64>,
) -> Result<BTreeSet<(i64, TopicPartition)>, Failure> {
    let mut expected = BTreeSet::new();
    // An empty filter would match every producer.
    if producer_ids.is_empty() {
        return Ok(expected);
    }
    let filter = TransactionFilter {
        producer_ids: producer_ids.into_iter().collect(),
        ..TransactionFilter::default()
    };
    let listed = client.list_transactions(&filter).await;
    for transaction in listed.map_err(cannot("list transactions"))? {
        let id = &transaction.transactional_id;
        let partitions = match client.describe_transaction(id).await {
            Ok(described) => described.partitions,
            // The transactional ID has expired since it was listed.
            Err(error) if error.code() == Some(ErrorCode::TransactionalIdNotFound) => continue,
            Err(error) => return Err(cannot(format!("describe transactional ID {id}"))(error)),
        };
        expected.extend(
            partitions
                .into_iter()
                .map(|tp| (transaction.producer_id, tp)),
        );
    }
    Ok(expected)
}

fn format_hanging(hanging: &[(TopicPartition, ActiveProducer)], now_ms: i64) -> String {
    let header = [
        "Topic",
        "Partition",
        "ProducerId",
        "ProducerEpoch",
        "CoordinatorEpoch",
        "StartOffset",
        "LastTimestamp",
        "Duration(min)",
    ];
    let mut rows = vec![header.map(str::to_owned)];
    for (tp, producer) in hanging {
        rows.push([
            tp.topic.to_string(),
            tp.partition.to_string(),
            producer.producer_id.to_string(),
            producer.epoch.to_string(),
            producer.coordinator_epoch.unwrap_or(-1).to_string(),
            producer.transaction_start_offset.unwrap_or(-1).to_string(),
            producer.last_timestamp_ms.to_string(),
            (now_ms.saturating_sub(producer.last_timestamp_ms) / MINUTE_MS).to_string(),
        ]);
    }
    table::padded(&rows)
}
