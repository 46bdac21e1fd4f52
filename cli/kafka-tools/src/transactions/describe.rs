//! The commands `list`, `describe` and `describe-producers`. Each returns a table.

use super::{PartitionArgs, cannot};
use crate::failure::Failure;
use crate::table;
use clap::Args;
use millrace_admin::transactions::active_producers;
use millrace_client::Client;
use millrace_client::admin::{DescribedTransaction, TransactionFilter};
use millrace_process::clock;
use std::time::Duration;

#[derive(Debug, Args)]
pub struct ListArgs {
    /// Show only transactions that started longer ago than this.
    #[arg(long, value_name = "ms")]
    duration_filter: Option<i64>,
    /// Show only transactional IDs that match.
    #[arg(long, value_name = "regex")]
    transactional_id_pattern: Option<String>,
}

pub async fn list(client: &Client, args: &ListArgs) -> Result<String, Failure> {
    // A negative duration disables the filter.
    let duration_ms = args.duration_filter.and_then(|ms| u64::try_from(ms).ok());
    let pattern = args.transactional_id_pattern.as_deref();
    let filter = TransactionFilter {
        older_than: duration_ms.map(Duration::from_millis),
        id_pattern: pattern
            .filter(|pattern| !pattern.is_empty())
            .map(str::to_owned),
        ..TransactionFilter::default()
    };
    let listed = client.list_transactions(&filter).await;
    let header = [
        "TransactionalId",
        "Coordinator",
        "ProducerId",
        "TransactionState",
    ];
    let mut rows = vec![header.map(str::to_owned)];
    for transaction in listed.map_err(cannot("list transactions"))? {
        rows.push([
            transaction.transactional_id,
            transaction.coordinator.to_string(),
            transaction.producer_id.to_string(),
            transaction.state,
        ]);
    }
    Ok(table::padded(&rows))
}

pub async fn transaction(client: &Client, id: &str) -> Result<String, Failure> {
    let described = client
        .describe_transaction(id)
        .await
        .map_err(cannot(format!("describe transactional ID {id}")))?;
    Ok(format_transaction(id, described, clock::now_ms()))
}

fn format_transaction(id: &str, transaction: DescribedTransaction, now_ms: i64) -> String {
    let header = [
        "CoordinatorId",
        "TransactionalId",
        "ProducerId",
        "ProducerEpoch",
        "TransactionState",
        "TransactionTimeoutMs",
        "CurrentTransactionStartTimeMs",
        "TransactionDurationMs",
        "TopicPartitions",
    ];
    let partitions: Vec<String> = transaction
        .partitions
        .iter()
        .map(|tp| tp.to_string())
        .collect();
    let row = [
        transaction.coordinator.to_string(),
        id.to_owned(),
        transaction.producer.producer_id.to_string(),
        transaction.producer.epoch.to_string(),
        transaction.state,
        transaction.timeout_ms.to_string(),
        or_none(transaction.start_time_ms),
        or_none(transaction.start_time_ms.map(|start_ms| now_ms - start_ms)),
        partitions.join(","),
    ];
    table::padded(&[header.map(str::to_owned), row])
}

#[derive(Debug, Args)]
pub struct ProducersArgs {
    #[command(flatten)]
    partition: PartitionArgs,
    /// Query the replicas on this broker instead of the leaders.
    #[arg(long, value_name = "id")]
    broker_id: Option<i32>,
}

pub async fn producers(client: &Client, args: &ProducersArgs) -> Result<String, Failure> {
    let partition = args.partition.topic_partition();
    let header = [
        "ProducerId",
        "ProducerEpoch",
        "LatestCoordinatorEpoch",
        "LastSequence",
        "LastTimestamp",
        "CurrentTransactionStartOffset",
    ];
    let mut rows = vec![header.map(str::to_owned)];
    for (_, producer) in active_producers(client, &[partition], args.broker_id).await? {
        rows.push([
            producer.producer_id.to_string(),
            producer.epoch.to_string(),
            producer.coordinator_epoch.unwrap_or(-1).to_string(),
            producer.last_sequence.to_string(),
            producer.last_timestamp_ms.to_string(),
            or_none(producer.transaction_start_offset),
        ]);
    }
    Ok(table::padded(&rows))
}

fn or_none(number: Option<i64>) -> String {
    number.map_or_else(|| "None".to_owned(), |number| number.to_string())
}
