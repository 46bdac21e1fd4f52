//! One turn of a queued transfer: either a probe, or sending records with a fixed reservation.

use super::client::FollowerClient;
use super::error::TransferError;
use super::pipeline::{Admission, Pipeline};
use super::queue::QueuedTransfer;
use super::source::SourceReplica;
use super::{LARGE_TRANSFER_BYTES, TransferOutcome};
use crate::Inner;
use crate::protocol::{TransferId, TransferRequest, TransferResponse};
use millrace_common::ids::Offset;

pub(super) async fn run(
    inner: &Inner,
    queued: &mut QueuedTransfer,
) -> Result<TransferOutcome, TransferError> {
    let (group, follower) = queued.target;
    let source = SourceReplica::open(inner, group, &queued.snapshot).await?;
    let broker = source
        .handle()?
        .broker_of(follower)
        .ok_or(TransferError::NoBroker)?;
    let attempt = uuid::Uuid::new_v4().as_u64_pair().0;
    let client = FollowerClient {
        transport: &*inner.transport,
        broker,
        transfer: TransferId { group, attempt },
    };

    let announcement = source.announcement(client.transfer);
    let reserved_bytes = queued.reserved_bytes;
    let is_probe = reserved_bytes == 0;
    let request = if is_probe {
        TransferRequest::Probe(announcement)
    } else {
        TransferRequest::Begin {
            announcement,
            reserved_bytes,
        }
    };

    let start_round = || {
        inner
            .catch_ups
            .lock()
            .on_started(source.target(), source.header.next_offset)
    };
    let mut held_from = None;
    let result = match client.request(request).await {
        Ok(TransferResponse::Complete) => {
            start_round();
            Ok(TransferOutcome::Complete(broker))
        }
        Ok(TransferResponse::Busy) => Ok(TransferOutcome::FollowerBusy),
        Ok(TransferResponse::Needs(offset)) if is_probe => {
            queued.has_missed_purges = Offset(offset) < source.mark.purged_to;
            source
                .estimate_bytes(Offset(offset))
                .await
                .map(|bytes| inner.settings.limits.reservation_for(bytes))
                .map(TransferOutcome::NeedsReservation)
        }
        Ok(TransferResponse::Admitted {
            first_missing,
            is_throttled,
        }) if !is_probe => {
            let first_missing = Offset(first_missing);
            let admission = Admission {
                reserved_bytes,
                first_missing,
                is_throttled,
                backlog_end: start_round(),
            };
            let mut pipeline = Pipeline::new(&source, client, admission);
            let result = match prepare(&source, client, first_missing).await {
                Ok(()) => pipeline.run().await,
                Err(error) => Err(error),
            };
            queued.sent_bytes += pipeline.sent_bytes;
            held_from = pipeline.held_from;
            result
        }
        Ok(_) => Err(TransferError::InvalidResponse),
        Err(error) => Err(error),
    };

    source.finish(&result, held_from).await;
    if !is_probe && matches!(result, Err(_) | Ok(TransferOutcome::NeedsReservation(_))) {
        client.abort().await;
    }
    result
}

/// Runs the steps between the follower's admission and the first batch.
async fn prepare(
    source: &SourceReplica<'_>,
    client: FollowerClient<'_>,
    from: Offset,
) -> Result<(), TransferError> {
    if from >= source.header.next_offset {
        return Err(TransferError::InvalidResponse);
    }
    source.skip_uploaded_records(from).await?;

    let bytes = source.estimate_bytes(from).await?;
    if bytes >= LARGE_TRANSFER_BYTES {
        tracing::info!(
            group = %source.group,
            broker = client.broker,
            %from,
            bytes,
            "follower is far behind; starting snapshot transfer"
        );
    }
    source.pause_producers()
}
