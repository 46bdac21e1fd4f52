//! The commands `abort` and `forceTerminateTransaction`. As in Kafka, they print nothing.

use super::{PartitionArgs, cannot};
use crate::failure::Failure;
use clap::Args;
use millrace_admin::transactions::{LOWEST_COORDINATOR_EPOCH, abort_marker, active_producers};
use millrace_client::admin::AbortMarker;
use millrace_client::{Client, TopicPartition};

#[derive(Debug, Args)]
pub struct AbortArgs {
    #[command(flatten)]
    partition: PartitionArgs,
    /// The transaction's first offset, as shown by find-hanging.
    #[arg(long, value_name = "offset")]
    #[arg(conflicts_with_all = ["producer_id", "producer_epoch", "coordinator_epoch"])]
    start_offset: Option<i64>,
    /// Instead of --start-offset: the marker's producer ID. Needs --producer-epoch and
    /// --coordinator-epoch.
    #[arg(long, value_name = "id")]
    producer_id: Option<i64>,
    /// With --producer-id: the marker's producer epoch.
    #[arg(long, value_name = "epoch")]
    producer_epoch: Option<i16>,
    /// With --producer-id: the marker's coordinator epoch.
    #[arg(long, value_name = "epoch")]
    coordinator_epoch: Option<i32>,
}

pub async fn write_marker(client: &Client, args: &AbortArgs) -> Result<(), Failure> {
    let partition = args.partition.topic_partition();
    let epochs = args.producer_epoch.zip(args.coordinator_epoch);
    let marker = match (args.start_offset, args.producer_id.zip(epochs)) {
        (Some(start_offset), _) => marker_for_offset(client, partition, start_offset).await?,
        (None, Some((producer_id, (producer_epoch, coordinator_epoch)))) => AbortMarker {
            partition,
            producer_id,
            producer_epoch,
            coordinator_epoch: LOWEST_COORDINATOR_EPOCH.max(coordinator_epoch),
        },
        (None, None) => {
            return Err(Failure::usage(
                "abort needs --start-offset, or else --producer-id, --producer-epoch and \
                 --coordinator-epoch",
            ));
        }
    };
    client
        .abort_transaction(&marker)
        .await
        .map_err(cannot(format!(
            "abort the transaction of producer {} in {}",
            marker.producer_id, marker.partition
        )))
}

async fn marker_for_offset(
    client: &Client,
    partition: TopicPartition,
    start_offset: i64,
) -> Result<AbortMarker, Failure> {
    let producers = active_producers(client, std::slice::from_ref(&partition), None).await?;
    let mut producers = producers.into_iter().map(|(_, producer)| producer);
    match producers.find(|producer| producer.transaction_start_offset == Some(start_offset)) {
        Some(producer) => Ok(abort_marker(partition, &producer)),
        None => Err(Failure::on_stderr(format!(
            "no open transaction starts at offset {start_offset} of {partition}; see \
             describe-producers"
        ))),
    }
}

pub async fn force_terminate(client: &Client, id: &str) -> Result<(), Failure> {
    let fenced = client.fence_producer(id).await;
    fenced.map_err(cannot(format!("terminate the transaction of {id}")))?;
    Ok(())
}
