//! The commands `abort` and `forceTerminateTransaction`. As in Kafka, they print nothing.

use super::describe::active_producers;
use super::{cannot, required_number, required_partition, required_text};
use crate::args::Args;
use crate::failure::Failure;
use millrace_client::admin::AbortMarker;
use millrace_client::{Client, TopicPartition};

/// The coordinator epoch for a producer that has no marker in the partition yet. It is the lowest
/// valid epoch, so it fences no coordinator.
const LOWEST_COORDINATOR_EPOCH: i32 = 0;

pub async fn write_marker(client: &Client, args: &Args) -> Result<(), Failure> {
    let partition = required_partition(args)?;
    let marker = match (args.number("start-offset")?, args.number("producer-id")?) {
        (Some(start_offset), _) => marker_for_offset(client, partition, start_offset).await?,
        (None, Some(producer_id)) => AbortMarker {
            partition,
            producer_id,
            producer_epoch: required_number(args, "producer-epoch")?,
            coordinator_epoch: LOWEST_COORDINATOR_EPOCH
                .max(required_number(args, "coordinator-epoch")?),
        },
        (None, None) => {
            return Err(args.usage(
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
        Some(producer) => Ok(AbortMarker {
            partition,
            producer_id: producer.producer_id,
            producer_epoch: producer.epoch,
            coordinator_epoch: producer
                .coordinator_epoch
                .unwrap_or(LOWEST_COORDINATOR_EPOCH),
        }),
        None => Err(Failure::on_stderr(format!(
            "no open transaction starts at offset {start_offset} of {partition}; see \
             describe-producers"
        ))),
    }
}

pub async fn force_terminate(client: &Client, args: &Args) -> Result<(), Failure> {
    args.forbid("transactionalId", &["transactional-id"])?;
    let id = match args.value("transactional-id")? {
        Some(id) => id,
        None => required_text(args, "transactionalId")?,
    };
    let fenced = client.fence_producer(id).await;
    fenced.map_err(cannot(format!("terminate the transaction of {id}")))?;
    Ok(())
}
