//! The command `find-hanging`, which lists the open transactions that no coordinator will end.

use crate::failure::Failure;
use crate::table;
use clap::{ArgGroup, Args};
use millrace_admin::transactions::{find_hanging, list_partitions};
use millrace_client::admin::ActiveProducer;
use millrace_client::{Client, TopicPartition};
use millrace_process::clock;

const MINUTE_MS: i64 = 60_000;

/// The default of `transaction.max.timeout.ms`, in minutes.
const DEFAULT_MAX_TIMEOUT_MINUTES: i32 = 15;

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
    let hanging = find_hanging(client, &partitions, broker, max_idle_ms).await?;
    Ok(format_hanging(&hanging, clock::now_ms()))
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
